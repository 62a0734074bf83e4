/* test_breakers.c - the breakers of a node, used by several threads at once. */
#include "grapevine/routing/health/breakers.h"
#include "grapevine/routing/workers/worker.h"
#include "support/suite.h"
#include <pthread.h>
#include <stdatomic.h>

#define LOOPS  4
#define ROUNDS 2000

static struct gv_breakers *breakers_of(uint32_t trips, uint32_t closes)
{
    struct gv_breakers *breakers = NULL;
    struct gv_breaker_limits limits = {
        .trip_count = trips, .close_count = closes, .window_ms = 800, .cooldown_ms = 1000};
    CU_ASSERT_EQUAL_FATAL(gv_breakers_new(limits, &breakers), GV_OK);
    return breakers;
}

static void fail(struct gv_breakers *breakers, uint32_t worker, uint64_t now_ms)
{
    uint32_t epoch = 0;
    struct gv_breaker_turn turn;
    CU_ASSERT_EQUAL_FATAL(gv_breakers_admit(breakers, worker, now_ms, &epoch, &turn), GV_OK);
    (void)gv_breakers_report(breakers, worker, epoch, GV_BREAKER_FAILED, now_ms);
}

static void failures_of_all_loops_count_for_their_worker_only(void)
{
    struct gv_breakers *breakers = breakers_of(2, 1);
    fail(breakers, 7, 5);
    CU_ASSERT_EQUAL(gv_breakers_state(breakers, 7), GV_BREAKER_CLOSED);
    fail(breakers, 7, 5);
    CU_ASSERT_EQUAL(gv_breakers_state(breakers, 7), GV_BREAKER_OPEN);
    CU_ASSERT_FALSE(gv_breakers_can_admit(breakers, 7, 6));
    CU_ASSERT_TRUE(gv_breakers_can_admit(breakers, 7 + 64, 6)); /* uses the same lock */
    CU_ASSERT_TRUE(gv_breakers_can_admit(breakers, GV_WORKERS_MAX - 1, 6));
    gv_breakers_free(breakers);
}

static void a_success_after_a_failure_resets_the_shared_count(void)
{
    struct gv_breakers *breakers = breakers_of(2, 1);
    uint32_t epoch = 0;
    struct gv_breaker_turn turn;
    fail(breakers, 1, 5);
    CU_ASSERT_EQUAL_FATAL(gv_breakers_admit(breakers, 1, 5, &epoch, &turn), GV_OK);
    (void)gv_breakers_report(breakers, 1, epoch, GV_BREAKER_GOOD, 5);
    fail(breakers, 1, 5);
    CU_ASSERT_EQUAL(gv_breakers_state(breakers, 1), GV_BREAKER_CLOSED);
    gv_breakers_free(breakers);
}

static void a_new_worker_with_a_used_index_has_a_closed_breaker(void)
{
    struct gv_breakers *breakers = breakers_of(2, 1);
    uint32_t epoch = 0;
    struct gv_breaker_turn turn;
    CU_ASSERT_EQUAL_FATAL(gv_breakers_admit(breakers, 1, 5, &epoch, &turn), GV_OK);
    fail(breakers, 1, 5);
    gv_breakers_reset(breakers, 1);
    (void)gv_breakers_report(breakers, 1, epoch, GV_BREAKER_FAILED, 5); /* of the old worker */
    fail(breakers, 1, 5);
    CU_ASSERT_EQUAL(gv_breakers_state(breakers, 1), GV_BREAKER_CLOSED);
    fail(breakers, 1, 5);
    CU_ASSERT_EQUAL(gv_breakers_state(breakers, 1), GV_BREAKER_OPEN);
    gv_breakers_reset(breakers, 1);
    CU_ASSERT_EQUAL(gv_breakers_state(breakers, 1), GV_BREAKER_CLOSED);
    gv_breakers_free(breakers);
}

