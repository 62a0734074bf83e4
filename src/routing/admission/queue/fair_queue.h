/*
 * fair_queue.h - the queue of one key: its flows, the notices of other nodes, and which request is
 * first. queues.h explains the order.
 *
 * Private to routing. The caller holds the lock of the queues.
 */
#ifndef GV_ROUTING_FAIR_QUEUE_H
#define GV_ROUTING_FAIR_QUEUE_H

#include "routing/admission/queue/queue_internal.h"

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

void gv_fair_queue_note_quote(struct gv_queued *request, const struct gv_quote *quote);

/** See gv_queue_status.small_bytes; 0: no start has been queued. */
double gv_fair_queue_small_bytes(const struct gv_fair_queue *queue);

/** Has the request begun, and waited so long that it is swapped in whatever its position? */
bool gv_fair_queue_is_stalled(const struct gv_queued *request, uint64_t wall_ms);

/** What the targets at all nodes need. */
struct gv_pacing gv_fair_queue_pacing(const struct gv_fair_queue *queue);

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
                          uint64_t tokens, uint32_t held_bytes);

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

#endif
