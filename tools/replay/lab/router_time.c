/*
 * router_time.c - what routers do periodically: they exchange loads, sweep their tries, poll
 * engines and estimate. See routers.h.
 */
#include "routers.h"

#include "mesh/sync/admission_sync.h"
#include "mesh/sync/residency_sync.h"
#include <math.h>

#define CATCH_UP_SWEEPS 20
#define NOTICE_US       1000 /* a request that a notice wakes looks again within this time */
#define BEHIND_MS    400 /* between the looks of a request that is not the first, as in the proxy */
#define BEHIND_LOOKS 20  /* of the first request for one of the others, under --look-ms */

static uint64_t now_ms_of(const struct grapevine *grapevine)
{
    return ms_of(grapevine->world->now_us - grapevine->start_us);
}

void routers_on_load(void *owner, uint32_t node, uint32_t about, uint32_t worker,
                     const Mesh__Load *load)
{
    struct grapevine *grapevine = owner;
    struct router_node *router = &grapevine->routers[node];
    if (!is_up(router) || about == node || about >= LAB_ROUTERS_MAX) {
        return;
    }
    struct received *received = &router->received[worker];
    received->count[about] = load->requests;
    received->bytes[about] = load->queued_bytes;
    received->watched_bytes[about] = load->streamed_bytes;
    received->kv_bytes[about] = load->kv_bytes;
    const struct gv_swapper swapper = gv_placement_swapper(&router->placement);
    struct gv_swap_record record = gv_admission_sync_read(load->admission);
    gv_swap_apply_record(&swapper, worker, &record, &received->admissions[about],
                         world_now(grapevine->world, node).wall_ms);
    gv_residency_sync_read(router->placement.load, worker, load->residency, now_ms_of(grapevine),
                           &received->residencies[about]);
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
static void hear(const struct router_node *watcher, uint32_t index,
                 const struct lab_engine_load *polled)
{
    const struct grapevine *grapevine = watcher->grapevine;
    struct gv_load load = gv_load_get(watcher->placement.load, index);
    uint32_t ours = load.own_count + load.remote_count;
    uint32_t all = polled->running + polled->waiting;
    struct gv_load_report report = {
        .at_ms = ms_of(polled->now_us),
        .running = polled->running,
        .waiting = polled->waiting,
        .foreign = all > ours ? all - ours : 0,
        .usage_permille = (uint32_t)(polled->used_tokens * 1000 / polled->memory_tokens),
        .used_tokens = polled->used_tokens,
        .has_store = lab_statement_of(&grapevine->context, polled->engine).has_store};
    if (grapevine->context.options->knowledge != LAB_TOLD) {
        report.queried_tokens = (uint32_t)polled->lookups.queried_tokens;
        report.prefilled_tokens = report.queried_tokens - (uint32_t)polled->lookups.cached_tokens;
    }
    struct gv_load_report own = report;
    own.is_own = true;
    for (uint32_t i = 0; i < grapevine->context.contender->routers; i++) {
        const struct router_node *router = &grapevine->routers[i];
        if (is_up(router)) {
            gv_load_hear(router->placement.load, index, router == watcher ? &own : &report);
        }
    }
}

void routers_on_engine_load(void *state, const struct lab_engine_load *polled)
{
    struct grapevine *grapevine = state;
    const struct router_node *watcher = watcher_of(grapevine, polled->engine);
    if (watcher == NULL) {
        return;
    }
    hear(watcher, polled->engine, polled);
    for (uint32_t rank = 0; rank < grapevine->rank_count; rank++) {
        hear(watcher, rank_index_of(grapevine, polled->engine, rank), &polled->ranks[rank]);
    }
}

static void publish_loads(struct grapevine *grapevine, uint32_t number)
{
    struct router_node *router = &grapevine->routers[number];
    struct world_node *node = &grapevine->world->nodes[number];
    bool is_heard =
        grapevine->context.contender->routers > 1 && !grapevine->context.options->no_load_sync;
    const struct gv_swapper swapper = gv_placement_swapper(&router->placement);
    bool has_news = false;
    router->any_changed = false;
    uint64_t wall_ms = world_now(grapevine->world, number).wall_ms;
    for (uint32_t i = 0; i < index_count_of(grapevine); i++) {
        struct gv_swap_record *swap = &router->swaps[i];
        bool has_changed = gv_swap_review(&swapper, i, wall_ms, swap) || router->changed[i];
        if (!has_changed || !is_heard) {
            continue;
        }
        has_news = true;
        router->changed[i] = false;
        struct gv_load load = gv_load_get(router->placement.load, i);
        Mesh__Load value = MESH__LOAD__INIT;
        Mesh__Admission admission;
        value.requests = load.own_count;
        value.queued_bytes = load.own_bytes;
        value.streamed_bytes = load.own_watched_bytes;
        value.kv_bytes = load.own_kv_bytes;
        value.admission = gv_admission_sync_write(swap, &admission);
        struct gv_residency_part residency;
        value.residency =
            gv_residency_sync_write(router->placement.load, i, now_ms_of(grapevine), &residency);
        struct gv_node_record record = {.kind = GV_KIND_LOAD,
                                        .key = gv_slice_text(world_worker_url(i)),
                                        .load = &value,
                                        .is_major = value.residency != NULL};
        gv_gossip_put_own(node->engine, &record, world_now(grapevine->world, number));
    }
    if (has_news) {
        world_settle(grapevine->world, number);
    }
}

/* A node that finds many dead entries goes on until it has freed them all. That changes nothing but
 * its memory and visits the whole trie, so rare sweeps do it only now and then. */
static bool catches_up(const struct router_node *router, uint64_t wall_ms)
{
    uint32_t interval_ms = router->grapevine->context.options->sweep_ms;
    return gv_tries_sweep_is_behind(router->placement.tries) &&
           (interval_ms <= GV_MESH_SWEEP_MS || wall_ms / interval_ms % CATCH_UP_SWEEPS == 0);
}

/* Slices that a node does between two steps, because many entries are dead, are done together. So
 * are those that it needs for its watermarks, if sweeps are rarer than the product's. */
static void sweep(struct router_node *router, uint64_t wall_ms)
{
    struct gv_operation watermarks[GV_MESH_SWEEP_WATERMARKS];
    struct gv_tries *tries = router->placement.tries;
    uint32_t interval_ms = router->grapevine->context.options->sweep_ms;
    uint32_t slices = GV_MESH_BUSY_MS / GV_MESH_SWEEP_BEHIND_MS;
    bool is_due = router->sweep_at_ms <= wall_ms;
    if (is_due) {
        router->sweep_at_ms = (wall_ms / interval_ms + 1) * interval_ms;
    }
    for (uint32_t done = 0; is_due || (done < slices && catches_up(router, wall_ms)); done++) {
        uint32_t count = gv_tries_sweep(tries, wall_ms, watermarks, GV_MESH_SWEEP_WATERMARKS);
        for (uint32_t i = 0; i < count; i++) {
            routers_publish(router, &watermarks[i]);
        }
        is_due = count == GV_MESH_SWEEP_WATERMARKS && done + 1 < interval_ms / GV_MESH_SWEEP_MS;
    }
}

static void follow_events(struct grapevine *grapevine, uint32_t engine, uint32_t target,
                          uint64_t now_ms)
{
    struct router_node *watcher = watcher_of(grapevine, engine);
    for (uint32_t i = 0; i < grapevine->context.contender->routers; i++) {
        struct router_node *router = &grapevine->routers[i];
        const struct gv_kv_listener_options node = {.tries = router->placement.tries,
                                                    .load = router->placement.load,
                                                    .publish = routers_publish,
                                                    .owner = router};
        if (router == watcher) {
            lab_listener_conclude(&grapevine->listeners[target], &node, now_ms);
        } else if (is_up(router)) {
            gv_engine_cache_set_events(gv_load_cache(node.load, target),
                                       &(struct gv_cache_events){.state = GV_EVENTS_NONE});
        }
    }
}

/* Give each router the sums of what the others have measured of a target. */
static void share_measurements(struct grapevine *grapevine, uint32_t target)
{
    uint32_t count = grapevine->context.contender->routers;
    for (uint32_t i = 0; i < count; i++) {
        grapevine->routers[i].remote[target] = (struct gv_load_prompts){.bytes = 0};
    }
    for (uint32_t i = 0; i < count; i++) {
        const struct router_node *router = &grapevine->routers[i];
        if (!is_up(router)) {
            continue;
        }
        struct gv_load_prompts own = gv_load_own_prompts(router->placement.load, target);
        for (uint32_t other = 0; other < count; other++) {
            if (other != i) {
                gv_load_prompts_add(&grapevine->routers[other].remote[target], &own, 1);
            }
        }
    }
}

static void watch_estimates(struct grapevine *grapevine, uint32_t target, uint64_t now_ms)
{
    double share = 1;
    for (uint32_t i = 0; i < grapevine->context.contender->routers; i++) {
        const struct router_node *router = &grapevine->routers[i];
        if (is_up(router) && router->estimator.updated_at_ms > 0) {
            share =
                fmin(share, (double)gv_load_belief(router->placement.load, target).trust_permille /
                                GV_TRUST_FULL);
        }
    }
    uint64_t *sound_at_ms = &grapevine->sound_at_ms[target];
    *sound_at_ms = share >= LAB_LOW_SHARE ? now_ms : *sound_at_ms;
    grapevine->least_size_share = fmin(grapevine->least_size_share, share);
    grapevine->low_size_s = fmax(grapevine->low_size_s, (double)(now_ms - *sound_at_ms) / 1000);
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
        for (uint32_t at = 0; knowledge == LAB_EVENTS && at < target_count_of(grapevine); at++) {
            follow_events(grapevine, engine, target_index_of(grapevine, engine, at), now_ms);
        }
        uint64_t tokens =
            context->engines[engine].sched.limits.cache_tokens * target_count_of(grapevine);
        if (knowledge == LAB_TRUTH && tokens != grapevine->told_tokens[engine]) {
            grapevine->told_tokens[engine] = tokens; /* others use a part of the cache */
            routers_set_engine(grapevine, engine, true);
        }
        for (uint32_t at = 0; at < target_count_of(grapevine); at++) {
            share_measurements(grapevine, target_index_of(grapevine, engine, at));
            watch_estimates(grapevine, target_index_of(grapevine, engine, at), now_ms);
        }
    }
}

