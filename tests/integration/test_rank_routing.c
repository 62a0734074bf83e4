/* test_rank_routing.c - nodes with default flags choose among an engine's data-parallel ranks. */
#include "integration/ranks_fixture.h"

#define NEARLY_ALL 0.9
#define WITH_TENANT                                                                                \
    ARGS("--tenant-api-keys", "team:key-of-the-team", "--control-plane-api-keys",                  \
         "1:operator:admin:sesame")

static void sessions_find_their_rank_in_every_api_through_any_node(void)
{
    static const char *const sizes[] = {"2", "8", "64", "5"};
    for (int i = 0; i < 4; i++) {
        gv_world_init(
            &world, 1 + i / 2,
            ARGS("--kind", kind_of(i), "--dp-size", sizes[i], "--capacity-tokens", "4000000"));
        gv_world_add_cluster(&world, i % 3 == 0 ? 1 : 3, NULL);
        for (enum api api = 0; api < API_COUNT - (i % 2 == 0); api++) {
            struct turn first = {.api = api, .session = 100 * (int)api};
            GV_ASSERT_THAT(play_sessions(first, "regular"), >, NEARLY_ALL);
        }
        CU_ASSERT_EQUAL(gv_world_healthy(&world.nodes[0]), (long)world.worker_count);
        gv_world_end(&world);
    }
}

static void sessions_find_their_rank_at_prefill_workers(void)
{
    for (int i = 0; i < 2; i++) {
        gv_world_init(&world, 0,
                      ARGS("--kind", kind_of(i), "--pd-protocol", kind_of(i), "--dp-size", "4"));
        struct gv_world_worker *prefill = gv_world_add_worker(&world, "prefill");
        struct gv_world_worker *decode = gv_world_add_worker(&world, "decode");
        gv_world_add_cluster(&world, 2, ARGS("--pd-skip-prefill-tokens", "0"));
        GV_ASSERT_THAT(play_sessions((struct turn){.api = API_CHAT}, "prefill"), >, NEARLY_ALL);
        CU_ASSERT_EQUAL(status_of(post(&world.nodes[0], (struct turn){.session = 50})), 200);
        GV_ASSERT_THAT(last_rank(decode), >=, 0);
        for (int k = 0; k < 2 && i == 1; k++) {
            uint16_t port = world.workers[k].port;
            struct gv_reply stats = gv_talk_ask(port, "GET", "/_mock/stats", NULL, NULL);
            const char *room = strstr(stats.body, "bootstrap_room\\\":");
            CU_ASSERT_PTR_NOT_NULL_FATAL(room);
            CU_ASSERT_EQUAL(strtoull(strchr(room, ':') + 1, NULL, 10) % 4, last_rank(prefill));
            CU_ASSERT_EQUAL(gv_test_number_after(stats.body, "disagg_prefill_dp_rank\\\":", -1),
                            last_rank(prefill));
        }
        gv_world_end(&world);
    }
}

static bool has_measured_speed(const struct gv_world_node *node, const char *headers)
{
    static int session = 1000;
    (void)rank_for(node, (struct turn){.session = ++session, .headers = headers});
    gv_test_outlast_ms(500);
    struct gv_reply reply = gv_talk_ask(node->port, "GET", "/grapevine/v1/workers",
                                        "Authorization: Bearer sesame\r\n", NULL);
    const char *speed = strstr(reply.body, "\"output_token_ms\":");
    const char *source = speed != NULL ? strstr(speed, "\"source\":") : NULL;
    return source != NULL && gv_slice_starts_with(gv_slice_text(source), "\"source\":\"measured\"");
}

/* These engines are far faster than a node assumes, and it corrects one rank after the other. A
 * turn that is routed in between leaves its cache for a rank that seems faster. */
static void await_measured_speed(const struct gv_world_node *node, const char *headers)
{
    GV_AWAIT(has_measured_speed(node, headers));
}

