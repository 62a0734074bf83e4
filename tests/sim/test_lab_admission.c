/*
 * test_lab_admission.c - agents whose sessions outgrow the KV memory, at the product's routers in
 * virtual time: the cluster keeps its throughput, nobody starves, and faults release requests. The
 * last case judges the default on a sample of drawn loads.
 *
 * The load is `replay lab --agents coding`, of which about 30 users fit, for a shorter time and at
 * two routers.
 */
#include "sim/lab_fixture.h"
#include <math.h>

#define FITTING     20
#define TWICE       60
#define WAIT_MAX_S  90
#define SAMPLE_HALF 4

static void use_coding(uint32_t users)
{
    init_coding(users, 20, 50, 150);
    options.routers = 2;
    options.sweep_ms = LAB_SWEEP_QUICK_MS;
}

static double median_s(const struct gv_hist *us)
{
    return (double)gv_hist_quantile(us, 0.5) / 1e6;
}

/* Overload delays starts, so they may wait twice as long as the turns of a begun session. */
static void expect_bounded_waits(const struct lab_result *result)
{
    GV_ASSERT_THAT((double)result->turns.longest_stall_us / 1e6, <=, WAIT_MAX_S);
    GV_ASSERT_THAT(longest_s(result), <=, 2 * WAIT_MAX_S);
}

static struct lab_result run(const char *name)
{
    struct lab_result result = run_contender(name);
    printf(
        "\n    %s, seed %llu, %u users, %s: %.0f turns a minute of %.2f s, cached %.2f, held %.3f, "
        "longest wait %.1f s ",
        name, (unsigned long long)options.trace.seed, options.agents.users,
        lab_situation_name(options.situation), lab_turns_per_minute(&result), lab_turn_s(&result),
        lab_hit_rate(&result), lab_held_share(&result), longest_s(&result));
    return result;
}

static double rate_of(const char *name)
{
    struct lab_result result = run(name);
    expect_bounded_waits(&result);
    return lab_turns_per_minute(&result);
}

/* The rates at twice what fits in a calm cluster, which many cases compare with. */
static double calm_rate(bool has_admission)
{
    static double rates[2];
    if (rates[has_admission] <= 0) {
        use_coding(TWICE);
        rates[has_admission] = rate_of(has_admission ? "prefix_cost" : "prefix_cost/off");
    }
    return rates[has_admission];
}

static void admission_triples_the_turns_at_twice_what_fits(void)
{
    GV_ASSERT_THAT(calm_rate(true), >=, 3 * calm_rate(false));
}

/* Single runs scatter by 3 % and more, so each size has the sum of several. */
static void the_rate_stays_near_its_best_from_24_to_60_users(void)
{
    double best = 0;
    double worst = INFINITY;
    for (uint32_t users = 24; users <= TWICE; users += 12) {
        double rate = 0;
        for (uint64_t seed = 1; seed <= 3; seed++) {
            use_coding(users);
            options.trace.seed = seed;
            rate += rate_of("prefix_cost");
        }
        best = fmax(best, rate);
        worst = fmin(worst, rate);
    }
    GV_ASSERT_THAT(worst, >=, 0.9 * best);
}

static void warm_turns_and_chats_do_not_wait_behind_cold_turns(void)
{
    use_coding(TWICE);
    options.agents.chats_per_s = 1;
    struct lab_result result = run("prefix_cost");
    GV_ASSERT_THAT(median_s(&result.first_us), <, 0.5);
    GV_ASSERT_THAT(median_s(&result.turns.chat_first_us), <, 0.5);
    GV_ASSERT_THAT(lab_held_share(&result), >, 0);
    CU_ASSERT_EQUAL(result.failed, 0);
}

/* The rates of such runs differ by several per cent with the seed alone, and their cached shares
 * much less. So the narrow bound is on the latter. */
static void eight_routers_finish_as_many_turns_as_one(void)
{
    double rates[2] = {0, 0};
    double hit_rates[2] = {0, 0};
    use_coding(TWICE);
    for (options.trace.seed = 1; options.trace.seed <= 2; options.trace.seed++) {
        for (size_t i = 0; i < 2; i++) {
            struct lab_result result = run(i == 0 ? "prefix_cost@1" : "prefix_cost@8");
            expect_bounded_waits(&result);
            rates[i] += lab_turns_per_minute(&result);
            hit_rates[i] += lab_hit_rate(&result);
        }
    }
    GV_ASSERT_THAT(rates[1], >=, 0.9 * rates[0]);
    GV_ASSERT_THAT(hit_rates[1], >=, 0.98 * hit_rates[0]);
}

