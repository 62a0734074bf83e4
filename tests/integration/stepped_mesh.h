/*
 * stepped_mesh.h - the meshes of the nodes `a`, `b` and `c`, whose loops the test turns itself
 * while it skips time. So the test is the thread of each mesh, and seconds of their timers cost
 * milliseconds.
 */
#ifndef GV_TESTS_INTEGRATION_STEPPED_MESH_H
#define GV_TESTS_INTEGRATION_STEPPED_MESH_H

#include "grapevine/base/metric.h"
#include "integration/clock.h"
#include "mesh/mesh_internal.h"
#include "support/files.h"
#include "support/test_mesh.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#define STEP_MS   10
#define STEPS_MAX 12000 /* of one wait */
#define WORKER    "http://worker:1"
#define OTHER     "http://worker:2"

static struct gv_test_mesh_node a, b, c;
static struct gv_test_mesh_node *const all_nodes[] = {&a, &b, &c};
static uint64_t marked_at_ms, skipped_since_mark_ms;
static int log_fd = -1;

/* ---- time ---- */

/* Skip time, and then turn the loop of each open node once. */
static inline void jump(uint64_t ms)
{
    gv_test_skip_ms(ms);
    skipped_since_mark_ms += ms;
    for (size_t i = 0; i < 3; i++) {
        if (all_nodes[i]->runs) {
            gv_loop_stop(all_nodes[i]->loop);
            gv_loop_run(all_nodes[i]->loop);
        }
    }
}

static inline void pass(uint64_t ms)
{
    for (uint64_t passed_ms = 0; passed_ms < ms; passed_ms += STEP_MS) {
        jump(STEP_MS);
    }
}

/* Long enough for commands to be carried out, and for the others and the views to follow. */
static inline void settle(void)
{
    pass(300);
}

