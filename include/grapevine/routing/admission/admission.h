/*
 * admission.h - when does a request go to an engine? docs/internals/scheduler.md has the overview.
 *
 * An agent's history lies in an engine's KV cache while the agent runs a tool. When the histories
 * outgrow the cache, each is evicted just before its next turn, and the engine does little but
 * compute them again. Operating systems cure such thrashing with a medium-term scheduler that swaps
 * whole processes out (Denning, 1968). The cluster does the same with sessions (session.h):
 *
 *                 the budgets have room, or it is swapped in
 *      new ---> QUEUE ----------------------------------------------> WORKING SET ---> idle for
 *                 ^                                                     |    ^         a retention
 *                 +------- it returns while the set exceeds its limit --+    |
 *                                                     otherwise it goes at once
 *
 * Budgets (budgets.c). A request needs a batch slot, KV memory and prefill time. A member of a
 * working set has the latter two already. Short requests may go without them, in a bounded share of
 * the engine's time.
 *
 * Working set (working_set.c). It consists of the prompt blocks of the requests that run at a
 * worker, and of those that have ended there within the retention. No client says that a session
 * has ended, so where the limit applies, the retention is twice the mean pause of those that
 * return. It is at most the horizon, which is half of the time in which the engine prefills its
 * cache: a session that pauses for longer is cheaper to compute again than to keep. The limit of
 * the set follows from the estimated size of the cache (estimator.h).
 *
 * Contention (contention.c). Swapping makes requests wait, so it needs evidence that it pays. A
 * history is contested if its session returns within the horizon and it was evicted, or if it was
 * kept only because others wait. The engine confirms an eviction (outcomes.h), or makes it certain
 * by queueing for memory. The limit applies while contested histories exceed a small share of what
 * the engines can prefill, and while a turn takes less time than the prefill of a whole cache. If
 * histories then miss nearly as often within the limit as beyond it, the size is not the cause, and
 * admission backs off from that worker. At data-parallel ranks, running requests that fill the
 * cache are evidence too.
 *
 * Suspension (applicant.c). A session that returns to a set above its limit no longer counts, and
 * joins the queue. So the cluster chooses the victim, and the engine's LRU order follows by itself.
 *
 * Starts (admit.c, order.h). At twice the capacity, half of all time is waiting. That wait does
 * least harm before a task begins. So a suspended session gets the next room, or is swapped in
 * before its client gives up, and no new one starts meanwhile. A flow below its share of the memory
 * needs no room (flows.h), and bulk gets only what higher classes leave.
 *
 * Rotation (admit.c, fair_queue.c). Sessions that never end never leave room. So the queue earns
 * credit as time passes, and its first request goes without room when its prefill is a small share
 * of the engines' time since the last one went. An operator who sets this share (--swap-share)
 * makes all sessions take turns, and trades throughput against waiting time:
 *
 *      wait = prefill time of all sessions in the queue / (share x workers)
 *
 * So 30 sessions of 2 s each wait 100 s for two workers at a share of 0.3.
 *
 * Targets (pacing.c). Given a TTFT target, the queue solves that equation for the share. Where no
 * allowed share would do, the small one applies.
 *
 * Order (queues.h). All nodes serve one queue for each key, by class, tenant, deadline and arrival.
 * partition.h says what they do when they cannot reach each other.
 *
 * Units. Memory is counted in blocks of the prompt's text (--block-bytes), prefill work in bytes,
 * and prefill speed in bytes per ms. A stamp is a time in whole seconds. The examples in the
 * sources use one engine, with 4 bytes to a token and 64 tokens to a block. Its limit is 320,000
 * tokens (5,000 blocks), and it prefills 16,000 tokens a second. So it fills its cache in 20 s, its
 * horizon is 10 s, and a history of 32,000 tokens (500 blocks) takes 2 s to prefill.
 *
 * All nodes compute nearly the same working sets and limits: they have the same tries, and each
 * sends a struct gv_swap_record with its loads. Pure: times are arguments. Any thread, unless
 * noted.
 */
#ifndef GV_ROUTING_ADMISSION_H
#define GV_ROUTING_ADMISSION_H

#include "grapevine/routing/estimation/engine_cache.h"
#include "grapevine/routing/trie_set/tries.h"
#include <stdatomic.h>

struct gv_load_table;

#define GV_SWAP_SLOTS 16u /* time slots that cover a retention; see gv_swap_state.excluded */
/* Places for the sessions that run at one worker. If two sessions fall on one place, the
 * overlapping turns of the second each count its history. */
