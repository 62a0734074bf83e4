/* model_list.c - see model_list.h. One allocation has the header, the names, their hashes and their
 * texts, in this order. */
#include "routing/workers/registry/model_list.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/list.h"
#include "grapevine/base/mem.h"
#include <string.h>

static struct gv_model_list *allocate(const char *const *names, uint32_t count)
{
    size_t text_bytes = 0;
    for (uint32_t i = 0; i < count; i++) {
        text_bytes += strlen(names[i]) + 1;
    }
    return gv_mem_new(GV_MEM_REGISTRY, sizeof(struct gv_model_list) +
                                           count * (sizeof(char *) + sizeof(uint32_t)) +
                                           text_bytes);
}

static bool has(const struct gv_model_list *list, uint32_t hash, const char *name)
{
    for (uint32_t i = 0; i < list->count; i++) {
        if (list->hashes[i] == hash && strcmp(list->names[i], name) == 0) {
            return true;
        }
    }
    return false;
}

enum gv_err gv_model_list_new(const char *const *names, uint32_t count, struct gv_model_list **list)
{
    *list = NULL;
    if (count == 0) {
        return GV_OK;
    }
    struct gv_model_list *made = allocate(names, count);
    if (made == NULL) {
        return GV_ENOMEM;
    }
    uint32_t *hashes = (uint32_t *)(void *)(made->names + count);
    char *text = (char *)(hashes + count);
    made->references = 1;
    made->hashes = hashes;
    for (uint32_t i = 0; i < count; i++) {
        uint32_t hash = gv_model_hash(gv_slice_text(names[i]));
        size_t bytes = strlen(names[i]) + 1;
        if (has(made, hash, names[i])) {
            continue;
        }
        memcpy(text, names[i], bytes);
        hashes[made->count] = hash;
        made->names[made->count] = text;
        made->count += 1;
        text += bytes;
    }
    *list = made;
    return GV_OK;
}

struct gv_model_list *gv_model_list_take(struct gv_model_list *list)
{
    if (list != NULL) {
        list->references += 1;
    }
    return list;
}

void gv_model_list_give(struct gv_model_list *list)
{
    if (list == NULL) {
        return;
    }
    GV_ASSERT(list->references >= 1);
    list->references -= 1;
    if (list->references == 0) {
        gv_mem_free(GV_MEM_REGISTRY, list);
    }
}

bool gv_model_list_equals(const struct gv_model_list *list, const char *const *names,
                          uint32_t count)
{
    bool same = count == (list != NULL ? list->count : 0);
    for (uint32_t i = 0; i < count && same; i++) {
        same = strcmp(list->names[i], names[i]) == 0;
    }
    return same;
}

struct gv_model_list *gv_model_list_of(const struct gv_worker *worker)
{
    if (worker->models == NULL) {
        return NULL;
    }
    uintptr_t names = (uintptr_t)worker->models;
    return (struct gv_model_list *)(names - offsetof(struct gv_model_list, names));
}

void gv_model_list_set(struct gv_worker *worker, const struct gv_model_list *list)
{
    worker->model_count = list != NULL ? list->count : 0;
    worker->models = list != NULL ? list->names : NULL;
    worker->model_hashes = list != NULL ? list->hashes : NULL;
}
