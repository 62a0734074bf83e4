/*
 * test_netns_fleet.c - a node on every engine host: the names of engines on loopback, and who
 * reaches them. Skipped (exit code 77) without root.
 */
#include "fleet_fixture.h"
#include "support/certs.h"

#define BY_ADDRESS "://10.77.0."
#define BARE       "http://localhost:8000"
#define ESCAPED    "http%3A%2F%2Flocalhost%3A8000"
#define BARE_PATH  "/workers/" ESCAPED

static long cached_tokens(size_t host, int seed)
{
    char prompt[2000];
    gv_world_prompt(prompt, sizeof prompt, seed);
    gv_lan_enter(&fleet.lan, host);
    struct gv_reply reply = gv_world_ask(&fleet.nodes[host], "/v1/chat/completions", NULL, prompt);
    gv_lan_leave(&fleet.lan);
    CU_ASSERT_EQUAL(reply.status, 200);
    return gv_reply_number(&reply, "cached_tokens");
}

/* How many new conversations find their cache when their second turn reaches the next node. */
static int count_hits(void)
{
    static int first_seed;
    size_t count = fleet.lan.host_count;
    int hits = 0;
    first_seed += CONVERSATIONS;
    for (int i = 0; i < CONVERSATIONS; i++) {
        (void)cached_tokens((size_t)i % count, first_seed + i);
    }
    CU_ASSERT_TRUE_FATAL(gv_hosts_await_agreement(&fleet));
    for (int i = 0; i < CONVERSATIONS; i++) {
        hits += cached_tokens((size_t)(i + 1) % count, first_seed + i) > 400;
    }
    return hits;
}

static int vinectl_workers(size_t host, const char *verb, const char *url)
{
    struct gv_process process;
    gv_lan_enter(&fleet.lan, host);
    int code = gv_process_run(&process, "vinectl", ARGS("vinectl", "workers", verb, url));
    gv_lan_leave(&fleet.lan);
    return code;
}

/* ---- names ---- */

static void one_command_line_on_four_hosts_makes_four_workers(void)
{
    open_fleet(4, EXPOSED, LOCAL);
    await_workers(BY_ADDRESS, 4);
    CU_ASSERT_EQUAL(count_hits(), CONVERSATIONS);
    CU_ASSERT_EQUAL(count_workers(2, "10.77.0.3", "local_url", BARE), 1);
    CU_ASSERT_EQUAL(count_workers(2, "", "local_url", ""), 1);
    GV_AWAIT_THAT(gv_hosts_vinectl(&fleet, 1, "status", NULL), ==, 0);
    GV_AWAIT_THAT(gv_hosts_vinectl(&fleet, 1, "diff", NULL), ==, 0);
    CU_ASSERT_FALSE(gv_hosts_vinectl_said("DIFFERS"));
    gv_hosts_close(&fleet);
}

static void every_spelling_of_loopback_belongs_to_its_host(void)
{
    static const char *const urls[] = {"http://127.0.0.1:8000", "http://127.8.9.10:8000",
                                       "http://[::1]:8000", "http://0.0.0.0:8000"};
    gv_hosts_open_empty(&fleet, 4);
    for (size_t i = 0; i < 4; i++) {
        start_engine(i, i == 2 ? ARGS("--host", "::") : EXPOSED);
        start_node(i, ARGS("--worker-urls", urls[i]));
    }
    await_workers(BY_ADDRESS, 4);
    CU_ASSERT_EQUAL(count_hits(), CONVERSATIONS);
    gv_hosts_close(&fleet);
}

static void nodes_that_share_a_loopback_keep_the_url_until_another_host_joins(void)
{
    struct gv_world_node beside = {.name = "beside"};
    gv_hosts_open_empty(&fleet, 2);
    gv_lan_run(&fleet.lan, 0, "ip addr add 10.77.0.100/24 dev eth0");
    start_engine(0, EXPOSED);
    start_node(0, LOCAL);
    gv_lan_enter(&fleet.lan, 0);
    CU_ASSERT_TRUE(gv_world_launch(&beside,
                                   ARGS("--port", "30001", "--prometheus-port", "0", "--mesh-host",
                                        "10.77.0.100", "--mesh-port", "39528", "--mesh-keyring",
                                        fleet.keyring, "--seeds", "10.77.0.1:39527"),
                                   LOCAL));
    gv_lan_leave(&fleet.lan);
    CU_ASSERT_TRUE(gv_hosts_await_alive(&fleet, 0, 2));
    gv_test_outlast_ms(3000);
    await_workers(BARE, 1);
    CU_ASSERT_FALSE(gv_process_has_said(&beside.process, "worker.renamed"));
    CU_ASSERT_EQUAL(gv_process_stop(&beside.process), 0);

    start_engine(1, EXPOSED);
    start_node(1, LOCAL);
    while (count_workers(0, BY_ADDRESS, "status", "ready") < 2 &&
           gv_hosts_chat(&fleet, 0, 1) == 200) {
        gv_test_pause(); /* no request may fail while the name changes */
    }
    CU_ASSERT_EQUAL(gv_hosts_chat(&fleet, 0, 1), 200);
    await_workers(BY_ADDRESS, 2);
    gv_hosts_close(&fleet);
}

