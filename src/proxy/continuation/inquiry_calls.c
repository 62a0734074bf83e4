/* inquiry_calls.c - see inquiry_calls.h. */
#include "proxy/continuation/inquiry_calls.h"

#include "grapevine/base/log.h"
#include "grapevine/config/text_file.h"
#include "proxy/place/legs.h"
#include "proxy/retry/leg_events.h"
#include "proxy/send/forwarded_head.h"
#include "proxy/send/pulling.h"
#include "proxy/send/sending.h"

#define STATUS_UNFIT 422u /* the status that is reported for a worker with no working method */
#define TOKENIZER_TIMEOUT_MS 60000u /* for a question that bypasses the engine's queue */

GV_METRIC(ignored_family, GAUGE, "gv_stream_token_ids_ignored_timestamp_seconds",
          "When a worker's engine last ignored the token ids of a mid-stream failover.",
          .labels = {"worker"}, .shown = GV_SHOWN_ONCE_USED,
          .remark = "See [engines.md](../deploy/engines.md#engine-flags).");

static void on_done(void *owner, const struct gv_http_call_response *response);

static const struct gv_worker *worker_of(const struct gv_request *request)
{
    return gv_registry_find_index(gv_proxy_view(request->proxy),
                                  request->continuation.resumption->asked_worker);
}

static enum gv_err send_question(struct gv_request *request)
{
    struct gv_resumption *resumption = request->continuation.resumption;
    const struct gv_worker *worker = worker_of(request);
    struct gv_endpoint *endpoint;
    struct gv_buf head;
    enum gv_err err =
        worker != NULL ? gv_endpoint_get(request->proxy->endpoints, worker, &endpoint) : GV_ECLOSED;
    /* A question at the client's path has the prompt, which the engine would compute. */
    if (err == GV_OK && resumption->question.path == NULL && request->plan.leg_count == 1) {
        err = gv_pulling_write(request, &resumption->body);
    }
    if (err != GV_OK) {
        return err;
    }
    gv_buf_init(&head, GV_MEM_REQUEST, GV_REQUEST_HEAD_BYTES_MAX);
    const struct gv_question_head question = {worker, &endpoint->uri, resumption->question.path,
                                              resumption->body.len};
    err = gv_forwarded_head_write_question(request, &question, &head);
    const struct gv_http_call_request call = {
        .head = gv_buf_slice(&head),
        .json = gv_buf_slice(&resumption->body),
        .body_max_bytes = GV_HTTP_CALL_BODY_MAX,
        .connect_ms = request->proxy->shared->config->connect_timeout_ms,
        .on_done = on_done,
        .owner = request,
    };
    err = err == GV_OK ? gv_http_call_start(&resumption->calls, endpoint, &call, NULL) : err;
    resumption->called_at_ms = gv_request_now_ms(request);
    gv_config_wipe_text(&head); /* the head may contain an API key */
    return err;
}

/* Give the worker's `answer` to the inquiry, and log what has failed. `status` 0: no answer. */
static void take_answer(struct gv_request *request, uint16_t status, struct gv_slice answer)
{
    struct gv_inquiry *inquiry = &request->continuation.resumption->inquiry;
    const struct gv_worker *worker = worker_of(request);
    enum gv_resume_method kind = inquiry->plan.method;
    const char *step = gv_inquiry_step_name(inquiry);
    if (!gv_inquiry_take_answer(inquiry, status, answer)) {
        /* Event: One method of mid-stream failover (`way`) has failed at this worker. `step` is the
         * request that failed: `template` (for the marks of the chat template), `answer` or
         * `prompt` (for their token ids), or `proof` (the final request, for one token). Another
         * method or worker may still succeed. */
        gv_log(GV_LOG_INFO, "stream.way_failed",
               GV_STR("worker", worker != NULL ? worker->url : ""),
               GV_STR("way", gv_resume_method_name(kind)), GV_STR("step", step),
               GV_UINT("status", status), GV_STR("request_id", request->client->request_id));
    }
    if (inquiry->has_ignored_ids) {
        gv_metric_set(GV_CELL(ignored_family, worker != NULL ? worker->url : ""),
                      (double)gv_clock_wall_ms() / 1000);
        /* Event: The engine has ignored the token ids of a mid-stream failover. Streams of the
         * Messages API are then truncated unless they can be replayed, and so are some chats and
         * responses. vLLM always ignores the ids of a prompt with images. */
        gv_log(GV_LOG_WARN, "stream.token_ids_ignored",
               GV_STR("worker", worker != NULL ? worker->url : ""),
               GV_STR("advice", "start vLLM with --enable-prompt-token-ids, unless it is older or "
                                "the prompt has images; see docs/deploy/engines.md"),
               GV_STR("request_id", request->client->request_id));
    }
}

