/*
 * answer_reader.h - reads the response of an engine as it arrives, and gives the verdict on it
 * (verdict.h). Bytes are held until they are known to be for the client, so that another worker
 * can still replace them.
 *
 *     NONE ----- output ----> OUTPUT
 *       |                       |
 *       +-- error or abort -----+--> any other verdict; `is_holding` until it is released
 *
 * | the response            | is held                         | and judged by                 |
 * | a stream                | until output, then for an event | every event, and how it ends  |
 * | of known length         | until it is whole               | its body                      |
 * | of status 400 or more   | until it is whole               | its status and its text       |
 * | any other, or too large | not at all                      | its status                    |
 *
 * Some engines call an aborted answer complete. The reader of such an engine holds that end as it
 * holds an error, until gv_answer_reader_settle() says which of the two it was.
 *
 * What arrives in one read and is output is never copied. Pure; one thread.
 */
#ifndef GV_API_ANSWER_READER_H
#define GV_API_ANSWER_READER_H

#include "grapevine/api/verdict.h"

/* Of an incomplete event, or of all that precedes the output. Beyond it a stream counts as output
 * and is no longer read. The first events of a response repeat its tools and instructions. */
/* Limit of answers, in bytes: The events that are held before a stream's first output; later, one
 * incomplete event. Beyond: The stream is passed on unread. */
#define GV_ANSWER_HELD_BYTES_MAX (1024u * 1024)

enum gv_answer_form {
    GV_ANSWER_UNREAD = 0,
    GV_ANSWER_STREAM,
    GV_ANSWER_WHOLE,        /* of known length */
    GV_ANSWER_WHOLE_STREAM, /* events of known length, which no other worker can continue */
    GV_ANSWER_ERROR
};

/* All zero: there is no response yet. */
struct gv_answer_reader {
    struct gv_buf held;    /* owned */
    uint32_t passed_bytes; /* of `held`: returned by the last call, and dropped by the next */
    uint32_t judged_bytes; /* of `held`: whole events that precede the output */
    uint32_t whole_bytes;  /* of a body that is held until it is whole */
    uint32_t mark_at;      /* of the last token mark, from the end of its event */
    uint32_t mark_from;    /* the same from its beginning */
    uint32_t event_count;  /* of whole ones but keep-alives, since the caller has set it to 0 */
    struct gv_verdict verdict;
    enum gv_api api;
    enum gv_answer_form form;
    bool has_retry_after;
    bool checks_ends;        /* set by the caller: the engine may call an aborted answer complete */
    bool is_end_unconfirmed; /* such an end is what is held; the verdict is still that before it */
    bool has_output;         /* some was returned, whatever the verdict is now */
    bool is_holding;         /* an error or an abort, with all that follows it */
    bool is_known;           /* the events are those of the API, so that its end can be expected */
    bool is_finished;
    bool has_last_event; /* the last one of its API, or an error, was returned or is in doubt */
    bool lacks_error;    /* the trouble is an abort or a missing end, for which no SDK raises */
    bool has_end;        /* the response is complete */
};

/** Is `head` that of a stream of events that can be read? */
bool gv_answer_is_stream(const struct gv_head *head);

/** Do the whole `events` of a stream of `api` only keep it alive? Also if there are none. */
bool gv_answer_is_keep_alive(enum gv_api api, struct gv_slice events);

/** Can an answer of `api` look complete though it was aborted? Only then `checks_ends` may be set.
 */
bool gv_answer_may_hide_abort(enum gv_api api);

/** A response to `api` begins with `head`. A body of up to `whole_bytes_max` is held until it is
 * whole. The reader must be zeroed or reset. */
void gv_answer_reader_begin(struct gv_answer_reader *reader, enum gv_api api,
                            const struct gv_head *head, size_t whole_bytes_max);

/** Free what is held, and forget the response. Harmless when repeated. */
void gv_answer_reader_reset(struct gv_answer_reader *reader);

/**
 * `*bytes` of the body have arrived. They become the output that precedes any error, or, while the
 * verdict is NONE, an event that only keeps the connection alive; maybe nothing. They are valid
 * until the next call. Errors: GV_ENOMEM; GV_ETOOBIG too much has followed an error that is held.
 */
GV_MUST_USE enum gv_err gv_answer_reader_feed(struct gv_answer_reader *reader,
                                              struct gv_slice *bytes);

/** The response is complete, so there is a verdict. Returns output, as gv_answer_reader_feed(). */
struct gv_slice gv_answer_reader_end(struct gv_answer_reader *reader);

/** No more will come, or not in time: an error is judged by what there is. An incomplete event is
 * never returned. */
void gv_answer_reader_flush(struct gv_answer_reader *reader);

/** The end that is in doubt was the abort of a shutdown, or else a real one. It stays held. */
void gv_answer_reader_settle(struct gv_answer_reader *reader, bool is_cut);

/** The client is to get the error, abort or end that is held: returns it. What follows passes
 * unread. */
struct gv_slice gv_answer_reader_release(struct gv_answer_reader *reader);

#endif
