/* The queues at one node: their order, credit, limits and views. */
#include "queues_fixture.h"

#include "grapevine/base/assert.h"

#include <math.h>

/* The one waiter that is first. */
static size_t find_first(const struct waiter *waiters, size_t count)
{
    size_t first = count;
    for (size_t i = 0; i < count; i++) {
        if (is_first(&waiters[i])) {
            CU_ASSERT_EQUAL(first, count);
            first = i;
        }
    }
    GV_ASSERT(first < count);
    return first;
}

/* ---- the order ---- */

static void requests_go_by_class_then_service_then_arrival(void)
{
    struct waiter waiters[] = {
        waiter_of(1, GV_PRIORITY_BULK),        waiter_of(1, GV_PRIORITY_DEFAULT),
        waiter_of(1, GV_PRIORITY_DEFAULT),     waiter_of(2, GV_PRIORITY_DEFAULT),
        waiter_of(1, GV_PRIORITY_INTERACTIVE), waiter_of(0, GV_PRIORITY_SYSTEM)};
    static const size_t order[] = {5, 4, 1, 3, 2, 0};
    begin();
    for (size_t i = 0; i < 6; i++) {
        hold(&waiters[i]);
        (void)advance(1);
    }
    for (size_t i = 0; i < 6; i++) {
        CU_ASSERT_EQUAL(find_first(waiters, 6), order[i]);
        GV_ASSERT_THAT(waiters[order[i]].wake_count, >, 0);
        release(&waiters[order[i]], 100);
    }
    CU_ASSERT_EQUAL(status_of(&waiters[0]).position, GV_POSITION_ALONE);
    end(waiters, 6);
}

static void a_flow_that_is_passed_over_rises_by_a_class_each_period(void)
{
    for (enum gv_priority other = GV_PRIORITY_SYSTEM; other < GV_PRIORITY_BULK; other++) {
        struct waiter waiters[] = {waiter_of(1, GV_PRIORITY_BULK), waiter_of(2, other)};
        begin();
        hold(&waiters[0]);
        (void)advance((uint64_t)(GV_PRIORITY_BULK - other) * GV_QUEUE_PERIOD_MS - 1);
        hold(&waiters[1]);
        CU_ASSERT_EQUAL(find_first(waiters, 2), 1);
        uint32_t wake_count = waiters[0].wake_count;
        (void)advance(1);
        CU_ASSERT_EQUAL(find_first(waiters, 2), 0);
        CU_ASSERT_EQUAL(waiters[0].wake_count, wake_count + 1);
        end(waiters, 2);
    }
}

static void an_old_backlog_gets_one_turn_by_its_age_and_not_all(void)
{
    struct waiter waiters[] = {waiter_of(1, GV_PRIORITY_BULK), waiter_of(1, GV_PRIORITY_BULK),
                               waiter_of(2, GV_PRIORITY_INTERACTIVE)};
    begin();
    hold(&waiters[0]);
    hold(&waiters[1]);
    (void)advance(10 * GV_QUEUE_PERIOD_MS);
    hold(&waiters[2]);
    CU_ASSERT_EQUAL(find_first(waiters, 3), 0);
    release(&waiters[0], 1);
    CU_ASSERT_EQUAL(find_first(waiters, 3), 2);
    end(waiters, 3);
}

/* The tenant with the greatest weight also has the largest requests. */
static void tenants_that_flood_get_tokens_by_their_weights(void)
{
    static const double weights[] = {0.5, 1, 4};
    static const uint64_t sizes[] = {100, 700, 3000};
    struct waiter waiters[3];
    double tokens[3] = {0}, sum = 0;
    begin();
    for (size_t i = 0; i < 3; i++) {
        waiters[i] = waiter_of(i + 1, GV_PRIORITY_DEFAULT);
        waiters[i].queued.sender.weight = weights[i];
        hold(&waiters[i]);
    }
    for (int turn = 0; turn < 5000; turn++) {
        size_t i = find_first(waiters, 3);
        release(&waiters[i], sizes[i]);
        tokens[i] += (double)sizes[i];
        sum += (double)sizes[i];
        hold(&waiters[i]);
        (void)advance(50);
    }
    for (size_t i = 0; i < 3; i++) {
        GV_ASSERT_THAT(fabs(tokens[i] / sum / (weights[i] / 5.5) - 1), <, 0.02);
    }
    end(waiters, 3);
}

