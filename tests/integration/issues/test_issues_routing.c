/*
 * test_issues_routing.c - problems that users of LLM routers have reported when requests went to
 * the wrong worker. Real processes. The comments name the public issue.
 */
#include "support/harness.h"

#define HELD_MAX   128
#define TEXT_BYTES 900

/* ---- requests that stay in flight ---- */

static int held[HELD_MAX];
static size_t held_count;

/* Send a prompt and wait until an engine has it, without reading the answer. */
static struct gv_world_worker *hold(struct gv_world_node *node, int seed)
{
    char prompt[TEXT_BYTES];
    long before[GV_WORLD_WORKERS_MAX];
    long sum = 0;
    for (size_t i = 0; i < world.worker_count; i++) {
        before[i] = gv_world_stat(&world.workers[i], "requests");
        sum += before[i];
    }
    gv_world_prompt(prompt, sizeof prompt, seed);
    GV_ASSERT_THAT_FATAL(held_count, <, HELD_MAX);
    held[held_count++] = gv_world_send_chat(node, prompt, false);
    CU_ASSERT_TRUE_FATAL(gv_world_await_sum(&world, "requests", sum + 1));
    for (size_t i = 0; i < world.worker_count; i++) {
        if (gv_world_stat(&world.workers[i], "requests") > before[i]) {
            return &world.workers[i];
        }
    }
    return NULL;
}

static void release_all_requests(void)
{
    while (held_count > 0) {
        close(held[--held_count]);
    }
    CU_ASSERT_TRUE(gv_world_await_idle(&world));
}

static void chat(struct gv_world_node *node, int seed, char *worker)
{
    CU_ASSERT_EQUAL(gv_world_chat_seed(node, seed, worker), 200);
}

/* The blocks of the prompt that the router expected the chosen worker to have, and all its blocks.
 */
static void read_match(const struct gv_reply *reply, int *held_blocks, int *blocks)
{
    char match[GV_WORLD_URL_BYTES] = "";
    CU_ASSERT_TRUE(gv_reply_header(reply, "x-grapevine-match", match, sizeof match));
    CU_ASSERT_EQUAL_FATAL(sscanf(match, "%d/%d", held_blocks, blocks), 2);
}

static void stall_all(void)
{
    for (size_t i = 0; i < world.worker_count; i++) {
        gv_world_fault(&world.workers[i], NEVER);
    }
}

/* Every engine must have between `least` and `most` requests. */
static void expect_spread(long least, long most)
{
    for (size_t i = 0; i < world.worker_count; i++) {
        long requests = gv_world_stat(&world.workers[i], "requests");
        if (requests < least || requests > most) {
            printf("worker %zu got %ld, not %ld to %ld\n", i, requests, least, most);
        }
        GV_ASSERT_BETWEEN(requests, least, most);
    }
}

/* ---- the issues ---- */

/* sgl-project/sglang#14305, #14532: on a cache miss the worker with the smallest tree was chosen,
 * so a stuck worker attracted all new prompts. */
static void a_stalled_worker_gets_almost_no_new_prompts(void)
{
    enum {
        PROMPTS = 200
    };
    struct gv_world_node *node = gv_world_start(&world, 4, NULL);
    struct gv_world_worker *stalled = &world.workers[2];
    gv_world_fault(stalled, NEVER);
    for (int i = 0; i < PROMPTS; i++) {
        if (hold(node, i) != stalled) {
            CU_ASSERT_EQUAL(gv_talk_read_status(held[--held_count]), 200);
            close(held[held_count]);
        }
    }
    GV_ASSERT_THAT(gv_world_stat(stalled, "requests"), <=, PROMPTS / 50);
    for (size_t i = 0; i < world.worker_count; i++) {
        if (&world.workers[i] != stalled) {
            GV_ASSERT_THAT(gv_world_stat(&world.workers[i], "finished"), >=, PROMPTS / 10);
        }
    }
    release_all_requests();
    gv_world_end(&world);
}

/* sglang#32983: with one client at a time, every cache miss went to worker 0. */
static void with_one_client_new_prompts_use_the_caches_of_all_workers(void)
{
    struct gv_world_node *node = gv_world_start(&world, 4, NULL);
    char worker[GV_WORLD_URL_BYTES];
    for (int i = 0; i < 400; i++) {
        chat(node, i, worker);
    }
    expect_spread(60, 140); /* an equal share is 100; 140 is 35 % */
    gv_world_end(&world);
}

/* sglang#27547: load was counted only from the first byte of the answer, so workers with slow
 * prefills looked idle, and the first one got everything. */
