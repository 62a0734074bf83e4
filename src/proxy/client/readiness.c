/* readiness.c - see readiness.h. */
#include "grapevine/proxy/readiness.h"

#include "grapevine/report/report.h"
#include "grapevine/routing/health/outlier.h"
#include "grapevine/routing/health/panic.h"
#include "proxy/proxy_internal.h"

bool gv_readiness_has_workers(const struct gv_registry_view *view)
{
    bool pairs = view->ready_count[GV_POOL_PREFILL] > 0 && view->ready_count[GV_POOL_DECODE] > 0;
    return pairs || view->ready_count[GV_POOL_REGULAR] > 0;
}

/* All nodes eject a stalled worker, so a load balancer would have none left to send requests to. */
static bool has_last_resort(const struct gv_load_table *load, const struct gv_registry_view *view)
{
    bool serves[GV_POOL_COUNT] = {false};
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        if (worker->state == GV_WORKER_READY ||
            gv_outlier_get(load, worker->index).is_last_resort) {
            serves[worker->pool] = true;
        }
    }
    return serves[GV_POOL_REGULAR] || (serves[GV_POOL_PREFILL] && serves[GV_POOL_DECODE]);
}

bool gv_readiness_takes_requests(const struct gv_config *config, const struct gv_load_table *load,
                                 const struct gv_registry_view *view)
{
    return config->worker_wait_ms > 0 || gv_providers_model_count(view->providers) > 0 ||
           gv_readiness_has_workers(view) || has_last_resort(load, view);
}

bool gv_readiness_awaits_worker(const struct gv_registry_view *view)
{
    bool awaits = false;
    if (!gv_readiness_has_workers(view)) {
        for (uint32_t i = 0; i < view->count && !awaits; i++) {
            awaits = view->workers[i].state == GV_WORKER_PENDING;
        }
    }
    return awaits;
}

bool gv_readiness_judge(const struct gv_proxy_shared *shared, const struct gv_registry_view *view,
                        bool draining, char text[GV_READINESS_BYTES])
{
    char reason[GV_PROXY_REASON_BYTES] = "";
    const char *reason_text = NULL;
    if (draining) {
        reason_text = "draining";
    } else if (!shared->events->is_ready(shared->owner, reason)) {
        reason_text = reason;
    } else if (!gv_readiness_takes_requests(shared->config, shared->load, view)) {
        reason_text = "insufficient healthy workers";
    }
    bool panics =
        shared->panic != NULL && gv_panic_stats(shared->panic, gv_clock_us() / 1000).is_on;
    const struct gv_report_probe_failed failed = {
        .status = "not ready", .reason = reason_text, .panic = {panics, panics}};
    struct gv_report_probe_passed passed = {
        .status = "ready", .total_workers = view->count, .panic = failed.panic};
    for (int pool = 0; pool < GV_POOL_COUNT; pool++) {
        passed.healthy_workers += view->ready_count[pool];
    }
    json_t *json = reason_text != nullptr ? GV_REPORT_ENCODE(nullptr, probe_failed, &failed)
                                          : GV_REPORT_ENCODE(nullptr, probe_passed, &passed);
    /* Without memory the body is empty, but load balancers still get the right status. */
    size_t len = json_dumpb(json, text, GV_READINESS_BYTES - 1, JSON_COMPACT);
    text[len < GV_READINESS_BYTES ? len : 0] = '\0';
    json_decref(json);
    return reason_text == nullptr;
}

/* ---- on the data port ---- */

static void answer_readiness(struct gv_client *client)
{
    struct gv_proxy *proxy = client->proxy;
    struct gv_slice none = {.data = NULL, .len = 0};
    char text[GV_READINESS_BYTES];
    bool ready = gv_readiness_judge(proxy->shared, gv_proxy_view(proxy), proxy->draining, text);
    gv_client_reply(client, ready ? 200 : 503, "application/json", none, gv_slice_text(text));
}

void gv_readiness_probe(struct gv_client *client)
{
    struct gv_slice none = {.data = NULL, .len = 0};
    if (gv_slice_is(client->head.path, "/readiness")) {
        answer_readiness(client);
        return;
    }
    gv_client_reply(client, 200, "text/plain; charset=utf-8", none, gv_slice_text("OK"));
}
