/* outcome_batch.h - the state of outcomes.h, which the load table holds for each worker. */
#ifndef GV_ROUTING_OUTCOME_BATCH_H
#define GV_ROUTING_OUTCOME_BATCH_H

#include "grapevine/routing/estimation/engine_cache.h"

/* What follows from a hit or a miss of one request. All amounts are blocks. */
struct gv_cache_outcome {
    uint32_t blocks;                      /* that the engine could have reused */
    uint32_t shared;                      /* before those, which other prompts keep cached */
    uint32_t hit_distance, miss_distance; /* a lower and an upper bound of their stack distance */
    uint32_t contested;                   /* what a miss adds to GV_TRAFFIC_CONTESTED */
    uint32_t first_at; /* the stamp of its first token, before which the engine looked it up */
    bool is_expected;  /* eviction would be the cause of a miss */
    bool is_predicted; /* GV_TRAFFIC_COMPUTED has counted on a hit */
    bool exceeds_size; /* its working set was above the limit or the estimated size */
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
    uint32_t no_loss_at;   /* the last stamp at which the counters showed no loss */
};

#endif
