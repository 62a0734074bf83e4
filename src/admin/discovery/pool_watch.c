/*
 * pool_watch.c - see pool_watch.h.
 */
#include "admin/discovery/pool_watch.h"

#include "grapevine/base/log.h"

#include <stdio.h>

/* A problem is logged when it begins, and not each time that the API confirms it. */
static void set_problem(struct gv_pool_watch *watch, enum gv_finding_id problem, const char *why)
{
    if (why != watch->why) {
        /* Event: An InferencePool does not exist, cannot be used, or asks for HTTP/2. The known
         * workers stay. */
        gv_log(GV_LOG_WARN, "inference_pool.problem", GV_STR("pool", watch->name),
               GV_STR("why", why), GV_STR("advice", gv_catalogue[problem].remedy));
    }
    watch->problem = problem;
    watch->why = why;
}

static void use_pool(struct gv_pool_watch *watch, const struct gv_inference_pool *pool)
{
    watch->usable_at_ms = watch->resource.confirmed_at_ms;
    if (pool->is_h2c) {
        set_problem(watch, GV_FINDING_POOL_H2C, "its appProtocol is kubernetes.io/h2c");
    } else {
        watch->why = NULL;
    }
    /* Gateways write the pool's status, which must not cost a list of all pods. */
    if (!gv_inference_pool_selects_same(&watch->pool, pool)) {
        /* Event: The node has read a new selector or new ports from an InferencePool, and lists
         * its pods. */
        gv_log(GV_LOG_INFO, "inference_pool.read", GV_STR("pool", watch->name),
               GV_STR("selector", pool->selector), GV_UINT("ports", pool->ports.count));
        watch->pool = *pool;
        gv_kube_watch_start(&watch->pods);
    }
}

static void on_resource(void *owner)
{
    struct gv_pool_watch *watch = owner;
    json_t *spec = json_object_get(watch->resource.cache.objects, watch->name);
    if (spec == NULL) {
        set_problem(watch, GV_FINDING_NO_POOL, "it does not exist");
        return;
    }
    struct gv_inference_pool pool = {.is_h2c = false};
    const char *wrong = gv_inference_pool_read(spec, &pool);
    if (wrong != NULL) {
        set_problem(watch, GV_FINDING_BAD_POOL, wrong);
    } else {
        use_pool(watch, &pool);
    }
}

static json_t *keep_spec(const json_t *object, const void *context)
{
    (void)context;
    json_t *spec = json_object_get(object, "spec");
    return spec != NULL ? json_incref(spec) : json_null();
}

bool gv_pool_watch_find_namespace(const struct gv_config *config, const char *given,
                                  char space[GV_CONFIG_NAMESPACE_BYTES])
{
    const char *slash = strchr(given, '/');
    struct gv_slice named = slash != NULL ? gv_slice_of(given, (size_t)(slash - given))
                                          : gv_slice_text(config->service_discovery_namespace);
    bool is_found = named.len > 0 ? gv_slice_copy_text(named, space, GV_CONFIG_NAMESPACE_BYTES)
                                  : gv_kube_api_own_namespace(config, space);
    if (!is_found) {
        /* Event: No option names the namespace of an InferencePool, and the node uses no service
         * account that has one. The node does not start. */
        gv_log(GV_LOG_ERROR, "inference_pool.no_namespace", GV_STR("pool", given),
               GV_STR("advice", "write --inference-pool NAMESPACE/NAME, or set "
                                "--service-discovery-namespace"));
    }
    return is_found;
}

enum gv_err gv_pool_watch_open(struct gv_pool_watch *watch, struct gv_kube_watch_options options,
                               const char *given)
{
    if (!gv_pool_watch_find_namespace(options.config, given, watch->space)) {
        return GV_EINVAL;
    }
    const char *slash = strchr(given, '/');
    const char *name = slash != NULL ? slash + 1 : given;
    (void)snprintf(watch->name, sizeof watch->name, "%s/%s", watch->space, name);
    (void)snprintf(watch->role, sizeof watch->role, "InferencePool %s", watch->name);
    watch->selector = watch->pool.selector;
    watch->source = (struct gv_pod_source){.config = options.config,
                                           .space = watch->space,
                                           .selector = {.items = &watch->selector, .count = 1},
                                           .target_ports = &watch->pool.ports};
    options.role = watch->role;
    enum gv_err err = gv_kube_watch_open(&watch->pods, &options, gv_pod_query(&watch->source));

    const struct gv_kube_query query = {.group = GV_INFERENCE_POOL_API,
                                        .resource = "inferencepools",
                                        .space = watch->space,
                                        .name = name,
                                        .read = keep_spec};
    options.on_current = on_resource;
    options.owner = watch;
    err = err != GV_OK ? err : gv_kube_watch_open(&watch->resource, &options, query);
    if (err == GV_OK) {
        gv_kube_watch_start(&watch->resource);
    }
    return err;
}

void gv_pool_watch_close(struct gv_pool_watch *watch)
{
    gv_kube_watch_close(&watch->resource);
    gv_kube_watch_close(&watch->pods);
}

uint64_t gv_pool_watch_confirmed_at_ms(const struct gv_pool_watch *watch)
{
    uint64_t pods_at_ms = watch->pods.confirmed_at_ms;
    return watch->usable_at_ms < pods_at_ms ? watch->usable_at_ms : pods_at_ms;
}

void gv_pool_watch_diagnose(const struct gv_pool_watch *watch, gv_discovery_report_fn *report,
                            void *owner)
{
    gv_kube_watch_diagnose(&watch->resource, report, owner);
    gv_kube_watch_diagnose(&watch->pods, report, owner);
    if (watch->why != NULL && !watch->resource.is_failing) {
        report(owner, watch->problem, watch->role, watch->why);
    }
}