static void two_engines_with_one_port_do_not_become_one_worker(void)
{
    open_fleet(2, EXPOSED, ARGS("--worker-urls", "http://127.0.0.1:8000", "http://127.0.0.2:8000"));
    CU_ASSERT_TRUE(gv_process_await(&fleet.nodes[0].process, "its own port", NULL, 0));
    await_workers("://127.0.0.", 2);
    gv_hosts_close(&fleet);
}

static void the_url_stays_while_a_node_lists_it_for_all_hosts(void)
{
    open_fleet(3, EXPOSED, LOCAL);
    await_workers(BY_ADDRESS, 3);
    CU_ASSERT_EQUAL(gv_process_stop(&fleet.nodes[2].process), 0);
    gv_lan_enter(&fleet.lan, 2);
    CU_ASSERT_TRUE(
        gv_process_start(&fleet.nodes[2].process, "shared",
                         ARGS("grapevine", "--host", "0.0.0.0", "--mesh-keyring", fleet.keyring,
                              "--seeds", "10.77.0.1", "--node-name", "node-c", "--worker-urls",
                              BARE, "--loopback-workers", "shared")));
    gv_lan_leave(&fleet.lan);
    await_workers(BARE, 1);
    CU_ASSERT_TRUE(gv_process_has_said(&fleet.nodes[0].process, "worker.not_renamed"));
    for (size_t i = 0; i < 3; i++) {
        gv_hosts_chat_some(&fleet, i, 10 * (int)i, 4);
        CU_ASSERT_EQUAL(engine_stat(i, "requests"), 4);
    }
    gv_process_kill(&fleet.nodes[2].process);
    start_node(2, LOCAL);
    await_workers(BY_ADDRESS, 3);
    CU_ASSERT_EQUAL(count_hits(), CONVERSATIONS);
    gv_hosts_close(&fleet);
}

/* ---- engines that listen only on loopback ---- */

static void an_engine_that_listens_only_on_loopback_serves_its_host_and_is_reported(void)
{
    open_fleet(3, NULL, LOCAL);
    for (size_t i = 0; i < 3; i++) {
        GV_AWAIT_THAT(count_workers(i, BY_ADDRESS, "reason", "it listens only on loopback"), ==, 2);
        GV_AWAIT_THAT(count_workers(i, "", "url", ""), ==, 3);
        gv_hosts_chat_some(&fleet, i, 10 * (int)i, 5);
        CU_ASSERT_EQUAL(engine_stat(i, "requests"), 5);
    }
    /* As at a node alone, a request that names another model is refused. */
    CU_ASSERT_EQUAL(tell(0, "POST", "/v1/completions", "{\"model\":\"none\",\"prompt\":\"a\"}"),
                    404);
    GV_AWAIT_THAT(gv_hosts_vinectl(&fleet, 0, "status", NULL), ==, 0);
    CU_ASSERT_TRUE(gv_hosts_vinectl_said("An engine is reachable only from its own host"));
    CU_ASSERT_EQUAL(vinectl_workers(1, "drain", "localhost:8000"), 0);
    CU_ASSERT_EQUAL(vinectl_workers(1, "undrain", "localhost:8000"), 0);
    for (size_t i = 0; i < 3; i++) {
        gv_process_kill(&fleet.engines[i].process);
        start_engine(i, EXPOSED);
    }
    await_workers(BY_ADDRESS, 3);
    gv_hosts_close(&fleet);
}

/* ---- hosts and nodes that come and go ---- */

