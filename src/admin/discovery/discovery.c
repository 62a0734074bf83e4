/*
 * discovery.c - see discovery.h.
 */
#include "grapevine/admin/discovery.h"

#include "admin/api/worker_spec.h"
#include "admin/discovery/dns_names.h"
#include "admin/discovery/kube_api.h"
#include "admin/discovery/kubernetes.h"
#include "admin/discovery/worker_file.h"
#include "grapevine/base/log.h"
#include "grapevine/base/metric.h"
#include "grapevine/mesh/view.h"
#include "grapevine/net/timer.h"
#include "grapevine/routing/labels.h"

#define STEP_MS  1000u
#define BATCH_MS 20u /* changes that come within this time are applied in one step */

struct gv_discovery {
    struct gv_resolver *resolver;     /* owned */
    struct gv_timer *timer;           /* owned */
    struct gv_kube_api *api;          /* owned; NULL without --service-discovery */
    struct gv_kubernetes *kubernetes; /* owned; NULL without --service-discovery */
    struct gv_worker_file file;
    struct gv_dns_names dns;
    struct gv_reconciler reconciler;
    struct gv_discovery_options options;
    struct gv_mesh_view members; /* during a step */
    uint64_t opened_at_ms;
    bool has_change; /* and the timer is set for it */
};

static const struct gv_metric_family workers_family = {
    .name = "gv_discovery_workers",
    .help = "Workers that a source of service discovery lists at this node.",
    .type = GV_METRIC_GAUGE,
    .labels = {"source"}};

static const struct gv_metric_family age_family = {
    .name = "gv_discovery_age_seconds",
    .help = "Time since a source of service discovery last confirmed its list.",
    .type = GV_METRIC_GAUGE,
    .labels = {"source"}};

/* ---- the cluster, for the reconciler ---- */

static void log_unapplied(const char *url, const char *why)
{
    gv_log(GV_LOG_WARN, "discovery.unapplied", GV_STR("worker", url), GV_STR("why", why));
}

static void put_worker(void *owner, json_t *spec, enum gv_discovery_source source)
{
    const struct gv_discovery_options *options = &((struct gv_discovery *)owner)->options;
    struct gv_worker worker;
    gv_worker_blank(&worker);
    worker.source = GV_SOURCE_FLAG;
    worker.health.is_off = options->config->disable_health_check != 0;
    worker.node_key = gv_config_worker_key(options->config);
    json_t *marks = json_pack("{s:{s:s, s:s}}", "labels", GV_LABEL_DISCOVERY,
                              gv_discovery_source_name(source), GV_LABEL_OWNER, options->node);
    const char *wrong = marks == NULL ? "out of memory" : gv_worker_spec_read_url(spec, &worker);
    wrong = wrong != NULL ? wrong : gv_worker_spec_read(spec, &worker);
    wrong = wrong != NULL ? wrong : gv_worker_spec_read(marks, &worker);
    json_decref(marks);
    enum gv_err err = wrong == NULL ? gv_mesh_put_worker(options->mesh, &worker) : GV_EINVAL;
    if (err != GV_OK) {
        log_unapplied(worker.url, wrong != NULL ? wrong : gv_err_text(err));
    }
}

static void remove_worker(void *owner, const struct gv_worker *worker)
{
    const struct gv_discovery *discovery = owner;
    enum gv_err err = gv_mesh_delete_worker(discovery->options.mesh, worker->url);
    if (err != GV_OK) {
        log_unapplied(worker->url, gv_err_text(err));
    }
}

static bool is_member(void *owner, struct gv_slice node)
{
    const struct gv_discovery *discovery = owner;
    for (uint32_t i = 0; i < discovery->members.member_count; i++) {
        const struct gv_member *member = &discovery->members.members[i];
        if (gv_slice_is(node, member->name)) {
            return member->status == GV_MEMBER_ALIVE || member->status == GV_MEMBER_SUSPECT;
        }
    }
    return false;
}

static bool is_chosen(void *owner, struct gv_slice url)
{
    const struct gv_discovery *discovery = owner;
    return gv_mesh_is_chosen(discovery->options.mesh, url);
}

/* ---- steps ---- */

static void set_metrics(const struct gv_discovery *discovery, const struct gv_listing *listings,
                        uint64_t now_ms)
{
    for (enum gv_discovery_source source = 0; source < GV_DISCOVERY_COUNT; source++) {
        const struct gv_listing *listing = &listings[source];
        const char *name = gv_discovery_source_name(source);
        uint64_t since_ms =
            listing->confirmed_at_ms > 0 ? listing->confirmed_at_ms : discovery->opened_at_ms;
        gv_metric_set(gv_metric_get(&workers_family, &name),
                      (double)json_object_size(listing->workers));
        gv_metric_set(gv_metric_get(&age_family, &name),
                      listing->workers != NULL ? (double)(now_ms - since_ms) / 1000 : 0);
    }
}

static void on_change(void *owner)
{
    struct gv_discovery *discovery = owner;
    if (!discovery->has_change) {
        discovery->has_change = true;
        gv_timer_start(discovery->timer, BATCH_MS, STEP_MS);
    }
}

