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

/* For an API whose stream is made of blocks; see src/api/continuation/resumed_blocks.h. */
struct gv_resumed_blocks {
    struct gv_buf open_events; /* owned: those of the client's open block, as in gv_open_block */
    struct gv_buf open_output; /* owned: all of its output */
    struct gv_buf opening;     /* owned: the events that open the worker's block, which wait */
    struct gv_buf closing;     /* owned: its last CLOSE_PART event */
    struct gv_buf items;       /* owned: as in the transcript, with those that are held */
    enum gv_output_kind open_kind; /* GV_OUTPUT_NONE: the client has no open block */
    enum gv_output_kind worker_kind;
    uint64_t open_index;
    uint64_t worker_index; /* of the worker's present block; with `has_own`, of the first own one */
    uint64_t next_index;   /* that the client gets for that one */
    uint64_t next_number;
    uint64_t max_tokens;
    bool has_new_blocks; /* the worker has come to blocks of which the client has nothing */
};

struct gv_resumed_stream {
    struct gv_sse sse;
    struct gv_replay replay;
    struct gv_resumed_blocks blocks;
    struct gv_buf scratch;  /* owned: for the file of the API, during one event */
    struct gv_buf call_ids; /* owned: those of the client's calls */
    char call_suffix[16];   /* makes an id that differs from them */
    uint32_t calls_in_prompt;
    bool keeps_id;           /* see resume_plan.h */
    struct gv_buf known;     /* owned: text that the client has. What each event must repeat, if
                                they do; else white space that this worker makes again */
    struct gv_buf known_ids; /* owned: ids of tokens to repeat */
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
    bool has_text;             /* its prompt has text or a call, so no reasoning may follow */
    bool has_finish;           /* the client has got it */
    bool is_cumulative;        /* see transcript.h */
    bool is_unknown;           /* the second event shows whether they repeat the text */
};

/** Continue `transcript`, which has been read, and must live as long. Errors: GV_EINVAL events that
 * may repeat the whole answer cannot be replayed; those of gv_buf_append().
 */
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
