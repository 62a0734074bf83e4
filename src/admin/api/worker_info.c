/* worker_info.c - see worker_info.h. */
#include "admin/api/worker_info.h"

#include "admin/jobs.h"
#include "grapevine/http/uri.h"
#include "grapevine/mesh/view.h"
#include "grapevine/routing/workers/loopback.h"

/* Limit of administration: Nodes in `listed_by` of a worker. Beyond: `listed_by_count` counts
 * all. */
#define LISTERS_SHOWN_MAX 32

static struct gv_report_health_checks describe_health(const struct gv_worker *worker,
                                                      const struct gv_config *config)
{
    const struct gv_worker_health *own = &worker->health;
    uint64_t timeout_ms = gv_worker_health_timeout_ms(worker, config->health_timeout_ms);
    uint64_t interval_ms = own->interval_ms > 0 ? own->interval_ms : config->health_interval_ms;
    return (struct gv_report_health_checks){
        .timeout_secs = timeout_ms / 1000,
        .check_interval_secs = interval_ms / 1000,
        .success_threshold =
            own->success_threshold > 0 ? own->success_threshold : config->health_success_threshold,
        .failure_threshold =
            own->failure_threshold > 0 ? own->failure_threshold : config->health_failure_threshold,
        .disable_health_check = own->is_off,
        .drain_settle_secs = own->drain_settle_ms / 1000};
}

static const struct gv_report_bootstrap_ports *describe_ports(struct gv_report_memory *memory,
                                                              struct gv_load_table *load,
                                                              const struct gv_worker *worker)
{
    int32_t told = gv_engine_cache_bootstrap_port(gv_load_cache(load, worker->index), -1);
    struct gv_report_bootstrap_ports ports = {};
    if (worker->bootstrap_port >= 0) {
        ports.bootstrap_port = gv_known_count((uint64_t)worker->bootstrap_port);
    }
    if (told > 0) {
        ports.engine_bootstrap_port = gv_known_count((uint64_t)told);
    }
    return GV_REPORT_COPY(memory, &ports);
}

static void add_lists(struct gv_report_memory *memory, struct gv_mesh *mesh,
                      const struct gv_worker *worker, struct gv_report_worker_info *info)
{
    for (uint32_t i = 0; i < worker->model_count; i++) {
        GV_REPORT_APPEND(memory, &info->models,
                         &(struct gv_report_worker_model){worker->models[i]});
    }
    json_t *labels = gv_report_keep(memory, json_loads(worker->labels, 0, nullptr));
    const char *name;
    json_t *value;
    json_object_foreach(labels, name, value)
    {
        struct gv_report_named_text label = {name, gv_or_empty(json_string_value(value))};
        GV_REPORT_APPEND(memory, &info->labels, &label);
    }
    char nodes[LISTERS_SHOWN_MAX][GV_NODE_NAME_MAX];
    info->listed_by_count = gv_mesh_listers(mesh, worker->url, nodes, LISTERS_SHOWN_MAX);
    for (size_t i = 0; i < info->listed_by_count && i < LISTERS_SHOWN_MAX; i++) {
        gv_report_add_line(memory, &info->listed_by, gv_report_string(memory, nodes[i]));
    }
}

const char *gv_worker_info_status(enum gv_worker_state state)
{
    static const char *const status[GV_WORKER_STATE_COUNT] = {
        [GV_WORKER_PENDING] = "pending",     [GV_WORKER_READY] = "ready",
        [GV_WORKER_NOT_READY] = "not_ready", [GV_WORKER_DRAINING] = "draining",
        [GV_WORKER_REFUSED] = "failed",
    };
    return status[state];
}

const char *gv_worker_info_engine_url(struct gv_report_memory *memory,
                                      const struct gv_worker *worker)
{
    return gv_report_print(memory, "%.*s", (int)gv_worker_engine_url(worker->url).len, worker->url);
}

struct gv_report_worker_info gv_worker_info_describe(struct gv_report_memory *memory,
                                                     const struct gv_admin_parts *parts,
                                                     const struct gv_worker *worker)
{
    struct gv_load load = {.own_count = 0};
    if (worker->index < GV_WORKERS_MAX) { /* else the registry does not have it yet */
        load = gv_load_get(parts->shared->load, worker->index);
    }
    struct gv_report_worker_info info = {
        .id = worker->id,
        .url = worker->url,
        .model_id = gv_worker_first_model(worker),
        .worker_type = gv_pool_name(worker->pool),
        .connection_mode = "http",
        .runtime_type = worker->runtime[0] != '\0' ? worker->runtime : "unspecified",
        .priority = worker->priority,
        .cost = worker->cost,
        .is_healthy = worker->state == GV_WORKER_READY,
        .status = gv_worker_info_status(worker->state),
        .load = load.own_count + load.remote_count,
        .reason = worker->reason,
        .context_tokens = worker->context_tokens,
        .health = describe_health(worker, parts->shared->config),
        .added_by_operator = worker->by_operator,
        .job_status = gv_jobs_status(memory, parts, worker)};
    add_lists(memory, parts->mesh, worker, &info);
    if (worker->pool == GV_POOL_PREFILL) {
        info.ports = describe_ports(memory, parts->shared->load, worker);
    }
    struct gv_uri uri;
    if (gv_uri_parse(gv_slice_text(worker->url), &uri) == GV_OK && uri.dp_rank >= 0) {
        info.dp_base_url = gv_worker_info_engine_url(memory, worker);
        info.dp_rank = gv_known_count((uint64_t)uri.dp_rank);
    }
    char local_url[GV_WORKER_URL_MAX];
    if (worker->is_local && gv_worker_loopback_url(worker, local_url)) {
        info.local_url = gv_report_string(memory, local_url);
    }
    return info;
}
