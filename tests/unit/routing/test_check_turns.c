/* test_check_turns.c - the turns that nodes take at asking an engine. */
#include "grapevine/routing/health/check_turns.h"
#include "support/suite.h"

#define URL       "http://10.0.0.1:8000"
#define PERIOD_MS 1000
#define NOW_MS    UINT64_C(1800000000000)

static bool has_turn(uint32_t place, uint32_t count, const char *url, uint64_t wall_ms)
{
    return gv_turns_is_own((struct gv_turns){place, count}, url, PERIOD_MS, wall_ms);
}

static uint32_t count_askers(uint32_t count, uint64_t wall_ms)
{
    uint32_t askers = 0;
    for (uint32_t place = 0; place < count; place++) {
        askers += has_turn(place, count, URL, wall_ms);
    }
    return askers;
}

static void all_nodes_of_a_small_cluster_ask_and_no_more_of_a_large_one(void)
{
    static const uint32_t counts[] = {1, GV_TURNS_NODES, GV_TURNS_NODES + 1, 64, 1000};
    for (size_t i = 0; i < sizeof counts / sizeof counts[0]; i++) {
        for (uint64_t ms = 0; ms < 20 * PERIOD_MS; ms += 333) {
            CU_ASSERT_EQUAL(count_askers(counts[i], NOW_MS + ms),
                            counts[i] < GV_TURNS_NODES ? counts[i] : GV_TURNS_NODES);
        }
    }
    CU_ASSERT_TRUE(has_turn(0, 0, URL, NOW_MS));
}

static void every_node_has_a_turn_before_any_has_its_third(void)
{
    for (uint32_t place = 0; place < 61; place++) {
        uint32_t turns = 0;
        for (uint64_t period = 0; period < (61 + GV_TURNS_NODES - 1) / GV_TURNS_NODES; period++) {
            turns += has_turn(place, 61, URL, NOW_MS + period * PERIOD_MS);
        }
        GV_ASSERT_BETWEEN(turns, 1, 2);
    }
}

static void ranks_share_the_turns_of_their_engine_and_other_engines_do_not(void)
{
    bool differs = false;
    for (uint32_t place = 0; place < 64; place++) {
        bool own = has_turn(place, 64, URL, NOW_MS);
        CU_ASSERT_EQUAL(has_turn(place, 64, URL "@3", NOW_MS), own);
        differs = differs || has_turn(place, 64, "http://10.0.0.2:8000", NOW_MS) != own;
    }
    CU_ASSERT_TRUE(differs);
}

static void the_digest_changes_with_models_and_sizes_but_not_with_their_order(void)
{
    const char *const models[] = {"base", "a", "b"};
    const char *const reordered[] = {"base", "b", "a"};
    const struct gv_worker worker = {.models = models, .model_count = 3};
    struct gv_worker others[] = {worker, worker, worker, worker};
    others[0].model_count = 2;
    others[1].capacity_tokens = 1;
    others[2].context_tokens = 1;
    others[3].models = reordered;
    for (size_t i = 0; i < 4; i++) {
        CU_ASSERT_EQUAL(gv_turns_digest(&others[i]) == gv_turns_digest(&worker), i == 3);
    }
    GV_ASSERT_THAT(gv_turns_digest(&(struct gv_worker){.model_count = 0}), !=, 0);
}

GV_SUITE("routing/check_turns",
         GV_CASE(all_nodes_of_a_small_cluster_ask_and_no_more_of_a_large_one),
         GV_CASE(every_node_has_a_turn_before_any_has_its_third),
         GV_CASE(ranks_share_the_turns_of_their_engine_and_other_engines_do_not),
         GV_CASE(the_digest_changes_with_models_and_sizes_but_not_with_their_order))
