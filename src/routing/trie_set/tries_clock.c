/*
 * tries_clock.c - lower the stamps of all tries after the node's clock was ahead and has been
 * corrected.
 */
#include "routing/trie_set/tries_internal.h"

/* Copy a trie to `to`, with stamps of at most `now`. Entries for which there is no memory are lost.
 */
static void copy_until(struct gv_tries *tries, const struct gv_trie *from, struct gv_trie *to,
                       uint32_t now)
{
    uint64_t scratch[1024];
    struct gv_trie_walk walk = {.scratch = scratch, .scratch_count = 1024};
    struct gv_operation operation;
    const struct gv_watermarks *watermarks = gv_trie_watermarks(from);
    for (uint32_t i = 0; i < watermarks->room; i++) {
        const struct gv_watermark *row = watermarks->rows[i];
        uint32_t star = gv_tries_star_watermark(tries, i);
        uint32_t own = row != NULL ? row->own : 0;
        if ((row != NULL && star != 0 &&
             gv_trie_raise_watermark(to, i, star, true, now) != GV_OK) ||
            (own != 0 &&
             gv_trie_raise_watermark(to, i, own < now ? own : now - 1, false, now) != GV_OK)) {
            gv_tries_count(&tries->refused, 1);
        }
    }
    for (uint64_t at = 0; gv_trie_next(from, &walk, &at, &operation);) {
        operation.stamp = operation.stamp < now ? operation.stamp : now;
        if (gv_trie_apply(to, &operation) != GV_OK) {
            gv_tries_count(&tries->refused, 1);
        }
    }
}

/* Replace a trie by a corrected copy. `lock` is held. */
static void correct(struct gv_tries *tries, struct gv_keyed_trie *keyed, uint32_t now)
{
    struct gv_trie *fresh;
    gv_rwlock_write(&keyed->lock);
    enum gv_err err = gv_trie_new(keyed->key, &tries->budget, &tries->epochs, &fresh);
    if (err == GV_OK) {
        struct gv_trie *old = gv_keyed_trie_get(keyed);
        copy_until(tries, old, fresh, now);
        gv_trie_replace(fresh, old);
        atomic_store_explicit(&keyed->trie, fresh, memory_order_release);
        gv_epochs_wait(
            &tries->epochs); /* matches take no lock, so wait until they have left the old trie */
        gv_trie_free(old);
    }
    gv_rwlock_unlock(&keyed->lock);
}

bool gv_tries_correct_clock(struct gv_tries *tries, uint64_t wall_ms)
{
    uint32_t now = gv_stamp_from_wall_ms(wall_ms);
    uint32_t highest = atomic_load_explicit(&tries->highest, memory_order_relaxed);
    if (highest <= now || highest - now <= tries->limits.max_ahead_s || now == 0) {
        return false;
    }
    gv_mutex_lock(&tries->sweep_lock);
    gv_mutex_lock(&tries->lock);
    atomic_store_explicit(&tries->highest, now, memory_order_relaxed);
    for (uint32_t i = 0; i < GV_WORKERS_MAX; i++) {
        if (gv_tries_star_watermark(tries, i) >= now) {
            atomic_store_explicit(&tries->star_watermarks[i], now - 1, memory_order_relaxed);
        }
    }
    for (uint32_t i = 0; i < gv_tries_trie_count(tries); i++) {
        correct(tries, gv_tries_at(tries, i), now);
    }
    gv_mutex_unlock(&tries->lock);
    gv_mutex_unlock(&tries->sweep_lock);
    return true;
}
