/*
 * A stream that has much to send or to receive leaves the loop to others after a part of it.
 */
#include "ends.h"
#include "net/stream/stream_internal.h"

#define PIECE_BYTES (64u * 1024)
#define ALL_BYTES   ((size_t)24 << 20)

/* Bytes in the current turn of the loop, and the most that there were in one. */
static size_t sent, sent_in_turn, most_sent;
static size_t got_in_turn, most_got;

static void end_turn(void *owner)
{
    (void)owner;
    sent_in_turn = 0;
    got_in_turn = 0;
}

static void send_on(void *owner)
{
    static uint8_t piece[PIECE_BYTES];
    struct side *side = owner;
    enum gv_err err = GV_OK;
    while (err == GV_OK && sent < ALL_BYTES) {
        err = gv_stream_send(side->stream, gv_slice_of(piece, sizeof piece));
        sent += sizeof piece;
        sent_in_turn += sizeof piece;
    }
    if (err != GV_OK) {
        CU_ASSERT_EQUAL(err, GV_EFULL);
    }
    most_sent = sent_in_turn > most_sent ? sent_in_turn : most_sent;
}

static void count_data(void *owner, struct gv_slice bytes)
{
    struct side *side = owner;
    side->got_bytes += bytes.len;
    got_in_turn += bytes.len;
    most_got = got_in_turn > most_got ? got_in_turn : most_got;
    look(side->fixture);
}

static bool server_has_all(struct fixture *fixture)
{
    return fixture->server.got_bytes == ALL_BYTES;
}

/* Callbacks run in two parts of a turn, before and after the wait, and each has its share. */
static void a_busy_stream_has_a_share_of_each_turn(void)
{
    static struct gv_stream_events sending, counting;
    struct fixture fixture;
    struct gv_turn_hook hook = {.run = end_turn};
    sending = events;
    sending.on_drain = send_on;
    counting = events;
    counting.on_data = count_data;
    begin(&fixture);
    fixture.client.events = &sending;
    fixture.server.events = &counting;
    gv_loop_add_turn_hook(fixture.loop, &hook);
    connect_ends(&fixture);
    send_on(&fixture.client);
    run_until(&fixture, server_has_all);
    GV_ASSERT_THAT(most_sent, >, 0);
    GV_ASSERT_THAT(most_sent, <=, 2 * (GV_STREAM_TURN_SENT_BYTES + PIECE_BYTES));
    GV_ASSERT_THAT(most_got, >, 0);
    GV_ASSERT_THAT(most_got, <=, GV_STREAM_TURN_BYTES + GV_LOOP_READ_BYTES);
    gv_loop_remove_turn_hook(&hook);
    end(&fixture);
}

GV_SUITE("net/stream_turn", GV_CASE(a_busy_stream_has_a_share_of_each_turn))