/* Returns for how many ms the router has nothing to do, unless requests come or go. */
static uint64_t step_router(struct router_node *router, uint64_t now_ms, bool publishes)
{
    uint64_t wall_ms = world_now(router->grapevine->world, router->number).wall_ms;
    if (publishes) {
        publish_loads(router->grapevine, router->number);
    }
    bool has_queue = world_tick_queues(router->grapevine->world, router->number);
    sweep(router, wall_ms);
    gv_estimator_update(&router->estimator, now_ms);
    if (router->any_changed || catches_up(router, wall_ms)) {
        return 0;
    }
    uint64_t idle_ms =
        lab_earlier(router->sweep_at_ms - wall_ms,
                    router->estimator.updated_at_ms + GV_ESTIMATOR_INTERVAL_MS - now_ms);
    return has_queue ? lab_earlier(idle_ms, router->grapevine->context.options->look_ms) : idle_ms;
}

static void step(struct grapevine *grapevine)
{
    const struct lab_context *context = &grapevine->context;
    uint64_t at_us = grapevine->step_at_us;
    uint64_t now_ms = ms_of(at_us - grapevine->start_us);
    bool publishes = grapevine->publish_at_us <= at_us;
    world_run_until(grapevine->world, at_us);
    if (grapevine->estimate_at_us <= at_us) {
        grapevine->wall_ms = world_now(grapevine->world, 0).wall_ms;
        prepare_estimates(grapevine, now_ms);
        grapevine->estimate_at_us += GV_ESTIMATOR_INTERVAL_MS * UINT64_C(1000);
    }
    grapevine->idle_until_us = grapevine->estimate_at_us;
    for (uint32_t i = 0; i < context->contender->routers; i++) {
        if (is_up(&grapevine->routers[i])) {
            uint64_t idle_ms = step_router(&grapevine->routers[i], now_ms, publishes);
            grapevine->idle_until_us =
                lab_earlier(grapevine->idle_until_us, at_us + idle_ms * 1000);
        }
    }
    if (publishes) {
        grapevine->publish_at_us = at_us + (uint64_t)context->options->load_age_ms * 1000;
    }
    grapevine->step_at_us += STEP_US;
}