static void nothing_is_held_where_engines_have_room(void)
{
    for (uint32_t large = 0; large < 2; large++) {
        use_coding(large ? FITTING : FITTING / 2);
        options.engine.memory_tokens *= large ? 10 : 1;
        options.engine.cache_tokens = options.engine.memory_tokens;
        options.agents.chats_per_s = 1;
        struct lab_result result = run("prefix_cost");
        CU_ASSERT_EQUAL(lab_held_share(&result), 0);
    }
}

/* The admitted sessions never end here, so room is never freed for the others. */
static void nobody_starves_beside_endless_sessions(void)
{
    use_coding(TWICE);
    options.agents.source.shape.turns = (struct spread){2000, 2000, 0};
    options.agents.source.shape.growth_tokens = (struct spread){1, 1, 0};
    options.agents.source.shape.answer_tokens = (struct spread){10, 10, 0};
    options.end_s = 300;
    struct lab_result result = run("prefix_cost@1");
    GV_ASSERT_THAT(lab_held_share(&result), >, 0);
    GV_ASSERT_THAT(longest_s(&result), <=, 2 * WAIT_MAX_S);
}

static void tenants_at_different_routers_get_tokens_by_their_weights(void)
{
    static const struct lab_tenant pairs[][2] = {{{1, 1, 0, 1, 0, 0}, {3, 1, 1, 1, 0, 0}},
                                                 {{1, 3, 0, 1, 0, 0}, {1, 1, 1, 1, 0, 0}}};
    for (size_t i = 0; i < sizeof pairs / sizeof pairs[0]; i++) {
        use_coding(2 * TWICE);
        memcpy(options.agents.tenants, pairs[i], sizeof pairs[i]);
        options.agents.tenant_count = 2;
        /* The sessions that began before there was a queue keep their pace until they end. */
        options.agents.warm_up_s = 120;
        options.end_s = 300;
        struct lab_result result = run("prefix_cost");
        double due = (double)pairs[i][0].weight / (pairs[i][0].weight + pairs[i][1].weight);
        printf("share %.3f of %.3f ", lab_tenant_share(&result, 0), due);
        CU_ASSERT_DOUBLE_EQUAL(lab_tenant_share(&result, 0), due, 0.1 * due);
    }
}

/* Their prompts are as long as those of the sessions that wait, and as cold. */
static void interactive_requests_overtake_those_that_wait(void)
{
    use_coding(TWICE);
    options.agents.chats_per_s = 0.1;
    options.agents.chat_tokens = 8000;
    struct lab_result plain = run("prefix_cost");
    options.agents.chats_are_interactive = true;
    struct lab_result urgent = run("prefix_cost");
    double prefill_s = options.engine.prefill_us_per_token / 1e6;
    double bound_s = (2 * 8000 + 13000) * prefill_s; /* twice an idle cluster's, and one prefill */
    printf("first token %.1f s, without the class %.1f s ", median_s(&urgent.turns.chat_first_us),
           median_s(&plain.turns.chat_first_us));
    GV_ASSERT_THAT(median_s(&urgent.turns.chat_first_us), <=, bound_s);
    GV_ASSERT_THAT(median_s(&plain.turns.chat_first_us), >, bound_s);
}

/* These prompts take too much of the cache to pass the queue, so they are swapped in. */
static void quick_interactive_requests_rarely_wait_for_a_long_prefill(void)
{
    for (uint32_t i = 0; i < 3; i++) {
        use_coding(TWICE + 18 * i);
        options.trace.seed = options.routers = i + 1;
        options.agents.chats_per_s = 0.5;
        options.agents.chat_tokens = 3000 - 500 * i;
        options.agents.chats_are_interactive = true;
        struct lab_result result = run("prefix_cost");
        double idle_us = (double)options.agents.chat_tokens * options.engine.prefill_us_per_token;
        double p90_us = (double)gv_hist_quantile(&result.turns.chat_first_us, 0.9);
        printf("TTFT p90 %.1f times an idle engine's ", p90_us / idle_us);
        GV_ASSERT_THAT(p90_us, <=, 2 * idle_us);
    }
}

/* Both halves of a partition fill the same engines, so it may cost all that admission gains while
 * it lasts, which is half of the measured time. The other faults cost little. */
