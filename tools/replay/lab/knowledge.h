/*
 * knowledge.h - what our routers know of the engines' caches, by the product's own means
 * (grapevine/routing/estimation/estimator.h and src/kvevents/kv_follower.h).
 *
 *     told       the capacity that engines report, right or wrong
 *     answers    and the cached tokens in their answers
 *     counters   or, in place of those, their sums in the engines' reports
 *     events     answers, and KV cache events
 *     truth      what their caches hold at this moment, and what is being added: no router can know
 *                it, so this is what the others are measured by
 */
#ifndef REPLAY_LAB_KNOWLEDGE_H
#define REPLAY_LAB_KNOWLEDGE_H

#include "kvevents/kv_follower.h"
#include "lab.h"

/* The events of one engine. The cache of the engine calls back into it. */
struct lab_listener {
    struct gv_kv_follower follower; /* its stream has no socket */
    const uint64_t *wall_ms;        /* borrowed: the present time */
};

/** Follow the events of an engine or rank, whose index is `number`. `listener` must not move. */
void lab_listener_open(struct lab_listener *listener, struct lab_engine *engine, uint32_t number,
                       const uint64_t *wall_ms);
void lab_listener_close(struct lab_listener *listener, struct lab_engine *engine);

/** The router `node` acts on the events so far. */
void lab_listener_conclude(struct lab_listener *listener, const struct gv_kv_listener_options *node,
                           uint64_t now_ms);

/* A prompt that an engine has been sent and has not computed yet. gv_list_remove() ends that. */
struct lab_pending {
    struct gv_list link;
    const struct corpus_prompt *prompt; /* borrowed */
};

struct lab_truth {
    const struct corpus *corpus; /* borrowed, as the next two */
    const struct lab_engine *engines;
    const struct corpus_prompt *prompt;      /* that is being placed; the caller sets it */
    struct gv_list pending[LAB_ENGINES_MAX]; /* by target; of borrowed struct lab_pending */
    uint32_t held[LAB_ENGINES_MAX];
};

/** `truth` must not move afterwards. */
void lab_truth_init(struct lab_truth *truth, const struct lab_context *context);
void lab_truth_add(struct lab_truth *truth, uint32_t target, const struct corpus_prompt *prompt,
                   struct lab_pending *pending);

/** For a placement's query, whose owner is the truth: the leading blocks of the prompt that each
 * worker has, or will have when it comes to the prompt. */
const uint32_t *lab_truth_find_held(void *owner, const struct gv_worker *const *workers,
                                    uint32_t count);

#endif
