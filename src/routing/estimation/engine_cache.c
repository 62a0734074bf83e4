/* engine_cache.c - see engine_cache.h. */
#include "grapevine/routing/estimation/engine_cache.h"

/* Evidence is weighed as -ln(likelihood). Any sample may be wrong, so one weighs at most
 * SAMPLE_WEIGHT_MAX (odds of 55 to 1). A conclusion needs CONCLUSIVE_WEIGHT, so at least three
 * samples. */
#define SAMPLE_WEIGHT_MAX 4.0
#define CONCLUSIVE_WEIGHT 12.0
/* An engine is assumed to hold at least 1 / SURE_PART of its capacity, if it reports one, even
 * before hits prove that. */
#define SURE_PART 8
/* The live blocks in the tries can raise a size from KV cache events by at most this factor. */
#define LIVE_EXCESS_MAX 2

/* Two threads at once may lose a sample, which changes no estimate by much. */
#define LOAD(value)      atomic_load_explicit(&(value), memory_order_relaxed)
#define STORE(value, to) atomic_store_explicit(&(value), to, memory_order_relaxed)
#define COUNT(value)     atomic_fetch_add_explicit(&(value), 1, memory_order_relaxed)

static uint32_t class_of(double blocks)
{
    return (uint32_t)fmin(GV_CACHE_CLASSES_PER_DOUBLING * log2(fmax(blocks, 1)),
                          GV_CACHE_CLASSES - 1);
}

static double sum_of(const _Atomic uint32_t *counts, uint32_t from, uint32_t end)
{
    double sum = 0;
    for (uint32_t i = from; i < end && i < GV_CACHE_CLASSES; i++) {
        sum += LOAD(counts[i]);
    }
    return sum;
}

/* ---- samples ---- */

/* End the run of misses as not caused by a flush: move them into the histogram. */
static void release_run(struct gv_engine_cache *cache)
{
    uint32_t count = atomic_exchange_explicit(&cache->run_count, 0, memory_order_relaxed);
    for (uint32_t i = 0; i < count && i < GV_CACHE_RUN_MAX; i++) {
        COUNT(cache->misses[LOAD(cache->run[i])]);
    }
}

/* If the cache was emptied since the last sample, as found by any node, that explains the run of
 * misses. Drop it, and forget how deep the hits reached. */
static void note_flush(struct gv_engine_cache *cache, uint32_t emptied_at)
{
    if (LOAD(cache->emptied_at) != emptied_at) {
        STORE(cache->emptied_at, emptied_at);
        STORE(cache->run_count, 0);
        STORE(cache->deepest_hit, 0);
    }
}

/* A hit after a run of misses shows that no flush came after its prompt was given. That narrows the
 * time of the suspected flush, or rules it out. */
void gv_engine_cache_note_hit(struct gv_engine_cache *cache, const struct gv_cache_sample *hit)
{
    note_flush(cache, hit->emptied_at);
    COUNT(cache->hits[class_of((double)hit->distance)]);
    if (hit->distance > LOAD(cache->deepest_hit)) {
        STORE(cache->deepest_hit, hit->distance);
    }
    if (LOAD(cache->run_count) > 0 && hit->sent_at >= LOAD(cache->missed_at) &&
        hit->given_at < LOAD(cache->flushed_before)) {
        STORE(cache->flushed_before, hit->given_at);
        if (hit->given_at < LOAD(cache->flushed_after)) {
            release_run(cache);
        }
    }
}

/* Add a miss to the run, and narrow the time in which the flush must have happened. A miss that
 * does not fit that time starts a new run. Returns the length of the run. */