/* Run the inquiry until a question was sent or the inquiry has ended. If a required question could
 * not be sent, the result is GV_INQUIRY_ASK and `*err` has the error. */
static enum gv_inquiry_result advance(struct gv_request *request, enum gv_err *err)
{
    struct gv_resumption *resumption = request->continuation.resumption;
    for (;;) {
        enum gv_inquiry_result result =
            gv_inquiry_next(&resumption->inquiry, &resumption->question, &resumption->body);
        *err = result == GV_INQUIRY_ASK ? send_question(request) : GV_OK;
        if (*err == GV_OK || !resumption->question.is_optional) {
            return result;
        }
        take_answer(request, 0, gv_slice_of(NULL, 0));
    }
}

/* ---- the inquiry of an attempt ---- */

/* Return a HEAD event as if the worker had refused the request with `status`. The worker's circuit
 * breaker does not count this as a failure. */
static struct gv_retry_event refusal(struct gv_request *request, uint16_t status)
{
    uint32_t i = request->retry.answer_leg;
    struct gv_retry_event event = {
        .kind = GV_RETRY_HEAD, .leg = i, .status = status, .is_unfit = status == STATUS_UNFIT};
    gv_legs_find_alternatives(request, request->legs[i].worker, &event);
    return event;
}

/* Send the next question, or act on the inquiry's result. Returns as gv_inquiry_calls_start(). */
static enum gv_phase_result advance_attempt(struct gv_request *request,
                                            struct gv_retry_event *failure)
{
    struct gv_continuation *continuation = &request->continuation;
    enum gv_err err;
    switch (advance(request, &err)) {
    case GV_INQUIRY_ASK:
        if (err == GV_OK) {
            return GV_PHASE_WAITING;
        }
        break;
    case GV_INQUIRY_NONE:
        continuation->pending_reason = continuation->resumption->inquiry.reason;
        gv_cut_reason_note(&continuation->pending_reason, gv_continuation_obstacle(request));
        gv_cut_reason_note(&continuation->pending_reason, GV_CUT_REFUSED);
        *failure = refusal(request, STATUS_UNFIT);
        return GV_PHASE_FAILED;
    case GV_INQUIRY_SEND:
        if (!gv_continuation_take_plan(request)) {
            *failure = (struct gv_retry_event){.kind = GV_RETRY_REFUSED};
            return GV_PHASE_FAILED;
        }
        err = gv_sending_write(request);
        if (err == GV_OK) {
            return GV_PHASE_DONE;
        }
        break;
    }
    uint32_t i = request->retry.answer_leg;
    /* If the node lacks resources, the worker is not at fault. */
    if (err == GV_EFULL || err == GV_ENOMEM) {
        gv_leg_report(request, &request->legs[i], GV_BREAKER_NEUTRAL);
    }
    *failure = gv_leg_events_not_sent(request, i);
    return GV_PHASE_FAILED;
}

enum gv_phase_result gv_inquiry_calls_start(struct gv_request *request,
                                            gv_inquiry_done_fn on_inquiry_done,
                                            struct gv_retry_event *failure)
{
    struct gv_resumption *resumption = request->continuation.resumption;
    if (!request->retry.has_begun) {
        return GV_PHASE_DONE;
    }
    resumption->asked_worker = gv_request_answer_leg(request)->worker;
    resumption->on_inquiry_done = on_inquiry_done;
    resumption->has_reached_worker = false;
    resumption->repeat_count = 0;
    const struct gv_worker *worker = worker_of(request);
    if (worker == NULL) {
        *failure = gv_leg_events_not_sent(request, request->retry.answer_leg);
        return GV_PHASE_FAILED;
    }
    struct gv_abilities abilities = gv_continuation_abilities(request, worker);
    gv_inquiry_init(&resumption->inquiry, &resumption->original, &request->continuation.transcript,
                    &abilities, resumption->methods);
    return advance_attempt(request, failure);
}

