/*
 * jobs.h - changes of workers that were accepted lately, as the reference product's JobStatus.
 *
 * A change of /workers is accepted before the registry has it. Its progress mostly follows from the
 * worker's state, on every node. This file adds what the registry does not know: when the change
 * was accepted, and workers that it does not have yet. Only the newest GV_JOBS_MAX are kept. Used
 * by workers_api.c, worker_info.c and server.c, on the service thread.
 */
#ifndef GV_ADMIN_JOBS_H
#define GV_ADMIN_JOBS_H

#include "admin/admin_internal.h"

#define GV_JOBS_MAX        256
#define GV_JOB_RESERVED_MS 30000u /* how long an addition may take to reach the registry */

struct gv_job {
    char url[GV_WORKER_URL_MAX];
    char id[40];
    enum gv_pool pool;
    const char *type;    /* static; NULL: none */
    uint64_t at_wall_ms; /* when it was accepted */
};

/* All zero: none. */
struct gv_jobs {
    struct gv_job ring[GV_JOBS_MAX];
    uint32_t next;
};

/** A change of this worker was accepted. `type` is static: "AddWorker", "UpdateWorker" or
 * "RemoveWorker". */
void gv_jobs_add(struct gv_jobs *jobs, const char *type, const struct gv_worker *worker);

/** The change that is under way for this worker, from which it borrows. NULL: there is none. */
const struct gv_report_job_status *gv_jobs_status(struct gv_report_memory *memory,
                                                  const struct gv_admin_parts *parts,
                                                  const struct gv_worker *worker);

/** Fill `worker` when one with this id was accepted and is not in the registry yet; else false. */
bool gv_jobs_find_reserved(const struct gv_jobs *jobs, const char *id, struct gv_worker *worker);

#endif
