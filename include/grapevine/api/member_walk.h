/*
 * member_walk.h - the JSON scanner for streams. It finds members by their path while a response is
 * relayed. Whole buffers are read by http/splice.h.
 *
 * The caller lists the places that it wants. A place is the path of member names from the top
 * level, such as "usage.prompt_tokens". Arrays add nothing to a path, so a place matches in each of
 * their items. The walk follows the structure, so it never matches a member of the same name
 * elsewhere, such as in a tool's arguments or in an echo of the request. Names may have escapes.
 *
 * The input may be one text, or the events or lines of a stream, split into reads anywhere. What
 * stands between texts is skipped. The JSON is not validated. Memory is constant. Pure.
 */
#ifndef GV_API_MEMBER_WALK_H
#define GV_API_MEMBER_WALK_H

#include "grapevine/base/slice.h"

#define GV_WALK_PLACE_BYTES 64 /* the path of a place must be shorter than this */
#define GV_WALK_LEVELS      8  /* most objects and arrays that may enclose a place */

/* A list of places ends with a row whose path is empty. */
struct gv_walk_place {
    struct gv_slice path; /* from GV_SLICE() */
    uint32_t meaning;     /* the caller's tag, returned with each match */
};

/* The state of the scanner. Zero it at the start of an answer. */
struct gv_member_walk {
    char path[GV_WALK_PLACE_BYTES]; /* the path of the current member */
    uint8_t path_bytes; /* length of `path`; GV_WALK_PLACE_BYTES if it can match no place */
    uint8_t starts[GV_WALK_LEVELS]; /* offset in `path` of the name at each level */
    uint8_t arrays;                 /* a bit for each level that is an array */
    uint8_t level_count;            /* open objects and arrays that may contain a place */
    uint8_t state;
    uint8_t escape_bytes;   /* that were read of an unfinished escape */
    uint16_t unit;          /* the digits so far of such an escape in a name */
    uint32_t skipped_count; /* further open objects and arrays, which contain no place */
    uint32_t meaning;       /* the tag of the place whose value is being read */
    uint32_t value_bytes;   /* that were read of this value */
    uint64_t number;
};

/* Each read that has bytes of a number or string reports them as a part, which may be empty. */
enum gv_walk_find_kind {
    GV_WALK_NUMBER = 0, /* a place holds an integer; digits are ignored beyond UINT32_MAX */
    GV_WALK_STRING,     /* a place holds a string */
    GV_WALK_SET,        /* a place holds an object or `true` */
    GV_WALK_ITEM_END,   /* an object has ended in an array that may contain a place */
    GV_WALK_TEXT_END    /* a whole JSON text has ended */
};

struct gv_walk_find {
    enum gv_walk_find_kind kind;
    uint32_t meaning;     /* the tag of the place */
    struct gv_slice part; /* digits, or raw bytes from inside the string; borrowed from the read */
    uint32_t offset;      /* of `part` in the whole value */
    bool is_last;         /* the value ends with this part */
    uint64_t number;      /* the value of all digits so far */
};

/** Advance `*bytes` past the next match and describe it in `*find`. false: there is no more. */
bool gv_member_walk_next(struct gv_member_walk *walk, const struct gv_walk_place *places,
                         struct gv_slice *bytes, struct gv_walk_find *find);

/** Collect the string that `find` is a part of in `text`, which has `room` bytes. With the last
 * part, it returns the decoded string, or its beginning if that is longer; before, nothing. */
struct gv_slice gv_member_walk_collect(const struct gv_walk_find *find, uint8_t *text, size_t room);

/** Is the walk between two JSON texts? Only there may the caller skip complete texts. */
static inline bool gv_member_walk_is_outside(const struct gv_member_walk *walk)
{
    return walk->level_count == 0;
}

#endif
