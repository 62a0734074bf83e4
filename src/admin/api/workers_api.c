/*
 * workers_api.c - /workers of the reference product: list, add, replace, change and remove workers.
 *
 * Every change becomes a worker record of the mesh, so all nodes get it, whichever one received the
 * request. The response (202) is sent when the record is on its way; the registry has it a moment
 * later.
 */
#include "admin/admin_internal.h"
#include "admin/api/worker_info.h"
#include "admin/api/worker_spec.h"
#include "admin/jobs.h"
#include "admin/json_input.h"
#include "grapevine/mesh/view.h"

#include "grapevine/base/mem.h"
#include "grapevine/routing/workers/loopback.h"

#include <stdio.h>
#include <string.h>

void gv_workers_api_list(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                         struct gv_response *response)
{
    char model[GV_WORKER_MODEL_MAX] = "";
    bool filtered = gv_request_parameter(request, "model", model, sizeof model);
    const struct gv_registry_view *view = gv_registry_acquire(parts->shared->registry);
    struct gv_report_worker_infos list = {};
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        if (filtered && !gv_worker_serves(worker, gv_slice_text(model))) {
            continue;
        }
        struct gv_report_worker_info info =
            gv_worker_info_describe(&response->memory, parts, worker);
        GV_REPORT_APPEND(&response->memory, &list.workers, &info);
        list.total += 1;
        list.stats.prefill_count += worker->pool == GV_POOL_PREFILL;
        list.stats.decode_count += worker->pool == GV_POOL_DECODE;
        list.stats.regular_count += worker->pool == GV_POOL_REGULAR;
    }
    GV_RESPOND(response, 200, worker_infos, &list);
    gv_registry_release(parts->shared->registry, view);
}

/* Is it 8-4-4-4-12 hexadecimal digits? */
static bool is_uuid(const char *text)
{
    static const char form[] = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx";
    if (strlen(text) != sizeof form - 1) {
        return false;
    }
    for (size_t i = 0; form[i] != '\0'; i++) {
        bool fits =
            form[i] == '-' ? text[i] == '-' : strchr("0123456789abcdefABCDEF", text[i]) != NULL;
        if (!fits) {
            return false;
        }
    }
    return true;
}

/* The workers that the id in a path selects: one, or all ranks of the engine with that id. */
struct selection {
    const struct gv_registry_view *view; /* held: the workers' models are in it */
    struct gv_worker *workers;           /* owned */
    uint32_t count;
    bool is_engine; /* the workers are its ranks */
};

static void collect(const struct gv_registry_view *view, const char *id,
                    struct selection *selection)
{
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        struct gv_worker engine = {.index = 0};
        gv_slice_copy_text(gv_worker_engine_url(worker->url), engine.url, sizeof engine.url);
        gv_worker_identify(&engine);
        if (worker->engine != worker->index && strcmp(engine.id, id) == 0) {
            selection->workers[selection->count++] = *worker;
            selection->is_engine = true;
        }
    }
}

/* A worker on this node's loopback interface is also known here by the id of its loopback URL, so
 * that one command serves on every host. Returns the id that the cluster has for `id`. */
static const char *resolve_local(const struct gv_registry_view *view, const char *id,
                                 struct gv_worker *named)
{
    const struct gv_worker *known = gv_registry_find(view, gv_slice_text(id));
    for (uint32_t i = 0; i < view->count && (known == NULL || gv_mesh_is_removed(known)); i++) {
        const struct gv_worker *worker = &view->workers[i];
        if (!worker->is_local || !gv_worker_loopback_url(worker, named->url)) {
            continue;
        }
        gv_worker_identify(named);
        if (strcmp(named->id, id) == 0) {
            return worker->id;
        }
        named->url[gv_worker_engine_url(named->url).len] = '\0';
        gv_worker_identify(named);
        if (strcmp(named->id, id) == 0) {
            gv_slice_copy_text(gv_worker_engine_url(worker->url), named->url, sizeof named->url);
            gv_worker_identify(named);
            return named->id;
        }
    }
    return id;
}