static void a_dead_host_takes_only_its_own_engine_away(void)
{
    open_fleet(3, EXPOSED, ARGS("--worker-urls", BARE, "--discovery-settle-secs", "25"));
    await_workers(BY_ADDRESS, 3);
    gv_process_kill(&fleet.nodes[0].process);
    gv_process_kill(&fleet.engines[0].process);
    for (size_t i = 1; i < 3; i++) {
        GV_AWAIT_THAT(count_workers(i, "10.77.0.1", "status", "ready"), ==, 0);
        gv_hosts_chat_some(&fleet, i, 10 * (int)i, 5);
    }
    await_workers(BY_ADDRESS, 2);
    CU_ASSERT_EQUAL(gv_test_count_lines(fleet.nodes[1].process.log, "state=not_ready"), 1);
    gv_hosts_close(&fleet);
}

static void a_restart_keeps_the_name_and_a_new_address_changes_it(void)
{
    open_fleet(2, EXPOSED, LOCAL);
    await_workers(BY_ADDRESS, 2);
    gv_hosts_chat_some(&fleet, 0, 1000, 8);
    CU_ASSERT_TRUE_FATAL(gv_hosts_await_agreement(&fleet));
    int added = gv_test_count_lines(fleet.nodes[0].process.log, "worker.added");
    CU_ASSERT_EQUAL(gv_process_stop(&fleet.nodes[1].process), 0);
    start_node(1, LOCAL);
    await_workers(BY_ADDRESS, 2);
    CU_ASSERT_EQUAL(gv_test_count_lines(fleet.nodes[0].process.log, "worker.added"), added);
    for (int seed = 1000; seed < 1008; seed++) {
        GV_ASSERT_THAT(cached_tokens(1, seed), >, 400);
    }
    CU_ASSERT_EQUAL(gv_process_stop(&fleet.nodes[1].process), 0);
    gv_lan_run(&fleet.lan, 1, "ip addr flush dev eth0; ip addr add 10.77.0.99/24 dev eth0");
    start_node(1, LOCAL);
    GV_AWAIT_THAT(count_workers(0, "10.77.0.99", "status", "ready"), ==, 1);
    await_workers(BY_ADDRESS, 2);
    gv_hosts_close(&fleet);
}

/* The first node is its own only seed, so it starts alone and lists the loopback URL at first. */
static void a_restart_of_the_seed_keeps_its_worker_and_the_drain(void)
{
    open_fleet(3, EXPOSED, LOCAL);
    await_workers(BY_ADDRESS, 3);
    CU_ASSERT_EQUAL(vinectl_workers(0, "drain", BARE), 0);
    CU_ASSERT_EQUAL(gv_process_stop(&fleet.nodes[0].process), 0);
    gv_lan_cut(&fleet.lan, 0, true);
    start_node(0, LOCAL);
    GV_AWAIT_THAT(count_workers(0, BARE, "status", "ready"), ==, 1);
    gv_lan_cut(&fleet.lan, 0, false);
    CU_ASSERT_TRUE(gv_process_await(&fleet.nodes[0].process, "worker.renamed", NULL, 0));
    for (size_t i = 0; i < 3; i++) {
        GV_AWAIT_THAT(count_workers(i, BARE, "url", ""), ==, 0);
        GV_AWAIT_THAT(count_workers(i, "10.77.0.1", "reason", "drained"), ==, 1);
    }
    gv_hosts_close(&fleet);
}

static void a_host_that_is_cut_off_serves_with_its_own_engine(void)
{
    open_fleet(3, EXPOSED, ARGS("--worker-urls", BARE, "--discovery-settle-secs", "1"));
    await_workers(BY_ADDRESS, 3);
    gv_lan_cut(&fleet.lan, 2, true);
    GV_AWAIT_THAT(count_workers(2, "", "status", "ready"), ==, 1);
    GV_AWAIT_THAT(count_workers(0, "", "status", "ready"), ==, 2);
    gv_hosts_chat_some(&fleet, 2, 0, 4);
    CU_ASSERT_EQUAL(engine_stat(2, "requests"), 4);
    gv_lan_cut(&fleet.lan, 2, false);
    await_workers(BY_ADDRESS, 3);
    gv_hosts_close(&fleet);
}

/* ---- other sources, and operators ---- */

