/* test_policy_usage.c - how reports of KV cache usage influence decisions. */
#include "unit/routing/policy_fixture.h"

#define NOW   100000
#define STALE 30000

static struct gv_policy_options with_usage(double spread, double most)
{
    struct gv_policy_options options = default_options;
    options.usage_spread = spread;
    options.usage_most = most;
    options.report_stale_ms = STALE;
    return options;
}

static void report(struct fixture *fixture, uint32_t worker, uint32_t permille, uint64_t at_ms)
{
    struct gv_load_report said = {.at_ms = at_ms, .usage_permille = permille};
    gv_load_hear(fixture->load, worker, &said);
}

static const uint64_t chain[4] = {11, 12, 13, 14};

/* A fixture in which worker 0 holds the whole prompt. */
static struct fixture holding(const char *name, struct gv_policy_options options)
{
    struct fixture fixture = fixture_with(name, 3, options);
    struct gv_operation operation;
    CU_ASSERT_TRUE(gv_tries_record(fixture.tries, "regular::m", chain, 4, 0, WALL, &operation));
    return fixture;
}

static struct gv_decision decide_now(struct fixture *fixture)
{
    return decide_on(
        fixture,
        (struct gv_policy_request){
            .key = "regular::m", .chain = chain, .count = 4, .prompt_bytes = 1024, .now_ms = NOW});
}

static void a_full_kv_cache_is_avoided_while_another_has_room(void)
{
    static const char *const names[] = {"cache_aware", "prefix_cost"};
    for (size_t i = 0; i < 2; i++) {
        struct fixture fixture = holding(names[i], with_usage(1.0, 0.9));
        report(&fixture, 0, 900, NOW);
        report(&fixture, 1, 100, NOW);
        CU_ASSERT_EQUAL(decide_now(&fixture).worker, 0); /* at the limit */
        report(&fixture, 0, 901, NOW + 1);
        struct gv_decision decision = decide_now(&fixture);
        CU_ASSERT_NOT_EQUAL(decision.worker, 0);
        CU_ASSERT_EQUAL(decision.rule, GV_RULE_BALANCE);
        report(&fixture, 1, 950, NOW + 1);
        report(&fixture, 2, 950, NOW + 1);
        CU_ASSERT_EQUAL(decide_now(&fixture).worker, 0); /* all are full, so none is avoided */
        fixture_free(&fixture);
    }
}

static void every_policy_except_passthrough_avoids_a_full_kv_cache(void)
{
    for (const char *const *name = gv_policy_names(); *name != NULL; name++) {
        struct fixture fixture = fixture_with(*name, 3, with_usage(1.0, 0.9));
        report(&fixture, 0, 901, NOW);
        report(&fixture, 1, 100, NOW);
        bool first = strcmp(*name, "passthrough") == 0;
        for (int i = 0; i < 50; i++) {
            CU_ASSERT_EQUAL(decide_now(&fixture).worker == 0, first);
        }
        fixture_free(&fixture);
    }
}

static void a_spread_of_kv_cache_usage_counts_as_imbalance(void)
{
    struct fixture fixture = holding("cache_aware", with_usage(0.3, 1.0));
    report(&fixture, 0, 500, NOW);
    report(&fixture, 1, 200, NOW);
    CU_ASSERT_EQUAL(decide_now(&fixture).worker, 0); /* a difference of 0.3 is at the limit */
    report(&fixture, 0, 501, NOW + 1);
    CU_ASSERT_NOT_EQUAL(decide_now(&fixture).worker, 0);
    fixture_free(&fixture);
}

static void report_queue(struct fixture *fixture, uint32_t worker, uint32_t waiting, uint64_t at_ms)
{
    struct gv_load_report said = {
        .at_ms = at_ms, .waiting = waiting, .usage_permille = GV_LOAD_USAGE_UNKNOWN};
    gv_load_hear(fixture->load, worker, &said);
}

