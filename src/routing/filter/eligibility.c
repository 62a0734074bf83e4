/* eligibility.c - see eligibility.h. */
#include "routing/filter/eligibility.h"

#include "grapevine/routing/health/outlier.h"
#include "grapevine/routing/workers/departed_models.h"
#include "grapevine/routing/workers/labels.h"
#include <stdio.h>

/* A view of thousands of workers does not fit into the caches near the core, so its memory is
 * prefetched: the first part of this many workers ahead, with as much of their URLs. */
#define FETCH_AHEAD     8u
#define FETCH_URL_BYTES 24u

#define RESPONSIVE_MS    1000u /* an engine that owes a response must have sent something since */
#define NAME_BYTES_SHOWN 128
#define CONTEXT_MARGIN   1.125 /* factor on estimated tokens, for prompts denser than the average */

static enum gv_pool pool_of(const struct gv_placement_query *query)
{
    return query->plan->legs[query->leg].pool;
}

static bool is_excluded(const struct gv_placement_query *query, const struct gv_worker *worker)
{
    return gv_worker_is_among(worker, query->excluded, query->excluded_count);
}

/* Is this worker worth an attempt in panic mode? */
static bool may_try(const struct gv_activity *activity, const struct gv_worker *worker,
                    uint64_t now_ms)
{
    uint64_t since_ms = 0;
    bool was_ready =
        worker->state == GV_WORKER_READY ||
        (worker->state == GV_WORKER_NOT_READY && gv_activity_was_ready(activity, worker->engine));
    if (!was_ready || gv_worker_is_unready(worker) ||
        gv_activity_is_withheld(activity, worker->engine)) {
        return false;
    }
    if (!gv_activity_is_awaited(activity, worker->engine, now_ms, &since_ms)) {
        return true;
    }
    uint64_t heard_at_ms = gv_activity_heard_at(activity, worker->engine);
    uint64_t last_ms = heard_at_ms > since_ms ? heard_at_ms : since_ms;
    return now_ms <= last_ms + RESPONSIVE_MS;
}

static bool fits_plan(const struct gv_placement_query *query, const struct gv_worker *worker)
{
    const struct gv_plan *plan = query->plan;
    return worker->pool == pool_of(query) &&
           (!plan->has_holder || worker->engine == plan->holder) &&
           worker->context_tokens >= plan->min_context_tokens;
}

/* May a worker that is not ready get a request for a response that it has stored? No other engine
 * has that response, so it may, unless it is out of service for a fault. A paused engine gets only
 * requests without a prompt. */
static bool serves_stored_response(const struct gv_eligibility *search,
                                   const struct gv_worker *worker)
{
    if (worker->state == GV_WORKER_NOT_READY) {
        return search->query->plan->text_bytes == 0 &&
               gv_activity_is_paused(search->placement->activity, worker->engine);
    }
    return worker->state == GV_WORKER_DRAINING || worker->state == GV_WORKER_PENDING;
}

/* May the worker get this request, if it serves the model? */
static inline bool is_available(const struct gv_eligibility *search, const struct gv_worker *worker)
{
    const struct gv_placement *placement = search->placement;
    const struct gv_placement_query *query = search->query;
    if (!fits_plan(query, worker) ||
        (query->allows != NULL && !query->allows(query->owner, worker))) {
        return false;
    }
    if (search->reach == GV_REACH_UNHEALTHY) {
        return may_try(placement->activity, worker, query->now_ms) &&
               !gv_outlier_get(placement->load, worker->index).is_ejected;
    }
    if (query->needs_progress && gv_outlier_get(placement->load, worker->index).is_frozen) {
        return false;
    }
    bool is_in_reach = worker->state == GV_WORKER_READY ||
                       (search->reach == GV_REACH_STALLED && worker->state == GV_WORKER_NOT_READY &&
                        gv_outlier_get(placement->load, worker->index).is_last_resort);
    return is_in_reach ? gv_breakers_can_admit(placement->breakers, worker->index, query->now_ms)
                       : query->plan->has_holder && serves_stored_response(search, worker);
}

/* ---- the model ---- */

/* Whether the model of a query is reserved for the workers that list it. Finding that out takes a
 * pass over all workers, so it is done when first needed and then cached. */
enum claim {
    CLAIM_UNKNOWN = 0,
    CLAIM_NONE,
    CLAIM_LISTED
};

