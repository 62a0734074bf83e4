/*
 * queues.h - the requests that wait for room at a worker: a queue for each key "pool::model", in
 * one order over all nodes.
 *
 * The requests of one tenant in one priority class form a flow, which is served by the deadlines of
 * TTFT targets, and otherwise by arrival. The next flow is that of the highest class, and within a
 * class the one that has had the least service for its weight (the virtual token counter of Sheng
 * et al., 2024). Service is the tokens that a flow's requests have used. It decays, and counts only
 * while the key has a queue, so an idle tenant builds up no advantage. A flow that is passed over
 * rises by one class every GV_QUEUE_PERIOD_MS, without limit, so none starves. While memory is
 * short, requests that begin a task go behind all others (order.h).
 *
 * Requests stay at their node. Each node publishes its first request and the service that it has
 * given (struct gv_queue_notice), and lets a request go only if no notice names a better one. A
 * notice that is not renewed is forgotten. So whatever goes wrong in the mesh releases requests,
 * and never holds them.
 *
 * Clients give up and send the same request again, to any node. So a request that leaves unserved
 * keeps its place: all nodes remember, by its sender and the fingerprint of its prompt, since when
 * it has waited, and rank the next such request by that. A release uses the place up.
 *
 * For the first attempt of a request, with the key of its first leg:
 *
 *     query.queue_status = gv_queues_status()
 *     unless gv_placement_keeps_waiting(): gv_placement_pick(), for each leg
 *         not placed yet:  gv_queues_hold() and gv_queues_note_quote(); repeat after `again_ms`,
 *                          and when on_first is called
 *         placed:          gv_queues_charge_prompt(); gv_queues_release()
 *         anything else:   gv_queues_leave()
 *     at the end of the answer: gv_queues_charge() with GV_QUEUE_OUTPUT_WEIGHT x its tokens
 *     if it ends without any answer: gv_queues_leave()
 *
 * While there is no queue and no place, none of these calls takes the lock. Pure: all times are
 * arguments, of the wall clock. A node has one instance. Any thread.
 */
#ifndef GV_ROUTING_QUEUES_H
#define GV_ROUTING_QUEUES_H

#include "grapevine/base/list.h"
#include "grapevine/routing/policy/admission_hook.h"
#include "grapevine/routing/tenants/rate_limit.h"
#include "grapevine/routing/workers/worker.h"

/* Limit of queues: Pairs of pool and model that have a queue. Beyond: Requests for further ones go
 * to a worker at once. */
#define GV_QUEUES_MAX 1024u
/* Limit of queues: Pairs of tenant and class (flows) that one queue tells apart. Beyond: Further
 * tenants share one flow in each class. */
#define GV_QUEUE_FLOWS_MAX 1024u
#define GV_QUEUE_NODES_MAX 1024u /* nodes whose notices one queue keeps */
/* Limit of queues: Requests that have left a queue unserved and whose places a node keeps for a
 * retry. Beyond: The place that was left first is forgotten. */
#define GV_QUEUE_PLACES_MAX 65536u
/* Limit of queues, in ms: The time for which a place is kept. Beyond: A retry joins the end of the
 * queue. */
#define GV_QUEUE_PLACE_MS    120000u
#define GV_NOTICE_PLACES_MAX 64u /* kept places in one notice; further ones go into the next */
/* Limit of queues: Flows of a queue of which a node tells the others. Beyond: It tells of those
 * with the most service. */
#define GV_NOTICE_FLOWS_MAX    64u
#define GV_QUEUE_OUTPUT_WEIGHT 2u /* an output token counts as this many prompt tokens */
/* The time constant of a queue. In this time, service and the count of releases decay to 1/e, a
 * flow that is passed over rises by one class, and an empty queue is freed. */
#define GV_QUEUE_PERIOD_MS 60000u
#define GV_NOTICE_RENEW_MS 250u  /* between a node's notices, while any request waits */
#define GV_NOTICE_STALE_MS 2000u /* a notice that is not renewed is dropped after this */

/* Limit of queues, in ms: The time to the first token for which a session that has begun waits for
 * memory. Beyond: It is swapped in, unless such swaps would take over a fifth of the engines' time.
 */
#define GV_STALL_MS 150000u

/* Limit of queues, in ms: A TTFT target. Beyond: An option is refused, and a header counts as this
 * limit. */
#define GV_TTFT_TARGET_MAX_MS 3600000u

