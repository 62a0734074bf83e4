/*
 * tries_sweep.c - eviction: raise watermarks for capacity, for memory pressure and in retired
 * tries, free dead entries, and remove empty tries.
 *
 * Most tries do not change from one sweep to the next. gv_sweep_state remembers the version of the
 * trie at which there was nothing left to do, so that such a trie costs a comparison.
 */
#include "grapevine/base/assert.h"
#include "routing/trie_set/tries_internal.h"
#include <string.h>

/* One sweep takes less than a millisecond of CPU time, because a data loop may share its core. So
 * its work is counted: steps of gv_trie_sweep(), and workers whose capacity is checked. */
#define STEPS_PER_SWEEP 2048u
#define ROWS_PER_SWEEP  16384u
/* Dead entries are kept this long, because a touch may have been sent before the watermark
 * arrived. */
#define GRACE_S          5u
#define PRESSURE_PERCENT 90u /* of the budget: above it, watermarks are raised to free memory */
#define RELIEF_PERCENT   80u /* the target of such watermarks */

struct sweep {
    uint64_t wall_ms;
    uint32_t wall_s;
    struct gv_operation *operations;
    uint32_t max;
    uint32_t made;
    uint32_t steps_left;
    uint32_t rows_left;
    uint64_t freed; /* blocks */
};

uint64_t gv_tries_worker_capacity(const struct gv_tries *tries, uint32_t worker)
{
    return gv_tries_capacity(tries, worker);
}

/* Raise the watermark of `worker` to `stamp` in a trie whose lock is held, and write the operation.
 * Returns how many blocks were evicted. */
static uint64_t raise(struct gv_tries *tries, struct gv_keyed_trie *keyed, uint32_t worker,
                      uint32_t stamp, enum gv_watermark_reason reason, struct sweep *sweep)
{
    GV_ASSERT(sweep->made < sweep->max);
    struct gv_trie *trie = gv_keyed_trie_get(keyed);
    const struct gv_watermarks *watermarks = gv_trie_watermarks(trie);
    uint64_t before = gv_watermarks_find(watermarks, worker)->live;
    if (gv_trie_raise_watermark(trie, worker, stamp, false, sweep->wall_s) != GV_OK) {
        return 0;
    }
    uint64_t evicted = before - gv_watermarks_find(watermarks, worker)->live;
    if (evicted > 0) {
        struct gv_operation *operation = &sweep->operations[sweep->made++];
        *operation = (struct gv_operation){
            .kind = GV_OPERATION_REMOVE, .worker = worker, .stamp = stamp, .reason = reason};
        gv_slice_copy_text(gv_slice_text(keyed->key), operation->key, sizeof operation->key);
        gv_tries_count(&tries->evictions, 1);
        gv_tries_count(&tries->applied, 1);
    }
    return evicted;
}

/* Raise the watermark of `worker` so that it keeps about `keep` blocks of this trie; for memory
 * pressure, at most `keep`; of a retired trie, nothing. Returns how many blocks were evicted. */
static uint64_t evict(struct gv_tries *tries, struct gv_keyed_trie *keyed, uint32_t worker,
                      uint64_t keep, enum gv_watermark_reason reason, struct sweep *sweep)
{
    uint32_t min_age_s = reason == GV_WATERMARK_REMOVED ? 0 : tries->limits.min_age_s;
    uint32_t newest = sweep->wall_s > min_age_s ? sweep->wall_s - min_age_s : 0;
    uint32_t stamp;
    gv_rwlock_write(&keyed->lock);
    const struct gv_watermarks *watermarks = gv_trie_watermarks(gv_keyed_trie_get(keyed));
    /* Young entries may still be withdrawn, and an eviction cannot be undone. So they do not count
     * here; they only turn older entries into ghosts. */
    if (reason == GV_WATERMARK_CAPACITY && tries->limits.ghost_percent > 0) {
        keep += gv_watermark_newer(gv_watermarks_find(watermarks, worker), newest);
    }
    bool found = reason == GV_WATERMARK_CAPACITY
                     ? gv_watermarks_cut_near(watermarks, worker, keep, newest, &stamp)
                     : gv_watermarks_cut_below(watermarks, worker, keep, newest, &stamp);
    uint64_t evicted = found ? raise(tries, keyed, worker, stamp, reason, sweep) : 0;
    gv_rwlock_unlock(&keyed->lock);
    return evicted;
}

