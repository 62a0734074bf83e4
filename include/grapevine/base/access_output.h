/*
 * access_output.h - where the lines of the access log go, and how many of them.
 *
 * A target is "stderr", "stdout", "off", or the path of a file. On "stderr", the default, the lines
 * are part of the log and follow its level. Other targets get them at every level, and from a
 * thread of their own, so that a slow disk does not hold back the rest of the log.
 *
 * Any thread may ask and write. The other functions belong to the main thread.
 */
#ifndef GV_BASE_ACCESS_OUTPUT_H
#define GV_BASE_ACCESS_OUTPUT_H

#include "grapevine/base/log.h"

/** Could lines be written to `target`? No file is created. false: the reason is logged. */
bool gv_access_output_test(const char *target);

/**
 * Send lines to `target` from now on: those of all failed requests, and the share `sample` (0 to 1)
 * of the others. false: the reason is logged, and nothing has changed.
 */
bool gv_access_output_set(const char *target, double sample);

/** Open the file by its name again, after a rotation. If that fails, the old file stays in use. */
void gv_access_output_reopen(void);

/** Write all waiting lines, close the file, and return to the default. Gives up after two seconds
 * if the file does not take them. */
void gv_access_output_close(void);

/** Lines that a target other than "stderr" has lost since the process began. Any thread. */
uint64_t gv_access_output_lost_count(void);

/** Is the line of a request to be written? Ask once for each. */
bool gv_access_output_wants(enum gv_log_level level, bool has_failed);

/** Write a line `access`; `fields` ends with an element without a key. */
void gv_access_output_write(enum gv_log_level level, const struct gv_log_field *fields);

#endif
