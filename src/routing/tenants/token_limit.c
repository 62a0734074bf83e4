/*
 * token_limit.c - see token_limit.h. One lock guards all accounts. Amounts are whole numbers in
 * doubles, so their sums are exact.
 */
#include "grapevine/routing/tenants/token_limit.h"

#include "grapevine/base/decay.h"
#include "grapevine/base/mem.h"
#include "routing/tenants/token_account.h"
#include <math.h>

#define SWEEP_MS        500   /* between two passes over all accounts */
#define USUAL_WINDOW_MS 60000 /* assumed for an account that only other nodes have used */
#define CLAIM_GRACE_MS  2000  /* a claim is kept this long after the retry was due */
#define REPORT_STEPS    50    /* rounding hides less than 1/50 of a limit in all reports together */
#define OUTPUT_GUESS    1024  /* tokens expected of an account's first answer without max_tokens */
#define RISK_SHARE      0.4   /* risks may exceed the limit by this share of it */
#define OUTPUT_MEMORY   8     /* the latest answer has 1/8 of the weight in the mean length */

/* ---- one account ---- */

static double used(const struct gv_account *account)
{
    return account->spent + account->held + account->remote_spent;
}

/* Add to a slot, unless it has left the window. `amount` may be negative. */
static void book(struct gv_account *account, uint64_t slot, double amount)
{
    if (slot + SLOTS > account->slot) {
        double *booked = &account->slots[slot % SLOTS];
        amount = fmax(amount, -*booked);
        *booked += amount;
        account->spent += amount;
    }
}

/* Move the window to `now_ms`, and expire old slots and claims. Threads may pass slightly different
 * times; the window never moves back. */
static void advance(struct gv_account *account, uint64_t now_ms)
{
    uint64_t slot = now_ms / slot_ms(account);
    while (account->slot < slot) {
        account->slot += 1;
        size_t at = account->slot % SLOTS;
        /* If the cluster is above the limit by some share of its spending, that share of the
         * expiring slot is booked again. So each node carries debt in proportion to what it
         * spent. */
        double total = account->spent + account->remote_spent;
        double debt = total > account->limit.most ? 1 - account->limit.most / total : 0;
        double kept = account->slot >= account->debt_from ? floor(account->slots[at] * debt) : 0;
        account->spent -= account->slots[at] - kept;
        account->slots[at] = kept;
        account->remote_slots[at] = 0;
    }
    if (now_ms >= account->claim_until_ms) {
        account->claim = 0;
    }
    uint64_t interval = now_ms / GV_TOKEN_LIMITER_REPORT_DELAY_MS;
    if (interval > account->interval) {
        bool is_next = interval == account->interval + 1;
        account->unreported[0] = is_next ? account->unreported[1] : 0;
        account->unreported[1] = 0;
        account->unreported_risk[0] = is_next ? account->unreported_risk[1] : 0;
        account->unreported_risk[1] = 0;
        account->interval = interval;
    }
}

/* The time in ms until `amount` of what all nodes have spent will have left the window. */
static uint64_t time_to_free(const struct gv_account *account, double amount, uint64_t now_ms)
{
    uint64_t end_ms = now_ms + slot_ms(account);
    for (uint64_t slot = account->slot + 1; amount > 0 && slot <= account->slot + SLOTS; slot++) {
        double expiring =
            account->slots[slot % SLOTS] + (double)account->remote_slots[slot % SLOTS];
        amount -= expiring;
        end_ms = expiring > 0 ? slot * slot_ms(account) : end_ms;
    }
    return end_ms > now_ms ? end_ms - now_ms : 1;
}

static double prompt_cost(const struct gv_charge *charge, const struct gv_token_limiter_part *part)
{
    return part->limit.counts_tokens ? (double)charge->prompt_tokens : 1;
}

static double expected_output(struct gv_account *account, uint32_t max_tokens)
{
    if (account->output == 0) {
        account->output =
            max_tokens > 0 ? fmin(max_tokens, GV_TOKEN_LIMITER_ANSWER_MAX) : OUTPUT_GUESS;
    }
    return ceil(max_tokens > 0 ? fmin(account->output, max_tokens) : account->output);
}

/* Set part->held to the expected output, and part->risk to what the worst case adds. The risk of
 * one request is capped at RISK_SHARE of the limit or one longest answer, whichever is more.
 * Anything above the cap is added to part->held. */
