/* rollouts_api.c - see rollouts_api.h. */
#include "admin/api/rollouts_api.h"

#include "admin/api/call_effects.h"
#include "admin/other_nodes.h"
#include "grapevine/api/path.h"
#include "grapevine/base/text.h"
#include "grapevine/engines/admin_call.h"
#include "grapevine/proxy/abort_log.h"

#include <stdlib.h>
#include <string.h>

/* Limit of administration, in bytes with NUL: `session_id` of `/finish_session`. Beyond: 400
 * `invalid_session_id`. */
#define SESSION_ID_BYTES 1024

/* ---- aborts at this node ---- */

static bool is_text(const json_t *value)
{
    return json_string_length(value) > 0 &&
           strlen(json_string_value(value)) == json_string_length(value);
}

/* Append each text of the `list` with its NUL. NULL adds nothing. Errors: GV_EINVAL it is no list
 * of texts, or is empty; as gv_buf_append(). */
static enum gv_err append_texts(const json_t *list, struct gv_buf *out)
{
    enum gv_err err = list == NULL || json_array_size(list) > 0 ? GV_OK : GV_EINVAL;
    for (size_t i = 0; i < json_array_size(list) && err == GV_OK; i++) {
        const json_t *text = json_array_get(list, i);
        err = !is_text(text) ? GV_EINVAL
                             : gv_buf_append(out, gv_slice_of(json_string_value(text),
                                                              json_string_length(text) + 1));
    }
    return err;
}

/* Nodes post to this path at engines, so it must be one that aborts. */
static bool aborts_by_ids(const json_t *path)
{
    return is_text(path) && json_string_length(path) < GV_PATH_BYTES_MAX &&
           strpbrk(json_string_value(path), "%?#\\") == NULL &&
           gv_admin_call_effects(NULL, "POST", json_string_value(path),
                                 gv_slice_text("{\"request_ids\":[\"0\"]}"))
                   .aborts == GV_ABORTS_BY_IDS;
}

static struct gv_slice text_of(const json_t *text)
{
    return gv_slice_of(json_string_value(text), json_string_length(text));
}

/* `scope` may have "rid", and "models". If "rid" is a list of whole ids, it also has "path". They
 * share that member because earlier releases ignore unknown ones, and would abort all requests.
 * Errors: GV_EINVAL these are wrong; GV_ENOMEM. */
static enum gv_err add_to_log(const struct gv_admin_parts *parts, const json_t *scope)
{
    const json_t *rid = json_object_get(scope, "rid");
    const json_t *list = json_is_array(rid) ? rid : NULL;
    const json_t *path = json_object_get(scope, "path");
    bool is_valid =
        list != NULL ? aborts_by_ids(path) : path == NULL && (rid == NULL || is_text(rid));
    struct gv_buf names;
    struct gv_buf ids;
    gv_buf_init(&names, GV_MEM_GENERAL, GV_RESPONSE_BYTES_MAX);
    gv_buf_init(&ids, GV_MEM_GENERAL, GV_RESPONSE_BYTES_MAX);
    enum gv_err err = is_valid ? append_texts(json_object_get(scope, "models"), &names) : GV_EINVAL;
    err = err == GV_OK ? append_texts(list, &ids) : err;
    if (err == GV_OK) {
        err = gv_abort_log_add(parts->shared->abort_log,
                               (struct gv_abort_scope){.rid = text_of(rid),
                                                       .models = gv_buf_slice(&names),
                                                       .ids = gv_buf_slice(&ids),
                                                       .path = text_of(path)});
    }
    gv_buf_deinit(&ids);
    gv_buf_deinit(&names);
    return err;
}

void gv_rollouts_api_abort_here(const struct gv_admin_parts *parts,
                                const struct gv_admin_request *request,
                                struct gv_response *response)
{
    json_t *scope = gv_request_json(request, response);
    if (scope == NULL) {
        return;
    }
    enum gv_err err = add_to_log(parts, scope);
    if (err == GV_OK) {
        GV_RESPOND(response, 200, responder,
                   &(struct gv_report_responder){parts->shared->node_name});
    } else if (err == GV_EINVAL) {
        gv_response_problem(
            response, GV_PROBLEM_BAD_FIELD,
            "'rid' must be a string, or a list of ids with the 'path' that aborts them, and "
            "'models' a list of names; neither may be empty, but both may be left out");
    } else {
        gv_response_problem(response, GV_PROBLEM_INTERNAL, "out of memory");
    }
    json_decref(scope);
}

/* ---- what a call to engines means for waiting requests ---- */

