/*
 * test_stream_ends.c - the events that the router adds to a stream: those that keep it alive, and
 * the error that comes before the abort of one that is cut. In each API and each version of HTTP.
 */
#include "grapevine/api/answer_reader.h"
#include "grapevine/base/prng.h"
#include "support/h2_talk.h"
#include "verdict_fixture.h"

#define TEXT_BYTES 16384

enum version {
    HTTP_1_1 = 0,
    HTTP_1_0,
    HTTP_2,
    VERSIONS
};

#define CELLS (VERSIONS * GV_ANSWERS_APIS)

struct call {
    enum gv_answers_api api;
    int fd;
    struct gv_h2_reply *h2; /* NULL: it is of HTTP/1 */
    char body[512];
};

static struct gv_h2_talk talk;

/* Send `script` in the API and the version of `cell`. */
static void start_call(struct gv_world_node *node, struct script *script, int cell,
                       struct call *call)
{
    char text[1024];
    script->api = (enum gv_answers_api)(cell % GV_ANSWERS_APIS);
    script->is_stream = true;
    *call = (struct call){.api = script->api};
    if (cell / GV_ANSWERS_APIS == HTTP_1_1) {
        call->fd = post(node, script);
        return;
    }
    memcpy(&scripts[script_count], script, sizeof *script);
    gv_answers_request(call->api, true, WORDS, script_count++, call->body, sizeof call->body);
    const char *path = gv_answers_path(call->api);
    if (cell / GV_ANSWERS_APIS == HTTP_2) {
        call->h2 = gv_h2_talk_ask(&talk, "POST", path, NULL, call->body, strlen(call->body));
        CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_is_sent, call->h2));
        return;
    }
    snprintf(text, sizeof text, "POST %s HTTP/1.0\r\nContent-Length: %zu\r\n\r\n%s", path,
             strlen(call->body), call->body);
    call->fd = gv_talk_connect(node->port);
    CU_ASSERT(gv_talk_send_text(call->fd, text));
}

/* Read the rest of the response into `body`. false: it has not ended in good order. */
static bool finish_call(struct call *call, char body[TEXT_BYTES])
{
    if (call->h2 != NULL) {
        (void)gv_h2_talk_await(&talk, gv_h2_is_closed, call->h2);
        GV_ASSERT_CONTAINS(call->h2->head, "x-accel-buffering: no");
        snprintf(body, TEXT_BYTES, "%s", call->h2->body != NULL ? call->h2->body : "");
        return call->h2->status == 200 && call->h2->is_whole && call->h2->reset == 0;
    }
    struct gv_reply reply = gv_talk_read(call->fd);
    CU_ASSERT_EQUAL(gv_test_count(reply.head, "X-Accel-Buffering: no"), 1);
    snprintf(body, TEXT_BYTES, "%s", reply.body);
    bool has_ended = reply.status == 200 && reply.has_end;
    close(call->fd);
    return has_ended;
}

/* Is `body` the first `words` words in whole events, and then only the error for `reason`? */
static bool is_cut(const char *body, enum gv_answers_api api, int words, const char *reason)
{
    char sent[GV_ANSWERS_BYTES];
    char named[64];
    size_t len = gv_answers_write(
        &(struct gv_answers_plan){api, true, true, 0, words, GV_ANSWERS_NOTHING}, sent);
    const char *start = api >= GV_ANSWERS_MESSAGES ? "event: error\n" : "data: {\"error\":";
    snprintf(named, sizeof named, "(reason: %s)", reason);
    bool is_right = strncmp(body, sent, len) == 0 &&
                    strncmp(body + len, start, strlen(start)) == 0 &&
                    strstr(body + len, named) != NULL &&
                    gv_test_count(body + len, "\n\n") == (api == GV_ANSWERS_RESPONSES ? 2 : 1) &&
                    (api != GV_ANSWERS_RESPONSES || strstr(body + len, "\"resp_1\"") != NULL);
    if (!is_right) {
        printf("\nnot cut for %s behind %d words:\n%s\n", reason, words, body);
    }
    return is_right;
}

static struct gv_world_node *begin_with(int count, const char *const *flags)
{
    frozen = 0;
    struct gv_world_node *node = begin("vllm", count, 0, flags);
    gv_h2_talk_open(&talk, node->port);
    return node;
}

static void end_all(void)
{
    gv_h2_talk_close(&talk);
    gv_world_end(&world);
}

