#include "support/test_mesh.h"

#include <stdio.h>
#include <string.h>

void gv_test_mesh_prepare(struct gv_test_mesh_node *node, const char *name)
{
    memset(node, 0, sizeof *node);
    (void)snprintf(node->name, sizeof node->name, "%s", name);
    (void)snprintf(node->cluster_id, sizeof node->cluster_id, "test");
    node->config = (struct gv_config){.cluster_id = node->cluster_id,
                                      .block_bytes = 256,
                                      .mesh_host = "127.0.0.1",
                                      .mesh_advertise_host = "",
                                      .mesh_sync_timeout_ms = 10000,
                                      .max_tree_bytes = 64 << 20,
                                      .worker_api_key = "",
                                      .state_dir = node->state_dir,
                                      .enable_mesh = 1};
}

void gv_test_mesh_add_seed(struct gv_test_mesh_node *node, const struct gv_test_mesh_node *seed)
{
    struct gv_addr addr = gv_mesh_addr(seed->mesh);
    size_t at = node->config.seeds.count;
    GV_ASSERT_THAT_FATAL(at, <, 4);
    node->seed_items[at] = node->seed_text[at];
    (void)gv_addr_format(&addr, node->seed_text[at]);
    node->config.seeds.items = node->seed_items;
    node->config.seeds.count = at + 1;
}

void gv_test_mesh_open(struct gv_test_mesh_node *node, const struct gv_keyring *keyring)
{
    struct gv_tries_limits limits = {.max_bytes = 64 << 20,
                                     .touch_interval_s = 5,
                                     .max_keys = 64,
                                     .worker_blocks = 1 << 18,
                                     .min_age_s = 10,
                                     .max_ahead_s = 60};
    CU_ASSERT_EQUAL_FATAL(gv_registry_new(&node->registry), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_tries_new(limits, &node->tries), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_load_new(&node->load), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_loop_new(node->name, &node->loop), GV_OK);
    struct gv_mesh_options options = node->options;
    options.config = &node->config;
    options.node = node->name;
    options.http_url = "http://127.0.0.1:1";
    options.keyring = keyring;
    options.registry = node->registry;
    options.tries = node->tries;
    options.load = node->load;
    CU_ASSERT_EQUAL_FATAL(gv_mesh_open(node->loop, &options, &node->mesh), GV_OK);
    node->runs = true;
}

void gv_test_mesh_start_with(struct gv_test_mesh_node *node, const struct gv_keyring *keyring)
{
    gv_test_mesh_open(node, keyring);
    CU_ASSERT_EQUAL_FATAL(gv_loop_start(node->loop), GV_OK);
}

void gv_test_mesh_start(struct gv_test_mesh_node *node)
{
    gv_test_mesh_start_with(node, NULL);
}

void gv_test_mesh_kill(struct gv_test_mesh_node *node)
{
    if (!node->runs) {
        return;
    }
    node->runs = false;
    gv_loop_stop(node->loop);
    gv_loop_join(node->loop);
    gv_mesh_close(node->mesh);
    gv_loop_free(node->loop);
    gv_load_free(node->load);
    gv_tries_free(node->tries);
    gv_registry_free(node->registry);
}

uint32_t gv_test_mesh_status(struct gv_test_mesh_node *node, const char *name)
{
    struct gv_mesh_view view;
    uint32_t status = GV_MEMBER_STATUS_COUNT;
    CU_ASSERT_EQUAL_FATAL(gv_mesh_view_get(node->mesh, &view), GV_OK);
    for (uint32_t i = 0; i < view.member_count; i++) {
        if (strcmp(view.members[i].name, name) == 0) {
            status = (uint32_t)view.members[i].status;
        }
    }
    gv_mesh_view_deinit(&view);
    return status;
}

struct gv_mesh_view gv_test_mesh_summary(struct gv_test_mesh_node *node)
{
    struct gv_mesh_view view;
    CU_ASSERT_EQUAL_FATAL(gv_mesh_view_get(node->mesh, &view), GV_OK);
    struct gv_mesh_view summary = view;
    summary.members = NULL;
    summary.sessions = NULL;
    gv_mesh_view_deinit(&view);
    return summary;
}

uint32_t gv_test_mesh_alive(struct gv_test_mesh_node *node)
{
    return gv_test_mesh_summary(node).status_count[GV_MEMBER_ALIVE];
}

