/* gpus.c - see gpus.h. */
#include "gpus.h"
#include <math.h>
#include <string.h>

static const struct gpus all[] = {
    {.name = "dense",
     .profile = "dense",
     .block_tokens = 16,
     .rank_count = 1,
     .memory_tokens = 307328,
     .own_ms = {12.53, 12.93, 13.85, 15.42, 26.16, 99.32, 416.58, 1629.95},
     .pair_ns = 1.6475,
     .context_ns = 43.55},
    {.name = "moe",
     .profile = "dense",
     .block_tokens = 16,
     .rank_count = 1,
     .memory_tokens = 2237040,
     .own_ms = {8.33, 10.2, 16.22, 17.82, 20.1, 31.47, 82.34, 296.03},
     .pair_ns = 0.6425,
     .context_ns = 10.32},
    {.name = "ranks",
     .profile = "ranks",
     .block_tokens = 16,
     .rank_count = 8,
     .memory_tokens = 2953344,
     .own_ms = {13.54, 12.75, 18.87, 18.53, 20.24, 33.36, 123.79, 465.97},
     .shared_ms = {10.07, 14.59, 18.53, 31.73, 100.26, 369.93, 1452.67, 5810.68},
     .pair_ns = 4.8105,
     .context_ns = 39.13},
    {.name = "hybrid",
     .profile = "hybrid",
     .block_tokens = 1088,
     .rank_count = 1,
     .memory_tokens = 3715104,
     .own_ms = {3.13, 5.75, 9.07, 15.59, 17.9, 33.12, 89.02, 291.71},
     .pair_ns = 0.1135,
     .context_ns = 3.58},
};

const struct gpus *gpus_find(const char *name)
{
    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++) {
        if (strcmp(all[i].name, name) == 0) {
            return &all[i];
        }
    }
    return NULL;
}

/* The time is constant before the first point, and follows the last two beyond the last. */
double gpus_step_us(const double table_ms[GPUS_POINTS], double tokens)
{
    static const double points[GPUS_POINTS] = {1, 8, 32, 128, 512, 2048, 8192, 32768};
    size_t at = 1;
    while (at < GPUS_POINTS - 1 && points[at] < tokens) {
        at += 1;
    }
    double share = fmax(tokens - points[at - 1], 0) / (points[at] - points[at - 1]);
    return 1000 * (table_ms[at - 1] + share * (table_ms[at] - table_ms[at - 1]));
}
