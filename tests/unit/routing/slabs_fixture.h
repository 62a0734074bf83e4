/*
 * slabs_fixture.h - slabs with numbered arrays. A case runs with each page size that Linux has on
 * arm64. mem.c asserts that it is only asked to map, discard and unmap whole pages.
 */
#ifndef GV_TESTS_UNIT_ROUTING_SLABS_FIXTURE_H
#define GV_TESTS_UNIT_ROUTING_SLABS_FIXTURE_H

#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"
#include "routing/trie/slabs.h"
#include "support/suite.h"

#define ARRAY_COUNT 40000U
#define MIB         ((size_t)1 << 20)

static struct {
    uint64_t *memory; /* NULL: it is not taken */
    uint32_t words;
} arrays[ARRAY_COUNT];

static struct gv_mem_budget budget;
static struct gv_slabs slabs;

static inline void with_each_page_size(void (*run)(void))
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

static inline void take(uint32_t i, uint32_t words)
{
    if (arrays[i].memory == NULL) {
        arrays[i].words = words;
        arrays[i].memory = gv_slabs_take(&slabs, words);
        GV_ASSERT(arrays[i].memory != NULL);
        arrays[i].memory[0] = arrays[i].memory[words - 1] = i + 1;
    }
}

static inline void check_and_give(uint32_t from, uint32_t end)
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

#endif
