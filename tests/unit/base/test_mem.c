/* Counted allocation, and allocations that fail on demand. */
#include "grapevine/base/mem.h"
#include "support/suite.h"
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

static void allocated_memory_is_counted_until_it_is_freed(void)
{
    size_t before = gv_mem_used(GV_MEM_TRIE);
    size_t other = gv_mem_used(GV_MEM_NET);
    char *memory = gv_mem_new(GV_MEM_TRIE, 100);
    CU_ASSERT_PTR_NOT_NULL_FATAL(memory);
    GV_ASSERT_THAT(gv_mem_used(GV_MEM_TRIE), >=, before + 100);
    memory = gv_mem_resize(GV_MEM_TRIE, memory, 10000);
    CU_ASSERT_PTR_NOT_NULL_FATAL(memory);
    GV_ASSERT_THAT(gv_mem_used(GV_MEM_TRIE), >=, before + 10000);
    memory = gv_mem_resize(GV_MEM_TRIE, memory, 10);
    GV_ASSERT_THAT(gv_mem_used(GV_MEM_TRIE), <, before + 10000);
    gv_mem_free(GV_MEM_TRIE, memory);
    gv_mem_free(GV_MEM_TRIE, NULL);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_TRIE), before);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_NET), other);
}

static void new_memory_is_zeroed_and_resizing_keeps_the_content(void)
{
    unsigned char *memory = gv_mem_new(GV_MEM_GENERAL, 64);
    for (size_t i = 0; i < 64; i++) {
        CU_ASSERT_EQUAL(memory[i], 0);
        memory[i] = (unsigned char)i;
    }
    memory = gv_mem_resize(GV_MEM_GENERAL, memory, 4096);
    for (size_t i = 0; i < 64; i++) {
        CU_ASSERT_EQUAL(memory[i], i);
    }
    gv_mem_free(GV_MEM_GENERAL, memory);
}

static void allocations_of_zero_bytes_succeed(void)
{
    void *memory = gv_mem_new(GV_MEM_GENERAL, 0);
    CU_ASSERT_PTR_NOT_NULL(memory);
    memory = gv_mem_resize(GV_MEM_GENERAL, memory, 0);
    CU_ASSERT_PTR_NOT_NULL(memory);
    gv_mem_free(GV_MEM_GENERAL, memory);
}

static void pages_are_aligned_zeroed_and_counted(void)
{
    const size_t unit = 2 * gv_mem_page_bytes();
    size_t before = gv_mem_used(GV_MEM_TRIE);
    uint8_t *memory = gv_mem_new_pages(GV_MEM_TRIE, unit, 3 * unit);
    CU_ASSERT_PTR_NOT_NULL_FATAL(memory);
    CU_ASSERT_EQUAL((uintptr_t)memory % unit, 0);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_TRIE), before + 3 * unit);
    CU_ASSERT_EQUAL(memory[0], 0);
    CU_ASSERT_EQUAL(memory[3 * unit - 1], 0);
    memory[3 * unit - 1] = 1;
    gv_mem_warm_pages(memory, 3 * unit); /* has no visible effect */
    CU_ASSERT_EQUAL(memory[0], 0);
    CU_ASSERT_EQUAL(memory[3 * unit - 1], 1);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_TRIE), before + 3 * unit);
    gv_mem_free_pages(GV_MEM_TRIE, memory, 3 * unit);
    /* After a single page the next mapping is not aligned by chance. */
    uint8_t *few[4];
    for (int i = 0; i < 4; i++) {
        size_t alignment = i % 2 == 0 ? unit / 2 : 8 * unit;
        few[i] = gv_mem_new_pages(GV_MEM_TRIE, alignment, alignment);
        CU_ASSERT_EQUAL((uintptr_t)few[i] % alignment, 0);
    }
    for (int i = 0; i < 4; i++) {
        gv_mem_free_pages(GV_MEM_TRIE, few[i], i % 2 == 0 ? unit / 2 : 8 * unit);
    }
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_TRIE), before);

    gv_mem_fail_nth(1);
    CU_ASSERT_PTR_NULL(gv_mem_new_pages(GV_MEM_TRIE, unit, unit));
    gv_mem_fail_nth(0);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_TRIE), before);
}

