/* swapping_fixture.h - sessions that come to the workers of one node, for the tests of admission.
 */
#ifndef GV_TESTS_UNIT_ROUTING_SWAPPING_FIXTURE_H
#define GV_TESTS_UNIT_ROUTING_SWAPPING_FIXTURE_H

#include "placement_fixture.h"

#define CAPACITY     1000U /* blocks of each worker */
#define LIMIT        970U  /* at first */
#define FILLED       873U
#define FILLED_IDLE  921U /* the same where no request runs */
#define SHORT        15U
#define SESSION      100U
#define BLOCK_MS     20.0 /* to compute one */
#define HORIZON_S    10U
#define BLOCK_TOKENS 64U
#define NEW_SESSION  999U

static const struct gv_queue_status exempt = {.position = GV_POSITION_EXEMPT};
static const struct gv_queue_status alone = {.position = GV_POSITION_ALONE};
static const struct gv_queue_status behind = {.position = GV_POSITION_BEHIND,
                                              .first_reason = GV_HOLD_MEMORY};
static const struct gv_queue_status first = {.position = GV_POSITION_FIRST, .is_suspended = true};

static struct node node;
static struct gv_swapper swapper;

/* One request. Its answers take no memory, so that sizes are exact. */
struct turn {
    struct gv_plan plan;
    uint64_t chain[2 * CAPACITY];
    struct gv_reservation reservation;
    struct gv_slice routing_key;
    const struct gv_worker *worker;
};

static inline uint64_t wall_ms(void)
{
    return WALL_MS + node.now_ms;
}

static inline void set_speed(uint32_t worker, double block_ms)
{
    gv_load_believe(node.placement.load, worker,
                    (struct gv_load_belief){.service = {BLOCK_BYTES / block_ms, 10, 0.1, 1},
                                            .trust_permille = GV_TRUST_FULL,
                                            .is_sized = true});
}

static inline void set_contention(uint32_t worker, double level)
{
    gv_load_swap_state(node.placement.load, worker)->contention = level;
}

/* The workers list `model`; with NULL they serve any. They have thrashed a moment ago. */
static inline void begin_with(const char *policy, uint32_t count, const char *model)
{
    open_node_with(&node, policy, count, model, 100);
    swapper = gv_placement_swapper(&node.placement);
    for (uint32_t i = 0; i < count; i++) {
        set_speed(i, BLOCK_MS);
        set_contention(i, 2);
        gv_tries_set_capacity(node.placement.tries, i, CAPACITY);
    }
}

/* A prompt of a session. `answered` of its blocks reach to the end of its last answer. */
static inline struct turn *prepare(struct turn *turn, uint32_t session, uint32_t blocks,
                                   uint32_t answered)
{
    static char key[] = "regular::m";
    for (uint32_t i = 0; i < blocks; i++) {
        turn->chain[i] = ((uint64_t)session << 32 | (i + 1)) * UINT64_C(0x9E3779B97F4A7C15);
    }
    turn->routing_key = gv_slice_text("");
    turn->plan = (struct gv_plan){.model = gv_slice_text("m"),
                                  .records = true,
                                  .text_bytes = (uint64_t)blocks * BLOCK_BYTES,
                                  .answered_bytes = (uint64_t)answered * BLOCK_BYTES,
                                  .opening_bytes =
                                      (uint64_t)(answered > 0 ? SESSION / 4 : blocks) * BLOCK_BYTES,
                                  .leg_count = 1,
                                  .legs = {{.key = key,
                                            .chain = turn->chain,
                                            .count = blocks,
                                            .asked = turn->chain,
                                            .asked_count = answered}}};
    if (answered > 0) {
        turn->plan.session =
            (struct gv_session){.turns = 1, .worker = GV_WORKERS_MAX, .blocks = (uint16_t)answered};
    }
    return turn;
}

static inline enum gv_hold_reason pick_as(struct turn *turn, struct gv_queue_status queue_status,
                                          bool dry)
{
    struct gv_placement_query query = {.plan = &turn->plan,
                                       .routing_key = turn->routing_key,
                                       .now_ms = node.now_ms,
                                       .wall_ms = wall_ms(),
                                       .queue_status = queue_status,
                                       .dry = dry};
    turn->reservation = (struct gv_reservation){.has_load = false};
    turn->worker = gv_placement_pick(&node.placement, node.view, &query, &turn->reservation).worker;
    return turn->reservation.decision.hold.reason;
}

/* What the request would wait for. Nothing changes. */
static inline enum gv_hold_reason reason_of(uint32_t session, uint32_t blocks, uint32_t answered,
                                            struct gv_queue_status queue_status)
{
    static struct turn turn;
    return pick_as(prepare(&turn, session, blocks, answered), queue_status, true);
}

/* The request is sent, or held for the reason that is returned. */
static inline enum gv_hold_reason arrive(struct turn *turn, struct gv_queue_status queue_status)
{
    enum gv_hold_reason reason = pick_as(turn, queue_status, false);
    if (reason == GV_HOLD_NONE) {
        CU_ASSERT_PTR_NOT_NULL_FATAL(turn->worker);
        gv_placement_record(&node.placement, &turn->plan, turn->worker, turn->routing_key,
                            &turn->reservation);
    }
    return reason;
}

static inline void answer(struct turn *turn, uint32_t cached_blocks, bool has_cached)
{
    const struct gv_placement_answer answer = {
        .prompt_tokens = (uint64_t)turn->plan.legs[0].count * BLOCK_TOKENS,
        .cached_tokens = (uint64_t)cached_blocks * BLOCK_TOKENS,
        .has_cached = has_cached,
        .is_timed = true,
        .total_us = (wall_ms() - turn->reservation.wall_ms) * 1000};
    (void)gv_placement_finish(&node.placement, &turn->reservation, GV_BREAKER_GOOD, node.now_ms);
    (void)gv_placement_learn(&node.placement, &turn->plan, &turn->reservation, &answer);
}

/* A session has had a turn at this worker just now. */
static inline void give_under(const char *key, uint32_t worker, uint32_t session, uint32_t blocks)
{
    static struct turn turn;
    struct gv_operation operation;
    CU_ASSERT(gv_tries_record(node.placement.tries, key, prepare(&turn, session, blocks, 0)->chain,
                              blocks, worker, wall_ms(), &operation));
}

static inline void give(uint32_t worker, uint32_t session, uint32_t blocks)
{
    give_under("regular::m", worker, session, blocks);
}

static inline struct gv_working_set set_of(uint32_t worker)
{
    return gv_working_set_of(&swapper, NULL, worker, wall_ms());
}

#endif
