/* exporter.c - see exporter.h. */
#include "proxy/telemetry/exporter.h"

#include "grapevine/base/log.h"
#include "grapevine/base/metric.h"
#include "grapevine/upstream/http_call.h"
#include <stdio.h>

#define BATCH_BYTES    (128u * 1024) /* a batch of this size takes no further span */
#define SPAN_BYTES     (64u * 1024)  /* enough for the largest span as JSON */
#define ANSWER_BYTES   4096u
#define BATCH_DELAY_MS 500u
#define TIMEOUT_MS     10000u /* the default of OpenTelemetry's exporters */
#define BACKOFF_MIN_MS 250u
#define BACKOFF_MAX_MS 16000u
/* Limit of monitoring, in seconds: The `Retry-After` of a trace collector that is obeyed. Beyond:
 * The node sends again after this time. */
#define RETRY_AFTER_MAX_S 300u
/* Limit of monitoring, in ms: The wait of a stopping node for its last spans to be sent. Beyond:
 * These spans are lost. */
#define FLUSH_MS       2000u
#define WARNING_GAP_MS 60000u

enum result {
    RESULT_SENT = 0,
    RESULT_REJECTED,
    RESULT_DROPPED,
    RESULT_COUNT
};

GV_METRIC(
    spans_family, COUNTER, "gv_trace_spans_total",
    "Spans that were sent, rejected by the collector, or dropped because the queue was full.",
    .labels = {"result"}, GV_METRIC_SLOTS(RESULT_COUNT), .shown = GV_SHOWN_ONCE_USED,
    .remark = "`result` is `sent`, `rejected` or `dropped`; the queue has --otel-queue-bytes.");
GV_METRIC(failures_family, COUNTER, "gv_trace_export_failures_total",
          "Requests to the collector that failed.", .shown = GV_SHOWN_ONCE_USED);

static void count_spans(enum result result, uint64_t count)
{
    static const char *const results[RESULT_COUNT] = {"sent", "rejected", "dropped"};
    gv_metric_add(GV_CELL_AT(spans_family, result, results[result]), count);
}

struct batch {
    struct gv_list link; /* in exporter->batches */
    struct gv_buf json;  /* owned; a whole request once it is sealed */
    uint64_t span_count;
    size_t span_bytes;
    uint64_t due_at_ms;
};

struct gv_exporter {
    struct gv_http_client *client; /* owned */
    struct gv_list batches;        /* owned, the oldest first */
    struct gv_buf beginning;       /* owned: what precedes the spans in every batch */
    struct gv_buf span;            /* owned: the span that is being encoded */
    struct gv_loop *loop;          /* borrowed, as all that follows */
    const char *api_key;
    const struct gv_config_list *headers;
    struct batch *filling;      /* the last batch; NULL: all are sealed */
    struct gv_worker collector; /* only its URL is set */
    size_t queued_bytes;        /* of spans */
    size_t queue_max_bytes;
    bool is_sending; /* the first batch */
    uint64_t backoff_ms;
    uint64_t retry_at_ms;
    uint64_t quiet_until_ms; /* the collector's Retry-After; even a flush waits for it */
    uint64_t warn_at_ms;     /* no warning before */
    uint64_t flush_until_ms; /* 0: gv_exporter_flush() was not called */
};

/* ---- the queue ---- */

static struct batch *first_batch(struct gv_exporter *exporter)
{
    struct gv_list *first = gv_list_first(&exporter->batches);
    return first != NULL ? GV_CONTAINER(first, struct batch, link) : NULL;
}

static void remove_batch(struct gv_exporter *exporter, struct batch *batch)
{
    exporter->queued_bytes -= batch->span_bytes;
    gv_list_remove(&batch->link);
    gv_buf_deinit(&batch->json);
    gv_mem_free(GV_MEM_GENERAL, batch);
}

static void append_reserved(struct batch *batch, struct gv_slice bytes)
{
    enum gv_err err = gv_buf_append(&batch->json, bytes);
    GV_ASSERT(err == GV_OK);
}

static void seal(struct gv_exporter *exporter)
{
    append_reserved(exporter->filling, gv_slice_text(GV_OTLP_END));
    exporter->filling = NULL;
}

