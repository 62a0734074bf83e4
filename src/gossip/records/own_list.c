/*
 * own_list.c - see own_list.h.
 */
#include "gossip/gossip_internal.h"
#include "grapevine/base/assert.h"

#include <stdlib.h>

/* When a source changes, all nodes publish their lists, and each receives all of them. Pauses keep
 * that below this rate. A small cluster never waits. */
#define RECEIVED_BYTES_PER_MS 1000

void gv_own_list_init(struct gv_gossip *gossip)
{
    const uint64_t secret[2] = {gossip->options.seed, gossip->options.boot_id};
    gv_map_init(&gossip->own_list.entries, GV_MEM_GOSSIP, GV_WORKER_LIST_MAX, secret);
}

void gv_own_list_deinit(struct gv_gossip *gossip)
{
    gv_map_deinit_with_values(&gossip->own_list.entries, GV_MEM_GOSSIP);
}

enum gv_err gv_gossip_list_worker(struct gv_gossip *gossip, struct gv_slice url,
                                  uint32_t description)
{
    GV_ASSERT(description != 0);
    if (url.len > GV_GOSSIP_URL_MAX) {
        return GV_ETOOBIG;
    }
    struct gv_own_entry *entry = gv_map_find(&gossip->own_list.entries, url);
    if (entry == NULL) {
        entry = gv_mem_new(GV_MEM_GOSSIP, sizeof *entry);
        enum gv_err err =
            entry == NULL ? GV_ENOMEM : gv_map_put(&gossip->own_list.entries, url, entry);
        if (err != GV_OK) {
            gv_mem_free(GV_MEM_GOSSIP, entry);
            return err;
        }
    }
    *entry = (struct gv_own_entry){.description = description};
    return GV_OK;
}

void gv_gossip_unlist_worker(struct gv_gossip *gossip, struct gv_slice url)
{
    gv_mem_free(GV_MEM_GOSSIP, gv_map_take(&gossip->own_list.entries, url));
}

void gv_gossip_publish_list(struct gv_gossip *gossip, uint32_t silent_sources)
{
    gossip->own_list.silent_sources = silent_sources;
    gossip->own_list.is_due = true;
    gv_map_shrink(&gossip->own_list.entries);
}

static int compare_hashes(const void *one, const void *other)
{
    uint64_t a = *(const uint64_t *)one, b = *(const uint64_t *)other;
    return (a > b) - (a < b);
}

/* `list` has room for all entries. */
static void fill_list(const struct gv_map *entries, Mesh__WorkerList *list)
{
    struct gv_slice url;
    void *entry;
    for (size_t at = 0; gv_map_next(entries, &at, &url, &entry);) {
        list->hashes[list->n_hashes++] = gv_worker_list_key(url).worker;
    }
    qsort(list->hashes, list->n_hashes, sizeof *list->hashes, compare_hashes);
    list->n_descriptions = list->n_hashes;
    for (size_t at = 0; gv_map_next(entries, &at, &url, &entry);) {
        int32_t i =
            gv_worker_list_search(list->hashes, (uint32_t)list->n_hashes, gv_worker_list_key(url));
        list->descriptions[i] = ((const struct gv_own_entry *)entry)->description;
    }
}

void gv_own_list_flush(struct gv_gossip *gossip)
{
    struct gv_own_list *own = &gossip->own_list;
    Mesh__WorkerList list = MESH__WORKER_LIST__INIT;
    size_t bytes = own->entries.count * (sizeof *list.hashes + sizeof *list.descriptions);
    if (own->is_due && gossip->now.now_ms >= own->free_at_ms) {
        list.hashes = gv_mem_new(GV_MEM_GOSSIP, bytes + 1);
    }
    if (list.hashes == NULL) {
        return;
    }
    list.descriptions = (uint32_t *)(list.hashes + own->entries.count);
    fill_list(&own->entries, &list);
    uint64_t others = gv_members_counts(gossip).active - 1;
    own->free_at_ms = gossip->now.now_ms + bytes * others / RECEIVED_BYTES_PER_MS;
    own->is_due = false;
    list.silent_sources = own->silent_sources;
    list.version = ++own->version;
    struct gv_node_record record = {
        .kind = GV_KIND_WORKER_LIST, .key = GV_SLICE(""), .worker_list = &list};
    gv_reconciler_note_list(gossip, gossip->self, &record);
    gv_gossip_put_own(gossip, &record, gossip->now);
    gv_mem_free(GV_MEM_GOSSIP, list.hashes);
}
