/* tally.c - see tally.h. */
#include "grapevine/diagnosis/tally.h"

constexpr size_t LEADERS = 3;
constexpr size_t SHOWN_BYTES = 200;

/* The key is the first member of every item of a map. */
void *gv_tally_entry(struct gv_report_memory *memory, struct gv_report_list *map, size_t bytes,
                     const char *name)
{
    /* Few names need escapes, so most are found as they are. */
    void *entry = gv_report_find(map->items, map->count, bytes, 0, name);
    if (entry != nullptr) {
        return entry;
    }
    struct gv_report_memory scratch;
    gv_report_memory_init(&scratch);
    const char *key = gv_report_text(&scratch, name);
    entry = gv_report_find(map->items, map->count, bytes, 0, key);
    const char **item = gv_report_take(&scratch, bytes);
    if (entry == nullptr && item != nullptr && map->count < GV_TALLY_MEMBERS_MAX) {
        *item = gv_report_string(memory, key);
        gv_report_insert(memory, map, (const void *)item, bytes, nullptr, SIZE_MAX);
        entry = gv_report_find(map->items, map->count, bytes, 0, key);
    }
    gv_report_memory_deinit(&scratch);
    return entry;
}

void gv_tally_count(struct gv_report_memory *memory, struct gv_report_named_count_list *counts,
                    const char *name, uint64_t count)
{
    struct gv_report_named_count *entry =
        name[0] != '\0' ? GV_TALLY_ENTRY(memory, counts, name) : nullptr;
    if (entry != nullptr) {
        entry->count += count;
    }
}

static void cut_causes(struct gv_report_failure_cause_list *causes)
{
    GV_TALLY_CUT(causes);
    GV_EACH (cause, *causes) {
        GV_TALLY_CUT(&cause->failures.statuses);
        GV_TALLY_CUT(&cause->failures.workers);
        GV_TALLY_CUT(&cause->failures.senders);
        GV_TALLY_CUT(&cause->failures.models);
    }
}

struct gv_report_part gv_tally_merge(struct gv_report_memory *memory,
                                     const struct gv_report_part_list *parts)
{
    struct gv_report_part sum = GV_REPORT_MERGE(memory, part, parts);
    cut_causes(&sum.causes.service);
    cut_causes(&sum.causes.capacity);
    cut_causes(&sum.causes.client);
    GV_TALLY_CUT(&sum.waits);
    return sum;
}

static bool is_greater(const void *first, const void *second)
{
    const struct gv_report_named_count *a = first;
    const struct gv_report_named_count *b = second;
    return a->count > b->count;
}

/* How many bytes of a name are shown. The cut is between two characters, since JSON needs UTF-8. */
static int shown_bytes(const char *name)
{
    size_t len = strnlen(name, SHOWN_BYTES);
    while (len > 0 && ((unsigned char)name[len] & 0xc0) == 0x80) {
        len -= 1;
    }
    return (int)len;
}

const char *gv_tally_leaders(struct gv_report_memory *memory,
                             const struct gv_report_named_count_list *counts, uint64_t total)
{
    struct gv_report_named_count_list leaders = {};
    GV_EACH (count, *counts) {
        GV_REPORT_INSERT(memory, &leaders, count, is_greater, LEADERS);
    }
    const char *text = "";
    GV_EACH (leader, leaders) {
        text = gv_report_print(memory, "%s%s%.*s", text, leader > leaders.items ? ", " : "",
                               shown_bytes(leader->name), leader->name);
        if (leader->count < total) {
            text = gv_report_print(memory, "%s (%.0f%%)", text,
                                   100 * (double)leader->count / (double)total);
        }
    }
    if (counts->count <= LEADERS) {
        return text;
    }
    return gv_report_print(memory, "%s and %s%zu more", text,
                           counts->count >= GV_TALLY_MEMBERS_MAX ? "at least " : "",
                           counts->count - LEADERS);
}
