/*
 * test_mesh_seeds.c - how a node finds the others, and what it does with those that refuse it.
 */
#include "grapevine/mesh/seeds.h"
#include "integration/stepped_mesh.h"
#include "mesh/transport/links.h"
#include "support/keys.h"

#define HOSTS_TTL_MS 30000 /* of a name in /etc/hosts */

static double lookups(void)
{
    return metric("gv_resolve_lookups_total", gv_err_name(GV_OK));
}

static void the_name_of_a_seed_is_resolved_again_after_each_answer(void)
{
    begin_alone();
    gv_test_mesh_add_seed(&b, &a);
    (void)snprintf(b.seed_text[0], sizeof b.seed_text[0], "localhost:%u",
                   gv_mesh_addr(a.mesh).port);
    mark_time();
    gv_test_mesh_open(&b, NULL);
    ASSERT_BEGINS_AFTER(0, 1000, gv_test_mesh_alive(&b) == 2);
    leave(&a);
    double first = lookups();
    for (uint64_t again = 1; again <= 2; again++) {
        jump(HOSTS_TTL_MS - 2000);
        ASSERT_BEGINS_AFTER(again * HOSTS_TTL_MS, 100, lookups() > first + (double)again - 1);
    }
    CU_ASSERT_EQUAL(logged("seed.resolved"), 1);
    CU_ASSERT_EQUAL(logged("seed.unresolved"), 0);
    end();
}

static void every_seed_is_called(void)
{
    begin_alone();
    gv_test_mesh_open(&b, NULL);
    gv_test_mesh_add_seed(&c, &a);
    gv_test_mesh_add_seed(&c, &a);
    gv_test_mesh_add_seed(&c, &b);
    gv_test_mesh_open(&c, NULL);
    PASS_UNTIL(gv_test_mesh_alive(&a) == 3);
    end();
}

static void nodes_that_discovery_finds_are_called(void)
{
    begin_alone();
    gv_test_mesh_open(&b, NULL);
    gv_test_mesh_open(&c, NULL);
    struct gv_addr found[] = {gv_mesh_addr(a.mesh), gv_mesh_addr(b.mesh), gv_mesh_addr(c.mesh)};
    gv_mesh_set_seeds(a.mesh, found, 2);
    PASS_UNTIL(gv_test_mesh_alive(&a) == 2);
    gv_mesh_set_seeds(a.mesh, found, 3);
    PASS_UNTIL(gv_test_mesh_alive(&a) == 3);
    gv_mesh_set_seeds(a.mesh, found, 1); /* it still waits at the end */
    end();
}

static void seeds_are_checked_before_the_start_and_each_bad_one_is_logged(void)
{
    char *seeds[] = {gv_record_text("AZ_az-09.example"), gv_record_text("a b"),
                     gv_record_text("c/d")};
    struct gv_config config = {.seeds = {seeds, 1}, .mesh_port = 1};
    begin();
    CU_ASSERT_TRUE(gv_mesh_check_seeds(&config));
    config.seeds.count = 3;
    CU_ASSERT_FALSE(gv_mesh_check_seeds(&config));
    CU_ASSERT_EQUAL(logged("seed.unusable"), 2);
    end();
}

/* ---- sessions ---- */

static void both_ends_of_a_session_know_who_has_opened_it(void)
{
    struct gv_mesh_session at_a, at_b;
    struct gv_keyring *ring = gv_test_ring(NULL);
    begin();
    gv_test_mesh_open(&a, ring);
    gv_test_mesh_add_seed(&b, &a);
    gv_test_mesh_open(&b, ring);
    CU_ASSERT_EQUAL(gv_links_describe(b.mesh->links, &at_b, 1), 0); /* it is not open yet */
    PASS_UNTIL(gv_mesh_is_synced(b.mesh));
    pass(GV_LINK_HANDSHAKE_MS + 200);
    CU_ASSERT_EQUAL_FATAL(gv_links_describe(a.mesh->links, &at_a, 1), 1);
    CU_ASSERT_EQUAL_FATAL(gv_links_describe(b.mesh->links, &at_b, 1), 1);
    CU_ASSERT_TRUE(at_b.outgoing && at_b.encrypted);
    CU_ASSERT_FALSE(at_a.outgoing);
    CU_ASSERT_EQUAL(at_b.addr.port, gv_mesh_addr(a.mesh).port);
    struct gv_mesh_view view = gv_test_mesh_summary(&a);
    CU_ASSERT_EQUAL(view.mesh.sessions_opened, 1);
    GV_ASSERT_THAT(view.gossip.packets_received, >, 0);
    CU_ASSERT_EQUAL(view.mesh.packets_unsent + view.mesh.packets_unsealed, 0);
    CU_ASSERT_EQUAL(a.mesh->links->handshake_count + b.mesh->links->handshake_count, 0);
    end();
    gv_keyring_free(ring);
}

