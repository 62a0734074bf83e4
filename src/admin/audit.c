/*
 * audit.c - see audit.h.
 */
#include "admin/audit.h"

#include "admin/api/worker_spec.h"
#include "admin/json_input.h"
#include "grapevine/base/log.h"
#include "grapevine/http/uri.h"

#include <stdio.h>
#include <string.h>

/* `spec` is moved. A text that is no URL of a worker is left out, because it may hold a password.
 */
static void take_url(json_t *spec, char url[GV_WORKER_URL_MAX])
{
    struct gv_slice text = gv_json_input_text(gv_json_input_find(spec, "url"));
    struct gv_uri uri;
    if (gv_uri_parse(text, &uri) == GV_OK) {
        (void)gv_slice_copy_text(text, url, GV_WORKER_URL_MAX);
    }
    json_decref(spec);
}

/* The id is that of a worker, or of an engine whose ranks are workers. */
static void find_url_by_id(struct gv_registry *registry, const char *id,
                           char url[GV_WORKER_URL_MAX])
{
    const struct gv_registry_view *view = gv_registry_acquire(registry);
    const struct gv_worker *found = gv_registry_find(view, gv_slice_text(id));
    struct gv_worker engine = {.index = 0};
    for (uint32_t i = 0; found == NULL && i < view->count; i++) {
        (void)gv_slice_copy_text(gv_worker_engine_url(view->workers[i].url), engine.url,
                                 sizeof engine.url);
        gv_worker_identify(&engine);
        found = strcmp(engine.id, id) == 0 ? &engine : NULL;
    }
    if (found != NULL) {
        memcpy(url, found->url, GV_WORKER_URL_MAX);
    }
    gv_registry_release(registry, view);
}

void gv_audit_init(struct gv_audit *audit, const struct gv_admin_parts *parts,
                   const struct gv_admin_request *request, bool is_admitted)
{
    struct gv_slice path = gv_slice_text(request->path);
    *audit = (struct gv_audit){.method = request->method,
                               .peer = request->peer,
                               .operator_id = request->principal.operator_id,
                               .operator_name = request->principal.operator_name,
                               .is_admitted = is_admitted};
    (void)snprintf(audit->path, sizeof audit->path, "%s", request->path);
    if (!is_admitted) {
        return; /* a caller without a key gets no work done */
    }
    char why[GV_JSON_INPUT_WHY_BYTES];
    if (gv_slice_is(path, "/workers")) {
        take_url(gv_json_input_parse(request->body, why), audit->url);
    } else if (gv_slice_is(path, "/add_worker") || gv_slice_is(path, "/remove_worker")) {
        take_url(gv_legacy_workers_api_spec(request), audit->url);
    } else if (gv_slice_starts_with(path, "/workers/") ||
               gv_slice_starts_with(path, "/grapevine/v1/drained/")) {
        struct gv_worker named;
        find_url_by_id(parts->shared->registry, gv_worker_spec_id(gv_request_id(request), &named),
                       audit->url);
    }
}

void gv_audit_write(const struct gv_audit *audit, const struct gv_response *response)
{
    char peer[GV_ADDR_TEXT_BYTES];
    bool has_name = audit->operator_id.len > 0;
    uint16_t status = response->problem != GV_PROBLEM_NONE ? gv_problem_status(response->problem)
                                                           : response->status;
    /* Event: A request to change something through the admin API. It is a warning if the caller's
     * key was refused. `peer` is the caller's address and `url` the worker concerned; `status` and
     * `result` describe the response. */
    gv_log(audit->is_admitted ? GV_LOG_INFO : GV_LOG_WARN, "admin.audit",
           GV_STR("method", gv_method_name(audit->method)), GV_STR("path", audit->path),
           GV_STR("peer", gv_addr_format(&audit->peer, peer)),
           GV_BYTES("key_id", has_name ? audit->operator_id : gv_slice_text("-")),
           GV_BYTES("key_name", has_name ? audit->operator_name : gv_slice_text("-")),
           GV_STR("outcome", audit->is_admitted ? "admitted" : "refused"),
           GV_STR("url", audit->url[0] != '\0' ? audit->url : NULL), GV_UINT("status", status),
           GV_STR("result", status < 300 ? "done" : "failed"));
}