/* The scope of an abort of the `ids` at the engines' `target`; a new reference, or NULL. */
static json_t *make_id_scope(const json_t *ids, const char *target)
{
    char normal[GV_PATH_BYTES_MAX];
    json_t *texts = json_array();
    for (size_t i = 0; i < json_array_size(ids); i++) {
        if (is_text(json_array_get(ids, i))) {
            json_array_append(texts, json_array_get(ids, i));
        }
    }
    json_t *scope = json_array_size(texts) > 0 &&
                            gv_path_normalise(gv_slice_of(target, strcspn(target, "?")), normal)
                        ? json_pack("{s:O, s:s}", "rid", texts, "path", normal)
                        : NULL;
    json_decref(texts);
    if (!aborts_by_ids(json_object_get(scope, "path"))) {
        json_decref(scope);
        return NULL;
    }
    return scope;
}

/* The scope of the abort that `plan` is, without its models; a new reference. NULL: it is none. */
static json_t *read_abort(const struct gv_fan_out_plan *plan)
{
    enum gv_aborts aborts =
        gv_admin_call_effects(NULL, plan->method, plan->path, plan->body).aborts;
    if (aborts == GV_ABORTS_NONE || aborts == GV_ABORTS_ALL) {
        return aborts == GV_ABORTS_ALL ? json_object() : NULL;
    }
    json_t *body = json_loadb((const char *)plan->body.data, plan->body.len, 0, NULL);
    json_t *scope = aborts == GV_ABORTS_BY_IDS
                        ? make_id_scope(json_object_get(body, "request_ids"), plan->path)
                        : json_pack("{s:O}", "rid", json_object_get(body, "rid"));
    json_decref(body);
    return scope;
}

bool gv_rollouts_api_is_abort(const struct gv_fan_out_plan *plan)
{
    json_t *scope = read_abort(plan);
    json_decref(scope);
    return scope != NULL;
}

/* Remove from the set `models` those that an engine outside the selection serves. Returns whether
 * there is such an engine. */
static bool remove_shared(struct gv_engine_selection engines, json_t *models)
{
    uint8_t selected[GV_WORKERS_MAX / 8] = {0};
    for (uint32_t i = 0; i < engines.count; i++) {
        selected[engines.workers[i]->engine / 8] |= (uint8_t)(1u << engines.workers[i]->engine % 8);
    }
    bool has_other = false;
    for (uint32_t i = 0; i < engines.view->count; i++) {
        const struct gv_worker *worker = &engines.view->workers[i];
        if ((selected[worker->engine / 8] >> worker->engine % 8 & 1) != 0) {
            continue;
        }
        has_other = true;
        if (worker->model_count == 0) { /* it serves any */
            json_object_clear(models);
        }
        for (uint32_t j = 0; j < worker->model_count; j++) {
            json_object_del(models, worker->models[j]);
        }
    }
    return has_other;
}

/* Limit `scope` to the models that only the selected engines serve, unless all engines are meant.
 * Returns false if no model is left. */
static bool limit_to_models(struct gv_engine_selection engines, json_t *scope)
{
    json_t *models = json_object();
    if (engines.model != NULL && engines.model[0] != '\0') {
        json_object_set_new(models, engines.model, json_true());
    }
    for (uint32_t i = 0; i < engines.count; i++) {
        for (uint32_t j = 0; j < engines.workers[i]->model_count; j++) {
            json_object_set_new(models, engines.workers[i]->models[j], json_true());
        }
    }
    /* Whole ids name their requests, whichever engines could serve them. */
    bool has_ids = json_is_array(json_object_get(scope, "rid"));
    bool is_limited = (!has_ids && remove_shared(engines, models)) || engines.model != NULL;
    json_t *names = json_array();
    for (void *at = json_object_iter(models); at != NULL; at = json_object_iter_next(models, at)) {
        json_array_append_new(names, json_string(json_object_iter_key(at)));
    }
    bool has_any =
        !is_limited || (json_array_size(names) > 0 && json_object_set(scope, "models", names) == 0);
    json_decref(names);
    json_decref(models);
    return has_any;
}

/* Abort at this node and ask the others, and make `plan` wait for them. The caller frees its new
 * notes, which get the report. false: out of memory. */
