/*
 * test_netns_diagnosis.c - no view calls a damaged mesh healthy. Each names the link, the transport
 * and the fix, and is content again once that is done.
 *
 * Hosts are network namespaces (support/deployment.h). Skipped (exit code 77) without root.
 */
#define _GNU_SOURCE
#include "support/deployment.h"
#include "support/harness.h"

#define MESH_TCP "-p tcp -m multiport --ports 39527"
#define B_AND_C  "node-b <-> node-c"

static struct gv_deployment cluster;

static void start(size_t host, const char *const *flags)
{
    CU_ASSERT_TRUE_FATAL(gv_deployment_start(&cluster, host, flags));
}

static int await(const char *command, const char *const *words)
{
    return gv_deployment_await_words(&cluster, command, words);
}

static bool said(const char *words)
{
    return gv_process_has_said(&cluster.vinectl, words);
}

static bool shows(size_t host, const char *path, const char *words)
{
    struct gv_reply reply = gv_deployment_get(&cluster, host, path);
    return strstr(reply.body, words) != NULL;
}

static bool has_event(size_t host, const char *words)
{
    char endpoint[32];
    (void)snprintf(endpoint, sizeof endpoint, "10.77.0.%zu", host + 1);
    return gv_deployment_vinectl(&cluster, ARGS("events", "--endpoint", endpoint)) == 0 &&
           said(words);
}

/* All checks have passed on all links. */
static void await_health(int count)
{
    gv_deployment_await_whole(&cluster, count);
    for (size_t i = 0; i < (size_t)count; i++) {
        GV_AWAIT(!shows(i, "/grapevine/v1/nodes", "\"unknown\"") &&
                 !shows(i, "/grapevine/v1/nodes", "\"failing\""));
    }
    CU_ASSERT_EQUAL(await("reachability", ARGS("healthy: all")), 0);
    CU_ASSERT_EQUAL(await("status", ARGS("healthy: ")), 0);
}

static void start_three(const char *const *flags)
{
    for (size_t i = 0; i < 3; i++) {
        start(i, flags);
    }
    await_health(3);
}

/* The same words are in every view, and the alarm of the alert is raised. */
static void expect_everywhere(const char *const *words, int status_code)
{
    bool is_raised;
    CU_ASSERT_EQUAL(await("reachability", words), 1);
    CU_ASSERT_FALSE(said("node-a <->"));
    CU_ASSERT_EQUAL(await("status", words), status_code);
    CU_ASSERT_FALSE(said("healthy: "));
    CU_ASSERT_EQUAL(await("doctor", words), 1);
    GV_AWAIT(shows(0, "/grapevine/v1/overview", words[0]));
    GV_AWAIT(has_event(1, words[0]));
    gv_lan_enter(&cluster.lan, 1);
    GV_POLL(is_raised,
            gv_world_has_metric(&cluster.nodes[1], "gv_mesh_alarm{alarm=\"link_failing\"} 1"));
    gv_lan_leave(&cluster.lan);
    CU_ASSERT_TRUE(is_raised);
}

static void try_fault(const char *match, const char *const *words, int status_code,
                      const char *event)
{
    gv_deployment_open(&cluster, 3, 3);
    start_three(NULL);
    gv_deployment_block(&cluster, 1, 2, match);
    expect_everywhere(words, status_code);
    CU_ASSERT_TRUE(gv_process_has_said(&cluster.nodes[1].process, event));
    gv_deployment_heal(&cluster);
    await_health(3);
    CU_ASSERT_TRUE(gv_process_has_said(&cluster.nodes[1].process, "link.recovered"));
    gv_deployment_close(&cluster);
}

static void a_pair_that_is_cut_is_named(void)
{
    try_fault("", ARGS("Neither TCP nor UDP passes", B_AND_C, "for TCP and UDP"), 1,
              "link.tcp_failing");
}

static void blocked_tcp_is_named_with_the_last_error(void)
{
    try_fault(MESH_TCP, ARGS("TCP does not pass", B_AND_C, "connection timed out", "for TCP."), 1,
              "link.tcp_failing");
}

