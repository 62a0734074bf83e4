/* naming.c - see naming.h. */
#include "proxy/request/naming.h"

#include "grapevine/api/conversation.h"
#include "grapevine/base/mem.h"
#include "grapevine/http/splice.h"
#include "grapevine/routing/queues.h"
#include <stdio.h>

/* ---- the plans ---- */

/* The secret of the cluster is left out, so that a new key moves no conversation. */
uint64_t gv_naming_session(struct gv_slice routing_key)
{
    return routing_key.len > 0 ? gv_fingerprint_rendezvous(0, routing_key) : 0;
}

static void resolve(const struct gv_naming_input *input, const struct gv_name_rule *rule,
                    struct gv_name_choices *choices)
{
    const struct gv_names *names = input->view->names;
    if (input->prompt->previous.len > 0) { /* a side may have stored it before its weight was 0 */
        gv_names_reach(names, rule, choices);
        return;
    }
    gv_names_resolve(names, rule, input->session, choices);
    if (choices->count > 1 && input->session == 0) {
        struct gv_slice opening = gv_conversation_find(input->prompt, input->body);
        gv_names_resolve(names, rule, gv_naming_session(opening), choices);
    }
}

/* A name with escapes was decoded, so the prompt does not say where it is. */
static bool locate(struct gv_naming *naming, struct gv_slice name, struct gv_slice body)
{
    if ((uintptr_t)name.data - (uintptr_t)body.data >= body.len) {
        if (!gv_splice_find(body, "model", &name) || name.data[0] != '"') {
            return false;
        }
        name = gv_slice_of(name.data + 1, name.len - 2);
    }
    naming->name_at = (size_t)(name.data - body.data);
    naming->name_bytes = name.len;
    return true;
}

static enum gv_err add_option(struct gv_naming *naming, const struct gv_naming_input *input,
                              struct gv_name_choice choice, enum gv_problem *problem)
{
    struct gv_naming_option *option = &naming->options[naming->count];
    struct gv_prompt prompt = *input->prompt;
    char name[2 * GV_WORKER_MODEL_MAX];
    char detail[GV_PROMPT_DETAIL_BYTES];
    snprintf(name, sizeof name, "%s%s", choice.model, naming->adapter);
    prompt.model = gv_slice_text(name);
    enum gv_err err = gv_plan_make(&option->plan, input->shared, input->view, input->api, &prompt,
                                   input->body, problem);
    if (err != GV_OK) {
        return err;
    }
    /* The caller checks the preferred plan, and tells the client. */
    if (naming->count > 0 && gv_plan_check_pair(&option->plan, input->shared->config, &prompt,
                                                detail) != GV_PROBLEM_NONE) {
        gv_plan_deinit(&option->plan);
        return GV_EINVAL;
    }
    (void)gv_slice_copy_text(gv_slice_text(choice.model), option->model, sizeof option->model);
    option->choice = choice;
    option->choice.model = option->model;
    naming->count += 1;
    return GV_OK;
}

/* A later choice that cannot serve this kind of request is left out. */
static enum gv_err add_options(struct gv_naming *naming, const struct gv_naming_input *input,
                               const struct gv_name_choices *choices, enum gv_problem *problem)
{
    uint32_t options[GV_NAMES_CHOICES_MAX]; /* by choice: its option, or the next one */
    for (uint32_t i = 0; i < choices->count; i++) {
        struct gv_name_choice choice = choices->list[i];
        enum gv_problem ignored;
        options[i] = naming->count;
        if (strcmp(choice.model, naming->rule) == 0) { /* that differs for a pattern */
            choice.model = naming->name;
        }
        choice.relieves_from = options[choice.relieves_from];
        enum gv_err err = add_option(naming, input, choice, i == 0 ? problem : &ignored);
        if (err != GV_OK && (i == 0 || err != GV_EINVAL)) {
            return err;
        }
    }
    return GV_OK;
}

enum gv_err gv_naming_plan(const struct gv_naming_input *input, struct gv_plan *plan,
                           struct gv_naming **naming, enum gv_problem *problem)
{
    struct gv_slice name = input->prompt->model;
    const struct gv_name_rule *rule = gv_plan_find_rule(input->shared, input->view, name);
    *naming = NULL;
    if (rule == NULL) {
        return gv_plan_make(plan, input->shared, input->view, input->api, input->prompt,
                            input->body, problem);
    }
    struct gv_name_choices choices;
    resolve(input, rule, &choices);
    struct gv_naming *made =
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
    if (locate(made, name, input->body)) {
        err = add_options(made, input, &choices, problem);
    } else {
        *problem = GV_PROBLEM_BAD_JSON;
    }
    if (err != GV_OK) {
        gv_naming_free(made);
        return err;
    }
    *plan = made->options[0].plan;
    made->options[0].plan = (struct gv_plan){.leg_count = 0};
    *naming = made;
    return GV_OK;
}

void gv_naming_free(struct gv_naming *naming)
{
    for (uint32_t i = 0; naming != NULL && i < naming->count; i++) {
        gv_plan_deinit(&naming->options[i].plan);
    }
    gv_mem_free(GV_MEM_REQUEST, naming);
}

/* ---- which one is used ---- */

static const struct gv_plan *plan_of(const struct gv_naming *naming,
                                     const struct gv_naming_scene *scene, uint32_t option)
{
    return option == naming->current ? scene->query.plan : &naming->options[option].plan;
}

