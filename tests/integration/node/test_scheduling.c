/* test_scheduling.c - less work or more engines never make things worse, with real nodes. */
#include "integration/node/sessions_fixture.h"

/* The turns that reach the engines in `seconds`. */
static long play(int seconds)
{
    long before = gv_world_sum(&world, "requests");
    for (int i = 0; i < seconds; i++) {
        play_a_second();
    }
    return gv_world_sum(&world, "requests") - before;
}

/* Both sizes need 1.5 times the cache. Only the smaller one counts as short. */
static void short_chats_finish_as_many_turns_as_longer_ones(void)
{
    static const size_t tokens[] = {1500, 750};
    static const size_t counts[] = {70, 120};
    long turns[2];
    for (size_t i = 0; i < 2; i++) {
        (void)gv_world_start_with(&world, 1,
                                  ARGS("--kind", "vllm", "--speed", "1", "--prefill-tps", "3500",
                                       "--capacity-tokens", "80000"),
                                  NULL);
        begin_sessions(counts[i], tokens[i], 5000);
        sessions.growth_bytes = 32;
        (void)play(120);
        turns[i] = play(30);
        end_sessions();
    }
    printf("%ld against %ld turns ", turns[1], turns[0]);
    GV_ASSERT_THAT(turns[0], >=, 150);
    GV_ASSERT_THAT(turns[1], >=, turns[0]);
}

/* A response takes few, long steps. CPU time passes on the virtual clock too, so with many short
 * ones a busy machine would limit the turns, and not the engines. */
static void sessions_spread_to_an_added_engine_within_a_minute(void)
{
    struct gv_world_node *node = gv_world_start_with(
        &world, 1, ARGS("--speed", "1", "--decode-ms", "65", "--per-running-ms", "7.5"), NULL);
    begin_sessions(16, 10000, 500);
    sessions.response_tokens = 10;
    (void)play(40);
    long alone = play(20);
    char body[128];
    struct gv_world_worker *added = gv_world_add_worker(&world, "regular");
    (void)snprintf(body, sizeof body, "{\"url\":\"%s\"}", added->url);
    CU_ASSERT_EQUAL(gv_talk_status(node->port, "POST", "/workers", NULL, body), 202);
    (void)play(60);
    long before = gv_world_stat(added, "requests");
    long together = play(20);
    long there = gv_world_stat(added, "requests") - before;
    printf("%ld turns, then %ld with %ld at the added engine ", alone, together, there);
    GV_ASSERT_THAT(10 * there, >=, 4 * together);
    GV_ASSERT_THAT(10 * together, >=, 12 * alone);
    end_sessions();
}

GV_VIRTUAL_SUITE("integration/scheduling", GV_CASE(short_chats_finish_as_many_turns_as_longer_ones),
                 GV_CASE(sessions_spread_to_an_added_engine_within_a_minute))
