/*
 * test_connection.c - when an idle connection to a worker may carry the next request.
 */
#include "grapevine/base/mem.h"
#include "grapevine/upstream/connection.h"
#include "support/suite.h"
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

/* What the worker does after its response, in the turn of the loop in which the connection is taken
 * again. */
enum action {
    NOTHING = 0,
    STRAY_BYTE,
    STRAY_RESPONSE,
    CLOSE,
    NEW_WORKER /* the index of the worker is given to another one */
};

struct world {
    struct gv_loop *loop;
    struct gv_endpoints *endpoints;
    struct gv_endpoint *endpoint;
    struct gv_connection *connection;
    int listen_fd;
    int worker_fd;
    enum action action;
    bool was_ready; /* the second use got the first one's connection */
    uint32_t end_count;
    uint32_t lost_count;
};

static const char response[] = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok";

static void send_text(const struct world *world, const char *text)
{
    CU_ASSERT_EQUAL(send(world->worker_fd, text, strlen(text), 0), (ssize_t)strlen(text));
}

static void on_ready(void *user)
{
    struct world *world = user;
    world->worker_fd = accept(world->listen_fd, NULL, NULL);
    CU_ASSERT_FATAL(world->worker_fd >= 0);
    CU_ASSERT_EQUAL(gv_connection_send(world->connection, gv_slice_text("GET / HTTP/1.1\r\n\r\n"),
                                       gv_slice_text("")),
                    GV_OK);
    gv_connection_sent(world->connection);
    send_text(world, response);
}

static void on_head(void *user, const struct gv_head *head)
{
    (void)user;
    CU_ASSERT_EQUAL(head->status, 200);
}

static void on_body(void *user, struct gv_slice bytes)
{
    (void)user;
    CU_ASSERT(gv_slice_is(bytes, "ok"));
}

static void on_drain(void *user)
{
    (void)user;
}

static void on_lost(void *user, enum gv_cause cause, bool replaceable)
{
    struct world *world = user;
    (void)cause;
    (void)replaceable;
    world->lost_count += 1;
}

static void on_end(void *user);

static const struct gv_connection_events events = {on_ready, on_head,  on_body,
                                                   on_end,   on_drain, on_lost};

static void replace_worker(struct world *world)
{
    struct gv_worker worker = {.index = 0};
    snprintf(worker.url, sizeof worker.url, "http://127.0.0.1:%u/next",
             (unsigned)world->endpoint->uri.port);
    CU_ASSERT_EQUAL(gv_endpoint_get(world->endpoints, &worker, &world->endpoint), GV_OK);
    CU_ASSERT_STRING_EQUAL(world->endpoint->url, worker.url);
}

/* The connection is idle now. Loopback delivers at once, but the loop has not read yet what the
 * worker sends here. */
static void on_end(void *user)
{
    struct world *world = user;
    world->end_count += 1;
    switch (world->action) {
    case NOTHING:
        break;
    case STRAY_BYTE:
        send_text(world, "H");
        break;
    case STRAY_RESPONSE:
        send_text(world, response);
        break;
    case CLOSE:
        close(world->worker_fd);
        world->worker_fd = -1;
        break;
    case NEW_WORKER:
        replace_worker(world);
        break;
    }
    CU_ASSERT_EQUAL(gv_endpoints_idle_count(world->endpoints), world->action == NEW_WORKER ? 0 : 1);
    CU_ASSERT_EQUAL_FATAL(gv_connection_take(world->endpoint, false, &events, world,
                                             &world->connection, &world->was_ready),
                          GV_OK);
    CU_ASSERT_EQUAL(gv_endpoints_idle_count(world->endpoints), 0);
    gv_loop_stop(world->loop);
}

static void on_closed(void *owner)
{
    (void)owner;
}

static void use_twice(struct world *world, enum action action)
{
    memset(world, 0, sizeof *world);
    world->action = action;
    world->worker_fd = -1;
    world->listen_fd = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in addr = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t len = sizeof addr;
    CU_ASSERT_FATAL(bind(world->listen_fd, (struct sockaddr *)&addr, len) == 0);
    CU_ASSERT_FATAL(listen(world->listen_fd, 8) == 0);
    CU_ASSERT_FATAL(getsockname(world->listen_fd, (struct sockaddr *)&addr, &len) == 0);
    CU_ASSERT_EQUAL_FATAL(gv_loop_new("test", &world->loop), GV_OK);
    struct gv_config config = {.pool_idle_per_worker = 4};
    CU_ASSERT_EQUAL_FATAL(gv_endpoints_open(world->loop, &config, NULL, NULL, &world->endpoints),
                          GV_OK);
    struct gv_worker worker = {.index = 0};
    snprintf(worker.url, sizeof worker.url, "http://127.0.0.1:%u", ntohs(addr.sin_port));
    CU_ASSERT_EQUAL_FATAL(gv_endpoint_get(world->endpoints, &worker, &world->endpoint), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_connection_take(world->endpoint, false, &events, world,
                                             &world->connection, &world->was_ready),
                          GV_OK);
    CU_ASSERT_FALSE(world->was_ready);
    gv_loop_run(world->loop);
    CU_ASSERT_EQUAL(world->end_count, 1);
    CU_ASSERT_EQUAL(world->lost_count, 0);
    gv_endpoints_close(world->endpoints, on_closed, NULL);
    gv_loop_free(world->loop);
    close(world->worker_fd);
    close(world->listen_fd);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_NET), 0);
}

static void idle_connection_is_used_again(void)
{
    struct world world;
    use_twice(&world, NOTHING);
    CU_ASSERT_TRUE(world.was_ready);
}

static void connection_with_unexpected_bytes_is_not_used_again(void)
{
    struct world world;
    use_twice(&world, STRAY_BYTE);
    CU_ASSERT_FALSE(world.was_ready);
    use_twice(&world, STRAY_RESPONSE);
    CU_ASSERT_FALSE(world.was_ready);
}

static void connection_closed_by_the_worker_is_not_used_again(void)
{
    struct world world;
    use_twice(&world, CLOSE);
    CU_ASSERT_FALSE(world.was_ready);
}

static void a_worker_with_a_used_index_does_not_get_connections_of_the_old_one(void)
{
    struct world world;
    use_twice(&world, NEW_WORKER);
    CU_ASSERT_FALSE(world.was_ready);
}

GV_SUITE("upstream/connection", GV_CASE(idle_connection_is_used_again),
         GV_CASE(connection_with_unexpected_bytes_is_not_used_again),
         GV_CASE(connection_closed_by_the_worker_is_not_used_again),
         GV_CASE(a_worker_with_a_used_index_does_not_get_connections_of_the_old_one))
