/*
 * Resets: how a stream notices them, and unread data before a reset.
 */
#include "ends.h"
#include "support/talk.h"

#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

static void a_reset_is_noticed_immediately(void)
{
    struct fixture fixture;
    begin_connected(&fixture);
    gv_stream_reset(fixture.client.stream);
    CU_ASSERT_EQUAL(fixture.client.closed, 0); /* never from inside */
    run_until(&fixture, both_closed);
    CU_ASSERT_EQUAL(fixture.client.why, GV_OK);
    CU_ASSERT_EQUAL(fixture.server.why, GV_ECLOSED);
    CU_ASSERT_EQUAL(fixture.server.ended, 0);
    end(&fixture);
}

static bool server_cannot_send(struct fixture *fixture)
{
    return fixture->server.stream == NULL ||
           gv_stream_send(fixture->server.stream, gv_slice_text("x")) == GV_ECLOSED;
}

/* The paused server has unread data, so that it notices the reset only when it sends. */
static void writing_to_a_closed_connection_reports_it(void)
{
    struct fixture fixture;
    begin(&fixture);
    fixture.server.starts_paused = true;
    connect_ends(&fixture);
    CU_ASSERT_EQUAL(gv_stream_send(fixture.client.stream, gv_slice_text("unread")), GV_OK);
    gv_stream_reset(fixture.client.stream);
    gv_stream_close(fixture.client.stream); /* twice is harmless */
    run_until(&fixture, server_cannot_send);
    run_until(&fixture, both_closed);
    CU_ASSERT_EQUAL(fixture.server.why, GV_ECLOSED);
    end(&fixture);
}

/* The peer sent a response and reset the connection. Our write fails, but the response is read. */
static void data_sent_before_a_reset_is_still_read(void)
{
    struct fixture fixture;
    begin_connected(&fixture);
    CU_ASSERT_EQUAL(gv_stream_send(fixture.server.stream, gv_slice_text("early")), GV_OK);
    gv_stream_reset(fixture.server.stream);
    CU_ASSERT_EQUAL(gv_stream_send(fixture.client.stream, gv_slice_text("x")), GV_ECLOSED);
    CU_ASSERT_EQUAL(gv_stream_send(fixture.client.stream, gv_slice_text("x")), GV_ECLOSED);
    run_until(&fixture, both_closed);
    CU_ASSERT_STRING_EQUAL(fixture.client.text, "early");
    CU_ASSERT_EQUAL(fixture.client.ended, 0); /* not a regular end */
    CU_ASSERT_EQUAL(fixture.client.why, GV_ECLOSED);
    end(&fixture);
}

static void a_reset_closes_a_stream_with_a_full_queue(void)
{
    struct fixture fixture;
    begin(&fixture);
    fixture.server.starts_paused = true;
    connect_ends(&fixture);
    fill(&fixture.client);
    gv_stream_reset(fixture.server.stream);
    run_until(&fixture, both_closed);
    CU_ASSERT_EQUAL(fixture.client.why, GV_ECLOSED);
    CU_ASSERT_EQUAL(fixture.client.drained, 0);
    end(&fixture);
}

/* A stream whose peer sends data and closes before the loop reads. */
struct client {
    struct gv_loop *loop;
    struct gv_stream *stream;
    int listen_fd, peer_fd;
    bool resets;
    size_t got_bytes;
    uint32_t ended, closed;
    enum gv_err why;
};

/* Data and FIN or RST have both arrived before the loop reads. */
static void on_client_open(void *owner)
{
    struct client *client = owner;
    client->peer_fd = accept(client->listen_fd, NULL, NULL);
    GV_ASSERT_THAT_FATAL(client->peer_fd, >=, 0);
    CU_ASSERT_EQUAL(send(client->peer_fd, "last words", 10, 0), 10);
    struct linger at_once = {.l_onoff = client->resets ? 1 : 0, .l_linger = 0};
    CU_ASSERT_EQUAL(setsockopt(client->peer_fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once),
                    0);
    close(client->peer_fd);
}

static void on_client_data(void *owner, struct gv_slice bytes)
{
    struct client *client = owner;
    client->got_bytes += bytes.len;
}

static void on_client_end(void *owner)
{
    struct client *client = owner;
    client->ended += 1;
    gv_stream_close(client->stream);
}

static void on_client_closed(void *owner, enum gv_err why)
{
    struct client *client = owner;
    client->closed += 1;
    client->why = why;
    gv_loop_stop(client->loop);
}

static const struct gv_stream_events client_events = {.on_open = on_client_open,
                                                      .on_data = on_client_data,
                                                      .on_end = on_client_end,
                                                      .on_closed = on_client_closed};

static void connect_to_closing_peer(struct client *client, bool resets)
{
    *client = (struct client){.resets = resets};
    struct gv_addr addr = loopback;
    client->listen_fd = gv_talk_listen(1, &addr.port);
    CU_ASSERT_EQUAL_FATAL(gv_loop_new("test", &client->loop), GV_OK);
    CU_ASSERT_EQUAL_FATAL(
        gv_stream_connect(client->loop, &addr, &client_events, client, limits, &client->stream),
        GV_OK);
    gv_loop_run(client->loop);
    gv_loop_free(client->loop);
    close(client->listen_fd);
    CU_ASSERT_EQUAL(client->closed, 1);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_NET), 0);
}

static void a_fin_behind_the_last_bytes_is_reported_as_end(void)
{
    struct client client;
    connect_to_closing_peer(&client, false);
    CU_ASSERT_EQUAL(client.got_bytes, 10);
    CU_ASSERT_EQUAL(client.ended, 1);
    CU_ASSERT_EQUAL(client.why, GV_OK);
}

static void a_reset_behind_the_last_bytes_is_not_an_end(void)
{
    struct client client;
    connect_to_closing_peer(&client, true);
    CU_ASSERT_EQUAL(client.ended, 0);
    CU_ASSERT_NOT_EQUAL(client.why, GV_OK);
}

GV_SUITE("net/stream_reset", GV_CASE(a_reset_is_noticed_immediately),
         GV_CASE(writing_to_a_closed_connection_reports_it),
         GV_CASE(data_sent_before_a_reset_is_still_read),
         GV_CASE(a_reset_closes_a_stream_with_a_full_queue),
         GV_CASE(a_fin_behind_the_last_bytes_is_reported_as_end),
         GV_CASE(a_reset_behind_the_last_bytes_is_not_an_end))
