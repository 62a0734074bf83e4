/*
 * selector.h - SMG's selectors of engines, such as `engine=sglang,role notin (reward,ref)`.
 *
 * A selector has terms that are separated by commas, and all must hold. A term is a key, one of the
 * operators `=`, `!=`, `in` and `notin`, and a value or a list of values in parentheses. A value
 * with blanks, commas or parentheses stands in double quotes, where a backslash escapes a quote or
 * a backslash. An absent key differs from every value. Pure.
 */
#ifndef GV_ADMIN_SELECTOR_H
#define GV_ADMIN_SELECTOR_H

#include <jansson.h>

/* Limit of administration, in bytes with NUL: The `selector` of a call through `/v1/rl/engine`.
 * Beyond: 400 `invalid_selector`. */
#define GV_SELECTOR_BYTES 4096

struct gv_selector_result {
    bool matches;
    const char *expected; /* static: what the selector lacks at `offset`; NULL: it is valid */
    size_t offset;
};

/** Compare `selector`, which has fewer than GV_SELECTOR_BYTES, with `labels`, an object of strings.
 * Whether it is valid does not depend on `labels`, which may be NULL. */
struct gv_selector_result gv_selector_match(const char *selector, const json_t *labels);

#endif
