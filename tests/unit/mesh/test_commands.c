/*
 * The way of a command to the mesh thread: its limits, and that the data loops, which publish
 * operations, never wait for a lock that the mesh thread holds while it works.
 */
#include "grapevine/routing/tenants/rate_limit.h"
#include "mesh/mesh_internal.h"
#include "support/test_mesh.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>

#define WORKER     "http://10.1.1.1:8000"
#define PUBLISHERS 3
#define READERS    2
#define OPERATIONS 3000 /* by each publisher */

static void the_backlog_takes_bytes_up_to_its_limit(void)
{
    struct gv_backlog backlog;
    gv_backlog_init(&backlog, 100);
    CU_ASSERT_TRUE(gv_backlog_reserve(&backlog, 49));
    CU_ASSERT_TRUE(gv_backlog_is_half_empty(&backlog));
    CU_ASSERT_TRUE(gv_backlog_reserve(&backlog, 1));
    CU_ASSERT_FALSE(gv_backlog_is_half_empty(&backlog));
    CU_ASSERT_FALSE(gv_backlog_reserve(&backlog, 51));
    CU_ASSERT_TRUE(gv_backlog_reserve(&backlog, 50));
    CU_ASSERT_FALSE(gv_backlog_reserve(&backlog, 1));
    gv_backlog_release(&backlog, 1);
    CU_ASSERT_TRUE(gv_backlog_reserve(&backlog, 1));
}

static void the_lowest_stamp_of_lost_operations_is_taken_once(void)
{
    struct gv_lost_operations lost;
    uint32_t stamp = 0;
    gv_lost_operations_init(&lost);
    CU_ASSERT_FALSE(gv_lost_operations_take(&lost, &stamp));
    gv_lost_operations_add(&lost, 7);
    gv_lost_operations_add(&lost, 5);
    gv_lost_operations_add(&lost, 6);
    CU_ASSERT_TRUE(gv_lost_operations_take(&lost, &stamp));
    CU_ASSERT_EQUAL(stamp, 5);
    CU_ASSERT_FALSE(gv_lost_operations_take(&lost, &stamp));
    gv_lost_operations_add(&lost, 9);
    CU_ASSERT_TRUE(gv_lost_operations_take(&lost, &stamp));
    CU_ASSERT_EQUAL(stamp, 9);
    CU_ASSERT_EQUAL(gv_lost_operations_count(&lost), 4);
}

/* ---- with a mesh thread ------------------------------------------------------------------------
 */

/* An operation of the node's tries, as a routing decision makes it. */
static void make_operation(struct gv_test_mesh_node *node, uint64_t *chain,
                           struct gv_operation *operation)
{
    uint32_t index;
    gv_test_mesh_chain(chain, 1);
    CU_ASSERT_EQUAL_FATAL(gv_registry_index(node->registry, gv_slice_text(WORKER), &index), GV_OK);
    CU_ASSERT_TRUE_FATAL(gv_tries_record(node->tries, GV_TEST_MESH_KEY, chain, GV_TEST_MESH_CHAIN,
                                         index, gv_clock_wall_ms(), operation));
}

static uint64_t published(struct gv_test_mesh_node *node)
{
    return gv_test_mesh_summary(node).gossip.operations_published;
}

/* All locks of the mesh but that of the inbox are taken here: a publisher that needed one of them
 * would never return. */
static void publishing_takes_no_lock_of_the_view_or_the_announcement(void)
{
    static struct gv_test_mesh_node node;
    uint64_t chain[GV_TEST_MESH_CHAIN];
    struct gv_operation operation;
    gv_test_mesh_prepare(&node, "a");
    gv_test_mesh_start(&node);
    make_operation(&node, chain, &operation);
    gv_mutex_lock(&node.mesh->view.lock);
    gv_mutex_lock(&node.mesh->announcement.lock);
    gv_mutex_lock(&node.mesh->remote_state.opinions_lock);
    for (int i = 0; i < 100; i++) {
        gv_mesh_publish(node.mesh, &operation);
    }
    gv_mutex_unlock(&node.mesh->remote_state.opinions_lock);
    gv_mutex_unlock(&node.mesh->announcement.lock);
    gv_mutex_unlock(&node.mesh->view.lock);
    GV_AWAIT_THAT(published(&node), ==, 100);
    gv_test_mesh_kill(&node);
}

struct crowd {
    struct gv_test_mesh_node *node;
    const struct gv_operation *operation;
    atomic_bool is_over;
    atomic_uint wrong_views;
};

static void *publish_all(void *context)
{
    struct crowd *crowd = context;
    for (int i = 0; i < OPERATIONS; i++) {
        gv_mesh_publish(crowd->node->mesh, crowd->operation);
    }
    return NULL;
}