static void free_selection(const struct gv_admin_parts *parts, struct selection *selection)
{
    gv_registry_release(parts->shared->registry, selection->view);
    gv_mem_free(GV_MEM_GENERAL, selection->workers);
}

/* Copy the workers that the path selects; the caller frees them. false: the response is an
 * error. */
static bool find(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                 struct gv_response *response, struct selection *selection)
{
    struct gv_worker named;
    const char *id = gv_worker_spec_id(gv_request_id(request), &named);
    *selection = (struct selection){.workers = NULL};
    if (!is_uuid(id)) {
        /* Error BAD_REQUEST: A request below `/workers` has a malformed id or body, or a field with
         * a wrong value. Remedy: Correct what the message names. */
        gv_response_error(response, 400, "BAD_REQUEST",
                          "'%.60s' is not a worker id (a UUID) or an escaped URL", id);
        return false;
    }
    const struct gv_registry_view *view = gv_registry_acquire(parts->shared->registry);
    struct gv_worker local;
    id = resolve_local(view, id, &local);
    selection->workers = gv_mem_new(GV_MEM_GENERAL, (view->count + 1) * sizeof *selection->workers);
    const struct gv_worker *found = gv_registry_find(view, gv_slice_text(id));
    if (selection->workers != NULL && found != NULL) {
        selection->workers[selection->count++] = *found;
    } else if (selection->workers != NULL) {
        collect(view, id, selection);
    }
    selection->view = view;
    if (selection->count == 0) {
        free_selection(parts, selection);
        /* Error WORKER_NOT_FOUND: No worker has the id, or it was removed and only finishes its
         * requests. Remedy: Take the id from `GET /workers`, or add the worker again. */
        gv_response_error(response, 404, "WORKER_NOT_FOUND", "no worker has the id %s", id);
    }
    return selection->count > 0;
}

/* As find(), without removed workers, which a change would bring back. */
static bool find_present(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                         struct gv_response *response, struct selection *selection)
{
    if (!find(parts, request, response, selection)) {
        return false;
    }
    uint32_t kept = 0;
    for (uint32_t i = 0; i < selection->count; i++) {
        if (!gv_mesh_is_removed(&selection->workers[i])) {
            selection->workers[kept++] = selection->workers[i];
        }
    }
    selection->count = kept;
    if (kept == 0) {
        free_selection(parts, selection);
        gv_response_error(response, 404, "WORKER_NOT_FOUND",
                          "worker %s was removed and only finishes its requests; add it again",
                          gv_request_id(request));
    }
    return kept > 0;
}

/* An engine as one worker, as it was added, though the registry has its ranks. */
static void respond_with_engine(const struct gv_admin_parts *parts,
                                const struct selection *selection, struct gv_response *response)
{
    struct gv_worker engine = selection->workers[0];
    uint64_t load = 0;
    for (uint32_t i = 0; i < selection->count; i++) {
        const struct gv_worker *rank = &selection->workers[i];
        struct gv_load its = gv_load_get(parts->shared->load, rank->index);
        load += its.own_count + its.remote_count;
        engine.state = rank->state == GV_WORKER_READY ? GV_WORKER_READY : engine.state;
    }
    gv_slice_copy_text(gv_worker_engine_url(selection->workers[0].url), engine.url,
                       sizeof engine.url);
    gv_worker_identify(&engine);
    struct gv_report_worker_info info = gv_worker_info_describe(&response->memory, parts, &engine);
    info.load = load;
    info.dp_size = gv_known_count(selection->count);
    GV_RESPOND(response, 200, worker_info, &info);
}

static void respond_with_worker(const struct gv_admin_parts *parts, const struct gv_worker *worker,
                                struct gv_response *response)
{
    struct gv_report_worker_info info = gv_worker_info_describe(&response->memory, parts, worker);
    GV_RESPOND(response, 200, worker_info, &info);
}

