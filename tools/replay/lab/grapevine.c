/*
 * grapevine.c - our routers, made of the product's parts: each has a registry, a load table, a
 * policy and tries, and they are connected by the product's gossip engine over a simulated network.
 *
 * They behave like nodes: load is counted when an engine is chosen, decisions are inserted into the
 * tries and published, changed loads are published every few milliseconds, and the tries are swept
 * in small steps.
 */
#include "grapevine/routing/policy.h"
#include "knowledge.h"
#include "vinesim/world.h"

#define KEY            "regular::lab"
#define PUBLISH_US     5000    /* as mesh/mesh_internal.h while busy */
#define SWEEP_US       50000   /* as mesh/mesh_internal.h */
#define SHARE_US       1000000 /* as mesh/mesh_internal.h */
#define SETTLE_MS      3000    /* for the routers to find each other, before the trace begins */
#define WATERMARKS_MAX 16
#define MIN_AGE_S      10
#define TOUCH_S        5
#define AHEAD_S        60
#define TRIE_BYTES     ((size_t)1 << 30)
#define MANUAL_IDLE_MS 14400000 /* as --manual-max-idle-secs */
#define MANUAL_KEYS    262144

/* What a router stores of a request until its end, as the product does. */
struct sent {
    struct gv_load_served served;
    uint64_t missing_tokens; /* that its engine had to compute */
    struct lab_recall recall;
};

/* The loads that the other routers report for one engine. */
struct received {
    uint32_t count[LAB_ROUTERS_MAX];
    uint64_t bytes[LAB_ROUTERS_MAX];
};

struct router_node {
    struct gv_registry *registry; /* owned, like the next three; NULL while the router is down */
    struct gv_load_table *load;
    struct gv_policy *policy;
    const struct gv_registry_view *view;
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
    uint64_t start_us; /* of the trace, in the world's time */
    uint64_t step_at_us, publish_at_us, sweep_at_us;
    const struct gv_worker *eligible[LAB_ENGINES_MAX];
    uint64_t bytes_before; /* sent before the trace began */
    uint64_t share_at_us;
    uint64_t wall_ms;                               /* the time of the routers */
    struct lab_listener listeners[LAB_ENGINES_MAX]; /* of LAB_EVENTS */
    struct sent *sent;                              /* owned; by prompt */
    uint32_t *last_turns;       /* owned; by prompt: the one before it in its session; LAB_NONE */
    uint64_t *asked;            /* owned: room for the chain of that one */
    struct lab_pending pending; /* of LAB_TRUTH */
    uint32_t held[LAB_ENGINES_MAX]; /* the same, of the present prompt */
};

