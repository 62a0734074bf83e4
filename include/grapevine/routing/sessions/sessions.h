/*
 * sessions.h - finds the session of a request (session.h) among the recent turns of the cluster.
 *
 * The operation that records a prompt carries a note of its turn, so every node fills the same
 * table. A request continues the session of an earlier one, by the first rule that holds:
 *
 *   1. The part before its last response is the earlier prompt.
 *   2. That part ends with the same message, or it has the same opening and one response more.
 *   3. It extends the earlier prompt at any other offset, as raw text and token ids do.
 *   4. It has the same session header or routing key, tools and system prompt.
 *
 * Only one request continues a first prompt. For all others that prompt is a shared prefix, unless
 * they fork from it by rule 1. The first turn of a fork looks like an edit or a side question, so
 * it counts for the session. The branch that takes another turn first keeps the id. Each of the
 * others becomes a session of its own, which inherits the earlier turns.
 *
 * A request without earlier turns still continues a begun task if its session header, or that of
 * its parent, has had a turn lately, whatever the tools and the system prompt.
 *
 * A session has one record, which describes its latest turn in keyed hashes and counts. Losing it
 * costs only accuracy. Pure; any thread. A table of NULL is empty and stays so.
 */
#ifndef GV_ROUTING_SESSIONS_H
#define GV_ROUTING_SESSIONS_H

#include "grapevine/routing/placement/plan.h"
#include "grapevine/routing/trie_set/operation.h"

/* Limit of routing: Bytes that a prompt without messages must add to an earlier one to be its next
 * turn. Beyond: A prompt that adds fewer is another question, and begins a session. */
#define GV_SESSION_GROWTH_BYTES_MIN 16u
/* Limit of routing: Lengths that are remembered of the prompts that end within one block after the
 * same prefix. Beyond: A session of raw prompts that began with an older one is recognised a turn
 * later. */
#define GV_SESSION_ENDS_MAX 8u
/* Limit of routing: Sessions for each worker, and as many first turns, up to which the session
 * table grows unless `--session-memory-bytes` is set. Beyond: The session that has paused longest
 * may be evicted, and then gets a new id. */
#define GV_SESSIONS_PER_WORKER 1024u
/* Limit of routing, in seconds: The time after a turn for which its session header makes a subagent
 * or a replaced history count as begun. Beyond: Its first request is queued as a start. */
#define GV_SESSION_TASK_S       1800u
#define GV_SESSION_RECORD_BYTES 152u /* with its part of the index */

/* Each kind is sure of a third of the table, and may use what the others leave. So neither single
 * prompts nor the turns of busy sessions push out a session that pauses. */
enum gv_turn_kind : uint8_t {
    /* A former record of a session, at which a retry or a fork may begin. A prompt whose session is
     * not known counts as one too. */
    GV_RECORD_SUPERSEDED = 0,
    GV_RECORD_FIRST_TURN, /* of a session that has no other turn; most never get one */
    GV_RECORD_SESSION,
    GV_RECORD_KINDS
};

struct gv_sessions_stats {
    uint32_t records[GV_RECORD_KINDS];
    uint32_t evicted_age_s[GV_RECORD_KINDS]; /* of the turn that was evicted last */
    uint64_t evictions[GV_RECORD_KINDS];
};

struct gv_turn_table;

/** Make a table of `bytes`, which may grow to `max_bytes` if that is more. Both are at most 4 GiB.
 * NULL: out of memory. */
struct gv_turn_table *gv_sessions_new(size_t bytes, size_t max_bytes, uint32_t block_bytes);
void gv_sessions_free(struct gv_turn_table *sessions);

struct gv_sessions_stats gv_sessions_stats(struct gv_turn_table *sessions);

/* All pointers are borrowed. */
struct gv_session_query {
    /* The legs of all plans of the request, with their outlines. An earlier turn may have used any
     * of them. */
    const struct gv_plan_leg *const *legs;
    uint32_t leg_count; /* at least 1 */
    uint32_t text_bytes;
    struct gv_session_sender sender;
    /** The gv_outline.end that `leg` would have if the prompt had only `bytes`; 0: no prompt can
     * end there. NULL: the text is gone, and only whole blocks can be compared. */
    uint32_t (*end_at)(const void *owner, const struct gv_plan_leg *leg, uint32_t bytes);
    const void *owner;
    uint32_t stamp; /* now; with 0, every turn is a recent one */
};

/** The session of a request. This changes nothing: a turn counts only once it is sent. */
struct gv_session gv_sessions_identify(struct gv_turn_table *sessions,
                                       const struct gv_session_query *query);

/** Call this before a request that has waited is placed. If turns overlap, the one before it may
 * have waited too, and is only known now. */
void gv_sessions_catch_up(struct gv_turn_table *sessions, struct gv_plan *plan);

/** Of the session `id`: its `turns` so far, and the `worker` and `stamp` of the latest one. All
 * zero if the table does not have it. */
struct gv_session gv_sessions_latest(struct gv_turn_table *sessions, uint32_t id);

/** The first leg of `plan` is sent to `worker` at `stamp`: count the turn, and add to `marks` what
 * other nodes need to do the same. Another attempt with the same plan only changes the worker.
 * Returns false if the table had this turn at this worker already. */
bool gv_sessions_add_turn(struct gv_turn_table *sessions, const struct gv_plan *plan,
                          uint32_t worker, uint32_t stamp, struct gv_marks *marks);

/** Count the turn that an insert or a touch of another node tells of. */
void gv_sessions_apply(struct gv_turn_table *sessions, const struct gv_operation *operation);

/** Did the latest turn of `session` go to the pool and model of `leg`? */
bool gv_session_was_at(const struct gv_session *session, const struct gv_plan_leg *leg);

/** Did it go to the side that `plan` uses? A turn for a pair may have gone to either of its pools.
 */
static inline bool gv_session_was_at_side(const struct gv_plan *plan)
{
    return gv_session_was_at(&plan->session, &plan->legs[0]) ||
           (plan->leg_count > 1 && gv_session_was_at(&plan->session, &plan->legs[1]));
}

/** Did it go to the model of `plan`, on either side? */
static inline bool gv_session_was_at_model(const struct gv_plan *plan)
{
    bool was_there = gv_session_was_at_side(plan);
    for (uint32_t i = 0; !was_there && plan->other != NULL && i < plan->other->leg_count; i++) {
        was_there = gv_session_was_at(&plan->session, &plan->other->legs[i]);
    }
    return was_there;
}

#endif