/* The model is reserved if a worker of the pool lists it, or if its last worker has gone lately. A
 * prompt that names no model matches any listed one. */
static enum claim find_claim(const struct gv_eligibility *search)
{
    const struct gv_plan *plan = search->query->plan;
    if (plan->model.len == 0 && plan->text_bytes == 0) {
        return CLAIM_NONE;
    }
    bool is_listed_elsewhere = false;
    for (uint32_t i = 0; i < search->view->count; i++) {
        const struct gv_worker *worker = &search->view->workers[i];
        if (worker->model_count > 0 && gv_worker_serves(worker, plan->model)) {
            if (worker->pool == pool_of(search->query)) {
                return CLAIM_LISTED;
            }
            is_listed_elsewhere = true;
        }
    }
    struct gv_departed_models *departed = gv_registry_departed_models(search->placement->registry);
    return !is_listed_elsewhere && gv_departed_models_has(departed, plan->model) ? CLAIM_LISTED
                                                                                 : CLAIM_NONE;
}

/* May the worker get requests for the query's model? A worker that lists no models may run any, and
 * some engines answer to every name. So it gets only models that are not reserved for others. There
 * are two exceptions: a worker without health checks, which is never asked for its models, and one
 * that has stored the response that the request refers to. */
static bool serves(const struct gv_eligibility *search, const struct gv_worker *worker,
                   enum claim *claim)
{
    if (worker->model_count > 0 || worker->health.is_off || search->query->plan->has_holder) {
        return gv_worker_serves(worker, search->query->plan->model);
    }
    if (*claim == CLAIM_UNKNOWN) {
        *claim = find_claim(search);
    }
    return *claim == CLAIM_NONE;
}

/* ---- the context ---- */

uint64_t gv_placement_context_needed(const struct gv_placement *placement,
                                     const struct gv_plan *plan, const struct gv_worker *worker)
{
    double tokens =
        (double)plan->text_bytes / gv_load_belief(placement->load, worker->index).bytes_per_token;
    return (uint64_t)(tokens * CONTEXT_MARGIN) + plan->max_tokens;
}

/* Keep the workers whose context is long enough, or unknown. If there are none, the longest ones
 * stay: the tokens are only estimated, so it is for an engine to refuse the prompt. */
static uint32_t keep_long_enough(const struct gv_eligibility *search, uint32_t count)
{
    const struct gv_worker **eligible = search->placement->eligible;
    uint64_t needed =
        gv_placement_context_needed(search->placement, search->query->plan, eligible[0]);
    uint64_t longest = 0;
    for (uint32_t i = 0; i < count && longest < needed; i++) {
        uint64_t tokens = eligible[i]->context_tokens > 0 ? eligible[i]->context_tokens : needed;
        longest = tokens > longest ? tokens : longest;
    }
    needed = longest < needed ? longest : needed;
    uint32_t kept = 0;
    for (uint32_t i = 0; i < count; i++) {
        if (eligible[i]->context_tokens == 0 || eligible[i]->context_tokens >= needed) {
            eligible[kept++] = eligible[i];
        }
    }
    return kept;
}

/* ---- providers ---- */

/* The worker of the plan's provider, if it speaks the request's API. The plan may be older than a
 * reload, so the worker is taken from the view. */
static const struct gv_worker *find_provider(const struct gv_eligibility *search)
{
    const struct gv_worker *planned = &search->query->plan->provider->worker;
    const struct gv_worker *worker = gv_registry_find_index(search->view, planned->index);
    return worker != NULL && strcmp(worker->url, planned->url) == 0 &&
                   (worker->provider->provider->apis & search->query->public_api) != 0
               ? worker
               : NULL;
}

/* The same, if it can take the request now. */
static const struct gv_worker *find_available_provider(const struct gv_eligibility *search)
{
    const struct gv_placement_query *query = search->query;
    const struct gv_worker *worker =
        search->reach != GV_REACH_HEALTHY ? NULL : find_provider(search);
    const struct gv_activity *activity = search->placement->activity;
    if (worker != NULL && worker->provider->provider->is_peer && activity != NULL &&
        gv_activity_is_silent(activity, worker->index)) {
        return NULL;
    }
    return worker != NULL && !is_excluded(query, worker) && is_available(search, worker) &&
                   gv_provider_condition(worker->provider, query->wall_ms).pause == GV_PAUSE_NONE
               ? worker
               : NULL;
}

