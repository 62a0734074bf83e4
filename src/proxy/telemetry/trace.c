/*
 * trace.c - see trace.h. Attributes follow OpenTelemetry's conventions for HTTP and generative AI.
 * No span holds a prompt, an answer, a query or a key.
 */
#include "proxy/telemetry/trace.h"

#include "grapevine/api/provider_dialect.h"
#include "grapevine/base/session_id.h"
#include "grapevine/engines/engine.h"
#include "grapevine/http/traceparent.h"
#include "grapevine/http/writer.h"
#include "proxy/place/leg_ranks.h"
#include "proxy/telemetry/exporter.h"
#include "proxy/telemetry/leg_metrics.h"
#include <stdio.h>

struct gv_trace {
    struct gv_traceparent context;      /* with the id of the request's span */
    uint64_t parent_id;                 /* the client's span; 0: the trace begins here */
    uint64_t leg_ids[GV_PLAN_LEGS_MAX]; /* spans of the current attempt */
    uint64_t wall_offset_us;            /* from the monotonic clock to the wall clock */
    char leg_urls[GV_PLAN_LEGS_MAX][GV_OTLP_TEXT_BYTES]; /* of the current attempt, without query */
};

struct gv_trace *gv_trace_copy(const struct gv_trace *trace)
{
    struct gv_trace *copy = gv_mem_new(GV_MEM_REQUEST, sizeof *copy);
    if (copy != NULL) {
        *copy = *trace;
    }
    return copy;
}

static uint64_t new_id(struct gv_request *request)
{
    uint64_t id = gv_prng_next(&request->proxy->prng);
    return id != 0 ? id : 1;
}

void gv_trace_begin(struct gv_request *request)
{
    struct gv_proxy *proxy = request->proxy;
    if (proxy->exporter == NULL) {
        return;
    }
    const struct gv_config *config = proxy->shared->config;
    struct gv_traceparent parent = {.span_id = 0};
    bool has_parent = gv_traceparent_find(&request->client->head, &parent);
    bool is_sampled = has_parent && !config->trace_ignore_parent
                          ? (parent.flags & GV_TRACEPARENT_SAMPLED) != 0
                          : gv_prng_unit(&proxy->prng) < config->trace_sampling_ratio;
    struct gv_trace *trace = is_sampled ? gv_mem_new(GV_MEM_REQUEST, sizeof *trace) : NULL;
    if (trace == NULL) {
        return;
    }
    trace->parent_id = parent.span_id;
    trace->context = parent;
    trace->context.flags |= GV_TRACEPARENT_SAMPLED;
    trace->context.span_id = new_id(request);
    if (!has_parent) {
        trace->context.trace_id[0] = new_id(request);
        trace->context.trace_id[1] = new_id(request);
    }
    trace->wall_offset_us = gv_clock_wall_ms() * 1000 - gv_clock_us();
    request->trace = trace;
}

/* ---- propagation ---- */

bool gv_trace_replaces_header(const struct gv_trace *trace, struct gv_slice name)
{
    /* A tracestate without a valid traceparent belongs to another trace. */
    return gv_slice_equal_nocase(name, gv_slice_text("traceparent")) ||
           (trace->parent_id == 0 && gv_slice_equal_nocase(name, gv_slice_text("tracestate")));
}

/* Copy the URL for the span out of the request line, "METHOD TARGET HTTP/1.1", because the head of
 * the leg is freed before its span ends. */
static void keep_url(const struct gv_leg *leg, char url[GV_OTLP_TEXT_BYTES])
{
    struct gv_slice head = gv_buf_slice(&leg->head);
    const uint8_t *path = gv_slice_find(head, gv_slice_text("/"));
    GV_ASSERT(path != NULL);
    const uint8_t *end = path;
    while (end < head.data + head.len && *end != '?' && *end != ' ') {
        end += 1;
    }
    (void)snprintf(url, GV_OTLP_TEXT_BYTES, "%s://%s%.*s", leg->endpoint->uri.scheme,
                   leg->endpoint->uri.authority, (int)(end - path), (const char *)path);
}

enum gv_err gv_trace_append_header(struct gv_request *request, struct gv_leg *leg)
{
    keep_url(leg, request->trace->leg_urls[leg - request->legs]);
    char value[GV_TRACEPARENT_BYTES];
    struct gv_traceparent context = request->trace->context;
    context.span_id = new_id(request);
    request->trace->leg_ids[leg - request->legs] = context.span_id;
    gv_traceparent_format(&context, value);
    return gv_writer_header(&leg->head, gv_slice_text("traceparent"), gv_slice_text(value));
}

/* ---- spans ---- */

