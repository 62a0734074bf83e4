/*
 * report.h - the reports of the admin API as structs, and their JSON.
 *
 * records/all.def declares each field once. A record `node` there becomes `struct gv_report_node`
 * and `struct gv_report_node_list` here. Nodes fill these structs and encode them; other nodes and
 * vinectl decode them. So the compiler checks every name. Pure.
 */
#ifndef GV_REPORT_REPORT_H
#define GV_REPORT_REPORT_H

#include "grapevine/report/memory.h"

/* The C type of a VALUE by its presence and type. */
#define GV_REPORT_ALWAYS_TEXT     const char *
#define GV_REPORT_MAYBE_TEXT      const char *
#define GV_REPORT_OR_NULL_TEXT    const char *
#define GV_REPORT_ALWAYS_FLAG     bool
#define GV_REPORT_MAYBE_FLAG      struct gv_maybe_flag
#define GV_REPORT_OR_NULL_FLAG    struct gv_maybe_flag
#define GV_REPORT_ALWAYS_COUNT    uint64_t
#define GV_REPORT_MAYBE_COUNT     struct gv_maybe_count
#define GV_REPORT_OR_NULL_COUNT   struct gv_maybe_count
#define GV_REPORT_ALWAYS_INTEGER  int64_t
#define GV_REPORT_MAYBE_INTEGER   struct gv_maybe_integer
#define GV_REPORT_OR_NULL_INTEGER struct gv_maybe_integer
#define GV_REPORT_ALWAYS_NUMBER   double
#define GV_REPORT_MAYBE_NUMBER    struct gv_maybe_number
#define GV_REPORT_OR_NULL_NUMBER  struct gv_maybe_number
#define GV_REPORT_ALWAYS_ID       uint64_t
#define GV_REPORT_ALWAYS_JSON     json_t *
#define GV_REPORT_MAYBE_JSON      json_t *
#define GV_REPORT_OR_NULL_JSON    json_t *

/* An OBJECT that may be absent is a pointer. */
#define GV_REPORT_ALWAYS_OBJECT(record)  struct gv_report_##record
#define GV_REPORT_MAYBE_OBJECT(record)   const struct gv_report_##record *
#define GV_REPORT_OR_NULL_OBJECT(record) const struct gv_report_##record *

/* The members are in the order of the JSON, whatever padding that costs. */
/* NOLINTBEGIN(bugprone-macro-parentheses,clang-analyzer-optin.performance.Padding) */
/* clang-format off */
#define RECORD(record, ...)                                                                        \
    const struct gv_report_record *gv_report_##record##_record(void);                              \
    struct gv_report_##record##_list {                                                             \
        struct gv_report_##record *items;                                                          \
        size_t count;                                                                              \
        size_t room;                                                                               \
        bool is_known;                                                                             \
    };                                                                                             \
    struct gv_report_##record {
#define VALUE(name, type, presence, ...)    GV_REPORT_##presence##_##type name;
#define OBJECT(name, record, presence, ...) GV_REPORT_##presence##_OBJECT(record) name;
#define FLAT(name, record)                  struct gv_report_##record name;
#define MAYBE_FLAT(name, record)            const struct gv_report_##record *name;
#define SOURCE                              json_t *source_json;
#define LIST(name, record, ...)             struct gv_report_##record##_list name;
#define VALUES                              LIST
#define MAP                                 LIST
#define END                                 };
/* clang-format on */
#include "grapevine/report/records/all.def"
/* NOLINTEND(bugprone-macro-parentheses,clang-analyzer-optin.performance.Padding) */
#undef RECORD
#undef VALUE
#undef OBJECT
#undef FLAT
#undef MAYBE_FLAT
#undef SOURCE
#undef LIST
#undef VALUES
#undef MAP
#undef END

/* The macros below check the types and call these. */
json_t *gv_report_encode(const struct gv_report_memory *memory,
                         const struct gv_report_record *record, const void *item);
json_t *gv_report_encode_list(const struct gv_report_memory *memory,
                              const struct gv_report_record *record, const void *list);
void *gv_report_decode(struct gv_report_memory *memory, const struct gv_report_record *record,
                       json_t *json, void *item);
void *gv_report_merge(struct gv_report_memory *memory, const struct gv_report_record *record,
                      const void *list, void *sum);

/** The JSON object of `*item`, as a new reference. NULL if `memory` has run out; a report without
 * texts or lists of its own may pass NULL for that. */
#define GV_REPORT_ENCODE(memory, record, item)                                                     \
    gv_report_encode(memory, gv_report_##record##_record(),                                        \
                     (const struct gv_report_##record *){item})

/** The same for a list, as a JSON array. */
#define GV_REPORT_ENCODE_LIST(memory, record, list)                                                \
    gv_report_encode_list(memory, gv_report_##record##_record(),                                   \
                          (const struct gv_report_##record##_list *){list})

/**
 * The struct for `json`, to which `memory` takes a reference. It may be anything, also NULL, since
 * the other side may be of another version: unknown members are ignored, and malformed ones count
 * as absent. An absent field that is declared as ALWAYS reads as 0, "" or empty.
 */
#define GV_REPORT_DECODE(memory, record, json)                                                     \
    (*(struct gv_report_##record *)gv_report_decode(memory, gv_report_##record##_record(), json,   \
                                                    &(struct gv_report_##record){}))

/** One struct for all the items of `*list`, each field by its rule. It borrows from them. */
#define GV_REPORT_MERGE(memory, record, list)                                                      \
    (*(struct gv_report_##record *)gv_report_merge(                                                \
        memory, gv_report_##record##_record(), (const struct gv_report_##record##_list *){list},   \
        &(struct gv_report_##record){}))

/** The same for one struct: the items of its lists that have the same key become one. */
#define GV_REPORT_JOIN(memory, record, item)                                                       \
    GV_REPORT_MERGE(memory, record,                                                                \
                    (&(struct gv_report_##record##_list){.items = (item), .count = 1}))

/** The name of a field, for maps whose keys are such names. The compiler checks it. */
#define GV_REPORT_NAME(record, field)                                                              \
    _Generic(&((struct gv_report_##record *)nullptr)->field, default: #field)

/** Append a text, which is borrowed, to a list of them. */
void gv_report_add_line(struct gv_report_memory *memory, struct gv_report_line_list *lines,
                        const char *text);

/** "a, b and 3 more", with at most `shown_max` of the texts. */
const char *gv_report_join(struct gv_report_memory *memory, const struct gv_report_line_list *lines,
                           size_t shown_max);

/** The value for `name` in a map of counts; 0 if there is none. */
uint64_t gv_report_count_of(const struct gv_report_named_count_list *map, const char *name);

/** The value for `name` in a map of numbers. */
struct gv_maybe_number gv_report_number_of(const struct gv_report_named_number_list *map,
                                           const char *name);

#endif
