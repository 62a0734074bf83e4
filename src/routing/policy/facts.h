/*
 * facts.h - collect what is known of the eligible workers, before a policy chooses among them.
 *
 * The arrays of a decision lie in one block of scratch memory. There are two sets of facts: of all
 * eligible workers, and of those that are left when the overloaded ones are not offered.
 *
 * Private to routing. Any thread; the memory belongs to one decision.
 */
#ifndef GV_ROUTING_FACTS_H
#define GV_ROUTING_FACTS_H

#include "routing/policy/policy_internal.h"

struct gv_facts_memory {
    struct gv_policy_facts all;
    struct gv_policy_facts kept;           /* set by gv_facts_keep(), like the next three */
    const struct gv_worker **kept_workers; /* as in request->eligible */
    uint32_t *kept_places;                 /* in `all` */
    uint32_t kept_count;
    struct gv_service_time *speeds;      /* gv_policy_facts.service points here */
    bool has_tiers;                      /* tier_depths is filled */
    uint32_t *tier_depths[GV_TIER_DISK]; /* leading blocks in each tier or a nearer one */
};

/** How much scratch memory a decision about `count` workers needs. */
size_t gv_facts_bytes(uint32_t count);

/** Place the arrays in a block of gv_facts_bytes(). */
void gv_facts_lay_out(struct gv_facts_memory *memory, void *block, uint32_t count);

/** Collect the facts about request->eligible in memory->all. */
void gv_facts_collect(const struct gv_policy *policy, const struct gv_policy_request *request,
                      struct gv_facts_memory *memory);

/** Divide what the worker at `place` holds of the prompt by tier. */
void gv_facts_tier_bytes(const struct gv_facts_memory *memory, uint32_t place, uint32_t block_bytes,
                         uint64_t bytes[GV_TIER_COUNT]);

/** Copy the facts about the workers that have room (gv_policy_has_room()) to memory->kept. */
void gv_facts_keep(struct gv_facts_memory *memory, const struct gv_policy_request *request,
                   uint64_t load_limit);

#endif
