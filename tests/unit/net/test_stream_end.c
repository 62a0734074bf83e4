/*
 * Half-closing and finishing of streams, and ends of paused streams.
 */
#include "ends.h"

/* The server finishes with a full queue; the client reads all data and then finishes too. */
static void finish_sends_the_queue_before_closing(void)
{
    struct fixture fixture;
    begin(&fixture);
    fixture.client.finishes_at_end = true;
    connect_to(&fixture, gv_listener_addr(fixture.listener));
    gv_stream_pause(fixture.client.stream);
    run_until(&fixture, both_open);
    fill(&fixture.server);
    gv_stream_finish(fixture.server.stream, 60000);
    CU_ASSERT_EQUAL(gv_stream_send(fixture.server.stream, gv_slice_text("x")), GV_ECLOSED);
    gv_stream_resume(fixture.client.stream);
    run_until(&fixture, both_closed);
    CU_ASSERT_EQUAL(fixture.client.got_bytes, sent_bytes);
    CU_ASSERT_EQUAL(fixture.client.ended, 1);
    CU_ASSERT_EQUAL(fixture.client.why, GV_OK);
    CU_ASSERT_EQUAL(fixture.server.why, GV_OK);
    end(&fixture);
}

static void finish_closes_after_its_time_limit(void)
{
    struct fixture fixture;
    begin(&fixture);
    connect_to(&fixture, gv_listener_addr(fixture.listener));
    gv_stream_pause(fixture.client.stream);
    run_until(&fixture, both_open);
    fill(&fixture.server);
    gv_stream_finish(fixture.server.stream, 5);
    run_until(&fixture, server_closed);
    CU_ASSERT_EQUAL(fixture.server.why, GV_ETIMEOUT);
    end(&fixture);
}

/* The end of the peer closes only one direction. */
static void a_half_closed_stream_can_still_send(void)
{
    struct fixture fixture;
    begin(&fixture);
    connect_ends(&fixture);
    gv_stream_finish(fixture.client.stream, 5000);
    run_until(&fixture, server_ended);
    CU_ASSERT_EQUAL(fixture.server.closed, 0);
    CU_ASSERT_EQUAL(gv_stream_send(fixture.server.stream, gv_slice_text("bye")), GV_OK);
    gv_stream_finish(fixture.server.stream, 5000);
    run_until(&fixture, both_closed);
    CU_ASSERT_EQUAL(fixture.client.got_bytes, 0); /* data after gv_stream_finish() is dropped */
    CU_ASSERT_EQUAL(fixture.client.why, GV_OK);
    CU_ASSERT_EQUAL(fixture.server.why, GV_OK);
    end(&fixture);
}

static void without_on_end_the_stream_closes_with_the_peer(void)
{
    struct fixture fixture;
    begin(&fixture);
    fixture.server.events = &simple_events;
    connect_ends(&fixture);
    gv_stream_close(fixture.client.stream);
    run_until(&fixture, both_closed);
    CU_ASSERT_EQUAL(fixture.server.ended, 0);
    CU_ASSERT_EQUAL(fixture.server.why, GV_OK);
    end(&fixture);
}

static void a_paused_stream_notices_a_reset_and_an_end(void)
{
    struct fixture fixture;
    begin(&fixture);
    fixture.server.starts_paused = true;
    connect_ends(&fixture);
    gv_stream_reset(fixture.client.stream);
    run_until(&fixture, both_closed);
    CU_ASSERT_EQUAL(fixture.server.why, GV_ECLOSED);
    end(&fixture);

    begin(&fixture);
    fixture.server.starts_paused = true;
    connect_ends(&fixture);
    gv_stream_finish(fixture.client.stream, 5000);
    run_until(&fixture, server_ended);
    CU_ASSERT_EQUAL(fixture.server.closed, 0);
    end(&fixture);
}

/* on_end comes only after all data was delivered. */
static void an_end_waits_for_unread_data_of_a_paused_stream(void)
{
    struct fixture fixture;
    begin(&fixture);
    fixture.server.starts_paused = true;
    connect_ends(&fixture);
    CU_ASSERT_EQUAL(gv_stream_send(fixture.client.stream, gv_slice_text("abc")), GV_OK);
    gv_stream_finish(fixture.client.stream, 1000);
    run_until(&fixture, client_closed); /* 500 ms: longer than two checks of paused streams */
    CU_ASSERT_EQUAL(fixture.server.ended, 0);
    gv_stream_resume(fixture.server.stream);
    run_until(&fixture, server_ended);
    CU_ASSERT_STRING_EQUAL(fixture.server.text, "abc");
    end(&fixture);
}

GV_SUITE("net/stream_end", GV_CASE(finish_sends_the_queue_before_closing),
         GV_CASE(finish_closes_after_its_time_limit), GV_CASE(a_half_closed_stream_can_still_send),
         GV_CASE(without_on_end_the_stream_closes_with_the_peer),
         GV_CASE(a_paused_stream_notices_a_reset_and_an_end),
         GV_CASE(an_end_waits_for_unread_data_of_a_paused_stream))
