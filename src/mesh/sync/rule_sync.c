/*
 * rule_sync.c - see grapevine/mesh/model_rules.h.
 *
 *     options ---------------------------+
 *     edit, models.json, peers -> engine +-> table in force -> registry -> data loops
 *
 * Edits are checked on the mesh thread, one at a time, against the table that they would make.
 */
#include "grapevine/mesh/model_rules.h"

#include "grapevine/base/lock.h"
#include "grapevine/base/mem.h"
#include "grapevine/config/model_option.h"
#include "mesh/mesh_internal.h"
#include "mesh/sync/rule_faults.h"
#include "mesh/sync/rule_forms.h"
#include "mesh/sync/rule_sync.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define FILE_NAME   "models.json"
#define EDIT_WAIT_S 5
#define REVIEW_MS   30000 /* by then workers have told their models */

#define SAY(why, ...) ((void)snprintf((why), GV_NAMES_WHY_BYTES, __VA_ARGS__))

struct gv_model_rules {
    uint64_t change_count;               /* of the engine's rules; mesh thread */
    uint64_t applied_count, saved_count; /* that count at the time; mesh thread */
    uint64_t review_at_ms;               /* mesh thread */
    uint64_t reviewed_hash;              /* of the faults that were logged last; mesh thread */
    struct gv_mutex lock;                /* of all below */
    pthread_cond_t served;
    struct gv_names *options; /* owned */
    struct gv_names *table;   /* owned; equal to the registry's */
    json_t *settings;         /* owned; the engine's rules by name, without deletions */
    const json_t *edit;       /* borrowed from the thread that waits; NULL: none does */
    enum gv_err edit_err;
    uint64_t edit_version_ms;
    char edit_why[GV_NAMES_WHY_BYTES];
};

/* ---- the table ---- */

/* The settings, then the options of other names. What is beyond the limit is counted in
 * `left_out`: merged edits, or a reload, can lead there; UINT32_MAX: out of memory. */
static struct gv_names *make_table(const struct gv_names *options, json_t *settings,
                                   uint32_t *left_out)
{
    struct gv_name_rule *rules = gv_mem_new(GV_MEM_GOSSIP, GV_NAMES_RULES_MAX * sizeof *rules);
    struct gv_names *table = NULL;
    char why[GV_NAMES_WHY_BYTES];
    uint32_t count = 0;
    *left_out = rules == NULL ? UINT32_MAX : 0;
    if (rules == NULL) {
        return NULL;
    }
    for (void *at = json_object_iter(settings); at != NULL;
         at = json_object_iter_next(settings, at)) {
        bool fits = count < GV_NAMES_RULES_MAX &&
                    gv_rule_read(json_object_iter_value(at), &rules[count], why);
        *(fits ? &count : left_out) += 1;
    }
    for (uint32_t i = 0; i < gv_names_count(options); i++) {
        const struct gv_name_rule *rule = gv_names_get(options, i);
        if (json_object_get(settings, rule->name) != NULL) {
            continue;
        }
        if (count < GV_NAMES_RULES_MAX) {
            rules[count++] = *rule;
        } else {
            *left_out += 1;
        }
    }
    *left_out = gv_names_new(rules, count, &table) == GV_OK ? *left_out : UINT32_MAX;
    gv_mem_free(GV_MEM_GOSSIP, rules);
    return table;
}

/* The lock is held. The registry gets a table of its own, as it counts references under its lock.
 */
static enum gv_err apply(struct gv_mesh *mesh)
{
    struct gv_model_rules *rules = mesh->model_rules;
    uint32_t left_out, again;
    struct gv_names *own = make_table(rules->options, rules->settings, &left_out);
    struct gv_names *shared = make_table(rules->options, rules->settings, &again);
    if (left_out == UINT32_MAX || again == UINT32_MAX) {
        gv_names_free(own);
        gv_names_free(shared);
        return GV_ENOMEM;
    }
    if (left_out > 0) {
        /* Event: The cluster has rules for model names that this node does not apply: there are too
         * many, or a newer version wrote them. */
        gv_log(GV_LOG_WARN, "models.left_out", GV_UINT("rules", left_out),
               GV_UINT("max", GV_NAMES_RULES_MAX),
               GV_STR("advice", "unset rules that are not needed, or that a newer version wrote"));
    }
    gv_names_free(rules->table);
    rules->table = own;
    return gv_registry_set_names(mesh->options.registry, shared);
}

