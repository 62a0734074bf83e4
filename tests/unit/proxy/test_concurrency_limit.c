/* test_concurrency_limit.c - which requests are admitted, queued and refused. */
#include "grapevine/base/mem.h"
#include "grapevine/base/metric.h"
#include "grapevine/proxy/concurrency_limit.h"
#include "support/suite.h"
#include <stdlib.h>
#include <string.h>

#define SECOND UINT64_C(1000000)

struct waiting_request {
    struct gv_waiter waiter; /* first */
    int position;            /* order of admission; 0: not admitted */
};

static int admitted_count;

static void on_admitted(struct gv_waiter *waiter)
{
    ((struct waiting_request *)(void *)waiter)->position = ++admitted_count;
}

static struct gv_concurrency_limiter *open_with(uint32_t running, double per_second,
                                                uint32_t waiting)
{
    struct gv_concurrency_limiter *limiter = NULL;
    struct gv_concurrency_limits limits = {running, per_second, waiting};
    admitted_count = 0;
    CU_ASSERT_EQUAL_FATAL(gv_concurrency_new(limits, 0, &limiter), GV_OK);
    return limiter;
}

static enum gv_concurrency_verdict enter(struct gv_concurrency_limiter *limiter,
                                         struct waiting_request *request, uint64_t now_us)
{
    *request = (struct waiting_request){.waiter = {.on_admitted = on_admitted}};
    return gv_concurrency_enter(limiter, &request->waiter, now_us);
}

static struct gv_concurrency_stats stats_of(struct gv_concurrency_limiter *limiter)
{
    struct gv_concurrency_stats stats;
    gv_concurrency_stats(limiter, &stats);
    return stats;
}

static void leave_all_and_free(struct gv_concurrency_limiter *limiter)
{
    while (stats_of(limiter).running > 0) {
        gv_concurrency_leave(limiter, 0);
    }
    gv_concurrency_free(limiter);
}

/* -1 means that there is no such series. */
static long metric(const char *series)
{
    struct gv_buf out;
    gv_buf_init(&out, GV_MEM_GENERAL, SIZE_MAX / 2);
    CU_ASSERT_EQUAL_FATAL(gv_metric_render(&out), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_buf_append(&out, gv_slice_of("", 1)), GV_OK);
    const char *line = strstr((const char *)out.data, series);
    long value = line != NULL ? strtol(line + strlen(series), NULL, 10) : -1;
    gv_buf_deinit(&out);
    return value;
}

/* The metrics are those of the process, so this case has to be the first. */
static void metrics_begin_at_zero_and_count_each_request_by_its_result(void)
{
    static const char *const series[] = {"\ngv_admission_requests_total{result=\"admitted\"} ",
                                         "\ngv_admission_requests_total{result=\"waited\"} ",
                                         "\ngv_admission_requests_total{result=\"refused\"} ",
                                         "\ngv_admission_requests_total{result=\"late\"} ",
                                         "\ngv_admission_requests_total{result=\"gone\"} ",
                                         "\ngv_admission_running ",
                                         "\ngv_admission_waiting "};
    static const long values[] = {2, 3, 6, 1, 0, 5, 4};
    struct gv_concurrency_limiter *limiter = open_with(2, 0, 8);
    struct waiting_request requests[16];
    for (size_t i = 0; i < 7; i++) {
        CU_ASSERT_EQUAL(metric(series[i]), 0);
    }
    for (size_t i = 0; i < 16; i++) {
        (void)enter(limiter, &requests[i], 0);
    }
    CU_ASSERT(gv_concurrency_withdraw(limiter, &requests[9].waiter, true));
    gv_concurrency_set_limits(limiter, (struct gv_concurrency_limits){5, 0, 8}, 0);
    for (size_t i = 0; i < 7; i++) {
        CU_ASSERT_EQUAL(metric(series[i]), values[i]);
    }
    leave_all_and_free(limiter);
}

