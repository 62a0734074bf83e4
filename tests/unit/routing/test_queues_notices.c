/* The queues and other nodes: what a node tells, and what it makes of a notice. */
#include "queues_fixture.h"

static struct gv_queue_notice told;

static void keep(void *count, const struct gv_queue_notice *notice)
{
    *(uint32_t *)count += 1;
    told = *notice;
}

static bool tells_after(uint64_t ms)
{
    uint32_t count = 0;
    wall_ms += ms;
    (void)gv_queues_tick(queues, wall_ms, keep, &count);
    return count > 0;
}

static void hear(uint64_t node, struct gv_queue_notice notice)
{
    gv_queues_apply_notice(queues, node, &notice, wall_ms);
}

static void news_are_told_at_once_and_renewed_while_anybody_waits(void)
{
    struct waiter waiter = waiter_of(0, GV_PRIORITY_DEFAULT);
    begin();
    CU_ASSERT_FALSE(tells_after(0));
    hold(&waiter);
    (void)advance(1); /* nothing may be sent now, and the news are kept */
    CU_ASSERT(tells_after(1));
    CU_ASSERT_EQUAL(told.first_since_ms, START_MS);
    CU_ASSERT_EQUAL(told.reason, GV_HOLD_MEMORY);
    CU_ASSERT_FALSE(tells_after(GV_NOTICE_RENEW_MS - 1));
    CU_ASSERT(tells_after(1));
    release(&waiter, 100);
    CU_ASSERT(tells_after(1));
    CU_ASSERT_EQUAL(told.waiting[GV_PRIORITY_DEFAULT], 0);
    CU_ASSERT_FALSE(tells_after(10 * GV_NOTICE_RENEW_MS));
    end(&waiter, 1);
}

static void a_request_gives_way_only_to_one_that_is_clearly_ahead(void)
{
    struct waiter waiter = waiter_of(1, GV_PRIORITY_DEFAULT);
    begin();
    hold(&waiter);
    hear(1, notice_of(1, GV_PRIORITY_DEFAULT, START_MS - 50));
    CU_ASSERT(is_first(&waiter));
    hear(1, notice_of(1, GV_PRIORITY_DEFAULT, START_MS - 51));
    CU_ASSERT_FALSE(is_first(&waiter));
    CU_ASSERT_EQUAL(status_of(&waiter).first_reason, GV_HOLD_PREFILL);
    hear(1, notice_of(2, GV_PRIORITY_BULK, START_MS - 5000));
    CU_ASSERT(is_first(&waiter));
    hear(1, notice_of(2, GV_PRIORITY_INTERACTIVE, START_MS + 5000));
    CU_ASSERT_FALSE(is_first(&waiter));
    end(&waiter, 1);
}

static void service_is_added_up_over_nodes(void)
{
    struct waiter waiter = waiter_of(1, GV_PRIORITY_DEFAULT);
    struct gv_queue_notice other = notice_of(2, GV_PRIORITY_DEFAULT, START_MS);
    struct gv_queue_notice idle = {.key = KEY, .flow_count = 1};
    other.flows[0].service = 150000;
    idle.flows[0] = (struct gv_notice_flow){.id = 4 + GV_PRIORITY_DEFAULT, .service = 100000};
    begin();
    hold(&waiter);
    gv_queues_charge(queues, KEY, &waiter.queued.sender, 100);
    hear(1, other);
    CU_ASSERT(is_first(&waiter));
    hear(2, idle);
    CU_ASSERT_FALSE(is_first(&waiter));
    idle.flows[0].service = 50000; /* it replaces the one before */
    hear(2, idle);
    CU_ASSERT(is_first(&waiter));
    end(&waiter, 1);
}

static void with_equal_service_no_node_gives_way(void)
{
    struct waiter waiter = waiter_of(1, GV_PRIORITY_DEFAULT);
    struct gv_queue_notice other = notice_of(2, GV_PRIORITY_DEFAULT, START_MS - 5000);
    begin();
    hold(&waiter);
    gv_queues_charge(queues, KEY, &waiter.queued.sender, 100);
    for (uint64_t less = 0; less < 2; less++) {
        other.flows[0].service = 100000 - less;
        hear(1, other);
        CU_ASSERT_EQUAL(is_first(&waiter), less == 0);
    }
    end(&waiter, 1);
}

