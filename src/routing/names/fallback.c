/* fallback.c - see fallback.h. */
#include "grapevine/routing/names/fallback.h"

#include "grapevine/base/assert.h"
#include "grapevine/routing/placement/sides.h"
#include "grapevine/routing/sessions/sessions.h"
#include "grapevine/routing/workers/providers.h"

#define HIT_SHARE 0.5 /* a worker has a history if it has this share of it */

const char *gv_fallback_reason_name(enum gv_fallback_reason reason)
{
#define REASON_NAME(name, text, meaning) text,
    static const char *const names[] = {GV_FALLBACK_REASON_LIST(REASON_NAME)};
#undef REASON_NAME
    GV_ASSERT(reason < GV_FALLBACK_REASON_COUNT);
    return names[reason];
}

const char *gv_fallback_reason_meaning(enum gv_fallback_reason reason)
{
#define REASON_MEANING(name, text, meaning) meaning,
    static const char *const meanings[] = {GV_FALLBACK_REASON_LIST(REASON_MEANING)};
#undef REASON_MEANING
    GV_ASSERT(reason < GV_FALLBACK_REASON_COUNT);
    return meanings[reason];
}

/* ---- can a model take the request? ---- */

static const struct gv_plan *plan_of(const struct gv_fallback_request *request, uint32_t option)
{
    return option == request->current.option ? request->query.plan : &request->options[option].plan;
}

static const struct gv_provider_model *provider_of(const struct gv_fallback_request *request,
                                                   uint32_t option)
{
    return plan_of(request, option)->provider;
}

static bool is_open(const struct gv_fallback_request *request, uint32_t option)
{
    return !request->options[option].is_closed &&
           request->options[option].limited_until_ms <= request->query.now_ms;
}

static bool can_place(const struct gv_fallback_request *request, uint32_t option,
                      bool needs_progress)
{
    struct gv_placement_query query = request->query;
    query.plan = plan_of(request, option);
    query.has_panicked = false;
    query.needs_progress = query.needs_progress || needs_progress;
    for (query.leg = 0; query.leg < query.plan->leg_count; query.leg++) {
        if (!gv_placement_has_another(request->placement, request->view, &query)) {
            return gv_sides_other_state(request->placement, request->view, query) >=
                       GV_SIDE_STALLED &&
                   is_open(request, option);
        }
    }
    return is_open(request, option);
}

/* Stalled workers count only if no model has a better one, and the current model has none at all.
 */
static bool has_worker(const struct gv_fallback_request *request, uint32_t option)
{
    if (can_place(request, option, true)) {
        return true;
    }
    bool is_last_resort = can_place(request, option, false);
    for (uint32_t i = 0; i < request->count && is_last_resort; i++) {
        is_last_resort = request->options[i].choice.is_idle ||
                         !can_place(request, i, i != request->current.option);
    }
    return is_last_resort;
}

