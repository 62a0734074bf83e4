/* stored_id.c - a filter that reads the id of a response that its engine stores. It records which
 * worker has the response (stored_response.h) before the client learns the id and can ask for
 * it. */
#include "grapevine/api/stored.h"
#include "proxy/read/stored_response.h"

static bool applies(const struct gv_request *request, const struct gv_head *head)
{
    return head->status / 100 == 2 &&
           gv_stored_is_made(request->client->api, &request->client->head);
}

static enum gv_flow on_data(void *state, struct gv_request *request, struct gv_slice *bytes)
{
    struct gv_slice id;
    if (gv_stored_read_id(state, *bytes, &id)) {
        gv_stored_response_record(request, id);
    }
    return GV_FLOW_PASS;
}

const struct gv_filter gv_filter_stored_id = {
    .state_bytes = sizeof(struct gv_new_id), .applies = applies, .data = on_data};