static void load_is_counted_when_a_request_is_sent(void)
{
    struct gv_world_node *node = gv_world_start(&world, 4, NULL);
    stall_all();
    for (int i = 0; i < 60; i++) {
        hold(node, i);
    }
    CU_ASSERT_EQUAL(gv_world_number(node, "/grapevine/v1/status", "", "in_flight"), 60);
    expect_spread(
        3, 20); /* an equal share is 15; no worker may have more than 1.25 times that, plus one */
    release_all_requests();
    gv_world_end(&world);
}

/* sglang#32195: as soon as loads differed, prefixes were ignored, and the hit rate fell. */
static void under_imbalance_a_prefix_is_followed_to_a_worker_with_capacity(void)
{
    /* The default policy weighs waiting against prefill times, which depend on this machine. */
    static const char *const flags[] = {"--policy", "cache_aware", "--balance-abs-threshold", "4",
                                        NULL};
    struct gv_world_node *node = gv_world_start(&world, 4, flags);
    char idle[GV_WORLD_URL_BYTES];
    char busy[GV_WORLD_URL_BYTES];
    int other = 1;
    chat(node, 0, idle);
    do {
        chat(node, ++other, busy);
    } while (strcmp(idle, busy) == 0);
    struct gv_world_worker *crowded = gv_world_worker_at(&world, busy);
    gv_world_fault(crowded, NEVER);
    for (int i = 0; i < 5; i++) {
        CU_ASSERT_PTR_EQUAL(hold(node, other), crowded);
    }
    for (int i = 0; i < 20; i++) { /* 5 against 0 is out of balance */
        char worker[GV_WORLD_URL_BYTES];
        chat(node, 0, worker);
        CU_ASSERT_STRING_EQUAL(worker, idle);
        chat(node, other, worker);
        CU_ASSERT_STRING_NOT_EQUAL(worker, busy);
    }
    release_all_requests();
    gv_world_end(&world);
}

/* vllm-project/aibrix#842, #2365: only one strategy considered imbalance. With the others a stuck
 * worker kept getting its share of new requests, which timed out. */
static void a_stuck_worker_gets_no_more_than_the_threshold_with_any_policy(void)
{
    enum {
        PROMPTS = 60,
        APART = 4
    };
    static const char *const policies[] = {"round_robin", "random", "prefix_hash", "manual",
                                           "consistent_hashing"};
    for (size_t p = 0; p < sizeof policies / sizeof policies[0]; p++) {
        const char *const flags[] = {
            "--policy", policies[p], "--balance-abs-threshold", "4", "--prefix-hash-load-factor",
            "1000",     NULL};
        struct gv_world_node *node = gv_world_start(&world, 3, flags);
        struct gv_world_worker *stuck = &world.workers[1];
        gv_world_fault(stuck, NEVER);
        for (int i = 0; i < PROMPTS; i++) {
            if (hold(node, i) != stuck) {
                CU_ASSERT_EQUAL(gv_talk_read_status(held[--held_count]), 200);
                close(held[held_count]);
            }
        }
        long got = gv_world_stat(stuck, "requests");
        /* one more would be out of balance */
        GV_ASSERT_THAT(got, >, 0);
        GV_ASSERT_THAT(got, <=, APART + 1);
        release_all_requests();
        gv_world_end(&world);
    }
}

/* sglang#33625: a few frequent routing keys overloaded some workers while others were idle. */
static void a_hot_prompt_spreads_before_its_worker_is_overloaded(void)
{
    static const char *const flags[] = {"--balance-abs-threshold", "6", NULL};
    struct gv_world_node *node = gv_world_start(&world, 3, flags);
    stall_all();
    for (int i = 0; i < 45; i++) {
        hold(node, 1);
    }
    expect_spread(10, 23); /* differences up to the threshold, plus one */
    long least = 45;
    long most = 0;
    for (size_t i = 0; i < world.worker_count; i++) {
        long requests = gv_world_stat(&world.workers[i], "requests");
        least = requests < least ? requests : least;
        most = requests > most ? requests : most;
    }
    GV_ASSERT_THAT(most - least, <=, 7);
    release_all_requests();
    gv_world_end(&world);
}

/* ai-dynamo/dynamo#8551: round robin used only some of the workers. */
static void round_robin_reaches_every_worker(void)
{
    static const char *const flags[] = {"--policy", "round_robin", NULL};
    struct gv_world_node *node = gv_world_start(&world, 6, flags);
    for (int i = 0; i < 120; i++) {
        char worker[GV_WORLD_URL_BYTES];
        chat(node, 1, worker);
    }
    expect_spread(18, 22);
    gv_world_end(&world);
}

/* vllm-project/router#177: power of two used loads polled 5 s ago and ignored its own requests
 * since then, so all went to one worker. */
