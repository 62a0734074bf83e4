/*
 * test_model_names.c - real nodes and engines that refuse unknown names: a model is replaced behind
 * an alias under load, and what belongs to one model stays with it.
 */
#include "support/harness.h"

#define CONVERSATIONS                                                                              \
    900 /* their sides follow from their texts alone, so every run is the same                     \
         */
#define AT_ONCE 30
#define RULES   "/grapevine/v1/models"

static int lines[AT_ONCE]; /* connections, to the nodes in turn */

/* Two engines for "old", then two for "new". */
static void start(int nodes, const char *const *flags)
{
    static const char *const kinds[2][6] = {
        {"--kind=vllm", "--store", "--model", "old", "--strict-model", NULL},
        {"--kind=vllm", "--store", "--model", "new", "--strict-model", NULL}};
    gv_world_init(&world, 2, kinds[0]);
    world.worker_flags = kinds[1];
    (void)gv_world_add_worker(&world, "regular");
    (void)gv_world_add_worker(&world, "regular");
    gv_world_add_cluster(&world, nodes, flags);
}

static void set_share(size_t node, int percent)
{
    char body[200];
    snprintf(body, sizeof body,
             "{\"name\":\"coder\",\"targets\":[{\"model\":\"old\",\"weight\":%d},"
             "{\"model\":\"new\",\"weight\":%d}]}",
             100 - percent, percent);
    CU_ASSERT_EQUAL_FATAL(gv_talk_status(world.nodes[node].port, "POST", RULES, NULL, body), 200);
}

static bool has_share(int percent)
{
    bool is_everywhere = true;
    for (size_t i = 0; i < world.node_count; i++) {
        is_everywhere &=
            gv_world_number(&world.nodes[i], RULES, "\"model\":\"new\"", "weight") == percent;
    }
    return is_everywhere;
}

/* The conversations from `first` on send a turn each, at another node than their last one. */
static void send_turns(int first, int turn)
{
    for (int i = 0; i < AT_ONCE; i++) {
        char body[400];
        int len =
            snprintf(body, sizeof body,
                     "{\"model\":\"coder\",\"max_tokens\":1,\"messages\":[{\"role\":\"system\","
                     "\"content\":\"shared\"},{\"role\":\"user\",\"content\":\"task %d\"}%s]}",
                     first + i,
                     turn == 0 ? ""
                               : ",{\"role\":\"assistant\",\"content\":\"done\"},"
                                 "{\"role\":\"user\",\"content\":\"more\"}");
        CU_ASSERT_FATAL(
            gv_talk_send_post(lines[(i + turn) % AT_ONCE], CHAT, NULL, body, (size_t)len));
    }
}

static void read_turns(int turn, bool is_new[AT_ONCE])
{
    for (int i = 0; i < AT_ONCE; i++) {
        struct gv_reply reply = gv_talk_read(lines[(i + turn) % AT_ONCE]);
        is_new[i] = strstr(reply.body, "\"model\":\"new\"") != NULL;
        GV_ASSERT_REPLY(reply, 200, is_new[i] ? "\"choices\"" : "\"model\":\"old\"");
    }
}

/* Requests are in flight when the rule changes, and until all nodes have it. */
static void shift_under_load(size_t node, int percent)
{
    bool ignored[AT_ONCE];
    send_turns(0, 0);
    set_share(node, percent);
    GV_AWAIT((read_turns(0, ignored), send_turns(0, 0), has_share(percent)));
    read_turns(0, ignored);
}

static void a_model_is_replaced_in_steps_and_conversations_keep_their_sides(void)
{
    static const int steps[] = {0, 10, 50, 100};
    bool was_new[CONVERSATIONS] = {false};
    start(3, NULL);
    set_share(0, 0);
    GV_AWAIT(has_share(0));
    for (int i = 0; i < AT_ONCE; i++) {
        lines[i] = gv_talk_connect(world.nodes[i % 3].port);
    }
    for (size_t step = 0; step < 4; step++) {
        int new_count = 0;
        shift_under_load(step % 3, steps[step]);
        for (int first = 0; first < CONVERSATIONS; first += AT_ONCE) {
            bool is_new[2][AT_ONCE];
            for (int turn = 0; turn < 2; turn++) {
                send_turns(first, turn);
                read_turns(turn, is_new[turn]);
            }
            for (int i = 0; i < AT_ONCE; i++) {
                CU_ASSERT_EQUAL(is_new[0][i], is_new[1][i]);
                CU_ASSERT(is_new[0][i] || !was_new[first + i]);
                was_new[first + i] = is_new[0][i];
                new_count += is_new[0][i];
            }
        }
        int room = steps[step] % 100 == 0 ? 0 : 3;
        printf("weight %d: %d of %d conversations\n", steps[step], new_count, CONVERSATIONS);
        GV_ASSERT_THAT(abs(100 * new_count - steps[step] * CONVERSATIONS), <=,
                       room * CONVERSATIONS);
    }
    for (int i = 0; i < AT_ONCE; i++) {
        close(lines[i]);
    }
    gv_world_end(&world);
}

