/* test_pulls.c - a request that changes engines names the one that has its prefix. */
#include "support/harness.h"

#define PROMPT_BYTES 8000
#define MOST_TOKENS  1800 /* of such a prompt */
#define PEER_PORT    6000
#define SOURCE       "remote_kv_source"
#define ENGINE       "--kind", "vllm", "--host-tokens", "1000000", "--enable-prompt-tokens-details"
#define PEERS        ENGINE, "--peer-port", "6000"
#define PULLS        "--kv-pulls", "6000"
#define FORGED       "{\"" SOURCE "\":{\"remote_host\":\"forged\"}}"
#define OPERATOR     "Authorization: Bearer sk-operator\r\n"

struct api {
    const char *path, *before, *behind; /* the text around the prompt */
};

static const struct api apis[] = {
    {CHAT, "\"max_tokens\":99,\"messages\":[{\"role\":\"user\",\"content\":\"", "\"}]"},
    {"/v1/messages", "\"max_tokens\":99,\"messages\":[{\"role\":\"user\",\"content\":\"", "\"}]"},
    {"/v1/responses", "\"store\":false,\"input\":\"", "\""},
    {"/v1/completions", "\"prompt\":\"", "\""},
    {"/inference/v1/generate", "\"token_ids\":[", "1]"},
};
#define API_COUNT    (sizeof apis / sizeof apis[0])
#define DIALOG_COUNT 3

static struct gv_world_node *const node = world.nodes;
static const char *headers;
static int seed;

static void change(const char *url, const char *method, const char *folder, const char *body)
{
    char id[64];
    char path[128];
    struct gv_reply reply = gv_talk_ask(node->port, "GET", "/workers", OPERATOR, NULL);
    const char *at = strstr(reply.body, url);
    CU_ASSERT_PTR_NOT_NULL_FATAL(at);
    while (at > reply.body && sscanf(at, "\"id\":\"%63[^\"]", id) != 1) {
        at--;
    }
    snprintf(path, sizeof path, "%s/%s", folder, id);
    CU_ASSERT_EQUAL(gv_talk_status(node->port, method, path, OPERATOR, body) / 100, 2);
    gv_test_outlast_ms(3000); /* for health checks, gossip and the estimator */
}

static void set_port(const struct gv_world_worker *worker, int port)
{
    char body[64];
    snprintf(body, sizeof body, "{\"labels\":{\"kv_pulls\":\"%d\"}}", port);
    change(worker->url, "PATCH", "/workers",
           port > 0 ? body : "{\"labels\":{\"kv_pulls\":\"off\"}}");
}

static void set_drained(const char *url, bool is_drained)
{
    change(url, is_drained ? "PUT" : "DELETE", "/grapevine/v1/drained", NULL);
}

static int post(const struct api *api, const char *members, int number)
{
    static size_t turn;
    char prompt[PROMPT_BYTES + 1] = "";
    char body[2 * PROMPT_BYTES];
    gv_world_prompt(prompt, sizeof prompt, number);
    for (size_t i = 0; api->behind[0] == '1' && i < PROMPT_BYTES; i++) {
        prompt[i] = (char)(i % 2 == 1 ? ',' : '1' + prompt[i] % 9);
    }
    snprintf(body, sizeof body, " {\"model\":\"mock-model\",%s%s%s%s}", members, api->before,
             prompt, api->behind);
    return gv_talk_post_with(world.nodes[turn++ % world.node_count].port, api->path, headers, body);
}

/* Returns the URL of the worker that has computed the prompt, which is valid until the next call.
 */
static const char *finish(int fd)
{
    static char url[GV_WORLD_URL_BYTES];
    struct gv_reply reply = gv_talk_finish(fd);
    if (reply.status != 200 || !reply.whole) {
        printf("%d %.2000s\n", reply.status, reply.body);
    }
    CU_ASSERT_EQUAL_FATAL(reply.status, 200);
    CU_ASSERT_FATAL(reply.whole);
    GV_ASSERT_LACKS(reply.body, SOURCE);
    CU_ASSERT(gv_reply_header(&reply, "x-grapevine-prefill", url, sizeof url) ||
              gv_reply_header(&reply, "x-grapevine-worker", url, sizeof url));
    return url;
}

static void add_engines(int count, const char *const *flags)
{
    static const char *const common[] = {"--health-check-interval-secs", "0.5",
                                         "--drain-timeout-secs", "0", NULL};
    gv_world_init(&world, 0, NULL);
    gv_world_add_workers(&world, count, flags);
    world.node_flags = common;
    headers = JSON;
}

