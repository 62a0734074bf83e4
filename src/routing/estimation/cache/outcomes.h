/*
 * outcomes.h - did the engine have the part of a prompt that it was given before?
 *
 * With their default flags, vLLM and SGLang report no cached tokens in a response. A first token
 * that comes far sooner than a prefill could end still shows a hit. A late one shows nothing, since
 * the request may have waited. Such an outcome stays open until the engine's counters next say
 * which share of all prompts it has computed. What exceeds the new parts of these prompts was lost,
 * and an LRU cache loses the longest stack distances first.
 *
 * Shares are compared because a node sees only some of the requests. But the counters also include
 * prompts whose responses are still to come, so a burst of new prompts would look like a loss. A
 * history that should be cached has therefore missed only if the engine has also computed that much
 * more than all nodes expected.
 *
 * A response can end minutes after the engine has looked up its prompt. A loss that began after its
 * first token says nothing about it. Otherwise the hits from before a sudden overload, which have
 * short stack distances, would end as misses and make the cache seem tiny.
 *
 * Private to routing. Any thread, unless noted.
 */
#ifndef GV_ROUTING_OUTCOMES_H
#define GV_ROUTING_OUTCOMES_H

#include "grapevine/routing/admission/admission.h"
#include "grapevine/routing/estimation/load.h"
#include "routing/estimation/cache/outcome_batch.h"

/* A hit has at least this share of what could be cached, and a miss lacks as much. */
#define NEARLY_ALL 0.75

enum gv_cache_finding {
    GV_FOUND_UNCLEAR = 0,
    GV_FOUND_HIT,
    GV_FOUND_MISS,
    GV_FOUND_OPEN
};

/** Record the response to a prompt of `prompt_blocks`. Unless the finding is open, the caller has
 * given it to the estimate of the cache's size. */
void gv_outcomes_add(struct gv_load_table *load, uint32_t worker, uint32_t prompt_blocks,
                     const struct gv_cache_outcome *outcome, enum gv_cache_finding finding);

/** Decide the open outcomes if the engine's counters are new. `now` is a stamp. Called by
 * gv_swap_review(). */
void gv_outcomes_settle(const struct gv_swapper *swapper, uint32_t worker, uint32_t now);

#endif
