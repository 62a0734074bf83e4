/*
 * arguments.h - the command line of vinesim, parsed.
 */
#ifndef VINESIM_ARGUMENTS_H
#define VINESIM_ARGUMENTS_H

#include "report/detectors.h"
#include "sim_run.h"

#define JOBS_MAX 64

struct arguments {
    struct sim_options sim;
    uint64_t first, last;           /* seeds */
    uint32_t jobs;                  /* processes; at most JOBS_MAX */
    uint32_t hosts, requests_per_s; /* hosts 0: not given */
    bool repeat, report, is_long;
    enum detector_kind detector;
    const char *trace, *golden, *faults; /* as given; NULL: not given */
};

#endif
