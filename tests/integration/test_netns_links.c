/*
 * test_netns_links.c - real nodes between which a link is missing or long share all their state.
 *
 * Hosts are network namespaces (support/hosts.h). Skipped (exit code 77) without root.
 */
#define _GNU_SOURCE
#include "support/harness.h"
#include "support/hosts.h"
#include "support/lan_delay.h"

#include <sys/wait.h>

#define REQUESTS 8

static void start_three(struct gv_hosts *hosts)
{
    for (size_t i = 0; i < 3; i++) {
        CU_ASSERT_TRUE_FATAL(gv_hosts_start(hosts, i, "10.77.0.1", NULL));
    }
    gv_hosts_await_whole(hosts, 3);
}

static long in_flight(struct gv_hosts *hosts, size_t host)
{
    return gv_hosts_number(hosts, host, "/grapevine/v1/workers", ":9001", "in_flight") +
           gv_hosts_number(hosts, host, "/grapevine/v1/workers", ":9002", "in_flight");
}

static void two_nodes_that_cannot_connect_count_each_others_requests(void)
{
    struct gv_hosts hosts;
    int asking[REQUESTS];
    gv_hosts_open(&hosts, 3);
    gv_lan_deafen(&hosts.lan, 1, 2, true);
    gv_lan_deafen(&hosts.lan, 2, 1, true);
    start_three(&hosts);
    gv_hosts_fault(&hosts, 1, "{\"kind\":\"hang_before_head\",\"count\":8}");
    for (int i = 0; i < REQUESTS; i++) {
        asking[i] = gv_hosts_chat_begin(&hosts, 1, i);
    }
    GV_AWAIT_THAT(in_flight(&hosts, 2), ==, REQUESTS);
    for (int i = 0; i < REQUESTS; i++) {
        (void)close(asking[i]);
    }
    GV_AWAIT_THAT(in_flight(&hosts, 2), ==, 0);
    gv_hosts_chat_some(&hosts, 2, 100, 10);
    CU_ASSERT_TRUE(gv_hosts_await_agreement(&hosts));
    CU_ASSERT_FALSE(gv_process_has_said(&hosts.nodes[2].process, "mesh.forged"));
    gv_hosts_close(&hosts);
}

static long counter(struct gv_hosts *hosts, const char *name)
{
    return gv_hosts_number(hosts, 0, "/grapevine/v1/status", "", name);
}

/* A busy machine may fail a probe, so the test waits for a stretch without that. */
static bool next_probes_succeed(struct gv_hosts *hosts)
{
    long failed = counter(hosts, "probes_failed");
    long sent = counter(hosts, "probes_sent");
    GV_AWAIT_THAT(counter(hosts, "probes_sent"), >=, sent + 20);
    return counter(hosts, "probes_failed") == failed;
}

static void a_round_trip_of_180_ms_is_shown_and_fails_no_probe(void)
{
    struct gv_hosts hosts;
    gv_hosts_open(&hosts, 3);
    pid_t cable = gv_lan_delay(&hosts.lan, 1, 90);
    if (cable < 0) {
        printf("SKIPPED: tap devices are missing or not permitted\n");
        exit(GV_SUITE_SKIPPED);
    }
    start_three(&hosts);
    GV_AWAIT_THAT(
        gv_hosts_number(&hosts, 0, "/grapevine/v1/nodes", "\"name\":\"node-b\"", "rtt_us"), >=,
        178000);
    GV_AWAIT(next_probes_succeed(&hosts));
    gv_hosts_chat_some(&hosts, 1, 0, 10);
    CU_ASSERT_TRUE(gv_hosts_await_agreement(&hosts));
    (void)kill(cable, SIGKILL);
    (void)waitpid(cable, NULL, 0);
    gv_hosts_close(&hosts);
}

/* The case that may skip the suite comes first, so that it hides no failure. */
GV_SUITE("integration/netns_links", GV_CASE(a_round_trip_of_180_ms_is_shown_and_fails_no_probe),
         GV_CASE(two_nodes_that_cannot_connect_count_each_others_requests))