/* The batch that takes the next span, with room for it and for the end. NULL: out of memory. */
static struct batch *reserve(struct gv_exporter *exporter, size_t span_bytes)
{
    uint8_t *where;
    size_t bytes = 1 + span_bytes + sizeof GV_OTLP_END;
    struct batch *batch = exporter->filling;
    if (batch != NULL) {
        return gv_buf_reserve(&batch->json, bytes, &where) == GV_OK ? batch : NULL;
    }
    batch = gv_mem_new(GV_MEM_GENERAL, sizeof *batch);
    if (batch == NULL) {
        return NULL;
    }
    gv_buf_init(&batch->json, GV_MEM_GENERAL, BATCH_BYTES + SPAN_BYTES);
    gv_list_init(&batch->link);
    gv_list_add(&exporter->batches, &batch->link);
    if (gv_buf_reserve(&batch->json, exporter->beginning.len + bytes, &where) != GV_OK) {
        remove_batch(exporter, batch);
        return NULL;
    }
    append_reserved(batch, gv_buf_slice(&exporter->beginning));
    batch->due_at_ms = gv_loop_now_ms(exporter->loop) + BATCH_DELAY_MS;
    exporter->filling = batch;
    return batch;
}

void gv_exporter_add(struct gv_exporter *exporter, const struct gv_otlp_span *span)
{
    gv_buf_clear(&exporter->span);
    bool fits = exporter->queued_bytes < exporter->queue_max_bytes &&
                gv_otlp_encode(&exporter->span, span) == GV_OK;
    struct batch *batch = fits ? reserve(exporter, exporter->span.len) : NULL;
    if (batch == NULL) {
        count_spans(RESULT_DROPPED, 1);
        return;
    }
    append_reserved(batch, gv_slice_text(batch->span_count > 0 ? "," : ""));
    append_reserved(batch, gv_buf_slice(&exporter->span));
    batch->span_count += 1;
    batch->span_bytes += exporter->span.len;
    exporter->queued_bytes += exporter->span.len;
    if (batch->json.len >= BATCH_BYTES || batch->span_bytes >= exporter->queue_max_bytes / 2) {
        seal(exporter);
        gv_exporter_tick(exporter);
    }
}

/* ---- sending ---- */

static const char *advice_for(uint16_t status)
{
    if (status == 401 || status == 403) {
        return "give the collector's key with --otlp-api-key-file or --otlp-headers-file";
    }
    if (status == 429 || status == 503) {
        return "the collector is overloaded or not ready; --otel-sampling-ratio sends it less";
    }
    return status / 100 == 2 ? "the collector has rejected some of the spans"
                             : "check that a collector takes OTLP over HTTP there, not gRPC";
}

static void warn(struct gv_exporter *exporter, const struct gv_http_call_response *response)
{
    uint64_t now_ms = gv_loop_now_ms(exporter->loop);
    uint16_t status = response->status;
    if (now_ms >= exporter->warn_at_ms) {
        exporter->warn_at_ms = now_ms + WARNING_GAP_MS;
        /* Event: Spans could not be sent to the OpenTelemetry collector. `why` is the collector's
         * message. */
        gv_log(GV_LOG_WARN, "trace.export_failed", GV_STR("endpoint", exporter->collector.url),
               GV_STR("cause", gv_cause_name(status != 0 ? GV_CAUSE_STATUS : response->cause)),
               GV_UINT("status", status), GV_BYTES("why", gv_otlp_message(response->body)),
               GV_STR("advice", advice_for(status)));
    }
}

static void note_failure(struct gv_exporter *exporter, const struct gv_http_call_response *response)
{
    uint64_t now_ms = gv_loop_now_ms(exporter->loop);
    uint64_t asked_s = response->retry_after_s;
    gv_metric_add(GV_CELL(failures_family, NULL), 1);
    exporter->retry_at_ms = now_ms + exporter->backoff_ms;
    exporter->backoff_ms *= exporter->backoff_ms < BACKOFF_MAX_MS ? 2 : 1;
    exporter->quiet_until_ms =
        now_ms + 1000 * (asked_s < RETRY_AFTER_MAX_S ? asked_s : RETRY_AFTER_MAX_S);
    warn(exporter, response);
}

/* As the specification of OTLP lists them; 0: there was no answer. */
static bool is_retryable(uint16_t status)
{
    return status == 0 || status == 429 || (status >= 502 && status <= 504);
}

static void on_answer(void *owner, const struct gv_http_call_response *response)
{
    struct gv_exporter *exporter = owner;
    struct batch *batch = first_batch(exporter);
    uint64_t rejected = batch->span_count;
    exporter->is_sending = false;
    if (response->status / 100 == 2) {
        uint64_t told = gv_otlp_rejected_count(response->body);
        rejected = told < rejected ? told : rejected;
        exporter->backoff_ms = BACKOFF_MIN_MS;
        if (rejected > 0) {
            warn(exporter, response);
        }
    } else {
        note_failure(exporter, response);
    }
    if (!is_retryable(response->status)) {
        count_spans(RESULT_SENT, batch->span_count - rejected);
        count_spans(RESULT_REJECTED, rejected);
        remove_batch(exporter, batch);
        gv_exporter_tick(exporter);
    }
}

