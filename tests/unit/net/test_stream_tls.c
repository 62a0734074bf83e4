/*
 * Streams with TLS over loopback: they behave like plain ones.
 */
#include "grapevine/base/mem.h"
#include "grapevine/net/listener.h"
#include "grapevine/net/timer.h"
#include "net/stream/stream_internal.h"
#include "net/tls/tls_session.h"
#include "support/certs.h"
#include "support/suite.h"
#include <stdio.h>
#include <string.h>

#define HIGH_MARK   100000
#define LOW_MARK    10000
#define PIECE_BYTES 1000
static const struct gv_stream_limits limits = {.high_mark_bytes = HIGH_MARK,
                                               .low_mark_bytes = LOW_MARK};
static const struct gv_addr loopback = {.family = 4, .ip = {127, 0, 0, 1}};

struct side {
    struct fixture *fixture;
    struct gv_stream *stream; /* NULL when closed */
    char text[256];           /* the first received bytes */
    char trouble[256];
    size_t got_bytes, sent_bytes;
    uint32_t opened, ended, drained, closed;
    enum gv_err why;
    bool is_out_of_order;
    bool sends_pieces; /* as a response to data */
};

struct fixture {
    struct gv_loop *loop;
    struct gv_listener *listener;
    struct gv_timer *tick;
    struct gv_tls *server_tls, *client_tls;
    struct side client, server;
    void (*on_accepted)(struct fixture *fixture);
    bool (*is_done)(struct fixture *fixture);
};

static void look(struct fixture *fixture)
{
    if (fixture->is_done != NULL && fixture->is_done(fixture)) {
        fixture->is_done = NULL; /* a second stop would end the next run */
        gv_loop_stop(fixture->loop);
    }
}

static void on_open(void *owner)
{
    struct side *side = owner;
    side->opened += 1;
    look(side->fixture);
}

static enum gv_err send_counted(struct side *side, size_t count)
{
    uint8_t bytes[PIECE_BYTES];
    for (size_t i = 0; i < count; i++) {
        bytes[i] = (uint8_t)(side->sent_bytes++ % 251);
    }
    return gv_stream_send2(side->stream, gv_slice_of(bytes, count / 3),
                           gv_slice_of(bytes + count / 3, count - count / 3));
}

static void on_data(void *owner, struct gv_slice bytes)
{
    struct side *side = owner;
    for (size_t i = 0; i < bytes.len; i++) {
        if (side->got_bytes + i + 1 < sizeof side->text) {
            side->text[side->got_bytes + i] = (char)bytes.data[i];
        }
        side->is_out_of_order |= bytes.data[i] != (uint8_t)((side->got_bytes + i) % 251);
    }
    side->got_bytes += bytes.len;
    for (size_t i = 0; side->sends_pieces && i < 40; i++) {
        CU_ASSERT_EQUAL(send_counted(side, PIECE_BYTES), GV_OK);
    }
    look(side->fixture);
}

static void on_end(void *owner)
{
    struct side *side = owner;
    side->ended += 1;
    gv_stream_finish(side->stream, 5000);
    look(side->fixture);
}

static void on_drain(void *owner)
{
    struct side *side = owner;
    side->drained += 1;
    look(side->fixture);
}

static void on_closed(void *owner, enum gv_err why)
{
    struct side *side = owner;
    side->closed += 1;
    side->why = why;
    (void)snprintf(side->trouble, sizeof side->trouble, "%s", gv_stream_trouble(side->stream));
    side->stream = NULL;
    look(side->fixture);
}

static const struct gv_stream_events events = {on_open, on_data, on_end, on_drain, on_closed};

static void on_accept(void *owner, struct gv_stream *stream)
{
    struct fixture *fixture = owner;
    fixture->server.stream = stream;
    gv_stream_adopt(stream, &events, &fixture->server, limits);
    if (fixture->on_accepted != NULL) {
        fixture->on_accepted(fixture);
    }
    look(fixture);
}

static void on_tick(void *owner)
{
    look(owner);
}

