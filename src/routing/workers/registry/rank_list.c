/* rank_list.c - see rank_list.h. */
#include "routing/workers/registry/rank_list.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"
#include <stddef.h>
#include <stdio.h>

struct rank_list {
    uint32_t references;
    struct gv_worker ranks[];
};

static struct rank_list *list_of(const struct gv_worker *worker)
{
    const char *ranks = (const char *)worker->ranks;
    return (struct rank_list *)(uintptr_t)(ranks - offsetof(struct rank_list, ranks));
}

void gv_rank_list_take(const struct gv_worker *worker)
{
    if (worker->rank_count > 0) {
        list_of(worker)->references += 1;
    }
}

void gv_rank_list_give(const struct gv_worker *worker)
{
    if (worker->rank_count == 0) {
        return;
    }
    struct rank_list *list = list_of(worker);
    GV_ASSERT(list->references >= 1);
    list->references -= 1;
    if (list->references == 0) {
        gv_mem_free(GV_MEM_REGISTRY, list);
    }
}

/* Turn `rank`, a copy of `worker`, into one of `count`. An engine reports the capacity of all. */
static enum gv_err make_rank(struct gv_worker *rank, const struct gv_worker *worker,
                             uint32_t number, uint32_t count, struct gv_worker_indexes *indexes)
{
    int len = snprintf(rank->url, sizeof rank->url, "%s@%u", worker->url, (unsigned)number);
    if (len < 0 || (size_t)len >= sizeof rank->url) {
        return GV_ETOOBIG;
    }
    rank->is_rank = true;
    rank->rank = number;
    rank->capacity_tokens = worker->capacity_tokens / count;
    gv_worker_identify(rank);
    return gv_worker_indexes_get(indexes, gv_slice_text(rank->url), &rank->index);
}

enum gv_err gv_rank_list_renew(struct gv_worker *worker, uint32_t count,
                               struct gv_worker_indexes *indexes)
{
    GV_ASSERT(count == 0 || worker->engine == worker->index);
    gv_rank_list_give(worker);
    worker->ranks = NULL;
    worker->rank_count = 0;
    if (count == 0) {
        return GV_OK;
    }
    struct rank_list *list =
        gv_mem_new(GV_MEM_REGISTRY, sizeof *list + count * sizeof list->ranks[0]);
    enum gv_err err = list != NULL ? GV_OK : GV_ENOMEM;
    for (uint32_t i = 0; i < count && err == GV_OK; i++) {
        list->ranks[i] = *worker;
        err = make_rank(&list->ranks[i], worker, worker->rank + i, count, indexes);
    }
    if (err != GV_OK) {
        gv_mem_free(GV_MEM_REGISTRY, list);
        return err;
    }
    list->references = 1;
    worker->ranks = list->ranks;
    worker->rank_count = count;
    return GV_OK;
}
