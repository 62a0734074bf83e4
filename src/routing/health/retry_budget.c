/*
 * retry_budget.c - see retry_budget.h.
 */
#include "grapevine/routing/health/retry_budget.h"

#include "grapevine/base/assert.h"

#define HUNDREDTHS 100 /* a retry; a first attempt adds retry_percent of them */
#define DAY_MS     UINT64_C(86400000)

static int64_t capacity(const struct gv_retry_budget *budget)
{
    return (int64_t)budget->limits.burst * HUNDREDTHS;
}

void gv_retry_budget_init(struct gv_retry_budget *budget, struct gv_retry_budget_limits limits)
{
    GV_ASSERT(limits.retry_percent <= 1000);
    GV_ASSERT(limits.burst >= limits.reserve);
    budget->limits = limits;
    budget->filled_at_ms = 0;
    budget->hundredths = (int64_t)limits.reserve * HUNDREDTHS;
}

static void add_tokens(struct gv_retry_budget *budget, uint64_t hundredths)
{
    GV_ASSERT(budget->hundredths <= capacity(budget));
    uint64_t room = (uint64_t)(capacity(budget) - budget->hundredths);
    budget->hundredths += (int64_t)(hundredths < room ? hundredths : room);
}

void gv_retry_budget_earn(struct gv_retry_budget *budget)
{
    add_tokens(budget, budget->limits.retry_percent);
}

/* Only whole hundredths are added; the rest of the time is kept for the next call. */
void gv_retry_budget_fill(struct gv_retry_budget *budget, uint64_t now_ms)
{
    uint64_t rate = (uint64_t)budget->limits.floor_per_s * HUNDREDTHS; /* per second */
    if (budget->filled_at_ms == 0 || now_ms < budget->filled_at_ms || rate == 0) {
        budget->filled_at_ms = now_ms;
        return;
    }
    uint64_t passed_ms = now_ms - budget->filled_at_ms;
    if (passed_ms >= DAY_MS) {
        budget->hundredths = capacity(budget);
        budget->filled_at_ms = now_ms;
        return;
    }
    uint64_t earned = passed_ms * rate / 1000;
    add_tokens(budget, earned);
    budget->filled_at_ms += earned * 1000 / rate;
}

void gv_retry_budget_spend(struct gv_retry_budget *budget)
{
    budget->hundredths -= HUNDREDTHS;
}

void gv_retry_budget_refund(struct gv_retry_budget *budget, uint32_t spent)
{
    if (spent > 0) {
        add_tokens(budget, (uint64_t)spent * HUNDREDTHS);
    } else if (budget->hundredths < 0) {
        budget->hundredths += -budget->hundredths < HUNDREDTHS ? -budget->hundredths : HUNDREDTHS;
    }
}

uint32_t gv_retry_budget_left(const struct gv_retry_budget *budget, uint32_t other_count)
{
    int64_t hundredths = budget->hundredths + (int64_t)other_count * HUNDREDTHS;
    return hundredths > 0 ? (uint32_t)(hundredths / HUNDREDTHS) : 0;
}