/* The load of another router has arrived over the mesh. */
static void load_changed(void *owner, uint32_t node, uint32_t about, uint32_t worker,
                         const struct gv_gossip_load *load)
{
    struct grapevine *grapevine = owner;
    struct router_node *router = &grapevine->routers[node];
    if (router->load == NULL || about == node || about >= LAB_ROUTERS_MAX) {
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
    gv_load_set_remote(router->load, worker, count, bytes);
}

/* ---- routers -----------------------------------------------------------------------------------
 */

static struct gv_policy_options policy_options(const struct lab_context *context)
{
    const struct lab_options *options = context->options;
    return (struct gv_policy_options){.cache_threshold = options->cache_threshold,
                                      .balance_abs_threshold = options->balance_abs,
                                      .balance_rel_threshold = options->balance_rel,
                                      .usage_spread = 1,
                                      .usage_most = 1,
                                      .load_bound = 1.25,
                                      .block_bytes = LAB_BLOCK_BYTES,
                                      .hash_blocks = context->contender->hash_blocks,
                                      .assignment = GV_ASSIGN_MIN_LOAD,
                                      .manual_idle_ms = MANUAL_IDLE_MS,
                                      .manual_key_max = MANUAL_KEYS};
}

static bool put_engine(struct router_node *router, uint32_t engine)
{
    static struct gv_worker worker; /* large */
    struct gv_slice url = gv_slice_text(world_worker_url(engine));
    gv_worker_blank(&worker);
    (void)gv_slice_copy_text(url, worker.url, sizeof worker.url);
    return gv_registry_put(router->registry, &worker) == GV_OK &&
           gv_registry_set_state(router->registry, url, GV_WORKER_READY, "", 1) == GV_OK;
}

static void refresh_view(struct router_node *router)
{
    if (router->view != NULL) {
        gv_registry_release(router->registry, router->view);
    }
    router->view = gv_registry_acquire(router->registry);
}

static uint64_t told_blocks(const struct lab_options *options)
{
    double tokens = (double)options->engine.cache_tokens * options->told;
    return (uint64_t)(tokens / LAB_BLOCK_TOKENS) + 1;
}

/* Create what a running node has besides the mesh. Engines get the same index in all routers. */
static bool open_router(struct grapevine *grapevine, uint32_t number)
{
    struct router_node *router = &grapevine->routers[number];
    const struct lab_context *context = &grapevine->context;
    struct gv_tries *tries = grapevine->world->nodes[number].tries;
    if (gv_registry_new(&router->registry) != GV_OK || gv_load_new(&router->load) != GV_OK ||
        gv_policy_new(context->contender->policy, policy_options(context), tries, router->load,
                      &router->policy) != GV_OK) {
        return false;
    }
    for (uint32_t i = 0; i < context->engine_count; i++) {
        uint32_t index;
        if (gv_registry_index(router->registry, gv_slice_text(world_worker_url(i)), &index) !=
                GV_OK ||
            index != i || (grapevine->engine_up[i] && !put_engine(router, i))) {
            return false;
        }
        gv_tries_set_capacity(tries, i, told_blocks(context->options));
    }
    refresh_view(router);
    return true;
}

static void close_router(struct router_node *router)
{
    if (router->view != NULL) {
        gv_registry_release(router->registry, router->view);
    }
    gv_policy_free(router->policy);
    gv_load_free(router->load);
    if (router->registry != NULL) {
        gv_registry_free(router->registry);
    }
    *router = (struct router_node){.registry = NULL};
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
        struct gv_load load = gv_load_get(router->load, i);
        struct gv_gossip_load record = {.worker = gv_slice_text(world_worker_url(i)),
                                        .count = load.own_count,
                                        .bytes = load.own_bytes};
        gv_gossip_set_load(node->engine, &record, world_now(grapevine->world, number));
    }
    world_settle(grapevine->world, number);
}

static void publish(struct grapevine *grapevine, uint32_t number,
                    const struct gv_operation *operation)
{
    if (!grapevine->context.options->no_prefix_sync && grapevine->context.contender->routers > 1) {
        world_publish_operation(grapevine->world, number, operation);
    }
}

static void sweep(struct grapevine *grapevine, uint32_t number)
{
    struct gv_operation watermarks[WATERMARKS_MAX];
    struct world *world = grapevine->world;
    uint32_t count = gv_tries_sweep(world->nodes[number].tries, world_now(world, number).wall_ms,
                                    watermarks, WATERMARKS_MAX);
    for (uint32_t i = 0; i < count; i++) {
        publish(grapevine, number, &watermarks[i]);
    }
}

/* As mesh/sync/capacity.c: combine the service times that all routers have measured. Here the
 * result reaches them without delay. */
