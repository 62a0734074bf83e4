/* mem_limit.c - see mem_limit.h. */
#include "grapevine/base/mem_limit.h"

#include <malloc.h>
#include <stdatomic.h>
#include <stdint.h>

#define MEASURE_BYTES (1024u * 1024) /* a thread measures again when it has asked for so much */
#define TRIM_PARTS    32u            /* one such part of the limit is worth trimming the heap */
#define TOUCH_BYTES   4096u          /* the smallest size of a page */

static _Atomic size_t limit_bytes = SIZE_MAX;
static _Atomic gv_mem_resident_fn resident_bytes;
static _Atomic size_t granted_bytes;         /* about to be counted, and not resident yet */
static _Atomic size_t counted_bytes;         /* allocated or reserved */
static _Atomic size_t uncounted_bytes;       /* resident beyond these, when last measured */
static _Atomic size_t least_uncounted_bytes; /* since the heap was last trimmed */

static thread_local size_t unmeasured_bytes;
static thread_local bool is_favoured;

static size_t used_bytes(void)
{
    return atomic_load(&granted_bytes) + atomic_load(&counted_bytes) +
           atomic_load(&uncounted_bytes);
}

static size_t beyond(size_t bytes, size_t mark)
{
    return bytes > mark ? bytes - mark : 0;
}

static size_t mark_at(unsigned eighths)
{
    return gv_mem_limit() / 8 * eighths;
}

static bool is_scarce(size_t added_bytes)
{
    return used_bytes() + added_bytes > gv_mem_limit() / 2;
}

static size_t measure_uncounted(void)
{
    gv_mem_resident_fn resident = atomic_load(&resident_bytes);
    size_t bytes = resident != NULL ? beyond(resident(), atomic_load(&counted_bytes)) : 0;
    atomic_store(&uncounted_bytes, bytes);
    return bytes;
}

/* Free pieces of the heap stay resident, and are of no use to another thread or for a large block.
 * So they are given back when memory gets scarce and they have grown. Blocks that are counted but
 * not yet touched hide them from the measurement, so they are also given back before a big step. */
static void measure(size_t added_bytes)
{
    size_t part = gv_mem_limit() / TRIM_PARTS;
    size_t uncounted = measure_uncounted();
    size_t least = atomic_load(&least_uncounted_bytes);
    if (is_scarce(added_bytes) && (beyond(uncounted, least) >= part || added_bytes >= part)) {
        atomic_store(&least_uncounted_bytes, uncounted); /* other threads need not trim too */
        (void)malloc_trim(0);
        atomic_store(&least_uncounted_bytes, measure_uncounted());
    } else if (uncounted < least) {
        atomic_store(&least_uncounted_bytes, uncounted);
    }
}

/* Nothing is refused by an old measurement. */
static size_t shortfall_at(size_t mark, size_t added_bytes)
{
    unmeasured_bytes += added_bytes;
    if (unmeasured_bytes < MEASURE_BYTES && used_bytes() + added_bytes <= mark) {
        return 0;
    }
    unmeasured_bytes = 0;
    measure(added_bytes);
    return beyond(used_bytes() + added_bytes, mark);
}

void gv_mem_limit_set(size_t bytes, gv_mem_resident_fn resident)
{
    atomic_store(&resident_bytes, resident);
    atomic_store(&least_uncounted_bytes, measure_uncounted());
    atomic_store(&limit_bytes, bytes);
}

size_t gv_mem_limit(void)
{
    return atomic_load(&limit_bytes);
}

void gv_mem_limit_favour_thread(void)
{
    is_favoured = true;
}

size_t gv_mem_limit_shortfall(size_t bytes)
{
    return gv_mem_limit() == SIZE_MAX ? 0 : shortfall_at(mark_at(GV_MEM_LIMIT_NEW_EIGHTHS), bytes);
}

/* Add `bytes` to `account` if new work may use them. */
static bool take(_Atomic size_t *account, size_t bytes)
{
    if (gv_mem_limit_shortfall(bytes) > 0) {
        return false;
    }
    /* Another thread may have been granted the same room meanwhile. */
    atomic_fetch_add(account, bytes);
    if (used_bytes() > mark_at(GV_MEM_LIMIT_NEW_EIGHTHS)) {
        atomic_fetch_sub(account, bytes);
        return false;
    }
    return true;
}

/* Small blocks are not reserved: all threads together can overshoot by only a few of them. */
bool gv_mem_limit_grant(size_t block_bytes, size_t added_bytes, size_t *reserved)
{
    *reserved = 0;
    if (added_bytes == 0 || gv_mem_limit() == SIZE_MAX) {
        return true;
    }
    if (block_bytes < GV_MEM_LIMIT_LARGE_BYTES) {
        size_t favour = is_favoured ? mark_at(1) / 2 : 0;
        return shortfall_at(mark_at(GV_MEM_LIMIT_RUNNING_EIGHTHS) + favour, added_bytes) == 0;
    }
    if (!take(&granted_bytes, added_bytes)) {
        return false;
    }
    *reserved = added_bytes;
    return true;
}

static void count_granted(size_t bytes)
{
    atomic_fetch_sub(&granted_bytes, bytes);
    gv_mem_limit_count(bytes);
}

/* A measurement takes all counted bytes for resident, so each untouched one hides an uncounted one,
 * whose room would be granted again. Where that matters, a page is counted as it is touched. */
void gv_mem_limit_settle(void *block, size_t block_bytes, size_t reserved)
{
    if (reserved == 0) {
        return;
    }
    if (block != NULL && is_scarce(0)) {
        for (; reserved >= TOUCH_BYTES; reserved -= TOUCH_BYTES) {
            ((volatile uint8_t *)block)[block_bytes - reserved] = 0;
            count_granted(TOUCH_BYTES);
        }
    }
    count_granted(reserved);
}

void gv_mem_limit_count(size_t bytes)
{
    atomic_fetch_add(&counted_bytes, bytes);
}

enum gv_err gv_mem_limit_reserve(size_t bytes)
{
    return take(&counted_bytes, bytes) ? GV_OK : GV_ENOMEM;
}

void gv_mem_limit_release(size_t bytes)
{
    if (bytes > 0) {
        atomic_fetch_sub(&counted_bytes, bytes);
    }
}
