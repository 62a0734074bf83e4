/* token_account.h - the accounts of token_limit.h. Private to token_limit.c and
 * departed_spending.c. The caller of each function holds the limiter's lock. */
#ifndef GV_ROUTING_TOKEN_ACCOUNT_H
#define GV_ROUTING_TOKEN_ACCOUNT_H

#include "grapevine/base/lock.h"
#include "grapevine/base/map.h"
#include "grapevine/routing/tenants/token_limit.h"

#define SLOTS      31   /* time slots: the current one, and 30 that make up the window */
#define AMOUNT_MAX 1e13 /* cap on a count that an engine or another node reports */

/* The latest report of another node for one account. */
struct remote {
    struct remote *next;
    uint64_t node;
    double spent;
    double claim;
    double risk;
    uint64_t origin, expiries; /* as in its report */
};

/* The last report of a node that is gone. */
struct departed {
    struct departed *next;
    struct gv_token_limiter_report report;
    double left;              /* the part of it that is still in the window */
    uint64_t published_spent; /* 0: this node does not pass it on */
};

struct gv_account {
    struct gv_token_limit limit; /* as given with the account's latest request */
    struct remote *remotes;      /* owned */
    struct departed *departed;   /* owned */
    struct gv_account *next_changed;
    bool is_changed;
    uint32_t open_count;       /* charges that are not settled */
    uint64_t slot;             /* the current time slot: now_ms / slot_ms() */
    double slots[SLOTS];       /* spent here, by slot number modulo SLOTS */
    float remote_slots[SLOTS]; /* growth of `remote_spent` by slot, to predict when it expires */
    double spent;              /* sum of `slots` */
    double held;               /* tokens reserved for the answers under way */
    double risk;               /* tokens that those answers could take beyond `held` */
    double remote_spent;       /* sum over `remotes` and `departed` */
    double remote_risk;        /* sum of `risk` over `remotes` */
    double remote_claim;       /* the largest `claim` of `remotes` */
    double claim;              /* tokens of the largest request that was refused here lately */
    uint64_t claim_until_ms;
    uint64_t debt_from; /* first slot that carries debt over; set when the limit is lowered */
    double output;      /* moving average of the tokens of an answer */
    double largest;     /* most tokens of one request, the bound for a stored conversation */
    uint64_t interval;  /* now_ms / GV_TOKEN_LIMITER_REPORT_DELAY_MS */
    /* What this node has admitted in the previous and in the current interval, which other nodes
     * may not know yet. */
    double unreported[2];
    double unreported_risk[2]; /* the risks of those requests */
    struct gv_token_limiter_report published;
};

struct gv_token_limiter {
    struct gv_mutex lock; /* guards everything */
    struct gv_map accounts;
    struct gv_account *changed;
    uint64_t sweep_at_ms;
    uint64_t origin;       /* of this node's reports */
    uint64_t wall_base_ms; /* the wall clock minus the monotonic one; 0: not known */
    uint32_t nodes;
    uint32_t report_count;
};

static inline uint64_t slot_ms(const struct gv_account *account)
{
    return (account->limit.window_ms + SLOTS - 2) / (SLOTS - 1);
}

/** Find or make an account. NULL: there is no room. */
struct gv_account *gv_account_open(struct gv_token_limiter *limiter, uint64_t id, uint64_t now_ms);

/** Compute the sums over `remotes` and `departed` anew. */
void gv_account_sum_remotes(struct gv_account *account);

/** gv_token_limiter_report.expiries for what this node has spent. */
uint64_t gv_account_expiries(const struct gv_token_limiter *limiter,
                             const struct gv_account *account, uint64_t now_ms);

/** The node of this origin reports again, so what was kept for it counts no longer. */
void gv_account_revive(struct gv_account *account, uint64_t origin);

/** Expire the spending of departed nodes, and pass its changes to `publish`. */
void gv_account_sweep_departed(struct gv_token_limiter *limiter, struct gv_account *account,
                               uint64_t now_ms, gv_token_limiter_publish_fn publish, void *owner);

#endif
