/* model_plans.c - see model_plans.h. */
#include "proxy/names/model_plans.h"

#include "grapevine/api/conversation.h"
#include "grapevine/api/provider_dialect.h"
#include "grapevine/api/signed_reasoning.h"
#include "grapevine/base/mem.h"
#include "grapevine/http/splice.h"
#include "grapevine/net/loop.h"
#include "grapevine/proxy/access/lockouts.h"
#include "grapevine/routing/admission/queues.h"
#include "grapevine/routing/sessions/sessions.h"
#include "proxy/place/queue/exemption.h"
#include "proxy/read/outlining.h"
#include <stdio.h>

/* ---- the plans ---- */

/* The hash does not use the cluster's secret, so that changing the secret moves no conversation to
 * another model. */
uint64_t gv_model_plans_session(struct gv_slice routing_key)
{
    return routing_key.len > 0 ? gv_fingerprint_rendezvous(0, routing_key) : 0;
}

/* How a conversation gets its target of a split. */
struct assignment {
    const char *kept; /* as in struct gv_names_query */
    uint64_t opening; /* its hash; 0: not computed */
    bool lacks_media; /* see gv_conversation_restore_media() */
};

static enum gv_err hash_opening(const struct gv_model_plans_input *input,
                                struct assignment *assignment)
{
    struct gv_buf text;
    gv_buf_init(&text, GV_MEM_REQUEST, input->shared->config->max_payload_bytes * 2);
    struct gv_slice opening = gv_conversation_find(input->prompt, input->body);
    enum gv_err err = gv_conversation_restore_media(input->api, input->body, &text, &opening,
                                                    &assignment->lacks_media);
    assignment->opening = gv_model_plans_session(opening);
    gv_buf_deinit(&text);
    return err;
}

static enum gv_err resolve(const struct gv_model_plans_input *input,
                           const struct gv_name_rule *rule, struct assignment *assignment,
                           struct gv_name_choices *choices)
{
    const struct gv_names *names = input->view->names;
    struct gv_ruled_name ruled = {&input->allowlist, input->view, rule, input->prompt->model};
    struct gv_names_query query = gv_model_access_query(&ruled);
    /* The request follows up a stored response. Include the targets of weight 0, because one of
     * them may have stored the response before its weight was lowered. */
    if (input->prompt->previous.len > 0) {
        query.has_idle = true;
        gv_names_select(names, rule, query, choices);
        return GV_OK;
    }
    query.conversation = input->session;
    query.kept = assignment->kept;
    gv_names_select(names, rule, query, choices);
    /* Without a routing key, a conversation is identified by its opening. */
    enum gv_err err = GV_OK;
    if (choices->count > 1 && input->session == 0) {
        err = assignment->opening == 0 ? hash_opening(input, assignment) : GV_OK;
        query.conversation = assignment->opening;
        gv_names_select(names, rule, query, choices);
    }
    return err;
}

/* Make the plan of an allowed model. It keeps the whole name, by which the model is checked again
 * after a reload. */
