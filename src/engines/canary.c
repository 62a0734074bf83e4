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

static void on_answer(void *owner, const struct gv_http_call_response *response);

char *gv_canary_write_body(const struct gv_fixed_sample *sample, const struct gv_worker *worker,
                           json_t *rank)
{
    json_t *json = json_loads(sample->body, 0, NULL);
    if (worker->model_count > 0) {
        json_object_set_new(json, "model", json_string(worker->models[0]));
    }
    if (rank != NULL && gv_engine_find(worker->runtime)->takes_rank_field) {
        json_object_set(json, "routed_dp_rank", rank);
        json_object_set(json, "data_parallel_rank", rank);
    }
    json_decref(rank);
    char *text = json_dumps(json, JSON_COMPACT);
    json_decref(json);
    return text;
}

bool gv_canary_start(struct gv_health_check *check, const struct gv_worker *worker,
                     const struct gv_canary_call *canary, struct gv_http_call **call)
{
    int rank = (int)canary->rank;
    char id_header[] = "X-Request-Id=grapevine-canary";
    char rank_header[48];
    (void)snprintf(rank_header, sizeof rank_header, "X-Data-Parallel-Rank=%d", rank);
    char *items[] = {id_header, rank_header};
    struct gv_config_list headers = {items, rank >= 0 ? 2 : 1};
    struct gv_http_call_request request = gv_health_check_get(check, worker, canary->sample->path,
                                                              canary->timeout_ms, canary->on_done);
    request.headers = &headers;
    request.owner = canary->owner;
    char *body =
        canary->sample->body != NULL
            ? gv_canary_write_body(canary->sample, worker, rank >= 0 ? json_integer(rank) : NULL)
            : NULL;
    if (body != NULL) {
        request.method = "POST";
        request.json = gv_slice_text(body);
    }
    enum gv_err err =
        gv_http_call_start(&check->probe->slow_calls, check->endpoint, &request, call);
    free(body);
    return err == GV_OK;
}

/* Send the first canary from `row` on that suits the worker. Returns whether one was sent. */
static bool send_from(struct gv_outlier_check *own, const struct gv_worker *worker,
                      const struct gv_engine_canary *row)
{
    struct gv_health_check *check = own->check;
    while (row->is_for_rank && !(own->canary_rank >= 0 && check->info.generates_text)) {
        row += 1;
    }
    if (row->sample == NULL) {
        return false;
    }
    const struct gv_canary_call canary = {.sample = row->sample,
                                          .rank = own->canary_rank,
                                          .timeout_ms =
                                              check->probe->shared->config->worker_freeze_ms,
                                          .on_done = on_answer,
                                          .owner = own};
    own->canary_row = row;
    return gv_canary_start(check, worker, &canary, &own->canary);
}

/* Does the engine lack the canary's API? Older versions of vLLM say so with 400, but from a rank of
 * SGLang that status is the response of its scheduler. */
static bool is_unsupported(const struct gv_engine_canary *row, uint16_t status)
{
    return status == 404 || status == 501 || (status == 400 && !row->is_for_rank);
}

static void on_answer(void *owner, const struct gv_http_call_response *response)
{
    struct gv_outlier_check *own = owner;
    struct gv_health_check *check = own->check;
    const struct gv_worker *worker = gv_health_check_worker(check);
    if (worker != NULL && is_unsupported(own->canary_row, response->status) &&
        send_from(own, worker, own->canary_row + 1)) {
        return;
    }
    own->has_canary_passed = response->cause != GV_CAUSE_TIMEOUT && response->status != 503;
    if (own->has_canary_passed && (response->cause != GV_CAUSE_NONE || response->status >= 500)) {
        check->stall.since_ms = 0; /* the engine has died rather than recovered */
    }
}

void gv_canary_send(struct gv_outlier_check *own, const struct gv_worker *target)
{
    struct gv_health_check *check = own->check;
    const struct gv_worker *worker = gv_health_check_worker(check);
    uint64_t now_ms = gv_health_check_now_ms(check);
    if (worker == NULL || own->canary != NULL || now_ms < own->canary_due_at_ms) {
        return;
    }
    own->canary_rank = gv_worker_url_rank(target->url);
    own->canary_due_at_ms =
        now_ms + check->probe->shared->config->worker_freeze_ms / GV_FREEZE_POLLS;
    own->has_canary_passed = !send_from(own, worker, gv_engine_find(worker->runtime)->canaries);
}
