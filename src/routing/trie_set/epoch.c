/*
 * epoch.c - see epoch.h.
 */
#include "routing/trie_set/epoch.h"

#include "grapevine/base/assert.h"
#include "routing/trie/slabs.h"
#include <string.h>

#define ROOM_FIRST 16u
#define ROOM_MAX   (1u << 20)
#define PIECE_BYTES                                                                                \
    ((size_t)1 << 20) /* of large memory that one write may unmap: less than 0.1 ms */

static _Atomic uint32_t thread_count;    /* threads that have a number */
static thread_local uint32_t own_number; /* the thread's number plus one; 0: it has none yet */

uint32_t gv_thread_number(void)
{
    if (own_number == 0) {
        own_number = atomic_fetch_add_explicit(&thread_count, 1, memory_order_relaxed) + 1;
    }
    return own_number - 1;
}

#define SHARED_STRIPE (GV_EPOCHS_STRIPES - 1) /* shared by all threads with higher numbers */

static uint32_t own_stripe(void)
{
    uint32_t number = gv_thread_number();
    return number < SHARED_STRIPE ? number : SHARED_STRIPE;
}

/* Count a reader in. This is ordered before all of its reads. */
static void count_in(_Atomic uint32_t *inside, uint32_t stripe)
{
    if (stripe == SHARED_STRIPE) {
        atomic_fetch_add(inside, 1);
    } else {
        atomic_store(inside, atomic_load_explicit(inside, memory_order_relaxed) + 1);
    }
}

/* Count a reader out. This is ordered after all of its reads. */
static void count_out(_Atomic uint32_t *inside, uint32_t stripe)
{
    if (stripe == SHARED_STRIPE) {
        atomic_fetch_sub_explicit(inside, 1, memory_order_release);
    } else {
        uint32_t readers = atomic_load_explicit(inside, memory_order_relaxed);
        atomic_store_explicit(inside, readers - 1, memory_order_release);
    }
}

uint32_t gv_epochs_enter(struct gv_epochs *epochs)
{
    uint32_t stripe = own_stripe();
    _Atomic uint32_t *inside = epochs->stripes[stripe].inside;
    for (;;) {
        uint64_t epoch = atomic_load(&epochs->epoch);
        uint32_t token = (uint32_t)(epoch & 1);
        count_in(&inside[token], stripe);
        if (atomic_load(&epochs->epoch) == epoch) {
            return token;
        }
        count_out(&inside[token], stripe); /* the epoch advanced in between: try again */
    }
}

void gv_epochs_leave(struct gv_epochs *epochs, uint32_t token)
{
    uint32_t stripe = own_stripe();
    count_out(&epochs->stripes[stripe].inside[token], stripe);
}

/* Advance the epoch unless a reader is left in the previous one. Returns the current epoch. */
static uint64_t advance(struct gv_epochs *epochs)
{
    uint64_t epoch = atomic_load(&epochs->epoch);
    for (uint32_t i = 0; i < GV_EPOCHS_STRIPES; i++) {
        if (atomic_load(&epochs->stripes[i].inside[(epoch + 1) & 1]) != 0) {
            return epoch;
        }
    }
    /* If this fails another writer has advanced the epoch. */
    return atomic_compare_exchange_strong(&epochs->epoch, &epoch, epoch + 1) ? epoch + 1 : epoch;
}

void gv_epochs_wait(struct gv_epochs *epochs)
{
    uint64_t epoch = atomic_fetch_add(&epochs->epoch, 0);
    while (advance(epochs) < epoch + 2) {
    }
}

enum gv_err gv_limbo_init(struct gv_limbo *limbo, struct gv_epochs *epochs, struct gv_slabs *slabs,
                          struct gv_mem_budget *budget)
{
    *limbo = (struct gv_limbo){.epochs = epochs, .slabs = slabs, .budget = budget};
    limbo->items = gv_mem_budget_new(budget, ROOM_FIRST * sizeof *limbo->items);
    limbo->room = limbo->items != NULL ? ROOM_FIRST : 0;
    return limbo->items != NULL ? GV_OK : GV_EFULL;
}

/* Free the first item. Of a large one only the last PIECE_BYTES are freed, because to unmap a whole
 * index would take milliseconds. Returns whether the item is gone. */
static bool free_first(struct gv_limbo *limbo)
{
    struct gv_limbo_item *item = &limbo->items[limbo->first];
    if (item->words == 0 && item->bytes >= 2 * PIECE_BYTES) {
        item->bytes = gv_mem_budget_free_end(limbo->budget, item->memory, item->bytes, PIECE_BYTES);
        return false;
    }
    if (item->words > 0) {
        gv_slabs_give(limbo->slabs, item->memory, item->words);
    } else {
        gv_mem_budget_free(limbo->budget, item->memory, item->bytes);
    }
    limbo->first = (limbo->first + 1) % limbo->room;
    limbo->count -= 1;
    return true;
}

void gv_limbo_deinit(struct gv_limbo *limbo)
{
    while (limbo->count > 0) {
        (void)free_first(limbo);
    }
    gv_mem_budget_free(limbo->budget, limbo->items, limbo->room * sizeof *limbo->items);
}

void gv_limbo_settle(struct gv_limbo *limbo)
{
    if (limbo->count == 0) {
        return;
    }
    if (limbo->undated > 0) {
        /* An atomic addition of 0, not a load: it orders the unlinking before the next change of
         * the epoch, so readers that enter after that change can not reach the memory. */
        uint64_t epoch = atomic_fetch_add(&limbo->epochs->epoch, 0);
        for (; limbo->undated > 0; limbo->undated--) {
            uint32_t at = (limbo->first + limbo->count - limbo->undated) % limbo->room;
            limbo->items[at].epoch = epoch;
        }
    }
    uint64_t epoch = advance(limbo->epochs);
    bool goes_on = true;
    while (goes_on && limbo->count > 0 && limbo->items[limbo->first].epoch + 2 <= epoch) {
        goes_on = free_first(limbo);
    }
}

/* Make room for one more item. If there is no memory for it, wait until readers have left, which
 * does not take long. */
static void widen(struct gv_limbo *limbo)
{
    uint32_t room = limbo->room * 2;
    struct gv_limbo_item *items =
        room <= ROOM_MAX ? gv_mem_budget_new(limbo->budget, room * sizeof *items) : NULL;
    if (items == NULL) {
        while (limbo->count == limbo->room) {
            gv_limbo_settle(limbo);
        }
        return;
    }
    for (uint32_t i = 0; i < limbo->count; i++) {
        items[i] = limbo->items[(limbo->first + i) % limbo->room];
    }
    gv_mem_budget_free(limbo->budget, limbo->items, limbo->room * sizeof *items);
    limbo->items = items;
    limbo->room = room;
    limbo->first = 0;
}

static void put(struct gv_limbo *limbo, struct gv_limbo_item item)
{
    if (limbo->count == limbo->room) {
        widen(limbo);
    }
    GV_ASSERT(limbo->count < limbo->room);
    limbo->items[(limbo->first + limbo->count) % limbo->room] = item;
    limbo->count += 1;
    limbo->undated += 1;
}

void gv_limbo_put(struct gv_limbo *limbo, void *memory, size_t bytes)
{
    if (memory != NULL) {
        put(limbo, (struct gv_limbo_item){.memory = memory, .bytes = bytes});
    }
}

void gv_limbo_put_array(struct gv_limbo *limbo, uint64_t *array, uint32_t words)
{
    put(limbo, (struct gv_limbo_item){.memory = array, .words = words});
}
