/*
 * test_sides.c - a model that has both regular engines and a prefill/decode pair, at real nodes.
 */
#include "integration/clock.h"
#include "support/harness.h"

#define CHAT_PATH     "/v1/chat/completions"
#define SESSION_COUNT 24
#define QUEUED_COUNT  16

enum side {
    REGULAR = 0,
    PAIRED
};

enum way {
    BY_FLAGS = 0,
    BY_FILE,
    BY_API,
    WAY_COUNT
};

/* The engines are a world of their own, so that the nodes get them only as a case says. */
static struct gv_world fleet;
static struct gv_world_worker *regular, *prefill, *decode;

static struct gv_world_worker *add_engine(const char *role, const char *kind, const char *model)
{
    const char *const flags[] = {"--kind",
                                 kind,
                                 "--model",
                                 model,
                                 "--pd-protocol",
                                 kind,
                                 "--count-on",
                                 "--exact-tokens",
                                 "--speed",
                                 "1",
                                 "--decode-ms",
                                 "5",
                                 NULL};
    fleet.worker_flags = flags;
    struct gv_world_worker *worker = gv_world_add_worker(&fleet, role);
    fleet.worker_flags = NULL;
    return worker;
}

static void start_engines(const char *kind)
{
    regular = add_engine("regular", kind, "mock-model");
    prefill = add_engine("prefill", kind, "mock-model");
    decode = add_engine("decode", kind, "mock-model");
}

static const char *json_of(const struct gv_world_worker *worker)
{
    static char texts[GV_WORLD_WORKERS_MAX][160];
    char *text = texts[worker - fleet.workers];
    snprintf(text, sizeof texts[0], "{\"url\":\"%s\",\"worker_type\":\"%s\"}", worker->url,
             worker->role);
    return text;
}

static void register_engine(const struct gv_world_worker *worker)
{
    int status = gv_talk_status(world.nodes[0].port, "POST", "/workers", NULL, json_of(worker));
    CU_ASSERT_EQUAL_FATAL(status / 100, 2);
}

static void register_side(enum side side)
{
    register_engine(side == REGULAR ? regular : prefill);
    if (side == PAIRED) {
        register_engine(decode);
    }
}

static void await_healthy(long count)
{
    for (size_t i = 0; i < world.node_count; i++) {
        GV_AWAIT_THAT(gv_world_healthy(&world.nodes[i]), ==, count);
    }
}

/* Start `count` nodes that get all engines in this way. */
static void start_nodes(int count, enum way way, const char *const *more)
{
    const char *flags[2 * GV_WORLD_WORKERS_MAX + 3] = {NULL};
    char file[GV_WORLD_WORKERS_MAX * 160] = "{\"workers\":[";
    for (size_t i = 0; i < fleet.worker_count; i++) {
        const struct gv_world_worker *worker = &fleet.workers[i];
        size_t len = strlen(file);
        snprintf(file + len, sizeof file - len, "%s%s", json_of(worker),
                 i + 1 < fleet.worker_count ? "," : "]}");
        if (way == BY_FLAGS) {
            flags[2 * i] = worker->role[0] == 'r'   ? "--worker-urls"
                           : worker->role[0] == 'p' ? "--prefill"
                                                    : "--decode";
            flags[2 * i + 1] = worker->url;
        }
    }
    if (way == BY_FILE) {
        flags[0] = "--discovery-file";
        flags[1] = gv_test_file("workers.json", file);
    }
    world.node_flags = more;
    for (int i = 0; i < count; i++) {
        gv_world_add_node(&world, flags);
    }
    CU_ASSERT_TRUE_FATAL(gv_world_await_members(&world, count));
    for (size_t i = 0; way == BY_API && i < fleet.worker_count; i++) {
        register_engine(&fleet.workers[i]);
    }
    await_healthy((long)fleet.worker_count);
}

static void start(const char *kind, int node_count)
{
    const char *const flags[] = {"--pd-protocol", kind, "--worker-freeze-timeout-secs", "0", NULL};
    start_engines(kind);
    start_nodes(node_count, BY_FILE, flags);
}

