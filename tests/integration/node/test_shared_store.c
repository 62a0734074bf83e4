/* test_shared_store.c - sessions change engines that share a KV store, behind three nodes. */
#include "integration/node/sessions_fixture.h"

#define COUNT  24L
#define FLEETS 5

static void play_turns(long turns)
{
    long end = gv_world_sum(&world, "requests") + turns * COUNT;
    while (gv_world_sum(&world, "requests") < end) {
        play_a_second();
    }
}

static void set_drained(size_t engine, bool is_drained)
{
    char id[64];
    char path[128];
    gv_world_worker_id(&world.nodes[0], world.workers[engine].url, id);
    (void)snprintf(path, sizeof path, "/grapevine/v1/drained/%s", id);
    CU_ASSERT_EQUAL(
        gv_talk_status(world.nodes[0].port, is_drained ? "PUT" : "DELETE", path, NULL, "") / 100,
        2);
}

/* The last of three engines is out of service at first. None has a label. */
static void begin(const char *kind, const char *store_tokens)
{
    gv_world_init(&world, 0, NULL);
    (void)gv_world_add_workers(
        &world, 3, ARGS("--kind", kind, "--speed", "1", "--shared-store-tokens", store_tokens));
    gv_world_add_cluster(&world, 3, NULL);
    set_drained(2, true);
    begin_sessions(COUNT, 6000, 1000);
    sessions.response_tokens = 40;
    sessions.growth_bytes = 64;
    play_turns(8);
}

static size_t nodes_that_use_the_store(void)
{
    size_t count = 0;
    for (size_t i = 0; i < world.node_count; i++) {
        struct gv_reply reply =
            gv_talk_ask(world.nodes[i].port, "GET", "/grapevine/v1/workers", NULL, NULL);
        count += strstr(reply.body, "\"works\":true") != NULL;
    }
    return count;
}

/* Returns the added engine's part of an even share, in the fifth and sixth turn. */
static double add_an_engine(void)
{
    begin("sglang", "4000000");
    set_drained(2, false);
    for (size_t i = 0; i < world.node_count; i++) {
        while (gv_world_healthy(&world.nodes[i]) < 3) {
            play_a_second();
        }
    }
    play_turns(4);
    long all = -gv_world_sum(&world, "requests");
    long added = -gv_world_stat(&world.workers[2], "requests");
    play_turns(2);
    all += gv_world_sum(&world, "requests");
    added += gv_world_stat(&world.workers[2], "requests");
    return 3 * (double)added / (double)all;
}

/* One session is an eighth of an even share, so the mean of several fleets counts. */
static void an_added_engine_has_its_share_within_five_turns(void)
{
    double share = 0;
    for (int i = 0; i < FLEETS; i++) {
        share += add_an_engine() / FLEETS;
        end_sessions();
    }
    printf("%.2f of an even share ", share);
    GV_ASSERT_THAT(share, >=, 0.8);
}

static void all_nodes_find_a_store_and_notice_its_failure(void)
{
    (void)add_an_engine();
    CU_ASSERT_EQUAL(nodes_that_use_the_store(), 3);
    gv_world_control(&world.workers[0], "/_mock/store", "{\"failed\":true}");
    set_drained(0, true);
    while (nodes_that_use_the_store() > 0) {
        play_a_second(); /* A sample is taken when its response ends. */
    }
    end_sessions();
}

/* The counts include what each turn adds. */
static void a_rolling_restart_computes_a_tenth_of_the_tokens(void)
{
    long computed[2];
    for (size_t shares = 0; shares < 2; shares++) {
        begin("vllm", shares ? "4000000" : "0");
        computed[shares] = -gv_world_sum(&world, "computed_tokens");
        set_drained(2, false);
        for (size_t i = 0; i < 3; i++) {
            set_drained(i, true);
            play_turns(2);
            while (gv_world_load(&world.nodes[0], world.workers[i].url) > 0) {
                play_a_second();
            }
            computed[shares] += gv_world_stat(&world.workers[i], "computed_tokens");
            gv_world_order(&world.workers[i], "restart");
            computed[shares] -= gv_world_stat(&world.workers[i], "computed_tokens");
            set_drained(i, false);
            play_turns(2);
        }
        computed[shares] += gv_world_sum(&world, "computed_tokens");
        end_sessions();
    }
    printf("%ld against %ld tokens ", computed[1], computed[0]);
    GV_ASSERT_THAT(10 * computed[1], <, computed[0]);
}

GV_VIRTUAL_SUITE("integration/shared_store",
                 GV_CASE(an_added_engine_has_its_share_within_five_turns),
                 GV_CASE(all_nodes_find_a_store_and_notice_its_failure),
                 GV_CASE(a_rolling_restart_computes_a_tenth_of_the_tokens))