static void power_of_two_counts_the_requests_it_has_just_sent(void)
{
    static const char *const flags[] = {"--policy", "power_of_two", NULL};
    struct gv_world_node *node = gv_world_start(&world, 4, flags);
    stall_all();
    for (int i = 0; i < 60; i++) {
        hold(node, 1);
    }
    expect_spread(9, 21); /* an equal share is 15 */
    release_all_requests();
    gv_world_end(&world);
}

/* ai-dynamo/dynamo#589: several routers saw the same idle worker, and all sent their requests
 * there. */
static void requests_of_one_router_count_as_load_on_the_others(void)
{
    /* The default policy would not send 13 requests to one of three workers. */
    static const char *const stubborn[] = {"--policy", "cache_aware", NULL};
    struct gv_world_node *first = gv_world_start(&world, 3, stubborn);
    struct gv_world_node *second = gv_world_add_node(&world, NULL);
    CU_ASSERT_TRUE_FATAL(gv_world_await_members(&world, 2));
    CU_ASSERT_TRUE_FATAL(gv_world_await_ready(&world));
    char busy[GV_WORLD_URL_BYTES];
    chat(first, 1, busy);
    struct gv_world_worker *crowded = gv_world_worker_at(&world, busy);
    gv_world_fault(crowded, NEVER);
    for (int i = 0; i < 12; i++) {
        CU_ASSERT_PTR_EQUAL(hold(first, 1), crowded);
    }
    CU_ASSERT_TRUE(gv_world_await_load(second, busy, 12));
    for (int i = 100; i < 130; i++) {
        char worker[GV_WORLD_URL_BYTES];
        chat(second, i, worker);
        CU_ASSERT_STRING_NOT_EQUAL(worker, busy);
    }
    release_all_requests();
    CU_ASSERT_TRUE(gv_world_await_load(second, busy, 0));
    gv_world_end(&world);
}

/* vllm-project/production-stack#1045: the prefix was computed without the chat template, so no turn
 * of a conversation ever matched. */
static void all_turns_of_a_conversation_use_the_same_worker(void)
{
    struct gv_world_node *node = gv_world_start(&world, 4, NULL);
    static char turns[16000];
    char first[GV_WORLD_URL_BYTES] = "";
    int asked_before = 0;
    turns[0] = '\0';
    for (int turn = 0; turn < 8; turn++) {
        static char body[17000];
        char text[TEXT_BYTES];
        char worker[GV_WORLD_URL_BYTES] = "";
        gv_world_prompt(text, sizeof text, turn);
        size_t len = strlen(turns);
        snprintf(turns + len, sizeof turns - len, "%s{\"role\":\"user\",\"content\":\"%s\"}",
                 turn == 0 ? "" : ",{\"role\":\"assistant\",\"content\":\"Tell me more.\"},", text);
        snprintf(body, sizeof body, "{\"model\":\"mock-model\",\"messages\":[%s]}", turns);
        struct gv_reply reply = gv_talk_ask(node->port, "POST", "/v1/chat/completions", NULL, body);
        CU_ASSERT_TRUE(gv_reply_header(&reply, "x-grapevine-worker", worker, sizeof worker));
        if (turn == 0) {
            snprintf(first, sizeof first, "%s", worker);
        } else {
            GV_ASSERT_THAT(gv_reply_number(&reply, "cached_tokens"), >, 150L * turn);
        }
        int known;
        int asked;
        read_match(&reply, &known, &asked);
        /* all blocks but a partial one */
        GV_ASSERT_THAT(known, >=, asked_before - 1);
        GV_ASSERT_THAT(known, <, asked);
        asked_before = asked;
        CU_ASSERT_STRING_EQUAL(worker, first);
    }
    gv_world_end(&world);
}

/* The sum of a metric over all its labels. */
static double metric(struct gv_world_node *node, const char *name)
{
    char line[96];
    double sum = 0;
    struct gv_reply reply = gv_talk_ask(node->metrics_port, "GET", "/metrics", NULL, NULL);
    snprintf(line, sizeof line, "\n%s{", name);
    for (const char *at = reply.body; (at = strstr(at, line)) != NULL;) {
        at = strstr(at, "} ") + 2;
        sum += strtod(at, NULL);
    }
    return sum;
}

/* sglang#21199: cache-aware routing was slower than round robin, and there was no way to see
 * whether its predictions were right. */
