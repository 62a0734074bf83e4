/*
 * contention.c - measures whether sessions compete for a worker's cache; see admission.h.
 *
 * Its level is the share of the engine's time that contested histories take to compute again, or
 * would take without the queue, as a multiple of the tolerated share. It is a moving average over a
 * window of WINDOW_FILLS fill times, in each of which the engine prefills as much as the limit:
 *
 *      level = level x e^(-elapsed time / window)
 *              + contested blocks / (WINDOW_FILLS x limit) / GV_TOLERATED_SHARE
 *
 * At the example engine (admission.h) the window is 30 s. A miss of 500 blocks adds 500 / 7,500 /
 * 0.15 = 0.44, so three in quick succession raise the level above 1. While sessions rotate, their
 * hits count too. Two a second keep the level at 27, from where it takes 99 s to fall to 1. So
 * admission outlasts a gap in the queue, and the longer the more it saves.
 *
 * Above 1, one trial after another checks that the limit of the working set prevents misses.
 */
#include "routing/admission/admission_internal.h"

#include "grapevine/base/decay.h"
#include <math.h>

/* In a shorter window, a burst of misses would start a queue that costs more than it saves. */
#define WINDOW_FILLS 1.5
/* A slow decode step on a GPU. The measured TPOT also includes the prefills of other requests, so
 * without this bound, thrashing would make turns seem too slow to protect. */
#define STEP_MAX_MS 40.0
/* A turn and its pause may take this share of the time in which the engine fills its cache. */
#define QUICK_TURN_SHARE 0.8

/* A trial lasts until histories of TRIAL_LIMITS times the limit have returned to a working set
 * within its limit. It fails if their miss rate is above FAILED_MISS_RATIO of that without
 * queueing. */
#define TRIAL_LIMITS      8.0
#define FAILED_MISS_RATIO 0.75
/* The first backoff lasts this many times as long as its trial, so that trials cost little. */
#define BACKOFF_FACTOR 8.0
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

/* Has queueing failed to reduce the misses? `judged` is the blocks of the trial's later half.
 *
 * The miss rate without queueing is that of the histories that returned to a set beyond its limit.
 * The queue forms before thrashing is at its worst, which makes that rate too low, so twice the
 * limit is added as misses. With a limit of 5,000 blocks, and 6,000 of 10,000 such blocks missed,
 * it is (6,000 + 10,000) / (10,000 + 10,000) = 0.8. The trial then fails if more than 0.75 x 0.8 =
 * 60 % of the judged blocks missed. */
static bool has_trial_failed(const struct gv_swap_trial *trial, double judged, double limit,
                             uint32_t ranks)
{
    double unqueued_miss_rate = (trial->beyond_missed + 2 * limit) / (trial->beyond + 2 * limit);
    /* If the engine chooses among ranks, queueing helps only the turns that reach their own. */
    double least_gain = (1 - FAILED_MISS_RATIO) / fmax(ranks, 1);
    return trial->within_missed > (1 - least_gain) * unqueued_miss_rate * judged;
}