static void lost_large_packets_are_named_in_an_idle_cluster_too(void)
{
    try_fault("-m length --length 1401:", ARGS("Large packets are lost", B_AND_C, "Lower the MTU"),
              1, "link.large_failing");
}

static void blocked_udp_is_a_warning(void)
{
    try_fault("-p udp", ARGS("UDP does not pass", B_AND_C, "port 39527 between them for UDP"), 0,
              "link.udp_failing");
}

static void a_host_that_gets_no_large_packets_is_named_also_beside_a_silent_node(void)
{
    gv_deployment_open(&cluster, 3, 1);
    start_three(NULL);
    gv_deployment_block(&cluster, 1, 0, "-m length --length 1401:");
    gv_deployment_block(&cluster, 1, 2, "-m length --length 1401:");
    (void)await("reachability", ARGS("node-b is part of all these links", "ping -M do", "DNS"));
    CU_ASSERT_FALSE(gv_process_has_said(&cluster.nodes[1].process, "link.recovered"));
    gv_process_kill(&cluster.nodes[2].process);
    (void)await("reachability",
                ARGS("DEGRADED: Large packets are lost between nodes; 0 one-sided"));
    gv_deployment_close(&cluster);
}

static int ask(const char *endpoint, const char *command, const char *flag)
{
    return gv_deployment_vinectl(&cluster, ARGS("--endpoint", endpoint, command, flag));
}

static void a_node_without_a_route_to_an_engine_is_named_by_every_node(void)
{
    gv_deployment_open(&cluster, 3, 3);
    start_three(ARGS("--health-check-interval-secs", "1", "--health-check-timeout-secs", "1"));
    CU_ASSERT_EQUAL(ask("10.77.0.1", "workers", "--all-nodes"), 0);
    gv_lan_run(&cluster.lan, 1, "iptables -A OUTPUT -p tcp --dport 9001 -j DROP");
    /* The route is blamed from the next health check that passes at another node. */
    GV_AWAIT(ask("10.77.0.2", "status", NULL) == 1 && said("Check the route, the firewall"));
    CU_ASSERT_TRUE(said(" is not ready on node-b; "));
    CU_ASSERT_EQUAL(ask("10.77.0.1", "status", NULL), 0);
    CU_ASSERT_TRUE(said(" is not ready on node-b; ") && said("Check the route, the firewall"));
    CU_ASSERT_TRUE(said("fail on 1 of 3 nodes (node-b)"));
    CU_ASSERT_EQUAL(ask("10.77.0.1", "workers", "--all-nodes"), 1);
    CU_ASSERT_TRUE(said("DEGRADED: 1 of 3 nodes lack workers: node-b"));
    CU_ASSERT_EQUAL(ask("10.77.0.1", "events", "--all-nodes"), 2);
    CU_ASSERT_TRUE(said("events takes no --all-nodes"));

    /* An engine that no node reaches is itself the likely fault. */
    gv_lan_run(&cluster.lan, 0, "iptables -A OUTPUT -p tcp --dport 9001 -j DROP");
    gv_lan_run(&cluster.lan, 2, "iptables -A OUTPUT -p tcp --dport 9001 -j DROP");
    GV_AWAIT(ask("10.77.0.1", "status", NULL) == 1 && said("look at `vinectl workers`"));
    CU_ASSERT_FALSE(said("Check the route"));
    gv_deployment_close(&cluster);
}

static void nodes_whose_default_routes_have_one_address_use_that_towards_their_seeds(void)
{
    gv_deployment_open(&cluster, 3, 1);
    for (size_t i = 0; i < 3; i++) {
        gv_lan_run(&cluster.lan, i,
                   "ip link add nat type bridge; ip addr add 10.0.2.15/24 dev nat; "
                   "ip link set nat up; ip route add default via 10.0.2.2");
    }
    start_three(NULL);
    CU_ASSERT_TRUE(shows(0, "/grapevine/v1/nodes", "\"http://10.77.0.3:30000\""));
    gv_deployment_close(&cluster);
}

