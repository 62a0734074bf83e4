/*
 * The count of loops that have left all earlier configurations, on which a node frees their keys.
 */
#include "grapevine/proxy/latest.h"
#include "grapevine/proxy/proxy.h"
#include "support/suite.h"

static void only_a_confirmation_of_the_newest_counts(void)
{
    static struct gv_proxy_shared first, second;
    struct gv_latest *latest;
    CU_ASSERT_EQUAL_FATAL(gv_latest_new(&latest), GV_OK);
    gv_latest_set(latest, &first);
    gv_latest_confirm(latest, &first);
    CU_ASSERT_EQUAL(gv_latest_confirmed_count(latest), 1);
    gv_latest_set(latest, &second);
    gv_latest_confirm(latest, &first); /* a loop that changed over just before */
    CU_ASSERT_EQUAL(gv_latest_confirmed_count(latest), 0);
    gv_latest_confirm(latest, &second);
    gv_latest_confirm(latest, &second);
    CU_ASSERT_EQUAL(gv_latest_confirmed_count(latest), 2);
    gv_latest_free(latest);
}

GV_SUITE("proxy/latest", GV_CASE(only_a_confirmation_of_the_newest_counts))
