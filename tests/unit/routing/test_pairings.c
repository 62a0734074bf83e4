/* test_pairings.c - which prefill and decode engines are known to work with each other. */
#include "grapevine/base/prng.h"
#include "grapevine/routing/health/pairings.h"
#include "support/suite.h"

#define NOW_MS 1000u

static uint32_t fail_often(struct gv_pairings *pairings, uint32_t prefill, uint32_t decode)
{
    for (uint32_t i = 1; i < GV_PAIRINGS_FAILURES; i++) {
        CU_ASSERT_EQUAL(gv_pairings_note_failure(pairings, prefill, decode, NOW_MS), 0);
        CU_ASSERT_EQUAL(gv_pairings_judge(pairings, prefill, decode, NOW_MS), GV_PAIRING_DOUBTED);
    }
    return gv_pairings_note_failure(pairings, prefill, decode, NOW_MS);
}

static void failures_of_one_pair_rule_out_all_pairs_of_their_groups(void)
{
    struct gv_pairings *pairings = gv_pairings_new();
    gv_pairings_note_success(pairings, 0, 10);
    gv_pairings_note_success(pairings, 1, 11);
    CU_ASSERT_EQUAL(gv_pairings_judge(pairings, 0, 11, NOW_MS), GV_PAIRING_UNKNOWN);
    CU_ASSERT_FALSE(gv_pairings_avoids_any(pairings, NOW_MS));
    CU_ASSERT_EQUAL(fail_often(pairings, 0, 11), GV_PAIRINGS_AVOID_MS);
    gv_pairings_note_success(pairings, 2, 11);
    CU_ASSERT_EQUAL(gv_pairings_judge(pairings, 2, 10, NOW_MS), GV_PAIRING_AVOIDED);
    CU_ASSERT_EQUAL(gv_pairings_judge(pairings, 11, 1, NOW_MS), GV_PAIRING_PROVEN);
    gv_pairings_reset(pairings, 2);
    CU_ASSERT_EQUAL(gv_pairings_judge(pairings, 2, 10, NOW_MS), GV_PAIRING_UNKNOWN);
    gv_pairings_note_success(pairings, 1, 10);
    CU_ASSERT_EQUAL(gv_pairings_judge(pairings, 0, 11, NOW_MS), GV_PAIRING_PROVEN);
    gv_pairings_free(pairings);
}

static void avoidance_ends_and_doubles_up_to_its_limit(void)
{
    struct gv_pairings *pairings = gv_pairings_new();
    uint64_t now_ms = NOW_MS;
    uint32_t avoid_ms = fail_often(pairings, 0, 1);
    for (int round = 0; round < 8; round++) {
        now_ms += avoid_ms;
        CU_ASSERT_TRUE(gv_pairings_avoids_any(pairings, now_ms - 1));
        CU_ASSERT_EQUAL(gv_pairings_judge(pairings, 0, 1, now_ms - 1), GV_PAIRING_AVOIDED);
        CU_ASSERT_EQUAL(gv_pairings_note_failure(pairings, 0, 1, now_ms - 1), 0);
        CU_ASSERT_FALSE(gv_pairings_avoids_any(pairings, now_ms));
        CU_ASSERT_EQUAL(gv_pairings_judge(pairings, 0, 1, now_ms), GV_PAIRING_DOUBTED);
        uint32_t next_ms = gv_pairings_note_failure(pairings, 0, 1, now_ms);
        if (next_ms != 2 * avoid_ms) {
            CU_ASSERT_EQUAL(next_ms, GV_PAIRINGS_AVOID_MAX_MS);
        }
        avoid_ms = next_ms;
    }
    CU_ASSERT_EQUAL(avoid_ms, GV_PAIRINGS_AVOID_MAX_MS);
    gv_pairings_free(pairings);
}

static void the_oldest_conflict_gives_way(void)
{
    struct gv_pairings *pairings = gv_pairings_new();
    for (uint32_t i = 1; i <= GV_PAIRINGS_CONFLICTS_MAX + 1; i++) {
        (void)gv_pairings_note_failure(pairings, 0, i, NOW_MS + i);
        CU_ASSERT_EQUAL(gv_pairings_judge(pairings, 0, 1, NOW_MS),
                        i <= GV_PAIRINGS_CONFLICTS_MAX ? GV_PAIRING_DOUBTED : GV_PAIRING_UNKNOWN);
    }
    CU_ASSERT_EQUAL(gv_pairings_judge(pairings, 0, 2, NOW_MS), GV_PAIRING_DOUBTED);
    gv_pairings_free(pairings);
}

/* Engines change their version unnoticed. Each pool keeps two engines of each version. */
static void random_fleets_are_learnt_with_few_failures_also_after_a_change(void)
{
    for (uint64_t seed = 0; seed < 40; seed++) {
        struct gv_prng prng;
        gv_prng_init(&prng, seed);
        struct gv_pairings *pairings = gv_pairings_new();
        uint32_t size = 6 + (uint32_t)(gv_prng_next(&prng) % 44);
        uint32_t version_count = 2 + (uint32_t)(seed % 2);
        uint32_t versions[100];
        for (uint64_t now_ms = 0; now_ms < 3 * GV_PAIRINGS_AVOID_MAX_MS;
             now_ms += GV_PAIRINGS_AVOID_MAX_MS) {
            for (uint32_t i = 0; i < 2 * size; i++) {
                versions[i] =
                    (uint32_t)((i % size < 6 ? i % size : gv_prng_next(&prng)) % version_count);
            }
            uint32_t failure_counts[2] = {0, 0};
            for (uint32_t i = 0; i < 400 * size; i++) {
                uint32_t prefill = (uint32_t)(gv_prng_next(&prng) % size);
                uint32_t decode = size + (uint32_t)(gv_prng_next(&prng) % size);
                if (gv_pairings_judge(pairings, prefill, decode, now_ms) == GV_PAIRING_AVOIDED) {
                    continue;
                }
                if (versions[prefill] == versions[decode]) {
                    gv_pairings_note_success(pairings, prefill, decode);
                } else {
                    (void)gv_pairings_note_failure(pairings, prefill, decode, now_ms);
                    failure_counts[i >= 200 * size] += 1;
                }
            }
            GV_ASSERT_THAT(failure_counts[0], <=, 20 * size);
            CU_ASSERT_EQUAL(failure_counts[1], 0);
        }
        gv_pairings_free(pairings);
    }
}

GV_SUITE("routing/pairings", GV_CASE(failures_of_one_pair_rule_out_all_pairs_of_their_groups),
         GV_CASE(avoidance_ends_and_doubles_up_to_its_limit),
         GV_CASE(the_oldest_conflict_gives_way),
         GV_CASE(random_fleets_are_learnt_with_few_failures_also_after_a_change))
