/*
 * test_netns_dns.c - DNS records that change while a cluster runs: they appear late, grow, shrink
 * and vanish. A dnsmasq serves three hosts.
 *
 * Needs root and dnsmasq; skipped (exit code 77) without.
 */
#define _GNU_SOURCE
#include "support/dns.h"
#include "support/harness.h"
#include "support/hosts.h"

#define NAME "mesh.mesh.internal"

static void end(struct gv_hosts *hosts, struct gv_dns *dns)
{
    CU_ASSERT_TRUE(gv_hosts_await_agreement(hosts));
    gv_process_kill(&dns->process);
    gv_hosts_close(hosts);
}

static void await_alive(struct gv_hosts *hosts, size_t from, size_t to, int count)
{
    for (size_t i = from; i <= to; i++) {
        CU_ASSERT_TRUE_FATAL(gv_hosts_await_alive(hosts, i, count));
    }
}

/* Run vinectl on the first host with the name of the cluster as its endpoint. */
static int ask_any(struct gv_hosts *hosts)
{
    struct gv_process vinectl;
    const char *const argv[] = {"vinectl", "--endpoint", "http://" NAME ":30000", "nodes", NULL};
    gv_lan_enter(&hosts->lan, 0);
    CU_ASSERT_TRUE_FATAL(gv_process_start(&vinectl, "vinectl", argv));
    gv_lan_leave(&hosts->lan);
    return gv_process_wait(&vinectl);
}

static void nodes_follow_changing_dns_records(void)
{
    struct gv_hosts hosts;
    struct gv_dns dns;
    gv_hosts_open(&hosts, 3);
    gv_dns_start(&hosts.lan, &dns, "", NULL);
    /* Without a record each node is alone, and ready. */
    for (size_t i = 0; i < 2; i++) {
        CU_ASSERT_TRUE_FATAL(gv_hosts_start(&hosts, i, NAME, NULL));
        CU_ASSERT_TRUE_FATAL(gv_hosts_await_ready(&hosts, i));
        CU_ASSERT_TRUE(gv_hosts_await_alive(&hosts, i, 1));
    }
    /* Only A is in the record. B resolves the name again and finds A; A skips its own address. */
    gv_dns_change(&dns, "10.77.0.1 " NAME "\n");
    await_alive(&hosts, 0, 1, 2);
    /* All three are in the record before C runs: an address without a node does no harm. */
    gv_dns_change(&dns, "10.77.0.1 " NAME "\n10.77.0.2 " NAME "\n10.77.0.3 " NAME "\n");
    CU_ASSERT_TRUE_FATAL(gv_hosts_start(&hosts, 2, NAME, NULL));
    await_alive(&hosts, 0, 2, 3);
    CU_ASSERT_TRUE(gv_hosts_await_agreement(&hosts));
    /* A is removed from the record: members stay connected, and a new node joins through the
     * others. */
    gv_dns_change(&dns, "10.77.0.2 " NAME "\n10.77.0.3 " NAME "\n");
    gv_process_kill(&hosts.nodes[2].process);
    await_alive(&hosts, 0, 1, 2);
    for (int i = 0; i < 4; i++) {            /* each address comes first in turn; C does not run */
        CU_ASSERT_EQUAL(ask_any(&hosts), 1); /* not 3: B answers, and finds C missing */
    }
    CU_ASSERT_TRUE_FATAL(gv_hosts_start(&hosts, 2, NAME, NULL));
    await_alive(&hosts, 0, 2, 3);
    CU_ASSERT_EQUAL(gv_hosts_chat(&hosts, 0, 1), 200);
    end(&hosts, &dns);
}

static void service_records_name_host_and_port(void)
{
    static const char srv[] = "srv:_grapevine._tcp.mesh.internal";
    struct gv_hosts hosts;
    struct gv_dns dns;
    gv_hosts_open(&hosts, 3);
    gv_dns_start(&hosts.lan, &dns, "10.77.0.1 a.mesh.internal\n10.77.0.2 b.mesh.internal\n",
                 ARGS("--srv-host=_grapevine._tcp.mesh.internal,a.mesh.internal,39527",
                      "--srv-host=_grapevine._tcp.mesh.internal,b.mesh.internal,39527"));
    for (size_t i = 0; i < 3; i++) {
        CU_ASSERT_TRUE_FATAL(gv_hosts_start(&hosts, i, srv, NULL));
    }
    await_alive(&hosts, 0, 2, 3);
    end(&hosts, &dns);
}

static void a_cluster_survives_the_loss_of_its_dns_server(void)
{
    struct gv_hosts hosts;
    struct gv_dns dns;
    gv_hosts_open(&hosts, 3);
    gv_dns_start(&hosts.lan, &dns, "10.77.0.1 " NAME "\n10.77.0.2 " NAME "\n", NULL);
    for (size_t i = 0; i < 2; i++) {
        CU_ASSERT_TRUE_FATAL(gv_hosts_start(&hosts, i, NAME, NULL));
    }
    await_alive(&hosts, 0, 1, 2);
    gv_process_kill(&dns.process);
    /* C starts without a DNS server, and joins when there is one again. The others are not
     * affected. */
    CU_ASSERT_TRUE_FATAL(gv_hosts_start(&hosts, 2, NAME, NULL));
    CU_ASSERT_TRUE_FATAL(gv_hosts_await_ready(&hosts, 2));
    CU_ASSERT_EQUAL(gv_hosts_chat(&hosts, 2, 1), 200);
    CU_ASSERT_EQUAL(gv_hosts_number(&hosts, 0, "/grapevine/v1/status", "", "deaths"), 0);
    gv_dns_start(&hosts.lan, &dns, "10.77.0.1 " NAME "\n10.77.0.2 " NAME "\n", NULL);
    await_alive(&hosts, 0, 2, 3);
    end(&hosts, &dns);
}

GV_VIRTUAL_SUITE("integration/netns_dns", GV_CASE(nodes_follow_changing_dns_records),
                 GV_CASE(service_records_name_host_and_port),
                 GV_CASE(a_cluster_survives_the_loss_of_its_dns_server))
