/*
 * kubernetes.c - see kubernetes.h.
 */
#include "admin/discovery/kubernetes.h"

#include "admin/discovery/pod_cache.h"
#include "grapevine/base/log.h"
#include "grapevine/mesh/seeds.h"
#include "grapevine/mesh/view.h"
#include "grapevine/net/timer.h"
#include "grapevine/routing/workers/labels.h"

#define BACKOFF_MIN_MS   200u
#define BACKOFF_MAX_MS   30000u
#define STEADY_MS        1000u /* a watch that lasted this long ends the backoff */
#define TARGET_BYTES_MAX (32u * 1024)

struct watch {
    struct gv_pod_cache cache; /* owned */
    struct gv_kube_call call;  /* owned */
    struct gv_timer
        *timer; /* owned: the deadline of `call`, or the next request; NULL: no selector */
    struct gv_kubernetes *kubernetes; /* borrowed */
    uint64_t started_at_ms;
    uint64_t confirmed_at_ms;
    uint64_t backoff_ms;
};

struct gv_kubernetes {
    json_t *workers; /* owned: the last listing */
    struct watch watches[GV_POD_ROLE_COUNT];
    struct gv_kubernetes_options options;
};

static const char *role_name(const struct watch *watch)
{
    return watch->cache.role == GV_POD_ROUTER ? "router"
                                              : gv_pool_name((enum gv_pool)watch->cache.role);
}

static void publish_seeds(const struct watch *watch)
{
    struct gv_addr addrs[GV_MESH_SEEDS_MAX];
    size_t count = 0;
    const char *name;
    json_t *address;
    json_object_foreach(watch->cache.pods, name, address)
    {
        if (count < GV_MESH_SEEDS_MAX &&
            gv_addr_parse(gv_slice_text(json_string_value(address)), 0, &addrs[count]) == GV_OK) {
            count += 1;
        }
    }
    gv_mesh_set_seeds(watch->kubernetes->options.mesh, addrs, count);
}

/* The cache is up to date. */
static void confirm(struct watch *watch)
{
    const struct gv_kubernetes_options *options = &watch->kubernetes->options;
    watch->confirmed_at_ms = gv_loop_now_ms(options->loop);
    if (watch->cache.role == GV_POD_ROUTER) {
        publish_seeds(watch);
    } else {
        options->on_change(options->owner);
    }
}

/* ---- failures ---- */

/* The jitter keeps all nodes from returning at once to an API that has restarted. */
static void back_off(struct watch *watch, uint32_t retry_after_s)
{
    uint32_t jitter;
    gv_random_bytes(&jitter, sizeof jitter);
    gv_kube_call_cancel(&watch->call);
    uint64_t wait_ms = watch->backoff_ms == 0 ? BACKOFF_MIN_MS : 2 * watch->backoff_ms;
    watch->backoff_ms = wait_ms < BACKOFF_MAX_MS ? wait_ms : BACKOFF_MAX_MS;
    uint64_t half_ms = watch->backoff_ms / 2;
    uint64_t asked_ms = (uint64_t)retry_after_s * 1000;
    uint64_t least_ms = asked_ms > half_ms ? asked_ms : half_ms;
    gv_timer_start(watch->timer, least_ms + jitter % (half_ms + asked_ms / 10), 0);
}

static void fail(struct watch *watch, struct gv_kube_status failure)
{
    uint16_t status = failure.code;
    const char *advice = "the known pods stay in use, and the request is retried";
    if (status == 401) {
        advice = "check the token of the service account, or --kubernetes-token-path";
    } else if (status == 403) {
        advice = "let the service account list and watch pods; without "
                 "--service-discovery-namespace that takes a ClusterRole";
    }
    /* Event: A list or watch of pods has failed, and is retried. The known pods stay. */
    gv_log(GV_LOG_WARN, "kubernetes.failed",
           GV_STR("api", gv_kube_api_url(watch->kubernetes->options.api)),
           GV_STR("role", role_name(watch)), GV_UINT("status", status),
           GV_STR("why", failure.message), GV_UINT("retry_after_s", failure.retry_after_s),
           GV_STR("advice", advice));
    back_off(watch, failure.retry_after_s);
}

/* The API may be back with an older state, restored from a backup. A watch from a version that it
 * has not reached would then stay silent, so the pods are listed again. But 429 says that the API
 * is overloaded, and a list is the most expensive request of all. */