static void stream_that_breaks_in_any_way_ends_with_an_error_behind_its_whole_events(void)
{
    static const enum way ways[] = {WAY_CLOSE, WAY_END, WAY_SIGTERM};
    const char *const flags[] = {"--stream-continuation", "off", "--disable-circuit-breaker", NULL};
    struct gv_prng prng;
    gv_prng_init(&prng, 1);
    struct gv_world_node *node = begin_with(1, flags);
    for (int i = 0; i < 3 * CELLS * 2; i++) {
        struct call call;
        char body[TEXT_BYTES];
        struct script script = {.way = ways[i / CELLS % 3],
                                .moment = 3 + (int)gv_prng_below(&prng, WORDS - 2)};
        bool is_halved = i >= 3 * CELLS && script.way != WAY_SIGTERM;
        script.lost_bytes = is_halved ? 3 + (int)gv_prng_below(&prng, 60) : 0;
        start_call(node, &script, i % CELLS, &call);
        CU_ASSERT_FALSE(finish_call(&call, body));
        CU_ASSERT(is_cut(body, call.api, script.moment - (is_halved ? 2 : 1), "off"));
    }
    CU_ASSERT_STRING_EQUAL(logged(node, 0, "outcome"), "cut");
    CU_ASSERT_STRING_EQUAL(logged(node, CELLS, "outcome"), "failed");
    CU_ASSERT(gv_world_has_metric(node, "cuts_total{reason=\"off\"} 90\n"));
    end_all();
}

static void stream_that_ends_before_its_output_is_an_error_and_no_empty_answer(void)
{
    const char *const flags[] = {"--disable-retries", "--disable-circuit-breaker", NULL};
    struct gv_world_node *node = begin_with(1, flags);
    for (int api = 0; api < GV_ANSWERS_APIS; api++) {
        int fd = post(node, &(struct script){.api = (enum gv_answers_api)api,
                                             .is_stream = true,
                                             .way = WAY_SIGTERM,
                                             .moment = 1});
        CU_ASSERT_EQUAL(gv_talk_finish(fd).status, 502);
    }
    end_all();
}

/* Start a stream of each cell, which its engine holds behind two words. */
static void hold_all(struct gv_world_node *node, struct call calls[CELLS])
{
    for (int i = 0; i < CELLS; i++) {
        start_call(node, &(struct script){.way = WAY_HOLD, .moment = 3}, i, &calls[i]);
    }
}

static void expect_all_cut(struct call calls[CELLS], const char *reason)
{
    for (int i = 0; i < CELLS; i++) {
        char body[TEXT_BYTES];
        CU_ASSERT_FALSE(finish_call(&calls[i], body));
        CU_ASSERT(is_cut(body, calls[i].api, 2, reason));
    }
}

static bool has_two_words(const struct gv_h2_reply *reply)
{
    return reply->body != NULL && strstr(reply->body, " w1") != NULL;
}

static void await_two_words(const struct call calls[CELLS])
{
    for (int i = 0; i < CELLS; i++) {
        if (calls[i].h2 != NULL) {
            CU_ASSERT(gv_h2_talk_await(&talk, has_two_words, calls[i].h2));
        } else {
            GV_AWAIT_THAT(gv_talk_count_arrived(calls[i].fd, " w1"), >, 0);
        }
    }
}

static void node_that_stops_tells_the_streams_that_outlast_its_grace_period(void)
{
    const char *const flags[] = {"--shutdown-grace-period-secs", "0.05", "--drain-settle-secs", "0",
                                 NULL};
    struct call calls[CELLS];
    struct gv_world_node *node = begin_with(1, flags);
    hold_all(node, calls);
    await_two_words(calls);
    gv_process_signal(&node->process, SIGTERM);
    expect_all_cut(calls, "shutdown");
    end_all();
}

static void stream_that_is_late_is_told_so(void)
{
    /* The jump would also make a keep-alive due, which may be sent before the error or not. */
    const char *const flags[] = {"--request-timeout-secs", "50", "--sse-keepalive-secs", "0", NULL};
    struct call calls[CELLS];
    struct gv_world_node *node = begin_with(1, flags);
    hold_all(node, calls);
    await_two_words(calls);
    gv_test_skip_ms(50000);
    expect_all_cut(calls, "late");
    end_all();
}

/* The flag asked for what every node does now. */
static void with_abort_cut_streams_the_connection_breaks_behind_the_error(void)
{
    const char *const flags[] = {"--disable-retries", "--disable-circuit-breaker",
                                 "--abort-cut-streams", NULL};
    struct call calls[CELLS];
    struct gv_world_node *node = begin_with(1, flags);
    hold_all(node, calls);
    await_two_words(calls);
    after_hold = WAY_CLOSE;
    is_held = false;
    expect_all_cut(calls, "off");
    end_all();
}

static _Atomic size_t unfinished_bytes; /* of an event that follows; 0: none does */

