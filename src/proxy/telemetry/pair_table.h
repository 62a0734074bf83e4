/*
 * pair_table.h - a bounded table whose rows are found by a tenant and a second name.
 *
 * Clients choose such names, so they may be any bytes. Rows are never removed. The caller provides
 * the lock.
 */
#ifndef GV_PROXY_PAIR_TABLE_H
#define GV_PROXY_PAIR_TABLE_H

#include "grapevine/base/map.h"

/* The first member of every row. It never changes. */
struct gv_pair {
    struct gv_pair *next;      /* the row that was made before */
    const char *tenant, *name; /* printable UTF-8, valid until the process ends */
};

struct gv_pair_table {
    struct gv_map rows;
    struct gv_pair *newest; /* NULL before gv_pair_table_init() */
    struct gv_pair *other;  /* borrowed: stands for what gets no row of its own; it ends the list */
    size_t row_bytes;
};

/** `other` is a row of `row_bytes` zero bytes. */
void gv_pair_table_init(struct gv_pair_table *table, size_t rows_max, struct gv_pair *other,
                        size_t row_bytes);

/** The row of these names, which may be empty; `other` if there is no room. A new row has zeros
 * after its first member. */
struct gv_pair *gv_pair_table_get(struct gv_pair_table *table, struct gv_slice tenant,
                                  struct gv_slice name);

#endif
