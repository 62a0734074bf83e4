/*
 * pace.h - tell a slow engine from one that has more work than its peers.
 *
 * The mean time per token cannot do that, because it includes the prefills of other requests. So a
 * sample is the time of a decode step while no prompt is queued, or, at a prefill worker, of one
 * prefill. Each is compared with the longest time that a peer could need for the same batch and
 * context. Interference only makes samples slower, so the worker's lower quartile counts,
 * against the peer's median.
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

/* All numbers are at least 1. */
struct gv_pace_sample {
    float us;
    float batch;         /* requests in the step; for a prefill, its length in typical steps */
    float context_bytes; /* the mean length of their prompts */
    bool is_upper_bound; /* `us` may include waiting, so it is no evidence against the worker */
};

/* The state for one worker; zeroed memory is its start. */
struct gv_pace {
    struct gv_pace_sample samples[GV_PACE_SAMPLES]; /* a ring */
    uint64_t count;                                 /* all samples that were added */
    uint64_t added_at_ms;
    uint64_t behind_since_ms; /* 0: it keeps up with its peers */
    uint64_t behind_count;    /* `count` at that time */
    double slow_ratio;        /* 0: it is not slow */
};

/** Should a sample be added now? */
bool gv_pace_is_due(const struct gv_pace *pace, uint64_t now_ms);
void gv_pace_add(struct gv_pace *pace, const struct gv_pace_sample *sample, uint64_t now_ms);

/** Are there enough recent samples for a comparison? */
bool gv_pace_is_known(const struct gv_pace *pace, uint64_t now_ms);

/** Update `slow_ratio` against up to GV_PACE_PEERS_MAX peers whose pace is known.
 * `has_foreign_load`: the engine has requests that this node does not know, as in a partition.
 * Their prefills may be in the samples, so the worker does not become slow. */
void gv_pace_judge(struct gv_pace *pace, const struct gv_pace *const *peers, uint32_t peer_count,
                   bool has_foreign_load, uint64_t now_ms);

/** Can the wait for one of `slots` make a response seem slow, at an engine with `requests`? */
bool gv_pace_is_distorted(double requests, uint32_t slots);

#endif
