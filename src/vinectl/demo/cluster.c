/*
 * cluster.c - see cluster.h. The engines have the first slots of children.h, and the nodes the
 * rest.
 */
#include "vinectl/demo/cluster.h"

#include "vinectl/demo/scratch.h"
#include "vinectl/request.h"
#include "vinectl/visible.h"

#include "grapevine/net/bind_test.h"
#include "grapevine/net/loop.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>

#define FIRST_PORT       30000
#define FIRST_ADMIN_PORT 29000
#define OWN_WORDS_MAX    64 /* of a command line, without the user's options */
#define URL_BYTES        (sizeof DEMO_URL + DEMO_PORT_BYTES)
#define POLL_MS          50
#define READY_S          60
#define RESTART_S        10 /* long enough to see the gap on the dashboard */

static_assert(DEMO_ENGINES + DEMO_NODES == CHILDREN_MAX, "each program has a slot");

const char *const demo_node_names[DEMO_NODES] = {"vine-a", "vine-b", "vine-c"};

static const char answer[] =
    "This response comes from a simulated engine, which says the same to any prompt.\n"
    "Like a real one, it needs time for each token, and keeps prompts in a cache.\n"
    "The nodes in front of it are real. They send a prompt to the engine that has\n"
    "it cached, and if that engine dies, they let another one finish the response.";

/* ---- starting ---- */

/* Append words to an array that ends with NULL, and has room for them. */
#define ADD(argv, ...) add_words(argv, (const char *const[]){__VA_ARGS__, NULL})

static void add_words(const char **argv, const char *const *words)
{
    while (*argv != NULL) {
        argv += 1;
    }
    while (*words != NULL) {
        *argv++ = *words++;
    }
}

/* Copy the port of the address that follows `label` in a program's first line. */
static bool read_port(const char *line, const char *label, char port[DEMO_PORT_BYTES])
{
    const char *found = strstr(line, label);
    char address[GV_ADDR_TEXT_BYTES];
    if (found != NULL && sscanf(found + strlen(label), "%55s", address) == 1) {
        const char *colon = strrchr(address, ':');
        if (colon != NULL && sscanf(colon, ":%5[0-9]", port) == 1) {
            return true;
        }
    }
    print_error("a process has printed '%s' instead of its addresses", line);
    return false;
}

struct demo_role cluster_role(const struct cluster *cluster, size_t index)
{
    if (!cluster->has_pools) {
        return (struct demo_role){"regular", "--worker-urls"};
    }
    return index < DEMO_ENGINES / 2 ? (struct demo_role){"prefill", "--prefill"}
                                    : (struct demo_role){"decode", "--decode"};
}

static bool start_engine(struct cluster *cluster, size_t index)
{
    char *port = cluster->engine_ports[index];
    const char *argv[OWN_WORDS_MAX] = {cluster->engine_program};
    ADD(argv, "--host", DEMO_HOST, "--port", port[0] != '\0' ? port : "0");
    ADD(argv, "--model", DEMO_MODEL, "--answer", answer);
    ADD(argv, "--role", cluster_role(cluster, index).name);
    ADD(argv, "--bootstrap-port", "0");
    ADD(argv, "--capacity-tokens", "1000000", "--prefill-tps", "12000", "--decode-ms", "20");
    /* These are the flags that vinectl doctor wants of a real vLLM. */
    ADD(argv, "--kind", "vllm", "--kv-events", "0", "--enable-prompt-tokens-details",
        "--enable-prompt-token-ids");
    char line[CHILD_LINE_BYTES];
    return children_start(index, argv, line) == 0 && read_port(line, " ready on ", port);
}

/* Returns as children_start() does. A node that has run before gets its old ports instead of those
 * of `wanted`, and instead of any in the user's options. */
