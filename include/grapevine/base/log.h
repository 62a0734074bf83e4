/*
 * log.h - structured logging: one line per event, as `event key=value ...` or as JSON.
 *
 * An event is logged once, by the code that made the decision. Its name has the form `noun.verb`
 * and occurs once in the source tree. Values are escaped and cut at 512 bytes; prompts are never
 * logged. A writer thread writes the lines, so that no event loop waits for stderr. Its buffer is
 * bounded: lines that do not fit are dropped, and their number is logged. Any thread.
 *
 *     gv_log(GV_LOG_INFO, "worker.ready", GV_STR("worker", url), GV_UINT("probes", count));
 */
#ifndef GV_BASE_LOG_H
#define GV_BASE_LOG_H

#include "grapevine/base/err.h"
#include "grapevine/base/slice.h"

enum gv_log_level {
    GV_LOG_DEBUG = 0,
    GV_LOG_INFO,
    GV_LOG_WARN,
    GV_LOG_ERROR,
    GV_LOG_LEVEL_COUNT
};

enum gv_log_type {
    GV_LOG_END = 0,
    GV_LOG_TEXT,
    GV_LOG_SLICE,
    GV_LOG_SIGNED,
    GV_LOG_UNSIGNED,
    GV_LOG_DOUBLE,
    GV_LOG_BOOL
};

struct gv_log_field {
    const char *key;   /* static, or outlives the call */
    uint8_t key_bytes; /* The compiler counts those of a literal, so writing a line need not. */
    enum gv_log_type type;
    union {
        const char *text; /* borrowed for the call; NULL is written as - */
        struct gv_slice slice;
        int64_t i;
        uint64_t u;
        double d;
        bool b;
    } as;
};

#define GV_LOG_FIELD(k, t, ...)                                                                    \
    ((struct gv_log_field){.key = (k), .key_bytes = (uint8_t)strlen(k), .type = (t), __VA_ARGS__})

#define GV_STR(k, v)   GV_LOG_FIELD(k, GV_LOG_TEXT, .as.text = (v))
#define GV_BYTES(k, v) GV_LOG_FIELD(k, GV_LOG_SLICE, .as.slice = (v))
#define GV_INT(k, v)   GV_LOG_FIELD(k, GV_LOG_SIGNED, .as.i = (v))
#define GV_UINT(k, v)  GV_LOG_FIELD(k, GV_LOG_UNSIGNED, .as.u = (v))
#define GV_REAL(k, v)  GV_LOG_FIELD(k, GV_LOG_DOUBLE, .as.d = (v))
#define GV_FLAG(k, v)  GV_LOG_FIELD(k, GV_LOG_BOOL, .as.b = (v))

/* Two fields: the code for programs, and its meaning for people. */
#define GV_ERR(v) GV_STR("err", gv_err_name(v)), GV_STR("meaning", gv_err_text(v))

struct gv_log_options {
    enum gv_log_level level; /* lines below this level are dropped */
    bool json;               /* JSON lines instead of text */
    int fd;                  /* lines are written to it; borrowed until gv_log_close() */
    const char *node;        /* the name in the `node` field of every line; copied; NULL: none */
};

/**
 * Start the writer thread. Until then, lines are written to stderr by the calling thread.
 * Errors: GV_EIO the thread could not be created.
 */
GV_MUST_USE enum gv_err gv_log_open(struct gv_log_options options);

/** Write all buffered lines and stop the writer thread. Gives up after two seconds if nobody reads
 * them; the log cannot be opened again then. */
void gv_log_close(void);

/** Lines that were dropped since the process began. */
uint64_t gv_log_lost_count(void);

/** Change the level while running. */
void gv_log_set_level(enum gv_log_level level);

/** Change the form of the lines while running. */
void gv_log_set_json(bool is_json);

/** Are lines of `level` written? */
bool gv_log_is_on(enum gv_log_level level);

/** Parse "debug", "info", "warn", "warning" or "error". false: another text. */
bool gv_log_level_parse(const char *text, enum gv_log_level *level);

/** Write one line. The function behind gv_log(); `fields` ends with an element without a key. */
void gv_log_write(enum gv_log_level level, const char *event, const struct gv_log_field *fields);

/** Log `event` with one or more fields. The fields are evaluated only when `level` is on. */
#define gv_log(level, event, ...)                                                                  \
    (gv_log_is_on(level) ? gv_log_write((level), (event),                                          \
                                        (const struct gv_log_field[]){__VA_ARGS__, {.key = NULL}}) \
                         : (void)0)

#endif
