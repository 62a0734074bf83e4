/*
 * test_netns_by_seed.c - under faults of the network that are drawn from a seed, real nodes agree
 * on every prompt if they are connected in any way. If a link is missing, `vinectl status` fails
 * and names the cause. Once the faults are over, the nodes agree and it succeeds.
 *
 * Each seed has two faults, and the first goes through all kinds in turn. GV_NETWORK_SEEDS=FROM..TO
 * runs other seeds than the first of each kind. The kernel retransmits in real time, so the suite
 * keeps that. Hosts are network namespaces (support/deployment.h). Skipped without root.
 */
#define _GNU_SOURCE
#include "grapevine/base/prng.h"
#include "support/deployment.h"
#include "support/harness.h"
#include "support/lan_delay.h"

#include <sys/wait.h>

#define PROMPTS 200
#define FAULTS  2

enum kind {
    CUT,
    ONE_WAY,
    LOSS,
    NO_TCP,
    NO_UDP,
    SMALL_MTU,
    NAT,
    DELAY,
    REUSED_ADDRESS,
    CLONE,
    KIND_COUNT
};

static const struct {
    const char *name;
    const char *match; /* the packets that are dropped */
    const char *cause; /* what `status` says; NULL: the nodes can still connect */
} kinds[KIND_COUNT] = {
    [CUT] = {"cut", "", "Neither TCP nor UDP"},
    [ONE_WAY] = {"one-way", "", "Neither TCP nor UDP"},
    [LOSS] = {"loss", "-m statistic --mode random --probability 0.1", NULL},
    [NO_TCP] = {"no-tcp", "-p tcp -m multiport --ports 39527", "TCP does not pass"},
    [NO_UDP] = {"no-udp", "-p udp", NULL},
    [SMALL_MTU] = {"mtu", "-m length --length 1401:", "Large packets are lost"},
    [NAT] = {"nat", NULL, NULL},
    [DELAY] = {"delay", NULL, NULL},
    [REUSED_ADDRESS] = {"reused-address", NULL, NULL},
    [CLONE] = {"clone", NULL, NULL},
};

struct fault {
    enum kind kind;
    size_t host, peer; /* `peer` equals `host` if the fault is between it and all others */
    bool is_from_start;
};

static struct gv_deployment cluster;
static struct gv_prng prng;
static struct fault faults[FAULTS];
static size_t node_count; /* the host behind them is for strangers and clones */
static pid_t cable;
static struct gv_process stranger;

static bool has_fault(enum kind kind, size_t host)
{
    for (size_t i = 0; i < FAULTS; i++) {
        if (faults[i].kind == kind && faults[i].host == host) {
            return true;
        }
    }
    return false;
}

static void draw(uint64_t seed)
{
    gv_prng_init(&prng, seed);
    node_count = 3 + gv_prng_below(&prng, 3);
    printf("seed %u, %zu nodes:", (unsigned)seed, node_count);
    for (size_t i = 0; i < FAULTS; i++) {
        struct fault *fault = &faults[i];
        uint64_t step = i == 0 ? 0 : 1 + gv_prng_below(&prng, KIND_COUNT - 1);
        fault->kind = (enum kind)((seed + step) % KIND_COUNT);
        fault->host = gv_prng_below(&prng, node_count);
        fault->peer = gv_prng_below(&prng, node_count);
        if (i > 0 && kinds[fault->kind].match == NULL && fault->host == faults[0].host) {
            fault->host = (fault->host + 1) % node_count; /* one interface takes one such change */
        }
        fault->is_from_start = fault->kind == NAT || fault->kind == DELAY ||
                               (kinds[fault->kind].match != NULL && gv_prng_below(&prng, 2) == 0);
        printf(" %s %zu-%zu%s", kinds[fault->kind].name, fault->host, fault->peer,
               fault->is_from_start ? " from the start" : "");
    }
    printf("\n");
}

static void start(size_t host, const char *const *flags)
{
    CU_ASSERT_TRUE_FATAL(gv_deployment_start(&cluster, host, flags));
}

static bool hits(const struct fault *fault, size_t a, size_t b)
{
    return a != b && fault->host == a && (fault->peer == b || fault->peer == a);
}