static bool has_worker(const struct gv_naming *naming, const struct gv_naming_scene *scene,
                       uint32_t option)
{
    struct gv_placement_query query = scene->query;
    query.plan = plan_of(naming, scene, option);
    query.has_panicked = false;
    for (query.leg = 0; query.leg < query.plan->leg_count; query.leg++) {
        if (!gv_placement_has_another(scene->placement, scene->view, &query)) {
            return false;
        }
    }
    return true;
}

/* A prompt that is too long for the preferred model gets that answer, and not another model. */
static bool may_move(const struct gv_naming *naming, const struct gv_naming_scene *scene)
{
    return naming->count > 1 && !naming->is_bound &&
           plan_of(naming, scene, 0)->min_context_tokens == 0;
}

/* The worker of `option` with the longest context; NULL: that of none is known. */
static const struct gv_worker *find_longest(const struct gv_naming *naming,
                                            const struct gv_naming_scene *scene, uint32_t option)
{
    const struct gv_plan *plan = plan_of(naming, scene, option);
    const struct gv_worker *longest = NULL;
    for (uint32_t i = 0; i < scene->view->count; i++) {
        const struct gv_worker *worker = &scene->view->workers[i];
        if (worker->context_tokens > (longest != NULL ? longest->context_tokens : 0) &&
            gv_worker_serves(worker, plan->model)) {
            longest = worker;
        }
    }
    return longest;
}

/* Can the model of `option` hold the prompt, and with `needs_answer` the longest answer, too? The
 * tokens are estimated, so a model passes anyway if its context is that of the preferred one. */
static bool can_hold(const struct gv_naming *naming, const struct gv_naming_scene *scene,
                     uint32_t option, bool needs_answer)
{
    const struct gv_worker *worker = find_longest(naming, scene, option);
    if (worker == NULL) {
        return true;
    }
    for (uint32_t i = 0; i < naming->count; i++) {
        if (worker->context_tokens < plan_of(naming, scene, i)->min_context_tokens) {
            return false; /* a context of this length has refused the request */
        }
    }
    const struct gv_worker *preferred = find_longest(naming, scene, 0);
    const struct gv_plan *plan = plan_of(naming, scene, option);
    uint64_t tokens = gv_placement_context_needed(scene->placement, plan, worker);
    tokens -= needs_answer ? 0 : plan->max_tokens;
    return worker->context_tokens >= tokens ||
           (preferred != NULL && worker->context_tokens >= preferred->context_tokens);
}

/* A request that a fallback has refused as too long returns to the preferred model even if that has
 * no worker. It then fares as it would have without the fallback. */
static uint32_t find_other(const struct gv_naming *naming, const struct gv_naming_scene *scene)
{
    for (uint32_t i = 0; i < naming->count; i++) {
        if (i != naming->current && !naming->options[i].choice.is_idle &&
            has_worker(naming, scene, i) && can_hold(naming, scene, i, false)) {
            return i;
        }
    }
    bool returns = scene->query.plan->min_context_tokens > 0 && can_hold(naming, scene, 0, false);
    return returns ? 0 : naming->current;
}

bool gv_naming_has_other(const struct gv_naming *naming, const struct gv_naming_scene *scene)
{
    return may_move(naming, scene) && find_other(naming, scene) != naming->current;
}

static uint64_t longest_wait_ms(const struct gv_naming *naming, const struct gv_naming_scene *scene,
                                uint32_t option)
{
    struct gv_queue_view view;
    const char *key = plan_of(naming, scene, option)->legs[0].key;
    return gv_queues_view(scene->queues, key, scene->query.wall_ms, &view) ? view.longest_ms : 0;
}

/* Relief leads only to later options, so a request cannot swing between two queues. */
uint32_t gv_naming_pick(const struct gv_naming *naming, const struct gv_naming_scene *scene)
{
    uint32_t at = naming->current;
    if (!may_move(naming, scene)) {
        return at;
    }
    if (!has_worker(naming, scene, at)) {
        at = find_other(naming, scene);
    }
    for (uint32_t i = at + 1; i < naming->count && scene->queues != NULL; i++) {
        const struct gv_name_choice *choice = &naming->options[i].choice;
        if (choice->wait_ms == 0 || choice->relieves_from > at || choice->is_idle) {
            continue;
        }
        uint64_t wait_ms = longest_wait_ms(naming, scene, at);
        if (at == naming->current && scene->waited_ms > wait_ms) {
            wait_ms = scene->waited_ms;
        }
        if (wait_ms >= choice->wait_ms && longest_wait_ms(naming, scene, i) < wait_ms &&
            has_worker(naming, scene, i) && can_hold(naming, scene, i, true)) {
            at = i;
        }
    }
    return at;
}

void gv_naming_use(struct gv_naming *naming, uint32_t option, struct gv_plan *plan)
{
    naming->options[naming->current].plan = *plan;
    *plan = naming->options[option].plan;
    naming->options[option].plan = (struct gv_plan){.leg_count = 0};
    naming->current = option;
}

uint32_t gv_naming_find_served(const struct gv_naming *naming, const struct gv_worker *worker)
{
    uint32_t i = 0;
    while (i < naming->count &&
           !gv_worker_serves(worker, gv_slice_text(naming->options[i].model))) {
        i += 1;
    }
    return i;
}

void gv_naming_bind(struct gv_naming *naming, const struct gv_worker *holder, struct gv_plan *plan)
{
    if (naming != NULL) {
        uint32_t option = gv_naming_find_served(naming, holder);
        gv_naming_use(naming, option < naming->count ? option : naming->current, plan);
        naming->is_bound = true;
    }
}
