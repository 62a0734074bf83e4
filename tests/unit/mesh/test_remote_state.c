/*
 * test_remote_state.c - loads, health opinions and tenant demands of other nodes: sums cannot be
 * falsified by one node, and records of removed nodes and workers are dropped.
 */
#include "gossip/gossip_internal.h"
#include "grapevine/routing/tenants/rate_limit.h"
#include "mesh/sync/admission_sync.h"
#include "parts.h"

#include <stdio.h>
#include <string.h>

#define WORKER "http://10.1.1.1:8000"
#define OTHER  "http://10.1.1.2:8000"

#define MEMBERS_MAX 2048 /* the most that a mesh can have */

static struct gv_gossip_store store;

static void begin(void)
{
    open_records();
    store = gv_apply_store(&mesh);
}

static void say_load(const char *node, uint32_t count, uint64_t number)
{
    Mesh__Load load = MESH__LOAD__INIT;
    load.requests = count;
    load.streamed_bytes = number / 2;
    load.queued_bytes = load.kv_bytes = load.prompt_bytes = load.prompt_tokens = number;
    load.prefill_bytes = load.prefill_us = number;
    hear(node, GV_KIND_LOAD, WORKER, &load);
}

static struct gv_load heard(void)
{
    return gv_load_get(mesh.options.load, index_of(WORKER));
}

/* The largest number of nodes publishes the largest numbers; the sums must not wrap. */
static void false_loads_cannot_hide_the_loads_of_other_nodes(void)
{
    char name[GV_NODE_NAME_MAX];
    begin();
    say_load("honest", 5, 700);
    struct gv_load before = heard();
    CU_ASSERT_EQUAL(before.remote_count, 5);
    CU_ASSERT_EQUAL(before.remote_bytes, 700);
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        (void)snprintf(name, sizeof name, "liar%u", (unsigned)i);
        say_load(name, UINT32_MAX, UINT64_MAX);
        struct gv_load now = heard();
        GV_ASSERT_THAT(now.remote_count, >, before.remote_count);
        GV_ASSERT_THAT(now.remote_bytes, >, before.remote_bytes);
        GV_ASSERT_THAT(now.remote_watched_bytes, >, before.remote_watched_bytes);
        GV_ASSERT_THAT(now.remote_kv_bytes, >, before.remote_kv_bytes);
        before = now;
    }
    struct gv_load_prompts sums = mesh.remote_state.prompts[0];
    GV_ASSERT_THAT(sums.tokens, >, UINT64_MAX / MEMBERS_MAX / 64);
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        (void)snprintf(name, sizeof name, "liar%u", (unsigned)i);
        say_load(name, 0, 0);
    }
    CU_ASSERT_EQUAL(heard().remote_count, 5);
    CU_ASSERT_EQUAL(heard().remote_bytes, 700);
    CU_ASSERT_EQUAL(heard().remote_watched_bytes, 350);
    CU_ASSERT_EQUAL(heard().remote_kv_bytes, 700);
    close_records();
}

static void say_admission(const char *node, uint32_t backoff_until, int64_t correction,
                          uint64_t blocks)
{
    struct gv_swap_record swap = {.backoff_until = backoff_until,
                                  .correction = correction,
                                  .traffic = {blocks, blocks, blocks}};
    Mesh__Admission admission;
    Mesh__Load load = MESH__LOAD__INIT;
    load.admission = gv_admission_sync_write(&swap, &admission);
    hear(node, GV_KIND_LOAD, WORKER, &load);
}

static struct gv_working_set working_set(void)
{
    const struct gv_swapper swapper = gv_mesh_swapper(&mesh);
    return gv_working_set_of(&swapper, NULL, index_of(WORKER), gv_mesh_now().wall_ms);
}

static void corrections_are_added_over_nodes_and_leave_with_them(void)
{
    begin();
    say_admission("a", 0, 50, 0);
    say_admission("b", 0, 90, 0);
    say_admission("b", 0, 70, 0);
    say_admission("c", 0, -20, 0);
    CU_ASSERT_EQUAL(working_set().blocks, 100);
    say_admission("liar", 0, INT64_MAX, 0);
    CU_ASSERT_EQUAL(working_set().blocks, 100);
    say_admission("liar", 0, INT64_MIN, 0);
    CU_ASSERT_EQUAL(working_set().blocks, 100);
    hear("liar", GV_KIND_LOAD, WORKER, NULL);
    hear("a", GV_KIND_LOAD, WORKER, NULL);
    CU_ASSERT_EQUAL(working_set().blocks, 50);
    say_admission("b", 0, 0, 0);
    CU_ASSERT_EQUAL(working_set().blocks, 0);
    close_records();
}

