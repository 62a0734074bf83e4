/*
 * rule_faults.c - see rule_faults.h.
 */
#include "mesh/sync/rule_faults.h"

#include "grapevine/base/log.h"
#include "grapevine/config/option.h"
#include "grapevine/routing/workers/departed_models.h"

#include <stdio.h>
#include <string.h>

/* A worker that has not told its models serves any, but must not hide a typing error. */
json_t *gv_rule_known_models(struct gv_registry *registry)
{
    json_t *models = json_object();
    const struct gv_registry_view *view = gv_registry_acquire(registry);
    for (uint32_t i = 0; i < view->count; i++) {
        for (uint32_t j = 0; j < view->workers[i].model_count; j++) {
            json_object_set_new(models, view->workers[i].models[j], json_true());
        }
    }
    for (uint32_t i = 0; i < gv_providers_model_count(view->providers); i++) {
        json_object_set_new(models, view->providers->models[i]->name, json_true());
    }
    gv_registry_release(registry, view);
    struct gv_departed_models *departed = gv_registry_departed_models(registry);
    char model[GV_WORKER_MODEL_MAX];
    enum gv_pool pool;
    for (size_t at = 0; gv_departed_models_next(departed, &at, &pool, model);) {
        json_object_set_new(models, model, json_true());
    }
    return models;
}

static const struct gv_name_rule *find(const struct gv_names *table, const char *name)
{
    return gv_names_find(table, gv_slice_text(name));
}

/* The targets, then the fallbacks, then NULL. */
static const char *needed_at(const struct gv_name_rule *rule, uint32_t i)
{
    if (i < rule->target_count) {
        return rule->targets[i].name;
    }
    i -= rule->target_count;
    return i < rule->fallback_count ? rule->fallbacks[i] : NULL;
}

static bool needs(const struct gv_name_rule *rule, const char *name)
{
    for (uint32_t i = 0; rule != NULL && needed_at(rule, i) != NULL; i++) {
        if (strcmp(needed_at(rule, i), name) == 0) {
            return true;
        }
    }
    return false;
}

const char *gv_rule_find_unknown(const json_t *models, const struct gv_names *table,
                                 const struct gv_name_rule *rule, const struct gv_name_rule *before)
{
    for (uint32_t i = 0; needed_at(rule, i) != NULL; i++) {
        const char *name = needed_at(rule, i);
        bool is_rule = strcmp(name, rule->name) != 0 && find(table, name) != NULL;
        if (!is_rule && json_object_get(models, name) == NULL && !needs(before, name)) {
            return name;
        }
    }
    return NULL;
}

static void keep_nearer(const char *name, const char *candidate, const char **nearest,
                        size_t *least)
{
    size_t distance = gv_option_distance(gv_slice_text(name), candidate);
    if (*nearest == NULL || distance < *least) {
        *nearest = candidate;
        *least = distance;
    }
}

static void say_unknown(const char *name, json_t *models, const struct gv_names *table,
                        char why[GV_NAMES_WHY_BYTES])
{
    const char *nearest = NULL;
    size_t least = 0;
    for (void *at = json_object_iter(models); at != NULL; at = json_object_iter_next(models, at)) {
        keep_nearer(name, json_object_iter_key(at), &nearest, &least);
    }
    for (uint32_t i = 0; i < gv_names_count(table); i++) {
        keep_nearer(name, gv_names_get(table, i)->name, &nearest, &least);
    }
    (void)snprintf(why, GV_NAMES_WHY_BYTES,
                   "'%.100s' is unknown; %s%.100s%s; --force allows a model that has no worker yet",
                   name, nearest != NULL ? "the nearest name is '" : "no worker lists a model",
                   nearest != NULL ? nearest : "", nearest != NULL ? "'" : "");
}

bool gv_rule_adds_fault(const struct gv_names *before, const struct gv_names *after,
                        const char *name, json_t *models, char why[GV_NAMES_WHY_BYTES])
{
    char old_why[GV_NAMES_WHY_BYTES];
    const struct gv_name_rule *rule = find(after, name);
    if (rule != NULL && !gv_names_check(after, name, why)) {
        return true;
    }
    bool is_gone = models != NULL && rule == NULL && json_object_get(models, name) == NULL;
    for (uint32_t i = 0; i < gv_names_count(after); i++) {
        const struct gv_name_rule *other = gv_names_get(after, i);
        if (!gv_names_check(after, other->name, why) &&
            gv_names_check(before, other->name, old_why)) {
            return true;
        }
        if (is_gone && needs(other, name)) {
            (void)snprintf(why, GV_NAMES_WHY_BYTES,
                           "'%.120s' needs '%.120s'; change that rule first", other->name, name);
            return true;
        }
    }
    const char *unknown = rule == NULL || models == NULL
                              ? NULL
                              : gv_rule_find_unknown(models, after, rule, find(before, name));
    if (unknown != NULL) {
        say_unknown(unknown, models, before, why);
    }
    return unknown != NULL;
}

void gv_rule_log_faults(struct gv_registry *registry, const struct gv_names *table, uint64_t *hash)
{
    json_t *models = gv_names_count(table) > 0 ? gv_rule_known_models(registry) : NULL;
    char first_why[GV_NAMES_WHY_BYTES];
    const char *first = NULL;
    uint32_t count = 0;
    uint64_t sum = 0;
    for (uint32_t i = 0; i < gv_names_count(table); i++) {
        const struct gv_name_rule *rule = gv_names_get(table, i);
        const char *unknown = gv_rule_find_unknown(models, table, rule, NULL);
        char why[GV_NAMES_WHY_BYTES];
        if (unknown != NULL) {
            (void)snprintf(why, sizeof why, "no worker serves '%.255s'", unknown);
        } else if (gv_names_check(table, rule->name, why)) {
            continue;
        }
        if (count++ == 0) {
            first = rule->name;
            memcpy(first_why, why, strlen(why) + 1);
        }
        sum += (uint64_t)gv_model_hash(gv_slice_text(why)) + 1;
    }
    if (count > 0 && sum != *hash) {
        /* Event: A rule for a model name has an unknown target, or edits at two nodes have made a
         * cycle. It is logged within 30 seconds. */
        gv_log(GV_LOG_WARN, "models.faulty", GV_STR("name", first), GV_STR("why", first_why),
               GV_UINT("rules", count), GV_STR("advice", "vinectl models shows all of them"));
    }
    *hash = sum;
    json_decref(models);
}