static void a_hostname_that_resolves_to_loopback_is_not_advertised(void)
{
    gv_deployment_open(&cluster, 3, 1);
    start_three(ARGS("--mesh-advertise-host", "myself.cluster.internal"));
    CU_ASSERT_TRUE(gv_process_has_said(&cluster.nodes[1].process, "address.loopback"));
    gv_deployment_close(&cluster);
}

static void nodes_behind_nat_are_told_to_advertise_the_mapped_port(void)
{
    gv_deployment_open(&cluster, 3, 3);
    gv_deployment_hide(&cluster, 1);
    gv_deployment_hide(&cluster, 2);
    for (size_t i = 0; i < 3; i++) {
        start(i, NULL);
    }
    const char *const *words =
        ARGS("cannot connect to the addresses", B_AND_C, "--mesh-advertise-host",
             "node-b (advertises 192.168.1.2:39527, but is seen at 10.77.0.2)");
    /* status asks the nodes and then the overview, so one call may have the verdicts from before
     * and after the check of UDP has failed. The next call has only the later one. */
    (void)await("status", words);
    CU_ASSERT_EQUAL(await("status", words), 1);
    CU_ASSERT_FALSE(said("Open the mesh port"));
    CU_ASSERT_EQUAL(gv_process_stop(&cluster.nodes[1].process), 0);
    CU_ASSERT_EQUAL(gv_process_stop(&cluster.nodes[2].process), 0);
    start(1, ARGS("--mesh-advertise-host", "10.77.0.2:41000"));
    start(2, ARGS("--mesh-advertise-host", "10.77.0.3:41000"));
    await_health(3);
    gv_deployment_close(&cluster);
}

static void ipv6_seeds_with_an_ipv4_listener_are_named(void)
{
    gv_deployment_open(&cluster, 2, 1);
    gv_lan_run(&cluster.lan, 0, "ip addr add fd00::1/64 dev eth0 nodad");
    gv_lan_run(&cluster.lan, 1, "ip addr add fd00::2/64 dev eth0 nodad");
    gv_lan_run(&cluster.lan, GV_LAN_SWITCH, "ip addr add fd00::fe/64 dev lan nodad");
    for (size_t i = 0; i < 2; i++) {
        start(i, ARGS("--seeds", "[fd00::1],[fd00::2]"));
    }
    (void)await("status", ARGS("is alone", "connection refused", "--host ::"));
    CU_ASSERT_FALSE(said("open for TCP"));
    CU_ASSERT_EQUAL(await("reachability", ARGS("listens only on IPv4", "--host ::")), 1);
    CU_ASSERT_EQUAL(await("doctor", ARGS("listens only on IPv4", "has not joined")), 1);
    for (size_t i = 0; i < 2; i++) {
        CU_ASSERT_EQUAL(gv_process_stop(&cluster.nodes[i].process), 0);
        start(i, ARGS("--seeds", "[fd00::1],[fd00::2]", "--host", "::"));
    }
    await_health(2);
    gv_deployment_close(&cluster);
}

static void shell(const char *command)
{
    char line[500];
    (void)snprintf(line, sizeof line, "cd '%s'; v='%s/vinectl'; %s", cluster.folder, gv_test_bin(),
                   command);
    gv_lan_run(&cluster.lan, GV_LAN_SWITCH, line);
}

