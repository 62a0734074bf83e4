/*
 * host_cache.h - the second tier of a simulated engine's prefix cache, in the memory of its host.
 *
 * Like SGLang's HiCache and vLLM's offloading, it has a copy of each block that is computed, and
 * drops the least recently used ones. Pure. One thread.
 */
#ifndef MOCKWORKER_HOST_CACHE_H
#define MOCKWORKER_HOST_CACHE_H

#include "grapevine/base/list.h"
#include "grapevine/base/map.h"

struct host_cache {
    struct gv_map blocks; /* hash -> struct host_block, owned */
    struct gv_list lru;   /* used longest ago first */
};

/** It must not move afterwards. */
void host_cache_init(struct host_cache *cache);
void host_cache_deinit(struct host_cache *cache);

bool host_cache_has(const struct host_cache *cache, uint64_t hash);

/** Make a block the most recently used one. true: it was added. */
bool host_cache_use(struct host_cache *cache, uint64_t hash);

/** Drop the least recently used block, if there are more than `most`. false: there are not. */
bool host_cache_drop(struct host_cache *cache, uint64_t most, uint64_t *hash);

#endif
