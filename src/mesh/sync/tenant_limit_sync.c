/*
 * tenant_limit_sync.c - exchanges the demands of tenants, so that all nodes together keep their
 * limits.
 *
 * A demand is sent as a load record whose subject is "tenant:NAME" instead of a worker's URL. The
 * count is 0 and the bytes are thousandths of a request per second. So a demand is published as
 * often as loads are, is forgotten with its node, and costs nothing where no tenant has a limit.
 *
 * The report of an account (token_limit.h) has the subject "tenant:#ID", with the id in
 * hexadecimal. The bytes are what was spent, the count is the claim, and the bytes of KV memory are
 * the risk, which 0.3.0 ignores. Nodes up to 0.2.0 take it for the demand of a tenant without a
 * limit, since no name has a '#'.
 *
 * The bytes of prompts are the report's origin, and their tokens its expiries. The last report of a
 * node that is gone has the subject "tenant:%1:ID:ORIGIN", which nodes up
 * to 0.4.0 ignore in the same way.
 */
#include "grapevine/base/metric.h"
#include "grapevine/routing/tenants/rate_limit.h"
#include "grapevine/routing/tenants/token_limit.h"
#include "mesh/mesh_internal.h"
#include "mesh/sync/daily_token_sync.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SUBJECT      "tenant:"
#define DEPARTED     "%1:"
#define SUBJECT_LEN  (sizeof SUBJECT - 1)
#define SUBJECT_ROOM (SUBJECT_LEN + GV_TENANT_NAME_MAX)
#define KEY_ROOM     (GV_NODE_NAME_MAX + GV_TENANT_NAME_MAX)

GV_METRIC(share_family, GAUGE, "gv_tenant_share",
          "Requests per second that this node lets a tenant send now.", .labels = {"tenant"},
          .shown = GV_SHOWN_WITH_MESH,
          .remark = "Only for tenants with a key whose --tenant-rate-limit is divided by demand, "
                    "which it is while that option has at most 256 items. A reload across that "
                    "number starts the series anew.");

/* The demand of one tenant at one other node. It is kept even if the tenant has no limit here: a
 * reload may bring one, and a demand that stays the same is not reported again. */
struct demand {
    char tenant[GV_TENANT_NAME_MAX];
    uint64_t milli;         /* as reported */
    uint64_t counted_milli; /* its part of the tenant's sum */
};

static void count_demand(struct gv_mesh *mesh, struct demand *demand)
{
    struct gv_rate_limiter *rate_limiter = mesh->options.rate_limiter;
    uint32_t tenant = rate_limiter != NULL ? gv_rate_limiter_find(rate_limiter, demand->tenant)
                                           : GV_RATE_LIMITER_NONE;
    if (tenant != GV_RATE_LIMITER_NONE) {
        uint64_t milli = gv_rate_limiter_clamp_demand(rate_limiter, tenant, demand->milli);
        mesh->tenant_limit_sync.sums[tenant] +=
            milli - demand->counted_milli; /* may wrap; it is right */
        demand->counted_milli = milli;
    }
}

static void hear_report(struct gv_mesh *mesh, const char *node, const char *name,
                        const struct gv_gossip_load *load)
{
    static const uint64_t secret[2] = {0, 0}; /* it is the origin of an old node, on all nodes */
    struct gv_token_limiter *limiter = mesh->options.token_limiter;
    if (limiter == NULL) {
        return;
    }
    bool is_departed = name[0] != '#';
    struct gv_token_limiter_report report = {
        .id = strtoull(name + (is_departed ? strlen(DEPARTED) : 1), NULL, 16),
        .spent = load->bytes,
        .claim = load->count,
        .risk = load->kv_bytes,
        .origin = load->prompt_bytes,
        .expiries = load->prompt_tokens};
    uint64_t number = gv_siphash(secret, gv_slice_text(node));
    struct gv_now now = gv_mesh_now();
    gv_token_limiter_set_time(limiter, now.now_ms, now.wall_ms);
    if (is_departed) {
        gv_token_limiter_inherit(limiter, &report, now.now_ms);
    } else if (load->is_withdrawn) {
        gv_token_limiter_depart(limiter, number, report.id, now.now_ms);
    } else if (gv_token_limiter_apply_report(limiter, number, &report, now.now_ms) != GV_OK) {
        mesh->counters.loads_dropped += 1;
    }
}

static void tell_report(void *owner, const struct gv_token_limiter_report *report)
{
    struct gv_mesh *mesh = owner;
    char subject[SUBJECT_ROOM];
    if (report->is_departed) {
        (void)snprintf(subject, sizeof subject, SUBJECT "%s%" PRIx64 ":%" PRIx64, DEPARTED,
                       report->id, report->origin);
    } else {
        (void)snprintf(subject, sizeof subject, SUBJECT "#%" PRIx64, report->id);
    }
    if (report->is_final) { /* each restart makes new subjects, so their rows must not stay */
        gv_gossip_forget_worker(mesh->gossip, gv_slice_text(subject), gv_mesh_now());
        return;
    }
    struct gv_gossip_load record = {.worker = gv_slice_text(subject),
                                    .bytes = report->spent,
                                    .count = report->claim,
                                    .kv_bytes = report->risk,
                                    .prompt_bytes = report->spent > 0 ? report->origin : 0,
                                    .prompt_tokens = report->spent > 0 ? report->expiries : 0};
    gv_gossip_set_load(mesh->gossip, &record, gv_mesh_now());
}

