/*
 * clock.c - see clock.h. This is a shared library that replaces functions of the C library. The
 * test program links it, and its children get it by LD_PRELOAD. It is built without sanitizers, so
 * reading the time hides no race from them.
 */
#define _GNU_SOURCE
#include "integration/clock.h"

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define NS_PER_S       1000000000
#define LOOK_US        2000 /* between two looks at the threads */
#define SKIP_MS        20   /* a timer fires up to this much late */
#define COARSE_SKIP_MS 100  /* one tick of a node */
#define OFFSETS_FD     200  /* inherited: the shared `offsets` */
#define JUMP_FD        201  /* inherited: an eventfd that is written after each jump */
#define JUMP_EVENT     UINT64_MAX

static struct {
    _Atomic int64_t skipped_ms, error_ms;
} unshared, *offsets = &unshared;
static bool is_wrong;
static __typeof__(epoll_pwait) *next_epoll_pwait;

__attribute__((constructor)) static void attach(void)
{
    *(void **)&next_epoll_pwait = dlsym(RTLD_NEXT, "epoll_pwait");
    is_wrong = getenv(GV_TEST_WRONG_CLOCK) != NULL;
    if (getenv("GV_TEST_SHARED_CLOCK") != NULL) {
        offsets = mmap(NULL, sizeof *offsets, PROT_READ | PROT_WRITE, MAP_SHARED, OFFSETS_FD, 0);
    }
}

int clock_gettime(clockid_t clock, struct timespec *now)
{
    int failed = (int)syscall(SYS_clock_gettime, clock, now);
    bool is_cpu_time =
        clock < 0 || clock == CLOCK_PROCESS_CPUTIME_ID || clock == CLOCK_THREAD_CPUTIME_ID;
    if (failed == 0 && !is_cpu_time) {
        int64_t error_ms = is_wrong && clock == CLOCK_REALTIME ? offsets->error_ms : 0;
        int64_t ns = now->tv_sec * NS_PER_S + now->tv_nsec;
        ns += (offsets->skipped_ms + error_ms) * 1000000;
        *now = (struct timespec){.tv_sec = ns / NS_PER_S, .tv_nsec = ns % NS_PER_S};
    }
    return failed;
}

/* A jump interrupts the wait as a signal would, and so the loop computes its timeout anew. */
int epoll_pwait(int fd, struct epoll_event *events, int room, int timeout_ms, const sigset_t *mask)
{
    struct epoll_event jump = {.events = EPOLLIN | EPOLLET, .data.u64 = JUMP_EVENT};
    if (offsets != &unshared) {
        (void)syscall(SYS_epoll_ctl, fd, EPOLL_CTL_ADD, JUMP_FD, &jump); /* succeeds only once */
    }
    int count = next_epoll_pwait(fd, events, room, timeout_ms, mask);
    for (int i = 0; i < count; i++) {
        if (events[i].data.u64 == JUMP_EVENT) {
            events[i] = events[count - 1];
            errno = EINTR;
            return count > 1 ? count - 1 : -1;
        }
    }
    return count;
}

int epoll_wait(int fd, struct epoll_event *events, int room, int timeout_ms)
{
    return epoll_pwait(fd, events, room, timeout_ms, NULL);
}

void gv_test_skip_ms(uint64_t ms)
{
    offsets->skipped_ms += (int64_t)ms;
    if (offsets != &unshared) {
        (void)syscall(SYS_write, JUMP_FD, &(uint64_t){1}, sizeof(uint64_t));
    }
}

void gv_test_set_clock_error_ms(int64_t ms)
{
    offsets->error_ms = ms;
}

static bool read_text(const char *path, char *text, size_t size)
{
    int fd = open(path, O_RDONLY);
    ssize_t len = read(fd, text, size - 1);
    close(fd);
    text[len > 0 ? len : 0] = '\0';
    return len > 0;
}

/* Is no thread of the process running, or waiting for a core or a disk? */
static bool sleeps(long pid)
{
    char text[64];
    glob_t threads = {0};
    (void)snprintf(text, sizeof text, "/proc/%ld/task/*/stat", pid);
    bool all = glob(text, GLOB_NOSORT, NULL, &threads) == 0;
    for (size_t i = 0; all && i < threads.gl_pathc; i++) {
        all = read_text(threads.gl_pathv[i], text, sizeof text) && strstr(text, ") R") == NULL &&
              strstr(text, ") D") == NULL;
    }
    globfree(&threads);
    return all;
}

/* On a kernel that lists no children, nothing is skipped. */
static bool sleeps_with_children(pid_t parent)
{
    char path[64];
    char children[1024];
    (void)snprintf(path, sizeof path, "/proc/%d/task/%d/children", parent, parent);
    bool all = read_text(path, children, sizeof children) && sleeps(parent);
    char *rest = children;
    for (long pid; all && (pid = strtol(rest, &rest, 10)) != 0;) {
        all = pid == getpid() || sleeps(pid);
    }
    return all;
}

static void add_to_variable(const char *name, const char *item)
{
    char list[4096];
    const char *others = getenv(name);
    (void)snprintf(list, sizeof list, "%s:%s", item, others != NULL ? others : "");
    setenv(name, list, 1);
}

static void skip_idle_time(uint64_t step_ms)
{
    pid_t test = getpid();
    /* The delays that tools/shake preloads would look like idle time, so none is skipped there. */
    bool has_other_preload = getenv("LD_PRELOAD") != NULL;
    Dl_info self;
    char library[64];
    if (dup2(memfd_create("clock", MFD_CLOEXEC), OFFSETS_FD) < 0 ||
        ftruncate(OFFSETS_FD, sizeof *offsets) != 0 || dup2(eventfd(0, EFD_CLOEXEC), JUMP_FD) < 0 ||
        dladdr(&unshared, &self) == 0) {
        perror("cannot share the clock");
        exit(2);
    }
    /* LD_PRELOAD cannot take a path with a space in it. */
    (void)snprintf(library, sizeof library, "/proc/self/fd/%d", open(self.dli_fname, O_RDONLY));
    add_to_variable("LD_PRELOAD", library);
    add_to_variable("ASAN_OPTIONS", "verify_asan_link_order=0");
    setenv("GV_TEST_SHARED_CLOCK", "1", 1);
    attach();
    if (has_other_preload || fork() != 0) {
        return;
    }
    for (; getppid() == test; usleep(LOOK_US)) {
        if (sleeps_with_children(test)) {
            gv_test_skip_ms(step_ms);
        }
    }
    _exit(0);
}

void gv_test_skip_idle_time(void)
{
    skip_idle_time(SKIP_MS);
}

void gv_test_skip_idle_time_coarsely(void)
{
    skip_idle_time(COARSE_SKIP_MS);
}