static void begin_with(struct fixture *fixture, struct gv_tls_options server,
                       struct gv_tls_options client)
{
    static const char *ca[1];
    char trouble[GV_TLS_TROUBLE_BYTES];
    ca[0] = gv_cert("ca.pem");
    memset(fixture, 0, sizeof *fixture);
    fixture->client.fixture = fixture;
    fixture->server.fixture = fixture;
    CU_ASSERT_EQUAL_FATAL(gv_loop_new("test", &fixture->loop), GV_OK);
    server.name = "test-server";
    server.key_path = gv_cert("server.key");
    server.cert_path = gv_cert("server.pem");
    server.plain_answer = "HTTP/1.1 400 Bad Request\r\n\r\n";
    client.name = "test-client";
    client.side = GV_TLS_CONNECTING;
    client.ca_paths = (char *const *)(uintptr_t)ca;
    client.ca_count = 1;
    CU_ASSERT_EQUAL_FATAL(gv_tls_open(&server, &fixture->server_tls, trouble), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_tls_open(&client, &fixture->client_tls, trouble), GV_OK);
    struct gv_listener_options options = {.addr = loopback, .tls = fixture->server_tls};
    CU_ASSERT_EQUAL_FATAL(
        gv_listener_open(fixture->loop, options, on_accept, fixture, &fixture->listener), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_timer_open(fixture->loop, on_tick, fixture, &fixture->tick), GV_OK);
    gv_timer_start(fixture->tick, 1, 1);
}

static const struct gv_tls_options default_options = {.name = "test"};

static void connect_as(struct fixture *fixture, const char *host)
{
    struct gv_addr addr = gv_listener_addr(fixture->listener);
    CU_ASSERT_EQUAL_FATAL(gv_stream_connect(fixture->loop, &addr, &events, &fixture->client, limits,
                                            &fixture->client.stream),
                          GV_OK);
    if (host != NULL) {
        CU_ASSERT_EQUAL_FATAL(gv_stream_secure(fixture->client.stream, fixture->client_tls, host),
                              GV_OK);
    }
}

static void run_until(struct fixture *fixture, bool (*is_done)(struct fixture *fixture))
{
    fixture->is_done = is_done;
    gv_loop_run(fixture->loop);
}

static bool client_open(struct fixture *fixture)
{
    return fixture->client.opened == 1;
}

static void begin_connected(struct fixture *fixture)
{
    begin_with(fixture, default_options, default_options);
    connect_as(fixture, "localhost");
    run_until(fixture, client_open);
}

static void end(struct fixture *fixture)
{
    gv_loop_free(fixture->loop);
    gv_tls_free(fixture->server_tls);
    gv_tls_free(fixture->client_tls);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_NET), 0);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_BUFFER), 0);
}

static bool server_has_all(struct fixture *fixture)
{
    return fixture->server.got_bytes == fixture->client.sent_bytes;
}

static bool client_has_all(struct fixture *fixture)
{
    return fixture->client.got_bytes > 0 && fixture->client.got_bytes == fixture->server.sent_bytes;
}

static bool both_closed(struct fixture *fixture)
{
    return fixture->client.closed == 1 && fixture->server.closed == 1;
}

static bool client_closed(struct fixture *fixture)
{
    return fixture->client.closed == 1;
}

static void tls_streams_transfer_data_and_ends_both_ways(void)
{
    struct fixture fixture;
    begin_connected(&fixture);
    CU_ASSERT_EQUAL(send_counted(&fixture.client, PIECE_BYTES), GV_OK);
    run_until(&fixture, server_has_all);
    CU_ASSERT_EQUAL(send_counted(&fixture.server, PIECE_BYTES), GV_OK);
    run_until(&fixture, client_has_all);
    CU_ASSERT_FALSE(fixture.server.is_out_of_order || fixture.client.is_out_of_order);
    CU_ASSERT_EQUAL(send_counted(&fixture.client, PIECE_BYTES), GV_OK);
    gv_stream_finish(fixture.client.stream, 5000);
    CU_ASSERT_EQUAL(send_counted(&fixture.client, 3), GV_ECLOSED);
    run_until(&fixture, both_closed);
    CU_ASSERT_EQUAL(fixture.server.got_bytes, 2 * PIECE_BYTES);
    CU_ASSERT_EQUAL(fixture.server.ended, 1);
    CU_ASSERT_EQUAL(fixture.client.why, GV_OK);
    CU_ASSERT_EQUAL(fixture.server.why, GV_OK);
    CU_ASSERT_EQUAL(fixture.server.opened, 0); /* not for accepted streams */
    end(&fixture);
}

