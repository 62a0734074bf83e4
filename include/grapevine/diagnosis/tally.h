/*
 * tally.h - maps of a report that count by names which anybody may choose, and so have a limit.
 *
 * They are added up over time and over nodes, and findings name their greatest members. Pure.
 */
#ifndef GV_DIAGNOSIS_TALLY_H
#define GV_DIAGNOSIS_TALLY_H

#include "grapevine/report/report.h"

/* Limit of monitoring: Workers, senders or models that a finding tells apart. Beyond: Further ones
 * count in its total, but are not named. */
#define GV_TALLY_MEMBERS_MAX 128u

/* The macro below supplies the type and calls this. */
void *gv_tally_entry(struct gv_report_memory *memory, struct gv_report_list *map, size_t bytes,
                     const char *name);

/** The item `name` of any map, which is made if need be; NULL if there is no room. `name` may be
 * any bytes, here and in gv_tally_count(). Only a new item takes memory. */
#define GV_TALLY_ENTRY(memory, map, name)                                                          \
    ((typeof((map)->items))gv_tally_entry(memory, (struct gv_report_list *)(map),                  \
                                          sizeof *(map)->items, name))

/** Drop the items of a map that exceed the limit. */
#define GV_TALLY_CUT(map)                                                                          \
    ((map)->count = (map)->count < GV_TALLY_MEMBERS_MAX ? (map)->count : GV_TALLY_MEMBERS_MAX)

/** Add to the count `name`, unless that is empty. */
void gv_tally_count(struct gv_report_memory *memory, struct gv_report_named_count_list *counts,
                    const char *name, uint64_t count);

/** As GV_REPORT_MERGE(), but the failures and the waits keep only the names that come first. */
struct gv_report_part gv_tally_merge(struct gv_report_memory *memory,
                                     const struct gv_report_part_list *parts);

/** The names with the greatest `counts`: "a" if it has all of `total`, and else "a (70%), b (20%)
 * and 3 more". With a `total` of 0 there are no shares. */
const char *gv_tally_leaders(struct gv_report_memory *memory,
                             const struct gv_report_named_count_list *counts, uint64_t total);

#endif
