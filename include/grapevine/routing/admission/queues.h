/*
 * queues.h - the requests that wait for room at a worker: a queue for each key "pool::model", in
 * one order over all nodes.
 *
 * The requests of one tenant in one priority class form a flow, which is served in the order of
 * arrival. The next flow is that of the highest class, and within a class the one that has had the
 * least service for its weight (the virtual token counter of Sheng et al., 2024). Service fades,
 * and counts only while the key has a queue, so nobody can save up. A flow that is passed over
 * rises by one class every GV_QUEUE_PERIOD_MS, without limit, so none starves.
 *
 * Requests stay at their node. Each node tells the others of its first request and of the service
 * that it has given (struct gv_queue_notice), and lets a request go only if no notice names a
 * better one. A notice that is not renewed is forgotten. So whatever goes wrong in the mesh
 * releases requests, and never holds them.
 *
 * Clients give up and send the same request again, to any node. So a request that leaves unserved
 * keeps its place: all nodes remember, by its sender and the fingerprint of its prompt, since when
 * it has waited, and rank the next such request by that. A release uses the place up.
 *
 * For the first attempt of a request, with the key of its first leg:
 *
 *     query.queue_status = gv_queues_status()
 *     unless keeps_waiting: gv_placement_pick(), for each leg
 *         held, or stays:  gv_queues_hold(); look again as it says, and when on_first is called
 *         placed:          gv_queues_charge() with its uncached tokens; gv_queues_release()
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

/* Limit of waiting: Pairs of pool and model that have a queue. Beyond: Requests for further ones go
 * to a worker at once. */
#define GV_QUEUES_MAX 1024u
/* Limit of waiting: Pairs of tenant and class (flows) that one queue tells apart. Beyond: Further
 * tenants share one flow in each class. */
#define GV_QUEUE_FLOWS_MAX 1024u
#define GV_QUEUE_NODES_MAX 1024u /* whose notices are kept for one key */
/* Limit of waiting: Requests that have left a queue unserved and whose places a node keeps for a
 * retry. Beyond: The place that was left first is forgotten. */
#define GV_QUEUE_PLACES_MAX 65536u
/* Limit of waiting, in ms: The time for which a place is kept. Beyond: A retry joins the
 * end of the queue. */
#define GV_QUEUE_PLACE_MS    120000u
#define GV_NOTICE_PLACES_MAX 64u /* further ones go into the next notice */
/* Limit of waiting: Flows of a queue of which a node tells the others. Beyond: It tells of those
 * with the most service. */
#define GV_NOTICE_FLOWS_MAX    64u
#define GV_QUEUE_OUTPUT_WEIGHT 2u /* a token of an answer counts as so many of a prompt */
/* How long a queue remembers. In this time service and the rate of releases fall to 1/e, a flow
 * that is passed over rises by a class, and an empty queue is dropped. */
#define GV_QUEUE_PERIOD_MS 60000u
#define GV_NOTICE_RENEW_MS 250u /* while anybody waits */
#define GV_NOTICE_STALE_MS 2000u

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

/* Whose request it is. */
struct gv_sender {
    uint64_t tenant; /* gv_queues_tenant() of its name; 0: none */
    double weight;   /* of its share; above 0 */
    enum gv_priority priority;
};

/** The number of a tenant, which is the same on all nodes. 0 only for an empty name. */
uint64_t gv_queues_tenant(struct gv_slice name);

struct gv_queues;
struct gv_queue_flow;

/* A request as the queues see it. The caller sets the first four members and zeroes the others,
 * and keeps the memory in place while it waits. Only one thread passes it to the functions below.
 */
struct gv_queued {
    struct gv_sender sender;
    /** It has become the first of its key at this node. Called on any thread, under the lock, also
     * from within the caller's own calls: it may only post a message. It may be called again before
     * the request has looked, and never after the request has left. */
    void (*on_first)(struct gv_queued *request);
    const char *tenant_name; /* borrowed while it waits, and read on any thread; may be NULL */
    uint64_t fingerprint;    /* of its prompt, the same on all nodes; 0: it keeps no place */
    struct gv_list link;
    struct gv_queue_flow *flow; /* borrowed; NULL: it does not wait */
    uint64_t since_ms; /* its rank: when it, or an earlier try of its client, began to wait */
    enum gv_hold_reason reason; /* of the last hold */
};

static inline bool gv_queued_is_waiting(const struct gv_queued *request)
{
    return request->flow != NULL;
}

/** Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_queues_new(struct gv_queues **queues);
/** No request may wait any more. NULL is fine. */
void gv_queues_free(struct gv_queues *queues);

/** Make every request exempt, or hold requests again. A node up to version 0.2.0 sends all at once,
 * and would take the room that the requests of the others wait for. */
void gv_queues_suspend(struct gv_queues *queues, bool is_suspended);
bool gv_queues_are_suspended(const struct gv_queues *queues);

/* ---- a request ---- */

/** Where the request stands, whether it waits already or has just arrived. Changes nothing. */
struct gv_queue_status gv_queues_status(struct gv_queues *queues, const char *key,
                                        const struct gv_queued *request, uint64_t wall_ms);

/**
 * The request has to wait for `reason`; NONE: for the same as before, because its standing says
 * that it stays. `*again_ms`: it is the first at this node, and should look again after this time;
 * 0: it is not, and should look again a few times a second. Errors: GV_EFULL, GV_ENOMEM: there is
 * no queue for it, so it should be placed as exempt.
 */
