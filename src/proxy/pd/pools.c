/* pools.c - see pools.h. */
#include "proxy/pd/pools.h"

#include "grapevine/api/pair.h"
#include "grapevine/base/mem.h"
#include "grapevine/engines/pd_protocol.h"
#include "grapevine/routing/placement/skipping.h"
#include "grapevine/routing/workers/departed_models.h"
#include "grapevine/routing/workers/loopback.h"
#include <stdio.h>

/* ---- the sides of a model ---- */

static bool pool_serves(const struct gv_registry_view *view, enum gv_pool pool,
                        struct gv_slice model)
{
    for (uint32_t i = 0; i < view->count; i++) {
        if (view->workers[i].pool == pool && gv_worker_serves(&view->workers[i], model) &&
            !gv_worker_is_loopback_only(&view->workers[i])) {
            return true;
        }
    }
    return false;
}

/* Is a regular worker out of service whose models this node has never learned? */
static bool has_unknown_regular(const struct gv_registry_view *view)
{
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        if (worker->pool == GV_POOL_REGULAR && worker->model_count == 0 &&
            worker->state != GV_WORKER_READY && !gv_worker_is_loopback_only(worker)) {
            return true;
        }
    }
    return false;
}

struct sides {
    bool has_regular;
    bool has_pairs;
    const struct gv_worker *paired; /* a prefill or decode worker that lists the model, or NULL */
};

/* A worker that lists no models may serve any. So a side of such workers counts only if the other
 * side does not list the model. */
static struct sides find_sides(const struct gv_pools_query *query)
{
    const struct gv_registry_view *view = query->view;
    struct sides sides = {.has_regular =
                              gv_registry_find_listing(view, GV_POOL_REGULAR, query->model) != NULL,
                          .paired = gv_registry_find_listing(view, GV_POOL_DECODE, query->model)};
    bool decode_lists = sides.paired != NULL;
    sides.paired =
        decode_lists ? sides.paired : gv_registry_find_listing(view, GV_POOL_PREFILL, query->model);
    if (sides.paired != NULL) {
        sides.has_pairs =
            pool_serves(view, decode_lists ? GV_POOL_PREFILL : GV_POOL_DECODE, query->model);
    }
    if (!sides.has_regular && !sides.has_pairs) {
        sides.has_regular = pool_serves(view, GV_POOL_REGULAR, query->model);
        sides.has_pairs = pool_serves(view, GV_POOL_PREFILL, query->model) &&
                          pool_serves(view, GV_POOL_DECODE, query->model);
    }
    return sides;
}

/* No side serves the model. Should the request wait for a pair, or get the error of one? That
 * follows from the workers that the model has or had, and for an unknown one from those of the
 * node. */
static bool expects_pair(const struct gv_pools_query *query, struct sides sides)
{
    struct gv_departed_models *departed = gv_registry_departed_models(query->shared->registry);
    bool is_regular = gv_departed_models_has_in(departed, GV_POOL_REGULAR, query->model);
    bool is_paired = gv_departed_models_has_in(departed, GV_POOL_PREFILL, query->model) ||
                     gv_departed_models_has_in(departed, GV_POOL_DECODE, query->model);
    if (sides.paired != NULL || is_regular != is_paired) {
        return sides.paired != NULL || is_paired;
    }
    if (is_regular || query->view->count == 0) {
        return query->shared->config->pd_disaggregation != 0;
    }
    return !pool_serves(query->view, GV_POOL_REGULAR, gv_slice_of(NULL, 0));
}

/* ---- what a pair can serve ---- */

/* The first model of a worker is its base model, also if the request names an adapter. */
static void set_protocol(struct gv_plan *plan, const struct gv_pools_query *query,
                         struct sides sides)
{
    struct gv_pd_protocol protocol = gv_pd_protocol_of(
        query->shared->config, query->view,
        sides.paired != NULL ? gv_slice_text(sides.paired->models[0]) : query->model);
    plan->pd_protocol = protocol.name;
    plan->assumes_protocol = protocol.is_assumed;
}

