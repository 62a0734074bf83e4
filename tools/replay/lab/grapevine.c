/*
 * grapevine.c - creates our routers, and starts and stops them and their engines. See routers.h.
 */
#include "grapevine/routing/estimation/batch_limit.h"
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

static void read_statement(struct router_node *router, uint32_t engine)
{
    struct lab_statement stated = lab_statement_of(&router->grapevine->context, engine);
    struct gv_cache_told told = {.host_tokens = stated.host_tokens,
                                 .farthest = stated.has_host ? GV_TIER_HOST : GV_TIER_DEVICE,
                                 .has_store = stated.has_store,
                                 .block_tokens = stated.block_tokens,
                                 .rank_count = stated.rank_count,
                                 .has_full_attention = stated.has_full_attention};
    if (stated.has_store && stated.host_tokens > 0) {
        told.farthest = GV_TIER_DISK;
    }
    told.peer_port = router->grapevine->context.options->has_pulls ? 1 : 0;
    gv_engine_cache_set_told(gv_load_cache(router->placement.load, engine), &told);
    gv_batch_limit_set_prior(router->placement.load, engine, GV_SOURCE_ENGINE, stated.slots);
    gv_batch_limit_set_prior(router->placement.load, engine, GV_SOURCE_OPERATOR,
                             router->grapevine->context.options->demand.engine_requests);
    const struct lab_options *options = router->grapevine->context.options;
    const struct gv_residency_setup setup = {.model_count = lab_model_count(&options->agents) +
                                                            options->agents.idle_adapters,
                                             .slots = options->engine.adapter_slots};
    if (setup.slots > 0) {
        gv_residency_set_up(router->placement.load, engine, &setup);
    }
}

static void on_statement(void *state, uint32_t engine)
{
    struct grapevine *grapevine = state;
    for (uint32_t i = 0; i < grapevine->context.contender->routers; i++) {
        if (is_up(&grapevine->routers[i])) {
            read_statement(&grapevine->routers[i], engine);
        }
    }
}

static bool put_engine(struct router_node *router, uint32_t engine)
{
    const struct lab_options *options = router->grapevine->context.options;
    struct gv_worker worker;
    gv_worker_blank(&worker);
    worker.state = GV_WORKER_READY;
    if (options->pairs.prefill_engines > 0) {
        worker.pool = engine < options->pairs.prefill_engines ? GV_POOL_PREFILL : GV_POOL_DECODE;
    }
    worker.model_count = lab_model_count(&options->agents);
    worker.models = router->grapevine->models;
    worker.capacity_tokens = router->grapevine->told_tokens[engine];
    (void)gv_slice_copy_text(gv_slice_text(world_worker_url(engine)), worker.url,
                             sizeof worker.url);
    if (options->store_label != NULL) {
        bool is_off = strcmp(options->store_label, "off") == 0;
        (void)snprintf(worker.labels, sizeof worker.labels, "{\"kv_store\":\"%s%.0u\"}",
                       options->store_label,
                       is_off ? 0 : router->grapevine->context.engines[engine].zone);
    }
    read_statement(router, engine);
    return gv_registry_put(router->placement.registry, &worker) == GV_OK;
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
        gv_mem_new(GV_MEM_GENERAL, worker_count_of(context) * sizeof *router->received);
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
    grapevine->world->nodes[number].queues = router->queues;
    for (uint32_t i = 0; i < context->engine_count; i++) {
        uint32_t index;
        if (gv_registry_index(placement->registry, gv_slice_text(world_worker_url(i)), &index) !=
                GV_OK ||
            index != i || (grapevine->engine_up[i] && !put_engine(router, i))) {
            return false;
        }
    }
    if (options->overflow.after_ms > 0 && !routers_add_provider(router)) {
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
    for (uint32_t i = 0;
         router->received != NULL && i < worker_count_of(&router->grapevine->context); i++) {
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

/* Add or remove an engine in all registries. The first router that is up publishes the removal. */
void routers_set_engine(void *state, uint32_t engine, bool up)
{
    struct grapevine *grapevine = state;
    bool told = false;
    grapevine->engine_up[engine] = up;
    grapevine->idle_until_us = 0;
    for (uint32_t i = 0; i < grapevine->context.contender->routers; i++) {
        struct router_node *router = &grapevine->routers[i];
        if (!is_up(router)) {
            continue;
        }
        if (up) {
            GV_ASSERT(put_engine(router, engine));
        } else {
            GV_ASSERT(gv_registry_remove(router->placement.registry,
                                         gv_slice_text(world_worker_url(engine))) == GV_OK);
        }
        if (!up && !told) {
            struct gv_operation operation;
            gv_tries_forget(router->placement.tries, "*", engine, GV_WATERMARK_REMOVED,
                            world_now(grapevine->world, i).wall_ms, &operation);
            routers_publish(router, &operation);
            told = true;
        }
    }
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
        lab_listener_close(&grapevine->listeners[i], &grapevine->context.engines[i]);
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
                                                  .worker_count = worker_count_of(context),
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
        lab_listener_open(&grapevine->listeners[i], &context->engines[i], i, &grapevine->wall_ms);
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
                                                 .on_prefilled = routers_on_prefilled,
                                                 .pull_source = routers_pull_source,
                                                 .on_first_token = routers_on_first_token,
                                                 .handle_end = routers_handle_end,
                                                 .on_engine_load = routers_on_engine_load,
                                                 .on_statement = on_statement,
                                                 .advance = routers_advance,
                                                 .set_engine = routers_set_engine,
                                                 .drain_engine = drain_engine,
                                                 .sample_demand = sample_demand,
                                                 .attainable_s = attainable_s,
                                                 .set_router = set_router,
                                                 .set_partition = set_partition,
                                                 .add_result = add_result,
                                                 .free_state = free_state};
