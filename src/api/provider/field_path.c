/* field_path.c - see field_path.h. */
#include "api/provider/field_path.h"

#include "grapevine/api/provider_dialect.h"
#include "grapevine/http/escape.h"
#include "grapevine/http/splice.h"

#define NAME_BYTES "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-"

/* Move the text of `*path` before any of `marks` to `word`. */
static void take_word(struct gv_slice *path, const char *marks, char word[GV_PROVIDER_FIELD_MAX])
{
    size_t len = 0;
    while (len < path->len && strchr(marks, path->data[len]) == NULL) {
        len += 1;
    }
    (void)gv_slice_copy_text(gv_slice_of(path->data, len), word, GV_PROVIDER_FIELD_MAX);
    *path = gv_slice_of(path->data + len, path->len - len);
}

static bool take_mark(struct gv_slice *path, char mark)
{
    bool is_there = path->len > 0 && path->data[0] == (uint8_t)mark;
    *path = is_there ? gv_slice_of(path->data + 1, path->len - 1) : *path;
    return is_there;
}

static bool has_string(struct gv_slice object, const char *name, const char *text)
{
    struct gv_slice value;
    return gv_splice_find(object, name, &value) && value.data[0] == '"' &&
           gv_escape_equals(gv_slice_of(value.data + 1, value.len - 2), text);
}

/* Each call takes one step off the path, so the path limits the depth, and the text does not. */
/* NOLINTNEXTLINE(misc-no-recursion) */
bool gv_field_path_walk(struct gv_slice json, struct gv_slice path, gv_field_path_fn visit,
                        void *owner)
{
    if (path.len == 0) {
        return visit(owner, json);
    }
    char name[GV_PROVIDER_FIELD_MAX];
    struct gv_slice value;
    if (take_mark(&path, '[')) {
        char wanted[GV_PROVIDER_FIELD_MAX];
        take_word(&path, "=]", name);
        (void)take_mark(&path, '=');
        take_word(&path, "]", wanted);
        (void)take_mark(&path, ']');
        while (gv_splice_next(&json, &value)) {
            if ((name[0] == '\0' || has_string(value, name, wanted)) &&
                gv_field_path_walk(value, path, visit, owner)) {
                return true;
            }
        }
        return false;
    }
    (void)take_mark(&path, '.');
    take_word(&path, ".[", name);
    for (struct gv_slice member; gv_splice_next_member(&json, &member, &value);) {
        if (gv_escape_equals(member, name) && gv_field_path_walk(value, path, visit, owner)) {
            return true;
        }
    }
    return false;
}

static bool keep_if_set(void *owner, struct gv_slice value)
{
    struct gv_slice *found = owner;
    bool is_set = !gv_slice_is(value, "null");
    *found = is_set ? value : *found;
    return is_set;
}

bool gv_field_path_find(struct gv_slice json, const char *path, struct gv_slice *value)
{
    return gv_field_path_walk(json, gv_slice_text(path), keep_if_set, value);
}

bool gv_field_path_begins_with(const char *path, struct gv_slice name)
{
    char first[GV_PROVIDER_FIELD_MAX];
    struct gv_slice rest = gv_slice_text(path);
    take_word(&rest, ".[", first);
    return gv_escape_equals(name, first);
}

bool gv_field_path_names_member(const char *path)
{
    for (size_t len; (len = strspn(path, NAME_BYTES)) > 0; path += 1) {
        path += len;
        if (*path == '\0') {
            return true;
        }
        while (strncmp(path, "[]", 2) == 0) {
            path += 2;
        }
        if (*path != '.') {
            return false;
        }
    }
    return false;
}
