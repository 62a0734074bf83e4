/*
 * test_http_call.c - small requests to workers: limits of bytes and time, and how a call ends.
 */
#include "grapevine/upstream/http_call.h"
#include "pool.h"
#include "support/talk.h"
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define BODY_MAX 4u

/* A worker that has accepted nothing yet, and the calls to it. */
struct world {
    struct pool pool;
    struct gv_http_calls calls;
    struct gv_http_call *call;
    const char *api_key; /* of the calls; NULL: the worker's */
    char request[8192];  /* the last one that was answered */
    int listen_fd;
    uint32_t done_count;
    struct gv_http_call_response last; /* without the borrowed fields */
    char body[BODY_MAX + 1];
};

static void on_done(void *owner, const struct gv_http_call_response *response)
{
    struct world *world = owner;
    CU_ASSERT_PTR_NULL(world->call);
    world->done_count += 1;
    world->last = (struct gv_http_call_response){.cause = response->cause,
                                                 .status = response->status,
                                                 .is_truncated = response->is_truncated};
    CU_ASSERT(gv_slice_copy_text(response->body, world->body, sizeof world->body));
    gv_loop_stop(world->pool.loop);
}

static enum gv_err start(struct world *world, const char *path)
{
    struct gv_http_call_request request = {.worker = &world->pool.worker,
                                           .api_key = world->api_key,
                                           .method = "GET",
                                           .path = path,
                                           .body_max_bytes = BODY_MAX,
                                           .timeout_ms = 1000,
                                           .on_done = on_done,
                                           .owner = world};
    return gv_http_call_start(&world->calls, world->pool.endpoint, &request, &world->call);
}

static void begin(struct world *world)
{
    uint16_t port;
    memset(world, 0, sizeof *world);
    world->listen_fd = gv_talk_listen(8, &port);
    gv_http_calls_init(&world->calls);
    CU_ASSERT_EQUAL_FATAL(gv_loop_new("test", &world->pool.loop), GV_OK);
    open_pool(&world->pool, port, NULL);
}

static void end(struct world *world)
{
    CU_ASSERT_EQUAL(world->calls.count, 0);
    close_pool(&world->pool);
    close(world->listen_fd);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_NET), 0);
}

/* One call, to a worker that answers with `response`. */
static void call_once(struct world *world, const char *response)
{
    CU_ASSERT_EQUAL_FATAL(start(world, "/"), GV_OK);
    CU_ASSERT_PTR_NOT_NULL(world->call);
    CU_ASSERT_EQUAL(world->calls.count, 1);
    int fd = accept(world->listen_fd, NULL, NULL); /* the kernel has connected it already */
    GV_ASSERT_THAT_FATAL(fd, >=, 0);
    CU_ASSERT_EQUAL(send(fd, response, strlen(response), 0), (ssize_t)strlen(response));
    shutdown(fd, SHUT_WR);
    gv_loop_run(world->pool.loop);
    CU_ASSERT_EQUAL(world->done_count, 1);
    CU_ASSERT_EQUAL(world->calls.count, 0);
    GV_ASSERT_THAT(recv(fd, world->request, sizeof world->request - 1, 0), >, 0);
    close(fd);
}

static void body_of_the_maximal_size_is_complete(void)
{
    struct world world;
    begin(&world);
    call_once(&world, "HTTP/1.1 404 No\r\nContent-Length: 4\r\n\r\nabcd");
    CU_ASSERT_EQUAL(world.last.cause, GV_CAUSE_NONE);
    CU_ASSERT_EQUAL(world.last.status, 404);
    CU_ASSERT_FALSE(world.last.is_truncated);
    CU_ASSERT_STRING_EQUAL(world.body, "abcd");
    end(&world);
}

static void longer_body_is_truncated(void)
{
    struct world world;
    begin(&world);
    call_once(&world, "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nabcde");
    CU_ASSERT_EQUAL(world.last.cause, GV_CAUSE_NONE);
    CU_ASSERT_TRUE(world.last.is_truncated);
    CU_ASSERT_STRING_EQUAL(world.body, "abcd");
    end(&world);
}

static void incomplete_response_is_no_response(void)
{
    struct world world;
    begin(&world);
    call_once(&world, "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nab");
    CU_ASSERT_EQUAL(world.last.cause, GV_CAUSE_CLOSED);
    CU_ASSERT_EQUAL(world.last.status, 0);
    CU_ASSERT_STRING_EQUAL(world.body, "");
    end(&world);
}

