/*
 * reload.h - reading the configuration again while a node runs: which options have changed, and how
 * a value is shown.
 */
#ifndef GV_CONFIG_RELOAD_H
#define GV_CONFIG_RELOAD_H

#include "grapevine/base/buf.h"
#include "grapevine/config/option.h"

/** As gv_config_load(), but the output is appended to `out` and `err` instead of being printed. */
enum gv_config_outcome gv_config_load_into(int argc, char **argv, char **environment,
                                           struct gv_config *config, struct gv_buf *out,
                                           struct gv_buf *err);

/** Free what grows with the number of tenants and keys, in a configuration that has been replaced.
 * The other values stay, and so does the answer of gv_config_worker_key(). */
void gv_config_drop_tenants(struct gv_config *config);

/** Has the option another value? The keys of a file count for the option that has the same field.
 */
bool gv_option_differs(const struct gv_option *option, const struct gv_config *one,
                       const struct gv_config *other);

/** Where its value is from: "default", "file", "environment" or "flag". */
const char *gv_option_source(const struct gv_option *option, const struct gv_config *config);

/** Append its value as a flag would have it; of secrets only their number. Errors: as
 * gv_buf_append(). */
GV_MUST_USE enum gv_err gv_option_show(const struct gv_option *option,
                                       const struct gv_config *config, struct gv_buf *out);

#endif
