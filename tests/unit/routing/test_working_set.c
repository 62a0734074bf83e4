/* test_working_set.c - the rules of admission, one decision at a time, and the horizon. */
#include "policy_fixture.h"
#include <math.h>

#define KEY         "regular::m"
#define BLOCK       256u
#define CAPACITY    1024u /* blocks of each worker */
#define SMALL       (CAPACITY / 64)
#define FILLED      (CAPACITY * 9 / 10)
#define SESSION     100u /* blocks */
#define FILL_MS     16000.0
#define WORKERS     2u
#define NOW_MS      (WALL + 1000)
#define PREFILL_MS  (FILL_MS * SESSION / CAPACITY)
#define NO_HISTORY  0u
#define NEW_SESSION 999u

static const struct gv_standing alone = {.position = GV_POSITION_ALONE};
static const struct gv_standing behind = {.position = GV_POSITION_BEHIND,
                                          .first_reason = GV_HOLD_MEMORY};
static const struct gv_standing first = {.position = GV_POSITION_FIRST};
static const struct gv_load_belief agents = {.service = {CAPACITY * BLOCK / FILL_MS, 10, 0.1, 50},
                                             .reuse = {.period_ms = 2000, .odds = 20},
                                             .trust_permille = GV_TRUST_FULL,
                                             .is_sized = true};
static struct fixture fixture;
static uint64_t chain[2 * CAPACITY];

static const uint64_t *chain_of(uint32_t session)
{
    for (uint32_t i = 0; i < 2 * CAPACITY; i++) {
        chain[i] = ((uint64_t)session << 32 | (i + 1)) * UINT64_C(0x9E3779B97F4A7C15);
    }
    return chain;
}

static void give(uint32_t worker, uint32_t session, uint32_t blocks, uint64_t wall_ms)
{
    struct gv_operation operation;
    CU_ASSERT(gv_tries_record(fixture.tries, KEY, chain_of(session), blocks, worker, wall_ms,
                              &operation));
}

static void believe(struct gv_load_belief belief)
{
    for (uint32_t i = 0; i < WORKERS; i++) {
        gv_load_believe(fixture.load, i, belief);
    }
}

/* Worker i has session i + 1, and other sessions up to `blocks`, all in use a second ago. */
static void begin_with(const char *policy, uint32_t blocks)
{
    fixture = fixture_of(policy, WORKERS);
    believe(agents);
    for (uint32_t i = 0; i < WORKERS; i++) {
        gv_tries_set_capacity(fixture.tries, i, CAPACITY);
        give(i, i + 1, SESSION, WALL);
        give(i, i + 11, blocks - SESSION, WALL);
    }
}

static struct gv_policy_request request_of(uint32_t session, uint32_t blocks, uint32_t answered,
                                           struct gv_standing standing)
{
    return (struct gv_policy_request){.chain = chain_of(session),
                                      .count = blocks,
                                      .prompt_bytes = (uint64_t)blocks * BLOCK,
                                      .answered_bytes = (uint64_t)answered * BLOCK,
                                      .wall_ms = NOW_MS,
                                      .standing = standing};
}

static enum gv_hold_reason reason_of(uint32_t session, uint32_t blocks, uint32_t answered,
                                     struct gv_standing standing)
{
    return decide_on(&fixture, request_of(session, blocks, answered, standing)).hold.reason;
}

static enum gv_hold_reason reason_of_new(struct gv_standing standing)
{
    return reason_of(NEW_SESSION, SESSION, NO_HISTORY, standing);
}

static void a_cold_request_goes_only_if_it_fits_beside_the_working_set(void)
{
    begin_with("prefix_cost", FILLED - SESSION);
    CU_ASSERT_EQUAL(reason_of_new(alone), GV_HOLD_NONE);
    CU_ASSERT_EQUAL(reason_of_new(behind), GV_HOLD_TURN);
    CU_ASSERT_EQUAL(reason_of(NEW_SESSION, SESSION + 1, NO_HISTORY, alone), GV_HOLD_MEMORY);
    CU_ASSERT_EQUAL(reason_of(NEW_SESSION, SESSION + 1, NO_HISTORY, (struct gv_standing){0}),
                    GV_HOLD_NONE);
    fixture_free(&fixture);
}