static void estimate_output(struct gv_account *account, const struct gv_charge *charge,
                            struct gv_token_limiter_part *part)
{
    part->held = 0;
    part->risk = 0;
    if (!account->limit.counts_tokens || charge->answer_count == 0) {
        return;
    }
    double longest =
        fmin(charge->max_tokens > 0 ? charge->max_tokens : UINT32_MAX, GV_TOKEN_LIMITER_ANSWER_MAX);
    double expected = charge->answer_count * expected_output(account, charge->max_tokens);
    double worst = charge->answer_count * longest + (charge->has_history ? account->largest : 0);
    double risk_max = fmax(floor(account->limit.most * RISK_SHARE), GV_TOKEN_LIMITER_ANSWER_MAX);
    part->risk = fmin(fmax(worst - expected, 0), risk_max);
    part->held = fmax(expected, worst - part->risk);
}

/* The wait in ms for a request that fits into what is left of its limit; 0: it may go. It must
 * still wait while the risks of the answers under way leave no room. It must also wait if the limit
 * would be exceeded had every other node just admitted as much as this one. */
static uint64_t wait_for_others(const struct gv_account *account, double needed, double risk,
                                uint32_t nodes)
{
    double left = account->limit.most - used(account);
    double risks = account->risk + account->remote_risk;
    double room = left + account->limit.most * RISK_SHARE - risks;
    double unreported = account->unreported[0] + account->unreported[1];
    double unreported_risk =
        fmin(account->unreported_risk[0] + account->unreported_risk[1], account->risk);
    /* Under a small limit, the request's own risk can be most of the limit. */
    bool could_double =
        risk > 0 && risks > 0 && needed + risk + risks >= left + account->limit.most;
    if (needed > room || could_double) {
        return slot_ms(account);
    }
    bool is_own_share =
        unreported * (nodes - 1) <= left && (unreported + unreported_risk) * (nodes - 1) <= room;
    return is_own_share ? 0 : 2 * GV_TOKEN_LIMITER_REPORT_DELAY_MS;
}

/* The time in ms until a request of `cost` should ask again; 0: it fits now. A request that does
 * not fit leaves a claim. */
static uint64_t wait_for(struct gv_account *account, double cost, double risk, uint32_t nodes,
                         uint64_t now_ms)
{
    if (cost == 0) {
        return 0;
    }
    double claim = fmax(account->claim, account->remote_claim);
    /* Only requests below half of the claim leave room for it. The retry itself may be estimated a
     * little lower, and must not wait for its own claim. */
    double needed = fmin(cost + (cost * 2 < claim ? claim : 0), account->limit.most);
    double left = account->limit.most - used(account);
    if (needed <= left) {
        return wait_for_others(account, needed, risk, nodes);
    }
    /* Reservations end at an unknown time, so a request that they block asks again after one
     * slot. */
    uint64_t wait_ms = needed + account->held > account->limit.most
                           ? slot_ms(account)
                           : time_to_free(account, needed - left, now_ms);
    wait_ms = wait_ms < GV_TOKEN_LIMITER_WAIT_MAX_MS ? wait_ms : GV_TOKEN_LIMITER_WAIT_MAX_MS;
    if (account->limit.counts_tokens && cost >= account->claim) {
        account->claim = cost;
        account->claim_until_ms = now_ms + wait_ms + CLAIM_GRACE_MS;
    }
    return wait_ms;
}

/* Book an admitted request. If it has at least 4/5 of the size of the claim, it is taken for the
 * retry that the claim was for. */
static void reserve(struct gv_token_limiter_part *part, double prompt)
{
    struct gv_account *account = part->account;
    book(account, account->slot, prompt);
    account->held += part->held;
    account->risk += part->risk;
    account->unreported[1] += prompt + part->held;
    account->unreported_risk[1] += part->risk;
    account->open_count += 1;
    if ((prompt + part->held) * 1.25 >= account->claim) {
        account->claim = 0;
    }
}

/* Spread the output evenly over the slots since `first`, in which it was generated. What exceeds
 * the reservation goes into the current slot, because no request has left room for it yet. */
static void book_output(struct gv_account *account, uint64_t first, double output, double held)
{
    double spread = fmin(output, held);
    double each = floor(spread / (double)(account->slot - first + 1));
    for (uint64_t age = 1; age < SLOTS && age <= account->slot - first; age++) {
        book(account, account->slot - age, each);
    }
    book(account, account->slot, output - each * (double)(account->slot - first));
}

