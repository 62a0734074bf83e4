/* lab_command.h - runs command lines of `replay lab`, and reads what they print. */
#ifndef GV_TESTS_SIM_LAB_COMMAND_H
#define GV_TESTS_SIM_LAB_COMMAND_H

#include "replay/lab/lab.h"
#include <jansson.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

static char printed[16384];

/* Run `replay lab` in another process, since it exits on bad flags. Returns the exit code. */
static inline int lab(const char *flags, const char *last)
{
    char line[1024];
    char *argv[96];
    char *rest = NULL;
    int status = 0;
    FILE *output = tmpfile();
    GV_ASSERT(output != NULL);
    (void)snprintf(line, sizeof line, "lab %s %s", flags, last);
    argv[0] = strtok_r(line, " ", &rest);
    for (size_t i = 1; argv[i - 1] != NULL; i++) {
        argv[i] = strtok_r(NULL, " ", &rest);
    }
    (void)fflush(NULL);
    pid_t child = fork();
    if (child == 0) {
        (void)dup2(fileno(output), STDOUT_FILENO);
        (void)dup2(fileno(output), STDERR_FILENO);
        int code = lab_main(argv);
        (void)fflush(NULL);
        _exit(code);
    }
    GV_ASSERT(child > 0 && waitpid(child, &status, 0) == child);
    rewind(output);
    printed[fread(printed, 1, sizeof printed - 1, output)] = '\0';
    (void)fclose(output);
    return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

/* Of the first line of JSON. */
static inline double printed_number(const char *name)
{
    json_t *json = json_loads(printed, JSON_DISABLE_EOF_CHECK, NULL);
    double number = json_number_value(json_object_get(json, name));
    json_decref(json);
    return number;
}

#endif
