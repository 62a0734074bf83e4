/* filter_chain.h - the filters (filter.h) that take part in one answer. */
#ifndef GV_PROXY_FILTER_CHAIN_H
#define GV_PROXY_FILTER_CHAIN_H

#include "proxy/relay/filters/filter.h"

enum gv_filter_place {
#define GV_FILTER_PLACE(name) GV_FILTER_PLACE_##name,
    GV_FILTER_LIST(GV_FILTER_PLACE)
#undef GV_FILTER_PLACE
    GV_FILTER_COUNT
};

struct gv_filter_link {
    const struct gv_filter *filter;
    void *state; /* owned; NULL: the filter has none */
};

/* All zero: there is no answer. */
struct gv_filters {
    const struct gv_head *head; /* borrowed: what the client gets */
    struct gv_filter_link links[GV_FILTER_COUNT];
    uint8_t count;
    uint8_t waiting_at; /* the link that has returned GV_FLOW_WAIT */
    bool is_waiting;
    bool has_end; /* the worker has sent all */
};

/** An answer begins with `head`; an earlier one is given up. Errors: those of a filter's head(). */
GV_MUST_USE enum gv_err gv_filters_open(struct gv_filters *filters, struct gv_request *request,
                                        const struct gv_head *head);

/** The same for an error that has a head of success: it passes as it is. */
void gv_filters_bypass(struct gv_filters *filters, const struct gv_head *head);

/** Give the answer up, and free all states. Harmless when repeated. */
void gv_filters_reset(struct gv_filters *filters);

/** `*bytes` of the body have arrived. With GV_FLOW_PASS they become what the client gets now. */
enum gv_flow gv_filters_data(struct gv_filters *filters, struct gv_request *request,
                             struct gv_slice *bytes);

/** The same for the last bytes, which may be none. */
enum gv_flow gv_filters_end(struct gv_filters *filters, struct gv_request *request,
                            struct gv_slice *bytes);

/** The answer has broken. Returns what the client has still to get of it, maybe nothing. */
struct gv_slice gv_filters_break(struct gv_filters *filters);

/** What a filter waits for has happened: go on from there, up to the end if that has arrived. */
enum gv_flow gv_filters_resume(struct gv_filters *filters, struct gv_request *request,
                               struct gv_slice *bytes);

#endif
