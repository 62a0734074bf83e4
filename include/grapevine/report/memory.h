/*
 * memory.h - owns the texts, lists and JSON values of reports, and frees them all at once.
 *
 * Code that fills a report checks no allocation. One that fails leaves an empty text, an absent
 * object or a shorter list, and the memory then refuses to encode anything. Its size follows that
 * of the JSON, which has limits of its own. Pure.
 */
#ifndef GV_REPORT_MEMORY_H
#define GV_REPORT_MEMORY_H

#include "grapevine/base/arena.h"
#include "grapevine/report/field.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>

struct gv_report_memory {
    struct gv_arena arena;
    json_t *kept; /* owned array, or NULL */
    bool has_failed;
};

void gv_report_memory_init(struct gv_report_memory *memory);
void gv_report_memory_deinit(struct gv_report_memory *memory);

/** Free everything, and stay usable. */
void gv_report_memory_clear(struct gv_report_memory *memory);

/** Zeroed bytes, or NULL. */
void *gv_report_take(struct gv_report_memory *memory, size_t bytes);

/** Own `json`, which is moved and may be NULL. Returns it, borrowed, or NULL. */
json_t *gv_report_keep(struct gv_report_memory *memory, json_t *json);

/** A copy of any bytes, with escapes for the invalid and invisible ones. Never NULL. */
const char *gv_report_text(struct gv_report_memory *memory, const char *bytes);

/** A plain copy. Never NULL. */
const char *gv_report_string(struct gv_report_memory *memory, const char *text);

/** As sprintf(). Never NULL. */
[[gnu::format(printf, 2, 3)]] const char *gv_report_print(struct gv_report_memory *memory,
                                                          const char *format, ...);

/** A text that may be absent, for printing. */
static inline const char *gv_or_empty(const char *text)
{
    return text != nullptr ? text : "";
}

/** Is a text that may be absent this one? */
static inline bool gv_text_is(const char *text, const char *expected)
{
    return strcmp(gv_or_empty(text), expected) == 0;
}

/* Does the first item belong strictly before the second? */
typedef bool gv_report_order(const void *first, const void *second);

/* The macros below check the types and call these. */
void *gv_report_copy(struct gv_report_memory *memory, const void *item, size_t bytes);
void *gv_report_find(void *items, size_t count, size_t bytes, size_t offset, const char *text);
void gv_report_insert(struct gv_report_memory *memory, struct gv_report_list *list,
                      const void *item, size_t bytes, gv_report_order *is_before, size_t count_max);

/** A copy of `*item` for a field that may be absent; NULL without memory. */
#define GV_REPORT_COPY(memory, item)                                                               \
    ((typeof_unqual(*(item)) *)gv_report_copy(memory, item, sizeof *(item)))

/** Copy `*item` into a sorted list, behind its equals. Items beyond `count_max` are dropped. */
#define GV_REPORT_INSERT(memory, list, item, is_before, count_max)                                 \
    gv_report_insert(memory, (struct gv_report_list *)(list),                                      \
                     (const typeof(*(list)->items) *){item}, sizeof *(list)->items, is_before,     \
                     count_max)

/** Copy `*item` to the end of a list. Pointers to its earlier items become stale. */
#define GV_REPORT_APPEND(memory, list, item) GV_REPORT_INSERT(memory, list, item, nullptr, SIZE_MAX)

/** Sort a list; `compare` is as for qsort(). */
#define GV_REPORT_SORT(list, compare)                                                              \
    ((list)->count > 1 ? qsort((list)->items, (list)->count, sizeof *(list)->items, compare)       \
                       : (void)0)

/** The first item of a list whose text `field` is `text`, or NULL. */
#define GV_REPORT_FIND(list, field, text)                                                          \
    ((typeof_unqual((list).items))gv_report_find((list).items, (list).count, sizeof *(list).items, \
                                                 offsetof(typeof(*(list).items), field), text))

/** Loop with the pointer `item` over a list. */
#define GV_EACH(item, list)                                                                        \
    for (typeof_unqual((list).items)(item) = (list).items;                                         \
         (item) != nullptr && (item) < (list).items + (list).count; (item)++)

#endif