static void a_node_that_has_missed_a_rotation_is_named_with_all_steps(void)
{
    gv_deployment_open(&cluster, 3, 2);
    shell("new=$($v keys edit mesh.keys.0 add | awk '$1 == \"key\" && NF == 2 { print $2 }'); "
          "$v keys edit mesh.keys.0 use $new; cp -p mesh.keys.0 mesh.keys.1");
    for (size_t i = 0; i < 3; i++) {
        start(i, NULL);
    }
    CU_ASSERT_EQUAL(await("status", ARGS("missed a rotation", "node-c", "keys install", "restart")),
                    1);
    CU_ASSERT_TRUE(gv_process_has_said(&cluster.nodes[2].process, "repeat keys install"));

    CU_ASSERT_EQUAL(gv_process_stop(&cluster.nodes[2].process), 0);
    shell("rm mesh.keys.2; $v keys generate mesh.keys.2");
    start(2, NULL);
    const char *const *words =
        ARGS("was refused", "node-c at 10.77.0.3", "its key is", "restart the node");
    CU_ASSERT_EQUAL(await("status", words), 0);
    CU_ASSERT_EQUAL(await("reachability", words), 1);
    CU_ASSERT_EQUAL(await("doctor", words), 1);

    CU_ASSERT_EQUAL(gv_process_stop(&cluster.nodes[2].process), 0);
    shell("cp -p mesh.keys.0 mesh.keys.2");
    start(2, NULL);
    await_health(3);
    gv_deployment_close(&cluster);
}

static void after_a_scale_down_one_command_forgets_all_that_are_gone(void)
{
    gv_deployment_open(&cluster, 4, 1);
    start(0, NULL);
    for (int i = 0; i < 17; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "gone-%d", i);
        start(1, ARGS("--node-name", name));
        gv_deployment_await_whole(&cluster, 2);
        if (i < 14) {
            CU_ASSERT_EQUAL(gv_process_stop(&cluster.nodes[1].process), 0);
        }
        gv_process_kill(&cluster.nodes[1].process);
        gv_deployment_await_whole(&cluster, 1);
    }
    start(2, NULL);
    start(3, NULL);
    gv_deployment_await_whole(&cluster, 3);
    CU_ASSERT_EQUAL(await("status", ARGS("left: gone-0, gone-1,", "gone-16  dead")), 4);
    CU_ASSERT_FALSE(said("gone-13"));
    CU_ASSERT_EQUAL(gv_deployment_vinectl(&cluster, ARGS("nodes", "forget", "gone-0", "node-c")),
                    2);
    CU_ASSERT_EQUAL(gv_deployment_vinectl(&cluster, ARGS("nodes", "forget", "gone-0", "gone-14")),
                    0);
    CU_ASSERT_TRUE(said("3 of 3 nodes have forgotten gone-0, gone-14"));
    CU_ASSERT_EQUAL(gv_deployment_vinectl(&cluster, ARGS("nodes", "forget", "--gone")), 0);
    CU_ASSERT_EQUAL(await("status", ARGS("healthy: 3 nodes")), 0);
    CU_ASSERT_FALSE(said("gone"));
    CU_ASSERT_EQUAL(gv_deployment_vinectl(&cluster, ARGS("nodes", "forget", "--gone")), 0);
    CU_ASSERT_TRUE(said("no node is gone"));
    gv_deployment_close(&cluster);
}

GV_VIRTUAL_SUITE("integration/netns_diagnosis", GV_CASE(a_pair_that_is_cut_is_named),
                 GV_CASE(blocked_tcp_is_named_with_the_last_error),
                 GV_CASE(lost_large_packets_are_named_in_an_idle_cluster_too),
                 GV_CASE(blocked_udp_is_a_warning),
                 GV_CASE(a_host_that_gets_no_large_packets_is_named_also_beside_a_silent_node),
                 GV_CASE(a_node_without_a_route_to_an_engine_is_named_by_every_node),
                 GV_CASE(nodes_whose_default_routes_have_one_address_use_that_towards_their_seeds),
                 GV_CASE(a_hostname_that_resolves_to_loopback_is_not_advertised),
                 GV_CASE(nodes_behind_nat_are_told_to_advertise_the_mapped_port),
                 GV_CASE(ipv6_seeds_with_an_ipv4_listener_are_named),
                 GV_CASE(a_node_that_has_missed_a_rotation_is_named_with_all_steps),
                 GV_CASE(after_a_scale_down_one_command_forgets_all_that_are_gone))
