/*
 * model_plans.h - the models that can serve a request whose model name has a rule: an alias, a
 * weighted split or fallbacks (routing/names/names.h).
 *
 * Each such model is an "option". All options get their plans while the parsed prompt is available,
 * so the request can change its model without parsing its body again. The caller owns the plan of
 * the current option, and the other plans are kept here. model_choice.h adapts the request to the
 * current option. Any thread, one at a time.
 */
#ifndef GV_PROXY_MODEL_PLANS_H
#define GV_PROXY_MODEL_PLANS_H

#include "grapevine/proxy/access/model_access.h"
#include "grapevine/proxy/plan_builder.h"
#include "grapevine/routing/names/fallback.h"

struct gv_model_plans {
    char rule[GV_WORKER_MODEL_MAX];    /* the name of the rule, which may be a pattern */
    char name[GV_WORKER_MODEL_MAX];    /* the name that the client sent, without the adapter */
    char adapter[GV_WORKER_MODEL_MAX]; /* the ":adapter" after that name, or "" */
    bool is_form;                      /* the name is a field of a form, and not a JSON string */
    bool is_bound;      /* the request needs a stored response, so its model must not change */
    bool restores_name; /* the answer shows `name` in place of the model that served it */
    /* The attempt after which the request left a provider, or a fallback whose context was too
     * short; 0: none. */
    uint32_t returned_attempt;
    size_t name_at, name_bytes; /* offset and length of the model name in the body */
    const char *written; /* the model now in the body; NULL: the body still has the client's name */
    uint64_t changed_at_us;         /* when the request last changed its model; 0: never */
    uint32_t current;               /* index in `options` of the model in use */
    enum gv_fallback_reason reason; /* why that is in use */
    struct gv_fallback_session session;
    bool is_located;           /* session.option has been looked for */
    struct gv_queued diverted; /* see gv_model_plans_count_diverted() */
    struct gv_queues *queues;  /* borrowed; those of `diverted` */
    uint32_t count;
    struct gv_planned_model options[]; /* the preferred one first */
};

/* What a plan is made of; everything is borrowed. */
struct gv_model_plans_input {
    const struct gv_proxy_shared *shared;
    const struct gv_registry_view *view;
    struct gv_allowlist allowlist; /* of the caller */
    struct gv_slice tenant;        /* whose refusals are remembered; empty in a dry run */
    enum gv_api api;
    const struct gv_prompt *prompt;
    struct gv_slice body;
    bool is_form;
    uint64_t session; /* gv_model_plans_session() */
    struct gv_session_sender sender;
};

/** Hash a routing key to the number that keeps its conversation on one target of a weighted split.
 * Returns 0 for an empty key. */
uint64_t gv_model_plans_session(struct gv_slice routing_key);

/** Make `*plan` as gv_plan_make() does. If a rule applies to the model name, that plan is for the
 * preferred model, and `*plans`, which the caller owns, has the plans of the other models.
 * Otherwise `*plans` is NULL. Models that the caller may not use get no plan; if that leaves none,
 * the error is GV_PROBLEM_NO_MODEL. */
GV_MUST_USE enum gv_err gv_model_plans_make(const struct gv_model_plans_input *input,
                                            struct gv_plan *plan, struct gv_model_plans **plans,
                                            enum gv_problem *problem);

/** NULL is fine. */
void gv_model_plans_free(struct gv_model_plans *plans);

/* What a model is picked by, besides the plans. All pointers are borrowed. */
struct gv_model_conditions {
    const struct gv_proxy_shared *shared;
    const struct gv_placement *placement;
    const struct gv_registry_view *view;
    struct gv_placement_query query; /* query.plan is the plan of the current option */
    const struct gv_queued *held;    /* as in struct gv_fallback_request, like the next */
    uint64_t waited_ms;
};

/** The current model has no worker left for the request. Can the request change to another one? */
bool gv_model_plans_has_other(const struct gv_model_plans *plans,
                              const struct gv_model_conditions *conditions);

/** The option to use now, by routing/names/fallback.h. The first call looks for the session. */
struct gv_fallback_choice gv_model_plans_pick(struct gv_model_plans *plans,
                                              const struct gv_model_conditions *conditions);

/** Let all nodes count the request as demand for the preferred model while overflow has it
 * elsewhere. Call this whenever the current option, whose plan is `plan`, may have changed.
 * `queues` may be NULL. */
void gv_model_plans_count_diverted(struct gv_model_plans *plans, const struct gv_plan *plan,
                                   struct gv_queues *queues);

/** Make `option` the current one: store `*plan`, and replace it by the plan of `option`. */
void gv_model_plans_use(struct gv_model_plans *plans, uint32_t option, struct gv_plan *plan);

/** The index of the first option whose model `worker` serves, or plans->count if none. */
uint32_t gv_model_plans_find_served(const struct gv_model_plans *plans,
                                    const struct gv_worker *worker);

/** Change to the model of `holder`, the worker with the stored response that the request needs, and
 * forbid further changes. `plans` may be NULL. */
void gv_model_plans_bind(struct gv_model_plans *plans, const struct gv_worker *holder,
                         struct gv_plan *plan);

/** `bytes` of the body from `at` on have become `new_bytes`: keep the offset of the model name
 * right. `plans` may be NULL. */
static inline void gv_model_plans_follow_body(struct gv_model_plans *plans, size_t at, size_t bytes,
                                              size_t new_bytes)
{
    if (plans != NULL && plans->name_at > at) {
        plans->name_at = plans->name_at - bytes + new_bytes;
    }
}

/** Must the answer show the model name that the client sent (--answer-model)? NULL is fine. */
static inline bool gv_model_plans_restores_name(const struct gv_model_plans *plans)
{
    return plans != NULL && plans->restores_name;
}

/** Does another model stand in for the preferred one? */
static inline bool gv_model_plans_is_fallback(const struct gv_model_plans *plans)
{
    return plans->current > 0 && !plans->is_bound;
}

#endif
