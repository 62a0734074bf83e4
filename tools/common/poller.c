/*
 * poller.c - see poller.h.
 */
#define _GNU_SOURCE
#include "poller.h"

#include "grapevine/net/loop.h"
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/timerfd.h>
#include <unistd.h>

#define READY_MAX 256

uint64_t poller_now_ns;

static int poller;
static struct epoll_event ready[READY_MAX];
static int ready_at, ready_count; /* the events between them still wait for their callback */
static void (*on_timer)(uint64_t gaps);

void fatal(const char *what)
{
    fprintf(stderr, "%s: %s%s%s\n", program_invocation_short_name, what, errno != 0 ? ": " : "",
            errno != 0 ? strerror(errno) : "");
    exit(1);
}

void *allocate(size_t count, size_t bytes)
{
    void *memory = calloc(count, bytes);
    if (memory == NULL) {
        fatal("calloc");
    }
    return memory;
}

uint64_t clock_ns(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * SECOND_NS + (uint64_t)now.tv_nsec;
}

void poller_open(void)
{
    (void)gv_raise_file_limit();
    poller = epoll_create1(EPOLL_CLOEXEC);
    if (poller < 0) {
        fatal("epoll_create");
    }
    poller_now_ns = clock_ns();
}

void poller_wait(int wait_ms)
{
    ready_count = epoll_wait(poller, ready, READY_MAX, wait_ms);
    poller_now_ns = clock_ns();
    for (ready_at = 0; ready_at < ready_count; ready_at++) {
        struct source *source = ready[ready_at].data.ptr;
        if (source != NULL) {
            source->on_ready(source, ready[ready_at].events);
        }
    }
}

static void control(int operation, struct source *source, uint32_t events)
{
    struct epoll_event event = {.events = events, .data.ptr = source};
    source->events = events;
    if (epoll_ctl(poller, operation, source->fd, &event) != 0) {
        fatal("epoll_ctl");
    }
}

void poller_add(struct source *source, int fd, void (*on_ready)(struct source *, uint32_t))
{
    *source = (struct source){.on_ready = on_ready, .fd = fd};
    control(EPOLL_CTL_ADD, source, EPOLLIN);
}

void poller_watch(struct source *source, uint32_t events)
{
    if (events != source->events) {
        control(EPOLL_CTL_MOD, source, events);
    }
}

void poller_close(struct source *source, bool reset)
{
    struct linger linger = {.l_onoff = reset, .l_linger = 0};
    (void)setsockopt(source->fd, SOL_SOCKET, SO_LINGER, &linger, sizeof linger);
    /* Closing alone would not end the events: a child between fork and exec has the descriptor,
     * too. */
    control(EPOLL_CTL_DEL, source, 0);
    close(source->fd);
    source->fd = -1;
    for (int i = ready_at; i < ready_count; i++) {
        ready[i].data.ptr = ready[i].data.ptr == source ? NULL : ready[i].data.ptr;
    }
}

static void read_timer(struct source *source, uint32_t events)
{
    uint64_t gaps = 0;
    (void)events;
    (void)!read(source->fd, &gaps, sizeof gaps);
    on_timer(gaps);
}

static struct timespec timespec_of(uint64_t ns)
{
    return (struct timespec){.tv_sec = (time_t)(ns / SECOND_NS), .tv_nsec = (long)(ns % SECOND_NS)};
}

void poller_every(uint64_t first_ns, uint64_t gap_ns, void (*on_time)(uint64_t gaps))
{
    static struct source timer;
    struct itimerspec times = {.it_interval = timespec_of(gap_ns),
                               .it_value = timespec_of(first_ns)};
    int fd = timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC);
    if (fd < 0 || timerfd_settime(fd, TFD_TIMER_ABSTIME, &times, NULL) != 0) {
        fatal("timer");
    }
    on_timer = on_time;
    poller_add(&timer, fd, read_timer);
}
