/*
 * worker_series.h - counts attempts and tokens by worker and model; see
 * grapevine/proxy/worker_metrics.h for what is counted.
 *
 * Looking up a metric takes a lock that all threads share. So each loop caches the cells of the
 * pairs that it has used, and empties the cache when the registry changes or cells are dropped.
 * One thread per struct.
 */
#ifndef GV_PROXY_WORKER_SERIES_H
#define GV_PROXY_WORKER_SERIES_H

#include "grapevine/base/map.h"
#include "grapevine/base/metric.h"
#include "grapevine/proxy/worker_metrics.h"

/* Limit of monitoring: Models with their own `gv_token_time_seconds`, of 470 buckets each. Beyond:
 * Further ones are counted as `other`. */
#define GV_SERIES_TIMED_MODELS_MAX 32

enum gv_token_source {
    GV_TOKENS_REPORTED = 0, /* by the engine */
    GV_TOKENS_ESTIMATED,
    GV_TOKEN_SOURCE_COUNT
};

/* The cells of one pair; all borrowed. */
struct gv_worker_series {
    struct gv_metric *requests[GV_ATTEMPT_OUTCOME_COUNT];
    struct gv_metric *input_tokens[GV_TOKEN_SOURCE_COUNT];
    struct gv_metric *output_tokens[GV_TOKEN_SOURCE_COUNT];
    struct gv_metric *cache_queries[GV_TOKEN_SOURCE_COUNT];
    struct gv_metric *cache_hits[GV_TOKEN_SOURCE_COUNT];
    struct gv_metric *first_token;
    struct gv_metric *duration;
    /* Token times as clients see them, shared by all workers that have the same first model. */
    struct gv_metric *model_first_token;
    struct gv_metric *model_between_tokens;
    struct gv_metric *predicted_tokens; /* NULL until the engine reports cached tokens */
    struct gv_metric *cached_tokens;
};

struct gv_series_cache {
    struct gv_map by_pair; /* owned, with its values: worker index and key -> gv_worker_series */
    uint32_t pairs_max;    /* in the process; further ones share one series */
    uint64_t view_version; /* of the registry when the cache was emptied */
    uint64_t drop_count;   /* gv_metric_drop_count() then */
    /* A request that ends asks for its pair several times, so the last one is found unhashed. */
    struct gv_worker_series *last; /* borrowed from by_pair; NULL: none */
    uint32_t last_index;
    char last_key[GV_KEY_MAX];
};

/* Where an attempt went. */
struct gv_series_pair {
    uint32_t index; /* of the worker */
    const char *url;
    const char *key; /* "pool::model" */
};

void gv_series_cache_init(struct gv_series_cache *cache, uint32_t pairs_max);
void gv_series_cache_deinit(struct gv_series_cache *cache);

/** The cells of `pair`, borrowed until the next call. NULL: out of memory. */
struct gv_worker_series *gv_series_cache_find(struct gv_series_cache *cache,
                                              const struct gv_registry_view *view,
                                              struct gv_series_pair pair);

/** Count cached prompt tokens of the worker at `url`, as the trie predicted and as the engine
 * reported. */
void gv_worker_series_add_cached(struct gv_worker_series *series, const char *url,
                                 uint64_t predicted, uint64_t reported);

#endif
