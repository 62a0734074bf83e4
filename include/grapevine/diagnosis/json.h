/* json.h - reads and builds JSON of any shape. Pure. */
#ifndef GV_DIAGNOSIS_JSON_H
#define GV_DIAGNOSIS_JSON_H

#include <jansson.h>
#include <string.h>

/** The text of a member; "" when it is absent or no string. Borrowed. */
static inline const char *gv_json_text(const json_t *json, const char *name)
{
    const char *text = json_string_value(json_object_get(json, name));
    return text != NULL ? text : "";
}

static inline bool gv_json_is(const json_t *json, const char *name, const char *text)
{
    return strcmp(gv_json_text(json, name), text) == 0;
}

/** The first of `items` whose member `name` is `text`, or NULL. Borrowed. */
json_t *gv_json_find(const json_t *items, const char *name, const char *text);

/** The object `name` in `parent`, which is made if need be. Borrowed. */
json_t *gv_json_child(json_t *parent, const char *name);

struct gv_json_list {
    char text[2048];
};

/** An array of texts as "a, b and 3 more", with at most `shown_max` and as many as fit. */
struct gv_json_list gv_json_join(const json_t *texts, size_t shown_max);

#endif
