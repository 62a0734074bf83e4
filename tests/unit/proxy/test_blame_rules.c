/* test_blame_rules.c - which worker of a pair is the cause of a failed handover. */
#include "grapevine/base/prng.h"
#include "proxy/pd/blame_rules.h"
#include "support/suite.h"

#define POOL_MAX     8
#define ATTEMPTS     5
#define ROUND_ROBIN  0
#define SAME_ORDER   1 /* as with one popular prompt */
#define POLICY_COUNT 3 /* the third one draws */

/* Two pools, in which the index of a worker is its place, and what a node knows of them. */
struct pools {
    uint32_t counts[2];
    bool is_broken[2][POOL_MAX];
    struct gv_handovers handovers[2][POOL_MAX];
    uint32_t blamed[2][POOL_MAX];
    uint32_t policy;
    uint32_t turns[2];
    struct gv_prng prng;
};

static uint32_t draw(struct pools *pools, uint32_t below)
{
    return (uint32_t)(gv_prng_next(&pools->prng) % below);
}

static uint32_t pick(struct pools *pools, const struct gv_blame_history *history, uint32_t leg)
{
    uint32_t count = pools->counts[leg];
    uint32_t first = pools->policy == ROUND_ROBIN  ? pools->turns[leg]++
                     : pools->policy == SAME_ORDER ? 0
                                                   : draw(pools, count);
    uint32_t best = first % count;
    for (uint32_t i = 1; i < count && history->count > 0; i++) {
        uint32_t other = (first + i) % count;
        if (gv_blame_rank(history, leg, other, other) < gv_blame_rank(history, leg, best, best)) {
            best = other;
        }
    }
    return best;
}

static bool has_new(const struct pools *pools, const struct gv_blame_history *history, uint32_t leg)
{
    uint32_t had = 0;
    for (uint32_t i = 0; i < history->count; i++) {
        had |= 1u << history->failures[i].workers[leg].index;
    }
    return had != (1u << pools->counts[leg]) - 1;
}

static void succeed(struct pools *pools, const struct gv_blame_history *history,
                    const uint32_t pair[2])
{
    for (uint32_t leg = 0; leg < 2; leg++) {
        struct gv_handovers *record = &pools->handovers[leg][pair[leg]];
        *record = (struct gv_handovers){0, record->epoch + (record->failure_count > 0)};
    }
    for (uint32_t i = 0; i < history->count; i++) {
        const struct gv_blame_worker *workers = history->failures[i].workers;
        const struct gv_handovers now[2] = {pools->handovers[0][workers[0].index],
                                            pools->handovers[1][workers[1].index]};
        uint32_t leg = gv_blame_after_success(&history->failures[i], now);
        if (leg != GV_BLAME_NEITHER) {
            pools->blamed[leg][workers[leg].index] += 1;
        }
    }
}

/* Returns the attempts that a request needs; 0: it is lost. Decode reports every failure. */
static uint32_t request(struct pools *pools, uint32_t attempts)
{
    struct gv_blame_history history = {.count = 0};
    for (uint32_t attempt = 1; attempt <= attempts; attempt++) {
        const uint32_t pair[2] = {pick(pools, &history, 0), pick(pools, &history, 1)};
        if (!pools->is_broken[0][pair[0]] && !pools->is_broken[1][pair[1]]) {
            succeed(pools, &history, pair);
            return attempt;
        }
        struct gv_blame_failure *failure = &history.failures[history.count++];
        failure->reporter = GV_LEG_DECODE;
        for (uint32_t leg = 0; leg < 2; leg++) {
            struct gv_handovers *record = &pools->handovers[leg][pair[leg]];
            record->failure_count += 1;
            failure->workers[leg] = (struct gv_blame_worker){pair[leg], pair[leg], *record};
        }
        const bool is_new[2] = {has_new(pools, &history, 0), has_new(pools, &history, 1)};
        if (!gv_blame_choose_next(&history, is_new, attempt + 1 == attempts)) {
            break;
        }
    }
    return 0;
}

