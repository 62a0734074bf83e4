/*
 * skipping.h - leaves prefill out where a decode worker of vLLM holds nearly all of the prompt.
 *
 * The decode worker is chosen first. If its cache lacks only a small part of the prompt, computing
 * that part there is faster than calling a prefill worker and fetching its KV cache. The plan then
 * has only the decode leg, at index 0. With SGLang, prefill is never skipped, because its decode
 * workers cannot compute a prompt. Pure; any thread.
 */
#ifndef GV_ROUTING_SKIPPING_H
#define GV_ROUTING_SKIPPING_H

#include "grapevine/routing/placement/placement.h"

/* Prefill is skipped only if the part of the prompt that decode has not cached is at most 1 /
 * GV_SKIPPING_PART of the whole, and at most --pd-skip-prefill-tokens. */
#define GV_SKIPPING_PART 4

struct gv_skipping {
    const struct gv_load_table *load; /* borrowed */
    uint32_t block_bytes;
    uint32_t most_tokens; /* that a decode worker may compute; 0: prefill is never skipped */
};

/** May `plan` skip prefill, provided that its decode worker has cached enough of the prompt? */
bool gv_skipping_is_possible(const struct gv_plan *plan, struct gv_skipping skipping);

/** Remove the prefill leg from `plan` if the worker that `decode` has chosen has cached enough of
 * the prompt, and return whether it was removed. gv_skipping_is_possible() must hold. */
bool gv_skipping_apply(struct gv_plan *plan, struct gv_skipping skipping,
                       const struct gv_decision *decode);

/** Remove the prefill leg from `plan`, which has two legs, whatever is cached. */
void gv_skipping_force(struct gv_plan *plan);

/** Put the prefill leg back into `plan`, if gv_skipping_apply() has removed it. */
void gv_skipping_undo(struct gv_plan *plan);

#endif