static void share_service_times(struct grapevine *grapevine)
{
    struct gv_load_prompts kind = {.bytes = 0};
    static struct gv_load_prompts each[LAB_ENGINES_MAX];
    uint32_t engines = grapevine->context.engine_count;
    memset(each, 0, sizeof each);
    for (uint32_t i = 0; i < engines; i++) {
        for (uint32_t j = 0; j < grapevine->context.contender->routers; j++) {
            struct gv_load_table *load = grapevine->routers[j].load;
            if (load != NULL) {
                struct gv_load_prompts own = gv_load_own_prompts(load, i);
                each[i].prefill_bytes += own.prefill_bytes;
                each[i].prefill_us += own.prefill_us;
                gv_service_add(&each[i].service, &own.service);
            }
        }
        kind.prefill_bytes += each[i].prefill_bytes;
        kind.prefill_us += each[i].prefill_us;
        gv_service_add(&kind.service, &each[i].service);
    }
    struct gv_service_time time =
        gv_service_time_of(&kind.service, gv_prefill_speed(kind.prefill_bytes, kind.prefill_us));
    for (uint32_t i = 0; i < engines; i++) {
        struct gv_load_belief trusted_start = {.service =
                                                   gv_service_time_own(&time, &each[i].service),
                                               .trust_permille = GV_TRUST_FULL};
        for (uint32_t j = 0; j < grapevine->context.contender->routers; j++) {
            if (grapevine->routers[j].load != NULL) {
                gv_load_believe(grapevine->routers[j].load, i, trusted_start);
            }
        }
    }
}

/* The first router that is up, and `engine` or later in turn, listens to it. */
static uint32_t listener_of(const struct grapevine *grapevine, uint32_t engine)
{
    uint32_t routers = grapevine->context.contender->routers;
    uint32_t router = engine % routers;
    while (grapevine->routers[router].registry == NULL) {
        router = (router + 1) % routers;
    }
    return router;
}

static void follow_events(struct grapevine *grapevine, uint32_t engine)
{
    struct gv_operation operations[WATERMARKS_MAX];
    uint32_t router = listener_of(grapevine, engine);
    uint32_t count =
        lab_listener_conclude(&grapevine->listeners[engine], grapevine->world->nodes[router].tries,
                              KEY, engine, operations, WATERMARKS_MAX);
    for (uint32_t i = 0; i < count; i++) {
        publish(grapevine, router, &operations[i]);
    }
}

/* What an engine has room for: at this moment, since others may use a part of its cache. */
static void set_true_sizes(struct grapevine *grapevine)
{
    for (uint32_t i = 0; i < grapevine->context.engine_count; i++) {
        uint64_t tokens = grapevine->context.engines[i].sched.limits.cache_tokens;
        for (uint32_t j = 0; j < grapevine->context.contender->routers; j++) {
            if (grapevine->routers[j].registry != NULL) {
                gv_tries_set_capacity(grapevine->world->nodes[j].tries, i,
                                      tokens / LAB_BLOCK_TOKENS + 1);
            }
        }
    }
}

/* As mesh/sync/capacity.c: what an engine holds, by the estimates of all routers. */
static void share_cache_sizes(struct grapevine *grapevine)
{
    const struct lab_options *options = grapevine->context.options;
    uint64_t told = told_blocks(options);
    uint32_t routers = grapevine->context.contender->routers;
    for (uint32_t i = 0; i < grapevine->context.engine_count; i++) {
        struct gv_cache_size sum = {.weight = 0};
        if (options->knowledge == LAB_EVENTS) {
            follow_events(grapevine, i);
            uint32_t router = listener_of(grapevine, i);
            uint64_t live = gv_tries_live_blocks(grapevine->world->nodes[router].tries, KEY, i);
            sum = gv_engine_cache_size_heard(gv_load_cache(grapevine->routers[router].load, i),
                                             &grapevine->listeners[i].events,
                                             1.0 / LAB_BLOCK_TOKENS, told, live);
        }
        for (uint32_t j = 0; j < routers; j++) {
            if (grapevine->routers[j].load != NULL) {
                struct gv_cache_size own =
                    gv_engine_cache_size(gv_load_cache(grapevine->routers[j].load, i), told);
                sum.weight += own.weight;
                sum.level += own.level;
            }
        }
        for (uint32_t j = 0; j < routers; j++) {
            if (grapevine->routers[j].registry != NULL) {
                gv_tries_set_capacity(grapevine->world->nodes[j].tries, i,
                                      gv_cache_size_blocks(sum, told));
            }
        }
    }
}