static void describe_provider(const struct gv_eligibility *search,
                              char detail[GV_PLACEMENT_DETAIL_BYTES])
{
    static const char *const reasons[GV_PAUSE_COUNT] = {
        [GV_PAUSE_NONE] = "has failed lately; try again later",
        [GV_PAUSE_THROTTLED] = "has asked for a pause; try again later",
        [GV_PAUSE_NO_CREDIT] = "says that the credit is used up; tell the operator",
        [GV_PAUSE_REFUSED] =
            "refuses the router's key or does not know the model; tell the operator"};
    const struct gv_worker *worker = find_provider(search);
    snprintf(detail, GV_PLACEMENT_DETAIL_BYTES, "the provider of model '%s' %s",
             search->query->plan->provider->name,
             worker != NULL
                 ? reasons[gv_provider_condition(worker->provider, search->query->wall_ms).pause]
                 : "takes no request in this API, with a form or an unknown stored response, or "
                   "from another cluster");
}

/* ---- the eligible workers ---- */

bool gv_eligibility_is_targeted(const struct gv_eligibility *search)
{
    return search->query->target.len > 0 &&
           gv_policy_obeys_target(search->placement->policies[pool_of(search->query)]);
}

/* Keep only the ready workers, if there are any, and return the new count. So a stored response is
 * fetched through a drained rank only if its engine has no ready one. */
static uint32_t keep_ready(const struct gv_worker **eligible, uint32_t count)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < count; i++) {
        if (eligible[i]->state == GV_WORKER_READY) {
            eligible[kept++] = eligible[i];
        }
    }
    return kept > 0 ? kept : count;
}

/* A worker that fails with every ready partner is not avoided. It is broken, which is for its
 * circuit breaker to find. */
static bool is_avoided(const struct gv_eligibility *search, const struct gv_worker *worker)
{
    const struct gv_placement_query *query = search->query;
    struct gv_pairings *pairings = gv_breakers_pairings(search->placement->breakers);
    if (query->partner == NULL ||
        gv_pairings_judge(pairings, worker->engine, query->partner->engine, query->now_ms) !=
            GV_PAIRING_AVOIDED) {
        return false;
    }
    bool has_partner = gv_pairings_is_proven(pairings, worker->engine);
    for (uint32_t i = 0; i < search->view->count && !has_partner; i++) {
        const struct gv_worker *other = &search->view->workers[i];
        has_partner = other->pool == query->partner->pool && other->state == GV_WORKER_READY &&
                      gv_worker_serves(other, query->plan->model) &&
                      gv_pairings_judge(pairings, worker->engine, other->engine, query->now_ms) !=
                          GV_PAIRING_AVOIDED;
    }
    return has_partner;
}

/* Leave out the workers that refuse the KV cache of the pair's other worker, unless that leaves
 * none. */
static uint32_t keep_compatible(const struct gv_eligibility *search, uint32_t count)
{
    const struct gv_worker **eligible = search->placement->eligible;
    if (!gv_pairings_avoids_any(gv_breakers_pairings(search->placement->breakers),
                                search->query->now_ms)) {
        return count;
    }
    uint32_t kept = 0;
    for (uint32_t i = 0; i < count; i++) {
        if (!is_avoided(search, eligible[i])) {
            eligible[kept++] = eligible[i];
        }
    }
    return kept > 0 ? kept : count;
}

/* Adjacent workers mostly share one list of models, so the list that matched last is not searched
 * again. */
uint32_t gv_eligibility_gather(const struct gv_eligibility *search)
{
    const struct gv_registry_view *view = search->view;
    const struct gv_placement_query *query = search->query;
    if (query->plan->provider != NULL) {
        search->placement->eligible[0] = find_available_provider(search);
        return search->placement->eligible[0] != NULL ? 1 : 0;
    }
    bool excludes = !gv_eligibility_is_targeted(search);
    uint32_t count = 0;
    const char *const *served = NULL; /* the last list with the model */
    enum claim claim = CLAIM_UNKNOWN;
    uint32_t any_bits = 0; /* OR and AND of the context lengths; they differ if the lengths do */
    uint32_t all_bits = UINT32_MAX;
    for (uint32_t i = 0; i < view->count && count < GV_WORKERS_MAX; i++) {
        const struct gv_worker *worker = &view->workers[i];
        const struct gv_worker *later =
            i + FETCH_AHEAD < view->count ? worker + FETCH_AHEAD : worker;
        __builtin_prefetch(later);
        __builtin_prefetch(later->url + FETCH_URL_BYTES);
        if (!is_available(search, worker) || (excludes && is_excluded(query, worker))) {
            continue;
        }
        if (served == NULL || worker->models != served) {
            if (!serves(search, worker, &claim)) {
                continue;
            }
            served = worker->models;
        }
        search->placement->eligible[count++] = worker;
        any_bits |= worker->context_tokens;
        all_bits &= worker->context_tokens;
    }
    count = query->plan->has_holder ? keep_ready(search->placement->eligible, count) : count;
    count = query->partner != NULL && excludes ? keep_compatible(search, count) : count;
    return count > 1 && any_bits != all_bits && excludes ? keep_long_enough(search, count) : count;
}

