/*
 * continuation.c - see continuation.h.
 *
 * Besides the request's body and the output so far, a stream keeps one event, in buffers that
 * double as they grow. A stream of the Responses API keeps a second copy of its finished items,
 * which its last event repeats. All of this is freed once it is known that the stream cannot be
 * continued. body_memory.c applies the limits on memory.
 *
 * A stored response that is replayed keeps the id that the client has, but its stored items get
 * other ids than those in the stream. The failed engine can no longer be asked whether it stores
 * responses, so all engines of a model should have the same setting for that.
 */
#include "proxy/continuation/continuation.h"

#include "grapevine/base/log.h"
#include "grapevine/engines/engine.h"
#include "grapevine/net/work_queue.h"
#include "proxy/pd/handover.h"
#include "proxy/read/body.h"

/* ---- the beginning ---- */

/* What the request itself excludes. The rest is seen when the answer breaks. */
static enum gv_cut_reason judge_request(const struct gv_request *request)
{
    const struct gv_plan *plan = &request->plan;
    const struct gv_api_spec *spec = gv_api_get(request->client->api);
    const char *wanted = request->proxy->shared->config->stream_continuation;
    if (wanted == NULL || strcmp(wanted, "on") != 0 || request->retry.limits.max_attempts == 1) {
        return GV_CUT_OFF;
    }
    if (plan->provider != NULL) {
        return GV_CUT_PROVIDER;
    }
    if (spec->stream == NULL || spec->request == NULL || !plan->stream) {
        return GV_CUT_FORMAT;
    }
    if (request->prompt.several_answers || plan->batch_size > spec->request->batch_max) {
        return GV_CUT_SAMPLES;
    }
    return request->prompt.logprobs ? GV_CUT_LOGPROBS : GV_CUT_NONE;
}

/* The worker of the answer; NULL: it was removed. */
static const struct gv_worker *find_worker(const struct gv_request *request)
{
    const char *url = request->legs[request->retry.answer_leg].endpoint->url;
    return gv_registry_find(gv_proxy_view(request->proxy), gv_slice_text(url));
}

void gv_continuation_begin(struct gv_request *request, const struct gv_head *head)
{
    struct gv_continuation *continuation = &request->continuation;
    const struct gv_config *config = request->proxy->shared->config;
    enum gv_cut_reason reason = gv_answer_is_stream(head) ? judge_request(request) : GV_CUT_FORMAT;
    gv_transcript_deinit(&continuation->transcript); /* of an attempt that failed */
    gv_transcript_init(&continuation->transcript, request->client->api,
                       config->continuation_stream_bytes);
    if (!config->hold_tool_calls_off) {
        continuation->transcript.held_bytes_max = config->held_call_bytes;
    }
    if (reason == GV_CUT_NONE &&
        gv_api_get(request->client->api)->request->limits.default_tokens > 0) {
        const struct gv_worker *worker = find_worker(request);
        continuation->has_no_default_limit =
            worker != NULL && gv_engine_find(worker->runtime)->has_no_default_limit;
    }
    continuation->reason = reason;
    continuation->state = reason == GV_CUT_NONE ? GV_CONTINUATION_KEEPING : GV_CONTINUATION_OFF;
}

bool gv_continuation_accepts(const struct gv_request *request, const struct gv_head *head)
{
    return request->continuation.state == GV_CONTINUATION_RESUMING && gv_answer_is_stream(head);
}

/* ---- relaying ---- */

/* The answer cannot be continued any more. What was held back comes first. */
static enum gv_err pass_held(struct gv_continuation *continuation, struct gv_slice *bytes)
{
    struct gv_transcript *transcript = &continuation->transcript;
    continuation->state = GV_CONTINUATION_OFF;
    continuation->reason = transcript->limit;
    if (gv_transcript_rest(transcript).len == 0) {
        gv_transcript_deinit(transcript);
        return GV_OK;
    }
    gv_transcript_forget(transcript, transcript->limit);
    enum gv_err err = gv_buf_append(&transcript->unread, *bytes);
    *bytes = gv_transcript_flush(transcript); /* freed by the next call */
    return err;
}

