/*
 * report_fleets.c - runs one load with four fleets, and prints them as a table or as lines of JSON.
 */
#include "lab.h"
#include <math.h>
#include <stdio.h>

#define PLOT_STEP 3 /* buckets for one number of the table's last column */

static const char *const names[LAB_FLEETS] = {"gauge", "queue", "fixed-peak", "fixed-mean"};

bool lab_run_fleets(const struct lab_options *options, struct lab_result results[LAB_FLEETS])
{
    static struct lab_options own;
    static const enum lab_fleet_kind kinds[LAB_FLEETS] = {LAB_FLEET_GAUGE, LAB_FLEET_QUEUE,
                                                          LAB_FLEET_FIXED, LAB_FLEET_FIXED};
    for (uint32_t i = 0; i < LAB_FLEETS; i++) {
        own = *options;
        own.fleet.kind = kinds[i];
        if (kinds[i] == LAB_FLEET_FIXED) {
            own.engines = i == LAB_FLEETS - 1
                              ? (uint32_t)ceil(results[0].fleet.engine_s / options->end_s)
                              : results[0].fleet.most;
        }
        if (!lab_run_agents(&own, &options->contenders[0], &results[i])) {
            return false;
        }
    }
    return true;
}

static double first_s(const struct lab_result *result, double quantile)
{
    return (double)gv_hist_quantile(&result->first_us, quantile) / 1e6;
}

static void print_json(const char *name, const struct lab_result *result)
{
    (void)printf("{\"fleet\":\"%s\",\"first_token_p50_s\":%.3f,\"first_token_p95_s\":%.3f,"
                 "\"first_token_p99_s\":%.3f,\"turns_per_minute\":%.1f,\"engine_hours\":%.3f,"
                 "\"most_engines\":%u,\"reversals\":%u}\n",
                 name, first_s(result, 0.5), first_s(result, 0.95), first_s(result, 0.99),
                 lab_turns_per_minute(result), result->fleet.engine_s / 3600, result->fleet.most,
                 result->fleet.reversals);
}

static void print_row(const char *name, const struct lab_result *result)
{
    (void)printf("%-10s %7.2f %7.2f %7.2f %8.1f %7.2f %9u ", name, first_s(result, 0.5),
                 first_s(result, 0.95), first_s(result, 0.99), lab_turns_per_minute(result),
                 result->fleet.engine_s / 3600, result->fleet.reversals);
    for (uint32_t i = PLOT_STEP / 2; i < LAB_BUCKETS; i += PLOT_STEP) {
        (void)printf(" %u", result->fleet.engines[i]);
    }
    (void)printf("\n");
}

void lab_print_fleets(const struct lab_options *options,
                      const struct lab_result results[LAB_FLEETS])
{
    if (!options->json) {
        (void)printf("%13s%-21s %8s %7s\n%-10s %7s %7s %7s %8s %7s %9s  engines over time\n", "",
                     "first token, s", "turns a", "engine", "fleet", "p50", "p95", "p99", "minute",
                     "hours", "reversals");
    }
    for (uint32_t i = 0; i < LAB_FLEETS; i++) {
        (options->json ? print_json : print_row)(names[i], &results[i]);
    }
    if (!options->json) {
        (void)printf("scrapes at which a part decided the gauge:");
        for (enum gv_demand_part part = 0; part < GV_DEMAND_PART_COUNT; part++) {
            (void)printf(" %s %u", gv_demand_part_name(part), results[0].fleet.deciding[part]);
        }
        (void)printf("\n");
    }
}
