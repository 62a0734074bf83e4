/*
 * test_held_output.c - a worker that sends a tool call, of which the client gets nothing yet, is
 * treated like one whose answer is relayed. That holds for the first worker of a request, and for
 * one that continues it.
 *
 * The answer is a call, with or without a word before it. Each engine that is asked in turn sends
 * half of the call, and then does what `deeds` say.
 */
#include "verdict_fixture.h"

#define DEEDS_MAX      8
#define CHUNK(end)     "data: {\"id\":\"a\",\"choices\":[{\"index\":0,\"delta\":" end "}]}\n\n"
#define WORD           CHUNK("{\"role\":\"assistant\",\"content\":\" w0\"},\"finish_reason\":null")
#define PIECE(members) CHUNK("{\"tool_calls\":[{\"index\":0," members "}]},\"finish_reason\":null")
#define HALF  PIECE("\"id\":\"c1\",\"function\":{\"name\":\"f\",\"arguments\":\"{\\\"half\\\":\"}")
#define BLANK PIECE("\"function\":{\"arguments\":\" \"}")
#define REST                                                                                       \
    PIECE("\"function\":{\"arguments\":\"1}\"}")                                                   \
    CHUNK("{},\"finish_reason\":\"tool_calls\"") "data: [DONE]\n\n"

enum deed {
    DEED_FINISH = 0,
    DEED_CLOSE,
    DEED_ERROR,
    DEED_ABORT,
    DEED_STALL,  /* while is_held; then it finishes */
    DEED_DRIBBLE /* the same, but it goes on sending arguments */
};

static _Atomic enum deed deeds[DEEDS_MAX];
static atomic_int asked_count;
static atomic_int asked_engines[DEEDS_MAX];
static atomic_bool has_word;

static void say(int fd, const char *events)
{
    (void)gv_talk_send_chunk(fd, events, strlen(events));
}

static bool reply_with_call(struct gv_fake *fake, int fd)
{
    if (!gv_fake_was_sent(fake, "/chat/completions ")) {
        return answer_probe(fake, fd);
    }
    int turn = atomic_fetch_add(&asked_count, 1) % DEEDS_MAX;
    enum deed deed = deeds[turn];
    asked_engines[turn] = (int)(fake - gv_fakes);
    gv_fake_say(fd, GV_FAKE_STREAM_HEAD);
    say(fd, has_word && !gv_fake_body_has(fake, " w0") ? WORD HALF : HALF);
    held_count += deed >= DEED_STALL ? 1 : 0;
    while (deed >= DEED_STALL && is_held && !gv_talk_is_closed(fd)) {
        if (deed == DEED_DRIBBLE) {
            say(fd, BLANK);
        }
        gv_test_pause();
    }
    if (deed == DEED_CLOSE) {
        return false;
    }
    say(fd, deed == DEED_ERROR   ? "data: {\"error\":{\"message\":\"No.\",\"code\":500}}\n\n"
            : deed == DEED_ABORT ? CHUNK("{},\"finish_reason\":\"abort\"") "data: [DONE]\n\n"
                                 : REST);
    gv_fake_say(fd, "0\r\n\r\n");
    return true;
}

static struct gv_world_node *begin_with(int count, const char *const *flags)
{
    own_reply = reply_with_call;
    return begin("vllm", count, 0, flags);
}

/* With `continues`, a first engine sends a word and breaks before those of `wanted` are asked. */
static int ask(struct gv_world_node *node, bool continues, enum deed wanted, int count)
{
    for (int i = 0; i < DEEDS_MAX; i++) {
        deeds[i] = i < continues ? DEED_CLOSE : i < continues + count ? wanted : DEED_FINISH;
    }
    has_word = continues;
    asked_count = 0;
    held_count = 0;
    is_held = true;
    return post(node, &(struct script){.is_stream = true});
}

/* Has the client the word and the call, each once? */
static bool reads_call(int fd)
{
    struct gv_reply reply = gv_talk_read(fd);
    bool has_all = reply.whole && gv_test_count(reply.body, " w0") == has_word &&
                   gv_test_count(reply.body, "half") == 1 && gv_test_count(reply.body, "1}") == 1 &&
                   gv_test_count(reply.body, "[DONE]") == 1;
    close(fd);
    return has_all;
}

