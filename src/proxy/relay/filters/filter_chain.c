/* filter_chain.c - see filter_chain.h. */
#include "proxy/relay/filters/filter_chain.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"

#define GV_FILTER_ROW(name) &gv_filter_##name,
static const struct gv_filter *const all[GV_FILTER_COUNT] = {GV_FILTER_LIST(GV_FILTER_ROW)};

enum gv_err gv_filters_open(struct gv_filters *filters, struct gv_request *request,
                            const struct gv_head *head, bool is_error)
{
    gv_filters_reset(filters);
    filters->head = head;
    filters->is_error = is_error;
    for (size_t i = 0; i < GV_FILTER_COUNT; i++) {
        const struct gv_filter *filter = all[i];
        void *state = NULL;
        if ((is_error && !filter->takes_errors) || !filter->applies(request, filters->head)) {
            continue;
        }
        if (filter->state_bytes > 0) {
            state = gv_mem_new(GV_MEM_REQUEST, filter->state_bytes);
            if (state == NULL) {
                return GV_ENOMEM;
            }
        }
        filters->links[filters->count++] = (struct gv_filter_link){filter, state};
        enum gv_err err =
            filter->head != NULL ? filter->head(state, request, &filters->head) : GV_OK;
        if (err != GV_OK) {
            return err;
        }
    }
    return GV_OK;
}

void gv_filters_reset(struct gv_filters *filters)
{
    for (; filters->count > 0; filters->count--) {
        const struct gv_filter_link *link = &filters->links[filters->count - 1];
        if (link->filter->reset != NULL) {
            link->filter->reset(link->state);
        }
        gv_mem_free(GV_MEM_REQUEST, link->state);
    }
    filters->head = NULL;
    filters->is_waiting = false;
    filters->has_end = false;
}

static enum gv_flow stop_at(struct gv_filters *filters, uint8_t at, enum gv_flow flow)
{
    filters->waiting_at = at;
    filters->is_waiting = flow == GV_FLOW_WAIT;
    return flow;
}

/* Run the filters from index `from` on, until one has no output. The first is called even without
 * input, since it may have kept bytes while it waited. */
static inline enum gv_flow pass_data(struct gv_filters *filters, uint8_t from,
                                     struct gv_request *request, struct gv_slice *bytes)
{
    for (uint8_t i = from; i < filters->count; i++) {
        const struct gv_filter_link *link = &filters->links[i];
        enum gv_flow flow = link->filter->data(link->state, request, bytes);
        if (flow != GV_FLOW_PASS) {
            return stop_at(filters, i, flow);
        }
        if (bytes->len == 0) {
            break;
        }
    }
    return GV_FLOW_PASS;
}

static enum gv_flow pass_end(struct gv_filters *filters, uint8_t from, struct gv_request *request,
                             struct gv_slice *bytes)
{
    for (uint8_t i = from; i < filters->count; i++) {
        const struct gv_filter_link *link = &filters->links[i];
        enum gv_flow flow = GV_FLOW_PASS;
        if (link->filter->end != NULL) {
            flow = link->filter->end(link->state, request, bytes);
        } else if (bytes->len > 0) {
            flow = link->filter->data(link->state, request, bytes);
        }
        if (flow != GV_FLOW_PASS) {
            return stop_at(filters, i, flow);
        }
    }
    return GV_FLOW_PASS;
}

enum gv_flow gv_filters_data(struct gv_filters *filters, struct gv_request *request,
                             struct gv_slice *bytes)
{
    return pass_data(filters, 0, request, bytes);
}

enum gv_flow gv_filters_end(struct gv_filters *filters, struct gv_request *request,
                            struct gv_slice *bytes)
{
    filters->has_end = true;
    return pass_end(filters, 0, request, bytes);
}

struct gv_slice gv_filters_break(struct gv_filters *filters)
{
    for (uint8_t i = 0; i < filters->count; i++) {
        const struct gv_filter_link *link = &filters->links[i];
        if (link->filter->broken != NULL) {
            return link->filter->broken(link->state);
        }
    }
    return gv_slice_of(NULL, 0);
}

enum gv_flow gv_filters_resume(struct gv_filters *filters, struct gv_request *request,
                               struct gv_slice *bytes)
{
    GV_ASSERT(filters->is_waiting);
    filters->is_waiting = false;
    *bytes = gv_slice_of(NULL, 0);
    return (filters->has_end ? pass_end : pass_data)(filters, filters->waiting_at, request, bytes);
}

bool gv_filters_whole(struct gv_filters *filters, struct gv_request *request,
                      struct gv_buffered_response *error, struct gv_slice *body)
{
    *body = gv_buf_slice(&error->body);
    gv_buffered_response_set_length(error, body->len);
    if (gv_filters_open(filters, request, &error->answer, error->answer.status / 100 == 2) !=
            GV_OK ||
        gv_filters_end(filters, request, body) != GV_FLOW_PASS) {
        return false;
    }
    if (!filters->head->has_content_length) { /* a filter of streams has removed it */
        gv_buffered_response_set_length(error, body->len);
        filters->head = &error->answer;
    }
    return true;
}
