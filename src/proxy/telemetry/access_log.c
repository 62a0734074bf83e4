/* access_log.c - see access_log.h. */
#include "proxy/telemetry/access_log.h"

#include "grapevine/base/access_output.h"
#include "grapevine/base/assert.h"
#include "grapevine/base/log.h"
#include "grapevine/base/session_id.h"
#include "grapevine/net/loop.h"
#include "grapevine/proxy/telemetry/failure_tally.h"
#include <stdio.h>

#define ENDPOINT_COUNT (GV_ACCESS_LOCAL + 1)
#define STATUS_COUNT   600
#define REQUEST_SLOTS  (ENDPOINT_COUNT * STATUS_COUNT)
#define DECISION_SLOTS (GV_POOL_COUNT * GV_RULE_COUNT)

GV_METRIC(requests_family, COUNTER, "gv_http_requests_total",
          "Requests completed, by endpoint and status.", .labels = {"endpoint", "status"},
          GV_METRIC_SLOTS(REQUEST_SLOTS),
          .remark = "The status 499 means that the client disconnected before the response.");
GV_METRIC(failures_family, COUNTER, "gv_http_failures_total",
          "Requests that got no complete response, whatever their status, by the outcome in the "
          "access log.",
          .labels = {"endpoint", "outcome"},
          .remark = "`outcome` is `cut` (the response was truncated), `client_gone`, `refused` "
                    "(the engine is full), `rejected` (the engine found the request invalid), "
                    "`failed` (the engine failed or shut down), `aborted` (an operator told the "
                    "engine to), or the node's own [error code](errors.md).");
GV_METRIC(duration_family, HISTOGRAM, "gv_http_request_seconds",
          "End-to-end latency: from a request's last byte to its response's last byte.",
          .labels = {"endpoint"}, GV_METRIC_BOUNDS(gv_metric_seconds_bounds),
          GV_METRIC_SLOTS(ENDPOINT_COUNT));
GV_METRIC(first_byte_family, HISTOGRAM, "gv_time_to_first_token_seconds",
          "Time to first token (TTFT): from a request's last byte to the first body byte of a "
          "successful response.",
          .labels = {"endpoint"}, GV_METRIC_BOUNDS(gv_metric_seconds_bounds),
          GV_METRIC_SLOTS(ENDPOINT_COUNT));
/* A decision takes microseconds, a wait seconds. */
static const double delay_bounds[] = {10e-6, 20e-6, 50e-6, 100e-6, 200e-6, 500e-6, 1e-3,
                                      2e-3,  5e-3,  10e-3, 20e-3,  50e-3,  100e-3, 200e-3,
                                      0.5,   1,     2,     5,      10,     30,     60};
GV_METRIC(delays_family, HISTOGRAM, "gv_router_overhead_seconds",
          "Time that a request spent in the node before it was sent to a worker: at the limiter, "
          "routing, connecting, and in total.",
          .labels = {"stage"}, GV_METRIC_BOUNDS(delay_bounds), GV_METRIC_SLOTS(GV_STAGE_COUNT),
          .remark =
              "`stage` is `wait`, `decide`, `connect` or `total`, which includes the queue time of "
              "admission control. Only requests that went to one worker, once, are counted.");
GV_METRIC(retries_family, COUNTER, "gv_retries_total", "Retries, by the cause of the failure.",
          .labels = {"cause"}, GV_METRIC_SLOTS(GV_CAUSE_COUNT),
          .remark = "`cause` is as in `gv_upstream_errors_total`.");
GV_METRIC(
    errors_family, COUNTER, "gv_upstream_errors_total", "Failed requests to a worker, by cause.",
    .labels = {"worker", "cause"},
    .remark =
        "`cause` is `connect` (refused, unreachable, no address), `tls` (the handshake), "
        "`timeout`, `closed` (the response ended early, or the engine has stopped), `bad` (not "
        "valid HTTP), `silent` (the engine does not respond at all), `status` (an error that "
        "another attempt may not get) or `key` (the engine refuses the node's API key).");
GV_METRIC(decisions_family, COUNTER, "gv_decisions_total", "Workers chosen, by pool and rule.",
          .labels = {"pool", "rule"}, GV_METRIC_SLOTS(DECISION_SLOTS),
          .remark = "[The rules](#rules-by-which-a-worker-is-chosen) are listed below.");
