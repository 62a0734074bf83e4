/*
 * admission.h - when does a request go to an engine? The whole design, and the state that it needs.
 *
 * An agent's history lies in an engine's KV cache while the agent runs a tool. When the histories
 * outgrow the cache, each is evicted just before its next turn, and the engine does little but
 * compute them again. Operating systems cure such thrashing with a medium-term scheduler that swaps
 * whole processes out (Denning, 1968). The cluster does the same with sessions:
 *
 *                    there is room, or its credit covers its prefill
 *      new ---> QUEUE ----------------------------------------------> WORKING SET ---> idle for
 *                 ^                                                     |    ^         a horizon
 *                 +------- it returns while the set exceeds its limit --+    |
 *                                                     otherwise it goes at once
 *
 * Working set (working_set.c). That of a worker is what runs there, and what has ended there within
 * the horizon. The horizon is half of the time in which the engine computes as much as the limit: a
 * session that pauses for longer is cheaper to compute again than to keep. Sessions need no ids,
 * because the tries say which blocks a worker was given and when, under all of its models.
 *
 * Swapping (judge.c). A request whose history is in the working set goes at once, unless the set
 * exceeds its limit. Then it is suspended: its history no longer counts, and it joins the queue. So
 * the cluster chooses the victim, and the engine's LRU order follows by itself. Any other request
 * needs room for all of itself, well below the limit so that sessions can grow, unless it is short.
 *
 * Rotation (judge.c, fair_queue.c). Sessions that never end never leave room. So the queue earns
 * credit as time passes, and its first request goes without room when its prefill is a certain
 * share (--swap-share) of the engines' time since the last one went. The next session that returns
 * is then suspended in its place. The share is the one trade that an operator can make. It starts
 * at half, and is whole once waits are minutes long:
 *
 *      wait = prefill time of all sessions in the queue / share
 *
 * Window (window.c). The limit is a congestion window. It starts just below the estimated size of
 * the cache (estimator.h), falls when the engine misses a history that it should have had, and
 * rises while it hits them with a full working set. Answers tell of misses, or else the engine's
 * counters do (miss_counters.c).
 *
 * Order (queues.h). All nodes serve one queue for each key, by class, tenant and arrival.
 *
 * All nodes compute the same working sets and limits: they have the same tries, and each sends a
 * struct gv_swap_record with its loads. Pure: times are arguments. Any thread, unless noted.
 */
#ifndef GV_ROUTING_ADMISSION_H
#define GV_ROUTING_ADMISSION_H

#include "grapevine/routing/trie_set/tries.h"
#include <stdatomic.h>

struct gv_load_table;

#define GV_SWAP_SLOTS 16u /* into which a horizon is divided, at most */

/* Sums of blocks of prompt. The wire format depends on this order. */
enum gv_traffic {
    GV_TRAFFIC_SENT = 0,
    GV_TRAFFIC_COMPUTED, /* those that the engine was expected to compute */
    GV_TRAFFIC_REUSED,   /* those of histories that came back in time */
    GV_TRAFFIC_COUNT
};

/* A worker at one poll of its engine. */
struct gv_swap_poll {
    uint64_t queried_tokens, cached_tokens; /* as in struct gv_load_report */
    uint64_t traffic[GV_TRAFFIC_COUNT];     /* of all nodes */
    uint64_t queued_blocks;                 /* that still waited for their prefill */
    uint64_t wall_ms;
};

