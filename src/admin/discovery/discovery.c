/*
 * discovery.c - see discovery.h.
 */
#include "grapevine/admin/discovery.h"

#include "admin/api/worker_spec.h"
#include "admin/discovery/dns_names.h"
#include "admin/discovery/flags.h"
#include "admin/discovery/kube_api.h"
#include "admin/discovery/kubernetes.h"
#include "admin/discovery/replacement.h"
#include "admin/discovery/worker_file.h"
#include "grapevine/base/log.h"
#include "grapevine/base/metric.h"
#include "grapevine/mesh/view.h"
#include "grapevine/net/timer.h"

#include <stdio.h>

#define FLAGS GV_DISCOVERY_COUNT /* in the place of a source */

#define SILENT_AFTER_MS  150000u /* by default, a source confirms its list within two minutes */
#define UNSYNCED_STEP_MS 100u
#define STEP_MS          1000u
#define BATCH_MS         20u /* changes that come within this time are applied in one step */

struct gv_discovery {
    struct gv_resolver *resolver;     /* owned */
    struct gv_timer *timer;           /* owned */
    struct gv_kube_api *api;          /* owned; NULL without --service-discovery */
    struct gv_kubernetes *kubernetes; /* owned; NULL without --service-discovery */
    struct gv_worker_file file;
    struct gv_dns_names dns;
    json_t *flags;  /* owned: of gv_flags_list(), less the names that DNS has superseded */
    json_t *listed; /* owned: what the mesh was told; by URL, [source, body] */
    struct gv_replacement replacement;
    struct gv_discovery_options options;
    uint64_t opened_at_ms;
    uint32_t silent_sources; /* a bit for each */
    bool is_unpublished;     /* the mesh has changes to the list that do not count yet */
    bool has_change;         /* and the timer is set for it */
    bool is_undecided;       /* the result of gv_dns_names_withhold() */
    bool is_starting;        /* see gv_discovery_is_starting() */
};

GV_METRIC(workers_family, GAUGE, "gv_discovery_workers",
          "Workers that a source of service discovery lists at this node.", .labels = {"source"});

GV_METRIC(age_family, GAUGE, "gv_discovery_age_seconds",
          "Time since a source of service discovery last confirmed its list.", .labels = {"source"},
          .remark = "With the default options, more than two minutes mean that the source fails.");

/* ---- this node's list ---- */

/* false: the mesh had no room for the command, so it is to be repeated. */
static bool list_worker(const struct gv_discovery *discovery, json_t *spec,
                        enum gv_discovery_source source)
{
    const struct gv_discovery_options *options = &discovery->options;
    struct gv_worker worker;
    gv_worker_blank(&worker);
    worker.source = GV_SOURCE_FLAG;
    /* A trainer selects engines by their kind, which only a check finds; see health_check.c. */
    worker.health.is_off = options->config->disable_health_check && !options->config->enable_rl;
    worker.node_key = gv_config_worker_key(options->config);
    json_t *marks = json_pack("{s:{s:s?}}", "labels", GV_LABEL_DISCOVERY,
                              source != FLAGS ? gv_discovery_source_name(source) : NULL);
    const char *wrong = marks == NULL ? "out of memory" : gv_worker_spec_read_url(spec, &worker);
    wrong = wrong != NULL ? wrong : gv_worker_spec_read(spec, &worker);
    wrong = wrong != NULL ? wrong : gv_worker_spec_read(marks, &worker);
    json_decref(marks);
    enum gv_err err = wrong == NULL ? gv_mesh_list_worker(options->mesh, &worker) : GV_EINVAL;
    if (err != GV_OK) {
        /* Event: A worker that service discovery has found could not be listed. */
        gv_log(GV_LOG_WARN, "discovery.unapplied", GV_STR("worker", worker.url),
               GV_STR("why", wrong != NULL ? wrong : gv_err_text(err)));
    }
    return err == GV_OK || err == GV_EINVAL;
}

