/*
 * scratch.c - see scratch.h. Each slot holds one idle block or none, and is changed by one atomic
 * exchange.
 */
#include "routing/scratch.h"

#include "routing/trie_set/epoch.h"
#include <stdalign.h>

#define BYTES_MIN 1024u

struct gv_scratch {
    size_t bytes;
    alignas(max_align_t) unsigned char memory[];
};

/* The slot to try in round `i`: the thread's own comes first. */
static struct gv_scratch_slot *slot_at(struct gv_scratch_pool *pool, uint32_t i)
{
    return &pool->slots[(gv_thread_number() + i) % GV_SCRATCH_IDLE_MAX];
}

void gv_scratch_pool_deinit(struct gv_scratch_pool *pool)
{
    for (uint32_t i = 0; i < GV_SCRATCH_IDLE_MAX; i++) {
        gv_mem_free(pool->kind, atomic_exchange(&pool->slots[i].idle, NULL));
    }
}

static struct gv_scratch *take_idle(struct gv_scratch_pool *pool)
{
    struct gv_scratch *scratch = NULL;
    for (uint32_t i = 0; i < GV_SCRATCH_IDLE_MAX && scratch == NULL; i++) {
        struct gv_scratch_slot *slot = slot_at(pool, i);
        if (atomic_load_explicit(&slot->idle, memory_order_relaxed) != NULL) {
            scratch = atomic_exchange_explicit(&slot->idle, NULL, memory_order_acquire);
        }
    }
    return scratch;
}

void *gv_scratch_take(struct gv_scratch_pool *pool, size_t bytes)
{
    struct gv_scratch *scratch = take_idle(pool);
    if (scratch != NULL && scratch->bytes >= bytes) {
        return scratch->memory;
    }
    gv_mem_free(pool->kind, scratch);
    size_t room = BYTES_MIN; /* doubled, so that a growing registry rarely needs a new block */
    while (room < bytes) {
        room *= 2;
    }
    scratch = gv_mem_new(pool->kind, sizeof *scratch + room);
    if (scratch == NULL) {
        return NULL;
    }
    scratch->bytes = room;
    return scratch->memory;
}

void gv_scratch_give(struct gv_scratch_pool *pool, void *memory)
{
    struct gv_scratch *scratch = (struct gv_scratch *)(void *)((unsigned char *)memory -
                                                               offsetof(struct gv_scratch, memory));
    for (uint32_t i = 0; i < GV_SCRATCH_IDLE_MAX; i++) {
        struct gv_scratch *expected = NULL;
        if (atomic_compare_exchange_strong_explicit(&slot_at(pool, i)->idle, &expected, scratch,
                                                    memory_order_release, memory_order_relaxed)) {
            return;
        }
    }
    gv_mem_free(pool->kind, scratch); /* more threads than slots */
}
