/*
 * json_input.c - see json_input.h.
 */
#include "admin/json_input.h"

#include "grapevine/config/variable.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

/* `token` is the rest of jansson's message, from the token at which it stopped. "": not known. */
static const char *likely_cause(const char *token)
{
    static const struct {
        const char *beginning;
        const char *cause;
    } causes[] = {{"''", "; JSON requires double quotes"},
                  {"/", "; JSON has no comments"},
                  {"#", "; JSON has no comments"},
                  {"`", "; remove the lines with ```"},
                  {"}", "; is there a comma too many, or a value missing?"},
                  {"]", "; is there a comma too many, or a value missing?"},
                  {"\\", "; remove the backslashes in front of quotes"},
                  {"\"{", "; the object was encoded twice"},
                  {"NaN'", "; JSON has no NaN"},
                  {"Infinity'", "; JSON has no Infinity"},
                  {"True'", "; JSON wants true"},
                  {"False'", "; JSON wants false"},
                  {"None'", "; JSON wants null"}};
    for (size_t i = 0; i < sizeof causes / sizeof causes[0]; i++) {
        if (gv_slice_starts_with(gv_slice_text(token), causes[i].beginning)) {
            return causes[i].cause;
        }
    }
    return (unsigned char)token[0] >= 0x80 ? "; JSON requires plain quotes and spaces" : "";
}

static void describe(const json_error_t *error, char why[GV_JSON_INPUT_WHY_BYTES])
{
    static const char near[] = " near '";
    const char *quoted = strstr(error->text, near);
    int len = quoted != NULL ? (int)(quoted - error->text) : (int)strlen(error->text);
    const char *cause = json_error_code(error) == json_error_invalid_utf8 ? "; save it as UTF-8"
                        : quoted != NULL ? likely_cause(quoted + sizeof near - 1)
                                         : "";
    (void)snprintf(why, GV_JSON_INPUT_WHY_BYTES, "line %d, column %d: %.*s%s", error->line,
                   error->column, len, error->text, cause);
}

json_t *gv_json_input_parse(struct gv_slice text, char why[GV_JSON_INPUT_WHY_BYTES])
{
    if (gv_variable_trim(text).len == 0) {
        (void)snprintf(why, GV_JSON_INPUT_WHY_BYTES, "it is empty");
        return NULL;
    }
    if (memchr(text.data, '\0', text.len) != NULL) {
        (void)snprintf(why, GV_JSON_INPUT_WHY_BYTES, "it has a NUL byte; save it as UTF-8");
        return NULL;
    }
    json_error_t error;
    json_t *json = json_loadb((const char *)text.data, text.len, JSON_REJECT_DUPLICATES, &error);
    if (json == NULL) {
        describe(&error, why);
    } else if (!json_is_object(json)) {
        (void)snprintf(why, GV_JSON_INPUT_WHY_BYTES, "it is an array, where {...} is expected");
        json_decref(json);
        json = NULL;
    }
    return json;
}

bool gv_json_input_is_name(const char *given, const char *name)
{
    for (;; given++, name++) {
        given += strspn(given, "_- ");
        name += strspn(name, "_");
        if (tolower((unsigned char)*given) != *name) {
            return false;
        }
        if (*name == '\0') {
            return true;
        }
    }
}

json_t *gv_json_input_find(const json_t *object, const char *name)
{
    json_t *value = json_object_get(object, name);
    if (value != NULL && !json_is_null(value)) {
        return value;
    }
    json_t *members = (json_t *)(uintptr_t)object; /* jansson iterates only without const */
    const char *given;
    json_object_foreach(members, given, value)
    {
        if (!json_is_null(value) && gv_json_input_is_name(given, name)) {
            return value;
        }
    }
    return NULL;
}

struct gv_slice gv_json_input_text(const json_t *value)
{
    return gv_variable_trim(gv_slice_text(json_is_string(value) ? json_string_value(value) : ""));
}