static void end(void)
{
    gv_world_end(&world);
    gv_world_end(&fleet);
}

static const char *kind_of(int number)
{
    return number % 2 == 0 ? "sglang" : "vllm";
}

static enum side side_of(const struct gv_reply *reply)
{
    char worker[GV_WORLD_URL_BYTES] = "";
    CU_ASSERT_EQUAL_FATAL(reply->status, 200);
    CU_ASSERT_TRUE(gv_reply_header(reply, "x-grapevine-worker", worker, sizeof worker));
    return strcmp(worker, regular->url) == 0 ? REGULAR : PAIRED;
}

/* The turn `turn`, from 0, of the conversation `seed`. */
static struct gv_reply ask_turn(const struct gv_world_node *node, const char *path, int seed,
                                int turn)
{
    char body[8000] = "{\"model\":\"mock-model\",\"max_tokens\":2,\"messages\":[";
    for (int i = 0; i <= turn; i++) {
        char text[900];
        gv_world_prompt(text, sizeof text, seed * 10 + i);
        size_t len = strlen(body);
        snprintf(body + len, sizeof body - len, "{\"role\":\"user\",\"content\":\"%s\"}%s", text,
                 i < turn ? ",{\"role\":\"assistant\",\"content\":\"Yes.\"}," : "]}");
    }
    return gv_talk_ask(node->port, "POST", path, NULL, body);
}

static enum side take_turn(int node, int seed, int turn)
{
    struct gv_reply reply = ask_turn(&world.nodes[node], CHAT_PATH, seed, turn);
    return side_of(&reply);
}

/* The side of a first turn depends on a hash, so conversations are begun until both have one. */
static void expect_both_sides(int first_seed)
{
    bool has_served[2] = {false, false};
    for (int seed = 0; seed < 64 && !(has_served[REGULAR] && has_served[PAIRED]); seed++) {
        has_served[take_turn(0, first_seed + seed, 0)] = true;
    }
    CU_ASSERT_TRUE(has_served[REGULAR] && has_served[PAIRED]);
}

static void lose(enum side side, int number)
{
    struct gv_world_worker *lost = side == REGULAR ? regular : number % 2 == 0 ? prefill : decode;
    gv_process_kill(&lost->process);
}

/* ---- any mix, by any way ---- */

static void expect_model_at(const char *model, const struct gv_world_worker *worker, bool is_pair)
{
    char body[128];
    char value[GV_WORLD_URL_BYTES];
    snprintf(body, sizeof body, "{\"model\":\"%s\",\"prompt\":\"Count: 100\"}", model);
    struct gv_reply reply = gv_talk_ask(world.nodes[0].port, "POST", "/v1/completions", NULL, body);
    CU_ASSERT_EQUAL(reply.status, 200);
    GV_ASSERT_HEADER(&reply, "x-grapevine-worker", worker->url);
    CU_ASSERT_EQUAL(gv_reply_header(&reply, "x-grapevine-prefill", value, sizeof value), is_pair);
}

static void each_model_uses_its_own_pools_however_they_are_given(void)
{
    static const char *const switches[][2] = {{"--pd-disaggregation", NULL}, {NULL}};
    start_engines("sglang");
    const struct gv_world_worker *plain = add_engine("regular", "sglang", "plain");
    (void)add_engine("prefill", "sglang", "paired");
    const struct gv_world_worker *paired = add_engine("decode", "sglang", "paired");
    for (int i = 0; i < 2 * WAY_COUNT; i++) {
        start_nodes(1, (enum way)(i / 2), switches[i % 2]);
        expect_model_at("plain", plain, false);
        expect_model_at("paired", paired, true);
        expect_both_sides(100 * i);
        uint16_t port = world.nodes[0].port;
        CU_ASSERT_EQUAL(gv_talk_status(port, "POST", "/v1/completions", NULL,
                                       "{\"model\":\"other\",\"prompt\":\"a\"}"),
                        404);
        CU_ASSERT_EQUAL(gv_talk_get(port, "/get_model_info"), 200);
        CU_ASSERT_EQUAL(gv_talk_get(port, "/health_generate"), 200);
        CU_ASSERT_TRUE(gv_talk_says(port, "/grapevine/v1/status", "\"pd\":true"));
        gv_world_end(&world);
    }
    end();
}

