/*
 * test_phases.c - what holds across the phases of a request: it may wait between any two, and each
 * attempt begins anew.
 */
#include "grapevine/api/effort.h"
#include "grapevine/proxy/concurrency_limit.h"
#include "grapevine/proxy/explain.h"
#include "proxy/read/upload.h"
#include "support/harness.h"

#define ITEMS_OF_A_LARGE_BODY (2 * GV_EFFORT_LOW_ITEMS) /* it is read on another thread */

static void add_fake(enum gv_pool pool)
{
    gv_rig_add_worker(&rig, gv_fakes[pool].url, pool, GV_WORKER_READY);
}

/* ---- waiting at the gate ---- */

/* Start a node whose only permit the test holds, and a fake for each pool. */
static void start_full(const char *pd_protocol)
{
    static char protocol[16];
    struct gv_waiter unused = {.on_admitted = NULL};
    struct gv_concurrency_limits limits = {.running_max = 1, .waiting_max = 1};
    gv_rig_init(&rig);
    (void)snprintf(protocol, sizeof protocol, "%s", pd_protocol);
    rig.config.pd_protocol = protocol;
    rig.config.queue_timeout_ms = 600000;
    rig.config.max_payload_bytes = 1u << 20;
    CU_ASSERT_EQUAL_FATAL(gv_concurrency_new(limits, gv_clock_us(), &rig.shared.concurrency),
                          GV_OK);
    CU_ASSERT_EQUAL(gv_concurrency_enter(rig.shared.concurrency, &unused, gv_clock_us()),
                    GV_CONCURRENCY_ADMITTED);
    for (int pool = 0; pool < GV_POOL_COUNT; pool++) {
        gv_fake_start(gv_fake_hello);
    }
    gv_rig_start(&rig);
}

static bool has_waiters(void *count)
{
    struct gv_concurrency_stats stats;
    gv_concurrency_stats(rig.shared.concurrency, &stats);
    return stats.waiting == *(uint32_t *)count;
}

static void stop_full(void)
{
    struct gv_concurrency_stats stats;
    gv_rig_stop(&rig);
    gv_concurrency_stats(rig.shared.concurrency, &stats);
    CU_ASSERT_EQUAL(stats.running, 0);
    CU_ASSERT_EQUAL(stats.waiting, 0);
    gv_concurrency_free(rig.shared.concurrency);
}

/* Send a chat that has `members` and so many numbers, and wait until it is queued. */
static int queue_chat(const char *members, uint32_t items)
{
    static char body[4 * ITEMS_OF_A_LARGE_BODY];
    char *at = stpcpy(stpcpy(stpcpy(body, "{"), members), "\"messages\":[],\"numbers\":[");
    for (uint32_t i = 0; i < items; i++) {
        at = stpcpy(at, "1,");
    }
    (void)stpcpy(at, "1]}");
    CU_ASSERT_EQUAL(gv_effort_is_low(gv_slice_text(body)), items == 0);
    int fd = gv_talk_post(rig.port, CHAT, body);
    CU_ASSERT_FATAL(gv_test_await(has_waiters, &(uint32_t){1}, 0));
    return fd;
}

/* Give the permit to the request on `fd`, and check its answer. */
static void let_through(int fd, int status, const char *text)
{
    gv_concurrency_leave(rig.shared.concurrency, gv_clock_us());
    struct gv_reply reply = gv_talk_finish(fd);
    GV_ASSERT_REPLY(reply, status, text);
}

static void check_workers_after_wait(const char *protocol, bool is_pair, bool is_late,
                                     uint32_t items)
{
    int fd = -1;
    start_full(protocol);
    for (int step = 0; step < 2; step++) {
        if (step == !is_late) {
            fd = queue_chat("\"model\":\"m\",\"max_tokens\":77,", items);
        } else if (is_pair) {
            add_fake(GV_POOL_PREFILL);
            add_fake(GV_POOL_DECODE);
        } else {
            add_fake(GV_POOL_REGULAR);
        }
    }
    let_through(fd, 200, "");
    char tokens[16];
    gv_fake_number(&gv_fakes[is_pair ? GV_POOL_DECODE : GV_POOL_REGULAR], "\"max_tokens\":", tokens,
                   sizeof tokens);
    CU_ASSERT_STRING_EQUAL(tokens, "77");
    if (is_pair && strcmp(protocol, "vllm") == 0) {
        gv_fake_number(&gv_fakes[GV_POOL_PREFILL], "\"max_tokens\":", tokens, sizeof tokens);
        CU_ASSERT_STRING_EQUAL(tokens, "1");
        CU_ASSERT_FALSE(gv_fake_was_sent(&gv_fakes[GV_POOL_PREFILL], "\"max_tokens\":77"));
    }
    stop_full();
}

