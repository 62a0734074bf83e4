/*
 * test_continuation_ways.c - a turn of reasoning, text and calls breaks, and the next engine
 * follows a way or ignores it. The client gets the undisturbed answer or an error, never anything
 * else.
 */
#include "support/harness.h"

#define TEXT_BYTES 16384
#define TURNS                                                                                      \
    "{\"newlines\":true,\"turns\":[{\"reasoning\":\"Two files have to be read now.\",\"text\":"    \
    "\"I will read both of them.\",\"calls\":[{\"name\":\"read\",\"arguments\":{\"path\":\"a\"}}," \
    "{\"name\":\"read\",\"arguments\":{\"path\":\"b\"}}]}]}"
#define MESSAGES     "\"max_tokens\":500,\"messages\":[{\"role\":\"user\",\"content\":\"go\"}],"
#define IN_REASONING "{\"at\":\"reasoning\"}"
#define BEHIND_CALL  "{\"at\":\"call\",\"call\":1}"
#define GREEDY       "\"temperature\":0,"
#define UNSTORED     "\"store\":false,"

struct api {
    const char *path;
    const char *members;
    const char *outputs[3]; /* the members of events that have output */
};

static const struct api apis[] = {
    {"/v1/chat/completions",
     MESSAGES "\"tools\":[{\"type\":\"function\",\"function\":{\"name\":\"read\"}}]",
     {"\"reasoning\":\"", "\"content\":\"", "\"arguments\":\""}},
    {"/v1/messages",
     MESSAGES "\"tools\":[{\"name\":\"read\",\"input_schema\":{\"type\":\"object\"}}]",
     {"\"thinking\":\"", "\"text\":\"", "\"partial_json\":\""}},
    {"/v1/responses",
     "\"input\":\"go\",\"tools\":[{\"type\":\"function\",\"name\":\"read\"}]",
     {"\"delta\":\""}},
};
#define API_COUNT (sizeof apis / sizeof apis[0])

static const struct api *const messages = &apis[1];
static const struct api *const responses = &apis[2];

static struct gv_world_node *node;
static struct gv_world_worker *first; /* gets every request first */
static struct gv_world_worker *second;

static void begin(const char *const *worker_flags)
{
    static const char *const flags[] = {
        "--policy", "passthrough", "--disable-circuit-breaker", "--drain-timeout-secs", "0", NULL};
    char url[GV_WORLD_URL_BYTES];
    node = gv_world_start_with(&world, 2, worker_flags, flags);
    CU_ASSERT_TRUE_FATAL(gv_world_explain(node, "go", url, sizeof url));
    first = gv_world_worker_at(&world, url);
    second = &world.workers[first == &world.workers[0] ? 1 : 0];
    gv_world_control(first, "/_mock/turns", TURNS);
    gv_world_control(second, "/_mock/turns", TURNS);
}

#define BEGIN(...) begin((const char *const[]){"--kind", "vllm", __VA_ARGS__})

static void end(void)
{
    CU_ASSERT_TRUE(gv_talk_says(second->port, "/_mock/turns", "\"wrong\":0"));
    gv_world_end(&world);
}

static int post(const struct api *api, const char *extra)
{
    char body[1024];
    snprintf(body, sizeof body, "{\"stream\":true,\"model\":\"mock-model\",%s%s}", extra,
             api->members);
    return gv_talk_post(node->port, api->path, body);
}

/* All output of a stream, in its order. */
static void collect(const struct api *api, const char *stream, char out[TEXT_BYTES])
{
    size_t len = 0;
    for (const char *at = stream; *at != '\0'; at++) {
        for (size_t i = 0; i < 3 && api->outputs[i] != NULL; i++) {
            if (strncmp(at, api->outputs[i], strlen(api->outputs[i])) != 0) {
                continue;
            }
            for (at += strlen(api->outputs[i]); *at != '"'; at++) {
                at += *at == '\\' ? 1 : 0;
                out[len++] = *at;
            }
        }
    }
    out[len] = '\0';
}

static void read_undisturbed(const struct api *api, char out[TEXT_BYTES])
{
    int fd = post(api, UNSTORED);
    struct gv_reply reply = gv_talk_read(fd);
    collect(api, reply.body, out);
    GV_ASSERT_CONTAINS(out, "both of them");
    close(fd);
}

static long count_of(const char *way)
{
    char line[96];
    snprintf(line, sizeof line, "gv_stream_continuation_ways_total{way=\"%s\"} ", way);
    return (long)gv_talk_number(node->metrics_port, "/metrics", line, 0);
}

