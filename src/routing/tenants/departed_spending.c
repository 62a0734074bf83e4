/*
 * departed_spending.c - what tenants have spent through nodes that are gone; see token_limit.h.
 *
 * Every node keeps the last report of such a node until it has expired, and passes it on, so that
 * it outlives a rolling restart. A report names its origin and has absolute times. So its copies
 * count once, and passing it on does not prolong it.
 */
#include "routing/tenants/token_account.h"

#include "grapevine/base/mem.h"
#include <math.h>
#include <stdlib.h>

#define PARTS 8u /* the bytes of gv_token_limiter_report.expiries */

static_assert(GV_TOKEN_LIMITER_DEPARTED_MAX_S < INT8_MAX, "an expiry tells future from past");

static uint64_t expiry_of(const struct gv_token_limiter *limiter, uint64_t at_ms, uint64_t now_ms)
{
    uint64_t last_ms = now_ms + GV_TOKEN_LIMITER_DEPARTED_MAX_S * UINT64_C(1000);
    return (uint8_t)(((at_ms < last_ms ? at_ms : last_ms) + limiter->wall_base_ms) / 1000);
}

uint64_t gv_account_expiries(const struct gv_token_limiter *limiter,
                             const struct gv_account *account, uint64_t now_ms)
{
    if (limiter->wall_base_ms == 0) {
        return 0;
    }
    uint64_t expiries = 0;
    uint64_t slot = account->slot;
    double expired = 0;
    for (uint32_t part = 1; part <= PARTS; part++) {
        while (slot < account->slot + SLOTS &&
               expired * PARTS < (account->spent + account->held) * part) {
            slot += 1;
            expired += account->slots[slot % SLOTS];
        }
        expiries = expiries << 8 | expiry_of(limiter, slot * slot_ms(account), now_ms);
    }
    return expiries;
}

static double left_of(const struct gv_token_limiter *limiter,
                      const struct gv_token_limiter_report *report, uint64_t now_ms)
{
    uint64_t now_s = expiry_of(limiter, now_ms, now_ms);
    uint32_t count = 0;
    for (uint32_t part = 0; part < PARTS; part++) {
        count += (uint8_t)((report->expiries >> 8 * part) - now_s) <= INT8_MAX;
    }
    return ceil(fmin((double)report->spent, AMOUNT_MAX) * count / PARTS);
}

static struct gv_token_limiter_report last_report(const struct gv_account *account,
                                                  const struct remote *remote)
{
    return (struct gv_token_limiter_report){.id = account->limit.id,
                                            .spent = (uint64_t)remote->spent,
                                            .origin = remote->origin,
                                            .expiries = remote->expiries};
}

static bool is_live(const struct gv_token_limiter *limiter, const struct gv_account *account,
                    uint64_t origin)
{
    const struct remote *remote = account->remotes;
    while (remote != NULL && remote->origin != origin) {
        remote = remote->next;
    }
    return remote != NULL || origin == limiter->origin;
}

/* Of two reports of one origin, the later one has at least as much left. */
static void keep(struct gv_token_limiter *limiter, struct gv_account *account,
                 const struct gv_token_limiter_report *report, uint64_t now_ms)
{
    double left = left_of(limiter, report, now_ms);
    if (left <= 0 || is_live(limiter, account, report->origin)) {
        return;
    }
    struct departed **link = &account->departed;
    uint32_t count = 0;
    for (; *link != NULL && (*link)->report.origin != report->origin; link = &(*link)->next) {
        count += 1;
    }
    if (*link == NULL && count < GV_TOKEN_LIMITER_DEPARTED_MAX) {
        *link = gv_mem_new(GV_MEM_GENERAL, sizeof **link);
    }
    if (*link != NULL && left > (*link)->left) {
        (*link)->report = *report;
        (*link)->report.is_departed = true;
        (*link)->left = left;
        limiter->sweep_at_ms = 0; /* this node may be the next to stop */
    }
}