static void request_that_has_waited_goes_to_the_workers_that_there_are_then(void)
{
    for (unsigned i = 0; i < 16; i++) {
        check_workers_after_wait(i & 1 ? "vllm" : "sglang", i & 2, i & 4,
                                 i & 8 ? ITEMS_OF_A_LARGE_BODY : 0);
    }
}

static void bad_body_that_has_waited_gets_its_error_with_the_reason(void)
{
    for (uint32_t items = 0; items <= ITEMS_OF_A_LARGE_BODY; items += ITEMS_OF_A_LARGE_BODY) {
        start_full("sglang");
        add_fake(GV_POOL_REGULAR);
        let_through(queue_chat("\"model\":7,", items), 400, "not a string");
        stop_full();
    }
}

static void client_that_leaves_the_queue_leaves_nothing_behind(void)
{
    for (uint32_t items = 0; items <= ITEMS_OF_A_LARGE_BODY; items += ITEMS_OF_A_LARGE_BODY) {
        start_full("vllm");
        add_fake(GV_POOL_PREFILL);
        add_fake(GV_POOL_DECODE);
        gv_talk_reset(queue_chat("\"model\":\"m\",", items));
        CU_ASSERT(gv_test_await(has_waiters, &(uint32_t){0}, 0));
        gv_concurrency_leave(rig.shared.concurrency, gv_clock_us());
        CU_ASSERT_EQUAL(atomic_load(&gv_fakes[GV_POOL_PREFILL].request_count), 0);
        stop_full();
    }
}

/* The name is a part of the body, which moves as it grows. */
static void upload_that_goes_on_while_it_waits_keeps_its_model(void)
{
    static char sound[GV_UPLOAD_FIRST_BYTES + 1];
    static const char *const models[] = {"other", "m"};
    static const char form[] = "--b\r\nContent-Disposition: form-data; name=\"model\"\r\n\r\nm\r\n"
                               "--b\r\nContent-Disposition: form-data; name=\"file\"\r\n\r\n";
    char size[32];
    start_full("sglang");
    for (int i = 0; i < 2; i++) {
        struct gv_worker worker = {
            .state = GV_WORKER_READY, .model_count = 1, .models = &models[i]};
        (void)snprintf(worker.url, sizeof worker.url, "%s", gv_fakes[i].url);
        CU_ASSERT_EQUAL_FATAL(gv_registry_put(rig.registry, &worker), GV_OK);
    }
    memset(sound, 'x', sizeof sound - 1);
    int fd = gv_talk_connect(rig.port);
    CU_ASSERT(gv_talk_send_text(fd, "POST /v1/audio/transcriptions HTTP/1.1\r\nHost: a\r\n"
                                    "Content-Type: multipart/form-data; boundary=b\r\n"
                                    "Transfer-Encoding: chunked\r\n\r\n"));
    (void)snprintf(size, sizeof size, "%zx\r\n", strlen(form) + 3 * strlen(sound));
    CU_ASSERT(gv_talk_send_text(fd, size) && gv_talk_send_text(fd, form) &&
              gv_talk_send_text(fd, sound));
    CU_ASSERT_FATAL(gv_test_await(has_waiters, &(uint32_t){1}, 0));
    CU_ASSERT(gv_talk_send_text(fd, sound) && gv_talk_send_text(fd, sound));
    CU_ASSERT(gv_talk_says(rig.port, "/health", "OK")); /* the loop has read on meanwhile */
    let_through(fd, 200, ""); /* the fake answers at the head of a chunked request */
    CU_ASSERT_EQUAL(atomic_load(&gv_fakes[0].request_count), 0);
    stop_full();
}

/* ---- attempts ---- */