static bool has_link(size_t a, size_t b)
{
    for (size_t i = 0; i < FAULTS; i++) {
        if (kinds[faults[i].kind].cause != NULL &&
            (hits(&faults[i], a, b) || hits(&faults[i], b, a))) {
            return false;
        }
    }
    return true;
}

static bool are_all_connected(void)
{
    uint64_t reached = 1;
    for (size_t step = 0; step < node_count * node_count * node_count; step++) {
        size_t a = step % node_count;
        size_t b = step / node_count % node_count;
        reached |= (reached >> a & 1) != 0 && has_link(a, b) ? UINT64_C(1) << b : 0;
    }
    return reached == (UINT64_C(1) << node_count) - 1;
}

static void drop_packets(const struct fault *fault)
{
    for (size_t peer = 0; peer < node_count; peer++) {
        if (!hits(fault, fault->host, peer)) {
            continue;
        }
        gv_deployment_drop(&cluster, fault->host, peer, kinds[fault->kind].match);
        if (fault->kind != ONE_WAY && fault->kind != LOSS) {
            gv_deployment_drop(&cluster, peer, fault->host, kinds[fault->kind].match);
        }
    }
}

/* The copy of a machine boots beside the original. A stranger may have the usual ports. */
static void boot_clone(size_t original)
{
    static const char seed[] = GV_DEPLOYMENT_NAME ":39527";
    char command[700];
    (void)snprintf(command, sizeof command, "cp -a '%s/%zu' '%s/%zu'", cluster.folder, original,
                   cluster.folder, node_count);
    gv_lan_run(&cluster.lan, node_count, command);
    (void)gv_deployment_start(&cluster, node_count,
                              ARGS("--node-name", cluster.nodes[original].name, "--port", "30001",
                                   "--prometheus-port", "29001", "--mesh-port", "39528", "--seeds",
                                   seed));
    CU_ASSERT_EQUAL(gv_process_wait(&cluster.nodes[node_count].process), 1);
    CU_ASSERT_TRUE(gv_process_has_said(&cluster.nodes[node_count].process, "mesh.conflict"));
}

/* A node leaves, and one of another cluster with the same keys gets its address. */
static void reuse_address(void)
{
    char state[300];
    struct gv_world_node *node = &cluster.nodes[node_count];
    (void)snprintf(state, sizeof state, "%s/stranger", cluster.folder);
    start(node_count, ARGS("--state-dir", state));
    gv_deployment_await_whole(&cluster, (int)node_count + 1);
    CU_ASSERT_EQUAL(gv_process_stop(&node->process), 0);
    (void)snprintf(state, sizeof state, "%s/staging", cluster.folder);
    start(node_count, ARGS("--state-dir", state, "--seeds", "staging.cluster.internal",
                           "--worker-urls", "http://10.77.0.254:9009"));
    CU_ASSERT_TRUE_FATAL(gv_process_await(&node->process, "mesh.stranger", NULL, 0));
    stranger = node->process;
    node->process.pid = 0;
}

static void cause(const struct fault *fault)
{
    if (kinds[fault->kind].match != NULL) {
        drop_packets(fault);
    } else if (fault->kind == NAT) {
        gv_deployment_hide(&cluster, fault->host);
    } else if (fault->kind == DELAY) {
        cable = gv_lan_delay(&cluster.lan, fault->host, 20 + gv_prng_below(&prng, 130));
        GV_ASSERT_THAT_FATAL(cable, >, 0);
    } else if (fault->kind == CLONE) {
        boot_clone(fault->host);
    } else {
        reuse_address();
    }
}

static bool said(const char *words)
{
    return gv_process_has_said(&cluster.vinectl, words);
}

/* Two faults on one link may hide each other, so one cause is enough. A node that no link leads to
 * is named as such, since nothing can be measured of it. */