static void an_engine_with_a_long_queue_is_avoided_while_another_has_a_short_one(void)
{
    static const char *const names[] = {"cache_aware", "prefix_cost"};
    for (size_t i = 0; i < 2; i++) {
        struct gv_policy_options options = with_usage(1.0, 1.0);
        options.waiting_most = 8;
        struct fixture fixture = holding(names[i], options);
        report_queue(&fixture, 0, 7, NOW);
        CU_ASSERT_EQUAL(decide_now(&fixture).worker, 0);
        report_queue(&fixture, 0, 8, NOW + 1);
        CU_ASSERT_NOT_EQUAL(decide_now(&fixture).worker, 0);
        report_queue(&fixture, 1, 9, NOW + 1);
        report_queue(&fixture, 2, 9, NOW + 1);
        CU_ASSERT_EQUAL(decide_now(&fixture).worker, 0); /* all have one, so none is avoided */
        fixture_free(&fixture);
    }
}

static void stale_reports_and_disabled_limits_have_no_effect(void)
{
    struct fixture fixture = holding("cache_aware", with_usage(0.3, 0.9));
    report(&fixture, 0, 1000, NOW - STALE - 1);
    report(&fixture, 1, 0, NOW);
    CU_ASSERT_EQUAL(decide_now(&fixture).worker, 0);
    report(&fixture, 0, 1000, NOW - STALE);
    CU_ASSERT_NOT_EQUAL(decide_now(&fixture).worker, 0);
    fixture_free(&fixture);
    fixture = holding("cache_aware", with_usage(1.0, 1.0));
    report(&fixture, 0, 1000, NOW);
    report(&fixture, 1, 0, NOW);
    CU_ASSERT_EQUAL(decide_now(&fixture).worker, 0);
    fixture_free(&fixture);
}

static void requests_from_outside_the_cluster_count_as_load(void)
{
    struct fixture fixture = fixture_with("least_load", 2, with_usage(1.0, 1.0));
    struct gv_load_report said = {.at_ms = NOW, .foreign = 3, .usage_permille = 0};
    gv_load_hear(fixture.load, 0, &said);
    struct gv_decision decision = decide_now(&fixture);
    CU_ASSERT_EQUAL(decision.worker, 1);
    gv_load_set_remote(fixture.load, 1, 4, 0);
    decision = decide_now(&fixture);
    CU_ASSERT_EQUAL(decision.worker, 0);
    CU_ASSERT_EQUAL(decision.load, 3);
    fixture_free(&fixture);
}

/* A long prompt is queued at the first worker, and three short ones run at the second. */
static void least_load_weighs_queued_bytes_speed_and_kv_cache_usage(void)
{
    struct fixture fixture = fixture_with("least_load", 2, with_usage(1.0, 1.0));
    gv_load_take(fixture.load, 0, 400000);
    take(&fixture, 1, 3);
    CU_ASSERT_EQUAL(decide_now(&fixture).worker, 1);
    gv_load_believe(fixture.load, 0, (struct gv_load_belief){.service = {4000, 20, 1, 256}});
    CU_ASSERT_EQUAL(decide_now(&fixture).worker, 0);
    report(&fixture, 0, 900, NOW); /* 100 ms of queue and a penalty of 1,350 ms */
    CU_ASSERT_EQUAL(decide_now(&fixture).worker, 1);
    report(&fixture, 1, 950, NOW);
    CU_ASSERT_EQUAL(decide_now(&fixture).worker, 0);
    report(&fixture, 1, 900, NOW + 1);
    CU_ASSERT_EQUAL(decide_now(&fixture).worker, 1);
    fixture_free(&fixture);
}

/* A completely full KV cache has a finite score. */
static void least_load_compares_completely_full_kv_caches(void)
{
    struct fixture fixture = fixture_with("least_load", 2, with_usage(1.0, 1.0));
    report(&fixture, 0, 1000, NOW);
    report(&fixture, 1, 998, NOW);
    CU_ASSERT_EQUAL(decide_now(&fixture).worker, 1);
    fixture_free(&fixture);
}

GV_SUITE("routing/policy usage", GV_CASE(a_full_kv_cache_is_avoided_while_another_has_room),
         GV_CASE(every_policy_except_passthrough_avoids_a_full_kv_cache),
         GV_CASE(a_spread_of_kv_cache_usage_counts_as_imbalance),
         GV_CASE(an_engine_with_a_long_queue_is_avoided_while_another_has_a_short_one),
         GV_CASE(stale_reports_and_disabled_limits_have_no_effect),
         GV_CASE(requests_from_outside_the_cluster_count_as_load),
         GV_CASE(least_load_weighs_queued_bytes_speed_and_kv_cache_usage),
         GV_CASE(least_load_compares_completely_full_kv_caches))
