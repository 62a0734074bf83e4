/*
 * tries.c - create a set of tries, match prompts, and apply changes.
 *
 * Matches take no lock (epoch.h). Changes, walks and digests take the read-write lock of their
 * trie. `lock` of the set guards the creation and removal of tries (tries_table.c), and the
 * watermarks for all keys.
 */
#include "grapevine/routing/trie_set/tries.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"
#include "grapevine/routing/sessions/sessions.h"
#include "grapevine/routing/trie_set/sightings.h"
#include "routing/trie_set/tries_internal.h"
#include <string.h>

#define FETCH_AHEAD 8u /* workers whose watermarks are prefetched */

static _Atomic uint64_t tries_made;

static enum gv_err make_tables(struct gv_tries *tries)
{
    struct gv_mem_budget *budget = &tries->budget;
    tries->star_watermarks =
        gv_mem_budget_new(budget, GV_WORKERS_MAX * sizeof *tries->star_watermarks);
    tries->capacity = gv_mem_budget_new(budget, GV_WORKERS_MAX * sizeof *tries->capacity);
    return tries->star_watermarks != NULL && tries->capacity != NULL ? gv_tries_make_table(tries)
                                                                     : GV_ENOMEM;
}

enum gv_err gv_tries_new(struct gv_tries_limits limits, struct gv_tries **tries)
{
    GV_ASSERT(limits.max_keys >= 1 && limits.max_keys <= UINT32_MAX / 8);
    struct gv_tries *made = gv_mem_new(GV_MEM_TRIE, sizeof *made);
    if (made == NULL) {
        return GV_ENOMEM;
    }
    made->number = atomic_fetch_add_explicit(&tries_made, 1, memory_order_relaxed) + 1;
    made->limits = limits;
    made->scratch.kind = GV_MEM_TRIE;
    made->budget.max = limits.max_bytes;
    gv_mutex_init(&made->lock);
    gv_mutex_init(&made->sweep_lock);
    enum gv_err err = make_tables(made);
    if (err == GV_OK && limits.sightings_bytes > 0) {
        made->sightings = gv_sightings_new(limits.sightings_bytes);
        err = made->sightings != NULL ? GV_OK : GV_ENOMEM;
    }
    if (err == GV_OK && limits.sessions_bytes > 0) {
        made->sessions =
            gv_sessions_new(limits.sessions_bytes, limits.sessions_max_bytes, limits.block_bytes);
        err = made->sessions != NULL ? GV_OK : GV_ENOMEM;
    }
    if (err != GV_OK) {
        gv_tries_free(made);
        return err;
    }
    *tries = made;
    return GV_OK;
}

void gv_tries_free(struct gv_tries *tries)
{
    if (tries == NULL) {
        return;
    }
    struct gv_mem_budget *budget = &tries->budget;
    gv_sessions_free(tries->sessions);
    gv_sightings_free(tries->sightings);
    gv_tries_free_table(tries);
    gv_mem_budget_free(budget, (void *)tries->star_watermarks,
                       GV_WORKERS_MAX * sizeof *tries->star_watermarks);
    gv_mem_budget_free(budget, (void *)tries->capacity, GV_WORKERS_MAX * sizeof *tries->capacity);
    gv_mem_budget_free(budget, tries->tiers, sizeof(struct gv_tries_tier_table));
    GV_ASSERT(atomic_load(&budget->used) == 0);
    gv_scratch_pool_deinit(&tries->scratch);
    gv_mutex_deinit(&tries->sweep_lock);
    gv_mutex_deinit(&tries->lock);
    gv_mem_free(GV_MEM_TRIE, tries);
}

/* ---- the hybrid clock ---- */

static void note_stamp(struct gv_tries *tries, uint32_t stamp)
{
    uint32_t highest = atomic_load_explicit(&tries->highest, memory_order_relaxed);
    while (stamp > highest &&
           !atomic_compare_exchange_weak_explicit(&tries->highest, &highest, stamp,
                                                  memory_order_relaxed, memory_order_relaxed)) {
    }
}

static uint32_t hybrid_now(struct gv_tries *tries, uint64_t wall_ms)
{
    uint32_t wall = gv_stamp_from_wall_ms(wall_ms);
    uint32_t highest = atomic_load_explicit(&tries->highest, memory_order_relaxed);
    return wall > highest ? wall : highest;
}