/* What a node keeps of one worker, in the load table. All zero at first. */
struct gv_swap_state {
    _Atomic uint64_t window;         /* the stamp of its last fall << 32 | the limit in blocks */
    _Atomic uint32_t miss_count;     /* in a row, at this node */
    _Atomic uint64_t overrun_blocks; /* the pressure at the last row of misses; 0: there was none */
    _Atomic uint64_t proven_blocks;  /* the highest pressure of a hit */
    _Atomic uint32_t reviewed_at;    /* a stamp; 0: something has changed since */
    _Atomic uint64_t
        excluded[GV_SWAP_SLOTS]; /* a stamp << 32 | blocks; see gv_working_set_exclude() */
    _Atomic int64_t remote_correction;
    _Atomic uint64_t own_traffic[GV_TRAFFIC_COUNT];
    _Atomic uint64_t queried_tokens, cached_tokens; /* of this node's last poll */
    _Atomic bool lacks_reuse;                       /* see gv_swap_has_reuse() */
    /* Only the thread of gv_swap_review() uses the rest. */
    uint64_t remote_traffic[GV_TRAFFIC_COUNT], reviewed_traffic[GV_TRAFFIC_COUNT];
    double recent_computed, recent_reused;
    struct gv_swap_poll poll; /* at the start of the interval that is being judged */
    uint64_t seen_tokens;     /* `queried_tokens` at the last review */
};

/* Where that state and the histories are. The pointers are borrowed. */
struct gv_swapper {
    struct gv_tries *tries;
    struct gv_load_table *load;
    uint32_t block_bytes;
};

/* ---- the working set ---- */

struct gv_working_set {
    uint64_t blocks;
    uint64_t limit; /* blocks */
    uint32_t horizon_s;
    uint32_t oldest_stamp; /* that is within the horizon */
};

/** The working set of a worker. `key` is that of its only model; NULL: it may have several. */
struct gv_working_set gv_working_set_of(const struct gv_swapper *swapper, const char *key,
                                        uint32_t worker, uint64_t wall_ms);

/** Blocks that have this stamp in the tries do not belong to a session that pauses: their request
 * runs, and counts as load, or their session has left the worker. Negative `blocks` undo that. */
void gv_working_set_exclude(const struct gv_swapper *swapper, uint32_t worker, uint32_t stamp,
                            int64_t blocks);

/** The fingerprint under which the tries note that a worker runs the session with this routing key,
 * as if it were a prompt of one block. That is done only while requests wait. */
static inline uint64_t gv_swap_session_fingerprint(uint64_t routing_key)
{
    return ~routing_key | 1;
}

/** Do enough of a worker's prompts return in time for a wait to be worth it? */
bool gv_swap_has_reuse(struct gv_load_table *load, uint32_t worker);

/* ---- the window ---- */

/** The limit and the horizon of a worker. The blocks of the result are 0. */
struct gv_working_set gv_window_of(const struct gv_swapper *swapper, uint32_t worker,
                                   uint64_t wall_ms);

#define GV_HIT_SHARE 0.5 /* an engine has hit a history if it had this share of it */

/* An engine has shown whether it had a history that it should have had. */
struct gv_window_sample {
    uint32_t worker;
    uint64_t pressure_blocks; /* as in struct gv_session_history, when the request was sent */
    uint32_t since_stamp;     /* from which the engine had to keep the history */
    bool is_hit;
};

void gv_window_note(const struct gv_swapper *swapper, const struct gv_window_sample *sample,
                    uint64_t wall_ms);

/* ---- between nodes; one thread ---- */

/* What a node tells the others of one worker. */
struct gv_swap_record {
    uint64_t window;
    int64_t correction; /* blocks of its requests that run, less those that it has excluded */
    uint64_t traffic[GV_TRAFFIC_COUNT]; /* since its start */
};

/** Let time pass for a worker, judge the engine's counters if they are new, and update this node's
 * `record`. To be called at least once a second, and soon after any request. Returns whether the
 * record has changed. */
bool gv_swap_review(const struct gv_swapper *swapper, uint32_t worker, uint64_t wall_ms,
                    struct gv_swap_record *record);

/** Another node has sent `record`, whose numbers need not be sane. `known` is what counts of that
 * node so far, zeros at first, and is updated. A record of zeros takes a node's part back. */
void gv_swap_apply_record(const struct gv_swapper *swapper, uint32_t worker,
                          const struct gv_swap_record *record, struct gv_swap_record *known,
                          uint64_t wall_ms);

#endif