static bool abort_everywhere(const struct gv_admin_parts *parts,
                             const struct gv_admin_request *request, const json_t *scope,
                             struct gv_fan_out_plan *plan)
{
    char *body = json_dumps(scope, JSON_COMPACT);
    plan->notes = json_object();
    bool is_sent = plan->notes != NULL && body != NULL && add_to_log(parts, scope) == GV_OK;
    if (is_sent) {
        struct gv_response unused; /* the caller gets the response of the engines instead */
        gv_response_init(&unused);
        plan->after = gv_other_nodes_tell(
            parts, request,
            (struct gv_node_order){GV_ABORT_WAITING_PATH, gv_slice_text(body), plan->notes},
            &unused);
        is_sent = unused.problem == GV_PROBLEM_NONE;
        gv_response_deinit(&unused);
    }
    free(body);
    return is_sent;
}

struct gv_fan_out *gv_rollouts_api_call_engines(const struct gv_admin_parts *parts,
                                                const struct gv_admin_request *request,
                                                struct gv_fan_out_plan plan,
                                                struct gv_engine_selection engines,
                                                struct gv_response *response)
{
    json_t *scope = read_abort(&plan);
    bool aborts = scope != NULL && limit_to_models(engines, scope);
    struct gv_fan_out *fan_out = NULL;
    plan.on_asking = gv_call_effects_on_asking;
    plan.on_reply = gv_call_effects_on_reply;
    if (aborts && !abort_everywhere(parts, request, scope, &plan)) {
        gv_registry_release(parts->shared->registry, engines.view);
        gv_response_problem(response, GV_PROBLEM_INTERNAL, "out of memory");
    } else {
        fan_out =
            gv_fan_out_new(parts, &plan, engines.view, engines.workers, engines.count, response);
    }
    json_decref(aborts ? plan.notes : NULL);
    json_decref(scope);
    return fan_out;
}

struct gv_report_told_nodes gv_rollouts_api_told_nodes(struct gv_report_memory *memory,
                                                       const struct gv_fan_out *fan_out)
{
    return GV_REPORT_DECODE(memory, told_nodes, fan_out->plan.notes);
}

/* ---- finished sessions ---- */

/* Release the session at this node. Returns whether a policy here counts sessions. */
static bool release(const struct gv_admin_parts *parts, const char *id)
{
    struct gv_placement placement = gv_proxy_placement(parts->shared, NULL);
    return gv_placement_forget_key(&placement, gv_slice_text(id));
}

/* The response of vllm-router; a new reference, or NULL. */
static json_t *describe_release(const struct gv_admin_parts *parts, const char *id)
{
    struct gv_report_finished_session session = {
        .status = "ok", .session_id = id, .node = parts->shared->node_name};
    return GV_REPORT_ENCODE(nullptr, finished_session, &session);
}

void gv_rollouts_api_finish_session_here(const struct gv_admin_parts *parts,
                                         const struct gv_admin_request *request,
                                         struct gv_response *response)
{
    json_t *body = gv_request_json(request, response);
    const json_t *id = json_object_get(body, "session_id");
    if (is_text(id)) {
        (void)release(parts, json_string_value(id));
        gv_response_json(response, 200, describe_release(parts, json_string_value(id)));
    } else if (body != NULL) {
        gv_response_problem(response, GV_PROBLEM_BAD_FIELD, "'session_id' must be a string");
    }
    json_decref(body);
}

struct gv_fan_out *gv_rollouts_api_finish_session(const struct gv_admin_parts *parts,
                                                  const struct gv_admin_request *request,
                                                  struct gv_response *response)
{
    char id[SESSION_ID_BYTES];
    if (!gv_query_find(gv_slice_text(request->query), "session_id", id, sizeof id) ||
        id[0] == '\0' || !gv_text_is_utf8(gv_slice_text(id))) {
        /* Error invalid_session_id: `/finish_session` has no `session_id`, or one that is too long
         * or not UTF-8. Remedy: Give the routing key of the session in the query. */
        gv_response_error(response, 400, "invalid_session_id",
                          "the query needs session_id, a string of up to %d bytes",
                          SESSION_ID_BYTES - 1);
        return NULL;
    }
    json_t *report = describe_release(parts, id);
    /* Nodes have the same policies, so if this one counts no sessions, the others need no call. */
    if (!release(parts, id)) {
        gv_response_json(response, 200, report);
        return NULL;
    }
    char *body = json_dumps(report, JSON_COMPACT); /* only its "session_id" is read */
    struct gv_fan_out *fan_out = NULL;
    if (body == NULL) {
        gv_response_problem(response, GV_PROBLEM_INTERNAL, "out of memory");
    } else {
        const struct gv_node_order order = {GV_FINISH_SESSION_PATH, gv_slice_text(body), report};
        fan_out = gv_other_nodes_tell(parts, request, order, response);
    }
    free(body);
    json_decref(report);
    return fan_out;
}
