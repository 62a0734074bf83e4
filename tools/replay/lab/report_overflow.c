/*
 * report_overflow.c - runs one load with overflow by session and by request, and prints both as a
 * table or as lines of JSON.
 */
#include "lab.h"
#include <inttypes.h>
#include <math.h>
#include <stdio.h>

bool lab_run_overflows(const struct lab_options *options, struct lab_result results[LAB_OVERFLOWS])
{
    static struct lab_options own;
    own = *options;
    bool good = lab_run_agents(&own, &options->contenders[0], &results[0]);
    own.overflow.stay_ms = 0;
    return good && lab_run_agents(&own, &options->contenders[0], &results[1]);
}

static void print_result(const char *name, const struct lab_result *result, bool is_json)
{
    const struct lab_overflow_result *overflow = &result->overflow;
    double minutes = result->turns.counted_s / 60;
    (void)printf(
        is_json ? "{\"by\":\"%s\",\"engine_turns_per_minute\":%.1f,"
                  "\"engine_output_tokens_per_s\":%.0f,"
                  "\"provider_turns_per_minute\":%.1f,\"provider_uncached_tokens\":%" PRIu64
                  ",\"provider_hit_rate\":%.3f,\"longest_queue_s\":%.1f,"
                  "\"longest_wait_s\":%.1f,\"turn_s\":%.1f,\"sessions\":%u,\"moves\":%u,"
                  "\"most_moves\":%u,\"restless_sessions\":%u,\"engines_needed\":%.1f}\n"
                : "%-8s %9.1f %8.0f %9.1f %11" PRIu64
                  " %5.3f %6.1f %6.1f %6.1f %8u %6u %5u %7u %7.1f\n",
        name, lab_turns_per_minute(result),
        (double)result->turns.output_tokens / result->turns.counted_s,
        (double)overflow->turns / minutes, overflow->uncached_tokens,
        (double)(overflow->prompt_tokens - overflow->uncached_tokens) /
            fmax((double)overflow->prompt_tokens, 1),
        (double)overflow->longest_queue_us / 1e6, (double)result->turns.longest_wait_us / 1e6,
        result->turns.sum_us / 1e6 /
            fmax(lab_turns_per_minute(result) * minutes + (double)overflow->turns, 1),
        overflow->sessions, overflow->moves, overflow->most_moves, overflow->restless_sessions,
        result->gauges[GV_POOL_REGULAR].engine_s / result->turns.counted_s);
}

void lab_print_overflows(const struct lab_options *options,
                         const struct lab_result results[LAB_OVERFLOWS])
{
    if (!options->json) {
        (void)printf("         engines            provider                     longest, s     turn"
                     "           moves               engines\n"
                     "by       turns/min output/s turns/min    uncached  hits  queue  token      s"
                     " sessions    all  most above 2  needed\n");
    }
    print_result("session", &results[0], options->json);
    print_result("request", &results[1], options->json);
}
