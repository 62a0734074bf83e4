/* ownership.c - see ownership.h. */
#include "proxy/read/owners/ownership.h"

#include "grapevine/api/isolation.h"
#include "grapevine/api/references.h"
#include "grapevine/config/terms.h"
#include "grapevine/engines/engine.h"
#include "grapevine/http/charset.h"
#include "proxy/place/waiting.h"
#include "proxy/read/limits/tenant_limits.h"
#include "proxy/read/owners/owner_index.h"
#include "proxy/read/stored_response.h"

#define FIRST_PAUSE_MS 10u

struct check {
    struct gv_request *request;
    bool is_refused;
    bool may_be_early; /* the record of a refused id may still come */
};

static bool is_allowed(struct gv_request *request, struct gv_slice id)
{
    return id.len > 0 && (gv_terms_shares_id(request->proxy->shared->config, id) ||
                          gv_owner_index_find(request, id) != NULL);
}

static void check_stored(struct check *check, struct gv_slice id)
{
    struct gv_request *request = check->request;
    bool shows_owner = gv_isolation_is_own_id(id);
    uint64_t owner = gv_isolation_owner(gv_tenant_limits_tenant(request));
    if (id.len == 0 || (shows_owner && gv_isolation_is_owner(id, owner)) ||
        is_allowed(request, id) || gv_stored_response_has_owner(request, id)) {
        return;
    }
    check->is_refused = true;
    /* Such an id is recorded only if another cluster has made it. */
    check->may_be_early |= !shows_owner || request->proxy->shared->config->providers != NULL;
}

static void on_reference(void *owner, struct gv_slice id, bool is_bare)
{
    struct check *check = owner;
    struct gv_request *request = check->request;
    bool refuses = is_bare || request->plan.provider != NULL;
    bool is_settled = check->is_refused || (request->stored.stays_here && !refuses);
    if (!is_settled && !is_allowed(request, id)) {
        request->stored.stays_here = true;
        check->is_refused = check->may_be_early = refuses;
    }
}

/* vLLM and SGLang look up no item of a response, so most clusters can spare the scan. */
static bool may_look_up_items(struct gv_request *request)
{
    const struct gv_registry_view *view = gv_proxy_view(request->proxy);
    bool may = request->proxy->shared->config->providers != NULL;
    for (uint32_t i = 0;
         i < view->count && !may && request->client->api == gv_stored_response_api(); i++) {
        may = !gv_engine_find(view->workers[i].runtime)->takes_response_id;
    }
    return may && !request->upload.is_open &&
           gv_charset_begins_object(gv_buf_slice(&request->body));
}

static struct check check_all(struct gv_request *request)
{
    const struct gv_client *client = request->client;
    struct check check = {.request = request};
    struct gv_slice id;
    if (gv_stored_find(client->api, client->head.path, gv_slice_of(NULL, 0), &id) != NULL) {
        check_stored(&check, id);
    }
    check_stored(&check, request->prompt.previous);
    request->stored.stays_here = false;
    /* No body that is not valid JSON goes to a provider: see provider_body.h. */
    if (!check.is_refused && may_look_up_items(request)) {
        (void)gv_references_visit(gv_buf_slice(&request->body), on_reference, &check);
    }
    return check;
}

enum gv_phase_result gv_ownership_check(struct gv_request *request)
{
    struct gv_stored_response *stored = &request->stored;
    if (stored->is_checked || gv_tenant_limits_tenant(request).len == 0) {
        return GV_PHASE_DONE;
    }
    struct check check = check_all(request);
    uint64_t now_ms = gv_request_now_ms(request);
    uint64_t since_ms = stored->waits_since_ms > 0 ? stored->waits_since_ms : now_ms;
    uint64_t until_ms = since_ms + GV_OWNERSHIP_WAIT_MS;
    if (check.is_refused && check.may_be_early && request->proxy->shared->config->enable_mesh &&
        now_ms < until_ms) {
        uint64_t next_ms = now_ms + FIRST_PAUSE_MS + (now_ms - since_ms);
        stored->waits_since_ms = since_ms;
        gv_wait_until(request, next_ms < until_ms ? next_ms : until_ms);
        return GV_PHASE_WAITING;
    }
    stored->waits_since_ms = 0;
    stored->is_checked = !check.is_refused;
    return check.is_refused ? GV_PHASE_FAILED : GV_PHASE_DONE;
}
