/* test_queues_forecast.c - the wait by which requests leave a queue for a fallback. */
#include "grapevine/routing/admission/queues.h"
#include "support/suite.h"

#define KEY     "regular::m"
#define STEP_MS 100

static struct gv_queues *queues;
static uint64_t wall_ms = 1000000;

static void ignore(struct gv_queued *request)
{
    (void)request;
}

/* One request joins the queue, waits so long, and is released or leaves. Returns its forecast. */
static uint64_t pass_through(uint64_t wait_ms, bool is_released)
{
    struct gv_queued request = {.sender = {.weight = 1, .priority = GV_PRIORITY_DEFAULT},
                                .on_first = ignore};
    const struct gv_hold hold = {.reason = GV_HOLD_NONE};
    uint32_t again_ms = 0;
    wall_ms += STEP_MS;
    (void)gv_queues_tick(queues, wall_ms, NULL, NULL);
    CU_ASSERT_EQUAL(gv_queues_hold(queues, KEY, &request, GV_HOLD_MEMORY, wall_ms, &again_ms),
                    GV_OK);
    uint64_t forecast_ms = gv_queues_forecast(queues, KEY, &request, wall_ms);
    for (uint64_t end_ms = wall_ms + wait_ms; wall_ms < end_ms; wall_ms += STEP_MS) {
        (void)gv_queues_tick(queues, wall_ms, NULL, NULL);
    }
    gv_queues_release(queues, &request, is_released ? &hold : NULL, wall_ms);
    return forecast_ms;
}

static void a_long_wait_sends_the_next_requests_away_until_it_is_too_long_ago(void)
{
    for (int is_released = 0; is_released <= 1; is_released++) {
        CU_ASSERT_EQUAL_FATAL(gv_queues_new(&queues), GV_OK);
        CU_ASSERT_EQUAL(pass_through(40000, is_released), 0);
        GV_ASSERT_THAT(pass_through(0, false), >, 20000);
        for (uint32_t i = 0; i < GV_QUEUE_PERIOD_MS / STEP_MS; i++) {
            (void)pass_through(0, false);
        }
        GV_ASSERT_THAT(pass_through(0, false), <, 20000);
        gv_queues_free(queues);
    }
}

static void a_queue_that_moves_has_a_short_forecast_however_long_it_lasts(void)
{
    CU_ASSERT_EQUAL_FATAL(gv_queues_new(&queues), GV_OK);
    for (int i = 0; i < 200; i++) {
        GV_ASSERT_THAT(pass_through(1000, true), <, 3000);
    }
    gv_queues_free(queues);
}

GV_SUITE("routing/queues forecast",
         GV_CASE(a_long_wait_sends_the_next_requests_away_until_it_is_too_long_ago),
         GV_CASE(a_queue_that_moves_has_a_short_forecast_however_long_it_lasts))