static void faults_of_routers_and_engines_keep_nobody_waiting(void)
{
    static const enum lab_situation situations[] = {LAB_PARTITION, LAB_ROUTER_CHURN, LAB_RESTART,
                                                    LAB_WORKER_CHURN};
    double calm = calm_rate(true);
    for (size_t i = 0; i < sizeof situations / sizeof situations[0]; i++) {
        use_coding(TWICE);
        options.situation = situations[i];
        GV_ASSERT_THAT(rate_of("prefix_cost"), >=,
                       (situations[i] == LAB_PARTITION ? 0.5 : 0.8) * calm);
    }
}

/* A learnt size is off by up to a fifth, so the gain is less than with the true one. */
static void a_size_that_is_not_reported_or_is_wrong_is_learnt(void)
{
    static const double told[] = {0, 0.5, 2};
    double least = 2.5 * calm_rate(false);
    for (size_t i = 0; i < sizeof told / sizeof told[0]; i++) {
        use_coding(TWICE);
        options.told = told[i];
        options.agents.warm_up_s = 150;
        options.end_s = 250;
        GV_ASSERT_THAT(rate_of("prefix_cost"), >=, least);
    }
}

/* The turns a minute of the second and third minute, at slow engines that hold six sessions each.
 */
static double early_rate(uint32_t engines, uint32_t routers, double told)
{
    double sum = 0;
    for (uint64_t seed = 1; seed <= 8; seed++) {
        use_coding(12 * engines);
        struct session_shape *shape = &options.agents.source.shape;
        shape->first_tokens = (struct spread){3000, 5000, 0};
        shape->growth_tokens = (struct spread){200, 200, 0};
        shape->answer_tokens = (struct spread){8, 8, 0};
        options.engine.memory_tokens = options.engine.cache_tokens = 32768;
        options.engine.prefill_us_per_token = 600;
        options.engine.step_us = 80000;
        options.engines = engines;
        options.routers = routers;
        options.told = told;
        options.trace.seed = seed;
        options.agents.warm_up_s = 60;
        options.end_s = 180;
        struct lab_result result = run_contender("prefix_cost");
        sum += lab_turns_per_minute(&result);
    }
    return sum / 8;
}

/* Each node sees only a few responses of each engine in that time. */
static void a_size_that_is_too_large_is_noticed_within_about_a_minute(void)
{
    static const uint32_t fleets[][2] = {{4, 1}, {4, 3}, {8, 4}};
    for (size_t i = 0; i < sizeof fleets / sizeof fleets[0]; i++) {
        double honest = early_rate(fleets[i][0], fleets[i][1], 1);
        for (uint32_t told = 2; told <= 4; told += 2) {
            double share = early_rate(fleets[i][0], fleets[i][1], told) / honest;
            printf("\n    %u engines, %u routers, %u times the size: %.2f of the turns ",
                   fleets[i][0], fleets[i][1], told, share);
            GV_ASSERT_THAT(share, >=, 0.85);
        }
    }
}

/* The sessions fit, so a wait cannot prevent any of these misses. */
static void stray_misses_do_not_keep_the_limit_low(void)
{
    for (uint32_t routers = 1; routers <= 3; routers += 2) {
        double rates[2] = {0, 0};
        for (uint64_t seed = 1; seed <= 8; seed++) {
            use_coding(FITTING);
            options.routers = routers;
            options.trace.seed = seed;
            options.agents.stray_misses = 0.3;
            options.end_s = 300;
            for (size_t i = 0; i < 2; i++) {
                struct lab_result result =
                    run_contender(i == 0 ? "prefix_cost" : "prefix_cost/off");
                rates[i] += lab_turns_per_minute(&result);
            }
        }
        printf("\n    %u routers: %.2f of the turns without admission ", routers,
               rates[0] / rates[1]);
        GV_ASSERT_THAT(rates[0], >=, 0.9 * rates[1]);
    }
}

/* Within the reported size no answer could show the true one, and half of the users would wait.
 * The size that is learnt is up to a fifth too small, and a few still do. */
static void users_that_fit_are_not_kept_out_by_a_size_that_is_too_small(void)
{
    use_coding(20);
    options.told = 0.5;
    options.agents.warm_up_s = 150;
    options.end_s = 250;
    GV_ASSERT_THAT(rate_of("prefix_cost"), >=, 0.8 * rate_of("prefix_cost/off"));
}

