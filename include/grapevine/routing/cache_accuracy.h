/*
 * cache_accuracy.h - compare predicted with reported cached tokens, and notice flushed caches.
 *
 * The tries are a model of the KV caches; `cached_tokens` in a response is the truth. How much an
 * engine holds is estimated by engine_cache.h. This file is about an engine that had a prefix a
 * moment ago and now has nothing: it was restarted, or its cache was flushed. The node that notices
 * this (gv_watch_note()) raises the worker's watermark at once.
 *
 * Only predictions that can be checked are counted: if no prefill was queued at the worker when the
 * request was sent, then everything that was predicted to be cached had been computed. An engine
 * that does not report cached tokens is not judged.
 *
 * gv_watch consists of relaxed atomics, for any thread.
 */
#ifndef GV_ROUTING_CACHE_ACCURACY_H
#define GV_ROUTING_CACHE_ACCURACY_H

#include "grapevine/base/err.h"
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

/* This many fully cached prompts in a row without a cached token: the cache was flushed. */
#define GV_WATCH_FLUSHED 3u
/* A prompt counts as fully cached if this share of its tokens was predicted. */
#define GV_WATCH_WHOLE     0.90
#define GV_WATCH_TOKENS    UINT64_C(64)    /* shorter prompts are ignored */
#define GV_WATCH_MEMORY_MS UINT64_C(60000) /* the last cache hit must be at most this old */

struct gv_watch {
    _Atomic uint64_t hit_at_ms;     /* the last cache hit; 0: none */
    _Atomic uint64_t first_wall_ms; /* when the first prompt of the row was sent */
    _Atomic uint64_t last_prompt;   /* hash of the last prompt of the row */
    _Atomic uint32_t row;
};

/* One prediction that could be checked, and the engine's report. */
struct gv_watch_seen {
    uint64_t prompt; /* hash of the prompt */
    uint64_t prompt_tokens;
    uint64_t predicted;
    uint64_t reported;
    uint64_t now_ms;       /* monotonic clock */
    uint64_t sent_wall_ms; /* when the request was sent */
};

/** Record a prediction. true: the cache was flushed; entries of the worker that are older than
 * `*since_wall_ms` must be evicted. That is when the first prompt of the row was sent, so later
 * prompts stay. */
bool gv_watch_note(struct gv_watch *watch, const struct gv_watch_seen *seen,
                   uint64_t *since_wall_ms);

/* ---- prefill speed ---- */

#define GV_PREFILL_USUAL 32.0 /* bytes per ms: 8,000 tokens of 4 bytes per second */
#define GV_PREFILL_LEAST 1.0
#define GV_PREFILL_MOST  4096.0

/** The prefill speed in bytes per ms, from prompts that were computed on otherwise idle engines. It
 * is limited to a range and rounded to steps of 1/16, so that small differences between nodes
 * disappear. With fewer than GV_PREFILL_TRUSTED bytes it is GV_PREFILL_USUAL. */
#define GV_PREFILL_TRUSTED UINT64_C(65536)
double gv_prefill_speed(uint64_t bytes, uint64_t us);

#endif
