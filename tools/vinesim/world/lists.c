/*
 * lists.c - see lists.h.
 */
#include "lists.h"

#include "grapevine/gossip/worker_lists.h"

#include <stdlib.h>
#include <string.h>

#define STEP_MS 20

struct node_state {
    struct lists_node wanted, told; /* by the scenario; to the engine */
    struct world *world;
    uint32_t index;
    uint32_t generation; /* of the engine that was told */
    uint32_t losses;
    uint64_t listed_at_ms[WORLD_WORKERS];
    uint64_t disturbed_at_ms; /* last down or paused */
};

struct lists {
    struct world *world; /* borrowed */
    uint64_t settle_ms;
    uint64_t fault_at_ms;                    /* last start, stop, pause or block of any node */
    uint64_t listed_at_ms[WORLD_WORKERS];    /* last listed by a running node */
    uint64_t absent_until_ms[WORLD_WORKERS]; /* by an operator's deletion */
    uint32_t up_count;
    uint64_t *blocked_at_ms; /* owned; by pair of nodes */
    struct node_state nodes[];
};

static uint64_t now_ms(const struct lists *lists)
{
    return lists->world->now_us / 1000;
}

struct lists *lists_new(struct world *world, uint64_t settle_ms)
{
    size_t count = world->options.node_count;
    struct lists *lists = calloc(1, sizeof *lists + count * sizeof lists->nodes[0]);
    uint64_t *blocked_at_ms = calloc(count * count, sizeof *blocked_at_ms);
    if (lists == NULL || blocked_at_ms == NULL) {
        free(lists);
        free(blocked_at_ms);
        return NULL;
    }
    lists->world = world;
    lists->settle_ms = settle_ms;
    lists->blocked_at_ms = blocked_at_ms;
    for (uint32_t i = 0; i < count; i++) {
        lists->nodes[i] = (struct node_state){.world = world, .index = i};
    }
    world->lists = lists;
    return lists;
}

void lists_free(struct lists *lists)
{
    if (lists != NULL) {
        free(lists->blocked_at_ms);
        free(lists);
    }
}

struct lists_node *lists_of(struct lists *lists, uint32_t i)
{
    return &lists->nodes[i].wanted;
}

uint32_t lists_losses(const struct lists *lists, uint32_t i)
{
    return lists->nodes[i].losses;
}

const struct gv_shared_record *lists_record(const struct lists *lists, uint32_t i, uint32_t worker)
{
    return gv_gossip_find_engine(lists->world->nodes[i].engine,
                                 gv_slice_text(world_worker_url(worker)));
}

/* The description under which node `i` lists the worker now; 0: it does not, or is down. */
static uint32_t description_at(const struct lists *lists, uint32_t i, uint32_t worker)
{
    const struct node_state *node = &lists->nodes[i];
    bool is_current =
        world_is_up(lists->world, i) && node->generation == lists->world->nodes[i].generation;
    return is_current ? node->told.descriptions[worker] : 0;
}

/* ---- what the mesh does in the product ---- */

static void put(struct node_state *node, const struct gv_shared_record *record)
{
    struct world_node *at = &node->world->nodes[node->index];
    world_note(node->world, "%s %s %.*s", at->name, record->deleted ? "deletes" : "writes",
               (int)record->key.len, (const char *)record->key.data);
    if (gv_gossip_put_shared(at->engine, record, world_now(node->world, node->index)) != GV_OK) {
        world_fail(node->world, "%s could not write a worker's record", at->name);
    }
}

static void write_worker(void *owner, const char *url)
{
    struct node_state *node = owner;
    for (uint32_t worker = 0; worker < WORLD_WORKERS; worker++) {
        if (strcmp(url, world_worker_url(worker)) == 0) {
            Mesh__Worker value = MESH__WORKER__INIT;
            value.listed_as = node->told.descriptions[worker];
            put(node, &(struct gv_shared_record){
                          .kind = GV_KIND_WORKER, .key = gv_slice_text(url), .worker = &value});
        }
    }
}

/* All workers count as healthy ones from the source that is silent, if there is one. */
static void remove_worker(void *owner, const char *url, bool is_orphan, uint32_t silent_sources)
{
    if (!is_orphan || silent_sources == 0) {
        put(owner, &(struct gv_shared_record){
                       .kind = GV_KIND_WORKER, .key = gv_slice_text(url), .deleted = true});
    }
}