static void it_goes_to_the_worker_that_has_room(void)
{
    for (uint32_t full = 0; full < WORKERS; full++) {
        begin_with("prefix_cost", FILLED - SESSION);
        give(full, 21, SESSION, WALL);
        take(&fixture, 1 - full, 8); /* the policy alone would choose the full one */
        struct gv_decision decision =
            decide_on(&fixture, request_of(NEW_SESSION, SESSION, NO_HISTORY, first));
        CU_ASSERT(decision.hold.reason == GV_HOLD_NONE && decision.worker == 1 - full);
        fixture_free(&fixture);
    }
}

static void warm_and_small_requests_pass_the_queue(void)
{
    begin_with("prefix_cost", CAPACITY);
    CU_ASSERT_EQUAL(reason_of(NEW_SESSION, SMALL, NO_HISTORY, behind), GV_HOLD_NONE);
    CU_ASSERT_EQUAL(reason_of(NEW_SESSION, SMALL + 1, NO_HISTORY, behind), GV_HOLD_TURN);
    CU_ASSERT_EQUAL(reason_of(1, 2 * SESSION, SESSION, behind), GV_HOLD_NONE);
    CU_ASSERT_EQUAL(reason_of(1, 2 * SESSION + 1, SESSION, behind), GV_HOLD_TURN);
    /* The same prefix without an answer in it may be a system prompt. */
    CU_ASSERT_EQUAL(reason_of(1, 2 * SESSION, NO_HISTORY, behind), GV_HOLD_TURN);
    uint32_t held = CAPACITY - SESSION;
    CU_ASSERT_EQUAL(reason_of(11, held + held / 7, NO_HISTORY, behind), GV_HOLD_NONE);
    CU_ASSERT_EQUAL(reason_of(11, held + held / 7 + 1, NO_HISTORY, behind), GV_HOLD_TURN);
    fixture_free(&fixture);
}

static void a_decode_leg_is_never_cold(void)
{
    begin_with("prefix_cost", CAPACITY);
    struct gv_policy_request request = request_of(NEW_SESSION, SESSION, NO_HISTORY, behind);
    request.pool = GV_POOL_DECODE;
    CU_ASSERT_EQUAL(decide_on(&fixture, request).hold.reason, GV_HOLD_NONE);
    request.pool = GV_POOL_PREFILL;
    CU_ASSERT_EQUAL(decide_on(&fixture, request).hold.reason, GV_HOLD_TURN);
    fixture_free(&fixture);
}

static void nothing_waits_for_a_cache_that_is_unknown_or_not_worth_it(void)
{
    struct gv_load_belief beliefs[] = {agents, agents, agents, agents};
    beliefs[0].is_sized = false;
    beliefs[1].reuse.odds = 0.1F;
    beliefs[2].reuse.period_ms = (uint32_t)FILL_MS; /* which counts only until there is a queue */
    beliefs[3].is_size_open = true;
    begin_with("prefix_cost", CAPACITY);
    CU_ASSERT_EQUAL(reason_of_new(first), GV_HOLD_MEMORY);
    for (size_t i = 0; i < sizeof beliefs / sizeof beliefs[0]; i++) {
        believe(beliefs[i]);
        CU_ASSERT_EQUAL(reason_of_new(first), i == 2 ? GV_HOLD_MEMORY : GV_HOLD_NONE);
        CU_ASSERT_EQUAL(reason_of_new(alone), GV_HOLD_NONE);
    }
    fixture_free(&fixture);
}

/* The request does not fit. An engine copes with less than 1.5 times what it could compute. */
static void an_engine_that_copes_takes_requests_until_the_queue_lasts(void)
{
    const struct gv_standing lasting = {.position = GV_POSITION_FIRST, .is_lasting = true};
    for (uint32_t blocks = CAPACITY / 2; blocks <= CAPACITY; blocks += CAPACITY / 8) {
        enum gv_hold_reason at_first = blocks < CAPACITY * 3 / 4 ? GV_HOLD_NONE : GV_HOLD_MEMORY;
        begin_with("prefix_cost", blocks);
        CU_ASSERT_EQUAL(reason_of(NEW_SESSION, CAPACITY / 2, NO_HISTORY, alone), at_first);
        CU_ASSERT_EQUAL(reason_of(NEW_SESSION, CAPACITY / 2, NO_HISTORY, first), at_first);
        CU_ASSERT_EQUAL(reason_of(NEW_SESSION, CAPACITY / 2, NO_HISTORY, lasting), GV_HOLD_MEMORY);
        fixture_free(&fixture);
    }
}