enum gv_err gv_continuation_pass(struct gv_request *request, struct gv_slice *bytes)
{
    struct gv_continuation *continuation = &request->continuation;
    struct gv_transcript *transcript = &continuation->transcript;
    switch (continuation->state) {
    case GV_CONTINUATION_OFF:
        if (transcript->unread.room > 0) {
            gv_transcript_deinit(transcript);
        }
        return GV_OK;
    case GV_CONTINUATION_KEEPING:
        return gv_transcript_add(transcript, *bytes, bytes) ? GV_OK
                                                            : pass_held(continuation, bytes);
    case GV_CONTINUATION_RESUMING:
        break;
    }
    struct gv_buf *out = gv_transcript_open(transcript);
    enum gv_err err = gv_resumed_stream_feed(&continuation->resumption->stream, *bytes, out);
    if (err != GV_OK) {
        gv_transcript_rewind(transcript);
        return err;
    }
    *bytes = gv_transcript_pass(transcript);
    return GV_OK;
}

struct gv_slice gv_continuation_rest(struct gv_request *request)
{
    struct gv_continuation *continuation = &request->continuation;
    return continuation->state != GV_CONTINUATION_OFF
               ? gv_transcript_flush(&continuation->transcript)
               : gv_slice_of(NULL, 0);
}

/* The hold has a time limit because some clients time out in spite of keep-alive events. The time
 * does not restart when another worker generates the tool call again. */
void gv_continuation_tick(struct gv_request *request, uint64_t now_ms)
{
    struct gv_continuation *continuation = &request->continuation;
    struct gv_transcript *transcript = &continuation->transcript;
    uint64_t limit_ms = request->proxy->shared->config->held_call_ms;
    if (!gv_transcript_holds_call(transcript)) {
        return;
    }
    if (continuation->held_since_ms == 0 ||
        continuation->release_count != transcript->release_count) {
        continuation->held_since_ms = now_ms;
        continuation->release_count = transcript->release_count;
    } else if (limit_ms > 0 && now_ms >= continuation->held_since_ms + limit_ms) {
        transcript->held_bytes_max = 0;
    }
}

/* ---- the break ---- */

/* At the first break, create the resumption and move the client's body into it. request->body then
 * stays empty until the inquiry has written the request that continues the answer. */
static enum gv_cut_reason keep_original(struct gv_request *request)
{
    struct gv_continuation *continuation = &request->continuation;
    if (continuation->resumption != NULL) {
        return GV_CUT_NONE;
    }
    struct gv_resumption *resumption = gv_mem_new(GV_MEM_REQUEST, sizeof *resumption);
    if (resumption == NULL) {
        return GV_CUT_MEMORY;
    }
    continuation->resumption = resumption;
    gv_http_calls_init(&resumption->calls);
    gv_buf_init(&resumption->body, request->body.kind, request->body.max_bytes);
    gv_body_remember(request);
    struct gv_slice members = request->handover != NULL ? gv_buf_slice(&request->handover->members)
                                                        : gv_slice_of(NULL, 0);
    (void)gv_continued_body_init(&resumption->original, request->client->api, &request->body,
                                 members);
    resumption->original.has_no_default_limit = continuation->has_no_default_limit;
    resumption->original.is_usage_hidden = request->usage_option.is_hidden;
    return GV_CUT_NONE;
}

enum gv_cut_reason gv_continuation_obstacle(const struct gv_request *request)
{
    const struct gv_continuation *continuation = &request->continuation;
    return continuation->resumption == NULL
               ? GV_CUT_NONE
               : gv_resume_methods_obstacle(&continuation->resumption->original,
                                            &continuation->transcript);
}

/* Store the methods by which any kind of engine could continue the answer. Returns GV_CUT_NONE if
 * there is at least one, and otherwise the reason for the cut. */
