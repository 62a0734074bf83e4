/* engine_cache.c - see engine_cache.h. */
#include "grapevine/routing/engine_cache.h"

#include "grapevine/base/assert.h"
#include <math.h>

#define CLASSES_PER_DOUBLING 4.0

/* The reported capacity counts as much as this many answers for each doubling by which an estimate
 * differs from it. */
#define TOLD_ANSWERS 1.0
/* An estimate replaces the reported capacity if it contradicts so many answers fewer. */
#define BETTER_ANSWERS 2.0
/* With so many prompts that the engine should have had, and nothing of any: it caches nothing. */
#define OFF_ANSWERS 32.0
/* Answers that never reached the end of the cache count this part against those of other nodes. */
#define UNTESTED_PART 8
/* Above, all counts are halved, so that the estimate follows the engine. */
#define ANSWERS_MAX 256.0
/* The tries may count so many times the blocks that an engine's tokens amount to. */
#define LIVE_EXCESS_MAX 2

static uint32_t load(const _Atomic uint32_t *value)
{
    return atomic_load_explicit(value, memory_order_relaxed);
}

static uint32_t class_of(double blocks)
{
    double class = blocks > 1 ? CLASSES_PER_DOUBLING * log2(blocks) : 0;
    return class < GV_CACHE_CLASSES - 1 ? (uint32_t) class : GV_CACHE_CLASSES - 1;
}

/* The first class that an engine with room for `blocks` has no room for. */
static uint32_t class_above(double blocks)
{
    uint32_t class = class_of(blocks);
    return class < GV_CACHE_CLASSES - 1 ? class + 1 : class;
}

void gv_engine_cache_note(struct gv_engine_cache *cache, uint64_t newer, uint64_t blocks,
                          double found)
{
    GV_ASSERT(found >= 0 && found <= 1);
    double held = (double)newer + (double)blocks * found;
    if (found > 0) {
        atomic_fetch_add_explicit(&cache->least[class_of(held)], 1, memory_order_relaxed);
    }
    if (found < 1) {
        atomic_fetch_add_explicit(&cache->most[class_above(held)], 1, memory_order_relaxed);
    }
}

/* ---- the size ---- */

static void halve(_Atomic uint32_t *counts)
{
    for (uint32_t i = 0; i < GV_CACHE_CLASSES; i++) {
        /* What other threads add meanwhile stays. */
        atomic_fetch_sub_explicit(&counts[i], load(&counts[i]) / 2, memory_order_relaxed);
    }
}

static double sum_upto(const _Atomic uint32_t *counts, uint32_t end)
{
    double sum = 0;
    for (uint32_t i = 0; i < end; i++) {
        sum += load(&counts[i]);
    }
    return sum;
}

/* Has no answer shown the end of the cache within a doubling of `size`? */
static bool is_open_ended(const struct gv_engine_cache *cache, uint32_t size)
{
    uint32_t span = (uint32_t)CLASSES_PER_DOUBLING;
    return size > span && size + span < GV_CACHE_CLASSES &&
           sum_upto(cache->most + size - span, 2 * span) <= 0;
}

/*
 * Find the size that the fewest answers contradict: as the number of the first class that the
 * engine has no room for. How far it is from the reported capacity counts, too, so without answers
 * that is the result.
 */
static uint32_t find_size(const struct gv_engine_cache *cache, uint32_t told)
{
    double contradicting = sum_upto(cache->least, GV_CACHE_CLASSES); /* by a size of nothing */
    double lowest = INFINITY;
    double at_told = 0;
    uint32_t best = told;
    for (uint32_t size = 0; size < GV_CACHE_CLASSES; size++) {
        double away = fabs((double)size - (double)told) / CLASSES_PER_DOUBLING;
        double cost = contradicting + away * TOLD_ANSWERS;
        if (cost < lowest) {
            lowest = cost;
            best = size;
        }
        at_told = size == told ? cost : at_told;
        contradicting += (double)load(&cache->most[size]) - (double)load(&cache->least[size]);
    }
    /* A miss may have many causes. A hit that no miss contradicts needs no margin. */
    bool is_proven = best > told && is_open_ended(cache, best);
    return is_proven || lowest + BETTER_ANSWERS <= at_told ? best : told;
}

struct gv_cache_size gv_cache_size_of(uint64_t blocks, uint64_t weight)
{
    double level = blocks > 1 ? GV_CACHE_LEVELS * log2((double)blocks) : 1;
    return (struct gv_cache_size){.weight = weight, .level = weight * (uint64_t)(level + 0.5)};
}

struct gv_cache_size gv_engine_cache_size(struct gv_engine_cache *cache, uint64_t told)
{
    double least = sum_upto(cache->least, GV_CACHE_CLASSES);
    uint64_t weight = (uint64_t)(least + sum_upto(cache->most, GV_CACHE_CLASSES));
    uint32_t told_size = class_above((double)told);
    if (least <= 0 && sum_upto(cache->most, class_of((double)told / 2)) >= OFF_ANSWERS) {
        return (struct gv_cache_size){.weight = weight, .level = 0};
    }
    uint32_t size = find_size(cache, told_size);
    if ((double)weight > ANSWERS_MAX) {
        halve(cache->least);
        halve(cache->most);
    }
    /* Entries that are evicted cannot show a larger size any more. So an engine that has exceeded
     * its report is assumed to hold twice as much as was seen, until it lacks something. */
    if (size > told_size && is_open_ended(cache, size)) {
        size += (uint32_t)CLASSES_PER_DOUBLING;
    } else if (size == told_size && is_open_ended(cache, size)) {
        weight = (weight + UNTESTED_PART - 1) / UNTESTED_PART;
    }
    /* It is in the class before, as the answers that decided. */
    uint64_t found = size > 0 ? (uint64_t)exp2((size - 0.5) / CLASSES_PER_DOUBLING) : 1;
    return gv_cache_size_of(size == told_size ? told : found, weight);
}

