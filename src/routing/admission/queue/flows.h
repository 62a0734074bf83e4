/*
 * flows.h - the table of a queue's flows: one for each tenant and class, with its requests and the
 * service that it has had.
 *
 * Private to routing. The caller holds the lock of the queues.
 */
#ifndef GV_ROUTING_FLOWS_H
#define GV_ROUTING_FLOWS_H

#include "grapevine/base/map.h"
#include "grapevine/routing/admission/queues.h"

#define CLASS_MASK   UINT64_C(3)         /* the id of a flow has its class in these bits */
#define SERVICE_UNIT 1000.0              /* the service of one token at weight 1 */
#define SERVICE_MAX  (UINT64_C(1) << 46) /* per flow and node, so that no sum overflows */

static_assert(GV_PRIORITY_COUNT == CLASS_MASK + 1, "every id has a class");

struct gv_fair_queue;

struct gv_queue_flow {
    struct gv_fair_queue *queue; /* borrowed */
    uint64_t id;
    struct gv_list link;     /* in the backlog, while it has requests */
    struct gv_list requests; /* borrowed, the oldest first */
    uint32_t waiting;        /* length of `requests` */
    double service;          /* at this node: decayed tokens x SERVICE_UNIT / weight */
    uint64_t remote_service; /* the sum of the service in other nodes' notices */
    uint64_t released_ms;    /* when this node last released one of its requests */
    uint64_t remote_released_ms;
    uint32_t mentions;    /* stored notices that list it; it is not freed while above 0 */
    struct gv_list ready; /* those of `requests` that do not claim as starts, the oldest first */
    /* See gv_flows_spare_bytes(). */
    double held_bytes;
    uint64_t remote_held_bytes;
    double counted_bytes; /* its part of gv_flows.held_bytes */
    /* See deadlines.h. */
    struct gv_list timely; /* those of `requests` that go by deadline, the earliest first */
    double waited_ms,
        release_count; /* decaying sums over the requests that this node has released */
    /* See pacing.h. */
    uint64_t bytes, remote_bytes; /* that its waiting requests have to prefill */
    double weight;
    double lowest_ttft_ms; /* a moving average of what the fastest pace would give */
    bool is_unattainable;  /* its target has been given up for now */
};

struct gv_flows {
    struct gv_map by_id;         /* struct gv_queue_flow, owned */
    struct gv_fair_queue *queue; /* borrowed */
    /* Sums over all nodes for each class, as of the last gv_flows_decay(). */
    double tokens[GV_PRIORITY_COUNT]; /* of recent service */
    double held_bytes[GV_PRIORITY_COUNT];
    double weights[GV_PRIORITY_COUNT];
};

void gv_flows_init(struct gv_flows *flows, struct gv_fair_queue *queue);
void gv_flows_deinit(struct gv_flows *flows);

struct gv_queue_flow *gv_flows_find(const struct gv_flows *flows, uint64_t id);

/** Find or create the flow with this id. NULL: the table is full, or there is no memory. The table
 * always has room for the flows without a tenant. */
struct gv_queue_flow *gv_flows_open(struct gv_flows *flows, uint64_t id);

/** Find or create the sender's flow. If the table is full, the sender shares the flow of its class
 * that has no tenant. NULL: there is no memory. */
struct gv_queue_flow *gv_flows_of(struct gv_flows *flows, const struct gv_sender *sender);

/** Multiply the service and the memory of all flows by `factor`, and free unused flows with less
 * than a token of service left. */
void gv_flows_decay(struct gv_flows *flows, double factor);

/** The recent service of the classes above `priority`, in tokens. */
double gv_flows_tokens_above(const struct gv_flows *flows, enum gv_priority priority);

/** The KV memory by which the sender is below its share; at most 0 if it is not. A class may fill
 * what the higher ones leave of `fleet_bytes`, and its tenants divide that by their weights.
 *
 * A flow's memory is a decaying sum. A session adds its bytes once when it enters a working set,
 * and with each later turn as many as have decayed since the last. That is only an estimate, so
 * no flow is entitled to more than its own class and the lower ones are seen to hold. A flow that
 * is alone is thus never below its share. */
double gv_flows_spare_bytes(const struct gv_flows *flows, const struct gv_sender *sender,
                            double fleet_bytes);

/** Describe the flows in a list; see gv_queues_flows(). */
uint32_t gv_flows_view(const struct gv_list *backlog, uint64_t wall_ms, struct gv_flow_view *views,
                       uint32_t max_count);

/* The oldest request of a flow that has any. */
static inline struct gv_queued *head_of(const struct gv_queue_flow *flow)
{
    return GV_CONTAINER(flow->requests.next, struct gv_queued, link);
}

/* ---- times ---- */

static inline uint64_t later(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static inline uint64_t earlier(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* The time since `then_ms`; 0 if the wall clock has stepped back before it. */
static inline uint64_t since(uint64_t then_ms, uint64_t wall_ms)
{
    return wall_ms > then_ms ? wall_ms - then_ms : 0;
}

/* The distance between two times. Timeouts use it so that they also expire when the wall clock
 * steps back. */
static inline uint64_t apart(uint64_t a, uint64_t b)
{
    return later(a, b) - earlier(a, b);
}

#endif