static void tenants_and_routing_keys_find_their_rank(void)
{
    gv_world_start_with(&world, 1, ARGS("--kind", "vllm", "--dp-size", "4"),
                        ARGS("--policy", "round_robin", "--routing-key-override"));
    unsigned seen = 0;
    for (int session = 0; session < 12; session++) {
        char header[64];
        (void)snprintf(header, sizeof header, "X-SMG-Routing-Key: %d\r\n", session);
        struct turn turn = {.session = session, .headers = header};
        int rank = rank_for(&world.nodes[0], turn);
        GV_ASSERT_THAT_FATAL(rank, >=, 0);
        turn.session += 100;
        CU_ASSERT_EQUAL(rank_for(&world.nodes[0], turn), rank);
        seen |= 1U << rank;
    }
    GV_ASSERT_THAT(__builtin_popcount(seen), >, 1);
    CU_ASSERT_EQUAL(rank_for(&world.nodes[0], (struct turn){.session = 0}), -1);
    gv_world_end(&world);
    gv_world_start_with(&world, 1, ARGS("--kind", "sglang", "--dp-size", "4"), WITH_TENANT);
    struct turn turn = {.headers = "Authorization: Bearer key-of-the-team\r\n"};
    await_measured_speed(&world.nodes[0], turn.headers);
    int rank = rank_for(&world.nodes[0], turn);
    turn.number = 1;
    GV_ASSERT_THAT(rank, >=, 0);
    CU_ASSERT_EQUAL(rank_for(&world.nodes[0], turn), rank);
    gv_world_end(&world);
}

static void a_rank_that_the_client_names_is_honored_and_remembered(void)
{
    for (int i = 0; i < 2; i++) {
        struct gv_world_node *node =
            gv_world_start_with(&world, 1, ARGS("--kind", kind_of(i), "--dp-size", "4"), NULL);
        await_measured_speed(node, NULL);
        for (int k = 0; k < 12; k++) {
            static const char *const forms[] = {"x-data-parallel-rank", "routed_dp_rank",
                                                "data_parallel_rank"};
            char text[64];
            (void)snprintf(text, sizeof text, k % 3 == 0 ? "%s: %d\r\n" : "\"%s\":%d,",
                           forms[k % 3], k % 4);
            struct turn turn = {.api = (enum api)(k % 2), .session = k};
            *(k % 3 == 0 ? &turn.headers : &turn.fields) = text;
            CU_ASSERT_EQUAL(rank_for(node, turn), k % 4);
            CU_ASSERT_EQUAL(rank_for(node, (struct turn){turn.api, k, .number = 1}), k % 4);
        }
        struct turn wrong = {.headers = "X-Data-Parallel-Rank: 4\r\n"};
        CU_ASSERT_EQUAL(status_of(post(node, wrong)), 400);
        wrong.headers = "X-Data-Parallel-Rank: first\r\n";
        CU_ASSERT_EQUAL(status_of(post(node, wrong)), i == 0 ? 200 : 400);
        GV_ASSERT_THAT(rank_for(node, (struct turn){.fields = "\"routed_dp_rank\":null,"}), >=, 0);
        gv_world_end(&world);
    }
}

/* Each turn names another rank, but the session stays at its own. */
static void neither_a_tenant_nor_a_header_that_is_dropped_chooses_the_rank(void)
{
    for (int i = 0; i < 3; i++) {
        struct gv_world_node *node =
            gv_world_start_with(&world, 1, ARGS("--kind", kind_of(i), "--dp-size", "4"),
                                i < 2 ? WITH_TENANT : ARGS("--header-policy", "strict"));
        const char *key = "Authorization: Bearer key-of-the-team\r\n";
        await_measured_speed(node, key);
        for (enum api api = 0; api < API_GENERATE; api++) {
            int home = rank_for(node, (struct turn){api, (int)api, .headers = key});
            char headers[128], field[32];
            (void)snprintf(headers, sizeof headers, "%sX-Data-Parallel-Rank: %d\r\n", key,
                           (home + 1) % 4);
            (void)snprintf(field, sizeof field, "\"routed_dp_rank\":%d,", (home + 2) % 4);
            struct turn turn = {api, (int)api, .number = 1, .headers = headers,
                                .fields = i < 2 ? field : NULL};
            GV_ASSERT_THAT(home, >=, 0);
            CU_ASSERT_EQUAL(rank_for(node, turn), home);
        }
        gv_world_end(&world);
    }
}

