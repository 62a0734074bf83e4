/*
 * test_policies.c - a real node with each policy: all serve requests, and the headers for a target
 * worker and a routing key have their effect.
 */
#include "grapevine/routing/policy/policy.h"
#include "support/harness.h"

#define WORKERS 3

/* Longer than a block of the engines, which cache nothing shorter. */
static const char question[] =
    "Why do vines climb along walls and trees, and how do their tendrils find a hold there?";

static struct gv_world_node *start_with(const char *policy, const char *role, const char *flag)
{
    const char *const flags[] = {"--policy", policy, flag, NULL};
    for (int i = 0; i < WORKERS; i++) {
        gv_world_add_worker(&world, role);
    }
    if (strcmp(role, "prefill") == 0) {
        gv_world_add_worker(&world, "decode");
    }
    return gv_world_add_ready_node(&world, flags);
}

static struct gv_world_node *start(const char *policy, const char *role)
{
    return start_with(policy, role, NULL);
}

/* Send a chat request with these headers; `worker` gets the worker that answered, "" if none did.
 * First wait until the previous request is no longer counted, since the load bound could change the
 * choice. */
static int chat(struct gv_world_node *node, const char *headers, char *worker, size_t size)
{
    CU_ASSERT_TRUE(gv_world_await_idle(&world));
    struct gv_reply reply = gv_world_ask(node, "/v1/chat/completions", headers, question);
    if (!gv_reply_header(&reply, "x-grapevine-worker", worker, size)) {
        worker[0] = '\0';
    }
    if (reply.status != 200 && !gv_reply_header(&reply, "x-smg-error-code", worker, size)) {
        worker[0] = '\0';
    }
    return reply.status;
}

static void every_policy_serves(void)
{
    for (const char *const *name = gv_policy_names(); *name != NULL; name++) {
        struct gv_world_node *node = start(*name, "regular");
        long served = 0;
        char prompt[1200];
        for (int i = 0; i < 6; i++) {
            gv_world_prompt(prompt, sizeof prompt, i);
            CU_ASSERT_EQUAL(gv_world_chat(node, prompt, NULL, 0), 200);
        }
        for (int i = 0; i < WORKERS; i++) {
            served += gv_world_stat(&world.workers[i], "requests");
        }
        CU_ASSERT_EQUAL(served, 6);
        gv_world_end(&world);
    }
}

static void every_policy_serves_pairs(void)
{
    for (const char *const *name = gv_policy_names(); *name != NULL; name++) {
        struct gv_world_node *node = start(*name, "prefill");
        char prompt[1200];
        for (int i = 0; i < 3; i++) {
            gv_world_prompt(prompt, sizeof prompt, i);
            CU_ASSERT_EQUAL(gv_world_chat(node, prompt, NULL, 0), 200);
        }
        gv_world_end(&world);
    }
}

static void a_routing_key_keeps_its_worker(void)
{
    static const char *const policies[] = {"manual", "consistent_hashing"};
    for (size_t i = 0; i < sizeof policies / sizeof policies[0]; i++) {
        struct gv_world_node *node = start(policies[i], "regular");
        uint32_t used = 0;
        for (int key = 0; key < 20; key++) {
            char headers[64];
            char first[128];
            char again[128];
            (void)snprintf(headers, sizeof headers, "X-SMG-Routing-Key: session-%d\r\n", key);
            CU_ASSERT_EQUAL(chat(node, headers, first, sizeof first), 200);
            for (int turn = 0; turn < 3; turn++) {
                CU_ASSERT_EQUAL(chat(node, headers, again, sizeof again), 200);
                CU_ASSERT_STRING_EQUAL(again, first);
            }
        }
        for (int w = 0; w < WORKERS; w++) {
            used += gv_world_stat(&world.workers[w], "requests") > 0 ? 1 : 0;
        }
        GV_ASSERT_THAT(used, >, 1); /* the chance that all 20 use one of 3 is 1 in a billion */
        gv_world_end(&world);
    }
}

