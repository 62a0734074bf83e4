/*
 * worker_list.c - see worker_list.h.
 */
#include "gossip/records/worker_list.h"

#include "grapevine/base/map.h"
#include "grapevine/base/mem.h"

void gv_worker_list_deinit(struct gv_worker_list *list)
{
    gv_mem_free(GV_MEM_GOSSIP, list->hashes);
    *list = (struct gv_worker_list){.version = 0};
}

struct gv_worker_list_key gv_worker_list_key(struct gv_slice url)
{
    static const uint64_t secret[2] = {0, 0}; /* the same on every node */
    size_t rank_at = url.len;
    while (rank_at > 0 && url.data[rank_at - 1] != '@') {
        rank_at -= 1;
    }
    uint64_t worker = gv_siphash(secret, url);
    return (struct gv_worker_list_key){
        .worker = worker,
        .engine = rank_at == 0 ? worker : gv_siphash(secret, gv_slice_of(url.data, rank_at - 1))};
}

static int32_t search(const uint64_t *hashes, uint32_t count, uint64_t hash)
{
    uint32_t low = 0, high = count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (hashes[middle] < hash) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low < count && hashes[low] == hash ? (int32_t)low : -1;
}

int32_t gv_worker_list_search(const uint64_t *hashes, uint32_t count, struct gv_worker_list_key key)
{
    int32_t at = search(hashes, count, key.worker);
    return at >= 0 || key.engine == key.worker ? at : search(hashes, count, key.engine);
}

uint32_t gv_worker_list_find(const struct gv_worker_list *list, struct gv_worker_list_key key)
{
    int32_t at = gv_worker_list_search(list->hashes, list->count, key);
    return at < 0 ? 0 : list->descriptions[at];
}

enum gv_err gv_worker_list_decode(const Mesh__WorkerList *message, struct gv_worker_list *list)
{
    uint32_t count = (uint32_t)message->n_hashes;
    uint64_t *hashes =
        gv_mem_new(GV_MEM_GOSSIP, count * (sizeof *list->hashes + sizeof *list->descriptions) + 1);
    if (hashes == NULL) {
        return GV_ENOMEM;
    }
    *list = (struct gv_worker_list){.hashes = hashes,
                                    .descriptions = (uint32_t *)(hashes + count),
                                    .count = count,
                                    .silent_sources = message->silent_sources,
                                    .version = message->version};
    for (uint32_t i = 0; i < count; i++) {
        list->hashes[i] = message->hashes[i];
        list->descriptions[i] = message->descriptions[i];
    }
    return GV_OK;
}
