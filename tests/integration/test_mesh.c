/*
 * test_mesh.c - three nodes in one process over real sockets: operations, workers, loads and health
 * reach all of them, and a node that dies is detected and synchronises when it returns.
 */
#include "support/test_mesh.h"
#include "grapevine/base/lock.h"
#include "integration/clock.h"
#include "support/files.h"
#include "support/log_capture.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define WORKER "http://10.1.1.1:8000"
#define OTHER  "http://10.1.1.2:8000"

/* ---- replication and membership
 * -----------------------------------------------------------------------------------
 */

/* How much of a chain of the usual length the node has for the worker. */
static uint32_t depth(struct gv_test_mesh_node *node, const char *url, const uint64_t *chain)
{
    return gv_test_mesh_depth(node, url, chain, GV_TEST_MESH_CHAIN);
}

static void operations_of_one_node_reach_all_tries(void)
{
    static struct gv_test_mesh_node nodes[3];
    uint64_t chain[GV_TEST_MESH_CHAIN];
    gv_test_mesh_start_three(nodes);
    gv_test_mesh_chain(chain, 1);
    gv_test_mesh_record(&nodes[0], WORKER, chain, GV_TEST_MESH_CHAIN);
    GV_AWAIT_THAT(depth(&nodes[1], WORKER, chain), ==, GV_TEST_MESH_CHAIN);
    GV_AWAIT_THAT(depth(&nodes[2], WORKER, chain), ==, GV_TEST_MESH_CHAIN);
    gv_test_mesh_chain(chain, 2);
    gv_test_mesh_record(&nodes[2], OTHER, chain, GV_TEST_MESH_CHAIN);
    GV_AWAIT_THAT(depth(&nodes[0], OTHER, chain), ==, GV_TEST_MESH_CHAIN);
    CU_ASSERT_EQUAL(depth(&nodes[0], WORKER, chain), 0);
    GV_AWAIT(gv_test_mesh_same_digest(&nodes[0], &nodes[1]) &&
             gv_test_mesh_same_digest(&nodes[0], &nodes[2]));
    gv_test_mesh_kill_three(nodes);
}

/* The operation is sent in several pieces. */
static void an_operation_longer_than_a_message_arrives_complete(void)
{
    static struct gv_test_mesh_node nodes[3];
    enum {
        LONG = 20000
    };
    uint64_t *chain = calloc(LONG, sizeof *chain);
    CU_ASSERT_PTR_NOT_NULL_FATAL(chain);
    for (uint64_t i = 0; i < LONG; i++) {
        chain[i] = (UINT64_C(7) << 32) + i + 1;
    }
    gv_test_mesh_start_three(nodes);
    gv_test_mesh_record(&nodes[1], WORKER, chain, LONG);
    GV_AWAIT_THAT(gv_test_mesh_depth(&nodes[0], WORKER, chain, LONG), ==, LONG);
    GV_AWAIT_THAT(gv_test_mesh_depth(&nodes[2], WORKER, chain, LONG), ==, LONG);
    gv_test_mesh_kill_three(nodes);
    free(chain);
}

static void a_worker_is_added_on_all_nodes_without_its_api_key(void)
{
    static struct gv_test_mesh_node nodes[3];
    gv_test_mesh_start_three(nodes);
    gv_test_mesh_put(&nodes[0], WORKER);
    for (int i = 0; i < 3; i++) {
        GV_AWAIT(gv_test_mesh_has_worker(&nodes[i], WORKER));
    }
    const struct gv_registry_view *view = gv_registry_acquire(nodes[0].registry);
    const struct gv_worker *here = gv_registry_find(view, gv_slice_text(WORKER));
    CU_ASSERT_STRING_EQUAL(here->api_key, "secret");
    CU_ASSERT_EQUAL(here->source, GV_SOURCE_API);
    gv_registry_release(nodes[0].registry, view);
    view = gv_registry_acquire(nodes[2].registry);
    const struct gv_worker *there = gv_registry_find(view, gv_slice_text(WORKER));
    CU_ASSERT_STRING_EQUAL(there->api_key, "");
    CU_ASSERT_EQUAL(there->source, GV_SOURCE_MESH);
    CU_ASSERT_EQUAL(there->model_count, 1);
    CU_ASSERT_STRING_EQUAL(there->models[0], "m");
    CU_ASSERT_EQUAL(there->priority, 50);
    gv_registry_release(nodes[2].registry, view);
    gv_test_mesh_kill_three(nodes);
}

