/*
 * access_output.c - see access_output.h.
 *
 * The writer thread keeps one descriptor for its life. dup2() replaces the file behind it in one
 * step, so a change of the file neither waits for the thread nor loses a line.
 */
#include "grapevine/base/access_output.h"

#include "base/log_writer.h"
#include "grapevine/base/prng.h"
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#define FILE_MODE 0640 /* the lines name clients and tenants */

enum target_kind {
    TARGET_STDERR = 0,
    TARGET_STDOUT,
    TARGET_OFF,
    TARGET_FILE
};

static _Atomic enum target_kind current_kind = TARGET_STDERR;
static _Atomic double current_sample = 1;
static char current_target[PATH_MAX];
static struct gv_log_writer writer = GV_LOG_WRITER_INIT;
static int writer_fd = -1; /* owned; -1: the writer does not run */

static enum target_kind kind_of(const char *target)
{
    return strcmp(target, "stderr") == 0   ? TARGET_STDERR
           : strcmp(target, "stdout") == 0 ? TARGET_STDOUT
           : strcmp(target, "off") == 0    ? TARGET_OFF
                                           : TARGET_FILE;
}

static bool refuse(const char *target, int error)
{
    /* Event: The file of --access-log cannot be opened. */
    gv_log(GV_LOG_ERROR, "access_log.unusable", GV_STR("path", target),
           GV_STR("why", strerror(error)),
           GV_STR("advice", "--access-log takes stderr, stdout, off, or a file that this user may "
                            "write, in a folder that exists"));
    return false;
}

static void on_lost(uint64_t line_count, int error)
{
    /* Event: Lines of the access log were dropped, because its file is too slow or the disk is
     * full. */
    gv_log(GV_LOG_WARN, "access_log.lost", GV_UINT("lines", line_count),
           GV_STR("why", error != 0 ? strerror(error)
                                    : "the file takes them too slowly; see --access-log-sample"));
}

bool gv_access_output_test(const char *target)
{
    struct stat status;
    char copy[PATH_MAX];
    if (kind_of(target) != TARGET_FILE) {
        return true;
    }
    if (stat(target, &status) == 0) {
        return S_ISDIR(status.st_mode) ? refuse(target, EISDIR)
                                       : access(target, W_OK) == 0 || refuse(target, errno);
    }
    if (errno != ENOENT) {
        return refuse(target, errno);
    }
    (void)snprintf(copy, sizeof copy, "%s", target);
    return access(dirname(copy), W_OK | X_OK) == 0 || refuse(target, errno);
}

static bool open_target(const char *target)
{
    /* Without O_NONBLOCK, a named pipe that has no reader would stop the main thread. */
    int fd = kind_of(target) == TARGET_STDOUT
                 ? dup(STDOUT_FILENO)
                 : open(target, O_WRONLY | O_APPEND | O_CREAT | O_NONBLOCK | O_NOCTTY, FILE_MODE);
    if (fd < 0) {
        return refuse(target, errno);
    }
    if (writer_fd >= 0) {
        bool is_replaced = dup2(fd, writer_fd) >= 0 || refuse(target, errno);
        (void)close(fd);
        return is_replaced;
    }
    if (gv_log_writer_start(&writer, fd, on_lost) != GV_OK) {
        (void)close(fd);
        return refuse(target, EAGAIN);
    }
    writer_fd = fd;
    return true;
}

bool gv_access_output_set(const char *target, double sample)
{
    enum target_kind kind = kind_of(target);
    bool needs_writer = kind == TARGET_FILE || kind == TARGET_STDOUT;
    if (needs_writer && !open_target(target)) {
        return false;
    }
    (void)snprintf(current_target, sizeof current_target, "%s", target);
    atomic_store(&current_sample, sample);
    atomic_store(&current_kind, kind);
    if (!needs_writer && writer_fd >= 0) {
        (void)dup2(STDERR_FILENO, writer_fd); /* closes the file; a last batch may still wait */
    }
    return true;
}

void gv_access_output_reopen(void)
{
    if (atomic_load(&current_kind) == TARGET_FILE && open_target(current_target)) {
        /* Event: The file of the access log was opened again, as after SIGHUP for log rotation. */
        gv_log(GV_LOG_INFO, "access_log.reopened", GV_STR("path", current_target));
    }
}

void gv_access_output_close(void)
{
    atomic_store(&current_kind, TARGET_STDERR);
    atomic_store(&current_sample, 1);
    if (writer_fd >= 0 && gv_log_writer_stop(&writer)) {
        (void)close(writer_fd);
        writer_fd = -1;
    }
}

uint64_t gv_access_output_lost_count(void)
{
    return gv_log_writer_lost_count(&writer);
}

/* At random, because every n-th request of a periodic load may always be of the same client. */
static bool is_sampled(void)
{
    static thread_local struct gv_prng prng;
    static thread_local bool is_seeded;
    if (!is_seeded) {
        gv_prng_init(&prng, (uint64_t)pthread_self());
        is_seeded = true;
    }
    return gv_prng_unit(&prng) < atomic_load(&current_sample);
}

bool gv_access_output_wants(enum gv_log_level level, bool has_failed)
{
    enum target_kind kind = atomic_load(&current_kind);
    bool has_level = gv_log_is_on(level) || (kind != TARGET_STDERR && level >= GV_LOG_INFO);
    return kind != TARGET_OFF && has_level && (has_failed || is_sampled());
}

void gv_access_output_write(enum gv_log_level level, const struct gv_log_field *fields)
{
    struct gv_log_line line;
    gv_log_format(&line, level, "access", fields);
    enum target_kind kind = atomic_load(&current_kind);
    if (kind != TARGET_OFF) {
        gv_log_writer_add(kind == TARGET_STDERR ? gv_log_main_writer() : &writer, &line, false);
    }
}
