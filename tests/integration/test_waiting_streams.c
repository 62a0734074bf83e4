/*
 * test_waiting_streams.c - a stream that waits in the router is kept alive until its first output,
 * and an error after that is an event of its API.
 */
#include "support/h2_talk.h"
#include "waiting_fixture.h"

#define TEXT_BYTES 16384

static void begin(void)
{
    init(1);
    rig.config.sse_keepalive_ms = 1; /* with every tick */
    start();
    close_queue();
}

/* Has an event that keeps the stream alive arrived so often? Takes nothing from the connection. */
static bool has_beats(int fd, int api, int count)
{
    return gv_talk_count_arrived(fd, gv_answers_keep_alive(api)) >= count;
}

static void expect_head(const struct gv_reply *reply)
{
    char value[64];
    CU_ASSERT_EQUAL(reply->status, 200);
    GV_ASSERT_HEADER(reply, "content-type", "text/event-stream; charset=utf-8");
    GV_ASSERT_HEADER(reply, "x-accel-buffering", "no");
    GV_ASSERT_HEADER(reply, "x-request-id", "mine");
    GV_ASSERT_HEADER(reply, "access-control-allow-origin", "*");
    GV_ASSERT_HEADER(reply, "x-grapevine-node", "n1");
    CU_ASSERT(gv_reply_header(reply, "date", value, sizeof value));
    CU_ASSERT_FALSE(gv_reply_header(reply, "x-grapevine-worker", value, sizeof value));
}

/* The body without the events that have kept it alive; there was at least one. */
static const char *skip_beats(const char *body, int api)
{
    size_t len = strlen(gv_answers_keep_alive(api));
    CU_ASSERT_EQUAL(strncmp(body, gv_answers_keep_alive(api), len), 0);
    while (strncmp(body, gv_answers_keep_alive(api), len) == 0) {
        body += len;
    }
    return body;
}

#define HEADERS "x-request-id: mine\r\nOrigin: https://a.example\r\nAccept-Encoding: gzip\r\n"

static void stream_is_kept_alive_in_the_queue_and_at_the_engine_and_then_is_the_engines(void)
{
    int fds[GV_ANSWERS_APIS];
    begin();
    int whole = ENQUEUE(.user = 9);
    for (int api = 0; api < GV_ANSWERS_APIS; api++) {
        deeds[api + 1] = api % 2 == 0 ? DEED_HOLD : DEED_THINK;
        fds[api] = ENQUEUE(.user = api + 1, .api = (enum gv_answers_api)api, .is_stream = true,
                           .headers = HEADERS);
    }
    for (int api = 0; api < GV_ANSWERS_APIS; api++) {
        GV_AWAIT(has_beats(fds[api], api, 1));
    }
    CU_ASSERT_FALSE(gv_talk_has_arrived(whole));
    switch_admission_off();
    CU_ASSERT(is_answered(whole));
    GV_AWAIT_THAT(arrival_count, ==, GV_ANSWERS_APIS + 1);
    CU_ASSERT_FALSE(gv_fake_was_sent(&gv_fakes[0], "gzip"));
    int beats[GV_ANSWERS_APIS] = {0};
    for (int api = 0; api < GV_ANSWERS_APIS; api++) {
        while (has_beats(fds[api], api, beats[api] + 1)) {
            beats[api] += 1;
        }
    }
    for (int api = 0; api < GV_ANSWERS_APIS; api++) {
        char wanted[GV_ANSWERS_BYTES];
        GV_AWAIT(has_beats(fds[api], api, beats[api] + 1));
        deeds[api + 1] = DEED_ANSWER;
        struct gv_reply reply = gv_talk_read(fds[api]);
        expect_head(&reply);
        CU_ASSERT(reply.whole);
        (void)gv_answers_write(&(struct gv_answers_plan){(enum gv_answers_api)api, true, true, 0,
                                                         WORDS, GV_ANSWERS_WHOLE},
                               wanted);
        CU_ASSERT_STRING_EQUAL(skip_beats(reply.body, api), wanted);
        close(fds[api]);
    }
    stop();
}