static void call_ends_at_its_deadline(void)
{
    struct world world;
    begin(&world);
    uint64_t now_ms = gv_loop_now_ms(world.pool.loop);
    CU_ASSERT_EQUAL_FATAL(start(&world, "/"), GV_OK);
    gv_http_calls_expire(&world.calls, now_ms + 999);
    CU_ASSERT_EQUAL(world.done_count, 0);
    gv_http_calls_expire(&world.calls, now_ms + 1000);
    CU_ASSERT_EQUAL(world.done_count, 1);
    CU_ASSERT_EQUAL(world.last.cause, GV_CAUSE_TIMEOUT);
    end(&world);
}

static void cancelled_call_has_no_callback(void)
{
    struct world world;
    begin(&world);
    CU_ASSERT_EQUAL_FATAL(start(&world, "/"), GV_OK);
    gv_http_call_cancel(world.call);
    CU_ASSERT_PTR_NULL(world.call);
    CU_ASSERT_EQUAL_FATAL(start(&world, "/"), GV_OK);
    gv_http_calls_cancel(&world.calls);
    CU_ASSERT_PTR_NULL(world.call);
    CU_ASSERT_EQUAL(world.done_count, 0);
    end(&world);
}

static void path_that_is_too_long_is_invalid(void)
{
    struct world world;
    static char path[4096];
    memset(path, 'a', sizeof path - 1);
    path[0] = '/';
    begin(&world);
    CU_ASSERT_EQUAL(start(&world, path), GV_EINVAL);
    CU_ASSERT_PTR_NULL(world.call);
    end(&world);
}

static void on_first_bytes(void *owner, struct gv_slice bytes)
{
    struct world *world = owner;
    CU_ASSERT(gv_slice_copy_text(bytes, world->body, sizeof world->body));
    gv_http_call_cancel(world->call);
    gv_loop_stop(world->pool.loop);
}

static void answer_of_a_server_is_passed_on_before_its_end(void)
{
    static const char response[] = "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\na";
    struct world world;
    struct gv_http_client *client;
    struct gv_endpoint *endpoint;
    begin(&world);
    struct gv_destination server = {.addr = world.pool.endpoint->addrs[0]};
    struct gv_http_call_request request = {.method = "GET",
                                           .path = "/pods",
                                           .timeout_ms = GV_HTTP_CALL_NO_TIMEOUT,
                                           .on_body = on_first_bytes,
                                           .on_done = on_done,
                                           .owner = &world};
    CU_ASSERT_EQUAL_FATAL(gv_uri_parse(gv_slice_text("http://api.invalid/v1"), &server.uri), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_http_client_open(world.pool.loop, NULL, NULL, &client), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_http_client_add(client, &server, &endpoint), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_http_client_start(client, endpoint, &request, &world.call), GV_OK);
    int fd = accept(world.listen_fd, NULL, NULL);
    CU_ASSERT_EQUAL(send(fd, response, strlen(response), 0), (ssize_t)strlen(response));
    gv_loop_run(world.pool.loop);
    CU_ASSERT_STRING_EQUAL(world.body, "a");
    CU_ASSERT_EQUAL(world.done_count, 0);
    GV_ASSERT_THAT(recv(fd, world.request, sizeof world.request - 1, 0), >, 0);
    CU_ASSERT_STRING_EQUAL(
        world.request,
        "GET /v1/pods HTTP/1.1\r\nHost: api.invalid\r\nAccept: */*\r\nConnection: close\r\n\r\n");
    close(fd);
    gv_http_client_close(client);
    end(&world);
}

#define KEY_MAX 4096 /* bytes, as the options allow */

static void key_of_the_call_replaces_that_of_the_worker(void)
{
    static char key[KEY_MAX + 2];
    struct world world;
    begin(&world);
    snprintf(world.pool.worker.api_key, sizeof world.pool.worker.api_key, "of-the-worker");
    memset(key, 'k', KEY_MAX);
    world.api_key = key;
    call_once(&world, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n");
    const char *sent = strstr(world.request, "Authorization: Bearer kkk");
    CU_ASSERT_PTR_NOT_NULL_FATAL(sent);
    CU_ASSERT_EQUAL(strcspn(sent, "\r"), strlen("Authorization: Bearer ") + KEY_MAX);
    GV_ASSERT_LACKS(world.request, "of-the-worker");
    key[KEY_MAX] = 'k';
    CU_ASSERT_EQUAL(start(&world, "/"), GV_EINVAL);
    end(&world);
}

GV_SUITE("upstream/http_call", GV_CASE(body_of_the_maximal_size_is_complete),
         GV_CASE(longer_body_is_truncated), GV_CASE(incomplete_response_is_no_response),
         GV_CASE(call_ends_at_its_deadline), GV_CASE(cancelled_call_has_no_callback),
         GV_CASE(path_that_is_too_long_is_invalid),
         GV_CASE(answer_of_a_server_is_passed_on_before_its_end),
         GV_CASE(key_of_the_call_replaces_that_of_the_worker))
