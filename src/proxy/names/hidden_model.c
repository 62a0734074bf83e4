/* hidden_model.c - see hidden_model.h. */
#include "proxy/names/hidden_model.h"

#include "grapevine/http/form.h"
#include "grapevine/routing/names/names.h"
#include "grapevine/routing/workers/wanted_models.h"

struct search {
    const struct gv_registry_view *view;   /* borrowed */
    const struct gv_wanted_models *wanted; /* borrowed; NULL: no engine seems to have a resolver */
    bool has_model_list;                   /* of the sender */
};

static bool is_exposed(const struct search *search, const struct gv_worker *worker)
{
    return (search->has_model_list && !gv_worker_has_one_model(worker)) ||
           (search->wanted != nullptr && !gv_wanted_models_lacks_resolver(search->wanted, worker));
}

/* A name that no worker lists may be a spelling of any model, so it counts for all workers. */
static bool leads_to_exposed(const struct search *search, struct gv_slice model)
{
    bool is_listed = false;
    bool has_exposed = false;
    for (uint32_t i = 0; i < search->view->count; i++) {
        const struct gv_worker *worker = &search->view->workers[i];
        bool serves = gv_worker_serves(worker, model);
        bool is_unknown = worker->model_count == 0 && worker->state != GV_WORKER_READY;
        if (serves && !is_unknown && is_exposed(search, worker)) {
            return true;
        }
        is_listed = is_listed || (serves && worker->model_count > 0 && model.len > 0);
        has_exposed = has_exposed || is_exposed(search, worker);
    }
    return has_exposed && !is_listed;
}

static bool rule_leads_to_exposed(const struct search *search, const struct gv_name_rule *rule,
                                  struct gv_slice name)
{
    struct gv_name_choices choices;
    gv_names_reach(search->view->names, rule, &choices);
    bool has_adapter = !gv_name_is_pattern(rule->name) && !gv_slice_is(name, rule->name);
    if (has_adapter || choices.count == GV_NAMES_CHOICES_MAX) { /* there may be further choices */
        return leads_to_exposed(search, gv_slice_text(""));
    }
    for (uint32_t i = 0; i < choices.count; i++) {
        const char *target = choices.list[i].model;
        struct gv_slice model = gv_name_is_pattern(target) ? name : gv_slice_text(target);
        if (gv_registry_find_provider_model(search->view, model) == nullptr &&
            leads_to_exposed(search, model)) {
            return true;
        }
    }
    return false;
}

bool gv_hidden_model_is_possible(const struct gv_client *client)
{
    const struct gv_proxy_shared *shared = client->proxy->shared;
    struct search search = {.view = gv_proxy_view(client->proxy),
                            .wanted = gv_plan_suspects_resolver(shared)
                                          ? gv_activity_wanted_models(shared->activity)
                                          : nullptr,
                            .has_model_list = gv_request_head_has_model_list(client)};
    if (search.wanted == nullptr && !search.has_model_list) {
        return false;
    }
    struct gv_slice name = gv_slice_text("");
    (void)gv_form_find(gv_head_find(&client->head, "content-type"), gv_buf_slice(&client->body),
                       "model", &name);
    const struct gv_name_rule *rule =
        name.len > 0 ? gv_plan_find_rule(shared, search.view, name) : nullptr;
    return rule != nullptr ? rule_leads_to_exposed(&search, rule, name)
                           : leads_to_exposed(&search, name);
}
