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

void gv_own_list_repeat(struct gv_gossip *gossip)
{
    gossip->own_list.is_due |= gv_records_list(gossip->self)->version != 0;
}

static int compare_hashes(const void *one, const void *other)
{
    uint64_t a = *(const uint64_t *)one, b = *(const uint64_t *)other;
    return (a > b) - (a < b);
}

static enum gv_err make_list(const struct gv_map *entries, struct gv_worker_list *list)
{
    enum gv_err err = gv_worker_list_init(list, (uint32_t)entries->count);
    if (err != GV_OK) {
        return err;
    }
    struct gv_slice url;
    void *entry;
    for (size_t at = 0, i = 0; gv_map_next(entries, &at, &url, &entry); i++) {
        list->hashes[i] = gv_worker_list_key(url).worker;
    }
    qsort(list->hashes, list->count, sizeof *list->hashes, compare_hashes);
    for (size_t at = 0; gv_map_next(entries, &at, &url, &entry);) {
        int32_t i = gv_worker_list_search(list->hashes, list->count, gv_worker_list_key(url));
        list->descriptions[i] = ((const struct gv_own_entry *)entry)->description;
    }
    return GV_OK;
}

void gv_own_list_flush(struct gv_gossip *gossip)
{
    struct gv_own_list *own = &gossip->own_list;
    struct gv_worker_list list;
    if (!own->is_due || gossip->now.now_ms < own->free_at_ms ||
        make_list(&own->entries, &list) != GV_OK) {
        return;
    }
    uint64_t bytes = list.count * (sizeof *list.hashes + sizeof *list.descriptions);
    uint64_t others = gv_members_counts(gossip).active - 1;
    own->free_at_ms = gossip->now.now_ms + bytes * others / RECEIVED_BYTES_PER_MS;
    own->is_due = false;
    list.silent_sources = own->silent_sources;
    list.version = gv_records_list(gossip->self)->version + 1;
    gv_records_publish_list(gossip, &list);
}
