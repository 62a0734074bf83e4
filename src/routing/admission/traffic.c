/*
 * traffic.c - what follows from the traffic that all nodes send to a worker, and the records in
 * which they exchange it; see admission.h.
 */
#include "routing/admission/admission_internal.h"

#include "grapevine/base/decay.h"
#include "grapevine/routing/admission/queues.h"
#include "routing/estimation/cache/outcomes.h"
#include "routing/estimation/cache/store_table.h"
#include <string.h>

/* gv_swap_has_reuse() looks at a worker's latest traffic, as many blocks as RECENT_LIMITS times its
 * limit. It is false if more than COMPUTED_SHARE_MAX of them were expected to need prefill: with a
 * limit of 5,000 blocks, more than 13,400 of the last 20,000. */
#define COMPUTED_SHARE_MAX 0.67
#define RECENT_LIMITS      4.0

#define REMOTE_BLOCKS_MAX (INT64_C(1) << 40) /* larger counts are ignored, so no sum overflows */

bool gv_swap_has_reuse(struct gv_load_table *load, uint32_t worker)
{
    return !atomic_load_explicit(&gv_load_swap_state(load, worker)->lacks_reuse,
                                 memory_order_relaxed);
}

static void review_reuse(struct gv_swap_state *state, const uint64_t added[GV_TRAFFIC_COUNT],
                         uint64_t limit)
{
    double recent_blocks = RECENT_LIMITS * (double)limit;
    double computed = state->recent_computed + (double)added[GV_TRAFFIC_COMPUTED];
    double reused = state->recent_reused + (double)added[GV_TRAFFIC_REUSED];
    double factor = gv_decay_by_volume(computed + reused, recent_blocks);
    state->recent_computed = gv_decay(computed, factor, 0);
    state->recent_reused = gv_decay(reused, factor, 0);
    state->recent_idle = gv_decay(state->recent_idle + (double)added[GV_TRAFFIC_IDLE], factor, 0);
    state->mean_pause_s = state->recent_idle / fmax(state->recent_reused, 1);
    atomic_store_explicit(&state->lacks_reuse,
                          state->recent_computed > COMPUTED_SHARE_MAX * recent_blocks,
                          memory_order_relaxed);
}

/* Shorten the retention from the horizon to GV_RETENTION_PAUSES mean pauses, plus 1 s for the
 * rounding of stamps: 7 s for pauses of 3 s. Sessions that have ended then free their room sooner.
 *
 * That matters only where the working set is limited: under contention, or with a host tier. Under
 * contention it also waits until misses have confirmed the cache's size. Until then, the room of
 * ended sessions is a margin in case the limit probes too far. */
static void review_retention(const struct gv_swapper *swapper, uint32_t worker,
                             struct gv_working_set set)
{
    struct gv_swap_state *state = gv_load_swap_state(swapper->load, worker);
    const struct gv_engine_cache *cache = gv_load_cache(swapper->load, worker);
    /* The size also counts as confirmed if the engine has reported it and the probe has reached the
     * distance at which misses begin. */
    bool is_confirmed = gv_engine_cache_is_confirmed(cache) ||
                        (cache->probe_blocks >= cache->most_blocks &&
                         gv_load_belief(swapper->load, worker).cache_source == GV_SOURCE_ENGINE);
    bool is_limited = state->contention > 1 && gv_engine_cache_evicts(cache) &&
                      (is_confirmed || state->learned_retention_s > 0);
    double retention_s = 0;
    if (state->recent_reused > (double)set.limit &&
        (is_limited || isfinite(gv_working_set_load_ms(swapper, worker)))) {
        retention_s = GV_RETENTION_PAUSES * state->mean_pause_s + 1;
        state->grain_s = gv_tries_grain_s(swapper->tries, worker, set.oldest_stamp);
    }
    /* Changes of up to an eighth are ignored. They would only make the width of the slots in
     * gv_working_set_exclude() flicker. */
    if (fabs(retention_s - state->learned_retention_s) > retention_s * 2 / GV_SWAP_SLOTS) {
        state->learned_retention_s = (uint32_t)fmin(retention_s, set.horizon_s);
    }
}

double gv_mean_load_of(struct gv_load_table *load, uint32_t worker)
{
    return atomic_load_explicit(&gv_load_swap_state(load, worker)->mean_load, memory_order_relaxed);
}

double gv_mean_sessions_of(struct gv_load_table *load, uint32_t worker)
{
    return atomic_load_explicit(&gv_load_swap_state(load, worker)->mean_sessions,
                                memory_order_relaxed);
}

double gv_passing_share_of(struct gv_load_table *load, uint32_t worker)
{
    return atomic_load(&gv_load_swap_state(load, worker)->passing_share);
}

double gv_overlap_of(struct gv_load_table *load, uint32_t worker)
{
    return atomic_load_explicit(&gv_load_swap_state(load, worker)->overlap, memory_order_relaxed);
}

/* Update the means over GV_QUEUE_PERIOD_MS. Each is a decaying sum, divided by that period.
 *
 * The sessions follow from Little's law: their number is the rate of turns times the time from one
 * turn to the next. 2 turns a second that each come 7 s after the last one are 14 sessions. The
 * paused blocks follow in the same way from the blocks that return and their idle time. */
