/*
 * selection.c - see selection.h.
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* strcasestr(), FNM_CASEFOLD */
#endif

#include "vinectl/selection.h"

#include "grapevine/base/text.h"
#include "vinectl/visible.h"

#include <fnmatch.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#define ANY_COLUMN TABLE_COLUMNS_MAX

struct filter {
    size_t column; /* ANY_COLUMN: the text is a part of some cell */
    const char *text;
    bool is_negated;
};

struct order {
    size_t column; /* ANY_COLUMN: as they come */
    int sign;      /* -1: descending */
};

struct row {
    size_t index;
    const struct table *table;
    const struct order *order;
};

/* ---- reading the flags ---- */

/* false: a message was printed. */
static bool find_column(const struct table *table, const char *flag, struct gv_slice name,
                        size_t *column)
{
    for (*column = 0; *column < table->columns; *column += 1) {
        if (gv_slice_equal_nocase(name, gv_slice_text(table->titles[*column]))) {
            return true;
        }
    }
    struct gv_report_line_list titles = {};
    for (size_t i = 0; i < table->columns; i++) {
        gv_report_add_line(scratch, &titles, table->titles[i]);
    }
    print_error("%s: there is no column '%.*s'; there are %s, and maybe more with -o wide", flag,
                (int)name.len, (const char *)name.data,
                gv_report_join(scratch, &titles, TABLE_COLUMNS_MAX));
    return false;
}

static bool read_filter(const struct table *table, const char *given, struct filter *filter)
{
    const char *equals = strchr(given, '=');
    *filter = (struct filter){.column = ANY_COLUMN, .text = given};
    if (equals == NULL) {
        return true;
    }
    filter->text = equals + 1;
    filter->is_negated = equals > given && equals[-1] == '!';
    size_t len = (size_t)(equals - given) - (filter->is_negated ? 1 : 0);
    return find_column(table, "--filter", gv_slice_of(given, len), &filter->column);
}

static bool read_order(const struct table *table, const char *given, struct order *order)
{
    *order = (struct order){.column = ANY_COLUMN};
    if (given == NULL) {
        return true;
    }
    size_t len = strcspn(given, ":");
    const char *way = given + len;
    if (*way != '\0' && strcmp(way, ":asc") != 0 && strcmp(way, ":desc") != 0) {
        print_error("--sort '%s' is not COLUMN, COLUMN:asc or COLUMN:desc", given);
        return false;
    }
    if (!find_column(table, "--sort", gv_slice_of(given, len), &order->column)) {
        return false;
    }
    bool descends = *way == '\0' ? table->is_number[order->column] : strcmp(way, ":desc") == 0;
    order->sign = descends ? -1 : 1;
    return true;
}

/* ---- rows ---- */

/* A named column must match as a whole, or state=ready would also find not_ready. */
static bool passes(const struct table *table, size_t row, const struct filter *filter)
{
    char *const *cells = table->cells + row * table->columns;
    if (filter->column != ANY_COLUMN) {
        const char *cell = cells[filter->column];
        bool matches =
            strcmp(filter->text, cell) == 0 || fnmatch(filter->text, cell, FNM_CASEFOLD) == 0;
        return matches != filter->is_negated;
    }
    for (size_t i = 0; i < table->columns; i++) {
        if (strcasestr(cells[i], filter->text) != NULL) {
            return true;
        }
    }
    return false;
}

/* Cells without a number come last, and equal rows keep their order. */
static int compare_rows(const void *left, const void *right)
{
    const struct row *a = left;
    const struct row *b = right;
    const struct table *table = a->table;
    size_t column = a->order->column;
    size_t at_a = a->index * table->columns + column;
    size_t at_b = b->index * table->columns + column;
    int result;
    if (table->is_number[column]) {
        double x = table->values[at_a];
        double y = table->values[at_b];
        result = isnan(x) || isnan(y) ? (isnan(x) != 0) - (isnan(y) != 0)
                                      : a->order->sign * ((x > y) - (x < y));
    } else {
        result = a->order->sign * gv_text_compare_natural(table->cells[at_a], table->cells[at_b]);
    }
    return result != 0 ? result : (a->index > b->index) - (a->index < b->index);
}

static void keep_rows(struct table *table, json_t *items, const struct row *rows, size_t count)
{
    size_t *indexes = new_array(count, sizeof *indexes);
    json_t *kept = json_array();
    for (size_t i = 0; i < count; i++) {
        indexes[i] = rows[i].index;
        json_array_append(kept, json_array_get(items, rows[i].index));
    }
    table_keep_rows(table, indexes, count);
    json_array_clear(items);
    json_array_extend(items, kept);
    json_decref(kept);
    free(indexes);
}

bool selection_apply(const struct selection *selection, struct table *table, json_t *items)
{
    struct filter filters[SELECTION_FILTERS_MAX];
    struct order order;
    for (size_t i = 0; i < selection->filter_count; i++) {
        if (!read_filter(table, selection->filters[i], &filters[i])) {
            return false;
        }
    }
    if (!read_order(table, selection->sort, &order)) {
        return false;
    }
    size_t row_count = table->cell_count / table->columns;
    struct row *rows = new_array(row_count, sizeof *rows);
    size_t count = 0;
    for (size_t row = 0; row < row_count; row++) {
        bool is_kept = true;
        for (size_t i = 0; is_kept && i < selection->filter_count; i++) {
            is_kept = passes(table, row, &filters[i]);
        }
        if (is_kept) {
            rows[count++] = (struct row){.index = row, .table = table, .order = &order};
        }
    }
    if (order.column != ANY_COLUMN) {
        qsort(rows, count, sizeof *rows, compare_rows);
    }
    keep_rows(table, items, rows,
              selection->limit > 0 && selection->limit < count ? selection->limit : count);
    free(rows);
    return true;
}