static void a_target_worker_is_used_or_refused(void)
{
    struct gv_world_node *node = start("consistent_hashing", "regular");
    char headers[160];
    char worker[128];
    for (int i = 0; i < WORKERS; i++) {
        (void)snprintf(headers, sizeof headers, "X-SMG-Target-Worker: %s\r\n",
                       world.workers[i].url);
        CU_ASSERT_EQUAL(chat(node, headers, worker, sizeof worker), 200);
        CU_ASSERT_STRING_EQUAL(worker, world.workers[i].url);
    }
    CU_ASSERT_EQUAL(chat(node, "X-SMG-Target-Worker: 2\r\n", worker, sizeof worker), 200);
    CU_ASSERT_EQUAL(chat(node, "X-SMG-Target-Worker: 3\r\n", worker, sizeof worker), 503);
    CU_ASSERT_STRING_EQUAL(worker, "target_worker_unavailable");
    gv_world_end(&world);
}

/* If it fails, no other worker is used, because the client has asked for this one. */
static void a_failed_target_worker_is_not_replaced(void)
{
    struct gv_world_node *node = start("consistent_hashing", "regular");
    char headers[160];
    char worker[128];
    (void)snprintf(headers, sizeof headers, "X-SMG-Target-Worker: %s\r\n", world.workers[1].url);
    gv_world_fault(&world.workers[1], "{\"kind\":\"error\",\"count\":100}");
    CU_ASSERT_NOT_EQUAL(chat(node, headers, worker, sizeof worker), 200);
    CU_ASSERT_EQUAL(gv_world_stat(&world.workers[0], "requests"), 0);
    CU_ASSERT_EQUAL(gv_world_stat(&world.workers[2], "requests"), 0);
    gv_world_end(&world);
}

/* With round_robin the key decides; policies with their own rule for keys keep that. */
static void a_routing_key_overrides_policies_that_ignore_keys(void)
{
    static const struct {
        const char *policy;
        const char *decides;
    } rows[] = {{"round_robin", "manual"},
                {"prefix_cost", "manual"},
                {"consistent_hashing", "consistent_hashing"}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct gv_world_node *node =
            start_with(rows[i].policy, "regular", "--routing-key-override");
        char *body = gv_world_chat_body(question, false);
        char first[128];
        char worker[128];
        char found[128];
        CU_ASSERT_EQUAL(chat(node, "X-SMG-Routing-Key: s1\r\n", first, sizeof first), 200);
        for (int n = 0; n < 5; n++) {
            CU_ASSERT_EQUAL(chat(node, NULL, worker, sizeof worker),
                            200); /* advances the round robin */
            CU_ASSERT_EQUAL(chat(node, "X-SMG-Routing-Key: s1\r\n", worker, sizeof worker), 200);
            CU_ASSERT_STRING_EQUAL(worker, first);
        }
        struct gv_reply reply =
            gv_talk_ask(node->port, "POST", "/grapevine/v1/explain?routing_key=s1", NULL, body);
        CU_ASSERT_TRUE(gv_reply_text(&reply, "policy", found, sizeof found));
        CU_ASSERT_STRING_EQUAL(found, rows[i].decides);
        reply = gv_talk_ask(node->port, "POST", "/grapevine/v1/explain", NULL, body);
        CU_ASSERT_TRUE(gv_reply_text(&reply, "policy", found, sizeof found));
        CU_ASSERT_STRING_EQUAL(found, rows[i].policy);
        free(body);
        gv_world_end(&world);
    }
}

/* The second node has not seen the key, and would choose another worker for a new key, since this
 * one is busy. A prompt sent by key is inserted into the tries like any other. */