/* Every node checks the record of a worker, the one that wrote it included. */
static void out_of_range_numbers_of_a_worker_record_become_defaults(void)
{
    static struct gv_test_mesh_node nodes[3];
    struct gv_worker worker = {.url = WORKER,
                               .bootstrap_port = 70000,
                               .priority = -7,
                               .cost = NAN,
                               .health = {.timeout_ms = 1,
                                          .interval_ms = 1,
                                          .success_threshold = UINT32_MAX,
                                          .failure_threshold = UINT32_MAX,
                                          .drain_settle_ms = UINT32_MAX}};
    gv_test_mesh_start_three(nodes);
    CU_ASSERT_EQUAL(gv_mesh_put_worker(nodes[0].mesh, &worker), GV_OK);
    for (int i = 0; i < 3; i++) {
        GV_AWAIT(gv_test_mesh_has_worker(&nodes[i], WORKER));
        const struct gv_registry_view *view = gv_registry_acquire(nodes[i].registry);
        const struct gv_worker *there = gv_registry_find(view, gv_slice_text(WORKER));
        CU_ASSERT_EQUAL(there->bootstrap_port, -1);
        CU_ASSERT_EQUAL(there->priority, 50);
        CU_ASSERT_EQUAL(there->cost, 1.0);
        CU_ASSERT_EQUAL(there->health.timeout_ms, 0);
        CU_ASSERT_EQUAL(there->health.interval_ms, 0);
        CU_ASSERT_EQUAL(there->health.success_threshold, 0);
        CU_ASSERT_EQUAL(there->health.failure_threshold, 0);
        CU_ASSERT_EQUAL(there->health.drain_settle_ms, 0);
        gv_registry_release(nodes[i].registry, view);
        GV_AWAIT_THAT(gv_test_mesh_counters(&nodes[i]).numbers_beyond, ==, 8);
    }
    gv_test_mesh_kill_three(nodes);
}

static void a_removed_worker_has_no_entries_when_it_is_added_again(void)
{
    static struct gv_test_mesh_node nodes[3];
    uint64_t chain[GV_TEST_MESH_CHAIN];
    gv_test_mesh_start_three(nodes);
    gv_test_mesh_chain(chain, 3);
    gv_test_mesh_put(&nodes[0], WORKER);
    GV_AWAIT(gv_test_mesh_has_worker(&nodes[1], WORKER));
    gv_test_mesh_record(&nodes[2], WORKER, chain, GV_TEST_MESH_CHAIN);
    for (int i = 0; i < 3; i++) {
        GV_AWAIT(gv_test_mesh_has_worker(&nodes[i], WORKER));
        GV_AWAIT_THAT(depth(&nodes[i], WORKER, chain), ==, GV_TEST_MESH_CHAIN);
    }
    CU_ASSERT_EQUAL(gv_mesh_delete_worker(nodes[1].mesh, WORKER), GV_OK);
    for (int i = 0; i < 3; i++) {
        GV_AWAIT(!gv_test_mesh_has_worker(&nodes[i], WORKER));
        GV_AWAIT_THAT(depth(&nodes[i], WORKER, chain), ==, 0);
    }
    gv_test_mesh_record(&nodes[0], WORKER, chain,
                        GV_TEST_MESH_CHAIN); /* by a request that was in flight */
    for (int i = 0; i < 3; i++) {
        GV_AWAIT_THAT(depth(&nodes[i], WORKER, chain), ==, GV_TEST_MESH_CHAIN);
    }
    gv_test_mesh_put(&nodes[2], WORKER);
    for (int i = 0; i < 3; i++) {
        GV_AWAIT(gv_test_mesh_has_worker(&nodes[i], WORKER));
        GV_AWAIT_THAT(depth(&nodes[i], WORKER, chain), ==, 0);
    }
    gv_test_mesh_record(&nodes[0], WORKER, chain, GV_TEST_MESH_CHAIN / 2);
    for (int i = 0; i < 3; i++) {
        GV_AWAIT_THAT(depth(&nodes[i], WORKER, chain), ==, GV_TEST_MESH_CHAIN / 2);
    }
    GV_AWAIT(gv_test_mesh_same_digest(&nodes[0], &nodes[1]) &&
             gv_test_mesh_same_digest(&nodes[0], &nodes[2]));
    gv_test_mesh_kill_three(nodes);
}

