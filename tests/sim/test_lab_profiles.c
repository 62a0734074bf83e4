/* test_lab_profiles.c - simulated engines behave as tools/replay/profiles.md says. */
#include "lab_command.h"
#include "lab_fixture.h"

#define MEMORY_TOKENS 64000
#define SHARED_TOKENS 1280
#define TURNS         4
#define PAGE          1088 /* of the profile hybrid */

static struct corpus corpus;
static struct lab_engine engine;
static uint64_t now_us;

struct session {
    struct corpus_prompt turns[TURNS];
};

static void open_engine(const char *profile)
{
    init_coding(1, 0, 0, 1);
    options.engine.memory_tokens = options.engine.cache_tokens = MEMORY_TOKENS;
    CU_ASSERT_TRUE_FATAL(profile_add(&options.profile, profile));
    lab_profile_set_defaults(&options);
    corpus_open(&corpus, 1, SHARED_TOKENS);
    lab_engine_init(&engine, &corpus, options.engine);
    lab_engine_set_profile(&engine, &options.profile, 1);
    engine.host_tokens = lab_host_tokens(&options);
    now_us = 0;
}

static void close_engine(void)
{
    lab_engine_deinit(&engine);
    corpus_free(&corpus);
}

/* Prompts of 6,410 tokens and 640 more in each turn, of which 130 are the response. */
static void add_session(struct session *session, uint32_t shared)
{
    struct corpus_turn turns[TURNS];
    for (uint32_t i = 0; i < TURNS; i++) {
        turns[i] = (struct corpus_turn){.tokens = 6410 + 640 * i,
                                        .kept_tokens = i > 0 ? turns[i - 1].tokens + 130 : 0,
                                        .output_tokens = 130,
                                        .has_answer = true};
    }
    corpus_add_session(&corpus, &(struct corpus_session){turns, TURNS, shared, 1}, session->turns);
}

/* Returns the cached tokens. */
static uint64_t serve(const struct corpus_prompt *prompt)
{
    struct lab_job job = {.prompt = prompt};
    lab_engine_submit(&engine, &job, now_us);
    while (lab_engine_due(&engine) != LAB_NEVER) {
        struct lab_job *which = &job;
        uint64_t at_us;
        now_us = lab_engine_due(&engine);
        (void)lab_engine_step(&engine, now_us, &which, &at_us);
        CU_ASSERT_PTR_EQUAL(which, &job);
    }
    return job.work.cached_tokens;
}

/* The cached tokens of a second turn, after the first turns of so many other sessions. */
static uint64_t cached_after(uint32_t others)
{
    struct session first, other;
    add_session(&first, LAB_NONE);
    (void)serve(&first.turns[0]);
    for (uint32_t i = 0; i < others; i++) {
        add_session(&other, LAB_NONE);
        (void)serve(&other.turns[0]);
    }
    return serve(&first.turns[1]);
}

static struct lab_statement stated(void)
{
    return lab_statement_of(&(struct lab_context){.options = &options, .engines = &engine}, 0);
}

static void each_profile_resumes_histories_and_system_prompts_in_its_own_places(void)
{
    static const struct {
        const char *profile;
        uint32_t turns[TURNS], next_sessions[2];
    } rows[] = {{"dense", {0, 6528, 7168, 7808}, {SHARED_TOKENS, SHARED_TOKENS}},
                {"sliding-window", {0, 6400, 7040, 7680}, {0, SHARED_TOKENS}},
                {"hybrid", {0, 5 * PAGE, 6 * PAGE, 7 * PAGE}, {0, PAGE}},
                {"ranks", {0, 0, 6528, 7168}, {SHARED_TOKENS, SHARED_TOKENS}},
                {"hybrid,ranks", {0, 0, 5 * PAGE, 6 * PAGE}, {0, 0}}};
    for (size_t row = 0; row < sizeof rows / sizeof rows[0]; row++) {
        struct session session;
        open_engine(rows[row].profile);
        add_session(&session, 0);
        for (uint32_t i = 0; i < TURNS; i++) {
            CU_ASSERT_EQUAL(serve(&session.turns[i]), rows[row].turns[i]);
        }
        for (uint32_t i = 0; i < 2; i++) {
            add_session(&session, 0);
            CU_ASSERT_EQUAL(serve(&session.turns[0]), rows[row].next_sessions[i]);
        }
        close_engine();
    }
}

static void checkpoints_take_memory_and_a_history_is_lost_with_its_own(void)
{
    open_engine("dense");
    CU_ASSERT_EQUAL(cached_after(6), 6528);
    close_engine();
    open_engine("hybrid");
    CU_ASSERT_EQUAL(stated().block_tokens, PAGE);
    CU_ASSERT_FALSE(stated().has_full_attention);
    CU_ASSERT_EQUAL(cached_after(5), 5 * PAGE);
    CU_ASSERT_EQUAL(cached_after(6), 0);
    close_engine();
}

