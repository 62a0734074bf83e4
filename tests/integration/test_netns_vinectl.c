/*
 * test_netns_vinectl.c - vinectl in a partition, and hosts without a default route.
 *
 * Needs root; skipped (exit code 77) without.
 */
#include "support/harness.h"
#include "support/hosts.h"

#define WORKER    "http://127.0.0.1:9002"
#define WORDS_MAX 5

/* Start a program at a place of the network. */
static void start_at(const struct gv_lan *lan, size_t place, struct gv_process *process,
                     const char *const *argv)
{
    gv_lan_enter(lan, place);
    CU_ASSERT_TRUE_FATAL(gv_process_start(process, "program", argv));
    gv_lan_leave(lan);
}

/* The name router.internal has 10.77.0.1 and what `record` adds. */
static void start_dns(const struct gv_lan *lan, struct gv_process *dns, const char *record)
{
    start_at(lan, GV_LAN_SWITCH, dns,
             ARGS("/usr/sbin/dnsmasq", "--keep-in-foreground", "--conf-file=/dev/null",
                  "--no-hosts", "--no-resolv", "--user=root", "--pid-file=", "--log-facility=-",
                  "--local=/#/", "--listen-address=10.77.0.254", "--bind-interfaces",
                  "--host-record=router.internal,10.77.0.1", record));
    CU_ASSERT_TRUE_FATAL(gv_process_await(dns, "started", NULL, 0));
}

static unsigned case_count;

/* The state directory of a host. The text is valid until the next call. */
static const char *state_of(size_t host, const char *file)
{
    static char path[600];
    (void)snprintf(path, sizeof path, "%s/state-%u-%zu%s", gv_test_folder(), case_count, host,
                   file);
    return path;
}

/* Start vinectl on the switch, with node-a as its endpoint and a copy of that node's key. */
static void start_vinectl(const struct gv_lan *lan, struct gv_process *process,
                          const char *const *words)
{
    const char *argv[5 + WORDS_MAX + 1] = {"vinectl", "--endpoint", "10.77.0.1", "--api-key-file",
                                           state_of(0, "/operator.key")};
    for (size_t i = 0; i < WORDS_MAX && words[i] != NULL; i++) {
        argv[5 + i] = words[i];
    }
    start_at(lan, GV_LAN_SWITCH, process, argv);
}

static void expect_end(struct gv_process *process, int code, const char *text)
{
    CU_ASSERT_TRUE(gv_process_await(process, text, NULL, 0));
    CU_ASSERT_EQUAL(gv_process_wait(process), code);
}

static void expect(const struct gv_lan *lan, const char *const *words, int code, const char *text)
{
    struct gv_process vinectl;
    start_vinectl(lan, &vinectl, words);
    expect_end(&vinectl, code, text);
}

/* node-c is cut off from the other nodes, but not from the operator. */
static void check_node_that_only_the_operator_reaches(struct gv_hosts *hosts)
{
    const struct gv_lan *lan = &hosts->lan;
    expect(lan, ARGS("reload", "--all-nodes"), 0, "0 of 3 nodes asked had changes");
    CU_ASSERT_TRUE(
        gv_process_await(&hosts->nodes[2].process, "path=/grapevine/v1/reload", NULL, 0));
    expect(lan, ARGS("status"), 1, "node-a, node-b (cut off from node-c)");
    expect(lan, ARGS("doctor"), 1, "FINDING: The cluster is partitioned");
    expect(lan, ARGS("top"), 4, "or a network partition hides it");
    expect(lan, ARGS("nodes", "forget", "node-c"), 2, "it is alive, says node-c");
    expect(lan, ARGS("settings", "set", "log-level", "debug"), 4, "node node-c is dead");
    expect(lan, ARGS("workers", "drain", WORKER, "--no-wait"), 4, "node node-c is dead");
    expect(lan, ARGS("workers", "wait", WORKER, "--timeout=0.1"), 124,
           "it is ready on node node-c");

    struct gv_process diff;
    start_vinectl(lan, &diff, ARGS("diff"));
    expect_end(&diff, 1, "3 nodes hold 2 different states");
    CU_ASSERT_TRUE(gv_process_has_said(&diff, "node-a, node-b  log-level=debug"));
    CU_ASSERT_TRUE(gv_process_has_said(&diff, "node-a, node-b  " WORKER " (regular, draining)"));
    CU_ASSERT_TRUE(gv_process_has_said(&diff, "node-c          " WORKER " (regular)"));
}

/* The commands run at the same time, since each waits for node-c. Its address is still in the
 * cluster's name, and dnsmasq puts it first in every second answer. */
