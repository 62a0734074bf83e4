/* test_outliers.c - the rule for frozen workers (freeze.h). */
#include "grapevine/routing/health/freeze.h"
#include "support/suite.h"

#define LIMIT_MS 20000u
#define START_MS 1000u
#define NEVER    UINT64_MAX

/* Poll whenever the rule asks. The counters move until `moving_ms`. Returns when it is frozen. */
static uint64_t frozen_after_ms(struct gv_freeze_facts facts, uint64_t moving_ms)
{
    struct gv_freeze freeze = {.since_ms = 0};
    for (uint64_t ms = 0; ms < 200000; ms += 100) {
        if (START_MS + ms >= gv_freeze_poll_at_ms(&freeze, LIMIT_MS)) {
            facts.counters += facts.counters != 0 && facts.polled_at_ms < moving_ms;
            facts.polled_at_ms = START_MS + ms;
        }
        gv_freeze_step(&freeze, &facts, LIMIT_MS, START_MS + ms);
        if (freeze.is_frozen) {
            return ms;
        }
    }
    return NEVER;
}

static void a_worker_is_frozen_at_the_limit_or_when_its_prefill_is_overdue(void)
{
    struct gv_freeze_facts facts = {.has_requests = true, .counters = 1};
    CU_ASSERT_EQUAL(frozen_after_ms(facts, 0), LIMIT_MS);
    for (uint64_t ms = START_MS; ms < 60000; ms += 700) {
        uint64_t delay_ms = START_MS + frozen_after_ms(facts, ms) - ms;
        GV_ASSERT_BETWEEN(delay_ms, LIMIT_MS, LIMIT_MS + LIMIT_MS / GV_FREEZE_POLLS);
    }
    facts.prefill_ms = 47000;
    CU_ASSERT_EQUAL(frozen_after_ms(facts, 0), 47000);
}

static void a_worker_with_progress_or_without_requests_or_counters_is_not_frozen(void)
{
    struct gv_freeze_facts facts = {.has_requests = true, .counters = 1};
    CU_ASSERT_EQUAL(frozen_after_ms(facts, NEVER), NEVER);
    facts.has_output = true;
    CU_ASSERT_EQUAL(frozen_after_ms(facts, 0), NEVER);
    CU_ASSERT_EQUAL(frozen_after_ms((struct gv_freeze_facts){.counters = 1}, 0), NEVER);
    CU_ASSERT_EQUAL(frozen_after_ms((struct gv_freeze_facts){.has_requests = true}, 0), NEVER);
}

GV_SUITE("routing/outliers",
         GV_CASE(a_worker_is_frozen_at_the_limit_or_when_its_prefill_is_overdue),
         GV_CASE(a_worker_with_progress_or_without_requests_or_counters_is_not_frozen))
