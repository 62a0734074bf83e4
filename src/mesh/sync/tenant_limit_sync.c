/*
 * tenant_limit_sync.c - exchanges the demands of tenants, so that all nodes together keep their
 * limits.
 *
 * The rate limiter's are RateDemand records, and the reports of the token limiter (token_limit.h)
 * are TokenAccount and DepartedAccount records. They cost nothing where no tenant has a limit.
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

#define ACCOUNT_KEY_ROOM (16 + 1 + 16 + 1) /* "ID:ORIGIN" */
#define KEY_ROOM         (GV_NODE_NAME_MAX + GV_TENANT_NAME_MAX)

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

/* The token limiter with its time set, or NULL. The id of `report` is read from the key. */
static struct gv_token_limiter *prepare(struct gv_mesh *mesh, struct gv_slice key,
                                        struct gv_token_limiter_report *report, struct gv_now now)
{
    char text[ACCOUNT_KEY_ROOM];
    (void)gv_slice_copy_text(key, text, sizeof text);
    report->id = strtoull(text, NULL, 16);
    if (mesh->options.token_limiter != NULL) {
        gv_token_limiter_set_time(mesh->options.token_limiter, now.now_ms, now.wall_ms);
    }
    return mesh->options.token_limiter;
}

void gv_mesh_on_token_account(struct gv_mesh *mesh, const char *node,
                              const struct gv_node_record *record)
{
    static const uint64_t secret[2] = {0, 0}; /* on all nodes, it stands in for a missing origin */
    const Mesh__TokenAccount *account = record->token_account;
    struct gv_token_limiter_report report = {.spent = account->spent,
                                             .claim = account->claim,
                                             .risk = account->risk,
                                             .origin = account->origin,
                                             .expiries = account->expiries};
    uint64_t number = gv_siphash(secret, gv_slice_text(node));
    struct gv_now now = gv_mesh_now();
    struct gv_token_limiter *limiter = prepare(mesh, record->key, &report, now);
    if (limiter != NULL && record->is_withdrawn) {
        gv_token_limiter_depart(limiter, number, report.id, now.now_ms);
    } else if (limiter != NULL &&
               gv_token_limiter_apply_report(limiter, number, &report, now.now_ms) != GV_OK) {
        mesh->counters.loads_dropped += 1;
    }
}

void gv_mesh_on_departed_account(struct gv_mesh *mesh, const char *node,
                                 const struct gv_node_record *record)
{
    (void)node;
    const Mesh__DepartedAccount *account = record->departed_account;
    struct gv_token_limiter_report report = {
        .spent = account->spent, .origin = account->origin, .expiries = account->expiries};
    struct gv_now now = gv_mesh_now();
    struct gv_token_limiter *limiter = prepare(mesh, record->key, &report, now);
    if (limiter != NULL && report.spent > 0) {
        gv_token_limiter_inherit(limiter, &report, now.now_ms);
    }
}

static void publish_report(void *owner, const struct gv_token_limiter_report *report)
{
    struct gv_mesh *mesh = owner;
    char key[ACCOUNT_KEY_ROOM];
    Mesh__TokenAccount account = MESH__TOKEN_ACCOUNT__INIT;
    Mesh__DepartedAccount departed = MESH__DEPARTED_ACCOUNT__INIT;
    struct gv_node_record record = {.kind = GV_KIND_TOKEN_ACCOUNT, .token_account = &account};
    account.spent = departed.spent = report->spent;
    account.origin = departed.origin = report->spent > 0 ? report->origin : 0;
    account.expiries = departed.expiries = report->spent > 0 ? report->expiries : 0;
    account.claim = report->claim;
    account.risk = report->risk;
    (void)snprintf(key, sizeof key, "%" PRIx64, report->id);
    if (report->is_departed) {
        (void)snprintf(key, sizeof key, "%" PRIx64 ":%" PRIx64, report->id, report->origin);
        record.kind = GV_KIND_DEPARTED_ACCOUNT;
        record.departed_account = &departed;
    }
    record.key = gv_slice_text(key);
    gv_gossip_put_own(mesh->gossip, &record, gv_mesh_now());
}

void gv_mesh_on_rate_demand(struct gv_mesh *mesh, const char *node,
                            const struct gv_node_record *record)
{
    uint64_t milli = record->rate_demand->millirequests_per_second;
    char name[GV_TENANT_NAME_MAX];
    (void)gv_slice_copy_text(record->key, name, sizeof name);
    char text[KEY_ROOM];
    int len = snprintf(text, sizeof text, "%s\n%s", node, name);
    GV_ASSERT(len > 0 && (size_t)len < sizeof text);
    struct gv_slice key = gv_slice_of(text, (size_t)len);
    struct gv_map *demands = &mesh->tenant_limit_sync.demands;
    struct demand *demand = gv_map_find(demands, key);
    if (demand == NULL && milli > 0) {
        demand = gv_mem_new(GV_MEM_GOSSIP, sizeof *demand);
        if (demand == NULL || gv_map_put(demands, key, demand) != GV_OK) {
            gv_mem_free(GV_MEM_GOSSIP, demand);
            mesh->counters.loads_dropped += 1;
            return;
        }
        memcpy(demand->tenant, name, strlen(name) + 1);
    }
    if (demand != NULL) {
        demand->milli = milli;
        count_demand(mesh, demand);
    }
    if (demand != NULL && milli == 0) {
        gv_mem_free(GV_MEM_GOSSIP, gv_map_take(demands, key));
    }
}

static void publish_demand(struct gv_mesh *mesh, const char *tenant, uint64_t milli,
                           struct gv_now now)
{
    Mesh__RateDemand demand = MESH__RATE_DEMAND__INIT;
    demand.millirequests_per_second = milli;
    struct gv_node_record record = {
        .kind = GV_KIND_RATE_DEMAND, .key = gv_slice_text(tenant), .rate_demand = &demand};
    gv_gossip_put_own(mesh->gossip, &record, now);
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
        gv_token_limiter_exchange(mesh->options.token_limiter, nodes, now_us / 1000, publish_report,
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
