/*
 * poller.h - the event loop of loadgen and of mockworker's scripts: plain epoll, one thread.
 *
 * It is not the product's loop, because these programs need what that hides: writes of a chosen
 * size, socket options, source addresses, and timers of microseconds. Whatever fails here ends the
 * program.
 */
#ifndef COMMON_POLLER_H
#define COMMON_POLLER_H

#include "grapevine/base/assert.h"
#include <stddef.h>
#include <stdint.h>
#include <sys/epoll.h>

#define MS_NS     UINT64_C(1000000)
#define SECOND_NS UINT64_C(1000000000)

/* A descriptor that the loop watches. */
struct source {
    void (*on_ready)(struct source *source, uint32_t events); /* EPOLLIN ... */
    int fd;
    uint32_t events; /* that are watched */
};

/** Print what failed, with errno unless that is 0, and exit with code 1. */
[[noreturn]] void fatal(const char *what);

/** As calloc(), but never NULL. */
void *allocate(size_t count, size_t bytes);

/** CLOCK_MONOTONIC now, and when poller_wait() last woke up. */
uint64_t clock_ns(void);
extern uint64_t poller_now_ns;

static inline uint64_t deadline_ns(double seconds)
{
    return clock_ns() + (uint64_t)(seconds * 1e9);
}

static inline double seconds_since(uint64_t ns)
{
    return (double)(clock_ns() - ns) / 1e9;
}

/** Create the loop and raise the limit of open files. Call it first. */
void poller_open(void);

/** Wait at most `wait_ms` (-1: no limit) for events, and call on_ready() for each ready source. */
void poller_wait(int wait_ms);

/** Watch `fd` for input. */
void poller_add(struct source *source, int fd, void (*on_ready)(struct source *, uint32_t));

/** Watch for these events from here on. Errors and hang-ups are always reported. */
void poller_watch(struct source *source, uint32_t events);

/** Close the descriptor, with a TCP reset if `reset`. No callback follows, so `source` may be freed
 * at once. */
void poller_close(struct source *source, bool reset);

/** Call `on_time` every `gap_ns` from `first_ns` on, with the number of gaps that have passed. A
 * program has one such timer. */
void poller_every(uint64_t first_ns, uint64_t gap_ns, void (*on_time)(uint64_t gaps));

#endif
