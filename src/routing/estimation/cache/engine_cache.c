/* engine_cache.c - see engine_cache.h. */
#include "grapevine/routing/estimation/engine_cache.h"

/* Evidence is weighed as -ln(likelihood), so independent samples add up. Any sample may be wrong,
 * so one weighs at most SAMPLE_WEIGHT_MAX (odds of e^4 = 55 to 1). A conclusion needs
 * CONCLUSIVE_WEIGHT, so at least three samples. */
#define SAMPLE_WEIGHT_MAX 4.0
#define CONCLUSIVE_WEIGHT 12.0
/* A surprise is a miss at a stack distance that hits have proven, and each hit cancels two. This
 * many show that the cache has shrunk, so the hits so far are forgotten. */
#define SHRUNK_SURPRISES 8u
/* Sessions may fill USABLE_SHARE of the estimated size. While that size is unconfirmed, they may
 * fill PROBE_FACTOR times what hits have proven, to find out whether the cache is larger. */
#define USABLE_SHARE 0.97
#define PROBE_FACTOR 1.5
/* A probe that fails makes the engine thrash. So once misses have shown an upper bound, the probe
 * grows with the number of hits, and reaches PROBE_FACTOR at this many. */
#define PROBE_HITS 256.0
/* An engine is assumed to hold at least 1 / SURE_PART of its capacity, if it reports one, even
 * before hits prove that. */
#define SURE_PART 8
/* The live blocks in the tries can raise a size from KV cache events by at most this factor. */
#define LIVE_EXCESS_MAX 2

/* The histogram's class of a stack distance: 4,096 blocks are in class 16 x 12 = 192, and each
 * further class is 4 % larger. */
static uint32_t class_of(double blocks)
{
    return (uint32_t)fmin(GV_LEVELS * log2(fmax(blocks, 1)), GV_CACHE_CLASSES - 1);
}

static double blocks_at(double class)
{
    return exp2(class / GV_LEVELS);
}

static double sum_of(const _Atomic uint32_t *counts, uint32_t from, uint32_t end)
{
    uint64_t sum = 0;
    for (uint32_t i = from; i < end && i < GV_CACHE_CLASSES; i++) {
        sum += counts[i];
    }
    return (double)sum;
}

/* ---- samples ---- */

static void count_sample(struct gv_engine_cache *cache, uint32_t sample)
{
    uint32_t class = sample >> 1;
    bool is_miss = sample & 1;
    if (class >= GV_CACHE_CLASSES) {
        return;
    }
    (is_miss ? cache->misses : cache->hits)[class]++;
    cache->fresh_count++;
    uint32_t surprises = cache->surprises;
    if (!is_miss) {
        cache->surprises = surprises > 2 ? surprises - 2 : 0;
    } else if (blocks_at(class) < (double)cache->least_blocks) {
        cache->surprises++;
    }
}

static void add_class(struct gv_engine_cache *cache, uint32_t class, bool is_miss)
{
    count_sample(cache, class << 1 | is_miss);
    /* The total is released last, so that no reader takes the slot's old content for a sample. */
    uint32_t total = cache->news_total;
    cache->news[total % GV_CACHE_NEWS_SLOTS] = class << 1 | is_miss;
    (void)atomic_compare_exchange_strong(&cache->news_total, &total, total + 1);
}

void gv_engine_cache_add(struct gv_engine_cache *cache, uint64_t distance, bool is_miss)
{
    add_class(cache, class_of((double)distance), is_miss);
}

void gv_engine_cache_write_news(const struct gv_engine_cache *cache, struct gv_cache_news *news)
{
    uint32_t total = atomic_load(&cache->news_total);
    uint32_t count = (uint32_t)fmin(fmin(total - news->total, total), GV_CACHE_NEWS_SLOTS);
    if (count > 0) {
        *news = (struct gv_cache_news){.total = total, .count = count};
    }
    for (uint32_t i = 0; i < count; i++) {
        news->samples[i] = cache->news[(total - count + i) % GV_CACHE_NEWS_SLOTS];
    }
}

void gv_engine_cache_read_news(struct gv_engine_cache *cache, const struct gv_cache_news *news)
{
    for (uint32_t i = 0; i < news->count && i < GV_CACHE_NEWS_SLOTS; i++) {
        count_sample(cache, news->samples[i]);
    }
}