static enum gv_cut_reason find_methods(struct gv_request *request)
{
    struct gv_resumption *resumption = request->continuation.resumption;
    const struct gv_transcript *transcript = &request->continuation.transcript;
    unsigned methods = gv_resume_methods_find(&resumption->original, transcript, NULL);
    enum gv_cut_reason reason = gv_continuation_obstacle(request);
    if ((methods & GV_RESUME_BIT(GV_RESUME_TEXT)) != 0 &&
        !gv_continued_body_takes_text(&resumption->original, transcript)) {
        methods &= ~GV_RESUME_BIT(GV_RESUME_TEXT);
        reason = GV_CUT_PROMPT;
    }
    resumption->methods = methods;
    gv_cut_reason_note(&reason, GV_CUT_PROMPT);
    return methods != 0 ? GV_CUT_NONE : reason;
}

static enum gv_cut_reason judge(struct gv_request *request)
{
    struct gv_continuation *continuation = &request->continuation;
    struct gv_transcript *transcript = &continuation->transcript;
    (void)gv_transcript_read(transcript);
    enum gv_cut_reason reason = keep_original(request);
    if (reason != GV_CUT_NONE) {
        return reason;
    }
    if (transcript->limit != GV_CUT_NONE || transcript->names.len == 0) {
        reason = continuation->resumption->original.obstacle;
        gv_cut_reason_note(&reason, transcript->limit);
        gv_cut_reason_note(&reason, GV_CUT_FORMAT);
        return reason;
    }
    reason = gv_cut_reason_of(gv_body_clear(request));
    return reason == GV_CUT_NONE ? find_methods(request) : reason;
}

bool gv_continuation_is_possible(struct gv_request *request)
{
    struct gv_continuation *continuation = &request->continuation;
    if (continuation->state == GV_CONTINUATION_OFF || continuation->reason != GV_CUT_NONE) {
        return false;
    }
    for (uint32_t i = 0; i < request->plan.leg_count; i++) {
        const struct gv_upstream *upstream = &request->legs[i].upstream;
        if (upstream->phase != GV_UPSTREAM_OFF && upstream->body_sent < upstream->body.len) {
            return false; /* the worker answers before it has the whole request, which is in use */
        }
    }
    continuation->reason = judge(request);
    return continuation->reason == GV_CUT_NONE;
}

bool gv_continuation_is_complete(const struct gv_request *request, struct gv_slice *end)
{
    const struct gv_continuation *continuation = &request->continuation;
    return continuation->state != GV_CONTINUATION_OFF && continuation->resumption != NULL &&
           gv_continued_body_is_answered(&continuation->resumption->original,
                                         &continuation->transcript, end);
}

/* ---- the next worker ---- */

struct gv_abilities gv_continuation_abilities(const struct gv_request *request,
                                              const struct gv_worker *worker)
{
    const struct gv_plan_side *other = request->plan.other;
    bool has_pair = request->handover != NULL || (other != NULL && other->leg_count == 2);
    return gv_engine_abilities(gv_engine_find(worker->runtime),
                               worker->pool == GV_POOL_REGULAR || !has_pair);
}

bool gv_continuation_remove_steering(struct gv_request *request)
{
    struct gv_resumption *resumption = request->continuation.resumption;
    return resumption == NULL || gv_steering_remove(GV_STEERING_PAIRS, &resumption->original.base);
}

unsigned gv_continuation_methods(const struct gv_request *request, const struct gv_worker *worker)
{
    const struct gv_continuation *continuation = &request->continuation;
    const struct gv_resumption *resumption = continuation->resumption;
    if (resumption == NULL) {
        return GV_RESUME_ALL;
    }
    struct gv_abilities abilities = gv_continuation_abilities(request, worker);
    return resumption->methods &
           gv_resume_methods_find(&resumption->original, &continuation->transcript, &abilities);
}

