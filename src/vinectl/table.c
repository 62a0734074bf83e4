/*
 * table.c - see table.h.
 */
#include "vinectl/table.h"

#include "grapevine/base/assert.h"
#include "vinectl/vinectl.h"
#include "vinectl/visible.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

void table_add_column(struct table *table, const char *name)
{
    GV_ASSERT(table->columns < TABLE_COLUMNS_MAX);
    table->is_number[table->columns] = name[0] == '#';
    table->is_sentence[table->columns] = name[0] == '>';
    table->titles[table->columns] =
        visible_text(name[0] == '#' || name[0] == '>' ? name + 1 : name, GV_ENCODING_LINE);
    table->columns += 1;
}

void table_init(struct table *table, const char *const *names)
{
    *table = (struct table){.columns = 0};
    while (names[table->columns] != NULL && table->columns < TABLE_COLUMNS_MAX) {
        table_add_column(table, names[table->columns]);
    }
}

void table_deinit(struct table *table)
{
    for (size_t i = 0; i < table->columns; i++) {
        free(table->titles[i]);
    }
    for (size_t i = 0; i < table->cell_count; i++) {
        free(table->cells[i]);
    }
    free(table->cells);
    free(table->values);
}

void table_text(struct table *table, const char *text)
{
    if (table->cell_count == table->cell_capacity) {
        size_t capacity = table->cell_capacity == 0 ? 64 : 2 * table->cell_capacity;
        char **cells = realloc(table->cells, capacity * sizeof *cells);
        double *values = realloc(table->values, capacity * sizeof *values);
        if (cells == NULL || values == NULL) {
            fputs("vinectl: out of memory\n", stderr);
            exit(1);
        }
        table->cells = cells;
        table->values = values;
        table->cell_capacity = capacity;
    }
    char *end = NULL;
    double value = text == NULL ? NAN : strtod(text, &end);
    table->values[table->cell_count] = end == text ? NAN : value;
    table->cells[table->cell_count++] =
        visible_text(text == NULL || text[0] == '\0' ? "-" : text, GV_ENCODING_LINE);
}

void table_number(struct table *table, uint64_t number)
{
    char text[24];
    snprintf(text, sizeof text, "%" PRIu64, number);
    table_text(table, text);
}

void table_figure(struct table *table, const char *text, double value)
{
    table_text(table, text);
    table->values[table->cell_count - 1] = value;
}

void table_bytes(struct table *table, uint64_t bytes)
{
    static const char *const units[] = {"B", "KiB", "MiB", "GiB", "TiB"};
    double value = (double)bytes;
    size_t unit = 0;
    while (value >= 1024 && unit + 1 < sizeof units / sizeof units[0]) {
        value /= 1024;
        unit++;
    }
    char text[32];
    snprintf(text, sizeof text, unit == 0 ? "%.0f %s" : "%.1f %s", value, units[unit]);
    table_figure(table, text, (double)bytes);
}

void age_text(uint64_t seconds, char text[AGE_TEXT_BYTES])
{
    uint64_t minutes = seconds / 60;
    uint64_t hours = minutes / 60;
    if (hours >= 24) {
        snprintf(text, AGE_TEXT_BYTES, "%" PRIu64 "d%02" PRIu64 "h", hours / 24, hours % 24);
    } else if (hours > 0) {
        snprintf(text, AGE_TEXT_BYTES, "%" PRIu64 "h%02" PRIu64 "m", hours, minutes % 60);
    } else if (minutes > 0) {
        snprintf(text, AGE_TEXT_BYTES, "%" PRIu64 "m%02" PRIu64 "s", minutes, seconds % 60);
    } else {
        snprintf(text, AGE_TEXT_BYTES, "%" PRIu64 "s", seconds);
    }
}

void table_age(struct table *table, uint64_t seconds)
{
    char text[AGE_TEXT_BYTES];
    age_text(seconds, text);
    table_figure(table, text, (double)seconds);
}

/* `table->columns` if there is none with this title. */
static size_t find_column(const struct table *table, const char *title)
{
    size_t column = 0;
    while (column < table->columns && strcmp(table->titles[column], title) != 0) {
        column += 1;
    }
    return column;
}

static void drop_column(struct table *table, size_t column)
{
    if (column == table->columns) {
        return;
    }
    size_t kept = 0;
    for (size_t i = 0; i < table->cell_count; i++) {
        if (i % table->columns == column) {
            free(table->cells[i]);
        } else {
            table->cells[kept] = table->cells[i];
            table->values[kept++] = table->values[i];
        }
    }
    table->cell_count = kept;
    table->columns -= 1;
    free(table->titles[column]);
    for (size_t i = column; i < table->columns; i++) {
        table->titles[i] = table->titles[i + 1];
        table->is_number[i] = table->is_number[i + 1];
        table->is_sentence[i] = table->is_sentence[i + 1];
    }
}

void table_drop_if_empty(struct table *table, const char *title)
{
    size_t column = find_column(table, title);
    for (size_t i = column; column < table->columns && i < table->cell_count; i += table->columns) {
        if (strcmp(table->cells[i], "-") != 0) {
            return;
        }
    }
    drop_column(table, column);
}

void table_drop_unless(struct table *table, bool is_wide, const char *const *titles)
{
    for (; !is_wide && *titles != nullptr; titles++) {
        drop_column(table, find_column(table, *titles));
    }
}

void table_keep_rows(struct table *table, const size_t *rows, size_t count)
{
    size_t cell_count = count * table->columns;
    char **cells = new_array(cell_count, sizeof *cells);
    double *values = new_array(cell_count, sizeof *values);
    for (size_t i = 0; i < cell_count; i++) {
        size_t from = rows[i / table->columns] * table->columns + i % table->columns;
        cells[i] = table->cells[from];
        values[i] = table->values[from];
        table->cells[from] = NULL;
    }
    for (size_t i = 0; i < table->cell_count; i++) {
        free(table->cells[i]);
    }
    free(table->cells);
    free(table->values);
    table->dropped_count += table->cell_count / table->columns - count;
    table->cells = cells;
    table->values = values;
    table->cell_count = table->cell_capacity = cell_count;
}
