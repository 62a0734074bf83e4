/*
 * process.c - a script as a process of its own: `mockworker instant`.
 */
#include "common/flags.h"
#include "script.h"

#include <stdio.h>
#include <string.h>

struct script_options script_options = {.count = 1, .gap_us = 50, .batch = 1};

static const struct flag flags[] = {
    {"--port N", "port of the first engine on 127.0.0.1; 0: the kernel chooses (0)",
     .u16 = &script_options.port, .max = UINT16_MAX - SCRIPT_PORTS_MAX},
    {"--count N", "engines (1)", .u32 = &script_options.count, .min = 1, .max = SCRIPT_PORTS_MAX},
    {"--gap-us G",
     "events are written every G microseconds; 0: whenever a socket accepts them (50)",
     .u32 = &script_options.gap_us, .max = 1e6},
    {"--token-us T",
     "time between two writes of a stream; without it: one stream in turn writes in each "
     "gap, so that no two events of a stream can be coalesced",
     .u32 = &script_options.token_us},
    {"--batch B", "events in one write (1)", .u32 = &script_options.batch, .min = 1,
     .max = SCRIPT_BATCH_MAX},
    {.name = NULL}};

void script_run(char **argv)
{
    const struct script_options *options = &script_options;
    if (strcmp(argv[0], "instant") != 0) {
        return;
    }
    flags_read("mockworker instant", "engines that follow a script", flags, argv);
    poller_open();
    printf("mockworker: ready on");
    for (uint32_t i = 0; i < options->count; i++) {
        printf(
            " 127.0.0.1:%u",
            script_listen(&instant_script, options->port == 0 ? 0 : (uint16_t)(options->port + i)));
    }
    printf("\n");
    fflush(stdout);
    if (options->gap_us > 0) {
        poller_every(clock_ns(), options->gap_us * UINT64_C(1000), instant_on_time);
    }
    for (;;) {
        poller_wait(-1);
    }
}
