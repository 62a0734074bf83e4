/* misreading.c - see misreading.h. */
#include "proxy/names/misreading.h"

#include "grapevine/api/model_fields.h"
#include "grapevine/engines/engine.h"
#include "grapevine/proxy/plan_builder.h"
#include "proxy/names/adapters/adapter_spelling.h"

static bool is_harmless(void *owner, struct gv_slice name, bool is_adapter)
{
    const struct gv_plan *plan = owner;
    (void)is_adapter;
    return !gv_engine_is_odd_path(name) ||
           (plan->names_odd_path && gv_slice_equal(name, plan->model));
}

/* Might an engine find an odd path elsewhere than in the name by which the request is routed? Of
 * JSON, vLLM reads the same "model" as the node does. But Python takes some that is not valid. */
static bool hides_odd_path(struct gv_request *request)
{
    struct gv_slice body = gv_buf_slice(&request->body);
    bool is_unread = request->prompt.has_more_models && request->plan.model.len == 0 &&
                     gv_plan_suspects_resolver(request->proxy->shared) &&
                     gv_splice_error(body) != SIZE_MAX;
    return is_unread ||
           !gv_model_fields_check_form(&request->client->head, body, is_harmless, &request->plan);
}

static bool would_resolve_odd_path(const struct gv_request *request, const struct gv_worker *worker)
{
    const struct gv_plan *plan = &request->plan;
    if (!(plan->names_odd_path || request->hides_odd_path) ||
        !gv_engine_find(worker->runtime)->resolves_adapters) {
        return false;
    }
    if (worker->model_count == 0) { /* the name may be the path of its base model */
        return gv_plan_suspects_resolver(request->proxy->shared);
    }
    struct gv_slice name = plan->whole_name != NULL ? gv_slice_text(plan->whole_name) : plan->model;
    return request->hides_odd_path || name.len == 0 || !gv_worker_serves(worker, name);
}

/* Only SGLang takes "base:adapter" and "lora_path". An engine of an unknown kind may be a gateway
 * in front of it. The field can mean nothing else there, but "qwen3:32b" may be another model,
 * which an engine with only one need not notice. */
static bool would_serve_base(const struct gv_plan *plan, const struct gv_worker *worker)
{
    const struct gv_engine *engine = gv_engine_find(worker->runtime);
    if (engine->adapter_ways != NULL || worker->model_count == 0 || worker->provider != NULL) {
        return false;
    }
    bool is_known = engine != &gv_engine_openai && engine != gv_engine_find("");
    return plan->named_adapter == GV_NAMED_AS_SUFFIX
               ? !engine->checks_model_name && gv_worker_has_one_model(worker)
               : plan->named_adapter == GV_NAMED_AS_FIELD && is_known;
}

bool gv_misreading_allows(const struct gv_request *request, const struct gv_worker *worker)
{
    return !gv_misreading_is_possible(request) ||
           !(would_resolve_odd_path(request, worker) || would_serve_base(&request->plan, worker) ||
             gv_adapter_spelling_is_ignored(request, worker));
}

enum gv_problem gv_misreading_check(struct gv_request *request)
{
    if (request->placing.decided_us == 0) {
        request->hides_odd_path = hides_odd_path(request);
    }
    if (!gv_misreading_is_possible(request) || request->plan.provider != NULL) {
        return GV_PROBLEM_NONE;
    }
    const struct gv_registry_view *view = gv_proxy_view(request->proxy);
    const struct gv_worker *misreader = NULL;
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        if (!gv_worker_serves(worker, request->plan.model)) {
            continue;
        }
        if (gv_misreading_allows(request, worker)) {
            return GV_PROBLEM_NONE;
        }
        misreader = worker;
    }
    if (misreader == NULL) {
        return GV_PROBLEM_NONE;
    }
    if (would_resolve_odd_path(request, misreader)) {
        gv_request_set_detail(
            request, "%s",
            request->hides_odd_path
                ? "the request must be valid, and no further field or header may name a model by a "
                  "path"
                : "a name that looks like a path must be one that /v1/models lists");
        return GV_PROBLEM_NO_MODEL;
    }
    if (would_serve_base(&request->plan, misreader)) {
        gv_request_set_detail(request, "only SGLang takes a LoRA adapter as \"base:adapter\" or in "
                                       "lora_path");
        return GV_PROBLEM_NO_MODEL;
    }
    gv_request_set_detail(request,
                          "%s ignores LoRA adapters at this path, and would respond with the base "
                          "model; use another API, such as /v1/chat/completions",
                          misreader->runtime);
    return GV_PROBLEM_BAD_VALUE;
}
