/* model_plans.c - see model_plans.h. */
#include "proxy/names/model_plans.h"

#include "grapevine/api/conversation.h"
#include "grapevine/base/mem.h"
#include "grapevine/http/splice.h"
#include "grapevine/routing/admission/queues.h"
#include <stdio.h>

/* ---- the plans ---- */

/* The hash does not use the cluster's secret, so that changing the secret moves no conversation to
 * another model. */
uint64_t gv_model_plans_session(struct gv_slice routing_key)
{
    return routing_key.len > 0 ? gv_fingerprint_rendezvous(0, routing_key) : 0;
}

static void resolve(const struct gv_model_plans_input *input, const struct gv_name_rule *rule,
                    struct gv_name_choices *choices)
{
    const struct gv_names *names = input->view->names;
    /* The request follows up a stored response. Include the targets of weight 0, because one of
     * them may have stored the response before its weight was lowered. */
    if (input->prompt->previous.len > 0) {
        gv_names_reach(names, rule, choices);
        return;
    }
    gv_names_resolve(names, rule, input->session, choices);
    /* Without a routing key, a conversation is identified by its opening. */
    if (choices->count > 1 && input->session == 0) {
        struct gv_slice opening = gv_conversation_find(input->prompt, input->body);
        gv_names_resolve(names, rule, gv_model_plans_session(opening), choices);
    }
}

/* Set name_at and name_bytes. `name` usually points into `body`. A name with JSON escapes was
 * decoded into other memory, and the body must be searched for it. false: it was not found. */
static bool locate_name(struct gv_model_plans *plans, struct gv_slice name, struct gv_slice body)
{
    if ((uintptr_t)name.data - (uintptr_t)body.data >= body.len) {
        if (!gv_splice_find(body, "model", &name) || name.data[0] != '"') {
            return false;
        }
        name = gv_slice_of(name.data + 1, name.len - 2);
    }
    plans->name_at = (size_t)(name.data - body.data);
    plans->name_bytes = name.len;
    return true;
}

static enum gv_err add_option(struct gv_model_plans *plans,
                              const struct gv_model_plans_input *input,
                              struct gv_name_choice choice, enum gv_problem *problem)
{
    struct gv_planned_model *option = &plans->options[plans->count];
    struct gv_prompt prompt = *input->prompt;
    char name[2 * GV_WORKER_MODEL_MAX];
    char detail[GV_PROMPT_DETAIL_BYTES];
    snprintf(name, sizeof name, "%s%s", choice.model, plans->adapter);
    prompt.model = gv_slice_text(name);
    enum gv_err err = gv_plan_make(&option->plan, input->shared, input->view, input->api, &prompt,
                                   input->body, problem);
    if (err != GV_OK) {
        return err;
    }
    /* The plan of the preferred model is checked later, where its error can go to the client. */
    if (plans->count > 0 && gv_plan_check_pair(&option->plan, input->shared->config, &prompt,
                                               detail) != GV_PROBLEM_NONE) {
        gv_plan_deinit(&option->plan);
        return GV_EINVAL;
    }
    (void)gv_slice_copy_text(gv_slice_text(choice.model), option->model, sizeof option->model);
    option->choice = choice;
    option->choice.model = option->model;
    plans->count += 1;
    return GV_OK;
}

/* Make an option for each of `choices`. It is an error if the preferred model cannot serve this
 * kind of request; any other model that cannot is left out. */
static enum gv_err add_options(struct gv_model_plans *plans,
                               const struct gv_model_plans_input *input,
                               const struct gv_name_choices *choices, enum gv_problem *problem)
{
    /* The index of each choice's option. A choice that is left out maps to the next option. */
    uint32_t options[GV_NAMES_CHOICES_MAX];
    for (uint32_t i = 0; i < choices->count; i++) {
        struct gv_name_choice choice = choices->list[i];
        enum gv_problem ignored;
        options[i] = plans->count;
        /* A rule that targets its own name means the requested name, also if it is a pattern. */
        if (strcmp(choice.model, plans->rule) == 0) {
            choice.model = plans->name;
        }
        choice.relieves_from = options[choice.relieves_from];
        enum gv_err err = add_option(plans, input, choice, i == 0 ? problem : &ignored);
        if (err != GV_OK && (i == 0 || err != GV_EINVAL)) {
            return err;
        }
    }
    return GV_OK;
}

