/* filters.c - the table of filters, and the questions that it answers; see eligibility.h. */
#include "grapevine/routing/health/not_now.h"
#include "routing/filter/eligibility.h"

#include "grapevine/routing/estimation/residency.h"
#include "grapevine/routing/health/outlier.h"
#include "grapevine/routing/workers/departed_models.h"
#include "grapevine/routing/workers/labels.h"
#include "grapevine/routing/workers/loopback.h"
#include "routing/filter/targets.h"

/* A view of thousands of workers does not fit into the caches near the core, so its memory is
 * prefetched: the first part of this many workers ahead, with as much of their URLs. */
#define FETCH_AHEAD     8u
#define FETCH_URL_BYTES 24u

#define RESPONSIVE_MS  1000u /* an engine that owes a response must have sent something since */
#define CONTEXT_MARGIN 1.125 /* factor on estimated tokens, for prompts denser than the average */

/*
 * The filters in their order, each with the reason that `vinectl explain` gives for it.
 *
 * A worker must pass the test of every REQUIRE row. A PREFER row has a condition for the request
 * and a rank for each worker. It keeps the workers of the lowest rank, so it never leaves none.
 * Workers that only the rows from CALLER on leave out still count as eligible. The last row
 * judges their targets (targets.h).
 */
#define FILTER_LIST(REQUIRE, PREFER)                                                               \
    REQUIRE(POOL, GV_PASS_MODEL, is_in_pool)                                                       \
    REQUIRE(MODEL, GV_PASS_MODEL, serves_model)                                                    \
    REQUIRE(PLAN, GV_PASS_HOLDER, fits_plan)                                                       \
    REQUIRE(UNTRIED, GV_PASS_STATE, is_untried)                                                    \
    REQUIRE(KIND, GV_PASS_STATE, is_allowed)                                                       \
    REQUIRE(HEALTH, GV_PASS_STATE, is_in_reach)                                                    \
    PREFER(READY, GV_PASS_STATE, has_holder, rank_by_state)                                        \
    PREFER(ADAPTER, GV_PASS_ADAPTER, names_adapter_of_base, rank_by_adapter)                       \
    PREFER(PARTNER, GV_PASS_PARTNER, has_conflicts, rank_by_partner)                               \
    PREFER(CONTEXT, GV_PASS_CONTEXT, contexts_differ, rank_by_context)                             \
    PREFER(CALLER, GV_PASS_STATE, has_ranking, rank_by_caller)                                     \
    PREFER(MEDIA, GV_PASS_HOLDER, omits_media, rank_by_media)

#define FILTER_NAME(name, ...)           FILTER_##name,
#define FILTER_REASON(name, reason, ...) reason,
#define FILTER_IGNORE(...)

enum filter {
    FILTER_LIST(FILTER_NAME, FILTER_NAME) FILTER_NONE
};

/* Whether the model of a query is reserved for the workers that list it. Finding that out takes a
 * pass over all workers, so it is done when first needed and then cached. */
enum claim {
    CLAIM_UNKNOWN = 0,
    CLAIM_NONE,
    CLAIM_LISTED
};

/* One pass over the workers. All but `search` begins as zeros. */
struct scan {
    struct gv_eligibility search;
    enum claim claim;
    const char *const *served; /* the last list with the model; adjacent workers mostly share one */
    bool contexts_differ;      /* among the workers that pass the required filters */
    uint64_t needed_tokens;    /* of context; 0: not estimated yet */
    bool has_applied[FILTER_NONE];
    uint32_t kept_rank[FILTER_NONE];
};

bool gv_eligibility_is_targeted(const struct gv_eligibility *search)
{
    return search->query->target.len > 0 &&
           gv_policy_obeys_target(search->placement->policies[gv_eligibility_pool(search)]);
}

/* ---- required filters ---- */

static bool is_in_pool(const struct scan *scan, const struct gv_worker *worker)
{
    return worker->pool == gv_eligibility_pool(&scan->search);
}

static bool fits_plan(const struct scan *scan, const struct gv_worker *worker)
{
    const struct gv_plan *plan = scan->search.query->plan;
    return (!plan->has_holder || worker->engine == plan->holder) &&
           worker->context_tokens >= plan->min_context_tokens;
}