static uint32_t remote_count(struct gv_test_mesh_node *node, const char *url)
{
    uint32_t index;
    CU_ASSERT_EQUAL_FATAL(gv_registry_index(node->registry, gv_slice_text(url), &index), GV_OK);
    return gv_load_get(node->load, index).remote_count;
}

static void loads_are_summed_over_nodes_and_removed_with_them(void)
{
    static struct gv_test_mesh_node nodes[3];
    gv_test_mesh_start_three(nodes);
    gv_test_mesh_put(&nodes[0], WORKER);
    for (int i = 0; i < 3; i++) {
        GV_AWAIT(gv_test_mesh_has_worker(&nodes[i], WORKER));
    }
    uint32_t index;
    CU_ASSERT_EQUAL_FATAL(gv_registry_index(nodes[1].registry, gv_slice_text(WORKER), &index),
                          GV_OK);
    gv_load_take(nodes[1].load, index, 1000);
    gv_load_take(nodes[1].load, index, 1000);
    CU_ASSERT_EQUAL_FATAL(gv_registry_index(nodes[2].registry, gv_slice_text(WORKER), &index),
                          GV_OK);
    gv_load_take(nodes[2].load, index, 500);
    GV_AWAIT_THAT(remote_count(&nodes[0], WORKER), ==, 3);
    GV_AWAIT_THAT(remote_count(&nodes[1], WORKER), ==, 1);
    GV_AWAIT_THAT(remote_count(&nodes[2], WORKER), ==, 2);
    gv_test_mesh_kill(&nodes[1]);
    GV_AWAIT_THAT(remote_count(&nodes[0], WORKER), ==, 1);
    gv_load_give(nodes[2].load, index, 500);
    GV_AWAIT_THAT(remote_count(&nodes[0], WORKER), ==, 0);
    /* A short request ends before its load is published. Its measurements must still spread. */
    gv_load_note_prompt(nodes[2].load, index, 800000, 100000);
    CU_ASSERT_EQUAL(gv_registry_index(nodes[0].registry, gv_slice_text(WORKER), &index), GV_OK);
    GV_AWAIT_THAT(gv_load_belief(nodes[0].load, index).bytes_per_token, >, 6);
    gv_test_mesh_kill_three(nodes);
}

static bool has_opinion(struct gv_test_mesh_node *node, const char *of, enum gv_worker_state state)
{
    struct gv_mesh_opinion opinions[8];
    uint32_t count = gv_mesh_opinions(node->mesh, opinions, 8);
    for (uint32_t i = 0; i < count && i < 8; i++) {
        if (strcmp(opinions[i].node, of) == 0 && strcmp(opinions[i].worker, WORKER) == 0 &&
            opinions[i].state == state) {
            return true;
        }
    }
    return false;
}

static void health_opinions_reach_the_other_nodes(void)
{
    static struct gv_test_mesh_node nodes[3];
    gv_test_mesh_start_three(nodes);
    gv_test_mesh_put(&nodes[0], WORKER);
    GV_AWAIT(gv_test_mesh_has_worker(&nodes[1], WORKER));
    gv_mesh_set_health(nodes[1].mesh, WORKER, GV_WORKER_NOT_READY, "3 probes failed");
    GV_AWAIT(has_opinion(&nodes[0], "b", GV_WORKER_NOT_READY));
    GV_AWAIT(has_opinion(&nodes[2], "b", GV_WORKER_NOT_READY));
    gv_mesh_set_health(nodes[1].mesh, WORKER, GV_WORKER_READY, "");
    GV_AWAIT(has_opinion(&nodes[0], "b", GV_WORKER_READY));
    gv_test_mesh_kill(&nodes[1]);
    GV_AWAIT(!has_opinion(&nodes[0], "b", GV_WORKER_READY));
    gv_test_mesh_kill_three(nodes);
}

