/*
 * json.h - a C interface to simdjson: visits the values of a JSON text without building a tree.
 *
 * simdjson finds all structural characters by SIMD instructions and validates the UTF-8. The caller
 * then descends only into the values that it needs; of all others only the nesting is checked.
 * Slices are the raw bytes of the text with their escapes. The text is copied once, unless it has
 * the padding that simdjson needs.
 *
 * Pure; one thread per reader.
 */
#ifndef GV_API_JSON_H
#define GV_API_JSON_H

#include "grapevine/base/err.h"
#include "grapevine/base/slice.h"

#ifdef __cplusplus
extern "C" {
#endif

struct gv_json;       /* a reader with its reusable memory */
struct gv_json_value; /* valid during the callback that receives it; to be read at most once */

enum gv_json_kind {
    GV_JSON_NULL = 0,
    GV_JSON_BOOL,
    GV_JSON_NUMBER,
    GV_JSON_STRING,
    GV_JSON_ARRAY,
    GV_JSON_OBJECT,
    GV_JSON_BROKEN /* not a JSON value */
};

/* Callbacks for the members of an object and the items of an array. An error ends the iteration and
 * is returned to the caller. `name` is unescaped; the arguments are borrowed for the call. */
typedef enum gv_err (*gv_json_member_fn)(void *owner, struct gv_slice name,
                                         struct gv_json_value *value);
typedef enum gv_err (*gv_json_item_fn)(void *owner, struct gv_json_value *value);

/** Make a reader. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_json_new(struct gv_json **json);

/** NULL is fine. */
void gv_json_free(struct gv_json *json);

/**
 * Call `on_member` for every member of `text`, which must be one object. `spare` is the number of
 * zero bytes behind the text; with enough of them the text is not copied. Raw slices are valid
 * until the next call.
 * Errors: GV_EINVAL invalid JSON; GV_EMISMATCH valid JSON, but not an object; GV_ENOMEM; or the
 *         error of the callback.
 */
GV_MUST_USE enum gv_err gv_json_read(struct gv_json *json, struct gv_slice text, size_t spare,
                                     gv_json_member_fn on_member, void *owner);

/** Why gv_json_read() has just returned GV_EINVAL; "" when that is not known. Static. */
const char *gv_json_trouble(const struct gv_json *json);

/** The offset of a raw slice in the text of gv_json_read(). */
size_t gv_json_offset(const struct gv_json *json, struct gv_slice raw);

/** The kind of a raw value, determined by its first byte. */
enum gv_json_kind gv_json_kind_of(struct gv_slice raw);

/** The kind of a value, determined by its first byte. Does not count as reading it. */
enum gv_json_kind gv_json_kind(struct gv_json_value *value);

/**
 * The kind of the first item of an array; GV_JSON_BROKEN when the array is empty. Does not count as
 * reading it.
 */
enum gv_json_kind gv_json_first_kind(struct gv_json_value *value);

/** Call `on_member` for each member of an object. Errors: GV_EINVAL; or that of the callback. */
GV_MUST_USE enum gv_err gv_json_members(struct gv_json_value *value, gv_json_member_fn on_member,
                                        void *owner);

/** Call `on_item` for each item of an array. Errors: GV_EINVAL; or that of the callback. */
GV_MUST_USE enum gv_err gv_json_items(struct gv_json_value *value, gv_json_item_fn on_item,
                                      void *owner);

/** Read the bytes between the quotes of a string. Errors: GV_EINVAL. */
GV_MUST_USE enum gv_err gv_json_string(struct gv_json_value *value, struct gv_slice *raw);

/** Read any value as raw JSON, without surrounding whitespace. Errors: GV_EINVAL. */
GV_MUST_USE enum gv_err gv_json_raw(struct gv_json_value *value, struct gv_slice *raw);

/** Read a boolean. Errors: GV_EINVAL neither true nor false. */
GV_MUST_USE enum gv_err gv_json_bool(struct gv_json_value *value, bool *result);

#ifdef __cplusplus
}
#endif

#endif
