/*
 * unasked_usage.h - asks the engine for a stream's token counts when the client has not, and
 * removes the effects of that from the stream that the client gets.
 *
 * With "include_usage", an engine adds a last event that has the counts and no choice. That event
 * is dropped. Engines make further changes, which are undone too:
 *
 * | engine    | also                                                    | undone by             |
 * | vLLM      | moves "system_fingerprint" from the last chunk into it  | moving it back        |
 * | llama.cpp | moves "timings" likewise                                | moving it back        |
 * | Ollama    | puts counts of 0 into each chunk of a completion        | taking them out       |
 *
 * To move members back, the chunk with the finish reason is held until the next event. Pure.
 */
#ifndef GV_API_UNASKED_USAGE_H
#define GV_API_UNASKED_USAGE_H

#include "grapevine/api/api.h"
#include "grapevine/api/sse.h"

/* ---- the request ---- */

/** Take "stream_options" out of the object `body`, and append its raw value to `options` unless
 * that is NULL. A body that is not strict JSON stays as it is. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_stream_options_take(struct gv_buf *body, struct gv_buf *options);

/** Add `options`, unless empty, to `body` as "stream_options", raising the buffer's size limit to
 * fit. Errors: GV_ENOMEM; GV_EINVAL `body` is not an object. */
GV_MUST_USE enum gv_err gv_stream_options_put(struct gv_buf *body, struct gv_slice options);

/** Like gv_stream_options_put(), but set "include_usage" in the client's `options`, which may be
 * empty. With `only_at_end`, also remove "continuous_usage_stats". */
GV_MUST_USE enum gv_err gv_stream_options_put_asking(struct gv_buf *body, struct gv_slice options,
                                                     bool only_at_end);

/* ---- the stream ---- */

struct gv_unasked_usage {
    struct gv_sse sse;
    struct gv_buf held; /* owned: a chunk with a finish reason */
    struct gv_buf out;  /* owned: the bytes that the last call returned */
    const struct gv_stream_format *format;
    bool only_at_end; /* the request asked for no counts in ordinary chunks */
    bool is_forced;   /* they came anyway, so the engine always sends counts: nothing is removed */
};

/** Allocates nothing. */
void gv_unasked_usage_init(struct gv_unasked_usage *unasked, enum gv_api api, bool only_at_end);
void gv_unasked_usage_deinit(struct gv_unasked_usage *unasked);

/** Is nothing held? Then complete events without a finish reason or counts may bypass this
 * filter. */
static inline bool gv_unasked_usage_is_empty(const struct gv_unasked_usage *unasked)
{
    return unasked->held.len == 0 && unasked->sse.pending.len == 0;
}

enum gv_unasked_keeping {
    GV_UNASKED_KEEP_FINISH = 0, /* more events follow, so the finishing chunk may be held */
    GV_UNASKED_KEEP_PART,       /* only an incomplete event may be held */
    GV_UNASKED_KEEP_NOTHING     /* these are the last bytes, so nothing may be held */
};

/** Replace the next `*bytes`, which may be empty, with what the client gets now. The result is
 * valid until the next call. Errors: those of gv_buf_append(), after which the stream is
 * unusable. */
GV_MUST_USE enum gv_err gv_unasked_usage_feed(struct gv_unasked_usage *unasked,
                                              struct gv_slice *bytes,
                                              enum gv_unasked_keeping keeping);

#endif
