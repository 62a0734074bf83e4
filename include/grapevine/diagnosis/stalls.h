/* stalls.h - shows what is frozen or lost in the row of its worker. Pure. */
#ifndef GV_DIAGNOSIS_STALLS_H
#define GV_DIAGNOSIS_STALLS_H

#include "grapevine/report/report.h"

/** The `fault` of a worker whose whole engine is frozen. */
#define GV_STALLS_FROZEN "frozen"

/** Set the `fault` of `worker` and the states of its ranks. `stalls` are those that all nodes
 * report of it, since only nodes with requests there notice one. */
void gv_stalls_mark(struct gv_report_memory *memory, struct gv_report_worker *worker,
                    const struct gv_report_stall_list *stalls);

#endif