static void a_charge_changes_the_order_without_a_tick(void)
{
    struct waiter waiters[] = {waiter_of(1, GV_PRIORITY_DEFAULT),
                               waiter_of(2, GV_PRIORITY_DEFAULT)};
    begin();
    hold(&waiters[0]);
    hold(&waiters[1]);
    gv_queues_charge(queues, KEY, &waiters[0].queued.sender, 1);
    CU_ASSERT(is_first(&waiters[1]));
    CU_ASSERT_EQUAL(waiters[1].wake_count, 1);
    end(waiters, 2);
}

static void service_fades_and_counts_only_while_there_is_a_queue(void)
{
    struct waiter waiter = waiter_of(1, GV_PRIORITY_DEFAULT);
    struct gv_flow_view flow;
    begin();
    gv_queues_charge(queues, KEY, &waiter.queued.sender, 999999);
    hold(&waiter);
    gv_queues_charge(queues, KEY, &waiter.queued.sender, 10000);
    (void)advance(GV_QUEUE_PERIOD_MS);
    CU_ASSERT_EQUAL(gv_queues_flows(queues, KEY, wall_ms, &flow, 1), 1);
    CU_ASSERT_EQUAL(flow.served_tokens, 3678);
    end(&waiter, 1);
}

static void only_a_request_that_needs_a_slot_may_pass_the_first(void)
{
    struct waiter waiters[] = {waiter_of(0, GV_PRIORITY_BULK), waiter_of(0, GV_PRIORITY_BULK),
                               waiter_of(0, GV_PRIORITY_BULK)};
    begin();
    uint32_t memory_ms = hold_for(&waiters[0], GV_HOLD_MEMORY);
    CU_ASSERT_EQUAL(hold_for(&waiters[1], GV_HOLD_TURN), 0);
    CU_ASSERT_EQUAL(hold_for(&waiters[2], GV_HOLD_SLOTS), 0);
    CU_ASSERT(!status_of(&waiters[0]).keeps_waiting && status_of(&waiters[1]).keeps_waiting);
    CU_ASSERT_FALSE(status_of(&waiters[2]).keeps_waiting);
    uint32_t slots_ms = hold_for(&waiters[0], GV_HOLD_SLOTS);
    GV_ASSERT_THAT(slots_ms, >, 0);
    GV_ASSERT_THAT(slots_ms, <=, memory_ms);
    (void)hold_for(&waiters[2], GV_HOLD_NONE);
    CU_ASSERT_EQUAL(waiters[2].queued.reason, GV_HOLD_SLOTS);
    CU_ASSERT(status_of(&waiters[2]).keeps_waiting);
    end(waiters, 3);
}

static void other_clients_learn_that_a_tenant_waits_for_slots(void)
{
    struct waiter waiters[] = {waiter_of(1, GV_PRIORITY_DEFAULT), waiter_of(0, GV_PRIORITY_DEFAULT),
                               waiter_of(0, GV_PRIORITY_INTERACTIVE)};
    uint32_t again_ms;
    begin();
    CU_ASSERT(status_of(&waiters[0]).yields_slots && !status_of(&waiters[1]).yields_slots);
    CU_ASSERT_EQUAL(
        gv_queues_hold(queues, KEY, &waiters[0].queued, GV_HOLD_SLOTS, wall_ms, &again_ms), GV_OK);
    CU_ASSERT(status_of(&waiters[1]).has_slot_queue && !status_of(&waiters[1]).is_urgent);
    CU_ASSERT(status_of(&waiters[2]).is_urgent);
    CU_ASSERT_EQUAL(status_of(&waiters[2]).length, 1);
    CU_ASSERT_FALSE(status_of(&waiters[0]).has_urgent);
    gv_queues_charge(queues, KEY, &waiters[2].queued.sender, 100);
    (void)advance(GV_NOTICE_RENEW_MS);
    CU_ASSERT(status_of(&waiters[0]).has_urgent && status_of(&waiters[1]).has_urgent);
    (void)advance(5 * GV_QUEUE_PERIOD_MS);
    CU_ASSERT_FALSE(status_of(&waiters[0]).has_urgent);
    end(waiters, 3);
}

/* ---- credit ---- */

