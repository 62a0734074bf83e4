/*
 * test_idle_upstreams.c - connections to a worker are closed after --pool-idle-timeout-secs.
 */
#include "upload_fixture.h"

#define BURST 50 /* more than are closed in one turn of the loop */

static void all_connections_of_a_burst_expire(void)
{
    int clients[BURST];
    int workers[BURST];
    prepare(1, MIB);
    rig.config.pool_idle_per_worker = BURST;
    rig.config.pool_idle_timeout_ms = 200;
    gv_rig_start(&rig);
    for (int i = 0; i < BURST; i++) {
        clients[i] = gv_talk_connect(rig.port);
        CU_ASSERT(gv_talk_send_text(clients[i], "GET /version HTTP/1.1\r\nHost: a\r\n\r\n"));
        workers[i] = accept_request(1);
    }
    uint64_t answered_us = gv_clock_us();
    for (int i = 0; i < BURST; i++) {
        CU_ASSERT(gv_talk_send_text(workers[i], GOOD));
    }
    for (int i = 0; i < BURST; i++) {
        struct gv_reply reply = gv_talk_read(clients[i]);
        CU_ASSERT_EQUAL(reply.status, 200);
        CU_ASSERT(gv_talk_read_end(workers[i]));
        close(workers[i]);
        close(clients[i]);
    }
    GV_ASSERT_THAT(gv_clock_us() - answered_us, >=, 100 * 1000); /* they were kept at first */
    end(1);
}

GV_SUITE("integration/idle_upstreams", GV_CASE(all_connections_of_a_burst_expire))