/* Should the request go through a prefill worker? With SGLang, always. A decode worker of vLLM can
 * compute a prompt itself, so prefill is skipped if its KV cache could not be handed over. If any
 * model will do, the two legs could get different models, so there is one leg. */
static bool needs_prefill(const struct gv_plan *plan, const struct gv_pools_query *query)
{
    return !query->is_any_model &&
           (!gv_pair_is_sequential(plan->pd_protocol) ||
            gv_pair_can_hand_over((enum gv_api)plan->kind, query->prompt, query->body,
                                  strcmp(plan->pd_protocol, "vllm-store") == 0));
}

/* Put `plan` on the side of the pairs. Its API must be one that they serve. */
static void use_pair(struct gv_plan *plan, const struct gv_pools_query *query)
{
    bool uses_both = gv_api_get((enum gv_api)plan->kind)->pair_use == GV_PAIR_USE_BOTH;
    if (uses_both && needs_prefill(plan, query)) {
        plan->leg_count = 2;
        plan->legs[0].pool = GV_POOL_PREFILL;
        plan->legs[1].pool = GV_POOL_DECODE;
        return;
    }
    plan->legs[0].pool =
        gv_pair_is_sequential(plan->pd_protocol) ? GV_POOL_DECODE : GV_POOL_PREFILL;
    plan->skip = uses_both ? GV_SKIP_UNFIT : GV_SKIP_NONE;
}

/* SGLang makes n samples of a prompt under one room number, where all but one would wait forever
 * for their KV cache. */
enum gv_problem gv_plan_check_pair(const struct gv_plan *plan, const struct gv_prompt *prompt,
                                   char detail[GV_PROMPT_DETAIL_BYTES])
{
    if (plan->leg_count < 2) {
        return GV_PROBLEM_NONE;
    }
    if (!gv_pair_is_sequential(plan->pd_protocol) && prompt->several_answers) {
        snprintf(detail, GV_PROMPT_DETAIL_BYTES,
                 "'n' must be 1 with separate prefill and decode workers; send one request for "
                 "each sample");
        return GV_PROBLEM_BAD_VALUE;
    }
    const char *refused = gv_pair_is_sequential(plan->pd_protocol)
                              ? NULL
                              : gv_pair_find_refused((enum gv_api)plan->kind, prompt);
    if (refused != NULL) {
        snprintf(detail, GV_PROMPT_DETAIL_BYTES,
                 "'%s' cannot be served by separate prefill and decode workers, which each have a "
                 "part of it; leave it out",
                 refused);
        return GV_PROBLEM_BAD_VALUE;
    }
    if (plan->batch_size > GV_PAIR_BATCH_MAX) {
        snprintf(detail, GV_PROMPT_DETAIL_BYTES,
                 "%u prompts in one request; with separate prefill and decode workers there may be "
                 "%u",
                 plan->batch_size, GV_PAIR_BATCH_MAX);
        return GV_PROBLEM_BAD_VALUE;
    }
    return GV_PROBLEM_NONE;
}

/* Responses are stored unless the request says otherwise. */
static bool is_stored(const struct gv_plan *plan, struct gv_slice body)
{
    struct gv_slice store;
    return gv_api_get((enum gv_api)plan->kind)->collection != NULL &&
           !(gv_splice_find(body, "store", &store) && gv_slice_is(store, "false"));
}

