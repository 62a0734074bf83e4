/*
 * test_lab_agents.c - the agents of the laboratory: their sessions and text, what a run measures,
 * and the loads that are drawn from seeds. test_lab_admission.c judges the routers with them.
 */
#include "replay/lab/agent_options.h"
#include "sim/lab_fixture.h"
#include <stdlib.h>
#include <unistd.h>

#define TURNS      12
#define BLOCKS_MAX 256

static void use_coding(uint32_t users, double end_s)
{
    init_coding(users, end_s / 8, end_s / 3, end_s);
}

/* ---- text ---- */

/* Turns that continue the text before them, and turns that depart from it anywhere behind the
 * system prompt. */
static void draw_turns(struct gv_prng *prng, uint32_t shared_tokens, struct corpus_turn *turns)
{
    uint32_t text = shared_tokens;
    for (size_t i = 0; i < TURNS; i++) {
        uint32_t kept = gv_prng_below(prng, 2) == 0
                            ? text
                            : text - (uint32_t)gv_prng_below(prng, text - shared_tokens + 1);
        turns[i] = (struct corpus_turn){.tokens = kept + 1 + (uint32_t)gv_prng_below(prng, 600),
                                        .kept_tokens = kept,
                                        .output_tokens = 1 + (uint32_t)gv_prng_below(prng, 200),
                                        .has_answer = gv_prng_below(prng, 2) == 0};
        text = turns[i].tokens + (turns[i].has_answer ? turns[i].output_tokens : 0);
    }
}

static uint32_t common_blocks(const struct corpus *corpus, const struct corpus_prompt *a,
                              const struct corpus_prompt *b)
{
    uint64_t chains[2][BLOCKS_MAX];
    uint32_t same = 0;
    corpus_chain(corpus, a, chains[0]);
    corpus_chain(corpus, b, chains[1]);
    while (same < a->full_count && same < b->full_count && chains[0][same] == chains[1][same]) {
        same += 1;
    }
    return same;
}

static uint32_t least(uint32_t a, uint32_t b)
{
    return a < b ? a : b;
}

/* Routers go by fingerprints and engines by segments, so both must find the same. */
static void a_turn_shares_what_it_keeps_and_sessions_only_their_system_prompt(void)
{
    for (uint64_t seed = 1; seed <= 100; seed++) {
        struct corpus_turn turns[TURNS];
        struct corpus_prompt prompts[3][TURNS];
        struct corpus corpus;
        struct lab_cache cache;
        struct gv_prng prng;
        gv_prng_init(&prng, seed);
        uint32_t shared = (uint32_t)gv_prng_below(&prng, 3) * 150;
        draw_turns(&prng, shared, turns);
        corpus_open(&corpus, 2, shared);
        for (uint32_t i = 0; i < 3; i++) {
            const struct corpus_session session = {turns, TURNS, i / 2, i};
            corpus_add_session(&corpus, &session, prompts[i]);
        }
        lab_cache_init(&cache, &corpus);
        for (size_t i = 1; i < TURNS; i++) {
            const struct corpus_prompt *turn = &prompts[0][i];
            uint32_t kept = turns[i].kept_tokens / LAB_BLOCK_TOKENS;
            CU_ASSERT_EQUAL(common_blocks(&corpus, turn - 1, turn),
                            least(kept, turn[-1].full_count));
            CU_ASSERT_EQUAL(common_blocks(&corpus, &prompts[1][i], turn),
                            shared / LAB_BLOCK_TOKENS);
            CU_ASSERT_EQUAL(common_blocks(&corpus, &prompts[2][i], turn), 0);
            lab_cache_add(&cache, turn - 1, UINT64_MAX);
            CU_ASSERT_EQUAL(lab_cache_find(&cache, turn), (uint64_t)kept * LAB_BLOCK_TOKENS);
            CU_ASSERT_EQUAL(lab_cache_find(&cache, &prompts[2][i]), 0);
        }
        lab_cache_deinit(&cache);
        corpus_free(&corpus);
    }
}