static void models_may_have_pairs_of_different_protocols(void)
{
    static const char *const flags[] = {"--model-pd-protocol", "second=vllm", "--model-fallback",
                                        "second=first", NULL};
    (void)add_engine("prefill", "sglang", "first");
    const struct gv_world_worker *first = add_engine("decode", "sglang", "first");
    (void)add_engine("prefill", "vllm", "second");
    struct gv_world_worker *second = add_engine("decode", "vllm", "second");
    start_nodes(1, BY_FLAGS, flags);
    expect_model_at("first", first, true);
    expect_model_at("second", second, true);
    CU_ASSERT_TRUE(gv_world_was_sent(second, "kv_transfer_params"));
    gv_process_kill(&second->process);
    expect_model_at("second", first, true);
    end();
}

static void requests_that_no_pair_can_serve_go_to_the_regular_engine(void)
{
    static const char *const requests[][2] = {{"/v1/embeddings", "\"input\":\"%d\""},
                                              {"/v1/completions", "\"n\":2,\"prompt\":\"%d\""},
                                              {"/v1/responses", "\"input\":\"%d\""}};
    start("sglang", 1);
    for (int i = 0; i < 36; i++) {
        char body[128];
        const char *members = requests[i % 3][1];
        snprintf(body, sizeof body, "{\"model\":\"mock-model\",%.*s%d\"}",
                 (int)strcspn(members, "%"), members, i);
        struct gv_reply reply =
            gv_talk_ask(world.nodes[0].port, "POST", requests[i % 3][0], NULL, body);
        CU_ASSERT_EQUAL(side_of(&reply), REGULAR);
    }
    end();
}

/* The node cannot know the models of that engine, so it must not say that none can serve this. */
static void a_regular_engine_that_is_down_from_the_start_may_serve_what_pairs_cannot(void)
{
    static const char body[] = "{\"model\":\"mock-model\",\"input\":\"hi\"}";
    start_engines("sglang");
    gv_process_kill(&regular->process);
    struct gv_world_node *node =
        gv_world_add_node(&world, ARGS("--worker-urls", regular->url, "--prefill", prefill->url,
                                       "--decode", decode->url, "--worker-wait-secs", "0"));
    await_healthy(2);
    CU_ASSERT_EQUAL(gv_talk_status(node->port, "POST", "/v1/embeddings", NULL, body), 503);
    CU_ASSERT_EQUAL(gv_world_remove_worker(node, regular->url) / 100, 2);
    GV_AWAIT_THAT(gv_talk_status(node->port, "POST", "/v1/embeddings", NULL, body), ==, 501);
    end();
}

/* ---- sessions ---- */

/* The first turns go where the hash alone would not put them, because the other side is drained. */
static void a_session_stays_on_its_side_at_every_node(void)
{
    for (int number = 0; number < 2; number++) {
        const char *const flags[] = {"--pd-protocol", kind_of(number), NULL};
        start_engines(kind_of(number));
        start_nodes(3, BY_API, flags);
        for (int seed = 0; seed < SESSION_COUNT; seed++) {
            enum side side = seed < SESSION_COUNT / 2 ? REGULAR : PAIRED;
            const struct gv_world_worker *away = side == REGULAR ? prefill : regular;
            if (seed % (SESSION_COUNT / 2) == 0) {
                CU_ASSERT_EQUAL(gv_world_remove_worker(&world.nodes[0], away->url), 202);
                await_healthy(2);
            }
            CU_ASSERT_EQUAL(take_turn(seed % 3, seed, 0), side);
            if ((seed + 1) % (SESSION_COUNT / 2) == 0) {
                GV_AWAIT(!gv_talk_says(world.nodes[0].port, "/workers", away->url));
                register_engine(away);
                await_healthy(3);
            }
        }
        for (int turn = 1; turn < 4; turn++) {
            CU_ASSERT_TRUE_FATAL(gv_world_await_agreement(&world));
            /* The regular engine was removed after its sessions, and with it what it had cached. */
            for (int seed = 0; seed < SESSION_COUNT; seed++) {
                int node = (seed + turn) % 3;
                GV_ASSERT_REPLY(ask_turn(&world.nodes[node], "/grapevine/v1/explain", seed, turn),
                                200, "\"reason\":\"session\"");
                CU_ASSERT_EQUAL(take_turn(node, seed, turn),
                                seed < SESSION_COUNT / 2 ? REGULAR : PAIRED);
            }
        }
        CU_ASSERT_TRUE(gv_talk_says_both(world.nodes[1].port, "/grapevine/v1/trees",
                                         "regular::mock-model", "prefill::mock-model"));
        end();
    }
}

