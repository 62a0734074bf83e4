/* test_traces.c - spans, their propagation and their queue, with a fake collector. */
#include "grapevine/base/metric.h"
#include "grapevine/routing/admission/queues.h"
#include "support/harness.h"
#include <jansson.h>

#define TRACE_ID      "0123456789abcdef00000000000000f1"
#define CLIENT_SPAN   "00000000000000a2"
#define PARENT(flags) "traceparent: 00-" TRACE_ID "-" CLIENT_SPAN "-" flags "\r\n"
#define REQUEST_SPAN  "POST " CHAT
#define SPAN_COUNT    7 /* of a request with one attempt */

static struct gv_fake *worker;
static struct gv_fake *collector;
static char endpoint[96];
static json_t *spans; /* that the collector has accepted; under its lock while it runs */
static atomic_int collector_status;
static const char *collector_answer;

static bool collect(struct gv_fake *fake, int fd)
{
    json_t *batch = NULL;
    int status = collector_status;
    pthread_mutex_lock(&fake->lock);
    json_t *body = json_loads(strstr(fake->request, "\r\n\r\n"), 0, NULL);
    if (status == 200 && json_unpack(body, "{s:[{s:[{s:o}]}]}", "resourceSpans", "scopeSpans",
                                     "spans", &batch) == 0) {
        json_array_extend(spans, batch);
    }
    json_decref(body);
    pthread_mutex_unlock(&fake->lock);
    gv_fake_answer(fd, status, collector_answer);
    return true;
}

struct counts {
    double sent, rejected, dropped;
};
static struct counts before; /* the case began */

static void add_count(void *owner, const char *const *values, const struct gv_metric *cell)
{
    struct counts *counts = owner;
    counts->sent += strcmp(values[0], "sent") == 0 ? gv_metric_value(cell) : 0;
    counts->rejected += strcmp(values[0], "rejected") == 0 ? gv_metric_value(cell) : 0;
    counts->dropped += strcmp(values[0], "dropped") == 0 ? gv_metric_value(cell) : 0;
}

static struct counts counted(void)
{
    struct counts counts = {-before.sent, -before.rejected, -before.dropped};
    gv_metric_each("gv_trace_spans_total", add_count, &counts);
    return counts;
}

static bool are_counted(int count)
{
    struct counts counts = counted();
    return counts.sent + counts.rejected + counts.dropped >= count;
}

static void prepare(gv_fake_fn worker_reply, gv_fake_fn collector_reply)
{
    before = (struct counts){0, 0, 0};
    before = counted();
    json_decref(spans);
    spans = json_array();
    collector_status = 200;
    collector_answer = "{}";
    worker = gv_rig_init_with(&rig, worker_reply);
    collector = gv_fake_start(collector_reply);
    snprintf(endpoint, sizeof endpoint, "%s/v1/traces", collector->url);
    rig.config.enable_trace = 1;
    rig.config.otlp_endpoint = endpoint;
    rig.config.trace_sampling_ratio = 1;
    rig.config.trace_queue_bytes = 1 << 22;
}

/* Wait until `count` spans are accounted for, then stop everything. */
static void stop_after(int count)
{
    GV_AWAIT(are_counted(count));
    gv_rig_stop(&rig);
}

static const char *text_of(const json_t *object, const char *key)
{
    const char *text = json_string_value(json_object_get(object, key));
    return text != NULL ? text : "";
}

static json_t *find_span(const char *name, int skipped)
{
    for (size_t i = 0; i < json_array_size(spans); i++) {
        if (strcmp(text_of(json_array_get(spans, i), "name"), name) == 0 && skipped-- == 0) {
            return json_array_get(spans, i);
        }
    }
    return NULL;
}

static bool is_inside(const json_t *child, const json_t *parent)
{
    static const char start[] = "startTimeUnixNano";
    static const char end[] = "endTimeUnixNano";
    return child != NULL &&
           strcmp(text_of(child, "parentSpanId"), text_of(parent, "spanId")) == 0 &&
           atoll(text_of(parent, start)) <= atoll(text_of(child, start)) &&
           atoll(text_of(child, start)) <= atoll(text_of(child, end)) &&
           atoll(text_of(child, end)) <= atoll(text_of(parent, end));
}