static void a_stored_response_is_continued_by_its_model_after_the_shift(void)
{
    char id[64];
    char body[200];
    start(1, NULL);
    uint16_t port = world.nodes[0].port;
    set_share(0, 100);
    GV_AWAIT(has_share(100));
    /* The node has recorded the first response. For the second it has to ask the engines. */
    for (int i = 0; i < 2; i++) {
        struct gv_reply reply =
            gv_talk_ask(i == 0 ? port : world.workers[0].port, "POST", "/v1/responses", NULL,
                        "{\"model\":\"old\",\"input\":\"hi\"}");
        CU_ASSERT(gv_reply_text(&reply, "id", id, sizeof id));
        snprintf(body, sizeof body,
                 "{\"model\":\"coder\",\"input\":\"more\",\"previous_response_id\":\"%s\"}", id);
        reply = gv_talk_ask(port, "POST", "/v1/responses", NULL, body);
        GV_ASSERT_REPLY(reply, 200, "\"model\":\"old\"");
    }
    gv_world_end(&world);
}

static void a_broken_answer_goes_on_with_its_model_and_not_with_the_fallback(void)
{
    static const char *const flags[] = {
        "--model-alias", "coder=old", "--model-fallback", "old=new", "--policy",
        "round_robin",   NULL};
    start(1, flags);
    gv_world_fault(&world.workers[0], "{\"kind\":\"close_mid_stream\",\"after_bytes\":800}");
    for (int i = 0; i < 2; i++) {
        struct gv_reply reply =
            gv_talk_ask(world.nodes[0].port, "POST", CHAT, NULL,
                        "{\"model\":\"coder\",\"stream\":true,\"max_tokens\":30,\"temperature\":0,"
                        "\"messages\":[{\"role\":\"user\",\"content\":\"hi\"}]}");
        CU_ASSERT(reply.whole);
        GV_ASSERT_REPLY(reply, 200, "[DONE]");
    }
    CU_ASSERT(gv_process_await(&world.nodes[0].process, "stream.continued", NULL, 0));
    CU_ASSERT(
        gv_process_await(&world.nodes[0].process, "asked_model=coder fallback=false", NULL, 0));
    CU_ASSERT_EQUAL(gv_world_stat(&world.workers[2], "requests"), 0);
    CU_ASSERT_EQUAL(gv_world_stat(&world.workers[3], "requests"), 0);
    gv_world_end(&world);
}

static void send_chunked_form(int fd, const char *bytes, size_t len)
{
    char line[32];
    static const char fields[] =
        "--x\r\nContent-Disposition: form-data; name=\"model\"\r\n\r\ncoder"
        "\r\n--x\r\nContent-Disposition: form-data; name=\"file\"\r\n\r\n";
    snprintf(line, sizeof line, "%zx\r\n", sizeof fields - 1 + len);
    CU_ASSERT(gv_talk_send_text(fd, "POST /v1/audio/transcriptions HTTP/1.1\r\nHost: a\r\n"
                                    "Content-Type: multipart/form-data; boundary=x\r\n"
                                    "Transfer-Encoding: chunked\r\n\r\n"));
    CU_ASSERT(gv_talk_send_text(fd, line) && gv_talk_send_text(fd, fields));
    CU_ASSERT(gv_talk_send(fd, bytes, len) && gv_talk_send_text(fd, "\r\n0\r\n\r\n"));
}

static void an_alias_is_listed_and_takes_large_bodies(void)
{
    static const char *const flags[] = {"--model-alias", "coder=old", "--known-model", "idle",
                                        NULL};
    static char body[3u << 19]; /* is read on another thread */
    start(1, flags);
    struct gv_world_node *node = &world.nodes[0];
    long context = gv_world_number(node, "/v1/models/old", "", "max_model_len");
    GV_ASSERT_THAT(context, >, 0);
    CU_ASSERT_EQUAL(gv_world_number(node, "/v1/models/coder", "", "max_model_len"), context);
    CU_ASSERT(gv_talk_says(node->port, "/v1/models", "\"id\":\"coder\""));
    CU_ASSERT(gv_talk_says(node->port, "/v1/models", "\"id\":\"idle\""));
    CU_ASSERT_EQUAL(gv_talk_get(node->port, "/v1/models/idle"), 200);
    snprintf(body, sizeof body,
             "{\"user\":\"%0*d\",\"model\":\"coder\",\"prompt\":\"hi\",\"max_tokens\":1}",
             (int)sizeof body - 100, 0);
    CU_ASSERT_EQUAL(gv_talk_status(node->port, "POST", "/v1/completions", NULL, body), 200);
    int fd = gv_talk_connect(node->port);
    send_chunked_form(fd, body, 300000);
    CU_ASSERT_EQUAL(gv_talk_finish(fd).status, 200);
    gv_world_end(&world);
}

GV_SUITE("node/model_names",
         GV_CASE(a_model_is_replaced_in_steps_and_conversations_keep_their_sides),
         GV_CASE(a_stored_response_is_continued_by_its_model_after_the_shift),
         GV_CASE(a_broken_answer_goes_on_with_its_model_and_not_with_the_fallback),
         GV_CASE(an_alias_is_listed_and_takes_large_bodies))