/* ---- sessions ---- */

static void drawn_sessions_have_the_means_of_their_shape_and_end_at_the_context(void)
{
    struct session_source source = {.shape = {.shared_tokens = 1000,
                                              .first_tokens = {2000, 2000, 0},
                                              .growth_tokens = {100, 300, 0},
                                              .answer_tokens = {100, 100, 0.8},
                                              .pause_s = {5, 5, 1},
                                              .turns = {40, 40, 0},
                                              .context_tokens = 1000000,
                                              .pause_max_s = 1000}};
    struct session_means means = sessions_measure(&source);
    CU_ASSERT_DOUBLE_EQUAL(means.turns, 40, 0);
    CU_ASSERT_DOUBLE_EQUAL(means.pause_s, 5, 0.25);
    CU_ASSERT_DOUBLE_EQUAL(means.answer_tokens, 100, 5);
    CU_ASSERT_DOUBLE_EQUAL(means.new_tokens, (2000 + 39 * 200) / 40.0, 5);
    CU_ASSERT_DOUBLE_EQUAL(means.own_tokens, 2100 + 19.5 * 300, 200);
    source.shape.growth_tokens = (struct spread){200, 200, 0};
    source.shape.answer_tokens = (struct spread){100, 100, 0};
    source.shape.context_tokens = 3000 + 4 * 300;
    CU_ASSERT_DOUBLE_EQUAL(sessions_measure(&source).turns, 5, 0);
    source.shape.context_tokens -= 1;
    CU_ASSERT_DOUBLE_EQUAL(sessions_measure(&source).turns, 4, 0);
}

static bool read_half(const char *text, enum session_half half, struct session_library *library)
{
    char name[] = "/tmp/grapevine-sessions-XXXXXX";
    int fd = mkstemp(name);
    GV_ASSERT_THAT_FATAL(fd, >=, 0);
    CU_ASSERT_EQUAL_FATAL(write(fd, text, strlen(text)), (ssize_t)strlen(text));
    (void)close(fd);
    bool good = sessions_read(library, name, half);
    (void)unlink(name);
    return good;
}

static bool read_library(const char *text, struct session_library *library)
{
    return read_half(text, SESSIONS_ALL, library);
}

#define LINE(agent, tokens, runs, pause)                                                           \
    "{\"trace\":\"t\",\"agent\":\"" agent "\",\"in\":" #tokens ",\"out\":9,\"h\":" runs            \
    ",\"think_time\":" #pause "}\n"
#define SHORT_SESSION                                                                              \
    LINE("sub", 64, "[[50,1]]", 0) LINE("sub", 128, "[[50,2]]", 0) LINE("sub", 192, "[[50,3]]", 0)

static void a_session_of_a_trace_has_four_turns_and_lists_its_subagents_last(void)
{
    static const struct corpus_turn expected[] = {
        {0, 650, 0, 9, false, 0},          {2000000, 800, 640, 9, false, 0},
        {60000000, 900, 256, 9, false, 0}, {0, 1000, 896, 9, false, 0},
        {0, 64, 0, 9, false, 2},           {0, 128, 64, 9, false, 0},
        {0, 192, 128, 9, false, 0}};
    struct session_library library;
    struct session_list list = {.turns = NULL};
    struct gv_prng prng;
    CU_ASSERT_FALSE(read_library(SHORT_SESSION, &library));
    CU_ASSERT_FALSE(read_library("{\"hash_ids\":[1]}\n", &library));
    CU_ASSERT_TRUE_FATAL(read_library(LINE("", 650, "[[1,10]]", 0) LINE("", 800, "[[1,12]]", 2)
                                          SHORT_SESSION LINE("", 900, "[[1,4],[20,10]]", 300)
                                              LINE("", 5000, "[[1,4],[20,74]]", null),
                                      &library));
    CU_ASSERT_EQUAL(library.count, 1);
    lab_agents_of_trace(&library, &options);
    options.agents.source.shape.context_tokens = 1000;
    gv_prng_init(&prng, 1);
    sessions_draw(&options.agents.source, &prng, &list);
    CU_ASSERT_EQUAL_FATAL(list.count, 7);
    for (size_t i = 0; i < 7; i++) {
        CU_ASSERT_EQUAL(list.turns[i].called_after, expected[i].called_after);
        CU_ASSERT_EQUAL(list.turns[i].pause_us, expected[i].pause_us);
        CU_ASSERT_EQUAL(list.turns[i].tokens, expected[i].tokens);
        CU_ASSERT_EQUAL(list.turns[i].kept_tokens, expected[i].kept_tokens);
        CU_ASSERT_EQUAL(list.turns[i].output_tokens, expected[i].output_tokens);
    }
    gv_mem_free(GV_MEM_GENERAL, list.turns);
    sessions_free(&library);
}