/* Sessions that pause for three times as long as it takes to compute the cache. A queue that formed
 * by chance must not keep itself alive there. */
static void long_pauses_are_not_worth_a_wait_at_any_overload(void)
{
    use_coding(80);
    options.agents.source.shape.pause_s = (struct spread){.low = 30, .high = 40};
    options.agents.ramp_s = 10;
    options.agents.warm_up_s = 200;
    options.end_s = 600;
    struct lab_result with = run("prefix_cost");
    struct lab_result without = run("prefix_cost/off");
    GV_ASSERT_THAT(lab_turn_s(&with), <=, 1.1 * lab_turn_s(&without));
}

/* In this drawn load, a response takes nearly as long as the prefill of a whole cache. It runs as
 * drawn, and then with other seeds, fleets and overloads. Those scatter by 0.04 with any change in
 * the timing of gossip, so the bound is for their mean. */
static void long_responses_on_small_caches_lose_little_throughput(void)
{
    double ratios[4];
    for (uint32_t i = 0; i < 4; i++) {
        lab_options_init(&options);
        lab_agents_draw(1422, &options);
        options.sweep_ms = LAB_SWEEP_QUICK_MS;
        if (i > 0) {
            options.trace.seed = options.routers = i;
            options.engines = 8 - i;
            options.agents.users = (15 + 7 * i) * options.engines;
        }
        ratios[i] = rate_of("prefix_cost") / rate_of("prefix_cost/off");
    }
    GV_ASSERT_THAT(ratios[0], >=, 0.93);
    GV_ASSERT_THAT((ratios[1] + ratios[2] + ratios[3]) / 3, >=, 0.93);
}

/* Here a response takes under a third of that time, and queueing still pays: without it, a fifth
 * hits. Single runs scatter by 0.05 with the number of users, so their mean is judged. */
static void moderately_long_responses_keep_their_cache_hits(void)
{
    const uint32_t count = 9;
    double hit_rate = 0;
    for (uint32_t i = 0; i < count; i++) {
        lab_options_init(&options);
        lab_agents_draw(3000, &options);
        options.sweep_ms = LAB_SWEEP_QUICK_MS;
        if (i == 1 || i == 2) {
            options.trace.seed = options.routers = 2 * i - 1;
            options.agents.users = 60 + 10 * i;
        } else if (i > 2) {
            options.agents.users = 76 + 3 * i;
        }
        struct lab_result result = run("prefix_cost");
        hit_rate += lab_hit_rate(&result) / count;
    }
    GV_ASSERT_THAT(hit_rate, >=, 0.55);
}

static void with_a_host_tier_the_room_is_that_of_the_tier(void)
{
    double without = calm_rate(false);
    use_coding(TWICE);
    options.host_tokens = 4 * options.engine.memory_tokens;
    options.end_s = 100;
    struct lab_result roomy = run("prefix_cost");
    CU_ASSERT_EQUAL(roomy.turns.held[GV_HOLD_MEMORY], 0);
    GV_ASSERT_THAT(lab_hit_rate(&roomy), >=, 0.9);
    use_coding(TWICE);
    options.host_tokens = options.engine.memory_tokens;
    options.engine.memory_tokens = options.engine.cache_tokens = options.host_tokens / 2;
    GV_ASSERT_THAT(rate_of("prefix_cost"), >=, 2.5 * without);
}

static void every_engine_gets_its_share_with_40_kb_of_shared_prompt(void)
{
    use_coding(24);
    options.agents.source.shape.shared_tokens = 10000;
    options.agents.source.shape.first_tokens = (struct spread){300, 300, 0};
    options.agents.source.shape.turns = (struct spread){8, 8, 0};
    options.engine.memory_tokens = options.engine.cache_tokens = 2000000;
    options.end_s = 100;
    struct lab_result result = run("prefix_cost");
    GV_ASSERT_THAT(result.least_requests, >=, 0.5);
    GV_ASSERT_THAT(result.most_requests, <=, 1.5);
}

/* ---- engines of real size ---- */

