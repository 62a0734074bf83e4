/* The limit on the memory of the process, with a resident size that the test chooses. */
#include "grapevine/base/assert.h"
#include "grapevine/base/buf.h"
#include "grapevine/base/mem_limit.h"
#include "support/suite.h"
#include <pthread.h>
#include <string.h>
#include <sys/mman.h>

#define MIB          ((size_t)1024 * 1024)
#define LIMIT        (64 * MIB)
#define NEW_MARK     (48 * MIB)
#define RUNNING_MARK (56 * MIB)

static size_t resident;

static size_t get_resident(void)
{
    return resident;
}

static void begin(size_t resident_bytes)
{
    resident = resident_bytes;
    gv_mem_limit_set(LIMIT, get_resident);
}

static bool can_allocate(enum gv_mem_kind kind, size_t bytes)
{
    void *memory = gv_mem_new(kind, bytes);
    gv_mem_free(kind, memory);
    return memory != NULL;
}

static void large_blocks_and_new_work_end_at_three_quarters(void)
{
    begin(NEW_MARK - GV_MEM_LIMIT_LARGE_BYTES);
    CU_ASSERT_EQUAL(gv_mem_limit_shortfall(GV_MEM_LIMIT_LARGE_BYTES), 0);
    CU_ASSERT(can_allocate(GV_MEM_BUFFER, GV_MEM_LIMIT_LARGE_BYTES));
    begin(resident + 1);
    CU_ASSERT_EQUAL(gv_mem_limit_shortfall(GV_MEM_LIMIT_LARGE_BYTES), 1);
    CU_ASSERT_FALSE(can_allocate(GV_MEM_BUFFER, GV_MEM_LIMIT_LARGE_BYTES));
    CU_ASSERT_PTR_NULL(gv_mem_resize(GV_MEM_REQUEST, NULL, GV_MEM_LIMIT_LARGE_BYTES));
    CU_ASSERT_PTR_NULL(gv_mem_new_pages(GV_MEM_TRIE, MIB, GV_MEM_LIMIT_LARGE_BYTES));
    begin(NEW_MARK);
    CU_ASSERT(can_allocate(GV_MEM_BUFFER, GV_MEM_LIMIT_LARGE_BYTES - 1));
}

static void small_blocks_end_at_seven_eighths_except_for_the_cluster(void)
{
    begin(RUNNING_MARK - 100);
    CU_ASSERT(can_allocate(GV_MEM_NET, 100));
    CU_ASSERT_FALSE(can_allocate(GV_MEM_NET, 101));
    CU_ASSERT(can_allocate(GV_MEM_GOSSIP, 101));
    CU_ASSERT(can_allocate(GV_MEM_REGISTRY, 101));
}

static void *allocate_with_favour(void *unused)
{
    gv_mem_limit_favour_thread();
    CU_ASSERT(can_allocate(GV_MEM_NET, 100));
    CU_ASSERT_FALSE(can_allocate(GV_MEM_NET, 101));
    return unused;
}

static void favoured_thread_goes_on_to_fifteen_sixteenths(void)
{
    pthread_t thread;
    begin(LIMIT / 16 * 15 - 100);
    CU_ASSERT_EQUAL_FATAL(pthread_create(&thread, NULL, allocate_with_favour, NULL), 0);
    CU_ASSERT_EQUAL(pthread_join(thread, NULL), 0);
    CU_ASSERT_FALSE(can_allocate(GV_MEM_NET, 1));
}

static void nothing_is_refused_by_an_old_measurement(void)
{
    begin(LIMIT);
    resident = 0;
    CU_ASSERT(can_allocate(GV_MEM_NET, 100));
}

static void memory_that_nobody_counts_is_noticed_within_a_mebibyte(void)
{
    begin(0);
    resident = LIMIT;
    size_t bytes = 0;
    while (bytes <= MIB && can_allocate(GV_MEM_NET, 1024)) {
        bytes += 1024;
    }
    GV_ASSERT_THAT(bytes, <=, MIB);
}

