/* host_cache.c - see host_cache.h. */
#include "host_cache.h"

struct host_block {
    struct gv_list link;
    uint64_t hash;
};

void host_cache_init(struct host_cache *cache)
{
    gv_map_init(&cache->blocks, GV_MEM_GENERAL, SIZE_MAX / 2, NULL);
    gv_list_init(&cache->lru);
}

void host_cache_deinit(struct host_cache *cache)
{
    uint64_t hash;
    while (host_cache_drop(cache, 0, &hash)) {
    }
    gv_map_deinit(&cache->blocks);
}

bool host_cache_has(const struct host_cache *cache, uint64_t hash)
{
    return gv_map_find(&cache->blocks, gv_slice_of(&hash, sizeof hash)) != NULL;
}

bool host_cache_use(struct host_cache *cache, uint64_t hash)
{
    struct gv_slice key = gv_slice_of(&hash, sizeof hash);
    struct host_block *block = gv_map_find(&cache->blocks, key);
    bool is_new = block == NULL;
    if (is_new) {
        block = gv_mem_new(GV_MEM_GENERAL, sizeof *block);
        if (block == NULL || gv_map_put(&cache->blocks, key, block) != GV_OK) {
            gv_mem_free(GV_MEM_GENERAL, block);
            return false;
        }
        block->hash = hash;
        gv_list_init(&block->link);
    }
    gv_list_remove(&block->link);
    gv_list_add(&cache->lru, &block->link);
    return is_new;
}

bool host_cache_drop(struct host_cache *cache, uint64_t most, uint64_t *hash)
{
    if (cache->blocks.count <= most) {
        return false;
    }
    struct host_block *block = GV_CONTAINER(gv_list_first(&cache->lru), struct host_block, link);
    *hash = block->hash;
    gv_list_remove(&block->link);
    gv_mem_free(GV_MEM_GENERAL, gv_map_take(&cache->blocks, gv_slice_of(hash, sizeof *hash)));
    return true;
}