static uint32_t rank_by_caller(const struct gv_eligibility *search, const struct gv_worker *worker)
{
    return search->query->rank(search->query->owner, worker);
}

/* An engine rejects a request that omits media which it has never seen. So the worker of the last
 * turn ranks first whatever its load, and then those that were given most of the prompt. */
static uint32_t rank_by_media(const struct gv_eligibility *search, const struct gv_worker *worker)
{
    const struct gv_plan *plan = search->query->plan;
    const struct gv_plan_leg *leg = &plan->legs[search->query->leg];
    if (plan->session.turns > 0 && plan->session.worker == worker->index) {
        return 0;
    }
    struct gv_tries_recall recall;
    bool is_known =
        leg->count > 0 && gv_tries_recall(search->placement->tries, leg->key, leg->chain,
                                          leg->count, worker->index, &recall);
    return UINT32_MAX - (is_known ? recall.upto : 0);
}

/* Keep the eligible workers of the lowest rank. Returns their number. */
static uint32_t keep_preferred(const struct gv_eligibility *search, uint32_t count,
                               uint32_t (*rank_of)(const struct gv_eligibility *,
                                                   const struct gv_worker *))
{
    const struct gv_worker **eligible = search->placement->eligible;
    uint32_t lowest = UINT32_MAX;
    uint32_t kept = 0;
    for (uint32_t i = 0; i < count; i++) {
        uint32_t rank = rank_of(search, eligible[i]);
        if (rank < lowest) {
            lowest = rank;
            kept = 0;
        }
        if (rank == lowest) {
            eligible[kept++] = eligible[i];
        }
    }
    return kept;
}

uint32_t gv_eligibility_candidates(const struct gv_eligibility *search)
{
    const struct gv_placement_query *query = search->query;
    uint32_t count = gv_eligibility_gather(search);
    if (query->rank != NULL && !gv_eligibility_is_targeted(search)) {
        count = keep_preferred(search, count, rank_by_caller);
    }
    if (query->plan->omits_media && !gv_eligibility_is_targeted(search)) {
        count = keep_preferred(search, count, rank_by_media);
    }
    return count;
}

static bool has_failed_in_pool(const struct gv_eligibility *search)
{
    for (uint32_t i = 0; i < search->view->count; i++) {
        const struct gv_worker *worker = &search->view->workers[i];
        if (worker->pool == pool_of(search->query) && is_excluded(search->query, worker)) {
            return true;
        }
    }
    return false;
}

bool gv_eligibility_has_another(const struct gv_eligibility *search)
{
    if (search->query->plan->provider != NULL) {
        return find_available_provider(search) != NULL;
    }
    if (gv_eligibility_is_targeted(search)) {
        return !has_failed_in_pool(search);
    }
    enum claim claim = CLAIM_UNKNOWN;
    for (uint32_t i = 0; i < search->view->count; i++) {
        const struct gv_worker *worker = &search->view->workers[i];
        if (!is_excluded(search->query, worker) && is_available(search, worker) &&
            serves(search, worker, &claim)) {
            return true;
        }
    }
    return false;
}

static bool has_left_stalled(const struct gv_eligibility *search)
{
    for (uint32_t i = 0; i < search->view->count; i++) {
        const struct gv_worker *worker = &search->view->workers[i];
        if (is_excluded(search->query, worker) &&
            gv_outlier_get(search->placement->load, worker->index).is_last_resort) {
            return true;
        }
    }
    return false;
}

/* A ready worker counts even if it has failed this request. Otherwise each error or refusal there
 * would leave a request at an engine that may never compute again. */