static void the_engine_chooses_and_is_not_tested_if_the_options_say_so(void)
{
    static const char *const flags[][3] = {{"--rank-routing", "off", "off"},
                                           {"--policy", "round_robin", "policy"}};
    for (int i = 0; i < 2; i++) {
        struct gv_world_node *node = gv_world_start_with(
            &world, 1, ARGS("--kind", "vllm", "--dp-size", "4"), ARGS(flags[i][0], flags[i][1]));
        CU_ASSERT_EQUAL(rank_for(node, (struct turn){.session = 0}), -1);
        gv_test_outlast_ms(1000);
        CU_ASSERT(has_routing(node, flags[i][2]));
        CU_ASSERT_EQUAL(gv_world_stat(&world.workers[0], "rank_tests"), 0);
        gv_world_end(&world);
    }
}

static void all_nodes_leave_the_choice_to_the_engine_while_one_does(void)
{
    gv_world_init(&world, 1, ARGS("--kind", "vllm", "--dp-size", "4"));
    gv_world_add_cluster(&world, 2, NULL);
    gv_world_add_ready_node(&world, NULL);
    gv_test_outlast_ms(10000);
    struct gv_world_node *other = gv_world_add_ready_node(&world, ARGS("--rank-routing", "off"));
    for (int i = 0; i < 3; i++) {
        CU_ASSERT_FALSE(has_routing(&world.nodes[i], "cluster"));
    }
    for (int i = 0; i < 3; i++) {
        GV_AWAIT(has_routing(&world.nodes[i], "cluster"));
        CU_ASSERT_EQUAL(rank_for(&world.nodes[i], (struct turn){.session = i}), -1);
    }
    CU_ASSERT_EQUAL(gv_process_stop(&other->process), 0);
    for (int i = 0; i < 3; i++) {
        GV_AWAIT(rank_for(&world.nodes[i], (struct turn){.session = 10}) >= 0);
    }
    gv_world_end(&world);
}

static long predicted_blocks(struct gv_world_node *node, int session)
{
    struct gv_reply reply = gv_talk_finish(post(node, (struct turn){.session = session}));
    char match[64] = "";
    CU_ASSERT(gv_reply_header(&reply, "x-grapevine-match", match, sizeof match));
    return strtol(match, NULL, 10);
}

static void a_flush_and_a_restart_empty_the_tries_of_all_ranks(void)
{
    gv_world_start_three(&world, 1, ARGS("--kind", "sglang", "--dp-size", "4"));
    struct gv_world_node *node = &world.nodes[0];
    for (int round = 0; round < 3; round++) {
        for (int i = 0; i < 16; i++) {
            CU_ASSERT_EQUAL(predicted_blocks(node, i % 8) > 0, i >= 8);
        }
        gv_test_outlast_ms(2000);
        if (round == 0) {
            CU_ASSERT_EQUAL(gv_talk_status(world.nodes[1].port, "POST", "/flush_cache", NULL, ""),
                            200);
        } else if (round == 1) {
            gv_world_order(&world.workers[0], "restart");
            GV_AWAIT(gv_process_has_said(&node->process, "worker.forgotten"));
        }
        gv_test_outlast_ms(2000);
        CU_ASSERT(gv_world_await_ready(&world));
    }
    gv_world_end(&world);
}

GV_COARSE_VIRTUAL_SUITE("integration/rank_routing",
                        GV_CASE(sessions_find_their_rank_in_every_api_through_any_node),
                        GV_CASE(sessions_find_their_rank_at_prefill_workers),
                        GV_CASE(tenants_and_routing_keys_find_their_rank),
                        GV_CASE(a_rank_that_the_client_names_is_honored_and_remembered),
                        GV_CASE(neither_a_tenant_nor_a_header_that_is_dropped_chooses_the_rank),
                        GV_CASE(the_engine_chooses_and_is_not_tested_if_the_options_say_so),
                        GV_CASE(all_nodes_leave_the_choice_to_the_engine_while_one_does),
                        GV_CASE(a_flush_and_a_restart_empty_the_tries_of_all_ranks))
