/*
 * differences.h - what differs between the nodes, in words: options, keys, and parts of the state.
 *
 * A difference is {"name", "kind", "groups"}. Each group has the "nodes" that agree, and in
 * "values" what they have and some other group lacks. The largest group comes first. Kinds:
 *
 *     option, keys   a fault: clients are treated differently, depending on the node
 *     workers        which workers the nodes list; no fault, since changes are rolled out
 *     state          where the replicated state differs
 */
#ifndef GV_VINECTL_DIFFERENCES_H
#define GV_VINECTL_DIFFERENCES_H

#include "vinectl/ask.h"

struct differences {
    json_t *list;  /* owned array */
    json_t *notes; /* owned array of sentences: what could not be compared */
    size_t fault_count;
};

/** Ask the nodes for their options and keys, and compare them. The answers are replaced.
 * `is_brief`: of a long list of keys it is enough to know whether it differs. */
void differences_init(struct differences *differences, const struct context *context,
                      struct answers *answers, bool is_brief);
void differences_deinit(struct differences *differences);

/** Compare the workers that each node lists, whatever its source. The answers are replaced. */
void differences_add_listings(struct differences *differences, const struct context *context,
                              struct answers *answers);

/** Ask the nodes for workers, settings, logs and tries, and compare them. The answers are replaced.
 */
void differences_add_state(struct differences *differences, const struct context *context,
                           struct answers *answers);

/** Print a table with the values, and the notes. */
void differences_print_table(const struct differences *differences, const struct context *context);

/** Print one line for each difference, with the nodes outside its largest group, and the notes. */
void differences_print_lines(const struct differences *differences);

/** Set "differences" and "notes" of `json`. */
void differences_to_json(const struct differences *differences, json_t *json);

#endif
