/*
 * children.h - the processes of vinectl demo, none of which outlives it.
 *
 * SIGINT, SIGTERM and SIGHUP kill and reap all children, and end vinectl with the exit code 0. If
 * vinectl ends in any other way, the kernel kills them. Their files end with the demo, so they need
 * no orderly shutdown. Only the main thread may call these functions.
 */
#ifndef GV_VINECTL_DEMO_CHILDREN_H
#define GV_VINECTL_DEMO_CHILDREN_H

#include <limits.h>
#include <stddef.h>

#define CHILDREN_MAX     7
#define CHILD_LINE_BYTES 512

/** The path by which vinectl was executed, after any search of the PATH. It is static. */
const char *children_own_path(void);

/** Find a program beside vinectl, or in $VINECTL_DEMO_BIN, as `name` or else as `other_name`, which
 * may be NULL. false: a message was printed. */
bool children_find_program(const char *name, const char *other_name, char path[PATH_MAX]);

/** Install the signal handlers. Call it before the first start. */
void children_init(void);

/**
 * Start `argv` in a free `slot` below CHILDREN_MAX, and wait for the first line of its stdout. The
 * child shares stderr with vinectl, and gets no GRAPEVINE_ variable.
 *
 * Returns 0, or else the exit code of a child that has ended without a line, which is at least 1.
 */
int children_start(size_t slot, const char *const *argv, char line[CHILD_LINE_BYTES]);

/** If the child in `slot` has ended, free the slot, set `*status` as waitpid() does, and return
 * true. It does not wait. */
bool children_reap(size_t slot, int *status);

/** Kill all children, from the last slot to the first, wait for them, and remove their files. */
void children_stop(void);

#endif
