/* lists.c - works on the simple lists and maps of records/basics.def; see report.h. */
#include "grapevine/report/report.h"

#include <string.h>

/* A joined text goes into sentences and table cells, so texts that would make it longer than this
 * are only counted. */
constexpr size_t JOINED_BYTES = 2008;

void gv_report_add_line(struct gv_report_memory *memory, struct gv_report_line_list *lines,
                        const char *text)
{
    GV_REPORT_APPEND(memory, lines, &(struct gv_report_line){text});
}

const char *gv_report_join(struct gv_report_memory *memory, const struct gv_report_line_list *lines,
                           size_t shown_max)
{
    const char *joined = "";
    for (size_t i = 0; i < lines->count; i++) {
        const char *text = lines->items[i].text;
        if (i == shown_max || strlen(joined) + strlen(text) > JOINED_BYTES) {
            return i > 0 ? gv_report_print(memory, "%s and %zu more", joined, lines->count - i)
                         : gv_report_print(memory, "%zu (too long to show)", lines->count);
        }
        joined = gv_report_print(memory, "%s%s%s", joined, i > 0 ? ", " : "", text);
    }
    return joined;
}

uint64_t gv_report_count_of(const struct gv_report_named_count_list *map, const char *name)
{
    GV_EACH (entry, *map) {
        if (strcmp(entry->name, name) == 0) {
            return entry->count;
        }
    }
    return 0;
}

struct gv_maybe_number gv_report_number_of(const struct gv_report_named_number_list *map,
                                           const char *name)
{
    GV_EACH (entry, *map) {
        if (strcmp(entry->name, name) == 0) {
            return gv_known_number(entry->number);
        }
    }
    return (struct gv_maybe_number){};
}
