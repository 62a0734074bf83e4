/*
 * selection.h - which rows of a table are shown, and in which order: --filter, --sort and --limit.
 *
 * A selection changes what is shown, never a verdict or an exit code.
 */
#ifndef GV_VINECTL_SELECTION_H
#define GV_VINECTL_SELECTION_H

#include "vinectl/table.h"
#include "vinectl/vinectl.h"

static inline bool selection_is_given(const struct selection *selection)
{
    return selection->filter_count > 0 || selection->sort != NULL || selection->limit > 0;
}

/** The JSON of a field in that of its record, such as the `items` of a selection. */
#define MEMBER(json, record, field) json_object_get(json, GV_REPORT_NAME(record, field))

/** For qsort(): the descending order of two numbers. */
static inline int highest_first(uint64_t first, uint64_t second)
{
    return (first < second) - (first > second);
}

/**
 * Leave in `table` the selected rows, in their order. `items` is NULL, or an array with one item
 * for each row, which is changed alike. false: a column does not exist, and a message was printed.
 */
bool selection_apply(const struct selection *selection, struct table *table, json_t *items);

#endif
