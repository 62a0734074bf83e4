/* pace.c - see pace.h. */
#include "grapevine/routing/health/pace.h"

#include "grapevine/base/assert.h"
#include "grapevine/routing/estimation/sampling.h"

/* A step reads the weights once, whatever its batch. That is assumed to take as long as the work
 * for this many requests. On a GPU it is far more, which favours the worker with the larger batch.
 * If it is only half as many, the error is still below GV_PACE_SLOW_RATIO. */
#define FIXED_WORK  4.0
#define JITTER_US   1000.0 /* the resolution of event loops' timers */
#define INTERVAL_MS (GV_PACE_WINDOW_MS / GV_PACE_SAMPLES)
#define WEIGHT_MAX  (GV_PACE_SAMPLES / 4 - 1) /* no single sample decides a quartile */

static bool has_expired(const struct gv_pace *pace, uint64_t now_ms)
{
    return now_ms >= pace->added_at_ms + GV_PACE_MEMORY_MS;
}

/* Queued requests count as part of the batch, which allows for most of their wait. */
bool gv_pace_is_distorted(double requests, uint32_t slots)
{
    return requests / slots > GV_NOISE_FACTOR * (FIXED_WORK + requests) / (FIXED_WORK + slots);
}

bool gv_pace_is_due(const struct gv_pace *pace, uint64_t now_ms)
{
    return pace->count < GV_PACE_SAMPLES || now_ms >= pace->added_at_ms + INTERVAL_MS;
}

void gv_pace_add(struct gv_pace *pace, const struct gv_pace_sample *sample, uint64_t now_ms)
{
    if (has_expired(pace, now_ms)) {
        *pace = (struct gv_pace){.count = 0};
    }
    /* A slow worker completes few responses, so a sample also stands for the intervals without one.
     */
    uint64_t weight =
        pace->count < GV_PACE_SAMPLES ? 1 : (now_ms - pace->added_at_ms) / INTERVAL_MS;
    for (uint64_t i = 0; i == 0 || (i < weight && i < WEIGHT_MAX); i++) {
        pace->samples[pace->count++ % GV_PACE_SAMPLES] = *sample;
    }
    pace->added_at_ms = now_ms;
}

bool gv_pace_is_known(const struct gv_pace *pace, uint64_t now_ms)
{
    return pace->count >= GV_PACE_SAMPLES && !has_expired(pace, now_ms);
}

/* Insert `value` into the `count` ascending numbers of `sorted`. */
static void insert(double *sorted, uint32_t count, double value)
{
    for (; count > 0 && sorted[count - 1] > value; count--) {
        sorted[count] = sorted[count - 1];
    }
    sorted[count] = value;
}

/* The longest time that `peer` could need for the work of `sample`. Less work is not assumed to be
 * quicker. */
static double expected_us(const struct gv_pace *peer, const struct gv_pace_sample *sample)
{
    double sorted[GV_PACE_SAMPLES];
    for (uint32_t i = 0; i < GV_PACE_SAMPLES; i++) {
        const struct gv_pace_sample *seen = &peer->samples[i];
        double work = sample->batch * fmax(sample->context_bytes / seen->context_bytes, 1);
        double scale = fmax((FIXED_WORK + work) / (FIXED_WORK + seen->batch), 1);
        insert(sorted, i, (seen->us + JITTER_US) * scale);
    }
    return sorted[GV_PACE_SAMPLES / 2];
}

static double ratio_to(const struct gv_pace *pace, const struct gv_pace *peer)
{
    double sorted[GV_PACE_SAMPLES];
    for (uint32_t i = 0; i < GV_PACE_SAMPLES; i++) {
        const struct gv_pace_sample *sample = &pace->samples[i];
        insert(sorted, i, sample->is_upper_bound ? 0 : sample->us / expected_us(peer, sample));
    }
    return sorted[GV_PACE_SAMPLES / 4];
}

void gv_pace_judge(struct gv_pace *pace, const struct gv_pace *const *peers, uint32_t peer_count,
                   bool has_foreign_load, uint64_t now_ms)
{
    GV_ASSERT(peer_count <= GV_PACE_PEERS_MAX);
    double sorted[GV_PACE_PEERS_MAX] = {0};
    for (uint32_t i = 0; i < peer_count && gv_pace_is_known(pace, now_ms); i++) {
        insert(sorted, i, ratio_to(pace, peers[i]));
    }
    double ratio = peer_count > 0 ? sorted[(peer_count - 1) / 2] : 0;
    bool was_slow = pace->slow_ratio > 0;
    if (ratio < (was_slow ? GV_NOISE_FACTOR : GV_PACE_SLOW_RATIO)) {
        pace->behind_since_ms = 0;
        pace->slow_ratio = 0;
    } else if (has_foreign_load && !was_slow) {
        *pace = (struct gv_pace){.count = 0};
    } else if (pace->behind_since_ms == 0) {
        pace->behind_since_ms = now_ms;
        pace->behind_count = pace->count;
    } else if (now_ms >= pace->behind_since_ms + GV_PACE_WINDOW_MS &&
               pace->count >= pace->behind_count + GV_PACE_CONFIRMATIONS) {
        pace->slow_ratio = gv_round_to_level(ratio);
    }
}