static void requests_above_the_limit_wait_and_then_are_refused(void)
{
    struct gv_concurrency_limiter *limiter = open_with(2, 0, 1);
    struct waiting_request requests[4];
    CU_ASSERT_EQUAL(enter(limiter, &requests[0], 0), GV_CONCURRENCY_ADMITTED);
    CU_ASSERT_EQUAL(enter(limiter, &requests[1], 0), GV_CONCURRENCY_ADMITTED);
    CU_ASSERT_EQUAL(enter(limiter, &requests[2], 0), GV_CONCURRENCY_WAITING);
    CU_ASSERT_EQUAL(enter(limiter, &requests[3], 0), GV_CONCURRENCY_FULL);
    CU_ASSERT_EQUAL(stats_of(limiter).running, 2);
    CU_ASSERT_EQUAL(stats_of(limiter).waiting, 1);
    gv_concurrency_leave(limiter, 0);
    CU_ASSERT_EQUAL(requests[2].position, 1);
    CU_ASSERT_EQUAL(stats_of(limiter).running, 2);
    CU_ASSERT_EQUAL(stats_of(limiter).waiting, 0);
    gv_concurrency_leave(limiter, 0);
    gv_concurrency_leave(limiter, 0);
    CU_ASSERT_EQUAL(stats_of(limiter).running, 0);
    gv_concurrency_free(limiter);
}

static void request_above_the_limit_is_refused_without_a_queue(void)
{
    struct gv_concurrency_limiter *limiter = open_with(1, 0, 0);
    struct waiting_request requests[2];
    CU_ASSERT_EQUAL(enter(limiter, &requests[0], 0), GV_CONCURRENCY_ADMITTED);
    CU_ASSERT_EQUAL(enter(limiter, &requests[1], 0), GV_CONCURRENCY_FULL);
    gv_concurrency_leave(limiter, 0);
    CU_ASSERT_EQUAL(enter(limiter, &requests[1], 0), GV_CONCURRENCY_ADMITTED);
    gv_concurrency_leave(limiter, 0);
    gv_concurrency_free(limiter);
}

static void waiting_requests_are_admitted_in_order(void)
{
    struct gv_concurrency_limiter *limiter = open_with(1, 0, 10);
    struct waiting_request requests[5];
    CU_ASSERT_EQUAL(enter(limiter, &requests[0], 0), GV_CONCURRENCY_ADMITTED);
    for (int i = 1; i < 5; i++) {
        CU_ASSERT_EQUAL(enter(limiter, &requests[i], 0), GV_CONCURRENCY_WAITING);
    }
    CU_ASSERT_TRUE(gv_concurrency_withdraw(limiter, &requests[2].waiter, false));
    for (int i = 0; i < 4; i++) {
        gv_concurrency_leave(limiter, 0);
    }
    CU_ASSERT_EQUAL(requests[1].position, 1);
    CU_ASSERT_EQUAL(requests[2].position, 0);
    CU_ASSERT_EQUAL(requests[3].position, 2);
    CU_ASSERT_EQUAL(requests[4].position, 3);
    CU_ASSERT_EQUAL(stats_of(limiter).running, 0);
    gv_concurrency_free(limiter);
}

/* The withdrawal is too late: whoever receives on_admitted must give the permit back. */
static void waiter_withdrawn_after_admission_still_holds_a_permit(void)
{
    struct gv_concurrency_limiter *limiter = open_with(1, 0, 1);
    struct waiting_request requests[2];
    CU_ASSERT_EQUAL(enter(limiter, &requests[0], 0), GV_CONCURRENCY_ADMITTED);
    CU_ASSERT_EQUAL(enter(limiter, &requests[1], 0), GV_CONCURRENCY_WAITING);
    gv_concurrency_leave(limiter, 0);
    CU_ASSERT_FALSE(gv_concurrency_withdraw(limiter, &requests[1].waiter, true));
    CU_ASSERT_EQUAL(stats_of(limiter).running, 1);
    gv_concurrency_leave(limiter, 0);
    gv_concurrency_free(limiter);
}

