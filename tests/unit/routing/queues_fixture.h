/* queues_fixture.h - requests that wait, and notices that a test makes by hand. */
#ifndef GV_TESTS_UNIT_ROUTING_QUEUES_FIXTURE_H
#define GV_TESTS_UNIT_ROUTING_QUEUES_FIXTURE_H

#include "grapevine/base/mem.h"
#include "grapevine/routing/admission/queues.h"
#include "support/suite.h"

#include <stdio.h>
#include <string.h>

#define KEY      "regular::m"
#define START_MS UINT64_C(1790000000000)

struct waiter {
    struct gv_queued queued;
    uint32_t wake_count;
};

static inline void count_wake(struct gv_queued *request)
{
    GV_CONTAINER(request, struct waiter, queued)->wake_count += 1;
}

/* Tenant 0 is none. The lowest two bits of a tenant's number are not part of its flow's id. */
static inline struct gv_sender sender_of(uint64_t tenant, enum gv_priority priority)
{
    return (struct gv_sender){.tenant = tenant * 4, .weight = 1, .priority = priority};
}

static inline struct waiter waiter_of(uint64_t tenant, enum gv_priority priority)
{
    return (struct waiter){
        .queued = {.sender = sender_of(tenant, priority), .on_first = count_wake}};
}

/* Of a node at which one request waits. */
static inline struct gv_queue_notice notice_of(uint64_t tenant, enum gv_priority priority,
                                               uint64_t since_ms)
{
    struct gv_queue_notice notice = {.key = KEY,
                                     .first_flow = tenant * 4 + priority,
                                     .first_since_ms = since_ms,
                                     .oldest_since_ms = since_ms,
                                     .reason = GV_HOLD_PREFILL,
                                     .flow_count = 1,
                                     .flows = {{.id = tenant * 4 + priority}}};
    notice.waiting[priority] = 1;
    return notice;
}

/* Of a prompt that takes `prefill_ms` at the only engine. */
static inline struct gv_quote quote_of(uint32_t prefill_ms, bool is_rotating)
{
    return (struct gv_quote){.bytes = prefill_ms,
                             .lead_ms = prefill_ms,
                             .prefill_ms = prefill_ms,
                             .bytes_per_ms = 1,
                             .target_share = 0.8,
                             .asked_share = 0.3,
                             .is_rotating = is_rotating};
}

/* ---- one node, for tests that are a program of their own each ---- */

static struct gv_queues *queues;
static uint64_t wall_ms;

static inline void begin(void)
{
    wall_ms = START_MS;
    CU_ASSERT_EQUAL_FATAL(gv_queues_new(&queues), GV_OK);
}

static inline void end(struct waiter *waiters, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        gv_queues_leave(queues, &waiters[i].queued, wall_ms);
    }
    gv_queues_free(queues);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_REQUEST), 0);
}

/* Returns when it should look again. */
static inline uint32_t hold_for(struct waiter *waiter, enum gv_hold_reason reason)
{
    uint32_t again_ms = 0;
    CU_ASSERT_EQUAL(gv_queues_hold(queues, KEY, &waiter->queued, reason, wall_ms, &again_ms),
                    GV_OK);
    return again_ms;
}

static inline void hold(struct waiter *waiter)
{
    (void)hold_for(waiter, GV_HOLD_MEMORY);
}

static inline void release(struct waiter *waiter, uint64_t tokens)
{
    gv_queues_release(queues, &waiter->queued, &(struct gv_hold){.cost_ms = 0}, wall_ms);
    gv_queues_charge(queues, KEY, &waiter->queued.sender, tokens);
}

static inline bool advance(uint64_t ms)
{
    wall_ms += ms;
    return gv_queues_tick(queues, wall_ms, NULL, NULL);
}

static inline struct gv_queue_status status_of(const struct waiter *waiter)
{
    return gv_queues_status(queues, KEY, &waiter->queued, wall_ms);
}

static inline bool is_first(const struct waiter *waiter)
{
    return status_of(waiter).position == GV_POSITION_FIRST;
}

#endif
