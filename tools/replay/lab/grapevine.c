/*
 * grapevine.c - our routers, made of the product's parts with the product's default options. Each
 * places requests and learns from answers with routing/placement, and estimates caches and speeds
 * with routing/estimator. The product's gossip engine connects them over a simulated network.
 *
 * This file stands for the threads of a node: it calls these parts when the proxy and the mesh do.
 * Operations and loads cross the network. What routers have measured of engines, and the engines'
 * own reports, reach all routers without delay.
 */
#include "grapevine/routing/estimator.h"
#include "grapevine/routing/placement.h"
#include "knowledge.h"
#include "mesh/sync/intervals.h"
#include "vinesim/world.h"

#define MODEL           "lab"
#define STEP_US         (GV_MESH_BUSY_MS * UINT64_C(1000))
#define SETTLE_MS       3000 /* for the routers to find each other, before the trace begins */
#define BYTES_PER_TOKEN (LAB_BLOCK_BYTES / LAB_BLOCK_TOKENS)

/* The loads that the other routers report for one engine. */
struct received {
    uint32_t count[LAB_ROUTERS_MAX];
    uint64_t bytes[LAB_ROUTERS_MAX];
};

/* Zeros while the router is down. */
struct router_node {
    struct grapevine *grapevine; /* borrowed */
    uint32_t number;
    struct gv_placement placement; /* owns its registry, load table and breakers */
    struct gv_policy *policy;      /* owned */
    struct gv_estimator estimator;
    struct gv_load_prompts remote[LAB_ENGINES_MAX]; /* what the other routers have measured */
    struct received received[LAB_ENGINES_MAX];
    bool changed[LAB_ENGINES_MAX]; /* own load since the last publish_loads() */
    bool any_changed;
};

struct grapevine {
    struct lab_context context;
    struct world_workload workload;
    struct world *world; /* owned; borrows the guest */
    struct router_node routers[LAB_ROUTERS_MAX];
    bool engine_up[LAB_ENGINES_MAX];
    uint64_t told_tokens[LAB_ENGINES_MAX]; /* the capacity that each reports */
    uint64_t start_us;                     /* of the trace, in the world's time */
    uint64_t step_at_us, publish_at_us, sweep_at_us, estimate_at_us;
    struct gv_fingerprint_secret secret; /* of routing keys */
    const struct gv_worker *eligible[LAB_ENGINES_MAX];
    uint64_t bytes_before;                          /* sent before the trace began */
    uint64_t wall_ms;                               /* the time of the routers */
    struct lab_listener listeners[LAB_ENGINES_MAX]; /* of LAB_EVENTS */
    struct gv_reservation *reservations;            /* owned; by prompt */
    uint64_t *chain; /* owned: room for the fingerprints of a prompt, */
    uint64_t *asked; /* and for those of the one before it */
    struct lab_truth truth;
};

static bool is_up(const struct router_node *router)
{
    return router->grapevine != NULL;
}

/* The monotonic clock of the routers, on which 0 means never. */
static uint64_t ms_of(uint64_t now_us)
{
    return now_us / 1000 + 1;
}

/* The load of another router has arrived over the mesh. */
static void load_changed(void *owner, uint32_t node, uint32_t about, uint32_t worker,
                         const struct gv_gossip_load *load)
{
    struct grapevine *grapevine = owner;
    struct router_node *router = &grapevine->routers[node];
    if (!is_up(router) || about == node || about >= LAB_ROUTERS_MAX) {
        return;
    }
    struct received *received = &router->received[worker];
    received->count[about] = load->count;
    received->bytes[about] = load->bytes;
    uint32_t count = 0;
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < LAB_ROUTERS_MAX; i++) {
        count += received->count[i];
        bytes += received->bytes[i];
    }
    gv_load_set_remote(router->placement.load, worker, count, bytes);
}

/* ---- routers -----------------------------------------------------------------------------------
 */

static void publish(void *owner, const struct gv_operation *operation)
{
    const struct router_node *router = owner;
    const struct lab_context *context = &router->grapevine->context;
    if (!context->options->no_prefix_sync && context->contender->routers > 1) {
        world_publish_operation(router->grapevine->world, router->number, operation);
    }
}

