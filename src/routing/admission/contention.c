/*
 * contention.c - measures whether sessions compete for a worker's cache; see admission.h.
 *
 * The contested blocks of all nodes flow into a leaky bucket. Misses that cost the engine little of
 * its time drain away, and so do short bursts. Only thrashing fills the bucket. While it
 * is full, one trial after another checks that the limit of the working set prevents misses.
 */
#include "routing/admission/admission_internal.h"

#include "grapevine/base/decay.h"
#include <math.h>

/* Requests wait above a contention of 1. The rest carries admission over a gap in the queue. */
#define CONTENTION_MAX 2.0
/* A slow decode step on a GPU. The measured TPOT also includes the prefills of other requests, so
 * without this bound, thrashing would make turns seem too slow to protect. */
#define STEP_MAX_MS 40.0
/* A turn and its pause may take this share of the time in which the engine fills its cache. */
#define QUICK_TURN_SHARE 0.8

/* A trial lasts until histories of this many times the limit have returned. It fails if the later
 * half miss more than FAILED_SHARE as often as those beyond the limit. */
#define TRIAL_LIMITS 8.0
#define FAILED_SHARE 0.75
/* The first backoff lasts this many times as long as its trial, so that trials cost little. */
#define BACKOFF_TRIALS 8.0
/* Limit of models: Seconds for which admission control backs off from a worker.
 * Beyond: Queueing for memory is tried again if the engine still misses. */
#define BACKOFF_MAX_S 3600u

uint32_t gv_swap_backoff_until(struct gv_load_table *load, uint32_t worker)
{
    return atomic_load(&gv_load_swap_state(load, worker)->backoff_until);
}

void gv_contention_back_off(const struct gv_swapper *swapper, uint32_t worker, uint32_t until,
                            uint64_t wall_ms)
{
    struct gv_swap_state *state = gv_load_swap_state(swapper->load, worker);
    uint32_t known = gv_swap_backoff_until(swapper->load, worker);
    uint32_t now = gv_tries_now(swapper->tries, wall_ms);
    if (until > known && until > now && until - now <= 2 * BACKOFF_MAX_S) {
        state->trial.failures += known == 0;
        atomic_store(&state->backoff_until, until);
    }
}

static void run_trial(const struct gv_swapper *swapper, uint32_t worker,
                      const uint64_t added[GV_TRAFFIC_COUNT], uint64_t wall_ms)
{
    struct gv_swap_trial *trial = &gv_load_swap_state(swapper->load, worker)->trial;
    uint32_t now = gv_tries_now(swapper->tries, wall_ms);
    double limit = (double)gv_working_set_bounds(swapper, worker, wall_ms).limit;
    double kept = gv_decay_by_volume(trial->beyond, TRIAL_LIMITS * limit);
    trial->beyond = gv_decay(trial->beyond, kept, (double)added[GV_TRAFFIC_BEYOND]);
    trial->beyond_missed =
        gv_decay(trial->beyond_missed, kept, (double)added[GV_TRAFFIC_BEYOND_MISSED]);
    trial->within += (double)added[GV_TRAFFIC_WITHIN];
    /* Outcomes arrive late, so those of the first half may be due to an earlier limit. */
    double judged = fmax(trial->within - TRIAL_LIMITS / 2 * limit, 0);
    trial->within_missed += (double)added[GV_TRAFFIC_WITHIN_MISSED] *
                            fmin(judged / fmax((double)added[GV_TRAFFIC_WITHIN], 1), 1);
    /* A limit that has fallen so far could pass where the last one would have failed. */
    bool is_void = gv_swap_backoff_until(swapper->load, worker) != 0 ||
                   gv_contention_of(swapper->load, worker) <= 1 || trial->began_at == 0 ||
                   limit < FAILED_SHARE * trial->limit;
    if (!is_void) {
        if (trial->within <= TRIAL_LIMITS * limit) {
            return;
        }
        /* The queue forms before thrashing is at its worst, so two caches of misses are added. */
        double without = (trial->beyond_missed + 2 * limit) / (trial->beyond + 2 * limit);
        /* If the engine chooses among ranks, queueing helps only the turns that reach their own. */
        uint32_t ranks = gv_engine_cache_told(gv_load_cache(swapper->load, worker)).rank_count;
        double least_gain = (1 - FAILED_SHARE) / fmax(ranks, 1);
        bool has_failed = trial->within_missed > (1 - least_gain) * without * judged;
        /* Where queueing has just helped, the cache has more likely shrunk. Its estimate gets one
         * more trial to follow. */
        if (has_failed && !trial->has_passed) {
            double backoff_s = BACKOFF_TRIALS * (now - trial->began_at + 1) * exp2(trial->failures);
            gv_contention_back_off(swapper, worker, now + (uint32_t)fmin(backoff_s, BACKOFF_MAX_S),
                                   wall_ms);
        } else {
            trial->failures = 0;
        }
        trial->has_passed = !has_failed;
    }
    trial->within = trial->within_missed = 0;
    trial->limit = limit;
    trial->began_at = now;
}