static uint32_t add_to_run(struct gv_engine_cache *cache, const struct gv_cache_sample *miss)
{
    if (miss->given_at > LOAD(cache->flushed_before) ||
        LOAD(cache->run_count) >= GV_CACHE_RUN_MAX) {
        release_run(cache);
    }
    uint32_t at = COUNT(cache->run_count);
    STORE(cache->run[at % GV_CACHE_RUN_MAX], class_of((double)miss->distance));
    if (at == 0) {
        STORE(cache->missed_at, miss->sent_at);
        STORE(cache->flushed_before, miss->sent_at);
    }
    if (at == 0 || miss->given_at > LOAD(cache->flushed_after)) {
        STORE(cache->flushed_after, miss->given_at);
    }
    return at + 1;
}

uint32_t gv_engine_cache_note_miss(struct gv_engine_cache *cache,
                                   const struct gv_cache_sample *miss)
{
    note_flush(cache, miss->emptied_at);
    uint64_t sure = miss->is_reported ? miss->capacity / SURE_PART : 0;
    if (miss->is_uncached && (miss->distance <= sure || miss->is_latest)) {
        COUNT(cache->uncached_count);
    }
    /* `proven` is the distance up to which eviction cannot explain a miss, so that it suggests a
     * flush. After one flush only hits count as proof. Otherwise a cache that is much smaller than
     * reported would seem to be flushed again and again. */
    uint64_t deepest = LOAD(cache->deepest_hit);
    double least_capacity = (double)miss->capacity / GV_NOISE_FACTOR;
    double proven = fmin((double)deepest, least_capacity);
    proven = fmax(proven, deepest > 0 && miss->emptied_at == 0 ? (double)sure : 0);
    bool may_be_full = (double)(miss->distance + miss->distance_error) > least_capacity;
    if ((double)miss->distance > proven || may_be_full || miss->has_events) {
        COUNT(cache->misses[class_of((double)miss->distance)]);
        return 0;
    }
    uint32_t count = add_to_run(cache, miss);
    double strays = sum_of(cache->misses, 0, class_of(proven) + 1);
    double all = strays + sum_of(cache->hits, 0, class_of(proven) + 1);
    double weight = strays > 0 ? fmin(log(all / strays), SAMPLE_WEIGHT_MAX) : SAMPLE_WEIGHT_MAX;
    if (count * weight < CONCLUSIVE_WEIGHT) {
        return 0;
    }
    note_flush(cache, UINT32_MAX); /* a placeholder; the next sample brings the flush's stamp */
    return count;
}

void gv_engine_cache_note_caching(struct gv_engine_cache *cache)
{
    if (LOAD(cache->uncached_count) > 0) {
        STORE(cache->uncached_count, 0);
    }
}

/* ---- the size ---- */

/* Halve the counts of each class that has more than GV_ENOUGH_ANSWERS. Classes age separately, so
 * that rare distances keep their samples. While caching is off all counts are cleared, because
 * those misses say nothing about the size. */
static void halve_full_classes(struct gv_engine_cache *cache, bool is_off)
{
    for (uint32_t i = 0; i < GV_CACHE_CLASSES; i++) {
        if (is_off || LOAD(cache->hits[i]) + LOAD(cache->misses[i]) > GV_ENOUGH_ANSWERS) {
            STORE(cache->hits[i], is_off ? 0 : LOAD(cache->hits[i]) / 2);
            STORE(cache->misses[i], is_off ? 0 : LOAD(cache->misses[i]) / 2);
        }
    }
}

/* Find the class of distances in which the cache ends, by maximum likelihood. Each candidate gets a
 * weight of evidence against it. A hit beyond it weighs SAMPLE_WEIGHT_MAX. Misses before it are
 * explained as random, with one rate of at most 1/2 at all distances. Returns `prior` unless the
 * best candidate beats it and its two neighbours by CONCLUSIVE_WEIGHT. */
