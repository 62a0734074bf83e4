/*
 * answer_reader.h - reads an engine's response as it arrives, and classifies it as output or as a
 * kind of failure (verdict.h). Bytes are held back until they are known to be output, so that a
 * failed request can still be retried at another worker without the client noticing.
 *
 *     NONE ----- output ----> OUTPUT
 *       |                       |
 *       +-- error or abort -----+--> any other verdict; `is_holding` until it is released
 *
 * | the response            | is held                         | and judged by                 |
 * | a stream                | until output, then for an event | every event, and how it ends  |
 * | of known length         | until it is whole               | its body                      |
 * | a provider's JSON       | until it ends                   | its body                      |
 * | of status 400 or more   | until it is whole               | its status and its text       |
 * | any other, or too large | not at all                      | its status                    |
 *
 * Providers send the status 200 before they know the outcome, and then blank lines until they have
 * an answer or an error. These lines are dropped, and are no output. See
 * https://api-docs.deepseek.com/quick_start/rate_limit and https://openrouter.ai/docs/errors.
 *
 * In the Responses API, vLLM reports an answer that it has aborted as "completed". With
 * `checks_ends`, the reader holds such an end back like an error. The caller then asks the engine
 * (engines/end_check.h) and passes the result to gv_answer_reader_settle().
 *
 * Nothing behind the last event of a stream is returned, except one [DONE].
 *
 * Output that arrives as whole events in one read is never copied. Pure; one thread.
 */
#ifndef GV_API_ANSWER_READER_H
#define GV_API_ANSWER_READER_H

#include "grapevine/api/event_tokens.h"
#include "grapevine/api/sign.h"
#include "grapevine/api/verdict.h"

/* The limit is large because the first events of the Responses API repeat the request's tools and
 * instructions. */
/* Limit of responses, in bytes: The events that are buffered before a stream's first output; later,
 * one incomplete event. Beyond: The stream is passed on unread. */
#define GV_ANSWER_HELD_BYTES_MAX (1024u * 1024)
/* Limit of responses, in bytes: An error of a provider. Beyond: It is judged by its status and the
 * beginning of its text. */
#define GV_ANSWER_PROVIDER_ERROR_BYTES_MAX (64u * 1024)

enum gv_answer_form {
    GV_ANSWER_UNREAD = 0,
    GV_ANSWER_STREAM,
    GV_ANSWER_WHOLE,        /* a body of known length that is judged when it is complete */
    GV_ANSWER_WHOLE_STREAM, /* events with a Content-Length; they are never continued */
    GV_ANSWER_ERROR,
    GV_ANSWER_PROVIDED /* a provider's JSON of unknown length, held up to `whole_bytes` */
};

/* A zeroed reader has no response yet. */
struct gv_answer_reader {
    struct gv_buf held;    /* owned */
    uint32_t passed_bytes; /* bytes of `held` that the last call returned; the next drops them */
    uint32_t judged_bytes; /* bytes of `held` that are judged events without output */
    uint32_t whole_bytes;  /* length at which a body that is no stream is judged */
    uint32_t event_count;  /* complete events except keep-alives; the caller may reset it */
    struct gv_event_tokens tokens;
    struct gv_verdict verdict;
    gv_sign_read_fn read_sign; /* set by the caller; NULL: only the API's own refusals are known */
    enum gv_sign sign;         /* of a refusal */
    enum gv_api api;
    enum gv_answer_form form;
    bool has_retry_after;
    bool is_provided;        /* the body is a provider's JSON with the status 200 */
    bool checks_ends;        /* set by the caller if the engine may report an abort as complete */
    bool is_end_unconfirmed; /* an end is held until gv_answer_reader_settle() */
    bool has_output;         /* output was returned, even if a failure has followed */
    bool is_holding;     /* an error, abort or unconfirmed end is held, with all bytes after it */
    bool is_known;       /* the events follow the API, so a missing end is a failure */
    bool may_have_usage; /* false: no event of the stream so far has had token counts in "usage" */
    bool is_finished;    /* a finish reason or the terminator has arrived */
    bool has_last_event; /* the final event or an error was returned, or awaits confirmation */
    bool has_done;       /* behind that event, not even a [DONE] may pass any more */
    bool lacks_error;    /* the answer failed without an error event, so no SDK would raise */
    bool has_end;        /* the response is complete */
};

/** Does `head` announce a successful, uncompressed stream of server-sent events? */
bool gv_answer_is_stream(const struct gv_head *head);

/** Does `events` consist only of complete keep-alive events of `api`? Also true if it is empty. */
bool gv_answer_is_keep_alive(enum gv_api api, struct gv_slice events);

/** Can an aborted answer of `api` look complete? Only then may the caller set `checks_ends`. */
bool gv_answer_may_hide_abort(enum gv_api api);

/** A response to `api` begins with `head`. A body of up to `whole_bytes_max` is held until it is
 * whole. The reader must be zeroed or reset. */
void gv_answer_reader_begin(struct gv_answer_reader *reader, enum gv_api api,
                            const struct gv_head *head, size_t whole_bytes_max);

/** Free what is held, and forget the response. Harmless when repeated. */
void gv_answer_reader_reset(struct gv_answer_reader *reader);

/** Read the next `*bytes` of the body, and replace them with what may go to the client now: the
 * output up to the first failure or, before any verdict, a keep-alive event. The result may be
 * empty, and is valid until the next call. Errors: GV_ENOMEM; GV_ETOOBIG too many bytes have
 * followed a held error. */
GV_MUST_USE enum gv_err gv_answer_reader_feed(struct gv_answer_reader *reader,
                                              struct gv_slice *bytes);

/** Note that the response is complete, and judge it. Returns the output that was still held. */
struct gv_slice gv_answer_reader_end(struct gv_answer_reader *reader);

/** Note that the response has broken off or timed out. The body of an error status is then judged
 * by the part that has arrived. An incomplete event is never returned. */
void gv_answer_reader_flush(struct gv_answer_reader *reader);

/** Resolve an unconfirmed end: with `is_cut` the engine's shutdown has aborted the answer, and
 * otherwise it has ended normally. The bytes stay held until gv_answer_reader_release(). */
void gv_answer_reader_settle(struct gv_answer_reader *reader, bool is_cut);

/** Return the held error, abort or end for the client. Bytes behind an error or abort pass
 * without being read. */
struct gv_slice gv_answer_reader_release(struct gv_answer_reader *reader);

#endif