static inline bool is_untried(const struct scan *scan, const struct gv_worker *worker)
{
    const struct gv_placement_query *query = scan->search.query;
    return !gv_worker_is_among(worker, query->excluded, query->excluded_count);
}

static bool is_allowed(const struct scan *scan, const struct gv_worker *worker)
{
    const struct gv_placement_query *query = scan->search.query;
    return query->allows == NULL || query->allows(query->owner, worker);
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
    uint64_t heard_at_ms = gv_activity_last(activity, GV_ACTIVITY_HEARD, worker->engine);
    uint64_t last_ms = heard_at_ms > since_ms ? heard_at_ms : since_ms;
    return now_ms <= last_ms + RESPONSIVE_MS;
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

static inline bool is_in_reach(const struct scan *scan, const struct gv_worker *worker)
{
    const struct gv_eligibility *search = &scan->search;
    const struct gv_placement *placement = search->placement;
    const struct gv_placement_query *query = search->query;
    if (worker->state == GV_WORKER_READY &&
        gv_not_now_is_away(placement->load, worker->index, query->now_ms)) {
        return query->plan->has_holder && query->plan->text_bytes == 0;
    }
    if (search->reach == GV_REACH_UNHEALTHY) {
        return may_try(placement->activity, worker, query->now_ms) &&
               !gv_outlier_get(placement->load, worker->index).is_ejected;
    }
    if (query->needs_progress && gv_outlier_get(placement->load, worker->index).is_frozen) {
        return false;
    }
    bool is_in_service =
        worker->state == GV_WORKER_READY ||
        (search->reach == GV_REACH_STALLED && worker->state == GV_WORKER_NOT_READY &&
         gv_outlier_get(placement->load, worker->index).is_last_resort);
    return is_in_service ? gv_breakers_can_admit(placement->breakers, worker->index, query->now_ms)
                         : query->plan->has_holder && serves_stored_response(search, worker);
}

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
            if (worker->pool == gv_eligibility_pool(search)) {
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
static inline bool serves_model(struct scan *scan, const struct gv_worker *worker)
{
    const struct gv_plan *plan = scan->search.query->plan;
    if (worker->model_count == 0 && !worker->health.is_off && !plan->has_holder) {
        scan->claim = scan->claim == CLAIM_UNKNOWN ? find_claim(&scan->search) : scan->claim;
        /* Its models will never be known here, so a request would wait for it in vain. */
        return scan->claim == CLAIM_NONE && !gv_worker_is_loopback_only(worker);
    }
    if ((scan->served == NULL || worker->models != scan->served) &&
        !gv_worker_serves(worker, plan->model)) {
        return false;
    }
    scan->served = worker->model_count > 0 ? worker->models : NULL;
    return true;
}

/* The first required filter, other than `skipped`, that rejects the worker. The rows are expanded
 * in place, since this runs for every worker in every decision. */
static inline __attribute__((always_inline)) enum filter
first_failed(struct scan *scan, const struct gv_worker *worker, enum filter skipped)
{
#define FILTER_TEST(name, reason, test)                                                            \
    if (skipped != FILTER_##name && !(test)(scan, worker)) {                                       \
        return FILTER_##name;                                                                      \
    }
    FILTER_LIST(FILTER_TEST, FILTER_IGNORE)
    return FILTER_NONE;
}

/* ---- preferences ---- */

uint64_t gv_placement_context_needed(const struct gv_placement *placement,
                                     const struct gv_plan *plan, const struct gv_worker *worker)
{
    double tokens =
        (double)plan->text_bytes / gv_load_belief(placement->load, worker->index).bytes_per_token;
    return (uint64_t)(tokens * CONTEXT_MARGIN) + plan->max_tokens;
}

static bool contexts_differ(const struct scan *scan)
{
    return scan->contexts_differ;
}

/* A context that is long enough, or unknown, ranks first. Otherwise the longest one does: the
 * tokens are only estimated, so it is for an engine to refuse the prompt. */
static uint32_t rank_by_context(struct scan *scan, const struct gv_worker *worker)
{
    if (scan->needed_tokens == 0) {
        scan->needed_tokens =
            gv_placement_context_needed(scan->search.placement, scan->search.query->plan, worker);
    }
    uint32_t tokens = worker->context_tokens;
    return tokens == 0 || tokens >= scan->needed_tokens ? 0 : UINT32_MAX - tokens;
}

static bool has_holder(const struct scan *scan)
{
    return scan->search.query->plan->has_holder;
}

/* A stored response is fetched through a drained rank only if its engine has no ready one. */
static uint32_t rank_by_state(struct scan *scan, const struct gv_worker *worker)
{
    (void)scan;
    return worker->state != GV_WORKER_READY;
}

static bool names_adapter_of_base(const struct scan *scan)
{
    enum gv_named_adapter named = scan->search.query->plan->named_adapter;
    return named == GV_NAMED_AS_SUFFIX || named == GV_NAMED_AS_FIELD;
}

/* The workers that list the adapter rank first. SGLang stops listing one that it evicts, and loads
 * it again for a request. So next come those that have served it, and then those that have any. */
static uint32_t rank_by_adapter(struct scan *scan, const struct gv_worker *worker)
{
    const struct gv_placement_query *query = scan->search.query;
    uint32_t adapter = query->plan->loaded_model;
    for (uint32_t i = 0; worker->model_hashes != NULL && i < worker->model_count; i++) {
        if (worker->model_hashes[i] == adapter) {
            return 0;
        }
    }
    GV_EACH_WITH_RANKS(worker, at)
    {
        if (gv_residency_of(scan->search.placement->load, at->index, adapter, query->now_ms)
                .has_served) {
            return 1;
        }
    }
    return gv_worker_has_one_model(worker) ? 3 : 2;
}

static bool has_conflicts(const struct scan *scan)
{
    return scan->search.query->partner != NULL &&
           gv_pairings_avoids_any(gv_breakers_pairings(scan->search.placement->breakers),
                                  scan->search.query->now_ms);
}

/* Avoid the workers that refuse the KV cache of the pair's other worker. One that fails with every
 * ready partner is not avoided. It is broken, which is for its circuit breaker to find. */
static uint32_t rank_by_partner(struct scan *scan, const struct gv_worker *worker)
{
    const struct gv_placement_query *query = scan->search.query;
    struct gv_pairings *pairings = gv_breakers_pairings(scan->search.placement->breakers);
    if (gv_pairings_judge(pairings, worker->engine, query->partner->engine, query->now_ms) !=
        GV_PAIRING_AVOIDED) {
        return 0;
    }
    bool has_partner = gv_pairings_is_proven(pairings, worker->engine);
    for (uint32_t i = 0; i < scan->search.view->count && !has_partner; i++) {
        const struct gv_worker *other = &scan->search.view->workers[i];
        has_partner = other->pool == query->partner->pool && other->state == GV_WORKER_READY &&
                      gv_worker_serves(other, query->plan->model) &&
                      gv_pairings_judge(pairings, worker->engine, other->engine, query->now_ms) !=
                          GV_PAIRING_AVOIDED;
    }
    return has_partner;
}

static bool has_ranking(const struct scan *scan)
{
    return scan->search.query->rank != NULL;
}

static uint32_t rank_by_caller(struct scan *scan, const struct gv_worker *worker)
{
    return scan->search.query->rank(scan->search.query->owner, worker);
}

static bool omits_media(const struct scan *scan)
{
    return scan->search.query->plan->omits_media;
}

/* An engine rejects a request that omits media which it has never seen. So the worker of the last
 * turn ranks first whatever its load, and then those that were given most of the prompt. */
static uint32_t rank_by_media(struct scan *scan, const struct gv_worker *worker)
{
    const struct gv_plan *plan = scan->search.query->plan;
    const struct gv_plan_leg *leg = &plan->legs[scan->search.query->leg];
    if (plan->session.turns > 0 && plan->session.worker == worker->index) {
        return 0;
    }
    struct gv_tries_recall recall;
    bool is_known =
        leg->count > 0 && gv_tries_recall(scan->search.placement->tries, leg->key, leg->chain,
                                          leg->count, worker->index, &recall);
    return UINT32_MAX - (is_known ? recall.upto : 0);
}

#define FILTER_ROW(name, reason, applies, rank) [FILTER_##name] = {applies, rank},
static const struct {
    bool (*applies)(const struct scan *scan); /* NULL: the filter is a required one */
    uint32_t (*rank)(struct scan *scan, const struct gv_worker *worker);
} preferences[FILTER_NONE] = {FILTER_LIST(FILTER_IGNORE, FILTER_ROW)};

/* Keep the eligible workers of the lowest rank. Returns their number. */
static uint32_t keep_preferred(struct scan *scan, enum filter filter, uint32_t count)
{
    const struct gv_worker **eligible = scan->search.placement->eligible;
    uint32_t lowest = UINT32_MAX;
    uint32_t kept = 0;
    for (uint32_t i = 0; i < count; i++) {
        uint32_t rank = preferences[filter].rank(scan, eligible[i]);
        if (rank < lowest) {
            lowest = rank;
            kept = 0;
        }
        if (rank == lowest) {
            eligible[kept++] = eligible[i];
        }
    }
    scan->has_applied[filter] = true;
    scan->kept_rank[filter] = lowest;
    return kept;
}

/* ---- the eligible workers ---- */

const struct gv_worker *gv_eligibility_find_provider(const struct gv_eligibility *search)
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
        search->reach != GV_REACH_HEALTHY ? NULL : gv_eligibility_find_provider(search);
    const struct gv_activity *activity = search->placement->activity;
    if (worker != NULL && worker->provider->provider->is_peer && activity != NULL &&
        gv_activity_is_silent(activity, worker->index)) {
        return NULL;
    }
    return worker != NULL &&
                   first_failed(&(struct scan){.search = *search}, worker, FILTER_MODEL) ==
                       FILTER_NONE &&
                   gv_provider_condition(worker->provider, query->wall_ms).pause == GV_PAUSE_NONE
               ? worker
               : NULL;
}

/* Apply the filters before `end`. A request that names its worker may go there again after a
 * failure, and has no preference but the first. */
static uint32_t gather(struct scan *scan, enum filter end)
{
    const struct gv_registry_view *view = scan->search.view;
    const struct gv_worker **eligible = scan->search.placement->eligible;
    if (scan->search.query->plan->provider != NULL) {
        eligible[0] = find_available_provider(&scan->search);
        return eligible[0] != NULL ? 1 : 0;
    }
    bool is_targeted = gv_eligibility_is_targeted(&scan->search);
    uint32_t count = 0;
    uint32_t differences = 0;
    for (uint32_t i = 0; i < view->count && count < GV_WORKERS_MAX; i++) {
        const struct gv_worker *worker = &view->workers[i];
        const struct gv_worker *later =
            i + FETCH_AHEAD < view->count ? worker + FETCH_AHEAD : worker;
        __builtin_prefetch(later);
        __builtin_prefetch(later->url + FETCH_URL_BYTES);
        if (first_failed(scan, worker, is_targeted ? FILTER_UNTRIED : FILTER_NONE) == FILTER_NONE) {
            eligible[count++] = worker;
            differences |= worker->context_tokens ^ eligible[0]->context_tokens;
        }
    }
    scan->contexts_differ = differences != 0;
    for (enum filter filter = 0; filter < (is_targeted ? FILTER_READY + 1 : end); filter++) {
        if (preferences[filter].applies != NULL && preferences[filter].applies(scan)) {
            count = keep_preferred(scan, filter, count);
        }
    }
    return count;
}

uint32_t gv_eligibility_gather(const struct gv_eligibility *search)
{
    return gather(&(struct scan){.search = *search}, FILTER_CALLER);
}

uint32_t gv_eligibility_candidates(const struct gv_eligibility *search, bool takes_ranks)
{
    struct scan scan = {.search = *search};
    uint32_t count = gather(&scan, FILTER_MEDIA);
    if (gv_eligibility_is_targeted(search) || search->query->plan->provider != NULL) {
        return count;
    }
    count = takes_ranks ? gv_targets_expand(search, count) : count;
    return omits_media(&scan) ? keep_preferred(&scan, FILTER_MEDIA, count) : count;
}

static bool has_any(const struct gv_eligibility *search,
                    bool (*test)(struct scan *, const struct gv_worker *))
{
    struct scan scan = {.search = *search};
    for (uint32_t i = 0; i < search->view->count; i++) {
        if (test(&scan, &search->view->workers[i])) {
            return true;
        }
    }
    return false;
}

static bool passes(struct scan *scan, const struct gv_worker *worker)
{
    return first_failed(scan, worker, FILTER_NONE) == FILTER_NONE;
}

static bool has_failed_in_pool(struct scan *scan, const struct gv_worker *worker)
{
    return is_in_pool(scan, worker) && !is_untried(scan, worker);
}

static bool has_failed_stalled(struct scan *scan, const struct gv_worker *worker)
{
    return !is_untried(scan, worker) &&
           gv_outlier_get(scan->search.placement->load, worker->index).is_last_resort;
}

/* A worker that has failed the request is worth waiting for only while its engine is down. */
static bool may_recover(struct scan *scan, const struct gv_worker *worker)
{
    const struct gv_activity *activity = scan->search.placement->activity;
    bool is_down = worker->state == GV_WORKER_NOT_READY ||
                   (activity != NULL && gv_activity_closed_since(activity, worker->engine) != 0);
    return first_failed(scan, worker, FILTER_UNTRIED) >= FILTER_KIND &&
           (is_down || is_untried(scan, worker)) && worker->state != GV_WORKER_DRAINING &&
           worker->state != GV_WORKER_REFUSED;
}

bool gv_eligibility_has_another(const struct gv_eligibility *search)
{
    if (search->query->plan->provider != NULL) {
        return find_available_provider(search) != NULL;
    }
    return gv_eligibility_is_targeted(search) ? !has_any(search, has_failed_in_pool)
                                              : has_any(search, passes);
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
           !has_any(healthy, has_failed_stalled) &&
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
    return !gv_eligibility_is_targeted(&search) && query->plan->provider == NULL &&
           has_any(&search, may_recover);
}

/* ---- why workers are not eligible ---- */

struct gv_worker_census gv_eligibility_census(const struct gv_eligibility *search)
{
    struct gv_worker_census census = {.all = 0};
    struct scan scan = {.search = *search};
    for (uint32_t i = 0; i < search->view->count; i++) {
        const struct gv_worker *worker = &search->view->workers[i];
        enum filter failed = first_failed(&scan, worker, FILTER_UNTRIED);
        census.all += failed > FILTER_POOL;
        census.serving += failed > FILTER_MODEL;
        census.states[worker->state] += failed > FILTER_MODEL;
        if (failed > FILTER_MODEL && failed != FILTER_NONE && worker->state == GV_WORKER_READY) {
            bool admits = gv_breakers_can_admit(search->placement->breakers, worker->index,
                                                search->query->now_ms);
            *(admits ? &census.unfit : &census.broken) += 1;
        }
    }
    return census;
}

/* The filter by which gather() has left the worker out. */
static enum filter find_rejecter(struct scan *scan, const struct gv_worker *worker)
{
    enum filter failed = first_failed(scan, worker, FILTER_NONE);
    for (enum filter filter = 0; filter < failed; filter++) {
        if (scan->has_applied[filter] &&
            preferences[filter].rank(scan, worker) > scan->kept_rank[filter]) {
            return filter;
        }
    }
    return failed;
}

uint32_t gv_placement_passed_over(const struct gv_placement *placement,
                                  const struct gv_registry_view *view,
                                  const struct gv_placement_query *query, bool panics,
                                  struct gv_passed_over passed[GV_PASSED_OVER_MAX])
{
    static const enum gv_pass_reason reasons[] = {FILTER_LIST(FILTER_REASON, FILTER_REASON)};
    struct scan scan = {.search = {placement, view, query, GV_REACH_HEALTHY}};
    if (panics || gv_eligibility_needs_stalled(&scan.search)) {
        scan.search.reach = panics ? GV_REACH_UNHEALTHY : GV_REACH_STALLED;
    }
    (void)gather(&scan, FILTER_CALLER);
    uint32_t count = 0;
    for (uint32_t i = 0; i < view->count && count < GV_PASSED_OVER_MAX; i++) {
        const struct gv_worker *worker = &view->workers[i];
        enum filter filter = find_rejecter(&scan, worker);
        if (filter != FILTER_POOL && filter != FILTER_NONE &&
            gv_worker_serves(worker, query->plan->model)) {
            bool is_broken = filter == FILTER_HEALTH && worker->state == GV_WORKER_READY;
            passed[count++] =
                (struct gv_passed_over){worker, is_broken ? GV_PASS_BREAKER : reasons[filter]};
        }
    }
    return count;
}
