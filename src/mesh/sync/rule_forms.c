/*
 * rule_forms.c - see rule_forms.h.
 */
#include "mesh/sync/rule_forms.h"

#include <stdio.h>

static bool read_number(const json_t *json, uint32_t most, uint32_t *number)
{
    json_int_t value = json_integer_value(json);
    *number = (uint32_t)value;
    return json_is_integer(json) && value >= 0 && value <= most;
}

static bool read_targets(const json_t *list, struct gv_name_rule *rule)
{
    rule->target_count = (uint32_t)json_array_size(list);
    bool is_good = json_is_array(list) && json_array_size(list) <= GV_NAMES_TARGETS_MAX;
    for (uint32_t i = 0; is_good && i < rule->target_count; i++) {
        const json_t *item = json_array_get(list, i);
        const json_t *weight = json_object_get(item, "weight");
        struct gv_name_target *target = &rule->targets[i];
        *target = (struct gv_name_target){json_string_value(json_object_get(item, "model")), 1};
        is_good = target->name != NULL &&
                  (weight == NULL || read_number(weight, GV_NAMES_WEIGHT_MAX, &target->weight));
    }
    return is_good;
}

static bool read_fallbacks(const json_t *list, struct gv_name_rule *rule)
{
    rule->fallback_count = (uint32_t)json_array_size(list);
    bool is_good = json_is_array(list) && json_array_size(list) <= GV_NAMES_FALLBACKS_MAX;
    for (uint32_t i = 0; is_good && i < rule->fallback_count; i++) {
        rule->fallbacks[i] = json_string_value(json_array_get(list, i));
        is_good = rule->fallbacks[i] != NULL;
    }
    return is_good;
}

bool gv_rule_read(const json_t *json, struct gv_name_rule *rule, char why[GV_NAMES_WHY_BYTES])
{
    const json_t *targets = json_object_get(json, "targets");
    const json_t *fallbacks = json_object_get(json, "fallbacks");
    const json_t *wait = json_object_get(json, "fallback_wait_ms");
    rule->name = json_string_value(json_object_get(json, "name"));
    if (rule->name == NULL) {
        (void)snprintf(why, GV_NAMES_WHY_BYTES, "'name' must be a string");
    } else if (targets != NULL && !read_targets(targets, rule)) {
        (void)snprintf(why, GV_NAMES_WHY_BYTES,
                       "'targets' must list up to %u of {\"model\": NAME, \"weight\": 0 to %u}",
                       GV_NAMES_TARGETS_MAX, GV_NAMES_WEIGHT_MAX);
    } else if (fallbacks != NULL && !read_fallbacks(fallbacks, rule)) {
        (void)snprintf(why, GV_NAMES_WHY_BYTES, "'fallbacks' must list up to %u names",
                       GV_NAMES_FALLBACKS_MAX);
    } else if (wait != NULL && !read_number(wait, GV_NAMES_WAIT_MAX_MS, &rule->fallback_wait_ms)) {
        (void)snprintf(why, GV_NAMES_WHY_BYTES, "'fallback_wait_ms' must be 0 to %u",
                       GV_NAMES_WAIT_MAX_MS);
    } else {
        return gv_name_rule_check(rule, why);
    }
    return false;
}

json_t *gv_rule_json(const struct gv_name_rule *rule)
{
    json_t *targets = json_array();
    json_t *fallbacks = json_array();
    for (uint32_t i = 0; i < rule->target_count; i++) {
        json_array_append_new(targets, json_pack("{s:s, s:i}", "model", rule->targets[i].name,
                                                 "weight", (int)rule->targets[i].weight));
    }
    for (uint32_t i = 0; i < rule->fallback_count; i++) {
        json_array_append_new(fallbacks, json_string(rule->fallbacks[i]));
    }
    return json_pack("{s:s, s:o, s:o, s:i}", "name", rule->name, "targets", targets, "fallbacks",
                     fallbacks, "fallback_wait_ms", (int)rule->fallback_wait_ms);
}

json_t *gv_rule_record_json(const struct gv_shared_record *record)
{
    const Mesh__ModelRule *rule = record->model_rule;
    json_t *targets = json_array();
    json_t *fallbacks = json_array();
    for (size_t i = 0; i < rule->n_targets; i++) {
        json_array_append_new(targets, json_pack("{s:s, s:I}", "model", rule->targets[i]->model,
                                                 "weight", (json_int_t)rule->targets[i]->weight));
    }
    for (size_t i = 0; i < rule->n_fallbacks; i++) {
        json_array_append_new(fallbacks, json_string(rule->fallbacks[i]));
    }
    return json_pack("{s:s%, s:o, s:o, s:I, s:I, s:s%, s:b}", "name", record->key.data,
                     record->key.len, "targets", targets, "fallbacks", fallbacks,
                     "fallback_wait_ms", (json_int_t)rule->fallback_wait_ms, "version_ms",
                     (json_int_t)record->version_ms, "origin", record->origin.data,
                     record->origin.len, "deleted", (int)record->deleted);
}

enum gv_err gv_rule_put(struct gv_gossip *gossip, const struct gv_name_rule *rule,
                        struct gv_shared_record stamp, struct gv_now now)
{
    Mesh__ModelRule value = MESH__MODEL_RULE__INIT;
    Mesh__ModelRule__Target targets[GV_NAMES_TARGETS_MAX], *list[GV_NAMES_TARGETS_MAX];
    for (uint32_t i = 0; i < rule->target_count; i++) {
        mesh__model_rule__target__init(&targets[i]);
        targets[i].model = gv_record_text(rule->targets[i].name);
        targets[i].weight = rule->targets[i].weight;
        list[i] = &targets[i];
    }
    value.targets = list;
    value.n_targets = rule->target_count;
    value.fallbacks = (char **)(uintptr_t)rule->fallbacks; /* it is only read */
    value.n_fallbacks = rule->fallback_count;
    value.fallback_wait_ms = rule->fallback_wait_ms;
    stamp.kind = GV_KIND_MODEL_RULE;
    stamp.key = gv_slice_text(rule->name);
    stamp.model_rule = stamp.deleted ? NULL : &value;
    return stamp.version_ms == 0 ? gv_gossip_put_shared(gossip, &stamp, now)
                                 : gv_gossip_restore_shared(gossip, &stamp, now);
}