static void spans_lie_between_that_of_the_client_and_that_of_the_engine(void)
{
    char header[96];
    prepare(gv_fake_stream, collect);
    rig.config.otlp_api_key = "collector-key";
    gv_rig_start(&rig);
    CU_ASSERT_EQUAL(gv_rig_chat_with(&rig, PARENT("01") "tracestate: a=b\r\n"), 200);
    stop_after(SPAN_COUNT);
    const json_t *request = find_span(REQUEST_SPAN, 0);
    const json_t *attempt = find_span("attempt", 0);
    CU_ASSERT_STRING_EQUAL(text_of(request, "traceId"), TRACE_ID);
    CU_ASSERT_STRING_EQUAL(text_of(request, "parentSpanId"), CLIENT_SPAN);
    CU_ASSERT(is_inside(find_span("wait", 0), request));
    CU_ASSERT(is_inside(find_span("decide", 0), request));
    CU_ASSERT(is_inside(attempt, request));
    CU_ASSERT(is_inside(find_span("connect", 0), attempt));
    CU_ASSERT(is_inside(find_span("first_byte", 0), attempt));
    CU_ASSERT(is_inside(find_span("stream", 0), attempt));
    snprintf(header, sizeof header, "traceparent: 00-" TRACE_ID "-%s-01\r\n",
             text_of(attempt, "spanId"));
    GV_ASSERT_CONTAINS(worker->request, header);
    GV_ASSERT_CONTAINS(worker->request, "tracestate: a=b\r\n");
    GV_ASSERT_LACKS(worker->request, CLIENT_SPAN);
    GV_ASSERT_CONTAINS(collector->request, "POST /v1/traces HTTP");
    GV_ASSERT_CONTAINS(collector->request, "Bearer collector-key");
    GV_ASSERT_LACKS(collector->request, "hello there");
}

static void wait_for_a_worker_has_a_span(void)
{
    uint32_t index = 0;
    prepare(gv_fake_stream, collect);
    struct gv_slice url = gv_slice_text(worker->url);
    CU_ASSERT_EQUAL_FATAL(gv_queues_new(&rig.shared.queues), GV_OK);
    CU_ASSERT_EQUAL(gv_registry_set_state(rig.registry, url, GV_WORKER_NOT_READY, "", 1), GV_OK);
    CU_ASSERT_EQUAL(gv_registry_index(rig.registry, url, &index), GV_OK);
    gv_activity_note_pause(rig.activity, index, true);
    rig.config.max_wait_ms = 1;
    gv_rig_start(&rig);
    CU_ASSERT_EQUAL(gv_rig_chat_with(&rig, "x-smg-priority: bulk\r\n"), 429);
    stop_after(4);
    CU_ASSERT(is_inside(find_span("queue", 0), find_span(REQUEST_SPAN, 0)));
    GV_ASSERT_CONTAINS(collector->request, "\"grapevine.class\",\"value\":{\"stringValue\":\"bulk");
    GV_ASSERT_CONTAINS(collector->request, "queue_reason\",\"value\":{\"stringValue\":\"worker");
}

static void an_invalid_traceparent_begins_a_new_trace(void)
{
    prepare(gv_fake_hello, collect);
    gv_rig_start(&rig);
    CU_ASSERT_EQUAL(gv_rig_chat_with(&rig, "traceparent: 00-1-2-01\r\ntracestate: a=b\r\n"), 200);
    stop_after(SPAN_COUNT);
    CU_ASSERT_EQUAL(strlen(text_of(find_span(REQUEST_SPAN, 0), "traceId")), 32);
    CU_ASSERT_STRING_EQUAL(text_of(find_span(REQUEST_SPAN, 0), "parentSpanId"), "");
    GV_ASSERT_LACKS(worker->request, "tracestate");
}

static void the_client_decides_on_sampling_unless_it_is_ignored(void)
{
    static const struct {
        const char *header;
        double ratio;
        bool ignores_parent;
        bool is_traced;
    } cases[] = {{NULL, 0, false, false},        {NULL, 1, false, true},
                 {PARENT("01"), 0, false, true}, {PARENT("00"), 1, false, false},
                 {PARENT("01"), 0, true, false}, {PARENT("00"), 1, true, true}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        prepare(gv_fake_hello, collect);
        rig.config.trace_sampling_ratio = cases[i].ratio;
        rig.config.trace_ignore_parent = cases[i].ignores_parent;
        gv_rig_start(&rig);
        CU_ASSERT_EQUAL(gv_rig_chat_with(&rig, cases[i].header), 200);
        bool is_unchanged = cases[i].header != NULL ? gv_fake_was_sent(worker, cases[i].header)
                                                    : !gv_fake_was_sent(worker, "traceparent");
        CU_ASSERT_EQUAL(is_unchanged, !cases[i].is_traced);
        stop_after(0);
    }
}

