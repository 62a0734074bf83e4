/* records.c - turns the rows of records/all.def into the descriptors of field.h. */
#include "grapevine/report/report.h"

#define UNIT(name)    .unit = GV_UNIT_##name
#define MERGE(rule)   .merge = GV_MERGE_##rule
#define COLUMN(title) .column = (title)
#define COLUMNS       .column = ""
#define ESTIMATES     .marks_estimates = true

/* Only tools/reference reads these two and the descriptions. An option needs some initializer. */
#define WORDS(words) .marks_estimates = false
#define SCHEMA(name) .marks_estimates = false

/* Each record is a function, so that its rows can name their struct as `self`. */
/* clang-format off */
#define RECORD(id, ...)                                                                            \
    const struct gv_report_record *gv_report_##id##_record(void)                                   \
    {                                                                                              \
        typedef struct gv_report_##id self;                                                        \
        static const struct gv_report_field fields[] = {
#define END                                                                                        \
        };                                                                                         \
        static const struct gv_report_record record = {                                            \
            fields, sizeof fields / sizeof fields[0], sizeof(self)};                               \
        return &record;                                                                            \
    }
#define FIELD(member, kind, when, ...)                                                             \
    {.name = #member, .offset = offsetof(self, member), .type = (kind), .presence = (when),        \
     __VA_ARGS__},
#define NESTED(kind, member, id, when, description, ...)                                           \
    FIELD(member, kind, GV_REPORT_##when, .record = gv_report_##id##_record, __VA_ARGS__)
#define VALUE(member, kind, when, description, ...)                                                \
    FIELD(member, GV_REPORT_##kind, GV_REPORT_##when, __VA_ARGS__)
#define OBJECT(...)      NESTED(GV_REPORT_OBJECT, __VA_ARGS__)
#define LIST(...)        NESTED(GV_REPORT_LIST, __VA_ARGS__)
#define VALUES(...)      NESTED(GV_REPORT_VALUES, __VA_ARGS__)
#define MAP(...)         NESTED(GV_REPORT_MAP, __VA_ARGS__)
#define FLAT(member, id) NESTED(GV_REPORT_FLAT, member, id, ALWAYS, "", COLUMNS)
#define MAYBE_FLAT(member, id) NESTED(GV_REPORT_FLAT, member, id, MAYBE, "", COLUMNS)
#define SOURCE                 FIELD(source_json, GV_REPORT_SOURCE, GV_REPORT_MAYBE)
/* clang-format on */

#include "grapevine/report/records/all.def"
