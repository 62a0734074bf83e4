/*
 * speed.h - an engine's recent speed, and whether it is slow or only has more work than its peers.
 *
 * A *span* is a few seconds in which a worker had requests, with the tokens that it has prefilled
 * and generated meanwhile. The engine's counters give them, including cache misses that no node
 * expected. Without counters, the responses of all nodes give the time per token. Loads, counters
 * and responses are shared, so a node that sends nothing reaches the same verdict.
 *
 * Each span is compared with the longest time that a peer could need for the same work. A worker is
 * slow when it has taken GV_SPEED_SLOW_RATIO times as long as most peers, does so again after
 * GV_SPEED_WINDOW_MS and GV_SPEED_SLOW_SPANS, and was never below GV_NOISE_FACTOR in between. It
 * has recovered after GV_SPEED_QUICK_SPANS below that factor.
 *
 * Pure: the caller passes the time in.
 */
#ifndef GV_ROUTING_SPEED_H
#define GV_ROUTING_SPEED_H

#include "grapevine/routing/estimation/load.h"

#define GV_SPEED_SPAN_MS     2000u /* at least, so that the delay of a report matters little */
#define GV_SPEED_WINDOW_MS   16000u
#define GV_SPEED_SLOW_RATIO  2.0
#define GV_SPEED_SLOW_SPANS  3u
#define GV_SPEED_QUICK_SPANS 2u
#define GV_SPEED_PEERS_MAX   3u /* the fewest among which one odd peer is outvoted */
/* A worker that is behind its peers is polled this often. */
#define GV_SPEED_POLL_MS (GV_SPEED_WINDOW_MS / 4)
/* A slow worker may get no request that would show its recovery, so its samples expire. */
#define GV_SPEED_MEMORY_MS 300000u

/* What the cluster knows of a worker at one moment. */
struct gv_speed_facts {
    uint32_t requests;
    uint32_t batch_limit;
    bool has_prompts;    /* a request is known to wait for its first token */
    bool has_unstreamed; /* a request does not show when its prefill ends */
    bool generates;      /* it is no prefill worker */
    /* Prompts may wait for what no counter shows: a farther tier of the cache, or a busy rank. */
    bool has_hidden_waits;
    double context_tokens; /* the mean length of the requests' prompts */
    double tokens_per_ms;  /* the best prefill speed that nodes have measured */
    struct gv_load_report report;
    struct gv_service_sums responses;
};

struct gv_speed_span {
    double step_ms; /* between two tokens of a request, with prefills; 0 at a prefill worker */
    double batch, context_tokens;
    double prefill_share; /* the most of its time that went into prefill */
    double prefilled_per_ms;
};

/* The span that has not ended yet. Times count only while the worker has requests. */
struct gv_speed_meter {
    struct gv_speed_facts start;
    uint64_t began_at_ms;
    double busy_ms, prompt_ms, request_ms, context_token_ms;
    double steady_ms;         /* between two steps that both found requests */
    double unfinished_tokens; /* counted before it, but perhaps computed in it */
    bool has_unstreamed, was_held_up;
};

/* The state for one worker; zeroed memory is its start. */
struct gv_speed {
    struct gv_speed_meter meter;
    uint64_t stepped_at_ms;
    uint64_t busy_since_ms; /* 0: it has no request */
    uint32_t counted;       /* the sum of its counters at the last step */
    uint32_t prefilled;     /* one of them */
    bool has_run;           /* it has ever reported a running request */
    /* The worker is judged by its last span, and its peers by the moving average. */
    struct gv_speed_span last, mean;
    bool is_ambiguous; /* `last` may include waiting, so it is no evidence against the worker */
    uint64_t span_count, spanned_at_ms;
    /* Since when the spans contradict the verdict, or 0, and the spans before these. */
    uint64_t doubted_since_ms, agreed_count;
    double slow_ratio; /* 0: it is not slow */
};

/** Call this several times a second. Returns true if a span has ended. */
bool gv_speed_step(struct gv_speed *speed, const struct gv_speed_facts *facts, uint64_t now_ms);

/** Has a span ended within GV_SPEED_MEMORY_MS? */
bool gv_speed_is_known(const struct gv_speed *speed, uint64_t now_ms);

/** Update `slow_ratio` against up to GV_SPEED_PEERS_MAX peers whose speed is known. `is_avoided`:
 * the worker gets no requests because its responses were slow, so no further span can be awaited.
 */
void gv_speed_judge(struct gv_speed *speed, const struct gv_speed *const *peers,
                    uint32_t peer_count, bool is_avoided, uint64_t now_ms);

#endif