/* ---- flushes ---- */

/* End the run of misses as not caused by a flush: move them into the histogram. */
static void release_run(struct gv_engine_cache *cache)
{
    uint32_t count = atomic_exchange(&cache->run_count, 0);
    for (uint32_t i = 0; i < count && i < GV_CACHE_RUN_MAX; i++) {
        add_class(cache, cache->run[i], true);
    }
}

/* If the cache was emptied since the last sample, as found by any node, that explains the run of
 * misses. Drop it, and forget how deep the hits reached. */
static void reset_if_flushed(struct gv_engine_cache *cache, uint32_t emptied_at)
{
    if (cache->emptied_at != emptied_at) {
        cache->emptied_at = emptied_at;
        cache->run_count = 0;
        cache->deepest_hit = 0;
    }
}

/* A hit after a run of misses, on an older prompt than one of theirs, rules out a flush. */
void gv_engine_cache_note_hit(struct gv_engine_cache *cache, const struct gv_cache_sample *hit)
{
    reset_if_flushed(cache, hit->emptied_at);
    gv_engine_cache_add(cache, hit->distance, false);
    if (hit->distance > cache->deepest_hit) {
        cache->deepest_hit = hit->distance;
    }
    if (cache->run_count > 0 && hit->sent_at >= cache->missed_at &&
        hit->given_at < cache->flushed_after) {
        release_run(cache);
    }
}

/* Add a miss to the run, and return the run's length. A prompt that was given after the run's first
 * miss cannot have been lost in the same flush, so it starts a new run. */
static uint32_t add_to_run(struct gv_engine_cache *cache, const struct gv_cache_sample *miss)
{
    if (miss->given_at > cache->missed_at || cache->run_count >= GV_CACHE_RUN_MAX) {
        release_run(cache);
    }
    uint32_t at = cache->run_count++;
    cache->run[at % GV_CACHE_RUN_MAX] = class_of((double)miss->distance);
    if (at == 0) {
        cache->missed_at = miss->sent_at;
    }
    if (at == 0 || miss->given_at > cache->flushed_after) {
        cache->flushed_after = miss->given_at;
    }
    return at + 1;
}

/* The stack distance that the engine is taken to hold without proof. */
static uint64_t sure_blocks(const struct gv_cache_sample *miss)
{
    return miss->is_reported ? miss->capacity / SURE_PART : 0;
}

static bool suggests_no_caching(const struct gv_cache_sample *miss)
{
    return miss->is_uncached && (miss->distance <= sure_blocks(miss) || miss->is_latest);
}

/* While caching may be off, misses say nothing about the size. So once that is suspected, these
 * misses must add to the suspicion, or an overloaded engine would never get either verdict. */
void gv_engine_cache_note_doubtful_miss(struct gv_engine_cache *cache,
                                        const struct gv_cache_sample *miss)
{
    if (cache->uncached_count > 0 && suggests_no_caching(miss)) {
        cache->uncached_count++;
    }
    gv_engine_cache_add(cache, miss->distance, true);
}

uint32_t gv_engine_cache_note_miss(struct gv_engine_cache *cache,
                                   const struct gv_cache_sample *miss)
{
    reset_if_flushed(cache, miss->emptied_at);
    if (suggests_no_caching(miss)) {
        cache->uncached_count++;
    }
    /* `proven` is the stack distance up to which eviction cannot explain a miss, so that a miss
     * suggests a flush. With an estimate of 6,000 blocks, it is the deepest hit, but at most 6,000
     * / 1.5 = 4,000, and at least 6,000 / 8 = 750 if the engine reports its size. That minimum ends
     * with the first flush. Otherwise a cache that is much smaller than reported would seem to be
     * flushed again and again. */
    uint64_t deepest = cache->deepest_hit;
    double proven = fmin((double)deepest, (double)miss->capacity / GV_NOISE_FACTOR);
    proven = fmax(proven, deepest > 0 && miss->emptied_at == 0 ? (double)sure_blocks(miss) : 0);
    if ((double)miss->distance > proven || miss->has_events) {
        gv_engine_cache_add(cache, miss->distance, true);
        return 0;
    }
    /* Each miss of the run weighs -ln(miss rate at these distances). So 3 misses prove a flush at
     * an engine that never misses there, and 6 at one that misses 10 % (ln 10 = 2.3). */
    uint32_t count = add_to_run(cache, miss);
    double strays = sum_of(cache->misses, 0, class_of(proven) + 1);
    double all = strays + sum_of(cache->hits, 0, class_of(proven) + 1);
    double weight = strays > 0 ? fmin(log(all / strays), SAMPLE_WEIGHT_MAX) : SAMPLE_WEIGHT_MAX;
    if (count * weight < CONCLUSIVE_WEIGHT) {
        return 0;
    }
    reset_if_flushed(cache,
                     UINT32_MAX); /* a placeholder; the next sample brings the flush's stamp */
    return count;
}

