/* seeds.h - the seeds that a test runs. */
#ifndef GV_TESTS_MODEL_SEEDS_H
#define GV_TESTS_MODEL_SEEDS_H

#include <stdint.h>
#include <stdlib.h>

/* Check the seeds from 1 to `last`, or those of GV_SEEDS=FIRST-LAST. */
static void for_seeds(uint64_t last, void (*check)(uint64_t seed))
{
    uint64_t first = 1;
    const char *range = getenv("GV_SEEDS");
    if (range != NULL) {
        char *rest;
        first = strtoull(range, &rest, 10);
        last = *rest == '-' ? strtoull(rest + 1, NULL, 10) : first;
    }
    for (uint64_t seed = first; seed <= last; seed++) {
        check(seed);
    }
}

#endif
