/*
 * plan_builder.h - makes the plan of a request (routing/placement/plan.h): resolves the name of its
 * model, decides between one worker and a pair, and hashes the prompt. Any thread.
 */
#ifndef GV_PROXY_PLAN_BUILDER_H
#define GV_PROXY_PLAN_BUILDER_H

#include "grapevine/api/prompt.h"
#include "grapevine/proxy/proxy.h"

struct gv_name_rule;

/**
 * Make the plan of a request whose `prompt` was read from `body`. The slices of the prompt are
 * borrowed; its text and a model outside of `body` for the call only. On GV_OK the plan must be
 * given to gv_plan_deinit().
 *
 * Errors: GV_EINVAL with `*problem`: an impossible model name, no model while the workers serve
 * different ones, or an API that a prefill/decode pair cannot serve. GV_ENOMEM.
 */
GV_MUST_USE enum gv_err gv_plan_make(struct gv_plan *plan, const struct gv_proxy_shared *shared,
                                     const struct gv_registry_view *view, enum gv_api api,
                                     const struct gv_prompt *prompt, struct gv_slice body,
                                     enum gv_problem *problem);

/** The rule for the model `name` of a request, or for its base if it is "base:adapter" and no model
 * of its own, or else that of a pattern. NULL: there is none. Borrowed from the view. */
const struct gv_name_rule *gv_plan_find_rule(const struct gv_proxy_shared *shared,
                                             const struct gv_registry_view *view,
                                             struct gv_slice name);

/** Can a pair serve the request as it was planned? Engines do not report these cases: they would
 * wait forever, or answer in part. Returns GV_PROBLEM_NONE, or the error for the client, explained
 * in `detail`. */
enum gv_problem gv_plan_check_pair(const struct gv_plan *plan, const struct gv_config *config,
                                   const struct gv_prompt *prompt,
                                   char detail[GV_PROMPT_DETAIL_BYTES]);

void gv_plan_deinit(struct gv_plan *plan);

/** Does the name of its model matter to a request? It does if there are rules for names, or several
 * models, with workers or without. */
bool gv_plan_needs_model(const struct gv_proxy_shared *shared, const struct gv_registry_view *view);

/** Copy the name of the model, so that the body can be freed before the plan. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_plan_own_model(struct gv_plan *plan);

/** The error for the client when a leg of `plan` was not placed; else GV_PROBLEM_NONE. */
enum gv_problem gv_plan_problem(const struct gv_plan *plan, enum gv_pick_result result);

#endif
