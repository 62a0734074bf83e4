/* worker_ranks.h - the data-parallel ranks of engines in `vinectl workers`. */
#ifndef GV_VINECTL_WORKER_RANKS_H
#define GV_VINECTL_WORKER_RANKS_H

#include "vinectl/vinectl.h"

/** How many ranks of the worker are lost, or else frozen, in words. NULL: none is. */
const char *worker_ranks_fault(const struct gv_report_worker_details *worker);

/** Print a table of the ranks of these `workers`, and why those of an engine are not used. Nothing
 * is printed if no engine has ranks. */
void worker_ranks_print(struct gv_report_worker_details_list workers, bool headers);

#endif
