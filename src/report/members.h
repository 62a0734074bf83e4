/* members.h - reads and writes the members of any record's struct, by their descriptors. Pure. */
#ifndef GV_REPORT_MEMBERS_H
#define GV_REPORT_MEMBERS_H

#include "grapevine/report/memory.h"

static inline void *gv_member_in(const struct gv_report_field *field, void *item)
{
    return (char *)item + field->offset;
}

static inline const char *gv_member_text(const struct gv_report_field *field, const void *item)
{
    return gv_or_empty(*(const char *const *)gv_member_of(field, item));
}

static inline const void *gv_list_item(const struct gv_report_record *record,
                                       const struct gv_report_list *list, size_t at)
{
    return (const char *)list->items + at * record->bytes;
}

/** The size of a member that is no OBJECT or FLAT. */
size_t gv_member_bytes(const struct gv_report_field *field);

/** Set a figure. A double holds every valid count exactly. */
void gv_member_set_figure(const struct gv_report_field *field, void *item, double value);

/** The struct of an OBJECT or FLAT field, which is made if it may be absent. NULL without memory.
 */
void *gv_member_open(struct gv_report_memory *memory, const struct gv_report_field *field,
                     void *item);

/** Make `list` empty, with zeroed room for `count` items. false without memory. */
bool gv_list_open(struct gv_report_memory *memory, const struct gv_report_record *record,
                  struct gv_report_list *list, size_t count);

#endif
