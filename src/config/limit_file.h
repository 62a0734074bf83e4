/* limit_file.h - reads SMG's file of --tenant-rate-limit-config into rules (limit_rules.h). */
#ifndef GV_CONFIG_LIMIT_FILE_H
#define GV_CONFIG_LIMIT_FILE_H

#include "config/config_internal.h"
#include "grapevine/config/limit_rules.h"

/** Append `rule` to the array in `rules`. false: that failed, which is reported. */
bool gv_limit_rules_add(struct gv_loading *loading, struct gv_buf *rules,
                        const struct gv_limit_rule *rule);

/** Warn of a limit that is valid but hardly what was meant. Only the first few are reported. */
void gv_limit_rules_warn(struct gv_loading *loading, const char *format, ...) GV_PRINTF(2, 3);

/** Warn if the model of `rule`, or `number` from which it has its amount, is doubtful. `where`
 * names the option or the line. */
void gv_limit_rules_review(struct gv_loading *loading, const char *where,
                           const struct gv_limit_rule *rule, const char *number);

/** Append the rules in `text`. Reports the first error. */
void gv_limit_file_parse(struct gv_loading *loading, struct gv_slice text, struct gv_buf *rules);

/** Read config->limit_file into `text`, and set config->limit_file_hash. false: that failed, which
 * is reported. Otherwise the caller passes `text` to gv_config_wipe_text(). */
bool gv_limit_file_read(struct gv_loading *loading, struct gv_buf *text);

#endif
