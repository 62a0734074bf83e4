/* peer.c - see peer.h. */
#include "proxy/peer/peer.h"

#include "grapevine/api/isolation.h"
#include "grapevine/base/text.h"
#include "grapevine/proxy/plan_builder.h"
#include "grapevine/routing/admission/queues.h"
#include "grapevine/routing/names/names.h"
#include "proxy/proxy_internal.h"
#include <inttypes.h>
#include <stdio.h>

bool gv_peer_has_sent(const struct gv_head *head)
{
    for (size_t i = 0; i < head->header_count; i++) {
        if (gv_slice_equal_nocase(head->headers[i].name, gv_slice_text("via")) &&
            gv_slice_find(head->headers[i].value, gv_slice_text(GV_PEER_NAME)) != NULL) {
            return true;
        }
    }
    return false;
}

/* ---- the tenant ---- */

static bool is_trusted(const struct gv_config *config, const char *name)
{
    for (size_t i = 0; i < config->trusted_peers.count; i++) {
        if (strcmp(config->trusted_peers.items[i], name) == 0) {
            return true;
        }
    }
    return false;
}

void gv_peer_take_tenant(const struct gv_config *config, const struct gv_head *head,
                         struct gv_tenant *tenant)
{
    if (!is_trusted(config, tenant->name) || !gv_peer_has_sent(head)) {
        return;
    }
    tenant->is_named_by_peer = true;
    struct gv_slice name = gv_head_find(head, GV_PEER_TENANT_HEADER);
    if (name.len == 0) {
        return;
    }
    /* A gateway in front of the peer may name tenants with any text. A digest keeps them apart. */
    if (!gv_text_is_clean(name) || !gv_slice_copy_text(name, tenant->name, sizeof tenant->name)) {
        (void)snprintf(tenant->name, sizeof tenant->name, "%016" PRIx64, gv_isolation_owner(name));
    }
    tenant->limit_index = tenant->rate_limiter != NULL
                              ? gv_rate_limiter_find(tenant->rate_limiter, tenant->name)
                              : GV_RATE_LIMITER_NONE;
}

/* ---- the expected wait ---- */

/* The wait of a new session of the default class; GV_PROVIDER_PAUSE_MAX_MS without an engine. */
static uint64_t model_wait_ms(const struct gv_proxy_shared *shared,
                              const struct gv_registry_view *view, struct gv_slice model)
{
    bool is_served = false;
    for (uint32_t i = 0; i < view->count && !is_served; i++) {
        is_served =
            view->workers[i].state == GV_WORKER_READY && gv_worker_serves(&view->workers[i], model);
    }
    uint64_t longest_ms = is_served ? 0 : GV_PROVIDER_PAUSE_MAX_MS;
    const struct gv_queued queued = {.sender = {.weight = 1, .priority = GV_PRIORITY_DEFAULT}};
    char key[GV_KEY_MAX];
    for (int pool = 0; pool < GV_POOL_COUNT && shared->queues != NULL; pool++) {
        /* A queue outlives its requests, and its forecast is only for one that has to wait. */
        struct gv_queue_view queue;
        if (gv_key_compose((enum gv_pool)pool, model, key) == GV_OK &&
            gv_queues_view(shared->queues, key, gv_clock_wall_ms(), &queue) &&
            queue.longest_ms > 0) {
            uint64_t wait_ms = gv_queues_forecast(shared->queues, key, &queued, gv_clock_wall_ms());
            longest_ms = wait_ms > longest_ms ? wait_ms : longest_ms;
        }
    }
    return longest_ms;
}

/* A name with a rule has the wait of its first model that an engine serves. */
static uint64_t name_wait_ms(struct gv_proxy *proxy, struct gv_slice name)
{
    const struct gv_registry_view *view = gv_proxy_view(proxy);
    const struct gv_name_rule *rule = gv_plan_find_rule(proxy->shared, view, name);
    if (rule == NULL) {
        return model_wait_ms(proxy->shared, view, name);
    }
    struct gv_name_choices choices;
    gv_names_resolve(view->names, rule, 0, &choices);
    uint64_t wait_ms = GV_PROVIDER_PAUSE_MAX_MS;
    for (uint32_t i = 0; i < choices.count && wait_ms == GV_PROVIDER_PAUSE_MAX_MS; i++) {
        const char *model = choices.list[i].model;
        wait_ms = model_wait_ms(proxy->shared, view,
                                strcmp(model, rule->name) == 0 ? name : gv_slice_text(model));
    }
    return wait_ms;
}

enum gv_err gv_peer_append_lines(const struct gv_client *client, struct gv_buf *out)
{
    const struct gv_head *head = &client->head;
    if (client->tenant != NULL && client->tenant->is_named_by_peer &&
        gv_head_find(head, GV_PEER_TENANT_HEADER).len > 0) {
        return gv_buf_append_format(out, GV_PEER_TENANT_HEADER ": %s\r\n", client->tenant->name);
    }
    struct gv_slice model = gv_head_find(head, GV_PEER_MODEL_HEADER);
    bool has_key = client->proxy->shared->tenants == NULL || client->principal.key_name[0] != '\0';
    if (model.len == 0 || !has_key) {
        return GV_OK;
    }
    return gv_buf_append_format(out, GV_PEER_WAIT_HEADER ": %" PRIu64 "\r\n",
                                name_wait_ms(client->proxy, model));
}