uint32_t gv_tries_evict(struct gv_tries *tries, uint32_t worker, uint32_t stamp, uint64_t wall_ms,
                        struct gv_operation *operations, uint32_t max_operations)
{
    GV_ASSERT(worker < GV_WORKERS_MAX);
    struct sweep sweep = {.wall_ms = wall_ms,
                          .wall_s = gv_stamp_from_wall_ms(wall_ms),
                          .operations = operations,
                          .max = max_operations};
    for (uint32_t i = 0; i < gv_tries_trie_count(tries) && sweep.made < sweep.max; i++) {
        struct gv_keyed_trie *keyed = gv_tries_at(tries, i);
        uint32_t cut;
        if (gv_key_is_of_owners(keyed->key)) {
            continue;
        }
        gv_rwlock_write(&keyed->lock);
        if (gv_watermarks_cut_at(gv_trie_watermarks(gv_keyed_trie_get(keyed)), worker, stamp,
                                 &cut)) {
            (void)raise(tries, keyed, worker, cut, GV_WATERMARK_CAPACITY, &sweep);
        }
        gv_rwlock_unlock(&keyed->lock);
    }
    return sweep.made;
}

/* The blocks that a worker may have in this trie, ghosts included. */
static uint64_t allowed_blocks(const struct gv_tries *tries, const struct gv_keyed_trie *keyed,
                               bool is_retired, uint32_t worker)
{
    if (gv_key_is_of_owners(keyed->key)) {
        return tries->limits.worker_blocks;
    }
    uint64_t capacity = gv_tries_capacity(tries, worker);
    uint64_t percent = tries->limits.ghost_percent;
    uint64_t ghosts = capacity / 100 * percent + capacity % 100 * percent / 100;
    uint64_t allowed = capacity + ghosts < capacity ? UINT64_MAX : capacity + ghosts;
    return is_retired ? 0 : allowed;
}

/* Decide which entries are in which tier, and which are ghosts: those that the capacity has no room
 * for. Once a second, and after a withdrawal. */
static void limit_ghosts(struct gv_tries *tries, struct gv_keyed_trie *keyed, struct sweep *sweep)
{
    uint32_t withdrawals = gv_tries_withdrawals(tries);
    bool is_current =
        keyed->sweep.ghosts_at_s == sweep->wall_s && keyed->sweep.withdrawals == withdrawals;
    if (tries->limits.ghost_percent == 0 || is_current || gv_key_is_of_owners(keyed->key)) {
        return;
    }
    keyed->sweep.withdrawals = withdrawals;
    uint32_t min_age_s = tries->limits.min_age_s;
    uint32_t newest = sweep->wall_s > min_age_s ? sweep->wall_s - min_age_s : 0;
    keyed->sweep.ghosts_at_s = sweep->wall_s;
    gv_rwlock_write(&keyed->lock);
    struct gv_trie *trie = gv_keyed_trie_get(keyed);
    const struct gv_watermarks *watermarks = gv_trie_watermarks(trie);
    sweep->rows_left -= watermarks->room < sweep->rows_left ? watermarks->room : sweep->rows_left;
    for (uint32_t i = 0; i < watermarks->room; i++) {
        const struct gv_watermark *row = watermarks->rows[i];
        uint64_t capacity = gv_tries_capacity(tries, i);
        uint32_t upto = 0;
        if (row != NULL && gv_tries_have_tiers(tries)) {
            gv_trie_set_tiers(trie, i, gv_tries_tiers(tries, i), sweep->wall_s - 1);
        }
        if (row == NULL || (row->live <= capacity && row->ghosts_upto == 0)) {
            continue;
        }
        if (!gv_watermarks_cut_near(watermarks, i, capacity, newest, &upto)) {
            upto = 0;
        }
        gv_trie_set_ghosts(trie, i, upto);
    }
    gv_rwlock_unlock(&keyed->lock);
}

