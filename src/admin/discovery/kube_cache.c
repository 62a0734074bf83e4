/*
 * kube_cache.c - see kube_cache.h.
 */
#include "admin/discovery/kube_cache.h"

#include <ctype.h>

#define PAGE_OBJECTS 100 /* few, because a page is parsed in one turn of the loop */

void gv_kube_cache_init(struct gv_kube_cache *cache, struct gv_kube_query query)
{
    *cache = (struct gv_kube_cache){.query = query};
    gv_buf_init(&cache->input, GV_MEM_GENERAL, GV_KUBE_CACHE_BYTES_MAX);
}

void gv_kube_cache_deinit(struct gv_kube_cache *cache)
{
    json_decref(cache->objects);
    json_decref(cache->next_objects);
    gv_buf_deinit(&cache->input);
}

void gv_kube_cache_relist(struct gv_kube_cache *cache)
{
    json_decref(cache->next_objects);
    cache->next_objects = NULL;
    cache->is_watching = false;
    cache->position[0] = '\0';
}

/* ---- requests ---- */

/* Append `prefix` and the percent-encoded `value`, or nothing if that is empty. */
static enum gv_err append_value(struct gv_buf *out, const char *prefix, const char *value)
{
    enum gv_err err = value[0] != '\0' ? gv_buf_append_text(out, prefix) : GV_OK;
    for (; err == GV_OK && *value != '\0'; value++) {
        unsigned char byte = (unsigned char)*value;
        err = gv_buf_append_format(out, isalnum(byte) || byte == '-' ? "%c" : "%%%02X", byte);
    }
    return err;
}

static enum gv_err append_path(struct gv_buf *out, const struct gv_kube_query *query)
{
    enum gv_err err = query->group != NULL ? gv_buf_append_format(out, "/apis/%s", query->group)
                                           : gv_buf_append_text(out, "/api/v1");
    err = err != GV_OK ? err : append_value(out, "/namespaces/", query->space);
    return err != GV_OK ? err : gv_buf_append_format(out, "/%s", query->resource);
}

enum gv_err gv_kube_cache_request(struct gv_kube_cache *cache, uint64_t timeout_s,
                                  struct gv_buf *target)
{
    const struct gv_config_list *selector = &cache->query.selector;
    gv_buf_reset(&cache->input);
    enum gv_err err = append_path(target, &cache->query);
    if (err == GV_OK && cache->is_watching) {
        err = gv_buf_append_format(target, "?watch=true&allowWatchBookmarks=true&timeoutSeconds=%u",
                                   (unsigned)timeout_s);
    } else if (err == GV_OK) {
        err = gv_buf_append_format(target, "?limit=%d", PAGE_OBJECTS);
    }
    for (size_t i = 0; err == GV_OK && i < selector->count; i++) {
        err = append_value(target, i == 0 ? "&labelSelector=" : "%2C", selector->items[i]);
    }
    /* With this selector, a Role that names the object in `resourceNames` is enough. */
    if (err == GV_OK && cache->query.name != NULL) {
        err = append_value(target, "&fieldSelector=metadata.name%3D", cache->query.name);
    }
    const char *position = cache->is_watching ? "&resourceVersion=" : "&continue=";
    return err == GV_OK ? append_value(target, position, cache->position) : err;
}

/* ---- answers ---- */

/* A NUL in any string of any object must not make the whole list unreadable. */
static json_t *take_input(struct gv_kube_cache *cache)
{
    struct gv_slice text = gv_buf_slice(&cache->input);
    json_t *json = json_loadb((const char *)text.data, text.len,
                              JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL, NULL);
    gv_buf_clear(&cache->input);
    return json;
}

static enum gv_err set_position(struct gv_kube_cache *cache, const json_t *object,
                                const char *field)
{
    struct gv_slice text = gv_slice_text(gv_kube_metadata(object, field));
    return text.len > 0 && gv_slice_copy_text(text, cache->position, sizeof cache->position)
               ? GV_OK
               : GV_EPROTO;
}

/* `value` is moved; NULL removes the object. */
static enum gv_err set_object(json_t *objects, const json_t *object, json_t *value)
{
    char name[GV_KUBE_NAME_BYTES];
    gv_kube_name(object, name);
    (void)json_object_del(objects, name);
    if (value == NULL) {
        return GV_OK;
    }
    if (json_object_size(objects) == GV_KUBE_CACHE_OBJECTS_MAX) {
        json_decref(value);
        return GV_EFULL;
    }
    return json_object_set_new_nocheck(objects, name, value) == 0 ? GV_OK : GV_ENOMEM;
}

static enum gv_err read_event(struct gv_kube_cache *cache, const json_t *event)
{
    const char *type = json_string_value(json_object_get(event, "type"));
    const json_t *object = json_object_get(event, "object");
    if (type == NULL) {
        return GV_EPROTO;
    }
    if (strcmp(type, "ERROR") == 0) {
        cache->error = gv_kube_status_read(object);
        return cache->error.code == 410 ? GV_ESTALE : GV_EREFUSED;
    }
    enum gv_err err = set_position(cache, object, "resourceVersion");
    if (err != GV_OK || strcmp(type, "BOOKMARK") == 0) {
        return err;
    }
    bool is_deleted = strcmp(type, "DELETED") == 0;
    return set_object(cache->objects, object,
                      is_deleted ? NULL : cache->query.read(object, cache->query.context));
}

/* A watch has one event per line. */
enum gv_err gv_kube_cache_feed(struct gv_kube_cache *cache, struct gv_slice bytes)
{
    enum gv_err err = GV_OK;
    while (err == GV_OK && bytes.len > 0) {
        const uint8_t *end = cache->is_watching ? memchr(bytes.data, '\n', bytes.len) : NULL;
        size_t len = end != NULL ? (size_t)(end - bytes.data) + 1 : bytes.len;
        err = gv_buf_append(&cache->input, gv_slice_of(bytes.data, len));
        bytes = gv_slice_of(bytes.data + len, bytes.len - len);
        if (err == GV_OK && end != NULL) {
            json_t *event = take_input(cache);
            err = read_event(cache, event);
            json_decref(event);
        }
    }
    return err;
}

static enum gv_err read_page(struct gv_kube_cache *cache, const json_t *page)
{
    const json_t *items = json_object_get(page, "items");
    bool is_last = gv_kube_metadata(page, "continue")[0] == '\0';
    if (!json_is_array(items) && !json_is_null(items)) {
        return GV_EPROTO;
    }
    if (cache->next_objects == NULL) {
        cache->next_objects = json_object();
        cache->matched_count = 0;
        cache->ready_count = 0;
    }
    enum gv_err err = set_position(cache, page, is_last ? "resourceVersion" : "continue");
    for (size_t i = 0; err == GV_OK && i < json_array_size(items); i++) {
        const json_t *object = json_array_get(items, i);
        cache->matched_count += 1;
        cache->ready_count += gv_kube_is_ready(object) ? 1 : 0;
        err = set_object(cache->next_objects, object,
                         cache->query.read(object, cache->query.context));
    }
    if (err == GV_OK && is_last) {
        json_decref(cache->objects);
        cache->objects = cache->next_objects;
        cache->next_objects = NULL;
        cache->is_watching = true;
    }
    return err;
}

enum gv_err gv_kube_cache_end(struct gv_kube_cache *cache)
{
    if (cache->is_watching) {
        return GV_OK; /* an incomplete event comes again with the next watch */
    }
    json_t *page = take_input(cache);
    enum gv_err err = read_page(cache, page);
    json_decref(page);
    return err;
}
