/*
 * test_rate_limit.c - rate limits of tenants: exact at a single node, and kept approximately by
 * several nodes.
 */
#include "grapevine/base/mem.h"
#include "grapevine/base/prng.h"
#include "grapevine/routing/tenants/rate_limit.h"
#include "support/suite.h"
#include <math.h>
#include <string.h>

#define SECOND UINT64_C(1000000)
#define STEP   UINT64_C(1000) /* time step of the simulated clusters below */

static struct gv_rate_limiter *open_with(double per_second)
{
    struct gv_rate_limiter *limiter = NULL;
    struct gv_rate_limit limit = {"acme", per_second};
    CU_ASSERT_EQUAL_FATAL(gv_rate_limiter_new(&limit, 1, 0, &limiter), GV_OK);
    return limiter;
}

/* Send a request and ignore the result. */
static void ask(struct gv_rate_limiter *limiter, uint32_t tenant, uint64_t now_us)
{
    uint32_t wait_s;
    bool is_admitted = gv_rate_limiter_ask(limiter, tenant, now_us, &wait_s);
    (void)is_admitted;
}

static void a_single_node_admits_the_limit_with_a_burst_of_one_second(void)
{
    struct gv_rate_limiter *limiter = open_with(10);
    uint32_t wait_s = 0;
    for (int i = 0; i < 10; i++) {
        CU_ASSERT_TRUE(gv_rate_limiter_ask(limiter, 0, 0, &wait_s));
    }
    CU_ASSERT_EQUAL(wait_s, 0);
    CU_ASSERT_FALSE(gv_rate_limiter_ask(limiter, 0, 0, &wait_s));
    CU_ASSERT_EQUAL(wait_s, 1);
    CU_ASSERT_FALSE(gv_rate_limiter_ask(limiter, 0, 99 * SECOND / 1000, &wait_s));
    CU_ASSERT_TRUE(gv_rate_limiter_ask(limiter, 0, 101 * SECOND / 1000, &wait_s));
    gv_rate_limiter_free(limiter);
}

static void a_limit_below_one_per_second_sets_a_longer_retry_after(void)
{
    struct gv_rate_limiter *limiter = open_with(0.25);
    uint32_t wait_s = 0;
    CU_ASSERT_TRUE(gv_rate_limiter_ask(limiter, 0, 0, &wait_s));
    CU_ASSERT_FALSE(gv_rate_limiter_ask(limiter, 0, 0, &wait_s));
    CU_ASSERT_EQUAL(wait_s, 4);
    CU_ASSERT_FALSE(gv_rate_limiter_ask(limiter, 0, 3 * SECOND, &wait_s));
    CU_ASSERT_EQUAL(wait_s, 1);
    CU_ASSERT_TRUE(gv_rate_limiter_ask(limiter, 0, 4 * SECOND + 1, &wait_s));
    gv_rate_limiter_free(limiter);
}

static void tenants_are_independent_and_unknown_ones_have_no_limit(void)
{
    struct gv_rate_limiter *limiter = NULL;
    struct gv_rate_limit limits[] = {{"acme", 1}, {"umbrella", 1}};
    uint32_t wait_s = 0;
    CU_ASSERT_EQUAL_FATAL(gv_rate_limiter_new(limits, 2, 0, &limiter), GV_OK);
    CU_ASSERT_EQUAL(gv_rate_limiter_find(limiter, "umbrella"), 1);
    CU_ASSERT_EQUAL(gv_rate_limiter_find(limiter, "initech"), GV_RATE_LIMITER_NONE);
    CU_ASSERT_TRUE(gv_rate_limiter_ask(limiter, 0, 0, &wait_s));
    CU_ASSERT_FALSE(gv_rate_limiter_ask(limiter, 0, 0, &wait_s));
    CU_ASSERT_TRUE(gv_rate_limiter_ask(limiter, 1, 0, &wait_s));
    gv_rate_limiter_free(limiter);
}

static void invalid_names_and_limits_are_refused(void)
{
    struct gv_rate_limiter *limiter = NULL;
    char long_name[GV_TENANT_NAME_MAX + 1];
    memset(long_name, 'x', GV_TENANT_NAME_MAX);
    long_name[GV_TENANT_NAME_MAX] = '\0';
    struct gv_rate_limit bad[] = {{"", 1}, {long_name, 1}, {"acme", 0}, {"acme", (double)NAN}};
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        CU_ASSERT_EQUAL(gv_rate_limiter_new(&bad[i], 1, 0, &limiter), GV_EINVAL);
    }
    struct gv_rate_limit twice[] = {{"acme", 1}, {"acme", 2}};
    CU_ASSERT_EQUAL(gv_rate_limiter_new(twice, 2, 0, &limiter), GV_EINVAL);
    CU_ASSERT_EQUAL(gv_rate_limiter_new(twice, GV_TENANT_LIMITS_MAX + 1, 0, &limiter), GV_EFULL);
    long_name[GV_TENANT_NAME_MAX - 1] = '\0';
    CU_ASSERT_EQUAL(gv_rate_limiter_new(&bad[1], 1, 0, &limiter), GV_OK);
    gv_rate_limiter_free(limiter);
}