void gv_engine_cache_note_caching(struct gv_engine_cache *cache)
{
    if (cache->uncached_count > 0) {
        cache->uncached_count = 0;
    }
}

/* ---- the size ---- */

/* Let old samples fade: halve a class when it has more than GV_ENOUGH_ANSWERS, and all classes
 * after GV_HALF_LIFE_ANSWERS samples. Rounding keeps the last sample of a rare distance. While
 * caching is off all counts are cleared, because those misses say nothing about the size. */
static void age_histogram(struct gv_engine_cache *cache, bool is_off)
{
    bool has_shrunk = cache->surprises >= SHRUNK_SURPRISES;
    bool is_due = cache->fresh_count >= GV_HALF_LIFE_ANSWERS;
    if (is_due || has_shrunk) {
        cache->fresh_count = 0;
        cache->surprises = 0;
    }
    for (uint32_t i = 0; i < GV_CACHE_CLASSES; i++) {
        uint32_t hits = cache->hits[i];
        uint32_t misses = cache->misses[i];
        if (hits + misses > (is_off || has_shrunk || is_due ? 0 : GV_ENOUGH_ANSWERS)) {
            cache->hits[i] = is_off || has_shrunk ? 0 : (hits + (hits > misses)) / 2;
            cache->misses[i] = is_off ? 0 : (misses + 1) / 2;
        }
    }
}

/* For each class, weigh the evidence against the cache ending there, and return the lowest weight.
 *
 * A hit beyond the end contradicts it, and weighs SAMPLE_WEIGHT_MAX. A miss before the end must be
 * a stray one. Stray misses have one rate at all distances, of at most 1/2. They are assumed to be
 * rare, as if GV_ENOUGH_ANSWERS hits had come before any sample:
 *
 *      weight = -misses x ln(rate) - hits x ln(1 - rate) + hits beyond the end x SAMPLE_WEIGHT_MAX
 *
 * With 68 hits and 1 miss before the end, the rate is 1 / (68 + 32 + 1). With 2 hits beyond it, the
 * weight is 4.6 + 1.0 + 8 = 13.6. */
static double weigh_ends(const struct gv_engine_cache *cache, double weights[GV_CACHE_CLASSES])
{
    double all_hits = sum_of(cache->hits, 0, UINT32_MAX);
    /* Without any hit, a small cache cannot be distinguished from one that is off. */
    bool may_be_off = all_hits <= 0 && cache->uncached_count > 0;
    double hits = 0;
    double misses = 0;
    double stray_weight = 0;
    double lowest = INFINITY;
    for (uint32_t end = 0; end < GV_CACHE_CLASSES; end++) {
        double before = hits + misses;
        hits += cache->hits[end];
        misses += end > 0 && !may_be_off ? cache->misses[end - 1] : 0;
        if (misses > 0 && hits + misses > before) {
            double assumed_hits = hits + GV_ENOUGH_ANSWERS;
            double rate = misses / (fmax(assumed_hits, misses) + misses);
            stray_weight = -misses * log(rate) - assumed_hits * log(1 - rate);
        }
        weights[end] = stray_weight + (all_hits - hits) * SAMPLE_WEIGHT_MAX;
        lowest = weights[end] < lowest ? weights[end] : lowest;
    }
    return lowest;
}

struct interval {
    uint32_t first, last;
};

/* The range from the first to the last class whose weight is at most `bound`. There must be such a
 * class. */
static struct interval classes_within(const double weights[GV_CACHE_CLASSES], double bound)
{
    struct interval ends = {0, GV_CACHE_CLASSES - 1};
    while (weights[ends.first] > bound) {
        ends.first += 1;
    }
    while (weights[ends.last] > bound) {
        ends.last -= 1;
    }
    return ends;
}

