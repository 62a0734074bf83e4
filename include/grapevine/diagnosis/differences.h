/*
 * differences.h - what differs between the nodes, in words: options, keys, and parts of the state.
 *
 * A difference has one of these kinds:
 *
 *     option, keys   a fault: clients are treated differently, depending on the node
 *     workers        which workers the nodes list; no fault, since changes are rolled out
 *     state          where the replicated state differs
 *
 * Everything is compared in one form, for which JSON objects serve as hash tables. A value is a set
 * of texts, and a subject has the value of each node that has told one. Pure.
 */
#ifndef GV_DIAGNOSIS_DIFFERENCES_H
#define GV_DIAGNOSIS_DIFFERENCES_H

#include "grapevine/report/report.h"

/** Compare the options and keys of the nodes. */
struct gv_report_differences gv_differences_find(struct gv_report_memory *memory,
                                                 const struct gv_report_surveyed_node_list *nodes);

static inline bool gv_difference_is_fault(const struct gv_report_difference *difference)
{
    return gv_text_is(difference->kind, "option") || gv_text_is(difference->kind, "keys");
}

size_t gv_differences_fault_count(const struct gv_report_differences *differences);

/** An empty subject that `memory` owns. */
static inline json_t *gv_differences_open(struct gv_report_memory *memory)
{
    return gv_report_keep(memory, json_object());
}

/** The object `name` in `parent`, such as the value of a node. It is made if need be. Borrowed. */
json_t *gv_differences_part(json_t *parent, const char *name);

/** Add a text to a value, unless it is empty. */
void gv_differences_add_text(json_t *value, const char *text);

/** The nodes that agree on `subject`, with all their texts, the largest group first. */
struct gv_report_agreeing_nodes_list gv_differences_group(struct gv_report_memory *memory,
                                                          json_t *subject);

/** Add a difference unless all nodes agree on `subject`, which may be NULL. Was one added? */
bool gv_differences_compare(struct gv_report_memory *memory,
                            struct gv_report_differences *differences, const char *name,
                            const char *kind, json_t *subject);

#endif
