/*
 * rate_limit.c - see rate_limit.h. One lock guards all tenants; it is held for a few
 * multiplications.
 */
#include "grapevine/routing/tenants/rate_limit.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/decay.h"
#include "grapevine/base/lock.h"
#include "grapevine/base/mem.h"
#include "grapevine/base/slice.h"
#include <math.h>
#include <string.h>

#define KEPT_PART   (1.0 / 50) /* f / limit in rate_limit.h */
#define PATIENCE_US (GV_RATE_LIMITER_PATIENCE_MS * UINT64_C(1000))
#define MEMORY_US   (GV_RATE_LIMITER_MEMORY_MS * UINT64_C(1000))
#define RETRY_MAX_S 59
/* Demand is rounded to 1/200 of the limit, so that a decaying demand reaches 0 and is no longer
 * sent. */
#define STEPS 200

struct tenant {
    char name[GV_TENANT_NAME_MAX];
    double limit;      /* per second, over all nodes */
    double demand;     /* per second, of this node, at demand_at_us */
    double others;     /* per second, of all others */
    double lowest[2];  /* lowest share in the previous and in the current interval */
    double tokens;     /* tokens in the bucket at filled_at_us */
    uint64_t interval; /* number of the current interval */
    uint64_t demand_at_us;
    uint64_t filled_at_us;
    uint32_t nodes;
};

struct gv_rate_limiter {
    struct gv_mutex lock; /* guards the tenants, except for names and limits */
    uint32_t count;
    struct tenant tenants[];
};

/* ---- with the lock held ---- */

static double demand_at(const struct tenant *tenant, uint64_t now_us)
{
    return gv_decay(tenant->demand, gv_decay_by_time(tenant->demand_at_us, now_us, MEMORY_US), 0);
}

static double capped_demand(const struct tenant *tenant, uint64_t now_us)
{
    double demand = demand_at(tenant, now_us);
    return demand < tenant->limit ? demand : tenant->limit;
}

/* The share that follows from the current demands. */
static double fair_share(const struct tenant *tenant, uint64_t now_us)
{
    double own = capped_demand(tenant, now_us);
    double kept = tenant->limit * KEPT_PART;
    return tenant->limit * (own + kept / tenant->nodes) / (own + tenant->others + kept);
}

/* The lowest share of this interval and the previous one, so that a rise is delayed. */
static double delayed_share(struct tenant *tenant, uint64_t now_us)
{
    double fair = fair_share(tenant, now_us);
    uint64_t interval = now_us / PATIENCE_US;
    if (interval > tenant->interval) {
        tenant->lowest[0] = interval == tenant->interval + 1 ? tenant->lowest[1] : fair;
        tenant->lowest[1] = fair;
        tenant->interval = interval;
    }
    tenant->lowest[1] = fair < tenant->lowest[1] ? fair : tenant->lowest[1];
    return tenant->lowest[0] < tenant->lowest[1] ? tenant->lowest[0] : tenant->lowest[1];
}

/* Refill the token bucket and return the share. Loops may pass slightly different times; time never
 * goes back here. */
static double refill(struct tenant *tenant, uint64_t now_us)
{
    double share = delayed_share(tenant, now_us);
    double room = share < 1 ? 1 : share;
    if (now_us > tenant->filled_at_us) {
        tenant->tokens += share * (double)(now_us - tenant->filled_at_us) / 1e6;
        tenant->filled_at_us = now_us;
    }
    tenant->tokens = tenant->tokens < room ? tenant->tokens : room;
    GV_ASSERT(tenant->tokens >= 0);
    return share;
}

static void note_demand(struct tenant *tenant, uint64_t now_us)
{
    tenant->demand = demand_at(tenant, now_us) + 1e6 / (double)MEMORY_US;
    tenant->demand_at_us = now_us > tenant->demand_at_us ? now_us : tenant->demand_at_us;
}

static uint32_t retry_after(const struct tenant *tenant, double share)
{
    double wait_s = ceil((1 - tenant->tokens) / share);
    return wait_s < 1 ? 1 : wait_s > RETRY_MAX_S ? RETRY_MAX_S : (uint32_t)wait_s;
}

/* ---- public functions ---- */

static enum gv_err add(struct gv_rate_limiter *limiter, const struct gv_rate_limit *limit,
                       uint64_t now_us)
{
    struct tenant *tenant = &limiter->tenants[limiter->count];
    if (limit->tenant[0] == '\0' || strlen(limit->tenant) >= GV_TENANT_NAME_MAX ||
        !(limit->per_second > 0) ||
        gv_rate_limiter_find(limiter, limit->tenant) != GV_RATE_LIMITER_NONE) {
        return GV_EINVAL;
    }
    gv_slice_copy_text(gv_slice_text(limit->tenant), tenant->name, sizeof tenant->name);
    tenant->limit = limit->per_second;
    tenant->nodes = 1;
    tenant->tokens = tenant->limit < 1 ? 1 : tenant->limit;
    tenant->lowest[0] = tenant->limit;
    tenant->lowest[1] = tenant->limit;
    tenant->interval = now_us / PATIENCE_US;
    tenant->demand_at_us = now_us;
    tenant->filled_at_us = now_us;
    limiter->count += 1;
    return GV_OK;
}

