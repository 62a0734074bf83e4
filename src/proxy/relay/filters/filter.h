/*
 * filter.h - a step on the way of an answer from its worker to the client.
 *
 * The filters form a fixed chain. When an answer has its first verdict, each says whether it takes
 * part, and those that do get a zeroed state of their own. The bytes of the body then pass through
 * them in order: each may read them, replace them, or keep them for later. A filter never sends
 * anything and never ends a request; it returns what is to happen.
 *
 * A new filter is a file in this folder that defines gv_filter_NAME, and a row below.
 * One thread: the loop of the request.
 */
#ifndef GV_PROXY_FILTER_H
#define GV_PROXY_FILTER_H

#include "grapevine/base/err.h"
#include "grapevine/http/head.h"

/* From the worker to the client. */
#define GV_FILTER_LIST(X)                                                                          \
    X(stored_id)                                                                                   \
    X(cached_tokens)                                                                               \
    X(cached_parts)                                                                                \
    X(transcript)                                                                                  \
    X(token_counts) /* before the body is replaced by one that may lack the counts */              \
    X(asked_name_in_events)                                                                        \
    X(unasked_usage)                                                                               \
    X(merging)                                                                                     \
    X(rewriting)                                                                                   \
    X(asked_name_in_body)

struct gv_request;

enum gv_flow {
    GV_FLOW_PASS = 0, /* `*bytes` go on; if there are none, the filter has kept them */
    GV_FLOW_WAIT,     /* it has kept them, and needs gv_filters_resume(): pause the worker */
    GV_FLOW_BAD,      /* the worker's answer is of no use: its leg has failed */
    GV_FLOW_NO_MEMORY
};

/* Only `applies` and `data` are required. */
struct gv_filter {
    size_t state_bytes;
    /** Does it take part in the answer with this head? */
    bool (*applies)(const struct gv_request *request, const struct gv_head *head);
    /** The answer begins. The head is sent with the first bytes that pass the chain. The worker's
     * is valid until its leg ends, so a filter that changes the head or keeps bytes beyond that
     * points `*head` to a copy in its state. Errors: GV_ENOMEM, GV_ETOOBIG. */
    enum gv_err (*head)(void *state, struct gv_request *request, const struct gv_head **head);
    /** `*bytes` have arrived. What it sets them to must be valid until its next call. */
    enum gv_flow (*data)(void *state, struct gv_request *request, struct gv_slice *bytes);
    /** The same for the last bytes, which may be none: pass on all that was kept. */
    enum gv_flow (*end)(void *state, struct gv_request *request, struct gv_slice *bytes);
    /** The answer has broken: return what was kept of the events that the transcript has passed.
     * They go to the client as they are. Only one filter may have this. */
    struct gv_slice (*broken)(void *state);
    /** The answer is over or is given up: free what the state owns. */
    void (*reset)(void *state);
};

#define GV_FILTER_DECLARE(name) extern const struct gv_filter gv_filter_##name;
GV_FILTER_LIST(GV_FILTER_DECLARE)
#undef GV_FILTER_DECLARE

#endif
