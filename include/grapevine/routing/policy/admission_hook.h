/*
 * admission_hook.h - the step of a policy's decision at which admission may hold the request back.
 *
 * The queue (queues.h) knows the order of waiting requests, but only a decision in progress has the
 * facts about the workers. So the caller passes the request's queue status and a gv_admit_fn to the
 * policy, and gets a struct gv_hold back with the decision. Policies only pass these values on; the
 * rules are in admission.h.
 */
#ifndef GV_ROUTING_ADMISSION_HOOK_H
#define GV_ROUTING_ADMISSION_HOOK_H

#include "grapevine/routing/trie_set/tries.h"

/* X(NAME, "name in logs", "what it means"). The mesh protocol depends on this order. */
#define GV_HOLD_LIST(X)                                                                            \
    X(NONE, "none", "it is not queued")                                                            \
    X(MEMORY, "memory", "it would evict sessions that are still in use, at every worker")          \
    X(PREFILL, "prefill", "every worker is computing other long prompts")                          \
    X(SLOTS, "slots", "every worker has more requests than its engine runs at a time, or accepts") \
    X(TURN, "turn", "other requests are ahead of it")

enum gv_hold_reason {
#define GV_HOLD_ENUM(name, text, meaning) GV_HOLD_##name,
    GV_HOLD_LIST(GV_HOLD_ENUM)
#undef GV_HOLD_ENUM
    GV_HOLD_COUNT
};

const char *gv_hold_name(enum gv_hold_reason reason);
const char *gv_hold_meaning(enum gv_hold_reason reason);

/* The position of a request among all that wait for its key, on all nodes. */
enum gv_position {
    GV_POSITION_EXEMPT = 0, /* admission does not apply, so the request is never held */
    GV_POSITION_ALONE,      /* no request waits for this key */
    GV_POSITION_BEHIND,     /* others are ahead; it may pass if it takes nothing they wait for */
    GV_POSITION_FIRST
};

struct gv_queues;

/* The swap share that the TTFT targets of a queue ask for; see admission.h, Targets. */
struct gv_pace {
    double share;    /* that meets all targets that can be met; 0: there are none */
    bool covers_all; /* every waiting request has such a target; nodes of 0.7.0 read this */
};

/* What admission needs to know of a request and its queue; see gv_queues_status(). */
struct gv_queue_status {
    struct gv_queues *queues; /* borrowed; may be NULL unless the position is FIRST */
    enum gv_position position;
    enum gv_hold_reason first_reason; /* why the head of the queue waits; NONE: it is empty */
    uint32_t length;      /* the requests that wait at all nodes; 0 if `keeps_waiting` */
    uint64_t since_ms;    /* wall clock when the request began to wait; 0: it has not */
    uint64_t credit_ms;   /* if FIRST: the credit that the queue has earned; see gv_hold.cost_ms */
    struct gv_pace pace;  /* unless `keeps_waiting` */
    double spare_bytes;   /* of KV memory, by which its flow is below its share */
    double small_bytes;   /* a start of up to this many is far smaller than the others */
    double higher_tokens; /* if it is bulk: the recent service of the classes above it */
    bool is_outranked;    /* it is bulk, and those classes may need the memory */
    bool is_begun;        /* it has claimed as a begun session before */
    bool has_target;      /* it or a waiting request has a TTFT target of the operator */
    bool is_stalled;      /* it has begun, and has waited so long that it is swapped in */
    bool is_suspended;    /* it waits, and not only for a slot, so it is in no working set */
    bool is_overflowing;  /* requests have waited lately, and a fallback serves some */
    /* It waits here while all batches are full, so that others can overtake it. That holds for bulk
     * and for tenants, and admit.c extends it to the default class if `has_slot_queue`. */
    bool yields_slots;
    bool has_slot_queue; /* it or the head of the queue waits for a slot */
    bool is_urgent;      /* it is above the default class */
    bool has_urgent;     /* requests above the default class have been served lately */
    bool has_lost_node;  /* see gv_queues_set_lost_node() */
    bool keeps_waiting;  /* it waits and its turn has not come, so placement can be skipped */
};

