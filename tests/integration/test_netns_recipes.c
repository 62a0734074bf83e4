/*
 * test_netns_recipes.c - the Slurm job and the DaemonSet of docs/deploy/engine-hosts.md, read from
 * that page and played on simulated hosts whose engines load slowly. Skipped without root.
 */
#include "fleet_fixture.h"

#include <unistd.h>

#define LOAD_MS 15000 /* longer than a node waits for engines at its start */

/* Start a script in the test's folder, on a host of that name. All hosts share that folder and the
 * user's home. The script finds the programs under test, the stand-ins in ./bin, and $page. */
static void start_script(struct gv_process *process, size_t host, const char *name,
                         const char *script)
{
    char whole[2000];
    (void)snprintf(whole, sizeof whole,
                   "page=$(realpath \"${GV_SOURCE:-.}/docs/deploy/engine-hosts.md\")\n"
                   "PATH=%s/bin:$(realpath %s):$PATH; cd %s; export XDG_STATE_HOME=$PWD/state\n"
                   "echo %s >/proc/sys/kernel/hostname\n%s",
                   gv_test_folder(), gv_test_bin(), gv_test_folder(), name, script);
    gv_lan_enter(&fleet.lan, host);
    bool has_started = gv_process_start(
        process, name, ARGS("/usr/bin/unshare", "--uts", "/bin/bash", "-ec", whole));
    gv_lan_leave(&fleet.lan);
    CU_ASSERT_TRUE_FATAL(has_started);
}

static void start_node_by(size_t host, const char *name, const char *script)
{
    start_script(&fleet.nodes[host].process, host, name, script);
    CU_ASSERT_TRUE_FATAL(gv_process_await(&fleet.nodes[host].process, " http=", NULL, 0));
    fleet.nodes[host].port = GV_HOSTS_HTTP_PORT;
}

static bool is_ready(size_t host)
{
    struct gv_reply reply = ask_at(host, GV_HOSTS_HTTP_PORT, "GET", "/readiness", NULL);
    gv_reply_deinit(&reply);
    return reply.status == 200;
}

/* ---- Slurm ---- */

/* srun leaves its command for the test to run on each host, which also starts the engines. */
static const char job[] =
    "mkdir -p bin; stand_in() { printf '#!/bin/bash\\n%s\\n' \"$2\" >bin/$1; chmod +x bin/$1; }\n"
    "stand_in scontrol 'printf \"10.77.0.%s\\n\" 1 2 3 4'\n"
    "stand_in srun '{ export -p; printf \"%q \" exec \"$@\"; } >step.new; mv step.new step'\n"
    "stand_in vllm :\n"
    "stand_in python3 'echo the rollouts begin'\n"
    "sed -n '/^#SBATCH/,/^```/p' \"$page\" | sed '$d; s/--nodes 16/--nodes 4/' >job\n"
    "SLURM_JOB_ID=7 exec bash job";

static void the_slurm_job_begins_its_work_when_all_engines_are_ready(void)
{
    struct gv_process batch;
    gv_hosts_open_empty(&fleet, 4);
    start_script(&batch, 0, "host-0", job);
    GV_AWAIT(access(gv_test_path("step"), F_OK) == 0);
    for (size_t i = 0; i < 4; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "host-%zu", i);
        start_node_by(i, name, ". ./step");
    }
    for (size_t i = 0; i < 4; i++) {
        CU_ASSERT_FALSE_FATAL(gv_process_has_said(&batch, "the rollouts begin"));
        start_engine(i, EXPOSED);
        GV_AWAIT(is_ready(i));
        gv_test_outlast_ms(i < 3 ? LOAD_MS : 0);
    }
    CU_ASSERT_TRUE(gv_process_await(&batch, "the rollouts begin", NULL, 0));
    CU_ASSERT_EQUAL(gv_process_wait(&batch), 0);
    gv_hosts_close(&fleet);
}

/* ---- the DaemonSet ---- */

#define PODS 5

/* The addresses of old and new pods stand in for the headless Service. */
static void start_pod(size_t host, const char *generation)
{
    char name[32];
    char script[600];
    (void)snprintf(name, sizeof name, "engines-%s-%zu", generation, host);
    (void)snprintf(
        script, sizeof script,
        "grep -q 'readinessProbe: {httpGet: {path: /readiness, port: 30000}}' \"$page\"\n"
        "args=$(sed -n '/args: \\[--host/,/\\]/p' \"$page\" | tr -d '[],\"')\n"
        "args=${args/engines-mesh:39527/$(echo 10.77.0.{1..5} 10.77.0.{101..105})}\n"
        "args=${args/\\/keys\\/mesh.keys/%s}\n"
        "exec grapevine ${args/args:/}",
        fleet.keyring);
    start_node_by(host, name, script);
}

