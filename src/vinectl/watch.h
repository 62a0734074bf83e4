/*
 * watch.h - --watch: runs a command again and again.
 *
 * On a terminal each output replaces the one before, until q or Ctrl-C; the last one stays.
 * Elsewhere, and with -o json, outputs follow each other. A node that does not answer is asked
 * again; a refused key or a wrong command line ends the watch.
 */
#ifndef GV_VINECTL_WATCH_H
#define GV_VINECTL_WATCH_H

#include "vinectl/vinectl.h"

/** Returns the outcome of the last run. */
enum outcome watch_command(const struct context *context, command_fn command);

#endif