static void server_sends_early(struct fixture *fixture)
{
    CU_ASSERT_EQUAL(send_counted(&fixture->server, PIECE_BYTES), GV_OK);
    CU_ASSERT_EQUAL(gv_stream_queued_bytes(fixture->server.stream), PIECE_BYTES);
}

static void data_sent_before_the_handshake_arrives(void)
{
    struct fixture fixture;
    begin_with(&fixture, default_options, default_options);
    fixture.on_accepted = server_sends_early;
    connect_as(&fixture, "127.0.0.1");
    CU_ASSERT_EQUAL(send_counted(&fixture.client, PIECE_BYTES), GV_OK);
    CU_ASSERT_EQUAL(gv_stream_queued_bytes(fixture.client.stream), PIECE_BYTES);
    run_until(&fixture, client_has_all);
    run_until(&fixture, server_has_all);
    CU_ASSERT_FALSE(fixture.server.is_out_of_order || fixture.client.is_out_of_order);
    CU_ASSERT_EQUAL(gv_stream_queued_bytes(fixture.client.stream), 0);
    end(&fixture);
}

static void server_sends_and_finishes(struct fixture *fixture)
{
    CU_ASSERT_EQUAL(send_counted(&fixture->server, PIECE_BYTES), GV_OK);
    gv_stream_finish(fixture->server.stream, 5000);
}

static void finish_before_the_handshake_sends_all_data(void)
{
    struct fixture fixture;
    begin_with(&fixture, default_options, default_options);
    fixture.on_accepted = server_sends_and_finishes;
    connect_as(&fixture, "localhost");
    run_until(&fixture, both_closed);
    CU_ASSERT_EQUAL(fixture.client.got_bytes, PIECE_BYTES);
    CU_ASSERT_EQUAL(fixture.client.ended, 1);
    CU_ASSERT_EQUAL(fixture.client.why, GV_OK);
    end(&fixture);
}

static bool client_drained(struct fixture *fixture)
{
    return fixture->client.drained == 1;
}

static void a_paused_reader_fills_the_queue_of_the_writer(void)
{
    struct fixture fixture;
    begin_connected(&fixture);
    gv_stream_pause(fixture.server.stream);
    enum gv_err err = GV_OK;
    while (gv_stream_queued_bytes(fixture.client.stream) <= HIGH_MARK) {
        err = send_counted(&fixture.client, PIECE_BYTES);
    }
    CU_ASSERT_EQUAL(err, GV_EFULL);
    CU_ASSERT(gv_stream_queued_bytes(fixture.client.stream) <= HIGH_MARK + 2 * PIECE_BYTES);
    CU_ASSERT_EQUAL(fixture.client.drained, 0);
    gv_stream_resume(fixture.server.stream);
    run_until(&fixture, client_drained);
    CU_ASSERT(gv_stream_queued_bytes(fixture.client.stream) <= LOW_MARK);
    run_until(&fixture, server_has_all);
    CU_ASSERT_FALSE(fixture.server.is_out_of_order);
    CU_ASSERT_EQUAL(fixture.client.drained, 1);
    end(&fixture);
}

static void small_writes_during_on_data_arrive_in_order(void)
{
    struct fixture fixture;
    begin_connected(&fixture);
    fixture.server.sends_pieces = true;
    CU_ASSERT_EQUAL(send_counted(&fixture.client, 30), GV_OK);
    run_until(&fixture, client_has_all);
    CU_ASSERT_EQUAL(fixture.client.got_bytes, 40 * PIECE_BYTES);
    CU_ASSERT_FALSE(fixture.client.is_out_of_order);
    end(&fixture);
}

static bool server_closed(struct fixture *fixture)
{
    return fixture->server.closed == 1;
}

static void an_end_without_close_notify_is_an_error(void)
{
    struct fixture fixture;
    begin_connected(&fixture);
    CU_ASSERT_EQUAL(send_counted(&fixture.server, PIECE_BYTES), GV_OK);
    run_until(&fixture, client_has_all); /* unread data would cause a reset */
    CU_ASSERT_EQUAL(send_counted(&fixture.client, PIECE_BYTES), GV_OK);
    gv_stream_close_with(fixture.client.stream, GV_OK); /* without close_notify */
    run_until(&fixture, server_closed);
    CU_ASSERT_EQUAL(fixture.server.got_bytes, PIECE_BYTES);
    CU_ASSERT_EQUAL(fixture.server.ended, 0);
    CU_ASSERT_EQUAL(fixture.server.why, GV_EPROTO);
    end(&fixture);
}

