/* TTFT targets in a queue: the order of deadlines, and the pace at which sessions take turns. */
#include "queues_fixture.h"

#include "grapevine/base/prng.h"

#define COUNT 10u

static struct waiter waiters[COUNT];
static bool is_rotating;

static void start(bool rotates)
{
    begin();
    memset(waiters, 0, sizeof waiters);
    is_rotating = rotates;
}

/* Its prompt takes one second. */
static void join(uint32_t number, uint64_t tenant, uint32_t target_ms, uint32_t asked_ms)
{
    struct gv_quote quote = quote_of(1000, is_rotating);
    waiters[number] = waiter_of(tenant, GV_PRIORITY_DEFAULT);
    waiters[number].queued.sender.target_ms = target_ms;
    waiters[number].queued.sender.asked_ms = asked_ms;
    hold(&waiters[number]);
    gv_queues_note_quote(queues, &waiters[number].queued, &quote);
}

static uint32_t first(void)
{
    uint32_t number = 0;
    while (number < COUNT - 1 && !is_first(&waiters[number])) {
        number += 1;
    }
    CU_ASSERT(is_first(&waiters[number]));
    GV_ASSERT_THAT(waiters[number].wake_count, >, 0);
    return number;
}

static struct gv_pace pace_after(uint64_t ms)
{
    for (uint64_t passed = 0; passed < ms; passed += GV_NOTICE_RENEW_MS) {
        (void)advance(GV_NOTICE_RENEW_MS);
    }
    return status_of(&waiters[first()]).pace;
}

static struct gv_target_outlook outlook(void)
{
    struct gv_queue_view view;
    CU_ASSERT(gv_queues_view(queues, KEY, wall_ms, &view));
    return view.outlook;
}

static void requests_go_by_deadline_and_those_without_one_by_arrival(void)
{
    for (uint64_t seed = 1; seed <= 200; seed++) {
        struct gv_prng prng;
        uint64_t keys[COUNT];
        gv_prng_init(&prng, seed);
        start(seed % 2 == 0);
        for (uint32_t i = 0; i < COUNT; i++) {
            uint32_t ms =
                gv_prng_below(&prng, 4) == 0 ? 0 : 20000 + (uint32_t)gv_prng_below(&prng, 9000);
            join(i, 0, i % 2 == 0 ? ms : 0, i % 2 == 0 ? 0 : ms);
            keys[i] = wall_ms + (ms > 0 ? ms : GV_TTFT_TARGET_MAX_MS);
            (void)advance(gv_prng_below(&prng, 1000));
        }
        for (uint64_t i = 0, last = 0; i < COUNT; i++) {
            GV_ASSERT_THAT(keys[first()], >=, last);
            last = keys[first()];
            release(&waiters[first()], 1);
        }
        end(waiters, COUNT);
    }
}

static void a_distant_deadline_passes_nobody(void)
{
    static const uint32_t asked_ms[] = {1000 + GV_QUEUE_PERIOD_MS, 300000, GV_TTFT_TARGET_MAX_MS};
    for (uint32_t i = 0; i < 6; i++) {
        start(i % 2);
        for (uint32_t k = 0; k < 4; k++) {
            join(k, 0, 0, k % 2 == 0 ? 0 : asked_ms[i / 2]);
            (void)advance(100);
        }
        for (uint32_t k = 0; k < 4; k++) {
            CU_ASSERT_EQUAL(first(), k);
            release(&waiters[k], 1);
        }
        end(waiters, COUNT);
    }
}

static void a_deadline_counts_once_it_is_near_also_between_nodes(void)
{
    start(true);
    join(0, 0, 0, GV_QUEUE_PERIOD_MS + 1000);
    struct gv_queue_notice older = notice_of(0, GV_PRIORITY_DEFAULT, wall_ms - 5000);
    older.first_lane = GV_LANE_UNTIMED;
    gv_queues_apply_notice(queues, 1, &older, wall_ms);
    (void)advance(999);
    CU_ASSERT_FALSE(is_first(&waiters[0]));
    (void)advance(1);
    CU_ASSERT(is_first(&waiters[0]));
    end(waiters, COUNT);
}