static void token_bucket_holds_one_second_and_fills_with_time(void)
{
    struct gv_concurrency_limiter *limiter = open_with(0, 2, 10);
    struct waiting_request requests[5];
    CU_ASSERT_EQUAL(enter(limiter, &requests[0], 0), GV_CONCURRENCY_ADMITTED);
    CU_ASSERT_EQUAL(enter(limiter, &requests[1], 0), GV_CONCURRENCY_ADMITTED);
    CU_ASSERT_EQUAL(enter(limiter, &requests[2], 0), GV_CONCURRENCY_WAITING);
    gv_concurrency_leave(limiter, 0); /* a free permit is not a token */
    gv_concurrency_leave(limiter, 0);
    CU_ASSERT_EQUAL(requests[2].position, 0);
    gv_concurrency_tick(limiter, SECOND / 2 - 1);
    CU_ASSERT_EQUAL(requests[2].position, 0);
    gv_concurrency_tick(limiter, SECOND / 2);
    CU_ASSERT_EQUAL(requests[2].position, 1);
    CU_ASSERT_EQUAL(enter(limiter, &requests[3], SECOND * 3600), GV_CONCURRENCY_ADMITTED);
    CU_ASSERT_EQUAL(enter(limiter, &requests[4], SECOND * 3600), GV_CONCURRENCY_ADMITTED);
    CU_ASSERT_EQUAL(enter(limiter, &requests[0], SECOND * 3600), GV_CONCURRENCY_WAITING);
    CU_ASSERT_EQUAL(enter(limiter, &requests[1], SECOND * 3599), GV_CONCURRENCY_WAITING);
    gv_concurrency_tick(limiter, SECOND * 3601);
    CU_ASSERT_EQUAL(requests[0].position, 2);
    CU_ASSERT_EQUAL(requests[1].position, 3);
    while (stats_of(limiter).running > 0) {
        gv_concurrency_leave(limiter, SECOND * 3601);
    }
    gv_concurrency_free(limiter);
}

static void rate_below_one_admits_one_request_at_a_time(void)
{
    struct gv_concurrency_limiter *limiter = open_with(0, 0.5, 0);
    struct waiting_request request;
    CU_ASSERT_EQUAL(enter(limiter, &request, 0), GV_CONCURRENCY_ADMITTED);
    gv_concurrency_leave(limiter, 0);
    CU_ASSERT_EQUAL(enter(limiter, &request, 2 * SECOND - 1), GV_CONCURRENCY_FULL);
    CU_ASSERT_EQUAL(enter(limiter, &request, 2 * SECOND), GV_CONCURRENCY_ADMITTED);
    gv_concurrency_leave(limiter, 2 * SECOND);
    gv_concurrency_free(limiter);
}

static void failed_allocation_is_reported_and_leaks_nothing(void)
{
    struct gv_concurrency_limiter *limiter = NULL;
    struct gv_concurrency_limits limits = {1, 0, 1};
    size_t before = gv_mem_used(GV_MEM_GENERAL);
    gv_mem_fail_nth(1);
    CU_ASSERT_EQUAL(gv_concurrency_new(limits, 0, &limiter), GV_ENOMEM);
    gv_mem_fail_nth(0);
    CU_ASSERT_PTR_NULL(limiter);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_GENERAL), before);
    gv_concurrency_free(NULL);
}

static void waiter_that_returns_goes_first_and_needs_neither_a_token_nor_a_place(void)
{
    struct gv_concurrency_limiter *limiter = open_with(1, 1, 1);
    struct waiting_request first, fresh;
    struct waiting_request back[2] = {{.waiter.on_admitted = on_admitted},
                                      {.waiter.on_admitted = on_admitted}};
    CU_ASSERT_EQUAL(enter(limiter, &first, 0), GV_CONCURRENCY_ADMITTED);
    gv_concurrency_leave(limiter, 0);
    CU_ASSERT_EQUAL(gv_concurrency_reenter(limiter, &first.waiter), GV_CONCURRENCY_ADMITTED);
    CU_ASSERT_EQUAL(gv_concurrency_reenter(limiter, &back[0].waiter), GV_CONCURRENCY_WAITING);
    CU_ASSERT_EQUAL(enter(limiter, &fresh, 0), GV_CONCURRENCY_WAITING);
    CU_ASSERT_EQUAL(gv_concurrency_reenter(limiter, &back[1].waiter), GV_CONCURRENCY_WAITING);
    CU_ASSERT_TRUE(gv_concurrency_withdraw(limiter, &back[0].waiter, false));
    gv_concurrency_leave(limiter, SECOND);
    CU_ASSERT_EQUAL(back[0].position, 0);
    CU_ASSERT_EQUAL(back[1].position, 1);
    CU_ASSERT_EQUAL(fresh.position, 0);
    CU_ASSERT_EQUAL(stats_of(limiter).running, 1);
    CU_ASSERT_EQUAL(stats_of(limiter).waiting, 1);
    gv_concurrency_leave(limiter, SECOND);
    CU_ASSERT_EQUAL(fresh.position, 2);
    gv_concurrency_leave(limiter, SECOND);
    gv_concurrency_free(limiter);
}