static void fail_request(struct watch *watch, const struct gv_kube_status *failure)
{
    if (failure->code != 429) {
        gv_pod_cache_relist(&watch->cache);
    }
    fail(watch, *failure);
}

/* `err` is one of the pod cache. An expired version is part of the protocol and no failure. */
static void relist(struct watch *watch, enum gv_err err)
{
    gv_pod_cache_relist(&watch->cache);
    if (err == GV_ESTALE) {
        back_off(watch, 0);
        return;
    }
    const char *why = gv_err_text(err);
    if (err == GV_EFULL || err == GV_ETOOBIG) {
        why = "more than 16384 pods match, or a page of them is larger than 32 MiB";
    } else if (err == GV_EPROTO) {
        why = "the response is neither a list of pods nor a change of one";
    }
    fail(watch, gv_kube_status_of(200, why));
}

/* ---- requests ---- */

static void on_body(void *owner, struct gv_slice bytes)
{
    struct watch *watch = owner;
    enum gv_err err = gv_pod_cache_feed(&watch->cache, bytes);
    if (err == GV_EREFUSED) {
        fail_request(watch, &watch->cache.error);
    } else if (err != GV_OK) {
        relist(watch, err);
    } else if (watch->cache.is_watching && watch->cache.input.len == 0) {
        watch->backoff_ms = 0;
        confirm(watch);
    }
}

static void end_page(struct watch *watch)
{
    enum gv_err err = gv_pod_cache_end(&watch->cache);
    if (err != GV_OK) {
        relist(watch, err);
        return;
    }
    if (watch->cache.is_watching) {
        /* Event: The node has listed the pods and watches them now. `pods` match the selector, and
         * `ready` of them are ready. */
        gv_log(GV_LOG_INFO, "kubernetes.listed", GV_STR("role", role_name(watch)),
               GV_UINT("pods", watch->cache.matched_count),
               GV_UINT("ready", watch->cache.ready_count));
        confirm(watch);
    }
    gv_timer_start(watch->timer, 0, 0);
}

static void on_end(void *owner, const struct gv_kube_status *failure)
{
    struct watch *watch = owner;
    uint16_t status = failure != NULL ? failure->code : 200;
    uint64_t lasted_ms = gv_loop_now_ms(watch->kubernetes->options.loop) - watch->started_at_ms;
    if (status == 200 && watch->cache.is_watching && lasted_ms >= STEADY_MS) {
        watch->backoff_ms = 0;
    }
    if (status == 410) {
        relist(watch, GV_ESTALE);
    } else if (failure != NULL) {
        fail_request(watch, failure);
    } else if (watch->cache.is_watching) {
        confirm(watch);
        back_off(watch, 0);
    } else {
        end_page(watch);
    }
}

/* The API is asked to end each watch after a time. So a connection that was lost without a sign is
 * recognised by lasting longer. */
static void on_time(void *owner)
{
    static const struct gv_kube_call_events events = {.on_body = on_body, .on_end = on_end};
    struct watch *watch = owner;
    const struct gv_kubernetes_options *options = &watch->kubernetes->options;
    if (watch->call.http != NULL) {
        gv_pod_cache_relist(&watch->cache);
        fail(watch, gv_kube_status_of(0, "the response did not end within --kubernetes-watch-secs "
                                         "and --connect-timeout-secs"));
        return;
    }
    char why[GV_CONFIG_WHY_BYTES] = "the selector is too long";
    struct gv_buf target;
    gv_buf_init(&target, GV_MEM_GENERAL, TARGET_BYTES_MAX);
    watch->call = (struct gv_kube_call){.events = &events, .owner = watch, .api = options->api};
    bool is_started =
        gv_pod_cache_request(&watch->cache, options->config->kubernetes_watch_ms / 1000, &target) ==
            GV_OK &&
        gv_buf_append(&target, gv_slice_of("", 1)) == GV_OK &&
        gv_kube_call_start(&watch->call, (const char *)target.data, why);
    gv_buf_deinit(&target);
    if (!is_started) {
        fail(watch, gv_kube_status_of(0, why));
        return;
    }
    watch->started_at_ms = gv_loop_now_ms(options->loop);
    gv_timer_start(watch->timer,
                   options->config->kubernetes_watch_ms + options->config->connect_timeout_ms, 0);
}

