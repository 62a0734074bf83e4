/*
 * working_set.c - the size of a working set; see admission.h.
 *
 * The tries count the blocks that a worker was given within the retention. That includes sessions
 * that have been suspended since, and lacks requests that have been running for longer. So each
 * node adds a correction: the blocks of all its running requests, less those of its running and
 * suspended ones that the tries still count. It keeps the latter in a ring of slots by stamp, from
 * which they drop out together with the blocks in the tries.
 *
 * For example, the tries count 4,000 blocks. Of these, 500 are of a suspended session and 1,000 of
 * running requests. Another request of 600 blocks has run for longer than the retention. The
 * correction is 1,600 - 1,500 = 100, and the working set has 4,100 blocks.
 */
#include "routing/admission/admission_internal.h"

/* The horizon, as a share of the time in which the engine prefills as many blocks as the limit. The
 * example engine (admission.h) takes 20 s for that, so its horizon is 10 s. */
#define HORIZON_SHARE 0.5
#define HORIZON_MAX_S 86400.0
#define WIDTHS        14u /* of a slot, in powers of two, up to the one for the longest horizon */
/* A pause is measured from the history's stamp. Renewing the stamp at the end of a response costs a
 * message to all nodes, so short responses skip it. The resulting error, the slack, is at most this
 * share of the horizon, and of the time to load the device memory from a host tier. */
#define SLACK_SHARE (1.0 / 3)

double gv_working_set_load_ms(const struct gv_swapper *swapper, uint32_t worker)
{
    uint64_t device = gv_tries_tiers(swapper->tries, worker).blocks[GV_TIER_DEVICE];
    if (device == 0) {
        return INFINITY;
    }
    return (double)device * swapper->block_bytes / gv_load_prefill_speed(swapper->load, worker) *
           gv_load_belief(swapper->load, worker).tier_costs[GV_TIER_HOST];
}

struct gv_working_set gv_working_set_bounds(const struct gv_swapper *swapper, uint32_t worker,
                                            uint64_t wall_ms)
{
    const struct gv_swap_state *state = gv_load_swap_state(swapper->load, worker);
    /* Under contention the limit keeps sessions within the estimated size, so no hit could show
     * that the cache is larger. Only then does the limit probe beyond the estimate. In a partition
     * no miss is sampled, so a probe that fails would never end. */
    bool probes = gv_contention_of(swapper->load, worker) > 1 && !state->is_partitioned;
    struct gv_working_set set = {
        .limit = gv_engine_cache_usable(gv_load_cache(swapper->load, worker),
                                        gv_tries_worker_capacity(swapper->tries, worker), probes)};
    double fill_ms =
        (double)set.limit * swapper->block_bytes / gv_load_prefill_speed(swapper->load, worker);
    uint32_t now = gv_tries_now(swapper->tries, wall_ms);
    /* Stamps are whole seconds, so a horizon of 1 s would cover pauses of up to 2 s. An engine that
     * fills its cache in less than that gets a horizon of 0, since it can as well compute sessions
     * again as wait for them. */
    double horizon_s = HORIZON_SHARE * fill_ms / 1000;
    set.horizon_s = horizon_s < 1 ? 0 : (uint32_t)fmin(horizon_s + 0.5, HORIZON_MAX_S);
    double finest_s = fmin(set.horizon_s, gv_working_set_load_ms(swapper, worker) / 1000);
    set.slack_s = (uint32_t)fmin(SLACK_SHARE * finest_s, gv_tries_touch_interval_s(swapper->tries));
    /* The tries count blocks in intervals of `grain_s`, which may be as long as a pause. So a
     * retention below the horizon is extended to the start of an interval. */
    uint32_t learned_s = state->learned_retention_s;
    uint32_t grain_s = state->grain_s;
    bool is_shorter = learned_s > 0 && learned_s + grain_s <= set.horizon_s;
    set.retention_s = is_shorter ? learned_s : set.horizon_s;
    set.oldest_stamp = now > set.retention_s ? now - set.retention_s : 0;
    set.oldest_stamp -= is_shorter && grain_s > 1 ? set.oldest_stamp % grain_s : 0;
    return set;
}

static uint32_t stamp_of(uint64_t slot)
{
    return (uint32_t)(slot >> 32);
}

