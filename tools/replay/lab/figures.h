/*
 * figures.h - the few numbers of a run by which contenders are compared. They are small enough to
 * be kept in a file (--keep).
 */
#ifndef REPLAY_LAB_FIGURES_H
#define REPLAY_LAB_FIGURES_H

#include "lab.h"
#include <jansson.h>

/* Of a struct lab_window. */
struct window_figures {
    double turns_per_minute, ttft_p50_s, ttft_p99_s;
};

/* All members are doubles, so that the file can store them as a list. */
struct figures {
    double turn_s;
    struct window_figures steady, fresh;
    double longest_wait_s, hit_rate, held;
    double failed_sessions, emptied;
    double moves, moves_back, added_share;
};

struct figures figures_of(const struct lab_result *result);

/** Run the agents or the trace of `options`, unless `kept_file` has the figures already. If it is
 * not NULL, they are added to it. False: a message was printed. */
bool figures_measure(const struct lab_options *options, const struct lab_contender *contender,
                     const char *kept_file, struct figures *figures);

/** A new object. */
json_t *figures_json(const struct figures *figures);

/** Print `json` as one line, and release it. */
void figures_print_line(json_t *json);

#endif
