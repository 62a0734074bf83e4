/*
 * token_limit.h - limits on what a tenant spends in a sliding window, over the whole cluster.
 *
 * Each limit has an account at each node: what the node has spent in the window, what it has
 * reserved ("holds") for answers under way, and what the other nodes report. A request is admitted
 * if it fits into what is left. Tokens and requests are counted in the same way.
 *
 *   - Reports of other nodes arrive late. So within GV_TOKEN_LIMITER_REPORT_DELAY_MS a node spends
 *     only its equal share of what is left, and one request more.
 *   - An answer is expected to be as long as the tenant's recent ones, but it may turn out much
 *     longer. What it could take beyond the expectation is its risk. The risks of the answers under
 *     way must fit into 1.4 times the limit, together with what is spent and held. With the
 *     risk of a further answer, they must stay below twice the limit.
 *   - A request that costs no tokens is never refused for tokens.
 *   - A request that is larger than the limit is admitted when nothing is spent.
 *   - What was spent above the limit is a debt: it enters the window again instead of expiring.
 *   - A refused request leaves a claim of its size. Requests below half of that size must leave
 *     room for its retry, so that they cannot starve it. Refusals cost nothing else.
 *   - What was spent through a node counts until it leaves the window, even if the node is gone.
 *
 * An account exists only while it has something in it. It does not depend on the configuration, so
 * a reload keeps it. All `now_ms` are of one monotonic clock. Any thread.
 */
#ifndef GV_ROUTING_TOKEN_LIMIT_H
#define GV_ROUTING_TOKEN_LIMIT_H

#include "grapevine/base/err.h"
#include <stdint.h>

/* Limit of tenants: Accounts of a node: one for each limit of a tenant that was used in the last
 * minute. Beyond: A request that needs another one gets 429. */
#define GV_TOKEN_LIMITER_ACCOUNTS_MAX 131072
/* Limit of tenants: Accounts that a node reports to the others; none is below 2 % of the node's
 * part. Beyond: The rest count only at their own node. */
#define GV_TOKEN_LIMITER_REPORTS_MAX 8192 /* half of the rows that a node may gossip */
#define GV_TOKEN_LIMITER_LIMITS_MAX  9    /* limits that can apply to one request */
/* Other nodes are assumed to know of an admission after one to two times this delay. */
#define GV_TOKEN_LIMITER_REPORT_DELAY_MS 100
/* Limit of tenants, in ms: The `Retry-After` for a tenant at its limit of tokens. Beyond: It says
 * this time, because SDKs ignore a minute or more. */
#define GV_TOKEN_LIMITER_WAIT_MAX_MS 59000

/* Limit of tenants, in seconds: The time for which spending through a node counts after the node
 * has stopped. Beyond: It is forgotten, which matters only for rates below one request in this
 * time. */
#define GV_TOKEN_LIMITER_DEPARTED_MAX_S 120
/* Limit of tenants: Stopped nodes whose spending counts for one account at a time. Beyond: That of
 * further ones is forgotten. */
#define GV_TOKEN_LIMITER_DEPARTED_MAX 256

/* Limit of tenants: The tokens that one response is assumed to generate in a minute at most, which
 * is 136 a second. Beyond: Faster responses can take a tenant further above its limit. */
#define GV_TOKEN_LIMITER_ANSWER_MAX 8192

struct gv_token_limiter;
struct gv_account;

struct gv_token_limit {
    uint64_t id; /* identifies the account; equal on all nodes */
    double most; /* tokens or requests allowed per window, over all nodes; above 0 */
    uint32_t window_ms;
    bool counts_tokens; /* false: the limit counts requests */
};

/* One limit that applies to a request, and the state of that limit after gv_token_limiter_ask(). */
struct gv_token_limiter_part {
    struct gv_token_limit limit; /* set by the caller */
    double left;       /* what remains of the limit, after this request if it was admitted */
    uint64_t reset_ms; /* time until all that is spent now has left the window */
    struct gv_account *account; /* private */
    double held;                /* private: tokens reserved for the answer */
    double risk;                /* private: tokens that the answer could take beyond `held` */
};

