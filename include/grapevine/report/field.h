/*
 * field.h - what the program knows of each field of a report; records/all.def declares them.
 *
 * The codec, the merge and vinectl's tables walk these descriptors, so none of them names a field.
 * Pure.
 */
#ifndef GV_REPORT_FIELD_H
#define GV_REPORT_FIELD_H

#include <stddef.h>
#include <stdint.h>

/* Every reader of JSON gets a count up to this one exactly. Sums stop here, and a larger count in a
 * report is malformed. */
constexpr uint64_t GV_REPORT_EXACT_COUNT = UINT64_C(1) << 53;

enum gv_report_type : uint8_t {
    GV_REPORT_TEXT,
    GV_REPORT_FLAG,
    GV_REPORT_COUNT,
    GV_REPORT_INTEGER,
    GV_REPORT_NUMBER,
    GV_REPORT_ID,
    GV_REPORT_JSON,
    GV_REPORT_SOURCE,
    GV_REPORT_OBJECT,
    GV_REPORT_FLAT,
    GV_REPORT_LIST,
    GV_REPORT_VALUES,
    GV_REPORT_MAP
};

enum gv_report_presence : uint8_t {
    GV_REPORT_ALWAYS,
    GV_REPORT_MAYBE,
    GV_REPORT_OR_NULL
};

enum gv_report_unit : uint8_t {
    GV_UNIT_AMOUNT,
    GV_UNIT_SHARE,
    GV_UNIT_MS,
    GV_UNIT_AGE_MS,
    GV_UNIT_AGE_S,
    GV_UNIT_BYTES,
    GV_UNIT_URL
};

enum gv_report_rule : uint8_t {
    GV_MERGE_FIRST,
    GV_MERGE_KEY,
    GV_MERGE_SUM,
    GV_MERGE_MAX,
    GV_MERGE_MIN,
    GV_MERGE_ANY,
    GV_MERGE_JOIN
};

struct gv_report_record;

struct gv_report_field {
    const char *name;
    const char *column;                             /* its title in vinectl's tables, or NULL */
    const struct gv_report_record *(*record)(void); /* of a nested field; otherwise NULL */
    size_t offset;
    enum gv_report_type type;
    enum gv_report_presence presence;
    enum gv_report_unit unit;
    enum gv_report_rule merge;
    bool marks_estimates;
};

struct gv_report_record {
    const struct gv_report_field *fields;
    size_t field_count;
    size_t bytes; /* of its struct */
};

/* Figures that may be unknown, which differs from 0. The value of an unknown one is 0. */
struct gv_maybe_count {
    uint64_t value;
    bool is_known;
};

struct gv_maybe_integer {
    int64_t value;
    bool is_known;
};

struct gv_maybe_flag {
    bool value;
    bool is_known;
};

struct gv_maybe_number {
    double value;
    bool is_known;
};

static inline struct gv_maybe_count gv_known_count(uint64_t value)
{
    return (struct gv_maybe_count){.value = value, .is_known = true};
}

static inline struct gv_maybe_integer gv_known_integer(int64_t value)
{
    return (struct gv_maybe_integer){.value = value, .is_known = true};
}

static inline struct gv_maybe_flag gv_known_flag(bool value)
{
    return (struct gv_maybe_flag){.value = value, .is_known = true};
}

static inline struct gv_maybe_number gv_known_number(double value)
{
    return (struct gv_maybe_number){.value = value, .is_known = true};
}

/* The layout of every list, for the code that works on all of them. */
struct [[gnu::may_alias]] gv_report_list {
    void *items;
    size_t count;
    size_t room;
    bool is_known; /* of a list that may be absent; one with items is known in any case */
};

static inline const void *gv_member_of(const struct gv_report_field *field, const void *item)
{
    return (const char *)item + field->offset;
}

static inline bool gv_member_is_figure(const struct gv_report_field *field)
{
    return field->type == GV_REPORT_COUNT || field->type == GV_REPORT_INTEGER ||
           field->type == GV_REPORT_NUMBER;
}

/** The value of a COUNT, INTEGER or NUMBER field of `item`, which may be NULL. */
struct gv_maybe_number gv_report_figure(const struct gv_report_field *field, const void *item);

/** The struct of an OBJECT or FLAT field of `item`; NULL if that or `item` is absent. */
const void *gv_report_nested(const struct gv_report_field *field, const void *item);

/** Has `item` a value for this field? */
bool gv_report_has(const struct gv_report_field *field, const void *item);

#endif