bool gv_continuation_allows(const struct gv_request *request, const struct gv_worker *worker)
{
    return gv_continuation_methods(request, worker) != 0;
}

bool gv_continuation_awaits_inquiry(const struct gv_request *request, uint32_t i)
{
    const struct gv_resumption *resumption = request->continuation.resumption;
    return resumption != NULL && resumption->calls.count > 0 && i == request->retry.answer_leg &&
           gv_retry_state(&request->retry) == GV_RETRY_WAITING;
}

void gv_resumption_end_inquiry(struct gv_resumption *resumption)
{
    gv_http_calls_cancel(&resumption->calls);
    gv_inquiry_deinit(&resumption->inquiry);
    gv_buf_reset(&resumption->body);
}

void gv_continuation_begin_attempt(struct gv_request *request)
{
    struct gv_continuation *continuation = &request->continuation;
    struct gv_resumption *resumption = continuation->resumption;
    if (!request->retry.has_begun) {
        if (request->retry.attempt > 0) {
            gv_continuation_drop(request, GV_CUT_NONE);
        }
        return;
    }
    gv_resumption_end_inquiry(resumption);
    gv_resumed_stream_deinit(&resumption->stream);
    gv_transcript_rewind(&continuation->transcript);
    resumption->may_reuse_worker = false;
    resumption->other_methods = 0;
    continuation->state = GV_CONTINUATION_RESUMING;
    continuation->leaving_since_ms = 0;
    continuation->worker_version = 0;
    continuation->pending_reason = GV_CUT_NONE;
}

/* Find the token count of the client's own prompt. Usually it is the next worker's prompt count
 * minus the answer so far. That is wrong for reasoning, which a chat template may drop or wrap in
 * tags. The inquiry measures the difference at a single worker, but cannot at a pair. There the
 * count that prefill has reported for the original request is used. */
static void note_prompt_tokens(struct gv_request *request, struct gv_resume_plan *plan)
{
    if (plan->method != GV_RESUME_TEXT || plan->prompt_tokens > 0 ||
        request->continuation.transcript.reasoning.len == 0) {
        return;
    }
    request->continuation.is_output_estimated = true;
    if (request->handover != NULL) {
        plan->prompt_tokens = request->handover->usage.tokens[GV_USAGE_PROMPT];
    }
}

/* With the protocol of vLLM, some members of the body differ between prefill and decode. */
bool gv_continuation_take_plan(struct gv_request *request)
{
    struct gv_continuation *continuation = &request->continuation;
    struct gv_resumption *resumption = continuation->resumption;
    const struct gv_resume_plan *plan = &resumption->plan;
    resumption->plan = resumption->inquiry.plan;
    note_prompt_tokens(request, &resumption->plan);
    resumption->other_methods = resumption->inquiry.methods & ~GV_RESUME_BIT(plan->method);
    gv_body_swap(request, &resumption->body);
    gv_resumption_end_inquiry(resumption);
    if (!plan->is_over) {
        continuation->transcript.pending_tokens = 0; /* they are made again */
    }
    enum gv_err err = gv_resumed_stream_init(&resumption->stream, &continuation->transcript, plan);
    if (err == GV_OK && gv_handover_is_sequential(request)) {
        err = gv_handover_split_body(request);
    }
    continuation->reason = gv_cut_reason_of(err);
    return err == GV_OK;
}

bool gv_continuation_fall_back(struct gv_request *request)
{
    struct gv_resumption *resumption = request->continuation.resumption;
    if (resumption == NULL || gv_retry_state(&request->retry) != GV_RETRY_WAITING) {
        return false;
    }
    resumption->may_reuse_worker = resumption->other_methods != 0;
    if (resumption->may_reuse_worker) {
        resumption->methods &= ~GV_RESUME_BIT(resumption->plan.method);
    }
    return resumption->may_reuse_worker;
}

bool gv_continuation_may_reuse_worker(const struct gv_request *request, uint32_t index)
{
    const struct gv_resumption *resumption = request->continuation.resumption;
    return resumption != NULL && resumption->may_reuse_worker &&
           request->legs[request->retry.answer_leg].worker == index;
}

