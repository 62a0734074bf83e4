/*
 * rule_forms.h - converts a rule for a model name between JSON, the table's form and its record.
 */
#ifndef GV_MESH_RULE_FORMS_H
#define GV_MESH_RULE_FORMS_H

#include "grapevine/gossip/records.h"
#include "grapevine/routing/names/names.h"

#include <jansson.h>

/** Replace the members of `rule` that `json` has, and check it. Texts are borrowed from `json`. */
bool gv_rule_read(const json_t *json, struct gv_name_rule *rule, char why[GV_NAMES_WHY_BYTES]);

/** New references; NULL without memory. That of a record has its version, origin and "deleted". */
json_t *gv_rule_json(const struct gv_name_rule *rule);
json_t *gv_rule_record_json(const struct gv_shared_record *record);

/** Give the engine `rule` as a record that has the version, origin and `deleted` of `stamp`.
 * Without a version it is a new one. */
GV_MUST_USE enum gv_err gv_rule_put(struct gv_gossip *gossip, const struct gv_name_rule *rule,
                                    struct gv_shared_record stamp, struct gv_now now);

#endif