bool gv_eligibility_needs_stalled(const struct gv_eligibility *healthy)
{
    struct gv_placement_query first_attempt = *healthy->query;
    first_attempt.excluded_count = 0;
    struct gv_eligibility ready = {healthy->placement, healthy->view, &first_attempt,
                                   GV_REACH_HEALTHY};
    struct gv_eligibility stalled = {healthy->placement, healthy->view, healthy->query,
                                     GV_REACH_STALLED};
    return !healthy->query->needs_progress && gv_eligibility_has_another(&stalled) &&
           !has_left_stalled(healthy) &&
           (gv_eligibility_is_targeted(healthy) || !gv_eligibility_has_another(&ready));
}

bool gv_placement_has_another(const struct gv_placement *placement,
                              const struct gv_registry_view *view,
                              const struct gv_placement_query *query)
{
    struct gv_eligibility healthy = {placement, view, query, GV_REACH_HEALTHY};
    struct gv_eligibility unhealthy = {placement, view, query, GV_REACH_UNHEALTHY};
    return gv_eligibility_has_another(&healthy) || gv_eligibility_needs_stalled(&healthy) ||
           (query->has_panicked && gv_eligibility_has_another(&unhealthy));
}

bool gv_placement_may_recover(const struct gv_placement *placement,
                              const struct gv_registry_view *view,
                              const struct gv_placement_query *query)
{
    struct gv_eligibility search = {placement, view, query, GV_REACH_HEALTHY};
    enum claim claim = CLAIM_UNKNOWN;
    if (gv_eligibility_is_targeted(&search) || query->plan->provider != NULL) {
        return false;
    }
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        if (fits_plan(query, worker) && serves(&search, worker, &claim) &&
            worker->state != GV_WORKER_DRAINING && worker->state != GV_WORKER_REFUSED &&
            !is_excluded(query, worker)) {
            return true;
        }
    }
    return false;
}

/* ---- why no worker is eligible ---- */

/* Counts of the workers in the pool of a query. All but the first count only workers that serve its
 * model. */
struct census {
    uint32_t all;
    uint32_t serving;                       /* in any state */
    uint32_t states[GV_WORKER_STATE_COUNT]; /* by state */
    uint32_t broken;                        /* ready, but the breaker admits nothing */
    uint32_t unfit;                         /* ready, but unsuitable for this request */
};

static struct census take_census(const struct gv_eligibility *search)
{
    struct census census = {.all = 0};
    enum claim claim = CLAIM_UNKNOWN;
    for (uint32_t i = 0; i < search->view->count; i++) {
        const struct gv_worker *worker = &search->view->workers[i];
        if (worker->pool != pool_of(search->query)) {
            continue;
        }
        census.all += 1;
        if (serves(search, worker, &claim)) {
            census.serving += 1;
            census.states[worker->state] += 1;
            if (worker->state == GV_WORKER_READY && !is_available(search, worker)) {
                bool admits = gv_breakers_can_admit(search->placement->breakers, worker->index,
                                                    search->query->now_ms);
                *(admits ? &census.unfit : &census.broken) += 1;
            }
        }
    }
    return census;
}

enum gv_pick_result gv_eligibility_why_none(const struct gv_eligibility *search)
{
    if (search->query->plan->provider != NULL) {
        return find_provider(search) != NULL ? GV_PICK_NO_WORKER : GV_PICK_NO_MODEL;
    }
    struct census census = take_census(search);
    struct gv_departed_models *departed = gv_registry_departed_models(search->placement->registry);
    bool is_unknown = census.all > 0 && census.serving == 0 &&
                      !gv_departed_models_has(departed, search->query->plan->model);
    return is_unknown ? GV_PICK_NO_MODEL : GV_PICK_NO_WORKER;
}

static enum gv_pass_reason why_passed_over(const struct gv_eligibility *search,
                                           const struct gv_worker *worker, enum claim *claim)
{
    if (!serves(search, worker, claim)) {
        return GV_PASS_MODEL;
    }
    if (!fits_plan(search->query, worker)) {
        return GV_PASS_HOLDER;
    }
    if (!is_available(search, worker)) {
        return worker->state == GV_WORKER_READY ? GV_PASS_BREAKER : GV_PASS_STATE;
    }
    return is_avoided(search, worker) ? GV_PASS_PARTNER : GV_PASS_CONTEXT;
}

