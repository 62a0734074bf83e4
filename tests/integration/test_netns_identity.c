/*
 * test_netns_identity.c - an address or a name proves nothing: real nodes join only the cluster
 * that their seeds lead to, and a newcomer harms no node that serves.
 *
 * Hosts are network namespaces (support/hosts.h). Skipped (exit code 77) without root or dnsmasq.
 */
#define _GNU_SOURCE
#include "support/dns.h"
#include "support/harness.h"
#include "support/hosts.h"

#define PRODUCTION "production.cluster.internal"
#define STAGING    "staging.cluster.internal"
#define DAY_MS     (INT64_C(24) * 3600 * 1000)

static struct gv_hosts hosts;

static void start(size_t host, const char *seeds, const char *const *flags)
{
    CU_ASSERT_TRUE_FATAL(gv_hosts_start(&hosts, host, seeds, flags));
}

static void await_log(size_t host, const char *words)
{
    CU_ASSERT_TRUE_FATAL(gv_process_await(&hosts.nodes[host].process, words, NULL, 0));
}

static bool has_logged(size_t host, const char *words)
{
    return gv_process_has_said(&hosts.nodes[host].process, words);
}

static long blocks_at(size_t host)
{
    return gv_hosts_number(&hosts, host, "/grapevine/v1/workers", ":9001", "blocks") +
           gv_hosts_number(&hosts, host, "/grapevine/v1/workers", ":9002", "blocks");
}

/* The third pod of production leaves, and one of staging gets its address and even its name. */
static void trade_an_address(bool is_dns_stale)
{
    struct gv_dns dns;
    gv_hosts_open(&hosts, 4);
    gv_dns_start(&hosts.lan, &dns,
                 "10.77.0.1 " PRODUCTION "\n10.77.0.2 " PRODUCTION "\n10.77.0.3 " PRODUCTION
                 "\n10.77.0.4 " STAGING "\n",
                 NULL);
    for (size_t i = 0; i < 4; i++) {
        start(i, i < 3 ? PRODUCTION : STAGING, NULL);
    }
    gv_hosts_await_whole(&hosts, 3);
    gv_hosts_chat_some(&hosts, 0, 0, 20);
    CU_ASSERT_EQUAL(gv_process_stop(&hosts.nodes[2].process), 0);
    if (!is_dns_stale) {
        gv_dns_change(&dns, "10.77.0.1 " PRODUCTION "\n10.77.0.2 " PRODUCTION "\n10.77.0.4 " STAGING
                            "\n");
        gv_test_outlast_ms(10000);
    }
    start(2, STAGING, NULL);
    await_log(0, "mesh.stranger");
    await_log(1, "mesh.stranger");
    await_log(2, "mesh.stranger");
    gv_test_outlast_ms(10000);
    for (size_t i = 0; i < 4; i++) {
        CU_ASSERT_TRUE(gv_hosts_await_alive(&hosts, i, 2));
        CU_ASSERT_EQUAL((blocks_at(i) > 0), (i < 2));
    }
    CU_ASSERT_FALSE(has_logged(0, "node-d"));
    gv_process_kill(&dns.process);
    gv_hosts_close(&hosts);
}

static void clusters_stay_apart_when_an_address_passes_from_one_to_the_other(void)
{
    trade_an_address(false);
}

static void they_also_do_while_dns_still_has_the_address(void)
{
    trade_an_address(true);
}

static void a_cloned_machine_exits_and_a_moved_one_joins(void)
{
    char original[300];
    char copy[300];
    char command[1000];
    (void)snprintf(original, sizeof original, "%s/original", gv_test_folder());
    (void)snprintf(copy, sizeof copy, "%s/copy", gv_test_folder());
    (void)snprintf(command, sizeof command, "cp -a '%s' '%s'", original, copy);
    gv_hosts_open(&hosts, 3);
    start(0, "10.77.0.1", NULL);
    start(1, "10.77.0.1", ARGS("--state-dir", original));
    gv_hosts_await_whole(&hosts, 2);
    gv_hosts_chat_some(&hosts, 1, 0, 10);
    gv_lan_run(&hosts.lan, 2, command);
    const char *const *clone = ARGS("--state-dir", copy, "--node-name", "node-b");
    for (int i = 0; i < 3; i++) {
        (void)gv_hosts_start(&hosts, 2, "10.77.0.1",
                             clone); /* it may end before it is seen to listen */
        CU_ASSERT_EQUAL(gv_process_wait(&hosts.nodes[2].process), 1);
        CU_ASSERT_TRUE(has_logged(2, "a copy of one that is running"));
    }
    await_log(1, "mesh.copied");
    CU_ASSERT_FALSE(has_logged(1, "mesh.conflict"));
    gv_hosts_chat_some(&hosts, 1, 10, 10);

    gv_lan_cut(&hosts.lan, 1, true);
    gv_process_kill(&hosts.nodes[1].process);
    start(2, "10.77.0.1", clone);
    CU_ASSERT_TRUE(gv_hosts_await_ready(&hosts, 2));
    CU_ASSERT_TRUE(gv_hosts_await_agreement(&hosts));
    gv_hosts_close(&hosts);
}

