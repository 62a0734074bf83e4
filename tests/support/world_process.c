/* world_process.c - several engines of a world in one process; see world.h. */
#include "support/world.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct gv_world_worker *gv_world_add_workers(struct gv_world *world, int count,
                                             const char *const *flags)
{
    char number[16];
    char line[512];
    (void)snprintf(number, sizeof number, "%d", count);
    const char *argv[GV_PROCESS_ARGS_MAX + 1] = {"mockworker", "--port",  "0",   "--speed",
                                                 "0",          "--count", number};
    for (size_t used = 7; *flags != NULL && used < GV_PROCESS_ARGS_MAX; flags++) {
        argv[used++] = *flags;
    }
    struct gv_world_worker *first = &world->workers[world->worker_count];
    memset(first, 0, (size_t)count * sizeof *first);
    if (!gv_process_start(&first->process, "regular", argv) ||
        !gv_process_await(&first->process, "ready on", line, sizeof line)) {
        exit(2);
    }
    char *at = strstr(line, "ready on");
    while (at != NULL && (at = strchr(at, ':')) != NULL) {
        struct gv_world_worker *worker = &world->workers[world->worker_count++];
        worker->port = (uint16_t)strtoul(at + 1, &at, 10);
        worker->is_guest = worker != first;
        (void)snprintf(worker->role, sizeof worker->role, "regular");
        (void)snprintf(worker->url, sizeof worker->url, "http://127.0.0.1:%u",
                       (unsigned)worker->port);
    }
    return first;
}
