/*
 * How often the mesh may log an event about one peer.
 */
#include "mesh/log_limit.h"
#include "support/suite.h"

#include <stdio.h>

static void an_event_is_logged_once_a_minute_for_each_peer(void)
{
    struct gv_log_limit limit = {.minute_since_ms = 0};
    CU_ASSERT_TRUE(gv_log_limit_allow(&limit, "refused", "a", 1000));
    CU_ASSERT_FALSE(gv_log_limit_allow(&limit, "refused", "a", 60999));
    CU_ASSERT_TRUE(gv_log_limit_allow(&limit, "refused", "b", 1000));
    CU_ASSERT_TRUE(gv_log_limit_allow(&limit, "refused", "a", 61000));
}

/* Both sides of the limit of 60 lines a minute, though each peer gives another name. */
static void unauthenticated_peers_have_a_limit_over_all_of_them(void)
{
    struct gv_log_limit limit = {.minute_since_ms = 0};
    uint32_t count = 0;
    char name[16];
    for (int i = 0; i < 1000; i++) {
        (void)snprintf(name, sizeof name, "peer%d", i);
        count += gv_log_limit_allow_unauthenticated(&limit, "refused", name, 60000 + 59) ? 1 : 0;
    }
    CU_ASSERT_EQUAL(count, 60);
    CU_ASSERT_FALSE(gv_log_limit_allow_unauthenticated(&limit, "refused", "x", 120058));
    CU_ASSERT_TRUE(gv_log_limit_allow_unauthenticated(&limit, "refused", "x", 120059));
}

static void a_pair_is_never_silenced_by_another(void)
{
    static struct gv_log_limit limit;
    for (int i = 0; i < 8 * GV_LOG_LIMIT_PAIRS; i++) {
        char peer[16];
        (void)snprintf(peer, sizeof peer, "%d", i);
        CU_ASSERT_TRUE(gv_log_limit_allow(&limit, "event", peer, 1));
        CU_ASSERT_FALSE(gv_log_limit_allow(&limit, "event", peer, 1));
    }
}

GV_SUITE("mesh/log_limit", GV_CASE(an_event_is_logged_once_a_minute_for_each_peer),
         GV_CASE(unauthenticated_peers_have_a_limit_over_all_of_them),
         GV_CASE(a_pair_is_never_silenced_by_another))