static void a_worker_that_is_added_over_the_api_belongs_to_the_host_of_that_node(void)
{
    const char *const *flags = ARGS("--state-dir", gv_test_path("state"));
    gv_hosts_open_empty(&fleet, 2);
    start_engine(0, EXPOSED);
    start_engine(1, EXPOSED);
    start_node(0, flags);
    GV_AWAIT_THAT(tell(0, "POST", "/workers", "{\"url\":\"" BARE "\"}"), ==, 202);
    await_workers(BARE, 1);
    start_node(1, NULL);
    await_workers("10.77.0.1:8000", 1);
    CU_ASSERT_EQUAL(vinectl_workers(1, "add", "localhost:8000"), 0);
    await_workers(BY_ADDRESS, 2);
    CU_ASSERT_EQUAL(tell(1, "POST", "/workers", "{\"url\":\"" BARE "\"}"), 409);
    CU_ASSERT_EQUAL(tell(0, "PUT", BARE_PATH, "{\"url\":\"" BARE "\",\"priority\":7}"), 202);
    GV_AWAIT(says(1, GV_HOSTS_HTTP_PORT, WORKERS, "\"priority\":7"));
    CU_ASSERT_EQUAL(gv_process_stop(&fleet.nodes[0].process), 0);
    start_node(0, flags);
    await_workers(BY_ADDRESS, 2);
    CU_ASSERT_EQUAL(count_workers(0, "10.77.0.1", "local_url", BARE), 1);
    CU_ASSERT_EQUAL(tell(1, "DELETE", BARE_PATH, NULL), 202);
    await_workers("10.77.0.1:8000", 1);
    gv_hosts_close(&fleet);
}

static void a_drain_of_the_loopback_url_is_not_lost_by_a_new_name(void)
{
    gv_hosts_open_empty(&fleet, 2);
    start_engine(0, EXPOSED);
    start_engine(1, EXPOSED);
    start_node(0, LOCAL);
    await_workers(BARE, 1);
    CU_ASSERT_EQUAL(vinectl_workers(0, "drain", BARE), 0);
    start_node(1, LOCAL);
    for (size_t i = 0; i < 2; i++) {
        CU_ASSERT_TRUE(gv_process_await(&fleet.nodes[i].process, "has drained", NULL, 0));
        CU_ASSERT_EQUAL(count_workers(i, "", "status", "ready"), 0);
    }
    CU_ASSERT_EQUAL(tell(0, "DELETE", "/grapevine/v1/drained/" ESCAPED, NULL), 202);
    await_workers(BY_ADDRESS, 2);
    gv_hosts_close(&fleet);
}

static void the_key_and_the_tls_name_in_a_file_serve_for_the_engines_of_all_hosts(void)
{
    const char *file = gv_test_file(
        "workers.json", "{\"workers\":[{\"url\":\"https://localhost:8000\",\"api_key\":\"k\"}]}");
    open_fleet(2,
               ARGS("--host", "0.0.0.0", "--worker-api-key", "k", "--tls-cert",
                    gv_cert("server.pem"), "--tls-key", gv_cert("server.key")),
               ARGS("--discovery-file", file, "--ca-cert-path", gv_cert("ca.pem")));
    await_workers("https://10.77.0.", 2);
    CU_ASSERT_EQUAL(count_hits(), CONVERSATIONS);
    gv_test_replace(file, "{\"workers\":[]}");
    GV_AWAIT_THAT(count_workers(0, "", "url", ""), ==, 0);
    gv_hosts_close(&fleet);
}

/* ---- ranks, pairs, KV cache events and providers ---- */

static void the_ranks_of_each_hosts_engine_are_workers(void)
{
    open_fleet(2, ARGS("--host", "0.0.0.0", "--dp-size", "2"),
               ARGS("--worker-urls", BARE, "--dp-aware"));
    await_workers(BY_ADDRESS, 4);
    CU_ASSERT_EQUAL(count_workers(1, "10.77.0.2:8000@", "local_url", BARE "@"), 2);
    CU_ASSERT_EQUAL(count_hits(), CONVERSATIONS);
    CU_ASSERT_EQUAL(vinectl_workers(1, "drain", "localhost:8000"), 0);
    CU_ASSERT_EQUAL(count_workers(0, "10.77.0.2", "status", "draining"), 2);
    gv_hosts_close(&fleet);
}