void gv_workers_api_get(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                        struct gv_response *response)
{
    struct selection selection;
    struct gv_worker named;
    struct gv_worker reserved;
    if (find(parts, request, response, &selection)) {
        if (selection.is_engine) {
            respond_with_engine(parts, &selection, response);
        } else {
            respond_with_worker(parts, &selection.workers[0], response);
        }
        free_selection(parts, &selection);
    } else if (gv_jobs_find_reserved(parts->jobs, gv_worker_spec_id(gv_request_id(request), &named),
                                     &reserved)) {
        respond_with_worker(parts, &reserved, response);
    }
}

static json_t *read_body(const struct gv_admin_request *request, struct gv_response *response)
{
    char why[GV_JSON_INPUT_WHY_BYTES];
    json_t *spec = gv_json_input_parse(request->body, why);
    if (spec == NULL) {
        gv_response_error(response, 400, "BAD_REQUEST", "the body is not a JSON object: %s", why);
    }
    return spec;
}

/* What a request makes of a worker. */
struct job {
    const char *name, *message;
};

/* `spec` is the body of the request. */
static void accept(const struct gv_admin_parts *parts, struct job job,
                   const struct gv_worker *worker, json_t *spec, struct gv_response *response)
{
    enum gv_err err = gv_mesh_put_worker(parts->mesh, worker);
    if (err != GV_OK) {
        /* Error INTERNAL_SERVER_ERROR: A change to a worker could not be recorded; with status 400,
         * it was found invalid. Remedy: Read the message, and retry. */
        gv_response_error(response, err == GV_EINVAL ? 400 : 500, "INTERNAL_SERVER_ERROR",
                          "worker %s was not taken: %s", worker->url, gv_err_text(err));
        return;
    }
    gv_jobs_add(parts->jobs, job.name, worker);
    if (parts->probe != NULL) {
        gv_probe_wake(parts->probe);
    }
    snprintf(response->location, sizeof response->location, "/workers/%s", worker->id);
    struct gv_report_worker_change accepted = {
        .status = "accepted",
        .worker_id = worker->id,
        .url = worker->url,
        .location = response->location,
        .message = job.message,
        .warnings = gv_worker_spec_warn(&response->memory, worker->url, spec)};
    GV_RESPOND(response, 202, worker_change, &accepted);
}

static void blank(struct gv_worker *worker)
{
    gv_worker_blank(worker);
    worker->source = GV_SOURCE_API;
    worker->by_operator = true;
}

/* Read a complete WorkerSpec. `old` is the worker that it replaces, or NULL. Returns the body, a
 * new reference; NULL: the response is an error. */
static json_t *read_worker(const struct gv_admin_request *request, const struct gv_worker *old,
                           struct gv_response *response, struct gv_worker *worker)
{
    json_t *spec = read_body(request, response);
    if (spec == NULL) {
        return NULL;
    }
    blank(worker);
    const char *wrong = gv_worker_spec_read_url(spec, worker);
    wrong = wrong != NULL ? wrong : gv_worker_spec_read(spec, worker);
    wrong = wrong != NULL || old == NULL ? wrong : gv_worker_spec_keep_host(old, worker);
    if (wrong == NULL && old != NULL && strcmp(worker->url, old->url) != 0) {
        wrong = "field 'url' must be the URL of the worker that is replaced; add another with POST";
    }
    if (wrong != NULL) {
        gv_response_error(response, 400, "BAD_REQUEST", "%s", wrong);
        json_decref(spec);
        return NULL;
    }
    gv_worker_identify(worker);
    return spec;
}

static bool is_active(const struct gv_admin_parts *parts, const char *url)
{
    const struct gv_registry_view *view = gv_registry_acquire(parts->shared->registry);
    const struct gv_worker *known = gv_registry_find(view, gv_slice_text(url));
    bool active = known != NULL && !gv_mesh_is_removed(known);
    for (uint32_t i = 0; i < view->count && !active; i++) { /* or a rank of this engine is active */
        active = gv_slice_is(gv_worker_engine_url(view->workers[i].url), url) &&
                 !gv_mesh_is_removed(&view->workers[i]);
    }
    gv_registry_release(parts->shared->registry, view);
    return active;
}

