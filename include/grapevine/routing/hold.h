/*
 * hold.h - what the queue of a key (queues.h) and placement tell each other about one request.
 *
 * The queue knows the order of the requests that wait, and placement knows what the workers have
 * room for. A standing goes from the queue to placement, and a hold comes back.
 */
#ifndef GV_ROUTING_HOLD_H
#define GV_ROUTING_HOLD_H

#include <stdbool.h>
#include <stdint.h>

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

struct gv_standing {
    enum gv_position position;
    enum gv_hold_reason first_reason; /* what the first of all waits for; NONE: nobody waits */
    uint64_t waited_ms;
    uint64_t credit_ms; /* FIRST: it goes without room when this covers gv_hold.cost_ms */
    bool is_lasting;    /* some request has waited for GV_QUEUE_LASTING_MS */
    bool yields_slots;  /* it may have to let others have an engine's next free slot */
    bool leaves_slot;   /* and leave the last one free, since urgent requests have come lately */
    bool stays;         /* it waits already, and placement would say the same again */
};

/* The verdict on a request that was not exempt. */
struct gv_hold {
    enum gv_hold_reason reason; /* NONE: it goes */
    /* FIRST: what it takes of the time of all workers; 0: it could not have been held. */
    uint32_t cost_ms;
    bool is_forced; /* it goes without room, on its credit */
};

#endif
