/*
 * table.h - text tables with aligned columns. Titles and cells are copied, with escapes for what a
 * terminal would obey; numbers are aligned to the right.
 *
 * A table that is wider than the terminal is made to fit, in as many of these steps as it takes:
 * sentences move below their rows, optional columns are left out, and the widest texts are wrapped.
 * No text is cut.
 */
#ifndef GV_VINECTL_TABLE_H
#define GV_VINECTL_TABLE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define TABLE_COLUMNS_MAX 34

struct table {
    char *titles[TABLE_COLUMNS_MAX];   /* owned */
    bool is_number[TABLE_COLUMNS_MAX]; /* aligned to the right */
    bool is_sentence[TABLE_COLUMNS_MAX];
    const char *const *optional; /* borrowed; titles, the least useful first, then NULL; or NULL */
    size_t columns;
    char **cells; /* owned; row by row */
    size_t cell_count;
    size_t cell_capacity;
};

/** `names` is NULL-terminated; '#' before a name marks a column of numbers, '>' one of sentences.
 */
void table_init(struct table *table, const char *const *names);
void table_deinit(struct table *table);

/** Add the next cell, row by row. "" and NULL are printed as "-". */
void table_text(struct table *table, const char *text);
void table_number(struct table *table, uint64_t number);

/** Add a number of bytes as "12.3 MiB". */
void table_bytes(struct table *table, uint64_t bytes);

/** Add seconds as "3m12s". */
void table_age(struct table *table, uint64_t seconds);

/** Print to stdout. */
void table_print(const struct table *table, bool headers);

#endif