static uint32_t count_opinions(struct gv_test_mesh_node *node)
{
    return gv_mesh_opinions(node->mesh, NULL, 0);
}

/* Neither the present nodes nor one that joins later may show them. */
static void health_opinions_are_removed_with_the_worker(void)
{
    static struct gv_test_mesh_node nodes[3];
    gv_test_mesh_start_three(nodes);
    gv_test_mesh_put(&nodes[0], WORKER);
    gv_test_mesh_put(&nodes[0], OTHER);
    GV_AWAIT(gv_test_mesh_has_worker(&nodes[1], WORKER) &&
             gv_test_mesh_has_worker(&nodes[1], OTHER));
    gv_mesh_set_health(nodes[1].mesh, WORKER, GV_WORKER_NOT_READY, "3 probes failed");
    gv_mesh_set_health(nodes[1].mesh, OTHER, GV_WORKER_READY, "");
    GV_AWAIT(count_opinions(&nodes[0]) == 2 && count_opinions(&nodes[2]) == 2);
    CU_ASSERT_EQUAL(gv_mesh_delete_worker(nodes[0].mesh, WORKER), GV_OK);
    GV_AWAIT(count_opinions(&nodes[0]) == 1 && count_opinions(&nodes[2]) == 1);
    gv_test_mesh_kill(&nodes[2]);
    gv_test_mesh_join(&nodes[2], "d", NULL, &nodes[1]);
    GV_AWAIT_THAT(count_opinions(&nodes[2]), >, 0);
    CU_ASSERT_EQUAL(count_opinions(&nodes[2]), 1);
    gv_test_mesh_kill_three(nodes);
}

static void a_killed_node_is_declared_dead_and_synchronises_after_a_restart(void)
{
    static struct gv_test_mesh_node nodes[3];
    uint64_t chain[GV_TEST_MESH_CHAIN];
    gv_test_mesh_start_three(nodes);
    gv_test_mesh_put(&nodes[0], WORKER);
    gv_test_mesh_chain(chain, 4);
    gv_test_mesh_record(&nodes[1], WORKER, chain, GV_TEST_MESH_CHAIN);
    GV_AWAIT_THAT(depth(&nodes[0], WORKER, chain), ==, GV_TEST_MESH_CHAIN);
    GV_AWAIT_THAT(depth(&nodes[2], WORKER, chain), ==, GV_TEST_MESH_CHAIN);
    gv_test_mesh_kill(&nodes[1]);
    uint64_t killed_us = gv_clock_us();
    GV_AWAIT_THAT(gv_test_mesh_status(&nodes[0], "b"), ==, GV_MEMBER_DEAD);
    GV_AWAIT_THAT(gv_test_mesh_status(&nodes[2], "b"), ==, GV_MEMBER_DEAD);
    printf("dead on all after %.0f ms\n", (double)(gv_clock_us() - killed_us) / 1e3);
    uint64_t later[GV_TEST_MESH_CHAIN];
    gv_test_mesh_chain(later, 5);
    gv_test_mesh_record(&nodes[2], WORKER, later, GV_TEST_MESH_CHAIN);

    gv_test_mesh_join(&nodes[1], "b", NULL, &nodes[2]);
    GV_AWAIT(gv_mesh_is_synced(nodes[1].mesh));
    CU_ASSERT_TRUE(gv_test_mesh_has_worker(&nodes[1], WORKER));
    CU_ASSERT_EQUAL(depth(&nodes[1], WORKER, chain), GV_TEST_MESH_CHAIN);
    CU_ASSERT_EQUAL(depth(&nodes[1], WORKER, later), GV_TEST_MESH_CHAIN);
    GV_AWAIT_THAT(gv_test_mesh_status(&nodes[0], "b"), ==, GV_MEMBER_ALIVE);
    GV_AWAIT(gv_test_mesh_same_digest(&nodes[0], &nodes[1]) &&
             gv_test_mesh_same_digest(&nodes[2], &nodes[1]));
    gv_test_mesh_kill_three(nodes);
}

