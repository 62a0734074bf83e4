/*
 * ends.h - a connection over loopback whose two ends count their callbacks, for the tests of
 * streams and listeners.
 */
#ifndef GV_TESTS_UNIT_NET_ENDS_H
#define GV_TESTS_UNIT_NET_ENDS_H

#include "grapevine/base/mem.h"
#include "grapevine/net/listener.h"
#include "grapevine/net/timer.h"
#include "support/suite.h"

#include <stdio.h>
#include <string.h>

#define HIGH_MARK 100000
#define LOW_MARK  10000
static const struct gv_stream_limits limits = {.high_mark_bytes = HIGH_MARK,
                                               .low_mark_bytes = LOW_MARK};

/* One end of a connection, with the callbacks and data that it received. */
struct side {
    struct fixture *fixture;
    const struct gv_stream_events *events; /* set by begin(); a test may replace it before the
                                              connection is made */
    struct gv_stream *stream;              /* NULL when closed */
    char text[256];                        /* the first received bytes */
    char trouble[256];                     /* of the closed stream */
    size_t got_bytes;
    size_t sent_bytes;    /* counted by the test */
    bool is_out_of_order; /* byte i was not i % 251 */
    uint32_t opened, ended, drained, closed;
    enum gv_err why;
    bool echoes;
    bool finishes_at_end;
    bool starts_paused;
    bool is_refused; /* on_accept does not adopt the stream */
    void (*after_data)(struct side *side, struct gv_slice bytes); /* may be NULL */
};

struct fixture {
    struct gv_loop *loop;
    struct gv_listener *listener;
    struct gv_timer *tick;
    struct side client;
    struct side server;
    uint32_t accepted;
    void (*on_accepted)(struct fixture *fixture); /* may be NULL */
    bool (*is_done)(struct fixture *fixture);
};

static inline void look(struct fixture *fixture)
{
    if (fixture->is_done != NULL && fixture->is_done(fixture)) {
        fixture->is_done = NULL; /* a second stop would end the next run */
        gv_loop_stop(fixture->loop);
    }
}

static inline void on_open(void *owner)
{
    struct side *side = owner;
    side->opened += 1;
    look(side->fixture);
}

static inline void on_data(void *owner, struct gv_slice bytes)
{
    struct side *side = owner;
    for (size_t i = 0; i < bytes.len; i++) {
        if (side->got_bytes + i + 1 < sizeof side->text) {
            side->text[side->got_bytes + i] = (char)bytes.data[i];
        }
        side->is_out_of_order |= bytes.data[i] != (uint8_t)((side->got_bytes + i) % 251);
    }
    side->got_bytes += bytes.len;
    if (side->echoes) {
        CU_ASSERT_EQUAL(gv_stream_send(side->stream, bytes), GV_OK);
    }
    if (side->after_data != NULL) {
        side->after_data(side, bytes);
    }
    look(side->fixture);
}

static inline void on_end(void *owner)
{
    struct side *side = owner;
    side->ended += 1;
    if (side->finishes_at_end) {
        gv_stream_finish(side->stream, 5000);
    }
    look(side->fixture);
}

static inline void on_drain(void *owner)
{
    struct side *side = owner;
    side->drained += 1;
    look(side->fixture);
}

static inline void on_closed(void *owner, enum gv_err why)
{
    struct side *side = owner;
    side->closed += 1;
    side->why = why;
    (void)snprintf(side->trouble, sizeof side->trouble, "%s", gv_stream_trouble(side->stream));
    side->stream = NULL;
    look(side->fixture);
}

static const struct gv_stream_events events = {.on_open = on_open,
                                               .on_data = on_data,
                                               .on_end = on_end,
                                               .on_drain = on_drain,
                                               .on_closed = on_closed};
static const struct gv_stream_events simple_events = {
    .on_open = on_open, .on_data = on_data, .on_closed = on_closed};

