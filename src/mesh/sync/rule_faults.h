/*
 * rule_faults.h - what can be wrong with rules for model names: circles, and unknown targets.
 */
#ifndef GV_MESH_RULE_FAULTS_H
#define GV_MESH_RULE_FAULTS_H

#include "grapevine/routing/names/names.h"
#include "grapevine/routing/workers/registry.h"

#include <jansson.h>

/** A new object whose keys are the models that workers list, or have listed lately. */
json_t *gv_rule_known_models(struct gv_registry *registry);

/** The first target or fallback of `rule` that is neither in `models` nor a name of `table`, apart
 * from those that `before` has, which may be NULL. NULL: there is none. */
const char *gv_rule_find_unknown(const json_t *models, const struct gv_names *table,
                                 const struct gv_name_rule *rule,
                                 const struct gv_name_rule *before);

/** Has the edit of `name`, which made `after` of `before`, brought a fault? Older ones do not
 * count, so that they can be mended one by one. `models` NULL: unknown targets are allowed. */
bool gv_rule_adds_fault(const struct gv_names *before, const struct gv_names *after,
                        const char *name, json_t *models, char why[GV_NAMES_WHY_BYTES]);

/** Log the faults of `table`, unless they are those of `*hash`, which is updated. */
void gv_rule_log_faults(struct gv_registry *registry, const struct gv_names *table, uint64_t *hash);

#endif