static int start_node(struct cluster *cluster, size_t index, const struct demo_node *wanted)
{
    struct demo_node *node = &cluster->nodes[index];
    char urls[DEMO_ENGINES][URL_BYTES];
    char seeds[DEMO_NODES][URL_BYTES];
    const char **argv = new_array(OWN_WORDS_MAX + cluster->option_count, sizeof *argv);
    ADD(argv, cluster->node_program, "--node-name", demo_node_names[index], "--threads", "1");
    ADD(argv, "--host", DEMO_HOST, "--port", wanted->port);
    ADD(argv, "--prometheus-host", DEMO_HOST, "--prometheus-port", wanted->admin_port);
    ADD(argv, "--enable-mesh", "--mesh-host", DEMO_HOST, "--mesh-port", "0");
    for (size_t i = 0; i < cluster->engine_count; i++) {
        snprintf(urls[i], URL_BYTES, DEMO_URL "%s", cluster->engine_ports[i]);
        ADD(argv, cluster_role(cluster, i).node_flag, urls[i]);
    }
    if (cluster->has_pools) {
        ADD(argv, "--pd-disaggregation");
    }
    for (size_t i = 0; i < DEMO_NODES; i++) {
        if (i != index && cluster->nodes[i].mesh_port[0] != '\0') {
            snprintf(seeds[i], URL_BYTES, DEMO_HOST ":%s", cluster->nodes[i].mesh_port);
            ADD(argv, "--seeds", seeds[i]);
        }
    }
    ADD(argv, "--decision-headers", "--drain-settle-secs", "0", "--log-level", "warn");
    for (size_t i = 0; i < cluster->option_count; i++) {
        ADD(argv, cluster->options[i]);
    }
    if (node->port[0] != '\0') {
        ADD(argv, "--port", node->port, "--prometheus-port", node->admin_port);
        ADD(argv, "--mesh-port", node->mesh_port);
    }
    char line[CHILD_LINE_BYTES];
    int code = children_start(DEMO_ENGINES + index, argv, line);
    free(argv);
    if (code != 0) {
        return code;
    }
    bool listens = read_port(line, " http=", node->port) &&
                   read_port(line, " metrics=", node->admin_port) &&
                   read_port(line, " mesh=", node->mesh_port);
    return listens ? 0 : OUTCOME_USAGE;
}

/* Write `usual` if that port is free, and otherwise 0, for which the kernel chooses one. */
static void choose_port(size_t usual, char port[DEMO_PORT_BYTES])
{
    struct gv_addr addr;
    bool is_free = gv_addr_parse(gv_slice_text(DEMO_HOST), (uint16_t)usual, &addr) == GV_OK &&
                   gv_bind_test(&addr) == GV_OK;
    snprintf(port, DEMO_PORT_BYTES, "%u", is_free ? addr.port : 0U);
}

static enum outcome start_new_node(struct cluster *cluster, size_t index)
{
    struct demo_node wanted;
    choose_port(FIRST_PORT + index, wanted.port);
    choose_port(FIRST_ADMIN_PORT + index, wanted.admin_port);
    int code = start_node(cluster, index, &wanted);
    if (code == EXIT_FAILURE) {
        /* Another demo may have taken a port since the test. */
        code = start_node(cluster, index, &(struct demo_node){.port = "0", .admin_port = "0"});
    }
    if (code == 0) {
        return OUTCOME_OK;
    }
    print_error("the node %s did not start", demo_node_names[index]);
    return code == OUTCOME_USAGE ? OUTCOME_USAGE : OUTCOME_DEGRADED;
}

/* ---- waiting until it is ready ---- */

/* The response, in `scratch`, or NULL. The user's options may demand a key. */
static json_t *read_response(const struct fetch *fetch, bool *is_refused)
{
    char error[ERROR_BYTES];
    enum outcome outcome = OUTCOME_OK;
    json_t *json = gv_report_keep(scratch, request_read(fetch, error, &outcome));
    *is_refused = outcome == OUTCOME_REFUSED;
    return json;
}

static bool has_all_nodes(const struct fetch *fetch)
{
    bool is_refused;
    struct gv_report_nodes list = DECODE(nodes, read_response(fetch, &is_refused));
    bool holds = list.nodes.count >= DEMO_NODES;
    GV_EACH (node, list.nodes) {
        holds = holds && strcmp(node->status, "alive") == 0;
    }
    return holds || is_refused;
}

static bool has_ready_workers(const struct fetch *fetch)
{
    bool is_refused;
    struct gv_report_worker_listing list =
        DECODE(worker_listing, read_response(fetch, &is_refused));
    bool holds = list.workers.count > 0;
    GV_EACH (worker, list.workers) {
        holds = holds && strcmp(worker->info.status, "ready") == 0;
    }
    return holds || is_refused;
}

/* What the node still waits for; NULL: it is ready. */
static const char *find_obstacle(const struct demo_node *node)
{
    char url[URL_BYTES];
    snprintf(url, sizeof url, DEMO_URL "%s", node->admin_port);
    struct fetch fetches[] = {{.url = url, .path = "/grapevine/v1/nodes"},
                              {.url = url, .path = "/grapevine/v1/workers"},
                              {.url = url, .path = "/readiness"}};
    size_t count = sizeof fetches / sizeof fetches[0];
    fetch_all(fetches, count, &(struct fetch_options){.timeout_ms = 5000});
    const char *obstacle = NULL;
    if (fetches[0].err != GV_OK) {
        obstacle = "does not respond in plain HTTP on " DEMO_HOST;
    } else if (!has_all_nodes(&fetches[0])) {
        obstacle = "has not found the other nodes";
    } else if (!has_ready_workers(&fetches[1])) {
        obstacle = "has no workers, or one that is not ready";
    } else if (fetches[2].status != 200) {
        obstacle = "takes no requests";
    }
    for (size_t i = 0; i < count; i++) {
        fetch_deinit(&fetches[i]);
    }
    return obstacle;
}

