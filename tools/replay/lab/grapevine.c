/*
 * grapevine.c - creates our routers, and starts and stops them. See routers.h.
 */
#include "routers.h"

#define SETTLE_MS 3000 /* for the routers to find each other, before the trace begins */

/* ---- routers -----------------------------------------------------------------------------------
 */

void routers_publish(void *owner, const struct gv_operation *operation)
{
    const struct router_node *router = owner;
    const struct lab_context *context = &router->grapevine->context;
    if (!context->options->no_prefix_sync && context->contender->routers > 1) {
        world_publish_operation(router->grapevine->world, router->number, operation);
    }
}

/* Create what a running node has besides the mesh. Engines get the same index in all routers. */
static bool open_router(struct grapevine *grapevine, uint32_t number)
{
    static struct gv_policy *const keyed[GV_POOL_COUNT];
    const struct lab_context *context = &grapevine->context;
    const struct lab_options *options = context->options;
    struct router_node *router = &grapevine->routers[number];
    struct gv_placement *placement = &router->placement;
    router->grapevine = grapevine;
    router->number = number;
    grapevine->idle_until_us = 0;
    *placement = (struct gv_placement){.tries = grapevine->world->nodes[number].tries,
                                       .policies = router->policies,
                                       .keyed = keyed,
                                       .secret = &grapevine->secret,
                                       .block_bytes = LAB_BLOCK_BYTES,
                                       .eligible = grapevine->eligible,
                                       .publish = routers_publish,
                                       .owner = router};
    struct gv_policy_options policy = options->policy;
    policy.is_share_fixed = options->has_swap_share;
    policy.hash_blocks = context->contender->hash_blocks;
    policy.assignment = context->contender->assignment;
    policy.report_stale_ms = options->poll_ms * GV_LOAD_STALE_INTERVALS;
    router->received =
        gv_mem_new(GV_MEM_GENERAL, index_count_of(grapevine) * sizeof *router->received);
    if (router->received == NULL || gv_registry_new(&placement->registry) != GV_OK ||
        gv_load_new(&placement->load) != GV_OK || gv_queues_new(&router->queues) != GV_OK ||
        gv_breakers_new(options->breakers, &placement->breakers) != GV_OK ||
        gv_policy_new(context->contender->policy, policy, placement->tries, placement->load,
                      &router->policy) != GV_OK ||
        gv_policy_new(context->contender->policy, policy, placement->tries, placement->load,
                      &router->policies[GV_POOL_DECODE]) != GV_OK) {
        return false;
    }
    router->policies[GV_POOL_REGULAR] = router->policies[GV_POOL_PREFILL] = router->policy;
    /* A policy that ignores prompts leaves the choice of a rank to the engine. */
    grapevine->rank_count = gv_policy_uses_prefix(router->policy) ? grapevine->rank_count : 0;
    grapevine->world->nodes[number].queues = router->queues;
    if (!routers_add_engines(router)) {
        return false;
    }
    struct gv_estimator_options estimator = {.registry = placement->registry,
                                             .tries = placement->tries,
                                             .load = placement->load,
                                             .remote = router->remote,
                                             .max_tree_bytes =
                                                 options->tries.worker_blocks * LAB_BLOCK_BYTES,
                                             .block_bytes = LAB_BLOCK_BYTES};
    router->estimator = (struct gv_estimator){.options = estimator};
    return true;
}

static void close_router(struct router_node *router)
{
    if (router->grapevine == NULL) {
        return; /* Clearing the megabytes of unused routers would take longer than a short run. */
    }
    for (size_t i = 0; is_up(router) && i < router->grapevine->request_count; i++) {
        struct routed *request = router->grapevine->requests[i];
        if (request->query.router == router->number) {
            gv_list_remove(&request->pending.link);
            routers_leave(request);
            gv_queues_leave(router->queues, &request->diverted, router->grapevine->wall_ms);
        }
    }
    if (is_up(router)) {
        router->grapevine->world->nodes[router->number].queues = NULL;
    }
    for (uint32_t i = 0; router->received != NULL && i < index_count_of(router->grapevine); i++) {
        for (uint32_t other = 0; other < LAB_ROUTERS_MAX; other++) {
            gv_mem_free(GV_MEM_REGISTRY, router->received[i].residencies[other]);
        }
    }
    gv_queues_free(router->queues);
    gv_policy_free(router->policy);
    gv_policy_free(router->policies[GV_POOL_DECODE]);
    gv_breakers_free(router->placement.breakers);
    gv_load_free(router->placement.load);
    if (router->placement.registry != NULL) {
        gv_registry_free(router->placement.registry);
    }
    gv_providers_free(router->providers);
    gv_mem_free(GV_MEM_GENERAL, router->received);
    *router = (struct router_node){.grapevine = NULL};
}

