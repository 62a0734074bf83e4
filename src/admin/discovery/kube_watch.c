/*
 * kube_watch.c - see kube_watch.h.
 */
#include "admin/discovery/kube_watch.h"

#include "grapevine/base/log.h"
#include "grapevine/net/timer.h"

#include <stdio.h>

#define BACKOFF_MIN_MS   200u
#define BACKOFF_MAX_MS   30000u
#define STEADY_MS        1000u /* a watch that lasted this long ends the backoff */
#define TARGET_BYTES_MAX (32u * 1024)

static bool is_of_pods(const struct gv_kube_watch *watch)
{
    return strcmp(watch->cache.query.resource, "pods") == 0;
}

static void confirm(struct gv_kube_watch *watch)
{
    watch->is_failing = false;
    watch->confirmed_at_ms = gv_loop_now_ms(watch->options.loop);
    watch->options.on_current(watch->options.owner);
}

/* ---- failures ---- */

/* The jitter keeps all nodes from returning at once to an API that has restarted. */
static void back_off(struct gv_kube_watch *watch, uint32_t retry_after_s)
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

/* The list of a missing object is empty, so 404 means that the API does not know its kind. */
static enum gv_finding_id problem_of(const struct gv_kube_watch *watch)
{
    uint16_t status = watch->failure.code;
    if (status == 401) {
        return GV_FINDING_KUBERNETES_TOKEN;
    }
    if (status == 403) {
        return is_of_pods(watch) ? GV_FINDING_PODS_FORBIDDEN : GV_FINDING_POOL_FORBIDDEN;
    }
    return status == 404 && !is_of_pods(watch) ? GV_FINDING_NO_POOL_CRD
                                               : GV_FINDING_KUBERNETES_FAILS;
}

void gv_kube_watch_diagnose(const struct gv_kube_watch *watch, gv_discovery_report_fn *report,
                            void *owner)
{
    if (watch->is_failing) {
        char source[2 * GV_KUBE_NAME_BYTES];
        (void)snprintf(source, sizeof source, "%s%s", watch->options.role,
                       is_of_pods(watch) ? " pods" : "");
        report(owner, problem_of(watch), source, watch->failure.message);
    }
}

static void fail(struct gv_kube_watch *watch, struct gv_kube_status failure)
{
    watch->failure = failure;
    watch->is_failing = true;
    /* Event: A list or watch of pods or of an InferencePool has failed, and is retried. The known
     * pods stay. */
    gv_log(GV_LOG_WARN, "kubernetes.failed", GV_STR("api", gv_kube_api_url(watch->options.api)),
           GV_STR("role", watch->options.role), GV_UINT("status", failure.code),
           GV_STR("why", failure.message), GV_UINT("retry_after_s", failure.retry_after_s),
           GV_STR("advice", gv_catalogue[problem_of(watch)].remedy));
    back_off(watch, failure.retry_after_s);
}

/* The API may be back with an older state, restored from a backup. A watch from a version that it
 * has not reached would then stay silent, so the objects are listed again. But 429 says that the
 * API is overloaded, and a list is the most expensive request of all. */
static void fail_request(struct gv_kube_watch *watch, const struct gv_kube_status *failure)
{
    if (failure->code != 429) {
        gv_kube_cache_relist(&watch->cache);
    }
    fail(watch, *failure);
}

/* `err` is one of the cache. An expired version is part of the protocol and no failure. */
static void relist(struct gv_kube_watch *watch, enum gv_err err)
{
    gv_kube_cache_relist(&watch->cache);
    if (err == GV_ESTALE) {
        back_off(watch, 0);
        return;
    }
    const char *why = gv_err_text(err);
    if (err == GV_EFULL || err == GV_ETOOBIG) {
        why = "more than 16384 pods match, or a page of them is larger than 32 MiB";
    } else if (err == GV_EPROTO) {
        why = "the response is neither a list of objects nor a change of one";
    }
    fail(watch, gv_kube_status_of(200, why));
}

/* ---- requests ---- */

static void on_body(void *owner, struct gv_slice bytes)
{
    struct gv_kube_watch *watch = owner;
    enum gv_err err = gv_kube_cache_feed(&watch->cache, bytes);
    if (err == GV_EREFUSED) {
        fail_request(watch, &watch->cache.error);
    } else if (err != GV_OK) {
        relist(watch, err);
    } else if (watch->cache.is_watching && watch->cache.input.len == 0) {
        watch->backoff_ms = 0;
        confirm(watch);
    }
}

static void end_page(struct gv_kube_watch *watch)
{
    enum gv_err err = gv_kube_cache_end(&watch->cache);
    if (err != GV_OK) {
        relist(watch, err);
        return;
    }
    if (watch->cache.is_watching && is_of_pods(watch)) {
        /* Event: The node has listed the pods and watches them now. `pods` match the selector, and
         * `ready` of them are ready. */
        gv_log(GV_LOG_INFO, "kubernetes.listed", GV_STR("role", watch->options.role),
               GV_UINT("pods", watch->cache.matched_count),
               GV_UINT("ready", watch->cache.ready_count));
    }
    if (watch->cache.is_watching) {
        confirm(watch);
    }
    gv_timer_start(watch->timer, 0, 0);
}

static void on_end(void *owner, const struct gv_kube_status *failure)
{
    struct gv_kube_watch *watch = owner;
    uint16_t status = failure != NULL ? failure->code : 200;
    uint64_t lasted_ms = gv_loop_now_ms(watch->options.loop) - watch->started_at_ms;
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
    struct gv_kube_watch *watch = owner;
    const struct gv_kube_watch_options *options = &watch->options;
    if (watch->call.http != NULL) {
        gv_kube_cache_relist(&watch->cache);
        fail(watch, gv_kube_status_of(0, "the response did not end within --kubernetes-watch-secs "
                                         "and --connect-timeout-secs"));
        return;
    }
    char why[GV_CONFIG_WHY_BYTES] = "the selector is too long";
    struct gv_buf target;
    gv_buf_init(&target, GV_MEM_GENERAL, TARGET_BYTES_MAX);
    watch->call = (struct gv_kube_call){.events = &events, .owner = watch, .api = options->api};
    bool is_started =
        gv_kube_cache_request(&watch->cache, options->config->kubernetes_watch_ms / 1000,
                              &target) == GV_OK &&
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

/* ---- opening and closing ---- */

enum gv_err gv_kube_watch_open(struct gv_kube_watch *watch,
                               const struct gv_kube_watch_options *options,
                               struct gv_kube_query query)
{
    watch->options = *options;
    gv_kube_cache_init(&watch->cache, query);
    return gv_timer_open(options->loop, on_time, watch, &watch->timer);
}

void gv_kube_watch_start(struct gv_kube_watch *watch)
{
    gv_kube_call_cancel(&watch->call);
    gv_kube_cache_relist(&watch->cache);
    gv_timer_start(watch->timer, 0, 0);
}

void gv_kube_watch_close(struct gv_kube_watch *watch)
{
    gv_kube_call_cancel(&watch->call);
    gv_timer_close(watch->timer);
    gv_kube_cache_deinit(&watch->cache);
}
