/*
 * world.c - virtual time, and the start and stop of nodes. See world.h.
 *
 * queue.c holds events, network.c transports bytes, store.c has the callbacks of the gossip
 * engines, node_actions.c what nodes do, node_faults.c what happens to them, check.c the
 * invariants.
 */
#include "lists.h"
#include "records.h"
#include "sealing.h"

#include "gossip/codec.h"
#include "grapevine/base/map.h"
#include "grapevine/base/mem.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#define SEEDS_OF_LARGE          8
#define SEEDS_OF_FEW            2
#define BATCH_CACHE_BYTES_LARGE ((size_t)256 * 1024)
#define WALL_START_MS           UINT64_C(1767225600000) /* 2026-01-01 */

/* ---- trace -------------------------------------------------------------------------------------
 */

/* Not cryptographic: it only has to differ when two runs do. */
void world_hash(struct world *world, const void *bytes, size_t len)
{
    uint64_t hash = (world->hash ^ world->now_us ^ len) * UINT64_C(0x9E3779B97F4A7C15);
    const uint8_t *at = bytes;
    for (size_t left = len; left > 0; left -= left < 8 ? left : 8) {
        uint64_t word = 0;
        if (left >= 8) {
            memcpy(&word, at + len - left, 8);
        } else {
            memcpy(&word, at + len - left, left);
        }
        hash = (hash ^ word) * UINT64_C(0x9E3779B97F4A7C15);
        hash ^= hash >> 29;
    }
    world->hash = hash;
}

void world_note(struct world *world, const char *format, ...)
{
    char *line = world->lines[world->line_count % WORLD_TRACE_LINES];
    int used = snprintf(line, WORLD_LINE_BYTES, "[%8.1f] ", (double)world->now_us / 1000);
    va_list args;
    va_start(args, format);
    (void)vsnprintf(line + used, WORLD_LINE_BYTES - (size_t)used, format, args);
    va_end(args);
    world->line_count += 1;
    world_hash(world, line, strlen(line));
    if (world->options.trace != NULL) {
        (void)fprintf(world->options.trace, "%s\n", line);
    }
}

void world_fail(struct world *world, const char *format, ...)
{
    if (world->wrong[0] != '\0') {
        return;
    }
    va_list args;
    va_start(args, format);
    (void)vsnprintf(world->wrong, sizeof world->wrong, format, args);
    va_end(args);
    world_note(world, "WRONG %s", world->wrong);
}

/* ---- nodes -------------------------------------------------------------------------------------
 */

struct world *world_new(const struct world_options *options)
{
    struct world *world = calloc(1, sizeof *world);
    if (world == NULL || options->node_count > WORLD_NODES_MAX) {
        free(world);
        return NULL;
    }
    world->options = *options;
    if (world->options.delay_us == 0) {
        world->options.delay_us = 200;
        world->options.jitter_us = options->jitter_us == 0 ? 800 : options->jitter_us;
    }
    gv_prng_init(&world->prng, options->seed);
    gv_hist_init(&world->visible_us);
    world->sealing = options->is_sealed ? sealing_new(world) : NULL;
    for (uint32_t i = 0; i < world_slots(world); i++) {
        struct world_node *node = &world->nodes[i];
        node->world = world;
        (void)snprintf(node->name, sizeof node->name, "n%02u", i);
        node->addr = (struct gv_addr){
            .family = 4, .ip = {10, 0, (uint8_t)(i >> 8), (uint8_t)(i & 255)}, .port = 7946};
        bool is_twin = i == options->node_count; /* it gets the clock of the node it duplicates */
        node->skew_ms = is_twin ? 0 : (int32_t)gv_prng_below(&world->prng, 2001) - 1000;
        node->true_skew_ms = node->skew_ms;
    }
    return world;
}

struct gv_now world_now(const struct world *world, uint32_t i)
{
    uint64_t ms = world->now_us / 1000;
    return (struct gv_now){.now_ms = ms + 1,
                           .wall_ms =
                               WALL_START_MS + ms + (uint64_t)(int64_t)world->nodes[i].skew_ms};
}

uint32_t world_slots(const struct world *world)
{
    return world->options.node_count + 1;
}

bool world_is_up(const struct world *world, uint32_t i)
{
    return world->nodes[i].engine != NULL;
}

static void add_counters(struct gv_gossip_counters *into, const struct gv_gossip_counters *from)
{
#define ADD(name, text) into->name += from->name;
    GV_GOSSIP_COUNTER_LIST(ADD)
#undef ADD
}

struct gv_gossip_counters world_counters(const struct world *world, uint32_t i)
{
    struct gv_gossip_counters sum = world->nodes[i].past_counters;
    if (world->nodes[i].engine != NULL) {
        add_counters(&sum, gv_gossip_counters(world->nodes[i].engine));
    }
    return sum;
}

