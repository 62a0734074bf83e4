/* Every case runs with each page size that Linux has on arm64. mem.c asserts that it is only asked
 * to map, discard and unmap whole pages. */
#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"
#include "grapevine/base/prng.h"
#include "routing/trie/slabs.h"
#include "support/suite.h"

#define ARRAY_COUNT 40000u
#define MIB         ((size_t)1 << 20)

static struct {
    uint64_t *memory; /* NULL: it is not taken */
    uint32_t words;
} arrays[ARRAY_COUNT];

static struct gv_mem_budget budget;
static struct gv_slabs slabs;

static void with_each_page_size(void (*run)(void))
{
    for (size_t page_bytes = 4096; page_bytes <= 65536; page_bytes *= 4) {
        gv_mem_simulate_page_bytes(page_bytes);
        budget.max = 64 * MIB;
        gv_slabs_init(&slabs, &budget);
        run();
        gv_slabs_deinit(&slabs);
        CU_ASSERT_EQUAL(budget.used, 0);
        CU_ASSERT_EQUAL(budget.spare, 0);
        CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_TRIE), 0);
    }
}

static void take(uint32_t i, uint32_t words)
{
    if (arrays[i].memory == NULL) {
        arrays[i].words = words;
        arrays[i].memory = gv_slabs_take(&slabs, words);
        GV_ASSERT(arrays[i].memory != NULL);
        arrays[i].memory[0] = arrays[i].memory[words - 1] = i + 1;
    }
}

static void check_and_give(uint32_t from, uint32_t end)
{
    for (uint32_t i = from; i < end; i++) {
        uint64_t *memory = arrays[i].memory;
        if (memory != NULL) {
            CU_ASSERT_EQUAL_FATAL(memory[0], i + 1);
            CU_ASSERT_EQUAL_FATAL(memory[arrays[i].words - 1], i + 1);
            gv_slabs_give(&slabs, memory, arrays[i].words);
            arrays[i].memory = NULL;
        }
    }
}

static void take_and_give_at_random(void)
{
    struct gv_prng prng;
    gv_prng_init(&prng, 1);
    for (uint32_t round = 0; round < 600; round++) {
        uint32_t count = (uint32_t)gv_prng_below(&prng, 2000);
        uint32_t from = (uint32_t)gv_prng_below(&prng, ARRAY_COUNT - count);
        uint32_t words = 1 + (uint32_t)gv_prng_below(&prng, GV_SLAB_WORDS_MAX);
        check_and_give(from, from + count);
        for (uint32_t i = from; round % 3 != 0 && i < from + count; i++) {
            take(i, words);
        }
    }
    check_and_give(0, ARRAY_COUNT);
    CU_ASSERT_EQUAL(budget.used, 0);
}

static void arrays_keep_their_contents_while_neighbours_come_and_go(void)
{
    with_each_page_size(take_and_give_at_random);
}

/* One array in 250 stays, which is one in each of the largest slabs. */
static void thin_out_and_refill(void)
{
    for (uint32_t round = 0; round < 2; round++) {
        for (uint32_t i = 0; i < ARRAY_COUNT; i++) {
            take(i, GV_SLAB_WORDS_MAX);
        }
        GV_ASSERT_THAT(budget.used, >, 39 * MIB);
        GV_ASSERT_THAT(budget.used, <, 40 * MIB);
        for (uint32_t i = 0; i < ARRAY_COUNT; i += 250) {
            check_and_give(i + 1, i + 250);
        }
        GV_ASSERT_THAT(budget.used, <, ARRAY_COUNT / 250 * gv_mem_round_to_pages(8192) + 2 * MIB);
    }
    check_and_give(0, ARRAY_COUNT);
}

static void free_pages_of_a_slab_in_use_return_to_the_budget(void)
{
    with_each_page_size(thin_out_and_refill);
}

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

GV_SUITE("routing/slabs", GV_CASE(arrays_keep_their_contents_while_neighbours_come_and_go),
         GV_CASE(free_pages_of_a_slab_in_use_return_to_the_budget),
         GV_CASE(large_memory_of_an_odd_size_is_freed_in_pieces))
