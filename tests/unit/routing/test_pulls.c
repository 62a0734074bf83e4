/* Which workers take part in pulls, and which peer a request names. */
#include "grapevine/routing/placement/pulls.h"
#include "grapevine/routing/workers/kv_ports.h"
#include "placement_fixture.h"
#include "routing/estimation/cache/store_table.h"

static struct node node;
static struct gv_decision decision;

static void open_peers(uint32_t count)
{
    open_node(&node, "prefix_cost", count, "m");
    for (uint32_t i = 0; i < count; i++) {
        const struct gv_worker *worker = &node.view->workers[i];
        gv_engine_cache_set_told(gv_load_cache(node.placement.load, worker->index),
                                 &(struct gv_cache_told){.peer_port = 5710, .block_tokens = 512});
        gv_store_join(node.placement.load, worker, false, 1);
    }
}

/* Worker 0 lacks `bytes` that worker 1 has. */
static enum gv_kv_pull_kind choose(uint64_t bytes, double cost, uint64_t now_ms)
{
    const struct gv_placement_query query = {.plan = &node.plan, .now_ms = now_ms};
    decision.transfer = (struct gv_transfer){.store = {.kind = GV_STORE_PEERS, .cost = cost},
                                             .source = 1,
                                             .bytes = bytes,
                                             .is_stored = true};
    enum gv_kv_pull_kind kind = gv_pulls_choose(&node.placement, node.view, &query, &decision).kind;
    CU_ASSERT_EQUAL(decision.transfer.bytes, kind == GV_PULL_PREFIX ? bytes : 0);
    return kind;
}

static void a_pull_needs_a_block_and_the_first_may_miss(void)
{
    open_peers(2);
    uint64_t block_bytes = (uint64_t)(512 * gv_load_belief(node.placement.load, 0).bytes_per_token);
    for (int i = 0; i < 2; i++) {
        CU_ASSERT_EQUAL(choose(block_bytes + 1, 0.1, 1), GV_PULL_PREFIX);
        CU_ASSERT_EQUAL(decision.transfer.is_stored, i > 0);
    }
    GV_ASSERT_THAT(block_bytes, >, 0);
    CU_ASSERT_EQUAL(choose(block_bytes, 0.1, 1), GV_PULL_NONE);
    close_node(&node);
}

static void pulls_that_do_not_pay_are_tried_once_in_an_interval(void)
{
    open_peers(2);
    CU_ASSERT_EQUAL(choose(9000, 1, 1), GV_PULL_PREFIX);
    CU_ASSERT_EQUAL(choose(9000, 1, GV_PULLS_TRIAL_MS), GV_PULL_SKIPPED);
    CU_ASSERT_EQUAL(choose(9000, 1, GV_PULLS_TRIAL_MS + 1), GV_PULL_PREFIX);
    close_node(&node);
}

static void each_peer_is_introduced_once_up_to_the_limit(void)
{
    for (uint32_t beyond = 0; beyond < 2; beyond++) {
        uint32_t count = 0;
        open_peers(GV_PULLS_INTRODUCED_MAX + beyond);
        for (uint32_t i = 0; i < 2 * GV_PULLS_INTRODUCED_MAX; i++) {
            count += choose(0, 0.1, 1) == GV_PULL_INTRODUCTION;
        }
        CU_ASSERT_EQUAL(count, beyond ? 0 : GV_PULLS_INTRODUCED_MAX - 1);
        close_node(&node);
    }
}

static void the_label_overrides_the_option_unless_that_is_off(void)
{
    struct gv_worker worker = {.pool = GV_POOL_PREFILL};
    CU_ASSERT_EQUAL(gv_kv_pulls_port(&worker, "65534", 1), 65535);
    CU_ASSERT_EQUAL(gv_kv_pulls_port(&worker, "65534", 3), 0);
    worker = (struct gv_worker){.labels = "{\"kv_pulls\":\"6000\"}"};
    CU_ASSERT_EQUAL(gv_kv_pulls_port(&worker, "5710", 2), 6002);
    CU_ASSERT_EQUAL(gv_kv_pulls_port(&worker, "off", 2), 0);
    worker.pool = GV_POOL_DECODE;
    CU_ASSERT_EQUAL(gv_kv_pulls_port(&worker, "5710", 2), 0);
    worker = (struct gv_worker){.labels = "{\"kv_pulls\":\"off\"}"};
    CU_ASSERT_EQUAL(gv_kv_pulls_port(&worker, "5710", 2), 0);
}

GV_SUITE("routing/pulls", GV_CASE(a_pull_needs_a_block_and_the_first_may_miss),
         GV_CASE(pulls_that_do_not_pay_are_tried_once_in_an_interval),
         GV_CASE(each_peer_is_introduced_once_up_to_the_limit),
         GV_CASE(the_label_overrides_the_option_unless_that_is_off))