/* ---- the engine and the disk ---- */

/* The table is made later, once for all the changes that have come by then. */
void gv_mesh_on_model_rule(struct gv_mesh *mesh, const struct gv_shared_record *record)
{
    (void)record;
    if (mesh->model_rules != NULL) {
        mesh->model_rules->change_count += 1;
    }
}

/* All records of the engine, deletions too. */
static json_t *records_json(const struct gv_mesh *mesh)
{
    json_t *records = json_array();
    const struct gv_shared_record *record =
        gv_gossip_next_shared(mesh->gossip, GV_KIND_MODEL_RULE, gv_slice_text(""));
    for (; record != NULL;
         record = gv_gossip_next_shared(mesh->gossip, GV_KIND_MODEL_RULE, record->key)) {
        if (json_array_append_new(records, gv_rule_record_json(record)) != 0) {
            json_decref(records);
            return NULL;
        }
    }
    return records;
}

/* false: errno has the reason. */
static bool save(json_t *records, const char *path)
{
    json_t *whole = json_pack("{s:i, s:O}", "version", 1, "records", records);
    char *text = whole == NULL ? NULL : json_dumps(whole, JSON_INDENT(1));
    errno = ENOMEM;
    bool is_saved = text != NULL && gv_saved_state_replace_file(path, gv_slice_text(text));
    int why = errno;
    free(text);
    json_decref(whole);
    errno = why;
    return is_saved;
}

/* The lock is held. */
static void refresh(struct gv_mesh *mesh)
{
    struct gv_model_rules *rules = mesh->model_rules;
    char path[GV_STATE_PATH_BYTES];
    uint64_t count = rules->change_count;
    bool must_save = count != rules->saved_count && gv_saved_records_path(mesh, FILE_NAME, path);
    json_t *records = must_save || count != rules->applied_count ? records_json(mesh) : NULL;
    if (records != NULL && count != rules->applied_count) {
        json_object_clear(rules->settings);
        for (size_t i = 0; i < json_array_size(records); i++) {
            json_t *record = json_array_get(records, i);
            if (!json_is_true(json_object_get(record, "deleted"))) {
                json_object_set(rules->settings, json_string_value(json_object_get(record, "name")),
                                record);
            }
        }
        rules->applied_count = apply(mesh) == GV_OK ? count : rules->applied_count;
        /* Event: The rules for model names have changed; `rules` are in force. */
        gv_log(GV_LOG_INFO, "models.changed", GV_UINT("rules", gv_names_count(rules->table)));
    }
    if (records != NULL && must_save && save(records, path)) {
        rules->saved_count = count;
    } else if (must_save) {
        const char *why = strerror(errno);
        mesh->counters.state_failed += 1;
        if (gv_mesh_may_log(mesh, "models.unsaved", "")) {
            /* Event: The rules for model names could not be written to --state-dir. */
            gv_log(GV_LOG_WARN, "models.unsaved", GV_STR("path", path), GV_STR("why", why));
        }
    }
    json_decref(records);
}

void gv_model_rules_refresh(struct gv_mesh *mesh)
{
    struct gv_model_rules *rules = mesh->model_rules;
    uint64_t now_ms = gv_mesh_now().now_ms;
    gv_mutex_lock(&rules->lock);
    refresh(mesh);
    if (now_ms >= rules->review_at_ms) {
        rules->review_at_ms = now_ms + REVIEW_MS;
        gv_rule_log_faults(mesh->options.registry, rules->table, &rules->reviewed_hash);
    }
    gv_mutex_unlock(&rules->lock);
}

/* Of a record in the form of the file. The origin is borrowed. */
static struct gv_shared_record read_stamp(const json_t *json)
{
    return (struct gv_shared_record){
        .version_ms = (uint64_t)json_integer_value(json_object_get(json, "version_ms")),
        .origin = gv_slice_text(gv_or_empty(json_string_value(json_object_get(json, "origin")))),
        .deleted = json_is_true(json_object_get(json, "deleted"))};
}