/* ---- the loss of a side ---- */

static void no_request_fails_when_either_side_dies(void)
{
    for (int number = 0; number < 6; number++) {
        enum side lost = number < 2 ? REGULAR : PAIRED;
        start(kind_of(number), 1);
        for (int seed = 0; seed < 8; seed++) {
            (void)take_turn(0, seed, 0);
        }
        lose(lost, number / 2);
        for (int seed = 0; seed < SESSION_COUNT; seed++) {
            CU_ASSERT_NOT_EQUAL(take_turn(0, seed, seed < 8 ? 1 : 0), lost);
        }
        await_healthy(2);
        uint16_t port = world.nodes[0].port;
        GV_ASSERT_REPLY(ask_turn(&world.nodes[0], "/grapevine/v1/explain", 99, 0), 200,
                        "\"reason\":\"no_worker\"");
        CU_ASSERT_TRUE(gv_talk_says(port, "/grapevine/v1/overview", "is ready, so only its"));
        end();
    }
}

static void a_side_that_answers_with_errors_is_left(void)
{
    for (int number = 0; number < 4; number++) {
        enum side failing = number < 2 ? REGULAR : PAIRED;
        start(kind_of(number), 1);
        gv_world_fault(failing == REGULAR ? regular : decode,
                       "{\"kind\":\"error\",\"count\":0,\"status\":500}");
        for (int seed = 0; seed < SESSION_COUNT; seed++) {
            CU_ASSERT_NOT_EQUAL(take_turn(0, seed, 0), failing);
        }
        end();
    }
}

/* A stream that counts from 101 to 160, behind a prompt of about `bytes`. */
static int send_count(int seed, size_t bytes)
{
    static char text[40000];
    static char body[sizeof text + 200];
    gv_world_prompt(text, bytes, seed);
    snprintf(body, sizeof body,
             "{\"model\":\"mock-model\",\"stream\":true,\"max_tokens\":60,\"prompt\":\"%s 100\"}",
             text);
    return gv_talk_post(world.nodes[0].port, "/v1/completions", body);
}

static void expect_count(int fd)
{
    struct gv_reply reply = gv_talk_finish(fd);
    bool is_exact = reply.status == 200 && reply.whole;
    for (int number = 101; number <= 161; number++) {
        char text[16];
        snprintf(text, sizeof text, " %d\"", number);
        is_exact = is_exact && gv_test_count(reply.body, text) == (number <= 160 ? 1 : 0);
    }
    if (!is_exact) {
        printf("%d %s\n", reply.status, reply.body);
    }
    CU_ASSERT_TRUE(is_exact);
}

static void set_speed(const char *json)
{
    for (size_t i = 0; i < fleet.worker_count; i++) {
        if (fleet.workers[i].process.pid != 0) {
            gv_world_control(&fleet.workers[i], "/_mock/speed", json);
        }
    }
}

