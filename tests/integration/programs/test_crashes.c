/* A suite must not sit out a deadline for a program that has crashed. */
#include "support/process.h"
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

/* Wait as a suite does, until the shell `script` has ended and a moment longer. */
static void outwait(const char *script)
{
    struct gv_process process;
    siginfo_t info;
    const char *const argv[] = {"/bin/sh", "-c", script, NULL};
    if (gv_process_start(&process, "script", argv)) {
        (void)waitid(P_PID, (id_t)process.pid, &info, WEXITED | WNOWAIT);
        gv_test_pause();
        _exit(0);
    }
    _exit(2);
}

/* Returns the exit code of a suite that starts `script`. Its output is in `text`. */
static int run_suite(const char *script, char *text, size_t size)
{
    FILE *output = tmpfile();
    CU_ASSERT_PTR_NOT_NULL_FATAL(output);
    (void)gv_test_folder();
    (void)fflush(NULL);
    pid_t suite = fork();
    if (suite == 0) {
        (void)dup2(fileno(output), STDOUT_FILENO);
        outwait(script);
    }
    int status = 0;
    CU_ASSERT_EQUAL(waitpid(suite, &status, 0), suite);
    ssize_t len = pread(fileno(output), text, size - 1, 0);
    text[len > 0 ? len : 0] = '\0';
    (void)fclose(output);
    return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

static void a_crash_ends_the_suite_at_its_next_pause(void)
{
    static const char *const scripts[] = {"ulimit -c 0; echo last words; kill -ABRT $$",
                                          "ulimit -c 0; echo last words; kill -SEGV $$"};
    for (size_t i = 0; i < sizeof scripts / sizeof scripts[0]; i++) {
        char text[1024];
        CU_ASSERT_EQUAL(run_suite(scripts[i], text, sizeof text), 1);
        CU_ASSERT_PTR_NOT_NULL(strstr(text, "last words"));
        CU_ASSERT_PTR_NOT_NULL(strstr(text, "a program under test has crashed"));
    }
}

static void a_program_that_exits_or_is_killed_does_not(void)
{
    static const char *const scripts[] = {"exit 0", "exit 6", "kill -KILL $$", "kill -TERM $$"};
    for (size_t i = 0; i < sizeof scripts / sizeof scripts[0]; i++) {
        char text[1024];
        CU_ASSERT_EQUAL(run_suite(scripts[i], text, sizeof text), 0);
    }
}

GV_SUITE("integration/crashes", GV_CASE(a_crash_ends_the_suite_at_its_next_pause),
         GV_CASE(a_program_that_exits_or_is_killed_does_not))