static void close_sends_close_notify(void)
{
    struct fixture fixture;
    begin_connected(&fixture);
    CU_ASSERT_EQUAL(send_counted(&fixture.server, PIECE_BYTES), GV_OK);
    run_until(&fixture, client_has_all); /* unread data would cause a reset */
    gv_stream_close(fixture.client.stream);
    run_until(&fixture, server_closed);
    CU_ASSERT_EQUAL(fixture.server.ended, 1);
    end(&fixture);
}

static void a_reset_is_an_error(void)
{
    struct fixture fixture;
    begin_connected(&fixture);
    gv_stream_reset(fixture.client.stream);
    run_until(&fixture, server_closed);
    CU_ASSERT_EQUAL(fixture.server.ended, 0);
    CU_ASSERT_EQUAL(fixture.server.why, GV_ECLOSED);
    end(&fixture);
}

static void a_rejected_certificate_is_described(void)
{
    struct fixture fixture;
    begin_with(&fixture, default_options, default_options);
    connect_as(&fixture, "elsewhere.test");
    run_until(&fixture, both_closed);
    CU_ASSERT_EQUAL(fixture.client.opened, 0);
    CU_ASSERT_EQUAL(fixture.client.why, GV_EAUTH);
    CU_ASSERT_STRING_EQUAL(fixture.client.trouble, "certificate of /CN=server: hostname mismatch");
    CU_ASSERT_EQUAL(fixture.server.why, GV_EAUTH);
    CU_ASSERT_PTR_NOT_NULL(strstr(fixture.server.trouble, "refused by the peer"));
    end(&fixture);
}

static void a_handshake_has_a_time_limit(void)
{
    struct fixture fixture;
    struct gv_tls_options short_timeout = {.name = "test", .handshake_timeout_ms = 30};
    begin_with(&fixture, short_timeout, default_options);
    connect_as(&fixture, NULL); /* sends nothing */
    run_until(&fixture, both_closed);
    CU_ASSERT_EQUAL(fixture.server.why, GV_ETIMEOUT);
    CU_ASSERT_STRING_EQUAL(fixture.server.trouble, "TLS: the handshake took too long");
    end(&fixture);
}

static uint64_t wait_until_ms;

static bool has_waited(struct fixture *fixture)
{
    return gv_loop_now_ms(fixture->loop) > wait_until_ms;
}

static bool client_open_or_closed(struct fixture *fixture)
{
    return fixture->client.opened == 1 || fixture->client.closed == 1;
}

static void the_time_limit_ends_with_the_handshake(void)
{
    struct fixture fixture;
    struct gv_tls_options limited = {.name = "test", .handshake_timeout_ms = 50};
    begin_with(&fixture, default_options, limited);
    connect_as(&fixture, "localhost");
    run_until(&fixture, client_open_or_closed);
    while (fixture.client.opened == 0) { /* on a busy machine: double the timeout */
        end(&fixture);
        limited.handshake_timeout_ms *= 2;
        begin_with(&fixture, default_options, limited);
        connect_as(&fixture, "localhost");
        run_until(&fixture, client_open_or_closed);
    }
    wait_until_ms = gv_loop_now_ms(fixture.loop) + limited.handshake_timeout_ms;
    run_until(&fixture, has_waited);
    CU_ASSERT_EQUAL(fixture.client.closed, 0);
    CU_ASSERT_EQUAL(send_counted(&fixture.client, PIECE_BYTES), GV_OK);
    run_until(&fixture, server_has_all);
    end(&fixture);
}

static void pause_server(struct fixture *fixture)
{
    gv_stream_pause(fixture->server.stream);
}

static void a_client_closes_when_the_server_does_not_answer(void)
{
    struct fixture fixture;
    struct gv_tls_options short_timeout = {.name = "test", .handshake_timeout_ms = 30};
    begin_with(&fixture, default_options, short_timeout);
    fixture.on_accepted = pause_server;
    connect_as(&fixture, "localhost");
    run_until(&fixture, client_closed);
    CU_ASSERT_EQUAL(fixture.client.why, GV_ETIMEOUT);
    CU_ASSERT_EQUAL(fixture.client.opened, 0);
    end(&fixture);
}

