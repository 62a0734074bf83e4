/*
 * attribution.h - why did an engine compute a prompt token? Each one gets one cause.
 *
 * The causes extend the classes of cache misses: compulsory (new), capacity (evicted), and those of
 * placement and of the client. A prompt is divided into stretches, any of which may be empty:
 *
 *     |-- cached --|-- held --|------ seen ------|---- changed ----|--- new ---|
 *       the engine   the tries   another worker     the session has    no worker
 *       says so      expected    holds it, or one   sent it before,    has had it
 *                    it here     has lost it        with another prefix
 *
 * provenance.c finds the third and the fourth when the request is sent, from the tries and from
 * their longer memory (sightings.h). attribution.c divides the engine's count when it has ended.
 *
 * An evicted stretch has a stack distance (Mattson et al., 1970), which is the size of the smallest
 * LRU cache that would have kept it. From that follow the hits of larger caches.
 *
 * This is bookkeeping: nothing here changes a decision. Pure; any thread.
 */
#ifndef GV_ROUTING_ATTRIBUTION_H
#define GV_ROUTING_ATTRIBUTION_H

#include "grapevine/routing/placement/placement.h"

/* The larger caches whose hits are predicted. */
#define GV_LARGER_CACHES 3
struct gv_larger_cache {
    double factor;
    const char *name;
};
extern const struct gv_larger_cache gv_larger_caches[GV_LARGER_CACHES];

/* What is known of a request besides its prompt. */
struct gv_provenance_query {
    const struct gv_registry_view *view; /* borrowed, as the next */
    const uint32_t *excluded;            /* workers or engines that have failed the request */
    uint32_t excluded_count;
    struct gv_first_hold first_hold;
    bool may_change_key; /* the router, and not only the client, chooses its model or pool */
};

/** Admission has held the request with `decision`. This sets `*first_hold` once. */
void gv_provenance_note_hold(const struct gv_placement *placement,
                             const struct gv_placement_query *query,
                             const struct gv_decision *decision, struct gv_first_hold *first_hold);

/** Set reservation->provenance of the first leg, after gv_placement_pick() and before
 * gv_placement_record(). */
void gv_provenance_trace(const struct gv_placement *placement, const struct gv_plan *plan,
                         const struct gv_provenance_query *query,
                         struct gv_reservation *reservation);

struct gv_attribution {
    uint64_t cached_tokens;
    uint64_t loaded_tokens; /* the part of them that came from a shared store or a peer */
    uint64_t tokens[GV_PREFILL_CAUSE_COUNT]; /* with `cached_tokens`, they add up to the prompt */
    uint64_t
        avoidable_tokens[GV_LARGER_CACHES]; /* computed ones that such a cache would have had */
    enum gv_prefill_cause cause; /* of the most tokens that were not new; NEW: there are none */
    uint32_t age_s;              /* of evicted tokens: the time since their last use */
    uint32_t change_bytes;       /* of changed ones: the change is within so many of its section */
    uint32_t block_tokens;       /* the size of the engine's blocks; 0: unknown */
    bool is_estimated;           /* `cached_tokens` is the prediction of the tries */
};

/** Give each token that the first leg has computed a cause. Of `answer`, only the counts of the
 * prompt are read; `prompt_tokens` must be set, if only to an estimate. */
void gv_attribute(const struct gv_placement *placement, const struct gv_plan *plan,
                  const struct gv_reservation *reservation,
                  const struct gv_placement_answer *answer, struct gv_attribution *attribution);

#endif