static void advance(void *state, uint64_t now_us)
{
    struct grapevine *grapevine = state;
    uint64_t until_us = grapevine->start_us + now_us;
    uint64_t age_us = (uint64_t)grapevine->context.options->load_age_ms * 1000;
    uint64_t publish_us = age_us > PUBLISH_US ? age_us : PUBLISH_US;
    while (grapevine->step_at_us <= until_us) {
        world_run_until(grapevine->world, grapevine->step_at_us);
        bool publishes = grapevine->publish_at_us <= grapevine->step_at_us;
        bool sweeps = grapevine->sweep_at_us <= grapevine->step_at_us;
        for (uint32_t i = 0; i < grapevine->context.contender->routers; i++) {
            if (grapevine->routers[i].registry != NULL) {
                if (publishes) {
                    publish_loads(grapevine, i);
                }
                if (sweeps) {
                    sweep(grapevine, i);
                }
            }
        }
        if (grapevine->share_at_us <= grapevine->step_at_us) {
            grapevine->wall_ms = world_now(grapevine->world, 0).wall_ms;
            share_service_times(grapevine);
            enum lab_knowledge knowledge = grapevine->context.options->knowledge;
            if (knowledge == LAB_TRUTH) {
                set_true_sizes(grapevine);
            } else if (knowledge != LAB_TOLD) {
                share_cache_sizes(grapevine);
            }
            grapevine->share_at_us = grapevine->step_at_us + SHARE_US;
        }
        grapevine->sweep_at_us += sweeps ? SWEEP_US : 0;
        grapevine->publish_at_us += publishes ? publish_us : 0;
        grapevine->step_at_us += PUBLISH_US;
    }
    world_run_until(grapevine->world, until_us);
}

/* ---- requests ----------------------------------------------------------------------------------
 */

static void mark_load_changed(struct router_node *router, uint32_t engine)
{
    router->changed[engine] = true;
    router->any_changed = true;
}

static uint32_t find_eligible(struct grapevine *grapevine, const struct router_node *router,
                              uint32_t avoid)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < router->view->count; i++) {
        const struct gv_worker *worker = &router->view->workers[i];
        if (worker->state == GV_WORKER_READY && worker->index != avoid) {
            grapevine->eligible[count++] = worker;
        }
    }
    return count;
}

/* If this prompt continues the previous one of its session, add that: this prompt contains its
 * answer.
 */
static void add_turn(struct grapevine *grapevine, const struct lab_query *query,
                     struct gv_policy_request *request)
{
    const struct corpus *corpus = grapevine->context.corpus;
    uint32_t last = grapevine->last_turns[query->prompt - corpus->prompts];
    if (last == LAB_NONE || request->count == 0) {
        return;
    }
    const struct corpus_prompt *asked = &corpus->prompts[last];
    corpus_chain(corpus, asked, grapevine->asked);
    uint32_t whole = asked->full_count;
    uint64_t tokens = asked->tokens + asked->output_tokens;
    if (whole < request->count && tokens <= query->prompt->tokens &&
        (whole == 0 || grapevine->asked[whole - 1] == request->chain[whole - 1])) {
        request->asked = grapevine->asked;
        request->asked_count = asked->block_count;
        request->answered_bytes = tokens * LAB_BLOCK_BYTES / LAB_BLOCK_TOKENS;
    }
}

/* What each eligible engine has of the prompt. */
static void tell_truth(struct grapevine *grapevine, const struct lab_query *query,
                       struct gv_policy_request *request)
{
    if (grapevine->context.options->knowledge != LAB_TRUTH || request->count == 0) {
        return;
    }
    for (uint32_t i = 0; i < request->eligible_count; i++) {
        uint32_t engine = request->eligible[i]->index;
        grapevine->held[i] = lab_truth(&grapevine->pending, &grapevine->context.engines[engine],
                                       engine, query->prompt);
    }
    request->held = grapevine->held;
    /* As for the others, a request is a next turn if an engine has the prompt before it. */
    request->answered_bytes =
        request->asked_count > 1 ? (uint64_t)(request->asked_count - 1) * LAB_BLOCK_BYTES : 0;
}

