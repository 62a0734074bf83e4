/* memory.c - see memory.h. */
#include "grapevine/report/memory.h"

#include "grapevine/base/encoding.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

void gv_report_memory_init(struct gv_report_memory *memory)
{
    *memory = (struct gv_report_memory){};
    gv_arena_init(&memory->arena, GV_MEM_GENERAL, PTRDIFF_MAX);
}

void gv_report_memory_deinit(struct gv_report_memory *memory)
{
    json_decref(memory->kept);
    gv_arena_deinit(&memory->arena);
}

void gv_report_memory_clear(struct gv_report_memory *memory)
{
    gv_report_memory_deinit(memory);
    gv_report_memory_init(memory);
}

void *gv_report_take(struct gv_report_memory *memory, size_t bytes)
{
    void *taken = gv_arena_take(&memory->arena, bytes);
    memory->has_failed = memory->has_failed || taken == nullptr;
    return taken;
}

void *gv_report_copy(struct gv_report_memory *memory, const void *item, size_t bytes)
{
    void *copy = gv_report_take(memory, bytes);
    return copy != nullptr ? memcpy(copy, item, bytes) : nullptr;
}

json_t *gv_report_keep(struct gv_report_memory *memory, json_t *json)
{
    memory->kept = memory->kept != nullptr ? memory->kept : json_array();
    if (json != nullptr && json_array_append_new(memory->kept, json) != 0) {
        memory->has_failed = true;
        return nullptr;
    }
    return json;
}

const char *gv_report_text(struct gv_report_memory *memory, const char *bytes)
{
    struct gv_buf visible;
    gv_buf_init(&visible, GV_MEM_GENERAL, PTRDIFF_MAX);
    const char *text =
        gv_encoding_append_visible(&visible, gv_slice_text(bytes), GV_ENCODING_LINE) == GV_OK
            ? gv_arena_copy(&memory->arena, gv_buf_slice(&visible))
            : nullptr;
    gv_buf_deinit(&visible);
    memory->has_failed = memory->has_failed || text == nullptr;
    return gv_or_empty(text);
}

const char *gv_report_string(struct gv_report_memory *memory, const char *text)
{
    return gv_or_empty(gv_report_copy(memory, text, strlen(text) + 1));
}

const char *gv_report_print(struct gv_report_memory *memory, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    size_t bytes = (size_t)vsnprintf(nullptr, 0, format, arguments) + 1;
    va_end(arguments);
    char *text = gv_report_take(memory, bytes);
    if (text != nullptr) {
        va_start(arguments, format);
        (void)vsnprintf(text, bytes, format, arguments);
        va_end(arguments);
    }
    return gv_or_empty(text);
}

void *gv_report_find(void *items, size_t count, size_t bytes, size_t offset, const char *text)
{
    for (size_t i = 0; i < count; i++) {
        char *item = (char *)items + i * bytes;
        if (gv_text_is(*(const char **)(void *)(item + offset), text)) {
            return item;
        }
    }
    return nullptr;
}

/* The arena keeps the old items, which are at most as many as the final ones. */
static bool grow(struct gv_report_memory *memory, struct gv_report_list *list, size_t bytes)
{
    size_t room = 2 * list->count + 1;
    void *items = gv_report_take(memory, room * bytes);
    if (items == nullptr) {
        return false;
    }
    if (list->count > 0) {
        memcpy(items, list->items, list->count * bytes);
    }
    list->items = items;
    list->room = room;
    return true;
}

void gv_report_insert(struct gv_report_memory *memory, struct gv_report_list *list,
                      const void *item, size_t bytes, gv_report_order *is_before, size_t count_max)
{
    size_t at = list->count;
    while (at > 0 && is_before != nullptr &&
           is_before(item, (const char *)list->items + (at - 1) * bytes)) {
        at -= 1;
    }
    if (at >= count_max || (list->count >= list->room && !grow(memory, list, bytes))) {
        return;
    }
    char *place = (char *)list->items + at * bytes;
    memmove(place + bytes, place, (list->count - at) * bytes);
    memcpy(place, item, bytes);
    list->count += list->count < count_max;
}
