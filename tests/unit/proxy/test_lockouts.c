/*
 * test_lockouts.c - the limits of a node's memory of refused names. tests/e2e/lockouts.test.js has
 * the rules.
 */
#include "grapevine/proxy/access/lockouts.h"
#include "support/suite.h"

#include <stdio.h>

static const struct gv_name_rule coder = {.name = "coder"};
static struct gv_lockout recent[GV_LOCKOUTS_MAX];

static bool remembers(const char *tenant, uint64_t now_ms)
{
    uint32_t count = gv_lockouts_recent(now_ms, recent);
    for (uint32_t i = 0; i < count; i++) {
        if (strcmp(recent[i].tenant, tenant) == 0) {
            return true;
        }
    }
    return false;
}

static void the_oldest_refusal_gives_way_and_all_expire(void)
{
    uint64_t now_ms = 1;
    for (uint32_t i = 0; i < GV_LOCKOUTS_MAX; i++) {
        char tenant[16];
        (void)snprintf(tenant, sizeof tenant, "t%u", i);
        gv_lockouts_add(gv_slice_text(tenant), &coder, ++now_ms);
    }
    gv_lockouts_add(gv_slice_text("t0"), &coder, ++now_ms);
    CU_ASSERT_EQUAL(gv_lockouts_recent(now_ms, recent), GV_LOCKOUTS_MAX);
    CU_ASSERT_TRUE(remembers("t1", now_ms));

    gv_lockouts_add(gv_slice_text("late"), &coder, ++now_ms);
    CU_ASSERT_FALSE(remembers("t1", now_ms));
    CU_ASSERT_TRUE(remembers("t0", now_ms));
    CU_ASSERT_TRUE(remembers("late", now_ms + GV_LOCKOUT_MEMORY_MS));
    CU_ASSERT_EQUAL(gv_lockouts_recent(now_ms + GV_LOCKOUT_MEMORY_MS + 1, recent), 0);
}

GV_SUITE("unit/proxy/lockouts", GV_CASE(the_oldest_refusal_gives_way_and_all_expire))
