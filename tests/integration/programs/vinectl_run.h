/*
 * vinectl_run.h - runs vinectl and keeps what it printed, for the tests of vinectl.
 */
#ifndef GV_TESTS_INTEGRATION_VINECTL_RUN_H
#define GV_TESTS_INTEGRATION_VINECTL_RUN_H

#include "support/harness.h"

static char last[2000]; /* last line of the last run's output */
static char all[20000]; /* the whole output, or its beginning */

/* Run vinectl against the node at a port; its exit code. */
static inline int run(uint16_t port, const char *const *args)
{
    struct gv_process vinectl;
    char endpoint[64];
    const char *argv[16] = {"vinectl", "--endpoint", endpoint};
    snprintf(endpoint, sizeof endpoint, "http://127.0.0.1:%u", (unsigned)port);
    for (int i = 0; args[i] != NULL && i < 12; i++) {
        argv[3 + i] = args[i];
    }
    int code = gv_process_run(&vinectl, "vinectl", argv);
    FILE *file = fopen(vinectl.log, "re");
    char line[sizeof last];
    last[0] = '\0';
    all[0] = '\0';
    while (file != NULL && fgets(line, sizeof line, file) != NULL) {
        snprintf(last, sizeof last, "%s", line);
        strncat(all, line, sizeof all - strlen(all) - 1);
    }
    if (file != NULL) {
        fclose(file);
    }
    return code;
}

static inline bool said(const char *words)
{
    bool found = strstr(last, words) != NULL;
    if (!found) {
        printf("expected '%s' in: %s\n", words, last);
    }
    return found;
}

static inline bool printed(const char *words)
{
    bool found = strstr(all, words) != NULL;
    if (!found) {
        printf("expected '%s' in: %s\n", words, all);
    }
    return found;
}

#endif