static void an_external_store_shows_by_its_hits_and_states_no_size(void)
{
    open_engine("external-store");
    CU_ASSERT_EQUAL(cached_after(40), 0);
    CU_ASSERT_FALSE(stated().has_host);
    CU_ASSERT_EQUAL(cached_after(38), 6528);
    CU_ASSERT_EQUAL(lab_rank_lookups(&engine).cached_tokens, 6528);
    CU_ASSERT(stated().has_host);
    CU_ASSERT_EQUAL(stated().host_tokens, 0);
    close_engine();
}

static void random_eviction_spares_some_old_histories_and_takes_some_new_ones(void)
{
    uint32_t spared = 0, taken = 0;
    open_engine("random-eviction");
    for (uint32_t i = 0; i < 10; i++) {
        spared += cached_after(11) > 0;
        taken += cached_after(2) < 6528;
    }
    GV_ASSERT_THAT(spared, >, 0);
    GV_ASSERT_THAT(taken, >, 0);
    close_engine();
}

static void a_weight_update_empties_the_cache_once_a_minute(void)
{
    static const uint64_t at_s[TURNS] = {0, 58, 60, 119};
    struct session session;
    open_engine("weight-updates");
    add_session(&session, 0);
    for (uint32_t i = 0; i < TURNS; i++) {
        now_us = at_s[i] * 1000000;
        CU_ASSERT_EQUAL(serve(&session.turns[i]) > 0, i % 2 == 1);
    }
    close_engine();
}

static void a_direct_client_adds_misses_to_the_counters(void)
{
    open_engine("direct-client");
    CU_ASSERT_EQUAL(cached_after(0), 6528);
    CU_ASSERT_EQUAL(lab_rank_lookups(&engine).queried_tokens, 6410 + 7050 + 2 * 4000);
    CU_ASSERT_EQUAL(lab_rank_lookups(&engine).cached_tokens, 6528);
    close_engine();
}

static void a_profile_sets_default_flags_which_others_override(void)
{
    static const struct {
        const char *flags;
        int code;
        const char *text;
    } rows[] = {{"--profile hybrid", 0, "hybrid --knowledge counters --block-tokens 1056"},
                {"--knowledge answers --block-tokens 528 --profile ranks,hybrid", 0,
                 "hybrid,ranks --knowledge answers --block-tokens 528"},
                {"--profile llama", 0, "llama --knowledge answers --told 4"},
                {"--profile llama", 0, " 4 slots,"},
                {"--slots 1 --profile llama", 0, " 1 slots,"},
                {"--profile hybrid,", 2, "takes some of dense,hybrid,"},
                {"--profile llama,ranks", 2, "neither ranks"},
                {"--profile ranks --rank-routing off --no-lockstep", 0,
                 " --no-lockstep --rank-routing off"}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        CU_ASSERT_EQUAL(lab("--agents coding --seconds 2 --contenders random", rows[i].flags),
                        rows[i].code);
        GV_ASSERT_CONTAINS(printed, rows[i].text);
    }
}

static void profiles_run_beside_pools_and_faults(void)
{
    static const char *const others[] = {
        "--prefill-engines 2", "--prefill-engines 2 --dispatch concurrent", "--situation restart",
        "--situation worker-churn", "--stray-misses 0.3 --patience-s 5"};
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++) {
        CU_ASSERT_EQUAL(lab("--agents coding --seconds 100 --routers 1 --users 20 --json "
                            "--contenders prefix_cost --profile hybrid,external-store,ranks,"
                            "random-eviction,weight-updates,direct-client",
                            others[i]),
                        0);
        GV_ASSERT_THAT(printed_number("hit_rate"), >, 0);
    }
}

static void drawn_loads_combine_profiles_and_mostly_have_default_flags(void)
{
    struct profile all = {.members = 0};
    uint32_t members = 0, combined = 0, counting = 0;
    lab_options_init(&options);
    for (uint64_t seed = LAB_PROFILE_SEED; seed < LAB_PROFILE_SEED + 60; seed++) {
        lab_agents_draw(seed, &options);
        members |= options.profile.members;
        combined += (options.profile.members & (options.profile.members - 1)) != 0;
        counting += options.knowledge == LAB_COUNTERS;
    }
    CU_ASSERT(profile_add(&all, "dense,hybrid,sliding-window,external-store,ranks,llama"));
    CU_ASSERT_EQUAL(members, all.members);
    GV_ASSERT_THAT(combined, >=, 15);
    GV_ASSERT_THAT(counting, >=, 36);
    lab_agents_draw(LAB_PROFILE_SEED - 1, &options);
    CU_ASSERT_EQUAL(options.profile.members, 0);
}

GV_SUITE("sim/lab_profiles",
         GV_CASE(each_profile_resumes_histories_and_system_prompts_in_its_own_places),
         GV_CASE(checkpoints_take_memory_and_a_history_is_lost_with_its_own),
         GV_CASE(an_external_store_shows_by_its_hits_and_states_no_size),
         GV_CASE(random_eviction_spares_some_old_histories_and_takes_some_new_ones),
         GV_CASE(a_weight_update_empties_the_cache_once_a_minute),
         GV_CASE(a_direct_client_adds_misses_to_the_counters),
         GV_CASE(a_profile_sets_default_flags_which_others_override),
         GV_CASE(profiles_run_beside_pools_and_faults),
         GV_CASE(drawn_loads_combine_profiles_and_mostly_have_default_flags))