/* Sessions of some 130,000 tokens on one engine, of which about 17 fit. */
static void use_moe(uint32_t users, uint64_t seed)
{
    use_coding(users);
    CU_ASSERT_TRUE_FATAL(lab_engine_named("moe", &options));
    struct session_shape *shape = &options.agents.source.shape;
    shape->first_tokens = (struct spread){90000, 90000, 0.3};
    shape->growth_tokens = (struct spread){1500, 1500, 0.8};
    shape->answer_tokens = (struct spread){400, 400, 0.8};
    shape->pause_s = (struct spread){2, 10, 0};
    shape->turns = (struct spread){20, 60, 0};
    options.trace.seed = seed;
    options.engines = 1;
    options.routers = 1;
    options.look_ms = LAB_LOOK_QUICK_MS;
    options.agents.ramp_s = 300;
    options.agents.warm_up_s = 1200;
    options.end_s = 3600;
}

static void the_rate_holds_up_to_seven_times_what_fits_and_stalls_stay_bounded(void)
{
    use_moe(15, 1);
    struct lab_result best = run("prefix_cost");
    for (uint32_t users = 34; users <= 120; users += 43) {
        use_moe(users, users);
        struct lab_result with = run("prefix_cost");
        GV_ASSERT_THAT(lab_turns_per_minute(&with), >=, 0.7 * lab_turns_per_minute(&best));
        GV_ASSERT_THAT((double)with.turns.longest_stall_us / 1e6, <=, 180);
    }
}

static void whatever_an_engine_tells_and_clients_ask_the_rate_is_nearly_the_same(void)
{
    enum {
        TOO_LARGE,
        TOO_SMALL,
        NO_SIZE,
        COUNTERS,
        UNSTREAMED,
        ADAPTERS,
        FRESH,
        HOST,
        COUNT
    };
    use_moe(48, 1);
    struct lab_result plain = run("prefix_cost");
    for (int kind = 0; kind < COUNT; kind++) {
        static const double told[COUNT] = {4, 0.5, 0, 1, 1, 1, 1, 1};
        use_moe(48, 1);
        options.told = told[kind];
        options.knowledge = kind == COUNTERS ? LAB_COUNTERS : LAB_ANSWERS;
        options.agents.unstreamed = kind == UNSTREAMED;
        options.agents.adapters = kind == ADAPTERS ? 3 : 0;
        options.situation = kind == FRESH ? LAB_FRESH_ROUTERS : LAB_CALM;
        options.host_tokens = kind == HOST ? 2 * options.engine.memory_tokens : 0;
        struct lab_result result = run("prefix_cost");
        /* Until misses show the size, too many sessions begin, and these are not kept stalled. */
        double share = kind == TOO_LARGE || kind == NO_SIZE ? 0.75 : 0.8;
        GV_ASSERT_THAT(lab_turns_per_minute(&result), >=, share * lab_turns_per_minute(&plain));
        CU_ASSERT_EQUAL(result.emptied, 0);
    }
}

/* No answer corrects the size here, and the engine's queue is minutes long at first. */
static void counters_alone_end_a_thrashing_that_a_wrong_size_has_caused(void)
{
    for (uint32_t users = 34; users <= 72; users += 38) {
        use_moe(users, users);
        options.told = 4;
        options.knowledge = LAB_COUNTERS;
        struct lab_result with = run("prefix_cost");
        struct lab_result without = run("prefix_cost/off");
        GV_ASSERT_THAT(lab_turns_per_minute(&with), >=, 2 * lab_turns_per_minute(&without));
    }
}

static void a_larger_swap_share_trades_turns_for_a_shorter_wait(void)
{
    struct lab_result results[2];
    for (int i = 0; i < 2; i++) {
        use_moe(48, 1);
        options.has_swap_share = true;
        options.policy.swap_share = i == 0 ? 0.2 : 0.5;
        results[i] = run("prefix_cost");
    }
    GV_ASSERT_THAT(longest_s(&results[1]), <, 0.7 * longest_s(&results[0]));
    GV_ASSERT_THAT(lab_turns_per_minute(&results[1]), <, 0.9 * lab_turns_per_minute(&results[0]));
}

/* The engine computes 200 tokens a second and holds five sessions, as a real one on a CPU does. */
static void a_fresh_node_learns_a_slow_engine_while_it_thrashes(void)
{
    for (int is_unstreamed = 0; is_unstreamed <= 1; is_unstreamed++) {
        use_coding(15);
        struct session_shape *shape = &options.agents.source.shape;
        shape->shared_tokens = 30;
        shape->first_tokens = (struct spread){900, 1000, 0};
        shape->growth_tokens = (struct spread){15, 15, 0};
        shape->answer_tokens = (struct spread){8, 8, 0};
        options.agents.unstreamed = is_unstreamed;
        options.engine.memory_tokens = options.engine.cache_tokens = 5632;
        options.engine.prefill_us_per_token = 5000;
        options.engine.step_us = 100000;
        options.engines = 1;
        options.end_s = 360;
        struct lab_result with = run("prefix_cost");
        struct lab_result without = run("prefix_cost/off");
        GV_ASSERT_THAT(lab_turns_per_minute(&with), >=, 2.3 * lab_turns_per_minute(&without));
    }
}