static void demand_is_the_request_rate_up_to_the_limit(void)
{
    struct gv_rate_limiter *limiter = open_with(100);
    uint64_t now_us = 0;
    for (; now_us < 20 * SECOND; now_us += SECOND / 40) {
        ask(limiter, 0, now_us);
    }
    CU_ASSERT_DOUBLE_EQUAL((double)gv_rate_limiter_demand(limiter, 0, now_us), 40000, 1500);
    for (uint64_t end = now_us + 20 * SECOND; now_us < end; now_us += SECOND / 400) {
        ask(limiter, 0, now_us);
    }
    CU_ASSERT_EQUAL(gv_rate_limiter_demand(limiter, 0, now_us), 100000);
    CU_ASSERT_EQUAL(gv_rate_limiter_demand(limiter, 0, now_us + 30 * SECOND), 0);
    gv_rate_limiter_free(limiter);
}

static void a_share_falls_at_once_and_rises_with_a_delay(void)
{
    struct gv_rate_limiter *limiter = open_with(100);
    CU_ASSERT_DOUBLE_EQUAL(gv_rate_limiter_share(limiter, 0, SECOND), 100, 0.01);
    gv_rate_limiter_set_others(limiter, 0, 100000, 2, SECOND);
    CU_ASSERT_DOUBLE_EQUAL(gv_rate_limiter_share(limiter, 0, SECOND), 100 * 1.0 / 102, 0.01);
    gv_rate_limiter_set_others(limiter, 0, 0, 2, SECOND);
    uint64_t patience_us = GV_RATE_LIMITER_PATIENCE_MS * UINT64_C(1000);
    CU_ASSERT_DOUBLE_EQUAL(gv_rate_limiter_share(limiter, 0, SECOND + patience_us - 1),
                           100 * 1.0 / 102, 0.01);
    CU_ASSERT_DOUBLE_EQUAL(gv_rate_limiter_share(limiter, 0, SECOND + patience_us), 100 * 1.0 / 102,
                           0.01);
    CU_ASSERT_DOUBLE_EQUAL(gv_rate_limiter_share(limiter, 0, SECOND + 2 * patience_us), 50, 0.01);
    gv_rate_limiter_free(limiter);
}

/* ---- nodes that exchange_demands of each other late ---- */

#define NODES       5
#define DELAY_US    UINT64_C(80000)
#define EXCHANGE_US UINT64_C(50000)
#define HISTORY     8

struct cluster {
    struct gv_rate_limiter *quotas[NODES];
    double rates[NODES];              /* requests per second that arrive at each node */
    uint64_t demands[HISTORY][NODES]; /* demands by exchange and node; a ring buffer */
    uint64_t exchange;
    uint64_t admitted;
    struct gv_prng prng;
};

static void cluster_init(struct cluster *cluster, double limit)
{
    memset(cluster, 0, sizeof *cluster);
    gv_prng_init(&cluster->prng, 7);
    for (int i = 0; i < NODES; i++) {
        cluster->quotas[i] = open_with(limit);
        gv_rate_limiter_set_others(cluster->quotas[i], 0, 0, NODES, 0);
    }
}

static void cluster_deinit(struct cluster *cluster)
{
    for (int i = 0; i < NODES; i++) {
        gv_rate_limiter_free(cluster->quotas[i]);
    }
}

/* Exchange demands: they arrive with a delay of DELAY_US. */
static void exchange_demands(struct cluster *cluster, uint64_t now_us)
{
    cluster->exchange += 1;
    uint64_t late = DELAY_US / EXCHANGE_US + 1;
    for (int i = 0; i < NODES; i++) {
        cluster->demands[cluster->exchange % HISTORY][i] =
            gv_rate_limiter_demand(cluster->quotas[i], 0, now_us);
    }
    if (cluster->exchange < late) {
        return;
    }
    const uint64_t *received = cluster->demands[(cluster->exchange - late) % HISTORY];
    for (int i = 0; i < NODES; i++) {
        uint64_t others = 0;
        for (int j = 0; j < NODES; j++) {
            others += j == i ? 0 : received[j];
        }
        gv_rate_limiter_set_others(cluster->quotas[i], 0, others, NODES, now_us);
    }
}

