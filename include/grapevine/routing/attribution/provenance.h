/* provenance.h - the causes of prefill, and what a reservation keeps for attribution.h. */
#ifndef GV_ROUTING_PROVENANCE_H
#define GV_ROUTING_PROVENANCE_H

#include "grapevine/base/marks.h"
#include "grapevine/routing/sessions/outline.h"

/* X(NAME, "name in logs"). Those named CHANGED are in the order of enum gv_section. */
#define GV_PREFILL_CAUSE_LIST(X)                                                                   \
    X(NEW, "new")                                                                                  \
    X(CHANGED_SALT, "changed_salt")                                                                \
    X(CHANGED_OPTIONS, "changed_options")                                                          \
    X(CHANGED_TOOLS, "changed_tools")                                                              \
    X(CHANGED_SYSTEM, "changed_system")                                                            \
    X(CHANGED_MESSAGE, "changed_message")                                                          \
    X(EVICTED, "evicted")                                                                          \
    X(LOAD, "elsewhere_load")                                                                      \
    X(FAILURE, "elsewhere_failure")                                                                \
    X(DRAIN, "elsewhere_drain")                                                                    \
    X(SUSPENSION, "elsewhere_suspension")                                                          \
    X(UNEXPLAINED, "unexplained")                                                                  \
    X(PARTIAL_BLOCK, "partial_block")

enum gv_prefill_cause {
#define GV_PREFILL_CAUSE_ENUM(name, text) GV_PREFILL_##name,
    GV_PREFILL_CAUSE_LIST(GV_PREFILL_CAUSE_ENUM)
#undef GV_PREFILL_CAUSE_ENUM
    GV_PREFILL_CAUSE_COUNT
};

const char *gv_prefill_cause_name(enum gv_prefill_cause cause);

static inline enum gv_prefill_cause gv_prefill_cause_of(enum gv_section changed)
{
    return (enum gv_prefill_cause)(GV_PREFILL_CHANGED_SALT + changed);
}

static inline bool gv_prefill_cause_is_change(enum gv_prefill_cause cause)
{
    return cause >= GV_PREFILL_CHANGED_SALT && cause <= GV_PREFILL_CHANGED_MESSAGE;
}

/* A stretch of a prompt, and the cause if an engine computes it. It begins where the one before it
 * ends. */
struct gv_stretch {
    uint32_t end_bytes;
    enum gv_prefill_cause cause;
    uint32_t age_s; /* if it was evicted: the time since its last use */
    float distance; /* if it was evicted: its LRU stack distance, as a multiple of the cache */
};

/* The history of a request at the time when admission first held it. */
struct gv_first_hold {
    bool is_held;
    uint32_t cached_bytes; /* of the prompt; to lose these is the cost of the suspension */
    /* Its stack distance if all sessions ran that then waited, as they would with enough memory; 0:
     * not known. */
    float distance;
};

/* The past of a prompt, as it was known just before the prompt was recorded. */
struct gv_provenance {
    struct gv_stretch seen;    /* some worker was given this, but the chosen one does not hold it */
    struct gv_stretch changed; /* the session has sent this before, with another prefix */
    struct gv_first_hold first_hold;
    struct gv_marks marks; /* to be published with the prompt */
};

#endif
