/*
 * workloads.h - `replay lab --workload`: the loads with which routers are compared in public.
 * tools/replay/workloads.md says which of their parameters are published, and which are assumed.
 */
#ifndef REPLAY_LAB_WORKLOADS_H
#define REPLAY_LAB_WORKLOADS_H

#include "lab.h"

enum workload_source {
    WORKLOAD_GENERATED = 0,
    WORKLOAD_TRACE,   /* the requests of a file, at their own times */
    WORKLOAD_SESSIONS /* the sessions of an agentic trace */
};

struct workload {
    const char *name;
    enum workload_source source;
    bool has_raw_prompts;
    const struct sched_limits *engine; /* NULL: the calibrated moe */
    uint64_t host_tokens;
    uint32_t engines, routers;
    double seconds;
    struct lab_agents agents; /* but for a trace */
    double speed;             /* of a trace, as the next */
    size_t requests;
};

/** NULL: there is none of that name. */
const struct workload *workload_find(const char *name);

/** Set clients, cluster and times. The file or library in `options` stays. */
void workload_apply(const struct workload *workload, struct lab_options *options);

#endif