/* Whoever reads gets a view that is whole: this node is in it, and the counter never falls. */
static void *read_views(void *context)
{
    struct crowd *crowd = context;
    uint64_t last = 0;
    while (!atomic_load(&crowd->is_over)) {
        struct gv_mesh_view view;
        if (gv_mesh_view_get(crowd->node->mesh, &view) != GV_OK) {
            atomic_fetch_add(&crowd->wrong_views, 1);
            continue;
        }
        bool is_whole = view.member_count == 1 && strcmp(view.members[0].name, "a") == 0 &&
                        view.gossip.operations_published >= last;
        atomic_fetch_add(&crowd->wrong_views, is_whole ? 0 : 1);
        last = view.gossip.operations_published;
        gv_mesh_view_deinit(&view);
    }
    return NULL;
}

static void operations_are_published_while_views_are_made_and_read(void)
{
    static struct gv_test_mesh_node node;
    uint64_t chain[GV_TEST_MESH_CHAIN];
    struct gv_operation operation;
    struct crowd crowd = {.node = &node, .operation = &operation};
    pthread_t publishers[PUBLISHERS];
    pthread_t readers[READERS];
    gv_test_mesh_prepare(&node, "a");
    gv_test_mesh_start(&node);
    GV_AWAIT_THAT(gv_test_mesh_alive(&node), ==, 1);
    make_operation(&node, chain, &operation);
    for (int i = 0; i < READERS; i++) {
        CU_ASSERT_EQUAL_FATAL(pthread_create(&readers[i], NULL, read_views, &crowd), 0);
    }
    for (int i = 0; i < PUBLISHERS; i++) {
        CU_ASSERT_EQUAL_FATAL(pthread_create(&publishers[i], NULL, publish_all, &crowd), 0);
    }
    for (int i = 0; i < PUBLISHERS; i++) {
        CU_ASSERT_EQUAL(pthread_join(publishers[i], NULL), 0);
    }
    GV_AWAIT_THAT(published(&node) + gv_test_mesh_counters(&node).publish_dropped, >=,
                  PUBLISHERS * OPERATIONS);
    atomic_store(&crowd.is_over, true);
    for (int i = 0; i < READERS; i++) {
        CU_ASSERT_EQUAL(pthread_join(readers[i], NULL), 0);
    }
    CU_ASSERT_EQUAL(atomic_load(&crowd.wrong_views), 0);
    gv_test_mesh_kill(&node);
}

static void last_node_with_tenant_limits_can_leave(void)
{
    static struct gv_test_mesh_node node;
    struct gv_rate_limit limit = {"acme", 10};
    struct gv_rate_limiter *rate_limiter;
    CU_ASSERT_EQUAL_FATAL(gv_rate_limiter_new(&limit, 1, gv_clock_us(), &rate_limiter), GV_OK);
    gv_rate_limiter_set_others(rate_limiter, 0, 10000, 2, gv_clock_us());
    gv_test_mesh_prepare(&node, "a");
    gv_test_mesh_start(&node);
    gv_mesh_leave(node.mesh, NULL, NULL);
    CU_ASSERT_EQUAL(gv_mesh_set_rate_limiter(node.mesh, rate_limiter), GV_OK);
    /* demands were exchanged */
    GV_AWAIT_THAT(gv_rate_limiter_share(rate_limiter, 0, gv_clock_us()), >, 9);
    gv_test_mesh_kill(&node);
    gv_rate_limiter_free(rate_limiter);
}

static void applied_workers_are_in_the_registry(void)
{
    static struct gv_test_mesh_node node;
    struct gv_worker worker;
    gv_worker_blank(&worker);
    gv_test_mesh_prepare(&node, "a");
    gv_test_mesh_start(&node);
    for (int port = 1; port <= 100; port++) {
        (void)snprintf(worker.url, sizeof worker.url, "http://10.1.1.1:%d", port);
        CU_ASSERT_EQUAL(gv_mesh_put_worker(node.mesh, &worker), GV_OK);
    }
    GV_AWAIT(gv_test_mesh_has_worker(&node, worker.url));
    const struct gv_registry_view *view = gv_registry_acquire(node.registry);
    CU_ASSERT_EQUAL(view->count, 100);
    gv_registry_release(node.registry, view);
    gv_test_mesh_kill(&node);
}

GV_SUITE("mesh/commands", GV_CASE(applied_workers_are_in_the_registry),
         GV_CASE(last_node_with_tenant_limits_can_leave),
         GV_CASE(the_backlog_takes_bytes_up_to_its_limit),
         GV_CASE(the_lowest_stamp_of_lost_operations_is_taken_once),
         GV_CASE(publishing_takes_no_lock_of_the_view_or_the_announcement),
         GV_CASE(operations_are_published_while_views_are_made_and_read))
