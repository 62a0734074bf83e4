/*
 * router.h - the router that a mode starts, asks as an operator would, and watches from outside.
 *
 * What waits here runs the poller meanwhile, so none of it may be called from a callback. Child
 * processes are killed when this program ends.
 */
#ifndef LOADGEN_ROUTER_H
#define LOADGEN_ROUTER_H

#include "common/poller.h"
#include <sys/types.h>

struct router {
    pid_t pid;
    uint16_t http_port, metrics_port;
    char **given_flags; /* borrowed: what follows "--" on the command line */
    double wait_s;      /* for its readiness, and for its end */
};

extern struct router router;

/** Start grapevine of $GV_BIN, or else of this program's folder, on free ports and with
 * `engine_count` checked engines of this process. `flags` are separated by spaces. */
void router_start(uint32_t engine_count, const char *flags, ...) GV_PRINTF(2, 3);

/** Ask it to end, and wait for that. Returns its exit code; 128: it had none in time. */
int router_stop(void);

/** Send a request such as "GET /workers". Returns the status; 0: no answer came within 60 s. */
int router_ask(uint16_t port, const char *method_and_path, const char *body);

bool router_is_ready(void);
void router_await_ready(void);

/** Ask for /metrics. */
void router_scrape(void);

/** After router_scrape(): the sum of a metric over the lines that contain `label`; -1: none. */
double router_metric(const char *name, const char *label);

/** Of router.pid: CPU time of all threads so far, resident memory, and open descriptors. */
double router_cpu_s(void);
long router_rss_kb(void);
uint32_t router_descriptors(void);

#endif