static void an_idle_worker_takes_a_prompt_of_any_size(void)
{
    begin_with("prefix_cost", CAPACITY);
    struct gv_policy_request request = request_of(NEW_SESSION, 2 * CAPACITY, NO_HISTORY, first);
    request.wall_ms = WALL + 2000;
    CU_ASSERT_EQUAL(decide_on(&fixture, request).hold.reason, GV_HOLD_MEMORY);
    request.wall_ms = WALL + 3000;
    CU_ASSERT_EQUAL(decide_on(&fixture, request).hold.reason, GV_HOLD_NONE);
    fixture_free(&fixture);
}

static void the_first_goes_without_room_when_its_credit_covers_its_prefill(void)
{
    begin_with("prefix_cost", CAPACITY);
    struct gv_policy_request request = request_of(NEW_SESSION, SESSION, NO_HISTORY, first);
    uint32_t cost_ms = decide_on(&fixture, request).hold.cost_ms;
    CU_ASSERT_DOUBLE_EQUAL(cost_ms, PREFILL_MS / WORKERS, 1);
    request.standing.credit_ms = cost_ms - 1;
    CU_ASSERT_EQUAL(decide_on(&fixture, request).hold.reason, GV_HOLD_MEMORY);
    request.standing.credit_ms = cost_ms;
    struct gv_hold hold = decide_on(&fixture, request).hold;
    CU_ASSERT(hold.reason == GV_HOLD_NONE && hold.is_forced);
    fixture_free(&fixture);
}

static void a_history_that_the_others_have_pushed_out_is_cold(void)
{
    for (uint32_t excess = 0; excess <= 1; excess++) {
        begin_with("prefix_cost", CAPACITY);
        give(0, 11, CAPACITY - SESSION + 1, NOW_MS);
        gv_tries_set_capacity(fixture.tries, 0, CAPACITY + 1 - excess);
        CU_ASSERT_EQUAL(reason_of(1, SESSION + 1, SESSION, behind),
                        excess > 0 ? GV_HOLD_TURN : GV_HOLD_NONE);
        fixture_free(&fixture);
    }
}

static void engines_get_one_long_prompt_at_a_time_once_there_is_a_queue(void)
{
    begin_with("least_load", 2 * SESSION);
    gv_load_watch_bytes(fixture.load, 0, (int64_t)SESSION * BLOCK);
    believe((struct gv_load_belief){.service = agents.service, .is_sized = true});
    CU_ASSERT_EQUAL(reason_of_new(first), GV_HOLD_NONE);
    gv_load_watch_bytes(fixture.load, 1, (int64_t)SESSION * BLOCK);
    CU_ASSERT_EQUAL(reason_of_new(first), GV_HOLD_PREFILL);
    CU_ASSERT_EQUAL(reason_of_new(alone), GV_HOLD_NONE); /* 1.6 s of prefill are ahead */
    for (uint32_t i = 0; i < WORKERS; i++) {
        gv_load_watch_bytes(fixture.load, i, (int64_t)SESSION * BLOCK);
    }
    CU_ASSERT_EQUAL(reason_of_new(alone), GV_HOLD_PREFILL);
    fixture_free(&fixture);
}

static void tenants_wait_for_slots_and_leave_one_to_urgent_requests(void)
{
    const uint32_t slots = 4;
    struct gv_standing tenant = {.position = GV_POSITION_ALONE, .yields_slots = true};
    struct gv_standing polite = tenant;
    polite.leaves_slot = true;
    begin_with("prefix_cost", 2 * SESSION);
    for (uint32_t i = 0; i < 2 * WORKERS; i++) { /* the second report makes the limit certain */
        gv_load_hear(fixture.load, i % WORKERS,
                     &(struct gv_load_report){.at_ms = i + 1, .running = slots, .waiting = 1});
    }
    for (uint32_t load = 0; load <= WORKERS * (slots + 2); load++) {
        CU_ASSERT_EQUAL(reason_of(NEW_SESSION, 1, NO_HISTORY, alone), GV_HOLD_NONE);
        CU_ASSERT_EQUAL(reason_of(NEW_SESSION, 1, NO_HISTORY, tenant),
                        load < WORKERS * (slots + 2) ? GV_HOLD_NONE : GV_HOLD_SLOTS);
        CU_ASSERT_EQUAL(reason_of(NEW_SESSION, 1, NO_HISTORY, polite),
                        load < WORKERS * slots - 1 ? GV_HOLD_NONE : GV_HOLD_SLOTS);
        take(&fixture, load % WORKERS, 1);
    }
    /* Urgent requests may keep all slots taken for ever. */
    tenant.position = GV_POSITION_FIRST;
    struct gv_hold hold = decide_on(&fixture, request_of(NEW_SESSION, 1, NO_HISTORY, tenant)).hold;
    CU_ASSERT_EQUAL(hold.reason, GV_HOLD_SLOTS);
    CU_ASSERT_DOUBLE_EQUAL(hold.cost_ms, 50.0 * 10 / slots / WORKERS, 1);
    tenant.credit_ms = hold.cost_ms;
    CU_ASSERT_EQUAL(reason_of(NEW_SESSION, 1, NO_HISTORY, tenant), GV_HOLD_NONE);
    fixture_free(&fixture);
}

