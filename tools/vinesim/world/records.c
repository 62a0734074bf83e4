/*
 * records.c - see records.h.
 */
#include "records.h"

#include "grapevine/base/map.h"

#include <stdlib.h>
#include <string.h>

#define SETTINGS  4 /* names: "s0" to "s3" */
#define COUNT_MAX 6 /* requests in flight; a third of all loads are 0 */
#define CHECK_MS  50

/* Load and health of all workers as one node publishes them, or as another has received them. 0:
 * no record. */
struct worker_state {
    uint32_t load[WORLD_WORKERS];
    uint8_t health[WORLD_WORKERS];
};

/* The version of a worker's record or a setting that a node has. */
struct version {
    uint64_t version_ms, origin, value; /* hashes */
    bool deleted;
};

struct node_registers {
    struct version workers[WORLD_WORKERS];
    struct version settings[SETTINGS];
};

struct records {
    struct world *world;              /* borrowed */
    struct worker_state *published;   /* owned; by slot */
    struct worker_state *received;    /* owned; by slot, then by number in the name */
    struct node_registers *registers; /* owned; by slot */
};

struct records *records_new(struct world *world)
{
    struct records *records = calloc(1, sizeof *records);
    size_t slots = world_slots(world);
    if (records == NULL) {
        return NULL;
    }
    records->world = world;
    records->published = calloc(slots, sizeof *records->published);
    records->received = calloc(slots * world->options.node_count, sizeof *records->received);
    records->registers = calloc(slots, sizeof *records->registers);
    if (records->published == NULL || records->received == NULL || records->registers == NULL) {
        records_free(records);
        return NULL;
    }
    world->records = records;
    return records;
}

void records_free(struct records *records)
{
    if (records != NULL) {
        free(records->published);
        free(records->received);
        free(records->registers);
        free(records);
    }
}

static struct worker_state *received_from(struct records *records, uint32_t i, uint32_t about)
{
    return &records->received[(size_t)i * records->world->options.node_count + about];
}

void records_start(struct records *records, uint32_t i)
{
    records->published[i] = (struct worker_state){.load = {0}};
    records->registers[i] = (struct node_registers){.workers = {{0}}};
    memset(received_from(records, i, 0), 0,
           records->world->options.node_count * sizeof *records->received);
}

/* ---- publishing --------------------------------------------------------------------------------
 */

static void change_worker(struct world *world, struct gv_prng *prng, uint32_t i)
{
    uint32_t worker = (uint32_t)gv_prng_below(prng, WORLD_WORKERS);
    bool deletes = gv_prng_below(prng, 4) == 0;
    char *model = gv_record_text("llama");
    Mesh__Worker value = MESH__WORKER__INIT;
    value.bootstrap_port = -1;
    value.priority = (int32_t)gv_prng_below(prng, 100);
    value.cost = 1;
    value.models = &model;
    value.n_models = 1;
    struct gv_shared_record record = {.kind = GV_KIND_WORKER,
                                      .key = gv_slice_text(world_worker_url(worker)),
                                      .deleted = deletes,
                                      .worker = deletes ? NULL : &value};
    if (gv_gossip_put_shared(world->nodes[i].engine, &record, world_now(world, i)) != GV_OK) {
        world_fail(world, "%s could not write a worker's record", world->nodes[i].name);
    }
}

static void change_setting(struct world *world, struct gv_prng *prng, uint32_t i)
{
    char name[8], value[16];
    bool unsets = gv_prng_below(prng, 4) == 0;
    (void)snprintf(name, sizeof name, "s%u", (unsigned)gv_prng_below(prng, SETTINGS));
    (void)snprintf(value, sizeof value, "%u", (unsigned)gv_prng_below(prng, 1000));
    Mesh__Setting setting = MESH__SETTING__INIT;
    setting.value = value;
    struct gv_shared_record record = {.kind = GV_KIND_SETTING,
                                      .key = gv_slice_text(name),
                                      .deleted = unsets,
                                      .setting = unsets ? NULL : &setting};
    if (gv_gossip_put_shared(world->nodes[i].engine, &record, world_now(world, i)) != GV_OK) {
        world_fail(world, "%s could not set %s", world->nodes[i].name, name);
    }
}

void records_change_random(struct records *records, struct gv_prng *prng, uint32_t i)
{
    struct world *world = records->world;
    struct world_node *node = &world->nodes[i];
    uint32_t worker = (uint32_t)gv_prng_below(prng, WORLD_WORKERS);
    uint32_t kind = (uint32_t)gv_prng_below(prng, 16);
    uint32_t value = (uint32_t)gv_prng_below(prng, COUNT_MAX);
    if (node->engine == NULL || node->paused_until_us > world->now_us) {
        return;
    }
    if (kind == 0) {
        change_worker(world, prng, i);
    } else if (kind == 1) {
        change_setting(world, prng, i);
    } else if (kind < 4) {
        Mesh__Health health = MESH__HEALTH__INIT;
        health.state = (Mesh__WorkerState)(1 + value % 3);
        health.since_ms = world_now(world, i).wall_ms;
        health.reason = gv_record_text("testing");
        struct gv_node_record record = {.kind = GV_KIND_HEALTH,
                                        .key = gv_slice_text(world_worker_url(worker)),
                                        .health = &health};
        records->published[i].health[worker] = (uint8_t)health.state;
        gv_gossip_put_own(node->engine, &record, world_now(world, i));
    } else {
        records->published[i].load[worker] = value < 2 ? 0 : value;
        world_set_load(world, i, worker, records->published[i].load[worker]);
    }
    world_settle(world, i);
}

