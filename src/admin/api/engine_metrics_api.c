/*
 * engine_metrics_api.c - GET /engine_metrics: the metrics of all engines on one page.
 */
#include "admin/api/metrics_merge.h"
#include "admin/fan_out.h"
#include "grapevine/engines/metrics_page.h"
#include "grapevine/http/uri.h"

#include <string.h>

/* TensorRT-LLM hands out each statistic once, to whoever asks first. */
static bool is_asked(const struct gv_worker *worker)
{
    return worker->state == GV_WORKER_READY && strcmp(worker->runtime, "trtllm") != 0;
}

/* The URL without a rank: the ranks of an engine have one page. */
static enum gv_err address_of(const struct gv_worker *worker, char address[GV_URI_BYTES_MAX])
{
    struct gv_uri uri;
    enum gv_err err = gv_uri_parse(gv_slice_text(worker->url), &uri);
    uri.dp_rank = -1;
    return err == GV_OK ? gv_uri_format(&uri, address) : err;
}

static enum gv_err merge(const struct gv_fan_out *fan_out, struct gv_buf *out, uint32_t *good_count)
{
    struct gv_metrics_merge pages;
    enum gv_err err = GV_OK;
    gv_metrics_merge_init(&pages);
    for (uint32_t i = 0; i < fan_out->reply_count && err == GV_OK; i++) {
        const struct gv_fan_out_reply *reply = &fan_out->replies[i];
        char address[GV_URI_BYTES_MAX];
        if (gv_fan_out_reply_is_ok(reply) && address_of(reply->worker, address) == GV_OK) {
            err = gv_metrics_merge_add(&pages, gv_buf_slice(&reply->body), address);
            *good_count += 1;
        }
    }
    err = err == GV_OK ? gv_metrics_merge_write(&pages, out) : err;
    gv_metrics_merge_deinit(&pages);
    return err;
}

static void finish(struct gv_fan_out *fan_out, struct gv_response *response)
{
    uint32_t good_count = 0;
    enum gv_err err = merge(fan_out, &response->body, &good_count);
    if (err == GV_OK && good_count == 0) {
        err = gv_buf_append_text(&response->body, fan_out->reply_count == 0
                                                      ? "No available workers"
                                                      : "No worker has responded to GET /metrics");
        response->status = 500;
    }
    if (err != GV_OK) {
        gv_buf_clear(&response->body);
        gv_response_problem(response, GV_PROBLEM_INTERNAL,
                            err == GV_EFULL ? "the metrics of all engines are too long for one page"
                                            : "out of memory");
        return;
    }
    response->content_type = "text/plain; version=0.0.4; charset=utf-8";
}

struct gv_fan_out *gv_engine_metrics_api_get(const struct gv_admin_parts *parts,
                                             const struct gv_admin_request *request,
                                             struct gv_response *response)
{
    struct gv_fan_out_plan plan = {.method = "GET",
                                   .path = "/metrics",
                                   .keep = gv_metrics_page_keep_current,
                                   .finish = finish};
    const struct gv_registry_view *view = gv_registry_acquire(parts->shared->registry);
    const struct gv_worker **workers =
        gv_mem_new(GV_MEM_GENERAL, (view->count + 1) * sizeof *workers);
    uint32_t count = 0;
    (void)request;
    if (workers == NULL) {
        gv_registry_release(parts->shared->registry, view);
        gv_response_problem(response, GV_PROBLEM_INTERNAL, "out of memory");
        return NULL;
    }
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        bool is_sibling = count > 0 && workers[count - 1]->engine == worker->engine;
        if (is_asked(worker) && !is_sibling) {
            uint64_t timeout_ms =
                gv_worker_metrics_timeout_ms(worker, parts->shared->config->health_timeout_ms);
            plan.timeout_ms = timeout_ms > plan.timeout_ms ? timeout_ms : plan.timeout_ms;
            workers[count++] = worker;
        }
    }
    struct gv_fan_out *fan_out = gv_fan_out_new(parts, &plan, view, workers, count, response);
    gv_mem_free(GV_MEM_GENERAL, workers);
    return fan_out;
}