static void each_call_returns_the_change_of_state(void)
{
    struct gv_breakers *breakers = breakers_of(1, 1);
    uint32_t epoch = 0;
    struct gv_breaker_turn turn;
    CU_ASSERT_EQUAL_FATAL(gv_breakers_admit(breakers, 1, 5, &epoch, &turn), GV_OK);
    CU_ASSERT_EQUAL(turn.from, turn.to);
    turn = gv_breakers_report(breakers, 1, epoch, GV_BREAKER_FAILED, 5);
    CU_ASSERT_EQUAL(turn.from, GV_BREAKER_CLOSED);
    CU_ASSERT_EQUAL(turn.to, GV_BREAKER_OPEN);
    CU_ASSERT_EQUAL(gv_breakers_admit(breakers, 1, 1004, &epoch, &turn), GV_EREFUSED);
    CU_ASSERT_EQUAL(gv_breakers_admit(breakers, 1, 1005, &epoch, &turn), GV_OK);
    CU_ASSERT_EQUAL(turn.to, GV_BREAKER_TRIAL);
    CU_ASSERT_EQUAL(gv_breakers_admit(breakers, 1, 1005, &epoch, &turn), GV_EREFUSED);
    gv_breakers_free(breakers);
}

/* ---- threads ---- */

struct crowd {
    struct gv_breakers *breakers;
    pthread_barrier_t gate;
    atomic_int admitted;
    atomic_int wrong;
};

/* In every round the cooldown has just ended, and every thread asks for the trial request. */
static void *try_it(void *arg)
{
    struct crowd *crowd = arg;
    for (uint64_t round = 1; round <= ROUNDS; round++) {
        uint32_t epoch = 0;
        struct gv_breaker_turn turn;
        uint64_t now_ms = round * 1000;
        pthread_barrier_wait(&crowd->gate);
        bool mine = gv_breakers_can_admit(crowd->breakers, 3, now_ms) &&
                    gv_breakers_admit(crowd->breakers, 3, now_ms, &epoch, &turn) == GV_OK;
        atomic_fetch_add(&crowd->admitted, mine ? 1 : 0);
        pthread_barrier_wait(&crowd->gate);
        if (mine) { /* all other threads have asked by now */
            if (atomic_exchange(&crowd->admitted, 0) != 1) {
                atomic_fetch_add(&crowd->wrong, 1);
            }
            (void)gv_breakers_report(crowd->breakers, 3, epoch, GV_BREAKER_FAILED, now_ms);
        }
    }
    return NULL;
}

static void only_one_of_several_threads_gets_the_trial_request(void)
{
    struct crowd crowd = {.breakers = breakers_of(1, 1)};
    pthread_t loops[LOOPS];
    fail(crowd.breakers, 3, 0);
    CU_ASSERT_EQUAL_FATAL(pthread_barrier_init(&crowd.gate, NULL, LOOPS), 0);
    for (int i = 0; i < LOOPS; i++) {
        CU_ASSERT_EQUAL_FATAL(pthread_create(&loops[i], NULL, try_it, &crowd), 0);
    }
    for (int i = 0; i < LOOPS; i++) {
        pthread_join(loops[i], NULL);
    }
    CU_ASSERT_EQUAL(atomic_load(&crowd.wrong), 0);
    CU_ASSERT_EQUAL(atomic_load(&crowd.admitted), 0);
    pthread_barrier_destroy(&crowd.gate);
    gv_breakers_free(crowd.breakers);
}

/* The window is 800 ms, so the failure counts again after a second. */
static void repeated_failures_of_one_request_are_recognised(void)
{
    struct gv_breakers *breakers = breakers_of(2, 1);
    CU_ASSERT_FALSE(gv_breakers_know_failure(breakers, 1, 77, 5000));
    CU_ASSERT_TRUE(gv_breakers_know_failure(breakers, 1, 77, 5900));
    CU_ASSERT_FALSE(gv_breakers_know_failure(breakers, 2, 77, 5900));
    CU_ASSERT_FALSE(gv_breakers_know_failure(breakers, 1, UINT64_C(77) << 32, 5900));
    CU_ASSERT_FALSE(gv_breakers_know_failure(breakers, 1, 77, 6900));
    gv_breakers_free(breakers);
}

GV_SUITE("routing/breakers", GV_CASE(failures_of_all_loops_count_for_their_worker_only),
         GV_CASE(a_success_after_a_failure_resets_the_shared_count),
         GV_CASE(a_new_worker_with_a_used_index_has_a_closed_breaker),
         GV_CASE(each_call_returns_the_change_of_state),
         GV_CASE(only_one_of_several_threads_gets_the_trial_request),
         GV_CASE(repeated_failures_of_one_request_are_recognised))