GV_METRIC(skips_family, COUNTER, "gv_prefills_skipped_total",
          "Requests with PD disaggregation that skipped the prefill worker, by reason.",
          .labels = {"reason"}, GV_METRIC_SLOTS(GV_SKIP_COUNT),
          .remark = "`reason` is `decode_holds` (it has nearly all of the prompt cached) or "
                    "`no_handover` (it could not use what prefill computes).");
GV_METRIC(blocks_family, COUNTER, "gv_prompt_blocks_total", "Blocks of the prompts routed.",
          .labels = {"pool"}, GV_METRIC_SLOTS(GV_POOL_COUNT),
          .remark = "A block has --block-bytes of the prompt.");
GV_METRIC(
    matched_family, COUNTER, "gv_prompt_blocks_matched_total",
    "Blocks of the prompts routed that the chosen worker held.", .labels = {"pool"},
    GV_METRIC_SLOTS(GV_POOL_COUNT),
    .remark = "Its rate over that of `gv_prompt_blocks_total` is the predicted cache hit rate.");
GV_METRIC(
    tenants_family, COUNTER, "gv_tenant_requests_total",
    "Requests of tenants with a rate limit at this node, by result.",
    .labels = {"tenant", "result"},
    .remark = "`result` is `admitted` or `refused`. It has the same tenants as `gv_tenant_share`.");
GV_METRIC(names_family, COUNTER, "gv_model_name_requests_total",
          "Requests for a name that has a rule, by the model that they got, and whether it stood "
          "in for another.",
          .labels = {"name", "model", "fallback"},
          .remark = "See [model-aliases.md](../serve/model-aliases.md).");
GV_METRIC(protocols_family, COUNTER, "gv_http_protocol_requests_total",
          "Requests completed, by the protocol that the client speaks.", .labels = {"protocol"},
          GV_METRIC_SLOTS(GV_ACCESS_PROTOCOL_COUNT));
GV_METRIC(http2_ends_family, COUNTER, "gv_http2_connections_refused_total",
          "HTTP/2 connections that the node ended, by what the client did.", .labels = {"why"});

static const char *protocol_name(enum gv_access_protocol protocol)
{
    static const char *const names[GV_ACCESS_PROTOCOL_COUNT] = {"HTTP/1.0", "HTTP/1.1", "HTTP/2"};
    GV_ASSERT((unsigned)protocol < GV_ACCESS_PROTOCOL_COUNT);
    return names[protocol];
}

static const char *api_label(uint32_t api)
{
    return api == GV_ACCESS_LOCAL ? "local" : gv_api_get((enum gv_api)api)->name;
}

double gv_access_between_tokens_us(const struct gv_access_record *record)
{
    if (record->outcome != GV_OUTCOME_OK || record->streamed_tokens < 2 ||
        record->first_byte_us == 0 || record->total_us < record->first_byte_us) {
        return 0;
    }
    return (double)(record->total_us - record->first_byte_us) /
           (double)(record->streamed_tokens - 1);
}

static void count(const struct gv_access_record *record)
{
    size_t slot =
        (size_t)record->api * STATUS_COUNT + (record->status < STATUS_COUNT ? record->status : 0);
    char status[8] = "";
    if (gv_metric_in_slot(&requests_family, slot) == NULL) {
        snprintf(status, sizeof status, "%u", record->status);
    }
    gv_metric_add(GV_CELL_AT(requests_family, slot, api_label(record->api), status), 1);
    gv_metric_observe(GV_CELL_AT(duration_family, record->api, api_label(record->api)),
                      (double)record->total_us / 1e6);
    gv_metric_add(GV_CELL_AT(protocols_family, record->protocol, protocol_name(record->protocol)),
                  1);
    if (record->outcome != GV_OUTCOME_OK) {
        gv_metric_add(
            GV_CELL(failures_family, api_label(record->api), gv_access_outcome_name(record)), 1);
    }
    gv_failure_tally_add(record, gv_clock_us() / 1000);
    if (record->skip != GV_SKIP_NONE) {
        gv_metric_add(GV_CELL_AT(skips_family, record->skip, gv_skip_name(record->skip)), 1);
    }
    if (record->asked_model != NULL) {
        /* Clients can invent any number of names that match a pattern, so the label has the pattern
         * instead of such a name. */
        bool is_asked = strcmp(record->chosen_model, record->asked_model) == 0;
        gv_metric_add(GV_CELL(names_family, record->model_rule,
                              is_asked ? record->model_rule : record->chosen_model,
                              record->is_fallback ? "true" : "false"),
                      1);
    }
    if (record->first_byte_us > 0 && record->status < 400) {
        gv_metric_observe(GV_CELL_AT(first_byte_family, record->api, api_label(record->api)),
                          (double)record->first_byte_us / 1e6);
    }
}