static void replace_pod(size_t host)
{
    char command[100];
    gv_process_kill(&fleet.engines[host].process);
    CU_ASSERT_EQUAL(gv_process_stop(&fleet.nodes[host].process), 0);
    (void)snprintf(command, sizeof command,
                   "ip addr flush dev eth0; ip addr add 10.77.0.%zu/24 dev eth0", 101 + host);
    gv_lan_run(&fleet.lan, host, command);
    start_pod(host, "new");
}

/* Kubernetes replaces the next pod as soon as the last one is ready. */
static void a_rolling_update_of_the_daemon_set_stops_one_engine_at_a_time(void)
{
    gv_hosts_open_empty(&fleet, PODS);
    for (size_t i = 0; i < PODS; i++) {
        start_engine(i, EXPOSED);
        start_pod(i, "old");
    }
    await_workers("://10.77.0.", PODS);
    for (size_t i = 0; i < PODS; i++) {
        replace_pod(i);
        /* A node answers once it has joined, with the other hosts' engines. */
        for (size_t host = 0; host < PODS; host++) {
            CU_ASSERT_EQUAL(gv_hosts_chat(&fleet, host, (int)(PODS * i + host)), 200);
        }
        for (uint64_t until_ms = gv_test_now_ms() + LOAD_MS; gv_test_now_ms() < until_ms;) {
            CU_ASSERT_FALSE_FATAL(is_ready(i));
            gv_test_outlast_ms(100);
        }
        GV_AWAIT(says(i, GV_HOSTS_HTTP_PORT, "/readiness", "its own engine http://localhost:8000"));
        start_engine(i, EXPOSED);
        GV_AWAIT(is_ready(i));
    }
    /* An engine that fails later does not take its node out of the Service. */
    gv_process_kill(&fleet.engines[0].process);
    GV_AWAIT_THAT(count_workers(0, "10.77.0.101", "status", "ready"), ==, 0);
    CU_ASSERT_TRUE(is_ready(0));
    gv_hosts_close(&fleet);
}

/* ---- other hosts ---- */

static void a_node_awaits_each_engine_of_its_host_that_is_not_drained(void)
{
    struct gv_process vinectl;
    gv_hosts_open_empty(&fleet, 3);
    start_engine(0, EXPOSED);
    start_node(0, LOCAL);
    start_engine(1, EXPOSED);
    start_node(1, ARGS("--worker-urls", "http://localhost:8000", "http://localhost:8001"));
    start_node(2, ARGS("--worker-urls", "http://localhost:8000", "--worker-wait-secs", "60"));
    GV_AWAIT(is_ready(0) && is_ready(2));
    GV_AWAIT(says(1, GV_HOSTS_HTTP_PORT, "/readiness", "its own engine http://localhost:8001"));
    GV_AWAIT_THAT(count_workers(1, "://localhost", "url", ""), ==, 0);
    gv_lan_enter(&fleet.lan, 1);
    CU_ASSERT_EQUAL(
        gv_process_run(&vinectl, "vinectl",
                       ARGS("vinectl", "workers", "drain", "localhost:8001", "--no-wait")),
        0);
    gv_lan_leave(&fleet.lan);
    GV_AWAIT(is_ready(1));
    gv_hosts_close(&fleet);
}

/* A node lists its own engine only once it has joined. By then it could serve with another one. */
static void a_node_that_joins_slowly_is_never_ready_before_its_engine(void)
{
    gv_hosts_open_empty(&fleet, 5);
    start_node(0, LOCAL);
    start_engine(1, EXPOSED);
    for (size_t host = 2; host < 5; host++) {
        gv_lan_deafen(&fleet.lan, host, 0, true);
        start_node(host, ARGS("--mesh-sync-timeout-secs", "600", "--worker-urls",
                              "http://localhost:8000", "http://10.77.0.2:8000"));
        gv_test_outlast_ms(1000 * host);
        gv_lan_deafen(&fleet.lan, host, 0, false);
        GV_AWAIT(is_ready(host) ||
                 says(host, GV_HOSTS_HTTP_PORT, "/readiness", "its own engine http://localhost"));
        CU_ASSERT_FALSE_FATAL(is_ready(host));
        CU_ASSERT_FALSE(gv_process_has_said(&fleet.nodes[host].process, "node.ready"));
        start_engine(host, EXPOSED);
        GV_AWAIT(is_ready(host));
    }
    gv_hosts_close(&fleet);
}

GV_COARSE_VIRTUAL_SUITE("integration/netns_recipes",
                        GV_CASE(the_slurm_job_begins_its_work_when_all_engines_are_ready),
                        GV_CASE(a_rolling_update_of_the_daemon_set_stops_one_engine_at_a_time),
                        GV_CASE(a_node_that_joins_slowly_is_never_ready_before_its_engine),
                        GV_CASE(a_node_awaits_each_engine_of_its_host_that_is_not_drained))