/* X(NAME, "name"), the most urgent first. The mesh protocol depends on this order. */
#define GV_PRIORITY_LIST(X)                                                                        \
    X(SYSTEM, "system")                                                                            \
    X(INTERACTIVE, "interactive")                                                                  \
    X(DEFAULT, "default")                                                                          \
    X(BULK, "bulk")

enum gv_priority {
#define GV_PRIORITY_ENUM(name, text) GV_PRIORITY_##name,
    GV_PRIORITY_LIST(GV_PRIORITY_ENUM)
#undef GV_PRIORITY_ENUM
    GV_PRIORITY_COUNT
};

const char *gv_priority_name(enum gv_priority priority);

/* The tenant and the priority class of a request, which determine its flow, and its targets. */
struct gv_sender {
    uint64_t tenant; /* gv_queues_tenant() of its name; 0: none */
    double weight;   /* the tenant's share relative to other tenants; above 0 */
    enum gv_priority priority;
    uint32_t target_ms; /* the TTFT target that the operator has set for it; 0: none */
    uint32_t asked_ms;  /* the TTFT target that its client asks for; 0: none */
};

/** The TTFT target of a request in ms; 0: it has none. */
static inline uint32_t gv_sender_target_ms(const struct gv_sender *sender)
{
    return sender->asked_ms > 0 ? sender->asked_ms : sender->target_ms;
}

/** Hash a tenant's name to an id that is the same on all nodes. It is 0 only for an empty name. */
uint64_t gv_queues_tenant(struct gv_slice name);

struct gv_queues;
struct gv_queue_flow;

/* A request as the queues see it. The caller sets the first four members and zeroes the others,
 * and keeps the memory in place while it waits. Only one thread passes it to the functions below.
 */
struct gv_queued {
    struct gv_sender sender;
    /** The request has become the first of its key at this node, and should try placement again.
     * Called on any thread with the lock held, also from within the caller's own calls, so it may
     * only post a message. It may be called repeatedly, but never after the request has left the
     * queue. */
    void (*on_first)(struct gv_queued *request);
    const char *tenant_name; /* borrowed while it waits, and read on any thread; may be NULL */
    uint64_t fingerprint;    /* gv_plan_fingerprint(), which identifies a retry; 0: keep no place */
    struct gv_list link;
    struct gv_queue_flow *flow; /* borrowed; NULL: it does not wait */
    uint64_t since_ms; /* when it, or its client's earlier try, began to wait; orders a flow */
    enum gv_hold_reason reason;   /* why it was last held */
    uint32_t target_ms;           /* the one of its targets that orders it; 0: it has none */
    struct gv_list deadline_link; /* while it goes by its deadline */
    struct gv_list ready_link;    /* unless it claims as a start; see order.h */
    struct gv_quote quote;        /* its last one */
};

static inline bool gv_queued_is_waiting(const struct gv_queued *request)
{
    return request->flow != NULL;
}

/** Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_queues_new(struct gv_queues **queues);
/** Free the queues, which must be empty. NULL is fine. */
void gv_queues_free(struct gv_queues *queues);

/** Say whether a node has stopped responding without having left. It may be beyond a partition. */
void gv_queues_set_lost_node(struct gv_queues *queues, bool has_lost_node);

/** The node stops, so its requests must all go within `span_ms`. They keep their order, and those
 * whose turn does not come in time are swapped in at even intervals. They spend the queue's credit,
 * so other nodes swap less meanwhile. */
void gv_queues_drain(struct gv_queues *queues, uint64_t wall_ms, uint64_t span_ms);

/* ---- a request ---- */

/** Get the position of a request, whether it waits already or has just arrived. Changes nothing. */
struct gv_queue_status gv_queues_status(struct gv_queues *queues, const char *key,
                                        const struct gv_queued *request, uint64_t wall_ms);

/** Add the request to the queue, or keep it there. `reason` is NONE if placement was skipped
 * (`keeps_waiting`); the previous reason then remains. If the request is the first at this node,
 * `*again_ms` is the delay until it should try placement again. Otherwise that is 0, and it should
 * try a few times a second. Errors: GV_EFULL, GV_ENOMEM: no queue could be made, so the caller
 * should place the request as exempt. */
GV_MUST_USE enum gv_err gv_queues_hold(struct gv_queues *queues, const char *key,
                                       struct gv_queued *request, enum gv_hold_reason reason,
                                       uint64_t wall_ms, uint32_t *again_ms);