/* ---- lookups ---- */

void gv_tries_match(struct gv_tries *tries, const char *key, const uint64_t *chain,
                    uint32_t chain_count, const uint32_t *workers, uint32_t worker_count,
                    uint32_t *depths)
{
    struct gv_tries_query query = {key, chain, chain_count, workers, worker_count};
    (void)gv_tries_match_tier(tries, &query, GV_TIER_DISK, depths);
}

struct gv_tries_ghost gv_tries_match_tier(struct gv_tries *tries,
                                          const struct gv_tries_query *query, enum gv_tier tier,
                                          uint32_t *depths)
{
    const uint32_t *workers = query->workers;
    uint32_t worker_count = query->worker_count;
    struct gv_trie_ghost ghost = {.depth = 0};
    struct gv_trie_workers asked = {
        .indexes = workers, .count = worker_count, .skipped_tiers = GV_TIER_DISK - tier};
    for (uint32_t i = 0; i < worker_count; i++) {
        GV_ASSERT(workers[i] < GV_WORKERS_MAX);
        asked.position_count =
            workers[i] >= asked.position_count ? workers[i] + 1 : asked.position_count;
    }
    uint32_t token = gv_epochs_enter(&tries->epochs);
    const struct gv_trie *trie = gv_tries_find_inside(tries, query->key);
    if (trie != NULL) {
        asked.positions =
            gv_scratch_take(&tries->scratch, asked.position_count * sizeof *asked.positions);
    }
    if (asked.positions != NULL) {
        ghost = gv_trie_match(trie, query->chain, query->count, &asked, depths);
        gv_scratch_give(&tries->scratch, asked.positions);
    } else {
        memset(depths, 0, worker_count * sizeof *depths);
    }
    gv_epochs_leave(&tries->epochs, token);
    return (struct gv_tries_ghost){.place = ghost.position, .depth = ghost.depth};
}

static uint64_t count_blocks(struct gv_tries *tries, const char *key, uint32_t worker,
                             bool with_ghosts)
{
    struct gv_keyed_trie *keyed = gv_tries_find(tries, key);
    uint64_t blocks = 0;
    if (keyed == NULL) {
        return 0;
    }
    gv_rwlock_read(&keyed->lock);
    const struct gv_watermark *row =
        gv_watermarks_find(gv_trie_watermarks(gv_keyed_trie_get(keyed)), worker);
    if (row != NULL) {
        blocks = with_ghosts || row->ghosts_upto == 0 ? row->live
                                                      : gv_watermark_newer(row, row->ghosts_upto);
    }
    gv_rwlock_unlock(&keyed->lock);
    return blocks;
}

uint64_t gv_tries_worker_blocks(struct gv_tries *tries, const char *key, uint32_t worker)
{
    return count_blocks(tries, key, worker, false);
}

uint64_t gv_tries_live_blocks(struct gv_tries *tries, const char *key, uint32_t worker)
{
    return count_blocks(tries, key, worker, true);
}

uint32_t gv_tries_now(struct gv_tries *tries, uint64_t wall_ms)
{
    return hybrid_now(tries, wall_ms);
}

uint32_t gv_tries_touch_interval_s(const struct gv_tries *tries)
{
    return tries->limits.touch_interval_s;
}

static uint64_t blocks_since(struct gv_keyed_trie *keyed, uint32_t worker, uint32_t stamp)
{
    if (keyed == NULL) {
        return 0;
    }
    gv_rwlock_read(&keyed->lock);
    const struct gv_watermark *row =
        gv_watermarks_find(gv_trie_watermarks(gv_keyed_trie_get(keyed)), worker);
    uint64_t blocks = row != NULL ? gv_watermark_newer(row, stamp > 0 ? stamp - 1 : 0) : 0;
    gv_rwlock_unlock(&keyed->lock);
    return blocks;
}

uint64_t gv_tries_blocks_since(struct gv_tries *tries, const char *key, uint32_t worker,
                               uint32_t stamp)
{
    if (key != NULL) {
        return blocks_since(gv_tries_find(tries, key), worker, stamp);
    }
    uint64_t blocks = 0;
    for (uint32_t i = 0; i < gv_tries_trie_count(tries); i++) {
        blocks += blocks_since(gv_tries_at(tries, i), worker, stamp);
    }
    uint64_t owned = blocks_since(gv_tries_find(tries, GV_KEY_OWNERS), worker, stamp);
    return blocks > owned ? blocks - owned : 0;
}

