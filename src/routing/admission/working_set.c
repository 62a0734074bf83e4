/*
 * working_set.c - the size of a working set, and the records that nodes exchange about it; see
 * admission.h.
 *
 * The tries count the blocks that a worker was given within the horizon. That includes sessions
 * that have been suspended since, and lacks requests that have been running for longer. So each
 * node adds a correction: the blocks of all its running requests, less those of its running and
 * suspended ones that the tries still count. It keeps the latter in a ring of slots by stamp, from
 * which they drop out together with the blocks in the tries.
 */
#include "routing/admission/admission_internal.h"

#include "grapevine/base/decay.h"
#include "grapevine/routing/admission/queues.h"
#include "grapevine/routing/estimation/sampling.h"
#include "routing/estimation/cache/outcomes.h"
#include <string.h>

/* gv_swap_has_reuse() looks at a worker's latest traffic, as many blocks as RECENT_LIMITS times its
 * limit. It is false if more than COMPUTED_SHARE_MAX of them needed prefill in any case. */
#define COMPUTED_SHARE_MAX 0.67
#define RECENT_LIMITS      4.0

#define REMOTE_BLOCKS_MAX (INT64_C(1) << 40) /* larger counts are ignored, so no sum overflows */

/* The horizon, as a share of the time that the engine needs to prefill as many blocks as the
 * limit. */
#define HORIZON_SHARE 0.5
#define HORIZON_MAX_S 86400.0
/* A pause is measured from the history's stamp. Renewing that at the end of a response costs an
 * operation, so it is left out while the error is at most this share of the horizon. */
#define SLACK_SHARE (1.0 / 3)

