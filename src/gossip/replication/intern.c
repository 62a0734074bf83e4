/*
 * intern.c - see intern.h.
 */
#include "gossip/replication/intern.h"

#include "grapevine/base/assert.h"

void gv_intern_init(struct gv_intern *table, size_t max_count)
{
    table->round = 0;
    gv_map_init(&table->map, GV_MEM_GOSSIP, max_count, NULL);
}

void gv_intern_deinit(struct gv_intern *table)
{
    gv_map_deinit_with_values(&table->map, GV_MEM_GOSSIP);
}

struct gv_interned *gv_intern_take(struct gv_intern *table, struct gv_slice text)
{
    struct gv_interned *interned = gv_map_find(&table->map, text);
    if (interned != NULL) {
        interned->refs += 1;
        return interned;
    }
    interned = gv_mem_new(GV_MEM_GOSSIP, sizeof *interned + text.len + 1);
    if (interned == NULL) {
        return NULL;
    }
    interned->refs = 1;
    interned->len = text.len;
    memcpy(interned->text, text.data, text.len);
    if (gv_map_put(&table->map, text, interned) != GV_OK) {
        gv_mem_free(GV_MEM_GOSSIP, interned);
        return NULL;
    }
    return interned;
}

void gv_intern_give(struct gv_intern *table, struct gv_interned *interned)
{
    GV_ASSERT(interned->refs >= 1);
    interned->refs -= 1;
    if (interned->refs == 0) {
        void *taken = gv_map_take(&table->map, gv_slice_of(interned->text, interned->len));
        GV_ASSERT(taken == interned);
        gv_map_shrink(&table->map);
        gv_mem_free(GV_MEM_GOSSIP, interned);
    }
}
