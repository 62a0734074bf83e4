/*
 * log_line.h - formats one log event as a line of text or of JSON.
 *
 * Text: `2026-11-22T15:04:05.123Z INFO worker.ready node=n1 worker=http://w:1 probes=3`. A value is
 * quoted when it is empty or contains a space, a quote, `=`, a backslash or a control character.
 * Control characters and invalid UTF-8 are escaped in both formats, so that a value can neither end
 * the line nor send commands to a terminal. Pure. Private to base/.
 */
#ifndef GV_BASE_LOG_LINE_H
#define GV_BASE_LOG_LINE_H

#include "grapevine/base/log.h"

/* Limit of monitoring, in bytes: A value in a log line, before escaping. Beyond: It is
 * truncated. */
#define GV_LOG_VALUE_MAX_BYTES 512
/* Limit of monitoring, in bytes: A log line. Beyond: Fields that do not fit are left out. */
#define GV_LOG_LINE_MAX_BYTES 8192

/* A key, a value whose every byte becomes `\u0000`, and punctuation. */
#define GV_LOG_FIELD_MAX_BYTES (GV_LOG_VALUE_MAX_BYTES + 6 * GV_LOG_VALUE_MAX_BYTES + 64)

enum gv_log_line_form {
    GV_LOG_LINE_TEXT = 0,
    GV_LOG_LINE_JSON
};

struct gv_log_line {
    char bytes[GV_LOG_LINE_MAX_BYTES + GV_LOG_FIELD_MAX_BYTES]; /* ends with \n; has no NUL */
    size_t len;
};

/**
 * Format an event. `node` (may be NULL) is its first field. When a field does not fit, it and all
 * later ones are left out, and the line ends with `cut=true`.
 */
void gv_log_line_make(struct gv_log_line *line, uint64_t wall_ms, enum gv_log_level level,
                      const char *event, const struct gv_log_field *fields,
                      enum gv_log_line_form form, const char *node);

#endif
