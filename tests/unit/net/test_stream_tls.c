/*
 * Streams with TLS over loopback: they behave like plain ones.
 */
#include "ends.h"
#include "net/stream/stream_internal.h"
#include "net/tls/tls_session.h"
#include "support/certs.h"

#define PIECE_BYTES 1000

static struct gv_tls *server_tls, *client_tls;

static enum gv_err send_counted(struct side *side, size_t count)
{
    uint8_t bytes[PIECE_BYTES];
    for (size_t i = 0; i < count; i++) {
        bytes[i] = (uint8_t)(side->sent_bytes++ % 251);
    }
    return gv_stream_send2(side->stream, gv_slice_of(bytes, count / 3),
                           gv_slice_of(bytes + count / 3, count - count / 3));
}

static void begin_with(struct fixture *fixture, struct gv_tls_options server,
                       struct gv_tls_options client)
{
    static const char *ca[1];
    char trouble[GV_TLS_TROUBLE_BYTES];
    ca[0] = gv_cert("ca.pem");
    server.name = "test-server";
    server.key_path = gv_cert("server.key");
    server.cert_path = gv_cert("server.pem");
    server.plain_answer = "HTTP/1.1 400 Bad Request\r\n\r\n";
    client.name = "test-client";
    client.side = GV_TLS_CONNECTING;
    client.ca_paths = (char *const *)(uintptr_t)ca;
    client.ca_count = 1;
    CU_ASSERT_EQUAL_FATAL(gv_tls_open(&server, &server_tls, trouble), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_tls_open(&client, &client_tls, trouble), GV_OK);
    begin_listening(fixture, server_tls);
    fixture->client.finishes_at_end = true;
    fixture->server.finishes_at_end = true;
}

static const struct gv_tls_options default_options = {.name = "test"};

static void connect_as(struct fixture *fixture, const char *host)
{
    connect_to(fixture, gv_listener_addr(fixture->listener));
    if (host != NULL) {
        CU_ASSERT_EQUAL_FATAL(gv_stream_secure(fixture->client.stream, client_tls, host), GV_OK);
    }
}

static bool client_open(struct fixture *fixture)
{
    return fixture->client.opened == 1;
}

static void begin_secure(struct fixture *fixture)
{
    begin_with(fixture, default_options, default_options);
    connect_as(fixture, "localhost");
    run_until(fixture, client_open);
}

