/*
 * log_writer.c - see log_writer.h.
 *
 * A caller holds the mutex only while it copies its line into the current buffer. The thread swaps
 * this buffer for an empty one and writes without the mutex.
 */
#include "base/log_writer.h"

#include "grapevine/base/assert.h"
#include <errno.h>
#include <poll.h>
#include <time.h>
#include <unistd.h>

size_t gv_log_write_all(int fd, const char *bytes, size_t len)
{
    size_t done = 0;
    while (done < len) {
        ssize_t wrote = write(fd, bytes + done, len - done);
        if (wrote >= 0) {
            done += (size_t)wrote;
        } else if (errno == EAGAIN) {
            struct pollfd ready = {.fd = fd, .events = POLLOUT};
            (void)poll(&ready, 1, 1000);
        } else if (errno != EINTR) {
            break;
        }
    }
    return done;
}

static uint64_t now_ms(void)
{
    struct timespec now;
    GV_ASSERT(clock_gettime(CLOCK_MONOTONIC, &now) == 0);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

static struct timespec after_ms(uint64_t delay_ms)
{
    uint64_t at_ms = now_ms() + delay_ms;
    return (struct timespec){.tv_sec = (time_t)(at_ms / 1000),
                             .tv_nsec = (long)(at_ms % 1000) * 1000000};
}

/* ---- the thread; each function is called with the lock held ---- */

static void write_waiting(struct gv_log_writer *writer)
{
    const char *bytes = writer->buffers[writer->waiting];
    size_t len = writer->waiting_len;
    writer->waiting = 1 - writer->waiting;
    writer->waiting_len = 0;
    writer->is_due = false;
    gv_mutex_unlock(&writer->lock);
    uint64_t lost_count = 0;
    for (size_t at = gv_log_write_all(writer->fd, bytes, len); at < len; at++) {
        lost_count += bytes[at] == '\n' ? 1 : 0;
    }
    int error = errno;
    gv_mutex_lock(&writer->lock);
    if (lost_count > 0) {
        writer->lost_count += lost_count;
        writer->error = error;
    }
}

static void report_lost(struct gv_log_writer *writer)
{
    uint64_t lost_count = writer->lost_count;
    int error = writer->error;
    writer->reported_count += lost_count;
    writer->lost_count = 0;
    writer->error = 0;
    gv_mutex_unlock(&writer->lock);
    writer->on_lost(lost_count, error);
    gv_mutex_lock(&writer->lock);
}

static void collect(struct gv_log_writer *writer)
{
    struct timespec until = after_ms(GV_LOG_BATCH_MS);
    if (!writer->is_due && !writer->is_stopping) {
        (void)pthread_cond_timedwait(&writer->wake, &writer->lock.inner, &until);
    }
}

static void *run(void *owner)
{
    struct gv_log_writer *writer = owner;
    uint64_t report_at_ms = 0;
    gv_mutex_lock(&writer->lock);
    while (!writer->is_stopping || writer->waiting_len > 0 || writer->lost_count > 0) {
        writer->is_collecting = writer->waiting_len > 0 || writer->lost_count > 0;
        if (!writer->is_collecting) {
            (void)pthread_cond_wait(&writer->wake, &writer->lock.inner);
            continue;
        }
        write_waiting(writer);
        if (writer->lost_count > 0 && (writer->is_stopping || now_ms() >= report_at_ms)) {
            report_lost(writer);
            report_at_ms = now_ms() + GV_LOG_LOSS_REPORT_MS;
        }
        collect(writer);
    }
    writer->is_running = false;
    (void)pthread_cond_signal(&writer->ended);
    gv_mutex_unlock(&writer->lock);
    return NULL;
}

/* ---- other threads ---- */

/* They are never destroyed, because gv_log_writer_add() signals `wake` without the lock. */
static void init_conditions(struct gv_log_writer *writer)
{
    pthread_condattr_t monotonic;
    int failed = pthread_condattr_init(&monotonic);
    failed |= pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
    failed |= pthread_cond_init(&writer->wake, &monotonic);
    failed |= pthread_cond_init(&writer->ended, &monotonic);
    failed |= pthread_condattr_destroy(&monotonic);
    GV_ASSERT(failed == 0);
}

enum gv_err gv_log_writer_start(struct gv_log_writer *writer, int fd, gv_log_lost_fn on_lost)
{
    gv_mutex_lock(&writer->lock);
    GV_ASSERT(!writer->is_running);
    bool is_first_start = writer->on_lost == NULL;
    if (is_first_start) {
        init_conditions(writer);
    }
    writer->fd = fd;
    writer->on_lost = on_lost;
    writer->is_stopping = false;
    pthread_t thread;
    bool is_running = pthread_create(&thread, NULL, run, writer) == 0;
    if (is_running) {
        (void)pthread_detach(thread); /* a join could wait for a blocked write for ever */
    }
    writer->is_running = is_running;
    gv_mutex_unlock(&writer->lock);
    return is_running ? GV_OK : GV_EIO;
}

bool gv_log_writer_stop(struct gv_log_writer *writer)
{
    struct timespec until = after_ms(GV_LOG_STOP_MS);
    gv_mutex_lock(&writer->lock);
    writer->is_stopping = true;
    for (int waited = 0; writer->is_running && waited != ETIMEDOUT;) {
        (void)pthread_cond_signal(&writer->wake);
        waited = pthread_cond_timedwait(&writer->ended, &writer->lock.inner, &until);
    }
    bool has_ended = !writer->is_running;
    gv_mutex_unlock(&writer->lock);
    return has_ended;
}

uint64_t gv_log_writer_lost_count(struct gv_log_writer *writer)
{
    gv_mutex_lock(&writer->lock);
    uint64_t count = writer->reported_count + writer->lost_count;
    gv_mutex_unlock(&writer->lock);
    return count;
}

void gv_log_writer_add(struct gv_log_writer *writer, const struct gv_log_line *line, bool is_urgent)
{
    bool must_wake = false;
    gv_mutex_lock(&writer->lock);
    if (!writer->is_running) {
        (void)gv_log_write_all(STDERR_FILENO, line->bytes, line->len);
    } else if (line->len > GV_LOG_WAITING_MAX_BYTES - writer->waiting_len) {
        writer->lost_count += 1;
    } else {
        memcpy(writer->buffers[writer->waiting] + writer->waiting_len, line->bytes, line->len);
        writer->waiting_len += line->len;
        must_wake = !writer->is_due && (is_urgent || !writer->is_collecting ||
                                        writer->waiting_len >= GV_LOG_BATCH_BYTES);
        writer->is_due = writer->is_due || must_wake;
    }
    gv_mutex_unlock(&writer->lock);
    if (must_wake) {
        (void)pthread_cond_signal(&writer->wake); /* unlocked, or the thread would wait again */
    }
}
