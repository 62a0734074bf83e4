/* filter_chain.h - the filters (filter.h) that take part in one answer. */
#ifndef GV_PROXY_FILTER_CHAIN_H
#define GV_PROXY_FILTER_CHAIN_H

#include "proxy/relay/filters/filter.h"
#include "proxy/retry/buffered_response.h"

enum gv_filter_place {
#define GV_FILTER_PLACE(name) GV_FILTER_PLACE_##name,
    GV_FILTER_LIST(GV_FILTER_PLACE)
#undef GV_FILTER_PLACE
    GV_FILTER_COUNT
};

struct gv_filter_link {
    const struct gv_filter *filter;
    void *state; /* owned; NULL: the filter needs no state */
};

/* All zero: there is no answer. */
struct gv_filters {
    const struct gv_head *head; /* borrowed: the response head that the client gets */
    struct gv_filter_link links[GV_FILTER_COUNT];
    uint8_t count;
    uint8_t waiting_at; /* the index of the link that has returned GV_FLOW_WAIT */
    bool is_waiting;
    bool is_error; /* as given to gv_filters_open() */
    bool has_end;  /* gv_filters_end() was called: the worker's response is complete */
};

/** Set up the filters that apply to the answer with `head`, in place of those of an earlier answer.
 * Errors: those of a filter's head(). `is_error`: the response is an error that came with a status
 * of success, which most filters would mistake for an answer. */
GV_MUST_USE enum gv_err gv_filters_open(struct gv_filters *filters, struct gv_request *request,
                                        const struct gv_head *head, bool is_error);

/** Empty the chain, and free the state of each filter. Harmless when repeated. */
void gv_filters_reset(struct gv_filters *filters);

/** Pass the next `*bytes` of the body through the chain. With GV_FLOW_PASS, `*bytes` is set to what
 * the client gets now. */
enum gv_flow gv_filters_data(struct gv_filters *filters, struct gv_request *request,
                             struct gv_slice *bytes);

/** Like gv_filters_data(), for the last bytes, which may be empty. The filters keep nothing
 * back. */
enum gv_flow gv_filters_end(struct gv_filters *filters, struct gv_request *request,
                            struct gv_slice *bytes);

/** Call this when the answer breaks. Returns the events, if any, that a filter has kept and that
 * the client must still get. */
struct gv_slice gv_filters_break(struct gv_filters *filters);

/** Run the chain again from the filter that has returned GV_FLOW_WAIT, once its wait is over. Sets
 * `*bytes` like gv_filters_data(), or like gv_filters_end() if the response has ended. */
enum gv_flow gv_filters_resume(struct gv_filters *filters, struct gv_request *request,
                               struct gv_slice *bytes);

/** Set up the filters for a buffered `error`, and pass all of it through them. Sets `*body` to the
 * result, whose length is then in filters->head. Returns false if a filter has failed. */
bool gv_filters_whole(struct gv_filters *filters, struct gv_request *request,
                      struct gv_buffered_response *error, struct gv_slice *body);

#endif
