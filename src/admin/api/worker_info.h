/*
 * worker_info.h - what every view of the workers says about one of them.
 *
 * One thread: the service thread.
 */
#ifndef GV_ADMIN_WORKER_INFO_H
#define GV_ADMIN_WORKER_INFO_H

#include "admin/admin_internal.h"

/** A worker as the reference product's WorkerInfo. It borrows from `worker`. */
struct gv_report_worker_info gv_worker_info_describe(struct gv_report_memory *memory,
                                                     const struct gv_admin_parts *parts,
                                                     const struct gv_worker *worker);

/** The `status` there of a worker in this state. Static. */
const char *gv_worker_info_status(enum gv_worker_state state);

/** The worker's URL without a rank. */
const char *gv_worker_info_engine_url(struct gv_report_memory *memory,
                                      const struct gv_worker *worker);

#endif
