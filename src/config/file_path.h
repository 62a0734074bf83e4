/*
 * file_path.h - expands "~/", "$NAME" and "${NAME}" in the paths of options. No shell does that for
 * a configuration file, an environment file or --flag=~/x. Private to config/.
 */
#ifndef GV_CONFIG_FILE_PATH_H
#define GV_CONFIG_FILE_PATH_H

#include "config/config_internal.h"
#include <limits.h>

/**
 * Write `value` to `expanded` with its path expanded, and return true. Returns false if `value`
 * is to be used as it is. That comes with a warning if it cannot be expanded, or if a file has this
 * very name: an earlier release may have stored its state there.
 */
bool gv_file_path_expand(struct gv_loading *loading, const struct gv_option *option,
                         struct gv_slice value, const char *named, char expanded[PATH_MAX]);

#endif
