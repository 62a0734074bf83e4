/*
 * router_time.c - what routers do periodically: they exchange loads, sweep their tries, poll
 * engines and estimate. See routers.h.
 */
#include "routers.h"

void routers_on_load(void *owner, uint32_t node, uint32_t about, uint32_t worker,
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
    received->watched_bytes[about] = load->watched_bytes;
    received->kv_bytes[about] = load->kv_bytes;
    uint32_t count = 0;
    uint64_t bytes = 0, watched_bytes = 0, kv_bytes = 0;
    for (uint32_t i = 0; i < LAB_ROUTERS_MAX; i++) {
        count += received->count[i];
        bytes += received->bytes[i];
        watched_bytes += received->watched_bytes[i];
        kv_bytes += received->kv_bytes[i];
    }
    gv_load_set_remote(router->placement.load, worker, count, bytes);
    gv_load_set_remote_parts(router->placement.load, worker, watched_bytes, kv_bytes);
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

/* Requests that the polling router does not know of are foreign load. */
void routers_on_engine_load(void *state, const struct lab_engine_load *polled)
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
                                        .bytes = load.own_bytes,
                                        .watched_bytes = load.own_watched_bytes,
                                        .kv_bytes = load.own_kv_bytes};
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
            routers_publish(router, &watermarks[i]);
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
                                                    .publish = routers_publish,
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
            routers_set_engine(grapevine, engine, true);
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
        (void)routers_tick_queues(router);
        sweep(router, sweeps);
        gv_estimator_update(&router->estimator, now_ms);
    }
    grapevine->sweep_at_us += sweeps ? GV_MESH_SWEEP_MS * UINT64_C(1000) : 0;
    grapevine->publish_at_us += !publishes ? 0 : age_us > STEP_US ? age_us : STEP_US;
    grapevine->step_at_us += STEP_US;
}

uint64_t routers_advance(void *state, uint64_t now_us)
{
    struct grapevine *grapevine = state;
    uint64_t until_us = now_us == LAB_NEVER ? LAB_NEVER : grapevine->start_us + now_us;
    for (;;) {
        const struct world_event *timer = queue_first(&grapevine->timers);
        until_us = timer != NULL && timer->number < until_us ? timer->number : until_us;
        if (grapevine->step_at_us > until_us) {
            break;
        }
        step(grapevine);
    }
    world_run_until(grapevine->world, until_us);
    return until_us - grapevine->start_us;
}
