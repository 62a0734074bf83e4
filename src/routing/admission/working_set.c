/*
 * working_set.c - the size of a working set, and what nodes tell each other of it; see admission.h.
 *
 * The tries count the blocks that a worker was given within the horizon. That includes sessions
 * that have been suspended since, and lacks requests that have been running for longer. So each
 * node adds a correction: the blocks of all its running requests, less those of its running and
 * suspended ones that the tries still count. It keeps the latter in a ring of slots by stamp, from
 * which they drop out together with the blocks in the tries.
 */
#include "routing/admission/window.h"

#include "grapevine/base/decay.h"
#include <string.h>

/* A wait is not worth it where more than this share of the recent traffic has to be computed in any
 * case. Recent is so many times the limit. */
#define COMPUTED_SHARE_MAX 0.67
#define RECENT_LIMITS      4.0

#define BELIEVED_BLOCKS_MAX (INT64_C(1) << 40) /* of another node, so that no sum overflows */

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

struct gv_working_set gv_working_set_of(const struct gv_swapper *swapper, const char *key,
                                        uint32_t worker, uint64_t wall_ms)
{
    const struct gv_swap_state *state = gv_load_swap_state(swapper->load, worker);
    struct gv_working_set set = gv_window_of(swapper, worker, wall_ms);
    struct gv_load load = gv_load_get(swapper->load, worker);
    int64_t running = (int64_t)((load.own_kv_bytes + load.remote_kv_bytes) / swapper->block_bytes);
    int64_t blocks = (int64_t)gv_tries_blocks_since(swapper->tries, key, worker, set.oldest_stamp) +
                     own_correction(swapper, worker, set.oldest_stamp) +
                     atomic_load_explicit(&state->remote_correction, memory_order_relaxed);
    /* Nodes of version 0.3.0 send no correction. */
    set.blocks = (uint64_t)(blocks > running ? blocks : running);
    return set;
}

/* The width of the slots follows the horizon. When it changes, blocks may not be found again, and
 * then stay excluded for one horizon at most. */
void gv_working_set_exclude(const struct gv_swapper *swapper, uint32_t worker, uint32_t stamp,
                            int64_t blocks)
{
    struct gv_swap_state *state = gv_load_swap_state(swapper->load, worker);
    uint32_t horizon_s = gv_window_of(swapper, worker, 0).horizon_s;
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

static void review_reuse(struct gv_swap_state *state, const uint64_t traffic[GV_TRAFFIC_COUNT],
                         uint64_t limit)
{
    const uint64_t *before = state->reviewed_traffic;
    double memory = RECENT_LIMITS * (double)limit;
    double computed = state->recent_computed +
                      (double)(traffic[GV_TRAFFIC_COMPUTED] - before[GV_TRAFFIC_COMPUTED]);
    double reused =
        state->recent_reused + (double)(traffic[GV_TRAFFIC_REUSED] - before[GV_TRAFFIC_REUSED]);
    double factor = gv_decay_by_volume(computed + reused, memory);
    state->recent_computed = gv_decay(computed, factor, 0);
    state->recent_reused = gv_decay(reused, factor, 0);
    memcpy(state->reviewed_traffic, traffic, sizeof state->reviewed_traffic);
    atomic_store_explicit(&state->lacks_reuse, state->recent_computed > COMPUTED_SHARE_MAX * memory,
                          memory_order_relaxed);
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
    uint64_t traffic[GV_TRAFFIC_COUNT];
    for (int i = 0; i < GV_TRAFFIC_COUNT; i++) {
        record->traffic[i] = atomic_load_explicit(&state->own_traffic[i], memory_order_relaxed);
        traffic[i] = record->traffic[i] + state->remote_traffic[i];
    }
    gv_window_read_counters(swapper, worker, traffic, wall_ms);
    struct gv_working_set set = gv_window_of(swapper, worker, wall_ms);
    review_reuse(state, traffic, set.limit);
    record->window = atomic_load_explicit(&state->window, memory_order_relaxed);
    record->correction = own_correction(swapper, worker, set.oldest_stamp);
    return memcmp(&before, record, sizeof before) != 0;
}

void gv_swap_apply_record(const struct gv_swapper *swapper, uint32_t worker,
                          const struct gv_swap_record *record, struct gv_swap_record *known,
                          uint64_t wall_ms)
{
    struct gv_swap_state *state = gv_load_swap_state(swapper->load, worker);
    struct gv_swap_record heard = *record;
    if (heard.correction > BELIEVED_BLOCKS_MAX || heard.correction < -BELIEVED_BLOCKS_MAX) {
        heard.correction = 0;
    }
    gv_window_merge(swapper, worker, heard.window, wall_ms);
    atomic_fetch_add_explicit(&state->remote_correction, heard.correction - known->correction,
                              memory_order_relaxed);
    /* The first record of a node may sum up days, so only what is added later counts. */
    for (int i = 0; i < GV_TRAFFIC_COUNT && known->traffic[GV_TRAFFIC_SENT] > 0; i++) {
        uint64_t added = heard.traffic[i] - known->traffic[i];
        state->remote_traffic[i] += added <= BELIEVED_BLOCKS_MAX ? added : 0;
    }
    *known = heard;
}
