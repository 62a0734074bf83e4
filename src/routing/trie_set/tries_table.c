/*
 * tries_table.c - which key has which trie: lookups without a lock, creation and removal.
 *
 * `lock` of the set guards all changes. A reader that scans the hash table during a removal may
 * miss a key that is there. So a match may find nothing once, and whoever would create the trie
 * looks again with the lock held.
 */
#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"
#include "routing/trie_set/tries_internal.h"
#include <string.h>
#include <xxhash.h>

enum gv_err gv_tries_make_table(struct gv_tries *tries)
{
    struct gv_mem_budget *budget = &tries->budget;
    tries->slot_count = 2;
    while (tries->slot_count < tries->limits.max_keys * 2) {
        tries->slot_count *= 2;
    }
    tries->slots = gv_mem_budget_new(budget, tries->slot_count * sizeof *tries->slots);
    tries->keyed_tries =
        gv_mem_budget_new(budget, tries->limits.max_keys * sizeof *tries->keyed_tries);
    if (tries->slots == NULL || tries->keyed_tries == NULL) {
        return GV_ENOMEM;
    }
    return gv_trie_new("", budget, &tries->epochs, &tries->nothing) == GV_OK ? GV_OK : GV_ENOMEM;
}

static void free_keyed(struct gv_tries *tries, struct gv_keyed_trie *keyed)
{
    gv_rwlock_deinit(&keyed->lock);
    gv_mem_budget_free(&tries->budget, keyed, sizeof *keyed);
}

void gv_tries_free_table(struct gv_tries *tries)
{
    for (uint32_t i = 0; i < tries->trie_count; i++) {
        gv_trie_free(gv_keyed_trie_get(tries->keyed_tries[i]));
        free_keyed(tries, tries->keyed_tries[i]);
    }
    while (tries->free_keyed != NULL) {
        struct gv_keyed_trie *keyed = tries->free_keyed;
        tries->free_keyed = keyed->next_free;
        free_keyed(tries, keyed);
    }
    gv_trie_free(tries->nothing);
    gv_mem_budget_free(&tries->budget, (void *)tries->slots,
                       tries->slot_count * sizeof *tries->slots);
    gv_mem_budget_free(&tries->budget, (void *)tries->keyed_tries,
                       tries->limits.max_keys * sizeof *tries->keyed_tries);
}

/* ---- lookups ---- */

static uint32_t home_of(const struct gv_tries *tries, const char *key)
{
    return (uint32_t)XXH3_64bits(key, strlen(key)) & (tries->slot_count - 1);
}

static struct gv_keyed_trie *slot_at(const struct gv_tries *tries, uint32_t at)
{
    return atomic_load_explicit(&tries->slots[at], memory_order_acquire);
}

static struct gv_keyed_trie *find_in_table(const struct gv_tries *tries, const char *key)
{
    uint32_t at = home_of(tries, key);
    struct gv_keyed_trie *keyed;
    while ((keyed = slot_at(tries, at)) != NULL) {
        if (strcmp(keyed->key, key) == 0) {
            return keyed;
        }
        at = (at + 1) & (tries->slot_count - 1);
    }
    return NULL;
}

/* A cache of the thread's last lookup, because most lookups are for the same key. It is valid until
 * a trie of the set is removed. No two sets of tries ever have the same number. */
static thread_local struct {
    uint64_t tries;
    uint64_t removal_count;
    struct gv_keyed_trie *keyed;
} last_lookup;

/* Inside of an epoch: a key that is removed now is not given to another trie before it ends. */
static struct gv_keyed_trie *find(const struct gv_tries *tries, const char *key)
{
    uint64_t removal_count = atomic_load(&tries->removal_count);
    if (last_lookup.tries == tries->number && last_lookup.removal_count == removal_count &&
        strcmp(last_lookup.keyed->key, key) == 0) {
        return last_lookup.keyed;
    }
    struct gv_keyed_trie *keyed = find_in_table(tries, key);
    if (keyed != NULL) {
        last_lookup.tries = tries->number;
        last_lookup.removal_count = removal_count;
        last_lookup.keyed = keyed;
    }
    return keyed;
}

struct gv_keyed_trie *gv_tries_find(struct gv_tries *tries, const char *key)
{
    uint32_t token = gv_epochs_enter(&tries->epochs);
    struct gv_keyed_trie *keyed = find(tries, key);
    gv_epochs_leave(&tries->epochs, token);
    return keyed;
}

const struct gv_trie *gv_tries_find_inside(struct gv_tries *tries, const char *key)
{
    const struct gv_keyed_trie *keyed = find(tries, key);
    return keyed != NULL ? gv_keyed_trie_get(keyed) : NULL;
}

/* ---- creation ---- */

/* Take memory for a key and its trie. `lock` is held. */
static struct gv_keyed_trie *take_keyed(struct gv_tries *tries)
{
    struct gv_keyed_trie *keyed = tries->free_keyed;
    if (keyed != NULL) {
        tries->free_keyed = keyed->next_free;
        return keyed;
    }
    keyed = gv_mem_budget_new(&tries->budget, sizeof *keyed);
    if (keyed != NULL) {
        gv_rwlock_init(&keyed->lock);
        keyed->trie = tries->nothing;
    }
    return keyed;
}

