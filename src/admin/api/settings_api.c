/*
 * settings_api.c - settings of the whole cluster over HTTP: list them, set one, unset one.
 *
 * This file checks a value against the range of the option of the same name; the mesh carries it to
 * the other nodes, where it is checked again.
 */
#include "admin/admin_internal.h"
#include "admin/json_input.h"
#include "admin/setting_writes.h"
#include "grapevine/config/option.h"
#include "grapevine/config/setting.h"
#include "grapevine/mesh/view.h"

#include <string.h>

/* The settings of the cluster as this node knows them, and as it was told to write them. */
static uint32_t read_all(const struct gv_admin_parts *parts,
                         struct gv_mesh_setting settings[GV_SETTINGS_MAX])
{
    uint32_t count = gv_mesh_settings(parts->mesh, settings);
    return gv_setting_writes_apply(parts->setting_writes, parts->shared->node_name, settings,
                                   count);
}

static const struct gv_mesh_setting *find(const struct gv_mesh_setting *settings, uint32_t count,
                                          const char *name)
{
    for (uint32_t i = 0; i < count; i++) {
        if (strcmp(settings[i].name, name) == 0) {
            return &settings[i];
        }
    }
    return NULL;
}

/* The settings that only some policies use. */
static const struct threshold {
    const char *name;
    bool (*is_used_by)(const struct gv_policy *policy);
} thresholds[] = {{"cache-threshold", gv_policy_uses_cache_threshold},
                  {"balance-abs-threshold", gv_policy_uses_balance_thresholds},
                  {"balance-rel-threshold", gv_policy_uses_balance_thresholds}};

static bool is_used(const struct gv_proxy_shared *shared, const struct threshold *threshold)
{
    bool has_user = false;
    for (unsigned pool = 0; pool < GV_POOL_COUNT; pool++) {
        has_user = has_user || threshold->is_used_by(shared->policies[pool]) ||
                   threshold->is_used_by(shared->keyed[pool]);
    }
    return has_user;
}

static bool has_effect(const struct gv_proxy_shared *shared, const char *name)
{
    for (size_t i = 0; i < sizeof thresholds / sizeof thresholds[0]; i++) {
        if (strcmp(thresholds[i].name, name) == 0) {
            return is_used(shared, &thresholds[i]);
        }
    }
    return true;
}

/* Add the value in effect on this node, where it comes from, and the range of the option. */
static void add_setting(struct gv_report_memory *memory, struct gv_report_setting_list *list,
                        const struct gv_admin_parts *parts, const char *name,
                        const struct gv_mesh_setting *set)
{
    struct gv_settings started = gv_settings_of(parts->shared->config);
    struct gv_settings now = started;
    char why[GV_SETTING_WHY_BYTES];
    char flag[GV_SETTING_VALUE_MAX] = "";
    char value[GV_SETTING_VALUE_MAX] = "";
    char range[GV_OPTION_NAME_BYTES] = "";
    bool is_in_effect = set != NULL && gv_setting_read(name, set->value, &now, why) == GV_OK;
    const struct gv_option *option = gv_option_find(gv_slice_text(name));
    if (option != NULL && gv_setting_format(name, &started, flag, sizeof flag) == GV_OK) {
        is_in_effect = is_in_effect && gv_setting_format(name, &now, value, sizeof value) == GV_OK;
        gv_option_range(option, range);
    }
    struct gv_report_setting setting = {
        .name = name,
        .value = gv_report_string(memory, is_in_effect ? value : flag),
        .started_with = gv_report_string(memory, flag),
        .source = is_in_effect     ? "setting"
                  : set != nullptr ? "ignored"
                                   : "start",
        .range = gv_report_string(memory, range),
    };
    if (option != nullptr) {
        setting.has_effect = gv_known_flag(has_effect(parts->shared, name));
        setting.help = option->help;
    }
    if (set != nullptr) {
        setting.set_to = set->value;
        setting.origin = set->origin;
        setting.version_ms = gv_known_count(set->version_ms);
    }
    GV_REPORT_APPEND(memory, list, &setting);
}