static struct pools pools_of(uint64_t seed)
{
    struct pools pools = {.policy = (uint32_t)(seed % POLICY_COUNT)};
    gv_prng_init(&pools.prng, seed);
    for (uint32_t leg = 0; leg < 2; leg++) {
        pools.counts[leg] = 1 + draw(&pools, POOL_MAX);
    }
    return pools;
}

/* Break a worker that the policy uses, in a pool that has another. */
static uint32_t break_one(struct pools *pools, uint32_t leg)
{
    pools->counts[leg] += pools->counts[leg] == 1;
    uint32_t index = pools->policy == SAME_ORDER ? 0 : draw(pools, pools->counts[leg]);
    pools->is_broken[leg][index] = true;
    return index;
}

static void one_broken_worker_is_found_and_no_other_is_blamed(void)
{
    for (uint64_t seed = 0; seed < 3000; seed++) {
        struct pools pools = pools_of(seed);
        uint32_t leg = draw(&pools, 2);
        uint32_t broken = break_one(&pools, leg);
        uint32_t failed_count = 0;
        for (int i = 0; i < 200; i++) {
            uint32_t attempts = request(&pools, ATTEMPTS);
            GV_ASSERT_THAT_FATAL(attempts, >=, 1);
            GV_ASSERT_THAT_FATAL(attempts, <=, 3);
            /* From its third failure on, the first retry avoids it. */
            failed_count += attempts > 1;
            if (attempts > 2) {
                GV_ASSERT_THAT_FATAL(failed_count, <=, 2);
            }
        }
        GV_ASSERT_THAT_FATAL(failed_count, >=, 2);
        GV_ASSERT_THAT_FATAL(pools.blamed[leg][broken] + 1, >=, failed_count);
        pools.blamed[leg][broken] = 0;
        for (uint32_t i = 0; i < 2 * POOL_MAX; i++) {
            CU_ASSERT_EQUAL_FATAL(pools.blamed[i / POOL_MAX][i % POOL_MAX], 0);
        }
    }
}

static void with_two_attempts_one_broken_worker_costs_no_request(void)
{
    for (uint64_t seed = 0; seed < 1000; seed++) {
        struct pools pools = pools_of(seed);
        (void)break_one(&pools, draw(&pools, 2));
        for (int i = 0; i < 50; i++) {
            GV_ASSERT_THAT_FATAL(request(&pools, 2), >, 0);
        }
    }
}

static void a_broken_worker_in_each_pool_costs_no_request(void)
{
    for (uint64_t seed = 0; seed < 3000; seed++) {
        struct pools pools = pools_of(seed);
        (void)break_one(&pools, GV_LEG_PREFILL);
        (void)break_one(&pools, GV_LEG_DECODE);
        for (int i = 0; i < 50; i++) {
            GV_ASSERT_THAT_FATAL(request(&pools, ATTEMPTS), >, 0);
        }
    }
}

static struct gv_blame_failure failure_of(uint32_t prefill, uint32_t prefill_failures,
                                          uint32_t decode, uint32_t decode_failures)
{
    return (struct gv_blame_failure){.workers = {{prefill, prefill / 10, {prefill_failures, 0}},
                                                 {decode, decode / 10, {decode_failures, 0}}},
                                     .reporter = GV_LEG_DECODE};
}

static void another_engine_is_preferred_to_another_rank(void)
{
    struct gv_blame_history history = {.failures = {failure_of(10, 2, 50, 1)}, .count = 1};
    CU_ASSERT(gv_blame_choose_next(&history, (const bool[]){true, true}, false));
    GV_ASSERT_THAT(gv_blame_rank(&history, 0, 20, 2), <, gv_blame_rank(&history, 0, 11, 1));
    GV_ASSERT_THAT(gv_blame_rank(&history, 0, 11, 1), <, gv_blame_rank(&history, 0, 10, 1));
    GV_ASSERT_THAT(gv_blame_rank(&history, 1, 50, 5), <, gv_blame_rank(&history, 1, 60, 6));
}

