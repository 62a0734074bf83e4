/*
 * filter.h - the interface of a filter, which reads or changes an answer before the client gets it.
 *
 * The filters form a fixed chain. When an answer has its first verdict, each filter says whether it
 * applies, and those that do get a zeroed state of their own. The bytes of the body then pass
 * through them in order: each may read the bytes, replace them, or keep them for later. A filter
 * never sends anything and never ends a request; it returns an enum gv_flow, on which receiving.c
 * acts.
 *
 * A new filter is a file in this folder that defines gv_filter_NAME, and a row below.
 * One thread: the loop of the request.
 */
#ifndef GV_PROXY_FILTER_H
#define GV_PROXY_FILTER_H

#include "grapevine/base/err.h"
#include "grapevine/http/head.h"

/* All filters, in the order in which an answer passes through them. */
#define GV_FILTER_LIST(X)                                                                          \
    X(masked_key)                                                                                  \
    X(stored_id)                                                                                   \
    X(owned_items)                                                                                 \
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
    GV_FLOW_PASS = 0, /* pass `*bytes` on; they are empty if the filter has kept them all */
    GV_FLOW_WAIT, /* the filter has kept the bytes: pause the worker until gv_filters_resume() */
    GV_FLOW_BAD,  /* the worker's answer is of no use: its leg has failed */
    GV_FLOW_NO_MEMORY
};

/* Only `applies` and `data` are required. */
struct gv_filter {
    size_t state_bytes;
    bool takes_errors; /* it may also apply to an error that came with a status of success */
    /** Does the filter apply to the answer with this head? */
    bool (*applies)(const struct gv_request *request, const struct gv_head *head);
    /** Called before the body. The client gets `*head` with the first bytes that leave the chain.
     * The worker's head is valid only until its leg ends. A filter that changes the head, or may
     * hold bytes back for longer, must point `*head` to a copy in its state. Errors: GV_ENOMEM,
     * GV_ETOOBIG. */
    enum gv_err (*head)(void *state, struct gv_request *request, const struct gv_head **head);
    /** Called with the next `*bytes` of the body. The filter sets `*bytes` to its output, which
     * must stay valid until the filter is called again. */
    enum gv_flow (*data)(void *state, struct gv_request *request, struct gv_slice *bytes);
    /** Called in place of data() with the last bytes, which may be empty. The output must include
     * everything that the filter has kept. */
    enum gv_flow (*end)(void *state, struct gv_request *request, struct gv_slice *bytes);
    /** Called when the answer breaks. Returns the whole events that the filter has kept, because
     * the transcript already counts them as sent. They go to the client without passing the later
     * filters. Only one filter may have this callback. */
    struct gv_slice (*broken)(void *state);
    /** The answer is over or is given up: free what the state owns. */
    void (*reset)(void *state);
};

#define GV_FILTER_DECLARE(name) extern const struct gv_filter gv_filter_##name;
GV_FILTER_LIST(GV_FILTER_DECLARE)
#undef GV_FILTER_DECLARE

#endif