/* The node has only one side when the stream begins, or both. */
static void a_stream_is_continued_on_the_other_side(void)
{
    for (int number = 0; number < 8; number++) {
        const char *const flags[] = {"--pd-protocol", kind_of(number), NULL};
        enum side first = number % 4 < 2 ? REGULAR : PAIRED;
        bool is_late = number >= 4;
        start_engines(kind_of(number));
        struct gv_world_worker *answering = first == REGULAR ? regular : decode;
        gv_world_fault(answering, "{\"kind\":\"hang_mid_stream\",\"after_bytes\":1500}");
        world.node_flags = flags;
        gv_world_add_node(&world, NULL);
        enum side second = first == REGULAR ? PAIRED : REGULAR;
        register_side(first);
        if (!is_late) {
            register_side(second);
        }
        await_healthy(!is_late ? 3 : first == REGULAR ? 1 : 2);
        int fd = -1;
        for (int seed = 0; seed < 64 && gv_world_stat(answering, "requests") == 0; seed++) {
            if (fd >= 0) {
                expect_count(fd);
            }
            fd = send_count(seed, 900);
            GV_AWAIT_THAT(gv_talk_count_arrived(fd, " 101\""), ==, 1);
        }
        if (is_late) {
            register_side(second);
        }
        await_healthy(3);
        gv_process_kill(&answering->process);
        expect_count(fd);
        CU_ASSERT_TRUE(gv_process_await(&world.nodes[0].process, "stream.continued", NULL, 0));
        end();
    }
}

static long queued_for(enum side side)
{
    const char *key = side == REGULAR ? "regular::mock-model" : "prefill::mock-model";
    return gv_world_number(&world.nodes[0], "/grapevine/v1/queues", key, "waiting");
}

static struct gv_world_worker *first_engine_of(enum side side)
{
    return side == REGULAR ? regular : prefill;
}

/* Start a node at which long prompts wait for the side `busy`, which stands still. The other side
 * joins only then, because a node with two full sides may queue all requests for either. */
static void queue_for_side(enum side busy, const char *kind, int fds[QUEUED_COUNT])
{
    const char *const flags[] = {"--pd-protocol", kind, "--worker-freeze-timeout-secs", "0", NULL};
    enum side other = busy == REGULAR ? PAIRED : REGULAR;
    gv_world_add_node(&world, flags);
    register_side(busy);
    await_healthy(busy == REGULAR ? 1 : 2);
    gv_world_control(first_engine_of(busy), "/_mock/speed", "{\"percent\":0}");
    for (int i = 0; i < QUEUED_COUNT; i++) {
        fds[i] = send_count(i, 40000);
    }
    GV_AWAIT_THAT(queued_for(busy) + gv_world_stat(first_engine_of(busy), "requests"), ==,
                  QUEUED_COUNT);
    register_side(other);
    GV_AWAIT_THAT(gv_world_stat(first_engine_of(other), "requests"), >, 0);
}

static void resume_and_expect_counts(const int fds[QUEUED_COUNT])
{
    set_speed("{\"percent\":100}");
    for (int i = 0; i < QUEUED_COUNT; i++) {
        expect_count(fds[i]);
    }
}

/* Both sides stand still, so the one that joins has room for only a few of the requests. */
static void queued_requests_move_to_the_side_that_is_left(void)
{
    for (int number = 0; number < 4; number++) {
        enum side lost = number < 2 ? REGULAR : PAIRED;
        int fds[QUEUED_COUNT];
        start_engines(kind_of(number));
        set_speed("{\"percent\":0}");
        queue_for_side(lost, kind_of(number), fds);
        GV_AWAIT_THAT(queued_for(lost), >, 0);
        lose(lost, 0);
        resume_and_expect_counts(fds);
        end();
    }
}

static void queued_requests_move_to_a_side_with_room(void)
{
    for (int number = 0; number < 4; number++) {
        enum side busy = number < 2 ? REGULAR : PAIRED;
        int fds[QUEUED_COUNT];
        start_engines(kind_of(number));
        queue_for_side(busy, kind_of(number), fds);
        GV_AWAIT_THAT(gv_world_stat(busy == REGULAR ? decode : regular, "requests"), >, 0);
        resume_and_expect_counts(fds);
        end();
    }
}

