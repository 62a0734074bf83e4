/*
 * node_table.c - see node_table.h.
 */
#include "gossip/records/node_table.h"

#include "gossip/limits.h"
#include "grapevine/base/array.h"
#include "grapevine/base/text.h"

#define REPLACE_SEARCH_MAX 512 /* rows that are looked at for a deleted one */

struct gv_node_value *gv_node_value_new(struct gv_slice packed, int64_t written_ms,
                                        uint32_t lifetime_ms)
{
    struct gv_node_value *value = gv_mem_new(GV_MEM_GOSSIP, sizeof *value + packed.len);
    if (value != NULL && packed.len > 0) {
        memcpy(value->bytes, packed.data, packed.len);
        value->len = (uint32_t)packed.len;
        value->lifetime_ms = lifetime_ms;
    }
    if (value != NULL) {
        value->written_ms = written_ms;
    }
    return value;
}

struct gv_slice gv_node_value_bytes(const struct gv_node_value *value)
{
    return value != NULL ? gv_slice_of(value->bytes, value->len) : gv_slice_of(NULL, 0);
}

uint64_t gv_node_value_end_ms(const struct gv_node_value *value)
{
    if (value == NULL || (value->len > 0 && value->lifetime_ms == 0)) {
        return 0;
    }
    int64_t end_ms =
        value->written_ms + (value->len > 0 ? value->lifetime_ms : GV_NODE_DELETION_KEEP_MS);
    return end_ms > 0 ? (uint64_t)end_ms : 1;
}

void gv_node_table_watch(struct gv_node_table *table, const struct gv_node_value *value)
{
    uint64_t end_ms = gv_node_value_end_ms(value);
    if (end_ms != 0 && (table->expires_at_ms == 0 || end_ms < table->expires_at_ms)) {
        table->expires_at_ms = end_ms;
    }
}

static size_t row_bytes(const struct gv_node_row *row)
{
    return sizeof *row + strlen(row->key) + sizeof *row->value +
           gv_node_value_bytes(row->value).len;
}

void gv_node_table_set(struct gv_node_table *table, struct gv_node_row *row,
                       struct gv_node_value *value)
{
    table->bytes = table->bytes - gv_node_value_bytes(row->value).len + value->len;
    gv_mem_free(GV_MEM_GOSSIP, row->value);
    row->value = value;
    gv_node_table_watch(table, value);
}

void gv_node_table_remove(struct gv_node_table *table, uint32_t at)
{
    struct gv_node_row *row = table->rows[at];
    table->bytes -= row_bytes(row);
    gv_mem_free(GV_MEM_GOSSIP, row->value);
    gv_mem_free(GV_MEM_GOSSIP, row->next);
    gv_mem_free(GV_MEM_GOSSIP, row);
    gv_array_remove(table->rows, &table->count, sizeof(void *), at);
}

void gv_node_table_deinit(struct gv_node_table *table)
{
    while (table->count > 0) {
        gv_node_table_remove(table, table->count - 1);
    }
    gv_mem_free(GV_MEM_GOSSIP, table->rows);
    *table = (struct gv_node_table){.rows = NULL};
}

struct place {
    uint64_t kind; /* wider, so that the one after the highest can be searched for */
    struct gv_slice key;
};

static int compare_place(const void *item, const void *wanted)
{
    const struct gv_node_row *row = *(const struct gv_node_row *const *)item;
    const struct place *place = wanted;
    if (row->kind != place->kind) {
        return row->kind < place->kind ? -1 : 1;
    }
    return gv_text_compare(gv_slice_text(row->key), place->key);
}

static uint32_t search(const struct gv_node_table *table, struct place place, bool *found)
{
    return gv_array_search(table->rows, table->count, sizeof(void *), compare_place, &place, found);
}

uint32_t gv_node_table_search(const struct gv_node_table *table, uint32_t kind, struct gv_slice key,
                              bool *found)
{
    return search(table, (struct place){kind, key}, found);
}

struct gv_node_row *gv_node_table_find(const struct gv_node_table *table, uint32_t kind,
                                       struct gv_slice key)
{
    bool found;
    uint32_t at = gv_node_table_search(table, kind, key, &found);
    return found ? table->rows[at] : NULL;
}

/* The search begins at the place of the new key, so that it does not always meet the same rows. */
static bool make_room(struct gv_node_table *table, uint32_t kind, struct gv_slice key)
{
    bool found;
    uint32_t first = search(table, (struct place){.kind = kind}, &found);
    uint32_t count = search(table, (struct place){.kind = (uint64_t)kind + 1}, &found) - first;
    if (count < gv_kind_of(kind, false)->count_max && table->count < GV_NODE_RECORDS_MAX) {
        return true;
    }
    uint32_t start = gv_node_table_search(table, kind, key, &found) - first;
    for (uint32_t i = 0; i < count && i < REPLACE_SEARCH_MAX; i++) {
        uint32_t at = first + (start + i) % count;
        if (table->rows[at]->next == NULL && gv_node_value_bytes(table->rows[at]->value).len == 0) {
            gv_node_table_remove(table, at);
            return true;
        }
    }
    return false;
}

static bool grow(struct gv_node_table *table)
{
    uint32_t room = table->room == 0 ? 8 : table->room * 2;
    struct gv_node_row **grown = gv_mem_resize(GV_MEM_GOSSIP, table->rows, room * sizeof(void *));
    if (grown != NULL) {
        table->rows = grown;
        table->room = room;
    }
    return grown != NULL;
}

struct gv_node_row *gv_node_table_add(struct gv_node_table *table, uint32_t kind,
                                      struct gv_slice key)
{
    bool has_room = make_room(table, kind, key) && (table->count < table->room || grow(table));
    struct gv_node_row *row =
        has_room ? gv_mem_new(GV_MEM_GOSSIP, sizeof *row + key.len + 1) : NULL;
    if (row == NULL) {
        return NULL;
    }
    bool found;
    row->kind = kind;
    (void)gv_slice_copy_text(key, row->key, key.len + 1);
    gv_array_insert(table->rows, &table->count, sizeof(void *),
                    gv_node_table_search(table, kind, key, &found), &row);
    table->bytes += row_bytes(row);
    return row;
}