static bool put_engine(struct router_node *router, uint32_t engine)
{
    static const char *const models[] = {MODEL};
    struct gv_worker worker;
    gv_worker_blank(&worker);
    worker.state = GV_WORKER_READY;
    worker.model_count = 1;
    worker.models = models;
    worker.capacity_tokens = router->grapevine->told_tokens[engine];
    (void)gv_slice_copy_text(gv_slice_text(world_worker_url(engine)), worker.url,
                             sizeof worker.url);
    struct gv_cache_told told = {.block_tokens = LAB_BLOCK_TOKENS, .has_full_attention = true};
    gv_engine_cache_set_told(gv_load_cache(router->placement.load, engine), &told);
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
    *placement = (struct gv_placement){.tries = grapevine->world->nodes[number].tries,
                                       .policies = &router->policy, /* of the only pool */
                                       .keyed = keyed,
                                       .secret = &grapevine->secret,
                                       .block_bytes = LAB_BLOCK_BYTES,
                                       .eligible = grapevine->eligible,
                                       .publish = publish,
                                       .owner = router};
    struct gv_policy_options policy = options->policy;
    policy.hash_blocks = context->contender->hash_blocks;
    policy.report_stale_ms = options->poll_ms * GV_LOAD_STALE_INTERVALS;
    if (gv_registry_new(&placement->registry) != GV_OK || gv_load_new(&placement->load) != GV_OK ||
        gv_breakers_new(options->breakers, &placement->breakers) != GV_OK ||
        gv_policy_new(context->contender->policy, policy, placement->tries, placement->load,
                      &router->policy) != GV_OK) {
        return false;
    }
    for (uint32_t i = 0; i < context->engine_count; i++) {
        uint32_t index;
        if (gv_registry_index(placement->registry, gv_slice_text(world_worker_url(i)), &index) !=
                GV_OK ||
            index != i || (grapevine->engine_up[i] && !put_engine(router, i))) {
            return false;
        }
    }
    struct gv_estimator_options estimator = {.registry = placement->registry,
                                             .tries = placement->tries,
                                             .load = placement->load,
                                             .remote = router->remote,
                                             .max_tree_bytes =
                                                 options->tries.worker_blocks * LAB_BLOCK_BYTES,
                                             .block_bytes = LAB_BLOCK_BYTES};
    return gv_estimator_init(&router->estimator, estimator) == GV_OK;
}

static void close_router(struct router_node *router)
{
    gv_estimator_deinit(&router->estimator);
    gv_policy_free(router->policy);
    gv_breakers_free(router->placement.breakers);
    gv_load_free(router->placement.load);
    if (router->placement.registry != NULL) {
        gv_registry_free(router->placement.registry);
    }
    *router = (struct router_node){.grapevine = NULL};
}

/* Add or remove an engine in all registries. The first router that is up publishes the removal. */
static void set_engine(void *state, uint32_t engine, bool up)
{
    struct grapevine *grapevine = state;
    bool told = false;
    grapevine->engine_up[engine] = up;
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
            publish(router, &operation);
            told = true;
        }
    }
}

/* The router that polls an engine and listens to its events: the first that is up, in turn. */
static struct router_node *watcher_of(struct grapevine *grapevine, uint32_t engine)
{
    uint32_t count = grapevine->context.contender->routers;
    uint32_t number = engine % count;
    for (uint32_t tried = 1; tried < count && !is_up(&grapevine->routers[number]); tried++) {
        number = (number + 1) % count;
    }
    return is_up(&grapevine->routers[number]) ? &grapevine->routers[number] : NULL;
}

/* ---- time --------------------------------------------------------------------------------------
 */