#define GV_RUNNING_SESSION_SLOTS 64u

/* A turn overlaps if it is sent while an earlier turn of its session still runs.
 * gv_swap_state.overlap is the share of such turns among about this many requests. Clients count as
 * overlapping from one in this many on, which is low because a node sees only the overlaps among
 * its own requests. */
#define GV_OVERLAP_TURNS 8.0

/* Limit of models: Seconds between two turns in which a session counts as active for scaling.
 * Beyond: It counts as having left and come back. */
#define GV_CYCLE_MAX_S 900u

/* Counters of the prompt blocks that were sent to a worker. The wire format depends on this
 * order. */
enum gv_traffic {
    GV_TRAFFIC_SENT = 0,
    GV_TRAFFIC_COMPUTED, /* the blocks that the engine was expected to prefill */
    GV_TRAFFIC_REUSED,   /* the blocks of histories whose session returned while they were cached */
    GV_TRAFFIC_CONTESTED, /* those of histories that were evicted early, or kept by a wait */
    GV_TRAFFIC_CYCLES,    /* no blocks, but the sum of gv_hold.cycle_s */
    GV_TRAFFIC_WITHIN,    /* those of histories that returned to a working set within its limit */
    GV_TRAFFIC_WITHIN_MISSED, /* those of them that the engine has computed again */
    GV_TRAFFIC_BEYOND, /* those that returned to a larger one, while nothing was queued for them */
    GV_TRAFFIC_BEYOND_MISSED, /* and those of them that were computed again */
    GV_TRAFFIC_IDLE,          /* the reused blocks, times the seconds since their last use */
    GV_TRAFFIC_PASSED,        /* the blocks of short requests that went without room */
    GV_TRAFFIC_COUNT
};

/* The check of contention.c that queueing for memory reduces the misses. */
struct gv_swap_trial {
    double within, within_missed; /* traffic since `began_at` */
    double beyond, beyond_missed; /* decaying sums of traffic */
    double limit;                 /* at `began_at` */
    uint32_t began_at;            /* a stamp */
    _Atomic uint32_t failures;    /* trials in a row that ended in a backoff */
    bool has_passed;              /* the last trial was a success */
};

/* The admission state of one worker at this node. It lives in the load table and starts as zeros.
 */
struct gv_swap_state {
    _Atomic uint32_t backoff_until; /* gv_swap_backoff_until() */
    _Atomic uint32_t reviewed_at;   /* stamp of the last gv_swap_review(); 0: another is due */
    _Atomic uint64_t excluded[GV_SWAP_SLOTS]; /* a ring of stamp << 32 | blocks; working_set.c */
    _Atomic int64_t remote_correction;        /* sum of other nodes' gv_swap_record.correction */
    /* The ids of the sessions whose history a running request of this node counts; 0: free. */
    _Atomic uint32_t running_sessions[GV_RUNNING_SESSION_SLOTS];
    _Atomic uint32_t split_until; /* the stamp up to which a missed turn shows a partition */
    _Atomic bool is_partitioned;  /* gv_hold.is_partitioned of the last decision for the worker */
    _Atomic double overlap;       /* the share of recent requests that overlapped an earlier turn */
    _Atomic uint64_t own_traffic[GV_TRAFFIC_COUNT];
    _Atomic bool lacks_reuse;     /* see gv_swap_has_reuse() */
    _Atomic bool keeps_sessions;  /* see gv_swap_keeps_sessions() */
    _Atomic double mean_load;     /* gv_mean_load_of() */
    _Atomic double mean_sessions; /* gv_mean_sessions_of() */
    _Atomic double mean_idle;     /* the blocks of the sessions that pause, likewise averaged */
    _Atomic double mean_pause_s;  /* weighted by those blocks */
    _Atomic double passing_share; /* gv_passing_share_of() */
    /* A session that is idle for longer has probably ended; 0: the horizon applies. */
    _Atomic uint32_t learned_retention_s;
    _Atomic uint32_t grain_s;  /* gv_tries_grain_s() */
    _Atomic double contention; /* the level of contention.c */
    /* Only the thread of gv_swap_review() uses the rest. */
    uint64_t remote_traffic[GV_TRAFFIC_COUNT], reviewed_traffic[GV_TRAFFIC_COUNT];
    double recent_computed, recent_reused, recent_idle; /* decaying sums of the traffic */
    uint64_t averaged_at_ms; /* when `mean_load` and `contention` were last updated */
    struct gv_swap_trial trial;
};