/* Give a regular plan the side of the pairs too, if they can serve its request. */
static enum gv_err add_pair(struct gv_plan *plan, const struct gv_pools_query *query,
                            struct sides sides)
{
    char detail[GV_PROMPT_DETAIL_BYTES];
    struct gv_plan paired = {.kind = plan->kind, .batch_size = plan->batch_size, .leg_count = 1};
    if (gv_api_get((enum gv_api)plan->kind)->pair_use == GV_PAIR_USE_NONE) {
        return GV_OK;
    }
    set_protocol(&paired, query, sides);
    use_pair(&paired, query);
    if (gv_plan_check_pair(&paired, query->prompt, detail) != GV_PROBLEM_NONE) {
        return GV_OK;
    }
    plan->other = gv_mem_new(GV_MEM_REQUEST, sizeof *plan->other);
    if (plan->other == NULL) {
        return GV_ENOMEM;
    }
    *plan->other = (struct gv_plan_side){.skip = paired.skip,
                                         .leg_count = paired.leg_count,
                                         .legs = {paired.legs[0], paired.legs[1]},
                                         .is_stored = !gv_pair_is_sequential(paired.pd_protocol) &&
                                                      is_stored(plan, query->body)};
    plan->pd_protocol = paired.pd_protocol;
    plan->assumes_protocol = paired.assumes_protocol;
    return GV_OK;
}

/* ---- the plan ---- */

enum gv_err gv_pools_choose(struct gv_plan *plan, const struct gv_pools_query *query,
                            enum gv_problem *problem)
{
    struct sides sides = find_sides(query);
    if (sides.has_regular) {
        return sides.has_pairs ? add_pair(plan, query, sides) : GV_OK;
    }
    plan->lacks_side = !sides.has_pairs;
    if (!sides.has_pairs && !expects_pair(query, sides)) {
        return GV_OK;
    }
    char detail[GV_PROMPT_DETAIL_BYTES];
    bool serves_api = gv_api_get((enum gv_api)plan->kind)->pair_use != GV_PAIR_USE_NONE;
    if (serves_api) {
        set_protocol(plan, query, sides);
        use_pair(plan, query);
    }
    if (serves_api && gv_plan_check_pair(plan, query->prompt, detail) == GV_PROBLEM_NONE) {
        return GV_OK;
    }
    /* Pairs cannot serve the request. Workers that have gone may return, and may be regular. So may
     * one that was down or drained when the node started. */
    struct gv_departed_models *departed = gv_registry_departed_models(query->shared->registry);
    if (gv_departed_models_has_in(departed, GV_POOL_REGULAR, query->model) ||
        has_unknown_regular(query->view) ||
        (!serves_api && plan->is_unlisted && gv_departed_models_has(departed, query->model))) {
        plan->leg_count = 1;
        plan->legs[0].pool = GV_POOL_REGULAR;
        return GV_OK;
    }
    *problem = serves_api ? *problem : GV_PROBLEM_NOT_IMPLEMENTED;
    return serves_api ? GV_OK : GV_EINVAL; /* the caller's gv_plan_check_pair() words the former */
}

/* The assumed protocol is SGLang's. A request that it gives one leg has the prefill worker, which
 * serves it with vLLM, too. */
bool gv_pools_follow_engines(struct gv_plan *plan, const struct gv_pools_query *query)
{
    set_protocol(plan, query, find_sides(query));
    if (plan->leg_count == 2 && !needs_prefill(plan, query)) {
        gv_skipping_force(plan);
        plan->skip = GV_SKIP_UNFIT;
    }
    return gv_pair_is_sequential(plan->pd_protocol);
}

enum gv_err gv_pools_add_other(struct gv_plan *plan, const struct gv_pools_query *query)
{
    struct sides sides = find_sides(query);
    if (plan->legs[0].pool == GV_POOL_REGULAR) {
        return sides.has_pairs ? add_pair(plan, query, sides) : GV_OK;
    }
    if (!sides.has_regular) {
        return GV_OK;
    }
    plan->other = gv_mem_new(GV_MEM_REQUEST, sizeof *plan->other);
    if (plan->other == NULL) {
        return GV_ENOMEM;
    }
    *plan->other = (struct gv_plan_side){.leg_count = 1, .legs = {{.pool = GV_POOL_REGULAR}}};
    return GV_OK;
}