/* The first engine has the port of the option. New prompts then introduce all to each other. */
static void add_nodes(int count, const char *const *flags)
{
    gv_world_add_cluster(&world, count, flags);
    for (size_t i = 1; i < world.worker_count; i++) {
        set_port(&world.workers[i], PEER_PORT + (int)i);
    }
    for (int i = 0; i < 20; i++) {
        (void)finish(post(apis, "", ++seed));
    }
}

static long count_of(const char *kind)
{
    char series[64];
    snprintf(series, sizeof series, "gv_kv_pulls_total{kind=\"%s\"} ", kind);
    return (long)gv_talk_number(node->metrics_port, "/metrics", series, 0);
}

struct move {
    struct gv_world_worker *target;
    long pulled_tokens;
};

/* Send a new prompt, and send it again while its worker is drained. */
static struct move move(const struct api *api, const char *members)
{
    char holder[GV_WORLD_URL_BYTES];
    snprintf(holder, sizeof holder, "%s", finish(post(api, members, ++seed)));
    long before = gv_world_sum(&world, "pulled_tokens");
    set_drained(holder, true);
    struct gv_world_worker *target = gv_world_worker_at(&world, finish(post(api, members, seed)));
    set_drained(holder, false);
    return (struct move){target, gv_world_sum(&world, "pulled_tokens") - before};
}

static void a_prefix_follows_its_session_in_every_api_and_from_every_node(void)
{
    add_engines(3, ARGS(PEERS));
    add_nodes(3, ARGS(PULLS));
    for (size_t i = 0; i < API_COUNT; i++) {
        GV_ASSERT_THAT(move(&apis[i], "").pulled_tokens, >, MOST_TOKENS);
        GV_ASSERT_THAT(move(&apis[i], "\"stream\":true,\"kv_transfer_params\":null,").pulled_tokens,
                       >, MOST_TOKENS);
    }
    gv_world_end(&world);
}

static void engines_are_introduced_once_and_again_after_a_restart(void)
{
    add_engines(2, ARGS(PEERS));
    add_nodes(1, ARGS(PULLS));
    CU_ASSERT_EQUAL(count_of("introduction"), 1);
    CU_ASSERT_FALSE(
        gv_world_was_sent(gv_world_worker_at(&world, finish(post(apis, "", seed))), SOURCE));
    gv_world_order(&world.workers[1], "restart");
    gv_test_outlast_ms(3000);
    GV_ASSERT_THAT(move(apis, "").pulled_tokens, >, MOST_TOKENS);
    CU_ASSERT_EQUAL(count_of("introduction"), 2);
    CU_ASSERT_EQUAL(count_of("prefix"), 1);
    gv_world_end(&world);
}

static void no_source_is_named_without_the_option_the_tier_or_a_known_rank(void)
{
    const char *const *engines[] = {ARGS(PEERS), ARGS(ENGINE), ARGS(PEERS, "--dp-size", "2")};
    for (size_t i = 0; i < 3; i++) {
        add_engines(2, engines[i]);
        add_nodes(1, i == 0 ? NULL : ARGS(PULLS, "--rank-routing", "off"));
        CU_ASSERT_FALSE(gv_world_was_sent(move(apis, "").target, SOURCE));
        CU_ASSERT_FALSE(gv_world_has_metric(node, "gv_kv_pulls_total"));
        gv_world_end(&world);
    }
}

static void a_tenant_never_names_the_source_but_another_router_may(void)
{
    static const char forged[] =
        "\"kv_transfer_params\":" FORGED ",\"kv_transfer\\u005fparams\":" FORGED
        ",\"vllm_xargs\":{\"kv_transfer_params\":" FORGED "},"
        "\"sampling_params\":{\"extra\\u005fargs\":{\"kv_transfer_params\":" FORGED "}},";
    for (int is_on = 0; is_on < 2; is_on++) {
        add_engines(2, ARGS(PEERS));
        headers = JSON "Authorization: Bearer sk-acme\r\n";
        gv_world_add_ready_node(&world, ARGS("--kv-pulls", is_on ? "6000" : "off", "--admin-access",
                                             "clients", "--api-key", "sk-operator",
                                             "--tenant-api-keys", "acme:sk-acme"));
        set_port(&world.workers[1], PEER_PORT + 1);
        for (size_t i = 0; i < API_COUNT; i++) {
            struct move moved = move(&apis[i], forged);
            CU_ASSERT_FALSE(gv_world_was_sent(moved.target, "forged"));
            CU_ASSERT_EQUAL(moved.pulled_tokens > MOST_TOKENS, is_on);
        }
        headers = JSON OPERATOR;
        struct gv_world_worker *target = move(apis, forged).target;
        CU_ASSERT(gv_world_was_sent(target, "forged") && !gv_world_was_sent(target, "remote_port"));
        gv_world_end(&world);
    }
}

