/*
 * test_cluster.c - a cluster of three real nodes as a client sees it: equal decisions on all nodes,
 * after a worker was removed and after a node was killed and restarted.
 */
#include "support/harness.h"

static void chat_some(int count)
{
    for (int i = 0; i < count; i++) {
        char prompt[2000];
        gv_world_prompt(prompt, sizeof prompt, i);
        CU_ASSERT_EQUAL(gv_world_chat(&world.nodes[i % 3], prompt, NULL, 0), 200);
    }
}

static void all_nodes_choose_the_same_worker_for_a_prompt(void)
{
    gv_world_start_three(&world, 4, NULL);
    chat_some(60);
    CU_ASSERT_TRUE_FATAL(gv_world_await_agreement(&world));
    CU_ASSERT_TRUE_FATAL(gv_world_await_idle(&world));
    int different = 0;
    for (int i = 0; i < 60; i++) {
        char prompt[2000];
        char worker[3][600];
        gv_world_prompt(prompt, sizeof prompt, i);
        for (int n = 0; n < 3; n++) {
            CU_ASSERT_TRUE(gv_world_explain(&world.nodes[n], prompt, worker[n], sizeof worker[n]));
        }
        different += strcmp(worker[0], worker[1]) != 0 || strcmp(worker[0], worker[2]) != 0;
    }
    CU_ASSERT_EQUAL(different, 0);
    gv_world_end(&world);
}

/* Do all nodes choose `url` for `prompt`, or none when not `wanted`? */
static bool is_chosen_as_wanted(const char *prompt, const char *url, bool wanted)
{
    for (size_t i = 0; i < world.node_count; i++) {
        char worker[600] = "";
        (void)gv_world_explain(&world.nodes[i], prompt, worker, sizeof worker);
        if ((strcmp(worker, url) == 0) != wanted) {
            return false;
        }
    }
    return true;
}

static bool is_ready_with_two(void)
{
    for (size_t i = 0; i < world.node_count; i++) {
        if (gv_world_healthy(&world.nodes[i]) != 2) {
            return false;
        }
    }
    return true;
}

static void add_worker(struct gv_world_node *node, const char *url)
{
    char body[700];
    snprintf(body, sizeof body, "{\"url\":\"%s\"}", url);
    CU_ASSERT_EQUAL(gv_talk_status(node->port, "POST", "/workers", NULL, body), 202);
}

static void a_removed_worker_is_chosen_by_no_node_and_returns_without_entries(void)
{
    gv_world_start_three(&world, 2, NULL);
    char prompt[2000];
    char owner[600];
    gv_world_prompt(prompt, sizeof prompt, 7);
    CU_ASSERT_EQUAL(gv_world_chat(&world.nodes[0], prompt, owner, sizeof owner), 200);
    CU_ASSERT_TRUE_FATAL(gv_world_await_agreement(&world));
    CU_ASSERT_TRUE(is_chosen_as_wanted(prompt, owner, true));

    uint64_t removed_at_ms = gv_test_now_ms();
    CU_ASSERT_EQUAL(gv_world_remove_worker(&world.nodes[0], owner), 202);
    GV_AWAIT(is_chosen_as_wanted(prompt, owner, false));
    printf("(chosen nowhere %llu ms after the DELETE was sent) ",
           (unsigned long long)(gv_test_now_ms() - removed_at_ms));

    add_worker(&world.nodes[1], owner);
    GV_AWAIT(is_ready_with_two());
    CU_ASSERT_TRUE(gv_world_await_agreement(&world));
    for (size_t i = 0; i < world.node_count; i++) {
        CU_ASSERT_EQUAL(gv_world_number(&world.nodes[i], "/grapevine/v1/workers", owner, "blocks"),
                        0);
    }
    bool chosen_again = false;
    for (int i = 0; i < 40 && !chosen_again; i++) {
        char worker[600];
        gv_world_prompt(prompt, sizeof prompt, 1000 + i);
        CU_ASSERT_EQUAL(gv_world_chat(&world.nodes[i % 3], prompt, worker, sizeof worker), 200);
        chosen_again = strcmp(worker, owner) == 0;
    }
    CU_ASSERT_TRUE(chosen_again);
    gv_world_end(&world);
}

/* Like a client with several DNS records: it tries the next node after a refused or broken
 * connection only. */
static bool chat_anywhere(int seed)
{
    char prompt[1500];
    gv_world_prompt(prompt, sizeof prompt, seed % 50);
    char *body = gv_world_chat_body(prompt, false);
    bool served = false;
    bool broken = true;
    for (int attempt = 0; attempt < 3 && broken; attempt++) {
        struct gv_reply reply = gv_talk_ask(world.nodes[(seed + attempt) % 3].port, "POST",
                                            "/v1/chat/completions", NULL, body);
        served = reply.status == 200 && reply.whole;
        broken = reply.status == 0 || !reply.whole;
        if (!served && !broken) {
            printf("error seen by a client: %d %s\n", reply.status, reply.body);
        }
    }
    free(body);
    return served;
}

static long entries_of(struct gv_world_node *node)
{
    return gv_world_number(node, "/grapevine/v1/status", "\"forest\"", "entries");
}

static void clients_survive_a_killed_node_and_it_returns_with_full_tries(void)
{
    gv_world_start_three(&world, 3, NULL);
    chat_some(50);
    CU_ASSERT_TRUE_FATAL(gv_world_await_agreement(&world));

    int lost = 0;
    for (int i = 0; i < 150; i++) {
        if (i == 50) {
            gv_process_kill(
                &world.nodes[2].process); /* without waiting, so that the next request meets it */
        }
        lost += !chat_anywhere(i);
    }
    CU_ASSERT_EQUAL(lost, 0);
    CU_ASSERT_TRUE(gv_world_await_members(&world, 2));
    CU_ASSERT_TRUE_FATAL(gv_world_await_agreement(&world));
    long entries = entries_of(&world.nodes[0]);
    GV_ASSERT_THAT(entries, >, 0);

    CU_ASSERT_TRUE_FATAL(gv_world_restart_node(&world, &world.nodes[2], NULL));
    GV_AWAIT(gv_world_node_is_ready(&world.nodes[2]));
    CU_ASSERT_EQUAL(entries_of(&world.nodes[2]), entries); /* a node is ready when it is synced */
    CU_ASSERT_TRUE(gv_world_await_members(&world, 3));
    CU_ASSERT_TRUE(gv_world_await_agreement(&world));
    gv_world_end(&world);
}

static void sigterm_drains_announces_the_leave_and_exits_with_0(void)
{
    gv_world_start_three(&world, 1, NULL);
    CU_ASSERT_EQUAL(gv_process_stop(&world.nodes[1].process), 0);
    CU_ASSERT_TRUE(gv_world_await_members(&world, 2));
    struct gv_reply reply =
        gv_talk_ask(world.nodes[0].port, "GET", "/grapevine/v1/nodes", NULL, NULL);
    GV_ASSERT_CONTAINS(reply.body, "\"status\":\"left\"");
    GV_ASSERT_LACKS(reply.body, "\"status\":\"dead\"");
    gv_world_end(&world);
}

GV_SUITE("integration/cluster", GV_CASE(all_nodes_choose_the_same_worker_for_a_prompt),
         GV_CASE(a_removed_worker_is_chosen_by_no_node_and_returns_without_entries),
         GV_CASE(clients_survive_a_killed_node_and_it_returns_with_full_tries),
         GV_CASE(sigterm_drains_announces_the_leave_and_exits_with_0))
