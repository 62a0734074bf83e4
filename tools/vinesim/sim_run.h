/*
 * sim_run.h - one run of the simulation: random operations and random faults from a seed, then no
 * more faults, then the invariants are checked. Faults of the paths stay for a first round of
 * checks.
 */
#ifndef VINESIM_SIM_RUN_H
#define VINESIM_SIM_RUN_H

#include "faults.h"

struct sim_options {
    uint32_t node_count; /* 0: 3 to 8, drawn from the seed */
    uint32_t node_least; /* 0: exactly node_count; else a number from this to node_count is drawn */
    uint32_t seconds;    /* virtual time with operations and faults */
    double loss;         /* share of datagrams; negative: 0 to 0.1, drawn from the seed */
    uint32_t faults;     /* enum sim_fault, or-ed */
    bool pauses; /* instead of faults: at any time 1 % of the nodes are paused for 2 s, and any
                    death is a violation */
    bool lists;  /* instead of operations: nodes change their lists of workers (list_changes.h) */
    const struct gv_gossip_detector *detector; /* borrowed; NULL: the product's */
    FILE *trace;                               /* NULL: none */
};

struct sim_result {
    uint64_t seed, hash;
    uint64_t operations, deaths_false, events;
    uint64_t converged_ms; /* from the end of the faults until all nodes agreed */
    uint64_t visible_p50_us, visible_p99_us;
    uint64_t repaired; /* operations that only a comparison of live entries found missing */
    uint32_t nodes;
    uint64_t injected[SIM_FAULT_COUNT]; /* as in struct fault_injector */
    bool failed;
    char wrong[WORLD_LINE_BYTES];                   /* the violated invariant */
    char tail[WORLD_TRACE_LINES][WORLD_LINE_BYTES]; /* the last lines of the trace */
    uint32_t tail_count;
};

/** Run one seed. Aborts when out of memory. */
void sim_run(const struct sim_options *options, uint64_t seed, struct sim_result *result);

#endif
