/*
 * resumed_stream.h - makes the events of the next worker continue the stream that a client has in
 * part.
 *
 * The client must see one answer. So events keep the id, the time and the model of the first one;
 * the role, a finish reason and token counts come once; and token counts are those of the whole
 * answer: what the first worker made is a part of the second one's prompt.
 *
 *     {"id":"b","created":7,...,"delta":{"content":" vine"}}      from the worker
 *     {"id":"a","created":5,...,"delta":{"content":" vine"}}      to the client
 *
 * The indexes of blocks and calls, and the numbers of events, go on from those that the client has.
 * The members of an event stay in their order, and all others are passed on as they are. Pure.
 */
#ifndef GV_API_RESUMED_STREAM_H
#define GV_API_RESUMED_STREAM_H

#include "grapevine/api/replay.h"
#include "grapevine/api/resume_plan.h"
#include "grapevine/api/sse.h"
#include "grapevine/api/transcript.h"

/* The state for APIs whose streams consist of blocks (src/api/continuation/resumed_blocks.h). The
 * "open" block is the one that the client had in part when the stream broke. */
struct gv_resumed_blocks {
    struct gv_buf open_events; /* owned: a copy of gv_open_block.events */
    struct gv_buf open_output; /* owned: the open block's text from all workers */
    struct gv_buf opening;     /* owned: the held events that open the worker's current block */
    struct gv_buf closing;     /* owned: the last CLOSE_PART event of the worker's current block */
    struct gv_buf items;       /* owned: like gv_transcript.items, but including held blocks */
    enum gv_output_kind open_kind; /* GV_OUTPUT_NONE: the client has no open block */
    enum gv_output_kind worker_kind;
    uint64_t open_index;
    uint64_t worker_index; /* the worker's index of its current block, or of its first new one */
    uint64_t next_index;   /* the index under which the client gets the first new block */
    uint64_t next_number;  /* the sequence number of the client's next event */
    uint64_t max_tokens;
    bool has_new_blocks; /* the worker has reached blocks that are wholly new to the client */
};

struct gv_resumed_stream {
    struct gv_sse sse;
    struct gv_replay replay;
    struct gv_resumed_blocks blocks;
    struct gv_buf scratch;    /* owned: working memory for the stream format, during one event */
    struct gv_buf call_ids;   /* owned: the ids of the tool calls that the client has */
    char call_suffix[16];     /* appended to the id of a new call that is among `call_ids` */
    uint32_t calls_in_prompt; /* tool calls of the answer in this worker's prompt */
    bool keeps_id;            /* see resume_plan.h */
    /* Owned: text that the client has. With cumulative events it is the whole text, which is put in
     * front of each event's. Otherwise it is trailing white space that this worker generates
     * again. */
    struct gv_buf known;
    struct gv_buf known_ids; /* owned: the token ids to put in front of a cumulative event's */
    struct gv_buf held;      /* owned: text that the next event must begin with, see `is_unknown` */
    struct gv_buf held_ids;  /* owned */
    struct gv_slice id;      /* raw JSON, borrowed from the transcript */
    struct gv_slice created;
    struct gv_slice model;
    size_t
        trimmable_bytes; /* of `known`, at its front: made again only if a template removed them */
    const struct gv_stream_format *format;
    uint64_t prompt_tokens;    /* 0: not known */
    uint64_t text_tokens;      /* of the answer, in this worker's prompt */
    uint64_t reasoning_tokens; /* of those */
    uint64_t total_tokens;     /* of the answer, when it is over */
    bool is_over;              /* the text is complete: only what follows it is passed on */
    bool has_text;      /* the answer so far has text or a call, so no reasoning may follow */
    bool has_finish;    /* the client has got it */
    bool is_cumulative; /* see transcript.h */
    bool is_unknown;    /* it is not known yet whether events are cumulative; the second shows it */
};

/** Prepare to continue `transcript` by `plan`. The transcript must have been read, and must outlive
 * `resumed`. Errors: GV_EINVAL the plan is a replay, but events may be cumulative; those of
 * gv_buf_append(). */
GV_MUST_USE enum gv_err gv_resumed_stream_init(struct gv_resumed_stream *resumed,
                                               const struct gv_transcript *transcript,
                                               const struct gv_resume_plan *plan);
void gv_resumed_stream_deinit(struct gv_resumed_stream *resumed);

/**
 * The next bytes of the worker have arrived. Append the events for the client to `out`, maybe none.
 * Errors: GV_EINVAL the worker does not continue the answer, and nothing may be passed on any more;
 * those of gv_buf_append().
 */
GV_MUST_USE enum gv_err gv_resumed_stream_feed(struct gv_resumed_stream *resumed,
                                               struct gv_slice bytes, struct gv_buf *out);

#endif