void gv_account_revive(struct gv_account *account, uint64_t origin)
{
    for (struct departed *at = account->departed; at != NULL; at = at->next) {
        at->left = at->report.origin == origin ? 0 : at->left;
    }
}

void gv_account_sweep_departed(struct gv_token_limiter *limiter, struct gv_account *account,
                               uint64_t now_ms, gv_token_limiter_publish_fn publish, void *owner)
{
    if (account->departed == NULL) {
        return;
    }
    for (struct departed **link = &account->departed; *link != NULL;) {
        struct departed *at = *link;
        at->left = fmin(at->left, left_of(limiter, &at->report, now_ms));
        at->report.spent = at->left > 0 ? at->report.spent : 0;
        bool had_row = at->published_spent > 0;
        if (at->report.spent != at->published_spent &&
            (had_row || limiter->report_count < GV_TOKEN_LIMITER_REPORTS_MAX)) {
            limiter->report_count += (uint32_t)(at->report.spent > 0) - (uint32_t)had_row;
            at->published_spent = at->report.spent;
            publish(owner, &at->report);
        }
        if (at->left > 0) {
            link = &at->next;
        } else {
            *link = at->next;
            gv_mem_free(GV_MEM_GENERAL, at);
        }
    }
    gv_account_sum_remotes(account);
}

void gv_token_limiter_set_time(struct gv_token_limiter *limiter, uint64_t now_ms, uint64_t wall_ms)
{
    gv_mutex_lock(&limiter->lock);
    /* The two clocks are not read at once, and that jitter must not change reports. */
    if (llabs((int64_t)(wall_ms - now_ms - limiter->wall_base_ms)) >= 1000) {
        limiter->wall_base_ms = wall_ms - now_ms;
    }
    gv_mutex_unlock(&limiter->lock);
}

void gv_token_limiter_depart(struct gv_token_limiter *limiter, uint64_t node, uint64_t id,
                             uint64_t now_ms)
{
    gv_mutex_lock(&limiter->lock);
    struct gv_account *account = gv_map_find(&limiter->accounts, gv_slice_of(&id, sizeof id));
    struct remote **link = account != NULL ? &account->remotes : NULL;
    while (link != NULL && *link != NULL && (*link)->node != node) {
        link = &(*link)->next;
    }
    if (link != NULL && *link != NULL) {
        struct remote *remote = *link;
        struct gv_token_limiter_report report = last_report(account, remote);
        *link = remote->next;
        gv_mem_free(GV_MEM_GENERAL, remote);
        keep(limiter, account, &report, now_ms);
        gv_account_sum_remotes(account);
    }
    gv_mutex_unlock(&limiter->lock);
}

void gv_token_limiter_inherit(struct gv_token_limiter *limiter,
                              const struct gv_token_limiter_report *report, uint64_t now_ms)
{
    gv_mutex_lock(&limiter->lock);
    struct gv_account *account = gv_account_open(limiter, report->id, now_ms);
    if (account != NULL) {
        keep(limiter, account, report, now_ms);
        gv_account_sum_remotes(account);
    }
    gv_mutex_unlock(&limiter->lock);
}

void gv_token_limiter_export(struct gv_token_limiter *limiter, uint64_t now_ms,
                             gv_token_limiter_publish_fn save, void *owner)
{
    struct gv_slice key;
    void *value = NULL;
    gv_mutex_lock(&limiter->lock);
    for (size_t at = 0; gv_map_next(&limiter->accounts, &at, &key, &value);) {
        const struct gv_account *account = value;
        struct gv_token_limiter_report report = {
            .id = account->limit.id,
            .spent = (uint64_t)(account->spent + account->held),
            .origin = limiter->origin,
            .expiries = gv_account_expiries(limiter, account, now_ms)};
        save(owner, &report);
        for (const struct remote *remote = account->remotes; remote != NULL;
             remote = remote->next) {
            report = last_report(account, remote);
            save(owner, &report);
        }
        for (const struct departed *gone = account->departed; gone != NULL; gone = gone->next) {
            save(owner, &gone->report);
        }
    }
    gv_mutex_unlock(&limiter->lock);
}