/* Simulate random requests at each node's rate. Returns how many were admitted. */
static uint64_t simulate(struct cluster *cluster, uint64_t from_us, uint64_t until_us)
{
    uint64_t before = cluster->admitted;
    for (uint64_t now_us = from_us; now_us < until_us; now_us += STEP) {
        if (now_us % EXCHANGE_US == 0) {
            exchange_demands(cluster, now_us);
        }
        for (int i = 0; i < NODES; i++) {
            uint32_t wait_s;
            double chance = cluster->rates[i] * (double)STEP / 1e6;
            bool comes = (double)gv_prng_below(&cluster->prng, 1000000) < chance * 1e6;
            if (comes && gv_rate_limiter_ask(cluster->quotas[i], 0, now_us, &wait_s)) {
                cluster->admitted += 1;
            }
        }
    }
    return cluster->admitted - before;
}

static void several_nodes_together_admit_the_limit(void)
{
    static const double loads[][NODES] = {
        {400, 0, 0, 0, 0}, {100, 100, 100, 100, 100}, {300, 5, 5, 0, 90}, {60, 10, 10, 20, 0.5}};
    for (size_t i = 0; i < sizeof loads / sizeof loads[0]; i++) {
        struct cluster cluster;
        cluster_init(&cluster, 100);
        memcpy(cluster.rates, loads[i], sizeof cluster.rates);
        (void)simulate(&cluster, 0, 10 * SECOND);
        uint64_t admitted = simulate(&cluster, 10 * SECOND, 40 * SECOND);
        double wanted = loads[i][0] + loads[i][1] + loads[i][2] + loads[i][3] + loads[i][4];
        wanted = wanted < 100 ? wanted : 100;
        GV_ASSERT_THAT((double)admitted, <=, 1.05 * 30 * 100);
        GV_ASSERT_THAT((double)admitted, >=, 0.90 * 30 * wanted);
        cluster_deinit(&cluster);
    }
}

static void moving_demand_exceeds_the_limit_by_at_most_five_percent(void)
{
    struct cluster cluster;
    cluster_init(&cluster, 100);
    uint64_t admitted = 0;
    for (uint64_t second = 0; second < 120; second++) {
        if (second % 3 == 0) {
            for (int i = 0; i < NODES; i++) {
                cluster.rates[i] = gv_prng_below(&cluster.prng, 3) == 0 ? 400 : 0;
            }
        }
        admitted += simulate(&cluster, second * SECOND, (second + 1) * SECOND);
    }
    GV_ASSERT_THAT((double)admitted, <=, 1.05 * 120 * 100);
    GV_ASSERT_THAT((double)admitted, >=, 0.5 * 120 * 100);
    cluster_deinit(&cluster);
}

static void the_share_of_a_lost_node_goes_to_the_others(void)
{
    struct gv_rate_limiter *limiter = open_with(100);
    for (uint64_t now_us = 0; now_us < 10 * SECOND; now_us += SECOND / 200) {
        gv_rate_limiter_set_others(limiter, 0, 100000, 2, now_us);
        ask(limiter, 0, now_us);
    }
    CU_ASSERT_DOUBLE_EQUAL(gv_rate_limiter_share(limiter, 0, 10 * SECOND), 50, 2);
    gv_rate_limiter_set_others(limiter, 0, 0, 1, 10 * SECOND);
    CU_ASSERT_DOUBLE_EQUAL(gv_rate_limiter_share(limiter, 0, 10 * SECOND + SECOND / 2), 100, 0.01);
    gv_rate_limiter_free(limiter);
}

/* Whatever one node reports, another node with demand keeps half of the limit. */
static void the_reported_demand_of_a_node_is_capped_at_the_limit(void)
{
    struct gv_rate_limiter *limiter = open_with(10);
    CU_ASSERT_EQUAL(gv_rate_limiter_clamp_demand(limiter, 0, 10000), 10000);
    CU_ASSERT_EQUAL(gv_rate_limiter_clamp_demand(limiter, 0, 10001), 10000);
    CU_ASSERT_EQUAL(gv_rate_limiter_clamp_demand(limiter, 0, UINT64_MAX), 10000);
    uint64_t now_us = 0;
    for (; now_us < 20 * SECOND; now_us += SECOND / 20) {
        ask(limiter, 0, now_us);
        gv_rate_limiter_set_others(limiter, 0, gv_rate_limiter_clamp_demand(limiter, 0, UINT64_MAX),
                                   2, now_us);
    }
    GV_ASSERT_THAT(gv_rate_limiter_share(limiter, 0, now_us), >, 4.9);
    gv_rate_limiter_free(limiter);
}

