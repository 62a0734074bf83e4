/*
 * router_engines.c - what the health checks of a node tell its registry and its load table about
 * engines and their ranks. See routers.h.
 */
#include "grapevine/routing/estimation/batch_limit.h"
#include "routers.h"

uint32_t routers_count_ranks(const struct lab_context *context)
{
    const struct lab_options *options = context->options;
    return options->rank_routing && options->profile.rank_count > 1 ? options->profile.rank_count
                                                                    : 0;
}

struct gv_slice routers_url_of(const struct grapevine *grapevine, uint32_t engine,
                               char url[GV_WORKER_URL_MAX])
{
    uint32_t ranks = grapevine->context.options->lockstep;
    if (ranks > 0) {
        (void)snprintf(url, GV_WORKER_URL_MAX, "%s@%u", world_worker_url(engine / ranks),
                       engine % ranks);
    } else {
        (void)snprintf(url, GV_WORKER_URL_MAX, "%s", world_worker_url(engine));
    }
    return gv_slice_text(url);
}

/* Store a statement at the index of an engine, or at that of one of its `parts` ranks. */
static void describe(struct router_node *router, struct lab_statement stated, uint32_t index,
                     uint32_t parts)
{
    const struct lab_options *options = router->grapevine->context.options;
    struct gv_cache_told told = {.host_tokens = stated.host_tokens / parts,
                                 .farthest = stated.has_host ? GV_TIER_HOST : GV_TIER_DEVICE,
                                 .has_store = stated.has_store,
                                 .block_tokens = stated.block_tokens,
                                 .rank_count = stated.rank_count / parts,
                                 .has_full_attention = stated.has_full_attention};
    if (stated.has_store && stated.host_tokens > 0) {
        told.farthest = GV_TIER_DISK;
    }
    told.peer_port = options->has_pulls ? (uint16_t)(1 + index) : 0;
    gv_engine_cache_set_told(gv_load_cache(router->placement.load, index), &told);
    gv_batch_limit_set_prior(router->placement.load, index, GV_SOURCE_ENGINE, stated.slots);
    gv_batch_limit_set_prior(router->placement.load, index, GV_SOURCE_OPERATOR,
                             (options->demand.engine_requests + parts - 1) / parts);
    const struct gv_residency_setup setup = {.model_count = lab_model_count(&options->agents) +
                                                            options->agents.idle_adapters,
                                             .slots = options->engine.adapter_slots};
    if (setup.slots > 0) {
        gv_residency_set_up(router->placement.load, index, &setup);
    }
}

static void read_statement(struct router_node *router, uint32_t engine)
{
    const struct grapevine *grapevine = router->grapevine;
    struct lab_statement stated = lab_statement_of(&grapevine->context, engine);
    describe(router, stated, engine, 1);
    for (uint32_t rank = 0; rank < grapevine->rank_count; rank++) {
        describe(router, stated, rank_index_of(grapevine, engine, rank), grapevine->rank_count);
    }
}

void routers_on_statement(void *state, uint32_t engine)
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
    struct gv_slice url = routers_url_of(router->grapevine, engine, worker.url);
    if (options->store_label != NULL) {
        bool is_off = strcmp(options->store_label, "off") == 0;
        (void)snprintf(worker.labels, sizeof worker.labels, "{\"kv_store\":\"%s%.0u\"}",
                       options->store_label,
                       is_off ? 0 : router->grapevine->context.engines[engine].zone);
    }
    read_statement(router, engine);
    uint32_t rank_count = router->grapevine->rank_count;
    return gv_registry_put(router->placement.registry, &worker) == GV_OK &&
           (rank_count == 0 ||
            gv_registry_set_ranks(router->placement.registry, url, GV_RANK_ROUTING_ON,
                                  (struct gv_rank_numbers){.count = rank_count},
                                  RANK_API) == GV_OK);
}

static bool has_index(const struct router_node *router, struct gv_slice url, uint32_t wanted)
{
    uint32_t index;
    return gv_registry_index(router->placement.registry, url, &index) == GV_OK && index == wanted;
}

bool routers_add_engines(struct router_node *router)
{
    const struct grapevine *grapevine = router->grapevine;
    const struct lab_context *context = &grapevine->context;
    char url[GV_WORKER_URL_MAX];
    bool good = true;
    for (uint32_t i = 0; good && i < context->engine_count; i++) {
        good = has_index(router, routers_url_of(grapevine, i, url), i);
    }
    good = good && (context->options->overflow.after_ms == 0 || routers_add_provider(router));
    for (uint32_t i = 0; good && i < context->engine_count; i++) {
        for (uint32_t rank = 0; good && rank < grapevine->rank_count; rank++) {
            (void)snprintf(url, sizeof url, "%s@%u", world_worker_url(i), rank);
            good = has_index(router, gv_slice_text(url), rank_index_of(grapevine, i, rank));
        }
        good = good && (!grapevine->engine_up[i] || put_engine(router, i));
    }
    return good;
}

static void forget(struct router_node *router, uint32_t index)
{
    struct gv_operation operation;
    gv_tries_forget(router->placement.tries, "*", index, GV_WATERMARK_REMOVED,
                    world_now(router->grapevine->world, router->number).wall_ms, &operation);
    routers_publish(router, &operation);
}

/* Add or remove an engine in all registries. The first router that is up publishes the removal. */
void routers_set_engine(void *state, uint32_t engine, bool up)
{
    struct grapevine *grapevine = state;
    char url[GV_WORKER_URL_MAX];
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
                                         routers_url_of(grapevine, engine, url)) == GV_OK);
        }
        if (!up && !told) {
            forget(router, engine);
            for (uint32_t rank = 0; rank < grapevine->rank_count; rank++) {
                forget(router, rank_index_of(grapevine, engine, rank));
            }
            told = true;
        }
    }
}