/* ---- drawn loads ---- */

/* The mean time of a turn, over that with the best simple policy. */
static double regret(void)
{
    static const char *const simple[] = {"least_load@1", "cache_aware@1", "manual:min_load@1"};
    struct lab_result own = run("prefix_cost");
    double best_s = INFINITY;
    CU_ASSERT_EQUAL(own.failed, 0);
    for (size_t i = 0; i < sizeof simple / sizeof simple[0]; i++) {
        struct lab_result other = run(simple[i]);
        best_s = fmin(best_s, lab_turn_s(&other));
    }
    return lab_turn_s(&own) / best_s;
}

/* The sample is chosen by size, whatever the results: the first loads that are quick to simulate,
 * as many that fit into the KV memory as that do not. */
static void the_default_is_near_the_best_simple_policy_on_drawn_loads(void)
{
    uint32_t counts[2] = {0, 0};
    for (uint64_t seed = 1; counts[0] + counts[1] < 2 * SAMPLE_HALF; seed++) {
        lab_options_init(&options);
        lab_agents_draw(seed, &options);
        options.sweep_ms = LAB_SWEEP_QUICK_MS;
        bool fits = options.agents.users <= lab_agents_that_fit(&options);
        bool is_quick = options.agents.users * options.routers <= 500 &&
                        options.end_s * options.routers <= 2500;
        if (is_quick && counts[fits] < SAMPLE_HALF) {
            counts[fits] += 1;
            GV_ASSERT_THAT(regret(), <=, 1.1);
        }
    }
}

GV_SUITE("sim/lab_admission", GV_CASE(admission_triples_the_turns_at_twice_what_fits),
         GV_CASE(the_rate_stays_near_its_best_from_24_to_60_users),
         GV_CASE(warm_turns_and_chats_do_not_wait_behind_cold_turns),
         GV_STATISTICAL_CASE(eight_routers_finish_as_many_turns_as_one),
         GV_CASE(nothing_is_held_where_engines_have_room),
         GV_CASE(nobody_starves_beside_endless_sessions),
         GV_CASE(tenants_at_different_routers_get_tokens_by_their_weights),
         GV_CASE(interactive_requests_overtake_those_that_wait),
         GV_STATISTICAL_CASE(quick_interactive_requests_rarely_wait_for_a_long_prefill),
         GV_CASE(faults_of_routers_and_engines_keep_nobody_waiting),
         GV_CASE(a_size_that_is_not_reported_or_is_wrong_is_learnt),
         GV_STATISTICAL_CASE(a_size_that_is_too_large_is_noticed_within_about_a_minute),
         GV_STATISTICAL_CASE(stray_misses_do_not_keep_the_limit_low),
         GV_CASE(users_that_fit_are_not_kept_out_by_a_size_that_is_too_small),
         GV_CASE(long_pauses_are_not_worth_a_wait_at_any_overload),
         GV_STATISTICAL_CASE(long_responses_on_small_caches_lose_little_throughput),
         GV_STATISTICAL_CASE(moderately_long_responses_keep_their_cache_hits),
         GV_CASE(with_a_host_tier_the_room_is_that_of_the_tier),
         GV_CASE(every_engine_gets_its_share_with_40_kb_of_shared_prompt),
         GV_STATISTICAL_CASE(the_rate_holds_up_to_seven_times_what_fits_and_stalls_stay_bounded),
         GV_STATISTICAL_CASE(whatever_an_engine_tells_and_clients_ask_the_rate_is_nearly_the_same),
         GV_STATISTICAL_CASE(counters_alone_end_a_thrashing_that_a_wrong_size_has_caused),
         GV_CASE(a_larger_swap_share_trades_turns_for_a_shorter_wait),
         GV_CASE(a_fresh_node_learns_a_slow_engine_while_it_thrashes),
         GV_CASE(the_default_is_near_the_best_simple_policy_on_drawn_loads))
