/* engine_cache.c - see engine_cache.h. */
#include "grapevine/routing/engine_cache.h"

#include <math.h>

#define CLASSES_PER_DOUBLING 4.0

/* Sizes are compared by the likelihood of the answers. Costs are its negative natural logarithm. */
#define NEAR_HIT_COST  2.3  /* of a hit in the class after the size, since depths are not exact */
#define FAR_HIT_COST   6.0  /* of one beyond that */
#define MISS_SHARE_MAX 0.75 /* within the size, at most this share is missed for other causes */
#define BETTER_COST    10.0 /* a size replaces the report if it costs so much less */
#define AWAY_ANSWERS   0.01 /* that each class between a size and the report counts against it */
/* Against the estimates of other nodes, the report has the weight of the answers within so many
 * classes of it. */
#define SUPPORT_CLASSES 2u
/* Each depth keeps its latest answers, however rare they are among all. Depths that no prompt has
 * any more fade with the number of all answers. */
#define CLASS_ANSWERS_MAX 24u
#define FADE_ANSWERS      1024u
#define UNSEEN_MISSES     0.25 /* that are assumed beside those that were seen at some depth */
#define OFF_WEIGHT_MAX    256u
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

static void add(_Atomic uint32_t *value, uint32_t count)
{
    atomic_fetch_add_explicit(value, count, memory_order_relaxed);
}

void gv_engine_cache_note_hit(struct gv_engine_cache *cache, uint64_t depth)
{
    add(&cache->hits[class_of((double)depth)], 1);
    add(&cache->noted, 1);
}

void gv_engine_cache_note_miss(struct gv_engine_cache *cache, uint64_t depth)
{
    add(&cache->misses[class_of((double)depth)], 1);
    add(&cache->noted, 1);
}

static double sum_of(const _Atomic uint32_t *counts, uint32_t from, uint32_t end)
{
    double sum = 0;
    for (uint32_t i = from; i < end && i < GV_CACHE_CLASSES; i++) {
        sum += load(&counts[i]);
    }
    return sum;
}

double gv_engine_cache_miss_chance(const struct gv_engine_cache *cache, uint64_t depth)
{
    uint32_t class = class_of((double)depth);
    double hits = sum_of(cache->hits, class, GV_CACHE_CLASSES);
    double misses = sum_of(cache->misses, class > 0 ? class - 1 : 0, class + 1);
    return (misses + UNSEEN_MISSES) / (misses + UNSEEN_MISSES + hits);
}

bool gv_engine_cache_has_hits(const struct gv_engine_cache *cache)
{
    return sum_of(cache->hits, 0, GV_CACHE_CLASSES) > 0;
}

void gv_engine_cache_note_caching(struct gv_engine_cache *cache, bool has_cached)
{
    uint32_t barren = load(&cache->barren);
    if (has_cached && barren > 0) {
        atomic_store_explicit(&cache->barren, 0, memory_order_relaxed);
    } else if (!has_cached && barren < OFF_WEIGHT_MAX) {
        add(&cache->barren, 1);
    }
}

/* ---- tokens and blocks ---- */

void gv_engine_cache_note_fill(struct gv_engine_cache *cache, struct gv_cache_fill fill)
{
    atomic_fetch_add_explicit(&cache->fill_bytes, fill.bytes, memory_order_relaxed);
    atomic_fetch_add_explicit(&cache->fill_tokens, fill.tokens, memory_order_relaxed);
}

struct gv_cache_fill gv_engine_cache_fill(const struct gv_engine_cache *cache)
{
    return (struct gv_cache_fill){
        .bytes = atomic_load_explicit(&cache->fill_bytes, memory_order_relaxed),
        .tokens = atomic_load_explicit(&cache->fill_tokens, memory_order_relaxed)};
}

void gv_engine_cache_fade_fill(struct gv_engine_cache *cache, uint64_t tokens)
{
    struct gv_cache_fill fill = gv_engine_cache_fill(cache);
    if (fill.tokens > tokens) {
        atomic_fetch_sub_explicit(&cache->fill_bytes, fill.bytes / 2, memory_order_relaxed);
        atomic_fetch_sub_explicit(&cache->fill_tokens, fill.tokens / 2, memory_order_relaxed);
    }
}

/* ---- the size ---- */

/* Keep half of a count, or nothing. What other threads add meanwhile stays. */
static void reduce(_Atomic uint32_t *count, bool keeps_half)
{
    uint32_t now = load(count);
    if (now > 0) {
        atomic_fetch_sub_explicit(count, keeps_half ? now - now / 2 : now, memory_order_relaxed);
    }
}

static void fade(struct gv_engine_cache *cache, bool is_off)
{
    bool is_due = load(&cache->noted) >= FADE_ANSWERS;
    for (uint32_t i = 0; i < GV_CACHE_CLASSES; i++) {
        if (is_off || is_due ||
            load(&cache->hits[i]) + load(&cache->misses[i]) > CLASS_ANSWERS_MAX) {
            reduce(&cache->hits[i], !is_off);
            reduce(&cache->misses[i], !is_off);
        }
    }
    if (is_due) {
        reduce(&cache->noted, false);
    }
}

/* The cost of the answers within a size, if misses there have some other cause that strikes at all
 * depths alike. The more there are of them, the less each one says. */
static double cost_within(double hits, double misses)
{
    if (misses <= 0) {
        return 0;
    }
    double share = fmin(misses / (hits + misses), MISS_SHARE_MAX);
    return -misses * log(share) - hits * log(1 - share);
}