static void a_flow_of_another_node_ages_as_that_node_says(void)
{
    struct waiter waiter = waiter_of(1, GV_PRIORITY_DEFAULT);
    struct gv_queue_notice bulk = notice_of(2, GV_PRIORITY_BULK, START_MS - 2 * GV_QUEUE_PERIOD_MS);
    bulk.flows[0].released_ms = START_MS;
    begin();
    hold(&waiter);
    hear(1, bulk);
    CU_ASSERT_FALSE(is_first(&waiter));
    bulk.first_passed_ms = bulk.first_since_ms + 1;
    hear(1, bulk);
    CU_ASSERT(is_first(&waiter));
    bulk.flows[0] = (struct gv_notice_flow){4 + GV_PRIORITY_DEFAULT, 0, START_MS + 7, 0, 0, 0};
    wall_ms += 10;
    hear(1, bulk);
    CU_ASSERT(tells_after(0));
    CU_ASSERT_EQUAL(told.first_passed_ms, START_MS + 7);
    end(&waiter, 1);
}

static void begin_behind(struct waiter *waiter)
{
    *waiter = waiter_of(0, GV_PRIORITY_DEFAULT);
    begin();
    hear(1, notice_of(0, GV_PRIORITY_SYSTEM, START_MS));
    CU_ASSERT_EQUAL(status_of(waiter).position, GV_POSITION_BEHIND);
    hold(waiter);
    waiter->wake_count = 0;
}

static void a_stale_notice_holds_nobody_and_the_first_is_woken(void)
{
    struct waiter waiter;
    begin_behind(&waiter);
    (void)advance(GV_NOTICE_STALE_MS - 1);
    CU_ASSERT_FALSE(is_first(&waiter));
    CU_ASSERT_EQUAL(waiter.wake_count, 0);
    (void)advance(1);
    CU_ASSERT(is_first(&waiter));
    CU_ASSERT_EQUAL(waiter.wake_count, 1);
    end(&waiter, 1);
}

static void a_notice_goes_stale_when_the_clock_steps_back(void)
{
    struct waiter waiter;
    begin_behind(&waiter);
    wall_ms -= 3600000;
    (void)advance(0);
    CU_ASSERT(is_first(&waiter));
    CU_ASSERT_EQUAL(status_of(&waiter).credit_ms, 0);
    (void)advance(100000);
    CU_ASSERT_EQUAL(status_of(&waiter).credit_ms, 100000);
    hear(1, notice_of(0, GV_PRIORITY_DEFAULT, wall_ms)); /* its clock has stepped back too */
    CU_ASSERT(is_first(&waiter));
    end(&waiter, 1);
}

static void the_first_is_woken_when_the_last_node_ahead_is_forgotten(void)
{
    struct waiter waiter;
    begin_behind(&waiter);
    hear(2, notice_of(0, GV_PRIORITY_INTERACTIVE, START_MS));
    gv_queues_forget(queues, 1);
    CU_ASSERT_FALSE(is_first(&waiter));
    CU_ASSERT_EQUAL(waiter.wake_count, 0);
    gv_queues_forget(queues, 2);
    CU_ASSERT(is_first(&waiter));
    CU_ASSERT_EQUAL(waiter.wake_count, 1);
    end(&waiter, 1);
}

static void a_share_that_another_node_has_used_counts_but_is_not_told_again(void)
{
    struct waiter waiter = waiter_of(0, GV_PRIORITY_DEFAULT);
    begin();
    hold(&waiter);
    hear(1, (struct gv_queue_notice){.key = KEY, .due_ms = START_MS + 700});
    hear(2, (struct gv_queue_notice){.key = KEY, .due_ms = UINT64_MAX});
    CU_ASSERT(tells_after(1000));
    CU_ASSERT_EQUAL(told.due_ms, START_MS);
    CU_ASSERT_EQUAL(status_of(&waiter).credit_ms, 1000 - 700);
    end(&waiter, 1);
}

