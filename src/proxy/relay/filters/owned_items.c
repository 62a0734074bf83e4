/* owned_items.c - a filter that records the tenant as the owner of the items that a provider or
 * engine has stored for its answer (owner_index.h), before the client learns their ids. */
#include "grapevine/api/isolation.h"
#include "grapevine/api/references.h"
#include "proxy/read/limits/tenant_limits.h"
#include "proxy/read/owners/owner_index.h"

/* An engine that takes the id of a response from the node looks up none of its items. */
static bool applies(const struct gv_request *request, const struct gv_head *head)
{
    const struct gv_client *client = request->client;
    struct gv_slice id;
    if (head->status / 100 != 2 || gv_tenant_limits_tenant(request).len == 0) {
        return false;
    }
    if (request->plan.provider != NULL) {
        return true;
    }
    if (gv_stored_is_made(client->api, &client->head)) {
        return !request->stored.has_own_id;
    }
    return gv_slice_starts_with(client->head.path,
                                gv_api_get(gv_stored_response_api())->collection) &&
           gv_stored_find(client->api, client->head.path, gv_slice_of(NULL, 0), &id) != NULL &&
           !gv_isolation_is_own_id(id);
}

static enum gv_flow on_data(void *state, struct gv_request *request, struct gv_slice *bytes)
{
    struct gv_slice id;
    for (struct gv_slice rest = *bytes; gv_references_read_new(state, &rest, &id);) {
        gv_owner_index_record(request, id);
    }
    return GV_FLOW_PASS;
}

const struct gv_filter gv_filter_owned_items = {
    .state_bytes = sizeof(struct gv_new_id), .applies = applies, .data = on_data};