struct gv_mesh_counters gv_test_mesh_counters(struct gv_test_mesh_node *node)
{
    return gv_test_mesh_summary(node).mesh;
}

void gv_test_mesh_join(struct gv_test_mesh_node *node, const char *name,
                       const struct gv_keyring *keyring, const struct gv_test_mesh_node *seed)
{
    gv_test_mesh_prepare(node, name);
    if (seed != NULL) {
        gv_test_mesh_add_seed(node, seed);
    }
    gv_test_mesh_start_with(node, keyring);
}

void gv_test_mesh_start_three(struct gv_test_mesh_node nodes[3])
{
    const char *const names[] = {"a", "b", "c"};
    for (int i = 0; i < 3; i++) {
        gv_test_mesh_join(&nodes[i], names[i], NULL, i > 0 ? &nodes[0] : NULL);
    }
    for (int i = 0; i < 3; i++) {
        GV_AWAIT_THAT(gv_test_mesh_alive(&nodes[i]), ==, 3);
        GV_AWAIT(gv_mesh_is_synced(nodes[i].mesh));
    }
}

void gv_test_mesh_kill_three(struct gv_test_mesh_node nodes[3])
{
    for (int i = 0; i < 3; i++) {
        gv_test_mesh_kill(&nodes[i]);
    }
}

/* ---- workers and tries -------------------------------------------------------------------------
 */

void gv_test_mesh_chain(uint64_t chain[GV_TEST_MESH_CHAIN], uint64_t seed)
{
    for (uint64_t i = 0; i < GV_TEST_MESH_CHAIN; i++) {
        chain[i] = (seed << 32) + i + 1;
    }
}

uint32_t gv_test_mesh_depth(struct gv_test_mesh_node *node, const char *url, const uint64_t *chain,
                            uint32_t count)
{
    uint32_t index;
    uint32_t found = 0;
    CU_ASSERT_EQUAL_FATAL(gv_registry_index(node->registry, gv_slice_text(url), &index), GV_OK);
    gv_tries_match(node->tries, GV_TEST_MESH_KEY, chain, count, &index, 1, &found);
    return found;
}

void gv_test_mesh_record(struct gv_test_mesh_node *node, const char *url, const uint64_t *chain,
                         uint32_t count)
{
    uint32_t index;
    struct gv_operation operation;
    CU_ASSERT_EQUAL_FATAL(gv_registry_index(node->registry, gv_slice_text(url), &index), GV_OK);
    CU_ASSERT_TRUE_FATAL(gv_tries_record(node->tries, GV_TEST_MESH_KEY, chain, count, index,
                                         gv_clock_wall_ms(), &operation));
    gv_mesh_publish(node->mesh, &operation);
}

bool gv_test_mesh_has_worker(struct gv_test_mesh_node *node, const char *url)
{
    const struct gv_registry_view *view = gv_registry_acquire(node->registry);
    bool has = gv_registry_find(view, gv_slice_text(url)) != NULL;
    gv_registry_release(node->registry, view);
    return has;
}

static const char *const one_model[] = {"m"};

struct gv_worker gv_test_mesh_worker(const char *url)
{
    struct gv_worker worker = {.pool = GV_POOL_REGULAR,
                               .source = GV_SOURCE_API,
                               .bootstrap_port = -1,
                               .priority = 50,
                               .cost = 1.0,
                               .model_count = 1,
                               .models = one_model,
                               .api_key = "secret"};
    (void)snprintf(worker.url, sizeof worker.url, "%s", url);
    return worker;
}

void gv_test_mesh_put(struct gv_test_mesh_node *node, const char *url)
{
    struct gv_worker worker = gv_test_mesh_worker(url);
    CU_ASSERT_EQUAL_FATAL(gv_mesh_put_worker(node->mesh, &worker), GV_OK);
}

bool gv_test_mesh_same_digest(struct gv_test_mesh_node *left, struct gv_test_mesh_node *right)
{
    uint8_t a[16];
    uint8_t b[16];
    CU_ASSERT_EQUAL_FATAL(gv_mesh_deep_digest(left->mesh, a), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_mesh_deep_digest(right->mesh, b), GV_OK);
    return memcmp(a, b, sizeof a) == 0;
}
