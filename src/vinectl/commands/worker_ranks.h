/* worker_ranks.h - the data-parallel ranks of engines in `vinectl workers`. */
#ifndef GV_VINECTL_WORKER_RANKS_H
#define GV_VINECTL_WORKER_RANKS_H

#include "vinectl/vinectl.h"

/** How many ranks of this element of /grapevine/v1/workers have `flag`, as "frozen". */
size_t worker_ranks_count(const json_t *worker, const char *flag);

/** Print a table of the ranks of these `workers`, and why those of an engine are not used. Nothing
 * is printed if no engine has ranks. */
void worker_ranks_print(const json_t *workers, bool headers);

#endif
