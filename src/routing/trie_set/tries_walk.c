/*
 * tries_walk.c - statistics, digests, and iteration over live entries for snapshots and
 * anti-entropy.
 */
#include "grapevine/base/assert.h"
#include "routing/trie_set/tries_internal.h"
#include <string.h>

uint64_t gv_tries_bytes(struct gv_tries *tries)
{
    return atomic_load_explicit(&tries->budget.used, memory_order_relaxed);
}

bool gv_tries_has_key(struct gv_tries *tries, const char *key)
{
    return gv_tries_find(tries, key) != NULL;
}

uint64_t gv_tries_refused_keys(struct gv_tries *tries)
{
    return atomic_load_explicit(&tries->refused_keys, memory_order_relaxed);
}

void gv_tries_stats(struct gv_tries *tries, struct gv_tries_stats *stats)
{
    *stats = (struct gv_tries_stats){
        .bytes = gv_tries_bytes(tries),
        .applied = atomic_load_explicit(&tries->applied, memory_order_relaxed),
        .refused = atomic_load_explicit(&tries->refused, memory_order_relaxed),
        .swept = atomic_load_explicit(&tries->swept, memory_order_relaxed),
        .evictions = atomic_load_explicit(&tries->evictions, memory_order_relaxed),
        .keys = gv_tries_trie_count(tries)};
    for (uint32_t i = 0; i < stats->keys; i++) {
        struct gv_keyed_trie *keyed = gv_tries_at(tries, i);
        gv_rwlock_read(&keyed->lock);
        stats->blocks += gv_trie_blocks(gv_keyed_trie_get(keyed));
        stats->entries += gv_trie_watermarks(gv_keyed_trie_get(keyed))->live;
        gv_rwlock_unlock(&keyed->lock);
    }
}

uint32_t gv_tries_trees(struct gv_tries *tries, struct gv_tries_tree *trees, uint32_t max_count)
{
    uint32_t total = gv_tries_trie_count(tries);
    uint32_t count = 0;
    for (uint32_t i = 0; i < total && count < max_count; i++) {
        struct gv_keyed_trie *keyed = gv_tries_at(tries, i);
        struct gv_tries_tree *tree = &trees[count];
        gv_rwlock_read(&keyed->lock);
        gv_slice_copy_text(gv_slice_text(keyed->key), tree->key, sizeof tree->key);
        tree->blocks = gv_trie_blocks(gv_keyed_trie_get(keyed));
        tree->entries = gv_trie_watermarks(gv_keyed_trie_get(keyed))->live;
        tree->bytes = gv_trie_bytes(gv_keyed_trie_get(keyed));
        gv_rwlock_unlock(&keyed->lock);
        count += gv_key_is_of_owners(tree->key) ? 0 : 1;
    }
    return count;
}

bool gv_tries_key(struct gv_tries *tries, uint32_t number, char key[GV_KEY_MAX])
{
    if (number >= gv_tries_trie_count(tries)) {
        return false;
    }
    struct gv_keyed_trie *keyed = gv_tries_at(tries, number);
    gv_rwlock_read(&keyed->lock);
    gv_slice_copy_text(gv_slice_text(keyed->key), key, GV_KEY_MAX);
    gv_rwlock_unlock(&keyed->lock);
    return true;
}

static void make_watermark_operation(const char *key, uint32_t worker, uint32_t stamp,
                                     struct gv_operation *operation)
{
    *operation = (struct gv_operation){.kind = GV_OPERATION_REMOVE,
                                       .worker = worker,
                                       .stamp = stamp,
                                       .reason = GV_WATERMARK_REMOVED};
    gv_slice_copy_text(gv_slice_text(key), operation->key, sizeof operation->key);
}

/* Phase 0: the watermarks for all keys. */
static bool next_for_all_keys(struct gv_tries *tries, struct gv_tries_cursor *cursor,
                              struct gv_operation *operation)
{
    bool found = false;
    gv_mutex_lock(&tries->lock);
    while (cursor->at < GV_WORKERS_MAX && !found) {
        uint32_t worker = (uint32_t)cursor->at;
        cursor->at += 1;
        uint32_t star = gv_tries_star_watermark(tries, worker);
        found = star != 0;
        if (found) {
            make_watermark_operation("*", worker, star, operation);
        }
    }
    gv_mutex_unlock(&tries->lock);
    return found;
}

