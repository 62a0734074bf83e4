/* test_gpus.c - our simulations have the step times that tools/h100 gives to real engines. */
#include "mockworker/gpus.h"
#include "support/suite.h"
#include <jansson.h>
#include <stdlib.h>

static double number_of(const json_t *profile, const char *name)
{
    return json_number_value(json_object_get(profile, name));
}

/* `points` count the tokens of so many ranks together. */
static void expect_table(const double table_ms[GPUS_POINTS], const json_t *points, double ranks)
{
    CU_ASSERT_EQUAL(json_array_size(points), GPUS_POINTS);
    for (size_t i = 0; i < json_array_size(points); i++) {
        const json_t *point = json_array_get(points, i);
        double tokens = json_number_value(json_array_get(point, 0)) / ranks;
        CU_ASSERT_DOUBLE_EQUAL(gpus_step_us(table_ms, tokens),
                               1000 * json_number_value(json_array_get(point, 1)), 1e-3);
    }
}

static void the_tables_equal_the_measured_ones(void)
{
    char path[4096];
    (void)snprintf(path, sizeof path, "%s/tools/benchmarks/lib/simulated_gpu/profiles.json",
                   getenv("GV_SOURCE"));
    json_t *profiles = json_load_file(path, 0, NULL);
    const char *name;
    json_t *profile;
    CU_ASSERT_EQUAL(json_object_size(profiles), 4);
    json_object_foreach(profiles, name, profile)
    {
        const struct gpus *gpus = gpus_find(name);
        CU_ASSERT_PTR_NOT_NULL_FATAL(gpus);
        CU_ASSERT_EQUAL(gpus->rank_count, number_of(profile, "ranks"));
        CU_ASSERT_EQUAL(gpus->pair_ns, number_of(profile, "pair_ns"));
        CU_ASSERT_EQUAL(gpus->context_ns, number_of(profile, "context_ns"));
        expect_table(gpus->own_ms, json_object_get(profile, "own_ms"), 1);
        expect_table(gpus->shared_ms, json_object_get(profile, "shared_ms"), gpus->rank_count);
    }
    json_decref(profiles);
    CU_ASSERT_PTR_NULL(gpus_find("h200"));
}

static void times_between_and_beyond_the_points_are_linear(void)
{
    const double table_ms[GPUS_POINTS] = {1, 8, 8, 8, 8, 8, 10, 34};
    CU_ASSERT_DOUBLE_EQUAL(gpus_step_us(table_ms, 0), 1000, 1e-6);
    CU_ASSERT_DOUBLE_EQUAL(gpus_step_us(table_ms, 4), 4000, 1e-6);
    CU_ASSERT_DOUBLE_EQUAL(gpus_step_us(table_ms, 32768 + 1024), 35000, 1e-6);
}

GV_SUITE("model/gpus", GV_CASE(the_tables_equal_the_measured_ones),
         GV_CASE(times_between_and_beyond_the_points_are_linear))
