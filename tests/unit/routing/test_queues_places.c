/* A request that leaves unserved keeps its place for a retry, at this node and at the others. */
#include "queues_fixture.h"

static struct waiter try_of(uint64_t fingerprint)
{
    struct waiter waiter = waiter_of(1, GV_PRIORITY_DEFAULT);
    waiter.queued.fingerprint = fingerprint;
    return waiter;
}

static void leave(struct waiter *waiter)
{
    gv_queues_leave(queues, &waiter->queued, wall_ms);
}

/* The request waits for a moment and gives up. Returns the rank that it has had. */
static uint64_t give_up(struct waiter waiter)
{
    hold(&waiter);
    leave(&waiter);
    return waiter.queued.since_ms;
}

static void a_retry_stands_where_it_stood_however_long_the_queue_is(void)
{
    enum {
        COUNT = 1000
    };
    static struct waiter waiters[COUNT];
    begin();
    for (uint32_t i = 0; i < COUNT; i++) {
        waiters[i] = try_of(i + 1);
        hold(&waiters[i]);
        (void)advance(1);
    }
    for (uint32_t turn = 0; turn < 3 * COUNT; turn++) {
        uint32_t i = turn * 7 % COUNT;
        leave(&waiters[i]);
        (void)advance(50);
        waiters[i] = try_of(i + 1);
        hold(&waiters[i]);
    }
    for (uint32_t i = 0; i < COUNT; i++) {
        CU_ASSERT(is_first(&waiters[i]));
        CU_ASSERT_EQUAL(waiters[i].queued.since_ms, START_MS + i);
        release(&waiters[i], 0);
    }
    end(NULL, 0);
}

static void a_place_belongs_to_one_prompt_of_one_tenant_in_one_class(void)
{
    struct waiter others[] = {try_of(8), try_of(0), try_of(7), try_of(7)};
    others[2].queued.sender = sender_of(2, GV_PRIORITY_DEFAULT);
    others[3].queued.sender = sender_of(1, GV_PRIORITY_INTERACTIVE);
    begin();
    (void)give_up(try_of(7));
    (void)give_up(try_of(0));
    (void)advance(1000);
    for (size_t i = 0; i < 4; i++) {
        CU_ASSERT_EQUAL(give_up(others[i]), wall_ms);
    }
    CU_ASSERT_EQUAL(give_up(try_of(7)), START_MS);
    end(NULL, 0);
}

static void a_release_uses_the_place_up_unless_the_client_gets_no_answer(void)
{
    for (int way = 0; way < 4; way++) {
        bool waits = way % 2 == 1, is_answered = way / 2 == 1;
        struct waiter retry = try_of(7);
        begin();
        (void)give_up(try_of(7));
        (void)advance(1000);
        if (waits) {
            hold(&retry);
        }
        release(&retry, 0);
        if (!is_answered) {
            leave(&retry);
        }
        CU_ASSERT_EQUAL(give_up(try_of(7)), is_answered ? wall_ms : START_MS);
        end(NULL, 0);
    }
}

static void a_request_that_has_never_waited_keeps_no_place(void)
{
    struct waiter waiter = try_of(7);
    begin();
    (void)give_up(try_of(8));
    release(&waiter, 0);
    leave(&waiter);
    (void)advance(1000);
    CU_ASSERT_EQUAL(give_up(try_of(7)), wall_ms);
    end(NULL, 0);
}

static void a_place_outlives_its_queue_and_expires_after_the_last_try(void)
{
    begin();
    (void)give_up(try_of(7));
    for (int i = 0; i < 2; i++) {
        CU_ASSERT_FALSE(advance(GV_QUEUE_PLACE_MS - 1));
        CU_ASSERT_EQUAL(give_up(try_of(7)), START_MS);
    }
    (void)advance(GV_QUEUE_PLACE_MS);
    CU_ASSERT_EQUAL(give_up(try_of(7)), wall_ms);
    end(NULL, 0);
}

static void beyond_the_limit_the_place_that_was_left_first_is_forgotten(void)
{
    for (uint32_t beyond = 0; beyond < 2; beyond++) {
        begin();
        for (uint32_t i = 0; i < GV_QUEUE_PLACES_MAX + beyond; i++) {
            (void)give_up(try_of(i + 1));
        }
        (void)advance(1000);
        CU_ASSERT_EQUAL(give_up(try_of(2)), START_MS);
        CU_ASSERT_EQUAL(give_up(try_of(1)), beyond ? wall_ms : START_MS);
        end(NULL, 0);
    }
}

static void without_memory_for_its_place_a_request_still_leaves(void)
{
    for (uint64_t n = 1; n <= 3; n++) {
        struct waiter waiter = try_of(7);
        begin();
        hold(&waiter);
        gv_mem_fail_nth(n);
        leave(&waiter);
        gv_mem_fail_nth(0);
        CU_ASSERT_FALSE(gv_queued_is_waiting(&waiter.queued));
        end(NULL, 0);
    }
}