/* Does it pay to keep paused sessions cached? Their memory is missing from the batch for a pause,
 * and the limit leaves some unused during each response. That must be worth less than the prefill
 * which it saves, so a turn must take clearly less time than `fill_ms`, in which the engine
 * computes its whole cache.
 *
 * A cache of 300,000 tokens fills in 20 s at 15,000 tokens a second. Pauses of 3 s and responses of
 * 200 tokens at 20 ms make a turn of 7 s, which pays. With responses of 800 tokens, 19 s do not. */
static bool is_turn_quick(const struct gv_swapper *swapper, uint32_t worker, double fill_ms)
{
    struct gv_service_time service = gv_load_belief(swapper->load, worker).service;
    double response_ms = service.answer_tokens * fmin(service.token_ms, STEP_MAX_MS);
    double pause_ms = 1000 * gv_load_swap_state(swapper->load, worker)->mean_pause_s;
    return pause_ms + response_ms < QUICK_TURN_SHARE * fill_ms;
}

/* The share of a rank's limit that its running requests take; 0 for any other worker. Ranks that
 * step together generate hardly a token while one of them prefills. So a burst of sessions fills
 * all their caches before any turn has ended, and the first confirmed miss comes minutes later. The
 * engine's gauge, if it has one, must agree, since the size may be understated. An old report does
 * no harm, because it only bounds the nodes' own count. */
static double running_share(const struct gv_swapper *swapper, uint32_t worker, double limit)
{
    struct gv_load load = gv_load_get(swapper->load, worker);
    double blocks = (double)(load.own_kv_bytes + load.remote_kv_bytes) / swapper->block_bytes;
    struct gv_load_report report;
    if (gv_load_belief(swapper->load, worker).engine_ranks == 0 ||
        !gv_load_heard(swapper->load, worker, &report)) {
        return 0;
    }
    return fmin(blocks / limit, report.usage_permille / 1000.0 / GV_FILLED_SHARE);
}

void gv_contention_update(const struct gv_swapper *swapper, uint32_t worker,
                          const uint64_t added[GV_TRAFFIC_COUNT], uint64_t wall_ms)
{
    struct gv_swap_state *state = gv_load_swap_state(swapper->load, worker);
    double limit = (double)gv_working_set_bounds(swapper, worker, wall_ms).limit;
    double passed_ms = fmax((double)wall_ms - (double)state->averaged_at_ms, 0);
    double fill_ms = limit * swapper->block_bytes / gv_load_prefill_speed(swapper->load, worker);
    double drained = GV_TOLERATED_SHARE * passed_ms / fill_ms;
    double level = fmax(gv_contention_of(swapper->load, worker) - drained, 0);
    if (is_turn_quick(swapper, worker, fill_ms)) {
        level += (double)added[GV_TRAFFIC_CONTESTED] / limit;
    }
    level = fmax(level, running_share(swapper, worker, limit));
    run_trial(swapper, worker, added, wall_ms);
    if (gv_tries_now(swapper->tries, wall_ms) < gv_swap_backoff_until(swapper->load, worker)) {
        level = 0;
    } else {
        atomic_store(&state->backoff_until, 0);
    }
    atomic_store_explicit(&state->contention, fmin(level, CONTENTION_MAX), memory_order_relaxed);
}

double gv_contention_of(struct gv_load_table *load, uint32_t worker)
{
    return atomic_load_explicit(&gv_load_swap_state(load, worker)->contention,
                                memory_order_relaxed);
}

bool gv_swap_is_size_binding(struct gv_load_table *load, uint32_t worker)
{
    return gv_swap_backoff_until(load, worker) == 0 &&
           (!gv_load_belief(load, worker).is_unbounded || gv_contention_of(load, worker) > 1);
}
