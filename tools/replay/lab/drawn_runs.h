/*
 * drawn_runs.h - what --regret and --judge share: they run the loads of many seeds in several
 * processes, and describe them.
 */
#ifndef REPLAY_LAB_DRAWN_RUNS_H
#define REPLAY_LAB_DRAWN_RUNS_H

#include "regret.h"

#define DRAWN_TEXT_BYTES 1024

/** Call `run_load` in another process for each seed of `plan`, to fill a row of a few hundred
 * bytes. Returns the rows in the order of the seeds, for gv_mem_free(). NULL: a message was
 * printed. */
void *drawn_run(const struct regret_plan *plan, size_t row_bytes,
                bool (*run_load)(const struct regret_plan *plan, uint64_t seed, void *row));

/** The parameters of a load, in lines that begin with `indent`. */
void drawn_describe(const struct lab_options *options, const char *indent,
                    char text[DRAWN_TEXT_BYTES]);

#endif
