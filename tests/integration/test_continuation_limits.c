/*
 * test_continuation_limits.c - answers that cannot be continued are cut, and the log says why.
 */
#include "continuation_fixture.h"
#include "grapevine/base/metric.h"
#include "support/log_capture.h"

#define WORDS 6

/* Lines of the log that are waited for; another thread writes them. */
struct lines {
    const char *one;
    const char *two;
    int count;
};

static bool has_lines(void *owner)
{
    const struct lines *lines = owner;
    return gv_capture_lines(lines->one, lines->two, "") == lines->count;
}

/* How many streams were cut for `reason`, as /metrics says. */
static int counted_cuts(const char *reason)
{
    char line[96];
    snprintf(line, sizeof line, "gv_stream_cuts_total{reason=\"%s\"} ", reason);
    return (int)gv_test_number_after(gv_rig_metrics(), line, 0);
}

/* A stream that breaks after three events is cut for `reason`, which is logged and counted. */
static void check_cut(const char *extra, const char *says, const char *reason)
{
    char field[64];
    struct failure failure = {.after = 3, .says = says};
    snprintf(field, sizeof field, "reason=%s ", reason);
    int before = gv_capture_lines("stream.cut", field, "");
    int counted = counted_cuts(reason);
    expect_failures(&failure, 1);
    struct gv_reply reply = ask(WORDS, extra);
    CU_ASSERT_EQUAL(reply.status, 200);
    CU_ASSERT(reply.is_cut);
    CU_ASSERT_EQUAL(atomic_load(&request_count), 1);
    GV_AWAIT(gv_rig_is_unloaded(&rig));
    struct lines lines = {"stream.cut", field, before + 1};
    if (!gv_test_await(has_lines, &lines, 0)) {
        CU_FAIL("the log does not say why the stream was cut");
        printf("\nnot cut for %s: %s\n", reason, extra);
    }
    CU_ASSERT_EQUAL(counted_cuts(reason), counted + 1);
}

struct row {
    const char *extra; /* members of the request */
    const char *says;  /* an event of the answer; NULL: none */
    const char *reason;
};

static void check_rows(enum engine_api api, const struct row *rows, size_t count)
{
    begin(api);
    gv_capture_open();
    gv_rig_start(&rig);
    for (size_t i = 0; i < count; i++) {
        check_cut(rows[i].extra, rows[i].says, rows[i].reason);
    }
    gv_rig_stop(&rig);
    gv_capture_close();
}

static void chat_is_cut_when_its_rest_would_not_fit(void)
{
    static const struct row rows[] = {
        {"\"n\":2,", NULL, "samples"},
        {"\"logprobs\":true,", NULL, "logprobs"},
        {"\"response_format\":{\"type\":\"json_object\"},", NULL, "structured"},
        {"\"tool_choice\":\"required\",", NULL, "structured"},
        {"\"grammar\":\"root ::= [a]+\",", NULL, "structured"},
        {"\"guided_regex\":\"a+\",", NULL, "structured"},
        {"", DELTA("\"tool_calls\":[{\"index\":0}]"), "tools"},
        {"", DELTA("\"reasoning_content\":\"hm\""), "reasoning"},
        {"", DELTA("\"reasoning\":\"hm\""), "reasoning"},
        {"", "data: {\"what\":1}\n\n", "format"},
    };
    check_rows(ENGINE_CHAT, rows, sizeof rows / sizeof rows[0]);
}

static void completion_is_cut_when_nothing_can_follow_its_prompt(void)
{
    static const struct row rows[] = {
        {"\"echo\":true,", NULL, "prompt"},
        {"\"suffix\":\"end\",", NULL, "prompt"},
        {"\"logprobs\":0,", NULL, "logprobs"},
        {"\"best_of\":3,", NULL, "samples"},
    };
    check_rows(ENGINE_COMPLETIONS, rows, sizeof rows / sizeof rows[0]);
}

/* Their events have other forms, and /v1/responses stores the answer at its engine. */
static void streams_of_responses_and_messages_are_cut(void)
{
    static const struct row row = {"", NULL, "format"};
    check_rows(ENGINE_RESPONSES, &row, 1);
    check_rows(ENGINE_MESSAGES, &row, 1);
}

