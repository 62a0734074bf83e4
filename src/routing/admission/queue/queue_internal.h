/*
 * queue_internal.h - the state of one key's queue, which the files of this folder share.
 *
 * Private to routing. The caller holds the lock of the queues.
 */
#ifndef GV_ROUTING_QUEUE_INTERNAL_H
#define GV_ROUTING_QUEUE_INTERNAL_H

#include "routing/admission/queue/flows.h"

/* What the targets of some flows need. */
struct gv_pacing {
    struct gv_pace pace;
    struct gv_target_outlook outlook;
};

/* The resolution of the order between nodes. An exact order would cost a trip over the mesh for
 * each release. So requests that arrive at different nodes within this time count as simultaneous.
 * It is also the longest delay before new service is published, and the interval at which the first
 * request checks for free memory. The price is that two nodes may take the same room, which evicts
 * one history too many. */
#define GRAIN_MS 50u

/* The latest notice of another node, and when it arrived. */
struct remote_notice {
    struct gv_list link;
    uint64_t node;
    uint64_t at_ms;
    struct gv_queue_notice notice; /* without the flows that the table had no room for */
};

struct gv_fair_queue {
    char key[GV_KEY_MAX];
    struct gv_flows flows;
    struct gv_list backlog;        /* the flows that have requests at this node */
    struct gv_list remote_notices; /* the last notice of each other node, owned */
    uint32_t remote_count;         /* length of `remote_notices` */
    uint32_t remote_waiting;       /* other nodes at which requests wait */
    struct gv_queued *first; /* borrowed; the next to go at this node; NULL: none waits here */
    enum gv_lane first_lane;
    bool is_first_deferred;
    bool has_target; /* a request with a TTFT target of the operator waits at any node */
    uint64_t begun_ms, remote_begun_ms; /* see struct gv_queue_notice */
    /* Borrowed. The notice with the best request that ranks before `first`; NULL: there is none. */
    const struct gv_queue_notice *ahead;
    bool is_behind; /* `ahead` was last set; stays true if that notice is dropped */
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
    struct gv_quote quote;    /* the latest of any request here */
    double mean_lead_ms, mean_prefill_ms; /* of the first quotes of recent requests */
    double mean_inverse_start;            /* the same of 1 / gv_quote.start_bytes */
    struct gv_pacing pacing;              /* for the flows that wait at this node */
};

static inline bool gv_notice_has_waiting(const struct gv_queue_notice *notice)
{
    uint32_t any = 0;
    for (int i = 0; i < GV_PRIORITY_COUNT; i++) {
        any |= notice->waiting[i];
    }
    return any != 0;
}

#endif
