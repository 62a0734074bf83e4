#include "support/hosts.h"

#include "support/harness.h"

void gv_hosts_open_empty(struct gv_hosts *hosts, size_t count)
{
    static unsigned made;
    memset(hosts, 0, sizeof *hosts);
    gv_lan_open(&hosts->lan, count);
    snprintf(hosts->keyring, sizeof hosts->keyring, "%s/mesh-%u.keys", gv_test_folder(), made++);
    gv_test_generate_keys(hosts->keyring);
    unsetenv("GRAPEVINE_LOOPBACK_WORKERS");
}

void gv_hosts_open(struct gv_hosts *hosts, size_t count)
{
    gv_hosts_open_empty(hosts, count);
    /* Unlike a flag, the variable does not keep earlier releases from starting. */
    setenv("GRAPEVINE_LOOPBACK_WORKERS", "shared", 1);
    for (size_t i = 0; i < count; i++) {
        hosts->nodes[i].port = GV_HOSTS_HTTP_PORT;
        hosts->engines[i].port = 9001;
        gv_lan_enter(&hosts->lan, i);
        gv_world_launch_worker(&hosts->engines[i], ARGS("--count", "2"));
        gv_lan_leave(&hosts->lan);
    }
}

void gv_hosts_close(struct gv_hosts *hosts)
{
    for (size_t i = 0; i < hosts->lan.host_count; i++) {
        gv_process_kill(&hosts->nodes[i].process);
        gv_process_kill(&hosts->engines[i].process);
    }
    gv_lan_close(&hosts->lan);
}

bool gv_hosts_start(struct gv_hosts *hosts, size_t host, const char *seeds,
                    const char *const *flags)
{
    struct gv_world_node *node = &hosts->nodes[host];
    char url[64];
    const char *address = gv_lan_address(host);
    snprintf(node->name, sizeof node->name, "node-%c", (char)('a' + host));
    snprintf(url, sizeof url, "http://%s:%d", address, GV_HOSTS_HTTP_PORT);
    const char *const *common =
        ARGS("--host", "0.0.0.0", "--port", "30000", "--prometheus-port", "29000", "--mesh-host",
             address, "--mesh-port", "39527", "--mesh-keyring", hosts->keyring, "--node-name",
             node->name, "--advertise-url", url, "--threads", "1", "--worker-urls",
             "http://127.0.0.1:9001", "http://127.0.0.1:9002", "--seeds", seeds,
             "--drain-settle-secs", "0", "--log-level", "debug");
    gv_lan_enter(&hosts->lan, host);
    bool ok = gv_world_launch(node, common, flags);
    gv_lan_leave(&hosts->lan);
    return ok;
}

void gv_hosts_open_with_clock_error(struct gv_hosts *hosts, int64_t error_ms,
                                    const char *const *flags)
{
    gv_test_set_clock_error_ms(error_ms);
    gv_hosts_open(hosts, 3);
    for (size_t i = 0; i < 3; i++) {
        if (i == 2) {
            setenv(GV_TEST_WRONG_CLOCK, "1", 1);
        }
        CU_ASSERT_TRUE_FATAL(gv_hosts_start(hosts, i, "10.77.0.1", flags));
        CU_ASSERT_TRUE_FATAL(gv_hosts_await_ready(hosts, i));
    }
    unsetenv(GV_TEST_WRONG_CLOCK);
    gv_hosts_await_whole(hosts, 3);
}

/* ---- requests -------------------------------------------------------------------------------- */

static struct gv_reply ask(struct gv_hosts *hosts, size_t host, const char *path)
{
    gv_lan_enter(&hosts->lan, host);
    struct gv_reply reply = gv_talk_ask(GV_HOSTS_HTTP_PORT, "GET", path, NULL, NULL);
    gv_lan_leave(&hosts->lan);
    return reply;
}

static bool is_ready_status(struct gv_hosts *hosts, size_t host)
{
    struct gv_reply reply = ask(hosts, host, "/readiness");
    return reply.status == 200 && gv_reply_number(&reply, "healthy_workers") == 2;
}

static bool sees_status(struct gv_hosts *hosts, size_t host, size_t about, const char *status)
{
    char wanted[80];
    snprintf(wanted, sizeof wanted, "\"name\":\"node-%c\",\"status\":\"%s\"", (char)('a' + about),
             status);
    struct gv_reply reply = ask(hosts, host, "/grapevine/v1/nodes");
    return strstr(reply.body, wanted) != NULL;
}

static bool knows_not(struct gv_hosts *hosts, size_t host, const char *url)
{
    struct gv_reply reply = ask(hosts, host, "/grapevine/v1/workers");
    return reply.status == 200 && strstr(reply.body, url) == NULL;
}