struct flag {
    struct gv_mutex lock;
    bool is_up;
};

static void raise_flag(void *owner)
{
    struct flag *flag = owner;
    gv_mutex_lock(&flag->lock);
    flag->is_up = true;
    gv_mutex_unlock(&flag->lock);
}

static bool is_up(struct flag *flag)
{
    gv_mutex_lock(&flag->lock);
    bool up = flag->is_up;
    gv_mutex_unlock(&flag->lock);
    return up;
}

static void a_leaving_node_has_the_status_left(void)
{
    static struct gv_test_mesh_node nodes[3];
    static struct flag left;
    left.is_up = false;
    gv_mutex_init(&left.lock);
    gv_test_mesh_start_three(nodes);
    gv_mesh_leave(nodes[2].mesh, raise_flag, &left);
    GV_AWAIT_THAT(gv_test_mesh_status(&nodes[0], "c"), ==, GV_MEMBER_LEFT);
    GV_AWAIT_THAT(gv_test_mesh_status(&nodes[1], "c"), ==, GV_MEMBER_LEFT);
    GV_AWAIT(is_up(&left));
    gv_test_mesh_kill_three(nodes);
    gv_mutex_deinit(&left.lock);
}

static void readiness_reaches_the_other_nodes(void)
{
    static struct gv_test_mesh_node nodes[3];
    gv_test_mesh_start_three(nodes);
    gv_mesh_set_ready(nodes[0].mesh, true);
    bool ready = false;
    for (uint64_t until_ms = gv_test_now_ms() + GV_PROCESS_DEADLINE_MS;
         !ready && gv_test_now_ms() < until_ms;) {
        struct gv_mesh_view view;
        CU_ASSERT_EQUAL_FATAL(gv_mesh_view_get(nodes[2].mesh, &view), GV_OK);
        for (uint32_t k = 0; k < view.member_count; k++) {
            ready = ready || (strcmp(view.members[k].name, "a") == 0 && view.members[k].ready);
        }
        gv_mesh_view_deinit(&view);
        gv_test_pause();
    }
    CU_ASSERT_TRUE(ready);
    gv_test_mesh_kill_three(nodes);
}

static void a_node_without_a_mesh_opens_no_socket(void)
{
    static struct gv_test_mesh_node node;
    gv_test_mesh_prepare(&node, "alone");
    node.config.enable_mesh = 0;
    gv_test_mesh_start(&node);
    struct gv_addr addr = gv_mesh_addr(node.mesh);
    CU_ASSERT_TRUE(gv_addr_is_unspecified(&addr));
    GV_AWAIT(gv_mesh_is_synced(node.mesh));
    gv_test_mesh_put(&node, WORKER);
    GV_AWAIT(gv_test_mesh_has_worker(&node, WORKER));
    uint64_t chain[GV_TEST_MESH_CHAIN];
    gv_test_mesh_chain(chain, 6);
    gv_test_mesh_record(&node, WORKER, chain, GV_TEST_MESH_CHAIN);
    CU_ASSERT_EQUAL(gv_mesh_delete_worker(node.mesh, WORKER), GV_OK);
    GV_AWAIT(!gv_test_mesh_has_worker(&node, WORKER) && depth(&node, WORKER, chain) == 0);
    gv_test_mesh_kill(&node);
}
/* ---- losses and restarts
 * -----------------------------------------------------------------------------
 */

