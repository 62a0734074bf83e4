/*
 * variable.h - the value of an environment variable, without what a file of variables adds to it.
 *
 * Files that were saved on Windows leave a CR behind values, and some programs that read such a
 * file (docker run --env-file) keep the quotes around them. The router and vinectl read the same
 * variables, so both take these away here. Pure; any thread.
 */
#ifndef GV_CONFIG_VARIABLE_H
#define GV_CONFIG_VARIABLE_H

#include "grapevine/base/slice.h"

/** `text` without the spaces, tabs and line ends around it. */
struct gv_slice gv_variable_trim(struct gv_slice text);

/** The same, and without one pair of quotes around all of it. */
struct gv_slice gv_variable_unquote(struct gv_slice text);

#endif
