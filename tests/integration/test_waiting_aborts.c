/*
 * test_waiting_aborts.c - an operator's abort ends the requests that wait in the node, wherever
 * they wait, as an engine ends those in its own queue.
 */
#include "grapevine/proxy/abort_log.h"
#include "support/h2_talk.h"
#include "waiting_fixture.h"

#include <jansson.h>

#define GENERATE "/generate"
#define ALL      ""

static void prepare(void)
{
    init(1);
    CU_ASSERT_EQUAL_FATAL(gv_abort_log_new(&rig.shared.abort_log), GV_OK);
}

static void begin(void)
{
    prepare();
    start();
    close_queue();
}

static void end(void)
{
    stop();
    gv_abort_log_free(rig.shared.abort_log);
}

static void abort_waiting(const char *rid, const char *model)
{
    struct gv_slice models = gv_slice_of(model, model[0] != '\0' ? strlen(model) + 1 : 0);
    CU_ASSERT_EQUAL(
        gv_abort_log_add(rig.shared.abort_log,
                         (struct gv_abort_scope){.rid = gv_slice_text(rid), .models = models}),
        GV_OK);
}

/* Queue a request for /generate that also has `members`, each with a comma behind it. */
static int enqueue_with(int user, const char *members)
{
    static char body[COLD_BYTES + 1000];
    uint32_t before = waiting();
    (void)snprintf(body, sizeof body, "{%s%.4400s", members,
                   body_of((struct ask){.user = user, .api = GV_ANSWERS_GENERATE}) + 1);
    int fd = gv_talk_post_with(loops[user % LOOPS].port, GENERATE, NULL, body);
    GV_AWAIT_THAT(waiting(), ==, before + 1);
    return fd;
}

static bool is_aborted(int fd)
{
    struct gv_reply reply = gv_talk_read(fd);
    close(fd);
    return reply.status == 200 && reply.whole && strstr(reply.body, "\"abort\"") != NULL;
}

/* The finish reason in the JSON at `text`, which other bytes may follow. */
static bool has_abort_reason(const char *text)
{
    const char *reason = "";
    json_t *json = json_loads(text, JSON_DISABLE_EOF_CHECK, NULL);
    (void)(json_unpack(json, "{s:[{s:s}]}", "choices", "finish_reason", &reason) == 0 ||
           json_unpack(json, "{s:{s:{s:s}}}", "meta_info", "finish_reason", "type", &reason) == 0);
    bool has = strcmp(reason, "abort") == 0;
    json_decref(json);
    return has;
}

static void expect_end(int fd, int api, bool is_stream, bool has_head)
{
    char text[1024];
    struct gv_reply reply = gv_talk_read(fd);
    bool is_failed_stream = api >= GV_ANSWERS_MESSAGES && has_head;
    CU_ASSERT_EQUAL(reply.has_end, !is_failed_stream);
    if (api >= GV_ANSWERS_MESSAGES) {
        GV_ASSERT_REPLY(reply, has_head ? 200 : 410, "an operator has aborted");
    } else if (is_stream) {
        const char *event = strstr(reply.body, "data: {");
        GV_ASSERT_HEADER(&reply, "content-type", "text/event-stream; charset=utf-8");
        CU_ASSERT_EQUAL_FATAL(reply.status, 200);
        CU_ASSERT_PTR_NOT_NULL_FATAL(event);
        CU_ASSERT_FATAL(has_abort_reason(event + 6));
        CU_ASSERT_STRING_EQUAL(strchr(event, '\n'), "\n\ndata: [DONE]\n\n");
    } else {
        GV_ASSERT_HEADER(&reply, "content-type", "application/json");
        CU_ASSERT_EQUAL(reply.status, 200);
        CU_ASSERT(has_abort_reason(reply.body));
    }
    if (!is_failed_stream) {
        CU_ASSERT(gv_talk_send_text(fd, "GET /liveness HTTP/1.1\r\nHost: a\r\n\r\n"));
        CU_ASSERT(gv_talk_read_until(fd, "HTTP/1.1 200", text, sizeof text));
    }
    close(fd);
}