static void review_load(const struct gv_swapper *swapper, uint32_t worker,
                        const uint64_t added[GV_TRAFFIC_COUNT], uint64_t wall_ms)
{
    struct gv_swap_state *state = gv_load_swap_state(swapper->load, worker);
    struct gv_load load = gv_load_get(swapper->load, worker);
    double factor = gv_decay_by_time(state->averaged_at_ms, wall_ms, GV_QUEUE_PERIOD_MS);
    double mean = gv_decay(gv_mean_load_of(swapper->load, worker), factor,
                           (1 - factor) * (double)gv_load_sequences(load));
    atomic_store_explicit(&state->mean_load, mean, memory_order_relaxed);
    double sessions = gv_decay(gv_mean_sessions_of(swapper->load, worker), factor,
                               (double)added[GV_TRAFFIC_CYCLES] * 1000 / GV_QUEUE_PERIOD_MS);
    atomic_store_explicit(&state->mean_sessions, sessions, memory_order_relaxed);
    double idle = (double)added[GV_TRAFFIC_IDLE] * 1000 / GV_QUEUE_PERIOD_MS;
    atomic_store(&state->mean_idle, gv_decay(state->mean_idle, factor, idle));
    double short_prefill_ms = (double)added[GV_TRAFFIC_PASSED] * swapper->block_bytes /
                              gv_load_prefill_speed(swapper->load, worker);
    atomic_store(&state->passing_share,
                 gv_decay(state->passing_share, factor, short_prefill_ms / GV_QUEUE_PERIOD_MS));
}

static bool are_equal(const struct gv_swap_record *a, const struct gv_swap_record *b)
{
    return a->backoff_until == b->backoff_until && a->store_reading == b->store_reading &&
           a->correction == b->correction &&
           memcmp(&a->samples, &b->samples, sizeof a->samples) == 0 &&
           memcmp(a->traffic, b->traffic, sizeof a->traffic) == 0;
}

bool gv_swap_review(const struct gv_swapper *swapper, uint32_t worker, uint64_t wall_ms,
                    struct gv_swap_record *record)
{
    struct gv_swap_state *state = gv_load_swap_state(swapper->load, worker);
    uint32_t now = gv_stamp_from_wall_ms(wall_ms);
    if (atomic_load_explicit(&state->reviewed_at, memory_order_relaxed) == now) {
        return false;
    }
    atomic_store_explicit(&state->reviewed_at, now, memory_order_relaxed);
    const struct gv_swap_record before = *record;
    struct gv_working_set set = gv_working_set_bounds(swapper, worker, wall_ms);
    gv_outcomes_settle(swapper, worker, now);
    uint64_t added[GV_TRAFFIC_COUNT];
    for (int i = 0; i < GV_TRAFFIC_COUNT; i++) {
        record->traffic[i] = atomic_load_explicit(&state->own_traffic[i], memory_order_relaxed);
        added[i] = record->traffic[i] + state->remote_traffic[i] - state->reviewed_traffic[i];
        state->reviewed_traffic[i] += added[i];
    }
    gv_contention_update(swapper, worker, added, wall_ms);
    review_load(swapper, worker, added, wall_ms);
    review_reuse(state, added, set.limit);
    if (gv_stamp_from_wall_ms(state->averaged_at_ms) != now) {
        review_retention(swapper, worker, set);
    }
    state->averaged_at_ms = wall_ms;
    gv_engine_cache_write_news(gv_load_cache(swapper->load, worker), &record->samples);
    record->store_reading = gv_store_own_reading(swapper->load, worker);
    record->backoff_until = gv_swap_backoff_until(swapper->load, worker);
    record->correction = gv_working_set_correction(swapper, worker, set.oldest_stamp);
    return !are_equal(&before, record);
}

void gv_swap_apply_record(const struct gv_swapper *swapper, uint32_t worker,
                          const struct gv_swap_record *record, struct gv_swap_record *known,
                          uint64_t wall_ms)
{
    struct gv_swap_state *state = gv_load_swap_state(swapper->load, worker);
    struct gv_swap_record received = *record;
    if (received.correction > REMOTE_BLOCKS_MAX || received.correction < -REMOTE_BLOCKS_MAX) {
        received.correction = 0;
    }
    struct gv_engine_cache *cache = gv_load_cache(swapper->load, worker);
    if (received.samples.total != known->samples.total) {
        gv_engine_cache_read_news(cache, &received.samples);
    }
    if (received.store_reading != known->store_reading) {
        gv_store_receive(swapper->load, worker, received.store_reading, wall_ms);
    }
    /* A repeated backoff must not return after the engine's restart has ended it here. */
    if (received.backoff_until != known->backoff_until) {
        gv_contention_back_off(swapper, worker, received.backoff_until, wall_ms);
    }
    atomic_fetch_add_explicit(&state->remote_correction, received.correction - known->correction,
                              memory_order_relaxed);
    /* Traffic counts from the start of a node, which may be days ago. So its first record only sets
     * the baseline. */
    for (int i = 0; i < GV_TRAFFIC_COUNT && known->traffic[GV_TRAFFIC_SENT] > 0; i++) {
        uint64_t added = received.traffic[i] - known->traffic[i];
        state->remote_traffic[i] += added <= REMOTE_BLOCKS_MAX ? added : 0;
    }
    *known = received;
}