static void drain_engine(void *state, uint32_t engine)
{
    struct grapevine *grapevine = state;
    grapevine->idle_until_us = 0;
    for (uint32_t i = 0; i < grapevine->context.contender->routers; i++) {
        GV_ASSERT(gv_registry_set_state(grapevine->routers[i].placement.registry,
                                        gv_slice_text(world_worker_url(engine)), GV_WORKER_DRAINING,
                                        "scaled down", grapevine->wall_ms) == GV_OK);
    }
}

static double attainable_s(const struct gv_need *need)
{
    return need->attainable_ms / 1000.0;
}

static const struct gv_need *sample_demand(void *state, enum gv_pool pool, uint64_t now_us)
{
    struct grapevine *grapevine = state;
    const struct router_node *router = &grapevine->routers[0];
    const struct gv_demand_sources sources = {.registry = router->placement.registry,
                                              .tries = router->placement.tries,
                                              .load = router->placement.load,
                                              .queues = router->queues,
                                              .now_ms = ms_of(now_us),
                                              .wall_ms = world_now(grapevine->world, 0).wall_ms};
    gv_demand_sample(grapevine->demand, &sources, &grapevine->context.options->demand);
    const struct gv_need *need = gv_demand_find(grapevine->demand, pool, gv_slice_text(MODEL));
    GV_ASSERT(need != NULL); /* a fleet keeps one engine */
    return need;
}

/* ---- situations --------------------------------------------------------------------------------
 */

static void set_router(void *state, uint32_t number, bool up)
{
    struct grapevine *grapevine = state;
    if (up) {
        world_start(grapevine->world, number);
        GV_ASSERT(open_router(grapevine, number));
    } else {
        close_router(&grapevine->routers[number]);
        world_kill(grapevine->world, number);
    }
}

static void set_partition(void *state, bool is_partitioned)
{
    struct grapevine *grapevine = state;
    uint32_t count = grapevine->context.contender->routers;
    for (uint32_t a = 0; is_partitioned && a < count; a++) {
        for (uint32_t b = 0; b < count; b++) {
            if (a % 2 != b % 2) {
                world_block(grapevine->world, a, b, true);
            }
        }
    }
    if (!is_partitioned) {
        world_heal(grapevine->world);
    }
}

/* ---- creation and end --------------------------------------------------------------------------
 */

static void add_result(void *state, struct lab_result *result)
{
    struct grapevine *grapevine = state;
    const struct world *world = grapevine->world;
    for (uint32_t i = 0; i < grapevine->context.contender->routers; i++) {
        struct gv_tries_stats stats = {.bytes = 0};
        if (world->nodes[i].tries != NULL) {
            gv_tries_stats(world->nodes[i].tries, &stats);
        }
        if (stats.bytes > result->node_bytes) {
            result->node_bytes = stats.bytes;
            result->node_blocks = stats.blocks;
        }
    }
    result->emptied = grapevine->emptied_count;
    result->least_size_share = grapevine->least_size_share;
    result->low_size_s = grapevine->low_size_s;
    result->right_sessions = routers_judge_sessions(grapevine);
    result->mesh_bytes = world->session_bytes + world->packet_bytes - grapevine->bytes_before;
    result->visible_p99_us = gv_hist_quantile(&world->visible_us, 0.99);
    (void)snprintf(result->violation, sizeof result->violation, "%s", world->wrong);
}

static void free_state(void *state)
{
    struct grapevine *grapevine = state;
    for (uint32_t i = 0; i < LAB_ROUTERS_MAX; i++) {
        close_router(&grapevine->routers[i]);
    }
    for (uint32_t i = 0; i < grapevine->context.engine_count; i++) {
        for (uint32_t at = 0; at < target_count_of(grapevine); at++) {
            lab_listener_close(&grapevine->listeners[target_index_of(grapevine, i, at)],
                               lab_rank_at(&grapevine->context.engines[i], at));
        }
    }
    gv_demand_free(grapevine->demand);
    queue_deinit(&grapevine->timers);
    if (grapevine->world != NULL) {
        world_free(grapevine->world);
    }
    for (size_t i = 0; i < grapevine->request_count; i++) {
        gv_mem_free(GV_MEM_GENERAL, grapevine->requests[i]->chains);
        gv_mem_free(GV_MEM_GENERAL, grapevine->requests[i]);
    }
    gv_mem_free(GV_MEM_GENERAL, grapevine->turns);
    gv_mem_free(GV_MEM_GENERAL, grapevine->requests);
    gv_mem_free(GV_MEM_GENERAL, grapevine);
}