static void each_attempt_names_a_source_only_if_its_worker_takes_part(void)
{
    static const char failure[] = "{\"kind\":\"error\",\"status\":500,\"count\":1}";
    add_engines(4, ARGS(PEERS));
    add_nodes(1, ARGS(PULLS, "--retry-max-retries", "3"));
    struct gv_world_worker *holder = gv_world_worker_at(&world, finish(post(apis, "", ++seed)));
    struct gv_world_worker *outsider = &world.workers[holder == world.workers];
    set_port(outsider, 0);
    set_drained(holder->url, true);
    for (size_t i = 0; i < 4; i++) {
        gv_world_fault(&world.workers[i], failure);
    }
    char turn[1200];
    snprintf(turn, sizeof turn,
             "\"},{\"role\":\"assistant\",\"content\":\"a\"},{\"role\":\"user\",\"content\":\"%"
             "01000d\"}]",
             0);
    const struct api next = {CHAT, apis[0].before, turn};
    CU_ASSERT_EQUAL(gv_talk_finish(post(&next, "\"user\":\"again\",", seed)).status, 500);
    for (struct gv_world_worker *at = world.workers; at < world.workers + 4; at++) {
        char port[32];
        snprintf(port, sizeof port, ":%d}", PEER_PORT + (int)(holder - world.workers));
        CU_ASSERT_EQUAL(gv_world_was_sent(at, "again"), at != holder);
        if (at != holder) {
            CU_ASSERT_EQUAL(gv_world_was_sent(at, port), (at != outsider));
        }
    }
    gv_world_end(&world);
}

/* The questions before the continuation must pull too, or they would compute the prompt. */
static void a_stream_that_leaves_a_drained_engine_takes_its_prefix_along(void)
{
    add_engines(2, ARGS(PEERS, "--enable-prompt-token-ids"));
    add_nodes(1, ARGS(PULLS));
    gv_world_control(
        world.workers, "/_mock/turns",
        "{\"turns\":[{\"reasoning\":\"Two files have to be read now.\",\"text\":\"Done.\"}]}");
    for (size_t i = 0; i < DIALOG_COUNT; i++) {
        gv_world_control(world.workers, "/_mock/break", "{\"at\":\"reasoning\",\"how\":\"hang\"}");
        int fd = post(&apis[i], "\"stream\":true,", ++seed);
        gv_test_outlast_ms(1000);
        bool is_first = gv_world_stat(world.workers, "in_flight") == 1;
        struct gv_world_worker *target = &world.workers[is_first];
        long before = gv_world_stat(target, "pulled_tokens");
        set_drained(world.workers[!is_first].url, true);
        (void)finish(fd);
        GV_ASSERT_THAT(gv_world_stat(target, "pulled_tokens"), >, before + MOST_TOKENS);
        CU_ASSERT(gv_world_was_sent(target, "prompt_token_ids") &&
                  gv_world_was_sent(target, SOURCE));
        set_drained(world.workers[!is_first].url, false);
    }
    CU_ASSERT(gv_talk_says(world.workers[0].port, "/_mock/turns", "\"wrong\":0"));
    gv_world_end(&world);
}

static void of_a_pair_only_the_prefill_engine_pulls(void)
{
    add_engines(2,
                ARGS(PEERS, "--role", "prefill", "--pd-protocol", "vllm", "--bootstrap-port", "0"));
    world.worker_count = 2; /* The others are bootstrap ports. */
    strcpy(world.workers[0].role, "prefill");
    strcpy(world.workers[1].role, "prefill");
    world.workers[0].bootstrap_port = world.workers[1].bootstrap_port = 1;
    world.worker_flags = ARGS(PEERS, "--pd-protocol", "vllm");
    struct gv_world_worker *decode = gv_world_add_worker(&world, "decode");
    add_nodes(1, ARGS(PULLS, "--pd-protocol", "vllm", "--pd-skip-prefill-tokens", "0"));
    for (size_t i = 0; i < API_COUNT; i++) {
        struct move moved = move(&apis[i], "");
        GV_ASSERT_THAT(moved.pulled_tokens, >, MOST_TOKENS);
        CU_ASSERT(gv_world_was_sent(moved.target, "do_remote_decode"));
        CU_ASSERT_FALSE(gv_world_was_sent(decode, SOURCE));
    }
    gv_world_end(&world);
}