static void expect_no_call(int fd, int status, const char *text)
{
    struct gv_reply reply = gv_talk_read(fd);
    CU_ASSERT(reply.whole || reply.is_cut);
    GV_ASSERT_LACKS(reply.body, "half");
    GV_ASSERT_REPLY(reply, status, text);
    close(fd);
}

static void failures_inside_a_call_are_no_progress_and_an_abort_passes_without_it(void)
{
    const char *const flags[] = {"--disable-circuit-breaker", NULL};
    struct gv_world_node *node = begin_with(4, flags);
    for (int continues = 0; continues < 2; continues++) {
        for (enum deed deed = DEED_CLOSE; deed <= DEED_ERROR; deed++) {
            CU_ASSERT(reads_call(ask(node, continues, deed, 2 - continues)));
            CU_ASSERT_EQUAL(asked_count, 3);
            expect_no_call(ask(node, continues, deed, DEEDS_MAX), continues ? 200 : 502,
                           continues ? "(reason: repeated)" : "upstream_closed");
            CU_ASSERT_EQUAL(asked_count, 3);
        }
        expect_no_call(ask(node, continues, DEED_ABORT, 1), 200, "\"abort\"");
        CU_ASSERT_EQUAL(asked_count, continues + 1);
    }
    CU_ASSERT(gv_world_await_idle(&world));
    gv_world_end(&world);
}

static bool has_keep_alives(int fd, int count)
{
    return gv_talk_count_arrived(fd, ": keep-alive") >= count &&
           gv_talk_count_arrived(fd, "half") == 0;
}

/* Ticks are 100 ms apart, so eight keep-alives take longer than either timeout. */
static void call_outlasts_the_timeouts_at_an_engine_that_lives_and_is_kept_alive(void)
{
    const char *const flags[] = {"--stream-idle-timeout-secs=0.4", "--first-byte-timeout-secs=0.6",
                                 "--health-check-interval-secs=0.1", "--sse-keepalive-secs=0.001",
                                 NULL};
    for (int continues = 0; continues < 2; continues++) {
        struct gv_world_node *node = begin_with(continues + 1, flags);
        int fd = ask(node, continues, DEED_STALL, 1);
        GV_AWAIT(held_count == 1 && has_keep_alives(fd, 8));
        is_held = false;
        CU_ASSERT(reads_call(fd));
        CU_ASSERT_EQUAL(asked_count, continues + 1);
        gv_world_end(&world);
    }
}

static void call_leaves_an_engine_that_stalls_or_is_removed(void)
{
    const char *const flags[] = {"--stream-idle-timeout-secs=0.3", "--drain-timeout-secs=0.05",
                                 "--health-check-interval-secs=0.1", NULL};
    struct gv_world_node *node = begin_with(4, flags);
    for (int continues = 0; continues < 2; continues++) {
        CU_ASSERT(reads_call(ask(node, continues, DEED_STALL, 1)));
        int fd = ask(node, continues, DEED_DRIBBLE, 1);
        GV_AWAIT_THAT(held_count, ==, 1);
        const char *url = gv_fakes[asked_engines[continues]].url;
        CU_ASSERT_EQUAL(gv_world_remove_worker(node, url) / 100, 2);
        CU_ASSERT(reads_call(fd));
    }
    CU_ASSERT(gv_world_await_idle(&world));
    gv_world_end(&world);
}

/* The engine goes on with the call until the client has its first half. */
static void call_that_takes_too_long_is_passed_on_as_it_arrives(void)
{
    const char *const flags[] = {"--max-held-tool-call-secs=0.05", NULL};
    for (int continues = 0; continues < 2; continues++) {
        char text[65536];
        struct gv_world_node *node = begin_with(continues + 1, flags);
        int fd = ask(node, continues, DEED_DRIBBLE, 1);
        CU_ASSERT(gv_talk_read_until(fd, "half", text, sizeof text));
        is_held = false;
        close(fd);
        gv_world_end(&world);
    }
}

GV_SUITE("held_output", GV_CASE(call_that_takes_too_long_is_passed_on_as_it_arrives),
         GV_CASE(failures_inside_a_call_are_no_progress_and_an_abort_passes_without_it),
         GV_CASE(call_outlasts_the_timeouts_at_an_engine_that_lives_and_is_kept_alive),
         GV_CASE(call_leaves_an_engine_that_stalls_or_is_removed))
