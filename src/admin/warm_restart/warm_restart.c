/* warm_restart.c - decides when routing.state is read and written; see warm_restart.h. */
#include "admin/warm_restart/state_file.h"

#include "grapevine/base/log.h"
#include "grapevine/engines/probe.h"
#include "grapevine/mesh/state_dir.h"
#include "grapevine/net/timer.h"
#include "grapevine/net/work_queue.h"
#include "grapevine/routing/estimation/measurements.h"
#include <errno.h>
#include <sys/stat.h>

/* Limit of routing, in ms: The time between two writes of `routing.state`. Beyond: A crash of all
 * nodes loses what was cached since the last one. */
#define SAVE_INTERVAL_MS 60000

struct gv_warm_restart {
    struct gv_state_file file;
    struct gv_timer *timer; /* owned by the loop */
    struct gv_loop *loop;   /* borrowed */
    char path[GV_STATE_PATH_BYTES];
    uint64_t saved_count; /* gv_tries_stats.applied when the last write began */
    bool is_restored;
    bool is_draining;
    bool is_writing; /* another thread uses `file` and the next two */
    bool is_captured;
    bool has_failed;
};

static void set_time(struct gv_state_file *file)
{
    file->now_ms = gv_clock_us() / 1000;
    file->wall_ms = gv_clock_wall_ms();
}

static struct gv_tries_stats stats_of(const struct gv_warm_restart *warm)
{
    struct gv_tries_stats stats;
    gv_tries_stats(warm->file.state.swapper.tries, &stats);
    return stats;
}

/* ---- writing ---- */

static void save(void *owner)
{
    struct gv_warm_restart *warm = owner;
    set_time(&warm->file);
    errno = ENOMEM;
    warm->has_failed =
        !warm->is_captured || !gv_state_dir_replace(warm->path, gv_state_file_write, &warm->file);
    if (warm->has_failed) {
        const char *why = strerror(errno);
        /* Event: `routing.state` could not be written to --state-dir, and the last one stays. Check
         * the disk and the directory's permissions. */
        gv_log(GV_LOG_WARN, "routing.unsaved", GV_STR("path", warm->path), GV_STR("why", why));
        return;
    }
    /* Event: Cached prefixes, sessions and measurements were written to --state-dir. */
    gv_log(GV_LOG_DEBUG, "routing.saved",
           GV_UINT("took_ms", gv_clock_us() / 1000 - warm->file.now_ms));
}

static void on_saved(void *owner)
{
    struct gv_warm_restart *warm = owner;
    warm->is_writing = false;
}

static void start_saving(struct gv_warm_restart *warm)
{
    warm->saved_count = stats_of(warm).applied;
    warm->is_captured = gv_state_file_capture(&warm->file);
    warm->has_failed = true; /* until the write says otherwise */
    warm->is_writing = gv_work_start(warm->loop, save, on_saved, warm) == GV_OK;
}

static void on_time(void *owner)
{
    struct gv_warm_restart *warm = owner;
    if (!warm->is_writing && (warm->has_failed || stats_of(warm).applied != warm->saved_count)) {
        start_saving(warm);
    }
}

/* A supervisor may kill the process before the drain ends, so the file is written now as well. */
void gv_warm_restart_drain(struct gv_warm_restart *warm)
{
    if (warm == NULL) {
        return;
    }
    warm->is_draining = true;
    gv_timer_stop(warm->timer);
    if (!warm->is_writing) {
        start_saving(warm);
    }
}

/* ---- reading ---- */