static void tell_engine(struct lists *lists, struct node_state *node)
{
    const struct world_node *at = &lists->world->nodes[node->index];
    bool has_changed = node->generation != at->generation;
    if (has_changed) {
        node->generation = at->generation;
        node->told = (struct lists_node){.is_listless = false};
    }
    for (uint32_t worker = 0; worker < WORLD_WORKERS; worker++) {
        struct gv_slice url = gv_slice_text(world_worker_url(worker));
        uint32_t description = node->wanted.descriptions[worker];
        if (description == node->told.descriptions[worker]) {
            continue;
        }
        world_note(lists->world, "%s lists worker %u as %u", at->name, worker, description);
        if (node->told.descriptions[worker] == 0) {
            node->listed_at_ms[worker] = now_ms(lists);
        }
        if (description == 0) {
            gv_gossip_unlist_worker(at->engine, url);
        } else if (gv_gossip_list_worker(at->engine, url, description) != GV_OK) {
            world_fail(lists->world, "%s could not list a worker", at->name);
        }
        has_changed = true;
    }
    if (has_changed || node->told.silent_sources != node->wanted.silent_sources) {
        gv_gossip_publish_list(at->engine, node->wanted.silent_sources);
    }
    node->told = node->wanted;
}

static void take_turn(struct lists *lists, struct node_state *node)
{
    const struct gv_reconciler_actions actions = {.owner = node,
                                                  .settle_ms = lists->settle_ms,
                                                  .write = write_worker,
                                                  .remove = remove_worker};
    tell_engine(lists, node);
    gv_gossip_reconcile(lists->world->nodes[node->index].engine, &actions,
                        world_now(lists->world, node->index));
    world_settle(lists->world, node->index);
}

/* ---- checks ---- */

void lists_receive_worker(struct lists *lists, uint32_t i, uint32_t worker,
                          const struct gv_shared_record *record)
{
    if (!record->deleted || worker >= WORLD_WORKERS || lists_record(lists, i, worker) != NULL) {
        return;
    }
    lists->nodes[i].losses += 1;
    if (record->worker->by_operator) {
        lists->absent_until_ms[worker] = now_ms(lists) + lists->settle_ms + 2 * LISTS_SPREAD_MS;
    } else if (description_at(lists, i, worker) != 0 &&
               now_ms(lists) >= lists->nodes[i].listed_at_ms[worker] + LISTS_SPREAD_MS) {
        world_fail(lists->world, "%s lost worker %u, which it lists", lists->world->nodes[i].name,
                   worker);
    }
}

void lists_note_cut(struct lists *lists, uint32_t a, uint32_t b)
{
    size_t count = lists->world->options.node_count;
    lists->blocked_at_ms[a * count + b] = now_ms(lists);
    lists->blocked_at_ms[b * count + a] = now_ms(lists);
    lists->fault_at_ms = now_ms(lists);
}

static void note_faults(struct lists *lists)
{
    const struct world *world = lists->world;
    uint32_t count = world->options.node_count;
    bool has_fault = world->up_count != lists->up_count;
    lists->up_count = world->up_count;
    for (uint32_t i = 0; i < count; i++) {
        bool is_up = world_is_up(world, i);
        if (!is_up || world->nodes[i].paused_until_us > world->now_us ||
            lists->nodes[i].generation != world->nodes[i].generation) {
            lists->nodes[i].disturbed_at_ms = now_ms(lists);
            has_fault |= is_up;
        }
        for (uint32_t j = 0; j < count; j++) {
            if (world->blocked[i][j] != 0) {
                lists_note_cut(lists, i, j);
            }
        }
    }
    world_renew_blocks(lists->world);
    lists->fault_at_ms = has_fault ? now_ms(lists) : lists->fault_at_ms;
}

/* In a mesh that relays, two nodes also depend on those between them. */
static bool are_in_touch(const struct lists *lists, uint32_t i, uint32_t j)
{
    enum {
        PAIRWISE_MAX = 24
    };
    size_t count = lists->world->options.node_count;
    uint64_t since_ms = now_ms(lists) - LISTS_STEADY_MS;
    return now_ms(lists) > LISTS_STEADY_MS && lists->nodes[i].disturbed_at_ms < since_ms &&
           lists->nodes[j].disturbed_at_ms < since_ms &&
           (count <= PAIRWISE_MAX ? lists->blocked_at_ms[i * count + j] : lists->fault_at_ms) <
               since_ms;
}

