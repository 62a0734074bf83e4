/*
 * table_print.c - fits a table to the width of the output, and prints it. table.h lists the steps.
 */
#include "vinectl/table.h"

#include "vinectl/terminal.h"

#include <stdio.h>
#include <string.h>

#define WRAPPED_WIDTH_MIN 10u

struct layout {
    size_t width[TABLE_COLUMNS_MAX]; /* 0: the column is not printed as one */
    bool is_below[TABLE_COLUMNS_MAX];
    size_t omitted_count; /* optional columns that have content, but no room */
};

static size_t width_of(const char *text)
{
    size_t width = terminal_columns(text, strlen(text));
    return width > 0 ? width : 1;
}

static bool fits(const struct table *table, const struct layout *layout)
{
    size_t sum = 0;
    for (size_t i = 0; i < table->columns; i++) {
        sum += layout->width[i] > 0 ? layout->width[i] + TABLE_GAP : 0;
    }
    return terminal_width() == 0 || sum <= terminal_width() + TABLE_GAP;
}

static bool is_empty(const struct table *table, size_t column)
{
    for (size_t i = column; i < table->cell_count; i += table->columns) {
        if (strcmp(table->cells[i], "-") != 0) {
            return false;
        }
    }
    return true;
}

static void omit(const struct table *table, const char *title, struct layout *layout)
{
    for (size_t i = 0; i < table->columns; i++) {
        if (layout->width[i] > 0 && strcmp(table->titles[i], title) == 0) {
            layout->width[i] = 0;
            layout->omitted_count += !is_empty(table, i);
        }
    }
}

/* Take one column of the terminal from the widest text. false: none can spare one. */
static bool narrow(const struct table *table, struct layout *layout)
{
    size_t *widest = NULL;
    for (size_t i = 0; i < table->columns; i++) {
        if (!table->is_number[i] &&
            layout->width[i] > (widest == NULL ? WRAPPED_WIDTH_MIN : *widest)) {
            widest = &layout->width[i];
        }
    }
    if (widest != NULL) {
        *widest -= 1;
    }
    return widest != NULL;
}

static struct layout layout_of(const struct table *table, bool headers)
{
    struct layout layout = {.omitted_count = 0};
    for (size_t i = 0; i < table->columns; i++) {
        layout.width[i] = headers ? width_of(table->titles[i]) : 1;
    }
    for (size_t i = 0; i < table->cell_count; i++) {
        size_t *width = &layout.width[i % table->columns];
        size_t needed = width_of(table->cells[i]);
        *width = needed > *width ? needed : *width;
    }
    for (size_t i = 0; i < table->columns && !fits(table, &layout); i++) {
        layout.is_below[i] = table->is_sentence[i];
        layout.width[i] = layout.is_below[i] ? 0 : layout.width[i];
    }
    for (const char *const *title = table->optional;
         title != NULL && *title != NULL && !fits(table, &layout); title++) {
        omit(table, *title, &layout);
    }
    for (bool can_narrow = true; can_narrow && !fits(table, &layout);) {
        can_narrow = narrow(table, &layout);
    }
    return layout;
}

static enum style style_of(const struct table *table, char *const *row, size_t column)
{
    const char *title = table->titles[column];
    if (row == table->titles) {
        return STYLE_TITLE;
    }
    bool is_state =
        strcmp(title, "STATE") == 0 || strcmp(title, "STATUS") == 0 || strcmp(title, "READY") == 0;
    return is_state ? terminal_style_of(row[column], strlen(row[column])) : STYLE_PLAIN;
}

/* Print the next line of a row; `done` counts the printed bytes of each cell. true: more is left.
 */
static bool print_row_line(const struct table *table, const struct layout *layout, char *const *row,
                           size_t *done)
{
    bool has_more = false;
    size_t blanks = 0; /* printed only when text follows */
    for (size_t i = 0; i < table->columns; i++) {
        if (layout->width[i] == 0) {
            continue;
        }
        const char *text = row[i] + done[i];
        size_t len = terminal_line_bytes(text, layout->width[i]);
        size_t padding = layout->width[i] - terminal_columns(text, len);
        blanks += table->is_number[i] ? padding : 0;
        if (len > 0) {
            printf("%*s", (int)blanks, "");
            terminal_print(style_of(table, row, i), text, len);
            blanks = 0;
        }
        blanks += TABLE_GAP + (table->is_number[i] ? 0 : padding);
        done[i] += len + strspn(text + len, " ");
        has_more = has_more || row[i][done[i]] != '\0';
    }
    putchar('\n');
    return has_more;
}

static void print_row(const struct table *table, const struct layout *layout, char *const *row)
{
    size_t done[TABLE_COLUMNS_MAX] = {0};
    for (bool has_more = true; has_more;) {
        has_more = print_row_line(table, layout, row, done);
    }
    for (size_t i = 0; i < table->columns && row != table->titles; i++) {
        if (layout->is_below[i] && strcmp(row[i], "-") != 0) {
            terminal_print_indented(STYLE_PLAIN, row[i]);
        }
    }
}

void table_print(const struct table *table, bool headers)
{
    struct layout layout = layout_of(table, headers);
    if (headers) {
        print_row(table, &layout, table->titles);
    }
    for (size_t i = 0; i + table->columns <= table->cell_count; i += table->columns) {
        print_row(table, &layout, table->cells + i);
    }
    if (headers && table->dropped_count > 0) {
        char note[96];
        size_t shown = table->cell_count / table->columns;
        snprintf(note, sizeof note, "(%zu of %zu rows; see --limit and --filter)", shown,
                 shown + table->dropped_count);
        terminal_print_indented(STYLE_FAINT, note);
    }
    if (headers && layout.omitted_count > 0) {
        terminal_print_indented(STYLE_FAINT, "(more columns with -o wide)");
    }
}