static inline void on_accept(void *owner, struct gv_stream *stream)
{
    struct fixture *fixture = owner;
    fixture->accepted += 1;
    if (!fixture->server.is_refused) {
        fixture->server.stream = stream;
        gv_stream_adopt(stream, fixture->server.events, &fixture->server, limits);
        if (fixture->server.starts_paused) {
            gv_stream_pause(stream);
        }
    }
    if (fixture->on_accepted != NULL) {
        fixture->on_accepted(fixture);
    }
    look(fixture);
}

static const struct gv_addr loopback = {.family = 4, .ip = {127, 0, 0, 1}};

static inline void on_tick(void *owner)
{
    look(owner);
}

/* Listen, with TLS unless `tls` is NULL. */
static inline void begin_listening(struct fixture *fixture, struct gv_tls *tls)
{
    memset(fixture, 0, sizeof *fixture);
    fixture->client.fixture = fixture;
    fixture->server.fixture = fixture;
    fixture->client.events = &events;
    fixture->server.events = &events;
    CU_ASSERT_EQUAL_FATAL(gv_loop_new("test", &fixture->loop), GV_OK);
    struct gv_listener_options options = {.addr = loopback, .tls = tls};
    CU_ASSERT_EQUAL_FATAL(
        gv_listener_open(fixture->loop, options, on_accept, fixture, &fixture->listener), GV_OK);
    /* A timer checks conditions that no callback reports, such as a full queue. */
    CU_ASSERT_EQUAL_FATAL(gv_timer_open(fixture->loop, on_tick, fixture, &fixture->tick), GV_OK);
    gv_timer_start(fixture->tick, 1, 1);
}

static inline void begin(struct fixture *fixture)
{
    begin_listening(fixture, NULL);
}

static inline void connect_to(struct fixture *fixture, struct gv_addr addr)
{
    CU_ASSERT_EQUAL_FATAL(gv_stream_connect(fixture->loop, &addr, fixture->client.events,
                                            &fixture->client, limits, &fixture->client.stream),
                          GV_OK);
}

static inline void run_until(struct fixture *fixture, bool (*is_done)(struct fixture *fixture))
{
    fixture->is_done = is_done;
    gv_loop_run(fixture->loop);
}

static inline bool both_open(struct fixture *fixture)
{
    return fixture->client.opened == 1 && fixture->accepted == 1;
}

static inline void connect_ends(struct fixture *fixture)
{
    connect_to(fixture, gv_listener_addr(fixture->listener));
    run_until(fixture, both_open);
}

static inline void begin_connected(struct fixture *fixture)
{
    begin(fixture);
    connect_ends(fixture);
}

static inline void end(struct fixture *fixture)
{
    gv_loop_free(fixture->loop);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_NET), 0);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_BUFFER), 0);
}

static inline bool both_closed(struct fixture *fixture)
{
    return fixture->client.closed == 1 && fixture->server.closed == 1;
}

static inline bool client_closed(struct fixture *fixture)
{
    return fixture->client.closed == 1;
}

static inline bool server_closed(struct fixture *fixture)
{
    return fixture->server.closed == 1;
}

static inline bool client_ended(struct fixture *fixture)
{
    return fixture->client.ended == 1;
}

static inline bool server_ended(struct fixture *fixture)
{
    return fixture->server.ended == 1;
}

static size_t sent_bytes; /* by fill() */

/* Send until the queue is over its high mark; the peer does not read. */
static inline void fill(struct side *side)
{
    static uint8_t block[8192];
    enum gv_err err = GV_OK;
    sent_bytes = 0;
    while (gv_stream_queued_bytes(side->stream) <= HIGH_MARK) {
        /* full already: its share of the turn is sent */
        if (err != GV_OK) {
            CU_ASSERT_EQUAL(err, GV_EFULL);
        }
        err = gv_stream_send(side->stream, gv_slice_of(block, sizeof block));
        sent_bytes += sizeof block;
    }
    CU_ASSERT_EQUAL(err, GV_EFULL);
    GV_ASSERT_THAT(gv_stream_queued_bytes(side->stream), >, HIGH_MARK);
}

#endif