static void predicted_cache_hits_are_confirmed_by_the_engines(void)
{
    struct gv_world_node *node = gv_world_start(&world, 4, NULL);
    char worker[GV_WORLD_URL_BYTES];
    for (int round = 0; round < 5; round++) {
        for (int i = 0; i < 20; i++) {
            chat(node, i, worker);
        }
    }
    double predicted = metric(node, "gv_cached_tokens_predicted_total");
    double reported = metric(node, "gv_cached_tokens_reported_total");
    GV_ASSERT_THAT(predicted, >, 80 * 150); /* 4 of 5 rounds of about 225 tokens */
    GV_ASSERT_THAT(reported, >, 0.8 * predicted);
    GV_ASSERT_THAT(reported, <, 1.2 * predicted);
    GV_ASSERT_THAT((double)gv_world_sum(&world, "cached_tokens"), >=, reported);
    gv_world_end(&world);
}

/* smg-project/smg#1419: a request without a model, or for an unknown one, went to a random worker
 * of any model. */
static void an_unknown_model_is_refused_and_reaches_no_worker(void)
{
    static const char *const other[] = {"--model", "another-model", NULL};
    gv_world_init(&world, 1, NULL);
    world.worker_flags = other;
    gv_world_add_worker(&world, "regular");
    struct gv_world_node *node = gv_world_add_ready_node(&world, NULL);
    static const struct {
        const char *body;
        int status;
    } cases[] = {
        {"{\"model\":\"no-such-model\",\"messages\":[]}", 404},
        {"{\"messages\":[{\"role\":\"user\",\"content\":\"who?\"}]}", 400},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char type[64] = "";
        struct gv_reply reply =
            gv_talk_ask(node->port, "POST", "/v1/chat/completions", NULL, cases[i].body);
        CU_ASSERT_EQUAL(reply.status, cases[i].status);
        CU_ASSERT_TRUE(gv_reply_text(&reply, "type", type, sizeof type));
        CU_ASSERT_STRING_EQUAL(type, "invalid_request_error");
    }
    CU_ASSERT_EQUAL(gv_world_sum(&world, "requests"), 0);
    gv_world_end(&world);
}

/* vllm-project/router#299: workers that were discovered later were missing in the cache-aware
 * state. */
static void a_worker_added_later_is_chosen_by_the_same_rules(void)
{
    struct gv_world_node *node = gv_world_start(&world, 1, NULL);
    struct gv_world_worker *late = gv_world_add_worker(&world, "regular");
    char body[700];
    snprintf(body, sizeof body, "{\"url\":\"%s\"}", late->url);
    CU_ASSERT_EQUAL(gv_talk_status(node->port, "POST", "/workers", NULL, body), 202);
    GV_AWAIT_THAT(gv_world_healthy(node), ==, 2);
    int seed = -1;
    char worker[GV_WORLD_URL_BYTES] = "";
    while (strcmp(worker, late->url) != 0 && seed < 60) { /* until a cache miss reaches it */
        chat(node, ++seed, worker);
    }
    CU_ASSERT_STRING_EQUAL_FATAL(worker, late->url);
    char prompt[TEXT_BYTES];
    gv_world_prompt(prompt, sizeof prompt, seed);
    char *again = gv_world_chat_body(prompt, false);
    for (int i = 0; i < 5;
         i++) { /* later requests follow their prefix to it, so its prompts are recorded */
        int known;
        int asked;
        struct gv_reply reply =
            gv_talk_ask(node->port, "POST", "/v1/chat/completions", NULL, again);
        GV_ASSERT_HEADER(&reply, "x-grapevine-worker", late->url);
        read_match(&reply, &known, &asked);
        GV_ASSERT_THAT(asked, >, 0);
        CU_ASSERT_EQUAL(known, asked);
    }
    free(again);
    gv_world_fault(late, NEVER);
    hold(node, seed); /* its load is counted */
    CU_ASSERT_EQUAL(gv_world_load(node, late->url), 1);
    release_all_requests();
    gv_world_end(&world);
}

GV_SUITE("integration/issues_routing", GV_CASE(a_stalled_worker_gets_almost_no_new_prompts),
         GV_CASE(with_one_client_new_prompts_use_the_caches_of_all_workers),
         GV_CASE(load_is_counted_when_a_request_is_sent),
         GV_CASE(under_imbalance_a_prefix_is_followed_to_a_worker_with_capacity),
         GV_CASE(a_stuck_worker_gets_no_more_than_the_threshold_with_any_policy),
         GV_CASE(a_hot_prompt_spreads_before_its_worker_is_overloaded),
         GV_CASE(round_robin_reaches_every_worker),
         GV_CASE(power_of_two_counts_the_requests_it_has_just_sent),
         GV_CASE(requests_of_one_router_count_as_load_on_the_others),
         GV_CASE(all_turns_of_a_conversation_use_the_same_worker),
         GV_CASE(predicted_cache_hits_are_confirmed_by_the_engines),
         GV_CASE(an_unknown_model_is_refused_and_reaches_no_worker),
         GV_CASE(a_worker_added_later_is_chosen_by_the_same_rules))