static void expect_error(int fd, int api, const char *type, const char *text)
{
    struct gv_reply reply = gv_talk_read(fd);
    expect_head(&reply);
    CU_ASSERT_FALSE(reply.has_end);
    const char *event = skip_beats(reply.body, api);
    const char *start = api >= GV_ANSWERS_MESSAGES ? "event: error\ndata: {\"type\":\"error\""
                                                   : "data: {\"error\":{";
    CU_ASSERT_EQUAL(strncmp(event, start, strlen(start)), 0);
    GV_ASSERT_CONTAINS(event, type);
    GV_ASSERT_CONTAINS(event, text);
}

/* The tick sends the event that is due before it looks at the time limit. */
static void refusal_after_the_head_is_an_error_event_and_an_abort(void)
{
    int fds[GV_ANSWERS_APIS];
    begin();
    for (int api = 0; api < GV_ANSWERS_APIS; api++) {
        fds[api] = POST(.user = api + 1, .api = (enum gv_answers_api)api, .is_stream = true,
                        .headers = HEADERS "x-llm-d-inference-ttl: 250ms\r\n");
    }
    for (int api = 0; api < GV_ANSWERS_APIS; api++) {
        expect_error(fds[api], api, "rate_limit_error", "try again in 59 s");
        close(fds[api]);
    }
    stop();
}

static void engines_400_after_the_head_is_an_error_event(void)
{
    int fds[GV_ANSWERS_APIS];
    begin();
    for (int api = 0; api < GV_ANSWERS_APIS; api++) {
        deeds[api + 1] = DEED_REJECT;
        fds[api] = POST(.user = api + 1, .api = (enum gv_answers_api)api, .is_stream = true,
                        .headers = HEADERS);
    }
    for (int api = 0; api < GV_ANSWERS_APIS; api++) {
        GV_AWAIT(has_beats(fds[api], api, 1));
    }
    open_queue();
    for (int api = 0; api < GV_ANSWERS_APIS; api++) {
        expect_error(fds[api], api, "invalid_request_error", "no good");
        close(fds[api]);
    }
    stop();
}

static void streams_of_http2_and_http10_are_kept_alive_and_retried(void)
{
    static struct gv_h2_talk talk;
    char text[TEXT_BYTES];
    begin();
    (void)add_engine(GV_POOL_REGULAR);
    deeds[1] = DEED_FAIL_ONCE;
    deeds[2] = DEED_DIE_ONCE;
    const char *body = body_of((struct ask){.user = 1, .is_stream = true});
    int old = gv_talk_connect(rig.port);
    (void)snprintf(text, sizeof text,
                   "POST " CHAT " HTTP/1.0\r\nContent-Length: %zu\r\n\r\n%.9000s", strlen(body),
                   body);
    CU_ASSERT(gv_talk_send_text(old, text));
    body = body_of((struct ask){.user = 2, .is_stream = true});
    gv_h2_talk_open(&talk, loops[1].port);
    struct gv_h2_reply *reply = gv_h2_talk_ask(&talk, "POST", CHAT, NULL, body, strlen(body));
    CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_has_body, reply));
    GV_AWAIT(has_beats(old, GV_ANSWERS_CHAT, 1));
    open_queue();
    CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_is_closed, reply));
    CU_ASSERT_EQUAL_FATAL(reply->status, 200);
    CU_ASSERT_FATAL(reply->is_whole);
    CU_ASSERT(gv_answers_is_whole(skip_beats(reply->body, GV_ANSWERS_CHAT), WORDS));
    CU_ASSERT(is_answered(old));
    CU_ASSERT_EQUAL(arrival_count, 4);
    gv_h2_talk_close(&talk);
    stop();
}

