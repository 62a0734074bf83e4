/*
 * Simulated clusters with random faults: for a fixed set of seeds, all nodes must agree afterwards.
 */
#include "support/suite.h"
#include "vinesim/sim_run.h"

#include <string.h>

#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
#define SEEDS        60 /* sanitizers make a run several times slower */
#define LARGER_COUNT 3
#define LIST_SEEDS   20
#else
#define SEEDS        160
#define LARGER_COUNT 5
#define LIST_SEEDS   300
#endif

#define ALL_NAMES                                                                                  \
    "cut,partition,oneway,crash,restart,pause,duplicate,evict,overrun,corrupt,hostile,slow,clock," \
    "disk,twin,pair,lossy,notcp,noudp,mtu,nat,delay,reuse,records,few,mixed"

static void run_seeds(struct sim_options options, uint64_t first, uint64_t last)
{
    for (uint64_t seed = first; seed <= last; seed++) {
        struct sim_result result;
        sim_run(&options, seed, &result);
        if (result.failed) {
            printf("seed %llu: %s\n", (unsigned long long)seed, result.wrong);
            for (uint32_t i = 0; i < result.tail_count; i++) {
                printf("  %s\n", result.tail[i]);
            }
        }
        CU_ASSERT_FALSE(result.failed);
        GV_ASSERT_THAT(result.operations, >, 0);
    }
}

static void all_nodes_agree_after_random_faults(void)
{
    run_seeds((struct sim_options){.seconds = 20, .loss = -1, .faults = SIM_ALL}, 1, SEEDS);
}

static void larger_clusters_agree_after_random_faults(void)
{
    static const uint32_t counts[] = {12, 24, 33, 48, 64}; /* beyond 32 batches are relayed */
    for (uint64_t i = 0; i < LARGER_COUNT; i++) {
        run_seeds(
            (struct sim_options){
                .node_count = counts[i], .seconds = 5, .loss = 0.02, .faults = SIM_ALL},
            i + 1, i + 1);
    }
}

static void connected_nodes_share_all_their_state_while_faults_last(void)
{
    struct sim_options options = {
        .seconds = 20, .loss = 0, .faults = SIM_LASTING | SIM_FAULT_RESTART | SIM_RECORDS};
    uint32_t injected = 0;
    for (uint64_t seed = 1; seed <= SEEDS / 10; seed++) {
        struct sim_result result;
        sim_run(&options, seed, &result);
        CU_ASSERT_STRING_EQUAL(result.wrong, "");
        for (uint32_t i = 0; i < SIM_FAULT_COUNT; i++) {
            injected |= (uint32_t)(result.injected[i] > 0) << i;
        }
    }
    CU_ASSERT_EQUAL(injected & SIM_LASTING, SIM_LASTING);
}

static void listed_workers_stay_and_others_go_amid_random_faults(void)
{
    struct sim_options options = {.seconds = 20, .loss = -1, .faults = SIM_ALL, .lists = true};
    run_seeds(options, 1, LIST_SEEDS);
    options.node_count = 34; /* lists are relayed */
    options.seconds = 10;
    run_seeds(options, 1, LIST_SEEDS / 100);
}

/* Regressions: each of these seeds has failed because of another bug. */
static void seeds_that_found_a_bug_pass(void)
{
    static const uint64_t seeds[] = {111, 152, 171, 353};
    for (size_t i = 0; i < sizeof seeds / sizeof seeds[0]; i++) {
        run_seeds((struct sim_options){.seconds = 20, .loss = -1, .faults = SIM_FAULTS}, seeds[i],
                  seeds[i]);
    }
    /* A restart that a node learned of late, and a suspicion that reached no other node. */
    static const uint64_t ranged[] = {1088, 1498, 965};
    for (size_t i = 0; i < sizeof ranged / sizeof ranged[0]; i++) {
        run_seeds(
            (struct sim_options){
                .node_least = 3, .node_count = 64, .seconds = 10, .loss = -1, .faults = SIM_FAULTS},
            ranged[i], ranged[i]);
    }
    /* The last node that had the middle of a log stopped. Only comparing live entries finds that.
     */
    static const uint64_t gone[] = {235, 275};
    for (size_t i = 0; i < sizeof gone / sizeof gone[0]; i++) {
        run_seeds((struct sim_options){.seconds = 20,
                                       .loss = -1,
                                       .faults = SIM_FAULTS & ~(SIM_FAULT_CLOCK | SIM_FAULT_SLOW)},
                  gone[i], gone[i]);
    }
    /* A node came back over two sessions, and its records were requested over the one that ended.
     */
    run_seeds((struct sim_options){.node_least = 3,
                                   .node_count = 64,
                                   .seconds = 10,
                                   .loss = -1,
                                   .faults = SIM_ALL & ~SIM_LASTING},
              1434, 1434);
    run_seeds((struct sim_options){.seconds = 20, .loss = -1, .faults = SIM_FAULT_CORRUPT}, 9, 9);
    run_seeds((struct sim_options){.seconds = 20,
                                   .loss = -1,
                                   .faults = SIM_FAULT_SLOW | SIM_FAULT_RESTART | SIM_FAULT_CRASH},
              36, 36);
}