/* Members that only look like an obstacle do not stop the continuation. */
static void harmless_options_are_no_obstacle(void)
{
    static const char *const extras[] = {
        "\"n\":1,\"logprobs\":false,\"top_logprobs\":null,",
        "\"response_format\":{\"type\":\"text\"},\"tool_choice\":\"auto\",\"tools\":[],",
    };
    start(ENGINE_CHAT);
    for (size_t i = 0; i < sizeof extras / sizeof extras[0]; i++) {
        struct failure failure = {.after = 3};
        expect_failures(&failure, 1);
        struct gv_reply reply = ask(WORDS, extras[i]);
        CU_ASSERT_TRUE(reply.whole);
        GV_ASSERT_CONTAINS(reply.body, " w5");
    }
    gv_rig_stop(&rig);
}

static void chat_is_not_continued_by_an_engine_that_would_begin_anew(void)
{
    begin(ENGINE_CHAT);
    replace_engine(0, "openai", GV_POOL_REGULAR);
    replace_engine(1, "openai", GV_POOL_REGULAR);
    gv_capture_open();
    gv_rig_start(&rig);
    check_cut("", NULL, "unsupported"); /* not "no_worker": a further engine would not help */
    engine_api = ENGINE_COMPLETIONS;    /* which every kind continues */
    struct failure failure = {.after = 3};
    expect_failures(&failure, 1);
    struct gv_reply reply = ask(WORDS, "");
    CU_ASSERT_TRUE(reply.whole);
    gv_rig_stop(&rig);
    gv_capture_close();
}

static void engine_that_refuses_to_continue_ends_the_stream(void)
{
    static const struct failure wanted[] = {{.after = 3}, {.status = "400 Bad Request"}};
    begin(ENGINE_CHAT);
    gv_capture_open();
    gv_rig_start(&rig);
    expect_failures(wanted, 2);
    struct gv_reply reply = ask(WORDS, "");
    CU_ASSERT_EQUAL(reply.status, 200);
    CU_ASSERT(reply.is_cut);
    GV_AWAIT(gv_rig_is_unloaded(&rig));
    struct lines cut = {"stream.cut", "reason=refused ", 1};
    struct lines access = {"access ", "status=200 outcome=cut", 1};
    CU_ASSERT_TRUE(gv_test_await(has_lines, &cut, 0));
    CU_ASSERT_TRUE(gv_test_await(has_lines, &access, 0));
    gv_rig_stop(&rig);
    gv_capture_close();
}

static void nothing_is_continued_when_that_is_switched_off(void)
{
    static char off[] = "off";
    begin(ENGINE_CHAT);
    rig.config.stream_continuation = off;
    gv_capture_open();
    gv_rig_start(&rig);
    check_cut("", NULL, "off");
    gv_rig_stop(&rig);
    gv_capture_close();
}

/* An answer of engines of this kind ends after the role and `says`. Is it continued? */
static bool is_continued(const char *runtime, const char *says)
{
    begin(ENGINE_CHAT);
    replace_engine(0, runtime, GV_POOL_REGULAR);
    replace_engine(1, runtime, GV_POOL_REGULAR);
    gv_rig_start(&rig);
    expect_failures(&(struct failure){.after = 1, .says = says, .ends = true}, 1);
    struct gv_reply reply = ask(WORDS, "");
    bool has_end = strstr(reply.body, "[DONE]") != NULL;
    gv_rig_stop(&rig);
    return has_end;
}

static void all_kinds_continue_behind_reasoning_and_only_llamacpp_inside_it(void)
{
    const char *inside = DELTA("\"reasoning_content\":\"hm\"");
    int cuts = counted_cuts("reasoning");
    CU_ASSERT_TRUE(
        is_continued("vllm", DELTA("\"reasoning\":\"hm\"") DELTA("\"content\":\" w0\"")));
    GV_ASSERT_CONTAINS(last_request, "\" w0\",\"reasoning_content\":\"hm\",\"reasoning\":\"hm\"}");
    CU_ASSERT_TRUE(is_continued("llamacpp", inside));
    CU_ASSERT_FALSE(is_continued("vllm", inside));
    CU_ASSERT_EQUAL(counted_cuts("reasoning"), cuts + 1);
}

static void completion_gets_the_default_limit_of_its_engine(void)
{
    for (int has_default = 0; has_default <= 1; has_default++) {
        begin(ENGINE_COMPLETIONS);
        replace_engine(0, has_default ? "vllm" : "llamacpp", GV_POOL_REGULAR);
        replace_engine(1, has_default ? "vllm" : "llamacpp", GV_POOL_REGULAR);
        gv_rig_start(&rig);
        expect_failures(
            &(struct failure){.says = "data: {\"id\":\"a\",\"choices\":[{\"text\":\" w0\"}]}\n\n"},
            1);
        struct gv_reply reply =
            gv_talk_ask(rig.port, "POST", engine_path(), "",
                        "{\"model\":\"m\",\"stream\":true,\"prompt\":\"talk\"}");
        CU_ASSERT_TRUE(reply.whole);
        gv_rig_stop(&rig);
        CU_ASSERT_EQUAL(number_in(last_request, "\"max_tokens\":", -1), has_default ? 15 : -1);
    }
}

