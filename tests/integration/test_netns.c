/*
 * test_netns.c - the mesh between real hosts: disconnected cables, one-way failures, paused and
 * killed processes, wrong clocks, peers without a key. Each test ends with equal tries on all nodes
 * or with a logged refusal.
 *
 * Every host is a network namespace (support/lan.h) with a router and two engines of its own. The
 * engines have the same addresses on all hosts, http://127.0.0.1:9001 and :9002, so that a router
 * that is cut off can still serve. Skipped (exit code 77) without root.
 */
#define _GNU_SOURCE
#include "support/harness.h"
#include "support/hosts.h"

#include <arpa/inet.h>
#include <errno.h>
#include <sys/stat.h>

#define DEATH_BOUND_MS 15000 /* until an unreachable host is dead; measured: under 3 s */
#define HEAL_BOUND_MS  30000 /* all digests equal after the cable is back; measured: under 4 s */
#define PROVE_BOUND_MS 20000 /* until a silent peer is disconnected; the limit is 5 s */
#define FIRST          "http://127.0.0.1:9001"
#define SECOND         "http://127.0.0.1:9002"

/* ---- three hosts, one seed ---------------------------------------------------------------------
 */

static void start_three(struct gv_hosts *hosts)
{
    gv_hosts_open(hosts, 3);
    for (size_t i = 0; i < 3; i++) {
        CU_ASSERT_TRUE_FATAL(gv_hosts_start(hosts, i, "10.77.0.1", NULL));
    }
    gv_hosts_await_whole(hosts, 3);
}

static void end_in_agreement(struct gv_hosts *hosts, uint64_t healed_at_ms)
{
    CU_ASSERT_TRUE(gv_hosts_await_agreement(hosts));
    uint64_t took_ms = gv_test_now_ms() - healed_at_ms;
    GV_ASSERT_THAT(took_ms, <=, HEAL_BOUND_MS);
    printf("(agreement after %llu ms) ", (unsigned long long)took_ms);
    CU_ASSERT_EQUAL(gv_hosts_vinectl(hosts, 0, "diff", "--deep"), 0);
    gv_hosts_close(hosts);
}

static void three_hosts_find_each_other_through_one_seed(void)
{
    struct gv_hosts hosts;
    start_three(&hosts);
    for (size_t i = 0; i < 3; i++) {
        gv_hosts_chat_some(&hosts, i, 10 * (int)i, 10);
    }
    CU_ASSERT_TRUE(gv_hosts_await_agreement(&hosts));
    /* On a busy machine, a node is suspected for a moment now and then. */
    GV_AWAIT_THAT(gv_hosts_vinectl(&hosts, 1, "status", NULL), ==, 0);
    end_in_agreement(&hosts, gv_test_now_ms());
}

/* ---- cables ------------------------------------------------------------------------------------
 */

static bool is_in_flight_there(struct gv_hosts *hosts, long wanted)
{
    for (size_t i = 0; i < 2; i++) {
        long sum = 0;
        for (const char *const *url = ARGS(FIRST, SECOND); *url; url++) {
            sum += gv_hosts_number(hosts, i, "/grapevine/v1/workers", *url, "in_flight");
        }
        if (sum != wanted) {
            return false;
        }
    }
    return true;
}

static void an_unreachable_host_is_declared_dead_without_load_and_rejoins(void)
{
    struct gv_hosts hosts;
    start_three(&hosts);
    gv_hosts_chat_some(&hosts, 0, 0, 10);
    CU_ASSERT_TRUE_FATAL(gv_hosts_await_agreement(&hosts));
    gv_hosts_fault(&hosts, 2, "{\"kind\":\"hang_before_head\",\"count\":8}");
    int asking = gv_hosts_chat_begin(&hosts, 2, 500);
    GV_ASSERT_THAT_FATAL(asking, >=, 0);
    GV_AWAIT(is_in_flight_there(&hosts, 1));

    gv_lan_cut(&hosts.lan, 2, true);
    uint64_t cut_at_ms = gv_test_now_ms();
    for (size_t i = 0; i < 2; i++) {
        CU_ASSERT_TRUE(gv_hosts_await_status(&hosts, i, 2, "dead"));
    }
    uint64_t took_ms = gv_test_now_ms() - cut_at_ms;
    GV_ASSERT_THAT(took_ms, <=, DEATH_BOUND_MS);
    printf("(dead after %llu ms) ", (unsigned long long)took_ms);
    GV_AWAIT(is_in_flight_there(&hosts, 0));
    close(asking);

    uint64_t healed_at_ms = gv_test_now_ms();
    gv_lan_cut(&hosts.lan, 2, false);
    for (size_t i = 0; i < 3; i++) {
        CU_ASSERT_TRUE(gv_hosts_await_alive(&hosts, i, 3));
    }
    end_in_agreement(&hosts, healed_at_ms);
}

