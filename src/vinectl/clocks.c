/* clocks.c - see clocks.h. */
#include "vinectl/clocks.h"

bool clock_is_wrong(const struct answers *answers, const char *node, json_int_t *offset_ms)
{
    size_t measured_count = 0;
    size_t off_count = 0;
    *offset_ms = 0;
    for (size_t i = 0; i < answers->count; i++) {
        const json_t *member = item_with(answers->items[i].json, "members", "name", node);
        const json_t *offset = json_object_get(member, "clock_offset_ms");
        measured_count += offset != NULL;
        if (offset != NULL && flag_of(member, "clock_off")) {
            off_count += 1;
            *offset_ms = json_integer_value(offset);
        }
    }
    return 2 * off_count > measured_count;
}