uint32_t gv_tries_grain_s(struct gv_tries *tries, uint32_t worker, uint32_t stamp)
{
    uint32_t shift = 0;
    for (uint32_t i = 0; i < gv_tries_trie_count(tries); i++) {
        struct gv_keyed_trie *keyed = gv_tries_at(tries, i);
        if (keyed == NULL) {
            continue;
        }
        gv_rwlock_read(&keyed->lock);
        const struct gv_watermark *row =
            gv_watermarks_find(gv_trie_watermarks(gv_keyed_trie_get(keyed)), worker);
        shift = row != NULL && row->newest >= stamp && row->shift > shift ? row->shift : shift;
        gv_rwlock_unlock(&keyed->lock);
    }
    return 1U << shift;
}

uint64_t gv_tries_blocks_within(struct gv_tries *tries, const char *key, uint32_t worker,
                                uint32_t span_ms, uint64_t wall_ms)
{
    uint32_t now = hybrid_now(tries, wall_ms);
    uint32_t span_s = (span_ms + 500) / 1000;
    return gv_tries_blocks_since(tries, key, worker, now > span_s ? now - span_s : 0);
}

bool gv_tries_recall(struct gv_tries *tries, const char *key, const uint64_t *chain,
                     uint32_t chain_count, uint32_t worker, struct gv_tries_recall *recall)
{
    struct gv_keyed_trie *keyed = gv_tries_find(tries, key);
    if (keyed == NULL) {
        return false;
    }
    gv_rwlock_read(&keyed->lock);
    const struct gv_trie *trie = gv_keyed_trie_get(keyed);
    const struct gv_watermark *row = gv_watermarks_find(gv_trie_watermarks(trie), worker);
    struct gv_trie_hold hold = {.count = 0};
    if (row != NULL && row->slots != NULL) {
        uint32_t watermark = row->own > row->all ? row->own : row->all;
        hold = gv_trie_held(trie, chain, chain_count, worker, watermark);
    }
    if (hold.count > 0) {
        uint64_t same;
        uint64_t newer = gv_watermark_split(row, hold.stamp, &same);
        uint32_t own = hold.count - hold.from;
        *recall = (struct gv_tries_recall){.from = hold.from,
                                           .upto = hold.count,
                                           .stamp = hold.stamp,
                                           .newer = newer,
                                           .beside = same > own ? same - own : 0};
    }
    gv_rwlock_unlock(&keyed->lock);
    return hold.count > 0;
}

uint32_t gv_tries_watermark(struct gv_tries *tries, const char *key, uint32_t worker)
{
    uint32_t token = gv_epochs_enter(&tries->epochs);
    const struct gv_trie *trie = gv_tries_find_inside(tries, key);
    uint32_t watermark =
        trie != NULL ? gv_watermark_array_get(gv_watermarks_array(gv_trie_watermarks(trie)), worker)
                     : UINT32_MAX;
    gv_epochs_leave(&tries->epochs, token);
    return watermark;
}

struct gv_sightings *gv_tries_sightings(const struct gv_tries *tries)
{
    return tries->sightings;
}

struct gv_turn_table *gv_tries_sessions(const struct gv_tries *tries)
{
    return tries->sessions;
}

/* Prefetch the row of a worker. */
static void fetch_row(const struct gv_watermarks *watermarks, uint32_t worker)
{
    if (worker < watermarks->room) {
        __builtin_prefetch(watermarks->rows[worker]);
    }
}

