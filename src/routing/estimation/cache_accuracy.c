/*
 * cache_accuracy.c - see cache_accuracy.h.
 *
 * Each node keeps its own row of misses, so a flush that three nodes see in turn takes up to three
 * times as many prompts to notice. Until hits have shown its depth, a cache of less than TOLD_SHARE
 * of its report cannot be told from a flushed one, and may once be logged as emptied.
 */
#include "grapevine/routing/cache_accuracy.h"

#include "grapevine/base/assert.h"
#include <math.h>

/* ---- detection of flushed caches ---- */

/* Eviction explains a miss beyond the first share of the capacity, since neither is known exactly.
 * Up to the second, a reported capacity is believed without any hit that proves it. */
#define SURE_SHARE   0.8
#define TOLD_SHARE   0.4
#define INTACT_GAP_S 300u /* a gap in the hits that is older has no meaning any more */
/* A miss counts by how unlikely it is in an intact cache: 10 points for each factor e. */
#define POINTS_PER_E   10.0
#define POINTS_NEWER   40u /* at most, in the newer half of the cache */
#define POINTS_OLDER   24u
#define POINTS_EMPTIED 120u
#define STRAY_ANSWERS  4.0  /* that the share of the engine's kind counts as */
#define STRAY_MEMORY   256u /* answers */

#define LOAD(value)      atomic_load_explicit(&(value), memory_order_relaxed)
#define STORE(value, to) atomic_store_explicit(&(value), to, memory_order_relaxed)

/* Two threads at once may lose a count, which changes no share by much. */
static void count_answer(struct gv_watch *watch, _Atomic uint32_t *count)
{
    STORE(*count, LOAD(*count) + 1);
    if (LOAD(watch->found_count) + LOAD(watch->stray_count) > STRAY_MEMORY) {
        STORE(watch->found_count, LOAD(watch->found_count) / 2);
        STORE(watch->stray_count, LOAD(watch->stray_count) / 2);
    }
}

static uint64_t least_depth(const struct gv_watch *watch)
{
    uint64_t least = UINT32_MAX;
    for (uint32_t i = 0; i < LOAD(watch->count) && i < GV_WATCH_ROW_MAX; i++) {
        uint64_t depth = LOAD(watch->depths[i]);
        least = depth < least ? depth : least;
    }
    return least;
}

/* End the row, and give its misses to `cache`; NULL: drop them. */
static void end_row(struct gv_watch *watch, struct gv_engine_cache *cache)
{
    uint32_t count = atomic_exchange_explicit(&watch->count, 0, memory_order_relaxed);
    STORE(watch->points, 0);
    for (uint32_t i = 0; cache != NULL && i < count && i < GV_WATCH_ROW_MAX; i++) {
        gv_engine_cache_note_miss(cache, LOAD(watch->depths[i]));
        count_answer(watch, &watch->stray_count);
    }
}

/* Another node, a probe or an event may have found the cache emptied, which explains the row. */
static void drop_explained_row(struct gv_watch *watch, const struct gv_watch_seen *seen)
{
    if (LOAD(watch->emptied_at) != seen->emptied_at) {
        STORE(watch->emptied_at, seen->emptied_at);
        STORE(watch->intact_upto, 0);
        end_row(watch, NULL);
    }
}

/* The cache was not emptied between the two uses of a prompt that it had. But an emptied one has
 * what it was given since, so that span must join the earlier ones. */
static void note_intact(struct gv_watch *watch, const struct gv_watch_seen *seen)
{
    uint32_t upto = LOAD(watch->intact_upto);
    bool joins = seen->given_by <= upto || seen->sent_at > upto + INTACT_GAP_S;
    if (joins && seen->sent_at > upto) {
        STORE(watch->intact_upto, seen->sent_at);
    }
}