bool gv_hosts_await_alive(struct gv_hosts *hosts, size_t host, int count)
{
    bool holds;
    gv_lan_enter(&hosts->lan, host);
    GV_POLL(holds, gv_world_alive(&hosts->nodes[host]) == count);
    gv_lan_leave(&hosts->lan);
    return holds;
}

bool gv_hosts_await_ready(struct gv_hosts *hosts, size_t host)
{
    bool holds;
    GV_POLL(holds, is_ready_status(hosts, host));
    return holds;
}

bool gv_hosts_await_status(struct gv_hosts *hosts, size_t host, size_t about, const char *status)
{
    bool holds;
    GV_POLL(holds, sees_status(hosts, host, about, status));
    return holds;
}

bool gv_hosts_await_without(struct gv_hosts *hosts, size_t host, const char *url)
{
    bool holds;
    GV_POLL(holds, knows_not(hosts, host, url));
    return holds;
}

static bool agree(void *owner)
{
    struct gv_hosts *hosts = owner;
    char first[GV_WORLD_DIGEST_BYTES] = "";
    bool holds = true;
    for (size_t i = 0; holds && i < hosts->lan.host_count; i++) {
        gv_lan_enter(&hosts->lan, i);
        holds = hosts->nodes[i].process.pid == 0 || gv_world_has_digest(&hosts->nodes[i], first);
        gv_lan_leave(&hosts->lan);
    }
    return holds;
}

void gv_hosts_await_whole(struct gv_hosts *hosts, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        CU_ASSERT_TRUE_FATAL(gv_hosts_await_alive(hosts, i, (int)count));
        CU_ASSERT_TRUE_FATAL(gv_hosts_await_ready(hosts, i));
    }
}

bool gv_hosts_await_agreement(struct gv_hosts *hosts)
{
    return gv_test_await(agree, hosts, 0);
}

int gv_hosts_chat(struct gv_hosts *hosts, size_t host, int seed)
{
    char prompt[2000];
    gv_world_prompt(prompt, sizeof prompt, seed);
    gv_lan_enter(&hosts->lan, host);
    int status = gv_world_chat(&hosts->nodes[host], prompt, NULL, 0);
    gv_lan_leave(&hosts->lan);
    return status;
}

void gv_hosts_chat_some(struct gv_hosts *hosts, size_t host, int from, int count)
{
    for (int i = from; i < from + count; i++) {
        CU_ASSERT_EQUAL(gv_hosts_chat(hosts, host, i), 200);
    }
}

int gv_hosts_chat_begin(struct gv_hosts *hosts, size_t host, int seed)
{
    char prompt[2000];
    gv_world_prompt(prompt, sizeof prompt, seed);
    gv_lan_enter(&hosts->lan, host);
    int fd = gv_world_send_chat(&hosts->nodes[host], prompt, false);
    gv_lan_leave(&hosts->lan);
    return fd;
}

long gv_hosts_number(struct gv_hosts *hosts, size_t host, const char *path, const char *after,
                     const char *name)
{
    gv_lan_enter(&hosts->lan, host);
    long number = gv_world_number(&hosts->nodes[host], path, after, name);
    gv_lan_leave(&hosts->lan);
    return number;
}

int gv_hosts_remove_worker(struct gv_hosts *hosts, size_t host, const char *url)
{
    gv_lan_enter(&hosts->lan, host);
    int status = gv_world_remove_worker(&hosts->nodes[host], url);
    gv_lan_leave(&hosts->lan);
    return status;
}

void gv_hosts_fault(struct gv_hosts *hosts, size_t host, const char *json)
{
    gv_lan_enter(&hosts->lan, host);
    for (uint16_t port = 9001; port <= 9002; port++) {
        struct gv_world_worker worker = {.port = port};
        gv_world_fault(&worker, json);
    }
    gv_lan_leave(&hosts->lan);
}

static struct gv_process vinectl; /* the last run */

bool gv_hosts_vinectl_said(const char *words)
{
    return gv_process_has_said(&vinectl, words);
}

int gv_hosts_vinectl(struct gv_hosts *hosts, size_t host, const char *command, const char *flag)
{
    gv_lan_enter(&hosts->lan, host);
    bool started =
        gv_process_start(&vinectl, "vinectl",
                         (const char *const[]){"vinectl", "--endpoint", "http://127.0.0.1:30000",
                                               command, flag, NULL});
    gv_lan_leave(&hosts->lan);
    int code = started ? gv_process_wait(&vinectl) : -1;
    char line[512];
    FILE *file = code == 0 ? NULL : fopen(vinectl.log, "re");
    while (file != NULL && fgets(line, sizeof line, file) != NULL) {
        fputs(line, stdout);
    }
    if (file != NULL) {
        fclose(file);
    }
    return code;
}