static uint32_t choose(void *state, const struct lab_query *query, uint64_t *bytes)
{
    struct grapevine *grapevine = state;
    struct router_node *router = &grapevine->routers[query->router];
    struct world *world = grapevine->world;
    const struct corpus_prompt *prompt = query->prompt;
    bool by_prefix = gv_policy_uses_prefix(router->policy);
    struct gv_policy_request request = {
        .key = KEY,
        .pool = GV_POOL_REGULAR,
        .chain = by_prefix ? query->chain : NULL,
        .count = by_prefix ? prompt->block_count : 0,
        .prompt_bytes = prompt->tokens * LAB_BLOCK_BYTES / LAB_BLOCK_TOKENS,
        .eligible = grapevine->eligible,
        .eligible_count = find_eligible(grapevine, router, query->avoid),
        .routing_key = prompt->session == 0 ? 1 : prompt->session,
        .random = query->random,
        .now_ms = query->now_us / 1000 + 1};
    add_turn(grapevine, query, &request);
    tell_truth(grapevine, query, &request);
    struct gv_decision decision = {.candidates = NULL};
    gv_policy_decide(router->policy, &request, &decision);
    if (decision.rule == GV_RULE_NONE) {
        return LAB_NONE;
    }
    lab_pending_add(&grapevine->pending, decision.worker, prompt);
    *bytes = request.prompt_bytes - decision.held_bytes;
    grapevine->sent[prompt - grapevine->context.corpus->prompts] =
        (struct sent){.served = {.load = decision.load, .queued_bytes = decision.queued_bytes},
                      .missing_tokens = 0};
    struct gv_load load = gv_load_get(router->load, decision.worker);
    struct lab_recall *recall =
        &grapevine->sent[prompt - grapevine->context.corpus->prompts].recall;
    *recall = (struct lab_recall){
        .is_checkable = load.own_bytes + load.remote_bytes == 0 && request.count > 0,
        .prompt = request.count > 0 ? request.chain[request.count - 1] : 0,
        .predicted_tokens = decision.held_bytes * LAB_BLOCK_TOKENS / LAB_BLOCK_BYTES,
        .sent_wall_ms = world_now(world, query->router).wall_ms};
    recall->is_known = request.count > 0 &&
                       gv_tries_recall(world->nodes[query->router].tries, KEY, request.chain,
                                       request.count, decision.worker, &recall->part) &&
                       recall->part.newer * LAB_BLOCK_BYTES >= decision.queued_bytes;
    gv_load_take(router->load, decision.worker, *bytes);
    mark_load_changed(router, decision.worker);
    struct gv_operation operation;
    if (gv_policy_uses_trie(router->policy) && request.count > 0 &&
        gv_tries_record(world->nodes[query->router].tries, KEY, request.chain, request.count,
                        decision.worker, world_now(world, query->router).wall_ms, &operation)) {
        publish(grapevine, query->router, &operation);
    }
    return decision.worker;
}

static void on_first_token(void *state, const struct lab_progress *answer)
{
    struct grapevine *grapevine = state;
    struct router_node *router = &grapevine->routers[answer->router];
    grapevine->sent[answer->prompt - grapevine->context.corpus->prompts].missing_tokens =
        answer->prompt_tokens - answer->cached_tokens;
    lab_pending_remove(&grapevine->pending, answer->engine, answer->prompt);
    struct gv_operation operation;
    const struct sent *sent = &grapevine->sent[answer->prompt - grapevine->context.corpus->prompts];
    enum lab_knowledge knowledge = grapevine->context.options->knowledge;
    if (knowledge != LAB_TOLD && knowledge != LAB_TRUTH &&
        lab_recall_compare(&sent->recall, answer, router->load,
                           grapevine->world->nodes[answer->router].tries, &operation)) {
        publish(grapevine, answer->router, &operation);
    }
    if (answer->bytes > 0) {
        gv_load_first_byte(router->load, answer->engine, answer->bytes);
        mark_load_changed(router, answer->engine);
    }
}

