/*
 * model_plans.h - the models that a request may get when a rule applies to its name
 * (routing/names/names.h).
 *
 * A plan is made for each of them while the prompt is at hand, so a request can change its model
 * without reading its body again. The plan in use is the caller's; the others are kept here.
 * model_choice.h fits the request to the plan in use. Any thread, one at a time.
 */
#ifndef GV_PROXY_MODEL_PLANS_H
#define GV_PROXY_MODEL_PLANS_H

#include "grapevine/proxy/plan_builder.h"
#include "grapevine/routing/names/names.h"

struct gv_model_plans_option {
    struct gv_plan plan;             /* owned; empty while the caller has it */
    struct gv_name_choice choice;    /* its `model` is the text below */
    char model[GV_WORKER_MODEL_MAX]; /* without the adapter */
};

struct gv_model_plans {
    char rule[GV_WORKER_MODEL_MAX];    /* its name, which may be a pattern */
    char name[GV_WORKER_MODEL_MAX];    /* in the request, without the adapter */
    char adapter[GV_WORKER_MODEL_MAX]; /* what follows the name in the request, with its colon */
    bool is_form;                      /* the name is a field of a form, and not a JSON string */
    bool is_bound;                     /* the model in use has stored what the request needs */
    bool restores_name;                /* the answer gets the name of the request */
    uint32_t
        returned_attempt; /* after it the request left a fallback that was too short; 0: none */
    size_t name_at, name_bytes; /* where the body has the name */
    const char *written;        /* the model in the body; NULL: the client's name */
    uint64_t moved_us;          /* when the request last changed its model; 0: never */
    uint32_t current;           /* the option in use */
    uint32_t count;
    struct gv_model_plans_option options[]; /* the preferred one first */
};

/* What a plan is made of; everything is borrowed. */
struct gv_model_plans_input {
    const struct gv_proxy_shared *shared;
    const struct gv_registry_view *view;
    enum gv_api api;
    const struct gv_prompt *prompt;
    struct gv_slice body;
    bool is_form;
    uint64_t session; /* gv_model_plans_session() */
};

/** The identity of a conversation whose requests have this routing key; 0: the key is empty. */
uint64_t gv_model_plans_session(struct gv_slice routing_key);

/** As gv_plan_make(), for the preferred model. `*model_plans` is NULL unless a rule applies;
 * otherwise the caller owns it. */
GV_MUST_USE enum gv_err gv_model_plans_plan(const struct gv_model_plans_input *input,
                                            struct gv_plan *plan,
                                            struct gv_model_plans **model_plans,
                                            enum gv_problem *problem);

/** NULL is fine. */
void gv_model_plans_free(struct gv_model_plans *model_plans);

/* The situation in which a model is picked. */
struct gv_model_plans_scene {
    const struct gv_placement *placement;
    const struct gv_registry_view *view;
    struct gv_queues *queues;        /* NULL: no request waits */
    struct gv_placement_query query; /* of the plan in use */
    uint64_t waited_ms;              /* for the model in use */
};

/** Can the request go to another model than the one in use, which has no worker left for it? */
bool gv_model_plans_has_other(const struct gv_model_plans *model_plans,
                              const struct gv_model_plans_scene *scene);

/** The option to use now. It is the present one unless that lacks a worker or is relieved, and
 * never a later one whose context is too short. */
uint32_t gv_model_plans_pick(const struct gv_model_plans *model_plans,
                             const struct gv_model_plans_scene *scene);

/** Exchange `*plan`, which is the one in use, for that of `option`. */
void gv_model_plans_use(struct gv_model_plans *model_plans, uint32_t option, struct gv_plan *plan);

/** The first option whose model `worker` serves; naming->count: there is none. */
uint32_t gv_model_plans_find_served(const struct gv_model_plans *model_plans,
                                    const struct gv_worker *worker);

/** Use the model of `holder`, which has stored a response, and no other. `model_plans` may be NULL.
 */
void gv_model_plans_bind(struct gv_model_plans *model_plans, const struct gv_worker *holder,
                         struct gv_plan *plan);

/** Is the answer to have the name of the request (--answer-model)? `model_plans` may be NULL. */
static inline bool gv_model_plans_restores_name(const struct gv_model_plans *model_plans)
{
    return model_plans != NULL && model_plans->restores_name;
}

/** Does another model stand in for the preferred one? */
static inline bool gv_model_plans_is_fallback(const struct gv_model_plans *model_plans)
{
    return model_plans->current > 0 && !model_plans->is_bound;
}

#endif
