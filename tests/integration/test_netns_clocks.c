/*
 * test_netns_clocks.c - a clock that is set wrong while a node runs, a node that is paused for half
 * a minute, a full disk: each is reported, and the tries are equal again afterwards.
 *
 * Hosts are network namespaces (support/hosts.h). The full disk is a tmpfs of 64 KiB in a mount
 * namespace of this program. Skipped (exit code 77) without root.
 */
#define _GNU_SOURCE
#include "support/harness.h"
#include "support/hosts.h"

#include <errno.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/stat.h>

#define PAUSE_MS 30000

static void end_in_agreement(struct gv_hosts *hosts, uint64_t mended_at_ms)
{
    CU_ASSERT_TRUE(gv_hosts_await_agreement(hosts));
    printf("(agreement after %llu ms) ", (unsigned long long)(gv_test_now_ms() - mended_at_ms));
    CU_ASSERT_EQUAL(gv_hosts_vinectl(hosts, 0, "diff", "--deep"), 0);
    gv_hosts_close(hosts);
}

/* ---- clocks ------------------------------------------------------------------------------------
 */

static long offset_of_third(struct gv_hosts *hosts)
{
    return gv_hosts_number(hosts, 0, "/grapevine/v1/nodes", "\"name\":\"node-c\"",
                           "clock_offset_ms");
}

static bool is_seen(struct gv_hosts *hosts, long least_ms, long most_ms)
{
    long offset_ms = offset_of_third(hosts);
    return offset_ms >= least_ms && offset_ms <= most_ms;
}

/* Set the clock of a running router wrong, check what is reported, and set it right again. */
static void check_wrong_clock(long offset_ms, const char *words)
{
    struct gv_hosts hosts;
    gv_hosts_open_with_clock_error(&hosts, 0, ARGS("--max-clock-correction-secs", "0"));
    gv_hosts_chat_some(&hosts, 0, 0, 10);
    CU_ASSERT_TRUE_FATAL(gv_hosts_await_agreement(&hosts));
    gv_test_set_clock_error_ms(offset_ms);
    GV_AWAIT(is_seen(&hosts, offset_ms - 60000, offset_ms + 60000));
    CU_ASSERT_TRUE(gv_process_await(&hosts.nodes[0].process, "mesh.clocks_differ", NULL, 0));
    CU_ASSERT_TRUE(gv_process_await(&hosts.nodes[0].process, "alarm=clocks_differ", NULL, 0));
    gv_hosts_chat_some(&hosts, 0, 100, 10);
    gv_hosts_chat_some(&hosts, 2, 200, 10);
    /* The wrong clock is named, and vinectl does not report agreement. That takes the node's own
     * measurements of both peers, which it makes when their next digests come. */
    CU_ASSERT_TRUE(
        gv_process_await(&hosts.nodes[2].process, "differ node=node-c member=node-a", NULL, 0));
    CU_ASSERT_TRUE(
        gv_process_await(&hosts.nodes[2].process, "differ node=node-c member=node-b", NULL, 0));
    CU_ASSERT_EQUAL(gv_hosts_vinectl(&hosts, 0, "status", NULL), 1);
    CU_ASSERT_TRUE(gv_hosts_vinectl_said(words));
    GV_AWAIT(gv_hosts_vinectl(&hosts, 0, "top", NULL) == 1 &&
             gv_hosts_vinectl_said("who:  Node node-c by"));
    CU_ASSERT_FALSE(gv_hosts_vinectl_said("Node node-a: the clock"));
    CU_ASSERT_EQUAL(gv_hosts_vinectl(&hosts, 0, "doctor", NULL), 1);
    CU_ASSERT_TRUE(gv_hosts_vinectl_said("clock differs"));
    CU_ASSERT_EQUAL(gv_hosts_vinectl(&hosts, 0, "nodes", "--output=wide"), 1);
    CU_ASSERT_EQUAL(gv_hosts_vinectl(&hosts, 0, "diff", NULL), 1);

    uint64_t mended_at_ms = gv_test_now_ms();
    gv_test_set_clock_error_ms(0);
    GV_AWAIT(is_seen(&hosts, -20000, 20000));
    CU_ASSERT_TRUE(gv_hosts_await_agreement(&hosts));
    gv_hosts_chat_some(&hosts, 2, 300, 5); /* stamped with the right time, so all nodes accept it */
    end_in_agreement(&hosts, mended_at_ms);
}

static void a_clock_set_back_an_hour_is_reported_and_tries_agree_after_correction(void)
{
    check_wrong_clock(-3600000, "differs from the others'. Node node-c by -36");
}

static void a_clock_set_a_day_ahead_is_reported_and_tries_agree_after_correction(void)
{
    check_wrong_clock(86400000, "differs from the others'. Node node-c by +86");
}

/* ---- a pause -----------------------------------------------------------------------------------
 */

