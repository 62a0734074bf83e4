/*
 * faults.c - see faults.h.
 */
#include "faults.h"

#define ROUTER_AWAY_US UINT64_C(10000000)

static void add(struct fault_plan *plan, uint64_t at_us, enum fault_kind kind, uint32_t target)
{
    GV_ASSERT(plan->count < FAULTS_MAX);
    uint32_t at = plan->count++;
    while (at > 0 && plan->list[at - 1].at_us > at_us) {
        plan->list[at] = plan->list[at - 1];
        at -= 1;
    }
    plan->list[at] = (struct fault){at_us, kind, target};
}

void faults_plan(struct fault_plan *plan, enum lab_situation situation, uint32_t engines,
                 uint32_t routers, uint64_t span_us)
{
    uint64_t third_us = span_us / 3;
    switch (situation) {
    case LAB_CALM:
    case LAB_SLOW:
    case LAB_SITUATION_COUNT:
        return;
    case LAB_WORKER_CHURN:
        for (uint32_t i = 0; i < engines / 3; i++) {
            uint64_t at_us = third_us + third_us * i / (engines / 3);
            add(plan, at_us, FAULT_ENGINE_DOWN, 3 * i);
            add(plan, at_us, FAULT_ENGINE_UP, engines + i);
        }
        return;
    case LAB_ROUTER_CHURN:
        for (uint32_t i = 0; i + 1 < routers; i += 2) {
            uint64_t at_us = third_us + third_us * i / routers;
            add(plan, at_us, FAULT_ROUTER_DOWN, i);
            add(plan, at_us + ROUTER_AWAY_US, FAULT_ROUTER_UP, i);
        }
        return;
    case LAB_FRESH_ROUTERS:
        add(plan, third_us, FAULT_ROUTERS_FRESH, 0);
        return;
    case LAB_PARTITION:
        add(plan, third_us, FAULT_PARTITION, 0);
        add(plan, 2 * third_us, FAULT_PARTITION_END, 0);
        return;
    case LAB_STORE_FAILS:
    case LAB_STORE_SLOWS:
        add(plan, third_us, situation == LAB_STORE_FAILS ? FAULT_STORE_DOWN : FAULT_STORE_SLOW, 0);
        add(plan, 2 * third_us, FAULT_STORE_UP, 0);
        return;
    case LAB_FOREIGN:
        for (uint32_t i = 0; i < engines; i++) {
            add(plan, third_us, FAULT_ENGINE_SHARED, i);
            add(plan, 2 * third_us, FAULT_ENGINE_ALONE, i);
        }
        return;
    case LAB_STALL:
    case LAB_RESTART:
        for (uint32_t i = 0; i < engines; i += 2) {
            add(plan, span_us / 2, situation == LAB_STALL ? FAULT_ENGINE_STALL : FAULT_ENGINE_FLUSH,
                i);
        }
        return;
    }
}