static void a_deadline_passes_no_other_tenant_and_no_higher_class(void)
{
    start(true);
    join(0, 1, 0, 5000);
    join(1, 2, 0, 0);
    gv_queues_charge(queues, KEY, &waiters[0].queued.sender, 100);
    CU_ASSERT_EQUAL(first(), 1);
    release(&waiters[1], 0);
    waiters[2] = waiter_of(1, GV_PRIORITY_INTERACTIVE);
    hold(&waiters[2]);
    CU_ASSERT_EQUAL(first(), 2);
    end(waiters, COUNT);
}

static void nodes_compare_deadlines_unless_one_of_them_is_older(void)
{
    static const struct {
        enum gv_lane lane;
        uint32_t target_ms;
        bool is_first;
    } rows[] = {{GV_LANE_TIMELY, 14000, false},
                {GV_LANE_TIMELY, 16000, true},
                {GV_LANE_UNTIMED, 0, true},
                {GV_LANE_STARVED, 0, false},
                {GV_LANE_UNKNOWN, 0, false}};
    start(true);
    join(0, 0, 0, 10000);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct gv_queue_notice notice = notice_of(0, GV_PRIORITY_DEFAULT, wall_ms - 5000);
        notice.first_lane = rows[i].lane;
        notice.first_target_ms = rows[i].target_ms;
        gv_queues_apply_notice(queues, 1, &notice, wall_ms);
        CU_ASSERT_EQUAL(is_first(&waiters[0]), rows[i].is_first);
    }
    end(waiters, COUNT);
}

static void a_late_request_lets_others_pass_unless_sessions_take_turns(void)
{
    for (uint32_t rotates = 0; rotates < 2; rotates++) {
        start(rotates);
        join(0, 0, 0, 20000);
        join(1, 0, 0, 5000);
        (void)advance(3999);
        CU_ASSERT_EQUAL(first(), 1);
        (void)advance(1);
        CU_ASSERT_EQUAL(first(), rotates);
        end(waiters, COUNT);
    }
}

static void a_request_that_asks_for_the_impossible_keeps_the_target_of_the_operator(void)
{
    start(false);
    for (uint32_t i = 0; i < 3; i++) {
        join(i, 0, 20000, i == 1);
        (void)advance(100);
    }
    for (uint32_t i = 0; i < 3; i++) {
        CU_ASSERT_EQUAL(first(), i);
        release(&waiters[i], 1);
    }
    end(waiters, COUNT);
}

static void a_flood_of_deadlines_holds_no_request_for_more_than_a_minute(void)
{
    for (uint32_t ms = 0; ms <= GV_TTFT_TARGET_MAX_MS; ms += GV_TTFT_TARGET_MAX_MS) {
        start(true);
        join(0, 0, 0, ms);
        for (join(1, 0, 0, 5000); advance(1000) && first() == 1; join(1, 0, 0, 5000)) {
            release(&waiters[1], 1);
            GV_ASSERT_THAT_FATAL(wall_ms, <=, START_MS + GV_QUEUE_PERIOD_MS);
        }
        CU_ASSERT_EQUAL(wall_ms, START_MS + GV_QUEUE_PERIOD_MS + 1000);
        end(waiters, COUNT);
    }
}

/* Ten seconds of prefill wait, and two of the target are for the engine. */
static void the_pace_is_the_work_ahead_over_the_time_left_if_that_is_allowed(void)
{
    static const struct {
        uint32_t target_ms, asked_ms;
        double share;
    } rows[] = {{22000, 0, 0.5}, {102000, 0, 0.1}, {14000, 0, 0}, {1, 0, 0},
                {0, 0, 0},       {0, 42000, 0.25}, {0, 22000, 0}, {102000, 22000, 0.1}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        start(true);
        for (uint32_t k = 0; k < COUNT; k++) {
            join(k, 0, rows[i].target_ms, rows[i].asked_ms);
        }
        struct gv_pace pace = pace_after(1000);
        GV_ASSERT_BETWEEN(pace.share, rows[i].share, 1.1 * rows[i].share);
        CU_ASSERT_EQUAL(pace.covers_all, rows[i].share > 0 && rows[i].target_ms > 0);
        CU_ASSERT_EQUAL(outlook().target_ms, rows[i].target_ms);
        CU_ASSERT_EQUAL(outlook().attainable_ms > rows[i].target_ms,
                        rows[i].target_ms > 0 && rows[i].share == 0);
        end(waiters, COUNT);
    }
}

