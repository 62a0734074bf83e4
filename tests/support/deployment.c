#include "support/deployment.h"

#include "support/harness.h"

#include <stdarg.h>

#define ARGUMENTS_MAX 32
#define PROMPT_BYTES  900

__attribute__((format(printf, 3, 4))) static void run(struct gv_deployment *cluster, size_t host,
                                                      const char *format, ...)
{
    char command[500];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(command, sizeof command, format, args);
    va_end(args);
    gv_lan_run(&cluster->lan, host, command);
}

static void skip_without_iptables(struct gv_deployment *cluster)
{
    static bool is_tried;
    struct gv_process process;
    gv_lan_enter(&cluster->lan, GV_LAN_SWITCH);
    bool works = is_tried || gv_process_run(&process, "iptables",
                                            ARGS("/bin/sh", "-c", "iptables -t nat -S")) == 0;
    gv_lan_leave(&cluster->lan);
    is_tried = true;
    if (!works) {
        printf("SKIPPED: iptables is missing or not permitted\n");
        exit(GV_SUITE_SKIPPED);
    }
}

void gv_deployment_open(struct gv_deployment *cluster, size_t host_count, size_t named_count)
{
    static unsigned made;
    char records[1000] = "127.0.1.1 myself.cluster.internal\n";
    char keyring[300];
    memset(cluster, 0, sizeof *cluster);
    gv_lan_open(&cluster->lan, host_count);
    skip_without_iptables(cluster);
    for (size_t i = 0; i < host_count; i++) {
        size_t len = strlen(records);
        (void)snprintf(records + len, sizeof records - len, "%s node-%c.cluster.internal %s\n",
                       gv_lan_address(i), (char)('a' + i),
                       i < named_count ? GV_DEPLOYMENT_NAME : "");
    }
    gv_dns_start(&cluster->lan, &cluster->dns, records, NULL);
    (void)snprintf(cluster->folder, sizeof cluster->folder, "%s/cluster-%u", gv_test_folder(),
                   made++);
    run(cluster, GV_LAN_SWITCH, "mkdir '%s'", cluster->folder);
    (void)snprintf(keyring, sizeof keyring, "%s/mesh.keys", cluster->folder);
    gv_test_generate_keys(keyring);
    for (size_t i = 0; i < host_count; i++) {
        run(cluster, i, "cp -p '%s' '%s.%zu'", keyring, keyring, i);
    }
    cluster->engines.port = 9001;
    gv_lan_enter(&cluster->lan, GV_LAN_SWITCH);
    gv_world_launch_worker(&cluster->engines,
                           ARGS("--count", "3", "--host", gv_lan_address(GV_LAN_SWITCH)));
    gv_lan_leave(&cluster->lan);
}

void gv_deployment_close(struct gv_deployment *cluster)
{
    for (size_t i = 0; i < cluster->lan.host_count; i++) {
        gv_process_kill(&cluster->nodes[i].process);
    }
    gv_process_kill(&cluster->engines.process);
    gv_process_kill(&cluster->dns.process);
    gv_lan_close(&cluster->lan);
}

bool gv_deployment_start(struct gv_deployment *cluster, size_t host, const char *const *flags)
{
    struct gv_world_node *node = &cluster->nodes[host];
    char keyring[300];
    char state[300];
    bool has_seeds = false;
    for (size_t i = 0; flags != NULL && flags[i] != NULL; i++) {
        has_seeds = has_seeds || strcmp(flags[i], "--seeds") == 0;
    }
    (void)snprintf(node->name, sizeof node->name, "node-%c", (char)('a' + host));
    (void)snprintf(keyring, sizeof keyring, "%s/mesh.keys.%zu", cluster->folder, host);
    (void)snprintf(state, sizeof state, "%s/%zu", cluster->folder, host);
    const char *const *common =
        ARGS("--mesh-keyring", keyring, "--state-dir", state, "--node-name", node->name,
             "--threads", "1", "--drain-settle-secs", "0", "--worker-urls",
             "http://10.77.0.254:9001", "http://10.77.0.254:9002", "http://10.77.0.254:9003",
             has_seeds ? NULL : "--seeds", GV_DEPLOYMENT_NAME);
    gv_lan_enter(&cluster->lan, host);
    bool is_started = gv_world_launch(node, common, flags);
    gv_lan_leave(&cluster->lan);
    return is_started;
}

struct gv_reply gv_deployment_get(struct gv_deployment *cluster, size_t host, const char *path)
{
    gv_lan_enter(&cluster->lan, host);
    struct gv_reply reply = gv_talk_ask(cluster->nodes[host].port, "GET", path, NULL, NULL);
    gv_lan_leave(&cluster->lan);
    return reply;
}

static bool is_whole(struct gv_deployment *cluster, size_t host, int count)
{
    struct gv_world_node *node = &cluster->nodes[host];
    gv_lan_enter(&cluster->lan, host);
    bool holds = gv_world_alive(node) == count && gv_world_healthy(node) == 3;
    gv_lan_leave(&cluster->lan);
    return holds;
}

void gv_deployment_await_whole(struct gv_deployment *cluster, int count)
{
    for (size_t i = 0; i < cluster->lan.host_count; i++) {
        GV_AWAIT(cluster->nodes[i].process.pid == 0 || is_whole(cluster, i, count));
    }
}

