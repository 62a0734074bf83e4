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

static void engines_with_one_address_for_pulls_are_no_source(void)
{
    static const struct {
        const char *url;
        enum gv_worker_state state;
        uint16_t port;
        bool can_serve;
    } engines[] = {{"http://a:1", GV_WORKER_READY, 5710, false},
                   {"http://a:2", GV_WORKER_DRAINING, 5710, false},
                   {"http://a:3", GV_WORKER_READY, 5711, true},
                   {"http://a:4", GV_WORKER_NOT_READY, 5711, true},
                   {"http://b:1", GV_WORKER_READY, 5710, true},
                   {"http://localhost:1", GV_WORKER_READY, 5710, false},
                   {"http://127.0.0.1:2", GV_WORKER_READY, 5710, false}};
    constexpr uint32_t count = sizeof engines / sizeof engines[0];
    struct gv_worker workers[count];
    open_peers(count);
    for (uint32_t i = 0; i < count; i++) {
        workers[i] = node.view->workers[i];
        workers[i].state = engines[i].state;
        gv_slice_copy_text(gv_slice_text(engines[i].url), workers[i].url, sizeof workers[i].url);
        gv_engine_cache_set_told(gv_load_cache(node.placement.load, workers[i].index),
                                 &(struct gv_cache_told){.peer_port = engines[i].port});
    }
    gv_stores_check_peer_ports(node.placement.load,
                               &(struct gv_registry_view){.workers = workers, .count = count});
    for (uint32_t i = 0; i < count; i++) {
        CU_ASSERT_EQUAL(gv_store_can_serve(node.placement.load, workers[i].index),
                        engines[i].can_serve);
    }
    gv_stores_check_peer_ports(node.placement.load,
                               &(struct gv_registry_view){.workers = workers, .count = 1});
    CU_ASSERT_TRUE(gv_store_can_serve(node.placement.load, workers[0].index));
    close_node(&node);
}

static void event_ports_follow_the_rank_unless_they_are_a_workers_own(void)
{
    static const struct {
        struct gv_worker worker;
        uint32_t first_rank;
        uint16_t events;
    } cases[] = {{{.url = "http://a:1"}, 0, 5557},
                 {{.url = "http://a:1"}, 3, 5560},
                 {{.url = "http://a:1@1"}, 2, 5560},
                 {{.url = "http://a:1"}, UINT16_MAX, 0},
                 {{.url = "http://a:1", .labels = "{\"kv_events\":\"6000/6100\"}"}, 3, 6000},
                 {{.url = "http://a:1@1", .labels = "{\"kv_events\":\"6000/6100\"}"}, 2, 6003}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct gv_kv_ports ports =
            gv_kv_ports_choose(&cases[i].worker, (struct gv_kv_ports){5557, 5657},
                               (struct gv_kv_ports){1, 2}, cases[i].first_rank);
        CU_ASSERT_EQUAL(ports.events, cases[i].events);
        CU_ASSERT_EQUAL(ports.replay, cases[i].events > 0 ? cases[i].events + 100 : 0);
    }
}

GV_SUITE("routing/pulls", GV_CASE(engines_with_one_address_for_pulls_are_no_source),
         GV_CASE(event_ports_follow_the_rank_unless_they_are_a_workers_own),
         GV_CASE(a_pull_needs_a_block_and_the_first_may_miss),
         GV_CASE(pulls_that_do_not_pay_are_tried_once_in_an_interval),
         GV_CASE(each_peer_is_introduced_once_up_to_the_limit),
         GV_CASE(the_label_overrides_the_option_unless_that_is_off))
