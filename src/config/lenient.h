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

/* What a comma within the VALUE of NAME=VALUE means. */
enum gv_lenient_commas {
    GV_COMMAS_ARE_TEXT = 0,
    GV_COMMAS_MAKE_LIST, /* the value is a list, which may stand in brackets and quotes */
    GV_COMMAS_MAKE_ITEMS /* likewise, and NAME=A,B becomes the items NAME=A and NAME=B */
};

/* A list of NAME=VALUE. Leniently, an item may hold several, and blanks beside `marks` drop out. */
struct gv_lenient_list {
    struct gv_config_list *list; /* borrowed; NULL: no more lists follow */
    const char *marks;           /* "=", or "=:" */
    enum gv_lenient_commas commas;
};

/** Call `check` as described above. The lists are left as the last call saw them. */
void gv_lenient_check(struct gv_loading *loading,
                      const struct gv_lenient_list lists[GV_LENIENT_LISTS_MAX],
                      gv_lenient_check_fn check, void *owner);

/** What in the name is more likely a slip than a part of it, or NULL. */
const char *gv_lenient_find_oddity(struct gv_slice model);

/**
 * Warn if a rule or list of `flag` names a model that is probably several, or another one in other
 * letters. Which models the engines serve is not known yet. Returns whether it has warned.
 */
bool gv_lenient_warn_of_model(struct gv_loading *loading, const char *flag, struct gv_slice model);

/** Warn of items of other lists that hold several values, of which none takes effect. */
void gv_lenient_warn_of_joined_items(struct gv_loading *loading);

#endif
