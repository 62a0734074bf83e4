/*
 * outcomes.h - did the engine have the part of a prompt that it was given before?
 *
 * With their default flags, vLLM and SGLang report no cached tokens in a response. A first token
 * that comes far sooner than a prefill could end still shows a hit. A late one shows nothing, since
 * the request may have waited. Such an outcome stays open until the engine's counters next say
 * which share of all prompts it has computed. What exceeds the new parts of these prompts was lost,
 * and an LRU cache loses the longest stack distances first.
 *
 * Shares are compared because a node sees only some of the requests. But the counters also include
 * prompts whose responses are still to come, so a burst of new prompts would look like a loss. A
 * history that should be cached has therefore missed only if the engine has also computed that much
 * more than all nodes expected.
 *
 * Private to routing. Any thread, unless noted.
 */
#ifndef GV_ROUTING_OUTCOMES_H
#define GV_ROUTING_OUTCOMES_H

#include "grapevine/routing/admission/admission.h"
#include "grapevine/routing/estimation/load.h"

/* A hit has at least this share of what could be cached, and a miss lacks as much. */
#define NEARLY_ALL 0.75

/* What follows from a hit or a miss of one request, in blocks. */
struct gv_cache_outcome {
    uint32_t blocks;                      /* that the engine could have reused */
    uint32_t shared;                      /* before those, which other prompts keep cached */
    uint32_t hit_distance, miss_distance; /* a lower and an upper bound of their stack distance */
    uint32_t contested;                   /* what a miss adds to GV_TRAFFIC_CONTESTED */
    uint32_t weight;           /* what it adds to the traffic within or beyond the limit */
    bool is_expected;          /* eviction would be the cause of a miss */
    bool is_predicted;         /* GV_TRAFFIC_COMPUTED has counted on a hit */
    bool is_within, is_beyond; /* it counts as that kind of enum gv_traffic */
};

/* This node's responses from one worker since its counters were last compared with them. */
struct gv_outcome_batch {
    double prompt_blocks, new_blocks, open_blocks;
    uint32_t count; /* of the open outcomes, of which `open` has the latest */
    struct gv_cache_outcome open[GV_CACHE_NEWS_SLOTS];
};

struct gv_outcomes {
    uint64_t seen_lookups; /* the counters at the last gv_outcomes_settle() */
    atomic_flag is_busy;   /* guards the rest; a thread that finds it set drops its sample */
    struct gv_outcome_batch batch;
    _Atomic uint64_t lookups; /* the counters when the batch began; 0: unknown */
    uint64_t computed_blocks; /* GV_TRAFFIC_COMPUTED of all nodes then */
    double surplus_blocks; /* that the engine had computed beyond those; negative while it lags */
};

enum gv_cache_finding {
    GV_FOUND_UNCLEAR = 0,
    GV_FOUND_HIT,
    GV_FOUND_MISS,
    GV_FOUND_OPEN
};

/** Record the response to a prompt of `prompt_blocks`. Unless the finding is open, the caller has
 * given it to the estimate of the cache's size. */
void gv_outcomes_add(struct gv_load_table *load, uint32_t worker, uint32_t prompt_blocks,
                     const struct gv_cache_outcome *outcome, enum gv_cache_finding finding);

/** Decide the open outcomes if the engine's counters are new. Called by gv_swap_review(). */
void gv_outcomes_settle(const struct gv_swapper *swapper, uint32_t worker);

#endif