/* The stream of a script whose `moment` is a gv_answers_end, and then no end of the response. */
static bool reply_and_close(struct gv_fake *fake, int fd)
{
    char body[GV_ANSWERS_BYTES];
    int user = gv_engine_user(fake);
    if (user < 0) {
        return answer_probe(fake, fd);
    }
    const struct script *script = &scripts[user];
    (void)gv_answers_write(&(struct gv_answers_plan){script->api, true, true, 0, 2,
                                                     (enum gv_answers_end)script->moment},
                           body);
    char *event = calloc(1, unfinished_bytes + 32);
    size_t at = (size_t)sprintf(event, "%zx\r\ndata: ", unfinished_bytes + 1);
    struct gv_script stream = {
        .events = body, .end = GV_SCRIPT_CLOSE, .chunks = GV_SCRIPT_RANDOM_CHUNKS};
    (void)gv_engine_play(fake, fd, stream);
    if (unfinished_bytes > 0) {
        memset(event + at, 'x', unfinished_bytes - strlen("data: "));
        gv_fake_say(fd, event);
    }
    free(event);
    return false;
}

static void no_error_follows_the_last_event_another_error_or_a_part_of_an_event(void)
{
    const char *const flags[] = {"--disable-retries", "--disable-circuit-breaker", NULL};
    own_reply = reply_and_close;
    struct gv_world_node *node = begin_with(1, flags);
    own_reply = NULL;
    for (int i = 0; i < 2 * GV_ANSWERS_APIS; i++) {
        struct call call;
        char body[TEXT_BYTES];
        char sent[GV_ANSWERS_BYTES];
        enum gv_answers_end end = i < GV_ANSWERS_APIS ? GV_ANSWERS_WHOLE : GV_ANSWERS_ERROR;
        start_call(node, &(struct script){.moment = (int)end}, i % GV_ANSWERS_APIS, &call);
        (void)gv_answers_write(&(struct gv_answers_plan){call.api, true, true, 0, 2, end}, sent);
        CU_ASSERT_EQUAL(finish_call(&call, body), (end == GV_ANSWERS_WHOLE));
        GV_ASSERT_LACKS(body, "incomplete");
        CU_ASSERT_STRING_EQUAL(body, sent);
    }
    for (size_t beyond = 0; beyond < 2; beyond++) {
        unfinished_bytes = GV_ANSWER_HELD_BYTES_MAX + beyond;
        struct gv_reply reply = gv_talk_finish(
            post(node, &(struct script){.is_stream = true, .moment = GV_ANSWERS_NOTHING}));
        CU_ASSERT_EQUAL(reply.status, 200);
        CU_ASSERT_FALSE(reply.whole);
        CU_ASSERT_EQUAL(reply.is_cut, (beyond == 0));
        GV_ASSERT_LACKS(reply.body, beyond == 0 ? "xx" : "incomplete");
    }
    end_all();
}

/* A whole stream, and behind it what the script's `moment` draws: a word, an end of any kind, or a
 * keep-alive. The response then ends, or the connection closes. */
static bool reply_beyond_the_end(struct gv_fake *fake, int fd)
{
    char body[2 * GV_ANSWERS_BYTES];
    int user = gv_engine_user(fake);
    if (user < 0) {
        return answer_probe(fake, fd);
    }
    const struct script *script = &scripts[user];
    struct gv_prng prng;
    gv_prng_init(&prng, (uint64_t)script->moment);
    struct gv_answers_plan plan = {script->api, true, true, 0, 2, GV_ANSWERS_WHOLE};
    size_t len = gv_answers_write(&plan, body);
    plan =
        (struct gv_answers_plan){script->api,
                                 true,
                                 false,
                                 2,
                                 2 + (int)gv_prng_below(&prng, 2),
                                 (enum gv_answers_end)gv_prng_below(&prng, GV_ANSWERS_NOTHING + 1)};
    if (gv_answers_write(&plan, body + len) == 0) {
        snprintf(body + len, GV_ANSWERS_BYTES, "%s", gv_answers_keep_alive((int)script->api));
    }
    struct gv_script stream = {.events = body, .seed = gv_prng_next(&prng)};
    stream.end = gv_prng_below(&prng, 2) == 0 ? GV_SCRIPT_CLOSE : stream.end;
    stream.chunks = gv_prng_below(&prng, 2) == 0 ? GV_SCRIPT_RANDOM_CHUNKS : stream.chunks;
    return gv_engine_play(fake, fd, stream);
}

static void nothing_follows_the_end_of_a_stream(void)
{
    for (int continues = 0; continues < 2; continues++) {
        const char *const flags[] = {"--disable-circuit-breaker",
                                     continues ? NULL : "--disable-retries", NULL};
        own_reply = reply_beyond_the_end;
        struct gv_world_node *node = begin_with(2, flags);
        own_reply = NULL;
        for (int seed = 0; seed < 4 * CELLS; seed++) {
            struct call call;
            char body[TEXT_BYTES];
            char whole[GV_ANSWERS_BYTES];
            start_call(node, &(struct script){.moment = seed}, seed % CELLS, &call);
            (void)gv_answers_write(
                &(struct gv_answers_plan){call.api, true, true, 0, 2, GV_ANSWERS_WHOLE}, whole);
            CU_ASSERT(finish_call(&call, body));
            CU_ASSERT_STRING_EQUAL(body, whole);
        }
        end_all();
    }
}