/* The times of `span` are those of the monotonic clock. */
static void export_span(struct gv_request *request, struct gv_otlp_span span)
{
    const struct gv_trace *trace = request->trace;
    if (request->proxy->exporter == NULL) {
        return; /* the proxy is closing */
    }
    memcpy(span.trace_id, trace->context.trace_id, sizeof span.trace_id);
    span.start_us += trace->wall_offset_us;
    span.end_us += trace->wall_offset_us;
    if (trace->parent_id != 0) {
        span.state = gv_head_find(&request->client->head, "tracestate");
    }
    gv_exporter_add(request->proxy->exporter, &span);
}

/* A phase that never began (`from_us` is 0) has no span. One that never finished (`to_us` is 0)
 * ends with its parent. */
static void export_phase(struct gv_request *request, const struct gv_otlp_span *parent,
                         const char *name, uint64_t from_us, uint64_t to_us)
{
    if (from_us > 0) {
        export_span(request, (struct gv_otlp_span){.id = new_id(request),
                                                   .parent_id = parent->id,
                                                   .name = name,
                                                   .kind = GV_OTLP_INTERNAL,
                                                   .start_us = from_us,
                                                   .end_us = to_us > 0 ? to_us : parent->end_us});
    }
}

static void describe_leg(const struct gv_leg *leg, struct gv_otlp_attributes *to)
{
    const struct gv_decision *decision = &leg->reservation.decision;
    gv_otlp_add_text(to, "server.address", leg->endpoint->uri.host);
    gv_otlp_add_number(to, "server.port", leg->endpoint->uri.port);
    if (leg->has_head) {
        gv_otlp_add_number(to, "http.response.status_code", leg->answer.status);
    }
    gv_otlp_add_text(to, "grapevine.worker", leg->endpoint->url);
    if (gv_leg_rank(leg) >= 0) {
        gv_otlp_add_number(to, "grapevine.dp_rank", (uint32_t)gv_leg_rank(leg));
    }
    gv_otlp_add_text(to, "grapevine.policy", decision->policy);
    gv_otlp_add_text(to, "grapevine.rule", gv_rule_name(decision->rule));
    gv_otlp_add_number(to, "grapevine.prompt_blocks", decision->block_count);
    gv_otlp_add_number(to, "grapevine.matched_blocks", decision->depth);
    gv_otlp_add_number(to, "grapevine.worker_load", gv_decision_worker_load(decision));
}

void gv_trace_end_leg(struct gv_request *request, const struct gv_leg *leg)
{
    const struct gv_upstream *upstream = &leg->upstream;
    const struct gv_plan *plan = &request->plan;
    ptrdiff_t i = leg - request->legs;
    uint64_t now_us = gv_clock_us();
    enum gv_attempt_outcome outcome = gv_leg_metrics_outcome(leg);
    struct gv_otlp_attributes attributes = {.count = 0};
    struct gv_otlp_span span = {
        .id = request->trace->leg_ids[i],
        .parent_id = request->trace->context.span_id,
        .name = plan->leg_count == 2 ? gv_pool_name(plan->legs[i].pool) : "attempt",
        .kind = GV_OTLP_OUTBOUND,
        .start_us = upstream->begun_us > 0 ? upstream->begun_us : now_us,
        .end_us = now_us,
        .attributes = &attributes,
    };
    if (outcome == GV_ATTEMPT_ERROR || outcome == GV_ATTEMPT_REJECTED) {
        span.error = gv_cause_name(leg->cause != GV_CAUSE_NONE ? leg->cause : GV_CAUSE_STATUS);
    }
    gv_otlp_add_bytes(&attributes, "http.request.method", request->client->head.method_text);
    gv_otlp_add_text(&attributes, "url.full", request->trace->leg_urls[i]);
    describe_leg(leg, &attributes);
    gv_otlp_add_text(&attributes, "grapevine.outcome", gv_attempt_outcome_name(outcome));
    gv_otlp_add_text(&attributes, "error.type", span.error);
    export_span(request, span);
    uint64_t first_byte_at_us = leg->first_byte_us > 0 ? upstream->sent_us + leg->first_byte_us : 0;
    export_phase(request, &span, "connect", span.start_us, upstream->sent_us);
    export_phase(request, &span, "first_byte", upstream->sent_us, first_byte_at_us);
    export_phase(request, &span, "stream", first_byte_at_us, now_us);
}

/* Who has computed the response: a provider, or else the kind of engine. The conventions have names
 * for some providers, allow others, and require one also if the node has responded itself. */
