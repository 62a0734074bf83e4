/* abort.c - see abort.h. */
#include "proxy/send/abort.h"

#include "grapevine/base/metric.h"
#include "grapevine/engines/engine.h"
#include <stdio.h>

#define RID_BYTES_MAX 248u

GV_METRIC(aborts, COUNTER, "gv_engine_aborts_total",
          "Calls that asked an engine to abort a request, by their outcome.", .labels = {"outcome"},
          .shown = GV_SHOWN_ONCE_USED,
          .remark = "`outcome` is `good`, `refused`, `dropped` (the call was not made), or a cause "
                    "as in `gv_upstream_errors_total`.");

static void count(const char *outcome)
{
    gv_metric_add(GV_CELL(aborts, outcome), 1);
}

static void on_done(void *owner, const struct gv_http_call_response *response)
{
    (void)owner;
    if (response->cause != GV_CAUSE_NONE) {
        count(gv_cause_name(response->cause));
    } else {
        count(response->status / 100 == 2 ? "good" : "refused");
    }
}

void gv_abort_send(struct gv_proxy *proxy, struct gv_endpoint *endpoint, uint32_t index,
                   struct gv_slice rid)
{
    const struct gv_worker *worker =
        rid.len == 0 || proxy->closing ? NULL : gv_registry_find_index(proxy->view, index);
    const char *path = worker == NULL ? NULL : gv_engine_find(worker->runtime)->abort_path;
    if (path == NULL) {
        return;
    }
    char json[RID_BYTES_MAX + sizeof "{\"rid\":}"];
    int rid_len = rid.len <= RID_BYTES_MAX ? (int)rid.len : 0;
    snprintf(json, sizeof json, "{\"rid\":%.*s}", rid_len, (const char *)rid.data);
    gv_abort_post(proxy, endpoint, index, path, gv_slice_text(rid_len > 0 ? json : ""));
}

void gv_abort_post(struct gv_proxy *proxy, struct gv_endpoint *endpoint, uint32_t index,
                   const char *path, struct gv_slice json)
{
    const struct gv_worker *worker =
        proxy->closing ? NULL : gv_registry_find_index(proxy->view, index);
    if (worker == NULL) {
        return;
    }
    const struct gv_http_call_request request = {
        .worker = worker,
        .api_key = gv_config_worker_admin_key(proxy->shared->config, worker->by_operator),
        .method = "POST",
        .path = path,
        .json = json,
        .timeout_ms = GV_ABORT_TIMEOUT_MS,
        .on_done = on_done};
    if (json.len == 0 || proxy->worker_calls.count >= GV_ABORTS_MAX ||
        gv_http_call_start(&proxy->worker_calls, endpoint, &request, NULL) != GV_OK) {
        count("dropped");
    }
}

void gv_aborts_tick(struct gv_proxy *proxy, uint64_t now_ms)
{
    gv_http_calls_expire(&proxy->worker_calls, now_ms);
}

void gv_aborts_end(struct gv_proxy *proxy)
{
    for (uint32_t i = 0; i < proxy->worker_calls.count; i++) {
        count("dropped");
    }
    gv_http_calls_cancel(&proxy->worker_calls);
}