static void a_target_is_pursued_again_once_the_load_has_clearly_fallen(void)
{
    start(true);
    for (uint32_t i = 0; i < COUNT; i++) {
        join(i, 0, 14000, 0);
    }
    for (uint32_t left = COUNT; left > 4; left--) {
        CU_ASSERT_EQUAL(pace_after(14000).share > 0, left <= 5);
        release(&waiters[first()], 1);
    }
    end(waiters, COUNT);
}

static void the_impossible_target_of_one_tenant_leaves_that_of_another_in_force(void)
{
    start(true);
    for (uint32_t i = 0; i < COUNT; i++) {
        join(i, 1 + i % 2, i % 2 == 0 ? 3000 : 22000, 0);
    }
    struct gv_pace pace = pace_after(1000);
    GV_ASSERT_THAT(pace.share, >=, 0.5);
    CU_ASSERT_FALSE(pace.covers_all);
    CU_ASSERT_EQUAL(outlook().target_ms, 3000);
    end(waiters, COUNT);
}

static void the_work_and_the_targets_at_other_nodes_count(void)
{
    start(true);
    join(0, 0, 22000, 0);
    double alone = pace_after(1000).share;
    struct gv_queue_notice notice = notice_of(0, GV_PRIORITY_DEFAULT, wall_ms);
    notice.flows[0].bytes = 3000;
    gv_queues_apply_notice(queues, 1, &notice, wall_ms);
    CU_ASSERT_DOUBLE_EQUAL(pace_after(1000).share, 4 * alone, 1e-9);
    notice.pace.share = 0.7;
    notice.outlook = (struct gv_target_outlook){5000, 9000, 1000};
    gv_queues_apply_notice(queues, 1, &notice, wall_ms);
    CU_ASSERT_DOUBLE_EQUAL(pace_after(0).share, 0.7, 1e-9);
    CU_ASSERT_EQUAL(outlook().attainable_ms, 9000);
    CU_ASSERT_DOUBLE_EQUAL(pace_after(GV_NOTICE_STALE_MS).share, alone, 1e-9);
    end(waiters, COUNT);
}

static void a_request_borrows_credit_only_just_before_its_deadline_and_within_the_debt(void)
{
    start(true);
    join(0, 0, 0, 10000);
    join(1, 0, 0, 10000);
    (void)advance(8000);
    CU_ASSERT_EQUAL(status_of(&waiters[0]).credit_ms, 8000);
    (void)advance(1000);
    CU_ASSERT_EQUAL(status_of(&waiters[0]).credit_ms, UINT64_MAX);
    gv_queues_release(queues, &waiters[0].queued,
                      &(struct gv_hold){.cost_ms = 12000, .is_forced = true}, wall_ms);
    CU_ASSERT_EQUAL(status_of(&waiters[1]).credit_ms, 0);
    (void)advance(4000);
    CU_ASSERT_EQUAL(status_of(&waiters[1]).credit_ms, 1000);
    end(waiters, COUNT);
}

GV_SUITE("routing/queues_targets",
         GV_CASE(requests_go_by_deadline_and_those_without_one_by_arrival),
         GV_CASE(a_distant_deadline_passes_nobody),
         GV_CASE(a_deadline_counts_once_it_is_near_also_between_nodes),
         GV_CASE(a_deadline_passes_no_other_tenant_and_no_higher_class),
         GV_CASE(nodes_compare_deadlines_unless_one_of_them_is_older),
         GV_CASE(a_late_request_lets_others_pass_unless_sessions_take_turns),
         GV_CASE(a_request_that_asks_for_the_impossible_keeps_the_target_of_the_operator),
         GV_CASE(a_flood_of_deadlines_holds_no_request_for_more_than_a_minute),
         GV_CASE(the_pace_is_the_work_ahead_over_the_time_left_if_that_is_allowed),
         GV_CASE(a_target_is_pursued_again_once_the_load_has_clearly_fallen),
         GV_CASE(the_impossible_target_of_one_tenant_leaves_that_of_another_in_force),
         GV_CASE(the_work_and_the_targets_at_other_nodes_count),
         GV_CASE(a_request_borrows_credit_only_just_before_its_deadline_and_within_the_debt))
