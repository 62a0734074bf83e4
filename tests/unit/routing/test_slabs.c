/* test_slabs.c - the sizes of arrays, and what they take from the budget. */
#include "unit/routing/slabs_fixture.h"

static void free_in_pieces(void)
{
    size_t bytes = 3 * MIB + 5000;
    uint8_t *memory = gv_mem_budget_new(&budget, bytes);
    GV_ASSERT(memory != NULL);
    while (bytes >= 2 * MIB) {
        bytes = gv_mem_budget_free_end(&budget, memory, bytes, MIB);
        CU_ASSERT_EQUAL(budget.used, bytes);
        CU_ASSERT_EQUAL(memory[bytes - 1], 0);
    }
    gv_mem_budget_free(&budget, memory, bytes);
}

static void large_memory_of_an_odd_size_is_freed_in_pieces(void)
{
    with_each_page_size(free_in_pieces);
}

static void size_classes_are_ordered_and_waste_little(void)
{
    uint32_t class_count = 0;
    CU_ASSERT_EQUAL(gv_slabs_room(0), 1);
    for (uint32_t words = 1; words <= GV_SLAB_WORDS_MAX; words++) {
        uint32_t room = gv_slabs_room(words);
        GV_ASSERT_BETWEEN(room, words, words + words / (words <= 64 ? 8 : 5));
        CU_ASSERT_EQUAL(gv_slabs_room(room), room);
        class_count += room == words ? 1 : 0;
    }
    CU_ASSERT_EQUAL(class_count, GV_SLAB_CLASSES);
    CU_ASSERT_EQUAL(gv_slabs_room(GV_SLAB_WORDS_MAX + 1), GV_SLAB_WORDS_MAX + 1);
}

static void take_the_smallest_and_a_large_array(void)
{
    const size_t bytes = (GV_SLAB_WORDS_MAX + 1) * sizeof(uint64_t);
    gv_slabs_give(&slabs, gv_slabs_take(&slabs, 0), 1);
    gv_slabs_give(&slabs, gv_slabs_take(&slabs, 1), 0);
    budget.max = bytes;
    take(0, GV_SLAB_WORDS_MAX + 1);
    CU_ASSERT_PTR_NULL(gv_slabs_take(&slabs, GV_SLAB_WORDS_MAX + 1));
    CU_ASSERT_EQUAL(slabs.bytes, bytes);
    CU_ASSERT_EQUAL(budget.used, bytes);
    check_and_give(0, 1);
}

static void a_large_array_costs_exactly_its_size(void)
{
    with_each_page_size(take_the_smallest_and_a_large_array);
}

static void the_budget_gives_its_last_byte_and_notes_a_refusal(void)
{
    struct gv_mem_budget small = {.max = 100};
    CU_ASSERT(gv_mem_budget_take(&small, 60));
    CU_ASSERT(gv_mem_budget_take(&small, 40));
    CU_ASSERT(gv_mem_budget_take(&small, 0));
    CU_ASSERT_FALSE(small.was_refused);
    CU_ASSERT_FALSE(gv_mem_budget_take(&small, 1));
    CU_ASSERT(small.was_refused);
    CU_ASSERT_PTR_NULL(gv_mem_budget_new(&small, 1));
    small.max = 50; /* Another thread's refused bytes are counted for a moment, too. */
    CU_ASSERT_FALSE(gv_mem_budget_take(&small, 1));
    CU_ASSERT_EQUAL(small.used, 100);
}

/* Take arrays from `from` on until the budget refuses one. Returns the end. */
static uint32_t fill(uint32_t from)
{
    uint64_t *next;
    while ((next = gv_slabs_take(&slabs, GV_SLAB_WORDS_MAX)) != NULL) {
        gv_slabs_give(&slabs, next, GV_SLAB_WORDS_MAX);
        take(from++, GV_SLAB_WORDS_MAX);
    }
    CU_ASSERT_EQUAL(budget.used, slabs.bytes);
    CU_ASSERT_EQUAL(slabs.warm_count, 0);
    CU_ASSERT_EQUAL(budget.spare, 0);
    return from;
}

static void fill_thin_out_and_fill_less(void)
{
    const size_t page_bytes = gv_mem_round_to_pages(8192);
    budget.max = 8 * MIB;
    uint32_t end = fill(0);
    GV_ASSERT_THAT(budget.max - budget.used, <, (page_bytes > 32768 ? page_bytes : 32768) + 100);
    for (uint32_t i = 0; i + 100 <= end; i += 100) {
        check_and_give(i + 1, i + 100);
    }
    CU_ASSERT_EQUAL(budget.spare, page_bytes > 8192 ? slabs.warm_count * (size_t)8192 : 0);
    budget.max = budget.used + 3 * page_bytes;
    end = fill(end);
    CU_ASSERT_EQUAL(budget.used, budget.max);
    check_and_give(0, end);
}

static void slabs_use_their_budget_to_the_end_and_never_beyond(void)
{
    with_each_page_size(fill_thin_out_and_fill_less);
}

GV_SUITE("routing/slabs", GV_CASE(large_memory_of_an_odd_size_is_freed_in_pieces),
         GV_CASE(size_classes_are_ordered_and_waste_little),
         GV_CASE(a_large_array_costs_exactly_its_size),
         GV_CASE(the_budget_gives_its_last_byte_and_notes_a_refusal),
         GV_CASE(slabs_use_their_budget_to_the_end_and_never_beyond))
