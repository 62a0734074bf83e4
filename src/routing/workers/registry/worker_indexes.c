/* worker_indexes.c - see worker_indexes.h. */
#include "routing/workers/registry/worker_indexes.h"

#include "grapevine/base/assert.h"
#include <string.h>

void gv_worker_indexes_init(struct gv_worker_indexes *indexes)
{
    gv_map_init(&indexes->by_url, GV_MEM_REGISTRY, GV_WORKERS_MAX, NULL);
    indexes->count = 0;
    indexes->end = 0;
    indexes->free_from = 0;
}

void gv_worker_indexes_deinit(struct gv_worker_indexes *indexes)
{
    gv_map_deinit(&indexes->by_url);
    for (uint32_t i = 0; i < indexes->end; i++) {
        gv_mem_free(GV_MEM_REGISTRY, indexes->urls[i]);
    }
}

/* An index as a map value, which must not be NULL. */
static void *index_value(uint32_t index)
{
    return (void *)((uintptr_t)index + 1);
}

/* A new index is assigned only if at least `reserve` stay free. */
static enum gv_err get(struct gv_worker_indexes *indexes, struct gv_slice url, uint32_t reserve,
                       uint32_t *index)
{
    const void *found = gv_map_find(&indexes->by_url, url);
    if (found != NULL) {
        *index = (uint32_t)((uintptr_t)found - 1);
        return GV_OK;
    }
    char text[GV_WORKER_URL_MAX];
    if (!gv_slice_copy_text(url, text, sizeof text)) {
        return GV_ETOOBIG;
    }
    if (indexes->count + reserve >= GV_WORKERS_MAX) {
        return GV_EFULL;
    }
    uint32_t free = indexes->free_from;
    while (indexes->urls[free] != NULL) {
        free += 1;
    }
    indexes->free_from = free;
    char *copy = gv_mem_copy_text(GV_MEM_REGISTRY, text);
    if (copy == NULL || gv_map_put(&indexes->by_url, url, index_value(free)) != GV_OK) {
        gv_mem_free(GV_MEM_REGISTRY, copy);
        return GV_ENOMEM;
    }
    indexes->urls[free] = copy;
    indexes->count += 1;
    indexes->free_from = free + 1;
    indexes->end = free >= indexes->end ? free + 1 : indexes->end;
    *index = free;
    return GV_OK;
}

enum gv_err gv_worker_indexes_get(struct gv_worker_indexes *indexes, struct gv_slice url,
                                  uint32_t *index)
{
    bool is_rank = url.len > 0 && memchr(url.data, '@', url.len) != NULL;
    return get(indexes, url, is_rank ? GV_RANK_RESERVE : 0, index);
}

enum gv_err gv_worker_indexes_set(struct gv_worker_indexes *indexes, struct gv_worker *worker)
{
    enum gv_err err = get(indexes, gv_slice_text(worker->url), 0, &worker->index);
    return err == GV_OK ? get(indexes, gv_worker_engine_url(worker->url), 0, &worker->engine) : err;
}

const char *gv_worker_indexes_url(const struct gv_worker_indexes *indexes, uint32_t index)
{
    return index < indexes->end ? indexes->urls[index] : NULL;
}

void gv_worker_indexes_remove(struct gv_worker_indexes *indexes, uint32_t index)
{
    GV_ASSERT(index < indexes->end && indexes->urls[index] != NULL);
    const void *taken = gv_map_take(&indexes->by_url, gv_slice_text(indexes->urls[index]));
    GV_ASSERT(taken == index_value(index));
    gv_map_shrink(&indexes->by_url);
    gv_mem_free(GV_MEM_REGISTRY, indexes->urls[index]);
    indexes->urls[index] = NULL;
    indexes->count -= 1;
    indexes->free_from = index < indexes->free_from ? index : indexes->free_from;
    while (indexes->end > 0 && indexes->urls[indexes->end - 1] == NULL) {
        indexes->end -= 1;
    }
}