int64_t gv_working_set_correction(const struct gv_swapper *swapper, uint32_t worker,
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

/* An upper bound for the blocks of a worker's `count` sequences, from the engine's reported KV
 * usage. The nodes' own sum can be too high: if overlapping turns of a session come through several
 * nodes, each node counts its history.
 *
 * If 5 running requests use 4,000 blocks, 6 sequences have at most 1.5 x 4,000 / 4 x 6 = 9,000. */
static double most_running_blocks(const struct gv_swapper *swapper, uint32_t worker, double count)
{
    struct gv_load_report report;
    if (count <= 1 || !gv_load_heard(swapper->load, worker, &report) || report.running <= 1 ||
        report.usage_permille == GV_LOAD_USAGE_UNKNOWN) {
        return INFINITY;
    }
    double used = (double)gv_load_belief(swapper->load, worker).memory_bytes *
                  report.usage_permille / 1000 / swapper->block_bytes;
    /* One of the running requests may have only begun its prefill, so it is not counted. The factor
     * allows for larger requests in the engine's queue. */
    return used > 0 ? GV_NOISE_FACTOR * used / (report.running - 1) * count : (double)INFINITY;
}

struct gv_working_set gv_working_set_of(const struct gv_swapper *swapper, const char *key,
                                        uint32_t worker, uint64_t wall_ms)
{
    const struct gv_swap_state *state = gv_load_swap_state(swapper->load, worker);
    struct gv_working_set set = gv_working_set_bounds(swapper, worker, wall_ms);
    struct gv_load load = gv_load_get(swapper->load, worker);
    double most = most_running_blocks(swapper, worker, (double)gv_load_sequences(load));
    int64_t running = (int64_t)fmin(
        (double)(load.own_kv_bytes + load.remote_kv_bytes) / swapper->block_bytes, most);
    int64_t correction = gv_working_set_correction(swapper, worker, set.oldest_stamp) +
                         atomic_load_explicit(&state->remote_correction, memory_order_relaxed);
    int64_t blocks = (int64_t)gv_tries_blocks_since(swapper->tries, key, worker, set.oldest_stamp) +
                     (int64_t)fmin((double)correction, most);
    /* The running requests are a lower bound. */
    set.blocks = (uint64_t)(blocks > running ? blocks : running);
    return set;
}

/* Add `blocks` to the slot of 2 ^ `shift` seconds that has `stamp`. Returns false if they are to be
 * taken out of a slot that does not exist. */
static bool add_to_slot(struct gv_swap_state *state, uint32_t shift, uint32_t stamp, int64_t blocks)
{
    uint32_t middle = stamp >> shift << shift | (1U << shift) / 2;
    _Atomic uint64_t *slot = &state->excluded[(stamp >> shift) % GV_SWAP_SLOTS];
    uint64_t known = atomic_load_explicit(slot, memory_order_relaxed);
    while (blocks > 0 || stamp_of(known) == middle) {
        int64_t sum = blocks + (stamp_of(known) == middle ? (int64_t)(known & UINT32_MAX) : 0);
        uint64_t changed = sum > 0 ? (uint64_t)middle << 32 | ((uint64_t)sum & UINT32_MAX) : 0;
        if (atomic_compare_exchange_weak_explicit(slot, &known, changed, memory_order_relaxed,
                                                  memory_order_relaxed)) {
            return true;
        }
    }
    return false;
}

/* A slot spans the smallest power of two of seconds with which the ring covers the retention: 1 s
 * up to a retention of 15 s, and 4 s for 60 s. That width may have changed since an exclusion, as
 * while the engine's speed is learned. So its undoing tries the other widths too. */
void gv_working_set_exclude(const struct gv_swapper *swapper, uint32_t worker, uint32_t stamp,
                            int64_t blocks)
{
    struct gv_swap_state *state = gv_load_swap_state(swapper->load, worker);
    struct gv_working_set set = gv_working_set_bounds(swapper, worker, 0);
    uint32_t span_s =
        set.retention_s < set.horizon_s ? set.retention_s + state->grain_s - 1 : set.horizon_s;
    uint32_t shift = 0;
    while ((GV_SWAP_SLOTS - 1) << shift < span_s) {
        shift += 1;
    }
    for (uint32_t i = 0; i < WIDTHS; i++) {
        if (add_to_slot(state, (shift + i) % WIDTHS, stamp, blocks)) {
            break;
        }
    }
    atomic_store_explicit(&state->reviewed_at, 0, memory_order_relaxed);
}