static void a_node_paused_for_30_s_synchronises_again(void)
{
    struct gv_hosts hosts;
    gv_hosts_open_with_clock_error(&hosts, 0, NULL);
    gv_hosts_chat_some(&hosts, 1, 0, 10);
    uint64_t until_ms = gv_test_now_ms() + PAUSE_MS;
    gv_process_signal(&hosts.nodes[2].process, SIGSTOP);
    CU_ASSERT_TRUE(gv_hosts_await_status(&hosts, 0, 2, "dead"));
    gv_hosts_chat_some(&hosts, 0, 100, 20);
    GV_AWAIT_THAT(gv_test_now_ms(), >=, until_ms);
    long deaths = gv_hosts_number(&hosts, 0, "/grapevine/v1/status", "", "deaths");
    uint64_t mended_at_ms = gv_test_now_ms();
    gv_process_signal(&hosts.nodes[2].process, SIGCONT);
    for (size_t i = 0; i < 3; i++) {
        CU_ASSERT_TRUE(gv_hosts_await_alive(&hosts, i, 3));
    }
    gv_hosts_chat_some(&hosts, 2, 200, 10);
    CU_ASSERT_TRUE(gv_hosts_await_agreement(&hosts));
    CU_ASSERT_FALSE(gv_process_has_said(&hosts.nodes[2].process, "mesh.clock_compensated"));
    /* After the pause it has declared nobody dead. */
    CU_ASSERT_EQUAL(gv_hosts_number(&hosts, 2, "/grapevine/v1/status", "", "deaths"), 0);
    CU_ASSERT_EQUAL(gv_hosts_number(&hosts, 0, "/grapevine/v1/status", "", "deaths"), deaths);
    end_in_agreement(&hosts, mended_at_ms);
}

/* ---- a full disk -------------------------------------------------------------------------------
 */

static bool fill(const char *dir)
{
    static const char block[4096];
    char path[400];
    (void)snprintf(path, sizeof path, "%s/ballast", dir);
    FILE *file = fopen(path, "we");
    bool full = false;
    while (file != NULL && !full) {
        full = fwrite(block, 1, sizeof block, file) != sizeof block || fflush(file) != 0;
    }
    if (file != NULL) {
        fclose(file);
    }
    return full && errno == ENOSPC;
}

/* Does the state file name the third node? */
static bool knows_the_third(const char *path)
{
    char text[4096];
    (void)gv_test_read(path, text, sizeof text);
    return strstr(text, " node-c") != NULL;
}

static void a_full_disk_is_reported_and_the_state_is_written_once_there_is_room(void)
{
    struct gv_hosts hosts;
    char dir[300];
    char state[320];
    char ballast[320];
    (void)snprintf(dir, sizeof dir, "%s/full", gv_test_folder());
    (void)snprintf(state, sizeof state, "%s/mesh.state", dir);
    (void)snprintf(ballast, sizeof ballast, "%s/ballast", dir);
    CU_ASSERT_EQUAL_FATAL(mkdir(dir, 0700), 0);
    if (unshare(CLONE_NEWNS) != 0 || mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0 ||
        mount("none", dir, "tmpfs", 0, "size=64k,mode=0700") != 0) {
        printf("(no disk of our own: %s: skipped) ", strerror(errno));
        return;
    }
    gv_hosts_open(&hosts, 3);
    CU_ASSERT_TRUE_FATAL(fill(dir));
    CU_ASSERT_TRUE_FATAL(gv_hosts_start(&hosts, 0, "10.77.0.2", ARGS("--state-dir", dir)));
    CU_ASSERT_TRUE(gv_process_await(&hosts.nodes[0].process, "state.unwritten", NULL, 0));
    CU_ASSERT_TRUE(gv_process_await(&hosts.nodes[0].process, "alarm=state_unwritten", NULL, 0));
    for (size_t i = 1; i < 3; i++) {
        CU_ASSERT_TRUE_FATAL(gv_hosts_start(&hosts, i, "10.77.0.1", NULL));
    }
    gv_hosts_await_whole(&hosts, 3);
    gv_hosts_chat_some(&hosts, 0, 0, 10);
    CU_ASSERT_TRUE(gv_hosts_await_agreement(&hosts));
    CU_ASSERT_FALSE(knows_the_third(state));
    GV_ASSERT_THAT(gv_hosts_number(&hosts, 0, "/grapevine/v1/status", "", "state_failed"), >=, 1);

    CU_ASSERT_EQUAL(unlink(ballast), 0);
    GV_AWAIT(knows_the_third(state));
    end_in_agreement(&hosts, gv_test_now_ms());
    CU_ASSERT_EQUAL(umount2(dir, MNT_DETACH), 0);
}

GV_VIRTUAL_SUITE("integration/netns_clocks",
                 GV_CASE(a_clock_set_back_an_hour_is_reported_and_tries_agree_after_correction),
                 GV_CASE(a_clock_set_a_day_ahead_is_reported_and_tries_agree_after_correction),
                 GV_CASE(a_node_paused_for_30_s_synchronises_again),
                 GV_CASE(a_full_disk_is_reported_and_the_state_is_written_once_there_is_room))