static const char *provider_name_of(const struct gv_request *request)
{
    if (request->plan.provider != NULL) {
        const struct gv_provider *provider = request->plan.provider->provider;
        const char *kind = provider->dialect->kind;
        if (kind == NULL || strcmp(kind, GV_PROVIDER_KIND_OTHER) == 0) {
            return provider->name;
        }
        return strcmp(kind, "gemini") == 0 ? "gcp.gemini" : kind;
    }
    const struct gv_engine *engine = request->retry.attempt > 0 ? request->legs[0].kind : NULL;
    return engine != NULL && engine->name[0] != '\0' ? engine->name : "grapevine";
}

static void describe_inference(const struct gv_request *request, struct gv_otlp_attributes *to)
{
    static const char *const counts[GV_USAGE_COUNT] = {
        [GV_USAGE_CACHED] = "gen_ai.usage.cache_read.input_tokens",
        [GV_USAGE_PROMPT] = "gen_ai.usage.input_tokens",
        [GV_USAGE_OUTPUT] = "gen_ai.usage.output_tokens",
    };
    enum gv_pool pool;
    struct gv_slice model;
    const char *operation = gv_api_get(request->client->api)->operation;
    gv_otlp_add_text(to, "gen_ai.operation.name", operation);
    gv_otlp_add_text(to, "gen_ai.provider.name",
                     operation != NULL ? provider_name_of(request) : NULL);
    if (request->plan.leg_count > 0 &&
        gv_key_split(gv_slice_text(request->plan.legs[0].key), &pool, &model) == GV_OK) {
        gv_otlp_add_bytes(to, "gen_ai.request.model", model);
    }
    for (int i = 0; i < GV_USAGE_COUNT; i++) {
        if (request->usage.found[i]) {
            gv_otlp_add_number(to, counts[i], request->usage.tokens[i]);
        }
    }
}

/* By the conventions, a 4xx is the client's failure and not that of the span. */
static const char *error_of(const struct gv_access_record *record)
{
    bool is_refused = record->outcome == GV_OUTCOME_REFUSED && record->status != 429;
    bool is_relayed = is_refused || record->outcome == GV_OUTCOME_FAILED;
    if (record->status < 500 && !is_relayed && record->outcome != GV_OUTCOME_CUT) {
        return NULL;
    }
    return is_relayed && record->status >= 500 ? gv_cause_name(GV_CAUSE_STATUS)
                                               : gv_access_outcome_name(record);
}

void gv_trace_end(struct gv_request *request, const struct gv_access_record *record)
{
    /* Other paths may hold ids, and the names of spans must be few. */
    char name[64];
    char session[GV_SESSION_ID_BYTES];
    int route_len = gv_api_get(request->client->api)->is_opaque ? 0 : (int)record->path.len;
    (void)snprintf(name, sizeof name, "%s%s%.*s", gv_method_name(request->client->head.method),
                   route_len > 0 ? " " : "", route_len, (const char *)record->path.data);
    struct gv_otlp_attributes attributes = {.count = 0};
    struct gv_otlp_span span = {
        .id = request->trace->context.span_id,
        .parent_id = request->trace->parent_id,
        .name = name,
        .kind = GV_OTLP_INBOUND,
        .start_us = request->client->started_us,
        .end_us = gv_clock_us(),
        .error = error_of(record),
        .attributes = &attributes,
    };
    gv_otlp_add_bytes(&attributes, "http.request.method", record->method);
    gv_otlp_add_text(&attributes, "url.scheme",
                     request->proxy->shared->client_tls != NULL ? "https" : "http");
    gv_otlp_add_bytes(&attributes, "url.path", record->path);
    gv_otlp_add_number(&attributes, "http.response.status_code", record->status);
    gv_otlp_add_text(&attributes, "error.type", span.error);
    gv_otlp_add_text(&attributes, "grapevine.outcome", gv_access_outcome_name(record));
    gv_otlp_add_text(&attributes, "grapevine.request_id", record->request_id);
    gv_otlp_add_text(&attributes, "grapevine.session",
                     gv_session_id_format(record->session, session));
    gv_otlp_add_text(&attributes, "grapevine.tenant", record->tenant);
    gv_otlp_add_number(&attributes, "grapevine.retries", record->retry_count);
    gv_otlp_add_text(&attributes, "grapevine.class", record->priority);
    gv_otlp_add_text(&attributes, "grapevine.queue_reason", record->queue_reason);
    describe_inference(request, &attributes);
    export_span(request, span);
    export_phase(request, &span, "wait", span.start_us, request->gate.opened_us);
    export_phase(request, &span, "decide", request->gate.opened_us, request->placing.decided_us);
    const struct gv_queueing *queueing = &request->queueing;
    export_phase(request, &span, "queue", queueing->began_us,
                 queueing->began_us + queueing->last_us);
}
