/*
 * fair_queue.h - the queue of one key: its flows, the notices of other nodes, and which request is
 * first. queues.h explains the order.
 *
 * Private to routing. The caller holds the lock of the queues.
 */
#ifndef GV_ROUTING_FAIR_QUEUE_H
#define GV_ROUTING_FAIR_QUEUE_H

#include "routing/admission/queue/flows.h"

/* The resolution of the order between nodes. An exact order would cost a trip over the mesh for
 * each release. So requests that arrive at different nodes within this time count as simultaneous.
 * It is also the longest delay before new service is published, and the interval at which the first
 * request checks for free memory. The price is that two nodes may take the same room, which evicts
 * one history too many. */
#define GRAIN_MS 50u

struct gv_fair_queue {
    char key[GV_KEY_MAX];
    struct gv_flows flows;
    struct gv_list backlog;        /* the flows that have requests at this node */
    struct gv_list remote_notices; /* the last notice of each other node, owned */
    uint32_t remote_count;         /* length of `remote_notices` */
    uint32_t remote_waiting;       /* other nodes at which requests wait */
    struct gv_queued *first; /* borrowed; the next to go at this node; NULL: none waits here */
    /* Borrowed. The notice with the best request that ranks before `first`; NULL: there is none. */
    const struct gv_queue_notice *ahead;
    bool is_behind; /* find_first() last set `ahead`; stays true if that notice is dropped */
    uint32_t waiting[GV_PRIORITY_COUNT];
    enum gv_hold_reason reason; /* why `first` was last held */
    uint64_t due_ms;            /* credit is the time since then; the latest value of all nodes */
    /* `due_ms` as this node last set it. Only this value is published: one that nodes passed back
     * and forth would grow by the delay of each trip. */
    uint64_t own_due_ms;
    uint64_t released_ms; /* when this node last released a request */
    uint64_t busy_ms;     /* when a request last waited at any node */
    /* Two decaying sums whose ratio is the rate of releases: the requests that this node has
     * released, and the time in which requests waited at any node. */
    double release_count, release_span_ms;
    uint64_t decayed_at_ms;   /* when those sums and the service of flows last decayed */
    uint64_t published_at_ms; /* when the last notice was made */
    bool must_publish;        /* publish a notice at the next tick */
    bool has_released;        /* a request was released since `decayed_at_ms` */
    bool is_partitioned;      /* gv_hold.is_partitioned of the last release */
    bool has_service;         /* a flow was charged since the last notice */
};

/** Create an empty queue. NULL: there is no memory. */
struct gv_fair_queue *gv_fair_queue_new(const char *key, uint64_t wall_ms);
void gv_fair_queue_free(struct gv_fair_queue *queue);

/** Does a request wait at any node? */
static inline bool gv_fair_queue_is_busy(const struct gv_fair_queue *queue)
{
    return queue->first != NULL || queue->remote_waiting > 0;
}

/** The number of requests that wait at all nodes. */
double gv_fair_queue_length(const struct gv_fair_queue *queue);

/** Why the first request of the whole cluster waits; NONE: no request waits. */
enum gv_hold_reason gv_fair_queue_reason(const struct gv_fair_queue *queue);

/** Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_fair_queue_add(struct gv_fair_queue *queue, struct gv_queued *request,
                                          uint64_t wall_ms);
/** Treat the request as if it had waited since `since_ms`, and move it forward if it is queued.
 * Does nothing if `since_ms` is 0 or the request has waited longer already. */
void gv_fair_queue_backdate(struct gv_queued *request, uint64_t since_ms, uint64_t wall_ms);
/** Take a request out of its queue. `hold` is admission's decision if it was placed, and NULL if it
 * leaves unserved. */
void gv_fair_queue_remove(struct gv_queued *request, const struct gv_hold *hold, uint64_t wall_ms);

/** For how long the oldest request of all nodes has waited. */
uint64_t gv_fair_queue_longest_wait(const struct gv_fair_queue *queue, uint64_t wall_ms);

struct gv_wait_estimate {
    uint64_t expected_ms; /* see gv_queues_expected_wait() */
    uint64_t forecast_ms; /* see gv_queues_forecast() */
};

/** Estimate the remaining wait of a request of class `priority` that has waited since `since_ms`.
 */
struct gv_wait_estimate gv_fair_queue_estimate_wait(const struct gv_fair_queue *queue,
                                                    enum gv_priority priority, uint64_t since_ms,
                                                    uint64_t wall_ms);

/** The credit in ms that the first request may spend to go without room (admission.h, Rotation). */
uint64_t gv_fair_queue_credit(const struct gv_fair_queue *queue, uint64_t wall_ms);

void gv_fair_queue_charge(struct gv_fair_queue *queue, const struct gv_sender *sender,
                          uint64_t tokens);

/** Let service decay, forget stale notices, and find the first request anew. */
void gv_fair_queue_tick(struct gv_fair_queue *queue, uint64_t wall_ms);

/** Fill in `notice` for the other nodes. false: none is due. */
bool gv_fair_queue_make_notice(struct gv_fair_queue *queue, uint64_t wall_ms,
                               struct gv_queue_notice *notice);
void gv_fair_queue_apply_notice(struct gv_fair_queue *queue, uint64_t node,
                                const struct gv_queue_notice *notice, uint64_t wall_ms);
void gv_fair_queue_forget(struct gv_fair_queue *queue, uint64_t node);

void gv_fair_queue_view(const struct gv_fair_queue *queue, uint64_t wall_ms,
                        struct gv_queue_view *view);

static inline bool gv_notice_has_waiting(const struct gv_queue_notice *notice)
{
    uint32_t any = 0;
    for (int i = 0; i < GV_PRIORITY_COUNT; i++) {
        any |= notice->waiting[i];
    }
    return any != 0;
}

#endif
