/*
 * tally.h - counts in nested JSON objects, which are added up over time and over nodes.
 *
 * A tally from another node may have any shape; what is no count or object is ignored. Pure.
 */
#ifndef GV_ADMIN_VERDICT_TALLY_H
#define GV_ADMIN_VERDICT_TALLY_H

#include <jansson.h>

/* Limit of monitoring: Workers, senders or models that a finding tells apart. Beyond: Further ones
 * count in its total, but are not named. */
#define GV_TALLY_MEMBERS_MAX 128u

/** The object `name` of `tally`, which is made if need be. Borrowed; NULL if there is no room,
 * which all these functions accept. `name` may be any bytes, here and in gv_tally_count(). */
json_t *gv_tally_part(json_t *tally, const char *name);

/** Add to the count `name`, unless that is empty. Of "longest_ms", the greater one is kept. */
void gv_tally_count(json_t *tally, const char *name, json_int_t count);

/** Add all of `more` to `sum`. */
void gv_tally_add(json_t *sum, json_t *more);

/** The number `name` of any object; 0 if there is none. */
static inline double gv_tally_get(const json_t *tally, const char *name)
{
    return json_number_value(json_object_get(tally, name));
}

struct gv_tally_text {
    char text[800];
};

/** The names with the greatest `counts`: "a" if it has all of `total`, and else "a (70%), b (20%)
 * and 3 more". With a `total` of 0 there are no shares. */
struct gv_tally_text gv_tally_leaders(json_t *counts, double total);

#endif
