/*
 * model_option.h - the values of --model-alias, --model-split and --model-fallback. Any thread.
 *
 * Names of models have slashes, colons and dots, and commas separate the values of a list. So a
 * value names one target, the name ends at the first '=', and a weight follows the last ':'.
 */
#ifndef GV_CONFIG_MODEL_OPTION_H
#define GV_CONFIG_MODEL_OPTION_H

#include "grapevine/config/config.h"
#include "grapevine/routing/names/names.h"

struct gv_model_option {
    struct gv_slice name, target; /* borrowed from the value */
    uint32_t weight;              /* of a side of a split; otherwise 1 */
};

/** Read "NAME=TARGET", or "NAME=TARGET:WEIGHT" if `has_weight`. false: it has another form. */
bool gv_model_option_parse(struct gv_slice value, bool has_weight, struct gv_model_option *option);

/** Take ":WEIGHT" off the end of the target. false: there is none, or it is too large. */
bool gv_model_option_take_weight(struct gv_model_option *option);

/** The rules of the options as a table, owned by the caller. false: `why` has the reason. */
bool gv_model_option_table(const struct gv_config *config, struct gv_names **names,
                           char why[GV_NAMES_WHY_BYTES]);

#endif