static void abort_every_api(bool keeps_alive)
{
    int fds[2 * GV_ANSWERS_APIS];
    long before = exits("aborted");
    prepare();
    rig.config.sse_keepalive_ms = keeps_alive ? 1 : 0;
    start();
    close_queue();
    for (int i = 0; i < 2 * GV_ANSWERS_APIS; i++) {
        fds[i] = ENQUEUE(.user = i + 1, .api = (enum gv_answers_api)(i / 2),
                         .is_stream = i % 2 == 1, .headers = "x-request-id: a\"b\\\r\n");
    }
    for (int i = 1; i < 2 * GV_ANSWERS_APIS && keeps_alive; i += 2) {
        GV_AWAIT(gv_talk_has_arrived(fds[i]));
    }
    abort_waiting(ALL, ALL);
    for (int i = 0; i < 2 * GV_ANSWERS_APIS; i++) {
        expect_end(fds[i], i / 2, i % 2 == 1, keeps_alive && i % 2 == 1);
    }
    CU_ASSERT_EQUAL(arrival_count, 0);
    CU_ASSERT_EQUAL(waiting(), 0);
    CU_ASSERT_EQUAL(exits("aborted") - before, 2 * GV_ANSWERS_APIS);
    end();
}

static void every_api_gets_its_finish_reason_or_an_error_and_the_connection_goes_on(void)
{
    abort_every_api(false);
    abort_every_api(true);
}

static void streams_of_http2_and_http10_end_too(void)
{
    static struct gv_h2_talk talk;
    char text[COLD_BYTES + 1000];
    begin();
    const char *body = body_of((struct ask){.user = 1, .is_stream = true});
    int old = gv_talk_connect(rig.port);
    (void)snprintf(text, sizeof text,
                   "POST " CHAT " HTTP/1.0\r\nConnection: keep-alive\r\n"
                   "Content-Length: %zu\r\n\r\n%.4400s",
                   strlen(body), body);
    CU_ASSERT(gv_talk_send_text(old, text));
    gv_h2_talk_open(&talk, loops[1].port);
    struct gv_h2_reply *replies[2];
    for (int i = 0; i < 2; i++) {
        body = body_of((struct ask){.user = 2 + i, .is_stream = i == 1});
        replies[i] = gv_h2_talk_ask(&talk, "POST", CHAT, NULL, body, strlen(body));
        /* A response to another stream shows that the body has been sent. */
        CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_is_closed,
                                   gv_h2_talk_ask(&talk, "GET", "/liveness", NULL, NULL, 0)));
        GV_AWAIT_THAT(waiting(), ==, 2 + (uint32_t)i);
    }
    abort_waiting(ALL, ALL);
    for (int i = 0; i < 2; i++) {
        CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_is_closed, replies[i]));
        CU_ASSERT_EQUAL_FATAL(replies[i]->status, 200);
        CU_ASSERT_FATAL(replies[i]->is_whole);
        CU_ASSERT(has_abort_reason(strchr(replies[i]->body, '{')));
    }
    CU_ASSERT(is_aborted(old));
    gv_h2_talk_close(&talk);
    end();
}

/* The engines make room right after the abort, before any tick. */
static void no_earlier_request_is_sent_after_an_abort_and_every_later_one_is(void)
{
    int fds[12];
    begin();
    for (int i = 0; i < 12; i++) {
        fds[i] = ENQUEUE(.user = i + 1);
    }
    abort_waiting(ALL, ALL);
    switch_admission_off();
    CU_ASSERT(is_answered(POST(.user = 20)));
    for (int i = 0; i < 12; i++) {
        CU_ASSERT(is_aborted(fds[i]));
    }
    CU_ASSERT_EQUAL(arrival_count, 1);
    end();
}

static void an_abort_ends_only_the_requests_of_its_ids_and_models(void)
{
    static const struct {
        const char *members;
        bool is_meant;
    } rows[] = {
        {"\"rid\":\"step-1\",", true},
        {"\"rid\" : \"st\\u0065p-12\",", true},
        {"\"rid\":[\"step-1a\", \"step-1b\"],", true},
        {"\"rid\":[\"step-1a\",\"step-2\"],", false},
        {"\"rid\":\"step-\",", false},
        {"\"rid\":\"a step-1\",", false},
        {"\"rid\":[],", false},
        {"\"rid\":1234567890,", false},
        {"", false},
    };
    int fds[sizeof rows / sizeof rows[0]];
    begin();
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        fds[i] = enqueue_with((int)i + 1, rows[i].members);
    }
    int of_model = enqueue_with(30, "\"rid\":\"x\",");
    abort_waiting(ALL, "other");
    abort_waiting("step-1", ALL);
    abort_waiting("x", "m");
    struct gv_reply reply = gv_talk_read(of_model);
    GV_ASSERT_REPLY(reply, 200, "{\"id\":\"x\",\"finish_reason\":{\"type\":\"abort\"");
    close(of_model);
    switch_admission_off();
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        CU_ASSERT(rows[i].is_meant ? is_aborted(fds[i]) : is_answered(fds[i]));
    }
    end();
}