/* ---- receiving ---------------------------------------------------------------------------------
 */

void records_receive_load(struct records *records, uint32_t i, uint32_t about, uint32_t worker,
                          uint32_t count)
{
    if (worker < WORLD_WORKERS) {
        received_from(records, i, about)->load[worker] = count;
    }
}

void records_receive_health(struct records *records, uint32_t i, uint32_t about, uint32_t worker,
                            uint8_t state)
{
    if (worker < WORLD_WORKERS) {
        received_from(records, i, about)->health[worker] = state;
    }
}

/* The record of `what` at node `i` is replaced. A node whose clock was wrong may date its records
 * anew, and then an older one may win. */
static void take(struct records *records, uint32_t i, struct version *known,
                 struct version received, const char *what)
{
    bool is_newer = received.version_ms > known->version_ms ||
                    (received.version_ms == known->version_ms && received.origin != known->origin);
    if (!is_newer && !records->world->clocks_were_wrong) {
        world_fail(records->world, "%s took an older record of %s", records->world->nodes[i].name,
                   what);
    }
    *known = received;
}

static uint64_t hash_of(struct gv_slice text)
{
    static const uint64_t secret[2] = {17, 19};
    return gv_siphash(secret, text);
}

void records_receive_worker(struct records *records, uint32_t i, uint32_t worker,
                            const struct gv_shared_record *record)
{
    struct version received = {.version_ms = record->version_ms,
                               .origin = hash_of(record->origin),
                               .value = record->deleted ? 0 : (uint64_t)record->worker->priority,
                               .deleted = record->deleted};
    if (worker < WORLD_WORKERS) {
        take(records, i, &records->registers[i].workers[worker], received,
             world_worker_url(worker));
    }
}

void records_receive_setting(struct records *records, uint32_t i,
                             const struct gv_shared_record *setting)
{
    struct version received = {.version_ms = setting->version_ms,
                               .origin = hash_of(setting->origin),
                               .value = hash_of(gv_slice_text(setting->setting->value)),
                               .deleted = setting->deleted};
    uint32_t at = world_index((const char *)setting->key.data);
    if (at < SETTINGS) {
        take(records, i, &records->registers[i].settings[at], received,
             (const char *)setting->key.data);
    }
}

/* ---- checking ----------------------------------------------------------------------------------
 */

/* Deleted records are garbage collected, at different times when clocks differ, so a deleted record
 * equals one that does not exist. */
static bool is_same(const struct version *a, const struct version *b, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        bool are_absent =
            (a[i].deleted || a[i].version_ms == 0) && (b[i].deleted || b[i].version_ms == 0);
        if (!are_absent && (a[i].deleted != b[i].deleted || a[i].version_ms != b[i].version_ms ||
                            a[i].origin != b[i].origin || a[i].value != b[i].value)) {
            return false;
        }
    }
    return true;
}

/* The first node whose loads and health node `i` does not have as they were published; UINT32_MAX:
 * none. */
static uint32_t find_difference(struct records *records, uint32_t i)
{
    static const struct worker_state nothing = {.load = {0}};
    const struct world *world = records->world;
    for (uint32_t j = 0; j < world->options.node_count; j++) {
        uint32_t slot;
        bool is_own = strcmp(world->nodes[i].name, world->nodes[j].name) == 0;
        bool is_held = world_holders(world, j, &slot) > 0;
        const struct worker_state *published = is_held ? &records->published[slot] : &nothing;
        if (!is_own && memcmp(published, received_from(records, i, j), sizeof *published) != 0) {
            return j;
        }
    }
    return UINT32_MAX;
}

/* Have all nodes received everything? With `reports` the first difference is a violation. */
static bool is_received(struct records *records, bool reports)
{
    struct world *world = records->world;
    uint32_t first = UINT32_MAX;
    for (uint32_t i = 0; i < world_slots(world); i++) {
        if (!world_is_up(world, i)) {
            continue;
        }
        first = first == UINT32_MAX ? i : first;
        const struct node_registers *a = &records->registers[first], *b = &records->registers[i];
        bool differs = !is_same(a->workers, b->workers, WORLD_WORKERS) ||
                       !is_same(a->settings, b->settings, SETTINGS);
        uint32_t about = find_difference(records, i);
        if (reports && differs) {
            world_fail(world, "%s and %s differ in records or settings", world->nodes[first].name,
                       world->nodes[i].name);
        } else if (reports && about != UINT32_MAX) {
            world_fail(world, "%s has not heard what %s says of workers", world->nodes[i].name,
                       world->nodes[about].name);
        }
        if (differs || about != UINT32_MAX) {
            return false;
        }
    }
    return true;
}

bool records_check(struct records *records, uint64_t within_ms)
{
    struct world *world = records->world;
    uint64_t end_us = world->now_us + within_ms * 1000;
    while (!is_received(records, world->now_us >= end_us)) {
        if (world->now_us >= end_us) {
            return false;
        }
        world_run(world, CHECK_MS);
    }
    return true;
}
