/* test_slabs_churn.c - slabs while tens of thousands of arrays come and go. */
#include "grapevine/base/prng.h"
#include "unit/routing/slabs_fixture.h"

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

GV_SUITE("routing/slabs_churn", GV_CASE(arrays_keep_their_contents_while_neighbours_come_and_go),
         GV_CASE(free_pages_of_a_slab_in_use_return_to_the_budget))
