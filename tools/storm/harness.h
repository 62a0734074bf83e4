/*
 * harness.h - for test programs that start a router and play both its clients and its engines: an
 * epoll loop, the router's process, and requests to its metrics. Used by storm and idle.
 *
 * One thread. Whatever fails here ends the program (harness_fail()).
 */
#ifndef STORM_HARNESS_H
#define STORM_HARNESS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

/* A descriptor that the loop watches. First member of the struct that owns it. */
struct source {
    void (*on_ready)(struct source *source, uint32_t events); /* EPOLLIN ... */
    int fd;                                                   /* -1: none; no more callbacks */
};

/** Print what failed, with errno, kill the router and exit with code 1. */
void harness_fail(const char *what);

/* ---- the loop ---- */

/** Create the loop and raise the limit of open files. Call it first. */
void harness_open(void);

/** CLOCK_MONOTONIC when harness_poll() began to call callbacks; before that, of harness_open(). */
extern uint64_t harness_now_ns;

/** CLOCK_MONOTONIC now. */
uint64_t harness_clock_ns(void);

/** Wait at most `wait_ms` for events and call on_ready() for each ready source. */
void harness_poll(int wait_ms);

/** Watch `source` for these epoll events, or change them. */
void harness_watch(struct source *source, uint32_t events);
void harness_change(struct source *source, uint32_t events);

/** Close the descriptor, with a TCP reset if `reset`. No effect if it is closed already. */
void harness_close(struct source *source, bool reset);

/* ---- the router ---- */

extern pid_t router_pid;        /* 0: none */
extern char router_http[64];    /* "host:port" of its clients, */
extern char router_metrics[64]; /* and of its metrics */

/** Start the router (argv[0] is looked up in PATH) and read its ports from its first line. It is
 * killed when this program ends. */
void router_start(char *const *argv);

/** The response to a GET, head and body, or what came of it within 60 s; "" if nothing. Static,
 * until the next call. */
const char *router_get(const char *target, const char *path);

/** The same with another method and a body. */
const char *router_ask(const char *target, const char *method, const char *path, const char *body);

/** The sum of a metric in the text of /metrics, over the lines that contain `label`; -1: none. */
double router_metric(const char *text, const char *name, const char *label);

/** The CPU time of the router so far. */
double router_cpu_s(void);

#endif
