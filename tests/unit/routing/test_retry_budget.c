/* The retry budget, which limits retries to a share of the requests. */
#include "grapevine/routing/health/retry_budget.h"
#include "support/suite.h"

static const struct gv_retry_budget_limits tenth = {.retry_percent = 10, .reserve = 2, .burst = 5};

static bool spend(struct gv_retry_budget *budget, uint32_t other_count)
{
    bool is_left = gv_retry_budget_left(budget, other_count) > 0;
    if (is_left) {
        gv_retry_budget_spend(budget);
    }
    return is_left;
}

static void only_the_reserve_is_available_before_any_traffic(void)
{
    struct gv_retry_budget budget;
    gv_retry_budget_init(&budget, tenth);
    CU_ASSERT_TRUE(spend(&budget, 0));
    CU_ASSERT_TRUE(spend(&budget, 0));
    CU_ASSERT_FALSE(spend(&budget, 0));
    CU_ASSERT_EQUAL(gv_retry_budget_left(&budget, 0), 0);
}

static void at_ten_percent_ten_first_attempts_allow_one_retry(void)
{
    struct gv_retry_budget budget;
    gv_retry_budget_init(
        &budget, (struct gv_retry_budget_limits){.retry_percent = 10, .reserve = 0, .burst = 5});
    for (int i = 0; i < 9; i++) {
        gv_retry_budget_earn(&budget);
    }
    CU_ASSERT_FALSE(spend(&budget, 0));
    gv_retry_budget_earn(&budget);
    CU_ASSERT_TRUE(spend(&budget, 0));
    CU_ASSERT_FALSE(spend(&budget, 0));
}

static void the_budget_never_exceeds_the_burst(void)
{
    struct gv_retry_budget budget;
    gv_retry_budget_init(&budget, tenth);
    for (int i = 0; i < 1000; i++) {
        gv_retry_budget_earn(&budget);
    }
    CU_ASSERT_EQUAL(gv_retry_budget_left(&budget, 0), 5);
}

static void if_every_request_fails_retries_stay_at_their_share(void)
{
    struct gv_retry_budget budget;
    gv_retry_budget_init(&budget, tenth);
    int retries = 0;
    for (int i = 0; i < 1000; i++) {
        gv_retry_budget_earn(&budget);
        retries += spend(&budget, 0) ? 1 : 0;
    }
    CU_ASSERT_EQUAL(retries, 102); /* a tenth, plus the reserve */
}

static void time_adds_retries_at_a_fixed_rate(void)
{
    const struct gv_retry_budget_limits limits = {
        .retry_percent = 0, .reserve = 0, .burst = 5, .floor_per_s = 2};
    struct gv_retry_budget budget;
    gv_retry_budget_init(&budget, limits);
    gv_retry_budget_fill(&budget, 1000);
    for (uint64_t now_ms = 1001; now_ms <= 1499; now_ms++) {
        gv_retry_budget_fill(&budget, now_ms);
    }
    CU_ASSERT_FALSE(spend(&budget, 0));
    gv_retry_budget_fill(&budget, 1500);
    CU_ASSERT_TRUE(spend(&budget, 0));
    CU_ASSERT_FALSE(spend(&budget, 0));
    gv_retry_budget_fill(&budget, 1400); /* a clock that goes back adds nothing */
    CU_ASSERT_FALSE(spend(&budget, 0));
    gv_retry_budget_fill(&budget, UINT64_MAX);
    CU_ASSERT_EQUAL(gv_retry_budget_left(&budget, 0), 5);
}

static void requests_in_flight_may_overdraw_it_once(void)
{
    struct gv_retry_budget budget;
    gv_retry_budget_init(&budget, tenth);
    int retries = 0;
    for (int i = 0; i < 100000; i++) { /* all fail, 800 at a time */
        gv_retry_budget_earn(&budget);
        retries += spend(&budget, 800) ? 1 : 0;
        if (i < 800) {
            CU_ASSERT_EQUAL(retries, i + 1);
        }
    }
    CU_ASSERT_EQUAL(retries, 10000 + 2 + 800);
    CU_ASSERT_FALSE(spend(&budget, 0));
}

static void successes_repay_a_debt_but_save_nothing_up(void)
{
    struct gv_retry_budget budget;
    gv_retry_budget_init(&budget, tenth);
    for (int i = 0; i < 12; i++) {
        CU_ASSERT(spend(&budget, 10));
    }
    gv_retry_budget_refund(&budget, 3);
    CU_ASSERT_EQUAL(gv_retry_budget_left(&budget, 10), 3);
    for (int i = 0; i < 100; i++) {
        gv_retry_budget_refund(&budget, 0);
    }
    CU_ASSERT_EQUAL(gv_retry_budget_left(&budget, 10), 10);
    gv_retry_budget_refund(&budget, 9);
    CU_ASSERT_EQUAL(gv_retry_budget_left(&budget, 0), tenth.burst);
}

GV_SUITE("routing/budget", GV_CASE(only_the_reserve_is_available_before_any_traffic),
         GV_CASE(at_ten_percent_ten_first_attempts_allow_one_retry),
         GV_CASE(the_budget_never_exceeds_the_burst),
         GV_CASE(if_every_request_fails_retries_stay_at_their_share),
         GV_CASE(time_adds_retries_at_a_fixed_rate),
         GV_CASE(requests_in_flight_may_overdraw_it_once),
         GV_CASE(successes_repay_a_debt_but_save_nothing_up))