static void restore(struct gv_mesh *mesh, const char *path)
{
    json_t *whole = gv_saved_records_read(path, "models.unrestored",
                                          "unless another node knows them, set the rules again");
    const json_t *records = json_object_get(whole, "records");
    for (size_t i = 0; i < json_array_size(records); i++) {
        const json_t *json = json_array_get(records, i);
        struct gv_shared_record stamp = read_stamp(json);
        struct gv_name_rule rule = {.name = json_string_value(json_object_get(json, "name"))};
        char why[GV_NAMES_WHY_BYTES] = "its name, version or origin cannot be used";
        if (rule.name == NULL || stamp.version_ms == 0 ||
            (!stamp.deleted && !gv_rule_read(json, &rule, why)) ||
            gv_rule_put(mesh->gossip, &rule, stamp, gv_mesh_now()) != GV_OK) {
            char aside[GV_STATE_PATH_BYTES + sizeof ".unusable"]; /* the next write lacks it */
            (void)snprintf(aside, sizeof aside, "%s.unusable", path);
            bool is_kept = link(path, aside) == 0;
            gv_log(GV_LOG_WARN, "models.unrestored", GV_STR("path", is_kept ? aside : path),
                   GV_UINT("record", i + 1), GV_STR("why", why));
        }
    }
    json_decref(whole);
}

enum gv_err gv_model_rules_open(struct gv_mesh *mesh)
{
    char path[GV_STATE_PATH_BYTES];
    struct gv_model_rules *rules = gv_mem_new(GV_MEM_GOSSIP, sizeof *rules);
    if (rules == NULL) {
        return GV_ENOMEM;
    }
    mesh->model_rules = rules;
    gv_mutex_init(&rules->lock);
    (void)pthread_cond_init(&rules->served, NULL);
    rules->settings = json_object();
    rules->review_at_ms = gv_mesh_now().now_ms + REVIEW_MS;
    if (gv_saved_records_path(mesh, FILE_NAME, path)) {
        restore(mesh, path);
    }
    rules->saved_count = rules->change_count;
    gv_model_rules_refresh(mesh);
    return rules->settings == NULL ? GV_ENOMEM
                                   : gv_mesh_set_option_rules(mesh, mesh->options.config);
}

void gv_model_rules_free(struct gv_mesh *mesh)
{
    struct gv_model_rules *rules = mesh->model_rules;
    if (rules == NULL) {
        return;
    }
    gv_model_rules_refresh(mesh); /* a change of a peer may not be on disk yet */
    gv_names_free(rules->options);
    gv_names_free(rules->table);
    json_decref(rules->settings);
    (void)pthread_cond_destroy(&rules->served);
    gv_mutex_deinit(&rules->lock);
    gv_mem_free(GV_MEM_GOSSIP, rules);
    mesh->model_rules = NULL;
}

/* ---- edits ---- */

/* `rule` NULL: the setting of `name` is removed. The caller frees `*made`, the new table. */
static bool is_allowed(struct gv_mesh *mesh, const char *name, const struct gv_name_rule *rule,
                       bool is_forced, struct gv_names **made, char *why)
{
    struct gv_model_rules *rules = mesh->model_rules;
    json_t *settings = json_copy(rules->settings);
    uint32_t left_out = UINT32_MAX;
    int failed = rule == NULL ? json_object_del(settings, name)
                              : json_object_set_new(settings, name, gv_rule_json(rule));
    struct gv_names *table = failed ? NULL : make_table(rules->options, settings, &left_out);
    bool is_new = rule != NULL && gv_names_find(rules->table, gv_slice_text(name)) == NULL;
    bool is_good = false;
    if (left_out == UINT32_MAX) {
        SAY(why, "out of memory");
    } else if (is_new && gv_names_count(rules->table) == GV_NAMES_RULES_MAX) {
        SAY(why, "%u names have rules, which is the limit; unset one", GV_NAMES_RULES_MAX);
    } else {
        json_t *models = is_forced ? NULL : gv_rule_known_models(mesh->options.registry);
        is_good = !gv_rule_adds_fault(rules->table, table, name, models, why);
        json_decref(models);
    }
    *made = table;
    json_decref(settings);
    return is_good;
}

/* Make the rule and the table that `edit` asks for. The caller frees `*table`, also after false.
 * The lock is held. */
