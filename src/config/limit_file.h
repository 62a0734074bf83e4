/* limit_file.h - reads SMG's file of --tenant-rate-limit-config into rules (limit_rules.h). */
#ifndef GV_CONFIG_LIMIT_FILE_H
#define GV_CONFIG_LIMIT_FILE_H

#include "config/config_internal.h"
#include "grapevine/config/limit_rules.h"

/** Append `rule` to the array in `rules`. false: that failed, which is reported. */
bool gv_limit_rules_add(struct gv_loading *loading, struct gv_buf *rules,
                        const struct gv_limit_rule *rule);

/** Append the rules in `text`. Reports the first error. */
void gv_limit_file_parse(struct gv_loading *loading, struct gv_slice text, struct gv_buf *rules);

/** Append the rules of config->limit_file, and set config->limit_file_hash. Reports the first
 * error. */
void gv_limit_file_read(struct gv_loading *loading, struct gv_buf *rules);

#endif
