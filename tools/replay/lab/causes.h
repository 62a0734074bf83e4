/*
 * causes.h - judges the causes that routers give to computed tokens (routing/attribution/) by the
 * true ones, which follow from the sessions and from what the simulated caches hold. Only for
 * agents, and for engines that do not fail.
 */
#ifndef REPLAY_LAB_CAUSES_H
#define REPLAY_LAB_CAUSES_H

#include "grapevine/routing/attribution/attribution.h"
#include <jansson.h>

struct lab;
struct flight;

/* Sums of tokens. All changes of clients count as GV_PREFILL_CHANGED_MESSAGE, because a simulated
 * prompt has no tools or options. */
struct lab_causes {
    uint64_t said[GV_PREFILL_CAUSE_COUNT], truth[GV_PREFILL_CAUSE_COUNT];
    uint64_t prompt, computed;
    uint64_t right; /* for each request and cause, the smaller of the two counts */
    uint64_t avoidable[GV_LARGER_CACHES];
};

/* The leading tokens of a request's prompt, by where they were. */
struct lab_whereabouts {
    uint64_t on_arrival; /* in any cache, when its first try arrived */
    uint64_t elsewhere;  /* in the cache of another engine, when it was sent */
    uint64_t stray;      /* in its engine, which lost them for no reason */
    uint64_t ever;       /* computed by any engine before */
    uint64_t resent;     /* the length of the session's last prompt, if that was computed */
};

/* For each segment of the corpus, the blocks that any engine has computed. */
struct lab_computed {
    uint32_t *blocks; /* owned */
    size_t count, capacity;
};

/* These do nothing unless lab_options.judges_causes is set. */
void causes_on_arrival(struct lab *lab, struct flight *flight);
void causes_on_submit(struct lab *lab, struct flight *flight);
void causes_on_end(struct lab *lab, const struct flight *flight, const struct gv_attribution *said);

/** The share of computed tokens with the right cause. */
double causes_right_share(const struct lab_causes *causes);
/** The cached share that routers predict for gv_larger_caches[which]. */
double causes_predicted_hits(const struct lab_causes *causes, uint32_t which);
/** A new reference. */
json_t *causes_json(const struct lab_causes *causes);

#endif