void gv_workers_api_add(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                        struct gv_response *response)
{
    struct gv_worker worker;
    json_t *spec = read_worker(request, NULL, response, &worker);
    if (spec == NULL) {
        return;
    }
    if (!is_active(parts, worker.url)) {
        gv_mesh_name_loopback_worker(parts->mesh, &worker);
        gv_worker_identify(&worker);
    }
    if (is_active(parts, worker.url)) {
        /* Error WORKER_ALREADY_EXISTS: The URL in `POST /workers` is that of a worker. Remedy:
         * Change that worker with `PUT` or `PATCH`. */
        gv_response_error(response, 409, "WORKER_ALREADY_EXISTS",
                          "worker %s exists; PUT /workers/{id} replaces it", worker.url);
    } else if (gv_registry_make_room(parts->shared->registry, &worker) == GV_EFULL) {
        /* Error TOO_MANY_WORKERS: The node has no place for another worker. Remedy: Remove workers.
         * Their places are free after ten minutes, or after ten seconds if they are very many. */
        gv_response_error(response, 409, "TOO_MANY_WORKERS",
                          "worker %s was not added: all %d places are taken by workers, or by "
                          "ones that were removed lately",
                          worker.url, GV_WORKERS_MAX);
    } else {
        accept(parts, (struct job){"AddWorker", "Worker addition queued for background processing"},
               &worker, spec, response);
    }
    json_decref(spec);
}

void gv_workers_api_replace(const struct gv_admin_parts *parts,
                            const struct gv_admin_request *request, struct gv_response *response)
{
    struct selection selection;
    struct gv_worker worker;
    if (!find_present(parts, request, response, &selection)) {
        return;
    }
    if (selection.is_engine || selection.workers[0].engine != selection.workers[0].index) {
        gv_response_error(response, 400, "BAD_REQUEST",
                          "ranks of an engine are not replaced one by one; PATCH changes them, "
                          "DELETE and POST put another engine in their place");
    } else {
        json_t *spec = read_worker(request, &selection.workers[0], response, &worker);
        if (spec != NULL) {
            accept(
                parts,
                (struct job){"UpdateWorker", "Worker replacement queued for background processing"},
                &worker, spec, response);
        }
        json_decref(spec);
    }
    free_selection(parts, &selection);
}

/* A field of the patch that PATCH cannot change, or NULL. One that is null counts as absent. */
static const char *find_fixed_field(json_t *patch)
{
    static const char *const changeable[] = {"priority", "cost", "labels", "api_key", "health"};
    const char *name;
    const char *fixed = NULL;
    json_t *value;
    json_object_foreach(patch, name, value)
    {
        bool known = json_is_null(value);
        for (size_t i = 0; i < sizeof changeable / sizeof changeable[0]; i++) {
            known |= gv_json_input_is_name(name, changeable[i]);
        }
        fixed = known ? fixed : name;
    }
    return fixed;
}

/* Change all selected workers, or none when the patch is wrong. */
static void change(const struct gv_admin_parts *parts, struct selection *selection, json_t *patch,
                   struct gv_response *response)
{
    const char *fixed = find_fixed_field(patch);
    const char *wrong = NULL;
    for (uint32_t i = 0; i < selection->count && fixed == NULL && wrong == NULL; i++) {
        wrong = gv_worker_spec_read(patch, &selection->workers[i]);
    }
    if (fixed != NULL) {
        gv_response_error(response, 400, "BAD_REQUEST",
                          "field '%.60s' cannot be patched; PUT replaces a worker as a whole",
                          fixed);
    } else if (wrong != NULL) {
        gv_response_error(response, 400, "BAD_REQUEST", "%s", wrong);
    }
    for (uint32_t i = 0; i < selection->count && fixed == NULL && wrong == NULL; i++) {
        accept(parts,
               (struct job){"UpdateWorker", "Worker update queued for background processing"},
               &selection->workers[i], patch, response);
    }
}

