/*
 * info_api.c - paths of the reference product that need no worker's reply: probes, the list of
 * models, and what the registry knows of a worker.
 */
#include "admin/admin_internal.h"
#include "admin/auth.h"
#include "grapevine/base/encoding.h"
#include "grapevine/engines/engine.h"
#include "grapevine/proxy/access/model_access.h"
#include "grapevine/proxy/readiness.h"
#include "grapevine/routing/names/names.h"
#include "grapevine/routing/workers/providers.h"

#include <string.h>

void gv_info_api_alive(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                       struct gv_response *response)
{
    (void)parts;
    (void)request;
    response->content_type = "text/plain; charset=utf-8";
    if (gv_buf_append_text(&response->body, "OK") != GV_OK) {
        gv_response_problem(response, GV_PROBLEM_INTERNAL, "out of memory");
    }
}

void gv_info_api_readiness(const struct gv_admin_parts *parts,
                           const struct gv_admin_request *request, struct gv_response *response)
{
    (void)request;
    struct gv_registry *registry = parts->shared->registry;
    const struct gv_registry_view *view = gv_registry_acquire(registry);
    char text[GV_READINESS_BYTES];
    bool ready = gv_readiness_judge(parts->shared, view, false, text);
    gv_registry_release(registry, view);
    response->status = ready ? 200 : 503;
    response->content_type = "application/json";
    if (gv_buf_append_text(&response->body, text) != GV_OK) {
        gv_response_problem(response, GV_PROBLEM_INTERNAL, "out of memory");
    }
}

/* `context_tokens` is 0 if it is not known. */
static json_t *bare_model(const char *id, const char *owner, uint32_t context_tokens)
{
    const struct gv_report_bare_model model = {
        .id = id,
        .object = "model",
        .owned_by = owner,
        .max_model_len = {context_tokens, context_tokens > 0}};
    return GV_REPORT_ENCODE(nullptr, bare_model, &model);
}

/* As the engine describes the model, or the little that the registry knows. */
static json_t *make_model(const struct gv_admin_parts *parts, const struct gv_worker *worker,
                          const char *id)
{
    const char *entry = parts->probe != NULL ? gv_probe_model_entry(parts->probe, id) : NULL;
    json_t *model = entry != NULL ? gv_engine_api_parse(gv_slice_text(entry)) : NULL;
    if (model != NULL) {
        json_object_set_new(model, "id", json_string(id)); /* clients need it, whatever it is */
    }
    return model != NULL ? model
                         : bare_model(id, worker->runtime[0] ? worker->runtime : "grapevine", 0);
}

/* The longest context of the workers of `model`; 0: unknown. Many rules lead to the same models, so
 * the object `contexts` keeps the results. */
static uint32_t longest_context(const struct gv_registry_view *view, const char *model,
                                json_t *contexts)
{
    const json_t *kept = json_object_get(contexts, model);
    uint32_t longest = (uint32_t)json_integer_value(kept);
    if (kept != NULL) {
        return longest;
    }
    const struct gv_provider_model *provided =
        gv_registry_find_provider_model(view, gv_slice_text(model));
    if (provided != NULL) {
        return provided->worker.context_tokens;
    }
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        if (worker->context_tokens > longest && gv_worker_serves(worker, gv_slice_text(model))) {
            longest = worker->context_tokens;
        }
    }
    json_object_set_new(contexts, model, json_integer(longest));
    return longest;
}

static const struct gv_name_rule *find_rule(const struct gv_registry_view *view, const char *name)
{
    const struct gv_name_rule *rule = gv_names_find(view->names, gv_slice_text(name));
    return rule != NULL ? rule : gv_names_find_pattern(view->names, gv_slice_text(name));
}

/* May the caller ask for `id`? If a rule applies to it, give its entry `model` the context that the
 * caller can rely on, whichever model the rule gives it: the shortest of their longest ones, since
 * a long prompt finds the worker that can take it. */
