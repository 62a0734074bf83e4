/*
 * model_rules.h - aliases, splits and fallbacks as settings of the cluster. Service thread.
 *
 * A rule that an operator sets replaces what the options say of that name, until it is unset. In
 * the admin API and in "<state-dir>/models.json" a rule is
 *
 *     {"name": "coder", "targets": [{"model": "a", "weight": 90}, {"model": "b", "weight": 10}],
 *      "fallbacks": ["c"], "fallback_wait_ms": 2000}
 */
#ifndef GV_MESH_MODEL_RULES_H
#define GV_MESH_MODEL_RULES_H

#include "grapevine/config/config.h"
#include "grapevine/report/report.h"
#include "grapevine/routing/names/names.h"

#include <jansson.h>

struct gv_mesh;

/** The options have changed. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_mesh_set_option_rules(struct gv_mesh *mesh,
                                                 const struct gv_config *config);

/** The rules in force, by name. They lie in `memory`. */
struct gv_report_model_rule_list gv_mesh_model_rules(struct gv_mesh *mesh,
                                                     struct gv_report_memory *memory);

/**
 * Change the members of a rule that `edit` has, or with "unset": true remove the setting. With
 * "force": true, a target needs no worker. Waits until the mesh thread has put it in force and on
 * disk. `why` has the reason of an error; after GV_OK it has a warning, or is empty.
 * Errors: GV_EINVAL it is refused; GV_EFULL the mesh thread is busy, and nothing has changed.
 */
GV_MUST_USE enum gv_err gv_mesh_edit_rule(struct gv_mesh *mesh, const json_t *edit,
                                          uint64_t *version_ms, char why[GV_NAMES_WHY_BYTES]);

/**
 * The table that would be in force after `edit`, or with the options of `config`. Nothing is
 * changed. The caller frees it. false: the change would be refused, or memory is lacking.
 */
bool gv_mesh_preview_edit(struct gv_mesh *mesh, const json_t *edit, struct gv_names **table);
bool gv_mesh_preview_options(struct gv_mesh *mesh, const struct gv_config *config,
                             struct gv_names **table);

#endif