/* Phase 1: the watermarks of one key. */
static bool next_watermark(struct gv_keyed_trie *keyed, struct gv_tries_cursor *cursor,
                           struct gv_operation *operation)
{
    bool found = false;
    gv_rwlock_read(&keyed->lock);
    const struct gv_watermarks *watermarks = gv_trie_watermarks(gv_keyed_trie_get(keyed));
    while (cursor->at < watermarks->room && !found) {
        uint32_t worker = (uint32_t)cursor->at;
        cursor->at += 1;
        found = watermarks->rows[worker] != NULL && watermarks->rows[worker]->own != 0;
        if (found) {
            make_watermark_operation(keyed->key, worker, watermarks->rows[worker]->own, operation);
        }
    }
    gv_rwlock_unlock(&keyed->lock);
    return found;
}

static bool has_key(struct gv_keyed_trie *keyed, const char *key)
{
    gv_rwlock_read(&keyed->lock);
    bool has = strcmp(keyed->key, key) == 0;
    gv_rwlock_unlock(&keyed->lock);
    return has;
}

static bool belongs_to(struct gv_keyed_trie *keyed, const struct gv_tries_part *part)
{
    return part == NULL || part->key[0] == '\0' || has_key(keyed, part->key);
}

static bool next_operation(struct gv_tries *tries, struct gv_tries_cursor *cursor,
                           const struct gv_trie_walk *walk, struct gv_operation *operation)
{
    GV_ASSERT(cursor->phase <= 3);
    if (cursor->phase == 0) {
        if (next_for_all_keys(tries, cursor, operation)) {
            return true;
        }
        *cursor = (struct gv_tries_cursor){.phase = 1};
    }
    for (; cursor->phase <= 2; *cursor = (struct gv_tries_cursor){.phase = cursor->phase + 1}) {
        for (; cursor->key < gv_tries_trie_count(tries); cursor->key++, cursor->at = 0) {
            struct gv_keyed_trie *keyed = gv_tries_at(tries, cursor->key);
            bool found = false;
            if (!belongs_to(keyed, walk->part)) {
                continue;
            }
            if (cursor->phase == 1) {
                found = next_watermark(keyed, cursor, operation);
            } else {
                gv_rwlock_read(&keyed->lock);
                found = gv_trie_next(gv_keyed_trie_get(keyed), walk, &cursor->at, operation);
                gv_rwlock_unlock(&keyed->lock);
            }
            if (found) {
                return true;
            }
        }
    }
    return false;
}

bool gv_tries_next(struct gv_tries *tries, struct gv_tries_cursor *cursor, uint32_t since_stamp,
                   uint64_t *scratch, uint32_t scratch_count, struct gv_operation *operation)
{
    struct gv_trie_walk walk = {
        .since_stamp = since_stamp, .scratch = scratch, .scratch_count = scratch_count};
    return next_operation(tries, cursor, &walk, operation);
}

bool gv_tries_next_part(struct gv_tries *tries, struct gv_tries_cursor *cursor,
                        const struct gv_tries_part *part, uint32_t since_stamp, uint64_t *scratch,
                        uint32_t scratch_count, struct gv_operation *operation)
{
    struct gv_trie_walk walk = {.part = part,
                                .since_stamp = since_stamp,
                                .scratch = scratch,
                                .scratch_count = scratch_count};
    return next_operation(tries, cursor, &walk, operation);
}

bool gv_tries_sums(struct gv_tries *tries, const char *key, const uint64_t *url_hash,
                   uint32_t url_hash_count, uint64_t sums[GV_TRIES_BUCKETS])
{
    memset(sums, 0, GV_TRIES_BUCKETS * sizeof *sums);
    for (uint32_t i = 0; i < gv_tries_trie_count(tries); i++) {
        struct gv_keyed_trie *keyed = gv_tries_at(tries, i);
        uint32_t run = 0;
        bool more = true;
        if (!has_key(keyed, key)) {
            continue;
        }
        while (more) {
            gv_rwlock_read(&keyed->lock);
            more = gv_trie_sums(gv_keyed_trie_get(keyed), &run, GV_TRIES_RUNS_PER_LOCK, url_hash,
                                url_hash_count, sums);
            gv_rwlock_unlock(&keyed->lock);
        }
        return true;
    }
    return false;
}

void gv_tries_digest(struct gv_tries *tries, const uint64_t *url_hash, uint32_t url_hash_count,
                     struct gv_tries_digest *digest)
{
    uint64_t sum[2] = {0, 0};
    for (uint32_t i = 0; i < gv_tries_trie_count(tries); i++) {
        struct gv_keyed_trie *keyed = gv_tries_at(tries, i);
        uint32_t run = 0;
        bool more = true;
        while (more) {
            gv_rwlock_read(&keyed->lock);
            more = gv_trie_digest(gv_keyed_trie_get(keyed), &run, GV_TRIES_RUNS_PER_LOCK, url_hash,
                                  url_hash_count, sum);
            gv_rwlock_unlock(&keyed->lock);
        }
    }
    digest->lo = sum[0];
    digest->hi = sum[1];
}
