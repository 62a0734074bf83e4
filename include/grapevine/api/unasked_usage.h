/*
 * unasked_usage.h - asks for the token counts of a stream whose client has not, and gives that
 * client the stream that it would have got otherwise.
 *
 * An engine that is asked adds an event with the counts and no choice. That is not all:
 *
 * | engine    | also                                                    | undone by             |
 * | vLLM      | moves "system_fingerprint" from the last chunk into it  | moving it back        |
 * | llama.cpp | moves "timings" in the same way                         | moving it back        |
 * | Ollama    | puts counts of 0 into each chunk of a completion        | taking them out       |
 *
 * So a chunk with a finish reason is held until the next event. Pure.
 */
#ifndef GV_API_UNASKED_USAGE_H
#define GV_API_UNASKED_USAGE_H

#include "grapevine/api/api.h"
#include "grapevine/api/sse.h"

/* ---- the request ---- */

/** Take "stream_options" out of the object `body`, and append its raw value to `options` unless
 * that is NULL. A body that is not strict JSON stays as it is. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_stream_options_take(struct gv_buf *body, struct gv_buf *options);

/** Add "stream_options" to the object `body`, whose limit grows by as much. Nothing is added for
 * empty `options`. Errors: GV_ENOMEM; GV_EINVAL it is no object. */
GV_MUST_USE enum gv_err gv_stream_options_put(struct gv_buf *body, struct gv_slice options);

/** The same with the client's `options`, which may be empty, changed so that they ask for the
 * counts. `only_at_end`: and for none in the chunks. */
GV_MUST_USE enum gv_err gv_stream_options_put_asking(struct gv_buf *body, struct gv_slice options,
                                                     bool only_at_end);

/* ---- the stream ---- */

struct gv_unasked_usage {
    struct gv_sse sse;
    struct gv_buf held; /* owned: a chunk with a finish reason */
    struct gv_buf out;  /* owned: what was returned last */
    const struct gv_stream_format *format;
    bool only_at_end; /* as asked, so counts in a chunk show that the engine always sends them */
    bool is_forced;   /* it does, and the client gets all */
};

/** Allocates nothing. */
void gv_unasked_usage_init(struct gv_unasked_usage *unasked, enum gv_api api, bool only_at_end);
void gv_unasked_usage_deinit(struct gv_unasked_usage *unasked);

/** Is nothing kept? Then whole events without a finish reason and counts need not be fed. */
static inline bool gv_unasked_usage_is_empty(const struct gv_unasked_usage *unasked)
{
    return unasked->held.len == 0 && unasked->sse.pending.len == 0;
}

enum gv_unasked_keeping {
    GV_UNASKED_KEEP_FINISH = 0, /* more events will follow */
    GV_UNASKED_KEEP_PART,       /* only an incomplete event may be kept */
    GV_UNASKED_KEEP_NOTHING     /* these are the last bytes */
};

/** `*bytes` have arrived, maybe none. They become what the client gets now, which is valid until
 * the next call. Errors: those of gv_buf_append(); the stream cannot be read any further then. */
GV_MUST_USE enum gv_err gv_unasked_usage_feed(struct gv_unasked_usage *unasked,
                                              struct gv_slice *bytes,
                                              enum gv_unasked_keeping keeping);

#endif