static void publish_loads(struct grapevine *grapevine, uint32_t number)
{
    struct router_node *router = &grapevine->routers[number];
    struct world_node *node = &grapevine->world->nodes[number];
    if (!router->any_changed || node->engine == NULL || grapevine->context.options->no_load_sync) {
        return;
    }
    router->any_changed = false;
    for (uint32_t i = 0; i < grapevine->context.engine_count; i++) {
        if (!router->changed[i]) {
            continue;
        }
        router->changed[i] = false;
        struct gv_load load = gv_load_get(router->placement.load, i);
        struct gv_gossip_load record = {.worker = gv_slice_text(world_worker_url(i)),
                                        .count = load.own_count,
                                        .bytes = load.own_bytes};
        gv_gossip_set_load(node->engine, &record, world_now(grapevine->world, number));
    }
    world_settle(grapevine->world, number);
}

/* Slices that a node does between two steps, because many entries are dead, are done together. */
static void sweep(struct router_node *router, bool is_due)
{
    struct gv_operation watermarks[GV_MESH_SWEEP_WATERMARKS];
    struct gv_tries *tries = router->placement.tries;
    uint64_t wall_ms = world_now(router->grapevine->world, router->number).wall_ms;
    for (uint32_t ms = 0; ms < GV_MESH_BUSY_MS && (is_due || gv_tries_sweep_is_behind(tries));
         ms += GV_MESH_SWEEP_BEHIND_MS) {
        uint32_t count = gv_tries_sweep(tries, wall_ms, watermarks, GV_MESH_SWEEP_WATERMARKS);
        for (uint32_t i = 0; i < count; i++) {
            publish(router, &watermarks[i]);
        }
        is_due = false;
    }
}

static void follow_events(struct grapevine *grapevine, uint32_t engine, uint64_t now_ms)
{
    struct router_node *watcher = watcher_of(grapevine, engine);
    for (uint32_t i = 0; i < grapevine->context.contender->routers; i++) {
        struct router_node *router = &grapevine->routers[i];
        const struct gv_kv_listener_options node = {.tries = router->placement.tries,
                                                    .load = router->placement.load,
                                                    .publish = publish,
                                                    .owner = router};
        if (router == watcher) {
            lab_listener_conclude(&grapevine->listeners[engine], &node, now_ms);
        } else if (is_up(router)) {
            gv_engine_cache_set_events(gv_load_cache(node.load, engine),
                                       &(struct gv_cache_events){.state = GV_EVENTS_NONE});
        }
    }
}

/* Give each router the sums of what the others have measured of an engine. */
static void share_measurements(struct grapevine *grapevine, uint32_t engine)
{
    uint32_t count = grapevine->context.contender->routers;
    for (uint32_t i = 0; i < count; i++) {
        grapevine->routers[i].remote[engine] = (struct gv_load_prompts){.bytes = 0};
    }
    for (uint32_t i = 0; i < count; i++) {
        const struct router_node *router = &grapevine->routers[i];
        if (!is_up(router)) {
            continue;
        }
        struct gv_load_prompts own = gv_load_own_prompts(router->placement.load, engine);
        own.cache_size = router->estimator.sizes[engine];
        for (uint32_t other = 0; other < count; other++) {
            if (other != i) {
                gv_estimator_add(&grapevine->routers[other].remote[engine], &own);
            }
        }
    }
}

/* What the routers' next estimates are based on. */
static void prepare_estimates(struct grapevine *grapevine, uint64_t now_ms)
{
    const struct lab_context *context = &grapevine->context;
    enum lab_knowledge knowledge = context->options->knowledge;
    for (uint32_t engine = 0; engine < context->engine_count; engine++) {
        if (!grapevine->engine_up[engine]) {
            continue;
        }
        if (knowledge == LAB_EVENTS) {
            follow_events(grapevine, engine, now_ms);
        }
        uint64_t tokens = context->engines[engine].sched.limits.cache_tokens;
        if (knowledge == LAB_TRUTH && tokens != grapevine->told_tokens[engine]) {
            grapevine->told_tokens[engine] = tokens; /* others use a part of the cache */
            set_engine(grapevine, engine, true);
        }
        share_measurements(grapevine, engine);
    }
}