static void restore(struct gv_warm_restart *warm)
{
    struct stat about = {.st_mode = S_IFREG};
    if (stat(warm->path, &about) != 0 && errno == ENOENT) {
        return;
    }
    set_time(&warm->file);
    FILE *stream = S_ISREG(about.st_mode) ? fopen(warm->path, "rbe") : NULL;
    const char *why = S_ISREG(about.st_mode) ? strerror(errno) : "it is not a regular file";
    if (stream != NULL) {
        why = gv_state_file_read(&warm->file, stream);
        (void)fclose(stream);
    }
    if (why != NULL) {
        /* Event: `routing.state` in --state-dir cannot be used. The node starts with what other
         * nodes know, and replaces the file. */
        gv_log(GV_LOG_WARN, "routing.unrestored", GV_STR("path", warm->path), GV_STR("why", why));
        return;
    }
    struct gv_tries_stats stats = stats_of(warm);
    warm->is_restored = true;
    /* Event: Cached prefixes, sessions and measurements were read from --state-dir. `refused`
     * counts operations that exceeded a limit, such as --trie-memory-bytes. */
    gv_log(GV_LOG_INFO, "routing.restored", GV_STR("path", warm->path),
           GV_UINT("blocks", stats.blocks), GV_UINT("refused", stats.refused),
           GV_UINT("took_ms", gv_clock_us() / 1000 - warm->file.now_ms));
}

bool gv_warm_restart_is_restored(const struct gv_warm_restart *warm)
{
    return warm != NULL && warm->is_restored;
}

bool gv_warm_restart_note_run(struct gv_warm_restart *warm, const struct gv_worker *worker,
                              const struct gv_engine_run *run, struct gv_operation *eviction)
{
    struct gv_known_run *known =
        warm != NULL ? gv_state_file_run(&warm->file, worker->index, worker->url) : NULL;
    if (known == NULL) {
        return false;
    }
    bool has_restarted = known->is_from_file && gv_probe_is_new_run(&known->run, run);
    /* A wrong prefix costs one miss, but wrong measurements last. So only these go in doubt. */
    if (has_restarted ||
        (known->has_unchecked_measurements && !gv_probe_can_compare_runs(&known->run, run))) {
        gv_measurements_reset(warm->file.state.swapper.load, worker->index);
    }
    known->has_unchecked_measurements = false;
    if (gv_probe_can_compare_runs(run, run)) {
        known->is_from_file = false;
        known->run = *run;
    }
    if (!has_restarted) {
        return false;
    }
    if (!worker->is_rank) {
        /* Event: The engine has restarted while this node was down, so its prefixes and
         * measurements from `routing.state` are forgotten. */
        gv_log(GV_LOG_INFO, "routing.outdated", GV_STR("worker", worker->url));
    }
    /* What other nodes have given the new run since then stays. */
    *eviction = (struct gv_operation){.kind = GV_OPERATION_REMOVE,
                                      .key = "*",
                                      .worker = worker->index,
                                      .stamp = warm->file.newest_stamp,
                                      .reason = GV_WATERMARK_RESTARTED};
    return gv_tries_apply(warm->file.state.swapper.tries, eviction, gv_clock_wall_ms()) == GV_OK;
}

/* ---- opening and closing ---- */

enum gv_err gv_warm_restart_open(struct gv_loop *loop, const char *dir,
                                 const struct gv_routing_state *state,
                                 struct gv_warm_restart **warm)
{
    struct gv_warm_restart *made = gv_mem_new(GV_MEM_GENERAL, sizeof *made);
    *warm = made;
    if (made == NULL) {
        return GV_ENOMEM;
    }
    made->file.state = *state;
    made->file.max_bytes = GV_STATE_FILE_BYTES_MAX;
    made->loop = loop;
    /* The mesh has refused a directory whose name leaves no room for this. */
    (void)snprintf(made->path, sizeof made->path, "%s/routing.state", dir);
    enum gv_err err = gv_timer_open(loop, on_time, made, &made->timer);
    if (err == GV_OK) {
        restore(made);
        gv_timer_start(made->timer, SAVE_INTERVAL_MS, SAVE_INTERVAL_MS);
    }
    return err;
}

void gv_warm_restart_free(struct gv_warm_restart *warm)
{
    if (warm == NULL) {
        return;
    }
    if (warm->is_draining) {
        save(warm);
    }
    gv_state_file_deinit(&warm->file);
    gv_mem_free(GV_MEM_GENERAL, warm);
}
