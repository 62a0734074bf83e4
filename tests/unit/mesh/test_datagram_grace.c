/*
 * Datagrams of unknown senders count against them only if they stay unknown.
 */
#include "mesh/transport/datagram_grace.h"
#include "support/suite.h"

static void a_sender_has_ten_seconds_from_its_first_datagram_to_become_known(void)
{
    struct gv_datagram_grace grace = {.count = 0};
    for (uint64_t boot_id = 1; boot_id <= 3; boot_id++) {
        CU_ASSERT_TRUE(gv_datagram_grace_add(&grace, 7, boot_id, 100));
        CU_ASSERT_TRUE(gv_datagram_grace_add(&grace, 7, boot_id, 5000));
    }
    CU_ASSERT_EQUAL(gv_datagram_grace_expire(&grace, 100 + GV_DATAGRAM_GRACE_MS - 1), 0);
    CU_ASSERT_EQUAL(gv_datagram_grace_take(&grace, 8, 1), 0);
    CU_ASSERT_EQUAL(gv_datagram_grace_take(&grace, 7, 1), 2);
    CU_ASSERT_EQUAL(gv_datagram_grace_expire(&grace, 100 + GV_DATAGRAM_GRACE_MS), 4);
    CU_ASSERT_EQUAL(gv_datagram_grace_take(&grace, 7, 2), 0);
}

static void senders_beyond_the_limit_get_no_grace(void)
{
    struct gv_datagram_grace grace = {.count = 0};
    for (uint64_t name = 0; name <= GV_DATAGRAM_GRACE_MAX; name++) {
        CU_ASSERT_EQUAL(gv_datagram_grace_add(&grace, name, 1, 0), name < GV_DATAGRAM_GRACE_MAX);
    }
    CU_ASSERT_TRUE(gv_datagram_grace_add(&grace, GV_DATAGRAM_GRACE_MAX - 1, 1, 0));
}

GV_SUITE("mesh/datagram_grace",
         GV_CASE(a_sender_has_ten_seconds_from_its_first_datagram_to_become_known),
         GV_CASE(senders_beyond_the_limit_get_no_grace))