/* The mesh thread is stopped until its inbox overflows. */
static void lost_operations_are_published_again(void)
{
    static struct gv_test_mesh_node nodes[3];
    uint64_t chain[GV_TEST_MESH_CHAIN];
    uint64_t lost[GV_TEST_MESH_CHAIN];
    gv_test_mesh_start_three(nodes);
    gv_test_mesh_chain(chain, 9);
    gv_test_mesh_chain(lost, 10);
    uint32_t index;
    struct gv_operation operation;
    CU_ASSERT_EQUAL_FATAL(gv_registry_index(nodes[0].registry, gv_slice_text(WORKER), &index),
                          GV_OK);
    gv_loop_stop(nodes[0].loop);
    gv_loop_join(nodes[0].loop);
    CU_ASSERT_TRUE_FATAL(gv_tries_record(nodes[0].tries, GV_TEST_MESH_KEY, chain,
                                         GV_TEST_MESH_CHAIN, index, gv_clock_wall_ms(),
                                         &operation));
    for (int i = 0; i < 1 << 17; i++) { /* twice what an inbox holds */
        gv_mesh_publish(nodes[0].mesh, &operation);
    }
    gv_test_mesh_record(&nodes[0], WORKER, lost, GV_TEST_MESH_CHAIN);
    CU_ASSERT_EQUAL_FATAL(gv_loop_start(nodes[0].loop), GV_OK);
    GV_AWAIT_THAT(gv_test_mesh_counters(&nodes[0]).publish_dropped, >, 0);
    GV_AWAIT_THAT(depth(&nodes[1], WORKER, lost), ==, GV_TEST_MESH_CHAIN);
    GV_AWAIT_THAT(depth(&nodes[2], WORKER, lost), ==, GV_TEST_MESH_CHAIN);
    GV_AWAIT(gv_test_mesh_same_digest(&nodes[0], &nodes[1]) &&
             gv_test_mesh_same_digest(&nodes[0], &nodes[2]));
    gv_test_mesh_kill_three(nodes);
}

static bool file_says(const char *path, const char *what)
{
    char text[512];
    return gv_test_read(path, text, sizeof text) && strstr(text, what) != NULL;
}

static void a_node_with_a_state_directory_finds_the_others_without_a_seed(void)
{
    static struct gv_test_mesh_node nodes[3];
    char dir[] = "/tmp/test_mesh_state_XXXXXX";
    CU_ASSERT_PTR_NOT_NULL_FATAL(mkdtemp(dir));
    gv_test_mesh_join(&nodes[0], "a", NULL, NULL);
    gv_test_mesh_prepare(&nodes[1], "b");
    gv_test_mesh_add_seed(&nodes[1], &nodes[0]);
    (void)snprintf(nodes[1].state_dir, sizeof nodes[1].state_dir, "%s", dir);
    gv_test_mesh_start(&nodes[1]);
    GV_AWAIT_THAT(gv_test_mesh_alive(&nodes[0]), ==, 2);
    char path[160];
    (void)snprintf(path, sizeof path, "%s/mesh.state", dir);
    GV_AWAIT(file_says(path, "member "));
    /* A raised incarnation is saved too, because a restart must begin above it. */
    struct gv_mesh_view view;
    char line[64];
    gv_mesh_set_ready(nodes[1].mesh, true);
    CU_ASSERT_EQUAL_FATAL(gv_mesh_view_get(nodes[1].mesh, &view), GV_OK);
    (void)snprintf(line, sizeof line, "incarnation %llu\n",
                   (unsigned long long)view.incarnation + 1);
    gv_mesh_view_deinit(&view);
    GV_AWAIT(file_says(path, line));
    gv_test_mesh_kill(&nodes[1]);
    GV_AWAIT_THAT(gv_test_mesh_status(&nodes[0], "b"), ==, GV_MEMBER_DEAD);
    /* As if killed during a write: the old file counts, the incomplete new one is overwritten. */
    char half[168];
    (void)snprintf(half, sizeof half, "%s.new", path);
    gv_test_write(half, "grapevine-mesh 1\nincarn");
    gv_test_mesh_prepare(&nodes[1], "b");
    (void)snprintf(nodes[1].state_dir, sizeof nodes[1].state_dir, "%s", dir);
    gv_test_mesh_start(&nodes[1]);
    GV_AWAIT_THAT(gv_test_mesh_alive(&nodes[1]), ==, 2);
    GV_AWAIT_THAT(gv_test_mesh_status(&nodes[0], "b"), ==, GV_MEMBER_ALIVE);
    CU_ASSERT_NOT_EQUAL(access(half, F_OK), 0);
    gv_test_mesh_kill(&nodes[0]);
    gv_test_mesh_kill(&nodes[1]);
    (void)unlink(path);
    (void)snprintf(path, sizeof path, "%s/node.key", dir);
    (void)unlink(path);
    CU_ASSERT_EQUAL(rmdir(dir), 0);
}