static bool read_edit(struct gv_mesh *mesh, const json_t *edit, struct gv_name_rule *rule,
                      struct gv_names **table, char *why)
{
    struct gv_model_rules *rules = mesh->model_rules;
    const char *name = json_string_value(json_object_get(edit, "name"));
    bool is_unset = json_is_true(json_object_get(edit, "unset"));
    *table = NULL;
    if (name == NULL) {
        SAY(why, "the body must be an object with the 'name' of a rule");
        return false;
    }
    const struct gv_name_rule *old = gv_names_find(rules->table, gv_slice_text(name));
    const json_t *fallbacks = json_object_get(edit, "fallbacks");
    if (json_is_array(fallbacks) && json_array_size(fallbacks) == 0 &&
        json_object_get(edit, "targets") == NULL && (old == NULL || old->target_count == 0)) {
        SAY(why, "'%.200s' would have no rule left; unset it instead", name);
        return false;
    }
    *rule = old != NULL && !is_unset ? *old : (struct gv_name_rule){.name = name};
    if (is_unset && json_object_get(rules->settings, name) == NULL) {
        SAY(why, "'%.255s' %s", name,
            old == NULL ? "is not set" : "comes from the options; remove it there and reload");
        return false;
    }
    return (is_unset || gv_rule_read(edit, rule, why)) &&
           is_allowed(mesh, name, is_unset ? NULL : rule,
                      json_is_true(json_object_get(edit, "force")), table, why);
}

static enum gv_err carry_out(struct gv_mesh *mesh, const json_t *edit, char *why)
{
    struct gv_model_rules *rules = mesh->model_rules;
    const char *name = json_string_value(json_object_get(edit, "name"));
    struct gv_shared_record stamp = {.deleted = json_is_true(json_object_get(edit, "unset"))};
    struct gv_name_rule rule;
    struct gv_names *table;
    bool is_good = read_edit(mesh, edit, &rule, &table, why);
    gv_names_free(table);
    if (!is_good) {
        return GV_EINVAL;
    }
    enum gv_err err = gv_rule_put(mesh->gossip, &rule, stamp, gv_mesh_now());
    if (err != GV_OK) {
        SAY(why, "it cannot be stored: %s", gv_err_text(err));
        return GV_EINVAL;
    }
    const struct gv_shared_record *record =
        gv_gossip_find_shared(mesh->gossip, GV_KIND_MODEL_RULE, gv_slice_text(name));
    rules->edit_version_ms = record != NULL ? record->version_ms : 0;
    refresh(mesh);
    SAY(why, "%s",
        rules->saved_count == rules->change_count
            ? ""
            : "this node has no --state-dir, or cannot write there; unless another node saves it, "
              "the change will not survive a full stop");
    return GV_OK;
}

void gv_model_rules_serve(struct gv_mesh *mesh)
{
    struct gv_model_rules *rules = mesh->model_rules;
    gv_mutex_lock(&rules->lock);
    if (rules->edit != NULL) {
        refresh(mesh);
        rules->edit_err = carry_out(mesh, rules->edit, rules->edit_why);
        rules->edit = NULL;
        (void)pthread_cond_signal(&rules->served);
    }
    gv_mutex_unlock(&rules->lock);
}

/* ---- other threads ---- */

enum gv_err gv_mesh_edit_rule(struct gv_mesh *mesh, const json_t *edit, uint64_t *version_ms,
                              char why[GV_NAMES_WHY_BYTES])
{
    struct gv_model_rules *rules = mesh->model_rules;
    struct timespec until;
    (void)timespec_get(&until, TIME_UTC);
    until.tv_sec += EDIT_WAIT_S;
    gv_mutex_lock(&rules->lock);
    rules->edit = edit;
    bool may_wait = gv_commands_post_rules(mesh) == GV_OK;
    while (may_wait && rules->edit != NULL) {
        may_wait = pthread_cond_timedwait(&rules->served, &rules->lock.inner, &until) == 0;
    }
    enum gv_err err = rules->edit == NULL ? rules->edit_err : GV_EFULL;
    SAY(why, "%s", rules->edit == NULL ? rules->edit_why : "the node is busy; try again");
    *version_ms = rules->edit_version_ms;
    rules->edit = NULL;
    gv_mutex_unlock(&rules->lock);
    return err;
}

