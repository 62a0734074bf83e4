/*
 * test_connection_tls.c - TLS connections to workers: reuse, truncation, certificates.
 */
#include "grapevine/net/listener.h"
#include "net/stream/stream_internal.h"
#include "pool.h"
#include "support/certs.h"
#include <stdio.h>
#include <string.h>

#define SIZED   "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"
#define UNSIZED "HTTP/1.0 200 OK\r\n\r\nok"

/* How the worker ends its connection after its response. */
enum ending {
    STAYS_OPEN = 0,
    CLOSE_NOTIFY,
    TRUNCATED, /* TCP ends without close_notify */
    PARTIAL_RECORD
};

struct world {
    struct pool pool;
    struct gv_listener *listener;
    struct gv_tls *worker_tls;
    struct gv_tls *own_tls;
    struct gv_connection *connection;
    struct gv_stream *worker; /* its end of the newest connection */
    const char *response;
    enum ending ending;
    uint32_t accepted_count;
    uint32_t end_count;
    uint32_t lost_count;
    enum gv_cause cause;
};

/* ---- the worker ---- */

static void worker_data(void *owner, struct gv_slice bytes)
{
    struct world *world = owner;
    (void)bytes;
    CU_ASSERT_EQUAL(gv_stream_send(world->worker, gv_slice_text(world->response)), GV_OK);
    switch (world->ending) {
    case STAYS_OPEN:
        break;
    case CLOSE_NOTIFY:
        gv_stream_finish(world->worker, 5000);
        break;
    case TRUNCATED:
        gv_stream_send_held(world->worker);
        gv_stream_close_with(world->worker, GV_OK);
        break;
    case PARTIAL_RECORD:
        CU_ASSERT_EQUAL(gv_stream_send_raw(world->worker, gv_slice_of("\x17\x03\x03\x00\x40h", 6),
                                           gv_slice_of(NULL, 0)),
                        GV_OK);
        break;
    }
}

static void worker_closed(void *owner, enum gv_err why)
{
    (void)owner;
    (void)why;
}

static const struct gv_stream_events worker_events = {.on_data = worker_data,
                                                      .on_closed = worker_closed};

static void on_accept(void *owner, struct gv_stream *stream)
{
    struct world *world = owner;
    world->accepted_count += 1;
    world->worker = stream;
    gv_stream_adopt(stream, &worker_events, world, (struct gv_stream_limits){1 << 20, 1 << 16, 0});
}

/* ---- the user of the connection ---- */

static void on_ready(void *user)
{
    send_request(((struct world *)user)->connection);
}

static void on_end(void *user)
{
    struct world *world = user;
    world->end_count += 1;
    gv_loop_stop(world->pool.loop);
}

static void on_lost(void *user, enum gv_cause cause, bool replaceable)
{
    struct world *world = user;
    CU_ASSERT_FALSE(replaceable);
    world->lost_count += 1;
    world->cause = cause;
    gv_loop_stop(world->pool.loop);
}

static const struct gv_connection_events events = {on_ready, on_head, on_body,
                                                   on_end,   ignore,  on_lost};

/* ---- the world ---- */

static void begin(struct world *world, const char *cert, const char *key)
{
    static const char *ca[1];
    char trouble[GV_TLS_TROUBLE_BYTES];
    memset(world, 0, sizeof *world);
    world->response = SIZED;
    ca[0] = gv_cert("ca.pem");
    struct gv_tls_options theirs = {
        .name = "worker", .cert_path = gv_cert(cert), .key_path = gv_cert(key)};
    struct gv_tls_options ours = {.name = "workers",
                                  .side = GV_TLS_CONNECTING,
                                  .ca_paths = (char *const *)(uintptr_t)ca,
                                  .ca_count = 1};
    CU_ASSERT_EQUAL_FATAL(gv_tls_open(&theirs, &world->worker_tls, trouble), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_tls_open(&ours, &world->own_tls, trouble), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_loop_new("test", &world->pool.loop), GV_OK);
    struct gv_listener_options options = {.addr = {.family = 4, .ip = {127, 0, 0, 1}},
                                          .tls = world->worker_tls};
    CU_ASSERT_EQUAL_FATAL(
        gv_listener_open(world->pool.loop, options, on_accept, world, &world->listener), GV_OK);
    open_pool(&world->pool, gv_listener_addr(world->listener).port, world->own_tls);
}

