/* test_departed_spending.c - what was spent through a node counts after the node has gone. */
#include "grapevine/base/prng.h"
#include "unit/routing/token_limit_fixture.h"

static struct gv_token_limiter *open_run(uint64_t number, uint64_t start_wall_ms)
{
    struct gv_token_limiter *node = NULL;
    CU_ASSERT_EQUAL_FATAL(gv_token_limiter_new((const uint64_t[]){number, 1}, &node), GV_OK);
    gv_token_limiter_set_time(node, 0, start_wall_ms);
    return node;
}

static double used_at(struct gv_token_limiter *node, uint64_t now_ms,
                      struct gv_token_limiter_report *told)
{
    gv_token_limiter_exchange(node, 1, now_ms, keep_report, told);
    return LIMIT - left_at(node);
}

/* The first node runs on as the reference. Its heir is replaced every two seconds. */
static void spending_outlives_its_node_and_expires_on_time_however_often_it_is_passed_on(void)
{
    for (uint64_t seed = 1; seed <= 50; seed++) {
        struct gv_prng prng;
        gv_prng_init(&prng, seed);
        uint64_t wall_ms = UINT64_C(1800000000000) + gv_prng_below(&prng, 256000);
        struct gv_token_limiter *first = open_run(0, wall_ms);
        struct gv_token_limiter *heir = open_run(1, wall_ms);
        struct gv_token_limiter_report told;
        struct gv_token_limiter_report unheard;
        for (uint64_t at_ms = 0; at_ms < 60000; at_ms += 2000 + gv_prng_below(&prng, seed * 500)) {
            CU_ASSERT_EQUAL(spend(first, 1, LIMIT / 50, at_ms), 0);
        }
        double all = used_at(first, 60000, &told);
        CU_ASSERT_EQUAL(gv_token_limiter_apply_report(heir, 7, &told, 60000), GV_OK);
        gv_token_limiter_depart(heir, 7, 1, 60000);
        for (uint64_t now_ms = 61000; now_ms < 130000; now_ms += 2000) {
            double truth = used_at(first, now_ms, &unheard);
            double counted = used_at(heir, now_ms, &told);
            GV_ASSERT_THAT(counted, >=, truth);
            GV_ASSERT_THAT(counted, <, truth + all / 8);
            gv_token_limiter_free(heir);
            heir = open_run(now_ms, wall_ms);
            gv_token_limiter_inherit(heir, &told, now_ms);
            gv_token_limiter_inherit(heir, &told, now_ms);
        }
        gv_token_limiter_free(heir);
        gv_token_limiter_free(first);
    }
}

static void departed_spending_is_bounded_in_nodes_and_in_time(void)
{
    struct gv_token_limiter *first = open_run(0, 1000000);
    struct gv_token_limiter *heir = open_run(1, 1000000);
    struct gv_charge hourly = {.parts = {{.limit = {1, 1, 3600000, false}}}, .count = 1};
    struct gv_token_limiter_report told;
    CU_ASSERT(gv_token_limiter_ask(first, &hourly, 0));
    gv_token_limiter_export(first, 0, keep_report, &told);
    for (told.origin = 0; told.origin <= GV_TOKEN_LIMITER_DEPARTED_MAX; told.origin++) {
        gv_token_limiter_inherit(heir, &told, 0);
    }
    uint64_t last_ms = GV_TOKEN_LIMITER_DEPARTED_MAX_S * 1000;
    CU_ASSERT_DOUBLE_EQUAL(used_at(heir, last_ms, &told), GV_TOKEN_LIMITER_DEPARTED_MAX, 0);
    CU_ASSERT_DOUBLE_EQUAL(used_at(heir, last_ms + 1000, &told), 0, 0);
    gv_token_limiter_free(heir);
    gv_token_limiter_free(first);
}

static void pass_on(void *heir, const struct gv_token_limiter_report *report)
{
    gv_token_limiter_inherit(heir, report, 0);
}

static void the_next_run_inherits_what_was_spent_and_held_through_every_node(void)
{
    struct gv_token_limiter *node = open_run(0, 1000000);
    struct gv_token_limiter *heir = open_run(1, 1000000);
    struct gv_token_limiter_report told;
    struct gv_charge open = charge_of(1, 100, 20);
    CU_ASSERT(gv_token_limiter_ask(node, &open, 0));
    for (uint64_t other = 1; other <= 4; other++) {
        /* All of it expires in second 1060. */
        const struct gv_token_limiter_report report = {.id = 1,
                                                       .spent = 1000U << other,
                                                       .origin = other,
                                                       .expiries = UINT64_C(0x0101010101010101) *
                                                                   (1060 % 256)};
        CU_ASSERT_EQUAL(gv_token_limiter_apply_report(node, other, &report, 0), GV_OK);
    }
    gv_token_limiter_depart(node, 2, 1, 0);
    gv_token_limiter_depart(node, 4, 1, 0);
    gv_token_limiter_depart(node, 9, 1, 0); /* Neither this node nor the next account is known. */
    gv_token_limiter_depart(node, 1, 9, 0);
    CU_ASSERT_DOUBLE_EQUAL(left_at(node), LIMIT - 30120, 0);
    gv_token_limiter_export(node, 0, pass_on, heir);
    CU_ASSERT_DOUBLE_EQUAL(left_at(heir), LIMIT - 30120, 0);
    gv_token_limiter_export(heir, 0, pass_on, node); /* Nothing counts twice, not even its own. */
    CU_ASSERT_DOUBLE_EQUAL(left_at(node), LIMIT - 30120, 0);
    CU_ASSERT_DOUBLE_EQUAL(used_at(node, 61000, &told), 120 + 2000 + 8000, 0);
    gv_token_limiter_free(heir);
    gv_token_limiter_free(node);
}