/* The first class of `range` up to which the misses conclusively outnumber the hits, or its last.
 */
static uint32_t find_start_of_misses(const struct gv_engine_cache *cache, struct interval range)
{
    for (double excess = 0; range.first < range.last; range.first++) {
        excess += (double)cache->misses[range.first] - cache->hits[range.first];
        if (excess * SAMPLE_WEIGHT_MAX >= CONCLUSIVE_WEIGHT) {
            break;
        }
    }
    return range.first;
}

/* Find the class in which the cache ends, by maximum likelihood, and store the bounds of its size.
 * Returns `prior` unless the samples conclusively rule out all sizes near it.
 *
 * The `likely` classes have the lowest weight, and the `possible` ones less than CONCLUSIVE_WEIGHT
 * more. The prior is confirmed if it is possible, and misses show that the cache is at most
 * PROBE_FACTOR times as large. */
static uint32_t find_end(struct gv_engine_cache *cache, uint32_t prior)
{
    double weights[GV_CACHE_CLASSES];
    double lowest = weigh_ends(cache, weights);
    struct interval likely = classes_within(weights, lowest);
    struct interval possible = classes_within(weights, nextafter(lowest + CONCLUSIVE_WEIGHT, 0));
    bool is_confirmed = possible.first <= prior && prior <= possible.last &&
                        blocks_at(likely.last) <= PROBE_FACTOR * blocks_at(prior);
    uint32_t most =
        is_confirmed ? possible.last
                     : find_start_of_misses(cache, (struct interval){likely.last, possible.last});
    /* If hits have proven 4,000 blocks, sessions may probe 6,000. If misses have also shown an
     * upper bound, and there are 128 hits, they may probe 4,000 x 1.5^(128 / 256) = 4,900. */
    double probe_exponent =
        possible.last < GV_CACHE_CLASSES - 1 ? sum_of(cache->hits, 0, UINT32_MAX) / PROBE_HITS : 1;
    double step = pow(PROBE_FACTOR, fmin(probe_exponent, 1));
    cache->least_blocks = (uint64_t)blocks_at(possible.first);
    cache->most_blocks = possible.last < GV_CACHE_CLASSES - 1 ? (uint64_t)blocks_at(most) : 0;
    cache->probe_blocks = is_confirmed ? 0 : (uint64_t)(step * blocks_at(possible.first));
    return possible.first > prior + GV_CACHE_SAME_LEVELS  ? likely.first
           : possible.last + GV_CACHE_SAME_LEVELS < prior ? likely.last
                                                          : prior;
}

struct gv_cache_size gv_cache_size_of(uint64_t blocks, uint64_t weight)
{
    double level = blocks > 1 ? GV_LEVELS * log2((double)blocks) : 1;
    return (struct gv_cache_size){.weight = weight, .level = weight * (uint64_t)(level + 0.5)};
}

struct gv_cache_size gv_engine_cache_size(struct gv_engine_cache *cache, uint64_t prior,
                                          bool is_reported)
{
    uint32_t uncached_count = cache->uncached_count;
    age_histogram(cache, uncached_count >= GV_ENOUGH_ANSWERS);
    if (uncached_count >= GV_ENOUGH_ANSWERS) {
        return (struct gv_cache_size){.off_weight = uncached_count};
    }
    uint32_t end = find_end(cache, class_of((double)prior));
    bool is_prior = end == class_of((double)prior);
    double blocks = is_prior ? (double)prior : blocks_at(end + 0.5);
    /* The weight is the number of samples behind the estimate. If the prior stands, only samples
     * near it have confirmed it. A prior that is just the default gets no weight. */
    uint32_t from = class_of(blocks / GV_NOISE_FACTOR);
    uint32_t upto = class_of(blocks * GV_NOISE_FACTOR) + 1;
    double near_misses = sum_of(cache->misses, from, upto);
    double all = sum_of(cache->hits, 0, UINT32_MAX) + sum_of(cache->misses, 0, UINT32_MAX);
    double weight = is_prior ? sum_of(cache->hits, from, end + 1) + near_misses : all;
    bool is_default = is_prior && !is_reported;
    return gv_cache_size_of((uint64_t)blocks, is_default ? 0 : (uint64_t)weight);
}