static void a_session_that_has_ended_leaves_nothing_behind(void)
{
    size_t before = gv_mem_used(GV_MEM_GOSSIP);
    begin_pair();
    gv_test_mesh_kill(&b);
    PASS_UNTIL(gv_test_mesh_counters(&a).sessions_closed == 1);
    CU_ASSERT_EQUAL(logged("session.closed peer=b"), 1);
    PASS_UNTIL(a.mesh->links->count == 0);
    CU_ASSERT_EQUAL(a.mesh->links->by_id.count, 0);
    PASS_UNTIL(gv_test_mesh_status(&a, "b") == GV_MEMBER_DEAD);
    GV_ASSERT_THAT(logged("member=b"), >, 0);
    end();
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_GOSSIP), before);
}

static void a_node_that_is_refused_calls_ever_more_rarely(void)
{
    begin_alone();
    gv_test_mesh_add_seed(&b, &a);
    b.config.block_bytes = 128;
    gv_test_mesh_open(&b, NULL);
    PASS_UNTIL(b.mesh->counters.refused_block == 1);
    CU_ASSERT_TRUE(gv_backoff_has(&b.mesh->links->backoff, &a.mesh->bound, 0));
    for (uint64_t refused = 1; refused < 5; refused++) {
        mark_time();
        for (int i = 0; i < 600 && b.mesh->counters.refused_block == refused; i++) {
            jump(100);
        }
        CU_ASSERT_EQUAL_FATAL(b.mesh->counters.refused_block, refused + 1);
    }
    GV_ASSERT_THAT(gv_mesh_now().now_ms - marked_at_ms, >=, 7000);
    settle();
    CU_ASSERT_EQUAL(a.mesh->counters.refused_block, 5);
    CU_ASSERT_EQUAL(a.mesh->links->handshake_count, 0);
    CU_ASSERT_EQUAL(logged("give both the same --block-bytes"), 2);
    end();
}

static void a_node_needs_a_name_and_a_cluster_id_within_their_limits(void)
{
    char text[GV_NODE_NAME_MAX + 1] = "";
    struct gv_mesh *mesh = NULL;
    begin_alone();
    b.config.enable_mesh = 0;
    struct gv_mesh_options options = a.mesh->options;
    options.config = &b.config;
    options.node = text;
    CU_ASSERT_EQUAL(gv_mesh_open(a.loop, &options, &mesh), GV_EINVAL);
    memset(text, 'n', GV_NODE_NAME_MAX);
    CU_ASSERT_EQUAL(gv_mesh_open(a.loop, &options, &mesh), GV_EINVAL);
    options.node = text + 1;
    b.config.cluster_id = text;
    CU_ASSERT_EQUAL(gv_mesh_open(a.loop, &options, &mesh), GV_EINVAL);
    b.config.cluster_id = text + 1;
    CU_ASSERT_EQUAL(logged("mesh.misnamed"), 3);
    gv_mesh_close(mesh);
    CU_ASSERT_EQUAL(gv_mesh_open(a.loop, &options, &mesh), GV_OK);
    text[1] = 'x';
    CU_ASSERT_EQUAL(mesh->options.node[0], 'n'); /* the name was copied */
    gv_mesh_close(mesh);
    end();
}

GV_SUITE("integration/mesh_seeds", GV_CASE(the_name_of_a_seed_is_resolved_again_after_each_answer),
         GV_CASE(every_seed_is_called), GV_CASE(nodes_that_discovery_finds_are_called),
         GV_CASE(seeds_are_checked_before_the_start_and_each_bad_one_is_logged),
         GV_CASE(both_ends_of_a_session_know_who_has_opened_it),
         GV_CASE(a_session_that_has_ended_leaves_nothing_behind),
         GV_CASE(a_node_that_is_refused_calls_ever_more_rarely),
         GV_CASE(a_node_needs_a_name_and_a_cluster_id_within_their_limits))