static void traffic_counts_from_the_first_record_of_each_node_on(void)
{
    begin();
    say_admission("a", 0, 0, 1000);
    say_admission("b", 0, 0, 2000);
    const uint64_t *sums = gv_load_swap_state(mesh.options.load, index_of(WORKER))->remote_traffic;
    CU_ASSERT_EQUAL(sums[GV_TRAFFIC_SENT], 0);
    say_admission("a", 0, 0, 1005);
    say_admission("b", 0, 0, 2007);
    CU_ASSERT_EQUAL(sums[GV_TRAFFIC_SENT], 12);
    CU_ASSERT_EQUAL(sums[GV_TRAFFIC_REUSED], 12);
    say_admission("a", 0, 0, 1); /* it has restarted */
    say_admission("b", 0, 0, UINT64_MAX);
    hear("a", GV_KIND_LOAD, WORKER, NULL);
    CU_ASSERT_EQUAL(sums[GV_TRAFFIC_SENT], 12);
    CU_ASSERT_EQUAL(sums[GV_TRAFFIC_COMPUTED], 12);
    close_records();
}

static void the_latest_backoff_holds_and_outlasts_its_node(void)
{
    uint32_t stamp = gv_stamp_from_wall_ms(gv_mesh_now().wall_ms);
    begin();
    say_admission("a", stamp + 800, 0, 0);
    say_admission("b", stamp + 1000, 0, 0);
    say_admission("a", stamp + 900, 0, 0);
    say_admission("liar", UINT32_MAX, 0, 0);
    hear("b", GV_KIND_LOAD, WORKER, NULL);
    CU_ASSERT_EQUAL(gv_swap_backoff_until(mesh.options.load, index_of(WORKER)), stamp + 1000);
    close_records();
}

static void say_health(const char *node, const char *worker, uint64_t since_ms)
{
    Mesh__Health health = MESH__HEALTH__INIT;
    health.state = since_ms > 0 ? MESH__WORKER_STATE__READY : MESH__WORKER_STATE__PENDING;
    health.since_ms = since_ms;
    hear(node, GV_KIND_HEALTH, worker, &health);
}

static size_t opinions(void)
{
    return mesh.remote_state.opinions.count;
}

static void write_record(const char *url, bool deleted)
{
    struct gv_config config = {.worker_api_key = NULL};
    const struct gv_config *usual = mesh.options.config;
    mesh.options.config = &config;
    hear_worker(url, NULL, deleted);
    mesh.options.config = usual;
}

/* The engine withdraws the opinions of an earlier boot when a node restarts. */
static void a_withdrawn_opinion_is_removed(void)
{
    begin();
    say_health("x", WORKER, 1000);
    say_health("y", WORKER, 1000);
    CU_ASSERT_EQUAL(opinions(), 2);
    say_health("x", WORKER, 0);
    CU_ASSERT_EQUAL(opinions(), 1);
    say_health("x", OTHER, 0);
    CU_ASSERT_EQUAL(opinions(), 1);
    say_health("x", WORKER, 2000);
    CU_ASSERT_EQUAL(opinions(), 2);
    close_records();
}

static void opinions_of_a_worker_are_removed_with_it(void)
{
    begin();
    write_record(WORKER, false);
    write_record(OTHER, false);
    say_health("x", WORKER, 1000);
    say_health("y", WORKER, 1000);
    say_health("x", OTHER, 1000);
    CU_ASSERT_EQUAL(opinions(), 3);
    write_record(WORKER, true);
    CU_ASSERT_EQUAL(opinions(), 1);
    say_health("y", WORKER, 2000); /* sent before the worker was removed */
    CU_ASSERT_EQUAL(opinions(), 1);
    write_record(WORKER, false);
    say_health("y", WORKER, 3000);
    CU_ASSERT_EQUAL(opinions(), 2);
    close_records();
}

