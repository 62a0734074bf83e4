/*
 * kubernetes.c - see kubernetes.h.
 */
#include "admin/discovery/kubernetes.h"

#include "admin/discovery/pool_watch.h"
#include "grapevine/mesh/seeds.h"
#include "grapevine/mesh/view.h"
#include "grapevine/routing/workers/labels.h"

struct gv_kubernetes {
    json_t *workers; /* owned: the last listing */
    struct gv_pod_source sources[GV_POD_ROLE_COUNT];
    struct gv_kube_watch watches[GV_POD_ROLE_COUNT]; /* owned; open if the role has a selector */
    struct gv_kubernetes_options options;
    size_t pool_count;
    struct gv_pool_watch pools[]; /* owned */
};

static void publish_seeds(void *owner)
{
    const struct gv_kubernetes *kubernetes = owner;
    const struct gv_kube_watch *watch = &kubernetes->watches[GV_POD_ROUTER];
    struct gv_addr addrs[GV_MESH_SEEDS_MAX];
    size_t count = 0;
    const char *name;
    json_t *address;
    json_object_foreach(watch->cache.objects, name, address)
    {
        if (count < GV_MESH_SEEDS_MAX &&
            gv_addr_parse(gv_slice_text(json_string_value(address)), 0, &addrs[count]) == GV_OK) {
            count += 1;
        }
    }
    gv_mesh_set_seeds(kubernetes->options.mesh, addrs, count);
}

/* ---- the listing ---- */

/* An unready pod stays a worker, but does not become one. The models of an engine that is still
 * loading are not known, so it would count as a worker of every model. */
static bool is_listed(const char *url, const json_t *body, const struct gv_registry_view *view)
{
    const json_t *labels = json_object_get(body, "labels");
    if (json_object_get(labels, GV_LABEL_UNREADY) == NULL) {
        return true;
    }
    const struct gv_worker *worker = gv_listing_find(view, url);
    const char *uid = json_string_value(json_object_get(labels, GV_POD_LABEL_UID));
    return worker != NULL && gv_slice_is(gv_worker_label(worker, GV_POD_LABEL_UID), uid);
}

/* A new object with the workers of the watch's pods. NULL: out of memory. */
static json_t *list_pods(const struct gv_kube_watch *watch, const struct gv_registry_view *view)
{
    json_t *listed = json_object();
    const char *name;
    json_t *workers;
    json_object_foreach(watch->cache.objects, name, workers)
    {
        const char *url;
        json_t *body;
        json_object_foreach(workers, url, body)
        {
            if (json_object_get(listed, url) == NULL && is_listed(url, body, view)) {
                (void)json_object_set(listed, url, body);
            }
        }
    }
    return listed;
}

/* In llm-d, a pod with the role "decode" serves whole requests unless it is given a prefill pod. So
 * pools without any disaggregation have that label too. */
static void make_unpaired_regular(json_t *workers)
{
    const char *url;
    json_t *body;
    json_object_foreach(workers, url, body)
    {
        if (gv_kube_is(body, "worker_type", gv_pool_name(GV_POOL_PREFILL))) {
            return;
        }
    }
    json_object_foreach(workers, url, body)
    {
        if (gv_kube_is(body, "worker_type", gv_pool_name(GV_POOL_DECODE))) {
            json_t *copy = json_copy(body); /* the cache keeps the original */
            (void)json_object_set_new(copy, "worker_type",
                                      json_string(gv_pool_name(GV_POOL_REGULAR)));
            (void)json_object_set_new(workers, url, copy);
        }
    }
}

struct gv_listing gv_kubernetes_list(struct gv_kubernetes *kubernetes,
                                     const struct gv_registry_view *view)
{
    const struct gv_config *config = kubernetes->options.config;
    bool expects_pairs = config->pd_disaggregation != 0 || config->prefill_selector.count > 0;
    uint64_t oldest_ms = UINT64_MAX;
    (void)json_object_clear(kubernetes->workers);
    for (size_t i = 0; i < kubernetes->pool_count; i++) {
        json_t *workers = list_pods(&kubernetes->pools[i].pods, view);
        if (!expects_pairs) {
            make_unpaired_regular(workers);
        }
        (void)json_object_update_missing(kubernetes->workers, workers);
        json_decref(workers);
        uint64_t at_ms = gv_pool_watch_confirmed_at_ms(&kubernetes->pools[i]);
        oldest_ms = at_ms < oldest_ms ? at_ms : oldest_ms;
    }
    for (enum gv_pod_role role = 0; role < GV_POD_ROUTER; role++) {
        const struct gv_kube_watch *watch = &kubernetes->watches[role];
        json_t *workers = list_pods(watch, view);
        (void)json_object_update_missing(kubernetes->workers, workers);
        json_decref(workers);
        if (watch->timer != NULL && watch->confirmed_at_ms < oldest_ms) {
            oldest_ms = watch->confirmed_at_ms;
        }
    }
    return (struct gv_listing){.workers = oldest_ms == UINT64_MAX ? NULL : kubernetes->workers,
                               .confirmed_at_ms = oldest_ms == UINT64_MAX ? 0 : oldest_ms};
}