/* Find the next worker from `*worker` on that holds more than it may. */
static bool find_excess(struct gv_tries *tries, struct gv_keyed_trie *keyed, bool is_retired,
                        uint32_t *worker)
{
    bool is_over = false;
    gv_rwlock_read(&keyed->lock);
    const struct gv_watermarks *watermarks = gv_trie_watermarks(gv_keyed_trie_get(keyed));
    for (; *worker < watermarks->room && !is_over; *worker += is_over ? 0 : 1) {
        const struct gv_watermark *row = watermarks->rows[*worker];
        is_over = row != NULL && row->live > allowed_blocks(tries, keyed, is_retired, *worker);
    }
    gv_rwlock_unlock(&keyed->lock);
    return is_over;
}

static void enforce_capacity(struct gv_tries *tries, struct gv_keyed_trie *keyed,
                             struct sweep *sweep)
{
    struct gv_sweep_state *state = &keyed->sweep;
    bool is_retired = atomic_load_explicit(&keyed->is_retired, memory_order_relaxed);
    uint64_t version = gv_trie_version(gv_keyed_trie_get(keyed));
    uint64_t capacities = atomic_load_explicit(&tries->capacity_changes, memory_order_acquire);
    if (!is_retired && state->checked_version == version && version != 0 &&
        state->checked_capacities == capacities) {
        return;
    }
    bool has_excess = false;
    uint32_t worker = 0;
    gv_rwlock_read(&keyed->lock);
    uint32_t rows = gv_trie_watermarks(gv_keyed_trie_get(keyed))->room;
    gv_rwlock_unlock(&keyed->lock);
    sweep->rows_left -= rows < sweep->rows_left ? rows : sweep->rows_left;
    for (; sweep->made < sweep->max && find_excess(tries, keyed, is_retired, &worker); worker++) {
        evict(tries, keyed, worker, allowed_blocks(tries, keyed, is_retired, worker),
              is_retired ? GV_WATERMARK_REMOVED : GV_WATERMARK_CAPACITY, sweep);
        has_excess = true;
    }
    if (!has_excess && sweep->made < sweep->max) {
        state->checked_version = version;
        state->checked_capacities = capacities;
    }
}

/* Find the worker and key with the most live blocks, below `limit`. A larger one may have been
 * found before, with entries too young to be evicted. */
static struct gv_keyed_trie *find_largest(struct gv_tries *tries, uint64_t limit, uint32_t *worker,
                                          uint64_t *live)
{
    struct gv_keyed_trie *largest = NULL;
    *live = 0;
    for (uint32_t i = 0; i < gv_tries_trie_count(tries); i++) {
        struct gv_keyed_trie *keyed = gv_tries_at(tries, i);
        gv_rwlock_read(&keyed->lock);
        const struct gv_watermarks *watermarks = gv_trie_watermarks(gv_keyed_trie_get(keyed));
        for (uint32_t j = 0; j < watermarks->room; j++) {
            if (watermarks->rows[j] != NULL && watermarks->rows[j]->live > *live &&
                watermarks->rows[j]->live < limit) {
                largest = keyed;
                *worker = j;
                *live = watermarks->rows[j]->live;
            }
        }
        gv_rwlock_unlock(&keyed->lock);
    }
    return largest;
}

/*
 * Evict a quarter of the largest holdings, one after the other, until the number of live entries
 * has fallen in proportion to the bytes that must be freed. The memory is only freed by the sweep,
 * so nothing more is evicted before all tries have been swept once.
 */