/* Does `response` show that the worker is unreachable, is overloaded or refuses the API key? Then
 * set `*failure`. Such a response says nothing about the method, which may work later or at another
 * worker, so the attempt fails instead of the method. */
static bool has_failed(struct gv_request *request, const struct gv_http_call_response *response,
                       struct gv_retry_event *failure)
{
    uint16_t status = response->status;
    if (response->cause != GV_CAUSE_NONE) {
        *failure = gv_leg_events_broke(request, request->retry.answer_leg, response->cause);
        failure->was_sent = response->was_connected;
        return true;
    }
    if (gv_leg_events_is_key_refused(request, request->retry.answer_leg, status)) {
        *failure = gv_leg_events_broke(request, request->retry.answer_leg, GV_CAUSE_KEY);
        return true;
    }
    /* A 500 may come from a chat template that rejects the question, so it only fails the
     * method. */
    if (status == 500 || !gv_retry_is_retryable(status)) {
        return false;
    }
    request->continuation.pending_reason = GV_CUT_REFUSED;
    *failure = refusal(request, status);
    failure->is_throttled = status == 429 || status == 503;
    failure->retry_after_ms = gv_leg_events_retry_after_ms(response->retry_after_s);
    return true;
}

static void take_response(struct gv_request *request, const struct gv_http_call_response *response)
{
    take_answer(request, response->status,
                response->is_truncated ? gv_slice_of(NULL, 0) : response->body);
}

/* A 500 may also be a passing fault, and the next method may lose the model's reasoning. So the
 * question is tried as often as a request would be. Returns whether it was sent again. */
static bool repeat_question(struct gv_request *request, uint16_t status)
{
    struct gv_resumption *resumption = request->continuation.resumption;
    return status == 500 && !resumption->question.is_optional &&
           ++resumption->repeat_count < request->proxy->shared->config->retry_max &&
           send_question(request) == GV_OK;
}

static void on_done(void *owner, const struct gv_http_call_response *response)
{
    struct gv_request *request = owner;
    struct gv_resumption *resumption = request->continuation.resumption;
    struct gv_retry_event failure;
    enum gv_phase_result result = GV_PHASE_FAILED;
    if (gv_retry_state(&request->retry) != GV_RETRY_WAITING) {
        return; /* the attempt that sent the question has been given up */
    }
    resumption->has_reached_worker |= response->cause == GV_CAUSE_NONE;
    if (response->cause == GV_CAUSE_NONE && repeat_question(request, response->status)) {
        return;
    }
    if (resumption->question.is_optional || !has_failed(request, response, &failure)) {
        take_response(request, response);
        result = advance_attempt(request, &failure);
    }
    if (result != GV_PHASE_WAITING) {
        resumption->on_inquiry_done(request, result == GV_PHASE_FAILED ? &failure : NULL);
    }
}

/* ---- time ---- */

/* gv_http_calls_expire() would use the set of calls after the request has freed it. */
void gv_inquiry_calls_tick(struct gv_request *request, uint64_t now_ms)
{
    const struct gv_config *config = request->proxy->shared->config;
    struct gv_resumption *resumption = request->continuation.resumption;
    if (resumption == NULL || resumption->calls.count == 0) {
        return;
    }
    uint64_t limit_ms = config->first_byte_timeout_ms;
    if (resumption->question.is_optional) {
        limit_ms = config->connect_timeout_ms;
    } else if (resumption->question.path != NULL &&
               (limit_ms == 0 || limit_ms > TOKENIZER_TIMEOUT_MS)) {
        limit_ms = TOKENIZER_TIMEOUT_MS;
    }
    if (limit_ms > 0 && now_ms >= resumption->called_at_ms + limit_ms) {
        gv_http_calls_cancel(&resumption->calls);
        on_done(request, &(struct gv_http_call_response){.cause = GV_CAUSE_TIMEOUT});
    }
}