/* The virtual address stands for a load balancer that at first has only this node behind it. */
static void a_node_whose_seed_has_led_to_itself_joins_when_it_leads_to_another(void)
{
    gv_hosts_open(&hosts, 2);
    gv_lan_run(&hosts.lan, 1, "ip addr add 10.77.0.100/32 dev lo");
    const char *const *flags = ARGS("--mesh-host", "0.0.0.0", "--mesh-advertise-host", "10.77.0.2");
    start(1, "10.77.0.100", flags);
    CU_ASSERT_TRUE(gv_hosts_await_ready(&hosts, 1));
    start(0, "10.77.0.1", ARGS("--mesh-host", "0.0.0.0", "--mesh-advertise-host", "10.77.0.1"));
    gv_lan_run(&hosts.lan, 0, "ip addr add 10.77.0.100/32 dev eth0");
    gv_lan_run(&hosts.lan, 1, "ip addr del 10.77.0.100/32 dev lo");
    gv_hosts_await_whole(&hosts, 2);
    gv_hosts_close(&hosts);
}

static void replacements_with_the_same_names_are_not_ready_without_the_state(void)
{
    static const char *const addresses[] = {"", "10.77.0.12", "10.77.0.13"};
    const char *seeds = "10.77.0.1,10.77.0.12,10.77.0.13";
    gv_hosts_open(&hosts, 3);
    for (size_t i = 0; i < 3; i++) {
        start(i, seeds, NULL);
    }
    gv_hosts_await_whole(&hosts, 3);
    gv_hosts_chat_some(&hosts, 0, 0, 16);
    gv_lan_run(&hosts.lan, 1, "ip addr flush dev eth0; ip addr add 10.77.0.12/24 dev eth0");
    gv_lan_run(&hosts.lan, 2, "ip addr flush dev eth0; ip addr add 10.77.0.13/24 dev eth0");
    gv_process_kill(&hosts.nodes[1].process);
    gv_process_kill(&hosts.nodes[2].process);
    for (size_t i = 1; i < 3; i++) {
        start(i, seeds, ARGS("--mesh-host", addresses[i]));
    }
    for (size_t i = 1; i < 3; i++) {
        CU_ASSERT_TRUE(gv_hosts_await_ready(&hosts, i));
        CU_ASSERT_EQUAL(blocks_at(i), blocks_at(0));
    }
    gv_hosts_close(&hosts);
}

static void a_clock_that_is_days_off_is_named_and_its_node_joins_once_it_is_right(void)
{
    for (int64_t days = -3; days <= 3; days += 6) {
        gv_test_set_clock_error_ms(days * DAY_MS);
        gv_hosts_open(&hosts, 2);
        start(0, "10.77.0.1", NULL);
        (void)setenv(GV_TEST_WRONG_CLOCK, "1", 1);
        start(1, "10.77.0.1", NULL);
        (void)unsetenv(GV_TEST_WRONG_CLOCK);
        await_log(0, "what=clock");
        await_log(1, "what=clock");
        GV_AWAIT(gv_hosts_vinectl(&hosts, 1, "status", NULL) >= 0 &&
                 gv_hosts_vinectl_said("time on the clock"));
        gv_test_set_clock_error_ms(0);
        gv_hosts_await_whole(&hosts, 2);
        gv_hosts_chat_some(&hosts, 1, 0, 10);
        CU_ASSERT_TRUE(gv_hosts_await_agreement(&hosts));
        gv_hosts_close(&hosts);
    }
}

GV_VIRTUAL_SUITE("integration/netns_identity",
                 GV_CASE(clusters_stay_apart_when_an_address_passes_from_one_to_the_other),
                 GV_CASE(they_also_do_while_dns_still_has_the_address),
                 GV_CASE(a_cloned_machine_exits_and_a_moved_one_joins),
                 GV_CASE(a_node_whose_seed_has_led_to_itself_joins_when_it_leads_to_another),
                 GV_CASE(replacements_with_the_same_names_are_not_ready_without_the_state),
                 GV_CASE(a_clock_that_is_days_off_is_named_and_its_node_joins_once_it_is_right))