/* The parts of this report expire in the seconds 1001 to 1008. */
static struct gv_token_limiter_report report_of(uint64_t origin, uint64_t spent)
{
    return (struct gv_token_limiter_report){
        .id = 1, .spent = spent, .origin = origin, .expiries = UINT64_C(0xE9EAEBECEDEEEFF0)};
}

static void each_eighth_counts_until_the_end_of_its_second(void)
{
    struct gv_token_limiter *node = open_run(0, 1000000);
    const struct gv_token_limiter_report report = report_of(5, 800);
    struct gv_token_limiter_report told;
    CU_ASSERT_EQUAL(gv_token_limiter_apply_report(node, 7, &report, 0), GV_OK);
    gv_token_limiter_depart(node, 7, 1, 0);
    for (uint64_t part = 0; part <= 8; part++) {
        CU_ASSERT_DOUBLE_EQUAL(used_at(node, 1000 * part + 1999, &told), 800 - 100 * part, 0);
    }
    gv_token_limiter_inherit(node, &report, 10000);
    CU_ASSERT_DOUBLE_EQUAL(left_at(node), LIMIT, 0);
    gv_token_limiter_free(node);
}

static void the_largest_report_of_an_origin_counts_and_is_passed_on_at_once(void)
{
    static const uint64_t spent[] = {800, 1600, 400};
    struct gv_token_limiter *node = open_run(0, 1000000);
    struct gv_token_limiter_report told = {.id = 1};
    for (size_t i = 0; i < 3; i++) {
        const struct gv_token_limiter_report report = report_of(5, spent[i]);
        gv_token_limiter_inherit(node, &report, 0);
        told.spent = 0;
        CU_ASSERT_DOUBLE_EQUAL(used_at(node, 0, &told), i == 0 ? 800 : 1600, 0);
        CU_ASSERT_EQUAL(told.spent, i < 2 ? spent[i] : 0);
    }
    const struct gv_token_limiter_report other = report_of(6, 80);
    const struct gv_token_limiter_report back = report_of(5, 8);
    gv_token_limiter_inherit(node, &other, 0);
    CU_ASSERT_EQUAL(gv_token_limiter_apply_report(node, 7, &back, 0), GV_OK);
    CU_ASSERT_DOUBLE_EQUAL(left_at(node), LIMIT - 88, 0);
    gv_token_limiter_free(node);
}

static uint64_t expiries_at(struct gv_token_limiter *node, uint64_t wall_ms)
{
    struct gv_token_limiter_report told = {.id = 1};
    gv_token_limiter_set_time(node, 500, wall_ms + 500);
    gv_token_limiter_export(node, 500, keep_report, &told);
    return told.expiries;
}

/* What is spent in the first slot leaves the window after 62 s. */
static void expiries_follow_the_wall_clock_but_not_its_jitter(void)
{
    const uint64_t each = UINT64_C(0x0101010101010101);
    struct gv_token_limiter *node = open_node();
    CU_ASSERT_EQUAL(spend(node, 1, 800, 0), 0);
    CU_ASSERT_EQUAL(expiries_at(node, 0), 0);
    CU_ASSERT_EQUAL(expiries_at(node, 256500), 62 * each);
    CU_ASSERT_EQUAL(expiries_at(node, 257499), 62 * each);
    CU_ASSERT_EQUAL(expiries_at(node, 257500), 63 * each);
    CU_ASSERT_EQUAL(expiries_at(node, 256500), 62 * each);
    gv_token_limiter_free(node);
}

GV_SUITE("routing/departed_spending",
         GV_CASE(spending_outlives_its_node_and_expires_on_time_however_often_it_is_passed_on),
         GV_CASE(departed_spending_is_bounded_in_nodes_and_in_time),
         GV_CASE(the_next_run_inherits_what_was_spent_and_held_through_every_node),
         GV_CASE(each_eighth_counts_until_the_end_of_its_second),
         GV_CASE(the_largest_report_of_an_origin_counts_and_is_passed_on_at_once),
         GV_CASE(expiries_follow_the_wall_clock_but_not_its_jitter))