/* Leave out the steps up to `until_us` that would find nothing to do. */
static void skip_idle_steps(struct grapevine *grapevine, uint64_t until_us)
{
    uint64_t busy_at_us = lab_earlier(grapevine->idle_until_us, until_us);
    if (busy_at_us > grapevine->step_at_us) {
        grapevine->step_at_us +=
            (busy_at_us - grapevine->step_at_us + STEP_US - 1) / STEP_US * STEP_US;
    }
}

uint32_t routers_look_interval_ms(const struct grapevine *grapevine, uint32_t again_ms)
{
    uint32_t least_ms = grapevine->context.options->look_ms * (again_ms > 0 ? 1 : BEHIND_LOOKS);
    uint32_t ms = again_ms > 0 ? again_ms : BEHIND_MS;
    return ms > least_ms ? ms : least_ms;
}

uint64_t routers_advance(void *state, uint64_t now_us)
{
    struct grapevine *grapevine = state;
    uint64_t until_us = now_us == LAB_NEVER ? LAB_NEVER : grapevine->start_us + now_us;
    struct world *world = grapevine->world;
    bool hears_notices = grapevine->context.contender->routers > 1;
    uint64_t notice_us = grapevine->context.options->look_ms > 0 ? 4 * STEP_US : NOTICE_US;
    do {
        const struct world_event *timer = queue_first(&grapevine->timers);
        uint64_t next_us = until_us;
        if (timer != NULL) {
            until_us = lab_earlier(timer->number, until_us);
            next_us = hears_notices ? lab_earlier(world->now_us + notice_us, until_us) : until_us;
        }
        skip_idle_steps(grapevine, next_us);
        if (grapevine->step_at_us <= next_us) {
            step(grapevine);
        } else {
            world_run_until(world, next_us);
        }
    } while (world->now_us < until_us);
    return world->now_us - grapevine->start_us;
}
