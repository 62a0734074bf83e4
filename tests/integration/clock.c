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
#include <gnu/lib-names.h>
#include <pthread.h>
#include <signal.h>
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
#define LOOK_US        2300 /* between two looks at the threads */
#define SKIP_MS        20   /* a timer fires up to this much late */
#define COARSE_SKIP_MS 100  /* one tick of a node */
#define OFFSETS_FD     200  /* inherited: the shared `offsets` */
#define JUMP_FD        201  /* inherited: an eventfd that is written after each jump */
#define JUMP_EVENT     UINT64_MAX
#define MAX_THREADS    500 /* their files fit the usual limit; with more, nothing is skipped */

#define STAT_NAME_FIELD    2 /* as proc(5) numbers them */
#define STAT_THREADS_FIELD 20

static struct {
    _Atomic int64_t skipped_ms, error_ms;
} unshared, *offsets = &unshared;
static bool is_wrong;
static typeof(epoll_pwait) *next_epoll_pwait;
static typeof(pthread_cond_timedwait) *next_timedwait;
static typeof(clock_gettime) *libc_clock_gettime;

__attribute__((constructor)) static void attach(void)
{
    *(void **)&next_epoll_pwait = dlsym(RTLD_NEXT, "epoll_pwait");
    /* On x86-64, glibc before 2.36 finds an incompatible version unless it is told which. */
    void *timedwait = dlvsym(RTLD_NEXT, "pthread_cond_timedwait", "GLIBC_2.3.2");
    *(void **)&next_timedwait =
        timedwait != NULL ? timedwait : dlsym(RTLD_NEXT, "pthread_cond_timedwait");
    /* The C library needs no system call for the time. RTLD_NEXT could find a sanitizer instead. */
    *(void **)&libc_clock_gettime = dlsym(dlopen(LIBC_SO, RTLD_LAZY), "clock_gettime");
    is_wrong = getenv(GV_TEST_WRONG_CLOCK) != NULL;
    if (getenv("GV_TEST_SHARED_CLOCK") != NULL) {
        offsets = mmap(NULL, sizeof *offsets, PROT_READ | PROT_WRITE, MAP_SHARED, OFFSETS_FD, 0);
    }
}

int clock_gettime(clockid_t clock, struct timespec *now)
{
    /* Other libraries may read the time before attach() has run. */
    int failed = libc_clock_gettime != NULL ? libc_clock_gettime(clock, now)
                                            : (int)syscall(SYS_clock_gettime, clock, now);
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

/* The kernel knows nothing of the time that was skipped. A jump does not shorten this wait. */
int pthread_cond_timedwait(pthread_cond_t *cond, pthread_mutex_t *mutex,
                           const struct timespec *until)
{
    int64_t ns = until->tv_sec * NS_PER_S + until->tv_nsec - offsets->skipped_ms * 1000000;
    return next_timedwait(cond, mutex, &(struct timespec){ns / NS_PER_S, ns % NS_PER_S});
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

/* The threads of the test program and its descendants. Their files in /proc stay open, because
 * finding them for every look takes as much CPU time as the programs under test. */
struct watch {
    pid_t test;
    bool is_complete;
    size_t count;
    struct watched_thread {
        int stat_fd, children_fd;
        size_t count_in_process;
        char children[1024]; /* their ids when the threads were listed */
    } threads[MAX_THREADS];
};

/* The bare system call saves the checks that a sanitizer adds to pread(). */
static bool read_text(int fd, char *text, size_t size)
{
    long len = syscall(SYS_pread64, fd, text, size - 1, 0L);
    text[len > 0 ? len : 0] = '\0';
    return len >= 0;
}

static bool add_threads(struct watch *watch, long pid)
{
    char pattern[64];
    glob_t paths = {0};
    (void)snprintf(pattern, sizeof pattern, "/proc/%ld/task/*", pid);
    bool all = glob(pattern, GLOB_NOSORT, NULL, &paths) == 0 &&
               watch->count + paths.gl_pathc <= MAX_THREADS;
    for (size_t i = 0; all && i < paths.gl_pathc; i++) {
        struct watched_thread *thread = &watch->threads[watch->count++];
        int folder = open(paths.gl_pathv[i], O_PATH);
        thread->stat_fd = openat(folder, "stat", O_RDONLY);
        thread->children_fd = openat(folder, "children", O_RDONLY);
        thread->count_in_process = paths.gl_pathc;
        close(folder);
        all = read_text(thread->children_fd, thread->children, sizeof thread->children);
    }
    globfree(&paths);
    return all;
}

/* On a kernel that lists no children, this fails, and nothing is skipped. */
static bool list_threads(struct watch *watch)
{
    for (size_t i = 0; i < watch->count; i++) {
        close(watch->threads[i].stat_fd);
        close(watch->threads[i].children_fd);
    }
    watch->count = 0;
    bool all = add_threads(watch, watch->test);
    for (size_t i = 0; i < watch->count; i++) {
        char *rest = watch->threads[i].children;
        for (long pid; all && (pid = strtol(rest, &rest, 10)) != 0;) {
            all = pid == getpid() || add_threads(watch, pid);
        }
    }
    return all;
}

static bool has_same_children(const struct watched_thread *thread)
{
    char children[sizeof thread->children];
    return read_text(thread->children_fd, children, sizeof children) &&
           strcmp(children, thread->children) == 0;
}

/* The letter of the thread's state, or 0 if it has ended or its process has other threads now. */
static int state_of(const struct watched_thread *thread)
{
    char text[512];
    const char *name_end =
        read_text(thread->stat_fd, text, sizeof text) ? strrchr(text, ')') : NULL;
    if (name_end == NULL) {
        return 0;
    }
    const char *at = name_end;
    for (int field = STAT_NAME_FIELD; field < STAT_THREADS_FIELD && *at != '\0'; at++) {
        field += *at == ' ';
    }
    return strtoul(at, NULL, 10) == thread->count_in_process ? name_end[2] : 0;
}

/* Is no thread running, or waiting for a core or a disk? */
static bool all_sleep(struct watch *watch)
{
    watch->is_complete = watch->is_complete || list_threads(watch);
    for (size_t i = 0; watch->is_complete && i < watch->count; i++) {
        int state = state_of(&watch->threads[i]);
        if (state == 'R' || state == 'D') {
            return false;
        }
        watch->is_complete = state != 0;
    }
    for (size_t i = 0; watch->is_complete && i < watch->count; i++) {
        watch->is_complete = has_same_children(&watch->threads[i]);
    }
    return watch->is_complete;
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
    static struct watch watch;
    watch.test = test;
    for (; getppid() == test; usleep(LOOK_US)) {
        if (all_sleep(&watch)) {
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