static struct world_options world_options(struct grapevine *grapevine)
{
    const struct lab_context *context = &grapevine->context;
    const struct lab_options *options = context->options;
    grapevine->workload = (struct world_workload){.owner = grapevine,
                                                  .worker_count = index_count_of(grapevine),
                                                  .limits = options->tries,
                                                  .load_changed = routers_on_load};
    if (!options->judges_causes && !options->has_pulls && !lab_statement_of(context, 0).has_store) {
        grapevine->workload.limits.sightings_bytes = 0;
    }
    return (struct world_options){.node_count = context->contender->routers,
                                  .seed = options->trace.seed,
                                  .loss = options->loss,
                                  .delay_us = options->delay_us,
                                  .jitter_us = options->jitter_us,
                                  .workload = &grapevine->workload};
}

static void name_models(struct grapevine *grapevine)
{
    const char *pool = grapevine->context.options->pairs.prefill_engines > 0 ? "prefill::" : POOL;
    for (uint32_t i = 0; i < LAB_ADAPTERS_MAX; i++) {
        /* With this precision, 0 has no digit. */
        (void)snprintf(grapevine->keys[i], LAB_NAME_BYTES, "%s" MODEL "%.0u", pool, i);
        (void)snprintf(grapevine->decode_keys[i], LAB_NAME_BYTES, "decode::" MODEL "%.0u", i);
        grapevine->models[i] = grapevine->keys[i] + strlen(pool);
    }
}

void *lab_grapevine_new(const struct lab_context *context)
{
    struct grapevine *grapevine = gv_mem_new(GV_MEM_GENERAL, sizeof *grapevine);
    if (grapevine == NULL) {
        return NULL;
    }
    grapevine->context = *context;
    grapevine->rank_count = routers_count_ranks(context);
    grapevine->least_size_share = 1;
    name_models(grapevine);
    gv_fingerprint_secret_init(&grapevine->secret, (const uint8_t[32]){0});
    double told = context->options->knowledge == LAB_TRUTH ? 1 : context->options->told;
    for (uint32_t i = 0; i < context->engine_count; i++) {
        grapevine->engine_up[i] = i < context->engines_at_first;
        grapevine->told_tokens[i] =
            (uint64_t)((double)context->options->engine.cache_tokens * told);
    }
    struct world_options options = world_options(grapevine);
    grapevine->world = world_new(&options);
    lab_truth_init(&grapevine->truth, context);
    grapevine->demand = gv_demand_new();
    if (grapevine->world == NULL || grapevine->demand == NULL) {
        free_state(grapevine);
        return NULL;
    }
    world_start_all(grapevine->world);
    world_run(grapevine->world, SETTLE_MS);
    for (uint32_t i = 0; i < context->contender->routers; i++) {
        if (!open_router(grapevine, i)) {
            free_state(grapevine);
            return NULL;
        }
    }
    for (uint32_t i = 0; i < context->engine_count && context->options->knowledge == LAB_EVENTS;
         i++) {
        /* Where the engine chooses among its ranks, only the first one is followed. */
        for (uint32_t at = 0; at < target_count_of(grapevine); at++) {
            uint32_t index = target_index_of(grapevine, i, at);
            lab_listener_open(&grapevine->listeners[index], lab_rank_at(&context->engines[i], at),
                              index, &grapevine->wall_ms);
        }
    }
    grapevine->wall_ms = world_now(grapevine->world, 0).wall_ms;
    grapevine->start_us = grapevine->world->now_us;
    grapevine->step_at_us = grapevine->start_us + STEP_US;
    grapevine->publish_at_us = grapevine->step_at_us;
    grapevine->estimate_at_us = grapevine->step_at_us;
    grapevine->bytes_before = grapevine->world->session_bytes + grapevine->world->packet_bytes;
    return grapevine;
}

const struct lab_router_ops lab_grapevine_ops = {.choose = routers_choose,
                                                 .take_released = routers_take_released,
                                                 .drop_held = routers_drop_held,
                                                 .prefill_engine = routers_prefill_engine,
                                                 .named_rank = routers_named_rank,
                                                 .on_prefilled = routers_on_prefilled,
                                                 .pull_source = routers_pull_source,
                                                 .on_first_token = routers_on_first_token,
                                                 .handle_end = routers_handle_end,
                                                 .on_engine_load = routers_on_engine_load,
                                                 .on_statement = routers_on_statement,
                                                 .advance = routers_advance,
                                                 .set_engine = routers_set_engine,
                                                 .drain_engine = drain_engine,
                                                 .sample_demand = sample_demand,
                                                 .attainable_s = attainable_s,
                                                 .set_router = set_router,
                                                 .set_partition = set_partition,
                                                 .add_result = add_result,
                                                 .free_state = free_state};