/* Stands for a real signature: a hash keyed with the signer's identity. */
static void fake_signature(const uint8_t identity[GV_GOSSIP_IDENTITY_BYTES], struct gv_slice text,
                           uint8_t signature[GV_GOSSIP_SIGNATURE_BYTES])
{
    uint64_t name = gv_siphash((const uint64_t[2]){7, 7}, gv_slice_of(identity, 32));
    uint64_t hash = gv_siphash((const uint64_t[2]){8, name}, text);
    for (size_t at = 0; at < GV_GOSSIP_SIGNATURE_BYTES; at += sizeof hash) {
        memcpy(signature + at, &hash, sizeof hash);
    }
}

static void identity_of(const struct world_node *node, uint8_t identity[GV_GOSSIP_IDENTITY_BYTES])
{
    memset(identity, 0, GV_GOSSIP_IDENTITY_BYTES);
    identity[0] = (uint8_t)(1 + node->keys);
    memcpy(identity + 1, node->name, strlen(node->name) % 31);
    identity[GV_GOSSIP_IDENTITY_BYTES - 1] = node->is_stranger;
}

static void sign(void *owner, struct gv_slice text, uint8_t signature[GV_GOSSIP_SIGNATURE_BYTES])
{
    const struct world_node *node = owner;
    uint8_t identity[GV_GOSSIP_IDENTITY_BYTES];
    identity_of(node, identity);
    fake_signature(identity, text, signature);
}

static bool verify(void *owner, const uint8_t identity[GV_GOSSIP_IDENTITY_BYTES],
                   struct gv_slice text, const uint8_t signature[GV_GOSSIP_SIGNATURE_BYTES])
{
    (void)owner;
    uint8_t right[GV_GOSSIP_SIGNATURE_BYTES];
    fake_signature(identity, text, right);
    return memcmp(right, signature, sizeof right) == 0;
}

void world_make_engine(struct world *world, uint32_t i)
{
    struct world_node *node = &world->nodes[i];
    struct gv_gossip_options options = world->options.engine;
    struct gv_now now = world_now(world, i);
    memcpy(options.node, node->name, sizeof options.node);
    memcpy(options.cluster_id, "sim", 4);
    node->boot_id = gv_prng_next(&world->prng);
    node->incarnation = node->incarnation + 1 > now.wall_ms ? node->incarnation + 1 : now.wall_ms;
    options.boot_id = node->boot_id;
    options.incarnation = node->incarnation;
    options.block_bytes = 64;
    if (options.batch_cache_bytes == 0 && world->options.node_count > WORLD_SMALL) {
        options.batch_cache_bytes = BATCH_CACHE_BYTES_LARGE;
    }
    if (world->options.has_named_seeds) {
        gv_seed_ids_add(&options.seed_ids, gv_slice_text(node->is_stranger ? "other" : "sim"),
                        true);
    }
    options.gossip_addr = node->addr;
    options.seed = gv_prng_next(&world->prng);
    options.expects_seeds = world->options.node_count > 1;
    options.signer = (struct gv_gossip_signer){.owner = node, .sign = sign, .verify = verify};
    identity_of(node, options.signer.identity);
    struct gv_gossip_store store = world_store(node);
    struct gv_tries_limits limits = {
        .max_bytes = WORLD_TRIES_BYTES,
        .touch_interval_s = 5,
        .max_keys = 16,
        .worker_blocks = world->options.worker_blocks == 0 ? 1000000 : world->options.worker_blocks,
        .min_age_s = 10,
        .max_ahead_s = WORLD_AHEAD_MS / 1000};
    if (world->options.workload != NULL) {
        limits = world->options.workload->limits;
    }
    if (gv_tries_new(limits, &node->tries) != GV_OK ||
        gv_gossip_new(&options, &store, now.now_ms, &node->engine) != GV_OK) {
        abort();
    }
}

uint32_t world_seed_count(const struct world *world)
{
    uint32_t count = world->options.node_count;
    return world->options.knows_few ? SEEDS_OF_FEW : count <= WORLD_SMALL ? count : SEEDS_OF_LARGE;
}

uint32_t world_seed(const struct world *world, uint32_t number)
{
    return number * world->options.node_count / world_seed_count(world);
}

void world_start(struct world *world, uint32_t i)
{
    struct world_node *node = &world->nodes[i];
    if (node->engine != NULL) {
        return;
    }
    if (world_answerer(world, i) != i) {
        world_stop_engine(world, world_stranger_slot(world));
    }
    node->generation += 1;
    node->started_at_us = world->now_us;
    node->published = 0;
    node->ready_at_us = 0;
    node->paused_until_us = 0;
    node->tick_at_us = UINT64_MAX;
    node->disturbed_at_us = world->now_us + 1;
    for (uint32_t j = 0; j < world->options.node_count; j++) {
        node->sees[j] = GV_MEMBER_STATUS_COUNT;
        node->sees_incarnation[j] = 0;
        node->sees_boot[j] = 0;
        node->load_sum[j] = 0;
    }
    world_make_engine(world, i);
    if (world->sealing != NULL) {
        sealing_start(world->sealing, i);
    }
    if (world->records != NULL) {
        records_start(world->records, i);
    }
    world->up_count += 1;
    world_note(world, "%s starts, life %u", node->name, node->generation);
    struct gv_gossip_seed seeds[WORLD_SMALL];
    uint32_t seed_count = world_seed_count(world);
    for (uint32_t j = 0; j < seed_count; j++) {
        seeds[j] = (struct gv_gossip_seed){
            .addr = world->nodes[world_seed(world, j)].addr,
            .source = world->options.has_named_seeds ? GV_SEED_RESOLVED : GV_SEED_GIVEN};
    }
    if (!world->options.gets_no_seeds) {
        gv_gossip_seeds(node->engine, seeds, seed_count, world_now(world, i));
    }
    world_settle(world, i);
    gv_gossip_tick(node->engine, world_now(world, i));
    world_settle(world, i);
}

