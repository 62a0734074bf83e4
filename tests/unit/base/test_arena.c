/* The arena: alignment, its limit, and the memory that a reset keeps. */
#include "grapevine/base/arena.h"
#include "support/suite.h"

static void allocations_are_zeroed_aligned_and_distinct(void)
{
    struct gv_arena arena;
    uint8_t *last = NULL;
    gv_arena_init(&arena, GV_MEM_REQUEST, 1 << 20);
    for (size_t bytes = 0; bytes < 300; bytes++) {
        uint8_t *piece = gv_arena_take(&arena, bytes);
        CU_ASSERT_PTR_NOT_NULL_FATAL(piece);
        CU_ASSERT_EQUAL((uintptr_t)piece % alignof(max_align_t), 0);
        CU_ASSERT_PTR_NOT_EQUAL(piece, last);
        for (size_t i = 0; i < bytes; i++) {
            CU_ASSERT_EQUAL(piece[i], 0);
            piece[i] = 0xff;
        }
        last = piece;
    }
    gv_arena_deinit(&arena);
}

static void the_limit_of_an_arena_is_exact(void)
{
    struct gv_arena arena;
    gv_arena_init(&arena, GV_MEM_REQUEST, 160);
    CU_ASSERT_PTR_NOT_NULL(gv_arena_take(&arena, 144));
    CU_ASSERT_PTR_NULL(gv_arena_take(&arena, 17));
    CU_ASSERT_PTR_NOT_NULL(gv_arena_take(&arena, 16));
    CU_ASSERT_EQUAL(arena.used_bytes, 160);
    CU_ASSERT_PTR_NULL(gv_arena_take(&arena, 1));
    CU_ASSERT_PTR_NULL(gv_arena_take(&arena, SIZE_MAX));
    gv_arena_deinit(&arena);
}

static void reset_keeps_one_chunk_and_zeroes_reused_memory(void)
{
    struct gv_arena arena;
    size_t before = gv_mem_used(GV_MEM_REQUEST);
    gv_arena_init(&arena, GV_MEM_REQUEST, 1 << 20);
    memset(gv_arena_take(&arena, 100), 0xff, 100);
    memset(gv_arena_take(&arena, 4090), 0xff, 4090);
    CU_ASSERT_PTR_NOT_NULL(gv_arena_take(&arena, 70000));
    gv_arena_reset(&arena);
    CU_ASSERT_EQUAL(arena.used_bytes, 0);
    size_t kept = gv_mem_used(GV_MEM_REQUEST) - before;
    GV_ASSERT_THAT(kept, >=, 8192);
    GV_ASSERT_THAT(kept, <, 16384);
    const uint8_t *again = gv_arena_take(&arena, 8000);
    for (size_t i = 0; i < 8000; i++) {
        CU_ASSERT_EQUAL(again[i], 0);
    }
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_REQUEST) - before, kept);
    gv_arena_deinit(&arena);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_REQUEST), before);
    /* A chunk of more than 64 KiB is not kept. */
    CU_ASSERT_PTR_NOT_NULL(gv_arena_take(&arena, 65536 + 1));
    gv_arena_reset(&arena);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_REQUEST), before);
    CU_ASSERT_PTR_NOT_NULL(gv_arena_take(&arena, 65536));
    gv_arena_reset(&arena);
    GV_ASSERT_THAT(gv_mem_used(GV_MEM_REQUEST), >=, before + 65536);
    gv_arena_deinit(&arena);
}

/* Chunks grow, so that a megabyte of small allocations needs about twenty chunks. */
static void chunks_double_up_to_64_kib(void)
{
    struct gv_arena arena;
    size_t before = gv_mem_used(GV_MEM_REQUEST);
    gv_arena_init(&arena, GV_MEM_REQUEST, 1 << 20);
    for (size_t taken = 0; taken < 1 << 20; taken += 1024) {
        CU_ASSERT_PTR_NOT_NULL_FATAL(gv_arena_take(&arena, 1024));
    }
    GV_ASSERT_THAT(gv_mem_used(GV_MEM_REQUEST) - before, <, (1 << 20) + 2 * 65536);
    gv_arena_reset(&arena);
    size_t kept = gv_mem_used(GV_MEM_REQUEST) - before;
    GV_ASSERT_THAT(kept, >=, 65536);
    GV_ASSERT_THAT(kept, <, 65536 + 4096);
    gv_arena_deinit(&arena);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_REQUEST), before);
}

/* A raw allocation may contain old data, the zeroed one behind it does not. */
static void raw_allocations_are_not_zeroed_and_others_are(void)
{
    struct gv_arena arena;
    gv_arena_init(&arena, GV_MEM_REQUEST, 1000);
    memset(gv_arena_take_raw(&arena, 200), 0xff, 200);
    gv_arena_reset(&arena);
    const uint8_t *raw = gv_arena_take_raw(&arena, 96);
    const uint8_t *zeroed = gv_arena_take(&arena, 96);
    CU_ASSERT_PTR_EQUAL(zeroed, raw + 96);
    for (size_t i = 0; i < 96; i++) {
        CU_ASSERT_NOT_EQUAL(raw[i], 0);
        CU_ASSERT_EQUAL(zeroed[i], 0);
    }
    CU_ASSERT_PTR_NULL(gv_arena_take_raw(&arena, 1000 - 192 + 1));
    gv_arena_deinit(&arena);
}

static void a_copy_ends_with_a_nul(void)
{
    struct gv_arena arena;
    gv_arena_init(&arena, GV_MEM_REQUEST, 1000);
    CU_ASSERT_STRING_EQUAL(gv_arena_copy(&arena, gv_slice_of("abcdef", 3)), "abc");
    CU_ASSERT_STRING_EQUAL(gv_arena_copy(&arena, gv_slice_of(NULL, 0)), "");
    CU_ASSERT_PTR_NULL(gv_arena_copy(&arena, gv_slice_of("", SIZE_MAX)));
    gv_arena_deinit(&arena);
}

static void an_allocation_that_runs_out_of_memory_changes_nothing(void)
{
    struct gv_arena arena;
    gv_arena_init(&arena, GV_MEM_REQUEST, 100000);
    CU_ASSERT_PTR_NOT_NULL(gv_arena_take(&arena, 16));
    size_t used = arena.used_bytes;
    gv_mem_fail_nth(1);
    CU_ASSERT_PTR_NULL(gv_arena_take(&arena, 9000));
    gv_mem_fail_nth(0);
    CU_ASSERT_EQUAL(arena.used_bytes, used);
    CU_ASSERT_PTR_NOT_NULL(gv_arena_take(&arena, 9000));
    gv_arena_deinit(&arena);
}

GV_SUITE("base/arena", GV_CASE(allocations_are_zeroed_aligned_and_distinct),
         GV_CASE(the_limit_of_an_arena_is_exact),
         GV_CASE(reset_keeps_one_chunk_and_zeroes_reused_memory),
         GV_CASE(chunks_double_up_to_64_kib),
         GV_CASE(raw_allocations_are_not_zeroed_and_others_are), GV_CASE(a_copy_ends_with_a_nul),
         GV_CASE(an_allocation_that_runs_out_of_memory_changes_nothing))
