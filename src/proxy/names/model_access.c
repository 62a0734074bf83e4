/* model_access.c - see model_access.h. */
#include "grapevine/proxy/access/model_access.h"

#include "grapevine/engines/engine.h"
#include "grapevine/routing/workers/providers.h"
#include <stdio.h>

static bool is_listed(const struct gv_registry_view *view, struct gv_slice model)
{
    for (uint32_t i = 0; i < view->count; i++) {
        if (view->workers[i].model_count > 0 && gv_worker_serves(&view->workers[i], model)) {
            return true;
        }
    }
    return false;
}

bool gv_model_access_is_served(const struct gv_registry_view *view, struct gv_slice name)
{
    return is_listed(view, name) || gv_engines_find_listed_name(view, name) != NULL;
}

/* The name is read as plan_builder.c reads it: Ollama's short form first, then the longest base. */
static bool allows_unlisted(const struct gv_allowlist *list, const struct gv_registry_view *view,
                            struct gv_slice name)
{
    const char *listed = gv_engines_find_listed_name(view, name);
    if (listed != NULL) {
        return gv_allowlist_matches(list, gv_slice_text(listed), 0);
    }
    for (size_t len = name.len; len-- > 1;) {
        struct gv_slice base = gv_slice_of(name.data, len);
        struct gv_slice adapter = gv_slice_of(name.data + len + 1, name.len - len - 1);
        if (name.data[len] != ':') {
            continue;
        }
        if (gv_allowlist_matches(list, base, 0) && gv_allowlist_matches(list, adapter, 0)) {
            return true;
        }
        if (is_listed(view, base)) { /* so "llama*" does not give everybody's adapters of llama */
            return gv_allowlist_matches(list, name, len + 1);
        }
    }
    return gv_allowlist_matches(list, name, 0);
}

bool gv_model_access_allows(const struct gv_allowlist *list, const struct gv_registry_view *view,
                            struct gv_slice name)
{
    if (gv_registry_find_provider_model(view, name) != NULL) {
        return gv_allowlist_has_provider_model(list, name);
    }
    if (!list->restricts_engines) {
        return true;
    }
    return is_listed(view, name)
               ? gv_allowlist_matches(list, name, 0)
               : name.len < 2 * (size_t)GV_WORKER_MODEL_MAX && allows_unlisted(list, view, name);
}

bool gv_model_access_allows_default(const struct gv_allowlist *list, const struct gv_worker *worker)
{
    return !list->restricts_engines ||
           (worker->model_count > 0 &&
            gv_allowlist_matches(list, gv_slice_text(worker->models[0]), 0));
}

bool gv_model_access_allows_all(const struct gv_allowlist *list, const struct gv_worker *worker)
{
    bool allows = gv_model_access_allows_default(list, worker);
    for (uint32_t i = 1 + worker->alias_count;
         list->restricts_engines && allows && i < worker->model_count; i++) {
        allows = gv_allowlist_matches(list, gv_slice_text(worker->models[i]), 0);
    }
    return allows;
}

/* A rule's own name stands for the requested one. Other targets get the request's adapter, unless
 * the rule is a pattern, which replaces the whole name. */
static bool allows_target(const void *owner, const char *model)
{
    const struct gv_ruled_name *ruled = owner;
    struct gv_slice name = ruled->name;
    char text[2 * GV_WORKER_MODEL_MAX];
    if (strcmp(model, ruled->rule->name) != 0) {
        size_t len = gv_name_is_pattern(ruled->rule->name) ? name.len : strlen(ruled->rule->name);
        (void)snprintf(text, sizeof text, "%s%.*s", model, (int)(name.len - len),
                       (const char *)name.data + len);
        name = gv_slice_text(text);
    }
    return gv_model_access_allows(ruled->list, ruled->view, name);
}

struct gv_names_query gv_model_access_query(const struct gv_ruled_name *ruled)
{
    return (struct gv_names_query){.allows = allows_target, .owner = ruled};
}
