/*
 * test_load_parts.c - the parts of a Load that admission control and the residency of models write.
 */
#include "mesh/sync/admission_sync.h"
#include "mesh/sync/residency_sync.h"
#include "support/suite.h"

static void a_record_of_admission_is_read_as_it_was_written(void)
{
    struct gv_swap_record sent = {.backoff_until = 1,
                                  .samples = {.total = 9, .count = 1, .samples = {7}},
                                  .store_reading = 3,
                                  .correction = -4};
    Mesh__Admission part;
    for (size_t i = 0; i < GV_TRAFFIC_COUNT; i++) {
        sent.traffic[i] = 100 + i;
    }
    struct gv_swap_record read = gv_admission_sync_read(gv_admission_sync_write(&sent, &part));
    CU_ASSERT_EQUAL(read.backoff_until, 1);
    CU_ASSERT_EQUAL(read.samples.total, 9);
    CU_ASSERT_EQUAL(read.samples.count, 1);
    CU_ASSERT_EQUAL(read.samples.samples[0], 7);
    CU_ASSERT_EQUAL(read.store_reading, 3);
    CU_ASSERT_EQUAL(read.correction, -4);
    for (size_t i = 0; i < GV_TRAFFIC_COUNT; i++) {
        CU_ASSERT_EQUAL(read.traffic[i], 100 + i);
    }
    sent = (struct gv_swap_record){.backoff_until = 0};
    CU_ASSERT_PTR_NULL(gv_admission_sync_write(&sent, &part));
}

static void surplus_samples_are_not_read(void)
{
    uint32_t samples[GV_CACHE_NEWS_SLOTS + 1] = {[GV_CACHE_NEWS_SLOTS - 1] = 5};
    Mesh__Admission part = MESH__ADMISSION__INIT;
    part.samples = samples;
    part.n_samples = GV_CACHE_NEWS_SLOTS + 1;
    struct gv_swap_record read = gv_admission_sync_read(&part);
    CU_ASSERT_EQUAL(read.samples.count, GV_CACHE_NEWS_SLOTS);
    CU_ASSERT_EQUAL(read.samples.samples[GV_CACHE_NEWS_SLOTS - 1], 5);
}

static void a_time_travels_as_an_age_and_zero_stands_for_never(void)
{
    CU_ASSERT_EQUAL(gv_residency_sync_age(0, 500), 0);
    CU_ASSERT_EQUAL(gv_residency_sync_age(1, 500), 499);
    CU_ASSERT_EQUAL(gv_residency_sync_age(500, 500), 1);
    CU_ASSERT_EQUAL(gv_residency_sync_age(600, 500), 1);
    CU_ASSERT_EQUAL(gv_residency_sync_age(1, GV_RESIDENCY_AGE_MOST_MS + 1),
                    GV_RESIDENCY_AGE_MOST_MS);
    CU_ASSERT_EQUAL(gv_residency_sync_age(1, GV_RESIDENCY_AGE_MOST_MS + 2), 0);
    CU_ASSERT_EQUAL(gv_residency_sync_time(0, 500), 0);
    CU_ASSERT_EQUAL(gv_residency_sync_time(100, 500), 400);
    CU_ASSERT_EQUAL(gv_residency_sync_time(500, 500), 1);
}

GV_SUITE("mesh/load_parts", GV_CASE(a_record_of_admission_is_read_as_it_was_written),
         GV_CASE(surplus_samples_are_not_read),
         GV_CASE(a_time_travels_as_an_age_and_zero_stands_for_never))