/* Add a source's workers to `wanted`, each as [source, body]. false: out of memory. */
static bool add_source(json_t *wanted, const json_t *listed, json_t *workers,
                       enum gv_discovery_source source)
{
    const char *url;
    json_t *spec;
    json_object_foreach(workers, url, spec)
    {
        if (json_object_get(wanted, url) != NULL) {
            continue;
        }
        json_t *known = json_object_get(listed, url);
        bool is_same = json_integer_value(json_array_get(known, 0)) == source &&
                       json_equal(json_array_get(known, 1), spec);
        if (json_object_set_new(wanted, url,
                                is_same ? json_incref(known)
                                        : json_pack("[i, O]", (int)source, spec)) != 0) {
            return false;
        }
    }
    return true;
}

/* A new object with the workers of all sources. NULL: out of memory. */
static json_t *merge(struct gv_discovery *discovery, const struct gv_listing *listings,
                     const struct gv_registry_view *view, bool is_synced)
{
    json_t *wanted = json_object();
    gv_dns_names_supersede(&discovery->dns, discovery->flags);
    bool is_whole = add_source(wanted, discovery->listed, discovery->flags, FLAGS);
    discovery->is_undecided = gv_dns_names_withhold(&discovery->dns, wanted, view, is_synced);
    for (enum gv_discovery_source source = 0; is_whole && source < GV_DISCOVERY_COUNT; source++) {
        is_whole = add_source(wanted, discovery->listed, listings[source].workers, source);
    }
    if (!is_whole) {
        json_decref(wanted);
        return NULL;
    }
    return wanted;
}

/* Tell the mesh how `wanted` differs from its list. What it does not take is told in the next step.
 * Removals come first, so that a full list has room for the new workers. */