/* ---- the end ---- */

void gv_continuation_drop(struct gv_request *request, enum gv_cut_reason reason)
{
    struct gv_continuation *continuation = &request->continuation;
    struct gv_resumption *resumption = continuation->resumption;
    if (resumption != NULL) {
        gv_resumption_end_inquiry(resumption);
        gv_resumed_stream_deinit(&resumption->stream);
        gv_work_free_buf(request->proxy->loop, &resumption->original.base);
        gv_continued_body_deinit(&resumption->original);
        gv_mem_free(GV_MEM_REQUEST, resumption);
    }
    if (gv_transcript_room(&continuation->transcript) > 0) {
        gv_transcript_deinit(&continuation->transcript);
    }
    continuation->resumption = NULL;
    continuation->state = GV_CONTINUATION_OFF;
    continuation->reason = reason;
}

/* The state stays: an event may be held in part, or must still be made to fit. */
void gv_continuation_forget(struct gv_request *request, enum gv_cut_reason reason)
{
    struct gv_continuation *continuation = &request->continuation;
    continuation->reason = reason;
    gv_transcript_forget(&continuation->transcript, reason);
    if (continuation->resumption != NULL) {
        gv_resumption_end_inquiry(continuation->resumption);
    }
    if (continuation->resumption != NULL && gv_plan_own_model(&request->plan) == GV_OK) {
        gv_work_free_buf(request->proxy->loop, &continuation->resumption->original.base);
    }
}

bool gv_continuation_needs_body(const struct gv_request *request)
{
    const struct gv_continuation *continuation = &request->continuation;
    return continuation->state == GV_CONTINUATION_KEEPING && continuation->reason == GV_CUT_NONE &&
           continuation->resumption == NULL;
}

size_t gv_continuation_room(const struct gv_request *request)
{
    const struct gv_continuation *continuation = &request->continuation;
    const struct gv_resumption *resumption = continuation->resumption;
    if (continuation->state == GV_CONTINUATION_OFF ||
        continuation->transcript.limit != GV_CUT_NONE) {
        return 0;
    }
    return (resumption != NULL ? resumption->original.base.room : request->body.room) +
           gv_transcript_room(&continuation->transcript);
}

/* ---- a worker that leaves ---- */

/* The worker is looked up only when the registry has changed. */
bool gv_continuation_is_drained(struct gv_request *request, uint64_t now_ms)
{
    struct gv_continuation *continuation = &request->continuation;
    uint64_t version = gv_proxy_view(request->proxy)->version;
    if (continuation->state == GV_CONTINUATION_OFF) {
        return false;
    }
    if (continuation->worker_version != version) {
        const struct gv_worker *worker = find_worker(request);
        bool is_leaving = worker == NULL || worker->state == GV_WORKER_DRAINING;
        uint64_t since_ms =
            continuation->leaving_since_ms > 0 ? continuation->leaving_since_ms : now_ms;
        continuation->worker_version = version;
        continuation->leaving_since_ms = is_leaving ? since_ms : 0;
    }
    return continuation->leaving_since_ms > 0 &&
           now_ms >=
               continuation->leaving_since_ms + request->proxy->shared->config->drain_timeout_ms;
}

/* ---- log and metrics ---- */

GV_METRIC(continued_family, COUNTER, "gv_stream_continuations_total",
          "Mid-stream failovers: streamed responses that were resumed at another worker, by cause.",
          .labels = {"cause"},
          .remark = "`cause` is `closed` (the worker died, shut down or reported an error), "
                    "`status` (it was full), `silent` (--worker-silence-timeout-secs), `timeout` "
                    "(--stream-idle-timeout-secs) or `drained` (--drain-timeout-secs).");