void gv_kubernetes_diagnose(const struct gv_kubernetes *kubernetes, gv_discovery_report_fn *report,
                            void *owner)
{
    for (size_t i = 0; i < kubernetes->pool_count; i++) {
        gv_pool_watch_diagnose(&kubernetes->pools[i], report, owner);
    }
    for (enum gv_pod_role role = 0; role < GV_POD_ROLE_COUNT; role++) {
        gv_kube_watch_diagnose(&kubernetes->watches[role], report, owner);
    }
}

/* ---- opening and closing ---- */

static enum gv_err open_selector(struct gv_kubernetes *kubernetes,
                                 struct gv_kube_watch_options options, enum gv_pod_role role)
{
    struct gv_kube_watch *watch = &kubernetes->watches[role];
    struct gv_pod_source *source = &kubernetes->sources[role];
    *source = gv_pod_source_of(options.config, role);
    if (source->selector.count == 0) {
        return GV_OK;
    }
    if (role == GV_POD_ROUTER) {
        options.role = "router";
        options.on_current = publish_seeds;
        options.owner = kubernetes;
    } else {
        options.role = gv_pool_name((enum gv_pool)role);
    }
    enum gv_err err = gv_kube_watch_open(watch, &options, gv_pod_query(source));
    if (err == GV_OK) {
        gv_kube_watch_start(watch);
    }
    return err;
}

enum gv_err gv_kubernetes_open(const struct gv_kubernetes_options *options,
                               struct gv_kubernetes **out)
{
    const struct gv_config_list *pools = &options->config->inference_pools;
    const struct gv_kube_watch_options for_workers = {.config = options->config,
                                                      .loop = options->loop,
                                                      .api = options->api,
                                                      .on_current = options->on_change,
                                                      .owner = options->owner};
    struct gv_kubernetes *kubernetes =
        gv_mem_new(GV_MEM_GENERAL, sizeof *kubernetes + pools->count * sizeof kubernetes->pools[0]);
    if (kubernetes == NULL) {
        return GV_ENOMEM;
    }
    kubernetes->options = *options;
    kubernetes->pool_count = pools->count;
    kubernetes->workers = json_object();
    enum gv_err err = kubernetes->workers == NULL ? GV_ENOMEM : GV_OK;
    for (enum gv_pod_role role = 0; err == GV_OK && role < GV_POD_ROLE_COUNT; role++) {
        err = open_selector(kubernetes, for_workers, role);
    }
    for (size_t i = 0; err == GV_OK && i < pools->count; i++) {
        err = gv_pool_watch_open(&kubernetes->pools[i], for_workers, pools->items[i]);
    }
    if (err != GV_OK) {
        gv_kubernetes_close(kubernetes);
        return err;
    }
    *out = kubernetes;
    return GV_OK;
}

void gv_kubernetes_set_timeouts(struct gv_kubernetes *kubernetes, const struct gv_config *config)
{
    for (enum gv_pod_role role = 0; role < GV_POD_ROLE_COUNT; role++) {
        kubernetes->watches[role].options.config = config;
    }
    for (size_t i = 0; i < kubernetes->pool_count; i++) {
        kubernetes->pools[i].resource.options.config = config;
        kubernetes->pools[i].pods.options.config = config;
    }
}

void gv_kubernetes_close(struct gv_kubernetes *kubernetes)
{
    if (kubernetes == NULL) {
        return;
    }
    for (enum gv_pod_role role = 0; role < GV_POD_ROLE_COUNT; role++) {
        gv_kube_watch_close(&kubernetes->watches[role]);
    }
    for (size_t i = 0; i < kubernetes->pool_count; i++) {
        gv_pool_watch_close(&kubernetes->pools[i]);
    }
    json_decref(kubernetes->workers);
    gv_mem_free(GV_MEM_GENERAL, kubernetes);
}

bool gv_kubernetes_test(const struct gv_config *config)
{
    struct gv_kube_api *api = gv_kube_api_new(config, NULL);
    bool is_good = api != NULL;
    gv_kube_api_free(api);
    for (size_t i = 0; is_good && i < config->inference_pools.count; i++) {
        char space[GV_CONFIG_NAMESPACE_BYTES];
        is_good = gv_pool_watch_find_namespace(config, config->inference_pools.items[i], space);
    }
    return is_good;
}
