/*
 * merge.c - makes one struct of those of several nodes, each field by its rule; see report.h.
 *
 * All nodes are merged in one step, and equal keys are found by sorting. So the time grows with
 * n log n of the items, however many nodes and tenants there are.
 */
#include "grapevine/report/report.h"

#include "report/members.h"

#include <stdlib.h>
#include <string.h>

/* One of the structs that are merged. */
struct source {
    const struct gv_report_record *record;
    const void *item;
    size_t place; /* among all sources; a joined list keeps the order of first appearances */
};

struct sources {
    struct source *items;
    size_t count;
};

/* Without memory there is no room, and add_source() does nothing. */
static struct sources open_sources(struct gv_report_memory *memory, size_t room)
{
    return (struct sources){.items = gv_report_take(memory, room * sizeof(struct source))};
}

static void add_source(struct sources *sources, const struct gv_report_record *record,
                       const void *item)
{
    if (sources->items != nullptr && item != nullptr) {
        sources->items[sources->count] = (struct source){record, item, sources->count};
        sources->count += 1;
    }
}

static void add_list(struct sources *sources, const struct gv_report_record *record,
                     const struct gv_report_list *list)
{
    for (size_t i = 0; i < list->count; i++) {
        add_source(sources, record, gv_list_item(record, list, i));
    }
}

static int compare_places(const void *first, const void *second)
{
    const struct source *a = first;
    const struct source *b = second;
    return (a->place > b->place) - (a->place < b->place);
}

/* A key may lie in a FLAT field. `*has_key` is set if there is one. */
static int compare_key_fields(const struct gv_report_record *record, const void *a, const void *b,
                              bool *has_key)
{
    int order = 0;
    for (size_t i = 0; i < record->field_count && order == 0; i++) {
        const struct gv_report_field *field = &record->fields[i];
        if (field->merge == GV_MERGE_KEY) {
            order = strcmp(gv_member_text(field, a), gv_member_text(field, b));
            *has_key = true;
        } else if (field->type == GV_REPORT_FLAT && field->presence == GV_REPORT_ALWAYS) {
            order = compare_key_fields(field->record(), gv_member_of(field, a),
                                       gv_member_of(field, b), has_key);
        }
    }
    return order;
}

/* Items without a key are never equal. */
static int compare_keys(const struct source *a, const struct source *b)
{
    bool has_key = false;
    int order = compare_key_fields(a->record, a->item, b->item, &has_key);
    return has_key ? order : compare_places(a, b);
}

static int by_key_and_place(const void *first, const void *second)
{
    int order = compare_keys(first, second);
    return order != 0 ? order : compare_places(first, second);
}

static void merge_figure(const struct gv_report_field *field, struct sources sources, void *sum)
{
    struct gv_maybe_number total = {};
    GV_EACH (source, sources) {
        struct gv_maybe_number figure = gv_report_figure(field, source->item);
        bool is_better =
            field->merge == GV_MERGE_MIN ? figure.value < total.value : figure.value > total.value;
        if (field->merge == GV_MERGE_SUM && figure.is_known) {
            total = gv_known_number(total.value + figure.value);
        } else if (figure.is_known && (!total.is_known || is_better)) {
            total = figure;
        }
    }
    if (field->type == GV_REPORT_COUNT && total.value > (double)GV_REPORT_EXACT_COUNT) {
        total.value = (double)GV_REPORT_EXACT_COUNT;
    }
    if (total.is_known) {
        gv_member_set_figure(field, sum, total.value);
    }
}

static void merge_flag(const struct gv_report_field *field, struct sources sources, bool *any)
{
    GV_EACH (source, sources) {
        *any = *any || *(const bool *)gv_member_of(field, source->item);
    }
}

static void take_first(const struct gv_report_field *field, struct sources sources, void *sum)
{
    GV_EACH (source, sources) {
        if (gv_report_has(field, source->item)) {
            memcpy(gv_member_in(field, sum), gv_member_of(field, source->item),
                   gv_member_bytes(field));
            return;
        }
    }
}

/* These functions recurse only as deeply as the records nest, since none contains itself. */

static void merge_record(struct gv_report_memory *memory, const struct gv_report_record *record,
                         struct sources sources, void *sum);

static void merge_nested(struct gv_report_memory *memory, const struct gv_report_field *field,
                         struct sources sources, void *sum)
{
    struct sources nested = open_sources(memory, sources.count);
    GV_EACH (source, sources) {
        add_source(&nested, field->record(), gv_report_nested(field, source->item));
    }
    if (nested.count > 0) {
        merge_record(memory, field->record(), nested, gv_member_open(memory, field, sum));
    }
}

/* The sources that have the key of the one at `first`, in sources that are sorted by key. */
static struct sources run_at(struct sources sorted, size_t first)
{
    size_t end = first + 1;
    while (end < sorted.count && compare_keys(&sorted.items[first], &sorted.items[end]) == 0) {
        end += 1;
    }
    return (struct sources){.items = &sorted.items[first], .count = end - first};
}

static void join_lists(struct gv_report_memory *memory, const struct gv_report_field *field,
                       struct sources sources, struct gv_report_list *joined)
{
    const struct gv_report_record *record = field->record();
    size_t count = 0;
    GV_EACH (source, sources) {
        count += ((const struct gv_report_list *)gv_member_of(field, source->item))->count;
    }
    struct sources all = open_sources(memory, count);
    GV_EACH (source, sources) {
        add_list(&all, record, gv_member_of(field, source->item));
    }
    struct sources *runs = gv_report_take(memory, count * sizeof *runs); /* by their first place */
    if (all.count == 0 || runs == nullptr) {
        return;
    }
    qsort(all.items, all.count, sizeof *all.items, by_key_and_place);
    size_t run_count = 0;
    for (size_t first = 0; first < all.count; run_count++) {
        struct sources run = run_at(all, first);
        runs[run.items[0].place] = run;
        first += run.count;
    }
    (void)gv_list_open(memory, record, joined, run_count);
    for (size_t place = 0; joined->count < joined->room; place++) {
        if (runs[place].count > 0) {
            merge_record(memory, record, runs[place],
                         (char *)joined->items + joined->count++ * record->bytes);
        }
    }
}

static void merge_record(struct gv_report_memory *memory, const struct gv_report_record *record,
                         struct sources sources, void *sum)
{
    for (size_t i = 0; sum != nullptr && i < record->field_count; i++) {
        const struct gv_report_field *field = &record->fields[i];
        if (field->type == GV_REPORT_OBJECT || field->type == GV_REPORT_FLAT) {
            merge_nested(memory, field, sources, sum);
        } else if (field->merge == GV_MERGE_JOIN) {
            join_lists(memory, field, sources, gv_member_in(field, sum));
        } else if (field->merge == GV_MERGE_ANY) {
            merge_flag(field, sources, gv_member_in(field, sum));
        } else if (field->merge != GV_MERGE_FIRST && gv_member_is_figure(field)) {
            merge_figure(field, sources, sum);
        } else {
            take_first(field, sources, sum);
        }
    }
}

void *gv_report_merge(struct gv_report_memory *memory, const struct gv_report_record *record,
                      const void *list, void *sum)
{
    struct sources sources = open_sources(memory, ((const struct gv_report_list *)list)->count);
    add_list(&sources, record, list);
    merge_record(memory, record, sources, sum);
    return sum;
}
