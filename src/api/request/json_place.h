/*
 * json_place.h - tells what each value of a request stands for, during one gv_splice_visit().
 *
 * The caller numbers the places that it knows, and lists the steps between them. Pure.
 */
#ifndef GV_API_JSON_PLACE_H
#define GV_API_JSON_PLACE_H

#include "grapevine/http/splice.h"

#define GV_PLACE_NONE  0  /* nothing in it is of interest */
#define GV_PLACE_BODY  1  /* the outermost value */
#define GV_PLACE_DEPTH 32 /* no engine or provider looks deeper for an id */

/* A list of steps ends with one from GV_PLACE_NONE. The first one that fits is taken. */
/* NOLINTNEXTLINE(clang-analyzer-optin.performance.Padding): rows read best in this order */
struct gv_place_step {
    uint8_t from;
    const char *name; /* of a member; "*": any member; "[]": an item of an array */
    uint8_t to;
};

struct gv_places {
    const struct gv_place_step *steps;
    uint8_t open[GV_PLACE_DEPTH]; /* the place of the last value at each depth */
};

/** The place of the value that gv_splice_visit() reports with `name` and `depth`. */
static inline uint8_t gv_places_enter(struct gv_places *places, struct gv_slice name,
                                      uint32_t depth)
{
    if (depth >= GV_PLACE_DEPTH) {
        return GV_PLACE_NONE;
    }
    uint8_t from = depth > 0 ? places->open[depth - 1] : GV_PLACE_NONE;
    uint8_t to = depth > 0 ? GV_PLACE_NONE : GV_PLACE_BODY;
    for (const struct gv_place_step *step = places->steps;
         from != GV_PLACE_NONE && step->from != GV_PLACE_NONE; step++) {
        bool is_item = step->name[0] == '[';
        if (step->from == from && is_item == (name.data == NULL) &&
            (is_item || step->name[0] == '*' || gv_escape_equals(name, step->name))) {
            to = step->to;
            break;
        }
    }
    places->open[depth] = to;
    return to;
}

#endif
