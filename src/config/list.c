/* list.c - the lists of texts that options have. */
#include "config/config_internal.h"
#include "grapevine/base/mem.h"

#include <string.h>

bool gv_config_append(struct gv_config_list *list, struct gv_slice text)
{
    char *copy = gv_mem_new(GV_MEM_GENERAL, text.len + 1);
    char **items = list->items;
    if ((list->count & (list->count - 1)) == 0) { /* the room doubles at each power of two */
        items = (char **)gv_mem_resize(GV_MEM_GENERAL, (void *)items,
                                       (2 * list->count + 1) * sizeof *items);
    }
    if (items != nullptr) {
        list->items = items;
    }
    if (copy == nullptr || items == nullptr) {
        gv_mem_free(GV_MEM_GENERAL, copy);
        return false;
    }
    memcpy(copy, text.data, text.len);
    list->items[list->count++] = copy;
    return true;
}

void gv_config_clear_list(struct gv_config_list *list)
{
    for (size_t i = 0; i < list->count; i++) {
        gv_mem_free(GV_MEM_GENERAL, list->items[i]);
    }
    gv_mem_free(GV_MEM_GENERAL, (void *)list->items);
    *list = (struct gv_config_list){.items = nullptr};
}

bool gv_config_lists_differ(const struct gv_config_list *one, const struct gv_config_list *other)
{
    bool differ = one->count != other->count;
    for (size_t i = 0; !differ && i < one->count; i++) {
        differ = strcmp(one->items[i], other->items[i]) != 0;
    }
    return differ;
}