/* A row that only the report makes surprising fits a small cache as well, so any hit ends it. */
static bool refutes_row(const struct gv_watch *watch, const struct gv_engine_cache *cache,
                        const struct gv_watch_seen *hit)
{
    uint32_t began_at = LOAD(watch->began_at);
    bool is_older = hit->given_by <= LOAD(watch->given_at) && hit->sent_at >= began_at;
    return is_older || LOAD(watch->intact_upto) > began_at ||
           (hit->is_expected && gv_engine_cache_miss_chance(cache, least_depth(watch)) >= 1);
}

void gv_watch_hit(struct gv_watch *watch, struct gv_engine_cache *cache,
                  const struct gv_watch_seen *seen)
{
    drop_explained_row(watch, seen);
    uint64_t doubted = LOAD(watch->doubted);
    if (doubted > 0 && seen->depth >= doubted) {
        STORE(watch->doubted, 0);
    }
    if (seen->is_expected) {
        count_answer(watch, &watch->found_count);
    }
    note_intact(watch, seen);
    if (LOAD(watch->count) > 0 && refutes_row(watch, cache, seen)) {
        end_row(watch, cache);
    }
}

/* How much a miss speaks for an emptied cache. The report is believed until it has once led to that
 * conclusion; beyond it, only as much as hits have shown. Until a hit has confirmed the last
 * conclusion, misses of about its depth speak for a small cache: otherwise each row would drop the
 * very misses that show it. */
static uint32_t points_of(const struct gv_watch *watch, const struct gv_engine_cache *cache,
                          const struct gv_watch_seen *seen)
{
    double place = (double)seen->depth / (double)seen->capacity;
    uint64_t doubted = LOAD(watch->doubted);
    bool is_told = seen->is_reported && doubted == 0 && place <= TOLD_SHARE;
    if (place > SURE_SHARE || !gv_engine_cache_has_hits(cache) ||
        (doubted > 0 && seen->depth >= doubted / 2)) {
        return 0;
    }
    double strays = LOAD(watch->stray_count);
    double chance = (strays + seen->stray_share * STRAY_ANSWERS) /
                    (strays + LOAD(watch->found_count) + STRAY_ANSWERS);
    chance = is_told ? chance : fmax(chance, gv_engine_cache_miss_chance(cache, seen->depth));
    double most = place > 0.5 ? POINTS_OLDER : POINTS_NEWER;
    return (uint32_t)(chance > 0 ? fmin(-POINTS_PER_E * log(chance), most) : most);
}

/* Returns the number of misses in the row. */
static uint32_t add_to_row(struct gv_watch *watch, const struct gv_watch_seen *seen)
{
    uint32_t at = atomic_fetch_add_explicit(&watch->count, 1, memory_order_relaxed);
    STORE(watch->depths[at % GV_WATCH_ROW_MAX],
          seen->depth < UINT32_MAX ? (uint32_t)seen->depth : UINT32_MAX);
    STORE(watch->last_prompt, seen->prompt);
    if (at == 0) {
        STORE(watch->began_at, seen->sent_at);
    }
    if (at == 0 || seen->given_at > LOAD(watch->given_at)) {
        STORE(watch->given_at, seen->given_at);
    }
    return at + 1;
}

uint32_t gv_watch_miss(struct gv_watch *watch, struct gv_engine_cache *cache,
                       const struct gv_watch_seen *seen)
{
    drop_explained_row(watch, seen);
    uint32_t points = points_of(watch, cache, seen);
    if (points == 0) {
        gv_engine_cache_note_miss(cache, seen->depth);
        return 0;
    }
    if (LOAD(watch->count) > 0 && LOAD(watch->last_prompt) == seen->prompt) {
        return 0; /* the same prompt again proves nothing new */
    }
    uint32_t count = add_to_row(watch, seen);
    points += atomic_fetch_add_explicit(&watch->points, points, memory_order_relaxed);
    if (points < POINTS_EMPTIED) {
        if (count >= GV_WATCH_ROW_MAX) {
            end_row(watch, cache);
        }
        return 0;
    }
    STORE(watch->doubted, least_depth(watch));
    end_row(watch, NULL);
    return count;
}