static bool offer(const struct gv_registry_view *view, const struct gv_allowlist *list,
                  const char *id, json_t *model, json_t *contexts)
{
    struct gv_ruled_name ruled = {list, view, find_rule(view, id), gv_slice_text(id)};
    if (ruled.rule == NULL) {
        return gv_model_access_allows(list, view, ruled.name);
    }
    struct gv_name_choices choices;
    uint32_t shortest = 0;
    gv_names_select(view->names, ruled.rule, gv_model_access_query(&ruled), &choices);
    for (uint32_t i = 0; i < choices.count; i++) {
        const char *choice = choices.list[i].model;
        uint32_t longest =
            longest_context(view, strcmp(choice, ruled.rule->name) == 0 ? id : choice, contexts);
        shortest = longest > 0 && (shortest == 0 || longest < shortest) ? longest : shortest;
    }
    if (shortest > 0) {
        json_object_set_new(model, "max_model_len", json_integer(shortest));
    }
    return choices.count > 0;
}

static json_t *provider_model(const struct gv_provider_model *provided)
{
    return bare_model(provided->name, provided->provider->name, provided->worker.context_tokens);
}

static void add_bare_model(json_t *by_name, const char *id)
{
    if (json_object_get(by_name, id) == NULL) {
        json_object_set_new(by_name, id, bare_model(id, "grapevine", 0));
    }
}

/* The entries of all names that clients can ask for, in an object that keeps their order. */
static json_t *collect_models(const struct gv_admin_parts *parts,
                              const struct gv_registry_view *view)
{
    json_t *by_name = json_object();
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        for (uint32_t m = 0; m < worker->model_count; m++) {
            const char *id = worker->models[m];
            if (json_object_get(by_name, id) == NULL) {
                json_object_set_new(by_name, id, make_model(parts, worker, id));
            }
        }
    }
    for (uint32_t i = 0; i < gv_providers_model_count(view->providers); i++) {
        const struct gv_provider_model *provided = view->providers->models[i];
        if (json_object_get(by_name, provided->name) == NULL) {
            json_object_set_new(by_name, provided->name, provider_model(provided));
        }
    }
    const struct gv_config_list *known = &parts->shared->config->known_models;
    for (size_t i = 0; i < known->count; i++) {
        add_bare_model(by_name, known->items[i]);
    }
    for (uint32_t i = 0; i < gv_names_count(view->names); i++) {
        const char *name = gv_names_get(view->names, i)->name;
        if (!gv_name_is_pattern(name)) {
            add_bare_model(by_name, name);
        }
    }
    return by_name;
}

void gv_info_api_models(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                        struct gv_response *response)
{
    struct gv_allowlist list = gv_auth_allowlist(parts, request);
    struct gv_registry *registry = parts->shared->registry;
    const struct gv_registry_view *view = gv_registry_acquire(registry);
    json_t *by_name = gv_report_keep(&response->memory, collect_models(parts, view));
    json_t *contexts = json_object();
    struct gv_report_model_entries models = {.object = "list"};
    for (void *at = json_object_iter(by_name); at != NULL;
         at = json_object_iter_next(by_name, at)) {
        const struct gv_report_model_entry entry = {json_object_iter_value(at)};
        if (offer(view, &list, json_object_iter_key(at), entry.json, contexts)) {
            GV_REPORT_APPEND(&response->memory, &models.data, &entry);
        }
    }
    gv_registry_release(registry, view);
    json_decref(contexts);
    if (json_object_size(by_name) == 0) {
        gv_response_problem(response, GV_PROBLEM_NO_MODELS, "%s", "");
        return;
    }
    GV_RESPOND(response, 200, model_entries, &models);
}