static void both_sides_of_a_partition_serve_requests_and_merge_afterwards(void)
{
    struct gv_hosts hosts;
    start_three(&hosts);
    gv_hosts_chat_some(&hosts, 0, 0, 10);
    CU_ASSERT_TRUE_FATAL(gv_hosts_await_agreement(&hosts));
    gv_lan_cut(&hosts.lan, 2, true);
    CU_ASSERT_TRUE(gv_hosts_await_alive(&hosts, 0, 2));
    CU_ASSERT_TRUE(gv_hosts_await_alive(&hosts, 2, 1));
    CU_ASSERT_EQUAL(gv_hosts_vinectl(&hosts, 0, "reachability", "--timeout=1"), 4);
    gv_hosts_chat_some(&hosts, 0, 100, 20);
    gv_hosts_chat_some(&hosts, 1, 200, 20);
    gv_hosts_chat_some(&hosts, 2, 300, 20);
    /* A worker is removed on one side while the other still uses it; it must stay removed. */
    CU_ASSERT_EQUAL(gv_hosts_remove_worker(&hosts, 0, SECOND), 202);
    gv_hosts_chat_some(&hosts, 2, 400, 20);

    uint64_t healed_at_ms = gv_test_now_ms();
    gv_lan_cut(&hosts.lan, 2, false);
    for (size_t i = 0; i < 3; i++) {
        CU_ASSERT_TRUE(gv_hosts_await_alive(&hosts, i, 3));
    }
    for (size_t i = 0; i < 3; i++) {
        CU_ASSERT_TRUE(gv_hosts_await_without(&hosts, i, SECOND));
        GV_ASSERT_THAT(gv_hosts_number(&hosts, i, "/grapevine/v1/workers", FIRST, "blocks"), >, 0);
    }
    end_in_agreement(&hosts, healed_at_ms);
}

static long probes_sent(struct gv_hosts *hosts, size_t host)
{
    return gv_hosts_number(hosts, host, "/grapevine/v1/status", "", "probes_sent");
}

static void a_one_way_link_failure_declares_no_reachable_node_dead(void)
{
    struct gv_hosts hosts;
    start_three(&hosts);
    gv_lan_deafen(&hosts.lan, 0, 2, true);
    gv_hosts_chat_some(&hosts, 0, 0, 10);
    gv_hosts_chat_some(&hosts, 2, 100, 10);
    /* Wait for several unanswered probes each way, which would be enough to declare a death. */
    long first = probes_sent(&hosts, 0);
    long third = probes_sent(&hosts, 2);
    GV_AWAIT(probes_sent(&hosts, 0) >= first + 16 && probes_sent(&hosts, 2) >= third + 16);
    long whole = gv_hosts_number(&hosts, 1, "/grapevine/v1/status", "\"forest\"", "entries");
    long heard = gv_hosts_number(&hosts, 2, "/grapevine/v1/status", "\"forest\"", "entries");
    printf("(%ld of %ld entries on the deaf side) ", heard, whole);
    for (size_t i = 0; i < 3; i++) {
        CU_ASSERT_EQUAL(gv_hosts_number(&hosts, i, "/grapevine/v1/status", "", "deaths"), 0);
    }
    uint64_t healed_at_ms = gv_test_now_ms();
    gv_lan_deafen(&hosts.lan, 0, 2, false);
    for (size_t i = 0; i < 3; i++) {
        CU_ASSERT_TRUE(gv_hosts_await_alive(&hosts, i, 3));
    }
    end_in_agreement(&hosts, healed_at_ms);
}

/* ---- processes ---------------------------------------------------------------------------------
 */

static void a_paused_node_does_not_restore_a_removed_worker(void)
{
    struct gv_hosts hosts;
    start_three(&hosts);
    gv_hosts_chat_some(&hosts, 1, 0, 20);
    CU_ASSERT_TRUE_FATAL(gv_hosts_await_agreement(&hosts));
    gv_process_signal(&hosts.nodes[1].process, SIGSTOP);
    CU_ASSERT_TRUE(gv_hosts_await_status(&hosts, 0, 1, "dead"));
    CU_ASSERT_EQUAL(gv_hosts_remove_worker(&hosts, 0, SECOND), 202);
    CU_ASSERT_TRUE(gv_hosts_await_without(&hosts, 2, SECOND));
    uint64_t healed_at_ms = gv_test_now_ms();
    gv_process_signal(&hosts.nodes[1].process, SIGCONT);
    for (size_t i = 0; i < 3; i++) {
        CU_ASSERT_TRUE(gv_hosts_await_alive(&hosts, i, 3));
        CU_ASSERT_TRUE(gv_hosts_await_without(&hosts, i, SECOND));
    }
    CU_ASSERT_TRUE(gv_hosts_await_agreement(&hosts));
    gv_hosts_chat_some(&hosts, 1, 100, 10);
    for (size_t i = 0; i < 3; i++) {
        CU_ASSERT_TRUE(gv_hosts_await_without(&hosts, i, SECOND));
    }
    end_in_agreement(&hosts, healed_at_ms);
}

