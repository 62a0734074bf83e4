/*
 * test_panic.c - without healthy workers a few requests per second are sent to unhealthy ones.
 */
#include "grapevine/routing/health/panic.h"
#include "support/suite.h"

static struct gv_panic *panic_of(uint32_t per_second)
{
    struct gv_panic *panic = NULL;
    CU_ASSERT_EQUAL_FATAL(gv_panic_new(per_second, &panic), GV_OK);
    return panic;
}

/* How many of 10 requests per ms are admitted from `from_ms` to before `to_ms`. */
static uint32_t storm(struct gv_panic *panic, uint64_t from_ms, uint64_t to_ms)
{
    uint32_t count = 0;
    bool is_new;
    for (uint64_t now_ms = from_ms; now_ms < to_ms; now_ms++) {
        for (int i = 0; i < 10; i++) {
            count += gv_panic_admit(panic, now_ms, &is_new) ? 1 : 0;
        }
    }
    return count;
}

static void unhealthy_workers_get_a_few_requests_per_second(void)
{
    struct gv_panic *panic = panic_of(5);
    CU_ASSERT_EQUAL(storm(panic, 1000, 1001), 5);
    CU_ASSERT_EQUAL(storm(panic, 1001, 1200), 0);
    CU_ASSERT_EQUAL(storm(panic, 1200, 1201), 1);
    CU_ASSERT_EQUAL(storm(panic, 1201, 11201), 50);
    CU_ASSERT_EQUAL(storm(panic, 60000, 60001), 5); /* a long pause does not allow more */
    gv_panic_free(panic);
    panic = panic_of(0);
    CU_ASSERT_EQUAL(storm(panic, 1000, 3000), 0);
    gv_panic_free(panic);
}

static void panic_mode_ends_when_no_request_needs_it(void)
{
    struct gv_panic *panic = panic_of(1);
    bool is_new = false;
    CU_ASSERT_FALSE(gv_panic_stats(panic, 500).is_on);
    CU_ASSERT_TRUE(gv_panic_admit(panic, 1000, &is_new));
    CU_ASSERT_TRUE(is_new);
    CU_ASSERT_FALSE(gv_panic_admit(panic, 1001, &is_new));
    CU_ASSERT_FALSE(is_new);
    struct gv_panic_stats stats = gv_panic_stats(panic, 1000 + GV_PANIC_MEMORY_MS);
    CU_ASSERT_TRUE(stats.is_on);
    CU_ASSERT_EQUAL(stats.tried, 1);
    CU_ASSERT_EQUAL(stats.refused, 1);
    CU_ASSERT_FALSE(gv_panic_stats(panic, 1001 + GV_PANIC_MEMORY_MS).is_on);
    CU_ASSERT_TRUE(gv_panic_admit(panic, 1001 + GV_PANIC_MEMORY_MS, &is_new));
    CU_ASSERT_TRUE(is_new);
    gv_panic_free(panic);
}

GV_SUITE("routing/panic", GV_CASE(unhealthy_workers_get_a_few_requests_per_second),
         GV_CASE(panic_mode_ends_when_no_request_needs_it))