static void step(struct grapevine *grapevine)
{
    const struct lab_context *context = &grapevine->context;
    uint64_t at_us = grapevine->step_at_us;
    uint64_t now_ms = ms_of(at_us - grapevine->start_us);
    uint64_t age_us = (uint64_t)context->options->load_age_ms * 1000;
    bool publishes = grapevine->publish_at_us <= at_us;
    bool sweeps = grapevine->sweep_at_us <= at_us;
    world_run_until(grapevine->world, at_us);
    if (grapevine->estimate_at_us <= at_us) {
        grapevine->wall_ms = world_now(grapevine->world, 0).wall_ms;
        prepare_estimates(grapevine, now_ms);
        grapevine->estimate_at_us += GV_ESTIMATOR_INTERVAL_MS * UINT64_C(1000);
    }
    for (uint32_t i = 0; i < context->contender->routers; i++) {
        struct router_node *router = &grapevine->routers[i];
        if (!is_up(router)) {
            continue;
        }
        if (publishes) {
            publish_loads(grapevine, i);
        }
        sweep(router, sweeps);
        gv_estimator_update(&router->estimator, now_ms);
    }
    grapevine->sweep_at_us += sweeps ? GV_MESH_SWEEP_MS * UINT64_C(1000) : 0;
    grapevine->publish_at_us += !publishes ? 0 : age_us > STEP_US ? age_us : STEP_US;
    grapevine->step_at_us += STEP_US;
}

static void advance(void *state, uint64_t now_us)
{
    struct grapevine *grapevine = state;
    while (grapevine->step_at_us <= grapevine->start_us + now_us) {
        step(grapevine);
    }
    world_run_until(grapevine->world, grapevine->start_us + now_us);
}

/* ---- requests ----------------------------------------------------------------------------------
 */

static void mark_load_changed(struct router_node *router, uint32_t engine)
{
    router->changed[engine] = true;
    router->any_changed = true;
}

static struct gv_reservation *reservation_of(struct grapevine *grapevine,
                                             const struct corpus_prompt *prompt)
{
    return &grapevine->reservations[prompt - grapevine->context.corpus->prompts];
}

/* The plan of a streamed request. It borrows the room for one chain. */
static struct gv_plan plan_of(const struct router_node *router, const struct corpus_prompt *prompt)
{
    static char key[] = "regular::" MODEL;
    struct gv_plan plan = {.model = gv_slice_text(MODEL),
                           .stream = true,
                           .records = true,
                           .text_bytes = prompt->tokens * BYTES_PER_TOKEN,
                           .leg_count = 1,
                           .legs = {{.pool = GV_POOL_REGULAR, .key = key}}};
    if (gv_policy_uses_prefix(router->policy)) {
        plan.legs[0].chain = router->grapevine->chain;
        plan.legs[0].count = prompt->block_count;
        corpus_chain(router->grapevine->context.corpus, prompt, plan.legs[0].chain);
    }
    return plan;
}

/* If this prompt continues the previous one of its session, it contains the answer to that. */
static void add_turn(struct grapevine *grapevine, const struct corpus_prompt *prompt,
                     struct gv_plan *plan)
{
    const struct corpus *corpus = grapevine->context.corpus;
    struct gv_plan_leg *leg = &plan->legs[0];
    if (prompt->previous == LAB_NONE || leg->count == 0) {
        return;
    }
    const struct corpus_prompt *asked = &corpus->prompts[prompt->previous];
    corpus_chain(corpus, asked, grapevine->asked);
    uint32_t whole = asked->full_count;
    uint64_t tokens = asked->tokens + asked->output_tokens;
    if (whole < leg->count && tokens <= prompt->tokens &&
        (whole == 0 || grapevine->asked[whole - 1] == leg->chain[whole - 1])) {
        leg->asked = grapevine->asked;
        leg->asked_count = asked->block_count;
        plan->answered_bytes = tokens * BYTES_PER_TOKEN;
    }
}