static void discarded_pages_are_not_counted_until_they_are_used_again(void)
{
    const size_t unit = 2 * gv_mem_page_bytes();
    size_t before = gv_mem_used(GV_MEM_TRIE);
    uint8_t *memory = gv_mem_new_pages(GV_MEM_TRIE, unit, 2 * unit);
    CU_ASSERT_PTR_NOT_NULL_FATAL(memory);
    memory[unit - 1] = 1;
    memory[unit] = 2;
    gv_mem_discard_pages(GV_MEM_TRIE, memory + unit, unit);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_TRIE), before + unit);
    CU_ASSERT_EQUAL(memory[unit - 1], 1);
    gv_mem_reuse_pages(GV_MEM_TRIE, unit);
    CU_ASSERT_EQUAL(memory[unit], 0);
    gv_mem_free_pages(GV_MEM_TRIE, memory, 2 * unit);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_TRIE), before);
}

static void only_the_nth_allocation_fails(void)
{
    void *taken[3] = {NULL, NULL, NULL};
    gv_mem_fail_nth(2);
    taken[0] = gv_mem_new(GV_MEM_GENERAL, 1);
    taken[1] = gv_mem_new(GV_MEM_GENERAL, 1);
    taken[2] = gv_mem_new(GV_MEM_GENERAL, 1);
    CU_ASSERT_PTR_NOT_NULL(taken[0]);
    CU_ASSERT_PTR_NULL(taken[1]);
    CU_ASSERT_PTR_NOT_NULL(taken[2]);
    gv_mem_fail_nth(1);
    CU_ASSERT_PTR_NULL(gv_mem_resize(GV_MEM_GENERAL, taken[0], 10));
    gv_mem_fail_nth(1);
    gv_mem_fail_nth(0);
    char *copy = gv_mem_copy_text(GV_MEM_GENERAL, "text");
    CU_ASSERT_STRING_EQUAL(copy, "text");
    gv_mem_fail_nth(1);
    CU_ASSERT_PTR_NULL(gv_mem_copy_text(GV_MEM_GENERAL, "text"));
    gv_mem_free(GV_MEM_GENERAL, copy);
    gv_mem_free(GV_MEM_GENERAL, taken[0]);
    gv_mem_free(GV_MEM_GENERAL, taken[2]);
}

static void an_impossible_size_returns_null(void)
{
    CU_ASSERT_PTR_NULL(gv_mem_new(GV_MEM_GENERAL, SIZE_MAX));
    CU_ASSERT_PTR_NULL(gv_mem_resize(GV_MEM_GENERAL, NULL, SIZE_MAX));
}

static void every_kind_of_memory_has_a_unique_name(void)
{
    for (int i = 0; i < (int)GV_MEM_KIND_COUNT; i++) {
        for (int j = 0; j < i; j++) {
            CU_ASSERT_STRING_NOT_EQUAL(gv_mem_kind_name((enum gv_mem_kind)i),
                                       gv_mem_kind_name((enum gv_mem_kind)j));
        }
    }
    CU_ASSERT_STRING_EQUAL(gv_mem_kind_name(GV_MEM_TRIE), "trie");
}

static void only_whole_pages_of_zeros_are_released(void)
{
    size_t page = (size_t)sysconf(_SC_PAGESIZE);
    unsigned char resident[4];
    uint8_t *memory = gv_mem_new_pages(GV_MEM_GENERAL, page, 4 * page);
    CU_ASSERT_PTR_NOT_NULL_FATAL(memory);
    memset(memory, 0, 4 * page);
    memory[0] = 1;
    memory[4 * page - 1] = 2;
    gv_mem_release_zeros(memory + 1, 4 * page - 2);
    CU_ASSERT_EQUAL_FATAL(mincore(memory, 4 * page, resident), 0);
    CU_ASSERT_EQUAL((resident[1] | resident[2]) & 1, 0);
    CU_ASSERT_EQUAL(memory[0], 1);
    CU_ASSERT_EQUAL(memory[page], 0);
    CU_ASSERT_EQUAL(memory[4 * page - 1], 2);
    gv_mem_free_pages(GV_MEM_GENERAL, memory, 4 * page);
}

GV_SUITE("base/mem", GV_CASE(allocated_memory_is_counted_until_it_is_freed),
         GV_CASE(new_memory_is_zeroed_and_resizing_keeps_the_content),
         GV_CASE(allocations_of_zero_bytes_succeed), GV_CASE(pages_are_aligned_zeroed_and_counted),
         GV_CASE(discarded_pages_are_not_counted_until_they_are_used_again),
         GV_CASE(only_the_nth_allocation_fails), GV_CASE(an_impossible_size_returns_null),
         GV_CASE(every_kind_of_memory_has_a_unique_name),
         GV_CASE(only_whole_pages_of_zeros_are_released))