/* Does the state file name two other members? */
static bool remembers_two(const char *path)
{
    char text[4096];
    (void)gv_test_read(path, text, sizeof text);
    const char *first = strstr(text, "\nmember ");
    return first != NULL && strstr(first + 1, "\nmember ") != NULL;
}

static void nodes_killed_together_rejoin_from_their_saved_members(void)
{
    struct gv_hosts hosts;
    char dirs[3][200];
    char path[700];
    gv_hosts_open(&hosts, 3);
    for (size_t i = 0; i < 3; i++) {
        snprintf(dirs[i], sizeof dirs[i], "%s/state-%zu-%ld", gv_test_folder(), i, (long)getpid());
        CU_ASSERT_TRUE_FATAL(gv_hosts_start(&hosts, i, "10.77.0.1", ARGS("--state-dir", dirs[i])));
    }
    for (size_t i = 0; i < 3; i++) {
        snprintf(path, sizeof path, "%s/mesh.state", dirs[i]);
        CU_ASSERT_TRUE_FATAL(gv_hosts_await_alive(&hosts, i, 3));
        GV_AWAIT(remembers_two(path));
    }
    for (size_t i = 0; i < 3; i++) {
        gv_process_kill(&hosts.nodes[i].process);
    }
    for (size_t i = 0; i < 3; i++) { /* the seed is a name that does not exist */
        CU_ASSERT_TRUE_FATAL(
            gv_hosts_start(&hosts, i, "nowhere.mesh.internal", ARGS("--state-dir", dirs[i])));
    }
    for (size_t i = 0; i < 3; i++) {
        CU_ASSERT_TRUE(gv_hosts_await_alive(&hosts, i, 3));
        CU_ASSERT_TRUE(gv_hosts_await_ready(&hosts, i));
    }
    end_in_agreement(&hosts, gv_test_now_ms());
}

/* ---- peers without a key
 * ---------------------------------------------------------------------------------
 */

static int connect_mesh(struct gv_hosts *hosts, size_t from, size_t to)
{
    struct sockaddr_in addr = {.sin_family = AF_INET, .sin_port = htons(GV_HOSTS_MESH_PORT)};
    inet_pton(AF_INET, gv_lan_address(to), &addr.sin_addr);
    gv_lan_enter(&hosts->lan, from);
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    gv_lan_leave(&hosts->lan);
    CU_ASSERT_EQUAL_FATAL(connect(fd, (const struct sockaddr *)&addr, sizeof addr), 0);
    return fd;
}

struct stranger {
    int fd;
    const uint8_t *words; /* sent one byte a second; NULL: nothing */
    size_t len, sent;
    uint64_t next_at_ms;
    bool is_shut_out;
};

static void step(struct stranger *stranger)
{
    char answer[64];
    ssize_t got = recv(stranger->fd, answer, sizeof answer, MSG_DONTWAIT);
    if (got == 0 || (got < 0 && errno != EAGAIN)) {
        stranger->is_shut_out = true;
    } else if (stranger->sent < stranger->len && gv_test_now_ms() >= stranger->next_at_ms) {
        stranger->next_at_ms = gv_test_now_ms() + 1000;
        (void)send(stranger->fd, stranger->words + stranger->sent++, 1, MSG_NOSIGNAL);
    }
}

struct strangers {
    struct stranger items[3];
};

static bool are_shut_out(void *owner)
{
    struct strangers *strangers = owner;
    bool all = true;
    for (size_t i = 0; i < 3; i++) {
        if (!strangers->items[i].is_shut_out) {
            step(&strangers->items[i]);
        }
        all = all && strangers->items[i].is_shut_out;
    }
    return all;
}

