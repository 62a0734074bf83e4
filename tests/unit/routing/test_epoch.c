/* test_epoch.c - retired memory outlives the readers that may use it, and not much longer. */
#include "routing/trie/slabs.h"
#include "routing/trie_set/epoch.h"
#include "support/suite.h"

#define ITEM_BYTES ((size_t)100)
#define MIB        ((size_t)1 << 20)

static struct gv_epochs epochs;
static struct gv_mem_budget budget;
static struct gv_slabs slabs;
static struct gv_limbo limbo;

static void begin(void)
{
    budget.max = 64 * MIB;
    gv_slabs_init(&slabs, &budget);
    CU_ASSERT_EQUAL_FATAL(gv_limbo_init(&limbo, &epochs, &slabs, &budget), GV_OK);
}

static void end(void)
{
    gv_limbo_deinit(&limbo);
    CU_ASSERT_EQUAL(slabs.bytes, 0);
    gv_slabs_deinit(&slabs);
    CU_ASSERT_EQUAL(budget.used, 0);
}

static void retire(size_t bytes)
{
    gv_limbo_put(&limbo, gv_mem_budget_new(&budget, bytes), bytes);
}

/* Returns how many items still wait. */
static uint32_t after_writes(int count)
{
    for (int i = 0; i < count; i++) {
        gv_limbo_settle(&limbo);
    }
    return limbo.count;
}

static void without_readers_memory_is_freed_by_the_second_write(void)
{
    begin();
    size_t idle_bytes = budget.used;
    gv_limbo_put(&limbo, NULL, ITEM_BYTES);
    retire(ITEM_BYTES);
    gv_limbo_put_array(&limbo, gv_slabs_take(&slabs, 1), 1);
    CU_ASSERT_EQUAL(after_writes(1), 2);
    retire(ITEM_BYTES);
    CU_ASSERT_EQUAL(after_writes(1), 1);
    CU_ASSERT_EQUAL(after_writes(1), 0);
    CU_ASSERT_EQUAL(budget.used, idle_bytes);
    end();
}

static void memory_waits_for_every_earlier_reader_but_for_no_later_one(void)
{
    begin();
    for (uint64_t parity = 0; parity < 2; parity++) {
        epochs.epoch = 100 + parity;
        uint32_t first = gv_epochs_enter(&epochs);
        uint32_t second = gv_epochs_enter(&epochs);
        retire(ITEM_BYTES);
        CU_ASSERT_EQUAL(after_writes(5), 1);
        gv_epochs_leave(&epochs, first);
        CU_ASSERT_EQUAL(after_writes(5), 1);
        uint32_t later = gv_epochs_enter(&epochs);
        gv_epochs_leave(&epochs, second);
        CU_ASSERT_EQUAL(after_writes(1), 0);
        gv_epochs_leave(&epochs, later);
    }
    end();
}

static void a_reader_of_any_thread_holds_memory_back(void)
{
    begin();
    for (uint32_t stripe = 0; stripe < GV_EPOCHS_STRIPES; stripe++) {
        _Atomic uint32_t *inside = &epochs.stripes[stripe].inside[epochs.epoch & 1];
        *inside = 1;
        retire(ITEM_BYTES);
        CU_ASSERT_EQUAL(after_writes(5), 1);
        *inside = 0;
        CU_ASSERT_EQUAL(after_writes(1), 0);
    }
    end();
}

static void a_wait_outlasts_the_readers_of_both_epochs(void)
{
    uint64_t before = epochs.epoch;
    gv_epochs_wait(&epochs);
    CU_ASSERT_EQUAL(epochs.epoch, before + 2);
}

static void the_list_grows_while_a_reader_stays(void)
{
    begin();
    retire(ITEM_BYTES); /* The ring no longer begins at its first place. */
    CU_ASSERT_EQUAL(after_writes(2), 0);
    uint32_t token = gv_epochs_enter(&epochs);
    for (uint32_t i = 1; i <= 100; i++) {
        retire(i);
        CU_ASSERT_EQUAL(after_writes(1), i);
    }
    gv_epochs_leave(&epochs, token);
    CU_ASSERT_EQUAL(after_writes(2), 0);
    end();
}

static void a_full_list_without_budget_makes_room_by_freeing(void)
{
    void *items[100];
    begin();
    uint32_t room = limbo.room;
    for (size_t i = 0; i < 100; i++) {
        items[i] = gv_mem_budget_new(&budget, ITEM_BYTES);
    }
    budget.max = 0;
    for (size_t i = 0; i < 100; i++) {
        gv_limbo_put(&limbo, items[i], ITEM_BYTES);
    }
    CU_ASSERT_EQUAL(limbo.room, room);
    end();
    CU_ASSERT_EQUAL(gv_limbo_init(&limbo, &epochs, &slabs, &budget), GV_EFULL);
}

static void one_write_unmaps_only_a_piece_of_large_memory(void)
{
    begin();
    size_t idle_bytes = budget.used;
    retire(4 * MIB);
    CU_ASSERT_EQUAL(after_writes(1), 1);
    for (size_t left = 4; left-- > 0;) {
        CU_ASSERT_EQUAL(after_writes(1), left > 0 ? 1 : 0);
        CU_ASSERT_EQUAL(budget.used, idle_bytes + left * MIB);
    }
    retire(4 * MIB);
    end();
}

GV_SUITE("routing/epoch", GV_CASE(without_readers_memory_is_freed_by_the_second_write),
         GV_CASE(memory_waits_for_every_earlier_reader_but_for_no_later_one),
         GV_CASE(a_reader_of_any_thread_holds_memory_back),
         GV_CASE(a_wait_outlasts_the_readers_of_both_epochs),
         GV_CASE(the_list_grows_while_a_reader_stays),
         GV_CASE(a_full_list_without_budget_makes_room_by_freeing),
         GV_CASE(one_write_unmaps_only_a_piece_of_large_memory))
