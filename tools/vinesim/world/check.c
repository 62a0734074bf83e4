/*
 * check.c - the invariants that must hold some time after the last fault. See world.h.
 */
#include "world_internal.h"

#include "grapevine/base/map.h"

#include <string.h>

/* Does node `i` see exactly the running nodes alive, each with its present boot id? With an earlier
 * boot id its log could seem complete although it has nothing of the new one. */
static bool has_right_view(const struct world *world, uint32_t i)
{
    const struct world_node *node = &world->nodes[i];
    for (uint32_t j = 0; j < world->options.node_count; j++) {
        uint32_t slot = j;
        bool is_own = strcmp(world->nodes[j].name, node->name) == 0;
        bool is_held = world_holders(world, j, &slot) > 0;
        if (!is_own && is_held &&
            (node->sees[j] != GV_MEMBER_ALIVE ||
             node->sees_boot[j] != world->nodes[slot].boot_id)) {
            return false;
        }
        if (!is_own && !is_held && node->sees[j] <= GV_MEMBER_SUSPECT) {
            return false;
        }
    }
    return true;
}

bool world_agrees(struct world *world)
{
    uint8_t first[16], first_live[16], other[16];
    bool any = false;
    for (uint32_t i = 0; i < world_slots(world); i++) {
        if (!world_is_up(world, i)) {
            continue;
        }
        if (!has_right_view(world, i) || world_holders(world, world->twin_of, NULL) > 1) {
            return false;
        }
        gv_gossip_digest(world->nodes[i].engine, other);
        if (any && memcmp(first, other, 16) != 0) {
            return false;
        }
        memcpy(first, other, 16);
        any = true;
    }
    any = false;
    for (uint32_t i = 0; i < world_slots(world); i++) {
        if (!world_is_up(world, i)) {
            continue;
        }
        world_live_digest(world, i, other);
        if (any && memcmp(first_live, other, 16) != 0) {
            return false;
        }
        memcpy(first_live, other, 16);
        any = true;
    }
    return true;
}

/* Report the member of whose log the two nodes have applied different lengths. */
static void fail_logs(struct world *world, uint32_t a, uint32_t b, uint64_t within_ms)
{
    static struct gv_member members[2][WORLD_NODES_MAX + 1];
    uint32_t counts[2];
    counts[0] = gv_gossip_members(world->nodes[a].engine, members[0], WORLD_NODES_MAX + 1);
    counts[1] = gv_gossip_members(world->nodes[b].engine, members[1], WORLD_NODES_MAX + 1);
    for (uint32_t i = 0; i < counts[0]; i++) {
        for (uint32_t j = 0; j < counts[1]; j++) {
            const struct gv_member *one = &members[0][i], *other = &members[1][j];
            if (strcmp(one->name, other->name) == 0 &&
                (one->applied != other->applied || one->boot_id != other->boot_id)) {
                world_fail(world, "after %u ms %s applied %llu of %s's log, %s %llu%s",
                           (unsigned)within_ms, world->nodes[a].name,
                           (unsigned long long)one->applied, one->name, world->nodes[b].name,
                           (unsigned long long)other->applied,
                           one->boot_id != other->boot_id ? " of another start" : "");
            }
        }
    }
    world_fail(world, "after %u ms %s and %s differ in the logs of past starts",
               (unsigned)within_ms, world->nodes[a].name, world->nodes[b].name);
}

/* Report in what the first two nodes that differ do so. */
static void fail_difference(struct world *world, uint64_t within_ms)
{
    uint8_t logs[2][16], live[2][16];
    uint32_t first = UINT32_MAX;
    if (world_holders(world, world->twin_of, NULL) > 1) {
        world_fail(world, "after %u ms both twins of %s go on", (unsigned)within_ms,
                   world->nodes[world->twin_of].name);
    }
    for (uint32_t i = 0; i < world_slots(world); i++) {
        if (!world_is_up(world, i)) {
            continue;
        }
        if (!has_right_view(world, i)) {
            world_fail(world, "after %u ms %s does not see who is alive", (unsigned)within_ms,
                       world->nodes[i].name);
        }
        uint32_t at = first == UINT32_MAX ? 0 : 1;
        gv_gossip_digest(world->nodes[i].engine, logs[at]);
        world_live_digest(world, i, live[at]);
        if (at == 1 && memcmp(logs[0], logs[1], 16) != 0) {
            fail_logs(world, first, i, within_ms);
        } else if (at == 1 && memcmp(live[0], live[1], 16) != 0) {
            world_fail(world, "after %u ms %s and %s differ in their live sets",
                       (unsigned)within_ms, world->nodes[first].name, world->nodes[i].name);
        }
        first = first == UINT32_MAX ? i : first;
    }
}

