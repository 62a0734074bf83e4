/*
 * test_pools.c - prefill and decode requests for the same prompt must not change each other's
 * tries on any node.
 */
#include "support/harness.h"

static long entries_of(struct gv_world_node *node, const char *key)
{
    return gv_world_number(node, "/grapevine/v1/trees", key, "entries");
}

static void start(void)
{
    gv_world_add_worker(&world, "prefill");
    gv_world_add_worker(&world, "prefill");
    gv_world_add_worker(&world, "decode");
    gv_world_add_worker(&world, "decode");
    gv_world_add_cluster(&world, 3, NULL);
}

static void one_prompt_keeps_its_pair_for_1000_turns_on_three_nodes(void)
{
    start();
    char prompt[4000];
    char first[1100];
    char now[1100];
    gv_world_prompt(prompt, sizeof prompt, 1);
    CU_ASSERT_EQUAL_FATAL(gv_world_chat(&world.nodes[0], prompt, NULL, 0), 200);
    CU_ASSERT_TRUE_FATAL(gv_world_await_agreement(&world));
    CU_ASSERT_TRUE_FATAL(gv_world_explain(&world.nodes[0], prompt, first, sizeof first));
    int flips = 0;
    for (int turn = 0; turn < 1000; turn++) {
        struct gv_world_node *node = &world.nodes[turn % 3];
        if (turn % 10 == 0) {
            flips += gv_world_chat(node, prompt, NULL, 0) != 200;
            CU_ASSERT_TRUE_FATAL(gv_world_await_idle(&world));
        }
        flips += !gv_world_explain(node, prompt, now, sizeof now) || strcmp(first, now) != 0;
    }
    CU_ASSERT_EQUAL(flips, 0);
    GV_ASSERT_CONTAINS(first, " + ");
    gv_world_end(&world);
}

static bool is_gone_everywhere(const char *id)
{
    for (size_t i = 0; i < world.node_count; i++) {
        bool there = gv_talk_says(world.nodes[i].port, "/workers", id);
        if (there) {
            return false;
        }
    }
    return true;
}

static void removing_a_decode_worker_does_not_change_prefill_tries(void)
{
    start();
    for (int i = 0; i < 20; i++) {
        char prompt[3000];
        gv_world_prompt(prompt, sizeof prompt, i);
        CU_ASSERT_EQUAL(gv_world_chat(&world.nodes[i % 3], prompt, NULL, 0), 200);
    }
    CU_ASSERT_TRUE_FATAL(gv_world_await_agreement(&world));
    long prefill = entries_of(&world.nodes[0], "prefill::mock-model");
    long decode = entries_of(&world.nodes[0], "decode::mock-model");
    GV_ASSERT_THAT(prefill, >, 100);
    GV_ASSERT_THAT(decode, >, 100);

    char id[64];
    gv_world_worker_id(&world.nodes[1], world.workers[3].url, id);
    CU_ASSERT_EQUAL(gv_world_remove_worker(&world.nodes[1], world.workers[3].url), 202);
    GV_AWAIT(is_gone_everywhere(id));
    CU_ASSERT_TRUE(gv_world_await_agreement(&world));
    for (size_t i = 0; i < world.node_count; i++) {
        CU_ASSERT_EQUAL(entries_of(&world.nodes[i], "prefill::mock-model"), prefill);
        GV_ASSERT_THAT(entries_of(&world.nodes[i], "decode::mock-model"), <, decode);
    }
    gv_world_end(&world);
}

/* With a trie of its own it would share no prefix with requests that name the model. */
static void a_request_without_a_model_uses_the_only_model(void)
{
    char prompt[3000];
    char body[3200];
    char workers[3][1100];
    start();
    gv_world_prompt(prompt, sizeof prompt, 5);
    snprintf(body, sizeof body, "{\"messages\":[{\"role\":\"user\",\"content\":\"%s\"}]}", prompt);
    CU_ASSERT_EQUAL(gv_talk_status(world.nodes[0].port, "POST", "/v1/chat/completions", NULL, body),
                    200);
    CU_ASSERT_TRUE_FATAL(gv_world_await_agreement(&world));
    GV_ASSERT_THAT(entries_of(&world.nodes[1], "prefill::mock-model"), >, 5);
    GV_ASSERT_THAT(entries_of(&world.nodes[2], "decode::mock-model"), >, 5);
    for (int i = 0; i < 3; i++) {
        CU_ASSERT_TRUE(gv_world_explain(&world.nodes[i], prompt, workers[i], sizeof workers[i]));
        CU_ASSERT_STRING_EQUAL(workers[i], workers[0]);
        struct gv_reply reply =
            gv_talk_ask(world.nodes[i].port, "POST", "/grapevine/v1/explain", NULL, body);
        CU_ASSERT_TRUE(gv_reply_text(&reply, "worker", workers[i], sizeof workers[i]));
        CU_ASSERT_STRING_EQUAL(workers[i], workers[0]);
        GV_ASSERT_CONTAINS(reply.body, "\"key\":\"prefill::mock-model\"");
        GV_ASSERT_LACKS(reply.body, "unknown");
    }
    gv_world_end(&world);
}

GV_SUITE("integration/pools", GV_CASE(one_prompt_keeps_its_pair_for_1000_turns_on_three_nodes),
         GV_CASE(a_request_without_a_model_uses_the_only_model),
         GV_CASE(removing_a_decode_worker_does_not_change_prefill_tries))
