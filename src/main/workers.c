/*
 * workers.c - the workers that the configuration names. They go through the mesh, like those of the
 * API and of other nodes.
 */
#include "grapevine/base/log.h"
#include "grapevine/base/map.h"
#include "grapevine/http/uri.h"
#include "main/node_internal.h"

static size_t count_of(const struct gv_config *config)
{
    return config->worker_urls.count + config->prefill_count + config->decode_urls.count;
}

/* Worker `at` of all pools together. Its URL is empty where service discovery adds the targets. */
static enum gv_err make_worker(const struct gv_config *config, size_t at, struct gv_worker *worker)
{
    size_t regulars = config->worker_urls.count;
    const char *url;
    gv_worker_blank(worker);
    if (at < regulars) {
        url = config->worker_urls.items[at];
    } else if (at < regulars + config->prefill_count) {
        url = config->prefills[at - regulars].url;
        worker->pool = GV_POOL_PREFILL;
        worker->bootstrap_port = config->prefills[at - regulars].bootstrap_port;
    } else {
        url = config->decode_urls.items[at - regulars - config->prefill_count];
        worker->pool = GV_POOL_DECODE;
    }
    worker->source = GV_SOURCE_FLAG;
    worker->health.is_off = config->disable_health_check != 0;
    worker->node_key = gv_config_worker_key(config);
    if (gv_node_is_given(config->model)) {
        worker->models = (const char *const *)&config->model;
        worker->model_count = 1;
    }
    struct gv_uri uri;
    enum gv_err err = gv_uri_parse(gv_slice_text(url), &uri);
    if (err == GV_OK && !gv_uri_names_service(&uri)) {
        err = gv_uri_format(&uri, worker->url);
    }
    if (err != GV_OK) {
        gv_log(GV_LOG_ERROR, "node.bad_worker", GV_STR("worker", url),
               GV_STR("pool", gv_pool_name(worker->pool)), GV_ERR(err));
    }
    return err;
}

enum gv_err gv_node_put_workers(struct gv_node *node)
{
    const struct gv_config *config = node->config;
    struct gv_worker worker;
    enum gv_err err = GV_OK;
    for (size_t i = 0; err == GV_OK && i < count_of(config); i++) {
        err = make_worker(config, i, &worker);
        if (err == GV_OK && worker.url[0] != '\0') {
            err = gv_mesh_put_worker(node->mesh, &worker);
        }
    }
    return err;
}

/* ---- reload ---- */

/* Pool and bootstrap port, all that can differ for one URL, as a map value that is not NULL. */
static void *role_of(const struct gv_worker *worker)
{
    return (void *)((uintptr_t)(worker->bootstrap_port + 2) * GV_POOL_COUNT + worker->pool);
}

/* From URL to role_of(). The caller deinitialises the map, also after an error. */
static enum gv_err list_roles(const struct gv_config *config, struct gv_map *roles)
{
    struct gv_worker worker;
    enum gv_err err = GV_OK;
    gv_map_init(roles, GV_MEM_GENERAL, count_of(config) + 1, NULL);
    for (size_t i = 0; err == GV_OK && i < count_of(config); i++) {
        err = make_worker(config, i, &worker);
        if (err == GV_OK && worker.url[0] != '\0') {
            err = gv_map_put(roles, gv_slice_text(worker.url), role_of(&worker));
        }
    }
    return err;
}

enum gv_err gv_node_change_workers(struct gv_node *node, const struct gv_config *old)
{
    const struct gv_config *config = node->shared.config;
    struct gv_map unmatched; /* workers of `old` that were not found in `config` yet */
    struct gv_worker worker;
    enum gv_err err = list_roles(old, &unmatched);
    for (size_t i = 0; err == GV_OK && i < count_of(config); i++) {
        err = make_worker(config, i, &worker);
        if (err == GV_OK && worker.url[0] != '\0' &&
            gv_map_take(&unmatched, gv_slice_text(worker.url)) != role_of(&worker)) {
            err = gv_mesh_act_on_worker(node->mesh, worker.url, GV_ACTION_READMIT);
            err = err == GV_OK ? gv_mesh_put_worker(node->mesh, &worker) : err;
        }
    }
    struct gv_slice url;
    void *role;
    for (size_t at = 0; err == GV_OK && gv_map_next(&unmatched, &at, &url, &role);) {
        gv_slice_copy_text(url, worker.url, sizeof worker.url);
        err = gv_mesh_act_on_worker(node->mesh, worker.url, GV_ACTION_UNCONFIGURE);
    }
    gv_map_deinit(&unmatched);
    return err;
}