/* The worker of `option` with the longest context; NULL: no worker's context length is known. */
static const struct gv_worker *find_longest_context(const struct gv_fallback_request *request,
                                                    uint32_t option)
{
    const struct gv_plan *plan = plan_of(request, option);
    if (plan->provider != NULL) {
        return plan->provider->worker.context_tokens > 0 ? &plan->provider->worker : NULL;
    }
    const struct gv_worker *longest = NULL;
    for (uint32_t i = 0; i < request->view->count; i++) {
        const struct gv_worker *worker = &request->view->workers[i];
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
static bool fits_context(const struct gv_fallback_request *request, uint32_t option,
                         bool needs_answer)
{
    const struct gv_worker *worker = find_longest_context(request, option);
    const struct gv_plan *plan = plan_of(request, option);
    if (worker == NULL) {
        return plan->min_context_tokens == 0;
    }
    for (uint32_t i = 0; i < request->count; i++) {
        if (worker->context_tokens < plan_of(request, i)->min_context_tokens) {
            return false; /* a worker with at least this context found the prompt too long */
        }
    }
    const struct gv_worker *preferred = find_longest_context(request, 0);
    uint64_t tokens = gv_placement_context_needed(request->placement, plan, worker);
    tokens -= needs_answer ? 0 : plan->max_tokens;
    return worker->context_tokens >= tokens ||
           (preferred != NULL && worker->context_tokens >= preferred->context_tokens);
}

/* Engines verify no signatures, and another cluster has only engines for us. */
static bool verifies_signatures(const struct gv_fallback_request *request, uint32_t option)
{
    const struct gv_provider_model *model = provider_of(request, option);
    return model != NULL && !model->provider->is_peer;
}

static bool accepts_reasoning(const struct gv_fallback_request *request, uint32_t option)
{
    const struct gv_fallback_session *session = &request->session;
    if (session->is_encrypted) {
        return verifies_signatures(request, option);
    }
    return !session->is_signed || option == session->option ||
           (!verifies_signatures(request, option) &&
            !verifies_signatures(request, session->option));
}

static bool rejects(const struct gv_fallback_request *request, uint32_t option)
{
    const struct gv_planned_model *planned = &request->options[option];
    return planned->rejects_history ||
           (request->query.plan->session.rejections & planned->session_bit) != 0;
}

/* Why the request cannot change to `option`; NONE: it can. */
static enum gv_fallback_reason find_obstacle(const struct gv_fallback_request *request,
                                             uint32_t option, bool needs_answer)
{
    if (!accepts_reasoning(request, option)) {
        return GV_FALLBACK_SIGNED;
    }
    if (!fits_context(request, option, needs_answer)) {
        return GV_FALLBACK_TOO_LONG;
    }
    return !request->options[option].choice.is_idle && has_worker(request, option)
               ? GV_FALLBACK_NONE
               : GV_FALLBACK_UNAVAILABLE;
}

/* The same for a request that the preferred model could serve too. */
static enum gv_fallback_reason find_obstacle_to_overflow(const struct gv_fallback_request *request,
                                                         uint32_t option)
{
    enum gv_fallback_reason obstacle = find_obstacle(request, option, true);
    return (obstacle == GV_FALLBACK_NONE || obstacle == GV_FALLBACK_UNAVAILABLE) &&
                   rejects(request, option)
               ? GV_FALLBACK_REJECTED
               : obstacle;
}

/* ---- where is the session? ---- */

/* The weights of a split decide for each request anew. So does a fallback of our own that only
 * stands in for missing workers. */
static bool keeps_sessions(const struct gv_fallback_request *request, uint32_t option)
{
    const struct gv_name_choice *choice = &request->options[option].choice;
    return choice->wait_ms > 0 || (choice->is_fallback && provider_of(request, option) != NULL);
}

/* Have requests waited for the preferred model within GV_QUEUE_PERIOD_MS? */
static bool was_overloaded(const struct gv_fallback_request *request)
{
    struct gv_queue_view view;
    return request->queues != NULL &&
           gv_queues_view(request->queues, plan_of(request, 0)->legs[0].key, request->query.wall_ms,
                          &view);
}

/* Was the provider of `plan` given the session's opening, or most of its last prompt? */
static bool has_cache(const struct gv_fallback_request *request, const struct gv_plan *plan)
{
    const struct gv_plan_leg *leg = &plan->legs[0];
    struct gv_tries_recall recall = {.upto = 0};
    return plan->session.link == GV_LINK_EXTENDS ||
           (gv_tries_recall(request->placement->tries, leg->key, leg->chain, leg->count,
                            plan->provider->worker.index, &recall) &&
            (recall.upto >= plan->opening_bytes / request->placement->block_bytes ||
             recall.upto >= HIT_SHARE * plan->session.blocks));
}

/* Does a session with a warm cache at its fallback stay there? At a provider it does. But it stays
 * only while the overload lasts in two cases. A fallback of our own is usually the weaker model,
 * and its cache costs no money. And a changed start has lost the cache anyway. */
static bool stays(const struct gv_fallback_request *request)
{
    const struct gv_plan *plan = plan_of(request, request->session.option);
    return (plan->provider != NULL && has_cache(request, plan)) || was_overloaded(request);
}

/* The option that had the last turn, if it can keep a session; else 0. A client that has named a
 * provider's model itself, and now names ours, is not kept there. */
static uint32_t find_last_option(const struct gv_fallback_request *request, uint64_t stay_ms)
{
    for (uint32_t i = 0; i < request->count; i++) {
        const struct gv_plan *plan = plan_of(request, i);
        if ((i == 0 || request->session.is_signed || (stay_ms > 0 && keeps_sessions(request, i))) &&
            (!plan->legs[0].is_overflow || plan->session.has_overflowed) &&
            gv_session_was_at_model(plan)) {
            return i;
        }
    }
    return 0;
}

struct gv_fallback_choice gv_fallback_locate(struct gv_fallback_request *request, uint64_t stay_ms)
{
    uint32_t option = find_last_option(request, stay_ms);
    if (option == 0 || request->options[option].is_closed) {
        return request->current;
    }
    request->session.option = option;
    if (!accepts_reasoning(request, 0)) {
        return (struct gv_fallback_choice){option, GV_FALLBACK_SIGNED};
    }
    if (stay_ms == 0 || !keeps_sessions(request, option)) {
        return request->current;
    }
    uint64_t now = gv_tries_now(request->placement->tries, request->query.wall_ms);
    if (now > request->query.plan->session.stamp + stay_ms / 1000 || !stays(request)) {
        return (struct gv_fallback_choice){0, GV_FALLBACK_RETURNED};
    }
    enum gv_fallback_reason obstacle = find_obstacle_to_overflow(request, option);
    return obstacle == GV_FALLBACK_NONE ? (struct gv_fallback_choice){option, GV_FALLBACK_SESSION}
                                        : (struct gv_fallback_choice){0, obstacle};
}

/* ---- the current model has no worker ---- */

/* May the request change its model? Not after a worker of the preferred model has refused the
 * prompt as too long, which sets min_context_tokens: no fallback is used to hide that error. */
static bool may_change_model(const struct gv_fallback_request *request)
{
    return request->count > 1 && plan_of(request, 0)->min_context_tokens == 0;
}

/* Does the request return to the preferred model even if that has no worker? It then waits or fails
 * as it would have without the fallback. */
static bool returns_anyway(const struct gv_fallback_request *request)
{
    const struct gv_plan *plan = request->query.plan;
    return (plan->min_context_tokens > 0 ||
            (plan->provider != NULL && request->may_await_worker)) &&
           is_open(request, 0) && accepts_reasoning(request, 0) && fits_context(request, 0, false);
}

/* The first other option that can take the request; the current option if none can. A provider that
 * has rejected an earlier turn is the last resort. One that is known to reject this history is left
 * out, since its 400 would end an agent's session, while a 503 is retried. */
static uint32_t find_other(const struct gv_fallback_request *request)
{
    uint32_t resort = request->current.option;
    for (uint32_t i = 0; i < request->count; i++) {
        if (i == request->current.option || request->options[i].rejects_history ||
            find_obstacle(request, i, false) != GV_FALLBACK_NONE) {
            continue;
        }
        if (!rejects(request, i)) {
            return i;
        }
        resort = resort == request->current.option ? i : resort;
    }
    return resort == request->current.option && returns_anyway(request) ? 0 : resort;
}

bool gv_fallback_has_other(const struct gv_fallback_request *request)
{
    return may_change_model(request) && find_other(request) != request->current.option;
}

static struct gv_fallback_choice replace_model(const struct gv_fallback_request *request)
{
    uint32_t other = find_other(request);
    if (other == request->current.option) {
        return request->current;
    }
    if (request->session.is_encrypted) {
        return (struct gv_fallback_choice){other, GV_FALLBACK_SIGNED};
    }
    if (other > 0) {
        return (struct gv_fallback_choice){other, GV_FALLBACK_NO_WORKER};
    }
    if (request->query.plan->min_context_tokens > 0) {
        return (struct gv_fallback_choice){0, GV_FALLBACK_TOO_LONG};
    }
    bool is_rejected = rejects(request, request->current.option);
    return (struct gv_fallback_choice){0, is_rejected ? GV_FALLBACK_REJECTED
                                                      : GV_FALLBACK_UNAVAILABLE};
}

/* ---- the request waits in a queue ---- */

static uint64_t longer(uint64_t a_ms, uint64_t b_ms)
{
    return a_ms > b_ms ? a_ms : b_ms;
}

/* The age of a model's queue, or the wait that a provider has announced. */
static uint64_t wait_at(const struct gv_fallback_request *request, uint32_t option)
{
    const struct gv_plan *plan = plan_of(request, option);
    struct gv_queue_view view;
    if (plan->provider != NULL) {
        return gv_provider_wait_ms(plan->provider, request->query.wall_ms);
    }
    (void)gv_queues_view(request->queues, plan->legs[0].key, request->query.wall_ms, &view);
    return view.longest_ms;
}

/* The wait that is compared with the limit of the fallback `option`. */
static uint64_t wait_here(const struct gv_fallback_request *request, uint32_t option)
{
    const struct gv_plan *plan = request->query.plan;
    bool is_first_turn = plan->session.turns == 0 && plan->legs[0].outline.history_bytes == 0;
    uint64_t wait_ms = request->waited_ms;
    /* A session that waits only for a slot still has its cache, so it does not leave on a guess. */
    if (request->held->reason != GV_HOLD_SLOTS || is_first_turn) {
        wait_ms =
            longer(wait_ms, gv_queues_forecast(request->queues, request->query.plan->legs[0].key,
                                               request->held, request->query.wall_ms));
    }
    /* An old queue is reason enough for a model of our own, but not for paying a provider: the old
     * requests may be of a lower class. */
    return provider_of(request, option) != NULL
               ? wait_ms
               : longer(wait_ms, wait_at(request, request->current.option));
}

/* How long the fastest engine of the current model would take for the prompt. All of it counts,
 * because a history seldom outlasts a wait for memory. A wait for a slot costs no cache. */
static uint64_t prefill_ms(const struct gv_fallback_request *request)
{
    const struct gv_plan *plan = request->query.plan;
    double least_ms = INFINITY;
    if (request->held->reason == GV_HOLD_SLOTS) {
        return 0;
    }
    for (uint32_t i = 0; i < request->view->count; i++) {
        const struct gv_worker *worker = &request->view->workers[i];
        if (worker->pool == plan->legs[0].pool && gv_worker_serves(worker, plan->model)) {
            struct gv_service_time service =
                gv_load_belief(request->placement->load, worker->index).service;
            least_ms = fmin(least_ms, gv_service_prefill_ms(&service, (double)plan->text_bytes, 0));
        }
    }
    return isfinite(least_ms) ? (uint64_t)least_ms : 0;
}

/* A long wait moves a request only to later options, so it cannot oscillate between two queues. */
static struct gv_fallback_choice relieve_queue(const struct gv_fallback_request *request)
{
    struct gv_fallback_choice kept = request->current;
    for (uint32_t i = kept.option + 1; i < request->count; i++) {
        const struct gv_name_choice *choice = &request->options[i].choice;
        if (choice->wait_ms == 0 || choice->relieves_from > kept.option || choice->is_idle) {
            continue;
        }
        uint64_t wait_ms = wait_here(request, i);
        /* A session that was at this fallback does not queue for its return. */
        bool goes_back =
            i == request->session.option &&
            (request->current.reason == GV_FALLBACK_RETURNED || provider_of(request, i) != NULL);
        /* A model of our own would need about as long for the prefill. */
        uint64_t delay_ms = wait_ms + (provider_of(request, i) != NULL ? prefill_ms(request) : 0);
        if (delay_ms < choice->wait_ms && !goes_back) {
            continue;
        }
        enum gv_fallback_reason obstacle = find_obstacle_to_overflow(request, i);
        if (obstacle == GV_FALLBACK_NONE && wait_at(request, i) < longer(wait_ms, 1)) {
            return (struct gv_fallback_choice){i,
                                               goes_back ? GV_FALLBACK_NO_ROOM : GV_FALLBACK_WAIT};
        }
        if (kept.option == 0) {
            kept.reason = obstacle != GV_FALLBACK_NONE ? obstacle : GV_FALLBACK_UNAVAILABLE;
        }
    }
    return kept;
}

struct gv_fallback_choice gv_fallback_pick(const struct gv_fallback_request *request)
{
    GV_ASSERT(request->current.option < request->count);
    if (!may_change_model(request)) {
        return request->current;
    }
    if (!has_worker(request, request->current.option) ||
        (request->session.is_encrypted && !accepts_reasoning(request, request->current.option))) {
        return replace_model(request);
    }
    if (request->held == NULL) {
        return request->current;
    }
    /* A session that has to wait at its fallback too begins again at the preferred model. */
    if (request->current.reason == GV_FALLBACK_SESSION &&
        find_obstacle(request, 0, false) == GV_FALLBACK_NONE) {
        return (struct gv_fallback_choice){0, GV_FALLBACK_UNAVAILABLE};
    }
    return relieve_queue(request);
}