bool gv_tries_eviction_ages(struct gv_tries *tries, const char *key, uint64_t blocks,
                            const uint32_t *workers, uint32_t worker_count, uint32_t *ages_s)
{
    static const struct gv_watermarks nothing;
    struct gv_keyed_trie *keyed = gv_tries_find(tries, key);
    const struct gv_watermarks *watermarks = &nothing;
    if (keyed != NULL) {
        gv_rwlock_read(&keyed->lock);
        watermarks = gv_trie_watermarks(gv_keyed_trie_get(keyed));
    }
    uint32_t newest = 0;
    bool any_half_empty = false;
    for (uint32_t i = 0; i < worker_count; i++) {
        fetch_row(watermarks, workers[i + FETCH_AHEAD < worker_count ? i + FETCH_AHEAD : i]);
        const struct gv_watermark *row = gv_watermarks_find(watermarks, workers[i]);
        uint64_t capacity = gv_tries_capacity(tries, workers[i]);
        uint64_t keep = capacity > blocks ? capacity - blocks : 0;
        uint32_t own_newest = gv_watermarks_newest(watermarks, workers[i]);
        newest = own_newest > newest ? own_newest : newest;
        if (!gv_watermarks_cut_below(watermarks, workers[i], keep, UINT32_MAX, &ages_s[i])) {
            ages_s[i] = GV_TRIES_NO_EVICTION;
            any_half_empty = any_half_empty || (row != NULL ? row->live : 0) < capacity / 2;
        }
    }
    if (keyed != NULL) {
        gv_rwlock_unlock(&keyed->lock);
    }
    for (uint32_t i = 0; i < worker_count; i++) {
        ages_s[i] = ages_s[i] != GV_TRIES_NO_EVICTION ? newest - ages_s[i] : GV_TRIES_NO_EVICTION;
    }
    return any_half_empty;
}

/* ---- changes ---- */

static enum gv_err count_result(struct gv_tries *tries, enum gv_err err)
{
    if (err == GV_OK) {
        gv_tries_count(&tries->applied, 1);
        return GV_OK;
    }
    gv_tries_count(&tries->refused, 1);
    return err;
}

static enum gv_err raise_for_all_keys(struct gv_tries *tries, uint32_t worker, uint32_t stamp,
                                      uint32_t now_s)
{
    enum gv_err err = GV_OK;
    gv_mutex_lock(&tries->lock);
    if (stamp > gv_tries_star_watermark(tries, worker)) {
        atomic_store_explicit(&tries->star_watermarks[worker], stamp, memory_order_relaxed);
    }
    for (uint32_t i = 0; i < gv_tries_trie_count(tries); i++) {
        struct gv_keyed_trie *keyed = gv_tries_at(tries, i);
        gv_rwlock_write(&keyed->lock);
        struct gv_trie *trie = gv_keyed_trie_get(keyed);
        if (gv_watermarks_find(gv_trie_watermarks(trie), worker) != NULL) {
            enum gv_err one = gv_trie_raise_watermark(trie, worker, stamp, true, now_s);
            err = one != GV_OK ? one : err;
        }
        gv_rwlock_unlock(&keyed->lock);
    }
    gv_mutex_unlock(&tries->lock);
    return err;
}

/* Before the trie first hears of `worker`: take over its watermark for all keys. The trie's lock is
 * held, so a watermark that is raised now is seen here or by raise_for_all_keys(). */
static enum gv_err introduce(struct gv_tries *tries, struct gv_trie *trie, uint32_t worker,
                             uint32_t now_s)
{
    uint32_t star = gv_tries_star_watermark(tries, worker);
    bool is_known = gv_watermarks_find(gv_trie_watermarks(trie), worker) != NULL;
    return is_known || star == 0 ? GV_OK : gv_trie_raise_watermark(trie, worker, star, true, now_s);
}

/* Apply an insert or a touch to a trie whose lock is held. */
static enum gv_err apply_to(struct gv_tries *tries, struct gv_keyed_trie *keyed,
                            const struct gv_operation *operation, uint32_t now_s)
{
    struct gv_trie *trie = gv_keyed_trie_get(keyed);
    enum gv_err err = introduce(tries, trie, operation->worker, now_s);
    if (err == GV_OK) {
        err = gv_trie_apply(trie, operation);
    }
    atomic_store_explicit(&keyed->used_at_s, now_s, memory_order_relaxed);
    atomic_store_explicit(&keyed->is_retired, false, memory_order_relaxed);
    return err;
}

static enum gv_err apply_watermark(struct gv_tries *tries, const struct gv_operation *operation,
                                   uint32_t now_s)
{
    if (strcmp(operation->key, "*") == 0) {
        return raise_for_all_keys(tries, operation->worker, operation->stamp, now_s);
    }
    struct gv_keyed_trie *keyed;
    enum gv_err err = gv_tries_lock(tries, operation->key, &keyed);
    if (err != GV_OK) {
        return err;
    }
    struct gv_trie *trie = gv_keyed_trie_get(keyed);
    err = introduce(tries, trie, operation->worker, now_s);
    if (err == GV_OK) {
        err = gv_trie_raise_watermark(trie, operation->worker, operation->stamp, false, now_s);
    }
    gv_rwlock_unlock(&keyed->lock);
    return err;
}