static void decode_is_told_the_host_at_which_it_reaches_prefill(void)
{
    struct gv_world_worker beside = {.port = 8001, .role = "decode"};
    gv_hosts_open_empty(&fleet, 2);
    fleet.engines[0] = (struct gv_world_worker){.bootstrap_port = 8998, .role = "prefill"};
    fleet.engines[1] = (struct gv_world_worker){.role = "decode"};
    start_engine(0, EXPOSED);
    start_engine(1, EXPOSED);
    start_node(0, ARGS("--pd-disaggregation", "--prefill", BARE, "8998"));
    start_node(1, ARGS("--pd-disaggregation", "--decode", BARE));
    await_workers(BY_ADDRESS, 2);
    CU_ASSERT_EQUAL(gv_hosts_chat(&fleet, 0, 1), 200);
    CU_ASSERT_TRUE(says(1, 8000, "/_mock/stats", "bootstrap_host\\\":\\\"10.77.0.1"));

    gv_lan_enter(&fleet.lan, 0);
    gv_world_launch_worker(&beside, NULL);
    gv_lan_leave(&fleet.lan);
    CU_ASSERT_EQUAL(tell(1, "DELETE", BARE_PATH, NULL), 202);
    CU_ASSERT_EQUAL(tell(0, "POST", "/workers",
                         "{\"url\":\"http://localhost:8001\",\"worker_type\":\"decode\"}"),
                    202);
    GV_AWAIT_THAT(count_workers(0, "10.77.0.2", "url", ""), ==, 0);
    GV_AWAIT_THAT(count_workers(0, "10.77.0.1", "status", "ready"), ==, 2);
    CU_ASSERT_EQUAL(gv_hosts_chat(&fleet, 0, 2), 200);
    CU_ASSERT_TRUE(says(0, 8001, "/_mock/stats", "bootstrap_host\\\":\\\"localhost"));
    gv_process_kill(&beside.process);
    gv_hosts_close(&fleet);
}

static void each_node_hears_the_kv_cache_events_of_its_own_engine(void)
{
    open_fleet(3, ARGS("--kv-events", "5557"), LOCAL);
    for (size_t i = 0; i < 3; i++) {
        char heard[96];
        snprintf(heard, sizeof heard,
                 "kv_events.heard node=%s worker=http://%s:", fleet.nodes[i].name,
                 gv_lan_address(i));
        CU_ASSERT_TRUE(gv_process_await(&fleet.nodes[i].process, heard, NULL, 0));
    }
    gv_hosts_close(&fleet);
}

static void a_provider_on_loopback_is_each_nodes_own(void)
{
    open_fleet(2, NULL,
               ARGS("--provider", "egress=http://127.0.0.1:8000/v1", "--provider-model",
                    "mock-model=egress:mock-model", "--allow-providers-without-tenant"));
    for (size_t i = 0; i < 2; i++) {
        CU_ASSERT_TRUE(gv_hosts_await_alive(&fleet, i, 2));
        GV_AWAIT_THAT(tell(i, "GET", "/readiness", NULL), ==, 200);
        gv_hosts_chat_some(&fleet, i, 0, 3);
        CU_ASSERT_EQUAL(engine_stat(i, "requests"), 3);
    }
    gv_hosts_close(&fleet);
}

GV_VIRTUAL_SUITE("integration/netns_fleet",
                 GV_CASE(one_command_line_on_four_hosts_makes_four_workers),
                 GV_CASE(every_spelling_of_loopback_belongs_to_its_host),
                 GV_CASE(nodes_that_share_a_loopback_keep_the_url_until_another_host_joins),
                 GV_CASE(two_engines_with_one_port_do_not_become_one_worker),
                 GV_CASE(the_url_stays_while_a_node_lists_it_for_all_hosts),
                 GV_CASE(an_engine_that_listens_only_on_loopback_serves_its_host_and_is_reported),
                 GV_CASE(a_dead_host_takes_only_its_own_engine_away),
                 GV_CASE(a_restart_keeps_the_name_and_a_new_address_changes_it),
                 GV_CASE(a_restart_of_the_seed_keeps_its_worker_and_the_drain),
                 GV_CASE(a_host_that_is_cut_off_serves_with_its_own_engine),
                 GV_CASE(a_worker_that_is_added_over_the_api_belongs_to_the_host_of_that_node),
                 GV_CASE(a_drain_of_the_loopback_url_is_not_lost_by_a_new_name),
                 GV_CASE(the_key_and_the_tls_name_in_a_file_serve_for_the_engines_of_all_hosts),
                 GV_CASE(the_ranks_of_each_hosts_engine_are_workers),
                 GV_CASE(decode_is_told_the_host_at_which_it_reaches_prefill),
                 GV_CASE(each_node_hears_the_kv_cache_events_of_its_own_engine),
                 GV_CASE(a_provider_on_loopback_is_each_nodes_own))
