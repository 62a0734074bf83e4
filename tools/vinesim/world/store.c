/*
 * store.c - the callbacks of a node's gossip engine: operations for the tries, and changes of
 * members and records. See world.h.
 */
#include "lists.h"
#include "records.h"
#include "sealing.h"

#include "grapevine/base/map.h"
#include "mesh/sync/queue_sync.h"

#include <stdlib.h>
#include <string.h>

const char *world_worker_url(uint32_t worker)
{
    static char urls[WORLD_WORKERS_MAX][24];
    char *url = urls[worker % WORLD_WORKERS_MAX];
    if (url[0] == '\0') {
        (void)snprintf(url, sizeof urls[0], "http://w%u:8000", worker % WORLD_WORKERS_MAX);
    }
    return url;
}

static uint32_t worker_count(const struct world *world)
{
    return world->options.workload == NULL ? WORLD_WORKERS : world->options.workload->worker_count;
}

/* The number of the worker with this URL; WORLD_WORKERS_MAX: there is none. */
static uint32_t worker_index(const struct world *world, struct gv_slice url)
{
    static const char head[] = "http://w";
    uint32_t index = 0;
    for (size_t at = sizeof head - 1; at < url.len && url.data[at] != ':'; at++) {
        index = index * 10 + (uint32_t)(url.data[at] - '0');
    }
    bool known = index < worker_count(world) && gv_slice_is(url, world_worker_url(index));
    return known ? index : WORLD_WORKERS_MAX;
}

static uint32_t slot_of(const struct world_node *node)
{
    return (uint32_t)(node - node->world->nodes);
}

static void apply(void *owner, const struct gv_gossip_operation *from)
{
    struct world_node *node = owner;
    struct gv_operation to = {.kind = (enum gv_operation_kind)from->kind,
                              .worker = worker_index(node->world, from->worker),
                              .stamp = from->stamp,
                              .reason = (enum gv_watermark_reason)from->reason,
                              .depth = from->depth,
                              .parent = from->parent,
                              .count = from->count,
                              .fingerprints = from->fingerprints,
                              .withdrawn = from->withdrawn,
                              .former_stamp = from->former_stamp,
                              .marks = from->marks};
    (void)gv_slice_copy_text(from->key, to.key, sizeof to.key);
    enum gv_err err =
        to.worker == WORLD_WORKERS_MAX
            ? GV_EINVAL
            : gv_tries_apply(node->tries, &to, world_now(node->world, slot_of(node)).wall_ms);
    if (err == GV_ERANGE && node->world->clocks_were_wrong) {
        node->world->refused_stamps += 1;
    } else if (err != GV_OK) {
        world_fail(node->world, "%s refused an operation: %s", node->name, gv_err_name(err));
    }
    if (from->count > 0) {
        world_note_applied(node->world, from->fingerprints[from->count - 1]);
    }
}

static bool snapshot_next(void *owner, uint8_t cursor[32], const struct gv_gossip_part *part,
                          uint32_t since_stamp, struct gv_gossip_operation *to)
{
    static uint64_t scratch[1024];
    static struct gv_operation from;
    struct world_node *node = owner;
    struct gv_tries_cursor at;
    memcpy(&at, cursor, sizeof at);
    struct gv_tries_part share = {.buckets = {0}};
    bool more;
    if (part == NULL) {
        more = gv_tries_next(node->tries, &at, since_stamp, scratch, 1024, &from);
    } else {
        (void)gv_slice_copy_text(part->key, share.key, sizeof share.key);
        memcpy(share.buckets, part->buckets, sizeof share.buckets);
        more = gv_tries_next_part(node->tries, &at, &share, since_stamp, scratch, 1024, &from);
    }
    memcpy(cursor, &at, sizeof at);
    if (more) {
        *to = world_gossip_operation(&from);
    }
    return more;
}

struct gv_gossip_operation world_gossip_operation(const struct gv_operation *from)
{
    bool withdraws = from->kind == GV_OPERATION_WITHDRAW;
    return (struct gv_gossip_operation){.kind = (uint8_t)from->kind,
                                        .key = gv_slice_text(from->key),
                                        .worker = gv_slice_text(world_worker_url(from->worker)),
                                        .stamp = from->stamp,
                                        .reason = (uint32_t)from->reason,
                                        .depth = from->depth,
                                        .parent = from->parent,
                                        .fingerprints = from->fingerprints,
                                        .count = from->count,
                                        .withdrawn = withdraws ? from->withdrawn : 0,
                                        .former_stamp = withdraws ? from->former_stamp : 0,
                                        .marks = gv_operation_is_use(from) ? from->marks
                                                                           : (struct gv_marks){0}};
}

static void deep_digest(void *owner, uint8_t digest[16])
{
    struct world_node *node = owner;
    world_live_digest(node->world, slot_of(node), digest);
}

static bool key_at(void *owner, uint32_t number, struct gv_slice *key)
{
    static char text[GV_KEY_MAX];
    struct world_node *node = owner;
    bool found = gv_tries_key(node->tries, number, text);
    *key = gv_slice_text(text);
    return found;
}

/* The hashes of all workers' URLs. They are equal in all worlds, so they are computed once. */
static const uint64_t *hash_urls(const struct world *world)
{
    static const uint64_t secret[2] = {7, 7};
    static uint64_t hashes[WORLD_WORKERS_MAX];
    static uint32_t known;
    for (; known < worker_count(world); known++) {
        hashes[known] = gv_siphash(secret, gv_slice_text(world_worker_url(known)));
    }
    return hashes;
}