static void check_present(struct lists *lists, uint32_t worker, uint32_t lister)
{
    struct world *world = lists->world;
    if (now_ms(lists) < lists->nodes[lister].listed_at_ms[worker] + LISTS_SPREAD_MS ||
        now_ms(lists) < lists->absent_until_ms[worker]) {
        return;
    }
    for (uint32_t i = 0; i < world->options.node_count; i++) {
        if (!lists->nodes[i].told.is_listless && are_in_touch(lists, i, lister) &&
            lists_record(lists, i, worker) == NULL) {
            world_fail(world, "%s lacks worker %u, which %s lists", world->nodes[i].name, worker,
                       world->nodes[lister].name);
        }
    }
}

static void check_absent(struct lists *lists, uint32_t worker)
{
    struct world *world = lists->world;
    uint64_t from_ms = lists->listed_at_ms[worker];
    if (lists->fault_at_ms + LISTS_STEADY_MS > from_ms) {
        from_ms = lists->fault_at_ms + LISTS_STEADY_MS + lists->settle_ms;
    }
    if (now_ms(lists) < from_ms + GV_RECONCILE_BACKUP_MS + LISTS_SPREAD_MS) {
        return;
    }
    for (uint32_t i = 0; i < world->options.node_count; i++) {
        const struct gv_shared_record *record =
            world_is_up(world, i) ? lists_record(lists, i, worker) : NULL;
        if (record != NULL && !record->worker->by_operator) {
            world_fail(world, "%s still has worker %u, which nobody lists", world->nodes[i].name,
                       worker);
        }
    }
}

static void check(struct lists *lists)
{
    uint32_t count = lists->world->options.node_count;
    for (uint32_t i = 0; i < count; i++) {
        if (lists->nodes[i].wanted.is_listless || lists->nodes[i].wanted.silent_sources != 0) {
            lists->fault_at_ms = now_ms(lists);
        }
    }
    for (uint32_t worker = 0; worker < WORLD_WORKERS; worker++) {
        for (uint32_t i = 0; i < count; i++) {
            if (description_at(lists, i, worker) != 0) {
                lists->listed_at_ms[worker] = now_ms(lists);
                check_present(lists, worker, i);
            }
        }
        check_absent(lists, worker);
    }
}

void lists_run(struct lists *lists, uint64_t ms)
{
    struct world *world = lists->world;
    for (uint64_t passed_ms = 0; passed_ms < ms; passed_ms += STEP_MS) {
        note_faults(lists);
        uint64_t step = now_ms(lists) / STEP_MS;
        for (uint32_t i = 0; i < world->options.node_count; i++) {
            struct node_state *node = &lists->nodes[i];
            bool has_started = node->generation != world->nodes[i].generation;
            bool has_turn = (step + i) % (GV_RECONCILE_EVERY_MS / STEP_MS) == 0 || has_started;
            if (node->wanted.is_listless) {
                node->generation = world->nodes[i].generation;
                node->told = (struct lists_node){.is_listless = true};
            } else if (has_turn && world_is_up(world, i) &&
                       world->nodes[i].paused_until_us <= world->now_us) {
                take_turn(lists, node);
            }
        }
        if (step % (GV_RECONCILE_EVERY_MS / STEP_MS) == 0) {
            check(lists);
        }
        world_run(world, STEP_MS);
    }
}

static uint32_t votes_for(const struct lists *lists, uint32_t worker, uint32_t description)
{
    uint32_t votes = 0;
    for (uint32_t i = 0; description != 0 && i < lists->world->options.node_count; i++) {
        votes += description_at(lists, i, worker) == description;
    }
    return votes;
}

bool lists_check_end(struct lists *lists)
{
    struct world *world = lists->world;
    uint32_t count = world->options.node_count;
    for (uint32_t worker = 0; worker < WORLD_WORKERS; worker++) {
        uint32_t most = 0;
        for (uint32_t i = 0; i < count; i++) {
            uint32_t votes = votes_for(lists, worker, description_at(lists, i, worker));
            most = votes > most ? votes : most;
        }
        for (uint32_t i = 0; i < count; i++) {
            const struct gv_shared_record *record =
                world_is_up(world, i) ? lists_record(lists, i, worker) : NULL;
            bool is_right =
                record == NULL
                    ? most == 0 || !world_is_up(world, i)
                    : most > 0 && votes_for(lists, worker, record->worker->listed_as) == most;
            if (!is_right) {
                world_fail(world, "at %s, worker %u is not as most nodes list it",
                           world->nodes[i].name, worker);
            }
        }
    }
    return world->wrong[0] == '\0';
}