static enum gv_err apply_withdrawal(struct gv_tries *tries, const struct gv_operation *operation)
{
    struct gv_keyed_trie *keyed;
    if (gv_tries_find(tries, operation->key) == NULL) {
        return GV_OK;
    }
    enum gv_err err = gv_tries_lock(tries, operation->key, &keyed);
    if (err == GV_OK) {
        err = gv_trie_withdraw(gv_keyed_trie_get(keyed), operation);
        atomic_fetch_add_explicit(&tries->withdrawals, 1, memory_order_relaxed);
        gv_rwlock_unlock(&keyed->lock);
    }
    return err;
}

static bool is_well_formed(const struct gv_operation *operation)
{
    if (operation->worker >= GV_WORKERS_MAX || operation->key[0] == '\0' ||
        memchr(operation->key, '\0', sizeof operation->key) == NULL) {
        return false;
    }
    if (operation->kind == GV_OPERATION_REMOVE) {
        return operation->count == 0;
    }
    if (operation->count == 0 || operation->fingerprints == NULL ||
        strcmp(operation->key, "*") == 0) {
        return false;
    }
    for (uint32_t i = 0; i < operation->count; i++) {
        if (operation->fingerprints[i] == 0) {
            return false; /* 0 stands for "no parent" */
        }
    }
    if (operation->kind == GV_OPERATION_TOUCH && operation->count != 1) {
        return false;
    }
    if (operation->kind == GV_OPERATION_WITHDRAW &&
        (operation->withdrawn == 0 || operation->withdrawn > operation->depth + operation->count ||
         operation->former_stamp >= operation->stamp)) {
        return false;
    }
    return gv_operation_is_anchored(operation);
}

enum gv_err gv_tries_apply(struct gv_tries *tries, const struct gv_operation *operation,
                           uint64_t wall_ms)
{
    if (!is_well_formed(operation)) {
        return count_result(tries, GV_EINVAL);
    }
    uint32_t wall = gv_stamp_from_wall_ms(wall_ms);
    if (operation->stamp > wall && operation->stamp - wall > tries->limits.max_ahead_s) {
        return count_result(tries, GV_ERANGE);
    }
    note_stamp(tries, operation->stamp);
    if (operation->kind == GV_OPERATION_REMOVE) {
        return count_result(tries, apply_watermark(tries, operation, wall));
    }
    if (operation->kind == GV_OPERATION_WITHDRAW) {
        return count_result(tries, apply_withdrawal(tries, operation));
    }
    gv_sessions_apply(tries->sessions, operation);
    struct gv_keyed_trie *keyed;
    enum gv_err err = gv_tries_lock(tries, operation->key, &keyed);
    if (err == GV_OK) {
        err = apply_to(tries, keyed, operation, wall);
        gv_rwlock_unlock(&keyed->lock);
    }
    if (err == GV_OK) {
        gv_sightings_note(tries->sightings, operation);
    }
    return count_result(tries, err);
}

/* Make the operation that lets `worker` hold the whole chain. false: the worker does already, with
 * fresh stamps. Called between gv_epochs_enter() and gv_epochs_leave(), or with the lock held. */
static bool make_operation(struct gv_tries *tries, const struct gv_trie *trie,
                           const uint64_t *chain, uint32_t chain_count, uint64_t wall_ms,
                           uint32_t fresh_s, struct gv_operation *operation)
{
    uint32_t worker = operation->worker;
    uint32_t watermark =
        gv_watermark_array_get(gv_watermarks_array(gv_trie_watermarks(trie)), worker);
    uint32_t star = gv_tries_star_watermark(tries, worker);
    watermark = watermark > star ? watermark : star;
    struct gv_trie_hold hold = gv_trie_held(trie, chain, chain_count, worker, watermark);
    uint32_t held = hold.count;
    uint32_t stamp = hold.stamp;
    uint32_t now = hybrid_now(tries, wall_ms);
    now = now > watermark ? now : watermark + 1;
    bool is_fresh = held > 0 && (now <= stamp || now - stamp <= fresh_s);
    if (held == chain_count && is_fresh) {
        return false;
    }
    /* An operation is sent anyway, so the path gets the current time even if it is still fresh. Its
     * stamp is never lowered. */
    operation->stamp = is_fresh && stamp > now ? stamp : now;
    if (held == chain_count && held % GV_ANCHOR_BLOCKS == 0) {
        operation->kind = GV_OPERATION_TOUCH;
        operation->depth = chain_count - 1;
        operation->parent = 0;
        operation->count = 1;
        operation->fingerprints = chain + chain_count - 1;
        return true;
    }
    uint32_t from = held - held % GV_ANCHOR_BLOCKS;
    operation->kind = GV_OPERATION_INSERT;
    operation->depth = from;
    operation->parent = from > 0 ? chain[from - 1] : 0;
    operation->count = chain_count - from;
    operation->fingerprints = chain + from;
    return true;
}