static void free_account(struct gv_account *account)
{
    while (account->remotes != NULL) {
        struct remote *remote = account->remotes;
        account->remotes = remote->next;
        gv_mem_free(GV_MEM_GENERAL, remote);
    }
    while (account->departed != NULL) {
        struct departed *departed = account->departed;
        account->departed = departed->next;
        gv_mem_free(GV_MEM_GENERAL, departed);
    }
    gv_mem_free(GV_MEM_GENERAL, account);
}

/* ---- the table, with the lock held ---- */

struct gv_account *gv_account_open(struct gv_token_limiter *limiter, uint64_t id, uint64_t now_ms)
{
    struct gv_slice key = gv_slice_of((const char *)&id, sizeof id);
    struct gv_account *account = gv_map_find(&limiter->accounts, key);
    if (account == NULL) {
        account = gv_mem_new(GV_MEM_GENERAL, sizeof *account);
        if (account == NULL || gv_map_put(&limiter->accounts, key, account) != GV_OK) {
            gv_mem_free(GV_MEM_GENERAL, account);
            return NULL;
        }
        account->limit = (struct gv_token_limit){.id = id, .window_ms = USUAL_WINDOW_MS};
        account->slot = now_ms / slot_ms(account);
    }
    return account;
}

static void note_change(struct gv_token_limiter *limiter, struct gv_account *account)
{
    if (!account->is_changed) {
        account->is_changed = true;
        account->next_changed = limiter->changed;
        limiter->changed = account;
    }
}

/* Check a request against one limit: set the private members of `part`, and return the wait in ms
 * as wait_for() does. */
static uint64_t check_limit(struct gv_token_limiter *limiter, const struct gv_charge *charge,
                            struct gv_token_limiter_part *part, uint64_t now_ms)
{
    struct gv_account *account = gv_account_open(limiter, part->limit.id, now_ms);
    part->account = account;
    if (account == NULL) {
        return SWEEP_MS;
    }
    advance(account, now_ms);
    struct gv_token_limit before = account->limit;
    account->limit = part->limit;
    if (part->limit.window_ms != before.window_ms) { /* it had USUAL_WINDOW_MS until now */
        account->slot = now_ms / slot_ms(account);
    }
    if (part->limit.most < before.most) {
        account->debt_from = account->slot + SLOTS + 1;
    }
    note_change(limiter, account);
    estimate_output(account, charge, part);
    if (charge->was_admitted) {
        return 0;
    }
    return wait_for(account, prompt_cost(charge, part) + part->held, part->risk, limiter->nodes,
                    now_ms);
}

static bool is_empty(const struct gv_token_limiter_report *report)
{
    return report->spent == 0 && report->claim == 0 && report->risk == 0;
}

/* Publish the account if its report has changed. Amounts are rounded down, so that tenants far
 * below their limits cause no gossip. */
static void report(struct gv_token_limiter *limiter, struct gv_account *account, uint64_t now_ms,
                   gv_token_limiter_publish_fn publish, void *owner)
{
    double step = fmax(1, floor(account->limit.most / REPORT_STEPS / limiter->nodes));
    struct gv_token_limiter_report latest = {
        .id = account->limit.id,
        .spent = (uint64_t)(floor((account->spent + account->held) / step) * step),
        .claim = (uint32_t)fmin(account->claim, UINT32_MAX),
        .risk = (uint64_t)(floor(account->risk / step) * step),
    };
    if (latest.spent > 0) {
        latest.origin = limiter->origin;
        latest.expiries = gv_account_expiries(limiter, account, now_ms);
    }
    const struct gv_token_limiter_report *published = &account->published;
    bool had_row = !is_empty(published);
    bool has_row = !is_empty(&latest);
    if ((latest.spent == published->spent && latest.claim == published->claim &&
         latest.risk == published->risk && latest.expiries == published->expiries) ||
        (!had_row && limiter->report_count == GV_TOKEN_LIMITER_REPORTS_MAX)) {
        return;
    }
    limiter->report_count += (uint32_t)has_row - (uint32_t)had_row;
    account->published = latest;
    publish(owner, &latest);
}

