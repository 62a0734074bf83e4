/* columns.c - see columns.h. */
#include "vinectl/columns.h"

#include "grapevine/base/assert.h"

#include <math.h>
#include <stdio.h>
#include <string.h>

struct figure_text figure_text(struct gv_maybe_number figure, enum gv_report_unit unit,
                               bool is_estimate)
{
    struct figure_text out = {"-"};
    const char *mark = is_estimate ? "~" : "";
    double value = figure.value;
    if (!figure.is_known) {
        return out;
    }
    if (unit == GV_UNIT_AGE_MS || unit == GV_UNIT_AGE_S) {
        age_text((uint64_t)value / (unit == GV_UNIT_AGE_MS ? 1000 : 1), out.text);
    } else if (unit == GV_UNIT_SHARE && value > 0 && value < 0.01) {
        snprintf(out.text, sizeof out.text, "%s<1%%", mark);
    } else if (unit == GV_UNIT_SHARE) {
        snprintf(out.text, sizeof out.text, "%s%.0f%%", mark, 100 * value);
    } else if (unit == GV_UNIT_MS && value >= 1000) {
        snprintf(out.text, sizeof out.text, "%.1fs", value / 1000);
    } else {
        snprintf(out.text, sizeof out.text, value < 10 ? "%s%.2g%s" : "%s%.0f%s", mark, value,
                 unit == GV_UNIT_MS ? "ms" : "");
    }
    return out;
}

struct gv_maybe_number share_of(uint64_t part, uint64_t whole)
{
    return whole > 0 ? gv_known_number((double)part / (double)whole) : (struct gv_maybe_number){};
}

const char *address_of(const char *url)
{
    return strncmp(url, "http://", 7) == 0 ? url + 7 : url;
}

static struct figure_text show_figure(const struct gv_report_record *record,
                                      const struct gv_report_field *field, const void *item)
{
    bool is_estimate = false;
    for (size_t i = 0; item != nullptr && i < record->field_count; i++) {
        if (record->fields[i].marks_estimates) {
            is_estimate =
                gv_report_number_of(gv_member_of(&record->fields[i], item), field->name).is_known;
        }
    }
    return figure_text(gv_report_figure(field, item), field->unit, is_estimate);
}

static const struct gv_report_field *field_at(const struct gv_report_record *record, size_t offset)
{
    const struct gv_report_field *field = record->fields;
    while (field->offset != offset) {
        field++;
    }
    return field;
}

struct figure_text figure_at(const struct gv_report_record *record, const void *item, size_t offset)
{
    const struct gv_report_field *field = field_at(record, offset);
    GV_ASSERT(gv_member_is_figure(field));
    return show_figure(record, field, item);
}

static void add_titles(struct table *table, const struct gv_report_record *record)
{
    for (size_t i = 0; i < record->field_count; i++) {
        const struct gv_report_field *field = &record->fields[i];
        if (field->column != nullptr && field->record != nullptr) {
            add_titles(table, field->record());
        } else if (field->column != nullptr) {
            table_add_column(table, field->column);
            table->is_number[table->columns - 1] = gv_member_is_figure(field);
        }
    }
}

void columns_init(struct table *table, const struct gv_report_record *record,
                  const char *const *more)
{
    *table = (struct table){};
    add_titles(table, record);
    for (; more != nullptr && *more != nullptr; more++) {
        table_add_column(table, *more);
    }
}

static void add_cell(struct table *table, const struct gv_report_record *record,
                     const struct gv_report_field *field, const void *item)
{
    struct gv_maybe_number figure =
        gv_member_is_figure(field) ? gv_report_figure(field, item) : (struct gv_maybe_number){};
    if (figure.is_known && field->unit == GV_UNIT_BYTES) {
        table_bytes(table, (uint64_t)figure.value);
    } else if (gv_member_is_figure(field)) {
        table_figure(table, show_figure(record, field, item).text,
                     figure.is_known ? figure.value : NAN);
    } else if (item == nullptr || !gv_report_has(field, item)) {
        table_text(table, "");
    } else if (field->type == GV_REPORT_FLAG) {
        table_text(table, *(const bool *)gv_member_of(field, item) ? "yes" : "no");
    } else {
        GV_ASSERT(field->type == GV_REPORT_TEXT);
        const char *text = gv_or_empty(*(const char *const *)gv_member_of(field, item));
        table_text(table, field->unit == GV_UNIT_URL ? address_of(text) : text);
    }
}

void columns_add_at(struct table *table, const struct gv_report_record *record, const void *item,
                    size_t offset)
{
    add_cell(table, record, field_at(record, offset), item);
}

/* An object that is absent has empty cells. */
void columns_add(struct table *table, const struct gv_report_record *record, const void *item)
{
    for (size_t i = 0; i < record->field_count; i++) {
        const struct gv_report_field *field = &record->fields[i];
        if (field->column != nullptr && field->record != nullptr) {
            columns_add(table, field->record(), gv_report_nested(field, item));
        } else if (field->column != nullptr) {
            add_cell(table, record, field, item);
        }
    }
}