void gv_settings_api_list(const struct gv_admin_parts *parts,
                          const struct gv_admin_request *request, struct gv_response *response)
{
    (void)request;
    struct gv_mesh_setting settings[GV_SETTINGS_MAX];
    uint32_t count = read_all(parts, settings);
    struct gv_report_settings report = {.node = parts->shared->node_name};
    const char *const *names = gv_setting_names();
    for (size_t i = 0; names[i] != NULL; i++) {
        add_setting(&response->memory, &report.settings, parts, names[i],
                    find(settings, count, names[i]));
    }
    for (uint32_t i = 0; i < count; i++) { /* names that only nodes of another version know */
        struct gv_settings ignored = gv_settings_of(parts->shared->config);
        char text[GV_SETTING_VALUE_MAX];
        if (gv_setting_format(settings[i].name, &ignored, text, sizeof text) != GV_OK) {
            add_setting(&response->memory, &report.settings, parts, settings[i].name, &settings[i]);
        }
    }
    GV_RESPOND(response, 200, settings, &report);
}

static void write_setting(const struct gv_admin_parts *parts, const char *name, const char *value,
                          struct gv_response *response)
{
    enum gv_err err = gv_mesh_put_setting(parts->mesh, name, value);
    if (err != GV_OK) {
        gv_response_problem(response, GV_PROBLEM_INTERNAL, "%s was not written: %s", name,
                            gv_err_text(err));
        return;
    }
    gv_setting_writes_add(parts->setting_writes, name, value);
    struct gv_report_setting_change change = {
        .name = name, .value = value, .status = value == nullptr ? "unset" : "set"};
    GV_RESPOND(response, 200, setting_change, &change);
}

/* The body is {"value": "0.5"}; a number is converted to text. */
static bool read_value(const struct gv_admin_request *request, char *value, size_t size,
                       struct gv_response *response)
{
    json_t *body = gv_request_json(request, response);
    if (body == NULL) {
        return false;
    }
    const json_t *given = gv_json_input_find(body, "value");
    bool fits = false;
    if (json_is_string(given)) {
        fits = gv_slice_copy_text(gv_json_input_text(given), value, size);
    } else if (json_is_number(given)) {
        size_t len = json_dumpb(given, value, size - 1, JSON_ENCODE_ANY | JSON_REAL_PRECISION(10));
        fits = len > 0 && len < size;
        value[fits ? len : 0] = '\0';
    }
    json_decref(body);
    if (!fits) {
        gv_response_problem(response, GV_PROBLEM_BAD_FIELD,
                            "the body must be an object with a 'value', a string or a number");
    }
    return fits;
}

void gv_settings_api_put(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                         struct gv_response *response)
{
    const char *name = gv_request_id(request);
    struct gv_settings settings = gv_settings_of(parts->shared->config);
    char value[GV_SETTING_VALUE_MAX];
    char why[GV_SETTING_WHY_BYTES];
    if (!read_value(request, value, sizeof value, response)) {
        return;
    }
    if (gv_setting_read(name, value, &settings, why) != GV_OK) {
        gv_response_problem(response, GV_PROBLEM_BAD_FIELD, "%s", why);
    } else if (!has_effect(parts->shared, name)) {
        /* Error setting_has_no_effect: No routing policy of the node uses the setting. Remedy:
         * Change the policy first. */
        gv_response_error(response, 400, "setting_has_no_effect",
                          "%s has no effect under the policy %s of node %s; first give the nodes a "
                          "policy that uses it, such as --policy cache_aware, and reload",
                          name, parts->shared->config->policy, parts->shared->node_name);
    } else if (gv_setting_format(name, &settings, value, sizeof value) == GV_OK) {
        write_setting(parts, name, value, response); /* in its usual spelling: "info" for "INFO" */
    }
}

void gv_settings_api_delete(const struct gv_admin_parts *parts,
                            const struct gv_admin_request *request, struct gv_response *response)
{
    struct gv_mesh_setting settings[GV_SETTINGS_MAX];
    uint32_t count = read_all(parts, settings);
    const char *name = gv_request_id(request);
    if (find(settings, count, name) == NULL) {
        gv_response_problem(response, GV_PROBLEM_BAD_FIELD, "'%.60s' is not set", name);
        return;
    }
    write_setting(parts, name, NULL, response);
}