#define TURN(trace, agent, tokens)                                                                 \
    "{\"trace\":\"" trace "\",\"agent\":\"" agent "\",\"in\":" #tokens ",\"h\":[]}\n"
#define SESSION(...) TURN(__VA_ARGS__) TURN(__VA_ARGS__) TURN(__VA_ARGS__) TURN(__VA_ARGS__)

/* The second session is too short to be played, and has its number all the same. */
static void the_halves_of_a_trace_keep_subagents_with_their_session(void)
{
    static const char text[] = SESSION("a", "", 100) TURN("b", "", 200) SESSION("c", "", 300)
        SESSION("d", "", 400) SESSION("a", "sub", 101) SESSION("d", "sub", 401);
    static const uint32_t expected[][2] = {[SESSIONS_TUNE] = {100, 300}, [SESSIONS_TEST] = {400}};
    for (enum session_half half = SESSIONS_TUNE; half <= SESSIONS_TEST; half++) {
        struct session_library library;
        CU_ASSERT_TRUE_FATAL(read_half(text, half, &library));
        CU_ASSERT_EQUAL_FATAL(library.count, half == SESSIONS_TUNE ? 2 : 1);
        CU_ASSERT_EQUAL(library.starts[1], 8);
        for (size_t i = 0; i < library.count; i++) {
            CU_ASSERT_EQUAL(library.all.turns[library.starts[i]].tokens, expected[half][i]);
        }
        sessions_free(&library);
    }
}

/* ---- what is measured ---- */

/* In a closed loop, users = rate x (turn + pause), however long the turns are. */
static void the_time_of_a_turn_and_the_rate_obey_littles_law(void)
{
    for (uint32_t users = 4; users <= 64; users *= 4) {
        use_coding(users, 300);
        struct lab_result result = run_contender("least_load@1");
        double busy = lab_turns_per_minute(&result) / 60 * (lab_turn_s(&result) + 1);
        CU_ASSERT_DOUBLE_EQUAL(busy, users, 0.02 * users);
        GV_ASSERT_THAT(result.turns.unfinished, <=, users);
    }
}

static void turns_that_never_end_count_in_the_mean_and_in_the_longest_wait(void)
{
    use_coding(8, 24);
    options.engines = 1;
    options.situation = LAB_STALL; /* from 12 s to the end */
    struct lab_result result = run_contender("least_load@1");
    CU_ASSERT_EQUAL(result.turns.unfinished, 8);
    GV_ASSERT_THAT(result.turns.longest_wait_us, >, 10000000);
    GV_ASSERT_THAT(result.turns.sum_us, >, 8 * 10e6);
    GV_ASSERT_THAT(result.turns.sum_us, <=, 8 * 16e6);
}