/* The eligible workers are in the order of the view, so one pass over both finds the others. */
uint32_t gv_placement_passed_over(const struct gv_placement *placement,
                                  const struct gv_registry_view *view,
                                  const struct gv_placement_query *query, bool panics,
                                  struct gv_passed_over passed[GV_PASSED_OVER_MAX])
{
    struct gv_eligibility search = {placement, view, query, GV_REACH_HEALTHY};
    if (panics) {
        search.reach = GV_REACH_UNHEALTHY;
    } else if (gv_eligibility_needs_stalled(&search)) {
        search.reach = GV_REACH_STALLED;
    }
    enum claim claim = CLAIM_UNKNOWN;
    uint32_t eligible_count = gv_eligibility_gather(&search);
    uint32_t next = 0;
    uint32_t count = 0;
    for (uint32_t i = 0; i < view->count && count < GV_PASSED_OVER_MAX; i++) {
        const struct gv_worker *worker = &view->workers[i];
        if (next < eligible_count && placement->eligible[next] == worker) {
            next += 1;
        } else if (worker->pool == pool_of(query) && gv_worker_serves(worker, query->plan->model)) {
            passed[count++] =
                (struct gv_passed_over){worker, why_passed_over(&search, worker, &claim)};
        }
    }
    return count;
}

static int shown_bytes(struct gv_slice name)
{
    return name.len < NAME_BYTES_SHOWN ? (int)name.len : NAME_BYTES_SHOWN;
}

/* Why the engine that has a stored response does not get the request. */
static void describe_holder(const struct gv_eligibility *search,
                            char detail[GV_PLACEMENT_DETAIL_BYTES])
{
    const struct gv_plan *plan = search->query->plan;
    const struct gv_worker *worker = NULL;
    for (uint32_t i = 0; i < search->view->count && worker == NULL; i++) {
        worker = search->view->workers[i].engine == plan->holder ? &search->view->workers[i] : NULL;
    }
    if (worker == NULL) {
        snprintf(detail, GV_PLACEMENT_DETAIL_BYTES,
                 "the worker that had the stored response is gone; send the whole conversation");
        return;
    }
    const char *why = "cannot take this request; send the whole conversation";
    if (!gv_worker_serves(worker, plan->model)) {
        why = "does not serve this model; send the whole conversation";
    } else if (gv_activity_is_paused(search->placement->activity, worker->engine)) {
        why = "is paused; try again later";
    } else if (worker->state == GV_WORKER_NOT_READY || worker->state == GV_WORKER_REFUSED) {
        why = "is not ready; try again later";
    } else if (!gv_breakers_can_admit(search->placement->breakers, worker->index,
                                      search->query->now_ms)) {
        why = "has an open breaker; try again later";
    }
    snprintf(detail, GV_PLACEMENT_DETAIL_BYTES, "only worker %s has the stored response, and it %s",
             worker->id, why);
}

void gv_placement_describe(const struct gv_placement *placement,
                           const struct gv_registry_view *view,
                           const struct gv_placement_query *query,
                           char detail[GV_PLACEMENT_DETAIL_BYTES])
{
    const size_t room = GV_PLACEMENT_DETAIL_BYTES;
    struct gv_eligibility search = {placement, view, query, GV_REACH_HEALTHY};
    if (query->plan->provider != NULL) {
        describe_provider(&search, detail);
        return;
    }
    if (query->plan->has_holder && query->target.len == 0) {
        describe_holder(&search, detail);
        return;
    }
    struct census census = take_census(&search);
    struct gv_slice model = query->plan->model;
    snprintf(detail, room, "pool %s, model '%.*s': %u of %u workers", gv_pool_name(pool_of(query)),
             shown_bytes(model), model.len > 0 ? (const char *)model.data : "", census.serving,
             census.all);
    for (uint32_t i = 0; i < GV_WORKER_STATE_COUNT; i++) {
        size_t len = strlen(detail);
        if (census.states[i] > 0) {
            snprintf(detail + len, room - len, ", %u %s", census.states[i],
                     gv_worker_state_name((enum gv_worker_state)i));
        }
    }
    if (census.unfit > 0) {
        size_t len = strlen(detail);
        snprintf(detail + len, room - len, " (%u unfit for this request)", census.unfit);
    }
    if (census.broken > 0) {
        size_t len = strlen(detail);
        snprintf(detail + len, room - len, " (%u with an open breaker)", census.broken);
    }
    if (query->target.len > 0) {
        size_t len = strlen(detail);
        snprintf(detail + len, room - len, "; asked for '%.*s'", shown_bytes(query->target),
                 (const char *)query->target.data);
    }
}
