/*
 * list_changes.h - a run in which single nodes change their lists of workers: at random, in turn
 * with and without faults. world/lists.h says what is checked meanwhile.
 */
#ifndef VINESIM_LIST_CHANGES_H
#define VINESIM_LIST_CHANGES_H

#include "faults.h"

/* The faults under which the times of world/lists.h hold. */
#define LIST_CHANGES_FAULTS                                                                        \
    (SIM_FAULT_CUT | SIM_FAULT_PARTITION | SIM_FAULT_ONEWAY | SIM_FAULT_CRASH |                    \
     SIM_FAULT_RESTART | SIM_FAULT_PAUSE | SIM_FAULT_DUPLICATE | SIM_FAULT_DISK | SIM_MIXED)

/** Start the nodes, have faults for `seconds` twice, and end without any. Returns the number of
 * changes. Aborts when out of memory. */
uint64_t list_changes_run(struct fault_injector *faults, uint32_t seconds);

#endif
