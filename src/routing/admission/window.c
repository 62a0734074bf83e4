/*
 * window.c - the limit of a working set; see admission.h.
 *
 * Hits raise the limit and misses lower it, as in TCP's congestion control. A sample sets the limit
 * relative to the pressure (gv_session_history.pressure_blocks) under which its request was sent,
 * and not to the present limit. So the requests that were under way together have the effect of
 * one, at whichever nodes they end, and a limit that is never reached does not rise.
 *
 * The stamp of the last fall and the limit are packed into one number, and nodes merge by taking
 * the maximum. That makes the window a CRDT: a later fall replaces everything before it, and
 * between falls it only rises.
 */
#include "routing/admission/window.h"

#include <math.h>

/* A miss sets the limit this share below its pressure, and a hit at most this share above its
 * pressure. The initial limit is this share below the estimated size of the cache. */
#define STEP 0.03
/* A miss costs as much as several turns, so the limit rises cautiously after a fall. The step of a
 * hit starts at 0, and grows by this share with each horizon since the fall, up to STEP. */
#define RISE_PER_HORIZON 0.001
/* Engines also miss for reasons other than eviction. So a single miss lowers the limit only if its
 * pressure is at least this share of the cache's size. See also floor_of(). */
#define PLAUSIBLE_SHARE 0.75
/* This many consecutive misses count as thrashing. The limit then falls by THRASHING_STEP instead
 * of STEP, and their pressure is taken for the size of the cache until a hit proves more. */
#define MISSES_IN_A_ROW 3u
#define THRASHING_STEP  0.15
/* A node sees few turns of each worker, and the workers of a model usually thrash together. So this
 * many consecutive misses at any of them count too, under a pressure that no hit has proven. */
#define KEY_MISSES_IN_A_ROW 4u
/* The horizon, as a share of the time that the engine needs to prefill as many blocks as the
 * limit. */
#define HORIZON_SHARE 0.5
/* A pause is measured from the history's stamp. Renewing that at the end of a response costs an
 * operation, so it is left out while the error is at most this share of the horizon. */
#define SLACK_SHARE (1.0 / 3)

#define HORIZON_MAX_S 86400.0
#define AHEAD_MAX_S   60u /* a fall that lies further in the future comes from a wrong clock */

static uint32_t fell_at(uint64_t window)
{
    return (uint32_t)(window >> 32);
}

static uint64_t window_of(uint32_t stamp, double limit)
{
    return (uint64_t)stamp << 32 | (uint64_t)fmin(fmax(limit, 1), UINT32_MAX);
}

/* The stored window, or the initial one if that is newer or wider. A fall from before the engine
 * last lost its cache is void: the loss caused those misses, and the engine may have restarted with
 * another size. */
static uint64_t current_window(const struct gv_swapper *swapper, uint32_t worker)
{
    uint64_t window = atomic_load_explicit(&gv_load_swap_state(swapper->load, worker)->window,
                                           memory_order_relaxed);
    uint64_t start =
        window_of(gv_tries_emptied_at(swapper->tries, worker),
                  (1 - STEP) * (double)gv_tries_worker_capacity(swapper->tries, worker));
    return window > start ? window : start;
}

struct gv_working_set gv_window_of(const struct gv_swapper *swapper, uint32_t worker,
                                   uint64_t wall_ms)
{
    struct gv_working_set set = {.limit = current_window(swapper, worker) & UINT32_MAX};
    double fill_ms =
        (double)set.limit * swapper->block_bytes / gv_load_prefill_speed(swapper->load, worker);
    uint32_t now = gv_tries_now(swapper->tries, wall_ms);
    /* Stamps are whole seconds, so a horizon of one covers pauses of up to two. An engine that
     * fills its cache in less time would wait for sessions that it can as well compute again. */
    double horizon_s = HORIZON_SHARE * fill_ms / 1000;
    set.horizon_s = horizon_s < 1 ? 0 : (uint32_t)fmin(horizon_s + 0.5, HORIZON_MAX_S);
    set.slack_s =
        (uint32_t)fmin(SLACK_SHARE * set.horizon_s, gv_tries_touch_interval_s(swapper->tries));
    set.oldest_stamp = now > set.horizon_s ? now - set.horizon_s : 0;
    return set;
}

