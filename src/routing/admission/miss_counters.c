/*
 * miss_counters.c - infers cache misses from an engine's cumulative token counters, for engines
 * whose answers do not report cached tokens.
 *
 * Between two polls, the engine should have computed what the nodes expected it to, and what was
 * still queued at the first poll. If it has computed clearly more, it has missed histories. An
 * engine with a long queue counts a prompt long after it was sent, so an interval is extended over
 * further polls until it shows either a miss or the hits.
 */
#include "routing/admission/window.h"

#include <math.h>
#include <string.h>

/* An engine may prefill this many times the expected amount before anything counts as a miss. The
 * expectation is inexact, because nodes count bytes and engines count tokens. */
#define TOLERANCE 1.25

/* An interval is a miss if the prefill beyond TOLERANCE exceeds this share of the history blocks
 * that were expected to be cached. */
#define LOST_SHARE 0.05

/* Compare the engine's prefill between two polls with the expected one, in blocks, and pass a hit
 * or a miss to the window. Returns false if the counters show neither yet, so the interval must go
 * on. */
static bool evaluate_interval(const struct gv_swapper *swapper, uint32_t worker,
                              const struct gv_swap_poll *from, const struct gv_swap_poll *to)
{
    double blocks_per_token = gv_load_bytes_per_token(swapper->load, worker) / swapper->block_bytes;
    double queried = ((double)to->queried_tokens - (double)from->queried_tokens) * blocks_per_token;
    double cached = ((double)to->cached_tokens - (double)from->cached_tokens) * blocks_per_token;
    double sent = (double)(to->traffic[GV_TRAFFIC_SENT] - from->traffic[GV_TRAFFIC_SENT]);
    double reused = (double)(to->traffic[GV_TRAFFIC_REUSED] - from->traffic[GV_TRAFFIC_REUSED]);
    double expected = (double)(to->traffic[GV_TRAFFIC_COMPUTED] -
                               from->traffic[GV_TRAFFIC_COMPUTED] + from->queued_blocks);
    /* Prompts that this cluster did not send come from other clients, and are not counted as
     * misses. */
    double foreign = fmax(queried - sent, 0);
    double excess = queried - cached - foreign - TOLERANCE * expected;
    struct gv_working_set set = gv_working_set_of(swapper, NULL, worker, to->wall_ms);
    struct gv_window_sample sample = {.worker = worker,
                                      .pressure_blocks =
                                          set.blocks < set.limit ? set.blocks : set.limit,
                                      .since_stamp = gv_stamp_from_wall_ms(from->wall_ms),
                                      .is_hit = excess <= LOST_SHARE * reused};
    if (sample.is_hit && cached < GV_HIT_SHARE * reused) {
        return queried > (double)set.limit;
    }
    /* An engine that has never had a hit may cache nothing, and no limit would change that. */
    if (reused > 0 && to->cached_tokens > 0) {
        gv_window_note(swapper, &sample, to->wall_ms);
    }
    return true;
}

void gv_window_read_counters(const struct gv_swapper *swapper, uint32_t worker,
                             const uint64_t traffic[GV_TRAFFIC_COUNT], uint64_t wall_ms)
{
    struct gv_swap_state *state = gv_load_swap_state(swapper->load, worker);
    /* The queries are read first, so the hits are at least as new; see gv_load_hear(). */
    uint64_t queried_tokens = atomic_load_explicit(&state->queried_tokens, memory_order_acquire);
    struct gv_swap_poll poll = {
        .queried_tokens = queried_tokens,
        .cached_tokens = atomic_load_explicit(&state->cached_tokens, memory_order_relaxed),
        .wall_ms = wall_ms};
    const struct gv_swap_poll *last = &state->poll;
    if (poll.queried_tokens == state->seen_tokens) {
        return;
    }
    state->seen_tokens = poll.queried_tokens;
    struct gv_load load = gv_load_get(swapper->load, worker);
    poll.queued_blocks = (load.own_bytes + load.remote_bytes) / swapper->block_bytes;
    memcpy(poll.traffic, traffic, sizeof poll.traffic);
    /* Two polls cannot be compared if another node made one of them (its counters are 0), or if the
     * engine has restarted (its misses have decreased). Counters are not used either if answers
     * report cached tokens, or if they sum up several data-parallel ranks. */
    bool is_usable =
        last->queried_tokens > 0 && poll.queried_tokens > 0 &&
        poll.queried_tokens - poll.cached_tokens >= last->queried_tokens - last->cached_tokens &&
        !gv_load_has_reported(swapper->load, worker) &&
        gv_engine_cache_told(gv_load_cache(swapper->load, worker)).rank_count <= 1;
    if (!is_usable || evaluate_interval(swapper, worker, last, &poll)) {
        state->poll = poll;
    }
}