/* An operator replaces one side by the other while an answer is under way. */
static void a_stream_leaves_a_side_that_is_drained(void)
{
    for (int number = 0; number < 4; number++) {
        const char *const flags[] = {"--pd-protocol",
                                     kind_of(number),
                                     "--drain-timeout-secs",
                                     "1",
                                     "--worker-silence-timeout-secs",
                                     "0",
                                     NULL};
        enum side first = number < 2 ? REGULAR : PAIRED;
        start_engines(kind_of(number));
        struct gv_world_worker *answering = first == REGULAR ? regular : decode;
        gv_world_fault(answering, "{\"kind\":\"hang_mid_stream\",\"after_bytes\":1500}");
        gv_world_add_node(&world, flags);
        register_side(first);
        await_healthy(first == REGULAR ? 1 : 2);
        int fd = send_count(0, 900);
        GV_AWAIT_THAT(gv_talk_count_arrived(fd, " 101\""), ==, 1);
        register_side(first == REGULAR ? PAIRED : REGULAR);
        await_healthy(3);
        CU_ASSERT_EQUAL(gv_world_remove_worker(&world.nodes[0], answering->url), 202);
        expect_count(fd);
        CU_ASSERT_TRUE(gv_process_await(&world.nodes[0].process, "cause=drained", NULL, 0));
        end();
    }
}

static void a_request_that_waits_for_a_worker_takes_either_side(void)
{
    for (int number = 0; number < 4; number++) {
        enum side coming = number < 2 ? REGULAR : PAIRED;
        const char *const flags[] = {"--pd-protocol",
                                     kind_of(number),
                                     "--known-model",
                                     "mock-model",
                                     "--worker-wait-secs",
                                     "600",
                                     coming == REGULAR ? "--pd-disaggregation" : NULL,
                                     NULL};
        start_engines(kind_of(number));
        gv_world_add_node(&world, flags);
        GV_AWAIT(gv_talk_says(world.nodes[0].port, "/v1/models", "mock-model"));
        int fd = gv_talk_post(world.nodes[0].port, "/v1/completions",
                              "{\"model\":\"mock-model\",\"prompt\":\"a\",\"max_tokens\":3,"
                              "\"kv_transfer_params\":{\"mark\":\"of the client\"}}");
        GV_AWAIT(gv_world_has_metric(&world.nodes[0], "reason=\"worker\"} 1"));
        register_side(coming);
        struct gv_reply reply = gv_talk_finish(fd);
        CU_ASSERT_EQUAL(side_of(&reply), coming);
        GV_ASSERT_CONTAINS(reply.body, "\"completion_tokens\":3");
        CU_ASSERT_FALSE(gv_world_was_sent(prefill, "of the client"));
        CU_ASSERT_FALSE(gv_world_was_sent(decode, "of the client"));
        /* The gauges of a known model follow the side that it really has. */
        GV_AWAIT(!gv_world_has_metric(
            &world.nodes[0], coming == REGULAR ? "gv_model_engines_ready{pool=\"decode\""
                                               : "gv_model_engines_ready{pool=\"regular\""));
        end();
    }
}

GV_VIRTUAL_SUITE("node/sides", GV_CASE(each_model_uses_its_own_pools_however_they_are_given),
                 GV_CASE(models_may_have_pairs_of_different_protocols),
                 GV_CASE(requests_that_no_pair_can_serve_go_to_the_regular_engine),
                 GV_CASE(a_regular_engine_that_is_down_from_the_start_may_serve_what_pairs_cannot),
                 GV_CASE(a_session_stays_on_its_side_at_every_node),
                 GV_CASE(no_request_fails_when_either_side_dies),
                 GV_CASE(a_side_that_answers_with_errors_is_left),
                 GV_CASE(a_stream_is_continued_on_the_other_side),
                 GV_CASE(queued_requests_move_to_the_side_that_is_left),
                 GV_CASE(queued_requests_move_to_a_side_with_room),
                 GV_CASE(a_stream_leaves_a_side_that_is_drained),
                 GV_CASE(a_request_that_waits_for_a_worker_takes_either_side))