static void visitors_and_chats_arrive_at_their_rates(void)
{
    use_coding(1, 900);
    options.agents.source.shape.first_tokens = (struct spread){500, 500, 0};
    options.agents.source.shape.turns = (struct spread){3, 3, 0};
    options.agents.visitors_per_s = 2;
    options.agents.chats_per_s = 3;
    struct lab_result result = run_contender("least_load@1");
    CU_ASSERT_DOUBLE_EQUAL(lab_turns_per_minute(&result) / 60, 2 * 3, 0.5);
    CU_ASSERT_DOUBLE_EQUAL((double)result.turns.chat_first_us.count / 600, 3, 0.25);
}

static void a_host_tier_keeps_what_the_device_has_evicted(void)
{
    use_coding(60, 120);
    struct lab_result without = run_contender("manual:min_load@1");
    options.host_tokens = 4 * options.engine.memory_tokens;
    struct lab_result with = run_contender("manual:min_load@1");
    options.engine.memory_tokens = options.engine.cache_tokens = options.host_tokens;
    options.host_tokens = 0;
    struct lab_result device = run_contender("manual:min_load@1");
    GV_ASSERT_THAT(lab_hit_rate(&without), <, 0.2);
    GV_ASSERT_THAT(lab_hit_rate(&with), >, 0.9);
    GV_ASSERT_THAT(lab_turn_s(&with), <, lab_turn_s(&without) / 4);
    GV_ASSERT_THAT(lab_turn_s(&with), >, 1.2 * lab_turn_s(&device)); /* loading takes time */
}

static void one_seed_gives_one_run_of_agents_that_wait(void)
{
    static struct lab_result first, second;
    use_coding(60, 90);
    options.situation = LAB_ROUTER_CHURN;
    options.loss = 0.02;
    first = run_contender("prefix_cost@3");
    second = run_contender("prefix_cost@3");
    GV_ASSERT_THAT(lab_held_share(&first), >, 0);
    CU_ASSERT_EQUAL(first.turns.sum_us, second.turns.sum_us);
    CU_ASSERT_EQUAL(first.cached_tokens, second.cached_tokens);
    CU_ASSERT_EQUAL(first.mesh_bytes, second.mesh_bytes);
    options.trace.seed = 2;
    second = run_contender("prefix_cost@3");
    CU_ASSERT_NOT_EQUAL(first.turns.sum_us, second.turns.sum_us);
}

/* ---- drawn loads ---- */

static void drawn_loads_cover_their_ranges_and_stay_within_them(void)
{
    uint32_t open = 0, large = 0, overfull = 0, roomy = 0, unshared = 0, much_shared = 0;
    uint32_t single = 0, eight = 0;
    lab_options_init(&options);
    for (uint64_t seed = 1; seed <= 100; seed++) {
        const struct session_shape *shape = &options.agents.source.shape;
        lab_agents_draw(seed, &options);
        double fit = lab_agents_that_fit(&options);
        GV_ASSERT_BETWEEN(options.engines, 2, 240);
        GV_ASSERT_BETWEEN(options.routers, 1, 8);
        GV_ASSERT_BETWEEN(options.agents.users, 0.3 * fit - 0.5, 3 * fit + 0.5);
        GV_ASSERT_THAT(shape->shared_tokens, <=, 20480);
        GV_ASSERT_THAT(shape->shared_tokens, <, shape->context_tokens);
        GV_ASSERT_BETWEEN(options.end_s, options.agents.warm_up_s + 60, 3600);
        open += options.agents.visitors_per_s > 0;
        large += options.engines > 100;
        overfull += options.agents.users > 2 * fit;
        roomy += options.agents.users < fit / 2;
        unshared += shape->shared_tokens == 0;
        much_shared += shape->shared_tokens >= 10000;
        single += options.routers == 1;
        eight += options.routers == 8;
    }
    GV_ASSERT_THAT(open, >=, 10);
    GV_ASSERT_THAT(overfull, >=, 10);
    GV_ASSERT_THAT(roomy, >=, 10);
    GV_ASSERT_THAT(much_shared, >=, 10);
    GV_ASSERT_THAT(large, >=, 2);
    GV_ASSERT_THAT(unshared, >=, 5);
    GV_ASSERT_THAT(single, >=, 5);
    GV_ASSERT_THAT(eight, >=, 2);
}

