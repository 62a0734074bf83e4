/*
 * sides.h - chooses between the two sides of a model: its regular workers, and its pairs of prefill
 * and decode workers.
 *
 * The sides share no KV cache and no trie, and each pool has a policy of its own. So the side is
 * chosen first, and then its policies choose the workers. The first rule that holds decides:
 *
 *   1. Only one side has workers that can take the request.
 *   2. The request names its worker, or its routing key is hashed.
 *   3. A session stays on the side of its last turn, which all nodes know (sessions.h).
 *   4. With the default policy, the side with the lower costs wins (score/cost.h). With others, it
 * is the side that has cached clearly more of the prompt, or else the one with the lower load.
 *   5. A hash decides, on which all nodes agree.
 *
 * A session or a prefix gives way if its side is much busier than the other. Later, a request
 * changes its side if that has no worker left, has failed it repeatedly, or lets it wait while the
 * other side has room.
 *
 * Pure; any thread.
 */
#ifndef GV_ROUTING_SIDES_H
#define GV_ROUTING_SIDES_H

#include "grapevine/routing/admission/queues.h"
#include "grapevine/routing/placement/placement.h"

/* Limit of routing: Requests per worker by which the side of a session, regular or paired, may
 * exceed twice the load of the model's other side. Beyond: The session may change its side. */
#define GV_SIDES_SESSION_SLACK 16
/* Limit of routing: Attempts that fail on one side of a model, regular or paired, before the other
 * side is tried. Beyond: The request changes its side; its last attempt does so in any case. */
#define GV_SIDES_FAILURES_MAX 2u

/* X(NAME, "name in explain", "what it means") */
#define GV_SIDE_REASON_LIST(X)                                                                     \
    X(NONE, "", "")                                                                                \
    X(NO_WORKER, "no_worker", "the other side has no worker for the request")                      \
    X(CONTEXT, "context", "the context of the other side's workers is too short")                  \
    X(TARGET, "target", "the request names one of its workers")                                    \
    X(STORED, "stored_response", "a pair could not continue the response that is stored")          \
    X(KEY, "routing_key", "the hash of the routing key selects it")                                \
    X(SESSION, "session", "the session's last turn went there")                                    \
    X(PREFIX, "prefix", "it has cached more of the prompt")                                        \
    X(LOAD, "load", "it has less load per worker")                                                 \
    X(HASH, "hash", "the loads are about equal, and the hash of the prompt selects it")            \
    X(FAILED, "failed", "attempts on the other side have failed")                                  \
    X(ROOM, "room", "the request would be queued on the other side")

enum gv_side_reason {
#define GV_SIDE_ENUM(name, text, meaning) GV_SIDE_##name,
    GV_SIDE_REASON_LIST(GV_SIDE_ENUM)
#undef GV_SIDE_ENUM
    GV_SIDE_REASON_COUNT
};

const char *gv_side_reason_name(enum gv_side_reason reason);
const char *gv_side_reason_meaning(enum gv_side_reason reason);

/* A request whose plan has two sides. All pointers are borrowed. */
struct gv_side_request {
    const struct gv_placement *placement;
    const struct gv_registry_view *view;
    struct gv_placement_query query; /* query.plan has not skipped prefill (gv_skipping_undo()) */
    struct gv_queues *queues;        /* may be NULL unless `held` is set */
    const struct gv_queued *held;    /* its entry in the current side's queue; NULL: it has none */
    uint32_t failed_count;           /* attempts that have failed since it came to this side */
    bool is_last_attempt;
};

struct gv_side_choice {
    bool changes; /* the caller must call gv_plan_change_side() */
    enum gv_side_reason reason;
};

/** Choose the side on which a request begins. */
struct gv_side_choice gv_sides_locate(const struct gv_side_request *request);

/** Decide whether a request leaves its side. Call this before each further try to place it, and
 * when it has just joined a queue. The reason is NONE if it stays. */
struct gv_side_choice gv_sides_review(const struct gv_side_request *request);

/* What a side can offer to a request. A higher value is better. */
enum gv_side_state {
    GV_SIDE_LACKING = 0,
    GV_SIDE_RECOVERING, /* see gv_placement_may_recover() */
    GV_SIDE_STALLED,    /* some leg has only workers that were ejected for a stall */
    GV_SIDE_READY       /* every leg has an eligible worker that is not excluded */
};

/** The state of the side that query.plan does not use now; LACKING if the plan has only one. */
enum gv_side_state gv_sides_other_state(const struct gv_placement *placement,
                                        const struct gv_registry_view *view,
                                        struct gv_placement_query query);

#endif
