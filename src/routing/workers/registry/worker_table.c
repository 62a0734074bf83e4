/* worker_table.c - see worker_table.h. */
#include "routing/workers/registry/worker_table.h"

#include "grapevine/base/array.h"
#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"
#include "grapevine/routing/names/names.h"
#include "routing/workers/registry/model_list.h"
#include "routing/workers/registry/rank_list.h"
#include "routing/workers/registry/view.h"
#include <stdio.h>

#define ENTRY_BYTES sizeof(struct gv_worker_entry *)

static void free_entry(struct gv_worker_entry *entry)
{
    gv_list_remove(&entry->link);
    gv_model_list_give(gv_model_list_of(&entry->worker));
    gv_rank_list_give(&entry->worker);
    gv_mem_free(GV_MEM_REGISTRY, entry);
}

void gv_worker_table_init(struct gv_worker_table *table)
{
    *table = (struct gv_worker_table){.head = {.version = 1}, .moved_version = 1};
    gv_list_init(&table->changes);
}

void gv_worker_table_deinit(struct gv_worker_table *table)
{
    for (uint32_t i = 0; i < table->head.count; i++) {
        free_entry(table->entries[i]);
    }
    gv_mem_free(GV_MEM_REGISTRY, (void *)table->entries);
    gv_names_free(table->names);
}

/* ---- searches ---- */

static int compare_entry(const void *item, const void *url)
{
    return gv_view_compare_url(&(*(struct gv_worker_entry *const *)item)->worker, url);
}

uint32_t gv_worker_table_place_of(const struct gv_worker_table *table, struct gv_slice url,
                                  bool *found)
{
    return gv_array_search((const void *)table->entries, table->head.count, ENTRY_BYTES,
                           compare_entry, &url, found);
}

struct gv_worker *gv_worker_table_find(const struct gv_worker_table *table, struct gv_slice url)
{
    bool found;
    uint32_t place = gv_worker_table_place_of(table, url, &found);
    return found ? &table->entries[place]->worker : nullptr;
}

/* The workers that are ranks of one engine ("url@3") are neighbours in the table. */
bool gv_worker_table_uses(const struct gv_worker_table *table, const char *url, uint32_t index)
{
    const struct gv_worker *engine = gv_worker_table_find(table, gv_worker_engine_url(url));
    if ((engine != nullptr && gv_worker_find_rank(engine, index) != nullptr) ||
        gv_worker_table_find(table, gv_slice_text(url)) != nullptr) {
        return true;
    }
    char rank[GV_WORKER_URL_MAX + 1];
    bool found;
    (void)snprintf(rank, sizeof rank, "%s@", url);
    uint32_t place = gv_worker_table_place_of(table, gv_slice_text(rank), &found);
    return place < table->head.count &&
           gv_slice_is(gv_worker_engine_url(table->entries[place]->worker.url), url);
}

/* ---- changes ---- */

/* After a failure the array stays as it is. */
static bool resize(struct gv_worker_table *table, uint32_t room)
{
    void *entries = gv_mem_resize(GV_MEM_REGISTRY, (void *)table->entries, room * ENTRY_BYTES);
    if (entries != nullptr) {
        table->entries = (struct gv_worker_entry **)entries;
        table->room = room;
    }
    return entries != nullptr;
}

enum gv_err gv_worker_table_insert(struct gv_worker_table *table, uint32_t place)
{
    GV_ASSERT(place <= table->head.count);
    if (table->head.count == table->room && !resize(table, 2 * table->room + 1)) {
        return GV_ENOMEM;
    }
    struct gv_worker_entry *entry = gv_mem_new(GV_MEM_REGISTRY, sizeof *entry);
    if (entry == nullptr) {
        return GV_ENOMEM;
    }
    gv_array_insert((void *)table->entries, &table->head.count, ENTRY_BYTES, place,
                    (const void *)&entry);
    gv_worker_table_touch(table, &entry->worker);
    table->moved_version = entry->version;
    return GV_OK;
}

void gv_worker_table_touch(struct gv_worker_table *table, struct gv_worker *worker)
{
    struct gv_worker_entry *entry = GV_CONTAINER(worker, struct gv_worker_entry, worker);
    entry->version = table->head.version + 1;
    gv_list_remove(&entry->link);
    gv_list_add(&table->changes, &entry->link);
}

void gv_worker_table_remove(struct gv_worker_table *table, uint32_t place)
{
    GV_ASSERT(place < table->head.count);
    table->rank_count -= table->entries[place]->worker.rank_count;
    free_entry(table->entries[place]);
    gv_array_remove((void *)table->entries, &table->head.count, ENTRY_BYTES, place);
    table->moved_version = table->head.version + 1;
    if (table->head.count < table->room / 4) {
        (void)resize(table, table->room / 2);
    }
}