static void a_reload_refills_only_a_limit_that_has_changed(void)
{
    struct gv_rate_limiter *old = open_with(1);
    uint32_t after_s;
    CU_ASSERT(gv_rate_limiter_ask(old, 0, 0, &after_s));
    for (int limit = 1; limit <= 2; limit++) {
        struct gv_rate_limiter *limiter = open_with(limit);
        gv_rate_limiter_inherit(limiter, old);
        CU_ASSERT_EQUAL(gv_rate_limiter_ask(limiter, 0, 0, &after_s), limit == 2);
        gv_rate_limiter_free(limiter);
    }
    gv_rate_limiter_free(old);
}

static int count_admitted(struct gv_rate_limiter *limiter, uint64_t now_us)
{
    uint32_t wait_s;
    int count = 0;
    while (count < 1000 && gv_rate_limiter_ask(limiter, 0, now_us, &wait_s)) {
        count += 1;
    }
    return count;
}

static void a_bucket_holds_one_second_and_an_earlier_time_adds_nothing(void)
{
    const struct gv_rate_limit limit = {"acme", 8};
    struct gv_rate_limiter *limiter = NULL;
    CU_ASSERT_EQUAL_FATAL(gv_rate_limiter_new(&limit, 1, 10 * SECOND, &limiter), GV_OK);
    CU_ASSERT_EQUAL(gv_rate_limiter_count(limiter), 1);
    CU_ASSERT_STRING_EQUAL(gv_rate_limiter_name(limiter, 0), "acme");
    CU_ASSERT_EQUAL(count_admitted(limiter, 9 * SECOND), 8);
    CU_ASSERT_EQUAL(count_admitted(limiter, 10 * SECOND), 0);
    CU_ASSERT_EQUAL(gv_rate_limiter_demand(limiter, 0, 10 * SECOND),
                    5000); /* It was asked 10 times. */
    CU_ASSERT_EQUAL(count_admitted(limiter, 100 * SECOND), 8);
    CU_ASSERT_EQUAL(count_admitted(limiter, 99 * SECOND), 0);
    CU_ASSERT_EQUAL(count_admitted(limiter, 100 * SECOND + 3 * SECOND / 10), 2);
    gv_rate_limiter_free(limiter);
}

static void retry_after_stays_below_a_minute_and_a_small_demand_is_still_told(void)
{
    struct gv_rate_limiter *limiter = open_with(0.01);
    uint32_t wait_s = 0;
    CU_ASSERT_EQUAL(count_admitted(limiter, 0), 1);
    CU_ASSERT_FALSE(gv_rate_limiter_ask(limiter, 0, 40 * SECOND + SECOND / 2, &wait_s));
    CU_ASSERT_EQUAL(wait_s, 59);
    CU_ASSERT_FALSE(gv_rate_limiter_ask(limiter, 0, 42 * SECOND + SECOND / 2, &wait_s));
    CU_ASSERT_EQUAL(wait_s, 58);
    CU_ASSERT_EQUAL(gv_rate_limiter_demand(limiter, 0, 43 * SECOND), 10);
    gv_rate_limiter_free(limiter);
}

static void when_memory_runs_out_no_limiter_is_made(void)
{
    struct gv_rate_limiter *limiter = NULL;
    gv_mem_fail_nth(1);
    CU_ASSERT_EQUAL(gv_rate_limiter_new(NULL, 0, 0, &limiter), GV_ENOMEM);
    gv_rate_limiter_free(limiter);
}

GV_SUITE("routing/quota", GV_CASE(a_single_node_admits_the_limit_with_a_burst_of_one_second),
         GV_CASE(a_limit_below_one_per_second_sets_a_longer_retry_after),
         GV_CASE(tenants_are_independent_and_unknown_ones_have_no_limit),
         GV_CASE(invalid_names_and_limits_are_refused),
         GV_CASE(demand_is_the_request_rate_up_to_the_limit),
         GV_CASE(a_share_falls_at_once_and_rises_with_a_delay),
         GV_CASE(several_nodes_together_admit_the_limit),
         GV_CASE(moving_demand_exceeds_the_limit_by_at_most_five_percent),
         GV_CASE(the_share_of_a_lost_node_goes_to_the_others),
         GV_CASE(the_reported_demand_of_a_node_is_capped_at_the_limit),
         GV_CASE(a_reload_refills_only_a_limit_that_has_changed),
         GV_CASE(a_bucket_holds_one_second_and_an_earlier_time_adds_nothing),
         GV_CASE(retry_after_stays_below_a_minute_and_a_small_demand_is_still_told),
         GV_CASE(when_memory_runs_out_no_limiter_is_made))