/* A cache that has dropped blocks is full, so its size is what it holds. Until then, it has at
 * least the size of the prior.
 *
 * The watermark has already removed the dropped blocks from the tries, so the size must not evict
 * the `live` ones. These can be more than the engine's tokens suggest, because the last block of
 * each prompt is only partly filled. So the size is raised to `live`, within LIVE_EXCESS_MAX. */
struct gv_cache_size gv_engine_cache_size_heard(struct gv_engine_cache *cache,
                                                const struct gv_cache_events *events,
                                                double blocks_per_token, uint64_t prior,
                                                uint64_t live)
{
    double tokens = (double)events->tokens[GV_TIER_DEVICE] + (double)events->tokens[GV_TIER_HOST] +
                    (double)events->tokens[GV_TIER_DISK];
    uint64_t held = (uint64_t)(tokens * blocks_per_token);
    /* This is called even if its result is not used, so that old samples fade. They are needed
     * again if the events stop. */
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

uint64_t gv_engine_cache_proven(const struct gv_engine_cache *cache)
{
    return cache->least_blocks;
}

bool gv_engine_cache_evicts(const struct gv_engine_cache *cache)
{
    return cache->most_blocks > 0;
}

bool gv_engine_cache_is_confirmed(const struct gv_engine_cache *cache)
{
    return gv_engine_cache_evicts(cache) && cache->probe_blocks == 0;
}

/* The limit of a working set, in blocks. It is never above the upper bound that misses have shown.
 * For an estimate of 5,000 blocks:
 *
 *      confirmed                                       0.97 x 5,000 = 4,850
 *      unconfirmed, with a probe of 6,000              6,000 if `probes`, or else 4,850
 *      unconfirmed, probe 4,000, upper bound 5,500     5,500 / sqrt(1.5) = 4,490
 *
 * The last case stays half a probing step below the misses. */
uint64_t gv_engine_cache_usable(const struct gv_engine_cache *cache, uint64_t capacity, bool probes)
{
    double most = (double)cache->most_blocks;
    double probe = (double)cache->probe_blocks;
    double usable = USABLE_SHARE * (double)capacity;
    double safe = most > 0 && probe > 0 ? fmin(usable, most / sqrt(PROBE_FACTOR)) : usable;
    double blocks = fmax(safe, probes ? probe : fmin(probe, usable));
    return (uint64_t)fmax(most > 0 ? fmin(blocks, most) : blocks, 1);
}

/* ---- what the engine says ---- */

void gv_engine_cache_set_events(struct gv_engine_cache *cache, const struct gv_cache_events *events)
{
    GV_PUBLISH(cache->events, events);
}

struct gv_cache_events gv_engine_cache_events(const struct gv_engine_cache *cache)
{
    struct gv_cache_events events;
    GV_READ_PUBLISHED(cache->events, &events);
    return events;
}

void gv_engine_cache_set_told(struct gv_engine_cache *cache, const struct gv_cache_told *reported)
{
    GV_PUBLISH(cache->reported, reported);
}

struct gv_cache_told gv_engine_cache_told(const struct gv_engine_cache *cache)
{
    struct gv_cache_told reported;
    GV_READ_PUBLISHED(cache->reported, &reported);
    return reported;
}

int32_t gv_engine_cache_bootstrap_port(const struct gv_engine_cache *cache, int32_t given)
{
    uint32_t reported = gv_engine_cache_told(cache).bootstrap_port;
    return given > 0 || reported == 0 ? given : (int32_t)reported;
}

enum gv_transfer_ids gv_engine_cache_transfer_ids(const struct gv_engine_cache *cache,
                                                  uint32_t emptied_at)
{
    uint64_t known = cache->transfer_ids;
    return known >> 2 == emptied_at ? (enum gv_transfer_ids)(known & 3) : GV_TRANSFER_IDS_UNTRIED;
}

void gv_engine_cache_note_transfer_id(struct gv_engine_cache *cache, uint32_t emptied_at,
                                      enum gv_transfer_ids outcome)
{
    if (gv_engine_cache_transfer_ids(cache, emptied_at) < outcome) {
        cache->transfer_ids = (uint64_t)emptied_at << 2 | outcome;
    }
}
