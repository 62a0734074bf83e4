/*
 * lenient.h - reads settings with a slip in them as they were meant.
 *
 * "coder = qwen3" is a valid alias for the name "coder ", but nobody means that. So such settings
 * are first checked as they were meant. If that finds an error, they are checked as they are
 * written, and the error becomes a warning: a configuration that is valid by its letter always
 * starts.
 */
#ifndef GV_CONFIG_LENIENT_H
#define GV_CONFIG_LENIENT_H

#include "config/config_internal.h"

#define GV_LENIENT_LISTS_MAX 3

/** Validate a part of the configuration. May be called twice; loading->is_lenient says how. */
typedef void (*gv_lenient_check_fn)(struct gv_loading *loading, void *owner);

/* A list of NAME=VALUE. Leniently, an item may hold several, and blanks beside `marks` drop out. */
struct gv_lenient_list {
    struct gv_config_list *list; /* borrowed; NULL: no more lists follow */
    const char *marks;           /* "=", or "=:" */
};

/** Call `check` as described above. The lists are left as the last call saw them. */
void gv_lenient_check(struct gv_loading *loading,
                      const struct gv_lenient_list lists[GV_LENIENT_LISTS_MAX],
                      gv_lenient_check_fn check, void *owner);

/** Warn of items of other lists that hold several values, of which none takes effect. */
void gv_lenient_warn_of_joined_items(struct gv_loading *loading);

#endif
