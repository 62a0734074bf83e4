/*
 * differences.h - what differs between the nodes, in words: options, keys, and parts of the state.
 *
 * A difference is {"name", "kind", "groups"}. Each group has the "nodes" that agree, and in
 * "values" what they have and some other group lacks. The largest group comes first. Kinds:
 *
 *     option, keys   a fault: clients are treated differently, depending on the node
 *     workers        which workers the nodes list; no fault, since changes are rolled out
 *     state          where the replicated state differs
 *
 * Everything is compared in one form. A value is a set of texts, kept as the keys of an object, and
 * a subject is an object with the value of each node that has told one. Pure.
 */
#ifndef GV_DIAGNOSIS_DIFFERENCES_H
#define GV_DIAGNOSIS_DIFFERENCES_H

#include "grapevine/diagnosis/json.h"

struct gv_differences {
    json_t *list;  /* owned array */
    json_t *notes; /* owned array of sentences: what could not be compared */
    size_t fault_count;
};

/** Compare the options and keys of the `nodes` of judge.h. */
void gv_differences_init(struct gv_differences *differences, const json_t *nodes);
void gv_differences_deinit(struct gv_differences *differences);

/** Add to a value. `text` is moved. */
void gv_differences_add_text(json_t *value, json_t *text);

/** The nodes that agree on `subject`, as a new array of {"nodes", "value"}, the largest first. */
json_t *gv_differences_group(json_t *subject);

/** Add a difference unless all nodes agree on `subject`, which may be NULL. Was one added? */
bool gv_differences_compare(struct gv_differences *differences, const char *name, const char *kind,
                            json_t *subject);

#endif