static void observe_delays(const struct gv_access_delays *delays)
{
    static const char *const names[GV_STAGE_COUNT] = {"wait", "decide", "connect", "total"};
    const uint64_t us[GV_STAGE_COUNT] = {delays->wait_us, delays->decide_us, delays->connect_us,
                                         delays->total_us};
    for (uint32_t i = 0; delays->is_whole && i < GV_STAGE_COUNT; i++) {
        gv_metric_observe(GV_CELL_AT(delays_family, i, names[i]), (double)us[i] / 1e6);
    }
}

enum gv_outcome gv_access_outcome_of(enum gv_verdict_kind verdict)
{
    switch (verdict) {
    case GV_VERDICT_NONE:
    case GV_VERDICT_OUTPUT:
        break;
    case GV_VERDICT_REFUSED:
        return GV_OUTCOME_REFUSED;
    case GV_VERDICT_REJECTED:
    case GV_VERDICT_NOT_FOUND:
    case GV_VERDICT_TOO_LONG:
    case GV_VERDICT_NO_RANK:
        return GV_OUTCOME_REJECTED;
    case GV_VERDICT_FAILED:
    case GV_VERDICT_STOPPED:
        return GV_OUTCOME_FAILED;
    case GV_VERDICT_ABORTED:
        return GV_OUTCOME_ABORTED;
    }
    return GV_OUTCOME_OK;
}

const char *gv_access_outcome_name(const struct gv_access_record *record)
{
    static const char *const names[] = {"ok",       "cut",    "client_gone", "refused",
                                        "rejected", "failed", "aborted"};
    return record->outcome == GV_OUTCOME_PROBLEM ? gv_problem_code(record->problem)
                                                 : names[record->outcome];
}

static enum gv_target_source target_source(const struct gv_access_record *record)
{
    return record->ttft.targets_ms[GV_TARGET_OF_CLIENT] > 0 ? GV_TARGET_OF_CLIENT
                                                            : GV_TARGET_OF_OPERATOR;
}

static const char *ttft_result(const struct gv_access_record *record)
{
    return gv_ttft_result_name(gv_attainment_judge(&record->ttft, target_source(record)));
}