#define PASS_UNTIL(condition)                                                                      \
    do {                                                                                           \
        for (int steps = 0; steps < STEPS_MAX && !(condition); steps++) {                          \
            jump(STEP_MS);                                                                         \
        }                                                                                          \
        gv_assert_holds(GV_SITE("PASS_UNTIL(" #condition ")", true), (condition));                 \
    } while (0)

static inline void mark_time(void)
{
    marked_at_ms = gv_mesh_now().now_ms;
    skipped_since_mark_ms = 0;
}

/* The condition begins to hold `ms` after mark_time(), or up to `late_ms` later. Real time passes
 * as well, so the upper bound is for the skipped time alone. */
#define ASSERT_BEGINS_AFTER(ms, late_ms, condition)                                                \
    do {                                                                                           \
        PASS_UNTIL(condition);                                                                     \
        GV_ASSERT_THAT(gv_mesh_now().now_ms - marked_at_ms, >=, ms);                               \
        GV_ASSERT_THAT(skipped_since_mark_ms, <=, (ms) + (late_ms));                               \
    } while (0)

/* ---- the log and the metrics, which all nodes share ---- */

static inline void open_log(void)
{
    CU_ASSERT_EQUAL_FATAL(gv_log_open((struct gv_log_options){.level = GV_LOG_INFO, .fd = log_fd}),
                          GV_OK);
}

/* The lines with this text since begin(). The writer of the log waits by the kernel's clock, which
 * skips nothing, so only closing the log makes it write. */
static inline int logged(const char *text)
{
    gv_log_close();
    open_log();
    return gv_test_count_lines(gv_test_path("log"), text);
}

struct metric_search {
    const char *label;
    double value;
};

static inline void look_at_cell(void *owner, const char *const *values,
                                const struct gv_metric *cell)
{
    struct metric_search *search = owner;
    if (search->label == NULL || strcmp(values[0], search->label) == 0) {
        search->value = gv_metric_value(cell);
    }
}

/* The value of the series whose first label is `label`, which may be NULL; -1: there is none. */
static inline double metric(const char *name, const char *label)
{
    struct metric_search search = {label, -1};
    gv_metric_each(name, look_at_cell, &search);
    return search.value;
}

/* ---- nodes ---- */

/* Prepare the nodes. The test may change their configuration before it opens them. */
static inline void begin(void)
{
    gv_log_close(); /* a case that has failed leaves it open */
    log_fd = open(gv_test_path("log"), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    open_log();
    gv_test_mesh_prepare(&a, "a");
    gv_test_mesh_prepare(&b, "b");
    gv_test_mesh_prepare(&c, "c");
}

static inline void end(void)
{
    for (size_t i = 0; i < 3; i++) {
        gv_test_mesh_kill(all_nodes[i]);
    }
    gv_log_close();
    (void)close(log_fd);
}

/* Give the node a state directory that no other case has used. */
static inline void give_state_dir(struct gv_test_mesh_node *node)
{
    static int count;
    (void)snprintf(node->state_dir, sizeof node->state_dir, "%s/state-%d", gv_test_folder(),
                   ++count);
}

/* The path of a file in it, until the next call. */
static inline const char *state_file(const struct gv_test_mesh_node *node, const char *name)
{
    static char path[256];
    (void)snprintf(path, sizeof path, "%s/%s", node->state_dir, name);
    return path;
}

/* Open a node, and wait until it is synchronised. All but `a` have `a` as their seed. */
static inline void start(struct gv_test_mesh_node *node)
{
    if (node != &a) {
        node->config.seeds.count = 0;
        gv_test_mesh_add_seed(node, &a);
    }
    gv_test_mesh_open(node, NULL);
    PASS_UNTIL(gv_mesh_is_synced(node->mesh));
    settle();
}

static inline void begin_alone(void)
{
    begin();
    start(&a);
}

static inline void begin_pair(void)
{
    begin_alone();
    start(&b);
}

static inline void restart(struct gv_test_mesh_node *node)
{
    gv_test_mesh_kill(node);
    start(node);
}

static inline void leave(struct gv_test_mesh_node *node)
{
    gv_mesh_leave(node->mesh, NULL, NULL);
    settle();
    gv_test_mesh_kill(node);
}

/* ---- workers ---- */

#define ABSENT GV_WORKER_STATE_COUNT

/* The worker as the node has it; its state is ABSENT if there is none. Its models hold until the
 * registry changes. */
static inline struct gv_worker worker_at(struct gv_test_mesh_node *node, const char *url)
{
    const struct gv_registry_view *view = gv_registry_acquire(node->registry);
    const struct gv_worker *found = gv_registry_find(view, gv_slice_text(url));
    struct gv_worker worker = found != NULL ? *found : (struct gv_worker){.state = ABSENT};
    gv_registry_release(node->registry, view);
    return worker;
}

static inline enum gv_worker_state state_at(struct gv_test_mesh_node *node, const char *url)
{
    return worker_at(node, url).state;
}

/* The key that the node shows to the worker, until the next call. */
static inline const char *key_at(struct gv_test_mesh_node *node, const char *url)
{
    static struct gv_worker worker;
    worker = worker_at(node, url);
    return gv_worker_key(&worker);
}

/* As the node's health checks do. */
static inline void set_state(struct gv_test_mesh_node *node, const char *url,
                             enum gv_worker_state state)
{
    CU_ASSERT_EQUAL(
        gv_registry_set_state(node->registry, gv_slice_text(url), state, "", gv_clock_wall_ms()),
        GV_OK);
}

static inline void put(struct gv_test_mesh_node *node, struct gv_worker worker)
{
    CU_ASSERT_EQUAL(gv_mesh_put_worker(node->mesh, &worker), GV_OK);
    settle();
}

/* As an operator does over the node's API. */
static inline void add(struct gv_test_mesh_node *node, const char *url)
{
    put(node, gv_test_mesh_worker(url));
}

static inline void act(struct gv_test_mesh_node *node, const char *url,
                       enum gv_worker_action action)
{
    CU_ASSERT_EQUAL(gv_mesh_act_on_worker(node->mesh, url, action), GV_OK);
    settle();
}

static inline struct gv_worker flag_worker(const char *url)
{
    struct gv_worker worker = gv_test_mesh_worker(url);
    worker.source = GV_SOURCE_FLAG;
    return worker;
}

static inline void list(struct gv_test_mesh_node *node, struct gv_worker worker)
{
    CU_ASSERT_EQUAL(gv_mesh_list_worker(node->mesh, &worker), GV_OK);
    CU_ASSERT_EQUAL(gv_mesh_publish_list(node->mesh, 0), GV_OK);
    settle();
}

static inline bool has_override(struct gv_test_mesh_node *node, enum gv_record_kind kind,
                                const char *url)
{
    return gv_overrides_has(node->mesh, kind, gv_slice_text(url));
}

/* The node routes the one prompt of these tests to the worker. */
static inline void route_prompt(struct gv_test_mesh_node *node, const char *url)
{
    uint64_t chain[GV_TEST_MESH_CHAIN];
    gv_test_mesh_chain(chain, 1);
    gv_test_mesh_record(node, url, chain, GV_TEST_MESH_CHAIN);
    settle();
}

static inline bool has_prompt(struct gv_test_mesh_node *node, const char *url)
{
    uint64_t chain[GV_TEST_MESH_CHAIN];
    gv_test_mesh_chain(chain, 1);
    return gv_test_mesh_depth(node, url, chain, GV_TEST_MESH_CHAIN) > 0;
}

/* A worker in which no setting has its default, or the value of another one. */
static inline struct gv_worker unusual_worker(const char *url)
{
    static const char *const models[] = {"base", "adapter"};
    struct gv_worker worker = {.pool = GV_POOL_PREFILL,
                               .source = GV_SOURCE_API,
                               .models = models,
                               .model_count = 2,
                               .bootstrap_port = 8998,
                               .priority = 7,
                               .cost = 2.5,
                               .capacity_tokens = 123456,
                               .api_key = "secret",
                               .runtime = "sglang",
                               .labels = "{\"zone\":\"x\"}",
                               .health = {2000, 3000, 4, 5, 6000, true}};
    (void)snprintf(worker.url, sizeof worker.url, "%s", url);
    return worker;
}

static inline void assert_settings(struct gv_worker found, struct gv_worker wanted)
{
    CU_ASSERT_EQUAL_FATAL(found.model_count, wanted.model_count);
    for (uint32_t i = 0; i < found.model_count; i++) {
        CU_ASSERT_STRING_EQUAL(found.models[i], wanted.models[i]);
    }
    CU_ASSERT_EQUAL(found.pool, wanted.pool);
    CU_ASSERT_EQUAL(found.bootstrap_port, wanted.bootstrap_port);
    CU_ASSERT_EQUAL(found.priority, wanted.priority);
    CU_ASSERT_DOUBLE_EQUAL(found.cost, wanted.cost, 0);
    CU_ASSERT_EQUAL(found.capacity_tokens, wanted.capacity_tokens);
    CU_ASSERT_STRING_EQUAL(found.runtime, wanted.runtime);
    CU_ASSERT_STRING_EQUAL(found.labels, wanted.labels);
    CU_ASSERT_EQUAL(found.health.timeout_ms, wanted.health.timeout_ms);
    CU_ASSERT_EQUAL(found.health.interval_ms, wanted.health.interval_ms);
    CU_ASSERT_EQUAL(found.health.success_threshold, wanted.health.success_threshold);
    CU_ASSERT_EQUAL(found.health.failure_threshold, wanted.health.failure_threshold);
    CU_ASSERT_EQUAL(found.health.drain_settle_ms, wanted.health.drain_settle_ms);
    CU_ASSERT_EQUAL(found.health.is_off, wanted.health.is_off);
}

#endif
