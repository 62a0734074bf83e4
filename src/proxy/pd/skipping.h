/*
 * skipping.h - leaves prefill out where a decode worker of vLLM holds nearly all of the prompt.
 *
 * The decode worker is chosen first. If it lacks little, it computes that sooner than a prefill
 * worker is asked and its KV cache fetched; the plan then has the decode leg alone, in the place of
 * the first. A decode worker of SGLang cannot compute a prompt. Any thread.
 */
#ifndef GV_PROXY_SKIPPING_H
#define GV_PROXY_SKIPPING_H

#include "grapevine/proxy/proxy.h"

/* Decode may lack at most this part of the prompt, and at most --pd-skip-prefill-tokens. */
#define GV_SKIPPING_PART 4

/** Does it depend on the decode worker whether this plan needs prefill? */
bool gv_skipping_is_possible(const struct gv_plan *plan, const struct gv_config *config);

/** Leave prefill out of such a plan if the worker of `decode` holds enough. true: it is left out.
 */
bool gv_skipping_apply(struct gv_plan *plan, const struct gv_proxy_shared *shared,
                       const struct gv_decision *decode);

/** Give the plan both legs again, if gv_skipping_apply() has taken one. */
void gv_skipping_undo(struct gv_plan *plan);

#endif