void gv_exporter_tick(struct gv_exporter *exporter)
{
    struct batch *batch = exporter != NULL ? first_batch(exporter) : NULL;
    if (batch == NULL || exporter->is_sending) {
        return;
    }
    uint64_t now_ms = gv_loop_now_ms(exporter->loop);
    if (batch == exporter->filling &&
        (now_ms >= batch->due_at_ms || exporter->flush_until_ms > 0)) {
        seal(exporter);
    }
    if (batch == exporter->filling || now_ms < exporter->retry_at_ms ||
        now_ms < exporter->quiet_until_ms) {
        return;
    }
    struct gv_http_call_request request = {.worker = &exporter->collector,
                                           .api_key = exporter->api_key,
                                           .headers = exporter->headers,
                                           .method = "POST",
                                           .path = "",
                                           .json = gv_buf_slice(&batch->json),
                                           .body_max_bytes = ANSWER_BYTES,
                                           .timeout_ms = TIMEOUT_MS,
                                           .on_done = on_answer,
                                           .owner = exporter};
    exporter->is_sending = gv_http_client_call(exporter->client, &request) == GV_OK;
    if (!exporter->is_sending) {
        note_failure(exporter, &(struct gv_http_call_response){.cause = GV_CAUSE_CONNECT});
    }
}

bool gv_exporter_flush(struct gv_exporter *exporter)
{
    if (exporter == NULL || gv_list_is_empty(&exporter->batches)) {
        return true;
    }
    uint64_t now_ms = gv_loop_now_ms(exporter->loop);
    if (exporter->flush_until_ms == 0) {
        exporter->flush_until_ms = now_ms + FLUSH_MS;
        exporter->retry_at_ms = 0;
        gv_exporter_tick(exporter);
    }
    return now_ms >= exporter->flush_until_ms;
}

/* ---- opening and closing ---- */

static enum gv_err describe_node(const struct gv_proxy_shared *shared, struct gv_buf *out)
{
    struct gv_otlp_attributes resource = {.count = 0};
    gv_otlp_add_text(&resource, "service.name", shared->config->trace_service_name);
    gv_otlp_add_text(&resource, "service.version", GV_VERSION);
    gv_otlp_add_text(&resource, "service.instance.id", shared->node_name);
    gv_otlp_add_text(&resource, "grapevine.cluster", shared->config->cluster_id);
    return gv_otlp_begin(out, &resource);
}

enum gv_err gv_exporter_open(struct gv_loop *loop, const struct gv_proxy_shared *shared,
                             struct gv_exporter **out)
{
    const struct gv_config *config = shared->config;
    struct gv_exporter *exporter = gv_mem_new(GV_MEM_GENERAL, sizeof *exporter);
    if (exporter == NULL) {
        return GV_ENOMEM;
    }
    exporter->loop = loop;
    exporter->api_key = config->otlp_api_key;
    exporter->headers = &config->otlp_headers;
    exporter->queue_max_bytes = config->trace_queue_bytes / shared->loop_count;
    exporter->backoff_ms = BACKOFF_MIN_MS;
    (void)GV_CELL(failures_family, NULL); /* all series begin with 0 */
    for (enum result result = 0; result < RESULT_COUNT; result++) {
        count_spans(result, 0);
    }
    (void)snprintf(exporter->collector.url, GV_WORKER_URL_MAX, "%s", config->otlp_endpoint);
    gv_list_init(&exporter->batches);
    gv_buf_init(&exporter->beginning, GV_MEM_GENERAL, SPAN_BYTES);
    gv_buf_init(&exporter->span, GV_MEM_GENERAL, SPAN_BYTES);
    enum gv_err err = describe_node(shared, &exporter->beginning);
    if (err == GV_OK) {
        err = gv_http_client_open(loop, config, shared->worker_tls, &exporter->client);
    }
    if (err != GV_OK) {
        gv_exporter_close(exporter);
        return err;
    }
    *out = exporter;
    return GV_OK;
}

void gv_exporter_close(struct gv_exporter *exporter)
{
    if (exporter == NULL) {
        return;
    }
    gv_http_client_close(exporter->client);
    while (!gv_list_is_empty(&exporter->batches)) {
        remove_batch(exporter, first_batch(exporter));
    }
    gv_buf_deinit(&exporter->beginning);
    gv_buf_deinit(&exporter->span);
    gv_mem_free(GV_MEM_GENERAL, exporter);
}