static uint32_t waiting_for_permit(void)
{
    struct gv_concurrency_stats stats;
    gv_concurrency_stats(rig.shared.concurrency, &stats);
    return stats.waiting;
}

static void a_request_that_waits_for_a_permit_is_aborted_and_one_at_an_engine_is_left_to_it(void)
{
    prepare();
    limit_concurrent_requests(1);
    start();
    deeds[1] = DEED_HOLD;
    int running = POST(.user = 1);
    GV_AWAIT_THAT(arrival_count, ==, 1);
    int behind = POST(.user = 2, .is_stream = true);
    GV_AWAIT_THAT(waiting_for_permit(), ==, 1);
    abort_waiting(ALL, ALL);
    CU_ASSERT(is_aborted(behind));
    deeds[1] = DEED_ANSWER;
    CU_ASSERT(is_answered(running));
    CU_ASSERT_EQUAL(arrival_count, 1);
    end();
}

static void a_request_whose_engine_fails_after_the_abort_is_not_tried_again(void)
{
    prepare();
    (void)add_engine(GV_POOL_REGULAR);
    start();
    deeds[1] = DEED_HOLD;
    int fd = POST(.user = 1);
    GV_AWAIT_THAT(arrival_count, ==, 1);
    abort_waiting(ALL, ALL);
    deeds[1] = DEED_DIE_ONCE;
    CU_ASSERT(is_aborted(fd));
    CU_ASSERT_EQUAL(arrival_count, 1);
    end();
}

static void each_sample_gets_an_answer_unless_they_are_too_many(void)
{
    begin();
    int three = enqueue_with(1, "\"sampling_params\":{\"n\":3},\"return_logprob\":true,");
    int too_many = enqueue_with(2, "\"sampling_params\":{\"n\":100000},");
    abort_waiting(ALL, ALL);
    struct gv_reply reply = gv_talk_read(three);
    json_t *answers = json_loads(reply.body, 0, NULL);
    json_t *meta = json_object_get(json_array_get(answers, 2), "meta_info");
    CU_ASSERT_EQUAL(json_array_size(answers), 3);
    CU_ASSERT(json_is_array(json_object_get(meta, "output_token_logprobs")));
    json_decref(answers);
    reply = gv_talk_read(too_many);
    GV_ASSERT_REPLY(reply, 410, "request_aborted");
    close(three);
    close(too_many);
    end();
}

static bool is_first(void *owner, const struct gv_abort_scope *scope)
{
    (void)owner;
    return gv_slice_is(scope->rid, "first");
}

static void the_log_forgets_an_abort_only_after_as_many_as_it_holds(void)
{
    uint64_t read_counts[2] = {0, 0};
    CU_ASSERT_EQUAL_FATAL(gv_abort_log_new(&rig.shared.abort_log), GV_OK);
    abort_waiting("first", ALL);
    for (uint32_t i = 1; i < GV_ABORT_LOG_ENTRIES_MAX; i++) {
        abort_waiting("later", ALL);
    }
    CU_ASSERT_TRUE(gv_abort_log_find(rig.shared.abort_log, &read_counts[0], is_first, NULL));
    CU_ASSERT_FALSE(gv_abort_log_find(rig.shared.abort_log, &read_counts[0], is_first, NULL));
    abort_waiting("later", ALL);
    CU_ASSERT_FALSE(gv_abort_log_find(rig.shared.abort_log, &read_counts[1], is_first, NULL));
    gv_abort_log_free(rig.shared.abort_log);
}

GV_SUITE("integration/waiting_aborts",
         GV_CASE(every_api_gets_its_finish_reason_or_an_error_and_the_connection_goes_on),
         GV_CASE(streams_of_http2_and_http10_end_too),
         GV_CASE(no_earlier_request_is_sent_after_an_abort_and_every_later_one_is),
         GV_CASE(an_abort_ends_only_the_requests_of_its_ids_and_models),
         GV_CASE(a_request_that_waits_for_a_permit_is_aborted_and_one_at_an_engine_is_left_to_it),
         GV_CASE(a_request_whose_engine_fails_after_the_abort_is_not_tried_again),
         GV_CASE(each_sample_gets_an_answer_unless_they_are_too_many),
         GV_CASE(the_log_forgets_an_abort_only_after_as_many_as_it_holds))