static void without_a_retry_the_suspect_is_blamed_unless_the_request_may_be_the_cause(void)
{
    static const bool both[] = {true, true};
    static const bool prefill_only[] = {true, false};
    static const bool none[] = {false, false};
    struct gv_blame_history history = {.failures = {failure_of(1, 3, 5, 1)}, .count = 1};
    CU_ASSERT_EQUAL(gv_blame_without_retry(&history, both), GV_LEG_PREFILL);
    history.failures[0] = failure_of(1, 1, 5, 3);
    CU_ASSERT_EQUAL(gv_blame_without_retry(&history, prefill_only), GV_LEG_DECODE);
    history.failures[0] = failure_of(1, 1, 5, 1);
    CU_ASSERT_EQUAL(gv_blame_without_retry(&history, both), GV_LEG_DECODE);
    CU_ASSERT_EQUAL(gv_blame_without_retry(&history, none), GV_LEG_DECODE);
    CU_ASSERT_EQUAL(gv_blame_without_retry(&history, prefill_only), GV_LEG_PREFILL);
    CU_ASSERT_FALSE(gv_blame_choose_next(&history, none, false));
    history.count = 2;
    history.failures[1] = failure_of(2, 1, 5, 2);
    CU_ASSERT_EQUAL(gv_blame_without_retry(&history, none), GV_LEG_DECODE);
    history.failures[1] = failure_of(1, 2, 6, 1);
    CU_ASSERT_EQUAL(gv_blame_without_retry(&history, none), GV_BLAME_NEITHER);
}

/* Half of each pool has the new version. Other requests set the counts of failures at random. */
static void two_versions_in_pools_of_four_cost_no_request(void)
{
    for (uint64_t seed = 0; seed < 20000; seed++) {
        struct pools pools = {.counts = {4, 4}, .policy = POLICY_COUNT - 1};
        struct gv_blame_history history = {.count = 0};
        gv_prng_init(&pools.prng, seed);
        while (history.count < ATTEMPTS) {
            const uint32_t pair[2] = {pick(&pools, &history, 0), pick(&pools, &history, 1)};
            if (pair[0] % 2 == pair[1] % 2) {
                break;
            }
            struct gv_blame_failure *failure = &history.failures[history.count++];
            for (uint32_t leg = 0; leg < 2; leg++) {
                failure->workers[leg] =
                    (struct gv_blame_worker){pair[leg], pair[leg], {1 + draw(&pools, 3), 0}};
            }
            const bool news[2] = {has_new(&pools, &history, 0), has_new(&pools, &history, 1)};
            (void)gv_blame_choose_next(&history, news, history.count == ATTEMPTS - 1);
        }
        GV_ASSERT_THAT_FATAL(history.count, <, ATTEMPTS);
    }
}

static void a_slow_failure_counts_several_times(void)
{
    CU_ASSERT_EQUAL(gv_blame_weight(GV_BLAME_WEIGHT_MS - 1), 1);
    CU_ASSERT_EQUAL(gv_blame_weight(GV_BLAME_WEIGHT_MS), 2);
    CU_ASSERT_EQUAL(gv_blame_weight(26999), GV_BLAME_WEIGHT_MAX - 1);
    CU_ASSERT_EQUAL(gv_blame_weight(27000), GV_BLAME_WEIGHT_MAX);
    CU_ASSERT_EQUAL(gv_blame_weight(UINT64_MAX), GV_BLAME_WEIGHT_MAX);
}

GV_SUITE("proxy/blame_rules", GV_CASE(one_broken_worker_is_found_and_no_other_is_blamed),
         GV_CASE(with_two_attempts_one_broken_worker_costs_no_request),
         GV_CASE(a_broken_worker_in_each_pool_costs_no_request),
         GV_CASE(two_versions_in_pools_of_four_cost_no_request),
         GV_CASE(another_engine_is_preferred_to_another_rank),
         GV_CASE(without_a_retry_the_suspect_is_blamed_unless_the_request_may_be_the_cause),
         GV_CASE(a_slow_failure_counts_several_times))