static void a_notice_without_requests_opens_no_queue(void)
{
    begin();
    hear(1, (struct gv_queue_notice){.key = KEY, .flow_count = 1});
    CU_ASSERT_FALSE(advance(0));
    end(NULL, 0);
}

static void notices_of_nodes_beyond_the_limit_are_ignored(void)
{
    struct gv_queue_view view;
    begin();
    for (uint32_t node = 1; node <= GV_QUEUE_NODES_MAX + 1; node++) {
        hear(node, notice_of(0, GV_PRIORITY_BULK, START_MS));
    }
    CU_ASSERT(gv_queues_view(queues, KEY, wall_ms, &view));
    CU_ASSERT_EQUAL(view.all[GV_PRIORITY_BULK], GV_QUEUE_NODES_MAX);
    end(NULL, 0);
}

static void a_full_notice_has_the_first_flow_and_those_with_the_most_service(void)
{
    struct waiter waiter = waiter_of(1000, GV_PRIORITY_DEFAULT);
    begin();
    hold(&waiter);
    for (uint64_t tenant = 1; tenant <= GV_NOTICE_FLOWS_MAX; tenant++) {
        struct gv_sender sender = sender_of(tenant, GV_PRIORITY_DEFAULT);
        gv_queues_charge(queues, KEY, &sender, tenant);
    }
    CU_ASSERT(tells_after(0));
    CU_ASSERT_EQUAL(told.flow_count, GV_NOTICE_FLOWS_MAX);
    CU_ASSERT_EQUAL(told.flows[0].id, told.first_flow);
    for (uint32_t i = 1; i < GV_NOTICE_FLOWS_MAX; i++) {
        GV_ASSERT_THAT(told.flows[i].service, >=, 2000);
    }
    end(&waiter, 1);
}

/* The other node may have a full table too, and then cannot know the service of this flow. */
static void with_a_full_table_a_flow_without_room_is_ahead_only_by_its_class(void)
{
    struct waiter waiter = waiter_of(1, GV_PRIORITY_DEFAULT);
    begin();
    hold(&waiter);
    for (uint64_t tenant = 1; tenant <= GV_QUEUE_FLOWS_MAX; tenant++) {
        struct gv_sender sender = sender_of(tenant, GV_PRIORITY_DEFAULT);
        gv_queues_charge(queues, KEY, &sender, 1000);
    }
    hear(1, notice_of(5000, GV_PRIORITY_DEFAULT, START_MS - 5000));
    CU_ASSERT(is_first(&waiter));
    hear(1, notice_of(5000, GV_PRIORITY_INTERACTIVE, START_MS));
    CU_ASSERT_FALSE(is_first(&waiter));
    end(&waiter, 1);
}

GV_SUITE("routing/queues_notices", GV_CASE(news_are_told_at_once_and_renewed_while_anybody_waits),
         GV_CASE(a_request_gives_way_only_to_one_that_is_clearly_ahead),
         GV_CASE(a_flow_of_another_node_ages_as_that_node_says),
         GV_CASE(with_equal_service_no_node_gives_way), GV_CASE(service_is_added_up_over_nodes),
         GV_CASE(a_stale_notice_holds_nobody_and_the_first_is_woken),
         GV_CASE(a_notice_goes_stale_when_the_clock_steps_back),
         GV_CASE(the_first_is_woken_when_the_last_node_ahead_is_forgotten),
         GV_CASE(a_share_that_another_node_has_used_counts_but_is_not_told_again),
         GV_CASE(a_notice_without_requests_opens_no_queue),
         GV_CASE(notices_of_nodes_beyond_the_limit_are_ignored),
         GV_CASE(a_full_notice_has_the_first_flow_and_those_with_the_most_service),
         GV_CASE(with_a_full_table_a_flow_without_room_is_ahead_only_by_its_class))