/* ---- flags ---- */

static void distributions_tenants_and_contenders_are_parsed(void)
{
    static const char *const spreads[] = {"300", "0.5-1.5", "5~1.5", "1-9~3", "1e+07"};
    static const char *const no_spreads[] = {"",      "-1",  "2-1", "1-", "1~",
                                             "1~3.1", "1e8", "nan", "1x"};
    static const char *const no_tenants[] = {"", "0", "1001", "1x0", "1x", "1@16", "1@2-1", "1-2"};
    struct spread spread;
    struct lab_tenant tenant;
    struct lab_contender contender;
    char text[SPREAD_TEXT_BYTES];
    for (size_t i = 0; i < sizeof spreads / sizeof spreads[0]; i++) {
        CU_ASSERT_TRUE_FATAL(spread_parse(spreads[i], &spread));
        spread_format(spread, text);
        CU_ASSERT_STRING_EQUAL(text, spreads[i]);
    }
    for (size_t i = 0; i < sizeof no_spreads / sizeof no_spreads[0]; i++) {
        CU_ASSERT_FALSE(spread_parse(no_spreads[i], &spread));
    }
    CU_ASSERT(lab_tenant_parse("1000x2@3-15", &tenant));
    CU_ASSERT_EQUAL(tenant.weight, 1000);
    CU_ASSERT_EQUAL(tenant.users, 2);
    CU_ASSERT_EQUAL(tenant.first_router, 3);
    CU_ASSERT_EQUAL(tenant.router_count, 13);
    CU_ASSERT(lab_tenant_parse("2", &tenant));
    CU_ASSERT_EQUAL(tenant.users, 1);
    CU_ASSERT_EQUAL(tenant.router_count, 0);
    for (size_t i = 0; i < sizeof no_tenants / sizeof no_tenants[0]; i++) {
        CU_ASSERT_FALSE(lab_tenant_parse(no_tenants[i], &tenant));
    }
    CU_ASSERT(lab_contender_parse("prefix_cost", &contender) && contender.has_admission);
    CU_ASSERT(lab_contender_parse("prefix_cost/off@2", &contender) && !contender.has_admission);
    CU_ASSERT(lab_contender_parse("manual:min_load@1", &contender));
    CU_ASSERT_FALSE(contender.has_admission);
    CU_ASSERT_EQUAL(contender.assignment, GV_ASSIGN_MIN_LOAD);
    CU_ASSERT_FALSE(lab_contender_parse("manual:most_load", &contender));
    CU_ASSERT_FALSE(lab_contender_parse("/off", &contender));
}

GV_SUITE("sim/lab_agents",
         GV_CASE(a_turn_shares_what_it_keeps_and_sessions_only_their_system_prompt),
         GV_CASE(drawn_sessions_have_the_means_of_their_shape_and_end_at_the_context),
         GV_CASE(a_session_of_a_trace_has_four_turns_and_lists_its_subagents_last),
         GV_CASE(the_halves_of_a_trace_keep_subagents_with_their_session),
         GV_CASE(the_time_of_a_turn_and_the_rate_obey_littles_law),
         GV_CASE(turns_that_never_end_count_in_the_mean_and_in_the_longest_wait),
         GV_CASE(visitors_and_chats_arrive_at_their_rates),
         GV_CASE(a_host_tier_keeps_what_the_device_has_evicted),
         GV_CASE(one_seed_gives_one_run_of_agents_that_wait),
         GV_CASE(drawn_loads_cover_their_ranges_and_stay_within_them),
         GV_CASE(distributions_tenants_and_contenders_are_parsed))
