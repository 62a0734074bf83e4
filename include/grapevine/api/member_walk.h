/*
 * member_walk.h - finds members at given places of JSON texts while they are relayed.
 *
 * A place is the names that lead to a member from the top of the text, joined by dots, such as
 * "usage.prompt_tokens". Arrays have no name, so a place is also found in each of their items.
 * Because the walk follows the structure, a member of the same name anywhere else, such as in a
 * tool's arguments or in an echo of the request, is never taken for it.
 *
 * The input may be one text, or the events or lines of a stream, split into reads in any way. What
 * stands between texts is skipped. The JSON is not validated. Memory is constant. Pure.
 */
#ifndef GV_API_MEMBER_WALK_H
#define GV_API_MEMBER_WALK_H

#include "grapevine/base/slice.h"

#define GV_WALK_PLACE_BYTES 64 /* no place is longer */
#define GV_WALK_LEVELS      8  /* no place lies inside more objects and arrays */

/* A list of places ends with a row whose path is empty. */
struct gv_walk_place {
    struct gv_slice path;
    uint32_t meaning; /* for the caller */
};

/* All zero at the beginning of an answer. */
struct gv_member_walk {
    char path[GV_WALK_PLACE_BYTES]; /* the place of the present member */
    uint8_t path_bytes;             /* GV_WALK_PLACE_BYTES: it is longer than any place */
    uint8_t starts[GV_WALK_LEVELS]; /* in `path`: where the names of each level begin */
    uint8_t arrays;                 /* a bit for each level that is an array */
    uint8_t level_count;            /* open objects and arrays that lead to a place */
    uint8_t state;
    bool expects_name;
    bool is_escaped;        /* the last read ended with a backslash inside a string */
    uint32_t skipped_count; /* open objects and arrays inside those levels that lead to none */
    uint32_t meaning;       /* of the number that is being read */
    uint64_t number;
};

enum gv_walk_find_kind {
    GV_WALK_NUMBER = 0, /* a place has a whole number, which is cut off above UINT32_MAX */
    GV_WALK_SET,        /* a place has an object or `true` */
    GV_WALK_ITEM_END,   /* an object has ended that is an item of an array on the way to a place */
    GV_WALK_TEXT_END    /* a whole JSON text has ended */
};

struct gv_walk_find {
    enum gv_walk_find_kind kind;
    uint32_t meaning; /* of the place, with the first two kinds */
    uint64_t number;
};

/** Take the next find, and all that precedes it, off `*bytes`. false: they have no more. */
bool gv_member_walk_next(struct gv_member_walk *walk, const struct gv_walk_place *places,
                         struct gv_slice *bytes, struct gv_walk_find *find);

/** Is the walk outside any text, so that whole texts may be left out? */
static inline bool gv_member_walk_is_outside(const struct gv_member_walk *walk)
{
    return walk->level_count == 0;
}

#endif