static void credit_is_earned_by_waiting_and_spent_by_a_release(void)
{
    struct waiter waiters[] = {waiter_of(0, GV_PRIORITY_DEFAULT),
                               waiter_of(0, GV_PRIORITY_DEFAULT)};
    const struct gv_hold forced = {.cost_ms = 3000, .is_forced = true};
    begin();
    hold(&waiters[0]);
    hold(&waiters[1]);
    (void)advance(5000);
    CU_ASSERT_EQUAL(status_of(&waiters[0]).credit_ms, 5000);
    CU_ASSERT_EQUAL(status_of(&waiters[1]).credit_ms, 0);
    gv_queues_release(queues, &waiters[0].queued, &forced, wall_ms);
    (void)advance(10);
    CU_ASSERT_EQUAL(status_of(&waiters[1]).credit_ms, 5000 - 3000 + 10);
    gv_queues_leave(queues, &waiters[1].queued, wall_ms);
    (void)advance(30000);
    hold(&waiters[0]);
    CU_ASSERT_EQUAL(status_of(&waiters[0]).credit_ms, 0);
    end(waiters, 2);
}

static void releases_with_room_run_up_debt_to_a_quarter_of_the_longest_wait(void)
{
    static const uint32_t costs_ms[] = {9000, 10000, 1000000};
    static const uint32_t debts_ms[] = {1000, 2000, 2000};
    for (size_t i = 0; i < 3; i++) {
        struct waiter waiters[] = {waiter_of(0, GV_PRIORITY_DEFAULT),
                                   waiter_of(0, GV_PRIORITY_DEFAULT)};
        begin();
        hold(&waiters[0]);
        hold(&waiters[1]);
        (void)advance(8000);
        gv_queues_release(queues, &waiters[0].queued, &(struct gv_hold){.cost_ms = costs_ms[i]},
                          wall_ms);
        (void)advance(debts_ms[i]);
        CU_ASSERT_EQUAL(status_of(&waiters[1]).credit_ms, 0);
        (void)advance(1);
        CU_ASSERT_EQUAL(status_of(&waiters[1]).credit_ms, 1);
        end(waiters, 2);
    }
}

static void urgent_requests_go_at_once_and_pay_afterwards(void)
{
    struct waiter waiter = waiter_of(0, GV_PRIORITY_INTERACTIVE);
    const struct gv_hold forced = {.cost_ms = 3000, .is_forced = true};
    begin();
    hold(&waiter);
    CU_ASSERT_EQUAL(status_of(&waiter).credit_ms, UINT64_MAX);
    gv_queues_release(queues, &waiter.queued, &forced, wall_ms);
    hold(&waiter);
    (void)advance(2400 - 1); /* then the debt is a quarter of its wait */
    GV_ASSERT_THAT(status_of(&waiter).credit_ms, <, forced.cost_ms);
    (void)advance(1);
    CU_ASSERT_EQUAL(status_of(&waiter).credit_ms, UINT64_MAX);
    end(&waiter, 1);
}

static void the_models_of_a_worker_share_it_by_the_lengths_of_their_queues(void)
{
    static const char *const models[] = {"m", "adapter"};
    static const char *const keys[] = {"regular::adapter", "regular::other", "prefill::adapter"};
    const struct gv_worker worker = {.pool = GV_POOL_REGULAR, .models = models, .model_count = 2};
    struct waiter waiter = waiter_of(0, GV_PRIORITY_DEFAULT);
    begin();
    CU_ASSERT_DOUBLE_EQUAL(gv_queues_share(queues, KEY, &worker), 1, 1e-9);
    hold(&waiter);
    for (size_t i = 0; i < 3; i++) {
        struct gv_queue_notice notice = notice_of(0, GV_PRIORITY_DEFAULT, START_MS);
        (void)snprintf(notice.key, sizeof notice.key, "%s", keys[i]);
        notice.waiting[GV_PRIORITY_BULK] = 2;
        gv_queues_apply_notice(queues, 1, &notice, wall_ms);
    }
    CU_ASSERT_DOUBLE_EQUAL(gv_queues_share(queues, KEY, &worker), 0.25, 1e-9);
    CU_ASSERT_DOUBLE_EQUAL(gv_queues_share(queues, keys[0], &worker), 0.75, 1e-9);
    end(&waiter, 1);
}

/* ---- limits ---- */

static void a_queue_is_freed_when_it_has_been_empty_for_its_time(void)
{
    struct waiter waiter = waiter_of(1, GV_PRIORITY_DEFAULT);
    begin();
    CU_ASSERT_FALSE(advance(0));
    hold(&waiter);
    CU_ASSERT(advance(100 * GV_QUEUE_PERIOD_MS));
    release(&waiter, 1000000);
    CU_ASSERT(advance(GV_QUEUE_PERIOD_MS - 1));
    CU_ASSERT_FALSE(advance(1));
    end(&waiter, 1);
}