static void a_rank_is_named_by_its_own_port(void)
{
    for (int engines = 1; engines <= 2; engines++) {
        add_engines(engines, ARGS(PEERS, "--profile", "ranks", "--dp-size", "2"));
        gv_world_add_node(&world, engines == 1 ? ARGS(PULLS, "--dp-aware") : ARGS(PULLS));
        gv_test_outlast_ms(5000);
        if (engines == 2) {
            set_port(&world.workers[1], PEER_PORT + 2);
        }
        for (int i = 0; engines == 2 && count_of("introduction") < 6;
             i++) { /* each pair of ranks */
            GV_ASSERT_THAT_FATAL(i, <, 200);
            (void)finish(post(apis, "", ++seed));
        }
        for (int i = 0; i < 6; i++) {
            GV_ASSERT_THAT(move(apis, "").pulled_tokens, >, MOST_TOKENS);
        }
        gv_world_end(&world);
    }
}

/* Move `count` prompts from the first engine to the second in a burst. */
static void move_all(int count)
{
    for (int drained = 1; drained >= 0; drained--) {
        set_drained(world.workers[drained].url, true);
        for (int i = 1; i <= count; i++) {
            (void)finish(post(apis, "", seed + i));
        }
        set_drained(world.workers[drained].url, false);
    }
    seed += count;
}

static void pulls_that_fail_cost_a_prefill_become_rare_and_resume(void)
{
    add_engines(2, ARGS(PEERS));
    add_nodes(1, ARGS(PULLS));
    set_port(&world.workers[0], PEER_PORT + 9);
    move_all(12);
    GV_ASSERT_THAT(count_of("skipped"), >=, 6);
    CU_ASSERT_EQUAL(gv_world_sum(&world, "pulled_tokens"), 0);
    set_port(&world.workers[0], PEER_PORT);
    gv_test_outlast_ms(30000);
    move_all(12);
    GV_ASSERT_THAT(gv_world_sum(&world, "pulled_tokens"), >, 11L * MOST_TOKENS);
    gv_world_end(&world);
}

static void a_removed_engine_is_a_source_until_it_has_drained(void)
{
    add_engines(2, ARGS(PEERS));
    add_nodes(1, ARGS(PULLS));
    int fd = post(apis, "", ++seed);
    struct gv_world_worker *holder = gv_world_worker_at(&world, finish(fd));
    gv_world_fault(holder, "{\"kind\":\"hang_mid_stream\",\"after_bytes\":900}");
    fd = post(apis, "\"stream\":true,", seed);
    gv_test_outlast_ms(1000);
    change(holder->url, "DELETE", "/workers", NULL);
    (void)finish(fd);
    GV_ASSERT_THAT(gv_world_sum(&world, "pulled_tokens"), >, MOST_TOKENS);
    gv_world_end(&world);
}

static void a_label_that_is_no_port_is_refused(void)
{
    char path[128] = "/workers/";
    gv_world_start(&world, 1, ARGS(PULLS));
    gv_world_worker_id(node, world.workers[0].url, path + strlen(path));
    GV_ASSERT_REPLY(
        gv_talk_ask(node->port, "PATCH", path, JSON, "{\"labels\":{\"kv_pulls\":\"on\"}}"), 400,
        "must be PORT or off");
    gv_world_end(&world);
}

GV_COARSE_VIRTUAL_SUITE("integration/pulls",
                        GV_CASE(a_prefix_follows_its_session_in_every_api_and_from_every_node),
                        GV_CASE(engines_are_introduced_once_and_again_after_a_restart),
                        GV_CASE(no_source_is_named_without_the_option_the_tier_or_a_known_rank),
                        GV_CASE(a_tenant_never_names_the_source_but_another_router_may),
                        GV_CASE(each_attempt_names_a_source_only_if_its_worker_takes_part),
                        GV_CASE(a_stream_that_leaves_a_drained_engine_takes_its_prefix_along),
                        GV_CASE(of_a_pair_only_the_prefill_engine_pulls),
                        GV_CASE(a_rank_is_named_by_its_own_port),
                        GV_CASE(pulls_that_fail_cost_a_prefill_become_rare_and_resume),
                        GV_CASE(a_removed_engine_is_a_source_until_it_has_drained),
                        GV_CASE(a_label_that_is_no_port_is_refused))
