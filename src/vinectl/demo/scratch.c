/* scratch.c - see scratch.h. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* nftw() */
#endif
#include "vinectl/demo/scratch.h"

#include "vinectl/visible.h"

#include <errno.h>
#include <ftw.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

static int line = -1; /* to the cleaner; all children inherit it */

static bool make_folder(char folder[PATH_MAX])
{
    /* A container with a read-only root still has /dev/shm. */
    const char *const parents[] = {getenv("TMPDIR"), "/tmp", "/dev/shm"};
    for (size_t i = 0; i < sizeof parents / sizeof parents[0]; i++) {
        if (parents[i] != nullptr && parents[i][0] == '/' &&
            snprintf(folder, PATH_MAX, "%s/vinectl-demo-XXXXXX", parents[i]) < PATH_MAX &&
            mkdtemp(folder) != nullptr) {
            return true;
        }
    }
    return false;
}

static void await_end(int fd)
{
    char byte;
    while (read(fd, &byte, 1) < 0 && errno == EINTR) {
    }
}

static int remove_entry(const char *path, const struct stat *, int, struct FTW *)
{
    (void)remove(path);
    return 0;
}

/* The cleaner is no child of vinectl, and has a session of its own, so that it outlives the demo.
 * The line ends when vinectl and all its children have ended, also if they were killed. */
static bool start_cleaner(const char *folder)
{
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_STREAM, 0, ends) != 0) {
        return false;
    }
    pid_t pid = fork();
    if (pid == 0) {
        (void)close(ends[0]);
        (void)setsid();
        pid_t cleaner = fork();
        if (cleaner == 0) {
            await_end(ends[1]);
            (void)nftw(folder, remove_entry, 8, FTW_DEPTH | FTW_PHYS);
        }
        _exit(cleaner < 0 ? EXIT_FAILURE : EXIT_SUCCESS);
    }
    (void)close(ends[1]);
    line = ends[0];
    int status = 0;
    return pid > 0 && waitpid(pid, &status, 0) == pid && status == 0;
}

bool scratch_open(void)
{
    char folder[PATH_MAX];
    if (!make_folder(folder)) {
        print_error("the demo needs a folder for its nodes' files; name a writable one in TMPDIR");
        return false;
    }
    if (!start_cleaner(folder) || setenv("XDG_STATE_HOME", folder, 1) != 0) {
        print_error("cannot start a process: %s", strerror(errno));
        (void)rmdir(folder);
        return false;
    }
    return true;
}

void scratch_remove(void)
{
    if (line >= 0 && shutdown(line, SHUT_WR) == 0) {
        await_end(line);
    }
}
