/*
 * knowledge.h - what our routers know of the engines' caches, by the product's own means
 * (grapevine/routing/engine_cache.h and src/kvevents/kv_blocks.h).
 *
 *     told       the capacity that engines report, right or wrong
 *     answers    and the cached tokens in their answers
 *     events     and their KV cache events
 *     truth      what their caches hold at this moment, and what is being added: no router can know
 *                it, so this is what the others are measured by
 */
#ifndef REPLAY_LAB_KNOWLEDGE_H
#define REPLAY_LAB_KNOWLEDGE_H

#include "grapevine/routing/load.h"
#include "grapevine/routing/tries.h"
#include "kvevents/kv_backlog.h"
#include "kvevents/kv_blocks.h"
#include "lab.h"

/* The events of one engine. The cache of the engine calls back into it. */
struct lab_listener {
    struct gv_kv_blocks blocks;
    struct gv_kv_backlog backlog;
    struct gv_cache_events events; /* the last conclusion */
    bool has_queue;                /* by the engine's last report */
    uint64_t *wall_ms;             /* borrowed: the present time */
    bool is_emptied;               /* nothing is left since the last conclusion */
};

/* What a router stores of a request, to compare it with the answer. */
struct lab_recall {
    bool is_checkable; /* no prompt was queued at the engine */
    bool is_known;     /* the engine was given a part of the prompt before */
    struct gv_tries_recall part;
    uint64_t prompt; /* its last fingerprint */
    uint64_t predicted_tokens;
    uint64_t sent_wall_ms;
};

/** Follow the events of an engine. `listener` must not move. */
void lab_listener_open(struct lab_listener *listener, struct lab_engine *engine, uint64_t *wall_ms);
void lab_listener_close(struct lab_listener *listener, struct lab_engine *engine);

/** Evict what the engine has dropped. Returns how many operations are to be published. */
uint32_t lab_listener_conclude(struct lab_listener *listener, struct gv_tries *tries,
                               const char *key, uint32_t engine, struct gv_operation *operations,
                               uint32_t max);

/** Compare an answer with what was expected. true: the engine has lost its cache; `operation` is
 * applied and to be published. */
bool lab_recall_compare(const struct lab_recall *recall, const struct lab_progress *answer,
                        struct gv_load_table *load, struct gv_tries *tries,
                        struct gv_operation *operation);

/* The prompts that each engine has been sent and has not computed yet. One that is sent again,
 * because an engine or router has failed, counts at its last engine alone. */
struct lab_pending {
    const struct corpus *corpus; /* borrowed */
    uint32_t *next;              /* owned; by prompt: the next one of the same engine; LAB_NONE */
    uint32_t *engine;            /* owned; by prompt: where it is pending; LAB_NONE */
    uint32_t first[LAB_ENGINES_MAX];
};

/** false: out of memory. */
bool lab_pending_init(struct lab_pending *pending, const struct corpus *corpus);
void lab_pending_deinit(struct lab_pending *pending);
void lab_pending_add(struct lab_pending *pending, uint32_t engine,
                     const struct corpus_prompt *prompt);
/** Nothing happens if it is not there. */
void lab_pending_remove(struct lab_pending *pending, uint32_t engine,
                        const struct corpus_prompt *prompt);

/** The leading blocks of a prompt that an engine has, or will have when it comes to the prompt. */
uint32_t lab_truth(const struct lab_pending *pending, const struct lab_engine *engine,
                   uint32_t number, const struct corpus_prompt *prompt);

#endif