/* The context of the functions below: the tries know the histories, and the load table holds each
 * worker's struct gv_swap_state. The pointers are borrowed. */
struct gv_swapper {
    struct gv_tries *tries;
    struct gv_load_table *load;
    uint32_t block_bytes;
};

/* ---- the working set ---- */

/* New sessions are admitted until the working set reaches this share of its limit. The rest is room
 * for growth. Without it, each session that grows would get another one suspended. */
#define GV_FILLED_SHARE 0.9

struct gv_working_set {
    uint64_t blocks;
    uint64_t limit; /* blocks */
    uint32_t horizon_s;
    uint32_t retention_s;  /* an idle session counts for so long; at most the horizon */
    uint32_t slack_s;      /* a response that takes at most so long renews no stamp when it ends */
    uint32_t oldest_stamp; /* blocks with an older stamp are beyond the retention */
};

/** Measure the working set of a worker. If the worker has one model, pass its `key`, which saves a
 * walk over all tries; otherwise pass NULL. */
struct gv_working_set gv_working_set_of(const struct gv_swapper *swapper, const char *key,
                                        uint32_t worker, uint64_t wall_ms);

/** Subtract `blocks`, which have `stamp` in the tries, from the worker's working set. That is
 * needed while their request runs, because it counts as load already, and when their session has
 * left the worker. A negative number adds them again. */
void gv_working_set_exclude(const struct gv_swapper *swapper, uint32_t worker, uint32_t stamp,
                            int64_t blocks);

/** Do enough sessions return to the worker while their history is cached? If not, only its running
 * requests need memory. */
bool gv_swap_has_reuse(struct gv_load_table *load, uint32_t worker);

/** Is the size of the worker's cache known, and does it pay to keep paused sessions there? */
bool gv_swap_keeps_sessions(struct gv_load_table *load, uint32_t worker);

/** The requests of all nodes at the worker, averaged over about a minute. */
double gv_mean_load_of(struct gv_load_table *load, uint32_t worker);

/** Likewise, the sessions that are between two turns at the worker, without those that wait in a
 * node. */
double gv_mean_sessions_of(struct gv_load_table *load, uint32_t worker);

/** Likewise, the share of the worker's time that short requests have taken without room. */
double gv_passing_share_of(struct gv_load_table *load, uint32_t worker);

/** The share of this node's recent turns at the worker that arrived while their session had an
 * earlier turn running there. */
double gv_overlap_of(struct gv_load_table *load, uint32_t worker);

/** How much sessions compete for the worker's cache, from 0 to below 2. Above 1, the worker
 * thrashes, or would without admission. */
double gv_contention_of(struct gv_load_table *load, uint32_t worker);

/** The stamp until which nothing is queued for the worker's memory, because that has not reduced
 * its misses; 0: there is no such backoff. */
uint32_t gv_swap_backoff_until(struct gv_load_table *load, uint32_t worker);

/** Is the estimated size of the cache a reason to add engines? It is not during a backoff, or while
 * it is only a lower bound. */
bool gv_swap_is_size_binding(struct gv_load_table *load, uint32_t worker);

/** Like gv_working_set_of(), but cheaper: only the limit and the horizon are set, and `blocks` is
 * 0. */
struct gv_working_set gv_working_set_bounds(const struct gv_swapper *swapper, uint32_t worker,
                                            uint64_t wall_ms);

/* ---- between nodes; one thread ---- */

/* A node's part of a worker's admission state, as it is sent to the other nodes. */
struct gv_swap_record {
    uint32_t backoff_until;
    struct gv_cache_news samples;
    uint64_t store_reading; /* see store_table.h */
    int64_t correction;     /* blocks of the node's running requests, less those it has excluded */
    uint64_t traffic[GV_TRAFFIC_COUNT]; /* blocks, since the node started */
};

/** Do the periodic work for a worker, and update this node's `record`. Call it at least once a
 * second, and soon after any request. Returns whether the record has changed. */
bool gv_swap_review(const struct gv_swapper *swapper, uint32_t worker, uint64_t wall_ms,
                    struct gv_swap_record *record);

/** Merge the `record` of another node, whose numbers are not trusted. `known` is the previous
 * record of that node, zeros at first, and is updated. A record of zeros removes the node's
 * correction. */
void gv_swap_apply_record(const struct gv_swapper *swapper, uint32_t worker,
                          const struct gv_swap_record *record, struct gv_swap_record *known,
                          uint64_t wall_ms);

#endif
