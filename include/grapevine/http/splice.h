/*
 * splice.h - the JSON scanner for whole buffers. It reads and replaces members and leaves all other
 * bytes as they are. JSON that arrives in pieces is read by api/member_walk.h.
 *
 * It is a scanner of our own, because edits need the exact byte ranges of members, which simdjson's
 * on-demand interface does not give. jansson would build a tree of the whole body and format all
 * numbers and strings anew. Names and strings keep their escapes, so compare them by escape.h.
 * Pure.
 */
#ifndef GV_HTTP_SPLICE_H
#define GV_HTTP_SPLICE_H

#include "grapevine/base/buf.h"
#include "grapevine/http/escape.h"

struct gv_splice_field {
    const char *name;      /* without quotes; must not need escapes */
    struct gv_slice value; /* raw JSON */
};

/**
 * Append the object `body` to `out` with `fields` set. The new members come first. Existing members
 * with these names are removed, including duplicates and names written with escapes. All other
 * members are copied byte by byte.
 * Errors: GV_EINVAL `body` is not one valid JSON object; those of gv_buf_append(). Nothing was
 *         appended then.
 */
GV_MUST_USE enum gv_err gv_splice(struct gv_slice body, const struct gv_splice_field *fields,
                                  size_t count, struct gv_buf *out);

/**
 * As gv_splice(), for an object that has no member with the names of the new ones, without reading
 * or copying it. `fields` is an object with the new members. It is changed to the beginning of the
 * result, and what follows it is returned: the rest of `body`, which is borrowed. Both must begin
 * with a brace. Errors: those of gv_buf_append().
 */
GV_MUST_USE enum gv_err gv_splice_front(struct gv_slice body, struct gv_buf *fields,
                                        struct gv_slice *rest);

/**
 * Add a member at the end of `object` without reading it. Of two members with one name, engines
 * take the last. The limit of the buffer grows with it, because that is meant for what a client
 * sends. Errors: GV_EINVAL `object` does not end like one; GV_ENOMEM.
 */
GV_MUST_USE enum gv_err gv_splice_add_last(struct gv_buf *object, const char *name,
                                           struct gv_slice value);

/**
 * Take the members with `names` out of the object `body`, and append an object of them to `taken`.
 * They are overwritten with blanks, so that the other members stay where they are.
 * Errors: GV_EINVAL `body` is not one valid JSON object; those of gv_buf_append(). `body` is
 *         unchanged then.
 */
GV_MUST_USE enum gv_err gv_splice_take(struct gv_buf *body, const char *const *names, size_t count,
                                       struct gv_buf *taken);

/* `name` is the inside of the name's string, `value` raw JSON, which the function may change. */
typedef bool (*gv_splice_choose_fn)(void *owner, struct gv_slice name, struct gv_slice value);

/**
 * Overwrite the members of the object at `data` for which `is_chosen` is true with blanks.
 * false: it is not one valid JSON object; members before the error may be overwritten.
 */
bool gv_splice_blank(uint8_t *data, size_t len, gv_splice_choose_fn is_chosen, void *owner);

/** The same for all members `name` of the object in `body`. */
bool gv_splice_blank_named(struct gv_buf *body, const char *name);

/**
 * Find the raw value of the last member `name` of `object`, borrowed from it.
 * false: there is none, or `object` is not a valid JSON object.
 */
bool gv_splice_find(struct gv_slice object, const char *name, struct gv_slice *value);

/** The same for a member that is not null. `*value` is unchanged otherwise. */
bool gv_splice_find_set(struct gv_slice object, const char *name, struct gv_slice *value);

/** The whole number that is the member `name` of `object`; `missing`: it has none. */
uint64_t gv_splice_number(struct gv_slice object, const char *name, uint64_t missing);

/** Append `count` pieces of a text. Errors: as gv_buf_append(); nothing was appended then. */
GV_MUST_USE enum gv_err gv_splice_append(const struct gv_slice *pieces, size_t count,
                                         struct gv_buf *out);

/** `text` without the white space of JSON at both ends. */
struct gv_slice gv_splice_trim(struct gv_slice text);

/** Is the raw `value` a string, array or object with nothing in it? */
bool gv_splice_is_empty(struct gv_slice value);

/* `name` is the inside of the name's string, and has no address unless `value` is that of a member.
 * Of an object or array, `value` is only the opening bracket. `depth` counts those around it. */
typedef void (*gv_splice_visit_fn)(void *owner, struct gv_slice name, struct gv_slice value,
                                   uint32_t depth);

/** Call `visit` for each value of `text` at any depth, in one pass. Returns as gv_splice_error().
 */
size_t gv_splice_visit(struct gv_slice text, gv_splice_visit_fn visit, void *owner);

/** The offset of the first error in `text`, which should be one JSON value. text.len: it ends too
 * early; SIZE_MAX: there is no error. */
static inline size_t gv_splice_error(struct gv_slice text)
{
    return gv_splice_visit(text, NULL, NULL);
}

/**
 * Iterate over a raw JSON array: set `element` to its first element and remove this from `*array`.
 * false: there is no further element, or the JSON is invalid.
 */
bool gv_splice_next(struct gv_slice *array, struct gv_slice *element);

/**
 * The same for a raw JSON object: `name` is the inside of the name's string, `value` raw JSON. So
 * several members of a small object are found in one pass.
 */
bool gv_splice_next_member(struct gv_slice *object, struct gv_slice *name, struct gv_slice *value);

#endif