/* Take the keep-alives out of `body`. false: one is inside another event. */
static bool remove_beats(char *body, enum gv_answers_api api)
{
    size_t len = strlen(gv_answers_keep_alive((int)api));
    for (char *at; (at = strstr(body, gv_answers_keep_alive((int)api))) != NULL;) {
        if (at > body && strncmp(at - 2, "\n\n", 2) != 0) {
            return false;
        }
        memmove(at, at + len, strlen(at + len) + 1);
    }
    return true;
}

/* The engine pauses before any event, behind the preamble, behind a word, and inside one. */
static void silent_stream_is_kept_alive_between_events_and_is_otherwise_the_engines(void)
{
    const char *const flags[] = {"--sse-keepalive-secs", "0.001", NULL};
    struct call calls[4 * GV_ANSWERS_APIS];
    struct gv_world_node *node = begin_with(1, flags);
    for (int i = 0; i < 4 * GV_ANSWERS_APIS; i++) {
        int moment = i / GV_ANSWERS_APIS;
        struct script script = {.way = WAY_HOLD, .moment = moment, .lost_bytes = moment / 3 * 9};
        start_call(node, &script, i % GV_ANSWERS_APIS, &calls[i]);
    }
    GV_AWAIT_THAT(held_count, ==, 4 * GV_ANSWERS_APIS);
    int before[4 * GV_ANSWERS_APIS];
    for (int i = 0; i < 4 * GV_ANSWERS_APIS; i++) {
        before[i] = gv_talk_count_arrived(calls[i].fd, gv_answers_keep_alive((int)calls[i].api));
    }
    for (int i = 0; i < 4 * GV_ANSWERS_APIS; i++) {
        GV_AWAIT_THAT(gv_talk_count_arrived(calls[i].fd, gv_answers_keep_alive((int)calls[i].api)),
                      >=, before[i] + 2);
    }
    is_held = false;
    for (int i = 0; i < 4 * GV_ANSWERS_APIS; i++) {
        char body[TEXT_BYTES];
        char wanted[GV_ANSWERS_BYTES];
        (void)gv_answers_write(
            &(struct gv_answers_plan){calls[i].api, true, true, 0, WORDS, GV_ANSWERS_WHOLE},
            wanted);
        CU_ASSERT(finish_call(&calls[i], body) && remove_beats(body, calls[i].api));
        CU_ASSERT_STRING_EQUAL(body, wanted);
    }
    end_all();
}

/* The next worker holds the count of the tokens, which precedes the continuation. */
static void pause_of_a_continuation_is_kept_alive(void)
{
    const char *const flags[] = {"--sse-keepalive-secs", "0.001", NULL};
    struct call call;
    char body[TEXT_BYTES];
    struct gv_world_node *node = begin_with(2, flags);
    holds_counts = true;
    start_call(node, &(struct script){.way = WAY_CLOSE, .moment = 3}, 0, &call);
    GV_AWAIT(gv_process_has_said(&node->process, "exchange.leg_failed"));
    int before = gv_talk_count_arrived(call.fd, gv_answers_keep_alive((int)call.api));
    GV_AWAIT_THAT(gv_talk_count_arrived(call.fd, gv_answers_keep_alive((int)call.api)), >=,
                  before + 2);
    holds_counts = false;
    CU_ASSERT(finish_call(&call, body) && remove_beats(body, call.api));
    CU_ASSERT(gv_answers_is_whole(body, WORDS));
    end_all();
}

GV_VIRTUAL_SUITE("stream_ends",
                 GV_CASE(stream_that_breaks_in_any_way_ends_with_an_error_behind_its_whole_events),
                 GV_CASE(stream_that_ends_before_its_output_is_an_error_and_no_empty_answer),
                 GV_CASE(node_that_stops_tells_the_streams_that_outlast_its_grace_period),
                 GV_CASE(stream_that_is_late_is_told_so),
                 GV_CASE(no_error_follows_the_last_event_another_error_or_a_part_of_an_event),
                 GV_CASE(nothing_follows_the_end_of_a_stream),
                 GV_CASE(with_abort_cut_streams_the_connection_breaks_behind_the_error),
                 GV_CASE(silent_stream_is_kept_alive_between_events_and_is_otherwise_the_engines),
                 GV_CASE(pause_of_a_continuation_is_kept_alive))
