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
/* A span stands for many steps, so it may weigh more. It still takes three to fall behind. */
#define SPAN_WEIGHT_MAX (GV_PACE_SAMPLES / 3)
/* The sums over spans decay within this time of waiting. If prefills become dearer at all workers,
 * the sums have followed before any worker has been behind for a window. */
#define SPAN_MEMORY_MS (GV_PACE_WINDOW_MS / 2.0)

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

static void put(struct gv_pace *pace, const struct gv_pace_sample *sample, uint64_t weight,
                uint64_t now_ms)
{
    for (uint64_t i = 0; i < weight; i++) {
        pace->samples[pace->count++ % GV_PACE_SAMPLES] = *sample;
        pace->added_at_ms = now_ms;
    }
}

static void expire(struct gv_pace *pace, uint64_t now_ms)
{
    if (has_expired(pace, now_ms)) {
        pace->count = 0;
        pace->behind_since_ms = 0;
        pace->slow_ratio = 0;
    }
}

void gv_pace_add(struct gv_pace *pace, const struct gv_pace_sample *sample, uint64_t now_ms)
{
    expire(pace, now_ms);
    /* A slow worker completes few responses, so a sample also stands for the intervals without one.
     */
    uint64_t weight =
        pace->count < GV_PACE_SAMPLES ? 1 : (now_ms - pace->added_at_ms) / INTERVAL_MS;
    put(pace, sample, weight < 1 ? 1 : weight < WEIGHT_MAX ? weight : WEIGHT_MAX, now_ms);
}

static bool knows_prefill(const struct gv_pace *pace, uint64_t now_ms)
{
    return pace->prefilled_tokens >= GV_ENOUGH_TOKENS &&
           now_ms < pace->spanned_at_ms + GV_PACE_MEMORY_MS;
}

void gv_pace_add_span(struct gv_pace *pace, const struct gv_pace_span *span, uint64_t now_ms)
{
    expire(pace, now_ms);
    double ms = fmax(span->waited_ms, span->least_ms);
    double kept = now_ms < pace->spanned_at_ms + GV_PACE_MEMORY_MS ? exp(-ms / SPAN_MEMORY_MS) : 0;
    pace->prefill_ms = pace->prefill_ms * kept + ms;
    pace->prefilled_tokens = pace->prefilled_tokens * kept + span->prefilled_tokens;
    pace->context_byte_ms = pace->context_byte_ms * kept + ms * span->context_bytes;
    pace->spanned_at_ms = now_ms;
    bool is_slow = pace->slow_ratio > 0;
    struct gv_pace_sample sample = {
        .us = (float)(1000 * (span->is_broken ? span->total_ms : span->waited_ms) / span->steps),
        .batch = (float)span->batch,
        .context_bytes = (float)span->context_bytes,
        .is_upper_bound = span->is_upper_bound || (span->is_broken && !is_slow),
        .prefilled_tokens =
            (float)((span->prefilled_tokens + span->unfinished_tokens) / span->steps)};
    /* Timed steps are the better samples, so a span stands only for the time since the last. */
    double gap_ms = fmin(span->waited_ms, (double)(now_ms - pace->added_at_ms));
    uint64_t weight = ((uint64_t)gap_ms + INTERVAL_MS / 2) / INTERVAL_MS;
    weight = weight < SPAN_WEIGHT_MAX ? weight : SPAN_WEIGHT_MAX;
    /* A broken span would outweigh the steps that were timed in its breaks. Where responses are too
     * short for that, it still bounds the steps, so that other workers can be judged, and shows a
     * recovery. */
    bool is_needed =
        span->is_sample && (!span->is_broken || is_slow || pace->count < GV_PACE_SAMPLES);
    put(pace, &sample, is_needed ? weight : 0, now_ms);
}

bool gv_pace_is_known(const struct gv_pace *pace, uint64_t now_ms)
{
    return pace->count >= GV_PACE_SAMPLES && !has_expired(pace, now_ms);
}

bool gv_pace_is_peer(const struct gv_pace *pace, uint64_t now_ms)
{
    return pace->slow_ratio <= 0 && (gv_pace_is_known(pace, now_ms) || knows_prefill(pace, now_ms));
}

/* Insert `value` into the `count` ascending numbers of `sorted`. */
static void insert(double *sorted, uint32_t count, double value)
{
    for (; count > 0 && sorted[count - 1] > value; count--) {
        sorted[count] = sorted[count - 1];
    }
    sorted[count] = value;
}

/* The longest time that `peer` could need for the prefill in `sample`. At worst, a token's time
 * grows with its context. */
static double prefill_us(const struct gv_pace *peer, const struct gv_pace_sample *sample,
                         uint64_t now_ms)
{
    if (!knows_prefill(peer, now_ms)) {
        return INFINITY;
    }
    double scale = fmax(sample->context_bytes * peer->prefill_ms / peer->context_byte_ms, 1);
    return 1000 * peer->prefill_ms / peer->prefilled_tokens * sample->prefilled_tokens * scale;
}

/* The same for all the work of `sample`. A smaller step is not assumed to be quicker. */
static double expected_us(const struct gv_pace *peer, const struct gv_pace_sample *sample,
                          uint64_t now_ms)
{
    double prefill = sample->prefilled_tokens > 0 ? prefill_us(peer, sample, now_ms) : 0;
    if (sample->batch <= 0) {
        return prefill;
    }
    double sorted[GV_PACE_SAMPLES];
    uint32_t count = 0;
    for (uint32_t i = 0; i < GV_PACE_SAMPLES && i < peer->count; i++) {
        const struct gv_pace_sample *seen = &peer->samples[i];
        double work = sample->batch * fmax(sample->context_bytes / seen->context_bytes, 1);
        double us =
            (seen->us + JITTER_US) * fmax((FIXED_WORK + work) / (FIXED_WORK + seen->batch), 1);
        /* A peer's span has charged all of its time to the steps, and again to the prefill. */
        if (seen->batch > 0) {
            insert(sorted, count++, seen->prefilled_tokens > 0 ? fmax(us, prefill) : us + prefill);
        }
    }
    return count > WEIGHT_MAX && !has_expired(peer, now_ms) ? sorted[count / 2] : (double)INFINITY;
}

static double ratio_to(const struct gv_pace *pace, const struct gv_pace *peer, uint64_t now_ms)
{
    double sorted[GV_PACE_SAMPLES];
    for (uint32_t i = 0; i < GV_PACE_SAMPLES; i++) {
        const struct gv_pace_sample *sample = &pace->samples[i];
        insert(sorted, i,
               sample->is_upper_bound ? 0 : sample->us / expected_us(peer, sample, now_ms));
    }
    return sorted[GV_PACE_SAMPLES / 4];
}

void gv_pace_judge(struct gv_pace *pace, const struct gv_pace *const *peers, uint32_t peer_count,
                   bool has_foreign_load, uint64_t now_ms)
{
    GV_ASSERT(peer_count <= GV_PACE_PEERS_MAX);
    double sorted[GV_PACE_PEERS_MAX] = {0};
    for (uint32_t i = 0; i < peer_count && gv_pace_is_known(pace, now_ms); i++) {
        insert(sorted, i, ratio_to(pace, peers[i], now_ms));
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