static void relieve_memory(struct gv_tries *tries, struct sweep *sweep)
{
    uint64_t bytes = atomic_load_explicit(&tries->budget.used, memory_order_relaxed);
    uint64_t spare = atomic_load_explicit(&tries->budget.spare, memory_order_relaxed);
    bytes -= spare < bytes ? spare : 0; /* the two counts may be of different moments */
    uint64_t pressure = tries->limits.max_bytes / 100 * PRESSURE_PERCENT;
    bool is_starved = atomic_load_explicit(&tries->budget.was_refused, memory_order_relaxed);
    if ((bytes <= pressure && !is_starved) || tries->sweeps_due > 0) {
        return;
    }
    uint64_t aim = tries->limits.max_bytes / 100 * RELIEF_PERCENT;
    aim = aim < bytes / 8 * 7 ? aim : bytes / 8 * 7;
    struct gv_tries_stats stats;
    gv_tries_stats(tries, &stats);
    uint64_t wanted = (uint64_t)((double)stats.entries * (double)(bytes - aim) / (double)bytes) + 1;
    uint64_t evicted = 0;
    uint64_t limit = UINT64_MAX;
    while (evicted < wanted && sweep->made < sweep->max) {
        uint32_t worker = 0;
        uint64_t live;
        struct gv_keyed_trie *keyed = find_largest(tries, limit, &worker, &live);
        if (keyed == NULL) {
            break;
        }
        uint64_t blocks =
            evict(tries, keyed, worker, live - live / 4 - 1, GV_WATERMARK_MEMORY, sweep);
        evicted += blocks;
        limit = blocks > 0 ? limit : live;
    }
    if (evicted > 0) {
        tries->sweeps_due = gv_tries_trie_count(tries) + 1;
        atomic_store_explicit(&tries->budget.was_refused, false, memory_order_relaxed);
    }
}

/* Note whether the trie has changed since the last visit. Its lock is held. */
static void note_change(struct gv_sweep_state *state, uint64_t version, uint32_t wall_s)
{
    if (version != state->version || state->changed_at_s == 0) {
        state->changed_at_s = wall_s;
        state->is_clean = false;
    }
}

/* Visit some runs of a trie, which takes GV_TRIES_STEPS_PER_LOCK. Returns whether the round through
 * all of them has ended. */
static bool reclaim_some(struct gv_tries *tries, struct gv_keyed_trie *keyed, uint32_t grace_s,
                         struct sweep *sweep)
{
    struct gv_sweep_state *state = &keyed->sweep;
    uint32_t since = sweep->wall_s > grace_s ? sweep->wall_s - grace_s : 0;
    bool wrapped;
    gv_rwlock_write(&keyed->lock);
    struct gv_trie *trie = gv_keyed_trie_get(keyed);
    note_change(state, gv_trie_version(trie), sweep->wall_s);
    state->round_began_at_s =
        state->round_began_at_s == 0 ? sweep->wall_s : state->round_began_at_s;
    uint64_t freed = gv_trie_sweep(trie, since, GV_TRIES_STEPS_PER_LOCK, &wrapped);
    gv_tries_count(&tries->swept, freed);
    sweep->freed += freed;
    sweep->steps_left -= GV_TRIES_STEPS_PER_LOCK;
    state->version = gv_trie_version(trie);
    state->is_empty = gv_trie_runs(trie) == 0;
    if (wrapped) {
        /* Entries that died with the last change were old enough in this round. */
        state->is_clean =
            state->round_began_at_s > state->changed_at_s + GRACE_S && gv_trie_is_settled(trie);
        state->round_began_at_s = 0;
    }
    gv_rwlock_unlock(&keyed->lock);
    return wrapped;
}

static bool is_clean(const struct gv_keyed_trie *keyed)
{
    return keyed->sweep.is_clean &&
           keyed->sweep.version == gv_trie_version(gv_keyed_trie_get(keyed));
}

static void reclaim(struct gv_tries *tries, struct gv_keyed_trie *keyed, struct sweep *sweep)
{
    uint64_t used = atomic_load_explicit(&tries->budget.used, memory_order_relaxed);
    bool under_pressure =
        used > tries->limits.max_bytes / 100 * RELIEF_PERCENT || tries->sweeps_due > 0;
    uint32_t grace_s = under_pressure ? 0 : GRACE_S;
    bool wrapped = is_clean(keyed);
    while (!wrapped && sweep->steps_left > 0) {
        wrapped = reclaim_some(tries, keyed, grace_s, sweep);
        uint32_t enough = tries->limits.sweep_blocks;
        if (!under_pressure && enough > 0 && sweep->freed >= enough) {
            sweep->steps_left = 0;
        }
    }
    if (wrapped) {
        tries->sweep_at += 1;
        tries->sweeps_due -= tries->sweeps_due > 0 ? 1 : 0;
    }
}

/* ---- tries that nobody needs ---- */

