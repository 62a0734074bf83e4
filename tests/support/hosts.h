/*
 * hosts.h - a cluster whose nodes run on separate simulated hosts (lan.h): each has two engines
 * and a router with fixed ports. All routers use the same key ring.
 *
 * The engines are http://127.0.0.1:9001 and :9002 on every host: different programs behind the
 * same URLs, which the routers take for two workers (--loopback-workers shared). Requests of the
 * test are sent from inside the host that they are about, so they also work while its link is cut.
 */
#ifndef GV_TESTS_SUPPORT_HOSTS_H
#define GV_TESTS_SUPPORT_HOSTS_H

#include "support/lan.h"
#include "support/world.h"

#define GV_HOSTS_HTTP_PORT 30000
#define GV_HOSTS_MESH_PORT 39527

struct gv_hosts {
    struct gv_lan lan;
    struct gv_world_worker engines[GV_LAN_HOSTS_MAX];
    struct gv_world_node nodes[GV_LAN_HOSTS_MAX];
    char keyring[256]; /* file */
};

/** Create the hosts, each with its engines and without a router. Ends the program on failure. */
void gv_hosts_open(struct gv_hosts *hosts, size_t count);

/** The same without engines, for routers that take each host's engines for workers of their own. */
void gv_hosts_open_empty(struct gv_hosts *hosts, size_t count);
void gv_hosts_close(struct gv_hosts *hosts);

/** Start or restart the router of a host (node-a on the first), and wait until it listens. */
bool gv_hosts_start(struct gv_hosts *hosts, size_t host, const char *seeds,
                    const char *const *flags);

/** Open three hosts with a ready cluster, in a suite in virtual time. The wall clock of the third
 * router is wrong by `error_ms`, which gv_test_set_clock_error_ms() changes. */
void gv_hosts_open_with_clock_error(struct gv_hosts *hosts, int64_t error_ms,
                                    const char *const *flags);

/** Wait until the router of `host`: sees `count` members alive; is ready, with both engines; sees
 * the router of `about` as `status`; no longer has the worker at `url`. */
bool gv_hosts_await_alive(struct gv_hosts *hosts, size_t host, int count);
bool gv_hosts_await_ready(struct gv_hosts *hosts, size_t host);
bool gv_hosts_await_status(struct gv_hosts *hosts, size_t host, size_t about, const char *status);
bool gv_hosts_await_without(struct gv_hosts *hosts, size_t host, const char *url);

/** Wait until each of the first `count` routers sees that many alive and is ready, or end the case.
 */
void gv_hosts_await_whole(struct gv_hosts *hosts, size_t count);

/** Wait until all running routers have the same digest and the same live entries. */
bool gv_hosts_await_agreement(struct gv_hosts *hosts);

/** Send a chat request whose text is generated from `seed`; the status. */
int gv_hosts_chat(struct gv_hosts *hosts, size_t host, int seed);

/** Send those of `count` seeds, beginning with `from`. Each must get 200. */
void gv_hosts_chat_some(struct gv_hosts *hosts, size_t host, int from, int count);

/** As gv_hosts_chat(), without waiting for the answer; returns the connection. */
int gv_hosts_chat_begin(struct gv_hosts *hosts, size_t host, int seed);

/** As gv_world_number() and gv_world_remove_worker(). A fault is set at both engines. */
long gv_hosts_number(struct gv_hosts *hosts, size_t host, const char *path, const char *after,
                     const char *name);
int gv_hosts_remove_worker(struct gv_hosts *hosts, size_t host, const char *url);
void gv_hosts_fault(struct gv_hosts *hosts, size_t host, const char *json);

/** Run vinectl on a host with one or two arguments. Returns its exit code; if that is not 0, the
 * output is printed. */
bool gv_hosts_vinectl_said(const char *words); /* did the last run print this text? */
int gv_hosts_vinectl(struct gv_hosts *hosts, size_t host, const char *command, const char *flag);

#endif