static void handle_end(void *state, const struct lab_progress *answer)
{
    struct grapevine *grapevine = state;
    struct router_node *router = &grapevine->routers[answer->router];
    struct sent *sent = &grapevine->sent[answer->prompt - grapevine->context.corpus->prompts];
    lab_pending_remove(&grapevine->pending, answer->engine, answer->prompt);
    gv_load_give(router->load, answer->engine, answer->bytes);
    mark_load_changed(router, answer->engine);
    if (answer->is_broken || answer->first_us == 0) {
        return;
    }
    sent->served.missing_bytes = sent->missing_tokens * LAB_BLOCK_BYTES / LAB_BLOCK_TOKENS;
    sent->served.is_stream = true;
    sent->served.first_us = answer->first_us;
    sent->served.total_us = answer->first_us + answer->stream_us;
    sent->served.tokens = answer->output_tokens;
    gv_load_note_served(router->load, answer->engine, &sent->served);
}

/* As engines/load_poll: requests that no router has sent are foreign load. */
static void on_engine_load(void *state, const struct lab_engine_load *received)
{
    struct grapevine *grapevine = state;
    grapevine->listeners[received->engine].has_queue = received->waiting > 0;
    for (uint32_t i = 0; i < grapevine->context.contender->routers; i++) {
        struct router_node *router = &grapevine->routers[i];
        if (router->load == NULL) {
            continue;
        }
        struct gv_load load = gv_load_get(router->load, received->engine);
        uint32_t ours = load.own_count + load.remote_count;
        uint32_t theirs = received->running + received->waiting;
        struct gv_load_report report = {
            .at_ms = received->now_us / 1000 + 1,
            .running = received->running,
            .waiting = received->waiting,
            .foreign = theirs > ours ? theirs - ours : 0,
            .usage_permille = (uint32_t)(received->used_tokens * 1000 / received->memory_tokens),
            .used_tokens = received->used_tokens,
            .is_own = i == received->engine % grapevine->context.contender->routers};
        gv_load_hear(router->load, received->engine, &report);
    }
}

/* ---- situations --------------------------------------------------------------------------------
 */

/* Add or remove an engine in all registries. The first router that is up publishes the removal. */
static void set_engine(void *state, uint32_t engine, bool up)
{
    struct grapevine *grapevine = state;
    bool told = false;
    grapevine->engine_up[engine] = up;
    for (uint32_t i = 0; i < grapevine->context.contender->routers; i++) {
        struct router_node *router = &grapevine->routers[i];
        if (router->registry == NULL) {
            continue;
        }
        if (up) {
            GV_ASSERT(put_engine(router, engine));
        } else {
            GV_ASSERT(gv_registry_remove(router->registry,
                                         gv_slice_text(world_worker_url(engine))) == GV_OK);
        }
        refresh_view(router);
        if (!up && !told) {
            struct gv_operation operation;
            gv_tries_forget(grapevine->world->nodes[i].tries, "*", engine, GV_WATERMARK_REMOVED,
                            world_now(grapevine->world, i).wall_ms, &operation);
            publish(grapevine, i, &operation);
            told = true;
        }
    }
}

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
    lab_pending_deinit(&grapevine->pending);
    gv_mem_free(GV_MEM_GENERAL, grapevine->sent);
    gv_mem_free(GV_MEM_GENERAL, grapevine->last_turns);
    gv_mem_free(GV_MEM_GENERAL, grapevine->asked);
    gv_mem_free(GV_MEM_GENERAL, grapevine);
}