void gv_workers_api_change(const struct gv_admin_parts *parts,
                           const struct gv_admin_request *request, struct gv_response *response)
{
    struct selection selection;
    if (!find_present(parts, request, response, &selection)) {
        return;
    }
    json_t *patch = read_body(request, response);
    if (patch != NULL) {
        change(parts, &selection, patch, response);
    }
    json_decref(patch);
    free_selection(parts, &selection);
}

/* Once the response is sent, this node gives the workers no new requests; the mesh thread does the
 * rest. The state is set before the mesh is told, because a worker that is added again in between
 * must not be marked as draining. */
static void mark_draining(const struct gv_admin_parts *parts, const struct gv_worker *workers,
                          uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        enum gv_err err =
            gv_registry_set_state(parts->shared->registry, gv_slice_text(workers[i].url),
                                  GV_WORKER_DRAINING, GV_MESH_REASON_REMOVED, gv_clock_wall_ms());
        (void)err; /* it is gone already, or the mesh thread marks it a moment later */
    }
}

/* The mesh could not be told: undo mark_draining(). */
static void unmark(const struct gv_admin_parts *parts, const struct gv_worker *workers,
                   uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        enum gv_err err = gv_mesh_is_removed(&workers[i])
                              ? GV_OK
                              : gv_registry_put(parts->shared->registry, &workers[i]);
        (void)err; /* the caller reports the first error */
    }
}

static void copy_url(const struct selection *selection, char url[GV_WORKER_URL_MAX])
{
    const char *first = selection->workers[0].url;
    gv_slice_copy_text(selection->is_engine ? gv_worker_engine_url(first) : gv_slice_text(first),
                       url, GV_WORKER_URL_MAX);
}

static void respond_accepted(const struct gv_admin_request *request, const char *url,
                             const char *message, struct gv_response *response)
{
    struct gv_worker named;
    struct gv_report_worker_change accepted = {
        .status = "accepted",
        .worker_id = gv_worker_spec_id(gv_request_id(request), &named),
        .url = url,
        .message = message};
    GV_RESPOND(response, 202, worker_change, &accepted);
}

void gv_workers_api_remove(const struct gv_admin_parts *parts,
                           const struct gv_admin_request *request, struct gv_response *response)
{
    struct selection selection;
    char url[GV_WORKER_URL_MAX];
    if (!find(parts, request, response, &selection)) {
        return;
    }
    copy_url(&selection, url);
    mark_draining(parts, selection.workers, selection.count);
    enum gv_err err = gv_mesh_act_on_worker(parts->mesh, url, GV_ACTION_REMOVE);
    if (err != GV_OK) {
        unmark(parts, selection.workers, selection.count);
        gv_response_error(response, 500, "INTERNAL_SERVER_ERROR", "worker %s was not removed: %s",
                          url, gv_err_text(err));
    } else {
        for (uint32_t i = 0; i < selection.count; i++) {
            gv_jobs_add(parts->jobs, "RemoveWorker", &selection.workers[i]);
        }
        respond_accepted(request, url, "Worker removal queued for background processing", response);
    }
    free_selection(parts, &selection);
}

void gv_workers_api_drain(const struct gv_admin_parts *parts,
                          const struct gv_admin_request *request, struct gv_response *response)
{
    struct selection selection;
    char url[GV_WORKER_URL_MAX];
    if (!find_present(parts, request, response, &selection)) {
        return;
    }
    bool drains = request->method == GV_METHOD_PUT;
    enum gv_err err = GV_OK;
    for (uint32_t i = 0; i < selection.count && err == GV_OK; i++) {
        err = gv_mesh_act_on_worker(parts->mesh, selection.workers[i].url,
                                    drains ? GV_ACTION_DRAIN : GV_ACTION_UNDRAIN);
    }
    copy_url(&selection, url);
    if (err != GV_OK) {
        gv_response_error(response, 500, "INTERNAL_SERVER_ERROR",
                          "worker %s was not changed: %s; try again", url, gv_err_text(err));
    } else {
        respond_accepted(request, url,
                         drains ? "the worker finishes its requests and gets no new ones"
                                : "the worker gets requests once it has passed its health checks",
                         response);
    }
    free_selection(parts, &selection);
}