static void waiter_that_returns_takes_one_permit_beside_the_others(void)
{
    struct gv_concurrency_limiter *limiter = open_with(3, 0, 0);
    struct waiting_request request;
    CU_ASSERT_EQUAL(enter(limiter, &request, 0), GV_CONCURRENCY_ADMITTED);
    for (int i = 0; i < 3; i++) {
        CU_ASSERT_EQUAL(gv_concurrency_reenter(limiter, &request.waiter),
                        i < 2 ? GV_CONCURRENCY_ADMITTED : GV_CONCURRENCY_WAITING);
    }
    gv_concurrency_tick(limiter, SECOND);
    CU_ASSERT_EQUAL(request.position, 0);
    gv_concurrency_leave(limiter, SECOND);
    CU_ASSERT_EQUAL(request.position, 1);
    CU_ASSERT_EQUAL(stats_of(limiter).running, 3);
    leave_all_and_free(limiter);
}

/* The limiter must have no queue. */
static int count_admitted(struct gv_concurrency_limiter *limiter, uint64_t now_us)
{
    struct waiting_request request;
    int count = 0;
    while (count < 100 && enter(limiter, &request, now_us) == GV_CONCURRENCY_ADMITTED) {
        count += 1;
    }
    return count;
}

static void set_rate(struct gv_concurrency_limiter *limiter, double per_second, uint64_t now_us)
{
    gv_concurrency_set_limits(limiter, (struct gv_concurrency_limits){.per_second = per_second},
                              now_us);
}

static void reload_fills_only_a_new_bucket_and_cuts_a_smaller_one(void)
{
    struct gv_concurrency_limiter *limiter = open_with(0, 0, 0);
    set_rate(limiter, 4, SECOND);
    CU_ASSERT_EQUAL(count_admitted(limiter, SECOND), 4);
    set_rate(limiter, 8, SECOND + SECOND / 2); /* Until now, the old rate has held. */
    CU_ASSERT_EQUAL(count_admitted(limiter, SECOND + SECOND / 2), 2);
    set_rate(limiter, 1, 9 * SECOND);
    CU_ASSERT_EQUAL(count_admitted(limiter, 9 * SECOND), 1);
    set_rate(limiter, 3, 9 * SECOND);
    CU_ASSERT_EQUAL(count_admitted(limiter, 9 * SECOND), 0);
    leave_all_and_free(limiter);
}

static void tokens_count_from_the_start_and_go_to_older_requests_first(void)
{
    struct gv_concurrency_limiter *limiter = NULL;
    struct waiting_request requests[3];
    CU_ASSERT_EQUAL_FATAL(
        gv_concurrency_new((struct gv_concurrency_limits){0, 1, 5}, 10 * SECOND, &limiter), GV_OK);
    admitted_count = 0;
    CU_ASSERT_EQUAL(enter(limiter, &requests[0], 8 * SECOND), GV_CONCURRENCY_ADMITTED);
    CU_ASSERT_EQUAL(enter(limiter, &requests[1], 10 * SECOND), GV_CONCURRENCY_WAITING);
    CU_ASSERT_EQUAL(enter(limiter, &requests[2], 11 * SECOND), GV_CONCURRENCY_WAITING);
    CU_ASSERT_EQUAL(requests[1].position, 1);
    gv_concurrency_leave(limiter, 12 * SECOND);
    CU_ASSERT_EQUAL(requests[2].position, 2);
    leave_all_and_free(limiter);
}

GV_SUITE("proxy/admission", GV_CASE(metrics_begin_at_zero_and_count_each_request_by_its_result),
         GV_CASE(requests_above_the_limit_wait_and_then_are_refused),
         GV_CASE(request_above_the_limit_is_refused_without_a_queue),
         GV_CASE(waiting_requests_are_admitted_in_order),
         GV_CASE(waiter_withdrawn_after_admission_still_holds_a_permit),
         GV_CASE(token_bucket_holds_one_second_and_fills_with_time),
         GV_CASE(rate_below_one_admits_one_request_at_a_time),
         GV_CASE(failed_allocation_is_reported_and_leaks_nothing),
         GV_CASE(waiter_that_returns_goes_first_and_needs_neither_a_token_nor_a_place),
         GV_CASE(waiter_that_returns_takes_one_permit_beside_the_others),
         GV_CASE(reload_fills_only_a_new_bucket_and_cuts_a_smaller_one),
         GV_CASE(tokens_count_from_the_start_and_go_to_older_requests_first))
