/*
 * Combining of small writes, and the marks of the send queue.
 */
#include "ends.h"

#define PIECE_BYTES 1000
#define PIECE_COUNT 40 /* more than the 32 KiB that are held back at most */

/* The data is a counter, so that its order can be checked. */
static size_t order_sent;
static void (*after_pieces)(struct side *side);

static void on_data_send_pieces(void *owner, struct gv_slice bytes)
{
    struct side *side = owner;
    uint8_t piece[PIECE_BYTES];
    (void)bytes;
    for (size_t i = 0; i < PIECE_COUNT; i++) {
        for (size_t j = 0; j < sizeof piece; j++) {
            piece[j] = (uint8_t)(order_sent++ % 251);
        }
        CU_ASSERT_EQUAL(gv_stream_send(side->stream, gv_slice_of(piece, sizeof piece)), GV_OK);
        /* 32 are held back, and the next sends all. */
        CU_ASSERT_EQUAL(gv_stream_queued_bytes(side->stream), (i + 1) % 33 * PIECE_BYTES);
    }
    if (after_pieces != NULL) {
        after_pieces(side);
    }
    look(side->fixture);
}

static bool client_got_pieces(struct fixture *fixture)
{
    return fixture->client.got_bytes >= (size_t)PIECE_COUNT * PIECE_BYTES;
}

static void send_pieces(struct fixture *fixture, void (*then)(struct side *side))
{
    static struct gv_stream_events sending;
    sending = events;
    sending.on_data = on_data_send_pieces;
    order_sent = 0;
    after_pieces = then;
    begin(fixture);
    fixture->server.events = &sending;
    fixture->client.events = &simple_events;
    connect_ends(fixture);
    CU_ASSERT_EQUAL(gv_stream_send(fixture->client.stream, gv_slice_text("go")), GV_OK);
}

static void small_writes_during_on_data_are_combined_in_order(void)
{
    struct fixture fixture;
    send_pieces(&fixture, NULL);
    run_until(&fixture, client_got_pieces);
    CU_ASSERT_EQUAL(fixture.client.got_bytes, order_sent);
    CU_ASSERT_FALSE(fixture.client.is_out_of_order);
    CU_ASSERT_EQUAL(gv_stream_queued_bytes(fixture.server.stream), 0);
    end(&fixture);
}

static void close_server(struct side *side)
{
    gv_stream_close(side->stream);
}

static void finish_server(struct side *side)
{
    gv_stream_finish(side->stream, 5000);
}

static void combined_writes_are_sent_before_close_and_finish(void)
{
    struct fixture fixture;
    send_pieces(&fixture, close_server);
    run_until(&fixture, client_closed);
    CU_ASSERT_EQUAL(fixture.client.got_bytes, (size_t)PIECE_COUNT * PIECE_BYTES);
    CU_ASSERT_FALSE(fixture.client.is_out_of_order);
    end(&fixture);
    send_pieces(&fixture, finish_server);
    run_until(&fixture, client_closed);
    CU_ASSERT_EQUAL(fixture.client.got_bytes, (size_t)PIECE_COUNT * PIECE_BYTES);
    CU_ASSERT_EQUAL(fixture.client.why, GV_OK);
    CU_ASSERT_FALSE(fixture.client.is_out_of_order);
    end(&fixture);
}

static void reset_server(struct side *side)
{
    gv_stream_reset(side->stream);
    CU_ASSERT_EQUAL(gv_stream_queued_bytes(side->stream), 0);
}

static void combined_writes_are_sent_before_a_reset(void)
{
    struct fixture fixture;
    send_pieces(&fixture, reset_server);
    run_until(&fixture, client_closed);
    CU_ASSERT_FALSE(fixture.client.is_out_of_order);
    CU_ASSERT_NOT_EQUAL(fixture.client.why, GV_OK);
    end(&fixture);
}

static void expect_nothing_held(void *owner)
{
    struct side *side = owner;
    CU_ASSERT_EQUAL(gv_stream_queued_bytes(side->stream), 0);
}

static bool client_got_echo(struct fixture *fixture)
{
    return fixture->client.got_bytes == 4;
}

static void nothing_is_held_back_while_the_loop_waits(void)
{
    struct fixture fixture;
    struct gv_turn_hook hook = {.run = expect_nothing_held, .owner = &fixture.server};
    begin_connected(&fixture);
    fixture.server.echoes = true;
    gv_loop_add_turn_hook(fixture.loop, &hook);
    CU_ASSERT_EQUAL(gv_stream_send(fixture.client.stream, gv_slice_text("ping")), GV_OK);
    run_until(&fixture, client_got_echo);
    gv_loop_remove_turn_hook(&hook);
    end(&fixture);
}

static bool client_drained(struct fixture *fixture)
{
    return fixture->client.drained > 0;
}

static bool server_got_all(struct fixture *fixture)
{
    return fixture->server.got_bytes == sent_bytes;
}

static void a_full_queue_reports_once_when_it_has_drained(void)
{
    struct fixture fixture;
    begin(&fixture);
    fixture.server.starts_paused = true;
    connect_ends(&fixture);
    fill(&fixture.client);
    CU_ASSERT_EQUAL(fixture.server.got_bytes, 0);
    CU_ASSERT_EQUAL(fixture.client.drained, 0);
    gv_stream_resume(fixture.server.stream);
    run_until(&fixture, client_drained);
    GV_ASSERT_THAT(gv_stream_queued_bytes(fixture.client.stream), <=, LOW_MARK);
    run_until(&fixture,
              server_got_all); /* the bytes of the call that returned GV_EFULL arrive too */
    CU_ASSERT_EQUAL(fixture.client.drained, 1);
    CU_ASSERT_EQUAL(gv_stream_queued_bytes(fixture.client.stream), 0);
    end(&fixture);
}

static void a_stream_closes_when_its_queue_runs_out_of_memory(void)
{
    struct fixture fixture;
    begin(&fixture);
    connect_to(&fixture, gv_listener_addr(fixture.listener));
    gv_mem_fail_nth(1);
    CU_ASSERT_EQUAL(gv_stream_send(fixture.client.stream, gv_slice_text("x")), GV_ENOMEM);
    gv_mem_fail_nth(0);
    CU_ASSERT_EQUAL(fixture.client.closed, 0); /* never from inside */
    CU_ASSERT_EQUAL(gv_stream_send(fixture.client.stream, gv_slice_text("x")), GV_ECLOSED);
    end(&fixture);
    CU_ASSERT_EQUAL(fixture.client.closed, 1);
    CU_ASSERT_EQUAL(fixture.client.why, GV_ENOMEM);
}

GV_SUITE("net/stream_queue", GV_CASE(small_writes_during_on_data_are_combined_in_order),
         GV_CASE(combined_writes_are_sent_before_a_reset),
         GV_CASE(nothing_is_held_back_while_the_loop_waits),
         GV_CASE(combined_writes_are_sent_before_close_and_finish),
         GV_CASE(a_full_queue_reports_once_when_it_has_drained),
         GV_CASE(a_stream_closes_when_its_queue_runs_out_of_memory))
