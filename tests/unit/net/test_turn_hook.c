/*
 * test_turn_hook.c - functions that run at the end of every turn of a loop.
 */
#include "grapevine/base/mem.h"
#include "grapevine/base/metric.h"
#include "grapevine/net/timer.h"
#include "net/net_internal.h"
#include "support/suite.h"

struct owner {
    struct gv_loop *loop;
    struct gv_timer *timer;
    struct gv_turn_hook hook;
    bool in_timer;
    uint32_t timer_count;
    uint32_t hook_count;
};

static void on_time(void *argument)
{
    struct owner *owner = argument;
    uint32_t before = owner->hook_count;
    owner->in_timer = true;
    owner->timer_count += 1;
    CU_ASSERT_EQUAL(owner->hook_count, before);
    owner->in_timer = false;
}

/* The third timer call removes the hook; the loop then runs a few turns more. */
static void on_turn_end(void *argument)
{
    struct owner *owner = argument;
    CU_ASSERT_FALSE(owner->in_timer);
    owner->hook_count += 1;
    if (owner->timer_count == 3) {
        gv_loop_remove_turn_hook(&owner->hook);
        gv_loop_stop(owner->loop);
    }
}

static void init(struct owner *owner, struct gv_loop *loop)
{
    *owner = (struct owner){.loop = loop, .hook = {.run = on_turn_end, .owner = owner}};
    CU_ASSERT_EQUAL_FATAL(gv_timer_open(loop, on_time, owner, &owner->timer), GV_OK);
    gv_timer_start(owner->timer, 1, 1);
}

static void hook_runs_after_the_callbacks_of_each_turn_until_it_is_removed(void)
{
    struct gv_loop *loop;
    struct owner owner;
    CU_ASSERT_EQUAL_FATAL(gv_loop_new("test", &loop), GV_OK);
    init(&owner, loop);
    gv_loop_add_turn_hook(loop, &owner.hook);
    gv_loop_run(loop);
    GV_ASSERT_THAT(owner.hook_count, >=, 3);
    uint32_t count = owner.hook_count;
    gv_loop_stop(loop);
    gv_loop_run(loop);
    CU_ASSERT_EQUAL(owner.hook_count, count);
    gv_loop_remove_turn_hook(&owner.hook); /* a second removal is harmless */
    gv_loop_free(loop);
}

static void free_owner(void *argument)
{
    struct owner *owner = argument;
    struct gv_loop *loop = owner->loop;
    gv_loop_remove_turn_hook(&owner->hook);
    gv_mem_free(GV_MEM_GENERAL, owner);
    gv_loop_stop(loop);
}

static void hook_may_free_its_own_memory(void)
{
    struct gv_loop *loop;
    CU_ASSERT_EQUAL_FATAL(gv_loop_new("test", &loop), GV_OK);
    struct owner *owner = gv_mem_new(GV_MEM_GENERAL, sizeof *owner);
    CU_ASSERT_PTR_NOT_NULL_FATAL(owner);
    owner->loop = loop;
    owner->hook = (struct gv_turn_hook){.run = free_owner, .owner = owner};
    gv_loop_add_turn_hook(loop, &owner->hook);
    gv_loop_run(loop);
    gv_loop_free(loop);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_GENERAL), 0);
}

static void hold_the_loop_once(void *argument)
{
    struct owner *owner = argument;
    owner->timer_count += 1;
    if (owner->timer_count == 3) {
        uv_sleep(101);
    } else if (owner->timer_count == 5) {
        gv_loop_stop(owner->loop);
    }
}

static void long_turn_is_counted_above_the_highest_bound(void)
{
    const size_t above_100_ms = 7;
    struct owner owner = {.loop = NULL};
    CU_ASSERT_EQUAL_FATAL(gv_loop_new("held", &owner.loop), GV_OK);
    gv_loop_measure_turns(owner.loop);
    CU_ASSERT_EQUAL_FATAL(gv_timer_open(owner.loop, hold_the_loop_once, &owner, &owner.timer),
                          GV_OK);
    gv_timer_start(owner.timer, 1, 1);
    gv_loop_run(owner.loop);
    GV_ASSERT_THAT(gv_metric_bucket(gv_net_turn_seconds_of(owner.loop), above_100_ms), >=, 1);
    gv_loop_free(owner.loop);
}

GV_SUITE("net/turn_hook", GV_CASE(hook_runs_after_the_callbacks_of_each_turn_until_it_is_removed),
         GV_CASE(hook_may_free_its_own_memory),
         GV_CASE(long_turn_is_counted_above_the_highest_bound))
