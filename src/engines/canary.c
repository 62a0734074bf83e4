/*
 * canary.c - asks an engine that shows no progress to compute one token. See health_check.h, and
 * routing/health/freeze.h for the rule.
 *
 * Only a timeout and status 503 confirm the suspicion: a frozen vLLM refuses requests once
 * its queue is full, and SGLang has a timeout of its own. Any other failure ends it, because an
 * engine that cannot be tested could never return.
 */
#include "engines/health_check.h"

#include "grapevine/api/sample.h"
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>

#define BODY_BYTES 4096 /* enough for the longest name of a model, fully escaped */

static void on_answer(void *owner, const struct gv_http_call_response *response)
{
    struct gv_health_check *check = owner;
    struct gv_outlier_check *own = &check->outlier_check;
    own->has_canary_passed = response->cause != GV_CAUSE_TIMEOUT && response->status != 503;
    if (own->has_canary_passed && response->status != 200) {
        check->stall.since_ms = 0; /* the engine has died rather than recovered */
    }
}

static bool write_completion(const struct gv_worker *worker, struct gv_buf *body)
{
    json_t *name = worker->model_count > 0 ? json_string(worker->models[0]) : json_null();
    char *model = json_dumps(name, JSON_ENCODE_ANY);
    const struct gv_sample sample = {
        .model = model, .prompt = gv_slice_text("Hi"), .output_tokens = 1};
    bool is_written =
        model != NULL && gv_sample_write(gv_sample_plain_api(), &sample, body) == GV_OK;
    free(model);
    json_decref(name);
    return is_written;
}

void gv_canary_send(struct gv_health_check *check, const struct gv_worker *worker)
{
    struct gv_outlier_check *own = &check->outlier_check;
    const struct gv_engine *kind = gv_engine_find(worker->runtime);
    uint64_t limit_ms = check->probe->shared->config->worker_freeze_ms;
    uint64_t now_ms = gv_health_check_now_ms(check);
    if (own->canary != NULL || now_ms < own->canary_due_at_ms) {
        return;
    }
    own->canary_due_at_ms = now_ms + limit_ms / GV_FREEZE_POLLS;
    char id[] = "X-Request-Id=grapevine-canary";
    char rank[48];
    (void)snprintf(rank, sizeof rank, "X-Data-Parallel-Rank=%d", (int)check->endpoint->uri.dp_rank);
    char *items[] = {id, rank};
    struct gv_config_list headers = {items, check->endpoint->uri.dp_rank >= 0 ? 2 : 1};
    const char *path =
        kind->is_canary_completion ? gv_sample_path(gv_sample_plain_api()) : kind->canary_path;
    struct gv_http_call_request request =
        gv_health_check_get(check, worker, path, limit_ms, on_answer);
    request.headers = &headers;
    struct gv_buf body;
    gv_buf_init(&body, GV_MEM_GENERAL, BODY_BYTES);
    if (kind->is_canary_completion && write_completion(worker, &body)) {
        request.method = "POST";
        request.json = gv_buf_slice(&body);
    }
    own->has_canary_passed = gv_http_call_start(&check->probe->slow_calls, check->endpoint,
                                                &request, &own->canary) != GV_OK;
    gv_buf_deinit(&body);
}