/* Copy the rest of a path, which may be percent-encoded. false: no model can have that name. */
static bool decode_name(const char *rest, char name[GV_WORKER_MODEL_MAX])
{
    size_t len = 0;
    for (; *rest != '\0' && len + 1 < GV_WORKER_MODEL_MAX; len++) {
        char c = *rest++;
        int high = c == '%' ? gv_encoding_hex_digit((uint8_t)rest[0]) : -1;
        int low = high >= 0 ? gv_encoding_hex_digit((uint8_t)rest[1]) : -1;
        if (low >= 0) {
            c = (char)(high * 16 + low);
            rest += 2;
        }
        name[len] = c;
    }
    name[len] = '\0';
    return *rest == '\0' && strlen(name) == len;
}

static json_t *find_listed_model(const struct gv_admin_parts *parts,
                                 const struct gv_registry_view *view, const char *name)
{
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        for (uint32_t m = 0; m < worker->model_count; m++) {
            if (strcmp(name, worker->models[m]) == 0) {
                return make_model(parts, worker, name);
            }
        }
    }
    return NULL;
}

/* The entry of one name; NULL: it is unknown, or not for this caller. */
static json_t *find_model(const struct gv_admin_parts *parts, const struct gv_registry_view *view,
                          struct gv_allowlist list, const char *name)
{
    const struct gv_provider_model *provided =
        gv_registry_find_provider_model(view, gv_slice_text(name));
    json_t *model =
        provided != NULL ? provider_model(provided) : find_listed_model(parts, view, name);
    const struct gv_config_list *known = &parts->shared->config->known_models;
    for (size_t i = 0; i < known->count && model == NULL; i++) {
        if (strcmp(name, known->items[i]) == 0) {
            model = bare_model(name, "grapevine", 0);
        }
    }
    const struct gv_name_rule *rule = find_rule(view, name);
    if (rule != NULL && model == NULL &&
        (rule->target_count > 0 || !gv_name_is_pattern(rule->name))) {
        model = bare_model(name, "grapevine", 0);
    }
    /* Ollama also describes "tiny:latest" as "tiny", under the name that was asked for. */
    const char *listed =
        model == NULL ? gv_engines_find_listed_name(view, gv_slice_text(name)) : NULL;
    if (listed != NULL) {
        model = find_listed_model(parts, view, listed);
        json_object_set_new(model, "id", json_string(name));
    }
    json_t *contexts = json_object();
    if (!offer(view, &list, name, model, contexts)) {
        json_decref(model);
        model = NULL;
    }
    json_decref(contexts);
    return model;
}

void gv_info_api_model(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                       struct gv_response *response)
{
    static const char stem[] = "/v1/models/";
    const char *rest = request->path + sizeof stem - 1;
    char name[GV_WORKER_MODEL_MAX];
    struct gv_registry *registry = parts->shared->registry;
    const struct gv_registry_view *view = gv_registry_acquire(registry);
    json_t *model = decode_name(rest, name)
                        ? find_model(parts, view, gv_auth_allowlist(parts, request), name)
                        : NULL;
    gv_registry_release(registry, view);
    if (model != NULL) {
        gv_response_json(response, 200, model);
    } else {
        gv_response_problem(response, GV_PROBLEM_NO_MODEL, "%.200s", rest);
    }
}

void gv_info_api_model_info(const struct gv_worker *worker, struct gv_response *response)
{
    const char *model = gv_worker_first_model(worker);
    const struct gv_report_bare_model_info info = {
        .model_path = model, .served_model_name = model, .is_generation = true};
    GV_RESPOND(response, 200, bare_model_info, &info);
}

void gv_info_api_server_info(const struct gv_worker *worker, struct gv_response *response)
{
    const char *model = gv_worker_first_model(worker);
    static const char *const modes[GV_POOL_COUNT] = {"null", "prefill", "decode"};
    const struct gv_report_bare_server_info info = {.served_model_name = model,
                                                    .model_path = model,
                                                    .runtime = worker->runtime,
                                                    .disaggregation_mode = modes[worker->pool],
                                                    .max_total_num_tokens =
                                                        worker->capacity_tokens};
    GV_RESPOND(response, 200, bare_server_info, &info);
}
