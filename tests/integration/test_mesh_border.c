/*
 * test_mesh_border.c - which nodes may join a mesh: one that differs in cluster id, block size or
 * keys is refused, and both sides log why.
 */
#include "support/keys.h"
#include "support/log_capture.h"
#include "support/test_mesh.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define WORKER "http://10.1.1.1:8000"
#define OTHER  "http://10.1.1.2:8000"

static void another_cluster_id_is_refused_by_both_sides_with_both_values(void)
{
    static struct gv_test_mesh_node left;
    static struct gv_test_mesh_node right;
    gv_capture_open();
    gv_test_mesh_join(&left, "left", NULL, NULL);
    gv_test_mesh_prepare(&right, "right");
    (void)snprintf(right.cluster_id, sizeof right.cluster_id, "elsewhere");
    right.config.mesh_sync_timeout_ms = 300;
    gv_test_mesh_add_seed(&right, &left);
    gv_test_mesh_start(&right);
    GV_AWAIT_THAT(gv_capture_lines("mesh.refused", "ours=test", "theirs=elsewhere"), ==, 1);
    GV_AWAIT_THAT(gv_capture_lines("mesh.refused", "ours=elsewhere", "theirs=test"), ==, 1);
    GV_AWAIT(gv_test_mesh_counters(&left).refused_cluster >= 1 &&
             gv_test_mesh_counters(&right).refused_cluster >= 1);
    CU_ASSERT_EQUAL(gv_test_mesh_alive(&left), 1);
    CU_ASSERT_EQUAL(gv_test_mesh_alive(&right), 1);
    GV_AWAIT_THAT(gv_capture_lines("mesh.alone", "seeds=1", "keep trying"), ==, 1); /* the right */
    gv_test_mesh_kill(&left);
    gv_test_mesh_kill(&right);
    gv_capture_close();
}

static void another_block_size_is_refused_by_both_sides_with_both_values(void)
{
    static struct gv_test_mesh_node left;
    static struct gv_test_mesh_node right;
    gv_capture_open();
    gv_test_mesh_join(&left, "left", NULL, NULL);
    gv_test_mesh_prepare(&right, "right");
    right.config.block_bytes = 128;
    gv_test_mesh_add_seed(&right, &left);
    gv_test_mesh_start(&right);
    GV_AWAIT_THAT(gv_capture_lines("what=block_bytes", "ours=256", "theirs=128"), ==, 1);
    GV_AWAIT_THAT(gv_capture_lines("what=block_bytes", "ours=128", "theirs=256"), ==, 1);
    GV_AWAIT(gv_test_mesh_counters(&left).refused_block >= 1 &&
             gv_test_mesh_counters(&right).refused_block >= 1);
    gv_test_mesh_kill(&left);
    gv_test_mesh_kill(&right);
    gv_capture_close();
}

static struct gv_keyring *make_keyring(char id_text[GV_KEY_ID_TEXT_BYTES])
{
    struct gv_key_id id;
    struct gv_keyring *ring = gv_test_ring(&id);
    (void)gv_key_id_format(id, id_text);
    return ring;
}

static void another_key_is_refused_by_both_sides_with_both_ids(void)
{
    static struct gv_test_mesh_node left;
    static struct gv_test_mesh_node right;
    char left_id[GV_KEY_ID_TEXT_BYTES];
    char right_id[GV_KEY_ID_TEXT_BYTES];
    struct gv_keyring *left_ring = make_keyring(left_id);
    struct gv_keyring *right_ring = make_keyring(right_id);
    gv_capture_open();
    gv_test_mesh_join(&left, "left", left_ring, NULL);
    gv_test_mesh_join(&right, "right", right_ring, &left);
    char ours[64];
    char theirs[64];
    (void)snprintf(ours, sizeof ours, "ours=%s", left_id);
    (void)snprintf(theirs, sizeof theirs, "theirs=%s", right_id);
    GV_AWAIT_THAT(gv_capture_lines("what=key", ours, theirs), ==, 1);
    (void)snprintf(ours, sizeof ours, "ours=%s", right_id);
    (void)snprintf(theirs, sizeof theirs, "theirs=%s", left_id);
    GV_AWAIT_THAT(gv_capture_lines("what=key", ours, theirs), ==, 1);
    GV_AWAIT(gv_test_mesh_counters(&left).refused_key >= 1 &&
             gv_test_mesh_counters(&right).refused_key >= 1);
    gv_test_mesh_kill(&left);
    gv_test_mesh_kill(&right);
    gv_capture_close();
    gv_keyring_free(left_ring);
    gv_keyring_free(right_ring);
}