bool world_check_converges(struct world *world, uint64_t within_ms, uint64_t *took_ms)
{
    uint64_t start_us = world->now_us;
    while (!world_agrees(world)) {
        if (world->now_us - start_us >= within_ms * 1000) {
            fail_difference(world, within_ms);
            return false;
        }
        world_run(world, 50);
    }
    *took_ms = (world->now_us - start_us) / 1000;
    return true;
}

/* The next watermark of node `i`. An enumeration of the tries begins with them. */
static bool next_watermark(struct world *world, uint32_t i, struct gv_tries_cursor *cursor,
                           struct gv_operation *operation)
{
    uint64_t scratch[256];
    return gv_tries_next(world->nodes[i].tries, cursor, 0, scratch, 256, operation) &&
           operation->kind == GV_OPERATION_REMOVE;
}

/* Per worker, the highest watermark for all keys ("*") that any running node has. */
static void find_watermarks(struct world *world, uint32_t watermarks[WORLD_WORKERS])
{
    struct gv_operation operation;
    memset(watermarks, 0, WORLD_WORKERS * sizeof *watermarks);
    for (uint32_t i = 0; i < world_slots(world); i++) {
        struct gv_tries_cursor cursor = {0};
        while (world_is_up(world, i) && next_watermark(world, i, &cursor, &operation)) {
            if (strcmp(operation.key, "*") == 0 && operation.stamp > watermarks[operation.worker]) {
                watermarks[operation.worker] = operation.stamp;
            }
        }
    }
}

bool world_check_no_resurrection(struct world *world)
{
    uint32_t watermarks[WORLD_WORKERS];
    uint64_t scratch[256];
    struct gv_operation operation;
    find_watermarks(world, watermarks);
    for (uint32_t i = 0; i < world_slots(world); i++) {
        struct gv_tries_cursor cursor = {0};
        while (world_is_up(world, i) &&
               gv_tries_next(world->nodes[i].tries, &cursor, 0, scratch, 256, &operation)) {
            if (operation.kind == GV_OPERATION_INSERT &&
                operation.stamp <= watermarks[operation.worker]) {
                world_fail(world, "%s shows an entry of worker %u at %u, below its floor %u",
                           world->nodes[i].name, operation.worker, operation.stamp,
                           watermarks[operation.worker]);
                return false;
            }
        }
    }
    return true;
}

bool world_check_replay(struct world *world)
{
    uint64_t scratch[256];
    struct gv_operation operation;
    uint32_t from = UINT32_MAX, to = UINT32_MAX;
    for (uint32_t i = 0; i < world_slots(world); i++) {
        if (world_is_up(world, i)) {
            to = from == UINT32_MAX ? to : i;
            from = from == UINT32_MAX ? i : from;
        }
    }
    if (to == UINT32_MAX) {
        return true;
    }
    uint8_t before[16], after[16];
    struct gv_tries_cursor cursor = {0};
    world_live_digest(world, to, before);
    while (gv_tries_next(world->nodes[from].tries, &cursor, 0, scratch, 256, &operation)) {
        if (gv_tries_apply(world->nodes[to].tries, &operation, world_now(world, to).wall_ms) !=
            GV_OK) {
            world_fail(world, "a repeated operation was refused");
            return false;
        }
    }
    world_live_digest(world, to, after);
    if (memcmp(before, after, 16) != 0) {
        world_fail(world, "a repeated operation had an effect");
        return false;
    }
    return true;
}

bool world_check_no_gap(struct world *world)
{
    static struct gv_member members[WORLD_NODES_MAX];
    for (uint32_t i = 0; i < world_slots(world); i++) {
        if (!world_is_up(world, i)) {
            continue;
        }
        uint32_t count = gv_gossip_members(world->nodes[i].engine, members, WORLD_NODES_MAX);
        for (uint32_t m = 0; m < count; m++) {
            uint32_t slot = world_index(members[m].name);
            const struct world_node *origin = &world->nodes[slot];
            if (world_holders(world, slot, &slot) == 0) {
                continue;
            }
            if (members[m].applied != world->nodes[slot].published) {
                world_fail(world, "%s applied %llu of %s's %llu operations", world->nodes[i].name,
                           (unsigned long long)members[m].applied, origin->name,
                           (unsigned long long)world->nodes[slot].published);
                return false;
            }
        }
    }
    return true;
}