/* ---- all selectors ---- */

/* An unready pod stays a worker, but does not become one. The models of an engine that is still
 * loading are not known, so it would count as a worker of every model. Old nodes would ignore the
 * label and send it requests, so it does not stay while they are members. */
static bool is_listed(const struct gv_kubernetes *kubernetes, const char *url, const json_t *body,
                      const struct gv_registry_view *view)
{
    const json_t *labels = json_object_get(body, "labels");
    if (json_object_get(labels, GV_LABEL_UNREADY) == NULL) {
        return true;
    }
    const struct gv_worker *worker = gv_listing_find(view, url);
    const char *uid = json_string_value(json_object_get(labels, GV_POD_LABEL_UID));
    return worker != NULL && gv_slice_is(gv_worker_label(worker, GV_POD_LABEL_UID), uid) &&
           !gv_mesh_has_old_member(kubernetes->options.mesh);
}

static void list_pod(struct gv_kubernetes *kubernetes, json_t *workers,
                     const struct gv_registry_view *view)
{
    const char *url;
    json_t *body;
    json_object_foreach(workers, url, body)
    {
        if (json_object_get(kubernetes->workers, url) == NULL &&
            is_listed(kubernetes, url, body, view)) {
            (void)json_object_set(kubernetes->workers, url, body);
        }
    }
}

struct gv_listing gv_kubernetes_list(struct gv_kubernetes *kubernetes,
                                     const struct gv_registry_view *view)
{
    uint64_t oldest_ms = UINT64_MAX;
    (void)json_object_clear(kubernetes->workers);
    for (enum gv_pod_role role = 0; role < GV_POD_ROUTER; role++) {
        const struct watch *watch = &kubernetes->watches[role];
        const char *name;
        json_t *workers;
        json_object_foreach(watch->cache.pods, name, workers)
        {
            list_pod(kubernetes, workers, view);
        }
        if (watch->timer != NULL && watch->confirmed_at_ms < oldest_ms) {
            oldest_ms = watch->confirmed_at_ms;
        }
    }
    return (struct gv_listing){.workers = oldest_ms == UINT64_MAX ? NULL : kubernetes->workers,
                               .confirmed_at_ms = oldest_ms == UINT64_MAX ? 0 : oldest_ms};
}

static enum gv_err open_watch(struct gv_kubernetes *kubernetes, enum gv_pod_role role)
{
    struct watch *watch = &kubernetes->watches[role];
    if (gv_pod_selector(kubernetes->options.config, role)->count == 0) {
        return GV_OK;
    }
    watch->kubernetes = kubernetes;
    gv_pod_cache_init(&watch->cache, kubernetes->options.config, role);
    enum gv_err err = gv_timer_open(kubernetes->options.loop, on_time, watch, &watch->timer);
    if (err == GV_OK) {
        gv_timer_start(watch->timer, 0, 0);
    }
    return err;
}

enum gv_err gv_kubernetes_open(const struct gv_kubernetes_options *options,
                               struct gv_kubernetes **out)
{
    struct gv_kubernetes *kubernetes = gv_mem_new(GV_MEM_GENERAL, sizeof *kubernetes);
    if (kubernetes == NULL) {
        return GV_ENOMEM;
    }
    kubernetes->options = *options;
    kubernetes->workers = json_object();
    enum gv_err err = kubernetes->workers == NULL ? GV_ENOMEM : GV_OK;
    for (enum gv_pod_role role = 0; err == GV_OK && role < GV_POD_ROLE_COUNT; role++) {
        err = open_watch(kubernetes, role);
    }
    if (err != GV_OK) {
        gv_kubernetes_close(kubernetes);
        return err;
    }
    *out = kubernetes;
    return GV_OK;
}

void gv_kubernetes_close(struct gv_kubernetes *kubernetes)
{
    if (kubernetes == NULL) {
        return;
    }
    for (enum gv_pod_role role = 0; role < GV_POD_ROLE_COUNT; role++) {
        gv_kube_call_cancel(&kubernetes->watches[role].call);
        gv_timer_close(kubernetes->watches[role].timer);
        gv_pod_cache_deinit(&kubernetes->watches[role].cache);
    }
    json_decref(kubernetes->workers);
    gv_mem_free(GV_MEM_GENERAL, kubernetes);
}