static enum gv_err make_plan(struct gv_plan *plan, const struct gv_model_plans_input *input,
                             const struct gv_prompt *prompt, enum gv_problem *problem)
{
    struct gv_slice name = prompt->model;
    if (name.len > 0 && !gv_model_access_allows(&input->allowlist, input->view, name)) {
        *problem = GV_PROBLEM_NO_MODEL;
        return GV_EINVAL;
    }
    enum gv_err err =
        gv_plan_make(plan, input->shared, input->view, input->api, prompt, input->body, problem);
    if (err != GV_OK || name.len == 0 || gv_slice_equal(name, plan->model)) {
        return err;
    }
    char text[2 * GV_WORKER_MODEL_MAX];
    (void)gv_slice_copy_text(name, text, sizeof text);
    plan->whole_name = gv_mem_copy_text(GV_MEM_REQUEST, text);
    if (plan->whole_name == NULL) {
        gv_plan_deinit(plan);
        return GV_ENOMEM;
    }
    return GV_OK;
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
    enum gv_err err = make_plan(&option->plan, input, &prompt, problem);
    if (err != GV_OK) {
        return err;
    }
    /* The plan of the preferred model is checked later, where its error can go to the client. */
    if (plans->count > 0 && gv_plan_check_pair(&option->plan, &prompt, detail) != GV_PROBLEM_NONE) {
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

/* Give a prompt that overflows to a provider other fingerprints than one that asks for the
 * provider's model by name. Otherwise a client that changes from that model to ours would be kept
 * there. */
static void mark_as_overflow(struct gv_planned_model *option)
{
    struct gv_plan_leg *leg = &option->plan.legs[0];
    for (uint32_t i = 0; i < leg->count; i++) {
        leg->chain[i] = -leg->chain[i];
    }
    for (uint32_t i = 0; i < leg->asked_count; i++) {
        leg->asked[i] = -leg->asked[i];
    }
    leg->is_overflow = true;
}

static void identify(struct gv_model_plans *plans, const struct gv_model_plans_input *input)
{
    struct gv_plan *all[GV_NAMES_CHOICES_MAX];
    uint32_t provider_count = 0;
    for (uint32_t i = 0; i < plans->count; i++) {
        all[i] = &plans->options[i].plan;
        if (all[i]->provider != NULL) {
            plans->options[i].session_bit =
                (uint8_t)(1U << provider_count++ % GV_SESSION_REJECTERS_MAX);
        }
        if (all[i]->provider != NULL && plans->options[i].choice.is_fallback) {
            mark_as_overflow(&plans->options[i]);
        }
    }
    bool may_move = provider_count > 0 && plans->count > 1 && !plans->is_form;
    plans->session.is_signed = may_move && gv_signed_reasoning_is_in(input->body);
    for (uint32_t i = 1; may_move && !plans->session.is_signed && i < plans->count; i++) {
        const struct gv_provider_model *model = all[i]->provider;
        plans->options[i].rejects_history =
            model != NULL &&
            gv_provider_dialect_rejects(model->provider->dialect, model->remote, input->body);
    }
    gv_outlining_identify(all, plans->count, input->shared, input->prompt, input->sender);
}

/* All options of `*plans` have their plans. */
static enum gv_err make_options(const struct gv_model_plans_input *input,
                                const struct gv_name_rule *rule, struct assignment *assignment,
                                struct gv_model_plans **plans, enum gv_problem *problem)
{
    struct gv_slice name = input->prompt->model;
    struct gv_name_choices choices;
    if (resolve(input, rule, assignment, &choices) != GV_OK) {
        return GV_ENOMEM;
    }
    if (choices.count == 0) {
        gv_lockouts_add(input->tenant, rule, gv_clock_us() / 1000);
        *problem = GV_PROBLEM_NO_MODEL;
        return GV_EINVAL;
    }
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
    identify(made, input);
    *plans = made;
    return GV_OK;
}

/* A split assigns a conversation by its opening, which changes with a compaction, or when the
 * client leaves media out. Returns the model that such a session would lose; NULL: none. */
static const char *find_kept_model(const struct gv_model_plans *plans,
                                   const struct gv_model_plans_input *input, bool lacks_media)
{
    for (uint32_t i = 1; i < plans->count && input->session == 0; i++) {
        const struct gv_planned_model *option = &plans->options[i];
        if ((option->plan.session.is_compacted || lacks_media) &&
            gv_session_was_at_model(&option->plan) &&
            gv_conversation_cache_key(input->body).len == 0) {
            return strcmp(option->model, plans->name) == 0 ? plans->rule : option->model;
        }
    }
    return NULL;
}

enum gv_err gv_model_plans_make(const struct gv_model_plans_input *input, struct gv_plan *plan,
                                struct gv_model_plans **plans, enum gv_problem *problem)
{
    const struct gv_name_rule *rule =
        gv_plan_find_rule(input->shared, input->view, input->prompt->model);
    *plans = NULL;
    if (rule == NULL) {
        enum gv_err err = make_plan(plan, input, input->prompt, problem);
        if (err == GV_OK) {
            gv_outlining_identify(&plan, 1, input->shared, input->prompt, input->sender);
        }
        return err;
    }
    struct gv_model_plans *made = NULL;
    struct assignment assignment = {.kept = NULL};
    enum gv_err err = make_options(input, rule, &assignment, &made, problem);
    const char *kept = err == GV_OK ? find_kept_model(made, input, assignment.lacks_media) : NULL;
    if (kept != NULL && gv_names_lead_to(input->view->names, rule->name, kept)) {
        struct gv_model_plans *drawn = made;
        assignment.kept = kept;
        err = make_options(input, rule, &assignment, &made, problem);
        gv_model_plans_free(drawn);
    }
    if (err == GV_OK) {
        for (uint32_t i = 0; i + 1 < made->count; i++) {
            made->options[i].plan.has_fallback = true;
        }
        *plan = made->options[0].plan;
        made->options[0].plan = (struct gv_plan){.leg_count = 0};
        *plans = made;
    }
    return err;
}

static void end_diversion(struct gv_model_plans *plans)
{
    if (plans != NULL && gv_queued_is_waiting(&plans->diverted)) {
        gv_queues_leave(plans->queues, &plans->diverted, gv_clock_wall_ms());
    }
}

void gv_model_plans_free(struct gv_model_plans *plans)
{
    end_diversion(plans);
    for (uint32_t i = 0; plans != NULL && i < plans->count; i++) {
        gv_plan_deinit(&plans->options[i].plan);
    }
    gv_mem_free(GV_MEM_REQUEST, plans);
}

/* ---- picking a model ---- */

static struct gv_fallback_request describe(const struct gv_model_plans *plans,
                                           const struct gv_model_conditions *conditions)
{
    return (struct gv_fallback_request){
        .placement = conditions->placement,
        .view = conditions->view,
        .queues = conditions->shared->queues,
        .query = conditions->query,
        .options = plans->options,
        .count = plans->count,
        .current = {plans->current, plans->reason},
        .session = plans->session,
        .held = conditions->held,
        .waited_ms = conditions->waited_ms,
        .may_await_worker =
            plans->current > 0 && gv_exemption_start_wait_ms(conditions->shared, conditions->view,
                                                             &plans->options[0].plan) > 0};
}

bool gv_model_plans_has_other(const struct gv_model_plans *plans,
                              const struct gv_model_conditions *conditions)
{
    struct gv_fallback_request request = describe(plans, conditions);
    return !plans->is_bound && gv_fallback_has_other(&request);
}

struct gv_fallback_choice gv_model_plans_pick(struct gv_model_plans *plans,
                                              const struct gv_model_conditions *conditions)
{
    struct gv_fallback_request request = describe(plans, conditions);
    if (plans->is_bound) {
        return request.current;
    }
    if (!plans->is_located) {
        request.current =
            gv_fallback_locate(&request, conditions->shared->config->fallback_stay_ms);
        plans->session = request.session;
        plans->is_located = true;
    }
    return request.current.option != plans->current ? request.current : gv_fallback_pick(&request);
}

/* A model of our own that only stands in for missing workers takes the demand with it, so that the
 * preferred model can stay scaled to zero. */
void gv_model_plans_count_diverted(struct gv_model_plans *plans, const struct gv_plan *plan,
                                   struct gv_queues *queues)
{
    bool is_diverted =
        queues != NULL && plans->current > 0 && plans->options[plans->current].choice.is_fallback &&
        (plan->provider != NULL || (!plans->is_bound && plans->reason != GV_FALLBACK_NO_WORKER));
    if (is_diverted && !gv_queued_is_waiting(&plans->diverted)) {
        plans->queues = queues;
        gv_queues_count_diverted(queues, plans->options[0].plan.legs[0].key, &plans->diverted,
                                 gv_clock_wall_ms());
    } else if (!is_diverted) {
        end_diversion(plans);
    }
}

void gv_model_plans_use(struct gv_model_plans *plans, uint32_t option, struct gv_plan *plan)
{
    plans->options[plans->current].plan = *plan;
    plans->options[option].plan.session = plan->session;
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
        plans->reason = plans->options[plans->current].choice.is_fallback ? GV_FALLBACK_STORED
                                                                          : GV_FALLBACK_NONE;
    }
}