static void plain_http_gets_an_error_response(void)
{
    struct fixture fixture;
    begin_with(&fixture, default_options, default_options);
    connect_as(&fixture, NULL);
    CU_ASSERT_EQUAL(gv_stream_send(fixture.client.stream,
                                   gv_slice_text("GET /health HTTP/1.1\r\nHost: x\r\n\r\n")),
                    GV_OK);
    run_until(&fixture, both_closed);
    CU_ASSERT_STRING_EQUAL(fixture.client.text, "HTTP/1.1 400 Bad Request\r\n\r\n");
    CU_ASSERT_EQUAL(fixture.client.ended, 1);
    CU_ASSERT_EQUAL(fixture.server.why, GV_EPROTO);
    CU_ASSERT_EQUAL(fixture.server.got_bytes, 0);
    end(&fixture);
}

static void invalid_data_gets_an_alert_and_closes(void)
{
    struct fixture fixture;
    begin_with(&fixture, default_options, default_options);
    connect_as(&fixture, NULL);
    CU_ASSERT_EQUAL(gv_stream_send(fixture.client.stream, gv_slice_text("\x16\x03\x01 garbage...")),
                    GV_OK);
    CU_ASSERT_EQUAL(gv_stream_send(fixture.client.stream,
                                   gv_slice_text("more than a head, and no hello at all")),
                    GV_OK);
    gv_stream_finish(fixture.client.stream, 5000);
    run_until(&fixture, both_closed);
    CU_ASSERT_EQUAL(fixture.server.why, GV_EPROTO);
    CU_ASSERT_EQUAL(fixture.server.got_bytes, 0);
    end(&fixture);
}

static void a_handshake_over_the_limit_is_reset(void)
{
    struct fixture fixture;
    struct gv_tls_options few = {.name = "test", .handshakes_max = 1};
    struct gv_tls_session *other = NULL;
    begin_with(&fixture, few, default_options);
    CU_ASSERT_EQUAL_FATAL(gv_tls_session_new(fixture.server_tls, NULL, NULL, &other), GV_OK);
    connect_as(&fixture, "localhost");
    run_until(&fixture, client_closed);
    CU_ASSERT(fixture.client.why != GV_OK);
    CU_ASSERT_EQUAL(fixture.client.opened, 0);
    CU_ASSERT_PTR_NULL(fixture.server.stream);
    gv_tls_session_free(other);
    memset(&fixture.client, 0, sizeof fixture.client);
    fixture.client.fixture = &fixture;
    connect_as(&fixture, "localhost");
    run_until(&fixture, client_open);
    end(&fixture);
}

static void freeing_a_loop_ends_its_handshakes(void)
{
    struct fixture fixture;
    struct gv_tls_options slow = {.name = "test", .handshake_timeout_ms = 60000};
    begin_with(&fixture, slow, slow);
    fixture.on_accepted = pause_server;
    connect_as(&fixture, "localhost");
    CU_ASSERT_EQUAL(send_counted(&fixture.client, PIECE_BYTES), GV_OK);
    end(&fixture);
    CU_ASSERT_EQUAL(fixture.client.closed, 1);
}

GV_SUITE("net/stream_tls", GV_CASE(tls_streams_transfer_data_and_ends_both_ways),
         GV_CASE(data_sent_before_the_handshake_arrives),
         GV_CASE(finish_before_the_handshake_sends_all_data),
         GV_CASE(a_paused_reader_fills_the_queue_of_the_writer),
         GV_CASE(small_writes_during_on_data_arrive_in_order),
         GV_CASE(an_end_without_close_notify_is_an_error), GV_CASE(close_sends_close_notify),
         GV_CASE(a_reset_is_an_error), GV_CASE(a_rejected_certificate_is_described),
         GV_CASE(a_handshake_has_a_time_limit), GV_CASE(the_time_limit_ends_with_the_handshake),
         GV_CASE(a_client_closes_when_the_server_does_not_answer),
         GV_CASE(plain_http_gets_an_error_response), GV_CASE(invalid_data_gets_an_alert_and_closes),
         GV_CASE(a_handshake_over_the_limit_is_reset), GV_CASE(freeing_a_loop_ends_its_handshakes))