bool gv_tenant_limit_sync_receive(struct gv_mesh *mesh, const char *node,
                                  const struct gv_gossip_load *load)
{
    if (!gv_slice_starts_with(load->worker, SUBJECT)) {
        return false;
    }
    if (gv_daily_token_sync_receive(mesh, node, load)) {
        return true;
    }
    char name[GV_TENANT_NAME_MAX];
    struct gv_slice given =
        gv_slice_of(load->worker.data + SUBJECT_LEN, load->worker.len - SUBJECT_LEN);
    if (!gv_slice_copy_text(given, name, sizeof name)) {
        return true; /* no tenant has such a name */
    }
    if (name[0] == '#' || gv_slice_starts_with(given, DEPARTED)) {
        hear_report(mesh, node, name, load);
        return true;
    }
    char text[KEY_ROOM];
    int len = snprintf(text, sizeof text, "%s\n%s", node, name);
    GV_ASSERT(len > 0 && (size_t)len < sizeof text);
    struct gv_slice key = gv_slice_of(text, (size_t)len);
    struct gv_map *demands = &mesh->tenant_limit_sync.demands;
    struct demand *demand = gv_map_find(demands, key);
    if (demand == NULL && load->bytes > 0) {
        demand = gv_mem_new(GV_MEM_GOSSIP, sizeof *demand);
        if (demand == NULL || gv_map_put(demands, key, demand) != GV_OK) {
            gv_mem_free(GV_MEM_GOSSIP, demand);
            mesh->counters.loads_dropped += 1;
            return true;
        }
        memcpy(demand->tenant, name, strlen(name) + 1);
    }
    if (demand != NULL) {
        demand->milli = load->bytes;
        count_demand(mesh, demand);
    }
    if (demand != NULL && load->bytes == 0) {
        gv_mem_free(GV_MEM_GOSSIP, gv_map_take(demands, key));
    }
    return true;
}

static void publish_demand(struct gv_mesh *mesh, const char *tenant, uint64_t milli,
                           struct gv_now now)
{
    char subject[SUBJECT_ROOM];
    (void)snprintf(subject, sizeof subject, SUBJECT "%s", tenant);
    struct gv_gossip_load record = {.worker = gv_slice_text(subject), .bytes = milli};
    gv_gossip_set_load(mesh->gossip, &record, now);
}

void gv_tenant_limit_sync_replace(struct gv_mesh *mesh, struct gv_rate_limiter *rate_limiter)
{
    const struct gv_rate_limiter *old = mesh->options.rate_limiter;
    for (uint32_t i = 0; old != NULL && i < gv_rate_limiter_count(old); i++) {
        const char *name = gv_rate_limiter_name(old, i);
        publish_demand(mesh, name, 0, gv_mesh_now());
        gv_metric_set(gv_metric_get(&share_family, &name), 0);
        mesh->tenant_limit_sync.sums[i] = 0;
    }
    mesh->options.rate_limiter = rate_limiter;
    struct gv_slice key;
    void *value;
    for (size_t at = 0; gv_map_next(&mesh->tenant_limit_sync.demands, &at, &key, &value);) {
        struct demand *demand = value;
        demand->counted_milli = 0;
        count_demand(mesh, demand);
    }
}

void gv_tenant_limit_sync_exchange(struct gv_mesh *mesh)
{
    struct gv_rate_limiter *rate_limiter = mesh->options.rate_limiter;
    struct gv_now now = gv_mesh_now();
    uint64_t now_us = gv_clock_us();
    uint32_t nodes = gv_gossip_active(mesh->gossip);
    nodes = nodes > 0 ? nodes : 1; /* the last node does not count itself once it leaves */
    gv_daily_token_sync_exchange(mesh);
    if (mesh->options.token_limiter != NULL) {
        gv_token_limiter_set_time(mesh->options.token_limiter, now.now_ms, now.wall_ms);
        gv_token_limiter_exchange(mesh->options.token_limiter, nodes, now_us / 1000, tell_report,
                                  mesh);
    }
    for (uint32_t i = 0; rate_limiter != NULL && i < gv_rate_limiter_count(rate_limiter); i++) {
        publish_demand(mesh, gv_rate_limiter_name(rate_limiter, i),
                       gv_rate_limiter_demand(rate_limiter, i, now_us), now);
        gv_rate_limiter_set_others(rate_limiter, i, mesh->tenant_limit_sync.sums[i], nodes, now_us);
        const char *name = gv_rate_limiter_name(rate_limiter, i);
        gv_metric_set(gv_metric_get(&share_family, &name),
                      gv_rate_limiter_share(rate_limiter, i, now_us));
    }
}

enum gv_err gv_tenant_limit_sync_open(struct gv_mesh *mesh)
{
    uint64_t secret[2];
    gv_random_bytes(secret, sizeof secret);
    gv_map_init(&mesh->tenant_limit_sync.demands, GV_MEM_GOSSIP, GV_MESH_REMOTE_MAX, secret);
    mesh->tenant_limit_sync.sums =
        gv_mem_new(GV_MEM_GOSSIP, GV_TENANT_LIMITS_MAX * sizeof mesh->tenant_limit_sync.sums[0]);
    gv_daily_token_sync_restore(mesh);
    return mesh->tenant_limit_sync.sums == NULL ? GV_ENOMEM : GV_OK;
}

void gv_tenant_limit_sync_free(struct gv_mesh *mesh)
{
    gv_daily_token_sync_exchange(mesh); /* saves the last tokens */
    gv_map_deinit_with_values(&mesh->tenant_limit_sync.demands, GV_MEM_GOSSIP);
    gv_mem_free(GV_MEM_GOSSIP, mesh->tenant_limit_sync.sums);
}
