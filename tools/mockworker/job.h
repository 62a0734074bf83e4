/*
 * job.h - a request that generates tokens. Private to the files that run or answer one.
 */
#ifndef MOCKWORKER_JOB_H
#define MOCKWORKER_JOB_H

#include "mock.h"
#include "room.h"

#define MOCK_FINGERPRINT "vllm-mock" /* its "system_fingerprint" */

struct job {
    struct gv_list link;
    struct mock_worker *worker; /* borrowed */
    struct conn *conn;          /* borrowed */
    struct engine_job work;
    json_t *body;        /* owned: the request */
    struct reply *reply; /* owned: its turn (turns/turns.h); NULL: it gets the usual words */
    json_t *request_id;  /* owned: its x-request-id; NULL: it is not in a ledger */
    uint64_t ledger_number;
    uint32_t first_number; /* with --count-on, that of its first token */
    enum gv_api endpoint;
    bool stream;
    bool include_usage; /* stream_options.include_usage */
    bool logprobs;
    bool batch;           /* /generate answers with an array */
    bool is_truncated;    /* finish_reason "length" */
    uint32_t item_count;  /* choices or texts; at least 1 */
    uint32_t sent_tokens; /* of the stream */
    bool has_begun;       /* the head of the stream is sent */
    bool is_held;         /* by a pause; it has not started yet */
    bool is_aborted;      /* by an operator; work.request.output_tokens are those made until then */
    bool has_broken;      /* a break of /_mock/break has taken place */
    bool is_too_long;     /* refused for its prompt */
    bool lacks_rank;      /* refused for the data-parallel rank that it names */
    bool is_at_lost_rank; /* SGLang aborts it with `error` as the message */
    uint64_t sent_at_us;  /* when the stream last got bytes */
    char *model_json;     /* owned: the model's name with its quotes */
    char id[40];          /* hexadecimal, or the request's own "rid" */
    uint32_t rank;        /* data-parallel rank */
    bool names_rank;      /* in its head or body */
    bool is_prefilled;    /* by another engine */
    uint64_t created_s;
    uint64_t deadline_us; /* for the other leg of a pair; ENGINE_NEVER: none */
    struct room *rooms;   /* owned; of prefill and decode jobs */
    uint32_t room_count;
    uint32_t rooms_open; /* not yet taken (prefill) or fetched (decode) */
    bool failed;         /* the answer will be an error, */
    char error[512];     /* with this text */
};

static inline struct engine *job_engine(const struct job *job)
{
    return &job->worker->ranks[job->rank];
}

#define PUT(out, ...) GV_ASSERT(gv_buf_append_format((out), __VA_ARGS__) == GV_OK)
#define ULL(value)    ((unsigned long long)(value))

/* ranks.c: give the job the data-parallel rank that it names, or else let the engine choose one. If
 * the engine lacks that rank, `lacks_rank` or `is_at_lost_rank` is set, and `error`. */
void ranks_place(struct job *job);

/* answer.c: the text of answers. */
/** The word with this number among those that answers consist of; NULL behind the last. */
const char *answer_word(size_t number);
/** With --count-on, note the number with which the answer to `prompt` begins. */
void answer_find_first_number(struct job *job, struct gv_slice prompt);
/** Write the tokens from `from` up to `to` (excluded). */
void answer_put_text(struct gv_buf *out, uint32_t from, uint32_t to);
/** Append the answer as a client will repeat it in the prompt of its next turn. */
GV_MUST_USE enum gv_err answer_as_history(const struct job *job, uint32_t tokens,
                                          struct gv_buf *out);
/** Whether this is a stream that begins before the prompt is computed. */
bool answer_begins_early(const struct job *job);
/** Send the head of the stream and the events that need no token, unless they are sent already. */
void answer_begin(struct job *job);
/** Send the tokens from `from` up to `to` (excluded) as events, one chunk each. With a `from` of 0,
 * what precedes the first token is sent too. */
void answer_tokens(struct job *job, uint32_t from, uint32_t to);
/** Where the event ends that begins with token `from`, if there are `to` tokens. */
uint32_t answer_event_end(const struct job *job, uint32_t from, uint32_t to);
/** Send the end of the stream, or the whole answer. */
void answer_end(struct job *job);
/** End a stream of chunks with the usage, if that is wanted, and [DONE]. */
void answer_close_stream(struct job *job);
/** SGLang's message for an aborted job. */
const char *answer_abort_message(const struct job *job);

/* refusal.c: errors. */
/** The status with which the engine refuses a new job, whose `error` then says why; 0: none. */
uint16_t refusal_find(struct job *job);
/** Answer with job->error as this kind of engine does. The job is not submitted any more. */
void refusal_send(struct job *job, uint16_t status);

/** Does it only compute its prompt, for a decode engine to go on? */
bool job_is_prefill(const struct job *job);

/** The cached tokens that the response reports. */
uint64_t answer_cached_tokens(const struct job *job);
/** Append the member kv_transfer_params, with its comma, if vLLM's response would have it. */
void answer_put_transfer_params(struct gv_buf *out, const struct job *job);

/* dialog.c: the answers of /v1/responses and /v1/messages. */
bool dialog_is_meant(const struct job *job);
void dialog_put_whole(struct gv_buf *out, const struct job *job);
void dialog_begin_response(struct job *job);
void dialog_tokens(struct job *job, uint32_t from, uint32_t to);
void dialog_end_stream(struct job *job, struct gv_buf *event);

/* pull.c: copy the blocks that the job lacks from the peer that its request names. */
void pull_prefix(struct job *job);

/* ---- lookups.c ---- */

/** Add a job that is being released to the counters of its worker. */
void lookups_keep(const struct job *job);

/** The counters of one rank, with the jobs under way. */
struct mock_lookups lookups_of(const struct mock_worker *worker, uint32_t rank);
/** Append them as vLLM's metrics. */
enum gv_err lookups_write(const struct mock_worker *worker, uint32_t rank, struct gv_buf *out);
/** The requests and the KV memory of one rank. */
struct sched_load lookups_load(const struct mock_worker *worker, uint32_t rank);

#endif
