/* Which of the waiting requests is shed when a node runs short. */
#include "grapevine/proxy/waiters.h"
#include "support/suite.h"

#define COUNT 8

static struct gv_waiters *waiters;
static struct gv_waiters_entry all[COUNT];
static unsigned shed_bits; /* by index */

static void on_shed(struct gv_waiters_entry *waiter)
{
    unsigned bit = 1u << (waiter - all);
    CU_ASSERT_EQUAL(shed_bits & bit, 0);
    shed_bits |= bit;
}

static struct gv_footprint bytes(uint64_t count)
{
    return (struct gv_footprint){.bytes = count};
}

/* Each holds 100 bytes and a connection. */
static void begin(void)
{
    CU_ASSERT_EQUAL_FATAL(gv_waiters_new(&waiters), GV_OK);
    shed_bits = 0;
    for (int i = 0; i < COUNT; i++) {
        all[i] = (struct gv_waiters_entry){.holds = {100, 1}, .on_shed = on_shed};
    }
}

static void end(void)
{
    for (int i = 0; i < COUNT; i++) {
        gv_waiters_leave(waiters, &all[i]);
    }
    CU_ASSERT_FALSE(gv_waiters_displace(waiters, GV_PRIORITY_SYSTEM, bytes(1)));
    gv_waiters_free(waiters);
}

/* Its rank follows from its index. */
static bool join(int i, enum gv_priority priority, uint64_t excess_bytes)
{
    all[i].priority = priority;
    return gv_waiters_join(waiters, &all[i], 10 + (uint64_t)i, bytes(excess_bytes));
}

static void above_the_mark_the_newest_of_the_lowest_class_is_shed_for_each_that_joins(void)
{
    begin();
    CU_ASSERT(join(1, GV_PRIORITY_BULK, 0) && join(2, GV_PRIORITY_BULK, 0));
    CU_ASSERT(join(3, GV_PRIORITY_DEFAULT, 0));
    CU_ASSERT_FALSE(join(4, GV_PRIORITY_BULK, 9999));
    CU_ASSERT_EQUAL(shed_bits, 0x10);
    CU_ASSERT(join(5, GV_PRIORITY_DEFAULT, 9999));
    CU_ASSERT_EQUAL(shed_bits, 0x14);
    /* a retry */
    CU_ASSERT(join(0, GV_PRIORITY_BULK, 9999));
    CU_ASSERT_EQUAL(shed_bits, 0x16);
    CU_ASSERT(join(3, GV_PRIORITY_DEFAULT, 9999) && !join(2, GV_PRIORITY_BULK, 0));
    CU_ASSERT_EQUAL(shed_bits, 0x16);
    end();
}

static void the_first_waits_whatever_its_size(void)
{
    begin();
    all[0].holds.bytes = 9999;
    CU_ASSERT(join(1, GV_PRIORITY_DEFAULT, 0) && join(0, GV_PRIORITY_DEFAULT, 9999));
    CU_ASSERT_EQUAL(shed_bits, 0x2);
    end();
}

static void a_better_rank_moves_a_request_up(void)
{
    begin();
    CU_ASSERT(join(0, GV_PRIORITY_BULK, 0) && join(1, GV_PRIORITY_BULK, 0));
    CU_ASSERT(gv_waiters_join(waiters, &all[1], 1, bytes(0)));
    CU_ASSERT(gv_waiters_displace(waiters, GV_PRIORITY_DEFAULT, bytes(1)));
    CU_ASSERT_EQUAL(shed_bits, 0x1);
    end();
}

static void an_arrival_displaces_only_lower_classes_and_only_if_that_is_enough(void)
{
    begin();
    CU_ASSERT(join(0, GV_PRIORITY_BULK, 0) && join(1, GV_PRIORITY_BULK, 0));
    CU_ASSERT(join(2, GV_PRIORITY_DEFAULT, 0));
    CU_ASSERT_FALSE(gv_waiters_displace(waiters, GV_PRIORITY_BULK, bytes(1)));
    CU_ASSERT_FALSE(gv_waiters_displace(waiters, GV_PRIORITY_DEFAULT, bytes(201)));
    CU_ASSERT_EQUAL(shed_bits, 0);
    CU_ASSERT(gv_waiters_displace(waiters, GV_PRIORITY_DEFAULT, bytes(200)));
    CU_ASSERT_EQUAL(shed_bits, 0x3);
    end();
}

static void what_was_shed_counts_as_free_until_it_has_left(void)
{
    begin();
    CU_ASSERT(join(0, GV_PRIORITY_BULK, 0) && join(1, GV_PRIORITY_BULK, 0));
    for (int i = 0; i < 2; i++) {
        CU_ASSERT(gv_waiters_displace(waiters, GV_PRIORITY_DEFAULT, bytes(100)));
    }
    CU_ASSERT(join(2, GV_PRIORITY_BULK, 100));
    CU_ASSERT_EQUAL(shed_bits, 0x2);
    gv_waiters_leave(waiters, &all[1]);
    CU_ASSERT(gv_waiters_displace(waiters, GV_PRIORITY_DEFAULT, bytes(100)));
    CU_ASSERT_EQUAL(shed_bits, 0x6);
    end();
}

static void a_stream_that_shares_its_connection_is_not_shed_for_one(void)
{
    const struct gv_footprint one = {.connections = 1};
    begin();
    all[1].holds.connections = 0;
    CU_ASSERT(join(0, GV_PRIORITY_BULK, 0) && join(1, GV_PRIORITY_BULK, 0));
    CU_ASSERT(gv_waiters_displace(waiters, GV_PRIORITY_DEFAULT, one));
    CU_ASSERT_EQUAL(shed_bits, 0x1);
    end();
}

static void one_connection_is_on_trial_for_each_that_waits(void)
{
    begin();
    CU_ASSERT_FALSE(gv_waiters_begin_provisional(waiters));
    CU_ASSERT(join(0, GV_PRIORITY_BULK, 0));
    CU_ASSERT(gv_waiters_begin_provisional(waiters) && !gv_waiters_begin_provisional(waiters));
    gv_waiters_end_provisional(waiters);
    CU_ASSERT(gv_waiters_begin_provisional(waiters));
    end();
}

GV_SUITE("proxy/waiters",
         GV_CASE(above_the_mark_the_newest_of_the_lowest_class_is_shed_for_each_that_joins),
         GV_CASE(the_first_waits_whatever_its_size), GV_CASE(a_better_rank_moves_a_request_up),
         GV_CASE(an_arrival_displaces_only_lower_classes_and_only_if_that_is_enough),
         GV_CASE(what_was_shed_counts_as_free_until_it_has_left),
         GV_CASE(a_stream_that_shares_its_connection_is_not_shed_for_one),
         GV_CASE(one_connection_is_on_trial_for_each_that_waits))
