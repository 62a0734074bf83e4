/*
 * checkup.h - sums up the observations of `vinectl doctor`.
 *
 * Nodes report each problem of each subject, such as an engine. Here, equal problems become one
 * that lists its subjects in `where`, so the output stays short with many engines and nodes. A
 * checkup is empty at first, and borrows the texts of what is added. Pure.
 */
#ifndef GV_DIAGNOSIS_CHECKUP_H
#define GV_DIAGNOSIS_CHECKUP_H

#include "grapevine/diagnosis/catalogue.h"

/** Add observations. `node` has them in its own state, or is NULL. */
void gv_checkup_add(struct gv_report_memory *memory, struct gv_report_checkup *checkup,
                    const struct gv_report_observation_list *observations, const char *node);

/** Add what shows only if the nodes are compared. */
void gv_checkup_add_nodes(struct gv_report_memory *memory, struct gv_report_checkup *checkup,
                          const struct gv_report_surveyed_node_list *nodes);

/** Merge equal problems, and put them in the order in which they are shown. */
void gv_checkup_conclude(struct gv_report_memory *memory, struct gv_report_checkup *checkup);

#endif