static void sweep(struct gv_token_limiter *limiter, uint64_t now_ms,
                  gv_token_limiter_publish_fn publish, void *owner)
{
    struct gv_slice key;
    void *value;
    for (size_t at = 0; gv_map_next(&limiter->accounts, &at, &key, &value);) {
        struct gv_account *account = value;
        advance(account, now_ms);
        report(limiter, account, now_ms, publish, owner);
        gv_account_sweep_departed(limiter, account, now_ms, publish, owner);
        if (account->spent == 0 && account->claim == 0 && account->open_count == 0 &&
            account->remotes == NULL && account->departed == NULL) {
            free_account(gv_map_take(&limiter->accounts, key));
        }
    }
    gv_map_shrink(&limiter->accounts);
}

void gv_account_sum_remotes(struct gv_account *account)
{
    account->remote_spent = 0;
    account->remote_risk = 0;
    account->remote_claim = 0;
    for (const struct remote *remote = account->remotes; remote != NULL; remote = remote->next) {
        account->remote_spent += remote->spent;
        account->remote_risk += remote->risk;
        account->remote_claim = fmax(account->remote_claim, remote->claim);
    }
    for (const struct departed *at = account->departed; at != NULL; at = at->next) {
        account->remote_spent += at->left;
    }
}

static enum gv_err set_remote(struct gv_account *account, uint64_t node,
                              const struct gv_token_limiter_report *latest)
{
    struct remote **link = &account->remotes;
    while (*link != NULL && (*link)->node != node) {
        link = &(*link)->next;
    }
    if (*link == NULL) {
        *link = gv_mem_new(GV_MEM_GENERAL, sizeof **link);
    }
    struct remote *remote = *link;
    if (remote == NULL) {
        return GV_ENOMEM;
    }
    double spent = fmin((double)latest->spent, AMOUNT_MAX);
    account->remote_slots[account->slot % SLOTS] += (float)fmax(0, spent - remote->spent);
    *remote = (struct remote){remote->next,
                              node,
                              spent,
                              latest->claim,
                              fmin((double)latest->risk, AMOUNT_MAX),
                              latest->origin,
                              latest->expiries};
    if (is_empty(latest)) {
        *link = remote->next;
        gv_mem_free(GV_MEM_GENERAL, remote);
    }
    gv_account_revive(account, latest->origin);
    gv_account_sum_remotes(account);
    return GV_OK;
}

/* ---- public functions ---- */

enum gv_err gv_token_limiter_new(const uint64_t secret[2], struct gv_token_limiter **limiter)
{
    struct gv_token_limiter *made = gv_mem_new(GV_MEM_GENERAL, sizeof *made);
    if (made == NULL) {
        return GV_ENOMEM;
    }
    gv_mutex_init(&made->lock);
    gv_map_init(&made->accounts, GV_MEM_GENERAL, GV_TOKEN_LIMITER_ACCOUNTS_MAX, secret);
    made->nodes = 1;
    made->origin = gv_siphash(made->accounts.secret, gv_slice_text("origin"));
    *limiter = made;
    return GV_OK;
}

void gv_token_limiter_free(struct gv_token_limiter *limiter)
{
    if (limiter == NULL) {
        return;
    }
    struct gv_slice key;
    void *value;
    for (size_t at = 0; gv_map_next(&limiter->accounts, &at, &key, &value);) {
        free_account(value);
    }
    gv_map_deinit(&limiter->accounts);
    gv_mutex_deinit(&limiter->lock);
    gv_mem_free(GV_MEM_GENERAL, limiter);
}

bool gv_token_limiter_ask(struct gv_token_limiter *limiter, struct gv_charge *charge,
                          uint64_t now_ms)
{
    charge->wait_ms = 0;
    charge->at_ms = now_ms;
    gv_mutex_lock(&limiter->lock);
    for (uint32_t i = 0; i < charge->count; i++) {
        uint64_t wait_ms = check_limit(limiter, charge, &charge->parts[i], now_ms);
        if (wait_ms > charge->wait_ms) {
            charge->wait_ms = wait_ms;
            charge->refused_by = i;
        }
    }
    for (uint32_t i = 0; i < charge->count; i++) {
        struct gv_token_limiter_part *part = &charge->parts[i];
        struct gv_account *account = part->account;
        if (account == NULL) {
            continue;
        }
        if (charge->wait_ms == 0) {
            reserve(part, prompt_cost(charge, part));
        }
        part->left = fmax(0, floor(part->limit.most - used(account)));
        part->reset_ms = charge->wait_ms == 0 ? (account->slot + SLOTS) * slot_ms(account) - now_ms
                                              : time_to_free(account, used(account), now_ms);
    }
    gv_mutex_unlock(&limiter->lock);
    return charge->wait_ms == 0;
}

