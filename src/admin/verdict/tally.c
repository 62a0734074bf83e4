/* tally.c - see tally.h. */
#include "admin/verdict/tally.h"

#include "admin/dashboard/dashboard.h"

#include <string.h>

#define COUNT_MAX ((json_int_t)1 << 48) /* so that no sum overflows */
#define DEPTH_MAX 4
#define LEADERS   3

static bool has_room(const json_t *tally, const char *name)
{
    return json_object_get(tally, name) != NULL || json_object_size(tally) < GV_TALLY_MEMBERS_MAX;
}

static json_t *part_of(json_t *tally, const char *name)
{
    if (json_object_get(tally, name) == NULL && has_room(tally, name)) {
        json_object_set_new(tally, name, json_object());
    }
    return json_object_get(tally, name);
}

static void count_in(json_t *tally, const char *name, json_int_t count)
{
    json_int_t before = json_integer_value(json_object_get(tally, name));
    if (count <= 0 || count > COUNT_MAX || before > COUNT_MAX || !has_room(tally, name)) {
        return;
    }
    json_int_t greater = before > count ? before : count;
    json_object_set_new(tally, name,
                        json_integer(strcmp(name, "longest_ms") == 0 ? greater : before + count));
}

json_t *gv_tally_part(json_t *tally, const char *name)
{
    json_t *visible = gv_dashboard_text(name);
    json_t *part = part_of(tally, json_string_value(visible));
    json_decref(visible);
    return part;
}

void gv_tally_count(json_t *tally, const char *name, json_int_t count)
{
    json_t *visible = gv_dashboard_text(name);
    if (json_string_length(visible) > 0) {
        count_in(tally, json_string_value(visible), count);
    }
    json_decref(visible);
}

static void add_below(json_t *sum, json_t *more, unsigned depth)
{
    const char *name;
    json_t *value;
    json_object_foreach(more, name, value)
    {
        if (json_is_object(value) && depth < DEPTH_MAX) {
            add_below(part_of(sum, name), value, depth + 1);
        } else {
            count_in(sum, name, json_integer_value(value));
        }
    }
}

void gv_tally_add(json_t *sum, json_t *more)
{
    add_below(sum, more, 1);
}

static const char *find_greatest(json_t *counts)
{
    const char *greatest = NULL;
    const char *name;
    json_t *count;
    json_object_foreach(counts, name, count)
    {
        if (greatest == NULL || json_number_value(count) > gv_tally_get(counts, greatest)) {
            greatest = name;
        }
    }
    return greatest;
}

/* How many bytes of a name are shown. The cut is between two characters, since JSON needs UTF-8. */
static int shown_bytes(const char *name)
{
    size_t len = strnlen(name, 200);
    while (len > 0 && ((unsigned char)name[len] & 0xc0) == 0x80) {
        len -= 1;
    }
    return (int)len;
}

struct gv_tally_text gv_tally_leaders(json_t *counts, double total)
{
    struct gv_tally_text out = {""};
    json_t *rest = json_copy(counts);
    size_t len = 0;
    const char *name;
    for (unsigned i = 0; i < LEADERS && (name = find_greatest(rest)) != NULL; i++) {
        char share[16] = "";
        if (gv_tally_get(rest, name) < total) {
            (void)snprintf(share, sizeof share, " (%.0f%%)",
                           100 * gv_tally_get(rest, name) / total);
        }
        (void)snprintf(out.text + len, sizeof out.text - len, "%s%.*s%s", i > 0 ? ", " : "",
                       shown_bytes(name), name, share);
        len = strlen(out.text);
        json_object_del(rest, name);
    }
    if (json_object_size(rest) > 0) {
        (void)snprintf(out.text + len, sizeof out.text - len, " and %s%zu more",
                       json_object_size(counts) >= GV_TALLY_MEMBERS_MAX ? "at least " : "",
                       json_object_size(rest));
    }
    json_decref(rest);
    return out;
}
