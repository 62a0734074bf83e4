/*
 * transcript.h - what the client has got of a streamed answer, kept so that another worker can
 * continue it.
 *
 * Events are passed on whole, and some wait for later ones (holdback.h). Most differ from the one
 * before only in their text, which is kept at once (event_pattern.h). Any other event is read as
 * JSON when the next one arrives. Where each may repeat the whole answer, they are read only when
 * GV_TRANSCRIPT_UNREAD_BYTES have gathered.
 *
 *     gv_transcript_add() ...   relaying; returns what the client gets
 *     gv_transcript_rewind()    the worker has failed: forget what the client did not get
 *     gv_transcript_read()      now the fields below are valid
 *
 * Pure; one thread.
 */
#ifndef GV_API_TRANSCRIPT_H
#define GV_API_TRANSCRIPT_H

#include "grapevine/api/event_pattern.h"
#include "grapevine/api/holdback.h"
#include "grapevine/api/resume_plan.h"

#define GV_TRANSCRIPT_UNREAD_BYTES (60u * 1024) /* with the next read, at most 64 KiB */

/* The block that the client has in part. */
struct gv_open_block {
    struct gv_buf events;       /* owned: those that opened it, and its first delta */
    enum gv_output_kind output; /* GV_OUTPUT_NONE: no block is open */
    uint64_t index;
    size_t from_bytes; /* where its output begins in the reasoning or the text */
    bool has_delta;
};

struct gv_transcript {
    struct gv_buf unread;   /* owned: events; the last may be incomplete */
    size_t passed_bytes;    /* of `unread`: whole events, which the client has or gets now */
    size_t held_bytes;      /* behind those: whole events that wait */
    uint32_t release_count; /* changes whenever events pass that were not like the pattern */
    size_t held_bytes_max;  /* set by the caller: a longer call passes as it arrives, and ends the
                               transcript; 0: every call does */
    struct gv_holdback holdback;
    struct gv_event_pattern pattern;
    const struct gv_stream_format *format; /* of the API */
    enum gv_api api;
    bool may_repeat;          /* as its stream format says */
    enum gv_cut_reason limit; /* why it cannot be continued; GV_CUT_NONE: it can */

    /* Valid after gv_transcript_read(): */
    struct gv_buf text;      /* owned: JSON text, the inside of a string */
    struct gv_buf reasoning; /* owned: the same of the reasoning, which precedes the text */
    struct gv_buf ids;       /* owned: the ids of the tokens, if events have them, with commas */
    /* Owned: the tool calls, which follow the text. In any API each is a comma and
     * {"id":..,"type":"function" or
     * "custom",["namespace":..,]"function":{"name":..,"arguments":..}} */
    struct gv_buf calls;
    uint32_t call_count;
    uint64_t call_key;   /* of the last call */
    struct gv_buf items; /* owned: the closed blocks, with commas, if the last event repeats them */
    struct gv_open_block block;
    uint64_t block_count;
    uint64_t max_tokens;        /* the limit that the first event repeats; 0: none */
    bool has_late_text;         /* behind a call */
    bool has_output_after_call; /* it has reasoning or text behind a call */
    uint64_t next_number;       /* where events are numbered: that of the next one */
    size_t solid_bytes;         /* of `text`, without events of only white space at its end */
    struct gv_buf names; /* owned: raw JSON: the id, `created` and the model of the first event */
    size_t id_bytes;
    size_t created_bytes;
    uint64_t solid_tokens; /* in the reasoning and solid_bytes */
    uint64_t reasoning_tokens;
    uint64_t total_tokens;   /* made in all, with those that left no text */
    uint64_t pending_tokens; /* without text so far; parts of a character, or a finish */
    uint64_t prompt_tokens;  /* 0: not known */
    bool is_cumulative;      /* with `may_repeat`: each event repeats the text */
    bool is_delta;           /* it does not; when neither is set, it is not known yet */
    bool has_finish;
    bool has_usage; /* the event with the token counts alone */
    bool is_done;   /* the event that ends the stream has come */
};

/** Begin a transcript of the answer to `api`. `max_bytes` limits its text and each event. Allocates
 * nothing. */
void gv_transcript_init(struct gv_transcript *transcript, enum gv_api api, size_t max_bytes);

/** Free the memory. */
void gv_transcript_deinit(struct gv_transcript *transcript);

/**
 * The next bytes of the answer have arrived. `*whole` is what the client gets now: all events that
 * are complete and need not wait, maybe none. It is valid until the next call, and borrowed from
 * `bytes` or from here.
 *
 * false: the answer cannot be continued, see `limit`, and `bytes` are not kept. The client must get
 * gv_transcript_rest(), then `bytes`, and from then on everything as it arrives.
 */
bool gv_transcript_add(struct gv_transcript *transcript, struct gv_slice bytes,
                       struct gv_slice *whole);

/**
 * For events that are written anew (resumed_stream.h): the buffer to append them to. Call
 * gv_transcript_pass() then.
 */
struct gv_buf *gv_transcript_open(struct gv_transcript *transcript);

/** What the client gets now of the events that were appended. Valid until the next call. */
struct gv_slice gv_transcript_pass(struct gv_transcript *transcript);

/** Is the beginning of a tool call waiting for its end? */
static inline bool gv_transcript_holds_call(const struct gv_transcript *transcript)
{
    return transcript->held_bytes > 0 && transcript->holdback.has_call;
}

/** The stream has ended well: all that was not passed on. Valid until the next call. */
struct gv_slice gv_transcript_flush(struct gv_transcript *transcript);

/** The bytes that were not passed on, because their events wait or are incomplete. */
struct gv_slice gv_transcript_rest(const struct gv_transcript *transcript);

/** Forget them, as the worker will not go on, and read the others. */
void gv_transcript_rewind(struct gv_transcript *transcript);

/** Read the events that were passed on. Can the answer be continued behind them? */
bool gv_transcript_read(struct gv_transcript *transcript);

/** After reading: the text that is continued. */
static inline struct gv_slice gv_transcript_solid(const struct gv_transcript *transcript)
{
    return gv_slice_of(gv_buf_slice(&transcript->text).data, transcript->solid_bytes);
}

/** After reading: the way of text, with the tokens as they were counted here. */
static inline struct gv_resume_plan gv_transcript_text_plan(const struct gv_transcript *transcript,
                                                            bool is_over)
{
    return (struct gv_resume_plan){.method = GV_RESUME_TEXT,
                                   .prompt_tokens = transcript->prompt_tokens,
                                   .answer_tokens = transcript->solid_tokens,
                                   .reasoning_tokens = transcript->reasoning_tokens,
                                   .is_over = is_over};
}

/** After reading: does the answer end inside its reasoning? */
bool gv_transcript_is_reasoning(const struct gv_transcript *transcript);

/** An engine has counted `solid_tokens`: correct the counts, which assume one token an event. */
void gv_transcript_recount(struct gv_transcript *transcript, uint64_t solid_tokens);

/** The answer will not be continued, for `reason`. Free all but the names and unread events. */
void gv_transcript_forget(struct gv_transcript *transcript, enum gv_cut_reason reason);

/** Bytes of memory that it uses. */
size_t gv_transcript_room(const struct gv_transcript *transcript);

#endif
