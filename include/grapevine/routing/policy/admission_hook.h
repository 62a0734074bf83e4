/*
 * admission_hook.h - what the queue of a key (queues.h) and placement tell each other about one
 * request.
 *
 * The queue knows the order of the requests that wait, and placement knows what the workers have
 * room for. A standing goes from the queue to placement, and a hold comes back.
 */
#ifndef GV_ROUTING_ADMISSION_HOOK_H
#define GV_ROUTING_ADMISSION_HOOK_H

#include "grapevine/routing/trie_set/tries.h"

/* X(NAME, "name in logs", "what it means"). The mesh protocol depends on this order. */
#define GV_HOLD_LIST(X)                                                                            \
    X(NONE, "none", "it does not wait")                                                            \
    X(MEMORY, "memory", "it would evict sessions that are still in use, at every worker")          \
    X(PREFILL, "prefill", "every worker is computing other long prompts")                          \
    X(SLOTS, "slots", "every worker has more requests than its engine runs at a time")             \
    X(TURN, "turn", "other requests are ahead of it")

enum gv_hold_reason {
#define GV_HOLD_ENUM(name, text, meaning) GV_HOLD_##name,
    GV_HOLD_LIST(GV_HOLD_ENUM)
#undef GV_HOLD_ENUM
    GV_HOLD_COUNT
};

const char *gv_hold_name(enum gv_hold_reason reason);
const char *gv_hold_meaning(enum gv_hold_reason reason);

/* Where a request stands among all that wait for its key, on all nodes. */
enum gv_position {
    GV_POSITION_EXEMPT = 0, /* it is never held */
    GV_POSITION_ALONE,      /* nobody waits */
    GV_POSITION_BEHIND,     /* it goes only if it needs nothing that those ahead wait for */
    GV_POSITION_FIRST
};

struct gv_queues;

struct gv_queue_status {
    struct gv_queues *queues; /* borrowed; may be NULL unless it is FIRST */
    enum gv_position position;
    enum gv_hold_reason first_reason; /* what the first of all waits for; NONE: nobody waits */
    uint64_t longest_wait_ms;         /* FIRST: of all requests for its key */
    uint64_t since_ms;                /* when its wait began, by the wall clock; 0: it has not */
    uint64_t credit_ms;    /* FIRST: it goes without room when this covers gv_hold.cost_ms */
    bool is_suspended;     /* it has been waiting, so it is in no working set */
    bool yields_slots;     /* it may have to let others have an engine's next free slot */
    bool spares_last_slot; /* and leave the last one free, since urgent requests have come lately */
    bool keeps_waiting;    /* it waits already, and placement would say the same again */
};

/* What a request has at the worker that was given most of its prompt. */
struct gv_session_history {
    uint32_t worker;
    struct gv_tries_recall
        recall;      /* zeros: nothing of the prompt is known, or it was not looked up */
    uint32_t blocks; /* of `recall` that belong to this session alone; 0: it is a new one */
    uint64_t
        pressure_blocks; /* the working set, or the stack distance of the history if that is more */
    bool is_counted;     /* the history was used within the horizon */
    bool is_expected;    /* the engine should have it, so a miss tells that the limit is too high */
};

/* The verdict on a request. */
struct gv_hold {
    enum gv_hold_reason reason; /* NONE: it goes */
    uint32_t cost_ms; /* FIRST: the credit that it takes; 0: it could not have been held */
    bool is_forced;   /* it goes without room, on its credit */
    struct gv_session_history history;
};

struct gv_policy;
struct gv_policy_facts;
struct gv_policy_request;

/**
 * Decide whether the request may go now to the worker that the policy has chosen, which is
 * request->eligible[place], and write the result to `*hold`. Returns true if it may go only to
 * other workers. All but those are then marked in facts->is_full, and the policy chooses again.
 */
typedef bool (*gv_admit_fn)(const struct gv_policy *policy, const struct gv_policy_request *request,
                            struct gv_policy_facts *facts, uint32_t place, struct gv_hold *hold);

#endif