/* After a rotation one node got a new file with the same key, not the file of another node. */
static void another_fingerprint_key_is_refused_by_both_sides_with_both_values(void)
{
    static struct gv_test_mesh_node left;
    static struct gv_test_mesh_node right;
    char id[GV_KEY_ID_TEXT_BYTES];
    char ours[64];
    char theirs[64];
    char sealed[GV_KEY_SEALED_TEXT];
    struct gv_key_id fresh_id;
    struct gv_keyring *rotated = make_keyring(id);
    struct gv_keyring *fresh = make_keyring(id);
    struct gv_key_id old_id = gv_keyring_active(rotated);
    fresh_id = gv_keyring_active(fresh);
    CU_ASSERT_EQUAL_FATAL(gv_keyring_seal_key(fresh, fresh_id, rotated, sealed), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_keyring_open_key(rotated, gv_slice_text(sealed), &fresh_id), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_keyring_use(rotated, fresh_id), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_keyring_remove(rotated, old_id), GV_OK);
    gv_capture_open();
    gv_test_mesh_join(&left, "left", rotated, NULL);
    gv_test_mesh_join(&right, "right", fresh, &left);
    (void)snprintf(ours, sizeof ours, "ours=%s",
                   gv_key_id_format(gv_keyring_fingerprint_id(rotated), id));
    (void)snprintf(theirs, sizeof theirs, "theirs=%s",
                   gv_key_id_format(gv_keyring_fingerprint_id(fresh), id));
    GV_AWAIT_THAT(gv_capture_lines("what=fingerprint", ours, theirs), ==, 1);
    (void)snprintf(theirs, sizeof theirs, "theirs=%s",
                   gv_key_id_format(gv_keyring_fingerprint_id(rotated), id));
    (void)snprintf(ours, sizeof ours, "ours=%s",
                   gv_key_id_format(gv_keyring_fingerprint_id(fresh), id));
    GV_AWAIT_THAT(gv_capture_lines("what=fingerprint", ours, theirs), ==, 1);
    GV_ASSERT_THAT(gv_capture_lines("mesh.refused", "took part in the rotation", ""), >=, 2);
    CU_ASSERT_EQUAL(gv_test_mesh_alive(&left), 1);
    CU_ASSERT_EQUAL(gv_test_mesh_alive(&right), 1);
    gv_test_mesh_kill(&left);
    gv_test_mesh_kill(&right);
    gv_capture_close();
    gv_keyring_free(rotated);
    gv_keyring_free(fresh);
}

static void a_node_without_a_key_is_refused_by_one_with_a_key(void)
{
    static struct gv_test_mesh_node left;
    static struct gv_test_mesh_node right;
    char id[GV_KEY_ID_TEXT_BYTES];
    struct gv_keyring *ring = make_keyring(id);
    gv_test_mesh_join(&left, "left", ring, NULL);
    gv_test_mesh_join(&right, "right", NULL, &left);
    GV_AWAIT(gv_test_mesh_counters(&left).refused_key >= 1 &&
             gv_test_mesh_counters(&right).refused_key >= 1);
    CU_ASSERT_EQUAL(gv_test_mesh_alive(&left), 1);
    gv_test_mesh_kill(&left);
    gv_test_mesh_kill(&right);
    gv_keyring_free(ring);
}

static void nodes_with_the_same_key_encrypt_everything(void)
{
    static struct gv_test_mesh_node nodes[2];
    char id[GV_KEY_ID_TEXT_BYTES];
    struct gv_keyring *ring = make_keyring(id);
    uint64_t chain[GV_TEST_MESH_CHAIN];
    gv_test_mesh_join(&nodes[0], "a", ring, NULL);
    gv_test_mesh_join(&nodes[1], "b", ring, &nodes[0]);
    GV_AWAIT(gv_test_mesh_alive(&nodes[0]) == 2 && gv_test_mesh_alive(&nodes[1]) == 2);
    gv_test_mesh_chain(chain, 8);
    gv_test_mesh_record(&nodes[0], WORKER, chain, GV_TEST_MESH_CHAIN);
    GV_AWAIT_THAT(gv_test_mesh_depth(&nodes[1], WORKER, chain, GV_TEST_MESH_CHAIN), ==,
                  GV_TEST_MESH_CHAIN);
    struct gv_mesh_view view;
    CU_ASSERT_EQUAL_FATAL(gv_mesh_view_get(nodes[1].mesh, &view), GV_OK);
    CU_ASSERT_TRUE(view.encrypted);
    GV_ASSERT_THAT(view.session_count, >, 0);
    CU_ASSERT(view.sessions[0].encrypted);
    CU_ASSERT_EQUAL(view.mesh.packets_replayed, 0);
    gv_mesh_view_deinit(&view);
    gv_test_mesh_kill(&nodes[0]);
    gv_test_mesh_kill(&nodes[1]);
    gv_keyring_free(ring);
}

