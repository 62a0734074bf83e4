/* test_decay.c - old samples lose their weight by time, by count and by volume. */
#include "grapevine/base/decay.h"
#include "support/suite.h"

static void a_sum_falls_to_1_over_e_in_a_time_constant_in_any_steps(void)
{
    double stepped = gv_decay(1, gv_decay_by_time(500, 600, 1000), 0);
    stepped = gv_decay(stepped, gv_decay_by_time(600, 1500, 1000), 0);
    CU_ASSERT_DOUBLE_EQUAL(stepped, 0.367879441, 1e-9);
    CU_ASSERT_DOUBLE_EQUAL(gv_decay_by_time(500, 1500, 1000), stepped, 1e-12);
}

static void a_clock_that_steps_back_ages_nothing(void)
{
    CU_ASSERT_DOUBLE_EQUAL(gv_decay(8, gv_decay_by_time(1500, 500, 1000), 1), 9, 0);
}

static void a_sum_is_halved_after_a_half_life(void)
{
    double sum = 8;
    for (int i = 0; i < 512; i++) {
        sum = gv_decay(sum, gv_decay_by_count(512), 0);
    }
    CU_ASSERT_DOUBLE_EQUAL(sum, 4, 1e-9);
}

static void volume_decays_only_above_its_limit(void)
{
    CU_ASSERT_DOUBLE_EQUAL(gv_decay_by_volume(0, 0), 1, 0);
    CU_ASSERT_DOUBLE_EQUAL(gv_decay_by_volume(99, 100), 1, 0);
    CU_ASSERT_DOUBLE_EQUAL(gv_decay(400, gv_decay_by_volume(400, 100), 3), 103, 0);
}

static void a_mean_moves_by_the_weight_of_one_sample(void)
{
    CU_ASSERT_DOUBLE_EQUAL(gv_decay_mean(100, 180, 8), 110, 0);
    CU_ASSERT_DOUBLE_EQUAL(gv_decay_mean(100, 20, 8), 90, 0);
}

GV_SUITE("base/decay", GV_CASE(a_sum_falls_to_1_over_e_in_a_time_constant_in_any_steps),
         GV_CASE(a_clock_that_steps_back_ages_nothing), GV_CASE(a_sum_is_halved_after_a_half_life),
         GV_CASE(volume_decays_only_above_its_limit),
         GV_CASE(a_mean_moves_by_the_weight_of_one_sample))
