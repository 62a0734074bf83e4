/*
 * members.h - reads several members of a raw JSON object in one pass, and writes JSON piece by
 * piece. A body may have megabytes, and gv_splice_find() would scan it once per member. Unlike that
 * function, these accept a truncated object. Pure.
 */
#ifndef GV_API_MEMBERS_H
#define GV_API_MEMBERS_H

#include "grapevine/http/splice.h"

struct gv_wanted_member {
    const char *name;
    struct gv_slice *value; /* raw JSON, borrowed; empty: it is absent or null */
};

void gv_members_read(struct gv_slice object, const struct gv_wanted_member *members, size_t count);

/** Read the named members into slices: GV_MEMBERS(object, {"a", &a}, {"b", &b}). */
#define GV_MEMBERS(object, ...)                                                                    \
    gv_members_read(object, (const struct gv_wanted_member[]){__VA_ARGS__},                        \
                    sizeof((const struct gv_wanted_member[]){__VA_ARGS__}) /                       \
                        sizeof(struct gv_wanted_member))

/** The member `name` of `object`; empty: it is absent or null. */
struct gv_slice gv_member_of(struct gv_slice object, const char *name);

/** The first element of `array`; empty: it has none. */
struct gv_slice gv_first_of(struct gv_slice array);

/** Return the JSON string `value` without its quotes, still escaped; empty if it is no string. */
struct gv_slice gv_inside_of(struct gv_slice value);

/* A writer that stops appending after an error, so that the caller checks `err` only once. */
struct gv_pieces {
    struct gv_buf *out; /* borrowed */
    enum gv_err err;    /* the first error */
};

void gv_pieces_add(struct gv_pieces *pieces, struct gv_slice bytes);
void gv_pieces_text(struct gv_pieces *pieces, const char *text);

/** Begin an element or member with `text`, preceded by a comma unless it is the first. */
void gv_pieces_next(struct gv_pieces *pieces, const char *text);

/** Append a member, unless its raw `value` is empty. */
void gv_pieces_member(struct gv_pieces *pieces, const char *name, struct gv_slice value);

/** Append the JSON value `json`, escaped for use inside a string: {"a":1} becomes {\"a\":1}. */
void gv_pieces_escape(struct gv_pieces *pieces, struct gv_slice json);

/** Like gv_pieces_escape(), with quotes around the result. */
void gv_pieces_quote(struct gv_pieces *pieces, struct gv_slice json);

#endif
