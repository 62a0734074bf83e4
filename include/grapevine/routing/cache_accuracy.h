/*
 * cache_accuracy.h - compare predicted with reported cached tokens, and notice flushed caches.
 *
 * The tries are a model of the KV caches; `cached_tokens` in a response is the truth. How much an
 * engine holds is estimated by engine_cache.h. This file is about an engine that had a prefix a
 * moment ago and now has nothing: it was restarted, or its cache was flushed. The node that notices
 * this (gv_watch_miss()) raises the worker's watermark at once.
 *
 * One miss does not tell that from eviction. So a miss that the size does not explain is held back
 * in a row. If hits show that the cache was not emptied since its prompts were given, the row
 * counts for the size. If the row grows long enough first, the cache was emptied, and the row says
 * nothing of its size.
 *
 * gv_watch consists of relaxed atomics, for any thread.
 */
#ifndef GV_ROUTING_CACHE_ACCURACY_H
#define GV_ROUTING_CACHE_ACCURACY_H

#include "grapevine/base/err.h"
#include "grapevine/routing/engine_cache.h"
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

/* Permille of the reported capacity. */
#define GV_TRUST_FULL 1000u  /* the engine holds what it says */
#define GV_TRUST_MOST 64000u /* the upper limit: 64 times as much */

/* Running sums over all nodes. They fall when a node leaves. */
struct gv_cache_accuracy {
    uint64_t count;     /* predictions above 0 that could be checked */
    uint64_t predicted; /* tokens */
    uint64_t reported;  /* tokens */
};

/* ---- detection of flushed caches ---- */

/* Three misses in the newer half of a cache show that it was emptied, or five older ones; more
 * where misses for no known reason are frequent. A row that is not enough with so many ends. */
#define GV_WATCH_ROW_MAX 16u

/* Times are stamps. */
struct gv_watch {
    _Atomic uint64_t doubted; /* the least depth in the row that last showed an emptied cache, until
                                 a hit reaches it: the cache may just be smaller. 0: none */
    _Atomic uint32_t intact_upto; /* hits show that it was not emptied before */
    _Atomic uint32_t found_count,
        stray_count; /* recent hits, and misses in rows that came to nothing */
    /* The row. */
    _Atomic uint32_t depths[GV_WATCH_ROW_MAX];
    _Atomic uint64_t last_prompt;
    _Atomic uint32_t count, points;
    _Atomic uint32_t began_at;   /* when its first prompt was sent */
    _Atomic uint32_t given_at;   /* when the newest of its prompts was given before */
    _Atomic uint32_t emptied_at; /* gv_tries_emptied_at() then */
};

/* An answer to a prompt that the engine was given before. */
struct gv_watch_seen {
    uint64_t prompt;    /* hash of the prompt */
    uint64_t depth;     /* a cache of so many blocks would have it */
    uint64_t capacity;  /* blocks that the engine is believed to hold */
    double stray_share; /* of such prompts that this kind of engine may miss although it has them */
    uint32_t sent_at;   /* when the request was sent */
    uint32_t given_at;  /* when the prompt was given before: not earlier than this, ... */
    uint32_t given_by;  /* ... and earlier than this */
    uint32_t emptied_at; /* gv_tries_emptied_at() */
    bool is_reported;    /* the engine reports a capacity */
    bool is_expected;    /* of a hit: a miss would have counted */
};

/** The engine had the prompt. Misses that were held back may go to `cache`. */
void gv_watch_hit(struct gv_watch *watch, struct gv_engine_cache *cache,
                  const struct gv_watch_seen *seen);

/** The engine lacked the prompt. The miss goes to `cache`, now or later. Above 0: the cache was
 * emptied instead, as so many prompts have shown, and the worker's entries must be evicted. */
uint32_t gv_watch_miss(struct gv_watch *watch, struct gv_engine_cache *cache,
                       const struct gv_watch_seen *seen);

#endif
