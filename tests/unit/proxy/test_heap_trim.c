/* test_heap_trim.c - free memory is given back some time after a peak, and once. */
#include "proxy/heap_trim.h"
#include "support/suite.h"

#define PEAK  (100u * 1024 * 1024)
#define LOW   (PEAK - GV_HEAP_TRIM_BYTES)
#define AFTER GV_HEAP_TRIM_AFTER_MS

static void memory_is_given_back_once_some_time_after_a_peak(void)
{
    struct gv_heap_trim trim = {.peak_bytes = 0};
    CU_ASSERT_FALSE(gv_heap_trim_is_due(&trim, PEAK, 1));
    CU_ASSERT_FALSE(gv_heap_trim_is_due(&trim, LOW, 100));
    CU_ASSERT_FALSE(gv_heap_trim_is_due(&trim, LOW, 100 + AFTER - 1));
    CU_ASSERT_TRUE(gv_heap_trim_is_due(&trim, LOW, 100 + AFTER));
    CU_ASSERT_FALSE(gv_heap_trim_is_due(&trim, LOW, 100 + 9 * AFTER));
}

static void small_and_short_drops_are_ignored(void)
{
    struct gv_heap_trim trim = {.peak_bytes = 0};
    CU_ASSERT_FALSE(gv_heap_trim_is_due(&trim, PEAK, 1));
    CU_ASSERT_FALSE(gv_heap_trim_is_due(&trim, LOW + 1, 100));
    CU_ASSERT_FALSE(gv_heap_trim_is_due(&trim, LOW + 1, 100 + 9 * AFTER));
    CU_ASSERT_FALSE(gv_heap_trim_is_due(&trim, LOW, 10 * AFTER));
    CU_ASSERT_FALSE(gv_heap_trim_is_due(&trim, PEAK, 11 * AFTER - 1));
    CU_ASSERT_FALSE(gv_heap_trim_is_due(&trim, LOW, 11 * AFTER));
}

static bool is_due_after(size_t peak_bytes, size_t used_bytes)
{
    struct gv_heap_trim trim = {.peak_bytes = peak_bytes};
    CU_ASSERT_FALSE(gv_heap_trim_is_due(&trim, used_bytes, 1));
    return gv_heap_trim_is_due(&trim, used_bytes, 1 + AFTER);
}

/* So it is when the idle connections close that a peak has left. */
static void small_drop_counts_when_it_halves_the_use(void)
{
    size_t least = GV_HEAP_TRIM_HALVED_BYTES;
    CU_ASSERT_TRUE(is_due_after(2 * least, least));
    CU_ASSERT_FALSE(is_due_after(2 * least + 1, least + 1));
    CU_ASSERT_FALSE(is_due_after(least - 1, 0));
}

GV_SUITE("proxy/heap_trim", GV_CASE(memory_is_given_back_once_some_time_after_a_peak),
         GV_CASE(small_drop_counts_when_it_halves_the_use),
         GV_CASE(small_and_short_drops_are_ignored))
