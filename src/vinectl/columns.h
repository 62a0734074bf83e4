/*
 * columns.h - shows the figures of reports, and makes tables of the fields that declare a column.
 *
 * So a field with COLUMN in grapevine/report/records/ appears in the table of its record, in its
 * unit, without a change here.
 */
#ifndef GV_VINECTL_COLUMNS_H
#define GV_VINECTL_COLUMNS_H

#include "grapevine/report/report.h"
#include "vinectl/table.h"

struct figure_text {
    char text[32];
};

/** "-" if it is not known. An estimate begins with ~. */
struct figure_text figure_text(struct gv_maybe_number figure, enum gv_report_unit unit,
                               bool is_estimate);

/** Unknown if `whole` is 0. */
struct gv_maybe_number share_of(uint64_t part, uint64_t whole);

/** `url` without "http://". */
const char *address_of(const char *url);

/* The macros below check the types and call these. */
struct figure_text figure_at(const struct gv_report_record *record, const void *item,
                             size_t offset);
void columns_add_at(struct table *table, const struct gv_report_record *record, const void *item,
                    size_t offset);
void columns_init(struct table *table, const struct gv_report_record *record,
                  const char *const *more);
void columns_add(struct table *table, const struct gv_report_record *record, const void *item);

/** The text of a figure of `*item`, in the unit that it declares. */
#define FIGURE(record, item, field)                                                                \
    figure_at(gv_report_##record##_record(), (const struct gv_report_##record *){item},            \
              offsetof(struct gv_report_##record, field))                                          \
        .text

/** Add the cell of one field of `*item`, which may be NULL. A figure is sorted by its value. */
#define CELL_ADD(table, record, item, field)                                                       \
    columns_add_at(table, gv_report_##record##_record(),                                           \
                   (const struct gv_report_##record *){item},                                      \
                   offsetof(struct gv_report_##record, field))

/** Begin a table with the columns of a record. `more` are further titles as for table_init(), or
 * NULL. */
#define COLUMNS_INIT(table, record, more) columns_init(table, gv_report_##record##_record(), more)

/** Begin a row with the cells of `*item`. The caller adds those of the further columns. */
#define COLUMNS_ADD(table, record, item)                                                           \
    columns_add(table, gv_report_##record##_record(), (const struct gv_report_##record *){item})

#endif