/* A hash of all watermarks of a node that does not depend on their order. */
static uint64_t watermarks_of(struct world *world, uint32_t i)
{
    static const uint64_t secret[2] = {3, 5};
    uint64_t sum = 0;
    struct gv_operation operation;
    struct gv_tries_cursor cursor = {0};
    while (next_watermark(world, i, &cursor, &operation)) {
        uint64_t watermark[3] = {gv_siphash(secret, gv_slice_text(operation.key)), operation.worker,
                                 operation.stamp};
        sum += gv_siphash(secret, gv_slice_of(watermark, sizeof watermark));
    }
    return sum;
}

bool world_check_watermarks(struct world *world)
{
    uint64_t first = 0;
    uint32_t from = UINT32_MAX;
    for (uint32_t i = 0; i < world_slots(world); i++) {
        if (!world_is_up(world, i)) {
            continue;
        }
        uint64_t sum = watermarks_of(world, i);
        if (from != UINT32_MAX && sum != first) {
            world_fail(world, "%s and %s differ in their floors", world->nodes[from].name,
                       world->nodes[i].name);
            return false;
        }
        first = sum;
        from = from == UINT32_MAX ? i : from;
    }
    return true;
}

/* When clocks were wrong, the stamps of a worker can lie hours apart. Watermarks then have a
 * resolution of minutes and cut a share later, so shares are not checked. */
static bool is_within_limits(struct world *world, uint32_t i)
{
    static const char *const keys[] = {"regular::llama", "prefill::llama"};
    uint64_t capacity = world->options.worker_blocks == 0 ? 1000000 : world->options.worker_blocks;
    struct gv_tries_stats stats;
    gv_tries_stats(world->nodes[i].tries, &stats);
    if (stats.bytes > WORLD_TRIES_BYTES) {
        world_fail(world, "%s holds %llu bytes of tries", world->nodes[i].name,
                   (unsigned long long)stats.bytes);
        return false;
    }
    for (uint32_t at = 0; at < 2 * WORLD_WORKERS && !world->clocks_were_wrong; at++) {
        uint64_t held = gv_tries_worker_blocks(world->nodes[i].tries, keys[at % 2], at / 2);
        if (held >
            capacity + capacity / 3) { /* stamps are seconds: a watermark cannot cut more exactly */
            world_fail(world, "%s holds %llu blocks of worker %u, which has room for %llu",
                       world->nodes[i].name, (unsigned long long)held, at / 2,
                       (unsigned long long)capacity);
            return false;
        }
    }
    return true;
}

bool world_check_caps(struct world *world)
{
    for (uint32_t i = 0; i < world_slots(world); i++) {
        if (world_is_up(world, i) && !is_within_limits(world, i)) {
            return false;
        }
    }
    if (world->queue_peak_bytes > WORLD_QUEUE_BYTES) {
        world_fail(world, "a session's queue grew to %llu bytes",
                   (unsigned long long)world->queue_peak_bytes);
        return false;
    }
    return true;
}

/* A repair follows two digests that differ, and a request is repeated after two seconds. */
#define QUIET_MS       3000
#define QUIET_CHECK_MS 250

static uint64_t count_repairs(const struct world *world)
{
    uint64_t count = world->state_requests;
    for (uint32_t i = 0; i < world_slots(world); i++) {
        struct gv_gossip_counters counters = world_counters(world, i);
        count += counters.repairs + counters.ranges_sent + counters.ranges_pulled +
                 counters.snapshots_sent + counters.operations_mended + counters.malformed;
    }
    return count;
}

/* A node also counts an incarnation from a clock that is a day ahead as malformed, and a datagram
 * from its twin. A malformed message of a session fails the run in any case. */
static bool has_refused_nothing(struct world *world)
{
    bool had_twin = world->nodes[world->options.node_count].generation > 0;
    bool has_cause = had_twin || world->clocks_were_wrong;
    for (uint32_t i = 0; i < world_slots(world); i++) {
        struct gv_gossip_counters counters = world_counters(world, i);
        if ((counters.malformed > 0 && !has_cause) || counters.records_refused > 0) {
            world_fail(world, "%s has counted %llu malformed messages and %llu refused records",
                       world->nodes[i].name, (unsigned long long)counters.malformed,
                       (unsigned long long)counters.records_refused);
            return false;
        }
    }
    return true;
}

bool world_check_quiet(struct world *world, uint64_t within_ms)
{
    uint64_t count = count_repairs(world);
    for (uint64_t ms = 0, since_ms = 0; ms < since_ms + QUIET_MS;) {
        world_run(world, QUIET_CHECK_MS);
        ms += QUIET_CHECK_MS;
        uint64_t before = count;
        count = count_repairs(world);
        since_ms = count != before ? ms : since_ms;
        if (since_ms > within_ms) {
            world_fail(world, "after %u ms nodes still repair or request something",
                       (unsigned)within_ms);
            return false;
        }
    }
    return has_refused_nothing(world);
}
