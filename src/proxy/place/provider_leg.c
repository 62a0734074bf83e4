/* provider_leg.c - see provider_leg.h. */
#include "proxy/place/provider_leg.h"

#include "grapevine/api/public_api.h"
#include "grapevine/api/stored.h"
#include "grapevine/http/charset.h"
#include "proxy/peer/peer.h"

/* The node must be able to set the model, which it cannot guarantee in a form or an upload. A
 * request about a stored response goes only to the provider that is known to have it, since other
 * applications may share the account. The same holds for its other items: see ownership.h. */
static bool has_fit_body(const struct gv_request *request)
{
    if (request->upload.is_open || request->upload.is_chunked || request->stored.stays_here) {
        return false;
    }
    const struct gv_client *client = request->client;
    struct gv_slice id;
    bool names_response =
        request->prompt.previous.len > 0 ||
        gv_stored_find(client->api, client->head.path, gv_slice_of(NULL, 0), &id) != NULL;
    return request->body.len > 0 && !names_response
               ? gv_charset_begins_object(gv_buf_slice(&request->body))
               : request->plan.has_holder;
}

uint32_t gv_provider_leg_api(const struct gv_request *request)
{
    const struct gv_head *head = &request->client->head;
    bool may_leave =
        request->proxy->shared->config->providers != NULL && !request->retry.has_begun &&
        request->retry.past_count < GV_PROVIDER_ATTEMPTS_MAX + request->retry.free_count &&
        has_fit_body(request) && !gv_peer_has_sent(head);
    return may_leave ? gv_public_api_of(head) : GV_PUBLIC_NONE;
}

enum gv_problem gv_provider_leg_problem(struct gv_request *request, enum gv_problem problem)
{
    const struct gv_provider_model *model = gv_providers_find_model(
        request->proxy->view->providers, gv_slice_text(request->plan.provider->name));
    if (model == NULL || problem != GV_PROBLEM_NO_AVAILABLE) {
        return problem;
    }
    uint64_t wall_ms = gv_clock_wall_ms();
    struct gv_provider_condition condition = gv_provider_condition(model, wall_ms);
    if (condition.pause != GV_PAUSE_THROTTLED) {
        return condition.pause == GV_PAUSE_NONE ? problem : GV_PROBLEM_PROVIDER_REFUSED;
    }
    request->client->retry_after_s = (uint32_t)((condition.resumes_at_ms - wall_ms + 999) / 1000);
    return GV_PROBLEM_PROVIDER_PAUSED;
}