enum gv_err gv_rate_limiter_new(const struct gv_rate_limit *limits, uint32_t count, uint64_t now_us,
                                struct gv_rate_limiter **limiter)
{
    if (count > GV_TENANT_LIMITS_MAX) {
        return GV_EFULL;
    }
    struct gv_rate_limiter *made =
        gv_mem_new(GV_MEM_GENERAL, sizeof *made + count * sizeof made->tenants[0]);
    if (made == NULL) {
        return GV_ENOMEM;
    }
    enum gv_err err = GV_OK;
    for (uint32_t i = 0; err == GV_OK && i < count; i++) {
        err = add(made, &limits[i], now_us);
    }
    if (err != GV_OK) {
        gv_mem_free(GV_MEM_GENERAL, made);
        return err;
    }
    gv_mutex_init(&made->lock);
    *limiter = made;
    return GV_OK;
}

void gv_rate_limiter_free(struct gv_rate_limiter *limiter)
{
    if (limiter != NULL) {
        gv_mutex_deinit(&limiter->lock);
        gv_mem_free(GV_MEM_GENERAL, limiter);
    }
}

void gv_rate_limiter_inherit(struct gv_rate_limiter *limiter, struct gv_rate_limiter *old)
{
    gv_mutex_lock(&old->lock);
    for (uint32_t i = 0; i < limiter->count; i++) {
        uint32_t at = gv_rate_limiter_find(old, limiter->tenants[i].name);
        if (at != GV_RATE_LIMITER_NONE && old->tenants[at].limit == limiter->tenants[i].limit) {
            limiter->tenants[i] = old->tenants[at];
        }
    }
    gv_mutex_unlock(&old->lock);
}

uint32_t gv_rate_limiter_count(const struct gv_rate_limiter *limiter)
{
    return limiter->count;
}

const char *gv_rate_limiter_name(const struct gv_rate_limiter *limiter, uint32_t tenant)
{
    GV_ASSERT(tenant < limiter->count);
    return limiter->tenants[tenant].name;
}

uint32_t gv_rate_limiter_find(const struct gv_rate_limiter *limiter, const char *name)
{
    for (uint32_t i = 0; i < limiter->count; i++) {
        if (strcmp(limiter->tenants[i].name, name) == 0) {
            return i;
        }
    }
    return GV_RATE_LIMITER_NONE;
}

bool gv_rate_limiter_ask(struct gv_rate_limiter *limiter, uint32_t number, uint64_t now_us,
                         uint32_t *retry_after_s)
{
    GV_ASSERT(number < limiter->count);
    struct tenant *tenant = &limiter->tenants[number];
    gv_mutex_lock(&limiter->lock);
    note_demand(tenant, now_us);
    double share = refill(tenant, now_us);
    bool is_admitted = tenant->tokens >= 1;
    if (is_admitted) {
        tenant->tokens -= 1;
    } else {
        *retry_after_s = retry_after(tenant, share);
    }
    gv_mutex_unlock(&limiter->lock);
    return is_admitted;
}

uint64_t gv_rate_limiter_demand(struct gv_rate_limiter *limiter, uint32_t number, uint64_t now_us)
{
    GV_ASSERT(number < limiter->count);
    const struct tenant *tenant = &limiter->tenants[number];
    double part = tenant->limit * 1000 / STEPS;
    double step = part < 1 ? 1 : part;
    gv_mutex_lock(&limiter->lock);
    double milli = capped_demand(tenant, now_us) * 1000;
    gv_mutex_unlock(&limiter->lock);
    return (uint64_t)llround(round(milli / step) * step);
}

uint64_t gv_rate_limiter_clamp_demand(const struct gv_rate_limiter *limiter, uint32_t number,
                                      uint64_t demand_milli)
{
    GV_ASSERT(number < limiter->count);
    double most = ceil(limiter->tenants[number].limit * 1000);
    return (double)demand_milli < most ? demand_milli : (uint64_t)most;
}

void gv_rate_limiter_set_others(struct gv_rate_limiter *limiter, uint32_t number,
                                uint64_t demand_milli, uint32_t nodes, uint64_t now_us)
{
    GV_ASSERT(number < limiter->count && nodes >= 1);
    struct tenant *tenant = &limiter->tenants[number];
    gv_mutex_lock(&limiter->lock);
    (void)refill(tenant, now_us); /* with the previous share */
    tenant->others = (double)demand_milli / 1000;
    tenant->nodes = nodes;
    (void)refill(tenant, now_us);
    gv_mutex_unlock(&limiter->lock);
}

double gv_rate_limiter_share(struct gv_rate_limiter *limiter, uint32_t number, uint64_t now_us)
{
    GV_ASSERT(number < limiter->count);
    gv_mutex_lock(&limiter->lock);
    double share = refill(&limiter->tenants[number], now_us);
    gv_mutex_unlock(&limiter->lock);
    return share;
}