static void step(void *owner)
{
    struct gv_discovery *discovery = owner;
    const struct gv_discovery_options *options = &discovery->options;
    uint64_t now_ms = gv_loop_now_ms(options->loop);
    discovery->has_change = false;
    /* A step needs a current registry, or it would overwrite a worker of an operator, or miss one
     * that it has to remove. Waiting also merges changes that come faster than the mesh takes them.
     */
    if (!gv_mesh_is_synced(options->mesh) || !gv_mesh_has_applied_workers(options->mesh)) {
        on_change(discovery);
        return;
    }
    if (gv_mesh_view_get(options->mesh, &discovery->members) != GV_OK) {
        return;
    }
    const struct gv_registry_view *view = gv_registry_acquire(options->registry);
    const struct gv_listing none = {.workers = NULL};
    const char *path = options->config->discovery_file;
    const struct gv_listing listings[GV_DISCOVERY_COUNT] = {
        [GV_DISCOVERY_FILE] =
            path[0] != '\0' ? gv_worker_file_list(&discovery->file, path, now_ms) : none,
        [GV_DISCOVERY_KUBERNETES] =
            discovery->kubernetes != NULL ? gv_kubernetes_list(discovery->kubernetes, view) : none,
        [GV_DISCOVERY_DNS] = gv_dns_names_list(&discovery->dns, view)};
    gv_reconciler_step(&discovery->reconciler, listings, view, now_ms);
    for (uint32_t i = 0; i < view->count; i++) {
        if (gv_dns_names_supersede(&discovery->dns, &view->workers[i])) {
            remove_worker(discovery, &view->workers[i]);
        }
    }
    gv_registry_release(options->registry, view);
    gv_mesh_view_deinit(&discovery->members);
    set_metrics(discovery, listings, now_ms);
}

/* ---- opening and closing ---- */

enum gv_err gv_discovery_reconfigure(struct gv_discovery *discovery, const struct gv_config *config)
{
    discovery->options.config = config;
    on_change(discovery);
    return gv_dns_names_follow(&discovery->dns, config);
}

static enum gv_err open_sources(struct gv_discovery *discovery)
{
    const struct gv_discovery_options *options = &discovery->options;
    discovery->dns = (struct gv_dns_names){.loop = options->loop,
                                           .resolver = discovery->resolver,
                                           .on_change = on_change,
                                           .owner = discovery};
    gv_timer_start(discovery->timer, 0, STEP_MS);
    enum gv_err err = gv_dns_names_follow(&discovery->dns, options->config);
    if (err != GV_OK || options->config->service_discovery == 0) {
        return err;
    }
    discovery->api = gv_kube_api_new(options->config, options->loop, discovery->resolver);
    struct gv_kubernetes_options kubernetes = {.config = options->config,
                                               .loop = options->loop,
                                               .api = discovery->api,
                                               .mesh = options->mesh,
                                               .on_change = on_change,
                                               .owner = discovery};
    return discovery->api == NULL ? GV_EINVAL
                                  : gv_kubernetes_open(&kubernetes, &discovery->kubernetes);
}

enum gv_err gv_discovery_open(const struct gv_discovery_options *options, struct gv_discovery **out)
{
    static const struct gv_reconciler_cluster cluster = {
        .put = put_worker, .remove = remove_worker, .is_member = is_member, .is_chosen = is_chosen};
    struct gv_discovery *discovery = gv_mem_new(GV_MEM_GENERAL, sizeof *discovery);
    if (discovery == NULL) {
        return GV_ENOMEM;
    }
    discovery->options = *options;
    discovery->opened_at_ms = gv_loop_now_ms(options->loop);
    discovery->reconciler =
        (struct gv_reconciler){.cluster = &cluster,
                               .owner = discovery,
                               .node = options->node,
                               .settle_ms = options->config->discovery_settle_ms};
    enum gv_err err = gv_metric_register(&workers_family);
    err = err != GV_OK ? err : gv_metric_register(&age_family);
    err = err != GV_OK ? err : gv_resolver_open(options->loop, &discovery->resolver);
    err = err != GV_OK ? err : gv_timer_open(options->loop, step, discovery, &discovery->timer);
    err = err != GV_OK ? err : open_sources(discovery);
    if (err != GV_OK) {
        gv_discovery_close(discovery);
        gv_discovery_free(discovery); /* no stream was opened yet */
        return err;
    }
    *out = discovery;
    return GV_OK;
}

void gv_discovery_close(struct gv_discovery *discovery)
{
    if (discovery == NULL) {
        return;
    }
    gv_kubernetes_close(discovery->kubernetes);
    gv_dns_names_deinit(&discovery->dns);
    gv_worker_file_deinit(&discovery->file);
    gv_reconciler_deinit(&discovery->reconciler);
    gv_timer_close(discovery->timer);
    gv_resolver_close(discovery->resolver);
}

void gv_discovery_free(struct gv_discovery *discovery)
{
    if (discovery != NULL) {
        gv_kube_api_free(discovery->api);
        gv_mem_free(GV_MEM_GENERAL, discovery);
    }
}

bool gv_discovery_test(const struct gv_config *config)
{
    bool is_good = config->discovery_file[0] == '\0' || gv_worker_file_test(config->discovery_file);
    if (config->service_discovery != 0) {
        struct gv_kube_api *api = gv_kube_api_new(config, NULL, NULL);
        is_good = is_good && api != NULL;
        gv_kube_api_free(api);
    }
    return is_good;
}
