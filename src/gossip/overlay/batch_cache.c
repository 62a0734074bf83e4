/*
 * batch_cache.c - see batch_cache.h.
 */
#include "gossip/overlay/batch_cache.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"

void gv_batch_cache_init(struct gv_batch_cache *cache, size_t max_bytes)
{
    *cache = (struct gv_batch_cache){.max_bytes = max_bytes};
}

static size_t size_of(const struct gv_cached_batch *batch)
{
    return sizeof *batch + batch->len;
}

/* The oldest of all batches is also the oldest of its log, because both lists are sorted by age. */
static void drop_oldest(struct gv_batch_cache *cache)
{
    struct gv_cached_batch *batch = cache->oldest;
    struct gv_origin *origin = batch->origin;
    if (origin != NULL) {
        GV_ASSERT(origin->cached_oldest == batch);
        origin->cached_oldest = batch->next_of_log;
        if (origin->cached_oldest == NULL) {
            origin->cached_newest = NULL;
        } else {
            origin->cached_oldest->prev_of_log = NULL;
        }
    }
    cache->oldest = batch->next;
    if (cache->oldest == NULL) {
        cache->newest = NULL;
    }
    cache->bytes -= size_of(batch);
    gv_mem_free(GV_MEM_GOSSIP, batch);
}

void gv_batch_cache_deinit(struct gv_batch_cache *cache)
{
    while (cache->oldest != NULL) {
        drop_oldest(cache);
    }
}

void gv_batch_cache_expire(struct gv_batch_cache *cache, uint64_t before_ms)
{
    while (cache->oldest != NULL && cache->oldest->kept_at_ms < before_ms) {
        drop_oldest(cache);
    }
}

void gv_batch_cache_keep(struct gv_batch_cache *cache, struct gv_origin *origin, uint64_t first,
                         uint64_t last, struct gv_slice message, uint64_t now_ms)
{
    size_t bytes = sizeof(struct gv_cached_batch) + message.len;
    if (bytes > cache->max_bytes) {
        return;
    }
    while (cache->bytes + bytes > cache->max_bytes) {
        drop_oldest(cache);
    }
    struct gv_cached_batch *batch = gv_mem_new(GV_MEM_GOSSIP, bytes);
    if (batch == NULL) {
        return;
    }
    batch->origin = origin;
    batch->first = first;
    batch->last = last;
    batch->kept_at_ms = now_ms;
    batch->len = message.len;
    memcpy(batch->bytes, message.data, message.len);
    if (cache->newest != NULL) {
        cache->newest->next = batch;
    } else {
        cache->oldest = batch;
    }
    cache->newest = batch;
    if (origin->cached_newest != NULL) {
        batch->prev_of_log = origin->cached_newest;
        origin->cached_newest->next_of_log = batch;
    } else {
        origin->cached_oldest = batch;
    }
    origin->cached_newest = batch;
    cache->bytes += bytes;
}

uint32_t gv_batch_cache_find(const struct gv_origin *origin, uint64_t first, uint64_t last,
                             const struct gv_cached_batch *found[GV_BATCH_CACHE_LOOK_MAX])
{
    const struct gv_cached_batch *at = origin->cached_newest;
    for (uint32_t i = 1; at != NULL && at->prev_of_log != NULL && i < GV_BATCH_CACHE_LOOK_MAX;
         i++) {
        at = at->prev_of_log;
    }
    uint32_t count = 0;
    for (; at != NULL; at = at->next_of_log) {
        if (at->last >= first && at->first <= last) {
            found[count++] = at;
        }
    }
    return count;
}

void gv_batch_cache_forget(struct gv_origin *origin)
{
    for (struct gv_cached_batch *at = origin->cached_oldest; at != NULL;) {
        struct gv_cached_batch *next = at->next_of_log;
        at->origin = NULL;
        at->next_of_log = NULL;
        at->prev_of_log = NULL;
        at = next;
    }
    origin->cached_oldest = NULL;
    origin->cached_newest = NULL;
}
