/*
 * past_removals.c - see past_removals.h.
 */
#include "mesh/sync/past_removals.h"

#include "mesh/mesh_internal.h"

void gv_past_removals_init(struct gv_past_removals *removals)
{
    uint64_t secret[2];
    gv_random_bytes(secret, sizeof secret);
    gv_map_init(&removals->by_url, GV_MEM_GOSSIP, GV_PAST_REMOVALS_MAX + 1, secret);
}

void gv_past_removals_deinit(struct gv_past_removals *removals)
{
    gv_map_deinit_with_values(&removals->by_url, GV_MEM_GOSSIP);
}

static void forget_oldest(struct gv_map *by_url)
{
    struct gv_slice url, oldest = {};
    uint64_t oldest_ms = UINT64_MAX;
    void *value;
    for (size_t at = 0; gv_map_next(by_url, &at, &url, &value);) {
        if (*(const uint64_t *)value <= oldest_ms) {
            oldest_ms = *(const uint64_t *)value;
            oldest = url;
        }
    }
    gv_mem_free(GV_MEM_GOSSIP, gv_map_take(by_url, oldest));
}

/* Without memory, only the tombstone protects the removal. */
void gv_past_removals_add(struct gv_past_removals *removals, struct gv_slice url,
                          uint64_t version_ms)
{
    uint64_t *known = gv_map_find(&removals->by_url, url);
    if (known == NULL) {
        known = gv_mem_new(GV_MEM_GOSSIP, sizeof *known);
        if (known == NULL || gv_map_put(&removals->by_url, url, known) != GV_OK) {
            gv_mem_free(GV_MEM_GOSSIP, known);
            return;
        }
    }
    *known = version_ms;
    if (removals->by_url.count > GV_PAST_REMOVALS_MAX) {
        forget_oldest(&removals->by_url);
    }
}

bool gv_past_removals_outdate(struct gv_past_removals *removals,
                              const struct gv_shared_record *record)
{
    if (!record->worker->by_operator) {
        return false;
    }
    if (record->deleted) {
        gv_past_removals_add(removals, record->key, record->version_ms);
        return false;
    }
    const uint64_t *removed_ms = gv_map_find(&removals->by_url, record->key);
    if (removed_ms != NULL && record->version_ms < *removed_ms) {
        return true;
    }
    gv_mem_free(GV_MEM_GOSSIP, gv_map_take(&removals->by_url, record->key));
    return false;
}