struct gv_working_set gv_working_set_bounds(const struct gv_swapper *swapper, uint32_t worker,
                                            uint64_t wall_ms)
{
    /* Only a queue hides the hits beyond the estimate, so only then is there a reason to probe. */
    struct gv_working_set set = {
        .limit = gv_engine_cache_usable(gv_load_cache(swapper->load, worker),
                                        gv_tries_worker_capacity(swapper->tries, worker),
                                        gv_contention_of(swapper->load, worker) > 1)};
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

static uint32_t stamp_of(uint64_t slot)
{
    return (uint32_t)(slot >> 32);
}

static int64_t own_correction(const struct gv_swapper *swapper, uint32_t worker,
                              uint32_t oldest_stamp)
{
    const struct gv_swap_state *state = gv_load_swap_state(swapper->load, worker);
    int64_t blocks =
        (int64_t)(gv_load_get(swapper->load, worker).own_kv_bytes / swapper->block_bytes);
    for (uint32_t i = 0; i < GV_SWAP_SLOTS; i++) {
        uint64_t slot = atomic_load_explicit(&state->excluded[i], memory_order_relaxed);
        blocks -= stamp_of(slot) >= oldest_stamp ? (int64_t)(slot & UINT32_MAX) : 0;
    }
    return blocks;
}

/* An upper bound for the blocks of a worker's requests, from the engine's own gauge. Each node
 * counts a history, so it counts several times if overlapping turns of its session come through
 * several nodes. */
static double most_running_blocks(const struct gv_swapper *swapper, uint32_t worker, double count)
{
    struct gv_load_report report;
    if (count <= 1 || !gv_load_heard(swapper->load, worker, &report) || report.running <= 1 ||
        report.usage_permille == GV_LOAD_USAGE_UNKNOWN) {
        return INFINITY;
    }
    double used = (double)gv_load_belief(swapper->load, worker).memory_bytes *
                  report.usage_permille / 1000 / swapper->block_bytes;
    /* One of the reported requests may have only begun its prefill, and those that wait in the
     * engine may be larger. */
    return used > 0 ? GV_NOISE_FACTOR * used / (report.running - 1) * count : (double)INFINITY;
}

struct gv_working_set gv_working_set_of(const struct gv_swapper *swapper, const char *key,
                                        uint32_t worker, uint64_t wall_ms)
{
    const struct gv_swap_state *state = gv_load_swap_state(swapper->load, worker);
    struct gv_working_set set = gv_working_set_bounds(swapper, worker, wall_ms);
    struct gv_load load = gv_load_get(swapper->load, worker);
    double most = most_running_blocks(swapper, worker, (double)load.own_count + load.remote_count);
    int64_t running = (int64_t)fmin(
        (double)(load.own_kv_bytes + load.remote_kv_bytes) / swapper->block_bytes, most);
    int64_t correction = own_correction(swapper, worker, set.oldest_stamp) +
                         atomic_load_explicit(&state->remote_correction, memory_order_relaxed);
    int64_t blocks = (int64_t)gv_tries_blocks_since(swapper->tries, key, worker, set.oldest_stamp) +
                     (int64_t)fmin((double)correction, most);
    /* The running requests are a lower bound. It matters with nodes of version 0.3.0, which send no
     * correction. */
    set.blocks = (uint64_t)(blocks > running ? blocks : running);
    return set;
}

uint64_t gv_working_set_active(const struct gv_swapper *swapper, const char *key, uint32_t worker,
                               struct gv_working_set set)
{
    /* The end of a short response renews no stamp, so a pause may be that much shorter. */
    uint32_t since = set.oldest_stamp + set.horizon_s / 2 - set.slack_s;
    if (since <= set.oldest_stamp) {
        return set.blocks;
    }
    /* Other nodes correct only for the whole horizon, and their suspended sessions may be older. */
    const struct gv_swap_state *state = gv_load_swap_state(swapper->load, worker);
    int64_t remote = atomic_load_explicit(&state->remote_correction, memory_order_relaxed);
    int64_t blocks = (int64_t)gv_tries_blocks_since(swapper->tries, key, worker, since) +
                     own_correction(swapper, worker, since) + (remote > 0 ? remote : 0);
    struct gv_load load = gv_load_get(swapper->load, worker);
    double running = (double)(load.own_kv_bytes + load.remote_kv_bytes) / swapper->block_bytes;
    return (uint64_t)fmin(fmax((double)blocks, running), (double)set.blocks);
}

/* A slot spans a power of two of seconds, so that the ring covers the horizon. If that width
 * changes between an exclusion and its undoing, the blocks are not found again, and stay excluded
 * for one horizon at most. */
void gv_working_set_exclude(const struct gv_swapper *swapper, uint32_t worker, uint32_t stamp,
                            int64_t blocks)
{
    struct gv_swap_state *state = gv_load_swap_state(swapper->load, worker);
    uint32_t horizon_s = gv_working_set_bounds(swapper, worker, 0).horizon_s;
    uint32_t shift = 0;
    while ((GV_SWAP_SLOTS - 1) << shift < horizon_s) {
        shift += 1;
    }
    uint32_t middle = stamp >> shift << shift | (1U << shift) / 2;
    _Atomic uint64_t *slot = &state->excluded[(stamp >> shift) % GV_SWAP_SLOTS];
    uint64_t known = atomic_load_explicit(slot, memory_order_relaxed);
    uint64_t changed = 0;
    do {
        int64_t sum = blocks + (stamp_of(known) == middle ? (int64_t)(known & UINT32_MAX) : 0);
        changed = sum > 0 ? (uint64_t)middle << 32 | ((uint64_t)sum & UINT32_MAX) : 0;
    } while ((blocks > 0 || stamp_of(known) == middle) &&
             !atomic_compare_exchange_weak_explicit(slot, &known, changed, memory_order_relaxed,
                                                    memory_order_relaxed));
    atomic_store_explicit(&state->reviewed_at, 0, memory_order_relaxed);
}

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
    atomic_store_explicit(&state->lacks_reuse,
                          state->recent_computed > COMPUTED_SHARE_MAX * recent_blocks,
                          memory_order_relaxed);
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

double gv_overlap_of(struct gv_load_table *load, uint32_t worker)
{
    return atomic_load_explicit(&gv_load_swap_state(load, worker)->overlap, memory_order_relaxed);
}

/* By Little's law, the seconds of the cycles that end in each second are the number of sessions. */
static void review_load(const struct gv_swapper *swapper, uint32_t worker, uint64_t cycles_s,
                        uint64_t wall_ms)
{
    struct gv_swap_state *state = gv_load_swap_state(swapper->load, worker);
    struct gv_load load = gv_load_get(swapper->load, worker);
    double factor = gv_decay_by_time(state->averaged_at_ms, wall_ms, GV_QUEUE_PERIOD_MS);
    double mean = gv_decay(gv_mean_load_of(swapper->load, worker), factor,
                           (1 - factor) * ((double)load.own_count + load.remote_count));
    atomic_store_explicit(&state->mean_load, mean, memory_order_relaxed);
    double sessions = gv_decay(gv_mean_sessions_of(swapper->load, worker), factor,
                               (double)cycles_s * 1000 / GV_QUEUE_PERIOD_MS);
    atomic_store_explicit(&state->mean_sessions, sessions, memory_order_relaxed);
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
    gv_outcomes_settle(swapper, worker);
    uint64_t added[GV_TRAFFIC_COUNT];
    for (int i = 0; i < GV_TRAFFIC_COUNT; i++) {
        record->traffic[i] = atomic_load_explicit(&state->own_traffic[i], memory_order_relaxed);
        added[i] = record->traffic[i] + state->remote_traffic[i] - state->reviewed_traffic[i];
        state->reviewed_traffic[i] += added[i];
    }
    gv_contention_update(swapper, worker, added, wall_ms);
    review_load(swapper, worker, added[GV_TRAFFIC_CYCLES], wall_ms);
    state->averaged_at_ms = wall_ms;
    review_reuse(state, added, set.limit);
    gv_engine_cache_write_news(gv_load_cache(swapper->load, worker), &record->samples);
    record->backoff_until = gv_swap_backoff_until(swapper->load, worker);
    record->correction = own_correction(swapper, worker, set.oldest_stamp);
    return memcmp(&before, record, sizeof before) != 0;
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
    if (received.fell_at > known->fell_at && received.limit < known->limit) {
        gv_engine_cache_add(cache, received.limit, true);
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