static uint32_t find_end(const struct gv_engine_cache *cache, uint32_t prior)
{
    double all_hits = sum_of(cache->hits, 0, UINT32_MAX);
    double hits = 0;
    double misses = 0;
    double within = 0;
    double lowest = INFINITY;
    double near_prior = INFINITY;
    uint32_t best = prior;
    for (uint32_t end = 0; end < GV_CACHE_CLASSES; end++) {
        double before = hits + misses;
        hits += LOAD(cache->hits[end]);
        misses += end > 0 ? LOAD(cache->misses[end - 1]) : 0;
        if (misses > 0 && hits + misses > before) {
            double share = misses / (fmax(hits, misses) + misses);
            within = -misses * log(share) - hits * log(1 - share);
        }
        double weight = within + (all_hits - hits) * SAMPLE_WEIGHT_MAX;
        best = weight < lowest || (weight == lowest && end <= prior) ? end : best;
        lowest = fmin(lowest, weight);
        near_prior = end + 1 >= prior && end <= prior + 1 ? fmin(near_prior, weight) : near_prior;
    }
    /* Without any hit, a small cache cannot be distinguished from one that is off. */
    bool may_be_off = all_hits <= 0 && LOAD(cache->uncached_count) > 0;
    return !may_be_off && near_prior - lowest >= CONCLUSIVE_WEIGHT ? best : prior;
}

struct gv_cache_size gv_cache_size_of(uint64_t blocks, uint64_t weight)
{
    double level = blocks > 1 ? GV_LEVELS * log2((double)blocks) : 1;
    return (struct gv_cache_size){.weight = weight, .level = weight * (uint64_t)(level + 0.5)};
}

struct gv_cache_size gv_engine_cache_size(struct gv_engine_cache *cache, uint64_t prior,
                                          bool is_reported)
{
    uint32_t uncached_count = LOAD(cache->uncached_count);
    halve_full_classes(cache, uncached_count >= GV_ENOUGH_ANSWERS);
    if (uncached_count >= GV_ENOUGH_ANSWERS) {
        return (struct gv_cache_size){.off_weight = uncached_count};
    }
    uint32_t end = find_end(cache, class_of((double)prior));
    bool is_prior = end == class_of((double)prior);
    double blocks = is_prior ? (double)prior : exp2((end + 0.5) / GV_CACHE_CLASSES_PER_DOUBLING);
    /* The weight is the number of samples behind the estimate. If the prior stands, only samples
     * near it have confirmed it. A prior that is just the default gets no weight. */
    uint32_t from = class_of(blocks / GV_NOISE_FACTOR);
    uint32_t upto = class_of(blocks * GV_NOISE_FACTOR) + 1;
    double near_misses = sum_of(cache->misses, from, upto);
    double all = sum_of(cache->hits, 0, UINT32_MAX) + sum_of(cache->misses, 0, UINT32_MAX);
    double weight = is_prior ? sum_of(cache->hits, from, end + 1) + near_misses : all;
    bool is_default = is_prior && !is_reported;
    struct gv_cache_size size =
        gv_cache_size_of((uint64_t)blocks, is_default ? 0 : (uint64_t)weight);
    size.open_count = !is_default && sum_of(cache->hits, from, UINT32_MAX) > 0 && near_misses <= 0;
    return size;
}

/* A cache that drops blocks is full. The watermark has evicted these from the tries, so the size
 * must not evict the rest, which may be more blocks: the last one of each prompt is only partly
 * filled. */
struct gv_cache_size gv_engine_cache_size_heard(struct gv_engine_cache *cache,
                                                const struct gv_cache_events *events,
                                                double blocks_per_token, uint64_t prior,
                                                uint64_t live)
{
    double tokens = (double)events->tokens[GV_TIER_DEVICE] + (double)events->tokens[GV_TIER_HOST] +
                    (double)events->tokens[GV_TIER_DISK];
    uint64_t held = (uint64_t)(tokens * blocks_per_token);
    /* Also when it is not used, this lets old answers fade: events may end at any time. */
    struct gv_cache_size by_answers = gv_engine_cache_size(cache, held, true);
    if (events->is_backlogged) { /* only answers show which part of the cache others use */
        return gv_cache_size_of(gv_cache_size_blocks(by_answers, held), GV_CACHE_SURE);
    }
    uint64_t room = held > prior ? held : prior;
    uint64_t size = events->watermark != 0 ? held : room;
    live = live / LIVE_EXCESS_MAX < room ? live : room * LIVE_EXCESS_MAX;
    return gv_cache_size_of(size > live ? size : live, GV_CACHE_SURE);
}

