/*
 * pool.h - a loop with a pool of connections to one worker on loopback, and a user of a
 * connection who expects the response "200 ok".
 */
#ifndef GV_TESTS_UNIT_UPSTREAM_POOL_H
#define GV_TESTS_UNIT_UPSTREAM_POOL_H

#include "grapevine/base/mem.h"
#include "grapevine/upstream/connection.h"
#include "support/suite.h"

#include <stdio.h>

static const struct gv_config pool_config = {.pool_idle_per_worker = 4};

struct pool {
    struct gv_loop *loop;
    struct gv_endpoints *endpoints;
    struct gv_endpoint *endpoint;
    struct gv_worker worker;
};

/* The pool has its loop already. The worker is reached with TLS unless `tls` is NULL. */
static inline void open_pool(struct pool *pool, uint16_t port, struct gv_tls *tls)
{
    snprintf(pool->worker.url, sizeof pool->worker.url, "%s://127.0.0.1:%u",
             tls != NULL ? "https" : "http", port);
    CU_ASSERT_EQUAL_FATAL(gv_endpoints_open(pool->loop, &pool_config, tls, NULL, &pool->endpoints),
                          GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_endpoint_get(pool->endpoints, &pool->worker, &pool->endpoint), GV_OK);
}

static inline void ignore(void *owner)
{
    (void)owner;
}

static inline void close_pool(struct pool *pool)
{
    gv_endpoints_close(pool->endpoints, ignore, NULL);
    gv_loop_free(pool->loop);
}

static inline void send_request(struct gv_connection *connection)
{
    CU_ASSERT_EQUAL(
        gv_connection_send(connection, gv_slice_text("GET / HTTP/1.1\r\n\r\n"), gv_slice_text("")),
        GV_OK);
    gv_connection_sent(connection);
}

static inline void on_head(void *user, const struct gv_head *head)
{
    (void)user;
    CU_ASSERT_EQUAL(head->status, 200);
}

static inline void on_body(void *user, struct gv_slice bytes)
{
    (void)user;
    CU_ASSERT(gv_slice_is(bytes, "ok"));
}

#endif
