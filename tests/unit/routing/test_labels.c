/*
 * Labels of a worker, read without a JSON parser.
 */
#include "grapevine/routing/workers/labels.h"
#include "support/suite.h"

static void a_label_is_found_by_its_whole_key_only(void)
{
    struct gv_worker worker = {.labels = "{\"a\":\"zone\",\"b\\\"zone\":\"1\",\"my-zone\":\"2\","
                                         "\"zones\":\"3\",\"zone\":\"west\"}"};
    CU_ASSERT(gv_slice_is(gv_worker_label(&worker, "zone"), "west"));
    CU_ASSERT(gv_slice_is(gv_worker_label(&worker, "a"), "zone"));
    CU_ASSERT_EQUAL(gv_worker_label(&worker, "west").len, 0);
    CU_ASSERT_FALSE(gv_worker_is_discovered(&worker));
}

GV_SUITE("routing/labels", GV_CASE(a_label_is_found_by_its_whole_key_only))