static uint64_t seconds_from_now_us(uint64_t seconds)
{
    return gv_clock_us() + seconds * 1000000;
}

static enum outcome await_nodes(const struct cluster *cluster)
{
    uint64_t deadline_us = seconds_from_now_us(READY_S);
    for (size_t i = 0; i < DEMO_NODES; i++) {
        const char *obstacle;
        while ((obstacle = find_obstacle(&cluster->nodes[i])) != NULL) {
            if (gv_clock_us() > deadline_us) {
                print_error("after %d s, the node %s %s", READY_S, demo_node_names[i], obstacle);
                return OUTCOME_TIMEOUT;
            }
            scratch_clear();
            pause_ms(POLL_MS);
        }
    }
    return OUTCOME_OK;
}

enum outcome cluster_start(struct cluster *cluster)
{
    children_init();
    if (!scratch_open() || !children_find_program("grapevine", NULL, cluster->node_program) ||
        (cluster->engine_count > 0 &&
         !children_find_program("grapevine-mockworker", "mockworker", cluster->engine_program))) {
        return OUTCOME_DEGRADED;
    }
    for (size_t i = 0; i < cluster->engine_count; i++) {
        if (!start_engine(cluster, i)) {
            print_error("a simulated engine did not start");
            return OUTCOME_DEGRADED;
        }
    }
    enum outcome outcome = OUTCOME_OK;
    for (size_t i = 0; outcome == OUTCOME_OK && i < DEMO_NODES; i++) {
        outcome = start_new_node(cluster, i);
    }
    return outcome == OUTCOME_OK ? await_nodes(cluster) : outcome;
}

struct gv_report_worker_details_list cluster_fetch_workers(const struct cluster *cluster)
{
    char url[URL_BYTES];
    snprintf(url, sizeof url, DEMO_URL "%s", cluster->nodes[0].admin_port);
    struct fetch fetch = {.url = url, .path = "/grapevine/v1/workers"};
    fetch_all(&fetch, 1, &(struct fetch_options){.timeout_ms = READY_S * UINT64_C(1000)});
    bool is_refused;
    json_t *json = read_response(&fetch, &is_refused);
    fetch_deinit(&fetch);
    return DECODE(worker_listing, json).workers;
}

/* ---- supervising ---- */

static bool restart(struct cluster *cluster, size_t slot)
{
    if (slot < DEMO_ENGINES) {
        return start_engine(cluster, slot);
    }
    return start_node(cluster, slot - DEMO_ENGINES, &cluster->nodes[slot - DEMO_ENGINES]) == 0;
}

/* `*restart_at_us` is 0 while the program runs. false: it has failed, which a restart would hide.
 */
static bool supervise(struct cluster *cluster, size_t slot, uint64_t *restart_at_us)
{
    bool is_engine = slot < DEMO_ENGINES;
    const char *kind = is_engine ? "engine " DEMO_URL : "node ";
    const char *name =
        is_engine ? cluster->engine_ports[slot] : demo_node_names[slot - DEMO_ENGINES];
    int status = 0;
    if (children_reap(slot, &status)) {
        if (WIFEXITED(status) ? WEXITSTATUS(status) != 0 : WTERMSIG(status) != SIGKILL) {
            print_error("the %s%s has failed with %s %d, so the demo stops", kind, name,
                        WIFEXITED(status) ? "exit code" : "signal",
                        WIFEXITED(status) ? WEXITSTATUS(status) : WTERMSIG(status));
            return false;
        }
        printf("The %s%s has ended. It starts again in %d s.\n", kind, name, RESTART_S);
        *restart_at_us = seconds_from_now_us(RESTART_S);
    } else if (*restart_at_us != 0 && gv_clock_us() >= *restart_at_us) {
        bool runs = restart(cluster, slot); /* another program may have its port for a while */
        printf("The %s%s %s.\n", kind, name, runs ? "is running again" : "cannot start yet");
        *restart_at_us = runs ? 0 : seconds_from_now_us(RESTART_S);
    }
    return true;
}

void cluster_supervise(struct cluster *cluster)
{
    uint64_t restarts_at_us[CHILDREN_MAX] = {0};
    for (;;) {
        (void)fflush(stdout);
        pause_ms(POLL_MS);
        for (size_t slot = 0; slot < CHILDREN_MAX; slot++) {
            if (!supervise(cluster, slot, &restarts_at_us[slot])) {
                return;
            }
        }
    }
}
