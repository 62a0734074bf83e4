/* stored.c - see stored.h. */
#include "grapevine/api/stored.h"

#include "grapevine/api/path.h"
#include "grapevine/http/splice.h"

enum gv_api gv_stored_response_api(void)
{
    return GV_API_RESPONSES;
}

/* A POST to one of these, or to a path below it such as /v1/images/edits, makes an item. */
static const char *const media_collections[] = {"/v1/videos", "/v1/meshes", "/v1/images"};
#define MEDIA_COUNT (sizeof media_collections / sizeof media_collections[0])

bool gv_stored_is_made(enum gv_api api, const struct gv_head *head)
{
    const char *collection = gv_api_get(api)->collection;
    if (collection == NULL || head->method != GV_METHOD_POST) {
        return false;
    }
    bool is_made = gv_slice_is(head->path, collection);
    for (size_t i = 0; gv_api_get(api)->is_opaque && i < MEDIA_COUNT && !is_made; i++) {
        is_made = gv_slice_starts_with(head->path, media_collections[i]);
    }
    return is_made;
}

bool gv_stored_read_id(struct gv_new_id *new_id, struct gv_slice bytes, struct gv_slice *id)
{
    static const struct gv_walk_place places[] = {
        {.path = GV_SLICE("id")}, {.path = GV_SLICE("response.id")}, {.meaning = 0}};
    struct gv_walk_find find;
    while (!new_id->is_read && gv_member_walk_next(&new_id->walk, places, &bytes, &find)) {
        if (find.kind == GV_WALK_STRING) {
            *id = gv_member_walk_collect(&find, new_id->text, sizeof new_id->text);
            new_id->is_read = find.is_last;
            return find.offset + find.part.len <= sizeof new_id->text && find.is_last &&
                   gv_path_is_id(*id);
        }
    }
    return false;
}

/* The segment of `path` that follows `collection`; empty: there is none. */
static struct gv_slice segment_below(const char *collection, struct gv_slice path)
{
    size_t from = collection == NULL ? path.len : strlen(collection) + 1;
    if (from >= path.len || path.data[from - 1] != '/' || !gv_slice_starts_with(path, collection)) {
        return gv_slice_of(NULL, 0);
    }
    const uint8_t *slash = memchr(path.data + from, '/', path.len - from);
    return gv_slice_of(path.data + from,
                       (slash == NULL ? path.len : (size_t)(slash - path.data)) - from);
}

const char *gv_stored_find(enum gv_api api, struct gv_slice path, struct gv_slice previous,
                           struct gv_slice *id)
{
    const char *collection = gv_api_get(GV_API_RESPONSES)->collection;
    *id = previous;
    for (size_t i = 0; gv_api_get(api)->is_opaque && i <= MEDIA_COUNT && id->len == 0; i++) {
        collection = i > 0 ? media_collections[i - 1] : collection;
        *id = segment_below(collection, path);
    }
    return id->len <= GV_STORED_ID_BYTES_MAX && gv_path_is_id(*id) ? collection : NULL;
}

bool gv_stored_is_running(struct gv_slice json)
{
    struct gv_slice status;
    return gv_splice_find(json, "status", &status) &&
           (gv_escape_equals(status, "\"queued\"") || gv_escape_equals(status, "\"in_progress\""));
}
