/*
 * fair_queue.h - the queue of one key: its flows, what other nodes have said of it, and who is
 * first. queues.h explains the order.
 *
 * Private to routing. The caller holds the lock of the queues.
 */
#ifndef GV_ROUTING_FAIR_QUEUE_H
#define GV_ROUTING_FAIR_QUEUE_H

#include "routing/admission/flows.h"

/*
 * The order is exact only up to this time, since each change of the first node costs a trip over
 * the mesh. Requests that arrive within it have no order between nodes, news of service may wait so
 * long, and so may a request for memory that has become free. Where requests follow each other
 * closely, two nodes may then take the same room, which costs one eviction too many.
 */
#define GRAIN_MS 50u

struct gv_fair_queue {
    char key[GV_KEY_MAX];
    struct gv_flows flows;
    struct gv_list backlog;              /* the flows that have requests at this node */
    struct gv_list heard;                /* the last notice of each other node, owned */
    uint32_t heard_count;                /* of `heard` */
    uint32_t remote_waiting;             /* nodes of them at which requests wait */
    struct gv_queued *first;             /* borrowed: at this node; NULL: nobody waits here */
    const struct gv_queue_notice *ahead; /* borrowed: the best of those ahead of it; NULL: none */
    bool is_behind; /* `ahead` was set when the first was last found; it may be dropped since */
    uint32_t waiting[GV_PRIORITY_COUNT];
    enum gv_hold_reason reason; /* what the first at this node last waited for */
    uint64_t due_ms;            /* as in a notice: the latest that any node has set */
    /* As this node has last set it. Only this is told: a time that went back and forth between
     * nodes would grow by each trip. */
    uint64_t own_due_ms;
    uint64_t busy_ms; /* when a request last waited at any node */
    /* Requests that this node has let go, and the time in which any waited; both fade. */
    double release_count, release_span_ms;
    uint64_t faded_ms; /* these two and the service of flows are faded up to this time */
    uint64_t told_ms;  /* when the last notice was made */
    bool has_news;     /* the next notice should not wait */
    bool has_service;  /* some was given since the last notice */
};

/** NULL: no memory. */
struct gv_fair_queue *gv_fair_queue_new(const char *key, uint64_t wall_ms);
void gv_fair_queue_free(struct gv_fair_queue *queue);

/** Does a request wait at any node? */
static inline bool gv_fair_queue_is_busy(const struct gv_fair_queue *queue)
{
    return queue->first != NULL || queue->remote_waiting > 0;
}

/** The requests that wait at all nodes. */
double gv_fair_queue_length(const struct gv_fair_queue *queue);

/** What the first of all nodes waits for; NONE: nobody waits. */
enum gv_hold_reason gv_fair_queue_reason(const struct gv_fair_queue *queue);

/** Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_fair_queue_add(struct gv_fair_queue *queue, struct gv_queued *request,
                                          uint64_t wall_ms);
/** Rank a request, which may wait, by `since_ms`, unless that is 0 or no better than its rank. */
void gv_fair_queue_backdate(struct gv_queued *request, uint64_t since_ms, uint64_t wall_ms);
/** `hold` is the verdict with which it was placed; NULL: it was not. */
void gv_fair_queue_remove(struct gv_queued *request, const struct gv_hold *hold, uint64_t wall_ms);

/** For how long the oldest request of all nodes has waited. */
uint64_t gv_fair_queue_longest_wait(const struct gv_fair_queue *queue, uint64_t wall_ms);

/** See gv_queues_expected_wait(); the request has this class and rank. */
uint64_t gv_fair_queue_expected_wait(const struct gv_fair_queue *queue, enum gv_priority priority,
                                     uint64_t since_ms, uint64_t wall_ms);

/** The credit of the first request; see struct gv_queue_status. */
uint64_t gv_fair_queue_credit(const struct gv_fair_queue *queue, uint64_t wall_ms);

void gv_fair_queue_charge(struct gv_fair_queue *queue, const struct gv_sender *sender,
                          uint64_t tokens);

/** Fade service, forget stale notices, and find the first request anew. */
void gv_fair_queue_tick(struct gv_fair_queue *queue, uint64_t wall_ms);

/** Make a notice, if one is due. */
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
