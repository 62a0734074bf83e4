/* test_remote_withdrawals.c - a withdrawal has the same effect at other nodes as at its origin. */
#include "support/suite.h"
#include "support/test_mesh.h"

#define WORKER "http://w:1"
#define KEY    GV_TEST_MESH_KEY
#define BLOCKS GV_TEST_MESH_CHAIN

static struct gv_tries_recall recall(struct gv_test_mesh_node *node, const uint64_t *chain)
{
    struct gv_tries_recall found = {.upto = 0};
    uint32_t worker = 0;
    CU_ASSERT_EQUAL(gv_registry_index(node->registry, gv_slice_text(WORKER), &worker), GV_OK);
    (void)gv_tries_recall(node->tries, KEY, chain, BLOCKS, worker, &found);
    return found;
}

static bool has_stamp(struct gv_test_mesh_node *node, const uint64_t *chain, uint32_t stamp)
{
    struct gv_tries_recall found = recall(node, chain);
    return found.upto == BLOCKS && found.stamp == stamp;
}

static void blocks_that_a_worker_had_before_go_back_to_their_former_stamp(void)
{
    static struct gv_test_mesh_node origin;
    static struct gv_test_mesh_node peer;
    uint64_t chain[BLOCKS];
    struct gv_operation operation;
    gv_test_mesh_join(&origin, "origin", NULL, NULL);
    gv_test_mesh_join(&peer, "peer", NULL, &origin);
    gv_test_mesh_put(&origin, WORKER);
    GV_AWAIT(gv_test_mesh_has_worker(&peer, WORKER));
    gv_test_mesh_chain(chain, 1);
    gv_test_mesh_record(&origin, WORKER, chain, BLOCKS);
    struct gv_tries_given given = {.upto = BLOCKS, .former_stamp = recall(&origin, chain).stamp};
    CU_ASSERT_EQUAL(gv_registry_index(origin.registry, gv_slice_text(WORKER), &given.worker),
                    GV_OK);
    GV_AWAIT(has_stamp(&peer, chain, given.former_stamp));

    uint64_t later_ms = gv_clock_wall_ms() + 20000; /* The touch interval has passed by then. */
    CU_ASSERT_FATAL(
        gv_tries_record(origin.tries, KEY, chain, BLOCKS, given.worker, later_ms, &operation));
    gv_mesh_publish(origin.mesh, &operation);
    given.stamp = operation.stamp;
    GV_AWAIT(has_stamp(&peer, chain, given.stamp));

    CU_ASSERT_FATAL(gv_tries_withdraw(origin.tries, KEY, chain, &given, later_ms, &operation));
    gv_mesh_publish(origin.mesh, &operation);
    GV_AWAIT(!has_stamp(&peer, chain, given.stamp));
    struct gv_tries_recall left = recall(&peer, chain);
    CU_ASSERT_EQUAL(left.upto, BLOCKS);
    CU_ASSERT_EQUAL(left.stamp, given.former_stamp);
    gv_test_mesh_kill(&peer);
    gv_test_mesh_kill(&origin);
}

GV_SUITE("integration/remote_withdrawals",
         GV_CASE(blocks_that_a_worker_had_before_go_back_to_their_former_stamp))
