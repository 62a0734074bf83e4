/*
 * log_writer.h - a thread that writes lines to a file, so that no event loop waits for the file.
 *
 * To wake the thread costs more than all the rest of a line. So after each write it collects lines
 * for GV_LOG_BATCH_MS, and only an urgent line or a full batch wakes it sooner. Lines that do not
 * fit into its buffer, or that the file does not take, are counted. Any thread may add lines; one
 * thread starts and stops it. Private to base/.
 */
#ifndef GV_BASE_LOG_WRITER_H
#define GV_BASE_LOG_WRITER_H

#include "base/log_line.h"
#include "grapevine/base/lock.h"

/* Limit of monitoring, in bytes: Lines of a log that wait to be written. Beyond: Lines are dropped,
 * and counted in `gv_log_lines_lost_total`. */
#define GV_LOG_WAITING_MAX_BYTES (1024 * 1024)
#define GV_LOG_BATCH_BYTES       (GV_LOG_WAITING_MAX_BYTES / 4)
#define GV_LOG_BATCH_MS          20
#define GV_LOG_LOSS_REPORT_MS    1000 /* between two calls of on_lost */
/* Limit of monitoring, in ms: The wait of a stopping node for each log to take its last lines.
 * Beyond: These lines are lost. */
#define GV_LOG_STOP_MS 2000

/** Called on the writer's thread. `error` is the errno of a failed write; 0: the buffer was full.
 */
typedef void (*gv_log_lost_fn)(uint64_t line_count, int error);

/* A static variable, initialised with GV_LOG_WRITER_INIT. */
struct gv_log_writer {
    struct gv_mutex lock; /* of all other fields */
    pthread_cond_t wake;
    pthread_cond_t ended; /* `is_running` has become false */
    int fd;               /* borrowed while it runs */
    gv_log_lost_fn on_lost;
    unsigned waiting;        /* index of the buffer that receives new lines */
    size_t waiting_len;      /* bytes in this buffer */
    uint64_t lost_count;     /* lines that are not reported yet */
    uint64_t reported_count; /* lost lines that were */
    int error;               /* see gv_log_lost_fn */
    bool is_running;
    bool is_stopping;
    bool is_collecting; /* the thread will look at the buffer within GV_LOG_BATCH_MS */
    bool is_due;        /* the waiting lines are to be written now */
    char buffers[2][GV_LOG_WAITING_MAX_BYTES];
};

#define GV_LOG_WRITER_INIT                                                                         \
    {                                                                                              \
        .lock = { PTHREAD_MUTEX_INITIALIZER }                                                      \
    }

/** Start the thread. Errors: GV_EIO it could not be created. */
GV_MUST_USE enum gv_err gv_log_writer_start(struct gv_log_writer *writer, int fd,
                                            gv_log_lost_fn on_lost);

/**
 * Write all waiting lines and end the thread, if it runs. false: the file has not taken them within
 * GV_LOG_STOP_MS. The thread is then left to end with the process; it keeps the file, and lines
 * that are added later still do not block.
 */
bool gv_log_writer_stop(struct gv_log_writer *writer);

/** Lines that were lost since the process began. */
uint64_t gv_log_writer_lost_count(struct gv_log_writer *writer);

/** Copy a line for the thread. While none runs, the caller writes it to standard error. */
void gv_log_writer_add(struct gv_log_writer *writer, const struct gv_log_line *line,
                       bool is_urgent);

/** Write on the calling thread. Returns the number of bytes written; errno says why not all. */
size_t gv_log_write_all(int fd, const char *bytes, size_t len);

/* ---- log.c ---- */

/** The writer of gv_log(). */
struct gv_log_writer *gv_log_main_writer(void);

/** Format an event of this moment, in the form that the log is set to. */
void gv_log_format(struct gv_log_line *line, enum gv_log_level level, const char *event,
                   const struct gv_log_field *fields);

#endif