uint64_t gv_cache_size_blocks(struct gv_cache_size sum, uint64_t prior)
{
    if (sum.weight == 0 || gv_cache_size_is_off(sum)) {
        return prior; /* a disabled cache may be enabled again */
    }
    uint64_t level = (sum.level + sum.weight / 2) / sum.weight;
    double blocks = exp2((double)level / GV_LEVELS);
    bool is_prior = level == gv_cache_size_of(prior, 1).level || blocks >= 1e15;
    return is_prior ? prior : (uint64_t)(blocks + 0.5);
}

/* ---- what the engine says ---- */

void gv_engine_cache_set_events(struct gv_engine_cache *cache, const struct gv_cache_events *events)
{
    STORE(cache->is_backlogged, events->is_backlogged);
    STORE(cache->watermark, events->watermark);
    for (int i = 0; i < GV_TIER_COUNT; i++) {
        STORE(cache->tokens[i], events->tokens[i]);
    }
    STORE(cache->heard_at_ms, events->heard_at_ms);
    /* The state is released last, because it tells readers whether to trust the numbers. */
    atomic_store_explicit(&cache->state, events->state, memory_order_release);
}

struct gv_cache_events gv_engine_cache_events(const struct gv_engine_cache *cache)
{
    uint32_t state = atomic_load_explicit(&cache->state, memory_order_acquire);
    struct gv_cache_events events = {.state = (enum gv_events_state)state,
                                     .is_backlogged = LOAD(cache->is_backlogged) != 0,
                                     .heard_at_ms = LOAD(cache->heard_at_ms),
                                     .watermark = LOAD(cache->watermark)};
    for (int i = 0; i < GV_TIER_COUNT; i++) {
        events.tokens[i] = LOAD(cache->tokens[i]);
    }
    return events;
}

void gv_engine_cache_set_told(struct gv_engine_cache *cache, const struct gv_cache_told *reported)
{
    STORE(cache->ports, reported->ports.events | (uint32_t)reported->ports.replay << 16);
    STORE(cache->host_tokens, reported->host_tokens);
    STORE(cache->farthest, reported->farthest);
    STORE(cache->block_tokens, reported->block_tokens);
    STORE(cache->rank_count, reported->rank_count);
    STORE(cache->first_rank, reported->first_rank);
    STORE(cache->bootstrap_port, reported->bootstrap_port);
    STORE(cache->is_off, reported->is_off);
    STORE(cache->has_full_attention, reported->has_full_attention);
}

struct gv_cache_told gv_engine_cache_told(const struct gv_engine_cache *cache)
{
    uint32_t ports = LOAD(cache->ports);
    return (struct gv_cache_told){
        .ports = {.events = (uint16_t)ports, .replay = (uint16_t)(ports >> 16)},
        .host_tokens = LOAD(cache->host_tokens),
        .farthest = (enum gv_tier)LOAD(cache->farthest),
        .block_tokens = LOAD(cache->block_tokens),
        .has_full_attention = LOAD(cache->has_full_attention) != 0,
        .rank_count = LOAD(cache->rank_count),
        .first_rank = (uint16_t)LOAD(cache->first_rank),
        .bootstrap_port = (uint16_t)LOAD(cache->bootstrap_port),
        .is_off = LOAD(cache->is_off) != 0,
    };
}

int32_t gv_engine_cache_bootstrap_port(const struct gv_engine_cache *cache, int32_t given)
{
    uint32_t reported = LOAD(cache->bootstrap_port);
    return given > 0 || reported == 0 ? given : (int32_t)reported;
}