/* The first answer of all breaks behind its id. */
static bool reply_stored(struct gv_fake *fake, int fd)
{
    static atomic_bool has_broken;
    bool breaks = !atomic_exchange(&has_broken, true);
    (void)fake;
    gv_fake_say(fd, "HTTP/1.1 200 OK\r\nContent-Length: 15\r\n\r\n");
    gv_fake_say(fd, breaks ? "{\"id\":\"resp_1\"" : "{\"id\":\"resp_2\"}");
    return !breaks;
}

static void explain(const char *path, const char *body, struct gv_explain *result)
{
    enum gv_api api;
    struct gv_explain_headers none = {.routing_key = gv_slice_text("")};
    CU_ASSERT_FATAL(gv_api_find(gv_slice_text(path), &api));
    CU_ASSERT_EQUAL_FATAL(gv_explain_init(result, &rig.shared, api, gv_slice_text(body), none),
                          GV_OK);
}

static void id_of_a_response_is_that_of_the_attempt_that_made_it(void)
{
    struct gv_explain next;
    char worker[GV_WORKER_URL_MAX];
    gv_rig_init(&rig);
    for (int i = 0; i < GV_POOL_COUNT; i++) {
        gv_fake_start(reply_stored);
        gv_rig_add_worker(&rig, gv_fakes[i].url, GV_POOL_REGULAR, GV_WORKER_READY);
    }
    gv_rig_start(&rig);
    struct gv_reply reply =
        gv_talk_ask(rig.port, "POST", "/v1/responses", NULL, "{\"input\":\"a\"}");
    CU_ASSERT_STRING_EQUAL(reply.body, "{\"id\":\"resp_2\"}");
    CU_ASSERT(gv_reply_header(&reply, "x-grapevine-worker", worker, sizeof worker));
    explain("/v1/responses", "{\"input\":\"b\",\"previous_response_id\":\"resp_2\"}", &next);
    CU_ASSERT_STRING_EQUAL(next.legs[0].worker, worker);
    CU_ASSERT_EQUAL(next.legs[0].decision.eligible_count, 1);
    gv_explain_deinit(&next);
    gv_rig_stop(&rig);
}

static void explain_names_the_worker_of_a_request_while_breakers_are_open(void)
{
    gv_rig_init(&rig);
    rig.config.cb_failure_threshold = 1;
    rig.config.panic_per_second = 1000;
    for (int i = 0; i < GV_POOL_COUNT; i++) {
        gv_fake_start(gv_fake_hello);
        gv_rig_add_worker(&rig, gv_fakes[i].url, GV_POOL_REGULAR, GV_WORKER_READY);
    }
    gv_rig_start(&rig);
    for (uint32_t open = 0; open < GV_POOL_COUNT; open++) {
        bool panics = open + 1 == GV_POOL_COUNT;
        (void)gv_breakers_note_host_failure(rig.breakers, open, gv_clock_us() / 1000);
        CU_ASSERT_EQUAL_FATAL(gv_breakers_state(rig.breakers, open), GV_BREAKER_OPEN);
        for (uint32_t i = 0; i < (panics ? 1 : 20); i++) {
            char body[64];
            char worker[GV_WORKER_URL_MAX];
            struct gv_explain named;
            (void)snprintf(body, sizeof body, "{\"prompt\":\"%u and %u\"}", i, open);
            explain("/v1/completions", body, &named);
            struct gv_reply reply = gv_talk_ask(rig.port, "POST", "/v1/completions", NULL, body);
            CU_ASSERT(gv_reply_header(&reply, "x-grapevine-worker", worker, sizeof worker));
            CU_ASSERT_STRING_EQUAL(named.legs[0].worker, worker);
            CU_ASSERT_EQUAL(named.legs[0].panics, panics);
            gv_explain_deinit(&named);
            CU_ASSERT(gv_test_await(gv_rig_is_unloaded, &rig, 0));
        }
    }
    gv_rig_stop(&rig);
}

GV_SUITE("integration/phases",
         GV_CASE(request_that_has_waited_goes_to_the_workers_that_there_are_then),
         GV_CASE(bad_body_that_has_waited_gets_its_error_with_the_reason),
         GV_CASE(client_that_leaves_the_queue_leaves_nothing_behind),
         GV_CASE(upload_that_goes_on_while_it_waits_keeps_its_model),
         GV_CASE(id_of_a_response_is_that_of_the_attempt_that_made_it),
         GV_CASE(explain_names_the_worker_of_a_request_while_breakers_are_open))