/* A cache that drops blocks is full. The watermark has evicted these from the tries, so the size
 * must not evict the rest, which may be more blocks: the last one of each prompt is only partly
 * filled. */
struct gv_cache_size gv_engine_cache_size_heard(struct gv_engine_cache *cache,
                                                const struct gv_cache_events *events,
                                                double blocks_per_token, uint64_t told,
                                                uint64_t live)
{
    double tokens = 0;
    for (int i = 0; i < GV_TIER_COUNT; i++) {
        tokens += (double)events->tokens[i];
    }
    uint64_t held = (uint64_t)(tokens * blocks_per_token);
    /* Also when it is not used, this lets old answers fade: events may end at any time. */
    struct gv_cache_size by_answers = gv_engine_cache_size(cache, held);
    if (events->is_backlogged) { /* only answers show which part of the cache others use */
        return gv_cache_size_of(gv_cache_size_blocks(by_answers, held), GV_CACHE_SURE);
    }
    uint64_t room = held > told ? held : told;
    uint64_t size = events->watermark != 0 ? held : room;
    live = live / LIVE_EXCESS_MAX < room ? live : room * LIVE_EXCESS_MAX;
    return gv_cache_size_of(size > live ? size : live, GV_CACHE_SURE);
}

bool gv_cache_size_is_off(struct gv_cache_size sum)
{
    return sum.weight > 0 && sum.level == 0;
}

uint64_t gv_cache_size_blocks(struct gv_cache_size sum, uint64_t told)
{
    if (sum.weight == 0 || sum.level == 0) {
        return told; /* a disabled cache may be enabled again */
    }
    uint64_t level = (sum.level + sum.weight / 2) / sum.weight;
    if (level == gv_cache_size_of(told, 1).level) {
        return told;
    }
    double blocks = exp2((double)level / GV_CACHE_LEVELS);
    return blocks < 1e15 ? (uint64_t)(blocks + 0.5) : told;
}

/* ---- events ---- */

void gv_engine_cache_set_events(struct gv_engine_cache *cache, const struct gv_cache_events *events)
{
    atomic_store_explicit(&cache->state, events->state, memory_order_relaxed);
    atomic_store_explicit(&cache->is_backlogged, events->is_backlogged, memory_order_relaxed);
    atomic_store_explicit(&cache->watermark, events->watermark, memory_order_relaxed);
    for (int i = 0; i < GV_TIER_COUNT; i++) {
        atomic_store_explicit(&cache->tokens[i], events->tokens[i], memory_order_relaxed);
    }
    atomic_store_explicit(&cache->heard_at_ms, events->heard_at_ms, memory_order_relaxed);
}

struct gv_cache_events gv_engine_cache_events(const struct gv_engine_cache *cache)
{
    struct gv_cache_events events = {
        .state = (enum gv_events_state)load(&cache->state),
        .is_backlogged = load(&cache->is_backlogged) != 0,
        .heard_at_ms = atomic_load_explicit(&cache->heard_at_ms, memory_order_relaxed),
        .watermark = load(&cache->watermark)};
    for (int i = 0; i < GV_TIER_COUNT; i++) {
        events.tokens[i] = atomic_load_explicit(&cache->tokens[i], memory_order_relaxed);
    }
    return events;
}

/* ---- what the engine tells ---- */

void gv_engine_cache_set_told(struct gv_engine_cache *cache, const struct gv_cache_told *told)
{
    atomic_store_explicit(&cache->ports, told->ports.events | (uint32_t)told->ports.replay << 16,
                          memory_order_relaxed);
    atomic_store_explicit(&cache->host_tokens, told->host_tokens, memory_order_relaxed);
    atomic_store_explicit(&cache->farthest, told->farthest, memory_order_relaxed);
    atomic_store_explicit(&cache->block_tokens, told->block_tokens, memory_order_relaxed);
    atomic_store_explicit(&cache->rank_count, told->rank_count, memory_order_relaxed);
    atomic_store_explicit(&cache->bootstrap_port, told->bootstrap_port, memory_order_relaxed);
    atomic_store_explicit(&cache->is_off, told->is_off, memory_order_relaxed);
}

struct gv_cache_told gv_engine_cache_told(const struct gv_engine_cache *cache)
{
    uint32_t ports = load(&cache->ports);
    return (struct gv_cache_told){
        .ports = {.events = (uint16_t)ports, .replay = (uint16_t)(ports >> 16)},
        .host_tokens = atomic_load_explicit(&cache->host_tokens, memory_order_relaxed),
        .farthest = (enum gv_tier)load(&cache->farthest),
        .block_tokens = load(&cache->block_tokens),
        .rank_count = load(&cache->rank_count),
        .bootstrap_port = (uint16_t)load(&cache->bootstrap_port),
        .is_off = load(&cache->is_off) != 0,
    };
}

int32_t gv_engine_cache_bootstrap_port(const struct gv_engine_cache *cache, int32_t given)
{
    uint32_t told = load(&cache->bootstrap_port);
    return given > 0 || told == 0 ? given : (int32_t)told;
}
