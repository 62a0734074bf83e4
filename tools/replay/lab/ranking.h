/*
 * ranking.h - runs all contenders on the loads of many seeds, in several processes, and lists the
 * loads on which the first one does worst. --regret and --judge differ only in their method.
 */
#ifndef REPLAY_LAB_RANKING_H
#define REPLAY_LAB_RANKING_H

#include "figures.h"

#define RANKING_LOADS_MAX 100000
#define RANKING_JOBS_MAX  64

struct ranking_plan {
    uint64_t first_seed;
    uint32_t load_count;
    uint32_t jobs;         /* processes */
    uint32_t run_count;    /* of each contender on each load */
    uint32_t listed_count; /* loads that the table shows */
    const char *kept_file; /* of the rivals' results; NULL: none */
    bool is_drawn;         /* the seeds draw whole loads, and not only their requests */
    /** The options of one load. All have the same contenders, at least two. Valid until the next
     * call. */
    const struct lab_options *(*options_of)(uint64_t seed);
};

struct ranking_row {
    uint64_t seed;
    const struct figures *runs; /* borrowed; by contender */
    uint32_t best; /* the rival with the least mean time of a turn; 0: there is no rival */
    double score;
};

struct ranking_method {
    uint32_t first_rival; /* this contender and the later ones are the rivals; at least 1 */
    /** Higher is worse. */
    double (*score)(const struct ranking_row *row);
    /** Print what follows the score and the seed, from the rest of their line on. */
    void (*print_row)(const struct lab_options *options, const struct ranking_row *row);
    /** A new object with the method's own members. */
    json_t *(*row_json)(const struct lab_options *options, const struct ranking_row *row);
    /** `rows` are sorted, worst first. */
    void (*print_summary)(const struct ranking_row *rows, uint32_t count);
};

/** Run and print. Returns an exit code, which does not depend on the scores. */
int ranking_run(const struct ranking_plan *plan, const struct ranking_method *method);

#endif
