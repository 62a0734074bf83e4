/*
 * rate_limit.h - rate limits of tenants over the whole cluster.
 *
 * There is no central counter. Each node tells the others its demand (requests per second by
 * tenant) and admits its share of the limit, in proportion to demand:
 *
 *     share = limit * (own demand + f / nodes) / (total demand + f)       f = limit / 50
 *
 * If all nodes know the same demands, their shares add up to the limit. The small f gives a share
 * to nodes without demand. Demands arrive some milliseconds late. Therefore a lower share applies
 * at once, but a higher one only after GV_RATE_LIMITER_PATIENCE_MS, when the others have lowered
 * theirs. So when the traffic of a tenant moves between nodes, it gets less than its limit for a
 * moment, not more.
 *
 * Each node has a token bucket per tenant for one second of its share, and at least one request. If
 * the cluster is partitioned, each side admits the whole limit.
 *
 * The proxy asks for admission, and the mesh exchanges demands. Any thread.
 */
#ifndef GV_ROUTING_RATE_LIMIT_H
#define GV_ROUTING_RATE_LIMIT_H

#include "grapevine/base/err.h"
#include <stdint.h>

/* Limit of tenants, in bytes with NUL: The name of a tenant, of letters, digits, `.`, `_` and `-`.
 * Beyond: The configuration is refused. A name from a header is truncated in logs and views. */
#define GV_TENANT_NAME_MAX 64
/* Limit of tenants: Items of --tenant-rate-limit with which rates are divided among the nodes by
 * demand. Beyond: The rates are kept in accounts, as the limits of tokens are, and
 * `gv_tenant_share` is absent. */
#define GV_TENANT_LIMITS_MAX        256
#define GV_RATE_LIMITER_NONE        UINT32_MAX
#define GV_RATE_LIMITER_PATIENCE_MS 100  /* the delay is between this and twice as long */
#define GV_RATE_LIMITER_MEMORY_MS   2000 /* time constant of the average that measures demand */

struct gv_rate_limiter;

struct gv_rate_limit {
    const char *tenant; /* copied */
    double per_second;  /* above 0; over all nodes */
};

/** Create the limits. All `now_us` are of the same monotonic clock. Errors: GV_EINVAL a name is
 * empty, too long or repeated, or a limit is not above 0; GV_EFULL more than GV_TENANT_LIMITS_MAX;
 * GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_rate_limiter_new(const struct gv_rate_limit *limits, uint32_t count,
                                            uint64_t now_us, struct gv_rate_limiter **limiter);
void gv_rate_limiter_free(struct gv_rate_limiter *limiter); /* NULL is fine */

/** On a reload, copy the buckets and demands of the tenants whose limit is the same in `old`. Call
 * it before other threads can see `limiter`. */
void gv_rate_limiter_inherit(struct gv_rate_limiter *limiter, struct gv_rate_limiter *old);

/** The number of tenants that have a limit. */
uint32_t gv_rate_limiter_count(const struct gv_rate_limiter *limiter);
const char *gv_rate_limiter_name(const struct gv_rate_limiter *limiter, uint32_t tenant);

/** Find a tenant by name. GV_RATE_LIMITER_NONE: it has no limit. */
uint32_t gv_rate_limiter_find(const struct gv_rate_limiter *limiter, const char *name);

/** May this tenant send one more request? true takes a token. false sets after how many seconds, at
 * least 1, a retry makes sense. Both count as demand. */
GV_MUST_USE bool gv_rate_limiter_ask(struct gv_rate_limiter *limiter, uint32_t tenant,
                                     uint64_t now_us, uint32_t *retry_after_s);

/** The tenant's demand at this node in 1/1000 requests per second, at most the limit, and rounded
 * to 1/200 of the limit. */
uint64_t gv_rate_limiter_demand(struct gv_rate_limiter *limiter, uint32_t tenant, uint64_t now_us);

/** Limit the demand that another node reports to the tenant's limit, which no correct node exceeds.
 * So a wrong report gets at most the share of one node, and sums do not overflow. */
uint64_t gv_rate_limiter_clamp_demand(const struct gv_rate_limiter *limiter, uint32_t tenant,
                                      uint64_t demand_milli);

/** Set the total demand at the other nodes, and the number of nodes including this one. Before the
 * first call there is only this node. */
void gv_rate_limiter_set_others(struct gv_rate_limiter *limiter, uint32_t tenant,
                                uint64_t demand_milli, uint32_t nodes, uint64_t now_us);

/** This node's current share in requests per second. */
double gv_rate_limiter_share(struct gv_rate_limiter *limiter, uint32_t tenant, uint64_t now_us);

#endif