/* ---- other nodes ---- */

static struct gv_queue_notice told[2];
static uint32_t told_count;

static void keep(void *owner, const struct gv_queue_notice *notice)
{
    (void)owner;
    if (notice->place_count > 0) {
        GV_ASSERT_THAT_FATAL(told_count, <, 2);
        told[told_count++] = *notice;
    }
}

/* Returns the number of notices with places. */
static uint32_t tell(void)
{
    told_count = 0;
    (void)gv_queues_tick(queues, wall_ms, keep, NULL);
    return told_count;
}

static void places_are_told_once_in_as_many_notices_as_they_need(void)
{
    for (uint32_t beyond = 0; beyond < 2; beyond++) {
        begin();
        for (uint32_t i = 0; i < GV_NOTICE_PLACES_MAX + beyond; i++) {
            (void)give_up(try_of(i + 1));
        }
        (void)advance(1); /* nothing may be sent now, and the news are kept */
        CU_ASSERT_EQUAL(tell(), 1 + beyond);
        CU_ASSERT_EQUAL(told[0].place_count, GV_NOTICE_PLACES_MAX);
        CU_ASSERT_EQUAL(tell(), 0);
        end(NULL, 0);
    }
}

/* What a node tells when the request with fingerprint 7 gives up, and when its retry is served. */
static void overhear(struct gv_queue_notice *kept, struct gv_queue_notice *used)
{
    struct waiter retry = try_of(7);
    begin();
    (void)give_up(try_of(7));
    CU_ASSERT_EQUAL(tell(), 1);
    *kept = told[0];
    release(&retry, 0);
    CU_ASSERT_EQUAL(tell(), 1);
    *used = told[0];
    end(NULL, 0);
}

static void another_node_keeps_and_uses_up_a_place_and_does_not_tell_it_again(void)
{
    struct gv_queue_notice kept, used;
    overhear(&kept, &used);
    begin();
    wall_ms += 1000;
    gv_queues_apply_notice(queues, 1, &kept, wall_ms);
    CU_ASSERT_EQUAL(tell(), 0);
    CU_ASSERT_FALSE(advance(0));
    CU_ASSERT_EQUAL(give_up(try_of(7)), START_MS);
    gv_queues_apply_notice(queues, 1, &used, wall_ms);
    CU_ASSERT_EQUAL(give_up(try_of(7)), wall_ms);
    end(NULL, 0);
}

static void a_retry_that_is_quicker_than_the_news_moves_up_at_its_next_look(void)
{
    struct gv_queue_notice kept, used;
    struct waiter waiters[] = {try_of(8), try_of(7)};
    overhear(&kept, &used);
    begin();
    wall_ms += 1000;
    hold(&waiters[0]);
    hold(&waiters[1]);
    gv_queues_apply_notice(queues, 1, &kept, wall_ms);
    GV_ASSERT_THAT(hold_for(&waiters[1], GV_HOLD_NONE), >, 0);
    CU_ASSERT(is_first(&waiters[1]));
    CU_ASSERT_EQUAL(waiters[1].wake_count, 1);
    CU_ASSERT_FALSE(is_first(&waiters[0]));
    end(waiters, 2);
}

static void no_notice_sets_a_request_back(void)
{
    struct gv_queue_notice kept, used;
    overhear(&kept, &used);
    kept.places[0].since_ms = UINT64_MAX;
    begin();
    gv_queues_apply_notice(queues, 1, &kept, wall_ms);
    CU_ASSERT_EQUAL(give_up(try_of(7)), START_MS);
    (void)advance(1000);
    gv_queues_apply_notice(queues, 1, &kept, wall_ms);
    CU_ASSERT_EQUAL(give_up(try_of(7)), START_MS);
    end(NULL, 0);
}

GV_SUITE("routing/queues_places", GV_CASE(a_retry_stands_where_it_stood_however_long_the_queue_is),
         GV_CASE(a_place_belongs_to_one_prompt_of_one_tenant_in_one_class),
         GV_CASE(a_release_uses_the_place_up_unless_the_client_gets_no_answer),
         GV_CASE(a_request_that_has_never_waited_keeps_no_place),
         GV_CASE(a_place_outlives_its_queue_and_expires_after_the_last_try),
         GV_CASE(beyond_the_limit_the_place_that_was_left_first_is_forgotten),
         GV_CASE(without_memory_for_its_place_a_request_still_leaves),
         GV_CASE(places_are_told_once_in_as_many_notices_as_they_need),
         GV_CASE(another_node_keeps_and_uses_up_a_place_and_does_not_tell_it_again),
         GV_CASE(a_retry_that_is_quicker_than_the_news_moves_up_at_its_next_look),
         GV_CASE(no_notice_sets_a_request_back))