int gv_deployment_vinectl(struct gv_deployment *cluster, const char *const *arguments)
{
    char key[300]; /* The operator's machine has a copy of the first node's. */
    (void)snprintf(key, sizeof key, "%s/0/operator.key", cluster->folder);
    const char *argv[ARGUMENTS_MAX] = {"vinectl", "--endpoint", GV_DEPLOYMENT_NAME,
                                       "--api-key-file", key};
    for (size_t i = 0; arguments[i] != NULL; i++) {
        argv[5 + i] = arguments[i];
    }
    gv_lan_enter(&cluster->lan, GV_LAN_SWITCH);
    int code = gv_process_run(&cluster->vinectl, "vinectl", argv);
    gv_lan_leave(&cluster->lan);
    return code;
}

static bool says(struct gv_deployment *cluster, const char *command, const char *const *words,
                 int *code)
{
    *code = gv_deployment_vinectl(cluster, ARGS("-o", "wide", command));
    bool has_all = true;
    for (size_t i = 0; words[i] != NULL; i++) {
        has_all = has_all && gv_process_has_said(&cluster->vinectl, words[i]);
    }
    if (!has_all) {
        gv_test_outlast_ms(1000); /* links are checked once a second */
    }
    return has_all;
}

int gv_deployment_await_words(struct gv_deployment *cluster, const char *command,
                              const char *const *words)
{
    int code = -1;
    bool holds;
    GV_POLL(holds, says(cluster, command, words, &code));
    for (size_t i = 0; !holds && words[i] != NULL; i++) { /* this prints the output */
        (void)gv_process_await(&cluster->vinectl, words[i], NULL, 0);
    }
    CU_ASSERT_TRUE_FATAL(holds);
    return code;
}

void gv_deployment_chat(struct gv_deployment *cluster, size_t host, int seed, bool is_long)
{
    static char prompt[64 * PROMPT_BYTES];
    gv_world_prompt(prompt, is_long ? sizeof prompt : PROMPT_BYTES, seed);
    gv_lan_enter(&cluster->lan, host);
    int status = gv_world_chat(&cluster->nodes[host], prompt, NULL, 0);
    gv_lan_leave(&cluster->lan);
    CU_ASSERT_EQUAL(status, 200);
}

/* The chosen worker need not have the prompt: another may have been measured as much faster. */
static bool knows_holder(const struct gv_reply *reply)
{
    char whole[40];
    (void)snprintf(whole, sizeof whole, "\"depth\":%ld,\"load\"", gv_reply_number(reply, "blocks"));
    return gv_reply_number(reply, "blocks") > 0 && strstr(reply->body, whole) != NULL;
}

static bool agrees_on(struct gv_deployment *cluster, int seed)
{
    char prompt[PROMPT_BYTES];
    char first[GV_WORLD_URL_BYTES] = "";
    bool holds = true;
    gv_world_prompt(prompt, sizeof prompt, seed);
    for (size_t i = 0; holds && i < cluster->lan.host_count; i++) {
        char worker[GV_WORLD_URL_BYTES] = "";
        if (cluster->nodes[i].process.pid == 0) {
            continue;
        }
        gv_lan_enter(&cluster->lan, i);
        struct gv_reply reply =
            gv_world_ask(&cluster->nodes[i], "/grapevine/v1/explain", NULL, prompt);
        gv_lan_leave(&cluster->lan);
        holds = gv_reply_text(&reply, "worker", worker, sizeof worker) && knows_holder(&reply) &&
                (first[0] == '\0' || strcmp(worker, first) == 0);
        memcpy(first, worker, sizeof first);
    }
    return holds;
}

bool gv_deployment_agrees(struct gv_deployment *cluster, int from, int count)
{
    int seed = from + count; /* the newest is the likeliest to be missing */
    while (seed > from && agrees_on(cluster, seed - 1)) {
        seed -= 1;
    }
    return seed == from;
}

void gv_deployment_drop(struct gv_deployment *cluster, size_t from, size_t to, const char *match)
{
    run(cluster, to, "iptables -A INPUT -s %s %s -j DROP", gv_lan_address(from), match);
}

void gv_deployment_block(struct gv_deployment *cluster, size_t a, size_t b, const char *match)
{
    gv_deployment_drop(cluster, a, b, match);
    gv_deployment_drop(cluster, b, a, match);
}

void gv_deployment_heal(struct gv_deployment *cluster)
{
    for (size_t i = 0; i < cluster->lan.host_count; i++) {
        run(cluster, i, "iptables -F INPUT");
    }
}

void gv_deployment_hide(struct gv_deployment *cluster, size_t host)
{
    run(cluster, host,
        "ip addr add 192.168.%zu.2/32 dev eth0; "
        "ip route replace 10.77.0.0/24 dev eth0 src 192.168.%zu.2; "
        "ip route add default dev eth0 src 192.168.%zu.2; "
        "iptables -t nat -A POSTROUTING -o eth0 -j SNAT --to-source %s",
        host, host, host, gv_lan_address(host));
    for (int is_tcp = 0; is_tcp <= 1; is_tcp++) {
        const char *protocol = is_tcp ? "tcp" : "udp";
        run(cluster, host,
            "iptables -t nat -A PREROUTING -p %s --dport 41000 -j DNAT --to 192.168.%zu.2:39527; "
            "iptables -t mangle -A PREROUTING -i eth0 -p %s --dport 39527 -m state --state NEW -j "
            "DROP",
            protocol, host, protocol);
    }
}