/* Regressions of seeds that converged late: one direction of a session had delivered no complete
 * message for seconds; a clock a day ahead had expired the logs of earlier starts. */
static void seeds_that_converged_late_take_seconds(void)
{
    static const uint64_t seeds[] = {1361, 312};
    for (size_t i = 0; i < sizeof seeds / sizeof seeds[0]; i++) {
        struct sim_result result;
        struct sim_options options = {
            .node_least = 3, .node_count = 64, .seconds = 10, .loss = -1, .faults = SIM_FAULTS};
        sim_run(&options, seeds[i], &result);
        CU_ASSERT_FALSE(result.failed);
        GV_ASSERT_THAT(result.converged_ms, <=, 8000);
    }
}

/* Comparing live entries can hide a bug of log replication. As long as no node restarts and no log
 * overruns, replication alone must deliver everything, whatever happens to sessions and datagrams.
 */
static void logs_alone_deliver_every_operation(void)
{
    struct sim_options options = {.seconds = 20,
                                  .loss = -1,
                                  .faults = SIM_FAULT_CUT | SIM_FAULT_PARTITION | SIM_FAULT_ONEWAY |
                                            SIM_FAULT_PAUSE | SIM_FAULT_DUPLICATE |
                                            SIM_FAULT_EVICT | SIM_RECORDS | SIM_FEW_SEEDS};
    for (uint64_t seed = 1; seed <= SEEDS / 10; seed++) {
        struct sim_result result;
        sim_run(&options, seed, &result);
        CU_ASSERT_FALSE(result.failed);
        CU_ASSERT_EQUAL(result.repaired, 0);
        if (result.failed || result.repaired != 0) {
            printf("seed %llu: %s; %llu mended\n", (unsigned long long)seed, result.wrong,
                   (unsigned long long)result.repaired);
        }
    }
}

/* Without loss and faults any death is false, and fails the run. */
static void without_faults_no_node_is_declared_dead(void)
{
    run_seeds((struct sim_options){.node_count = 8, .seconds = 60, .loss = 0, .faults = 0}, 1, 3);
}

/* 5 % loss, and at any time 1 % of the nodes are paused for 2 s: any death fails the run. */
static void nodes_paused_for_two_seconds_are_not_declared_dead(void)
{
    run_seeds((struct sim_options){.node_count = 16, .seconds = 120, .loss = 0.05, .pauses = true},
              1, 2);
}

static void repeated_session_resets_lose_no_operation(void)
{
    run_seeds(
        (struct sim_options){.seconds = 20, .loss = 0, .faults = SIM_FAULT_CUT | SIM_FAULT_OVERRUN},
        1, 15);
}

static void one_seed_gives_one_run_byte_for_byte(void)
{
    struct sim_options options = {.seconds = 20, .loss = -1, .faults = SIM_ALL};
    for (uint64_t seed = 500; seed < 505; seed++) {
        struct sim_result once, again, other;
        sim_run(&options, seed, &once);
        sim_run(&options, seed, &again);
        sim_run(&options, seed + 100, &other);
        CU_ASSERT_EQUAL(once.hash, again.hash);
        CU_ASSERT_EQUAL(once.events, again.events);
        CU_ASSERT_NOT_EQUAL(once.hash, other.hash);
    }
}

static void faults_are_parsed_by_name(void)
{
    uint32_t faults = 0;
    CU_ASSERT(faults_parse("cut,pause", &faults));
    CU_ASSERT_EQUAL(faults, (uint32_t)(SIM_FAULT_CUT | SIM_FAULT_PAUSE));
    CU_ASSERT(faults_parse(ALL_NAMES, &faults));
    CU_ASSERT_EQUAL(faults, (uint32_t)SIM_ALL);
    CU_ASSERT_FALSE(faults_parse("cut,rain", &faults));
}

GV_SUITE("sim/vinesim", GV_CASE(all_nodes_agree_after_random_faults),
         GV_CASE(larger_clusters_agree_after_random_faults),
         GV_CASE(connected_nodes_share_all_their_state_while_faults_last),
         GV_CASE(listed_workers_stay_and_others_go_amid_random_faults),
         GV_CASE(seeds_that_found_a_bug_pass), GV_CASE(seeds_that_converged_late_take_seconds),
         GV_CASE(logs_alone_deliver_every_operation),
         GV_CASE(without_faults_no_node_is_declared_dead),
         GV_CASE(nodes_paused_for_two_seconds_are_not_declared_dead),
         GV_CASE(repeated_session_resets_lose_no_operation),
         GV_CASE(one_seed_gives_one_run_byte_for_byte), GV_CASE(faults_are_parsed_by_name))
