/* pair_table.c - see pair_table.h. */
#include "proxy/telemetry/pair_table.h"

#include "grapevine/base/encoding.h"
#include "grapevine/proxy/usage_totals.h"

#include <string.h>
#include <sys/random.h>

#define NAME_BYTES_MAX 256 /* the rest of a longer name is left out */

void gv_pair_table_init(struct gv_pair_table *table, size_t rows_max, struct gv_pair *other,
                        size_t row_bytes)
{
    uint64_t secret[2] = {0, 0}; /* clients choose names, so the hash is keyed */
    if (getentropy(secret, sizeof secret) != 0) {
        secret[0] = (uint64_t)(uintptr_t)table;
    }
    gv_map_init(&table->rows, GV_MEM_GENERAL, rows_max, secret);
    other->tenant = GV_USAGE_TOTALS_OTHER;
    other->name = GV_USAGE_TOTALS_OTHER;
    table->newest = table->other = other;
    table->row_bytes = row_bytes;
}

/* Make a row, with printable copies of the names in the same allocation. NULL: out of memory. */
static struct gv_pair *new_row(size_t row_bytes, struct gv_slice tenant, struct gv_slice name)
{
    struct gv_buf text;
    struct gv_pair *row = NULL;
    gv_buf_init(&text, GV_MEM_GENERAL, 32 * NAME_BYTES_MAX);
    if (gv_encoding_append_visible(&text, tenant, GV_ENCODING_LINE) == GV_OK &&
        gv_buf_append(&text, gv_slice_of("", 1)) == GV_OK &&
        gv_encoding_append_visible(&text, name, GV_ENCODING_LINE) == GV_OK) {
        row = gv_mem_new(GV_MEM_GENERAL, row_bytes + text.len + 1);
    }
    if (row != NULL) {
        (void)gv_slice_copy_text(gv_buf_slice(&text), (char *)row + row_bytes, text.len + 1);
        row->tenant = (const char *)row + row_bytes;
        row->name = row->tenant + strlen(row->tenant) + 1;
    }
    gv_buf_deinit(&text);
    return row;
}

static struct gv_slice shortened(struct gv_slice name)
{
    return name.len == 0
               ? gv_slice_text("")
               : gv_slice_of(name.data, name.len < NAME_BYTES_MAX ? name.len : NAME_BYTES_MAX);
}

struct gv_pair *gv_pair_table_get(struct gv_pair_table *table, struct gv_slice tenant,
                                  struct gv_slice name)
{
    tenant = tenant.len > 0 ? shortened(tenant) : gv_slice_text(GV_USAGE_TOTALS_NO_TENANT);
    name = shortened(name);
    uint8_t bytes[2 * NAME_BYTES_MAX + 1];
    memcpy(bytes, tenant.data, tenant.len);
    bytes[tenant.len] = '\0';
    memcpy(bytes + tenant.len + 1, name.data, name.len);
    struct gv_slice key = gv_slice_of(bytes, tenant.len + 1 + name.len);
    struct gv_pair *row = gv_map_find(&table->rows, key);
    if (row != NULL) {
        return row;
    }
    row =
        table->rows.count < table->rows.max_count ? new_row(table->row_bytes, tenant, name) : NULL;
    if (row == NULL || gv_map_put(&table->rows, key, row) != GV_OK) {
        gv_mem_free(GV_MEM_GENERAL, row);
        return table->other;
    }
    row->next = table->newest;
    table->newest = row;
    return row;
}
