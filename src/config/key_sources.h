/*
 * key_sources.h - records where each key of a configuration is from, so that a renewal
 * (config/key_renewal.h) can read the files again and keep the other keys.
 */
#ifndef GV_CONFIG_KEY_SOURCES_H
#define GV_CONFIG_KEY_SOURCES_H

#include "config/config_internal.h"

/* The options with lists of callers' keys come first. The others have one key for workers. */
constexpr size_t GV_WATCHED_LIST_COUNT = 3;

struct gv_watched_option {
    const char *file_option;
    size_t offset; /* of its member in struct gv_config */
};

/** The option of gv_config.key_sources[index]. */
const struct gv_watched_option *gv_watched_option(size_t index);

/** Note that `option` has got `key`; with `is_in_file`, from the file that is added next. false:
 * out of memory. */
bool gv_key_sources_add_key(struct gv_config *config, const struct gv_option *option,
                            const char *key, bool is_in_file);

/** Note that `option` has got the keys of a regular file. false: out of memory. */
bool gv_key_sources_add_file(struct gv_config *config, const struct gv_option *option,
                             const char *path);

/** Forget the sources of `option`, whose value is being replaced. NULL: those of all options. */
void gv_key_sources_clear(struct gv_config *config, const struct gv_option *option);

/** All sources are read: drop those of options without a file. */
void gv_key_sources_settle(struct gv_config *config);

/** Is `path` a file that can be read now and again, unlike a pipe? */
bool gv_key_sources_can_watch(const char *path);

#endif