static bool fails_with_a_cause(void)
{
    gv_test_outlast_ms(500);
    bool fails = gv_deployment_vinectl(&cluster, ARGS("-o", "wide", "status")) > 0;
    bool is_named = !are_all_connected() &&
                    (said("The cluster is partitioned") || said("cannot join each other"));
    for (size_t i = 0; i < FAULTS; i++) {
        const char *words = kinds[faults[i].kind].cause;
        is_named = is_named || (words != NULL && said(words)) ||
                   (faults[i].kind == NO_UDP && said(kinds[CUT].cause)) ||
                   (faults[i].kind == NAT && said("cannot connect to the addresses"));
    }
    return fails && is_named;
}

static bool agrees(void)
{
    gv_test_outlast_ms(200);
    return gv_deployment_agrees(&cluster, 0, PROMPTS);
}

static bool passes_status(void)
{
    gv_test_outlast_ms(500);
    return gv_deployment_vinectl(&cluster, ARGS("status")) == 0;
}

static void send_prompts(void)
{
    for (size_t host = 0; host < node_count; host++) {
        gv_deployment_chat(&cluster, host, PROMPTS + (int)host, true);
    }
    for (int seed = 0; seed < PROMPTS;) {
        size_t host = gv_prng_below(&prng, node_count);
        /* Behind the long cable, each request takes a round trip. */
        if (!has_fault(DELAY, host) || gv_prng_below(&prng, 10) == 0) {
            gv_deployment_chat(&cluster, host, seed++, false);
        }
    }
}

static void start_under_faults(void)
{
    bool is_split = false;
    gv_deployment_open(&cluster, node_count + 1, node_count);
    for (size_t i = 0; i < FAULTS; i++) {
        if (faults[i].is_from_start) {
            cause(&faults[i]);
            is_split = is_split || kinds[faults[i].kind].cause != NULL;
        }
    }
    for (size_t host = 0; host < node_count; host++) {
        start(host, NULL);
    }
    for (size_t host = 0; host < node_count; host++) {
        GV_AWAIT_THAT(gv_deployment_get(&cluster, host, "/readiness").status, ==, 200);
    }
    if (!is_split) {
        gv_deployment_await_whole(&cluster, (int)node_count);
    }
    for (size_t i = 0; i < FAULTS; i++) {
        if (!faults[i].is_from_start) {
            cause(&faults[i]);
        }
    }
}

static void report(const char *what, uint64_t since_ms)
{
    printf("    %s after %.1f s\n", what, (double)(gv_test_now_ms() - since_ms) / 1000);
}

static void run_seed(uint64_t seed)
{
    draw(seed);
    start_under_faults();
    send_prompts();
    uint64_t sent_at_ms = gv_test_now_ms();
    if (are_all_connected()) {
        GV_AWAIT(agrees());
        report("agree", sent_at_ms);
    }
    if (kinds[faults[0].kind].cause != NULL || kinds[faults[1].kind].cause != NULL) {
        GV_AWAIT(fails_with_a_cause());
        report("cause named", sent_at_ms);
    }
    gv_deployment_heal(&cluster);
    uint64_t healed_at_ms = gv_test_now_ms();
    GV_AWAIT(agrees());
    GV_AWAIT(passes_status());
    report("healed", healed_at_ms);
    for (size_t host = 0; host < node_count; host++) {
        struct gv_reply reply = gv_deployment_get(&cluster, host, "/grapevine/v1/workers");
        CU_ASSERT_PTR_NULL(strstr(reply.body, ":9009"));
    }
    if (cable > 0) {
        (void)kill(cable, SIGKILL);
        (void)waitpid(cable, NULL, 0);
        cable = 0;
    }
    gv_process_kill(&stranger);
    gv_deployment_close(&cluster);
}

static void nodes_agree_or_status_names_the_cause(void)
{
    const char *given = getenv("GV_NETWORK_SEEDS");
    char *rest = NULL;
    uint64_t first = given != NULL ? strtoull(given, &rest, 10) : 0;
    uint64_t last = given == NULL     ? KIND_COUNT - 1
                    : rest[0] == '\0' ? first
                                      : strtoull(rest + 2, NULL, 10);
    for (uint64_t seed = first; seed <= last; seed++) {
        run_seed(seed);
    }
}

GV_SUITE("integration/netns_by_seed", GV_CASE(nodes_agree_or_status_names_the_cause))