static void apply(struct gv_discovery *discovery, json_t *wanted, uint32_t silent_sources)
{
    struct gv_mesh *mesh = discovery->options.mesh;
    const char *url;
    json_t *entry;
    void *next;
    discovery->is_unpublished |= silent_sources != discovery->silent_sources;
    discovery->silent_sources = silent_sources;
    json_object_foreach_safe(discovery->listed, next, url, entry)
    {
        if (json_object_get(wanted, url) == NULL && gv_mesh_unlist_worker(mesh, url) == GV_OK) {
            (void)json_object_del(discovery->listed, url);
            discovery->is_unpublished = true;
        }
    }
    json_object_foreach(wanted, url, entry)
    {
        if (json_object_get(discovery->listed, url) != entry &&
            list_worker(discovery, json_array_get(entry, 1),
                        (enum gv_discovery_source)json_integer_value(json_array_get(entry, 0)))) {
            (void)json_object_set(discovery->listed, url, entry);
            discovery->is_unpublished = true;
        }
    }
    if (discovery->is_unpublished) {
        discovery->is_unpublished = gv_mesh_publish_list(mesh, silent_sources) != GV_OK;
    }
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

static uint32_t find_silent(const struct gv_listing *listings, uint64_t now_ms)
{
    uint32_t silent_sources = 0;
    for (enum gv_discovery_source source = 0; source < GV_DISCOVERY_COUNT; source++) {
        uint64_t at_ms = listings[source].confirmed_at_ms;
        if (listings[source].workers != NULL && (at_ms == 0 || now_ms > at_ms + SILENT_AFTER_MS)) {
            silent_sources |= 1U << source;
        }
    }
    return silent_sources;
}

static void step(void *owner)
{
    struct gv_discovery *discovery = owner;
    const struct gv_discovery_options *options = &discovery->options;
    uint64_t now_ms = gv_loop_now_ms(options->loop);
    discovery->has_change = false;
    /* Whether a name stands for its addresses depends on the workers that the cluster has, so the
     * list is not complete before the registry is. */
    bool is_synced = gv_mesh_is_synced(options->mesh);
    const struct gv_registry_view *view = gv_registry_acquire(options->registry);
    const struct gv_listing none = {.workers = NULL};
    const char *path = options->config->discovery_file;
    const struct gv_listing listings[GV_DISCOVERY_COUNT] = {
        [GV_DISCOVERY_FILE] =
            path[0] != '\0' ? gv_worker_file_list(&discovery->file, path, now_ms) : none,
        [GV_DISCOVERY_KUBERNETES] =
            discovery->kubernetes != NULL ? gv_kubernetes_list(discovery->kubernetes, view) : none,
        [GV_DISCOVERY_DNS] = gv_dns_names_list(&discovery->dns, view)};
    uint32_t silent_sources = is_synced ? find_silent(listings, now_ms) : GV_DISCOVERY_ALL;
    json_t *wanted = merge(discovery, listings, view, is_synced);
    if (wanted != NULL &&
        gv_replacement_keep(&discovery->replacement, discovery->listed, wanted, view,
                            (silent_sources & (1U << GV_DISCOVERY_DNS)) != 0)) {
        apply(discovery, wanted, silent_sources);
    }
    json_decref(wanted);
    gv_registry_release(options->registry, view);
    set_metrics(discovery, listings, now_ms);
    if (!is_synced || discovery->is_undecided) {
        gv_timer_start(discovery->timer, UNSYNCED_STEP_MS, STEP_MS);
    }
}

bool gv_discovery_is_starting(struct gv_discovery *discovery)
{
    if (!discovery->is_starting || discovery->is_undecided) {
        return discovery->is_starting;
    }
    const struct gv_registry_view *view = gv_registry_acquire(discovery->options.registry);
    const char *url;
    json_t *unused;
    discovery->is_starting = false;
    json_object_foreach(discovery->listed, url, unused)
    {
        discovery->is_starting = discovery->is_starting || gv_listing_find(view, url) == NULL;
    }
    gv_registry_release(discovery->options.registry, view);
    return discovery->is_starting;
}

void gv_discovery_diagnose(const struct gv_discovery *discovery, gv_discovery_report_fn *report,
                           void *owner)
{
    if (discovery != NULL && discovery->kubernetes != NULL) {
        gv_kubernetes_diagnose(discovery->kubernetes, report, owner);
    }
}

/* ---- another configuration ---- */

/* A new object with the URLs that this node would list under `config`. NULL: out of memory. */
static json_t *foresee_list(struct gv_discovery *discovery, const struct gv_config *config,
                            const struct gv_registry_view *view)
{
    const char *path = config->discovery_file;
    json_t *wanted = gv_flags_list(config);
    bool is_other_file =
        path[0] != '\0' && strcmp(path, discovery->options.config->discovery_file) != 0;
    json_t *file =
        is_other_file ? gv_worker_file_read(path, "the workers of the former file stay") : NULL;
    file = file == NULL && path[0] != '\0' ? json_incref(discovery->file.listing.workers) : file;
    json_t *pods = discovery->kubernetes != NULL
                       ? gv_kubernetes_list(discovery->kubernetes, view).workers
                       : NULL;
    bool is_whole = wanted != NULL && gv_dns_names_expand(&discovery->dns, wanted) &&
                    (file == NULL || json_object_update(wanted, file) == 0) &&
                    (pods == NULL || json_object_update(wanted, pods) == 0);
    json_decref(file);
    if (!is_whole) {
        json_decref(wanted);
        return NULL;
    }
    return wanted;
}

static bool is_listed_elsewhere(const struct gv_discovery *discovery, const char *url)
{
    char nodes[1][GV_NODE_NAME_MAX];
    uint32_t count = gv_mesh_listers(discovery->options.mesh, url, nodes, 1);
    return count > 1 || (count == 1 && strcmp(nodes[0], discovery->options.node) != 0);
}

bool gv_discovery_foresee(struct gv_discovery *discovery, const struct gv_config *config,
                          struct gv_buf *waiting, char why[GV_DISCOVERY_WHY_BYTES])
{
    const struct gv_registry_view *view = gv_registry_acquire(discovery->options.registry);
    json_t *wanted = foresee_list(discovery, config, view);
    json_t *needed =
        wanted != NULL ? gv_replacement_find_needed(discovery->listed, wanted, view) : NULL;
    bool expects =
        gv_replacement_expects_workers(&discovery->replacement, discovery->listed, wanted);
    (void)snprintf(why, GV_DISCOVERY_WHY_BYTES, "%s", needed == NULL ? "out of memory" : "");
    const char *url;
    json_t *model;
    json_object_foreach(needed, url, model)
    {
        if (expects) {
            enum gv_err err =
                gv_buf_append_format(waiting, "%s stays until a new worker of model %s is ready\n",
                                     url, json_string_value(model));
            (void)err; /* the log names them all */
        } else if (!is_listed_elsewhere(discovery, url)) {
            (void)snprintf(why, GV_DISCOVERY_WHY_BYTES,
                           "without %s, model %s would have no ready worker; list another one, or "
                           "first run: vinectl workers drain %s",
                           url, json_string_value(model), url);
        }
    }
    json_decref(needed);
    json_decref(wanted);
    gv_registry_release(discovery->options.registry, view);
    return why[0] == '\0';
}

/* A worker that is new in the flags comes, although an operator has removed it once. */
static enum gv_err readmit(struct gv_discovery *discovery, json_t *flags)
{
    json_t *former = gv_flags_list(discovery->options.config);
    enum gv_err err = former == NULL ? GV_ENOMEM : GV_OK;
    const char *url;
    json_t *spec;
    json_object_foreach(flags, url, spec)
    {
        if (err == GV_OK && !json_equal(json_object_get(former, url), spec)) {
            err = gv_mesh_act_on_worker(discovery->options.mesh, url, GV_ACTION_READMIT);
        }
    }
    json_decref(former);
    return err;
}

enum gv_err gv_discovery_reconfigure(struct gv_discovery *discovery, const struct gv_config *config)
{
    json_t *flags = gv_flags_list(config);
    if (flags == NULL) {
        return GV_ENOMEM;
    }
    enum gv_err readmitted = readmit(discovery, flags);
    json_decref(discovery->flags);
    discovery->flags = flags;
    discovery->options.config = config;
    enum gv_err err = gv_dns_names_follow(&discovery->dns, config);
    step(discovery);
    return err != GV_OK ? err : readmitted;
}

void gv_discovery_set_timeouts(struct gv_discovery *discovery, const struct gv_config *config)
{
    if (discovery->kubernetes != NULL) {
        gv_kubernetes_set_timeouts(discovery->kubernetes, config);
    }
}

/* ---- opening and closing ---- */

static enum gv_err open_sources(struct gv_discovery *discovery)
{
    const struct gv_discovery_options *options = &discovery->options;
    discovery->dns = (struct gv_dns_names){.loop = options->loop,
                                           .resolver = discovery->resolver,
                                           .on_change = on_change,
                                           .owner = discovery};
    gv_timer_start(discovery->timer, 0, STEP_MS);
    enum gv_err err = gv_dns_names_follow(&discovery->dns, options->config);
    discovery->is_undecided = !gv_list_is_empty(&discovery->dns.names);
    discovery->is_starting = discovery->is_undecided;
    if (err != GV_OK || options->config->service_discovery == 0) {
        return err;
    }
    discovery->api = gv_kube_api_new(options->config, options->loop);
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
    struct gv_discovery *discovery = gv_mem_new(GV_MEM_GENERAL, sizeof *discovery);
    if (discovery == NULL) {
        return GV_ENOMEM;
    }
    discovery->options = *options;
    discovery->opened_at_ms = gv_loop_now_ms(options->loop);
    discovery->flags = gv_flags_list(options->config);
    discovery->listed = json_object();
    discovery->is_unpublished = true;
    enum gv_err err = discovery->listed == NULL  ? GV_ENOMEM
                      : discovery->flags == NULL ? GV_EINVAL
                                                 : GV_OK;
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
    gv_kube_api_close(discovery->api);
    gv_dns_names_deinit(&discovery->dns);
    gv_worker_file_deinit(&discovery->file);
    gv_replacement_deinit(&discovery->replacement);
    json_decref(discovery->flags);
    json_decref(discovery->listed);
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
    return (config->service_discovery == 0 || gv_kubernetes_test(config)) && is_good;
}
