/*
 * test_netns_turns.c - sixteen nodes on their own hosts take turns at checking two engines. Skipped
 * (exit code 77) without root.
 */
#include "fleet_fixture.h"
#include "grapevine/routing/health/check_turns.h"

#define NODES     16
#define FIRST     "http://10.77.0.1:8000"
#define SECOND    "http://10.77.0.2:8000"
#define TO_SECOND "to 10.77.0.2 ipproto tcp dport 8000 prohibit"

static_assert(NODES == 2 * GV_TURNS_NODES, "each node has a turn in every other period");

/* The first engine is on the loopback interface of the first node; the second is not. */
static void open_cluster(const char *interval_s)
{
    gv_hosts_open_empty(&fleet, NODES);
    start_engine(0, EXPOSED);
    start_engine(1, EXPOSED);
    for (size_t i = 0; i < NODES; i++) {
        start_node(i, ARGS("--health-check-interval-secs", interval_s, "--load-monitor-interval",
                           "1", "--worker-urls", i == 0 ? "http://localhost:8000" : SECOND));
    }
    for (size_t i = 0; i < NODES; i++) {
        CU_ASSERT_TRUE_FATAL(gv_hosts_await_alive(&fleet, i, NODES));
    }
    await_workers("10.77.0.", 2);
}

/* The health checks that an engine gets in a second, on average over several. */
static double checks_per_second(size_t host)
{
    gv_test_outlast_ms(2000); /* until all have confirmed the last change */
    uint64_t began_ms = gv_test_now_ms();
    long before = engine_stat(host, "health_requests");
    gv_test_outlast_ms(8000);
    long count = engine_stat(host, "health_requests") - before;
    /* The periods in which the measurement begins and ends count in full. */
    return (double)count / ((double)(gv_test_now_ms() - began_ms) / 1000 + 2);
}

static void await_state(const char *url, const char *status)
{
    for (size_t i = 0; i < NODES; i++) {
        GV_AWAIT_THAT(count_workers(i, url, "status", status), ==, 1);
    }
}

static void an_engine_is_checked_as_by_eight_nodes_whether_it_is_up_or_down(void)
{
    open_cluster("1");
    GV_ASSERT_THAT(checks_per_second(1), <=, GV_TURNS_NODES);
    CU_ASSERT_EQUAL(
        ask_at(1, 8000, "POST", "/_mock/fault", "{\"kind\":\"health_down\",\"count\":0}").status,
        200);
    await_state(SECOND, "not_ready");
    GV_ASSERT_THAT(checks_per_second(1), <=, GV_TURNS_NODES);
    CU_ASSERT_EQUAL(ask_at(1, 8000, "POST", "/_mock/reset", "{}").status, 200);
    await_state(SECOND, "ready");

    /* The engine is still checked when half of the nodes have died, with its own. */
    for (size_t i = 1; i < NODES; i += 2) {
        gv_process_kill(&fleet.nodes[i].process);
    }
    long before = engine_stat(1, "health_requests");
    GV_AWAIT_THAT(engine_stat(1, "health_requests"), >, before + 2 * NODES);
    gv_hosts_close(&fleet);
}

/* No routine check is due during this case, so only what one node publishes can tell the others. */
static void what_one_node_finds_reaches_all_at_once(void)
{
    open_cluster("86400");
    CU_ASSERT_EQUAL(ask_at(0, 8000, "POST", "/load_lora_adapter",
                           "{\"lora_name\":\"fresh\",\"lora_path\":\"/a\"}")
                        .status,
                    200);
    /* A request for an unknown model makes that node ask for the models. */
    GV_AWAIT((tell(0, "POST", "/v1/completions", "{\"model\":\"other\",\"prompt\":\"a\"}"),
              says(0, GV_HOSTS_HTTP_PORT, "/v1/models", "fresh")));
    for (size_t i = 0; i < NODES; i++) {
        GV_AWAIT(says(i, GV_HOSTS_HTTP_PORT, "/v1/models", "fresh"));
    }
    gv_process_kill(&fleet.engines[0].process);
    await_state(FIRST, "not_ready");
    start_engine(0, EXPOSED);
    await_state(FIRST, "ready");

    /* A node that cannot reach an engine avoids it, and takes it from no other node. */
    gv_lan_run(&fleet.lan, 5, "ip rule add " TO_SECOND);
    int seed = 0;
    GV_AWAIT(gv_hosts_chat(&fleet, 5, seed++) != 200 ||
             count_workers(5, SECOND, "status", "not_ready") == 1);
    CU_ASSERT_EQUAL(count_workers(5, SECOND, "status", "not_ready"), 1);
    CU_ASSERT_EQUAL(count_workers(6, SECOND, "status", "ready"), 1);
    gv_lan_run(&fleet.lan, 5, "ip rule del " TO_SECOND);
    await_state(SECOND, "ready");
    gv_hosts_close(&fleet);
}

GV_VIRTUAL_SUITE("integration/netns_turns",
                 GV_CASE(an_engine_is_checked_as_by_eight_nodes_whether_it_is_up_or_down),
                 GV_CASE(what_one_node_finds_reaches_all_at_once))