static void clients_without_an_sdk_get_blank_lines_in_place_of_comments(void)
{
    static const char *const agents[] = {"Python/3.11 aiohttp/3.12.15", "python-requests/2.32.5",
                                         "python-httpx/0.28.1", "Python-urllib/3.11"};
    int fds[4][GV_ANSWERS_APIS];
    char header[64];
    begin();
    for (int i = 0; i < 4 * GV_ANSWERS_APIS; i++) {
        int api = i % GV_ANSWERS_APIS;
        (void)snprintf(header, sizeof header, "User-Agent: %s\r\n", agents[i / GV_ANSWERS_APIS]);
        fds[i / GV_ANSWERS_APIS][api] = ENQUEUE(.user = i + 1, .api = (enum gv_answers_api)api,
                                                .is_stream = true, .headers = header);
    }
    for (int i = 0; i < 4 * GV_ANSWERS_APIS; i++) {
        int fd = fds[i / GV_ANSWERS_APIS][i % GV_ANSWERS_APIS];
        GV_AWAIT_THAT(gv_talk_count_arrived(fd, "\n\n\r\n"), >, 1); /* each ends a chunk */
    }
    switch_admission_off();
    for (int i = 0; i < 4 * GV_ANSWERS_APIS; i++) {
        int api = i % GV_ANSWERS_APIS;
        struct gv_reply reply = gv_talk_read(fds[i / GV_ANSWERS_APIS][api]);
        size_t line_ends = strspn(reply.body, "\n");
        if (api == GV_ANSWERS_MESSAGES) {
            CU_ASSERT_EQUAL(line_ends, 0);
        } else {
            GV_ASSERT_THAT(line_ends, >=, 4);
            CU_ASSERT_EQUAL(line_ends % 2, 0);
        }
        GV_ASSERT_LACKS(reply.body, ": keep-alive");
        CU_ASSERT(reply.whole && gv_answers_is_whole(reply.body, WORDS));
        close(fds[i / GV_ANSWERS_APIS][api]);
    }
    stop();
}

static void stream_that_has_not_waited_is_kept_alive_at_its_engine(void)
{
    begin();
    deeds[3] = DEED_HOLD;
    int small = POST(.user = 3, .is_stream = true, .bytes = SMALL_BYTES);
    GV_AWAIT(arrival_count == 1 && has_beats(small, GV_ANSWERS_CHAT, 1));
    deeds[3] = DEED_ANSWER;
    CU_ASSERT(is_answered(small));
    stop();
}

static void stream_that_goes_before_the_first_event_is_due_has_all_decision_headers(void)
{
    char value[64];
    init(1);
    rig.config.sse_keepalive_ms = 600000;
    start();
    close_queue();
    int fd = ENQUEUE(.user = 1, .is_stream = true);
    open_queue();
    struct gv_reply reply = gv_talk_read(fd);
    GV_ASSERT_HEADER(&reply, "x-grapevine-worker", gv_fakes[0].url);
    CU_ASSERT(gv_reply_header(&reply, "x-grapevine-queue-ms", value, sizeof value));
    GV_ASSERT_LACKS(reply.body, "keep-alive");
    close(fd);
    stop();
}

static void first_event_ends_the_prefill_that_others_wait_for(void)
{
    uint32_t index = 0;
    init(1);
    start();
    CU_ASSERT_EQUAL(gv_registry_index(rig.registry, gv_slice_text(gv_fakes[0].url), &index), GV_OK);
    deeds[1] = DEED_THINK;
    int thinking = POST(.user = 1, .is_stream = true, .api = GV_ANSWERS_RESPONSES);
    GV_AWAIT(arrival_count == 1 && gv_load_get(rig.load, index).own_watched_bytes == 0);
    GV_ASSERT_THAT(gv_load_get(rig.load, index).own_bytes, >, 0); /* there is no output yet */
    deeds[2] = DEED_HOLD;
    int computing = POST(.user = 2, .is_stream = true);
    GV_AWAIT_THAT(arrival_count, ==, 2);
    GV_ASSERT_THAT(gv_load_get(rig.load, index).own_watched_bytes, >=, COLD_BYTES / 2);
    deeds[1] = deeds[2] = DEED_ANSWER;
    CU_ASSERT(is_answered(thinking) && is_answered(computing));
    stop();
}

GV_SUITE("integration/waiting_streams",
         GV_CASE(stream_is_kept_alive_in_the_queue_and_at_the_engine_and_then_is_the_engines),
         GV_CASE(refusal_after_the_head_is_an_error_event_and_an_abort),
         GV_CASE(engines_400_after_the_head_is_an_error_event),
         GV_CASE(streams_of_http2_and_http10_are_kept_alive_and_retried),
         GV_CASE(clients_without_an_sdk_get_blank_lines_in_place_of_comments),
         GV_CASE(stream_that_has_not_waited_is_kept_alive_at_its_engine),
         GV_CASE(stream_that_goes_before_the_first_event_is_due_has_all_decision_headers),
         GV_CASE(first_event_ends_the_prefill_that_others_wait_for))
