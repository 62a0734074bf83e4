/*
 * pod_cache.c - see pod_cache.h.
 */
#include "admin/discovery/pod_cache.h"

#include <ctype.h>

#define PAGE_PODS 100 /* few, because a page is parsed in one turn of the loop */

const struct gv_config_list *gv_pod_selector(const struct gv_config *config, enum gv_pod_role role)
{
    const struct gv_config_list *selectors[GV_POD_ROLE_COUNT] = {
        [GV_POD_REGULAR] = &config->selector,
        [GV_POD_PREFILL] = &config->prefill_selector,
        [GV_POD_DECODE] = &config->decode_selector,
        [GV_POD_ROUTER] = &config->router_selector};
    return selectors[role];
}

void gv_pod_cache_init(struct gv_pod_cache *cache, const struct gv_config *config,
                       enum gv_pod_role role)
{
    *cache = (struct gv_pod_cache){.config = config, .role = role};
    gv_buf_init(&cache->input, GV_MEM_GENERAL, GV_POD_CACHE_BYTES_MAX);
}

void gv_pod_cache_deinit(struct gv_pod_cache *cache)
{
    json_decref(cache->pods);
    json_decref(cache->next_pods);
    gv_buf_deinit(&cache->input);
}

void gv_pod_cache_relist(struct gv_pod_cache *cache)
{
    json_decref(cache->next_pods);
    cache->next_pods = NULL;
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

enum gv_err gv_pod_cache_request(struct gv_pod_cache *cache, uint64_t timeout_s,
                                 struct gv_buf *target)
{
    const struct gv_config_list *selector = gv_pod_selector(cache->config, cache->role);
    gv_buf_reset(&cache->input);
    enum gv_err err = gv_buf_append_text(target, "/api/v1");
    if (err == GV_OK) {
        err = append_value(target, "/namespaces/", cache->config->service_discovery_namespace);
    }
    if (err == GV_OK && cache->is_watching) {
        err = gv_buf_append_format(target,
                                   "/pods?watch=true&allowWatchBookmarks=true&timeoutSeconds=%u",
                                   (unsigned)timeout_s);
    } else if (err == GV_OK) {
        err = gv_buf_append_format(target, "/pods?limit=%d", PAGE_PODS);
    }
    for (size_t i = 0; err == GV_OK && i < selector->count; i++) {
        err = append_value(target, i == 0 ? "&labelSelector=" : "%2C", selector->items[i]);
    }
    const char *position = cache->is_watching ? "&resourceVersion=" : "&continue=";
    return err == GV_OK ? append_value(target, position, cache->position) : err;
}

/* ---- answers ---- */

/* A NUL in any string of any pod must not make the whole list unreadable. */
static json_t *take_input(struct gv_pod_cache *cache)
{
    struct gv_slice text = gv_buf_slice(&cache->input);
    json_t *json = json_loadb((const char *)text.data, text.len,
                              JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL, NULL);
    gv_buf_clear(&cache->input);
    return json;
}

static enum gv_err set_position(struct gv_pod_cache *cache, const json_t *object, const char *field)
{
    struct gv_slice text = gv_slice_text(gv_kube_metadata(object, field));
    return text.len > 0 && gv_slice_copy_text(text, cache->position, sizeof cache->position)
               ? GV_OK
               : GV_EPROTO;
}

/* `value` is moved; NULL removes the pod. */
static enum gv_err set_pod(json_t *pods, const json_t *pod, json_t *value)
{
    char name[GV_POD_NAME_BYTES];
    gv_pod_name(pod, name);
    (void)json_object_del(pods, name);
    if (value == NULL) {
        return GV_OK;
    }
    if (json_object_size(pods) == GV_POD_CACHE_PODS_MAX) {
        json_decref(value);
        return GV_EFULL;
    }
    return json_object_set_new_nocheck(pods, name, value) == 0 ? GV_OK : GV_ENOMEM;
}

static enum gv_err read_event(struct gv_pod_cache *cache, const json_t *event)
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
    return set_pod(cache->pods, object,
                   is_deleted ? NULL : gv_pod_read(object, cache->role, cache->config));
}

/* A watch has one event per line. */
enum gv_err gv_pod_cache_feed(struct gv_pod_cache *cache, struct gv_slice bytes)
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

static enum gv_err read_page(struct gv_pod_cache *cache, const json_t *page)
{
    const json_t *items = json_object_get(page, "items");
    bool is_last = gv_kube_metadata(page, "continue")[0] == '\0';
    if (!json_is_array(items) && !json_is_null(items)) {
        return GV_EPROTO;
    }
    if (cache->next_pods == NULL) {
        cache->next_pods = json_object();
        cache->matched_count = 0;
        cache->ready_count = 0;
    }
    enum gv_err err = set_position(cache, page, is_last ? "resourceVersion" : "continue");
    for (size_t i = 0; err == GV_OK && i < json_array_size(items); i++) {
        const json_t *pod = json_array_get(items, i);
        cache->matched_count += 1;
        cache->ready_count += gv_pod_is_ready(pod) ? 1 : 0;
        err = set_pod(cache->next_pods, pod, gv_pod_read(pod, cache->role, cache->config));
    }
    if (err == GV_OK && is_last) {
        json_decref(cache->pods);
        cache->pods = cache->next_pods;
        cache->next_pods = NULL;
        cache->is_watching = true;
    }
    return err;
}

enum gv_err gv_pod_cache_end(struct gv_pod_cache *cache)
{
    if (cache->is_watching) {
        return GV_OK; /* an incomplete event comes again with the next watch */
    }
    json_t *page = take_input(cache);
    enum gv_err err = read_page(cache, page);
    json_decref(page);
    return err;
}