GV_METRIC(way_family, COUNTER, "gv_stream_continuation_ways_total",
          "Mid-stream failovers, by the method with which the response was resumed.",
          .labels = {"way"},
          .remark = "`way` is `text` (the response so far is sent as text), `tokens` (as token "
                    "ids, or with the model's own marks) or `replay` (the worker begins anew, and "
                    "must repeat what the client has).");

GV_METRIC(
    cut_family, COUNTER, "gv_stream_cuts_total",
    "Responses that were truncated, by the reason for which they could not fail over.",
    .labels = {"reason"},
    .remark =
        "`reason` is `samples` (several choices or prompts), `logprobs`, `tools` (a tool call that "
        "cannot be continued), `structured` (a grammar or response format), `reasoning` (no worker "
        "can go on inside it), `prompt` (text cannot be appended to it), `format` (a stream that "
        "the node does not rewrite), `stored` (a response that its engine stores), `no_worker`, "
        "`unsupported` (the model's kind of engine cannot resume it), "
        "`refused` (the next worker failed or differed), `repeated` (three workers died on it, or "
        "it stalled two or used up its attempts), `size` (--stream-continuation-max-size), "
        "`memory` (the node's memory for failover), `shutdown` (of the node), `provider`, `late` "
        "(--request-timeout-secs) or `off`. See [failover.md](../features/failover.md).");

void gv_continuation_resumed(struct gv_request *request)
{
    struct gv_continuation *continuation = &request->continuation;
    const char *cause = gv_cause_name(request->retry.last_cause);
    const struct gv_leg *leg = &request->legs[request->retry.answer_leg];
    const struct gv_resume_plan *plan = &continuation->resumption->plan;
    const char *name = gv_resume_method_name(plan->method);
    continuation->count += 1;
    continuation->knows_prompt = plan->prompt_tokens > 0 || plan->method == GV_RESUME_REPLAY;
    gv_metric_add(gv_metric_get(&way_family, &name), 1);
    gv_metric_add(gv_metric_get(&continued_family, &cause), 1);
    /* Event: Mid-stream failover: a response is resumed at `worker`, after `tokens` tokens. The
     * metrics `gv_stream_continuations_total` and `gv_stream_continuation_ways_total` explain
     * `cause` and `way`. */
    gv_log(GV_LOG_INFO, "stream.continued", GV_STR("worker", leg->endpoint->url),
           GV_STR("cause", cause), GV_STR("way", name), GV_UINT("tokens", plan->answer_tokens),
           GV_UINT("count", continuation->count),
           GV_STR("request_id", request->client->request_id));
}

enum gv_cut_reason gv_continuation_cut(struct gv_request *request)
{
    const struct gv_retry *retry = &request->retry;
    enum gv_cut_reason reason = request->continuation.reason;
    if (request->continuation.cut != GV_CUT_NONE) {
        return request->continuation.cut;
    }
    uint64_t end_ms = retry->started_at_ms + retry->limits.total_ms;
    if (request->proxy->closing) {
        reason = GV_CUT_SHUTDOWN;
    } else if (retry->limits.total_ms > 0 && gv_request_now_ms(request) >= end_ms) {
        reason = GV_CUT_LATE;
    } else if (reason == GV_CUT_NONE) {
        enum gv_cut_reason pending_reason = request->continuation.pending_reason;
        bool is_repeated =
            pending_reason == GV_CUT_NONE || retry->crash_count >= GV_RETRY_CRASHES_MAX;
        reason = is_repeated ? GV_CUT_REPEATED : pending_reason;
    }
    const char *name = gv_cut_reason_name(reason);
    gv_metric_add(gv_metric_get(&cut_family, &name), 1);
    /* Event: A stream has failed and was truncated, without failover. `gv_stream_cuts_total` in
     * [metrics.md](metrics.md#mid-stream-failover) explains `reason`. */
    gv_log(GV_LOG_WARN, "stream.cut", GV_STR("reason", name),
           GV_STR("request_id", request->client->request_id));
    request->continuation.cut = reason;
    return reason;
}
