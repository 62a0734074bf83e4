/* json_oracle.h - what simdjson's validating parser finds in a text, as a flat list of values. */
#ifndef GV_TESTS_FUZZ_JSON_ORACLE_H
#define GV_TESTS_FUZZ_JSON_ORACLE_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

enum gv_oracle_result {
    GV_ORACLE_VALID = 0,
    GV_ORACLE_INVALID,
    GV_ORACLE_BAD_NUMBER, /* also one that is too large for simdjson */
    GV_ORACLE_BAD_STRING, /* also half of a surrogate pair */
    GV_ORACLE_OTHER       /* not UTF-8, or too deep */
};

struct gv_oracle_value {
    char kind;        /* '{', '[', '"', 't', 'f', 'n', '0' for a count, or '-' for another number */
    uint32_t depth;   /* the objects and arrays around it */
    const char *name; /* decoded; NULL: the value is no member */
    size_t name_len;
    const char *text; /* of a string, decoded */
    size_t text_len;
    uint64_t number; /* of a count */
};

/** Parse `data`. `*values` are in the order of the text, and valid until the next call. */
enum gv_oracle_result gv_oracle_parse(const uint8_t *data, size_t len,
                                      const struct gv_oracle_value **values, size_t *count);

#ifdef __cplusplus
}
#endif

#endif