static void unauthenticated_peers_are_disconnected_and_counted(void)
{
    static const uint8_t opening[] = {0,  0,  0,  200, 1,  0,  1,  2,  3,  4,  5,  6,  7,  8,  9,
                                      10, 11, 12, 13,  14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24};
    static const char garbage[] = "GET / HTTP/1.1\r\nHost: mesh\r\n\r\n";
    struct gv_hosts hosts;
    start_three(&hosts);
    long before = gv_hosts_number(&hosts, 2, "/grapevine/v1/status", "", "refused_handshake");
    struct strangers strangers = {.items = {{.words = opening, .len = sizeof opening}, {.fd = 0}}};
    for (size_t i = 0; i < 3; i++) {
        strangers.items[i].fd = connect_mesh(&hosts, 0, 2);
    }
    GV_ASSERT_THAT(send(strangers.items[2].fd, garbage, sizeof garbage - 1, MSG_NOSIGNAL), >, 0);
    gv_hosts_chat_some(&hosts, 2, 0, 10);
    CU_ASSERT_TRUE(gv_test_await(are_shut_out, &strangers, PROVE_BOUND_MS));
    for (size_t i = 0; i < 3; i++) {
        close(strangers.items[i].fd);
    }
    GV_AWAIT_THAT(gv_hosts_number(&hosts, 2, "/grapevine/v1/status", "", "refused_handshake"), ==,
                  before + 3);
    for (size_t i = 0; i < 3; i++) {
        CU_ASSERT_EQUAL(gv_hosts_number(&hosts, i, "/grapevine/v1/status", "", "deaths"), 0);
        CU_ASSERT_TRUE(gv_hosts_await_alive(&hosts, i, 3));
    }
    end_in_agreement(&hosts, gv_test_now_ms());
}

/* ---- clocks ------------------------------------------------------------------------------------
 */

static bool says_clocks_differ(struct gv_hosts *hosts, size_t host)
{
    return gv_process_await(&hosts->nodes[host].process, "mesh.clocks_differ", NULL, 0);
}

static long refused_stamps(struct gv_hosts *hosts, size_t host)
{
    return gv_hosts_number(hosts, host, "/grapevine/v1/status", "", "refused_stamps");
}

static long entries(struct gv_hosts *hosts, size_t host)
{
    return gv_hosts_number(hosts, host, "/grapevine/v1/status", "\"forest\"", "entries");
}

/* Do the first two nodes have as many entries? */
static bool two_are_equal(struct gv_hosts *hosts)
{
    return entries(hosts, 0) > 0 && entries(hosts, 0) == entries(hosts, 1);
}

/* Start two routers with the right time and one with another, and send requests. */
static void start_apart(struct gv_hosts *hosts, int64_t error_ms)
{
    gv_hosts_open_with_clock_error(hosts, error_ms, ARGS("--max-clock-correction-secs", "0"));
    gv_hosts_chat_some(hosts, 0, 0, 10);
    gv_hosts_chat_some(hosts, 2, 100, 10);
}

static void a_node_with_a_late_clock_refuses_newer_stamps(void)
{
    struct gv_hosts hosts;
    start_apart(&hosts, -3600000);
    CU_ASSERT_TRUE(says_clocks_differ(&hosts, 2));
    GV_AWAIT_THAT(refused_stamps(&hosts, 2), >=, 10);
    GV_AWAIT(two_are_equal(&hosts));
    CU_ASSERT_EQUAL(refused_stamps(&hosts, 0) + refused_stamps(&hosts, 1), 0);
    CU_ASSERT_EQUAL(gv_hosts_chat(&hosts, 2, 200), 200);
    gv_hosts_close(&hosts);
}

static void a_node_with_an_early_clock_changes_no_other_clock(void)
{
    struct gv_hosts hosts;
    start_apart(&hosts, 86400000);
    CU_ASSERT_TRUE(says_clocks_differ(&hosts, 0));
    CU_ASSERT_TRUE(says_clocks_differ(&hosts, 1));
    CU_ASSERT_EQUAL(refused_stamps(&hosts, 2), 0);
    GV_AWAIT(two_are_equal(&hosts));
    long before = entries(&hosts, 0);
    gv_hosts_chat_some(&hosts, 1, 200, 10); /* still stamped with the right time */
    GV_AWAIT(two_are_equal(&hosts));
    GV_ASSERT_THAT(entries(&hosts, 0), >, before);
    gv_hosts_close(&hosts);
}

GV_VIRTUAL_SUITE("integration/netns", GV_CASE(three_hosts_find_each_other_through_one_seed),
                 GV_CASE(an_unreachable_host_is_declared_dead_without_load_and_rejoins),
                 GV_CASE(both_sides_of_a_partition_serve_requests_and_merge_afterwards),
                 GV_CASE(a_one_way_link_failure_declares_no_reachable_node_dead),
                 GV_CASE(a_paused_node_does_not_restore_a_removed_worker),
                 GV_CASE(nodes_killed_together_rejoin_from_their_saved_members),
                 GV_CASE(unauthenticated_peers_are_disconnected_and_counted),
                 GV_CASE(a_node_with_a_late_clock_refuses_newer_stamps),
                 GV_CASE(a_node_with_an_early_clock_changes_no_other_clock))