static void a_routing_key_has_the_same_worker_on_all_nodes(void)
{
    static const char *const flags[] = {
        "--policy", "cache_aware", "--routing-key-override", "--assignment-mode", "min_load", NULL};
    static const char key[] = "X-SMG-Routing-Key: session\r\n";
    gv_world_init(&world, WORKERS, NULL);
    struct gv_world_node *one = gv_world_add_node(&world, flags);
    struct gv_world_node *other = gv_world_add_node(&world, flags);
    CU_ASSERT_TRUE_FATAL(gv_world_await_members(&world, 2));
    CU_ASSERT_TRUE_FATAL(gv_world_await_ready(&world));
    char home[128];
    CU_ASSERT_EQUAL(chat(one, key, home, sizeof home), 200);
    CU_ASSERT_TRUE_FATAL(gv_world_await_agreement(&world));
    struct gv_world_worker *busy = gv_world_worker_at(&world, home);
    CU_ASSERT_PTR_NOT_NULL_FATAL(busy);
    gv_world_fault(busy, "{\"kind\":\"hang_before_head\",\"count\":1}");
    int fd = gv_world_send_chat(other, question, false); /* without a key the prefix decides */
    /* The node counts a request before it arrives, so the next one could still take the fault. */
    CU_ASSERT_TRUE_FATAL(gv_world_await_stat(busy, "requests", 2));
    CU_ASSERT_TRUE_FATAL(gv_world_await_load(other, home, 1));

    char predicted[32] = "0";
    struct gv_reply reply = gv_world_ask(other, "/v1/chat/completions", key, question);
    CU_ASSERT_EQUAL(reply.status, 200);
    GV_ASSERT_HEADER(&reply, "x-grapevine-worker", home);
    CU_ASSERT_TRUE(
        gv_reply_header(&reply, "x-grapevine-predicted-tokens", predicted, sizeof predicted));
    GV_ASSERT_THAT(strtol(predicted, NULL, 10), >, 0);
    close(fd);
    gv_world_end(&world);
}

static void explain_accepts_the_headers_as_parameters(void)
{
    struct gv_world_node *node = start("consistent_hashing", "regular");
    char *body = gv_world_chat_body(question, false);
    char path[200];
    char found[128];
    char worker[128];
    (void)snprintf(path, sizeof path, "/grapevine/v1/explain?target_worker=1");
    struct gv_reply reply = gv_talk_ask(node->port, "POST", path, NULL, body);
    CU_ASSERT_TRUE(gv_reply_text(&reply, "rule", found, sizeof found));
    CU_ASSERT_STRING_EQUAL(found, "target");
    (void)snprintf(path, sizeof path, "/grapevine/v1/explain?target_worker=9");
    reply = gv_talk_ask(node->port, "POST", path, NULL, body);
    CU_ASSERT_TRUE(gv_reply_text(&reply, "problem", found, sizeof found));
    CU_ASSERT_STRING_EQUAL(found, "target_worker_unavailable");
    GV_ASSERT_CONTAINS(reply.body, "asked for '9'");
    CU_ASSERT_EQUAL(chat(node, "X-SMG-Routing-Key: s1\r\n", worker, sizeof worker), 200);
    CU_ASSERT_TRUE(gv_world_await_idle(&world));
    reply = gv_talk_ask(node->port, "POST", "/grapevine/v1/explain?routing_key=s1", NULL, body);
    CU_ASSERT_TRUE(gv_reply_text(&reply, "rule", found, sizeof found));
    CU_ASSERT_STRING_EQUAL(found, "sticky");
    CU_ASSERT_TRUE(gv_reply_text(&reply, "worker", found, sizeof found));
    CU_ASSERT_STRING_EQUAL(found, worker);
    free(body);
    gv_world_end(&world);
}

GV_SUITE("integration/policies", GV_CASE(every_policy_serves), GV_CASE(every_policy_serves_pairs),
         GV_CASE(a_routing_key_has_the_same_worker_on_all_nodes),
         GV_CASE(a_routing_key_keeps_its_worker), GV_CASE(a_target_worker_is_used_or_refused),
         GV_CASE(a_failed_target_worker_is_not_replaced),
         GV_CASE(a_routing_key_overrides_policies_that_ignore_keys),
         GV_CASE(explain_accepts_the_headers_as_parameters))