/* Are there hits within a doubling of the class `end`, and no misses? */
static bool is_open_ended(const struct gv_engine_cache *cache, uint32_t end)
{
    uint32_t span = (uint32_t)CLASSES_PER_DOUBLING;
    uint32_t from = end >= span ? end + 1 - span : 0;
    return sum_of(cache->hits, from, GV_CACHE_CLASSES) > 0 &&
           sum_of(cache->misses, from > 0 ? from - 1 : 0, end + span) <= 0;
}

/* Is there a class that explains the answers much better than `told` and its neighbours, if the
 * cache ends in it? Then the result is the share of hits before it; otherwise 0. */
static double contradict(const struct gv_engine_cache *cache, uint32_t told)
{
    double all_hits = sum_of(cache->hits, 0, GV_CACHE_CLASSES);
    double hits = 0;
    double misses = 0;
    double within = 0;
    double lowest = INFINITY;
    double near_told = INFINITY;
    double hit_share = 1;
    for (uint32_t end = 0; end < GV_CACHE_CLASSES; end++) {
        uint32_t more_hits = load(&cache->hits[end]);
        uint32_t more_misses = end > 0 ? load(&cache->misses[end - 1]) : 0;
        hits += more_hits;
        misses += more_misses;
        within = more_hits > 0 || more_misses > 0 ? cost_within(hits, misses) : within;
        double near = sum_of(cache->hits, end + 1, end + 2);
        double cost = within + near * NEAR_HIT_COST + (all_hits - hits - near) * FAR_HIT_COST;
        hit_share = cost < lowest && hits > 0 ? hits / (hits + misses) : hit_share;
        lowest = fmin(lowest, cost);
        near_told = end + 1 >= told && end <= told + 1 ? fmin(near_told, cost) : near_told;
    }
    return lowest + BETTER_COST <= near_told ? hit_share : 0;
}

/* Find the class in which the cache ends: where hits fall to half of `hit_share`. Among classes
 * that the answers do not tell apart it is the nearest to `told`. */
static uint32_t find_end(const struct gv_engine_cache *cache, uint32_t told, double hit_share)
{
    double gain = 0; /* of the classes before */
    double highest = -INFINITY;
    uint32_t best = told;
    for (uint32_t end = 0; end < GV_CACHE_CLASSES; end++) {
        double hits = load(&cache->hits[end]);
        double own = hits - (hits + load(&cache->misses[end])) * hit_share / 2;
        double score = gain + fmax(own, 0) - fabs((double)end - (double)told) * AWAY_ANSWERS;
        best = score > highest ? end : best;
        highest = fmax(highest, score);
        gain += own;
    }
    return best;
}

struct gv_cache_size gv_cache_size_of(uint64_t blocks, uint64_t weight)
{
    double level = blocks > 1 ? GV_CACHE_LEVELS * log2((double)blocks) : 1;
    return (struct gv_cache_size){.weight = weight, .level = weight * (uint64_t)(level + 0.5)};
}

struct gv_cache_size gv_engine_cache_size(struct gv_engine_cache *cache, uint64_t told,
                                          bool is_reported)
{
    uint32_t barren = load(&cache->barren);
    double hits = sum_of(cache->hits, 0, GV_CACHE_CLASSES);
    uint64_t weight = (uint64_t)(hits + sum_of(cache->misses, 0, GV_CACHE_CLASSES));
    uint32_t told_end = class_of((double)told);
    double hit_share = weight > 0 ? contradict(cache, told_end) : 0;
    uint32_t end = hit_share > 0 ? find_end(cache, told_end, hit_share) : told_end;
    bool is_open = is_open_ended(cache, end);
    uint32_t near = told_end > SUPPORT_CLASSES ? told_end - SUPPORT_CLASSES : 0;
    uint64_t support = (uint64_t)(sum_of(cache->hits, near, told_end + 1) +
                                  sum_of(cache->misses, told_end, told_end + SUPPORT_CLASSES + 1));
    fade(cache, barren >= GV_CACHE_OFF_ANSWERS);
    if (barren >= GV_CACHE_OFF_ANSWERS) {
        return (struct gv_cache_size){.off_weight = barren};
    }
    /* Misses alone do not tell a small cache from none, and a default is no estimate. */
    if ((hits <= 0 && barren > 0) || (end == told_end && !is_reported)) {
        return (struct gv_cache_size){.weight = 0};
    }
    uint64_t found = (uint64_t)exp2((end + 0.5) / CLASSES_PER_DOUBLING); /* the class's middle */
    struct gv_cache_size size =
        end == told_end ? gv_cache_size_of(told, support) : gv_cache_size_of(found, weight);
    size.open_count = is_open;
    return size;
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
    struct gv_cache_size by_answers = gv_engine_cache_size(cache, held, true);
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
    return sum.off_weight > sum.weight;
}

uint64_t gv_cache_size_blocks(struct gv_cache_size sum, uint64_t told)
{
    if (sum.weight == 0 || gv_cache_size_is_off(sum)) {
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
    atomic_store_explicit(&cache->has_full_attention, told->has_full_attention,
                          memory_order_relaxed);
}

struct gv_cache_told gv_engine_cache_told(const struct gv_engine_cache *cache)
{
    uint32_t ports = load(&cache->ports);
    return (struct gv_cache_told){
        .ports = {.events = (uint16_t)ports, .replay = (uint16_t)(ports >> 16)},
        .host_tokens = atomic_load_explicit(&cache->host_tokens, memory_order_relaxed),
        .farthest = (enum gv_tier)load(&cache->farthest),
        .block_tokens = load(&cache->block_tokens),
        .has_full_attention = load(&cache->has_full_attention) != 0,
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