/* Field client: The client's address and port. Behind --trusted-proxies they are from
 * `X-Forwarded-For`, and the port is 0 unless that has one.
 * Field method: The request's method.
 * Field path: Its path, without the query.
 * Field status: The status that the client got; 499 if it disconnected before.
 * Field outcome: `ok` for a complete response; else see `gv_http_failures_total` in
 * [metrics.md](metrics.md#requests).
 * Field worker: The worker that responded; with PD disaggregation, the decode worker.
 * Field prefill: The prefill worker, with PD disaggregation.
 * Field key: Pool and model, as `POOL::MODEL`.
 * Field policy: The routing policy.
 * Field rule: [The rule](metrics.md#rules-by-which-a-worker-is-chosen) by which it chose the
 * worker.
 * Field depth: The leading blocks of the prompt that the worker was expected to have cached.
 * Field blocks: All blocks of the prompt; one has --block-bytes.
 * Field load: The requests that all nodes had at the worker, without this one.
 * Field eligible: The number of workers, or of their ranks, that could have been chosen.
 * Field prefill_rule: As `rule`, for the prefill worker; or why the prefill was skipped.
 * Field prefill_depth: As `depth`, for the prefill worker.
 * Field prefill_load: As `load`, for the prefill worker.
 * Field predicted_tokens: The cached prompt tokens that the node expected.
 * Field cached_tokens: The cached prompt tokens that the engine reported; -1 if it reported none.
 * Field wait_ms: The queue time for --max-concurrent-requests and --rate-limit-tokens-per-second.
 * Field decide_ms: The time to read the body and choose a worker.
 * Field connect_ms: The time to connect to the worker, in the last attempt.
 * Field ttft_ms: Time to first token: from the request's last byte to the first byte of the
 * response body.
 * Field total_ms: End-to-end latency: from the request's last byte to the end of the response.
 * Field bytes: The bytes of the body that the client was sent.
 * Field retries: The attempts after the first one.
 * Field tenant: The owner of the API key, or the tenant that a trusted header names.
 * Field request_id: The client's `x-request-id`, or one that the node made.
 * Field protocol: The client's version of HTTP.
 * Field class: The request's priority class.
 * Field queue_ms: The queue time in the node's admission control.
 * Field queue_reason: Why it was queued; see `gv_queue_holds_total`.
 * Field model: The model, as workers list it.
 * Field prompt_tokens: The client's prompt with its cached part, once, however often it was retried
 * or failed over.
 * Field prompt_cached_tokens: That cached part; -1 if it was not reported or the response has
 * failed over. Of a batch, vLLM reports that of one prompt only.
 * Field output_tokens: The tokens of the response.
 * Field estimated: Which counts are estimates: `prompt`, `output` or `both`. After a mid-stream
 * failover the prompt is one, unless an engine counted it without the output.
 * Field between_tokens_ms: The mean inter-token latency (ITL) of a complete stream from one worker;
 * else 0.
 * Field api_key: The key's name, or else 12 hex digits that are equal on all nodes: the beginning
 * of `b2sum -l 256` of the key, which is not the digest of `vinectl config`. `(short)` for a key
 * without a name of less than 20 bytes.
 * Field recomputed: The computed prompt tokens that were not new, by their
 * [cause](../monitor/cache-misses.md#causes). `changed_system:9000@256B,evicted:800@95s` says
 * that the system prompt changed within its first 256 bytes, and that 800 tokens were last used
 * 95 s before.
 * Field session: The id of the request's session, which is the same on all nodes; empty if it has
 * none.
 * Field ttft_target_ms: The request's TTFT target: the client's, or else the operator's; 0 if none
 * applies.
 * Field ttft_result: [`met`, `missed` or
 * `unknown`](../features/ttft-targets.md#how-requests-count); empty if the request does not count.
 * Field dp_rank: The data-parallel rank of the worker that the request was sent to; -1 if the
 * engine has none, or has chosen it.
 * Field prefill_dp_rank: As `dp_rank`, for the prefill worker.
 * Field asked_model: The name in the request. Present only if a rule for model names has applied.
 * Field fallback: With `asked_model`: whether a fallback has served the request.
 * Field fallback_reason: With `asked_model`: [why](../serve/providers.md#monitor-overflow),
 * or why not; empty if none was due. */