void gv_window_merge(const struct gv_swapper *swapper, uint32_t worker, uint64_t window,
                     uint64_t wall_ms)
{
    struct gv_swap_state *state = gv_load_swap_state(swapper->load, worker);
    uint32_t latest = gv_tries_now(swapper->tries, wall_ms) + AHEAD_MAX_S;
    uint64_t known = atomic_load_explicit(&state->window, memory_order_relaxed);
    bool is_sane = fell_at(window) <= latest && (window & UINT32_MAX) > 0;
    while (is_sane && (window > known || fell_at(known) > latest)) {
        if (atomic_compare_exchange_weak_explicit(&state->window, &known, window,
                                                  memory_order_relaxed, memory_order_relaxed)) {
            atomic_store_explicit(&state->reviewed_at, 0, memory_order_relaxed);
            return;
        }
    }
}

void gv_window_split(const struct gv_swapper *swapper, uint32_t worker)
{
    uint64_t none = 0;
    (void)atomic_compare_exchange_strong(&gv_load_swap_state(swapper->load, worker)->whole_limit,
                                         &none, current_window(swapper, worker) & UINT32_MAX);
}

void gv_window_heal(const struct gv_swapper *swapper, uint32_t worker, uint64_t wall_ms)
{
    struct gv_swap_state *state = gv_load_swap_state(swapper->load, worker);
    uint64_t limit = atomic_load_explicit(&state->whole_limit, memory_order_relaxed);
    if (limit > 0) {
        atomic_store_explicit(&state->whole_limit, 0, memory_order_relaxed);
        atomic_store_explicit(&state->overrun_blocks, 0, memory_order_relaxed);
        gv_window_merge(swapper, worker,
                        window_of(gv_tries_now(swapper->tries, wall_ms) + 1, (double)limit),
                        wall_ms);
    }
}

/* The limit in blocks below which misses do not push the window. Without it, an engine that often
 * misses for other reasons would be left with one session. There is a floor only if answers report
 * cached tokens, because only then does the estimator verify the size. That takes time, so
 * note_miss() also caps the floor at the highest pressure of a hit. */
static double floor_of(const struct gv_swapper *swapper, uint32_t worker)
{
    uint64_t capacity = gv_tries_worker_capacity(swapper->tries, worker);
    bool is_verified = gv_load_has_reported(swapper->load, worker) &&
                       atomic_load_explicit(&gv_load_swap_state(swapper->load, worker)->whole_limit,
                                            memory_order_relaxed) == 0;
    return is_verified ? PLAUSIBLE_SHARE * (double)capacity : 0;
}

static uint32_t count_for_key(const struct gv_swapper *swapper, const struct gv_swap_state *state,
                              bool is_miss)
{
    uint32_t key_hash = atomic_load_explicit(&state->key_hash, memory_order_relaxed);
    return gv_load_count_miss(swapper->load, key_hash, is_miss);
}

/* Before the first fall, and below the floor, the window rises by whole steps, as in TCP's slow
 * start. A hit beyond the horizon shows how much the cache holds at least, so up to the floor the
 * window goes there at once. After a fall for stray misses it would otherwise stay low, because
 * swapping keeps the pressure down. */