bool gv_tries_record(struct gv_tries *tries, const char *key, const uint64_t *chain,
                     uint32_t chain_count, uint32_t worker, uint64_t wall_ms,
                     struct gv_operation *operation)
{
    return gv_tries_renew(tries, key, chain, chain_count, worker, wall_ms,
                          tries->limits.touch_interval_s, operation);
}

bool gv_tries_renew(struct gv_tries *tries, const char *key, const uint64_t *chain,
                    uint32_t chain_count, uint32_t worker, uint64_t wall_ms, uint32_t fresh_s,
                    struct gv_operation *operation)
{
    GV_ASSERT(worker < GV_WORKERS_MAX && chain_count <= GV_FINGERPRINTS_MAX);
    struct gv_keyed_trie *keyed;
    if (chain_count == 0) {
        return false;
    }
    operation->worker = worker;
    operation->reason = GV_WATERMARK_REMOVED;
    /* Usually the path is known and fresh, so check that without the lock first. */
    uint32_t token = gv_epochs_enter(&tries->epochs);
    const struct gv_trie *found = gv_tries_find_inside(tries, key);
    uint64_t version = found != NULL ? gv_trie_version(found) : 1;
    bool is_needed = found == NULL ||
                     make_operation(tries, found, chain, chain_count, wall_ms, fresh_s, operation);
    gv_epochs_leave(&tries->epochs, token);
    if (!is_needed) {
        return false;
    }
    enum gv_err err = gv_tries_lock(tries, key, &keyed);
    if (err != GV_OK) {
        count_result(tries, err);
        return false;
    }
    gv_slice_copy_text(gv_slice_text(key), operation->key, sizeof operation->key);
    const struct gv_trie *trie = gv_keyed_trie_get(keyed);
    if (trie != found || version % 2 != 0 ||
        gv_trie_version(trie) != version) { /* the trie has changed since the check */
        is_needed = make_operation(tries, trie, chain, chain_count, wall_ms, fresh_s, operation);
    }
    if (is_needed) {
        note_stamp(tries, operation->stamp);
        err = apply_to(tries, keyed, operation, gv_stamp_from_wall_ms(wall_ms));
    }
    gv_rwlock_unlock(&keyed->lock);
    if (!is_needed || count_result(tries, err) != GV_OK) {
        return false;
    }
    operation->marks = (struct gv_marks){.count = 0};
    gv_sightings_note(tries->sightings, operation);
    return true;
}

bool gv_tries_withdraw(struct gv_tries *tries, const char *key, const uint64_t *chain,
                       const struct gv_tries_given *given, uint64_t wall_ms,
                       struct gv_operation *operation)
{
    GV_ASSERT(given->from < given->upto && given->former_stamp < given->stamp);
    uint32_t depth = (given->upto - 1) / GV_ANCHOR_BLOCKS * GV_ANCHOR_BLOCKS;
    *operation = (struct gv_operation){.kind = GV_OPERATION_WITHDRAW,
                                       .worker = given->worker,
                                       .stamp = given->stamp,
                                       .depth = depth,
                                       .parent = depth > 0 ? chain[depth - 1] : 0,
                                       .count = given->upto - depth,
                                       .fingerprints = chain + depth,
                                       .withdrawn = given->upto - given->from,
                                       .former_stamp = given->former_stamp};
    gv_slice_copy_text(gv_slice_text(key), operation->key, sizeof operation->key);
    return gv_tries_apply(tries, operation, wall_ms) == GV_OK;
}