/** Store the quote of the decision that has just held a request. */
void gv_queues_note_quote(struct gv_queues *queues, struct gv_queued *request,
                          const struct gv_quote *quote);

/** The request has a worker: remove it from the queue if it has waited, and charge the queue's
 * credit. `hold` is from the decision for its first leg. */
void gv_queues_release(struct gv_queues *queues, struct gv_queued *request,
                       const struct gv_hold *hold, uint64_t wall_ms);

/** The request ends without an answer, before or after gv_queues_release(). If it has waited, its
 * place is kept for a retry. */
void gv_queues_leave(struct gv_queues *queues, struct gv_queued *request, uint64_t wall_ms);

/** Count `tokens` as service to the sender of any request, whether it has waited or not. */
void gv_queues_charge(struct gv_queues *queues, const char *key, const struct gv_sender *sender,
                      uint64_t tokens);

/** The same for the uncached `tokens` of a request that was placed. It also counts the request's
 * KV memory, which is gv_hold.held_bytes. */
void gv_queues_charge_prompt(struct gv_queues *queues, const char *key,
                             const struct gv_sender *sender, uint64_t tokens, uint32_t held_bytes);

/** The requests that wait for `key` at all nodes, as a share of those that wait for any model of
 * `worker`. Above 0. */
double gv_queues_share(struct gv_queues *queues, const char *key, const struct gv_worker *worker);

/** Make the key under which requests for `key` wait while no worker is eligible. In that separate
 * queue they block no other request, and all nodes can still count them. gv_queues_views() leaves
 * such keys out. */
void gv_queues_parked_key(const char *key, char parked[GV_KEY_MAX]);

/** Make the key under which requests for `key` are counted, in the same way, while a fallback
 * serves them. */
void gv_queues_diverted_key(const char *key, char diverted[GV_KEY_MAX]);

/** Count a request under that key, until gv_queues_leave() of `entry`, which is overwritten.
 * Without room for another queue it is not counted. */
void gv_queues_count_diverted(struct gv_queues *queues, const char *key, struct gv_queued *entry,
                              uint64_t wall_ms);

/* ---- the other nodes ---- */

struct gv_notice_flow {
    uint64_t id;          /* the tenant's id, with the class in its lowest bits */
    uint64_t service;     /* at the sending node: decayed tokens x 1000 / the tenant's weight */
    uint64_t released_ms; /* when the node last let one of its requests go; 0: never */
    uint64_t bytes;       /* that its requests at the node have to prefill */
    double weight;        /* of the tenant */
    uint64_t held_bytes;  /* the node's part of the KV memory that its sessions hold */
};

/* The lanes in which a flow serves its requests. The mesh protocol depends on this order. */
enum gv_lane {
    GV_LANE_UNKNOWN = 0, /* one of a later release; nodes then go by arrival alone */
    GV_LANE_STARVED,     /* it has waited far longer than others */
    GV_LANE_TIMELY,      /* it goes by the deadline of its TTFT target */
    GV_LANE_UNTIMED,     /* it has no target, or that was given up */
    GV_LANE_COUNT
};

/* Is the first request of a node a deferred start? The mesh protocol depends on this order. */
enum gv_first_deferral {
    GV_DEFERRAL_UNKNOWN = 0, /* its node is of version 0.7.0, and defers none */
    GV_DEFERRAL_NO,
    GV_DEFERRAL_YES,
    GV_DEFERRAL_COUNT
};

/* How the waiting requests stand to the operator's TTFT target. Of several tenants' targets, this
 * is the one that is hardest to meet. */
struct gv_target_outlook {
    uint32_t target_ms;     /* 0: no request with such a target waits */
    uint32_t attainable_ms; /* the lowest target that the fleet can meet for them */
    uint32_t prefill_ms;    /* their mean TTFT at an idle engine */
};

struct gv_notice_place {
    uint64_t id;       /* a hash of the tenant, the class and the prompt */
    uint64_t since_ms; /* when the request began to wait; 0: a retry has used the place up */
};

/* The state of one queue at one node, as it is sent to the other nodes. A notice replaces the
 * previous one for its key. Only `places` are changes rather than state: each is sent once, in a
 * notice that has no key and nothing else. */