/* Create the trie of a key that has none. `lock` is held. */
static enum gv_err add_trie(struct gv_tries *tries, const char *key)
{
    uint32_t trie_count = atomic_load_explicit(&tries->trie_count, memory_order_relaxed);
    struct gv_trie *trie;
    if (trie_count == tries->limits.max_keys) {
        gv_tries_count(&tries->refused_keys, 1);
        return GV_EFULL;
    }
    enum gv_err err = gv_trie_new(key, &tries->budget, &tries->epochs, &trie);
    if (err != GV_OK) {
        return err;
    }
    struct gv_keyed_trie *keyed = take_keyed(tries);
    if (keyed == NULL) {
        gv_trie_free(trie);
        return GV_EFULL;
    }
    gv_rwlock_write(&keyed->lock);
    gv_slice_copy_text(gv_slice_text(key), keyed->key, sizeof keyed->key);
    keyed->sweep = (struct gv_sweep_state){.version = 0};
    atomic_store_explicit(&keyed->is_retired, false, memory_order_relaxed);
    atomic_store_explicit(&keyed->used_at_s, 0, memory_order_relaxed);
    atomic_store_explicit(&keyed->unserved_since_s, 0, memory_order_relaxed);
    atomic_store_explicit(&keyed->trie, trie, memory_order_release);
    gv_rwlock_unlock(&keyed->lock);
    uint32_t at = home_of(tries, key);
    while (slot_at(tries, at) != NULL) {
        at = (at + 1) & (tries->slot_count - 1);
    }
    atomic_store_explicit(&tries->keyed_tries[trie_count], keyed, memory_order_release);
    atomic_store_explicit(&tries->trie_count, trie_count + 1, memory_order_release);
    atomic_store_explicit(&tries->slots[at], keyed, memory_order_release);
    return GV_OK;
}

enum gv_err gv_tries_lock(struct gv_tries *tries, const char *key, struct gv_keyed_trie **keyed)
{
    for (;;) {
        *keyed = gv_tries_find(tries, key);
        if (*keyed != NULL) {
            gv_rwlock_write(&(*keyed)->lock);
            if (gv_keyed_trie_get(*keyed) != tries->nothing && strcmp((*keyed)->key, key) == 0) {
                return GV_OK;
            }
            gv_rwlock_unlock(&(*keyed)->lock); /* it was removed in between */
        }
        gv_mutex_lock(&tries->lock);
        enum gv_err err = find_in_table(tries, key) == NULL ? add_trie(tries, key) : GV_OK;
        gv_mutex_unlock(&tries->lock);
        if (err != GV_OK) {
            return err;
        }
    }
}

/* ---- removal ---- */

/* Empty a slot. Entries behind it that were displaced by it move forward, so that a search never
 * has to pass an empty slot. */
static void clear_slot(struct gv_tries *tries, const struct gv_keyed_trie *keyed)
{
    uint32_t mask = tries->slot_count - 1;
    uint32_t hole = home_of(tries, keyed->key);
    while (slot_at(tries, hole) != keyed) {
        hole = (hole + 1) & mask;
    }
    struct gv_keyed_trie *moved;
    for (uint32_t at = (hole + 1) & mask; (moved = slot_at(tries, at)) != NULL;
         at = (at + 1) & mask) {
        uint32_t home = home_of(tries, moved->key);
        if (((at - home) & mask) >= ((at - hole) & mask)) {
            atomic_store_explicit(&tries->slots[hole], moved, memory_order_release);
            hole = at;
        }
    }
    atomic_store_explicit(&tries->slots[hole], NULL, memory_order_release);
}

/* The last trie takes the number of the removed one. */
static void clear_number(struct gv_tries *tries, const struct gv_keyed_trie *keyed)
{
    uint32_t last = gv_tries_trie_count(tries) - 1;
    uint32_t number = 0;
    while (gv_tries_at(tries, number) != keyed) {
        number += 1;
    }
    atomic_store_explicit(&tries->keyed_tries[number], gv_tries_at(tries, last),
                          memory_order_release);
    atomic_store_explicit(&tries->trie_count, last, memory_order_release);
}

void gv_tries_remove_empty(struct gv_tries *tries, struct gv_keyed_trie *keyed)
{
    gv_mutex_lock(&tries->lock);
    gv_rwlock_write(&keyed->lock);
    struct gv_trie *old = gv_keyed_trie_get(keyed);
    GV_ASSERT(old != tries->nothing);
    bool is_empty = gv_trie_runs(old) == 0;
    if (is_empty) {
        atomic_store_explicit(&keyed->trie, tries->nothing, memory_order_release);
    }
    gv_rwlock_unlock(&keyed->lock);
    if (is_empty) {
        clear_slot(tries, keyed);
        clear_number(tries, keyed);
        atomic_fetch_add(&tries->removal_count, 1);
        gv_epochs_wait(&tries->epochs); /* nobody who found the trie is left */
        gv_trie_free(old);
        keyed->next_free = tries->free_keyed;
        tries->free_keyed = keyed;
    }
    gv_mutex_unlock(&tries->lock);
}