/* The history of a request's session, at the worker that was given most of the prompt. */
struct gv_session_history {
    uint32_t worker;
    struct gv_tries_recall recall; /* zeros: the prompt is unknown, or was not looked up */
    uint32_t blocks;  /* the blocks of `recall` that no other session shares; 0: a new session */
    uint32_t idle_s;  /* since their stamp, up to twice the horizon */
    uint32_t pause_s; /* the least time for which the client has paused */
    /* The pressure: how many blocks the cache must hold to still have this history. It is the size
     * of the working set, or the history's LRU stack distance if that is larger. */
    uint64_t pressure_blocks;
    bool shares_cache; /* the worker serves other models from the same cache */
    bool is_document;  /* it belongs to no session, and stands in for a history; see applicant.c */
    bool is_protected; /* it stays cached because other requests wait */
    bool is_counted;   /* it was used within the retention, so the working set includes it */
    bool is_expected;  /* it should be cached */
    bool is_evicted;   /* the tries may list it, but only recall.from blocks count as cached */
};

/* What a request may expect of a queue for memory; see admission.h, Starts. */
enum gv_claim {
    GV_CLAIM_TURN = 0, /* its turn among the others, as where sessions rotate or memory suffices */
    GV_CLAIM_BEGUN,    /* that, and to be swapped in before it stalls */
    GV_CLAIM_START     /* what the others leave, and a small share of the time */
};

/* What it would take to serve a request that waits. Its queue plans for TTFT targets with this. */
struct gv_quote {
    uint32_t bytes;        /* of usual prompts that take as long to prefill as this one */
    uint32_t lead_ms;      /* from its release until its first token */
    uint32_t prefill_ms;   /* the part of that time which its own prompt takes */
    uint32_t memory_bytes; /* that it would add to a working set */
    uint32_t start_bytes;  /* by which it is compared with other starts; 0: it has begun */
    uint32_t cost_ms;      /* the credit with which it goes without room */
    enum gv_claim claim;
    double fleet_bytes;  /* that sessions may fill at all workers together */
    double bytes_per_ms; /* the prefill speed of all workers together; 0: there is no quote */
    double target_share; /* the largest swap share for a target of the operator */
    double asked_share;  /* and for one of a client */
    bool is_rotating;    /* sessions take turns, so a larger share shortens the wait */
};

/* What admission has decided about a request. */
struct gv_hold {
    enum gv_hold_reason reason; /* why it must wait; NONE: it may be sent now */
    uint32_t cost_ms; /* the credit that the head of a queue spends when it goes; otherwise 0 */
    bool is_forced;   /* no worker has room, but the credit covers `cost_ms`, so it goes */
    uint32_t passing_blocks; /* what it takes of the share of short requests, to go without room */
    bool is_partitioned;     /* the rules of partition.h have applied */
    uint32_t held_bytes;     /* what it counts for in the KV memory of its flow */
    uint32_t cycle_s;        /* from the session's last turn until this one arrived */
    struct gv_quote quote;   /* if it must wait */
    struct gv_session_history history;
};

struct gv_policy;
struct gv_policy_facts;
struct gv_policy_request;

/**
 * Decide whether the request may go now to the worker that the policy has chosen, which is
 * request->eligible[place], and write the result to `*hold`. Returns true if it may go only to
 * other workers. It has then set `is_open` for every candidate, to true for at least one, and the
 * policy takes the best of those.
 */
typedef bool (*gv_admit_fn)(const struct gv_policy *policy, const struct gv_policy_request *request,
                            const struct gv_policy_facts *facts, uint32_t place, bool *is_open,
                            struct gv_hold *hold);

#endif