static void keys_beyond_the_limit_get_no_queue(void)
{
    static struct waiter waiters[GV_QUEUES_MAX + 1];
    begin();
    for (uint32_t i = 0; i <= GV_QUEUES_MAX; i++) {
        char key[32];
        uint32_t again_ms;
        (void)snprintf(key, sizeof key, "regular::m%u", (unsigned)i);
        waiters[i] = waiter_of(0, GV_PRIORITY_DEFAULT);
        enum gv_err err =
            gv_queues_hold(queues, key, &waiters[i].queued, GV_HOLD_MEMORY, wall_ms, &again_ms);
        CU_ASSERT_EQUAL(err, i < GV_QUEUES_MAX ? GV_OK : GV_EFULL);
        CU_ASSERT_EQUAL(gv_queued_is_waiting(&waiters[i].queued), i < GV_QUEUES_MAX);
    }
    end(waiters, GV_QUEUES_MAX + 1);
}

static void tenants_beyond_the_limit_share_one_flow(void)
{
    static struct waiter waiters[GV_QUEUE_FLOWS_MAX + 2];
    struct gv_flow_view largest;
    begin();
    for (uint32_t i = 0; i < GV_QUEUE_FLOWS_MAX + 2; i++) {
        waiters[i] = waiter_of(i + 1, GV_PRIORITY_DEFAULT);
        waiters[i].queued.tenant_name = "named";
        hold(&waiters[i]);
    }
    const struct waiter *last = &waiters[GV_QUEUE_FLOWS_MAX - 1];
    CU_ASSERT_NOT_EQUAL(last[0].queued.flow, last[1].queued.flow);
    CU_ASSERT_EQUAL(last[1].queued.flow, last[2].queued.flow);
    CU_ASSERT_EQUAL(gv_queues_flows(queues, KEY, wall_ms, &largest, 1), 1);
    CU_ASSERT_EQUAL(largest.waiting, 2);
    CU_ASSERT_EQUAL(largest.tenant[0], '\0');
    end(waiters, GV_QUEUE_FLOWS_MAX + 2);
}

static void without_memory_a_request_does_not_wait(void)
{
    enum gv_err err = GV_ENOMEM;
    uint64_t n = 0;
    while (err != GV_OK) {
        struct waiter waiter = waiter_of(0, GV_PRIORITY_DEFAULT);
        struct gv_queue_notice notice = notice_of(2, GV_PRIORITY_DEFAULT, START_MS);
        uint32_t again_ms;
        begin();
        gv_mem_fail_nth(++n);
        err = gv_queues_hold(queues, KEY, &waiter.queued, GV_HOLD_MEMORY, wall_ms, &again_ms);
        gv_queues_apply_notice(queues, 1, &notice, wall_ms);
        gv_mem_fail_nth(0);
        if (err != GV_OK) {
            CU_ASSERT_EQUAL_FATAL(err, GV_ENOMEM);
        }
        CU_ASSERT_EQUAL(gv_queued_is_waiting(&waiter.queued), err == GV_OK);
        end(&waiter, 1);
    }
    GV_ASSERT_THAT(n, >, 2);
}

/* ---- views ---- */

static void views_say_who_waits_for_how_long_and_for_what(void)
{
    struct waiter waiters[] = {waiter_of(1, GV_PRIORITY_BULK), waiter_of(1, GV_PRIORITY_BULK)};
    struct gv_queue_notice notice = notice_of(2, GV_PRIORITY_INTERACTIVE, START_MS - 500);
    struct gv_queue_view view;
    struct gv_flow_view flows[2];
    begin();
    CU_ASSERT_FALSE(gv_queues_view(queues, KEY, wall_ms, &view));
    waiters[0].queued.tenant_name = "acme";
    hold(&waiters[0]);
    (void)advance(100);
    hold(&waiters[1]);
    CU_ASSERT(gv_queues_view(queues, KEY, wall_ms, &view));
    CU_ASSERT_EQUAL(view.reason, GV_HOLD_MEMORY);
    gv_queues_apply_notice(queues, 1, &notice, wall_ms);
    CU_ASSERT_EQUAL(gv_queues_views(queues, wall_ms, &view, 0), 0);
    CU_ASSERT_EQUAL(gv_queues_views(queues, wall_ms, &view, 1), 1);
    CU_ASSERT_EQUAL(view.own[GV_PRIORITY_BULK], 2);
    CU_ASSERT_EQUAL(view.all[GV_PRIORITY_BULK], 2);
    CU_ASSERT_EQUAL(view.own[GV_PRIORITY_INTERACTIVE], 0);
    CU_ASSERT_EQUAL(view.all[GV_PRIORITY_INTERACTIVE], 1);
    CU_ASSERT_EQUAL(view.own_longest_ms, 100);
    CU_ASSERT_EQUAL(view.longest_ms, 600);
    CU_ASSERT_EQUAL(view.reason, GV_HOLD_PREFILL);
    CU_ASSERT_EQUAL(gv_queues_flows(queues, KEY, wall_ms, flows, 0), 0);
    CU_ASSERT_EQUAL(gv_queues_flows(queues, KEY, wall_ms, flows, 2), 1);
    CU_ASSERT_STRING_EQUAL(flows[0].tenant, "acme");
    CU_ASSERT_EQUAL(flows[0].waiting, 2);
    CU_ASSERT_EQUAL(flows[0].longest_ms, 100);
    end(waiters, 2);
}