bool gv_mesh_preview_edit(struct gv_mesh *mesh, const json_t *edit, struct gv_names **table)
{
    struct gv_name_rule rule;
    char why[GV_NAMES_WHY_BYTES];
    gv_mutex_lock(&mesh->model_rules->lock);
    bool is_good = read_edit(mesh, edit, &rule, table, why);
    gv_mutex_unlock(&mesh->model_rules->lock);
    if (!is_good) {
        gv_names_free(*table);
        *table = NULL;
    }
    return is_good;
}

bool gv_mesh_preview_options(struct gv_mesh *mesh, const struct gv_config *config,
                             struct gv_names **table)
{
    struct gv_names *options;
    char why[GV_NAMES_WHY_BYTES];
    uint32_t left_out;
    *table = NULL;
    if (!gv_model_option_table(config, &options, why)) {
        return false;
    }
    gv_mutex_lock(&mesh->model_rules->lock);
    *table = make_table(options, mesh->model_rules->settings, &left_out);
    gv_mutex_unlock(&mesh->model_rules->lock);
    gv_names_free(options);
    return left_out != UINT32_MAX;
}

enum gv_err gv_mesh_set_option_rules(struct gv_mesh *mesh, const struct gv_config *config)
{
    struct gv_model_rules *rules = mesh->model_rules;
    struct gv_names *options;
    char why[GV_NAMES_WHY_BYTES];
    if (!gv_model_option_table(config, &options, why)) {
        return GV_ENOMEM; /* loading has refused all other reasons */
    }
    gv_mutex_lock(&rules->lock);
    bool is_same = options == NULL && rules->options == NULL;
    gv_names_free(rules->options);
    rules->options = options;
    enum gv_err err = is_same ? GV_OK : apply(mesh);
    gv_mutex_unlock(&rules->lock);
    return err;
}

/* The texts are copied, because the table may be replaced as soon as the lock is released. */
static struct gv_report_rule_effect copy_effect(struct gv_report_memory *memory,
                                                const struct gv_name_rule *rule)
{
    struct gv_report_rule_effect effect = {.name = gv_report_string(memory, rule->name),
                                           .fallback_wait_ms = rule->fallback_wait_ms};
    for (uint32_t i = 0; i < rule->target_count; i++) {
        const struct gv_report_rule_target target = {
            .model = gv_report_string(memory, rule->targets[i].name),
            .weight = rule->targets[i].weight};
        GV_REPORT_APPEND(memory, &effect.targets, &target);
    }
    for (uint32_t i = 0; i < rule->fallback_count; i++) {
        gv_report_add_line(memory, &effect.fallbacks, gv_report_string(memory, rule->fallbacks[i]));
    }
    return effect;
}

struct gv_report_model_rule_list gv_mesh_model_rules(struct gv_mesh *mesh,
                                                     struct gv_report_memory *memory)
{
    struct gv_model_rules *rules = mesh->model_rules;
    struct gv_report_model_rule_list list = {};
    json_t *models = gv_rule_known_models(mesh->options.registry);
    gv_mutex_lock(&rules->lock);
    for (uint32_t i = 0; i < gv_names_count(rules->table); i++) {
        const struct gv_name_rule *rule = gv_names_get(rules->table, i);
        const json_t *setting = json_object_get(rules->settings, rule->name);
        const char *unknown = gv_rule_find_unknown(models, rules->table, rule, NULL);
        char why[GV_NAMES_WHY_BYTES];
        struct gv_report_model_rule item = {
            .effect = copy_effect(memory, rule),
            .source = setting != nullptr ? "setting" : "option",
            .fault = gv_names_check(rules->table, rule->name, why) ? nullptr
                                                                   : gv_report_string(memory, why),
            .unknown_target = unknown != nullptr ? gv_report_string(memory, unknown) : nullptr};
        if (setting != nullptr) {
            struct gv_shared_record stamp = read_stamp(setting);
            item.version_ms = gv_known_count(stamp.version_ms);
            item.origin = gv_report_print(memory, "%.*s", (int)stamp.origin.len,
                                          (const char *)stamp.origin.data);
        }
        GV_REPORT_APPEND(memory, &list, &item);
    }
    gv_mutex_unlock(&rules->lock);
    json_decref(models);
    return list;
}