enum gv_err gv_model_plans_make(const struct gv_model_plans_input *input, struct gv_plan *plan,
                                struct gv_model_plans **plans, enum gv_problem *problem)
{
    struct gv_slice name = input->prompt->model;
    const struct gv_name_rule *rule = gv_plan_find_rule(input->shared, input->view, name);
    *plans = NULL;
    if (rule == NULL) {
        return gv_plan_make(plan, input->shared, input->view, input->api, input->prompt,
                            input->body, problem);
    }
    struct gv_name_choices choices;
    resolve(input, rule, &choices);
    struct gv_model_plans *made =
        gv_mem_new(GV_MEM_REQUEST, sizeof *made + choices.count * sizeof made->options[0]);
    if (made == NULL) {
        return GV_ENOMEM;
    }
    size_t len = gv_name_is_pattern(rule->name) ? name.len : strlen(rule->name);
    memcpy(made->rule, rule->name, strlen(rule->name) + 1);
    memcpy(made->name, name.data, len);
    (void)gv_slice_copy_text(gv_slice_of(name.data + len, name.len - len), made->adapter,
                             sizeof made->adapter);
    made->is_form = input->is_form;
    enum gv_err err = GV_EINVAL;
    if (locate_name(made, name, input->body)) {
        err = add_options(made, input, &choices, problem);
    } else {
        *problem = GV_PROBLEM_BAD_JSON;
    }
    if (err != GV_OK) {
        gv_model_plans_free(made);
        return err;
    }
    *plan = made->options[0].plan;
    made->options[0].plan = (struct gv_plan){.leg_count = 0};
    *plans = made;
    return GV_OK;
}

void gv_model_plans_free(struct gv_model_plans *plans)
{
    for (uint32_t i = 0; plans != NULL && i < plans->count; i++) {
        gv_plan_deinit(&plans->options[i].plan);
    }
    gv_mem_free(GV_MEM_REQUEST, plans);
}

/* ---- picking a model ---- */

static const struct gv_plan *plan_of(const struct gv_model_plans *plans,
                                     const struct gv_model_conditions *conditions, uint32_t option)
{
    return option == plans->current ? conditions->query.plan : &plans->options[option].plan;
}

static bool has_worker(const struct gv_model_plans *plans,
                       const struct gv_model_conditions *conditions, uint32_t option)
{
    if (plans->options[option].is_closed) {
        return false;
    }
    struct gv_placement_query query = conditions->query;
    query.plan = plan_of(plans, conditions, option);
    query.has_panicked = false;
    for (query.leg = 0; query.leg < query.plan->leg_count; query.leg++) {
        if (!gv_placement_has_another(conditions->placement, conditions->view, &query)) {
            return false;
        }
    }
    return true;
}

/* May the request change its model? Not after a worker of the preferred model has refused the
 * prompt as too long, which sets min_context_tokens: no fallback is used to hide that error. */
static bool may_change_model(const struct gv_model_plans *plans,
                             const struct gv_model_conditions *conditions)
{
    return plans->count > 1 && !plans->is_bound &&
           plan_of(plans, conditions, 0)->min_context_tokens == 0;
}

/* The worker of `option` with the longest context; NULL: no worker's context length is known. */
static const struct gv_worker *find_longest_context(const struct gv_model_plans *plans,
                                                    const struct gv_model_conditions *conditions,
                                                    uint32_t option)
{
    const struct gv_plan *plan = plan_of(plans, conditions, option);
    const struct gv_worker *longest = NULL;
    for (uint32_t i = 0; i < conditions->view->count; i++) {
        const struct gv_worker *worker = &conditions->view->workers[i];
        if (worker->context_tokens > (longest != NULL ? longest->context_tokens : 0) &&
            gv_worker_serves(worker, plan->model)) {
            longest = worker;
        }
    }
    return longest;
}

/* Does the prompt, plus max_tokens if `needs_answer`, fit into the context of `option`? The token
 * count is only an estimate, so a context at least as long as the preferred model's counts as
 * sufficient. So does a context of unknown length. */
