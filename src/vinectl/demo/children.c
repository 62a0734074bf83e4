/*
 * children.c - see children.h.
 */
#include "vinectl/demo/children.h"

#include "vinectl/demo/scratch.h"
#include "vinectl/vinectl.h"
#include "vinectl/visible.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#define CANNOT_RUN 127 /* the exit code that shells use */

extern char **environ;

/* 0 marks a free slot. The signal handler reads them, so they change only while it is blocked. */
static volatile sig_atomic_t pids[CHILDREN_MAX];
static sigset_t stop_signals;

const char *children_own_path(void)
{
    return (const char *)getauxval(AT_EXECFN);
}

static bool find_own_folder(char folder[PATH_MAX])
{
    /* A chroot may lack /proc. */
    if (realpath("/proc/self/exe", folder) == NULL &&
        realpath(children_own_path(), folder) == NULL) {
        print_error("cannot find the folder of vinectl; name it in VINECTL_DEMO_BIN");
        return false;
    }
    *strrchr(folder, '/') = '\0';
    return true;
}

static bool has_program(const char *folder, const char *name, char path[PATH_MAX])
{
    return name != NULL && snprintf(path, PATH_MAX, "%s/%s", folder, name) < PATH_MAX &&
           access(path, X_OK) == 0;
}

bool children_find_program(const char *name, const char *other_name, char path[PATH_MAX])
{
    char own[PATH_MAX];
    const char *folder = getenv("VINECTL_DEMO_BIN");
    if (folder == NULL || folder[0] == '\0') {
        if (!find_own_folder(own)) {
            return false;
        }
        folder = own;
    }
    if (has_program(folder, name, path) || has_program(folder, other_name, path)) {
        return true;
    }
    print_error("there is no binary %s in %s; keep the binaries of the package in one folder, or "
                "name theirs in VINECTL_DEMO_BIN",
                name, folder);
    return false;
}

void children_stop(void)
{
    (void)sigprocmask(SIG_BLOCK, &stop_signals, NULL);
    for (size_t slot = CHILDREN_MAX; slot-- > 0;) {
        if (pids[slot] != 0) {
            (void)kill(pids[slot], SIGKILL);
        }
    }
    for (size_t slot = 0; slot < CHILDREN_MAX; slot++) {
        if (pids[slot] != 0) {
            (void)waitpid(pids[slot], NULL, 0);
            pids[slot] = 0;
        }
    }
    /* It calls only shutdown() and read(), which a signal handler may.
     * NOLINTNEXTLINE(bugprone-signal-handler,cert-msc54-cpp,cert-sig30-c) */
    scratch_remove();
}

static void on_stop(int number)
{
    (void)number;
    children_stop();
    _exit(OUTCOME_OK);
}

void children_init(void)
{
    static const int numbers[] = {SIGINT, SIGTERM, SIGHUP};
    (void)sigemptyset(&stop_signals);
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        (void)sigaddset(&stop_signals, numbers[i]);
        if (signal(numbers[i], on_stop) == SIG_IGN && numbers[i] == SIGHUP) {
            (void)signal(SIGHUP, SIG_IGN); /* nohup has asked for that */
        }
    }
    (void)signal(SIGCHLD, SIG_DFL); /* if it were ignored, no exit status could be read */
}

/* The user's variables may be those of a real cluster, with its seeds, keys and state folder. The
 * caller owns the array, whose texts are borrowed. */
static char **make_environment(void)
{
    size_t count = 0;
    while (environ[count] != NULL) {
        count += 1;
    }
    char **kept = new_array(count + 1, sizeof *kept);
    for (size_t from = 0, to = 0; from < count; from++) {
        if (!gv_slice_starts_with(gv_slice_text(environ[from]), "GRAPEVINE_")) {
            kept[to++] = environ[from];
        }
    }
    return kept;
}

/* A session of its own keeps the terminal's signals from the child, so that only vinectl acts. */
[[noreturn]] static void execute(const char *const *argv, int output, pid_t parent)
{
    for (size_t slot = 0; slot < CHILDREN_MAX; slot++) {
        pids[slot] = 0;
    }
    (void)setsid();
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    (void)sigprocmask(SIG_UNBLOCK, &stop_signals, NULL);
    bool is_orphan = getppid() != parent; /* vinectl has died before prctl() */
    if (!is_orphan && dup2(output, STDOUT_FILENO) >= 0) {
        (void)execve(argv[0], (char *const *)argv, make_environment());
        print_error("cannot run %s: %s", argv[0], strerror(errno));
    }
    _exit(CANNOT_RUN);
}

static bool read_line(int input, char line[CHILD_LINE_BYTES])
{
    size_t len = 0;
    char byte = '\0';
    while (read(input, &byte, 1) == 1 && byte != '\n') {
        if (len + 1 < CHILD_LINE_BYTES) {
            line[len++] = byte;
        }
    }
    line[len] = '\0';
    return byte == '\n';
}

int children_start(size_t slot, const char *const *argv, char line[CHILD_LINE_BYTES])
{
    int ends[2];
    if (pipe(ends) != 0) {
        print_error("cannot open a pipe: %s", strerror(errno));
        return CANNOT_RUN;
    }
    (void)fcntl(ends[0], F_SETFD, FD_CLOEXEC);
    pid_t parent = getpid();
    (void)sigprocmask(SIG_BLOCK, &stop_signals, NULL);
    pid_t pid = fork();
    if (pid == 0) {
        execute(argv, ends[1], parent);
    } else if (pid < 0) {
        print_error("cannot start a process: %s", strerror(errno));
    } else {
        pids[slot] = pid;
    }
    (void)sigprocmask(SIG_UNBLOCK, &stop_signals, NULL);
    (void)close(ends[1]);
    bool has_line = read_line(ends[0], line);
    (void)close(ends[0]);
    if (has_line) {
        return 0;
    }
    int status = 0;
    while (pid > 0 && !children_reap(slot, &status)) {
        pause_ms(10);
    }
    return WIFEXITED(status) && WEXITSTATUS(status) != 0 ? WEXITSTATUS(status) : CANNOT_RUN;
}

bool children_reap(size_t slot, int *status)
{
    (void)sigprocmask(SIG_BLOCK, &stop_signals, NULL);
    bool has_ended = pids[slot] != 0 && waitpid(pids[slot], status, WNOHANG) > 0;
    if (has_ended) {
        pids[slot] = 0;
    }
    (void)sigprocmask(SIG_UNBLOCK, &stop_signals, NULL);
    return has_ended;
}
