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

#include <stddef.h>
#include <stdint.h>

#define TABLE_COLUMNS_MAX 34
#define TABLE_GAP         2u /* between columns */

struct table {
    char *titles[TABLE_COLUMNS_MAX];   /* owned */
    bool is_number[TABLE_COLUMNS_MAX]; /* aligned to the right */
    bool is_sentence[TABLE_COLUMNS_MAX];
    const char *const *optional; /* borrowed; titles, the least useful first, then NULL; or NULL */
    size_t columns;
    char **cells;   /* owned; row by row */
    double *values; /* owned; the number of each cell, to sort by; NAN: it has none */
    size_t cell_count;
    size_t cell_capacity;
    size_t dropped_count; /* of rows, by table_keep_rows() */
};

/** `names` is NULL-terminated; '#' before a name marks a column of numbers, '>' one of sentences.
 */
void table_init(struct table *table, const char *const *names);
void table_deinit(struct table *table);

/** Add a column, named as for table_init(), to a table without cells. */
void table_add_column(struct table *table, const char *name);

/** Add the next cell, row by row. "" and NULL are printed as "-". */
void table_text(struct table *table, const char *text);
void table_number(struct table *table, uint64_t number);

/** Add a cell that shows `text`, and is sorted by `value`. */
void table_figure(struct table *table, const char *text, double value);

/** Add a number of bytes as "12.3 MiB". */
void table_bytes(struct table *table, uint64_t bytes);

#define AGE_TEXT_BYTES 32

/** Write seconds as "3m12s". */
void age_text(uint64_t seconds, char text[AGE_TEXT_BYTES]);

/** Add them to a table. */
void table_age(struct table *table, uint64_t seconds);

/** Keep only the rows with these different indexes, in this order. */
void table_keep_rows(struct table *table, const size_t *rows, size_t count);

/** Remove the column with this title if all its cells are empty. */
void table_drop_if_empty(struct table *table, const char *title);

/** Remove the columns of internals unless `is_wide`. `titles` ends with NULL. Call it after the
 * selection, so that --filter and --sort can name them all the same. */
void table_drop_unless(struct table *table, bool is_wide, const char *const *titles);

/** Print to stdout. */
void table_print(const struct table *table, bool headers);

#endif
