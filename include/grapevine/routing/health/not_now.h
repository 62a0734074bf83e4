/*
 * not_now.h - the state of a worker whose engine takes no request now, but will later. That is no
 * failure: requests go to another worker, or else wait in the node.
 *
 * A *queue limit* is the number of sequences beyond which the engine refuses requests. A refusal
 * shows an upper bound of it, and the last refusal of a burst shows the limit itself. Requests may
 * have ended meanwhile, and the engine may change, so a limit that keeps holding requests back is
 * raised in steps that double, until the engine refuses again:
 *
 *               refusal                     it has long held requests back
 *     no limit ---------> limit = the load --------------------------------> +1, +2, +4
 *         ^                  |        ^                                          |
 *         +-- it is unused --+        +---------------- refusal -----------------+
 *
 * A worker is *away* for a moment after its engine has said that it is paused or scaling. That
 * bridges the time until a health check has made it not ready.
 *
 * An *order* is a call by which an operator halts or resumes an engine through a node. Not every
 * engine reports that. Orders form a last-writer-wins register, which nodes share.
 *
 * Atomics in the load table, by worker index. If two threads race, a request is refused once more
 * or waits a little longer. Any thread.
 */
#ifndef GV_ROUTING_NOT_NOW_H
#define GV_ROUTING_NOT_NOW_H

#include "grapevine/routing/workers/worker.h"

/* Limit of queues, in ms: The time for which an engine's queue limit holds requests back before a
 * node tries a higher one. It doubles whenever the engine confirms the limit, up to eight times as
 * much. Beyond: One more request is sent, which waits again if it is refused. */
#define GV_NOT_NOW_PATIENCE_MS 2000u
#define GV_NOT_NOW_STEP_MS     250u /* between further raises, and before that of a brief limit */
/* Limit of queues, in ms: The time for which a node remembers an engine's queue limit that holds no
 * request back. Beyond: The next refusal shows it again. */
#define GV_NOT_NOW_MEMORY_MS 3600000u
#define GV_NOT_NOW_BRIEF_MS  2000u /* the same for a brief limit */
#define GV_NOT_NOW_AWAY_MS   500u

struct gv_load_table;

/* ---- queue limits ---- */

/** The engine has refused a request, so it accepts at most `sequences` now. `is_brief`: that is no
 * setting of the engine, and may soon change. */
void gv_not_now_refuse(struct gv_load_table *table, uint32_t worker, uint32_t sequences,
                       bool is_brief, uint64_t now_ms);

/** The limit that the engine's last refusal has shown to this node; 0: none, or a brief one. */
uint32_t gv_not_now_shown_limit(const struct gv_load_table *table, uint32_t worker,
                                uint64_t now_ms);

/** The limit that is in force, which may be another node's; 0: none, or a brief one. */
uint32_t gv_not_now_limit(const struct gv_load_table *table, uint32_t worker, uint64_t now_ms);

/** Take the limit that another node was shown, unless this node has one. 0 changes nothing. */
void gv_not_now_adopt_limit(struct gv_load_table *table, uint32_t worker, uint32_t sequences,
                            uint64_t now_ms);

/** Does any worker have a limit? */
bool gv_not_now_has_limits(const struct gv_load_table *table, uint64_t now_ms);

/** Would the worker, or the rank, accept a request with this many `sequences`? */
bool gv_not_now_has_room(const struct gv_load_table *table, const struct gv_worker *target,
                         uint32_t sequences, uint64_t now_ms);

/** A request has passed the target over, or waits, because gv_not_now_has_room() was false. */
void gv_not_now_note_hold(struct gv_load_table *table, const struct gv_worker *target,
                          uint32_t sequences, uint64_t now_ms);

/* ---- away ---- */

void gv_not_now_set_away(struct gv_load_table *table, uint32_t worker, uint64_t now_ms);
bool gv_not_now_is_away(const struct gv_load_table *table, uint32_t worker, uint64_t now_ms);

/* ---- orders ---- */

/* The mesh protocol depends on these values. */
enum gv_halt {
    GV_HALT_PAUSED = 1,
    GV_HALT_UPDATING = 2,   /* it is loading new weights */
    GV_HALT_NO_WEIGHTS = 4, /* it has released their memory */
    GV_HALT_NO_CACHE = 8,   /* it has released that of its KV cache */
    GV_HALT_ALL = 15
};

struct gv_order {
    uint64_t at_ms; /* by the wall clock; 0: there has been none */
    unsigned halts; /* a sum of enum gv_halt; 0: the engine serves */
};

struct gv_order gv_not_now_order(const struct gv_load_table *table, uint32_t worker);

/** Keep the later of `order` and the known one. Values that no node would send are ignored. */
void gv_not_now_merge_order(struct gv_load_table *table, uint32_t worker, struct gv_order order);

/** An operator's call begins and ends these halts. It is later than any known order, whatever the
 * clock says. */
void gv_not_now_give_order(struct gv_load_table *table, uint32_t worker, unsigned begins,
                           unsigned ends, uint64_t wall_ms);

/** The engine has shown that `order` no longer holds. A later order stays in force. */
static inline void gv_not_now_end_order(struct gv_load_table *table, uint32_t worker,
                                        struct gv_order order)
{
    gv_not_now_merge_order(table, worker, (struct gv_order){.at_ms = order.at_ms + 1});
}

#endif