static struct world_options world_options(struct grapevine *grapevine)
{
    const struct lab_context *context = &grapevine->context;
    const struct lab_options *options = context->options;
    grapevine->workload = (struct world_workload){
        .owner = grapevine,
        .worker_count = context->engine_count,
        .limits = {.max_bytes = TRIE_BYTES,
                   .touch_interval_s = TOUCH_S,
                   .max_keys = 16,
                   .worker_blocks = told_blocks(options),
                   .ghost_percent = options->knowledge == LAB_TOLD ? 0 : 100,
                   .min_age_s = MIN_AGE_S,
                   .max_ahead_s = AHEAD_S},
        .load_changed = load_changed};
    return (struct world_options){.node_count = context->contender->routers,
                                  .seed = options->trace.seed,
                                  .loss = options->loss,
                                  .delay_us = options->delay_us,
                                  .jitter_us = options->jitter_us,
                                  .workload = &grapevine->workload};
}

/* Find the previous prompt of the same session for each prompt. False: out of memory. */
static bool find_turns(struct grapevine *grapevine)
{
    const struct corpus *corpus = grapevine->context.corpus;
    size_t count = corpus->prompt_count;
    grapevine->sent = gv_mem_new(GV_MEM_GENERAL, (count + 1) * sizeof *grapevine->sent);
    grapevine->last_turns = gv_mem_new(GV_MEM_GENERAL, (count + 1) * sizeof(uint32_t));
    grapevine->asked = gv_mem_new(GV_MEM_GENERAL, (corpus->longest + 1) * sizeof(uint64_t));
    uint32_t *places = gv_mem_new(GV_MEM_GENERAL, (count + 1) * sizeof *places);
    struct gv_map sessions;
    gv_map_init(&sessions, GV_MEM_GENERAL, SIZE_MAX / 2, NULL);
    bool good = grapevine->sent != NULL && grapevine->last_turns != NULL &&
                grapevine->asked != NULL && places != NULL;
    for (uint32_t i = 0; good && i < count; i++) {
        uint64_t session = corpus->prompts[i].session;
        struct gv_slice key = gv_slice_of(&session, sizeof session);
        uint32_t *last = gv_map_find(&sessions, key);
        grapevine->last_turns[i] = last != NULL && session != 0 ? *last : LAB_NONE;
        grapevine->last_turns[i] = corpus->prompts[i].follows ? i - 1 : grapevine->last_turns[i];
        if (last == NULL) {
            last = &places[i];
            good = gv_map_put(&sessions, key, last) == GV_OK;
        }
        *last = i;
    }
    gv_map_deinit(&sessions);
    gv_mem_free(GV_MEM_GENERAL, places);
    return good;
}

void *lab_grapevine_new(const struct lab_context *context)
{
    struct grapevine *grapevine = gv_mem_new(GV_MEM_GENERAL, sizeof *grapevine);
    if (grapevine == NULL) {
        return NULL;
    }
    grapevine->context = *context;
    for (uint32_t i = 0; i < context->engines_at_first; i++) {
        grapevine->engine_up[i] = true;
    }
    struct world_options options = world_options(grapevine);
    grapevine->world = world_new(&options);
    if (grapevine->world == NULL || !find_turns(grapevine) ||
        !lab_pending_init(&grapevine->pending, context->corpus)) {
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
        lab_listener_open(&grapevine->listeners[i], &context->engines[i], &grapevine->wall_ms);
    }
    grapevine->wall_ms = world_now(grapevine->world, 0).wall_ms;
    grapevine->start_us = grapevine->world->now_us;
    grapevine->step_at_us = grapevine->start_us + PUBLISH_US;
    grapevine->publish_at_us = grapevine->step_at_us;
    grapevine->sweep_at_us = grapevine->start_us + SWEEP_US;
    grapevine->share_at_us = grapevine->start_us + SHARE_US;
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
