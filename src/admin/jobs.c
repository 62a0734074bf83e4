/*
 * jobs.c - a ring of the newest jobs, and the table from worker states to statuses.
 */
#include "admin/jobs.h"

#include <string.h>

static const struct gv_job *find(const struct gv_jobs *jobs, const char *id)
{
    for (uint32_t i = 0; i < GV_JOBS_MAX; i++) {
        if (jobs->ring[i].type != NULL && strcmp(jobs->ring[i].id, id) == 0) {
            return &jobs->ring[i];
        }
    }
    return NULL;
}

void gv_jobs_add(struct gv_jobs *jobs, const char *type, const struct gv_worker *worker)
{
    const struct gv_job *known = find(jobs, worker->id);
    struct gv_job *job = &jobs->ring[known != NULL ? (uint32_t)(known - jobs->ring) : jobs->next];
    jobs->next = known != NULL ? jobs->next : (jobs->next + 1) % GV_JOBS_MAX;
    memcpy(job->url, worker->url, sizeof job->url);
    memcpy(job->id, worker->id, sizeof job->id);
    job->pool = worker->pool;
    job->type = type;
    job->at_wall_ms = gv_clock_wall_ms();
}

bool gv_jobs_find_reserved(const struct gv_jobs *jobs, const char *id, struct gv_worker *worker)
{
    const struct gv_job *job = find(jobs, id);
    if (job == NULL || strcmp(job->type, "AddWorker") != 0 ||
        gv_clock_wall_ms() > job->at_wall_ms + GV_JOB_RESERVED_MS) {
        return false;
    }
    gv_worker_blank(worker);
    worker->pool = job->pool;
    worker->index = GV_WORKERS_MAX;
    memcpy(worker->url, job->url, sizeof worker->url);
    memcpy(worker->id, job->id, sizeof worker->id);
    return true;
}

/* The registry has no such worker yet. */
static bool is_reserved(const struct gv_worker *worker)
{
    return worker->index == GV_WORKERS_MAX;
}

const struct gv_report_job_status *gv_jobs_status(struct gv_report_memory *memory,
                                                  const struct gv_admin_parts *parts,
                                                  const struct gv_worker *worker)
{
    static const struct {
        const char *type; /* NULL: no change is under way */
        const char *status;
        const char *default_message; /* when the worker has no reason */
    } by_state[GV_WORKER_STATE_COUNT] = {
        [GV_WORKER_PENDING] = {"AddWorker", "processing", "waiting for the worker to respond"},
        [GV_WORKER_DRAINING] = {"RemoveWorker", "processing", "waiting for its requests to end"},
        [GV_WORKER_REFUSED] = {"AddWorker", "failed", "refused"},
    };
    const struct gv_job *job = find(parts->jobs, worker->id);
    if (by_state[worker->state].type == NULL ||
        strcmp(worker->reason, GV_MESH_REASON_DRAINED) == 0) {
        return NULL;
    }
    struct gv_report_job_status status = {
        .job_type = by_state[worker->state].type,
        .worker_url = worker->url,
        .status = is_reserved(worker) ? "pending" : by_state[worker->state].status,
        .message =
            worker->reason[0] != '\0' ? worker->reason : by_state[worker->state].default_message,
        .timestamp = (job != NULL ? job->at_wall_ms : parts->started_wall_ms) / 1000};
    return GV_REPORT_COPY(memory, &status);
}
