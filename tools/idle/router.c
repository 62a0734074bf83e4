/*
 * router.c - measures the router from outside: memory, descriptors and CPU time of its process, and
 * its answers to operators.
 */
#define _GNU_SOURCE
#include "idle.h"

#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define READINESS_REQUESTS 20

bool idle_router_is_ready(void)
{
    return strncmp(router_get(router_http, "/readiness"), "HTTP/1.1 200", 12) == 0;
}

double idle_router_readiness_ms(void)
{
    double worst = 0;
    for (int i = 0; i < READINESS_REQUESTS; i++) {
        double began = idle_now_s();
        bool ready = idle_router_is_ready();
        double took = (idle_now_s() - began) * 1e3;
        worst = !ready || worst < 0 ? -1 : took > worst ? took : worst;
    }
    return worst;
}

double idle_router_metric(const char *name, const char *label)
{
    return router_metric(router_get(router_metrics, "/metrics"), name, label);
}

long idle_router_rss_kb(void)
{
    char path[64];
    long pages = 0;
    snprintf(path, sizeof path, "/proc/%d/statm", (int)router_pid);
    FILE *file = fopen(path, "r");
    if (file == NULL || fscanf(file, "%*s %ld", &pages) != 1) {
        harness_fail(path);
    }
    fclose(file);
    return pages * (sysconf(_SC_PAGESIZE) / 1024);
}

uint32_t idle_router_descriptors(void)
{
    char path[64];
    uint32_t count = 0;
    snprintf(path, sizeof path, "/proc/%d/fd", (int)router_pid);
    DIR *folder = opendir(path);
    if (folder == NULL) {
        harness_fail(path);
    }
    for (const struct dirent *entry; (entry = readdir(folder)) != NULL;) {
        count += entry->d_name[0] != '.' ? 1 : 0;
    }
    closedir(folder);
    return count;
}

pid_t idle_start_command(const char *command)
{
    pid_t child = fork();
    if (child == 0) {
        setenv("GV_HTTP", router_http, 1);
        setenv("GV_METRICS", router_metrics, 1);
        execl("/bin/sh", "sh", "-c", command, (char *)NULL);
        _exit(127);
    }
    return child;
}
