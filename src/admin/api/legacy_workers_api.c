/*
 * legacy_workers_api.c - /add_worker, /remove_worker and /list_workers, as sglang-router has them
 * up to 0.2.1. slime and miles call them when that version is installed, and miles also when it is
 * told that the router is its own.
 *
 * They name a worker by its URL. The handlers of /workers do the work, and these routes respond as
 * those do, but with the status 200.
 */
#include "admin/api/all_workers_api.h"
#include "admin/api/worker_info.h"
#include "admin/api/worker_spec.h"
#include "admin/json_input.h"
#include "grapevine/api/path.h"
#include "grapevine/mesh/view.h"

#include <stdio.h>
#include <stdlib.h>

json_t *gv_legacy_workers_api_spec(const struct gv_admin_request *request)
{
    char why[GV_JSON_INPUT_WHY_BYTES];
    char url[GV_WORKER_URL_MAX];
    char key[GV_PATH_BYTES_MAX];
    json_t *spec = gv_json_input_parse(request->body, why);
    spec = spec != NULL ? spec : json_object();
    if (gv_request_parameter(request, "url", url, sizeof url)) {
        json_object_set_new(spec, "url", json_string(url));
    }
    if (gv_request_parameter(request, "api_key", key, sizeof key)) {
        json_object_set_new(spec, "api_key", json_string(key));
    }
    return spec;
}

static void report_success_as_200(struct gv_response *response)
{
    if (response->status == 202) {
        response->status = 200;
    }
}

void gv_legacy_workers_api_add(const struct gv_admin_parts *parts,
                               const struct gv_admin_request *request, struct gv_response *response)
{
    json_t *spec = gv_legacy_workers_api_spec(request);
    char *body = json_dumps(spec, JSON_COMPACT);
    json_decref(spec);
    if (body == NULL) {
        gv_response_problem(response, GV_PROBLEM_INTERNAL, "out of memory");
        return;
    }
    struct gv_admin_request same = *request;
    same.body = gv_slice_text(body);
    gv_workers_api_add(parts, &same, response);
    report_success_as_200(response);
    free(body);
}

void gv_legacy_workers_api_remove(const struct gv_admin_parts *parts,
                                  const struct gv_admin_request *request,
                                  struct gv_response *response)
{
    struct gv_worker worker;
    char path[sizeof "/workers/" + sizeof worker.id];
    json_t *spec = gv_legacy_workers_api_spec(request);
    gv_worker_blank(&worker);
    const char *wrong = gv_worker_spec_read_url(spec, &worker);
    json_decref(spec);
    if (wrong != NULL) {
        gv_response_error(response, 400, "BAD_REQUEST", "%s", wrong);
        return;
    }
    gv_worker_identify(&worker);
    (void)snprintf(path, sizeof path, "/workers/%s", worker.id);
    struct gv_admin_request same = *request;
    same.path = path;
    gv_workers_api_remove(parts, &same, response);
    report_success_as_200(response);
}

/* Callers send requests to these URLs, so ranks and removed workers are left out. */
void gv_legacy_workers_api_list(const struct gv_admin_parts *parts,
                                const struct gv_admin_request *request,
                                struct gv_response *response)
{
    (void)request;
    const struct gv_registry_view *view = gv_registry_acquire(parts->shared->registry);
    const struct gv_worker **workers =
        gv_report_take(&response->memory, (view->count + 1) * sizeof *workers);
    uint32_t count = workers != NULL ? gv_all_workers_api_gather(view, NULL, workers) : 0;
    struct gv_report_worker_urls list = {};
    for (uint32_t i = 0; i < count; i++) {
        if (!gv_mesh_is_removed(workers[i])) {
            gv_report_add_line(&response->memory, &list.urls,
                               gv_worker_info_engine_url(&response->memory, workers[i]));
        }
    }
    gv_registry_release(parts->shared->registry, view);
    GV_RESPOND(response, 200, worker_urls, &list);
}