/* One request. Returns whether it went over an idle connection. */
static bool use(struct world *world)
{
    bool is_ready = false;
    CU_ASSERT_EQUAL_FATAL(gv_connection_take(world->pool.endpoint, false, &events, world,
                                             &world->connection, &is_ready),
                          GV_OK);
    if (is_ready) {
        send_request(world->connection);
    }
    gv_loop_run(world->pool.loop);
    return is_ready;
}

static void end(struct world *world)
{
    close_pool(&world->pool);
    gv_tls_free(world->worker_tls);
    gv_tls_free(world->own_tls);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_NET), 0);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_BUFFER), 0);
}

static void requests_share_one_tls_connection(void)
{
    struct world world;
    begin(&world, "server.pem", "server.key");
    CU_ASSERT_FALSE(use(&world));
    CU_ASSERT_TRUE(use(&world));
    CU_ASSERT_TRUE(use(&world));
    CU_ASSERT_EQUAL(world.end_count, 3);
    CU_ASSERT_EQUAL(world.accepted_count, 1);
    end(&world);
}

static void body_until_close_is_complete_after_close_notify(void)
{
    struct world world;
    begin(&world, "server.pem", "server.key");
    world.response = UNSIZED;
    world.ending = CLOSE_NOTIFY;
    (void)use(&world);
    CU_ASSERT_EQUAL(world.end_count, 1);
    CU_ASSERT_EQUAL(world.lost_count, 0);
    end(&world);
}

static void body_until_close_is_truncated_without_close_notify(void)
{
    struct world world;
    begin(&world, "server.pem", "server.key");
    world.response = UNSIZED;
    world.ending = TRUNCATED;
    (void)use(&world);
    CU_ASSERT_EQUAL(world.end_count, 0);
    CU_ASSERT_EQUAL(world.lost_count, 1);
    CU_ASSERT_EQUAL(world.cause, GV_CAUSE_CLOSED);
    end(&world);
}

static void body_with_content_length_needs_no_close_notify(void)
{
    struct world world;
    begin(&world, "server.pem", "server.key");
    world.ending = TRUNCATED;
    (void)use(&world);
    CU_ASSERT_EQUAL(world.end_count, 1);
    CU_ASSERT_EQUAL(world.lost_count, 0);
    end(&world);
}

/* The rest of the record would be read as the next response. */
static void connection_with_a_partial_tls_record_is_not_used_again(void)
{
    struct world world;
    begin(&world, "server.pem", "server.key");
    world.ending = PARTIAL_RECORD;
    (void)use(&world);
    CU_ASSERT_FALSE(use(&world));
    CU_ASSERT_EQUAL(world.accepted_count, 2);
    end(&world);
}

static void expired_certificate_fails_with_a_reason(void)
{
    struct world world;
    begin(&world, "expired.pem", "expired.key");
    (void)use(&world);
    CU_ASSERT_EQUAL(world.lost_count, 1);
    CU_ASSERT_EQUAL(world.cause, GV_CAUSE_TLS);
    CU_ASSERT_STRING_EQUAL(world.pool.endpoint->trouble,
                           "certificate of /CN=expired: certificate has expired");
    end(&world);
}

static void https_without_tls_settings_is_unsupported(void)
{
    struct world world;
    begin(&world, "server.pem", "server.key");
    struct gv_endpoints *plain = NULL;
    struct gv_endpoint *endpoint = NULL;
    struct gv_worker worker = {.index = 0, .url = "https://127.0.0.1:1"};
    CU_ASSERT_EQUAL_FATAL(gv_endpoints_open(world.pool.loop, &pool_config, NULL, NULL, &plain),
                          GV_OK);
    CU_ASSERT_EQUAL(gv_endpoint_get(plain, &worker, &endpoint), GV_EUNSUPPORTED);
    gv_endpoints_close(plain, ignore, NULL);
    end(&world);
}

GV_SUITE("upstream/connection, TLS", GV_CASE(requests_share_one_tls_connection),
         GV_CASE(body_until_close_is_complete_after_close_notify),
         GV_CASE(body_until_close_is_truncated_without_close_notify),
         GV_CASE(body_with_content_length_needs_no_close_notify),
         GV_CASE(connection_with_a_partial_tls_record_is_not_used_again),
         GV_CASE(expired_certificate_fails_with_a_reason),
         GV_CASE(https_without_tls_settings_is_unsupported))