static void end_secure(struct fixture *fixture)
{
    gv_loop_free(fixture->loop);
    gv_tls_free(server_tls);
    gv_tls_free(client_tls);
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

static void tls_streams_transfer_data_and_ends_both_ways(void)
{
    struct fixture fixture;
    begin_secure(&fixture);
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
    end_secure(&fixture);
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
    end_secure(&fixture);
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
    end_secure(&fixture);
}

static bool client_drained(struct fixture *fixture)
{
    return fixture->client.drained == 1;
}

static void a_paused_reader_fills_the_queue_of_the_writer(void)
{
    struct fixture fixture;
    begin_secure(&fixture);
    gv_stream_pause(fixture.server.stream);
    enum gv_err err = GV_OK;
    while (gv_stream_queued_bytes(fixture.client.stream) <= HIGH_MARK) {
        err = send_counted(&fixture.client, PIECE_BYTES);
    }
    CU_ASSERT_EQUAL(err, GV_EFULL);
    GV_ASSERT_THAT(gv_stream_queued_bytes(fixture.client.stream), <=, HIGH_MARK + 2 * PIECE_BYTES);
    CU_ASSERT_EQUAL(fixture.client.drained, 0);
    gv_stream_resume(fixture.server.stream);
    run_until(&fixture, client_drained);
    GV_ASSERT_THAT(gv_stream_queued_bytes(fixture.client.stream), <=, LOW_MARK);
    run_until(&fixture, server_has_all);
    CU_ASSERT_FALSE(fixture.server.is_out_of_order);
    CU_ASSERT_EQUAL(fixture.client.drained, 1);
    end_secure(&fixture);
}

static void send_pieces(struct side *side, struct gv_slice bytes)
{
    (void)bytes;
    for (size_t i = 0; i < 40; i++) {
        CU_ASSERT_EQUAL(send_counted(side, PIECE_BYTES), GV_OK);
    }
}

static void small_writes_during_on_data_arrive_in_order(void)
{
    struct fixture fixture;
    begin_secure(&fixture);
    fixture.server.after_data = send_pieces;
    CU_ASSERT_EQUAL(send_counted(&fixture.client, 30), GV_OK);
    run_until(&fixture, client_has_all);
    CU_ASSERT_EQUAL(fixture.client.got_bytes, 40 * PIECE_BYTES);
    CU_ASSERT_FALSE(fixture.client.is_out_of_order);
    end_secure(&fixture);
}

static void an_end_without_close_notify_is_an_error(void)
{
    struct fixture fixture;
    begin_secure(&fixture);
    CU_ASSERT_EQUAL(send_counted(&fixture.server, PIECE_BYTES), GV_OK);
    run_until(&fixture, client_has_all); /* unread data would cause a reset */
    CU_ASSERT_EQUAL(send_counted(&fixture.client, PIECE_BYTES), GV_OK);
    gv_stream_close_with(fixture.client.stream, GV_OK); /* without close_notify */
    run_until(&fixture, server_closed);
    CU_ASSERT_EQUAL(fixture.server.got_bytes, PIECE_BYTES);
    CU_ASSERT_EQUAL(fixture.server.ended, 0);
    CU_ASSERT_EQUAL(fixture.server.why, GV_EPROTO);
    end_secure(&fixture);
}

static void close_sends_close_notify(void)
{
    struct fixture fixture;
    begin_secure(&fixture);
    CU_ASSERT_EQUAL(send_counted(&fixture.server, PIECE_BYTES), GV_OK);
    run_until(&fixture, client_has_all); /* unread data would cause a reset */
    gv_stream_close(fixture.client.stream);
    run_until(&fixture, server_closed);
    CU_ASSERT_EQUAL(fixture.server.ended, 1);
    end_secure(&fixture);
}

static void a_reset_is_an_error(void)
{
    struct fixture fixture;
    begin_secure(&fixture);
    gv_stream_reset(fixture.client.stream);
    run_until(&fixture, server_closed);
    CU_ASSERT_EQUAL(fixture.server.ended, 0);
    CU_ASSERT_EQUAL(fixture.server.why, GV_ECLOSED);
    end_secure(&fixture);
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
    GV_ASSERT_CONTAINS(fixture.server.trouble, "refused by the peer");
    end_secure(&fixture);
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
    end_secure(&fixture);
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
        end_secure(&fixture);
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
    end_secure(&fixture);
}

static void a_client_closes_when_the_server_does_not_answer(void)
{
    struct fixture fixture;
    struct gv_tls_options short_timeout = {.name = "test", .handshake_timeout_ms = 30};
    begin_with(&fixture, default_options, short_timeout);
    fixture.server.starts_paused = true;
    connect_as(&fixture, "localhost");
    run_until(&fixture, client_closed);
    CU_ASSERT_EQUAL(fixture.client.why, GV_ETIMEOUT);
    CU_ASSERT_EQUAL(fixture.client.opened, 0);
    end_secure(&fixture);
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
    end_secure(&fixture);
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
    end_secure(&fixture);
}

static void a_handshake_over_the_limit_is_reset(void)
{
    struct fixture fixture;
    struct gv_tls_options few = {.name = "test", .handshakes_max = 1};
    struct gv_tls_session *other = NULL;
    begin_with(&fixture, few, default_options);
    CU_ASSERT_EQUAL_FATAL(gv_tls_session_new(server_tls, NULL, NULL, &other), GV_OK);
    connect_as(&fixture, "localhost");
    run_until(&fixture, client_closed);
    CU_ASSERT_NOT_EQUAL(fixture.client.why, GV_OK);
    CU_ASSERT_EQUAL(fixture.client.opened, 0);
    CU_ASSERT_PTR_NULL(fixture.server.stream);
    gv_tls_session_free(other);
    fixture.client = (struct side){.fixture = &fixture, .events = &events, .finishes_at_end = true};
    connect_as(&fixture, "localhost");
    run_until(&fixture, client_open);
    end_secure(&fixture);
}

static void freeing_a_loop_ends_its_handshakes(void)
{
    struct fixture fixture;
    struct gv_tls_options slow = {.name = "test", .handshake_timeout_ms = 60000};
    begin_with(&fixture, slow, slow);
    fixture.server.starts_paused = true;
    connect_as(&fixture, "localhost");
    CU_ASSERT_EQUAL(send_counted(&fixture.client, PIECE_BYTES), GV_OK);
    end_secure(&fixture);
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