static uint32_t choose(void *state, const struct lab_query *request, uint64_t *bytes)
{
    struct grapevine *grapevine = state;
    struct router_node *router = &grapevine->routers[request->router];
    const struct gv_placement *placement = &router->placement;
    const struct corpus_prompt *prompt = request->prompt;
    struct gv_plan plan = plan_of(router, prompt);
    struct gv_placement_query query = {
        .plan = &plan,
        .routing_key = gv_slice_of(&prompt->session, sizeof prompt->session),
        .random = request->random,
        .now_ms = ms_of(request->now_us),
        .wall_ms = world_now(grapevine->world, request->router).wall_ms,
        .excluded = &request->avoid,
        .excluded_count = request->avoid != LAB_NONE,
        .owner = &grapevine->truth};
    add_turn(grapevine, prompt, &plan);
    if (grapevine->context.options->knowledge == LAB_TRUTH && plan.legs[0].count > 0) {
        uint64_t asked = plan.legs[0].asked_count;
        /* As for the others, a request is a next turn if an engine has the prompt before it. */
        plan.answered_bytes = asked > 1 ? (asked - 1) * LAB_BLOCK_BYTES : 0;
        grapevine->truth.prompt = prompt;
        query.find_held = lab_truth_find_held;
    }
    struct gv_reservation *reservation = reservation_of(grapevine, prompt);
    *reservation = (struct gv_reservation){.has_load = false}; /* its last router may have died */
    const struct gv_registry_view *view = gv_registry_acquire(placement->registry);
    struct gv_pick pick = gv_placement_pick(placement, view, &query, reservation);
    uint32_t engine = pick.result == GV_PICK_PLACED ? pick.worker->index : LAB_NONE;
    if (engine != LAB_NONE) {
        gv_placement_record(placement, &plan, pick.worker, query.routing_key, reservation);
        mark_load_changed(router, engine);
        lab_truth_add(&grapevine->truth, engine, prompt);
        *bytes = reservation->uncached_bytes;
    }
    gv_registry_release(placement->registry, view);
    return engine;
}

static void on_first_token(void *state, const struct lab_progress *answer)
{
    struct grapevine *grapevine = state;
    struct router_node *router = &grapevine->routers[answer->router];
    lab_truth_remove(&grapevine->truth, answer->engine, answer->prompt);
    gv_placement_first_output(&router->placement, reservation_of(grapevine, answer->prompt));
    if (answer->bytes > 0) {
        mark_load_changed(router, answer->engine);
    }
}

/* Engines tell the usage at the end of a stream, so nothing is learnt from one that breaks. */
static void handle_end(void *state, const struct lab_progress *end)
{
    struct grapevine *grapevine = state;
    struct router_node *router = &grapevine->routers[end->router];
    struct gv_reservation *reservation = reservation_of(grapevine, end->prompt);
    struct gv_plan plan = plan_of(router, end->prompt);
    lab_truth_remove(&grapevine->truth, end->engine, end->prompt);
    gv_placement_settle(&router->placement, &plan, reservation,
                        !end->is_broken || reservation->uncached_bytes == 0);
    (void)gv_placement_finish(&router->placement, reservation,
                              end->is_broken ? GV_BREAKER_FAILED : GV_BREAKER_GOOD,
                              ms_of(end->now_us));
    mark_load_changed(router, end->engine);
    if (end->is_broken) {
        return;
    }
    enum lab_knowledge knowledge = grapevine->context.options->knowledge;
    struct gv_placement_answer answer = {.prompt_tokens = end->prompt_tokens,
                                         .cached_tokens = end->cached_tokens,
                                         .has_cached =
                                             knowledge == LAB_ANSWERS || knowledge == LAB_EVENTS,
                                         .is_timed = true,
                                         .first_us = end->first_us,
                                         .total_us = end->first_us + end->stream_us,
                                         .output_tokens = end->output_tokens};
    (void)gv_placement_learn(&router->placement, &plan, reservation, &answer);
}