/* Add the traffic to the trial. If that completes it, judge it and begin the next one. */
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
    /* Hits and misses become known late, so those in the first half of a trial may date from before
     * it. Only the later half is judged. */
    double judged = fmax(trial->within - TRIAL_LIMITS / 2 * limit, 0);
    trial->within_missed += (double)added[GV_TRAFFIC_WITHIN_MISSED] *
                            fmin(judged / fmax((double)added[GV_TRAFFIC_WITHIN], 1), 1);
    /* A trial starts again without a verdict while nothing is queued for memory. It also does if
     * the limit has fallen by more than a quarter: the misses so far show only that the old limit
     * was too high, and the new one may well prevent them. */
    bool must_restart = gv_swap_backoff_until(swapper->load, worker) != 0 ||
                        gv_contention_of(swapper->load, worker) <= 1 || trial->began_at == 0 ||
                        limit < FAILED_MISS_RATIO * trial->limit;
    if (!must_restart) {
        if (trial->within <= TRIAL_LIMITS * limit) {
            return;
        }
        uint32_t ranks = gv_engine_cache_told(gv_load_cache(swapper->load, worker)).rank_count;
        bool has_failed = has_trial_failed(trial, judged, limit, ranks);
        /* If the last trial passed, queueing does help here, and the cache has more likely shrunk.
         * So the first failure is forgiven, which gives the size estimate time to follow. A backoff
         * after a trial of 100 s lasts about 800 s, and twice as long after each further failure in
         * a row. */
        if (has_failed && !trial->has_passed) {
            double backoff_s = BACKOFF_FACTOR * (now - trial->began_at + 1) * exp2(trial->failures);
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

/* Does it pay to keep paused sessions cached? Their memory is missing from the batch during each
 * pause, and the limit leaves some memory unused during each response. That must cost less than the
 * prefill that it saves. So a response and its pause must take clearly less than `fill_ms`, the
 * time in which the engine prefills its whole cache.
 *
 * At the example engine, the bound is 0.8 x 20 = 16 s. A pause of 3 s and 200 tokens at a TPOT of
 * 20 ms make a turn of 7 s, which pays. With 800 tokens, 19 s do not. */
static bool is_turn_quick(const struct gv_swapper *swapper, uint32_t worker, double fill_ms)
{
    struct gv_service_time service = gv_load_belief(swapper->load, worker).service;
    double response_ms = service.answer_tokens * fmin(service.token_ms, STEP_MAX_MS);
    double pause_ms = 1000 * gv_load_swap_state(swapper->load, worker)->mean_pause_s;
    return pause_ms + response_ms < QUICK_TURN_SHARE * fill_ms;
}

/* The share of a data-parallel rank's limit that its running requests take; 0 for any other worker.
 * It is a lower bound of the contention. Ranks that step together generate hardly a token while one
 * of them prefills. So a burst of sessions fills all their caches before any turn has ended, and
 * the first confirmed miss would come minutes too late.
 *
 * The limit may be too low, so the engine's KV usage, if it reports any, must be above
 * GV_FILLED_SHARE too. Requests of 6,000 blocks at a limit of 5,000 give 1.2, but at a usage of
 * 72 % only 0.72 / 0.9 = 0.8. An old report does no harm, because it can only lower the result. */
static double rank_running_share(const struct gv_swapper *swapper, uint32_t worker, double limit)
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

/* A cache may be larger than stated if the engine has a store, or hits have shown that. */
static bool is_size_known(const struct gv_swapper *swapper, uint32_t worker)
{
    struct gv_load_belief estimate = gv_load_belief(swapper->load, worker);
    struct gv_load_report report = {.has_store = false};
    (void)gv_load_heard(swapper->load, worker, &report);
    bool has_stated_tier =
        gv_engine_cache_told(gv_load_cache(swapper->load, worker)).host_tokens > 0;
    return estimate.is_sized && !estimate.is_unbounded && (!report.has_store || has_stated_tier);
}

void gv_contention_update(const struct gv_swapper *swapper, uint32_t worker,
                          const uint64_t added[GV_TRAFFIC_COUNT], uint64_t wall_ms)
{
    struct gv_swap_state *state = gv_load_swap_state(swapper->load, worker);
    double limit = (double)gv_working_set_bounds(swapper, worker, wall_ms).limit;
    double fill_ms = limit * swapper->block_bytes / gv_load_prefill_speed(swapper->load, worker);
    double kept =
        gv_decay_by_time(state->averaged_at_ms, wall_ms, (uint64_t)(WINDOW_FILLS * fill_ms) + 1);
    bool is_quick = is_turn_quick(swapper, worker, fill_ms);
    double contested = is_quick ? (double)added[GV_TRAFFIC_CONTESTED] : 0;
    state->keeps_sessions =
        is_quick && gv_swap_has_reuse(swapper->load, worker) && is_size_known(swapper, worker);
    double level =
        gv_decay(state->contention, kept, contested / (WINDOW_FILLS * limit) / GV_TOLERATED_SHARE);
    level = fmax(level, rank_running_share(swapper, worker, limit));
    /* Short requests have a smaller share under contention. If what they took before still counted,
     * even the shortest would be queued for a minute. */
    if (level > 1 && state->contention <= 1) {
        state->passing_share = 0;
    }
    run_trial(swapper, worker, added, wall_ms);
    if (gv_tries_now(swapper->tries, wall_ms) < gv_swap_backoff_until(swapper->load, worker)) {
        level = 0;
    } else {
        atomic_store(&state->backoff_until, 0);
    }
    atomic_store_explicit(&state->contention, level, memory_order_relaxed);
}

/* Levels of 0, 1 and 27 give 0, 1 and 1.93. So in a mean, one calm worker outweighs one that
 * thrashes. */
double gv_contention_of(struct gv_load_table *load, uint32_t worker)
{
    double level =
        atomic_load_explicit(&gv_load_swap_state(load, worker)->contention, memory_order_relaxed);
    return 2 * level / (1 + level);
}

bool gv_swap_keeps_sessions(struct gv_load_table *load, uint32_t worker)
{
    return gv_load_swap_state(load, worker)->keeps_sessions;
}

bool gv_swap_is_size_binding(struct gv_load_table *load, uint32_t worker)
{
    return gv_swap_backoff_until(load, worker) == 0 &&
           (!gv_load_belief(load, worker).is_unbounded || gv_contention_of(load, worker) > 1);
}