/* What one request takes from its limits. */
struct gv_charge {
    struct gv_token_limiter_part parts[GV_TOKEN_LIMITER_LIMITS_MAX];
    uint32_t count;
    uint32_t max_tokens;    /* the request's limit for each answer; 0: not given */
    uint32_t answer_count;  /* 0: the request generates nothing */
    bool has_history;       /* the engine prepends a stored conversation of unknown length */
    bool was_admitted;      /* these limits have admitted it before, so they do not refuse it */
    uint64_t prompt_tokens; /* an estimate */
    uint64_t at_ms;         /* when it was admitted */
    uint64_t wait_ms;       /* after a refusal: time until a retry makes sense; otherwise 0 */
    uint32_t refused_by;    /* after a refusal: index in `parts` */
};

/* A node's part of an account, as it is sent to the other nodes. A report with nothing but the id
 * withdraws the previous one. */
struct gv_token_limiter_report {
    uint64_t id;
    uint64_t spent;  /* in the window, including reservations */
    uint32_t claim;  /* tokens of a refused request that waits for room; 0: none */
    uint64_t risk;   /* of the answers under way */
    uint64_t origin; /* identifies the run of the node that has spent it */
    /* A byte for each eighth of `spent`: the Unix second, modulo 256, in which it leaves the
     * window. */
    uint64_t expiries;
    bool is_departed; /* the origin is gone, and another node passes its last report on */
};

typedef void (*gv_token_limiter_publish_fn)(void *owner,
                                            const struct gv_token_limiter_report *report);

/** `secret` is the key of the hash table, as in map.h. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_token_limiter_new(const uint64_t secret[2],
                                             struct gv_token_limiter **limiter);
void gv_token_limiter_free(struct gv_token_limiter *limiter); /* NULL is fine */

/** Reserve the prompt and the expected answer in all limits of `charge`, or in none. After true,
 * gv_token_limiter_settle() must follow. */
GV_MUST_USE bool gv_token_limiter_ask(struct gv_token_limiter *limiter, struct gv_charge *charge,
                                      uint64_t now_ms);

/** Replace the reservation by the tokens that were really spent. Counts of 0 refund all tokens, but
 * the request still counts against limits of requests. */
void gv_token_limiter_settle(struct gv_token_limiter *limiter, const struct gv_charge *charge,
                             uint64_t prompt_tokens, uint64_t output_tokens, uint64_t now_ms);

/** In place of gv_token_limiter_settle(): undo the admission, so that the request does not count at
 * all and can ask again under other limits. */
void gv_token_limiter_withdraw(struct gv_token_limiter *limiter, const struct gv_charge *charge,
                               uint64_t now_ms);

/** What is left of `limit` in the whole cluster, as far as this node knows. */
double gv_token_limiter_left(struct gv_token_limiter *limiter, const struct gv_token_limit *limit);

/** Store the report of another node, which `node` identifies. Errors: GV_ENOMEM, also when there
 * are too many accounts. */
GV_MUST_USE enum gv_err gv_token_limiter_apply_report(struct gv_token_limiter *limiter,
                                                      uint64_t node,
                                                      const struct gv_token_limiter_report *report,
                                                      uint64_t now_ms);

/** Pass the reports that have changed to `publish`, which must not call back, and forget empty
 * accounts. `nodes` includes this one. Call it in every round of gossip. */
void gv_token_limiter_exchange(struct gv_token_limiter *limiter, uint32_t nodes, uint64_t now_ms,
                               gv_token_limiter_publish_fn publish, void *owner);

/* ---- nodes that are gone ---- */

/** Tell the wall clock, to which `expiries` refer. Call it before the functions below, and in every
 * round of gossip. */
void gv_token_limiter_set_time(struct gv_token_limiter *limiter, uint64_t now_ms, uint64_t wall_ms);

/** `node` is dead or has left: keep what it has reported as spent for the account `id`. */
void gv_token_limiter_depart(struct gv_token_limiter *limiter, uint64_t node, uint64_t id,
                             uint64_t now_ms);

/** Count the last report of a node that is gone, unless it counts already or there is no room. */
void gv_token_limiter_inherit(struct gv_token_limiter *limiter,
                              const struct gv_token_limiter_report *report, uint64_t now_ms);

/** Pass the spending of all nodes to `save`, which must not call back, for the next run to inherit.
 */
void gv_token_limiter_export(struct gv_token_limiter *limiter, uint64_t now_ms,
                             gv_token_limiter_publish_fn save, void *owner);

#endif