static void note_hit(const struct gv_swapper *swapper, const struct gv_window_sample *sample,
                     uint64_t wall_ms)
{
    struct gv_swap_state *state = gv_load_swap_state(swapper->load, sample->worker);
    uint64_t window = current_window(swapper, sample->worker);
    uint64_t limit = window & UINT32_MAX;
    uint64_t overrun = atomic_load_explicit(&state->overrun_blocks, memory_order_relaxed);
    atomic_store_explicit(&state->miss_count, 0, memory_order_relaxed);
    (void)count_for_key(swapper, state, false);
    if (overrun > 0 && overrun < sample->pressure_blocks) {
        atomic_store_explicit(&state->overrun_blocks, sample->pressure_blocks,
                              memory_order_relaxed);
    }
    if (sample->pressure_blocks >
        atomic_load_explicit(&state->proven_blocks, memory_order_relaxed)) {
        atomic_store_explicit(&state->proven_blocks, sample->pressure_blocks, memory_order_relaxed);
    }
    double shown = fmin((double)sample->pressure_blocks, floor_of(swapper, sample->worker));
    if (sample->is_beyond_horizon && shown >= (double)limit + 1) {
        gv_window_merge(swapper, sample->worker, window_of(fell_at(window), shown), wall_ms);
        return;
    }
    double pressure = fmin((double)sample->pressure_blocks, (double)limit);
    if (sample->since_stamp <= fell_at(window) || pressure * (1 + STEP) <= (double)limit) {
        return;
    }
    double rise = STEP;
    if (fell_at(window) > gv_tries_emptied_at(swapper->tries, sample->worker) &&
        (double)limit >= floor_of(swapper, sample->worker)) {
        double horizon_s = fmax(gv_window_of(swapper, sample->worker, wall_ms).horizon_s, 1);
        rise = fmin(RISE_PER_HORIZON * (sample->since_stamp - fell_at(window)) / horizon_s, STEP);
    }
    uint64_t wider = window_of(fell_at(window), pressure * (1 + rise));
    if (wider > window) {
        gv_window_merge(swapper, sample->worker, wider, wall_ms);
    }
}

static void note_miss(const struct gv_swapper *swapper, const struct gv_window_sample *sample,
                      uint64_t wall_ms)
{
    struct gv_swap_state *state = gv_load_swap_state(swapper->load, sample->worker);
    uint64_t window = current_window(swapper, sample->worker);
    uint64_t capacity = gv_tries_worker_capacity(swapper->tries, sample->worker);
    uint32_t count = atomic_fetch_add_explicit(&state->miss_count, 1, memory_order_relaxed) + 1;
    uint32_t key_count = count_for_key(swapper, state, true);
    uint64_t proven = atomic_load_explicit(&state->proven_blocks, memory_order_relaxed);
    bool is_unproven = sample->pressure_blocks > proven;
    bool thrashes = count >= MISSES_IN_A_ROW || (is_unproven && key_count >= KEY_MISSES_IN_A_ROW);
    if (thrashes) {
        atomic_store_explicit(&state->overrun_blocks, sample->pressure_blocks,
                              memory_order_relaxed);
    }
    uint64_t overrun = atomic_load_explicit(&state->overrun_blocks, memory_order_relaxed);
    double size = (double)(overrun > 0 && overrun < capacity ? overrun : capacity);
    double pressure = (double)sample->pressure_blocks;
    double lower = pressure * (1 - (thrashes ? THRASHING_STEP : STEP));
    lower = fmax(lower, fmin(floor_of(swapper, sample->worker), (double)proven));
    if (pressure >= PLAUSIBLE_SHARE * size && window_of(fell_at(window), lower) < window) {
        /* Evictions within the limit do not count as contested, so a limit that was too high has
         * hidden them. The size of the fall stands in for them, unless hits under this pressure
         * point to another cause, such as a flushed cache. */
        uint64_t fall = (window & UINT32_MAX) - (uint64_t)lower;
        atomic_fetch_add_explicit(&state->own_traffic[GV_TRAFFIC_CONTESTED], is_unproven ? fall : 0,
                                  memory_order_relaxed);
        uint32_t now = gv_tries_now(swapper->tries, wall_ms);
        now = now > fell_at(window) ? now : fell_at(window) + 1;
        gv_window_merge(swapper, sample->worker, window_of(now, lower), wall_ms);
    }
}

void gv_window_note(const struct gv_swapper *swapper, const struct gv_window_sample *sample,
                    uint64_t wall_ms)
{
    (sample->is_hit ? note_hit : note_miss)(swapper, sample, wall_ms);
}
