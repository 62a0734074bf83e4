/*
 * A node on every engine host: `vinesim --hosts` with few enough hosts for a quick test.
 */
#include "support/suite.h"
#include "vinesim/report/hosts.h"

static void hosts_that_start_at_once_soon_know_each_other_and_keep_few_links(void)
{
    struct hosts_result result;
    hosts_measure(&(struct hosts_options){.count = 40, .requests_per_s = 40, .seed = 1}, &result);
    CU_ASSERT_STRING_EQUAL(result.wrong, "");
    GV_ASSERT_BETWEEN(result.known_ms, 1, 5000);
    CU_ASSERT_EQUAL(result.suspicions, 0);
    GV_ASSERT_BETWEEN(result.links.most, 8, 12);
    GV_ASSERT_BETWEEN(result.idle.bytes.mean, 1000, 10000);
    /* Every node is sent the fingerprints of every request. */
    GV_ASSERT_BETWEEN(result.busy.bytes.mean - result.idle.bytes.mean,
                      40 * HOSTS_REQUEST_BLOCKS * 8, 40 * 1000);
}

GV_SUITE("sim/hosts", GV_CASE(hosts_that_start_at_once_soon_know_each_other_and_keep_few_links))