static void each_attempt_has_a_span_with_its_failure(void)
{
    prepare(gv_fake_head_and_die, collect);
    struct gv_fake *second = gv_fake_start(gv_fake_head_and_die);
    gv_rig_add_worker(&rig, second->url, GV_POOL_REGULAR, GV_WORKER_READY);
    rig.config.retry_max = 2;
    gv_rig_start(&rig);
    CU_ASSERT_EQUAL(gv_rig_chat_with(&rig, NULL), 502);
    stop_after(9);
    for (int i = 0; i < 2; i++) {
        const json_t *attempt = find_span("attempt", i);
        CU_ASSERT(is_inside(attempt, find_span(REQUEST_SPAN, 0)));
        CU_ASSERT_STRING_EQUAL(text_of(json_object_get(attempt, "status"), "message"), "closed");
    }
    CU_ASSERT_PTR_NULL(find_span("stream", 0));
    CU_ASSERT_PTR_NOT_NULL(json_object_get(find_span(REQUEST_SPAN, 0), "status"));
}

static void ask_during_an_outage(uint64_t queue_bytes, int requests)
{
    prepare(gv_fake_hello, collect);
    collector_status = 503;
    rig.config.trace_queue_bytes = queue_bytes;
    gv_rig_start(&rig);
    for (int i = 0; i < requests; i++) {
        CU_ASSERT_EQUAL(gv_rig_chat_with(&rig, NULL), 200);
    }
    GV_AWAIT_THAT(collector->request_count, >=, 2);
    collector_status = 200;
    stop_after(requests * SPAN_COUNT);
}

static void spans_outlast_an_outage_as_far_as_the_queue_holds_them(void)
{
    ask_during_an_outage(1 << 22, 100); /* several batches */
    CU_ASSERT_EQUAL(json_array_size(spans), 100 * SPAN_COUNT);
    ask_during_an_outage(8192, 20);
    GV_ASSERT_THAT(counted().sent, >=, SPAN_COUNT);
    GV_ASSERT_THAT(counted().dropped, >=, 15 * SPAN_COUNT);
    CU_ASSERT_EQUAL((double)json_array_size(spans), counted().sent);
}

static void rejected_spans_are_counted_and_not_sent_again(void)
{
    prepare(gv_fake_hello, collect);
    collector_status = 400;
    collector_answer = "{\"partialSuccess\":{\"rejectedSpans\":\"2\"}}";
    gv_rig_start(&rig);
    CU_ASSERT_EQUAL(gv_rig_chat_with(&rig, NULL), 200);
    GV_AWAIT(are_counted(SPAN_COUNT));
    collector_status = 200;
    CU_ASSERT_EQUAL(gv_rig_chat_with(&rig, NULL), 200);
    stop_after(2 * SPAN_COUNT);
    CU_ASSERT_EQUAL(counted().rejected, SPAN_COUNT + 2);
    CU_ASSERT_EQUAL(collector->request_count, 2);
}

static void a_drain_sends_the_last_spans_and_ends_without_an_answer(void)
{
    prepare(gv_fake_hello, gv_fake_never);
    gv_rig_start(&rig);
    CU_ASSERT_EQUAL(gv_rig_chat_with(&rig, NULL), 200);
    gv_proxy_drain(rig.proxy, 0, gv_rig_on_drained, &rig);
    GV_AWAIT(atomic_load(&rig.drained));
    stop_after(0);
    GV_ASSERT_CONTAINS(collector->request, REQUEST_SPAN);
}

GV_VIRTUAL_SUITE("traces", GV_CASE(spans_lie_between_that_of_the_client_and_that_of_the_engine),
                 GV_CASE(wait_for_a_worker_has_a_span),
                 GV_CASE(an_invalid_traceparent_begins_a_new_trace),
                 GV_CASE(the_client_decides_on_sampling_unless_it_is_ignored),
                 GV_CASE(each_attempt_has_a_span_with_its_failure),
                 GV_CASE(spans_outlast_an_outage_as_far_as_the_queue_holds_them),
                 GV_CASE(rejected_spans_are_counted_and_not_sent_again),
                 GV_CASE(a_drain_sends_the_last_spans_and_ends_without_an_answer))