struct gv_queue_notice {
    char key[GV_KEY_MAX];
    uint32_t waiting[GV_PRIORITY_COUNT]; /* by class; if all are 0, so are the next five members */
    uint64_t first_flow;                 /* id of the flow of the node's first request */
    uint64_t first_since_ms;             /* when that request began to wait */
    uint64_t first_passed_ms; /* since when that flow has waited without a release at any node */
    uint64_t oldest_since_ms;
    enum gv_hold_reason reason; /* what its first request last waited for */
    uint64_t due_ms;            /* credit (admission.h) is earned from this time on */
    uint32_t releases_per_hour; /* the node's recent rate, over the time in which requests waited */
    enum gv_lane first_lane;
    uint32_t first_target_ms;
    enum gv_first_deferral first_deferral;
    uint32_t begun_ms;   /* the time in which all workers together prefill its begun requests */
    struct gv_pace pace; /* for the flows that wait at the node */
    struct gv_target_outlook outlook;
    uint32_t flow_count;
    struct gv_notice_flow flows[GV_NOTICE_FLOWS_MAX];
    uint32_t place_count;
    struct gv_notice_place places[GV_NOTICE_PLACES_MAX];
};

/**
 * Do the periodic work of all queues, and call `publish` (may be NULL) with each notice that the
 * other nodes should get now; it must not call back into the queues. To be called every few
 * milliseconds, by one thread. Returns whether any key has a queue.
 */
bool gv_queues_tick(struct gv_queues *queues, uint64_t wall_ms,
                    void (*publish)(void *owner, const struct gv_queue_notice *notice),
                    void *owner);

/** Store the notice of another node, which `node` identifies. The caller has checked that `key` is
 * terminated and that `reason` and the counts are in range; other numbers are not trusted. The
 * caller has also converted the times to this node's clock, because nodes that disagree about the
 * age of a request could wait for each other. */
void gv_queues_apply_notice(struct gv_queues *queues, uint64_t node,
                            const struct gv_queue_notice *notice, uint64_t wall_ms);

/** The node is gone: forget its notices now. */
void gv_queues_forget(struct gv_queues *queues, uint64_t node);

/* ---- views ---- */

struct gv_queue_view {
    char key[GV_KEY_MAX];
    uint32_t own[GV_PRIORITY_COUNT]; /* requests that wait at this node */
    uint32_t all[GV_PRIORITY_COUNT]; /* requests that wait at all nodes, with this one */
    uint64_t own_longest_ms;         /* the wait of the oldest request at this node */
    uint64_t longest_ms;
    enum gv_hold_reason reason;       /* why the head of the queue waits; NONE: it is empty */
    struct gv_target_outlook outlook; /* of all nodes; only gv_queues_view() sets it */
};

/** Describe the queue of `key`. false: it has none, and `*view` has zeros but for the key. */
bool gv_queues_view(struct gv_queues *queues, const char *key, uint64_t wall_ms,
                    struct gv_queue_view *view);

/** Estimate the remaining wait of the request, or of its retry, in ms: its position among the
 * requests of all nodes, divided by their recent rate of releases. Below one release a minute, the
 * result is the wait of the oldest request instead. The shares of tenants are not considered. */
uint64_t gv_queues_expected_wait(struct gv_queues *queues, const char *key,
                                 const struct gv_queued *request, uint64_t wall_ms);

/** Like gv_queues_expected_wait(), for a queue that requests leave when their wait is too long, so
 * that its oldest request is always young. Below one release a minute, each request ahead counts
 * with the time for which requests have lately waited without a release. */
uint64_t gv_queues_forecast(struct gv_queues *queues, const char *key,
                            const struct gv_queued *request, uint64_t wall_ms);

/** Describe up to `max_count` queues. Returns how many. */
uint32_t gv_queues_views(struct gv_queues *queues, uint64_t wall_ms, struct gv_queue_view *views,
                         uint32_t max_count);

/* The requests of one flow that wait at this node. */
struct gv_flow_view {
    char tenant[GV_TENANT_NAME_MAX]; /* "": no tenant, or the tenants beyond GV_QUEUE_FLOWS_MAX */
    enum gv_priority priority;
    uint32_t waiting;
    double weight;
    uint64_t longest_ms;
    uint64_t served_tokens; /* the flow's decayed service at all nodes */
};

/** Describe the flows of `key` that wait at this node, or the `max_count` of them with the most
 * requests; in no order. Returns how many. */
uint32_t gv_queues_flows(struct gv_queues *queues, const char *key, uint64_t wall_ms,
                         struct gv_flow_view *views, uint32_t max_count);

#endif
