/*
 * plan_builder.h - makes the plan of a request (routing/placement/plan.h): resolves the name of its
 * model, finds the pools that serve it, and hashes the prompt. Any thread.
 */
#ifndef GV_PROXY_PLAN_BUILDER_H
#define GV_PROXY_PLAN_BUILDER_H

#include "grapevine/api/prompt.h"
#include "grapevine/proxy/proxy.h"

struct gv_name_rule;

/**
 * Make the plan of a request whose `prompt` was read from `body`. The plan may point into `body`.
 * The text of the prompt, and a model name that lies outside `body`, need to be valid only during
 * the call. On GV_OK the plan must be given to gv_plan_deinit().
 *
 * Errors: GV_EINVAL with `*problem`: an impossible model name, no model while the workers serve
 * different ones, or an API that a prefill/decode pair cannot serve. GV_ENOMEM.
 */
GV_MUST_USE enum gv_err gv_plan_make(struct gv_plan *plan, const struct gv_proxy_shared *shared,
                                     const struct gv_registry_view *view, enum gv_api api,
                                     const struct gv_prompt *prompt, struct gv_slice body,
                                     enum gv_problem *problem);

/** Find the rule (alias, split or fallback) for the model name of a request. A rule for exactly
 * `name` comes first. If `name` has the form "base:adapter" and is not itself a known model, the
 * rule for "base" comes next. Patterns come last. NULL: no rule applies. Borrowed from `view`. */
const struct gv_name_rule *gv_plan_find_rule(const struct gv_proxy_shared *shared,
                                             const struct gv_registry_view *view,
                                             struct gv_slice name);

/** If the plan uses a prefill/decode pair, check that a pair can serve the request. The router has
 * to check, because the engines would not report an error: they would wait forever, or return an
 * incomplete answer. Returns GV_PROBLEM_NONE, or the error for the client, explained in
 * `detail`. */
enum gv_problem gv_plan_check_pair(const struct gv_plan *plan, const struct gv_prompt *prompt,
                                   char detail[GV_PROMPT_DETAIL_BYTES]);

/** Give a plan with one side the other one, if workers of that kind serve its model now. Of
 * `prompt`, no text is read. Returns whether the side was added; without memory it is not. */
bool gv_plan_add_side(struct gv_plan *plan, const struct gv_proxy_shared *shared,
                      const struct gv_registry_view *view, const struct gv_prompt *prompt,
                      struct gv_slice body);

/** Free the side that the plan does not use, if it has one. */
void gv_plan_drop_other_side(struct gv_plan *plan);

void gv_plan_deinit(struct gv_plan *plan);

/** Must the router know the model of a request in order to route it? That is so if there are rules
 * for model names, or if several models are known, including those that have no worker now. */
bool gv_plan_needs_model(const struct gv_proxy_shared *shared, const struct gv_registry_view *view);

/** The adapter of a request for "base:adapter"; empty for other names. Borrowed from `plan`. */
struct gv_slice gv_plan_adapter_suffix(const struct gv_plan *plan);

/** Copy the name of the model, so that the body can be freed before the plan. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_plan_own_model(struct gv_plan *plan);

/** The error that the client gets if the pick for a leg of `plan` ends with `result`;
 * GV_PROBLEM_NONE for GV_PICK_PLACED. */
enum gv_problem gv_plan_problem(const struct gv_plan *plan, enum gv_pick_result result);

/** Has an engine shown that it takes LoRA adapters, and is of a kind that may have a resolver? */
bool gv_plan_suspects_resolver(const struct gv_proxy_shared *shared);

/** May engines load a LoRA adapter because a request names it? */
bool gv_plan_may_load_adapters(const struct gv_proxy_shared *shared);

#endif