uint32_t gv_tries_withdrawals(const struct gv_tries *tries)
{
    return atomic_load_explicit(&tries->withdrawals, memory_order_relaxed);
}

static void apply_own_watermark(struct gv_tries *tries, const struct gv_operation *operation,
                                uint64_t wall_ms)
{
    note_stamp(tries, operation->stamp);
    count_result(tries, apply_watermark(tries, operation, gv_stamp_from_wall_ms(wall_ms)));
}

void gv_tries_forget(struct gv_tries *tries, const char *key, uint32_t worker,
                     enum gv_watermark_reason reason, uint64_t wall_ms,
                     struct gv_operation *operation)
{
    GV_ASSERT(worker < GV_WORKERS_MAX);
    *operation = (struct gv_operation){.kind = GV_OPERATION_REMOVE,
                                       .worker = worker,
                                       .reason = reason,
                                       .stamp = hybrid_now(tries, wall_ms)};
    gv_slice_copy_text(gv_slice_text(key), operation->key, sizeof operation->key);
    apply_own_watermark(tries, operation, wall_ms);
}

void gv_tries_note_emptied(struct gv_tries *tries, uint32_t worker, uint64_t emptied_wall_ms,
                           uint64_t wall_ms, struct gv_operation *operation)
{
    GV_ASSERT(worker < GV_WORKERS_MAX);
    uint32_t emptied = gv_stamp_from_wall_ms(emptied_wall_ms < wall_ms ? emptied_wall_ms : wall_ms);
    uint32_t known = gv_tries_star_watermark(tries, worker);
    /* Stamps follow the fastest clock of the cluster. */
    uint32_t lead = hybrid_now(tries, wall_ms) - gv_stamp_from_wall_ms(wall_ms);
    *operation = (struct gv_operation){.kind = GV_OPERATION_REMOVE,
                                       .key = "*",
                                       .worker = worker,
                                       .reason = GV_WATERMARK_RESTARTED,
                                       .stamp = known >= emptied ? known : emptied + lead};
    apply_own_watermark(tries, operation, wall_ms);
}

void gv_tries_set_capacity(struct gv_tries *tries, uint32_t worker, uint64_t blocks)
{
    GV_ASSERT(worker < GV_WORKERS_MAX);
    if (atomic_exchange_explicit(&tries->capacity[worker], blocks, memory_order_relaxed) !=
        blocks) {
        gv_tries_note_capacity_change(tries);
    }
}

uint32_t gv_tries_emptied_at(const struct gv_tries *tries, uint32_t worker)
{
    GV_ASSERT(worker < GV_WORKERS_MAX);
    return gv_tries_star_watermark(tries, worker);
}

/* ---- tiers ---- */

bool gv_tries_have_tiers(const struct gv_tries *tries)
{
    return atomic_load_explicit(&tries->tiers, memory_order_relaxed) != NULL;
}

void gv_tries_set_tiers(struct gv_tries *tries, uint32_t worker, struct gv_tier_ends ends)
{
    GV_ASSERT(worker < GV_WORKERS_MAX);
    struct gv_tries_tier_table *table = atomic_load_explicit(&tries->tiers, memory_order_acquire);
    if (table == NULL && ends.blocks[GV_TIER_DEVICE] > 0) {
        table = gv_mem_budget_new(&tries->budget, sizeof *table);
        atomic_store_explicit(&tries->tiers, table, memory_order_release);
    }
    for (int tier = 0; table != NULL && tier < GV_TIER_DISK; tier++) {
        uint32_t blocks = ends.blocks[tier] < UINT32_MAX ? (uint32_t)ends.blocks[tier] : UINT32_MAX;
        atomic_store_explicit(&table->blocks[worker][tier], blocks, memory_order_relaxed);
    }
}

struct gv_tier_ends gv_tries_tiers(const struct gv_tries *tries, uint32_t worker)
{
    GV_ASSERT(worker < GV_WORKERS_MAX);
    const struct gv_tries_tier_table *table =
        atomic_load_explicit(&tries->tiers, memory_order_acquire);
    struct gv_tier_ends ends = {.blocks = {0}};
    for (int tier = 0; table != NULL && tier < GV_TIER_DISK; tier++) {
        ends.blocks[tier] =
            atomic_load_explicit(&table->blocks[worker][tier], memory_order_relaxed);
    }
    return ends;
}
