/*
 * jitter.c - a library for LD_PRELOAD that delays threads at random, as a busy machine does.
 *
 * A test that assumes an order between two threads passes nearly always, because the window in
 * which the order is reversed lasts microseconds. Delays at the calls by which threads and
 * processes communicate widen such windows to milliseconds, without using CPU time.
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* RTLD_NEXT */
#endif
#include <dlfcn.h>
#include <errno.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#define LONGEST_MS_DEFAULT 40
#define ONE_CALL_IN        6
#define HALVINGS_MAX       5 /* of the longest delay: short ones are more frequent */

static uint64_t now_us(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
}

static uint64_t longest_us = LONGEST_MS_DEFAULT * 1000;

__attribute__((constructor)) static void read_environment(void)
{
    const char *ms = getenv("GV_JITTER_MS");
    if (ms != NULL) {
        longest_us = strtoull(ms, NULL, 10) * 1000;
    }
}

/* After a delay, a thread is left alone for as long. So it keeps at least half of its speed. */
static void delay_sometimes(void)
{
    static thread_local unsigned seed;
    static thread_local uint64_t spared_until_us;
    uint64_t at_us = now_us();
    seed = seed != 0 ? seed : (unsigned)at_us;
    if (at_us < spared_until_us || rand_r(&seed) % ONE_CALL_IN != 0) {
        return;
    }
    uint64_t delay_us = longest_us >> (rand_r(&seed) % (HALVINGS_MAX + 1));
    spared_until_us = at_us + 2 * delay_us;
    int saved = errno;
    (void)usleep((useconds_t)delay_us);
    errno = saved;
}

/* The body of a function that stands in for the C library's `name`. */
#define CALL_WITH_DELAYS(name, ...)                                                                \
    static thread_local typeof(name) *next;                                                        \
    if (next == NULL) {                                                                            \
        *(void **)&next = dlsym(RTLD_NEXT, #name);                                                 \
    }                                                                                              \
    delay_sometimes();                                                                             \
    typeof(next(__VA_ARGS__)) result = next(__VA_ARGS__);                                          \
    delay_sometimes();                                                                             \
    return result

int epoll_wait(int fd, struct epoll_event *events, int count, int timeout_ms)
{
    CALL_WITH_DELAYS(epoll_wait, fd, events, count, timeout_ms);
}

int epoll_pwait(int fd, struct epoll_event *events, int count, int timeout_ms, const sigset_t *mask)
{
    CALL_WITH_DELAYS(epoll_pwait, fd, events, count, timeout_ms, mask);
}

ssize_t write(int fd, const void *bytes, size_t len)
{
    CALL_WITH_DELAYS(write, fd, bytes, len);
}

ssize_t send(int fd, const void *bytes, size_t len, int flags)
{
    CALL_WITH_DELAYS(send, fd, bytes, len, flags);
}

ssize_t sendmsg(int fd, const struct msghdr *message, int flags)
{
    CALL_WITH_DELAYS(sendmsg, fd, message, flags);
}

int close(int fd)
{
    CALL_WITH_DELAYS(close, fd);
}