/* ---- the horizon ---- */

static void the_period_is_the_mean_of_exponential_pauses(void)
{
    struct gv_prng prng;
    gv_prng_init(&prng, 1);
    for (uint32_t mean_ms = 2000; mean_ms <= 200000; mean_ms *= 10) {
        struct gv_reuse_sums sums = {.of = {0}};
        CU_ASSERT_EQUAL(gv_reuse_of(&sums).period_ms, 0);
        for (int i = 0; i < 4000; i++) {
            uint64_t age_ms = (uint64_t)(-log(1 - gv_prng_unit(&prng)) * mean_ms);
            struct gv_reuse_sums sample = gv_reuse_sample(5, 100, i % 2 == 0 ? 100 : 0, age_ms);
            gv_reuse_add(&sums, &sample);
        }
        CU_ASSERT_DOUBLE_EQUAL(gv_reuse_of(&sums).period_ms, mean_ms, mean_ms / 10.0);
        CU_ASSERT_DOUBLE_EQUAL(gv_reuse_of(&sums).odds, 20, 0.01);
    }
}

static void the_horizon_grows_with_reuse_and_with_the_cost_of_a_miss(void)
{
    struct gv_reuse reuse = {.period_ms = 10000, .odds = 2};
    CU_ASSERT_EQUAL(gv_reuse_horizon_ms(reuse, 20000, 0, false), 0);
    CU_ASSERT_DOUBLE_EQUAL(gv_reuse_horizon_ms(reuse, 50000, 0, false), 10000 * log(4), 1);
    /* Where thrashing makes up most of the period, the pauses are short. */
    CU_ASSERT_DOUBLE_EQUAL(gv_reuse_horizon_ms(reuse, 10000, 0.8, false), 10000 * log(4), 1);
    CU_ASSERT_EQUAL(gv_reuse_horizon_ms(reuse, 10000, 5, false), 30000);
    CU_ASSERT_DOUBLE_EQUAL(gv_reuse_horizon_ms(reuse, 25000, 0, true), 10000 * log(4), 1);
    CU_ASSERT_EQUAL(gv_reuse_horizon_ms(reuse, 5000, 0, true), 0);
    reuse.odds = 1000;
    CU_ASSERT_EQUAL(gv_reuse_horizon_ms(reuse, 20000, 0, false), 30000);
    CU_ASSERT_EQUAL(gv_reuse_horizon_ms(reuse, 10000, 0, false), 0);
}

GV_SUITE("routing/working_set", GV_CASE(a_cold_request_goes_only_if_it_fits_beside_the_working_set),
         GV_CASE(it_goes_to_the_worker_that_has_room),
         GV_CASE(warm_and_small_requests_pass_the_queue), GV_CASE(a_decode_leg_is_never_cold),
         GV_CASE(nothing_waits_for_a_cache_that_is_unknown_or_not_worth_it),
         GV_CASE(an_engine_that_copes_takes_requests_until_the_queue_lasts),
         GV_CASE(an_idle_worker_takes_a_prompt_of_any_size),
         GV_CASE(the_first_goes_without_room_when_its_credit_covers_its_prefill),
         GV_CASE(a_history_that_the_others_have_pushed_out_is_cold),
         GV_CASE(engines_get_one_long_prompt_at_a_time_once_there_is_a_queue),
         GV_CASE(tenants_wait_for_slots_and_leave_one_to_urgent_requests),
         GV_CASE(the_period_is_the_mean_of_exponential_pauses),
         GV_CASE(the_horizon_grows_with_reuse_and_with_the_cost_of_a_miss))