/* Requests that the polling router does not know of are foreign load. */
static void on_engine_load(void *state, const struct lab_engine_load *polled)
{
    struct grapevine *grapevine = state;
    const struct router_node *watcher = watcher_of(grapevine, polled->engine);
    if (watcher == NULL) {
        return;
    }
    struct gv_load load = gv_load_get(watcher->placement.load, polled->engine);
    uint32_t ours = load.own_count + load.remote_count;
    uint32_t all = polled->running + polled->waiting;
    struct gv_load_report report = {
        .at_ms = ms_of(polled->now_us),
        .running = polled->running,
        .waiting = polled->waiting,
        .foreign = all > ours ? all - ours : 0,
        .usage_permille = (uint32_t)(polled->used_tokens * 1000 / polled->memory_tokens),
        .used_tokens = polled->used_tokens};
    for (uint32_t i = 0; i < grapevine->context.contender->routers; i++) {
        if (is_up(&grapevine->routers[i])) {
            gv_load_hear(grapevine->routers[i].placement.load, polled->engine, &report);
        }
    }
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
    if (grapevine->world != NULL) {
        world_free(grapevine->world);
    }
    lab_truth_deinit(&grapevine->truth);
    gv_mem_free(GV_MEM_GENERAL, grapevine->reservations);
    gv_mem_free(GV_MEM_GENERAL, grapevine->chain);
    gv_mem_free(GV_MEM_GENERAL, grapevine->asked);
    gv_mem_free(GV_MEM_GENERAL, grapevine);
}

static struct world_options world_options(struct grapevine *grapevine)
{
    const struct lab_context *context = &grapevine->context;
    const struct lab_options *options = context->options;
    grapevine->workload = (struct world_workload){.owner = grapevine,
                                                  .worker_count = context->engine_count,
                                                  .limits = options->tries,
                                                  .load_changed = load_changed};
    return (struct world_options){.node_count = context->contender->routers,
                                  .seed = options->trace.seed,
                                  .loss = options->loss,
                                  .delay_us = options->delay_us,
                                  .jitter_us = options->jitter_us,
                                  .workload = &grapevine->workload};
}

void *lab_grapevine_new(const struct lab_context *context)
{
    struct grapevine *grapevine = gv_mem_new(GV_MEM_GENERAL, sizeof *grapevine);
    if (grapevine == NULL) {
        return NULL;
    }
    grapevine->context = *context;
    gv_fingerprint_secret_init(&grapevine->secret, (const uint8_t[32]){0});
    double told = context->options->knowledge == LAB_TRUTH ? 1 : context->options->told;
    for (uint32_t i = 0; i < context->engine_count; i++) {
        grapevine->engine_up[i] = i < context->engines_at_first;
        grapevine->told_tokens[i] =
            (uint64_t)((double)context->options->engine.cache_tokens * told);
    }
    struct world_options options = world_options(grapevine);
    grapevine->world = world_new(&options);
    const struct corpus *corpus = context->corpus;
    grapevine->reservations =
        gv_mem_new(GV_MEM_GENERAL, corpus->prompt_count * sizeof *grapevine->reservations);
    grapevine->chain = gv_mem_new(GV_MEM_GENERAL, (corpus->longest + 1) * sizeof(uint64_t));
    grapevine->asked = gv_mem_new(GV_MEM_GENERAL, (corpus->longest + 1) * sizeof(uint64_t));
    if (grapevine->world == NULL || grapevine->reservations == NULL || grapevine->chain == NULL ||
        grapevine->asked == NULL || !lab_truth_init(&grapevine->truth, context)) {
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
    grapevine->sweep_at_us = grapevine->start_us + GV_MESH_SWEEP_MS * UINT64_C(1000);
    grapevine->estimate_at_us = grapevine->step_at_us;
    grapevine->bytes_before = grapevine->world->session_bytes + grapevine->world->packet_bytes;
    return grapevine;
}

const struct lab_router_ops lab_grapevine_ops = {.choose = choose,
                                                 .on_first_token = on_first_token,
                                                 .handle_end = handle_end,
                                                 .on_engine_load = on_engine_load,
                                                 .advance = advance,
                                                 .set_engine = set_engine,
                                                 .set_router = set_router,
                                                 .set_partition = set_partition,
                                                 .add_result = add_result,
                                                 .free_state = free_state};