/* Make what a mesh needs, for tests that call gv_mesh_open() themselves. */
static struct gv_mesh_options make_parts(struct gv_test_mesh_node *node)
{
    CU_ASSERT_EQUAL_FATAL(gv_registry_new(&node->registry), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_load_new(&node->load), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_loop_new(node->name, &node->loop), GV_OK);
    struct gv_tries_limits limits = {.max_bytes = 1 << 20, .max_keys = 4, .worker_blocks = 100};
    CU_ASSERT_EQUAL_FATAL(gv_tries_new(limits, &node->tries), GV_OK);
    return (struct gv_mesh_options){.config = &node->config,
                                    .node = node->name,
                                    .http_url = "",
                                    .registry = node->registry,
                                    .tries = node->tries,
                                    .load = node->load};
}

static void a_taken_port_and_a_malformed_seed_are_logged_with_advice(void)
{
    static struct gv_test_mesh_node first;
    static struct gv_test_mesh_node second;
    struct gv_mesh_view view;
    gv_test_mesh_join(&first, "first", NULL, NULL);
    CU_ASSERT_EQUAL_FATAL(gv_mesh_view_get(first.mesh, &view), GV_OK);
    gv_test_mesh_prepare(&second, "second");
    struct gv_mesh_options options = make_parts(&second);
    gv_capture_open();
    second.config.mesh_port = view.bound.port;
    CU_ASSERT_EQUAL(gv_mesh_open(second.loop, &options, &second.mesh), GV_EEXISTS);
    GV_AWAIT_THAT(gv_capture_lines("mesh.unbound", "GV_EEXISTS", "--mesh-port"), ==, 1);
    second.config.mesh_port = 0;
    (void)snprintf(second.seed_text[0], sizeof second.seed_text[0], "host:99999");
    second.seed_items[0] = second.seed_text[0];
    second.config.seeds.items = second.seed_items;
    second.config.seeds.count = 1;
    CU_ASSERT_EQUAL(gv_mesh_open(second.loop, &options, &second.mesh), GV_EINVAL);
    GV_AWAIT_THAT(gv_capture_lines("seed.unusable", "seed=host:99999", "HOST:PORT"), ==, 1);
    second.config.seeds.count = 0;
    CU_ASSERT_EQUAL_FATAL(gv_mesh_open(second.loop, &options, &second.mesh), GV_OK);
    gv_capture_close();
    second.runs = true;
    gv_mesh_view_deinit(&view);
    gv_test_mesh_kill(&first);
    gv_test_mesh_kill(&second);
}

static void without_keys_only_loopback_is_bound(void)
{
    static struct gv_test_mesh_node node;
    gv_test_mesh_prepare(&node, "open");
    node.config.mesh_host = "0.0.0.0";
    struct gv_mesh_options options = make_parts(&node);
    CU_ASSERT_EQUAL(gv_mesh_open(node.loop, &options, &node.mesh), GV_EAUTH);
    node.config.mesh_insecure = 1;
    gv_capture_open();
    node.config.mesh_host = "192.0.2.1"; /* reserved for documentation: no host has it */
    CU_ASSERT_NOT_EQUAL(gv_mesh_open(node.loop, &options, &node.mesh), GV_OK);
    GV_AWAIT_THAT(gv_capture_lines("mesh.unbound", "addr=192.0.2.1", "--mesh-host"), ==, 1);
    node.config.mesh_host = "0.0.0.0";
    gv_capture_close();
    CU_ASSERT_EQUAL_FATAL(gv_mesh_open(node.loop, &options, &node.mesh), GV_OK);
    struct gv_mesh_view view;
    CU_ASSERT_EQUAL_FATAL(gv_mesh_view_get(node.mesh, &view), GV_OK);
    CU_ASSERT_FALSE(gv_addr_is_unspecified(&view.advertised)); /* never 0.0.0.0 */
    CU_ASSERT_EQUAL(view.advertised.port, view.bound.port);
    gv_mesh_view_deinit(&view);
    node.runs = true;
    gv_test_mesh_kill(&node);
}
GV_SUITE("integration/mesh_border",
         GV_CASE(another_cluster_id_is_refused_by_both_sides_with_both_values),
         GV_CASE(another_block_size_is_refused_by_both_sides_with_both_values),
         GV_CASE(another_key_is_refused_by_both_sides_with_both_ids),
         GV_CASE(another_fingerprint_key_is_refused_by_both_sides_with_both_values),
         GV_CASE(a_node_without_a_key_is_refused_by_one_with_a_key),
         GV_CASE(nodes_with_the_same_key_encrypt_everything),
         GV_CASE(a_taken_port_and_a_malformed_seed_are_logged_with_advice),
         GV_CASE(without_keys_only_loopback_is_bound))
