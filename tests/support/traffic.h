/*
 * traffic.h - background traffic in tests: clients that resolve one DNS name to all nodes of a
 * world and send streamed and plain chat requests to them.
 *
 * A client uses a connection for a few requests, or until an answer has "Connection: close" or the
 * node closes it. Then it connects to the next node. It also does that if a connection is refused,
 * and that is all it does: any answer that is not a complete 200 is a lost request.
 *
 * The clients run in threads of their own. Counters can be read at any time, and are final after
 * gv_traffic_await().
 */
#ifndef GV_TESTS_SUPPORT_TRAFFIC_H
#define GV_TESTS_SUPPORT_TRAFFIC_H

#include "support/world.h"
#include <pthread.h>
#include <stdatomic.h>

#define GV_TRAFFIC_CLIENTS 8
/* Each conversation has so many requests. Between two of them, every other open conversation has
 * one. */
#define GV_TRAFFIC_CONVERSATIONS  32
#define GV_TRAFFIC_ROUNDS         6
#define GV_TRAFFIC_PER_CONNECTION 7 /* requests per connection */
#define GV_TRAFFIC_WINDOW         (GV_TRAFFIC_CONVERSATIONS * GV_TRAFFIC_ROUNDS)

struct gv_test_traffic {
    pthread_t threads[GV_TRAFFIC_CLIENTS];
    uint16_t ports[GV_WORLD_NODES_MAX];
    size_t node_count;
    atomic_long next;      /* number of the next request */
    atomic_long limit;     /* requests from this number on are not sent */
    atomic_long answered;  /* complete answers with status 200 */
    atomic_long failovers; /* times that a node refused a connection */
    atomic_long lost;

    /* For checks during a change of the cluster; -1: not active. */
    atomic_int stopping_node;      /* may lose requests until ... */
    atomic_bool has_stopped;       /* ... this is set */
    atomic_long unexpected_losses; /* lost after that, or on another node */
    const char *removed_worker;    /* borrowed; must get no more requests ... */
    atomic_int removed_at; /* ... from this node; GV_TRAFFIC_ANY_NODE: from any; -1: not active */
    atomic_long removed_worker_requests; /* requests that it got nevertheless */
};

#define GV_TRAFFIC_ANY_NODE 1000

/** Start the clients. They send the requests with the numbers from `from` up to `limit` (excluded).
 */
void gv_traffic_start(struct gv_test_traffic *traffic, const struct gv_world *world, long from,
                      long limit);

/** Stop after the present window of conversations, but not before `least` requests in all. */
void gv_traffic_finish(struct gv_test_traffic *traffic, long least);

/** Wait until all requests are answered or lost. Returns the number of the next request. */
long gv_traffic_await(struct gv_test_traffic *traffic);

/** Wait until `count` requests have been answered since the start. */
bool gv_traffic_await_answered(struct gv_test_traffic *traffic, long count);

#endif
