/*
 * canary.c - asks an engine that shows no progress to compute one token. See health_check.h, and
 * routing/health/freeze.h for the rule.
 *
 * Only a timeout and status 503 leave the suspicion standing: a frozen vLLM refuses requests once
 * its queue is full, and SGLang has a timeout of its own. Any other failure ends it, because an
 * engine that cannot be tested could never return.
 */
#include "engines/health_check.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>

static void on_answer(void *owner, const struct gv_http_call_response *response)
{
    struct gv_outlier_check *own = &((struct gv_health_check *)owner)->outlier_check;
    own->has_canary_passed = response->cause != GV_CAUSE_TIMEOUT && response->status != 503;
}

/* The caller frees the result; NULL: out of memory. */
static char *write_completion(const struct gv_worker *worker)
{
    json_t *json =
        json_pack("{s:s*,s:s,s:i}", "model", worker->model_count > 0 ? worker->models[0] : NULL,
                  "prompt", "Hi", "max_tokens", 1);
    char *text = json_dumps(json, JSON_COMPACT);
    json_decref(json);
    return text;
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
    struct gv_http_call_request request =
        gv_health_check_get(check, worker, kind->canary_path, limit_ms, on_answer);
    request.headers = &headers;
    char *body = kind->is_canary_completion ? write_completion(worker) : NULL;
    if (body != NULL) {
        request.method = "POST";
        request.json = gv_slice_text(body);
    }
    own->has_canary_passed = gv_http_call_start(&check->probe->slow_calls, check->endpoint,
                                                &request, &own->canary) != GV_OK;
    free(body);
}