/* ---- memory ---- */

#define LARGE_BYTES 40000

/* The sum of gv_stream_continuation_bytes over all loops there ever were. */
static long kept_bytes(void)
{
    long sum = 0;
    for (const char *at = gv_rig_metrics();
         (at = strstr(at + 1, "gv_stream_continuation_bytes{")) != NULL;) {
        sum += number_in(at, "} ", 0);
    }
    return sum;
}

/* At least `bytes`, and no large body beyond them. */
static bool keeps_about(long bytes)
{
    long beyond = kept_bytes() - bytes;
    return beyond >= 0 && beyond < LARGE_BYTES - 1;
}

/* A stream with a large body breaks, and is cut for `reason` unless that is NULL. The limits have
 * been applied to it when the gauge shows a later, small stream, and the large body only if it
 * fits. */
static void check_memory(uint64_t stream_bytes, uint64_t node_bytes, const char *reason)
{
    static char seen[BODY_BYTES];
    begin(ENGINE_CHAT);
    rig.config.continuation_stream_bytes = stream_bytes;
    rig.config.continuation_node_bytes = node_bytes;
    gv_rig_start(&rig);
    int cuts = reason != NULL ? counted_cuts(reason) : 0;
    long wanted = kept_bytes() + (reason == NULL ? LARGE_BYTES : 1);
    expect_failures((struct failure[]){{.after = 3, .stalls = true}, {.after = 3, .stalls = true}},
                    2);
    int fd = open_stream(LARGE_BYTES);
    int witness = open_stream(100);
    GV_AWAIT(keeps_about(wanted));
    gv_talk_reset(witness);
    shutdown(gv_fakes[first_engine].fds[0], SHUT_RDWR);
    CU_ASSERT(gv_talk_read_until(fd, reason == NULL ? "[DONE]" : "incomplete", seen, sizeof seen));
    close(fd);
    gv_rig_stop(&rig);
    if (reason != NULL) {
        CU_ASSERT_EQUAL(counted_cuts(reason), cuts + 1);
    }
}

static void stream_is_continued_within_the_limits_on_memory(void)
{
    check_memory(2 * LARGE_BYTES, 2 * LARGE_BYTES, NULL);
    check_memory(LARGE_BYTES, 2 * LARGE_BYTES, "size");
    check_memory(2 * LARGE_BYTES, LARGE_BYTES, "memory");
}

static void body_is_freed_while_a_stream_runs_that_would_be_cut(void)
{
    static const struct failure stall = {.after = 3, .stalls = true};
    begin(ENGINE_CHAT);
    rig.config.disable_retries = 1;
    rig.config.stream_idle_timeout_ms = rig.config.request_timeout_ms = 600000;
    gv_rig_start(&rig);
    expect_failures((struct failure[]){stall, stall}, 2);
    int first = open_stream(100); /* now the loop has all its buffers */
    size_t most = gv_mem_used(GV_MEM_BUFFER) + LARGE_BYTES / 2;
    int second = open_stream(LARGE_BYTES);
    GV_AWAIT_THAT(gv_mem_used(GV_MEM_BUFFER), <, most);
    gv_talk_reset(first);
    gv_talk_reset(second);
    gv_rig_stop(&rig);
}

GV_SUITE("integration/continuation_limits", GV_CASE(chat_is_cut_when_its_rest_would_not_fit),
         GV_CASE(completion_is_cut_when_nothing_can_follow_its_prompt),
         GV_CASE(streams_of_responses_and_messages_are_cut),
         GV_CASE(harmless_options_are_no_obstacle),
         GV_CASE(chat_is_not_continued_by_an_engine_that_would_begin_anew),
         GV_CASE(engine_that_refuses_to_continue_ends_the_stream),
         GV_CASE(nothing_is_continued_when_that_is_switched_off),
         GV_CASE(all_kinds_continue_behind_reasoning_and_only_llamacpp_inside_it),
         GV_CASE(completion_gets_the_default_limit_of_its_engine),
         GV_CASE(stream_is_continued_within_the_limits_on_memory),
         GV_CASE(body_is_freed_while_a_stream_runs_that_would_be_cut))