void gv_token_limiter_settle(struct gv_token_limiter *limiter, const struct gv_charge *charge,
                             uint64_t prompt_tokens, uint64_t output_tokens, uint64_t now_ms)
{
    double output = fmin((double)output_tokens, AMOUNT_MAX);
    double error = fmin((double)prompt_tokens, AMOUNT_MAX) - (double)charge->prompt_tokens;
    gv_mutex_lock(&limiter->lock);
    for (uint32_t i = 0; i < charge->count; i++) {
        const struct gv_token_limiter_part *part = &charge->parts[i];
        struct gv_account *account = part->account;
        account->open_count -= 1;
        if (!part->limit.counts_tokens) {
            continue;
        }
        advance(account, now_ms);
        uint64_t first = charge->at_ms / slot_ms(account);
        account->held -= part->held;
        account->risk -= part->risk;
        book(account, error < 0 ? first : account->slot, error);
        book_output(account, first, output, part->held);
        if (prompt_tokens > 0 && charge->answer_count > 0) {
            double each = fmax(output / charge->answer_count, 1);
            account->output = gv_decay_mean(account->output, each, OUTPUT_MEMORY);
            account->largest =
                fmax(account->largest, fmin((double)prompt_tokens, AMOUNT_MAX) + ceil(each));
        }
        note_change(limiter, account);
    }
    gv_mutex_unlock(&limiter->lock);
}

void gv_token_limiter_withdraw(struct gv_token_limiter *limiter, const struct gv_charge *charge,
                               uint64_t now_ms)
{
    gv_mutex_lock(&limiter->lock);
    for (uint32_t i = 0; i < charge->count; i++) {
        const struct gv_token_limiter_part *part = &charge->parts[i];
        struct gv_account *account = part->account;
        double prompt = prompt_cost(charge, part);
        advance(account, now_ms);
        account->open_count -= 1;
        account->held -= part->held;
        account->risk -= part->risk;
        book(account, charge->at_ms / slot_ms(account), -prompt);
        /* Take the request out of the unreported amounts too. Otherwise its first admission would
         * count against its second. */
        uint64_t age = account->interval - charge->at_ms / GV_TOKEN_LIMITER_REPORT_DELAY_MS;
        if (age < 2) {
            account->unreported[1 - age] =
                fmax(0, account->unreported[1 - age] - prompt - part->held);
        }
        note_change(limiter, account);
    }
    gv_mutex_unlock(&limiter->lock);
}

double gv_token_limiter_left(struct gv_token_limiter *limiter, const struct gv_token_limit *limit)
{
    struct gv_slice key = gv_slice_of(&limit->id, sizeof limit->id);
    gv_mutex_lock(&limiter->lock);
    const struct gv_account *account = gv_map_find(&limiter->accounts, key);
    double left = limit->most - (account != NULL ? used(account) : 0);
    gv_mutex_unlock(&limiter->lock);
    return fmax(0, floor(left));
}

enum gv_err gv_token_limiter_apply_report(struct gv_token_limiter *limiter, uint64_t node,
                                          const struct gv_token_limiter_report *report,
                                          uint64_t now_ms)
{
    enum gv_err err = GV_ENOMEM;
    gv_mutex_lock(&limiter->lock);
    struct gv_account *account = gv_account_open(limiter, report->id, now_ms);
    if (account != NULL) {
        advance(account, now_ms);
        err = set_remote(account, node, report);
    }
    gv_mutex_unlock(&limiter->lock);
    return err;
}

void gv_token_limiter_exchange(struct gv_token_limiter *limiter, uint32_t nodes, uint64_t now_ms,
                               gv_token_limiter_publish_fn publish, void *owner)
{
    gv_mutex_lock(&limiter->lock);
    limiter->nodes = nodes;
    while (limiter->changed != NULL) {
        struct gv_account *account = limiter->changed;
        limiter->changed = account->next_changed;
        account->is_changed = false;
        report(limiter, account, now_ms, publish, owner);
    }
    if (now_ms >= limiter->sweep_at_ms) {
        limiter->sweep_at_ms = now_ms + SWEEP_MS;
        sweep(limiter, now_ms, publish, owner);
    }
    gv_mutex_unlock(&limiter->lock);
}