static void write_line(const struct gv_access_record *record, enum gv_log_level level)
{
    static const struct gv_decision none = {.policy = ""};
    const struct gv_decision *decision = record->decision != NULL ? record->decision : &none;
    const struct gv_decision *prefill =
        record->prefill_decision != NULL ? record->prefill_decision : &none;
    const struct gv_access_delays *delays = &record->delays;
    char client[GV_ADDR_TEXT_BYTES] = "";
    char session[GV_SESSION_ID_BYTES];
    const struct gv_log_field fields[] = {
        GV_STR("client", gv_addr_format(&record->client, client)),
        GV_BYTES("method", record->method),
        GV_BYTES("path", record->path),
        GV_UINT("status", record->status),
        GV_STR("outcome", gv_access_outcome_name(record)),
        GV_STR("worker", record->worker),
        GV_STR("prefill", record->prefill),
        GV_STR("key", record->key != NULL ? record->key : ""),
        GV_STR("policy", decision->policy),
        GV_STR("rule", decision->rule != GV_RULE_NONE ? gv_rule_name(decision->rule) : ""),
        GV_UINT("depth", decision->depth),
        GV_UINT("blocks", decision->block_count),
        GV_UINT("load", gv_decision_worker_load(decision)),
        GV_UINT("eligible", decision->eligible_count),
        GV_STR("prefill_rule", prefill->rule != GV_RULE_NONE ? gv_rule_name(prefill->rule)
                                                             : gv_skip_name(record->skip)),
        GV_UINT("prefill_depth", prefill->depth),
        GV_UINT("prefill_load", gv_decision_worker_load(prefill)),
        GV_UINT("predicted_tokens", record->predicted_tokens),
        GV_INT("cached_tokens", record->has_cached ? (int64_t)record->cached_tokens : -1),
        GV_REAL("wait_ms", (double)delays->wait_us / 1e3),
        GV_REAL("decide_ms", (double)delays->decide_us / 1e3),
        GV_REAL("connect_ms", (double)delays->connect_us / 1e3),
        GV_REAL("ttft_ms", (double)record->first_byte_us / 1e3),
        GV_REAL("total_ms", (double)record->total_us / 1e3),
        GV_UINT("bytes", record->body_bytes),
        GV_UINT("retries", record->retry_count),
        GV_STR("tenant", record->tenant),
        GV_STR("request_id", record->request_id),
        GV_STR("protocol", protocol_name(record->protocol)),
        GV_STR("class", record->priority != NULL ? record->priority : ""),
        GV_REAL("queue_ms", (double)record->queue_us / 1e3),
        GV_STR("queue_reason", record->queue_reason != NULL ? record->queue_reason : ""),
        GV_BYTES("model", record->model),
        GV_UINT("prompt_tokens", record->spent.prompt_tokens),
        GV_INT("prompt_cached_tokens",
               record->spent.has_cached ? (int64_t)record->spent.cached_tokens : -1),
        GV_UINT("output_tokens", record->spent.output_tokens),
        GV_STR("estimated", gv_spent_mark(&record->spent)),
        GV_REAL("between_tokens_ms", gv_access_between_tokens_us(record) / 1e3),
        GV_STR("api_key", record->api_key != NULL ? record->api_key : ""),
        GV_STR("recomputed", record->recomputed != NULL ? record->recomputed : ""),
        GV_STR("session", gv_session_id_format(record->session, session)),
        GV_UINT("ttft_target_ms", record->ttft.targets_ms[target_source(record)]),
        GV_STR("ttft_result", ttft_result(record)),
        GV_INT("dp_rank", record->decision != NULL ? record->rank : -1),
        GV_INT("prefill_dp_rank", record->prefill_decision != NULL ? record->prefill_rank : -1),
        /* A field without a key ends the line, so the last three fields are logged only if a rule
           for model names has applied. */
        record->asked_model != NULL ? GV_STR("asked_model", record->asked_model)
                                    : (struct gv_log_field){.key = NULL},
        GV_FLAG("fallback", record->is_fallback),
        GV_STR("fallback_reason", record->fallback_reason != NULL ? record->fallback_reason : ""),
        {.key = NULL},
    };
    /* Event access (debug or info): A request has ended. Successful readiness probes have the level
     * debug. A tenant's response in the background has a second line, with its tokens, when it
     * ends. --access-log and --access-log-sample say where the lines go, and how many. */
    gv_access_output_write(level, fields);
}

void gv_access_write(const struct gv_access_record *record)
{
    GV_ASSERT(record->api <= GV_ACCESS_LOCAL);
    enum gv_log_level level = record->is_routine ? GV_LOG_DEBUG : GV_LOG_INFO;
    if (!record->is_late_bill) {
        count(record);
    }
    observe_delays(&record->delays);
    bool has_failed =
        record->status >= 400 || record->retry_count > 0 || record->outcome != GV_OUTCOME_OK;
    if (gv_access_output_wants(level, has_failed)) {
        write_line(record, level);
    }
}

void gv_access_http2_end(const char *why)
{
    gv_metric_add(GV_CELL(http2_ends_family, why), 1);
}

void gv_access_upstream_error(const char *worker, enum gv_cause cause)
{
    gv_metric_add(GV_CELL(errors_family, worker, gv_cause_name(cause)), 1);
}

void gv_access_tenant(const char *tenant, bool is_admitted)
{
    gv_metric_add(GV_CELL(tenants_family, tenant, is_admitted ? "admitted" : "refused"), 1);
}

void gv_access_retry(enum gv_cause cause)
{
    gv_metric_add(GV_CELL_AT(retries_family, cause, gv_cause_name(cause)), 1);
}

void gv_access_decision(enum gv_pool pool, const struct gv_decision *decision)
{
    gv_metric_add(GV_CELL_AT(decisions_family, pool * GV_RULE_COUNT + decision->rule,
                             gv_pool_name(pool), gv_rule_name(decision->rule)),
                  1);
    gv_metric_add(GV_CELL_AT(blocks_family, pool, gv_pool_name(pool)), decision->block_count);
    gv_metric_add(GV_CELL_AT(matched_family, pool, gv_pool_name(pool)), decision->depth);
}
