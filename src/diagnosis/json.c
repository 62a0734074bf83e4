/* json.c - see json.h. */
#include "grapevine/diagnosis/json.h"

#define REST_BYTES 40 /* for a separator and the number of the texts that are not shown */

json_t *gv_json_find(const json_t *items, const char *name, const char *text)
{
    size_t at = 0;
    while (at < json_array_size(items) && !gv_json_is(json_array_get(items, at), name, text)) {
        at++;
    }
    return json_array_get(items, at);
}

json_t *gv_json_child(json_t *parent, const char *name)
{
    if (json_object_get(parent, name) == NULL) {
        json_object_set_new(parent, name, json_object());
    }
    return json_object_get(parent, name);
}

struct gv_json_list gv_json_join(const json_t *texts, size_t shown_max)
{
    struct gv_json_list out = {""};
    for (size_t i = 0, len = 0; i < json_array_size(texts); i++) {
        const json_t *text = json_array_get(texts, i);
        size_t room = sizeof out.text - len;
        if (i == shown_max || json_string_length(text) + REST_BYTES > room) {
            (void)snprintf(out.text + len, room, i > 0 ? " and %zu more" : "%zu (too long to show)",
                           json_array_size(texts) - i);
            break;
        }
        len += (size_t)snprintf(out.text + len, room, "%s%s", i > 0 ? ", " : "",
                                json_is_string(text) ? json_string_value(text) : "");
    }
    return out;
}