void gv_tries_set_served(struct gv_tries *tries, const char *key, bool is_served, uint64_t wall_ms)
{
    struct gv_keyed_trie *keyed = gv_tries_find(tries, key);
    uint32_t wall_s = gv_stamp_from_wall_ms(wall_ms);
    if (keyed == NULL || gv_key_is_of_owners(key)) {
        return;
    }
    uint32_t since_s = atomic_load_explicit(&keyed->unserved_since_s, memory_order_relaxed);
    if (is_served || since_s == 0) {
        atomic_store_explicit(&keyed->unserved_since_s, is_served ? 0 : wall_s,
                              memory_order_relaxed);
    } else if (wall_s >= since_s + GV_TRIES_UNSERVED_S) {
        atomic_store_explicit(&keyed->is_retired, true, memory_order_relaxed);
    }
}

/* All tries are taken: retire the one that was not used for longest. */
static void retire_unused(struct gv_tries *tries, const struct sweep *sweep)
{
    struct gv_keyed_trie *oldest = NULL;
    uint32_t oldest_s = sweep->wall_s > GV_TRIES_UNUSED_S ? sweep->wall_s - GV_TRIES_UNUSED_S : 0;
    uint32_t count = gv_tries_trie_count(tries);
    for (uint32_t i = 0; i < count && count == tries->limits.max_keys; i++) {
        struct gv_keyed_trie *keyed = gv_tries_at(tries, i);
        uint32_t used_at_s = atomic_load_explicit(&keyed->used_at_s, memory_order_relaxed);
        if (atomic_load_explicit(&keyed->is_retired, memory_order_relaxed)) {
            return; /* it will make room */
        }
        if (used_at_s < oldest_s && !gv_key_is_of_owners(keyed->key)) {
            oldest = keyed;
            oldest_s = used_at_s;
        }
    }
    if (oldest != NULL) {
        atomic_store_explicit(&oldest->is_retired, true, memory_order_relaxed);
    }
}

static void remove_empty(struct gv_tries *tries, const struct sweep *sweep)
{
    for (uint32_t i = gv_tries_trie_count(tries); i > 0; i--) {
        struct gv_keyed_trie *keyed = gv_tries_at(tries, i - 1);
        bool is_retired = atomic_load_explicit(&keyed->is_retired, memory_order_relaxed);
        uint32_t keep_s = is_retired ? 0 : GV_TRIES_EMPTY_S;
        if (is_clean(keyed) && sweep->wall_s > keyed->sweep.changed_at_s + keep_s &&
            keyed->sweep.is_empty) {
            gv_tries_remove_empty(tries, keyed);
        }
    }
}

uint32_t gv_tries_sweep(struct gv_tries *tries, uint64_t wall_ms, struct gv_operation *operations,
                        uint32_t max_operations)
{
    struct sweep sweep = {.wall_ms = wall_ms,
                          .wall_s = gv_stamp_from_wall_ms(wall_ms),
                          .operations = operations,
                          .max = max_operations,
                          .steps_left = STEPS_PER_SWEEP,
                          .rows_left = ROWS_PER_SWEEP};
    gv_mutex_lock(&tries->sweep_lock);
    retire_unused(tries, &sweep);
    uint32_t count = gv_tries_trie_count(tries);
    for (uint32_t i = 0; i < count && sweep.rows_left > 0; i++) {
        struct gv_keyed_trie *keyed = gv_tries_at(tries, tries->check_at % count);
        enforce_capacity(tries, keyed, &sweep);
        limit_ghosts(tries, keyed, &sweep);
        tries->check_at += 1;
    }
    relieve_memory(tries, &sweep);
    /* Several small tries are swept in one call. A large one is continued in the next call. */
    for (uint32_t i = 0; i < count; i++) {
        uint32_t at = tries->sweep_at % count;
        reclaim(tries, gv_tries_at(tries, at), &sweep);
        if (tries->sweep_at % count == at) {
            break; /* continue with this trie next time */
        }
    }
    remove_empty(tries, &sweep);
    bool is_behind = sweep.steps_left == 0 && sweep.freed > 0;
    atomic_store_explicit(&tries->is_behind, is_behind, memory_order_relaxed);
    gv_mutex_unlock(&tries->sweep_lock);
    return sweep.made;
}

bool gv_tries_sweep_is_behind(const struct gv_tries *tries)
{
    return atomic_load_explicit(&tries->is_behind, memory_order_relaxed);
}