static bool fits_context(const struct gv_model_plans *plans,
                         const struct gv_model_conditions *conditions, uint32_t option,
                         bool needs_answer)
{
    const struct gv_worker *worker = find_longest_context(plans, conditions, option);
    if (worker == NULL) {
        return true;
    }
    for (uint32_t i = 0; i < plans->count; i++) {
        if (worker->context_tokens < plan_of(plans, conditions, i)->min_context_tokens) {
            return false; /* a worker with at least this context found the prompt too long */
        }
    }
    const struct gv_worker *preferred = find_longest_context(plans, conditions, 0);
    const struct gv_plan *plan = plan_of(plans, conditions, option);
    uint64_t tokens = gv_placement_context_needed(conditions->placement, plan, worker);
    tokens -= needs_answer ? 0 : plan->max_tokens;
    return worker->context_tokens >= tokens ||
           (preferred != NULL && worker->context_tokens >= preferred->context_tokens);
}

/* The first other option that has a worker and enough context; the current option if none has. A
 * request that a fallback has refused as too long returns to the preferred model even if that has
 * no worker, and then waits or fails as it would have without the fallback. */
static uint32_t find_other(const struct gv_model_plans *plans,
                           const struct gv_model_conditions *conditions)
{
    for (uint32_t i = 0; i < plans->count; i++) {
        if (i != plans->current && !plans->options[i].choice.is_idle &&
            has_worker(plans, conditions, i) && fits_context(plans, conditions, i, false)) {
            return i;
        }
    }
    bool returns = !plans->options[0].is_closed && conditions->query.plan->min_context_tokens > 0 &&
                   fits_context(plans, conditions, 0, false);
    return returns ? 0 : plans->current;
}

bool gv_model_plans_has_other(const struct gv_model_plans *plans,
                              const struct gv_model_conditions *conditions)
{
    return may_change_model(plans, conditions) && find_other(plans, conditions) != plans->current;
}

static uint64_t longest_wait_ms(const struct gv_model_plans *plans,
                                const struct gv_model_conditions *conditions, uint32_t option)
{
    struct gv_queue_view view;
    const char *key = plan_of(plans, conditions, option)->legs[0].key;
    return gv_queues_view(conditions->queues, key, conditions->query.wall_ms, &view)
               ? view.longest_ms
               : 0;
}

/* A long wait moves a request only to later options, so it cannot oscillate between two queues. */
uint32_t gv_model_plans_pick(const struct gv_model_plans *plans,
                             const struct gv_model_conditions *conditions)
{
    uint32_t at = plans->current;
    if (!may_change_model(plans, conditions)) {
        return at;
    }
    if (!has_worker(plans, conditions, at)) {
        at = find_other(plans, conditions);
    }
    for (uint32_t i = at + 1; i < plans->count && conditions->queues != NULL; i++) {
        const struct gv_name_choice *choice = &plans->options[i].choice;
        if (choice->wait_ms == 0 || choice->relieves_from > at || choice->is_idle) {
            continue;
        }
        uint64_t wait_ms = longest_wait_ms(plans, conditions, at);
        if (at == plans->current && conditions->waited_ms > wait_ms) {
            wait_ms = conditions->waited_ms;
        }
        if (wait_ms >= choice->wait_ms && longest_wait_ms(plans, conditions, i) < wait_ms &&
            has_worker(plans, conditions, i) && fits_context(plans, conditions, i, true)) {
            at = i;
        }
    }
    return at;
}

void gv_model_plans_use(struct gv_model_plans *plans, uint32_t option, struct gv_plan *plan)
{
    plans->options[plans->current].plan = *plan;
    *plan = plans->options[option].plan;
    plans->options[option].plan = (struct gv_plan){.leg_count = 0};
    plans->current = option;
}

uint32_t gv_model_plans_find_served(const struct gv_model_plans *plans,
                                    const struct gv_worker *worker)
{
    uint32_t i = 0;
    while (i < plans->count && !gv_worker_serves(worker, gv_slice_text(plans->options[i].model))) {
        i += 1;
    }
    return i;
}

void gv_model_plans_bind(struct gv_model_plans *plans, const struct gv_worker *holder,
                         struct gv_plan *plan)
{
    if (plans != NULL) {
        uint32_t option = gv_model_plans_find_served(plans, holder);
        gv_model_plans_use(plans, option < plans->count ? option : plans->current, plan);
        plans->is_bound = true;
    }
}
