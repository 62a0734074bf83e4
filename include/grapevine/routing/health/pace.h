/*
 * pace.h - tell a slow engine from one that has more work than its peers.
 *
 * The mean time per token cannot do that, because it includes the prefills of other requests. So a
 * sample is the time of a decode step while no prompt is queued, or, at a prefill worker, of one
 * prefill. Each is compared with the longest time that a peer could need for the same batch and
 * context. Interference only makes samples slower, so the worker's lower quartile counts,
 * against the peer's median.
 *
 * While prompts wait without a break, spans (prompt_wait.h) fill the gaps between these samples. A
 * span is a mean step with its share of the prefill, for which it is allowed the peer's time as
 * well.
 *
 * A worker is slow when it has taken GV_PACE_SLOW_RATIO times as long as most of its peers for
 * GV_PACE_WINDOW_MS, and newer samples have confirmed that. It is slow until the ratio is below
 * GV_NOISE_FACTOR.
 *
 * Pure: the caller passes the time in.
 */
#ifndef GV_ROUTING_PACE_H
#define GV_ROUTING_PACE_H

#include <stdbool.h>
#include <stdint.h>

#define GV_PACE_SAMPLES    16u    /* are kept, and needed for a comparison */
#define GV_PACE_WINDOW_MS  16000u /* a busy worker's samples are replaced within this time */
#define GV_PACE_PEERS_MAX  3u     /* the fewest among which one odd peer is outvoted */
#define GV_PACE_SLOW_RATIO 2.0
/* So many newer samples would have moved the lower quartile if they were quick. */
#define GV_PACE_CONFIRMATIONS (GV_PACE_SAMPLES / 4 + 1)
/* A slow worker may get no request that would show its recovery, so its samples expire. */
#define GV_PACE_MEMORY_MS 300000u

/* `us` and `context_bytes` are at least 1. `batch` is 0 in the span of a prefill worker. */
struct gv_pace_sample {
    float us;
    float batch;            /* requests in the step; for a prefill, its length in typical steps */
    float context_bytes;    /* the mean length of their prompts */
    bool is_upper_bound;    /* `us` may include waiting, so it is no evidence against the worker */
    float prefilled_tokens; /* by the engine's counter, if the sample is a span */
};

/* The time for which prompts waited between two of an engine's reports, and what it did. */
struct gv_pace_span {
    double waited_ms;
    double total_ms; /* with the breaks */
    double least_ms; /* that its prefills must have taken, even if no node saw them wait */
    double prefilled_tokens;
    double unfinished_tokens; /* counted earlier, but perhaps computed now */
    double steps;             /* at least 1 */
    double batch;             /* 0: a prefill worker, which has no decode steps */
    double context_bytes;
    bool is_sample; /* otherwise it only shows what a prefill costs, for judging other workers */
    bool is_broken; /* it has generated tokens in the breaks too, which would excuse the wait */
    bool is_upper_bound;
};

/* The state for one worker; zeroed memory is its start. */
struct gv_pace {
    struct gv_pace_sample samples[GV_PACE_SAMPLES]; /* a ring */
    uint64_t count;                                 /* all samples that were added */
    uint64_t added_at_ms;
    uint64_t behind_since_ms; /* 0: it keeps up with its peers */
    uint64_t behind_count;    /* `count` at that time */
    double slow_ratio;        /* 0: it is not slow */
    /* Decaying sums over its spans. */
    double prefill_ms, prefilled_tokens, context_byte_ms;
    uint64_t spanned_at_ms;
};

/** Should a sample be added now? */
bool gv_pace_is_due(const struct gv_pace *pace, uint64_t now_ms);
void gv_pace_add(struct gv_pace *pace, const struct gv_pace_sample *sample, uint64_t now_ms);
void gv_pace_add_span(struct gv_pace *pace, const struct gv_pace_span *span, uint64_t now_ms);

/** Are there enough recent samples to judge the worker? */
bool gv_pace_is_known(const struct gv_pace *pace, uint64_t now_ms);
/** Can other workers be judged by it? A prefill worker may know its prefills by spans alone. */
bool gv_pace_is_peer(const struct gv_pace *pace, uint64_t now_ms);

/** Update `slow_ratio` against up to GV_PACE_PEERS_MAX peers; see gv_pace_is_peer().
 * `has_foreign_load`: the engine has requests that this node does not know, as in a partition.
 * Their prefills may be in the samples, so the worker does not become slow. */
void gv_pace_judge(struct gv_pace *pace, const struct gv_pace *const *peers, uint32_t peer_count,
                   bool has_foreign_load, uint64_t now_ms);

/** Can the wait for one of `slots` make a response seem slow, at an engine with `requests`? */
bool gv_pace_is_distorted(double requests, uint32_t slots);

#endif
