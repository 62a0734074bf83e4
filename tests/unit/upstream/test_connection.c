/*
 * test_connection.c - when an idle connection to a worker may carry the next request.
 */
#include "pool.h"
#include "support/talk.h"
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
    struct pool pool;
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
    GV_ASSERT_THAT_FATAL(world->worker_fd, >=, 0);
    send_request(world->connection);
    send_text(world, response);
}

static void on_lost(void *user, enum gv_cause cause, bool replaceable)
{
    struct world *world = user;
    (void)cause;
    (void)replaceable;
    world->lost_count += 1;
}

static void on_end(void *user);

static const struct gv_connection_events events = {on_ready, on_head, on_body,
                                                   on_end,   ignore,  on_lost};

static void replace_worker(struct world *world)
{
    struct gv_worker worker = {.index = 0};
    snprintf(worker.url, sizeof worker.url, "http://127.0.0.1:%u/next",
             (unsigned)world->pool.endpoint->uri.port);
    CU_ASSERT_EQUAL(gv_endpoint_get(world->pool.endpoints, &worker, &world->pool.endpoint), GV_OK);
    CU_ASSERT_STRING_EQUAL(world->pool.endpoint->url, worker.url);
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
    CU_ASSERT_EQUAL(gv_endpoints_idle_count(world->pool.endpoints),
                    world->action == NEW_WORKER ? 0 : 1);
    CU_ASSERT_EQUAL_FATAL(gv_connection_take(world->pool.endpoint, false, &events, world,
                                             &world->connection, &world->was_ready),
                          GV_OK);
    CU_ASSERT_EQUAL(gv_endpoints_idle_count(world->pool.endpoints), 0);
    gv_loop_stop(world->pool.loop);
}

static void use_twice(struct world *world, enum action action)
{
    memset(world, 0, sizeof *world);
    world->action = action;
    world->worker_fd = -1;
    uint16_t port;
    world->listen_fd = gv_talk_listen(8, &port);
    CU_ASSERT_EQUAL_FATAL(gv_loop_new("test", &world->pool.loop), GV_OK);
    open_pool(&world->pool, port, NULL);
    CU_ASSERT_EQUAL_FATAL(gv_connection_take(world->pool.endpoint, false, &events, world,
                                             &world->connection, &world->was_ready),
                          GV_OK);
    CU_ASSERT_FALSE(world->was_ready);
    gv_loop_run(world->pool.loop);
    CU_ASSERT_EQUAL(world->end_count, 1);
    CU_ASSERT_EQUAL(world->lost_count, 0);
    close_pool(&world->pool);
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
