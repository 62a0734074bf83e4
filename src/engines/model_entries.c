/* model_entries.c - see model_entries.h. */
#include "engines/model_entries.h"

#include "grapevine/engines/info.h"
#include "grapevine/net/loop.h"
#include <stdlib.h>
#include <string.h>

void gv_model_entries_init(struct gv_model_entries *entries)
{
    uint64_t secret[2];
    gv_random_bytes(secret, sizeof secret);
    gv_map_init(&entries->by_model, GV_MEM_REGISTRY, GV_MODEL_ENTRIES_MAX, secret);
}

static void clear(struct gv_model_entries *entries)
{
    gv_map_deinit_with_values(&entries->by_model, GV_MEM_REGISTRY);
    gv_model_entries_init(entries);
}

void gv_model_entries_deinit(struct gv_model_entries *entries)
{
    clear(entries);
    gv_map_deinit(&entries->by_model);
}

static void put(struct gv_model_entries *entries, const char *model, const json_t *entry)
{
    char text[GV_MODEL_ENTRY_BYTES_MAX];
    struct gv_slice key = gv_slice_text(model);
    size_t len = json_dumpb(entry, text, sizeof text, JSON_COMPACT); /* more when it is too long */
    gv_mem_free(GV_MEM_REGISTRY, gv_map_take(&entries->by_model, key));
    if (len == 0 || len >= sizeof text) {
        return;
    }
    if (entries->by_model.count == GV_MODEL_ENTRIES_MAX) {
        clear(entries);
    }
    text[len] = '\0';
    char *kept = gv_mem_copy_text(GV_MEM_REGISTRY, text);
    if (kept != NULL && gv_map_put(&entries->by_model, key, kept) != GV_OK) {
        gv_mem_free(GV_MEM_REGISTRY, kept);
    }
}

void gv_model_entries_read(struct gv_model_entries *entries, struct gv_slice body)
{
    json_t *json = gv_json_parse(body);
    json_t *data = json_object_get(json, "data");
    size_t i;
    json_t *entry;
    json_array_foreach(data, i, entry)
    {
        const char *model = json_string_value(json_object_get(entry, "id"));
        if (model != NULL && strlen(model) < GV_WORKER_MODEL_MAX) {
            put(entries, model, entry);
        }
    }
    json_decref(json);
}

const char *gv_model_entries_find(const struct gv_model_entries *entries, const char *model)
{
    return gv_map_find(&entries->by_model, gv_slice_text(model));
}