void world_start_all(struct world *world)
{
    for (uint32_t i = 0; i < world->options.node_count; i++) {
        world_start(world, i);
    }
}

void world_stop_engine(struct world *world, uint32_t i)
{
    struct world_node *node = &world->nodes[i];
    struct gv_gossip_hello hello;
    gv_gossip_hello(node->engine, &hello);
    node->incarnation = hello.incarnation; /* persisted */
    add_counters(&node->past_counters, gv_gossip_counters(node->engine));
    gv_gossip_free(node->engine);
    gv_tries_free(node->tries);
    node->engine = NULL;
    node->tries = NULL;
    world->up_count -= !node->is_stranger;
    node->disturbed_at_us = world->now_us + 1;
}

void world_pause(struct world *world, uint32_t i, uint64_t ms)
{
    struct world_node *node = &world->nodes[i];
    node->paused_until_us = world->now_us + ms * 1000;
    if (!world->options.is_strict) {
        node->disturbed_at_us = node->paused_until_us;
    }
    world_note(world, "%s stands still for %u ms", node->name, (unsigned)ms);
}

void world_free(struct world *world)
{
    for (uint32_t i = 0; i <= world_stranger_slot(world); i++) {
        if (world->nodes[i].engine != NULL) {
            world_stop_engine(world, i);
        }
    }
    uint64_t at_us;
    struct world_event event;
    while (queue_pop(&world->queue, UINT64_MAX, &at_us, &event)) {
        message_free(&world->message_pool, event.bytes);
    }
    queue_deinit(&world->queue);
    world_free_connections(world);
    message_pool_deinit(&world->message_pool);
    sealing_free(world->sealing);
    records_free(world->records);
    lists_free(world->lists);
    free(world->connections);
    free(world->routes);
    free(world->operations);
    free(world);
}

/* ---- time --------------------------------------------------------------------------------------
 */

void world_schedule_tick(struct world *world, uint32_t i)
{
    struct world_node *node = &world->nodes[i];
    if (node->engine == NULL) {
        return;
    }
    uint64_t wake_ms = gv_gossip_wake_at(node->engine);
    if (wake_ms == UINT64_MAX) {
        return;
    }
    uint64_t at_us = wake_ms <= 1 ? 0 : (wake_ms - 1) * 1000;
    at_us = at_us < world->now_us + 1000 ? world->now_us + 1000 : at_us;
    if (node->tick_at_us > world->now_us && node->tick_at_us <= at_us) {
        return; /* an earlier tick is in the queue */
    }
    node->tick_at_us = at_us;
    *queue_push(&world->queue, at_us) = (struct world_event){
        .kind = WORLD_TICK, .node = i, .generation = node->generation, .number = at_us};
}

static void step(struct world *world, const struct world_event *event)
{
    struct world_node *node = &world->nodes[event->node];
    bool is_current = node->engine != NULL && node->generation == event->generation;
    if (is_current && node->paused_until_us > world->now_us) { /* its kernel queues the event */
        struct world_event *later = queue_push(&world->queue, node->paused_until_us);
        *later = *event;
        if (event->kind == WORLD_TICK) {
            node->tick_at_us = node->paused_until_us;
            later->number = node->tick_at_us;
        }
        return;
    }
    if (event->kind != WORLD_TICK) {
        world_network_step(world, event, is_current);
    } else if (is_current && node->tick_at_us == event->number) {
        node->tick_at_us = UINT64_MAX;
        gv_gossip_tick(node->engine, world_now(world, event->node));
        world_settle(world, event->node);
    }
    message_free(&world->message_pool, event->bytes);
}

/* Prefetch what the next event reads first. */
static void prefetch_next(const struct world *world)
{
    const struct world_event *next = queue_first(&world->queue);
    if (next == NULL) {
        return;
    }
    __builtin_prefetch(world->nodes[next->node].engine);
    if (next->kind == WORLD_ARRIVE) {
        __builtin_prefetch(world->connections[next->number / 2].end[next->number % 2].head);
    } else {
        __builtin_prefetch(next->bytes);
    }
}

void world_run_until(struct world *world, uint64_t until_us)
{
    uint64_t at_us;
    struct world_event event;
    while (queue_pop(&world->queue, until_us, &at_us, &event)) {
        prefetch_next(world);
        world->now_us = at_us > world->now_us ? at_us : world->now_us;
        step(world, &event);
    }
    world->now_us = until_us > world->now_us ? until_us : world->now_us;
}

void world_run(struct world *world, uint64_t ms)
{
    world_run_until(world, world->now_us + ms * 1000);
}