static void reserved_bytes_count_until_they_are_released(void)
{
    begin(0);
    CU_ASSERT_EQUAL(gv_mem_limit_reserve(NEW_MARK + 1), GV_ENOMEM);
    CU_ASSERT_EQUAL_FATAL(gv_mem_limit_reserve(NEW_MARK), GV_OK);
    CU_ASSERT_EQUAL(gv_mem_limit_reserve(1), GV_ENOMEM);
    gv_mem_limit_release(NEW_MARK);
    CU_ASSERT_EQUAL(gv_mem_limit_shortfall(NEW_MARK), 0);
}

static void large_buffer_fills_most_of_the_limit_and_keeps_its_content_beyond(void)
{
    static const uint8_t piece[64 * 1024];
    struct gv_buf buf;
    begin(0);
    gv_buf_init(&buf, GV_MEM_BUFFER, LIMIT);
    enum gv_err err;
    do {
        err = gv_buf_append(&buf, gv_slice_of(piece, sizeof piece));
    } while (err == GV_OK);
    CU_ASSERT_EQUAL(err, GV_ENOMEM);
    GV_ASSERT_THAT(buf.len, >, NEW_MARK / 8 * 7);
    GV_ASSERT_THAT(buf.len, <=, NEW_MARK);
    gv_buf_deinit(&buf);
}

/* The pages at the ends are left out, since a block need not be aligned. */
static size_t count_absent_pages(uint8_t *block, size_t bytes)
{
    size_t page = gv_mem_page_bytes();
    size_t count = 0;
    for (size_t at = page - (uintptr_t)block % page; at + 2 * page <= bytes; at += page) {
        unsigned char state = 0;
        CU_ASSERT_EQUAL(mincore(block + at, page, &state), 0);
        count += (state & 1) == 0;
    }
    return count;
}

static void large_blocks_are_resident_at_once_beyond_half_of_the_limit(void)
{
    const size_t bytes = 4 * MIB;
    for (size_t excess = 0; excess <= 1; excess++) {
        begin(LIMIT / 2 - bytes + excess);
        uint8_t *block = gv_mem_new_pages(GV_MEM_TRIE, MIB, bytes);
        CU_ASSERT_PTR_NOT_NULL_FATAL(block);
        CU_ASSERT_EQUAL(count_absent_pages(block, bytes) == 0, excess > 0);
        gv_mem_free_pages(GV_MEM_TRIE, block, bytes);
    }
}

static void block_that_grows_in_scarce_memory_is_resident_and_keeps_its_content(void)
{
    for (size_t bytes = MIB; bytes < 4 * MIB; bytes += MIB / 3) {
        begin(LIMIT / 2);
        uint8_t *block = gv_mem_new(GV_MEM_BUFFER, bytes);
        GV_ASSERT(block != NULL);
        CU_ASSERT_EQUAL(count_absent_pages(block, bytes), 0);
        memset(block, 1, bytes);
        block = gv_mem_resize(GV_MEM_BUFFER, block, 3 * bytes);
        GV_ASSERT(block != NULL);
        CU_ASSERT_EQUAL(count_absent_pages(block, 3 * bytes), 0);
        CU_ASSERT_PTR_NULL(memchr(block, 0, bytes));
        gv_mem_free(GV_MEM_BUFFER, block);
    }
    begin(0);
    CU_ASSERT_EQUAL(gv_mem_limit_shortfall(NEW_MARK + 1), 1);
}

GV_SUITE("base/mem_limit", GV_CASE(large_blocks_and_new_work_end_at_three_quarters),
         GV_CASE(small_blocks_end_at_seven_eighths_except_for_the_cluster),
         GV_CASE(favoured_thread_goes_on_to_fifteen_sixteenths),
         GV_CASE(nothing_is_refused_by_an_old_measurement),
         GV_CASE(memory_that_nobody_counts_is_noticed_within_a_mebibyte),
         GV_CASE(reserved_bytes_count_until_they_are_released),
         GV_CASE(large_blocks_are_resident_at_once_beyond_half_of_the_limit),
         GV_CASE(block_that_grows_in_scarce_memory_is_resident_and_keeps_its_content),
         GV_CASE(large_buffer_fills_most_of_the_limit_and_keeps_its_content_beyond))