/* Without that, a node that joins after the record of the removal has expired would show it. */
static void a_node_withdraws_its_opinion_of_a_removed_worker(void)
{
    const struct gv_gossip_options options = {.node = "here", .boot_id = 1, .incarnation = 1};
    Mesh__Health health = MESH__HEALTH__INIT;
    struct gv_node_record record = {
        .kind = GV_KIND_HEALTH, .key = GV_SLICE(WORKER), .health = &health};
    health.state = MESH__WORKER_STATE__READY;
    health.since_ms = 1000;
    health.reason = gv_record_text("probed");
    struct gv_slice packed = gv_codec_bytes_in(gv_peer_value(&health));
    begin();
    CU_ASSERT_EQUAL_FATAL(gv_gossip_new(&options, &store, 1, &mesh.gossip), GV_OK);
    write_record(WORKER, false);
    gv_gossip_put_own(mesh.gossip, &record, gv_mesh_now());
    gv_worker_records_withdraw_opinions(&mesh);
    const struct gv_node_row *said =
        gv_node_table_find(&mesh.gossip->self->records.table, record.kind, record.key);
    CU_ASSERT_PTR_NOT_NULL_FATAL(said);
    CU_ASSERT(gv_slice_equal(gv_node_value_bytes(said->value), packed));
    write_record(WORKER, true);
    write_record(WORKER, false); /* added again before the opinion was withdrawn */
    gv_worker_records_withdraw_opinions(&mesh);
    CU_ASSERT(gv_slice_equal(gv_node_value_bytes(said->value), packed));
    write_record(WORKER, true);
    gv_worker_records_withdraw_opinions(&mesh);
    CU_ASSERT_EQUAL(said->value->len, 0);
    gv_gossip_free(mesh.gossip);
    close_records();
}

static void say_demand(const char *node, uint64_t milli)
{
    Mesh__RateDemand demand = MESH__RATE_DEMAND__INIT;
    demand.millirequests_per_second = milli;
    hear(node, GV_KIND_RATE_DEMAND, "acme", &demand);
}

/* Both sides of the limit of one demand. Nothing is kept of a tenant without demand. */
static void tenant_demands_are_limited_per_node_and_removed_with_it(void)
{
    struct gv_rate_limit limit = {"acme", 10};
    begin();
    struct gv_rate_limiter *rate_limiter;
    CU_ASSERT_EQUAL_FATAL(gv_rate_limiter_new(&limit, 1, 0, &rate_limiter), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_tenant_limit_sync_open(&mesh), GV_OK);
    say_demand("x", 10000);
    gv_tenant_limit_sync_replace(&mesh, rate_limiter); /* this node is reloaded after that one */
    CU_ASSERT_EQUAL(mesh.tenant_limit_sync.sums[0], 10000);
    say_demand("y", 10001);
    CU_ASSERT_EQUAL(mesh.tenant_limit_sync.sums[0], 20000);
    say_demand("y", UINT64_MAX);
    CU_ASSERT_EQUAL(mesh.tenant_limit_sync.sums[0], 20000);
    say_demand("x", 1);
    CU_ASSERT_EQUAL(mesh.tenant_limit_sync.sums[0], 10001);
    CU_ASSERT_EQUAL(mesh.tenant_limit_sync.demands.count, 2);
    say_demand("y", 0);
    say_demand("z", 0);
    CU_ASSERT_EQUAL(mesh.tenant_limit_sync.sums[0], 1);
    CU_ASSERT_EQUAL(mesh.tenant_limit_sync.demands.count, 1);
    gv_tenant_limit_sync_free(&mesh);
    gv_rate_limiter_free(mesh.options.rate_limiter);
    close_records();
}

static void sequences_and_foreign_requests_count_as_reported(void)
{
    Mesh__Load batch = MESH__LOAD__INIT, polled = MESH__LOAD__INIT;
    Mesh__EngineReport report = MESH__ENGINE_REPORT__INIT;
    struct gv_load_report stored = {.foreign = 0};
    batch.requests = 1;
    batch.extra_sequences = 63;
    report.running = 66;
    report.foreign = 2;
    polled.report = &report;
    begin();
    hear("b", GV_KIND_LOAD, WORKER, &batch);
    hear("c", GV_KIND_LOAD, WORKER, &polled);
    CU_ASSERT_EQUAL(gv_load_sequences(heard()), 64);
    CU_ASSERT(gv_load_heard(mesh.options.load, index_of(WORKER), &stored));
    CU_ASSERT_EQUAL(stored.foreign, 2);
    hear("b", GV_KIND_LOAD, WORKER, NULL);
    CU_ASSERT_EQUAL(gv_load_sequences(heard()), 0);
    close_records();
}

GV_SUITE("mesh/remote_state", GV_CASE(sequences_and_foreign_requests_count_as_reported),
         GV_CASE(tenant_demands_are_limited_per_node_and_removed_with_it),
         GV_CASE(corrections_are_added_over_nodes_and_leave_with_them),
         GV_CASE(traffic_counts_from_the_first_record_of_each_node_on),
         GV_CASE(the_latest_backoff_holds_and_outlasts_its_node),
         GV_CASE(a_node_withdraws_its_opinion_of_a_removed_worker),
         GV_CASE(false_loads_cannot_hide_the_loads_of_other_nodes),
         GV_CASE(a_withdrawn_opinion_is_removed), GV_CASE(opinions_of_a_worker_are_removed_with_it))