static double expected_s(const struct waiter *waiter)
{
    return (double)gv_queues_expected_wait(queues, KEY, &waiter->queued, wall_ms) / 1000;
}

/* Every two seconds a request arrives, and one that has waited for 40 s goes. */
static void the_expected_wait_is_what_is_ahead_over_the_rate_of_releases(void)
{
    struct waiter waiters[20];
    struct waiter next = waiter_of(0, GV_PRIORITY_DEFAULT);
    const struct waiter urgent = waiter_of(0, GV_PRIORITY_INTERACTIVE);
    begin();
    CU_ASSERT_EQUAL(expected_s(&next), 0);
    for (uint32_t i = 0; i < 200; i++) {
        if (i >= 20) {
            release(&waiters[i % 20], 0);
        } else { /* without a rate it is the age of the oldest */
            CU_ASSERT_EQUAL(expected_s(&next), 2 * i);
        }
        waiters[i % 20] = next;
        waiters[i % 20].queued.fingerprint = i + 1;
        hold(&waiters[i % 20]);
        (void)advance(2000);
    }
    CU_ASSERT_DOUBLE_EQUAL(expected_s(&next), 42, 2);
    CU_ASSERT_DOUBLE_EQUAL(expected_s(&urgent), 2, 0.1);
    CU_ASSERT_DOUBLE_EQUAL(expected_s(&waiters[0]), 2, 0.1);
    CU_ASSERT_DOUBLE_EQUAL(expected_s(&waiters[10]), 22, 1);
    gv_queues_leave(queues, &waiters[10].queued, wall_ms);
    next.queued.fingerprint = waiters[10].queued.fingerprint;
    CU_ASSERT_DOUBLE_EQUAL(expected_s(&next), 21, 1);
    (void)advance(600000); /* nothing moves any more */
    CU_ASSERT_EQUAL(expected_s(&next), 640);
    end(waiters, 20);
}

GV_SUITE("routing/queues", GV_CASE(the_expected_wait_is_what_is_ahead_over_the_rate_of_releases),
         GV_CASE(requests_go_by_class_then_service_then_arrival),
         GV_CASE(a_flow_that_is_passed_over_rises_by_a_class_each_period),
         GV_CASE(an_old_backlog_gets_one_turn_by_its_age_and_not_all),
         GV_CASE(tenants_that_flood_get_tokens_by_their_weights),
         GV_CASE(a_charge_changes_the_order_without_a_tick),
         GV_CASE(service_fades_and_counts_only_while_there_is_a_queue),
         GV_CASE(only_a_request_that_needs_a_slot_may_pass_the_first),
         GV_CASE(other_clients_learn_that_a_tenant_waits_for_slots),
         GV_CASE(credit_is_earned_by_waiting_and_spent_by_a_release),
         GV_CASE(releases_with_room_run_up_debt_to_a_quarter_of_the_longest_wait),
         GV_CASE(urgent_requests_go_at_once_and_pay_afterwards),
         GV_CASE(the_models_of_a_worker_share_it_by_the_lengths_of_their_queues),
         GV_CASE(a_queue_is_freed_when_it_has_been_empty_for_its_time),
         GV_CASE(keys_beyond_the_limit_get_no_queue),
         GV_CASE(tenants_beyond_the_limit_share_one_flow),
         GV_CASE(without_memory_a_request_does_not_wait),
         GV_CASE(views_say_who_waits_for_how_long_and_for_what))