static void check_node_that_nobody_reaches(const struct gv_lan *lan)
{
    static const char *const commands[][WORDS_MAX] = {
        {"reload", "--all-nodes", "--endpoint=router.internal"},
        {"config", "--all-nodes"},
        {"status", "--endpoint=router.internal"},
        {"diff"},
        {"gossip"},
        {"reachability"},
        {"nodes", "-o", "wide"},
        {"settings", "list"},
        {"keys", "list"},
        {"wait", "--for", "converged"},
        {"workers", "drain", WORKER},
        {"workers", "wait", WORKER},
        {"workers", "undrain", "127.0.0.1:9001"}};
    enum {
        COUNT = sizeof commands / sizeof commands[0]
    };
    struct gv_process runs[COUNT];
    struct gv_process dns;
    start_dns(lan, &dns, "--host-record=router.internal,10.77.0.3");
    for (size_t i = 0; i < 2; i++) {
        expect(lan, ARGS("tree", "--endpoint=router.internal", "--timeout=60"), 0, "on node-a");
    }
    for (size_t i = 0; i < COUNT; i++) {
        start_vinectl(lan, &runs[i], commands[i]);
    }
    for (size_t i = 0; i < COUNT; i++) {
        expect_end(&runs[i], 4, "; not reached: node-c");
    }
    gv_process_kill(&dns);
}

static void in_a_partition_each_node_is_asked_or_named(void)
{
    struct gv_hosts hosts;
    gv_hosts_open(&hosts, 3);
    for (size_t i = 0; i < 3; i++) {
        CU_ASSERT_TRUE_FATAL(
            gv_hosts_start(&hosts, i, "10.77.0.1", ARGS("--state-dir", state_of(i, ""))));
    }
    expect(&hosts.lan, ARGS("wait", "--for", "ready", "--nodes", "3"), 0, "healthy");
    CU_ASSERT_TRUE_FATAL(gv_hosts_await_agreement(&hosts));
    for (size_t i = 0; i < 2; i++) {
        gv_lan_deafen(&hosts.lan, i, 2, true);
        gv_lan_deafen(&hosts.lan, 2, i, true);
    }
    for (size_t i = 0; i < 2; i++) {
        CU_ASSERT_TRUE_FATAL(gv_hosts_await_status(&hosts, i, 2, "dead"));
    }
    check_node_that_only_the_operator_reaches(&hosts);
    gv_lan_deafen(&hosts.lan, 2, GV_LAN_SWITCH, true);
    check_node_that_nobody_reaches(&hosts.lan);
    gv_hosts_close(&hosts);
}

/* The start line of docs/deploy/cluster.md. */
static void start_as_documented(struct gv_hosts *hosts, size_t host, const char *name,
                                const char *seed)
{
    start_at(&hosts->lan, host, &hosts->nodes[host].process,
             ARGS("grapevine", "--worker-urls", WORKER, "--mesh-host", "0.0.0.0", "--mesh-keyring",
                  hosts->keyring, "--seeds", seed, "--node-name", name, "--threads", "1",
                  "--state-dir", state_of(host, "")));
}

static void a_host_without_a_default_route_advertises_its_address(void)
{
    struct gv_hosts hosts;
    struct gv_process helper;
    struct gv_process dns;
    case_count += 1;
    gv_hosts_open(&hosts, 2);
    start_as_documented(&hosts, 0, "one-address", "router.internal:39527"); /* no such name yet */
    CU_ASSERT_TRUE_FATAL(gv_process_await(&hosts.nodes[0].process, "node.listening", NULL, 0));

    start_at(&hosts.lan, 1, &helper, ARGS("/bin/sh", "-c", "ip addr add 10.78.0.2/24 dev eth0"));
    CU_ASSERT_EQUAL_FATAL(gv_process_wait(&helper), 0);
    start_dns(&hosts.lan, &dns, NULL);
    start_as_documented(&hosts, 1, "two-addresses", "misspelt.internal:39527");
    expect_end(&hosts.nodes[1].process, 1, "--mesh-advertise-host");
    start_as_documented(&hosts, 1, "two-addresses", "router.internal:39527");

    expect(&hosts.lan, ARGS("wait", "--for", "ready", "--nodes", "2"), 0, "healthy");
    expect(&hosts.lan, ARGS("nodes"), 0, "10.77.0.1:39527  http://10.77.0.1:30000");
    expect(&hosts.lan, ARGS("nodes"), 0, "10.77.0.2:39527  http://10.77.0.2:30000");
    gv_process_kill(&dns);
    gv_hosts_close(&hosts);
}

GV_SUITE("integration/netns_vinectl", GV_CASE(in_a_partition_each_node_is_asked_or_named),
         GV_CASE(a_host_without_a_default_route_advertises_its_address))