/* The answer breaks `where`, and goes on in `way`, or is cut for `reason`. Returns its id. */
static const char *check(const struct api *api, const char *extra, const char *where,
                         const char *way, const char *reason)
{
    static char wanted[TEXT_BYTES];
    static char got[TEXT_BYTES];
    static char id[128];
    long before = way != NULL ? count_of(way) : 0;
    read_undisturbed(api, wanted);
    gv_world_control(first, "/_mock/break", where);
    int fd = post(api, extra);
    struct gv_reply reply = gv_talk_read(fd);
    collect(api, reply.body, got);
    bool is_right = way != NULL
                        ? reply.whole && strcmp(got, wanted) == 0 && count_of(way) == before + 1
                        : reply.is_cut && strncmp(got, wanted, strlen(got)) == 0 &&
                              strstr(reply.body, reason) != NULL;
    CU_ASSERT_TRUE(is_right);
    if (!is_right) {
        printf("\n%s %s %s:\n%s\n", api->path, extra, where, reply.body);
    }
    (void)gv_reply_text(&reply, "id", id, sizeof id);
    close(fd);
    return id;
}

static void vllm_that_takes_ids_goes_on_by_tokens_in_every_api(void)
{
    BEGIN("--enable-prompt-token-ids", NULL);
    for (const struct api *api = apis; api < apis + API_COUNT; api++) {
        (void)check(api, "", IN_REASONING, "tokens", NULL);
        (void)check(api, "", "{\"at\":\"text\"}", "tokens", NULL);
        (void)check(api, "", BEHIND_CALL, "tokens", NULL);
    }
    end();
}

static void engine_that_ignores_ids_replays_or_the_answer_is_cut(void)
{
    BEGIN(NULL);
    for (const struct api *api = apis; api < apis + API_COUNT; api++) {
        (void)check(api, "", IN_REASONING, NULL, "(reason: reasoning)");
        (void)check(api, "", BEHIND_CALL, NULL, "(reason: tools)");
        (void)check(api, GREEDY, IN_REASONING, "replay", NULL);
        (void)check(api, GREEDY, BEHIND_CALL, "replay", NULL);
    }
    (void)check(messages, "", "{\"at\":\"text\"}", NULL, "(reason: refused)");
    (void)check(responses, "", "{\"at\":\"text\"}", "tokens", NULL); /* as its last message */
    end();
}

static void stored_response_is_replayed_whole_and_found_at_its_new_worker(void)
{
    char path[200];
    BEGIN("--store", "--enable-prompt-token-ids", NULL);
    snprintf(path, sizeof path, "/v1/responses/%s",
             check(responses, GREEDY, IN_REASONING, "replay", NULL));
    CU_ASSERT_TRUE(gv_talk_says_both(second->port, path, "Two files", "both of them"));
    CU_ASSERT_TRUE(gv_talk_says_both(node->port, path, "Two files", "both of them"));
    (void)check(responses, "", IN_REASONING, NULL, "(reason: stored)");
    (void)check(responses, GREEDY, BEHIND_CALL, NULL, "(reason: stored)");
    (void)check(responses, UNSTORED, IN_REASONING, "tokens", NULL);
    end();
}

/* The first worker is removed while the answer hangs in its reasoning. Returns the connection. */
static int drain_in_reasoning(void)
{
    gv_world_control(first, "/_mock/break", "{\"at\":\"reasoning\",\"how\":\"hang\"}");
    int fd = post(messages, GREEDY);
    GV_AWAIT(gv_talk_has_arrived(fd));
    CU_ASSERT_EQUAL(gv_world_remove_worker(node, first->url) / 100, 2);
    return fd;
}

static void drained_worker_is_left_for_one_that_has_passed_a_trial(void)
{
    BEGIN("--enable-prompt-token-ids", NULL);
    int fd = drain_in_reasoning();
    struct gv_reply reply = gv_talk_read(fd);
    CU_ASSERT_TRUE(reply.whole);
    CU_ASSERT_EQUAL(count_of("tokens"), 1);
    close(fd);
    end();
}

GV_SUITE("continuation/ways", GV_CASE(vllm_that_takes_ids_goes_on_by_tokens_in_every_api),
         GV_CASE(engine_that_ignores_ids_replays_or_the_answer_is_cut),
         GV_CASE(stored_response_is_replayed_whole_and_found_at_its_new_worker),
         GV_CASE(drained_worker_is_left_for_one_that_has_passed_a_trial))