GV_MUST_USE enum gv_err gv_queues_hold(struct gv_queues *queues, const char *key,
                                       struct gv_queued *request, enum gv_hold_reason reason,
                                       uint64_t wall_ms, uint32_t *again_ms);

/** The request was placed, with this verdict on its first leg, whether it has waited or not. */
void gv_queues_release(struct gv_queues *queues, struct gv_queued *request,
                       const struct gv_hold *hold, uint64_t wall_ms);

/** The request leaves unserved, also after a release. If it has a rank, its place is kept. */
void gv_queues_leave(struct gv_queues *queues, struct gv_queued *request, uint64_t wall_ms);

/** Count `tokens` as service to the sender of any request, whether it has waited or not. */
void gv_queues_charge(struct gv_queues *queues, const char *key, const struct gv_sender *sender,
                      uint64_t tokens);

/** The requests that wait for `key` at all nodes, as a share of those that wait for any model of
 * `worker`. Above 0. */
double gv_queues_share(struct gv_queues *queues, const char *key, const struct gv_worker *worker);

/** Requests of `key` that wait while no worker is eligible are held under another key. There they
 * hold up nobody, and all nodes can count them. gv_queues_views() leaves such keys out. */
void gv_queues_parked_key(const char *key, char parked[GV_KEY_MAX]);

/* ---- the other nodes ---- */

struct gv_notice_flow {
    uint64_t id;          /* of tenant and class */
    uint64_t service;     /* given by the node: faded tokens, divided by the weight, times 1000 */
    uint64_t released_ms; /* when the node last let one of its requests go; 0: never */
};

struct gv_notice_place {
    uint64_t id;       /* of sender and prompt */
    uint64_t since_ms; /* 0: the place is used up */
};

/* What a node tells the others about one key. It replaces the one before, but for the places: each
 * is told once, and belongs to no key. */
struct gv_queue_notice {
    char key[GV_KEY_MAX];
    uint32_t waiting[GV_PRIORITY_COUNT]; /* requests at the node; all 0: the next five are 0 */
    uint64_t first_flow;                 /* the flow of its first request, */
    uint64_t first_since_ms;             /* since when that waits, */
    uint64_t first_passed_ms; /* and since when no node has let a request of the flow go */
    uint64_t oldest_since_ms;
    enum gv_hold_reason reason; /* what its first request last waited for */
    uint64_t due_ms;            /* credit (admission.h) is earned from this time on */
    uint32_t releases_per_hour; /* of the node, lately, while requests waited at any node */
    uint32_t flow_count;
    struct gv_notice_flow flows[GV_NOTICE_FLOWS_MAX];
    uint32_t place_count;
    struct gv_notice_place places[GV_NOTICE_PLACES_MAX];
};

/**
 * Let time pass, and call `publish` (may be NULL) with each notice that the other nodes should get
 * now; it must not call back into the queues. To be called every few milliseconds, by one thread.
 * Returns whether any key has a queue.
 */
bool gv_queues_tick(struct gv_queues *queues, uint64_t wall_ms,
                    void (*publish)(void *owner, const struct gv_queue_notice *notice),
                    void *owner);

/** A notice of another node has arrived; `node` is any number that stands for that node alone. Its
 * numbers need not be sane, but `key` is terminated, and `reason` and the counts are in range.
 * Its times are dated by this node's clock: nodes that disagree about the age of a request could
 * wait for each other. */
void gv_queues_apply_notice(struct gv_queues *queues, uint64_t node,
                            const struct gv_queue_notice *notice, uint64_t wall_ms);

/** The node is gone: forget its notices now. */
void gv_queues_forget(struct gv_queues *queues, uint64_t node);

/* ---- views ---- */

struct gv_queue_view {
    char key[GV_KEY_MAX];
    uint32_t own[GV_PRIORITY_COUNT]; /* requests that wait at this node */
    uint32_t all[GV_PRIORITY_COUNT]; /* and at all nodes */
    uint64_t own_longest_ms;         /* for how long the oldest of them has waited */
    uint64_t longest_ms;
    enum gv_hold_reason reason; /* what the first of all waits for; NONE: nobody waits */
};

/** Describe the queue of `key`. false: it has none, and `*view` has zeros but for the key. */
bool gv_queues_view(struct gv_queues *queues, const char *key, uint64_t wall_ms,
                    struct gv_queue_view *view);

/** For how much longer the request, or its retry, is likely to wait for `key`: it and those ahead
 * of it at all nodes, over the rate at which all nodes have lately let requests go. If there were
 * hardly any, as long as the oldest has waited. The shares of tenants are not considered. */
uint64_t gv_queues_expected_wait(struct gv_queues *queues, const char *key,
                                 const struct gv_queued *request, uint64_t wall_ms);

/** Describe up to `max_count` queues. Returns how many. */
uint32_t gv_queues_views(struct gv_queues *queues, uint64_t wall_ms, struct gv_queue_view *views,
                         uint32_t max_count);

/* The requests of one flow that wait at this node. */
struct gv_flow_view {
    char tenant[GV_TENANT_NAME_MAX]; /* "": none, or those beyond GV_QUEUE_FLOWS_MAX */
    enum gv_priority priority;
    uint32_t waiting;
    double weight;
    uint64_t longest_ms;
    uint64_t served_tokens; /* by all nodes, faded */
};

/** Describe the flows of `key` that wait at this node, or the `max_count` of them with the most
 * requests; in no order. Returns how many. */
uint32_t gv_queues_flows(struct gv_queues *queues, const char *key, uint64_t wall_ms,
                         struct gv_flow_view *views, uint32_t max_count);

#endif