/* An empty, truncated or foreign file: the node starts without it. */
static void a_malformed_state_file_is_logged_and_replaced(void)
{
    static const char *const texts[] = {"", "garbage", "grapevine-mes", "\xff\xfe\x00\x01"};
    char dir[] = "/tmp/test_mesh_state_XXXXXX";
    char path[160];
    char key_path[160];
    CU_ASSERT_PTR_NOT_NULL_FATAL(mkdtemp(dir));
    (void)snprintf(path, sizeof path, "%s/mesh.state", dir);
    (void)snprintf(key_path, sizeof key_path, "%s/node.key", dir);
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        static struct gv_test_mesh_node node;
        const char *const files[] = {path, key_path};
        for (int k = 0; k < 2; k++) {
            gv_test_write(files[k], texts[i]);
            CU_ASSERT_EQUAL(chmod(files[k], k == 1 && i == 1 ? 0644 : 0600), 0);
        }
        gv_capture_open();
        gv_test_mesh_prepare(&node, "a");
        (void)snprintf(node.state_dir, sizeof node.state_dir, "%s", dir);
        gv_test_mesh_start(&node);
        GV_AWAIT_THAT(gv_capture_lines("state.nonsense", "mesh.state", "written anew"), ==, 1);
        GV_AWAIT_THAT(gv_capture_lines("state.no_identity", "node.key",
                                       i == 1 ? "chmod 600" : "it is not a node key"),
                      ==, 1);
        GV_AWAIT(file_says(path, "grapevine-mesh 1\nincarnation "));
        CU_ASSERT_EQUAL(gv_test_mesh_alive(&node), 1);
        gv_test_mesh_kill(&node);
        gv_capture_close();
    }
    (void)unlink(path);
    (void)unlink(key_path);
    CU_ASSERT_EQUAL(rmdir(dir), 0);
}

static void operations_are_visible_on_all_nodes(void)
{
    static struct gv_test_mesh_node nodes[3];
    uint64_t chain[GV_TEST_MESH_CHAIN];
    gv_test_mesh_start_three(nodes);
    for (uint64_t i = 0; i < 200; i++) {
        gv_test_mesh_chain(chain, 100 + i);
        gv_test_mesh_record(&nodes[i % 3], WORKER, chain, GV_TEST_MESH_CHAIN);
        for (int k = 0; k < 3; k++) {
            GV_AWAIT_THAT(depth(&nodes[k], WORKER, chain), ==, GV_TEST_MESH_CHAIN);
        }
    }
    gv_test_mesh_kill_three(nodes);
}

GV_VIRTUAL_SUITE("integration/mesh", GV_CASE(operations_of_one_node_reach_all_tries),
                 GV_CASE(an_operation_longer_than_a_message_arrives_complete),
                 GV_CASE(a_worker_is_added_on_all_nodes_without_its_api_key),
                 GV_CASE(a_removed_worker_has_no_entries_when_it_is_added_again),
                 GV_CASE(loads_are_summed_over_nodes_and_removed_with_them),
                 GV_CASE(health_opinions_reach_the_other_nodes),
                 GV_CASE(health_opinions_are_removed_with_the_worker),
                 GV_CASE(out_of_range_numbers_of_a_worker_record_become_defaults),
                 GV_CASE(a_killed_node_is_declared_dead_and_synchronises_after_a_restart),
                 GV_CASE(a_leaving_node_has_the_status_left),
                 GV_CASE(readiness_reaches_the_other_nodes),
                 GV_CASE(a_node_without_a_mesh_opens_no_socket),
                 GV_CASE(a_node_with_a_state_directory_finds_the_others_without_a_seed),
                 GV_CASE(a_malformed_state_file_is_logged_and_replaced),
                 GV_CASE(lost_operations_are_published_again),
                 GV_CASE(operations_are_visible_on_all_nodes))