static bool key_sums(void *owner, struct gv_slice key, uint64_t sums[GV_GOSSIP_BUCKETS])
{
    struct world_node *node = owner;
    char text[GV_KEY_MAX];
    (void)gv_slice_copy_text(key, text, sizeof text);
    return gv_tries_sums(node->tries, text, hash_urls(node->world), worker_count(node->world),
                         sums);
}

uint32_t world_index(const char *name)
{
    return (uint32_t)strtoul(name + 1, NULL, 10);
}

static const char *status_name(enum gv_member_status status)
{
    static const char *const names[] = {"alive", "suspect", "dead", "left", "?"};
    return names[status];
}

#define UNDISTURBED_US 10000000 /* a death this long after the last disturbance has no cause */

static bool is_undisturbed(const struct world *world, const struct world_node *node)
{
    return node->disturbed_at_us == 0 || world->now_us > node->disturbed_at_us + UNDISTURBED_US;
}

static void member_changed(void *owner, const struct gv_member *member)
{
    struct world_node *node = owner;
    struct world *world = node->world;
    uint32_t about = world_index(member->name);
    if (about >= world->options.node_count || strcmp(member->name, node->name) == 0) {
        return;
    }
    if (world->sealing != NULL) {
        sealing_trust(world->sealing, slot_of(node), about, member->boot_id);
    }
    bool same_key = node->sees_key[about] == member->identity[0];
    node->sees_key[about] = member->identity[0];
    bool was_far_ahead = node->sees_incarnation[about] >
                         world_now(world, slot_of(node)).wall_ms + GV_INCARNATION_AHEAD_MAX_MS;
    bool may_fall =
        world->clocks_were_wrong && was_far_ahead && node->sees[about] >= GV_MEMBER_DEAD;
    if (same_key && !may_fall && member->incarnation < node->sees_incarnation[about]) {
        world_fail(world, "the incarnation of %s fell at %s", member->name, node->name);
    }
    node->sees_incarnation[about] = member->incarnation;
    node->sees_boot[about] = member->boot_id;
    if (member->status == node->sees[about]) {
        return;
    }
    node->sees[about] = member->status;
    node->sees_at_us[about] = world->now_us;
    world_note(world, "%s sees %s %s", node->name, member->name, status_name(member->status));
    const struct world_node *subject = &world->nodes[about];
    if (member->status == GV_MEMBER_DEAD && subject->engine != NULL &&
        subject->boot_id == member->boot_id && is_undisturbed(world, subject) &&
        is_undisturbed(world, node)) {
        world->false_deaths += 1;
        if (world->options.loss <= 0 || world->options.is_strict) {
            world_fail(world, "%s declared %s dead without cause", node->name, member->name);
        }
    }
}

static void load_changed(struct world_node *node, const char *name, struct gv_slice url,
                         const Mesh__Load *load)
{
    uint32_t about = world_index(name);
    const struct world_workload *workload = node->world->options.workload;
    if (about >= node->world->options.node_count) {
        return;
    }
    node->load_sum[about] = load->requests; /* the sum, as long as only one worker has load */
    uint32_t worker = worker_index(node->world, url);
    if (workload != NULL && worker < WORLD_WORKERS_MAX) {
        workload->load_changed(workload->owner, slot_of(node), about, worker, load);
    }
}

static void node_changed(void *owner, const char *name, const struct gv_node_record *record)
{
    struct world_node *node = owner;
    struct world *world = node->world;
    uint32_t about = world_index(name);
    if (record->kind == GV_KIND_LOAD) {
        load_changed(node, name, record->key, record->load);
    }
    if ((record->kind == GV_KIND_QUEUE || record->kind == GV_KIND_KEPT_PLACES) &&
        node->queues != NULL) {
        gv_queue_sync_receive(node->queues, name, record, world_now(world, slot_of(node)).wall_ms);
    }
    if (world->records != NULL && about < world->options.node_count) {
        records_receive_node(world->records, slot_of(node), about, record);
    }
}

static void shared_changed(void *owner, const struct gv_shared_record *record)
{
    struct world_node *node = owner;
    struct world *world = node->world;
    if (world->records != NULL) {
        records_receive_shared(world->records, slot_of(node), record);
    }
    if (record->kind == GV_KIND_WORKER && world->lists != NULL) {
        lists_receive_worker(world->lists, slot_of(node), worker_index(world, record->key), record);
    }
}

void world_live_digest(const struct world *world, uint32_t i, uint8_t digest[16])
{
    struct gv_tries_digest sum;
    gv_tries_digest(world->nodes[i].tries, hash_urls(world), worker_count(world), &sum);
    memcpy(digest, &sum.lo, 8);
    memcpy(digest + 8, &sum.hi, 8);
}

struct gv_gossip_store world_store(struct world_node *node)
{
    return (struct gv_gossip_store){.owner = node,
                                    .apply = apply,
                                    .snapshot_next = snapshot_next,
                                    .deep_digest = deep_digest,
                                    .key_at = key_at,
                                    .key_sums = key_sums,
                                    .member_changed = member_changed,
                                    .node_changed = node_changed,
                                    .shared_changed = shared_changed};
}
