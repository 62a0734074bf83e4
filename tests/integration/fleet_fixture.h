/*
 * fleet_fixture.h - hosts (support/lan.h) that each run an engine on port 8000 and a node, all with
 * the same command line.
 */
#ifndef GV_TESTS_FLEET_FIXTURE_H
#define GV_TESTS_FLEET_FIXTURE_H

#include "support/harness.h"
#include "support/hosts.h"

#include <jansson.h>

#define LOCAL         ARGS("--worker-urls", "http://localhost:8000")
#define EXPOSED       ARGS("--host", "0.0.0.0")
#define CONVERSATIONS 16
#define WORKERS       "/grapevine/v1/workers"

static struct gv_hosts fleet;

static inline void start_engine(size_t host, const char *const *flags)
{
    fleet.engines[host].port = 8000;
    gv_lan_enter(&fleet.lan, host);
    gv_world_launch_worker(&fleet.engines[host], flags);
    gv_lan_leave(&fleet.lan);
}

static inline void start_node(size_t host, const char *const *flags)
{
    struct gv_world_node *node = &fleet.nodes[host];
    snprintf(node->name, sizeof node->name, "node-%c", (char)('a' + host));
    gv_lan_enter(&fleet.lan, host);
    bool has_started = gv_world_launch(node,
                                       ARGS("--host", "0.0.0.0", "--mesh-keyring", fleet.keyring,
                                            "--seeds", "10.77.0.1", "--node-name", node->name,
                                            "--threads", "1", "--drain-settle-secs", "0"),
                                       flags);
    gv_lan_leave(&fleet.lan);
    CU_ASSERT_TRUE_FATAL(has_started);
}

static inline struct gv_reply ask_at(size_t host, uint16_t port, const char *method,
                                     const char *path, const char *body)
{
    gv_lan_enter(&fleet.lan, host);
    struct gv_reply reply = gv_talk_ask(port, method, path, body != NULL ? JSON : NULL, body);
    gv_lan_leave(&fleet.lan);
    return reply;
}

static inline int tell(size_t host, const char *method, const char *path, const char *body)
{
    return ask_at(host, GV_HOSTS_HTTP_PORT, method, path, body).status;
}

static inline bool says(size_t host, uint16_t port, const char *path, const char *text)
{
    struct gv_reply reply = ask_at(host, port, "GET", path, NULL);
    bool has_text = strstr(reply.body, text) != NULL;
    gv_reply_deinit(&reply);
    return has_text;
}

/* The workers of a node whose URL contains `url`, and whose `member` begins with `text`. */
static inline int count_workers(size_t host, const char *url, const char *member, const char *text)
{
    struct gv_reply reply = ask_at(host, GV_HOSTS_HTTP_PORT, "GET", WORKERS, NULL);
    json_t *list = json_loads(reply.body, 0, NULL);
    int count = list != NULL ? 0 : -1;
    size_t at;
    json_t *worker;
    json_array_foreach(json_object_get(list, "workers"), at, worker)
    {
        const char *value = json_string_value(json_object_get(worker, member));
        count += strstr(json_string_value(json_object_get(worker, "url")), url) != NULL &&
                 value != NULL && strncmp(value, text, strlen(text)) == 0;
    }
    json_decref(list);
    gv_reply_deinit(&reply);
    return count;
}

/* Wait until the running nodes have `count` workers, all ready, whose URLs contain `url`. */
static inline void await_workers(const char *url, int count)
{
    for (size_t i = 0; i < fleet.lan.host_count; i++) {
        if (fleet.nodes[i].process.pid != 0) {
            GV_AWAIT_THAT(count_workers(i, url, "status", "ready"), ==, count);
            GV_AWAIT_THAT(count_workers(i, "", "url", ""), ==, count);
            GV_AWAIT_THAT(tell(i, "GET", "/readiness", NULL), ==, 200);
        }
    }
}

static inline void open_fleet(size_t count, const char *const *engine_flags,
                              const char *const *flags)
{
    gv_hosts_open_empty(&fleet, count);
    for (size_t i = 0; i < count; i++) {
        start_engine(i, engine_flags);
        start_node(i, flags);
    }
}

static inline long engine_stat(size_t host, const char *name)
{
    gv_lan_enter(&fleet.lan, host);
    long value = gv_world_stat(&fleet.engines[host], name);
    gv_lan_leave(&fleet.lan);
    return value;
}

#endif
