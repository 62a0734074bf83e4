/*
 * Two clusters with one key ring, one cluster id and the same node names, whose pods come and go
 * and take over each other's addresses. Their seed names resolve to what was true up to a minute
 * ago. A slot of the simulator stands for an address.
 */
#include "cluster.h"

#include "grapevine/gossip/worker_lists.h"

#include <stdlib.h>

#ifdef GV_SANITIZED
#define SEEDS 60
#else
#define SEEDS 1000
#endif
#define ADDRESSES 7
#define PODS      3 /* of each cluster */
#define NOWHERE   ADDRESSES
#define SECONDS   20
#define STALE_S   60

struct pod {
    uint32_t slot;
    uint32_t key; /* odd in one cluster and even in the other */
    uint64_t incarnation;
    struct gv_gossip_seed remembered[PODS];
    size_t remembered_count;
};

static struct world *world;
static struct gv_prng prng;
static struct pod pods[2][PODS];
static uint32_t past_slots[SECONDS + 1][2][PODS];
static uint32_t second;
static uint32_t trades; /* of an address from one cluster to the other */
static uint32_t last_cluster_at[ADDRESSES];

static uint32_t draw(uint32_t bound)
{
    return (uint32_t)gv_prng_below(&prng, bound);
}

static bool has_addr(const struct gv_gossip_seed *seeds, size_t count, const struct gv_addr *addr)
{
    for (size_t i = 0; i < count; i++) {
        if (gv_addr_equal(&seeds[i].addr, addr)) {
            return true;
        }
    }
    return false;
}

static void resolve(uint32_t cluster, const struct pod *pod, uint32_t age_s)
{
    struct gv_gossip_seed seeds[2 * PODS];
    size_t count = 0;
    for (uint32_t i = 0; i < PODS; i++) {
        uint32_t slot = past_slots[age_s < second ? second - age_s : 0][cluster][i];
        if (slot != NOWHERE) {
            seeds[count++] = (struct gv_gossip_seed){.addr = world->nodes[slot].addr,
                                                     .source = GV_SEED_RESOLVED};
        }
    }
    for (size_t i = 0; i < pod->remembered_count; i++) {
        if (!has_addr(seeds, count, &pod->remembered[i].addr)) {
            seeds[count++] = pod->remembered[i];
        }
    }
    gv_gossip_seeds(world->nodes[pod->slot].engine, seeds, count, world_now(world, pod->slot));
    world_settle(world, pod->slot);
}

static void start_pod(uint32_t cluster, uint32_t number)
{
    struct pod *pod = &pods[cluster][number];
    do {
        pod->slot = draw(ADDRESSES);
    } while (world_is_up(world, pod->slot));
    trades += last_cluster_at[pod->slot] == 1 - cluster;
    last_cluster_at[pod->slot] = cluster;
    if (draw(2) == 0) { /* it has no volume */
        *pod = (struct pod){.slot = pod->slot, .key = pod->key + 2};
    }
    struct world_node *node = &world->nodes[pod->slot];
    (void)snprintf(node->name, sizeof node->name, "n%02u", number);
    node->keys = pod->key;
    node->incarnation = pod->incarnation;
    world->options.engine.seed_ids.count = 0;
    gv_seed_ids_add(&world->options.engine.seed_ids,
                    gv_slice_text(cluster == 0 ? "production" : "staging"), true);
    world_start(world, pod->slot);
}

static void stop_pod(struct pod *pod)
{
    static void (*const ways[])(struct world *, uint32_t) = {world_leave, world_kill, world_vanish};
    struct gv_member members[PODS];
    pod->remembered_count = gv_gossip_members(world->nodes[pod->slot].engine, members, PODS);
    for (size_t i = 0; i < pod->remembered_count; i++) {
        struct gv_gossip_seed *seed = &pod->remembered[i];
        *seed =
            (struct gv_gossip_seed){.addr = members[i].gossip_addr, .source = GV_SEED_REMEMBERED};
        memcpy(seed->node, members[i].name, sizeof seed->node);
        memcpy(seed->identity, members[i].identity, sizeof seed->identity);
    }
    ways[draw(3)](world, pod->slot);
    pod->incarnation = world->nodes[pod->slot].incarnation;
    pod->slot = NOWHERE;
}

/* Each cluster has its own worker: 0 or 2. */
static struct gv_slice worker_of(uint32_t cluster)
{
    return gv_slice_text(world_worker_url(2 * cluster));
}

static bool has_worker(const struct pod *pod, uint32_t cluster)
{
    return gv_gossip_find_worker(world->nodes[pod->slot].engine, worker_of(cluster)) != NULL;
}

static void write_worker(uint32_t cluster, const struct pod *pod)
{
    Mesh__Worker worker = MESH__WORKER__INIT;
    struct gv_shared_record record = {
        .kind = GV_KIND_WORKER, .key = worker_of(cluster), .worker = &worker};
    CU_ASSERT_EQUAL(
        gv_gossip_put_shared(world->nodes[pod->slot].engine, &record, world_now(world, pod->slot)),
        GV_OK);
    world_settle(world, pod->slot);
}

static bool is_apart(uint32_t cluster, const struct pod *pod)
{
    struct gv_member members[2 * PODS];
    uint32_t count = gv_gossip_members(world->nodes[pod->slot].engine, members, 2 * PODS);
    bool holds = !has_worker(pod, 1 - cluster);
    for (uint32_t i = 0; i < count; i++) {
        holds = holds && (members[i].identity[0] - 1U) % 2 == cluster;
    }
    for (uint64_t print = 1; print <= 4; print++) {
        holds = holds && depth_at(world, pod->slot, 2 - 2 * cluster, print) == 0;
    }
    return holds;
}

static bool is_whole(uint32_t cluster)
{
    bool holds = true;
    for (uint32_t i = 0; i < PODS; i++) {
        const struct pod *pod = &pods[cluster][i];
        holds = holds && is_apart(cluster, pod) && world_is_up(world, pod->slot) &&
                has_worker(pod, cluster) &&
                gv_gossip_active(world->nodes[pod->slot].engine) == PODS &&
                digests_agree(world, pod->slot, pods[cluster][0].slot);
    }
    return holds;
}

static void note_slots(void)
{
    for (uint32_t i = 0; i < 2 * PODS; i++) {
        past_slots[second][i % 2][i / 2] = pods[i % 2][i / 2].slot;
    }
}

/* One pod of each cluster may be down at a time. Returns whether the clusters are still apart. */
static bool pass_second(void)
{
    for (uint32_t cluster = 0; cluster < 2; cluster++) {
        stop_pod(&pods[cluster][draw(PODS)]);
    }
    world_run(world, draw(500));
    for (uint32_t i = draw(2), end = i + 2 * PODS; i < end; i++) {
        if (pods[i % 2][i / 2 % PODS].slot == NOWHERE) {
            start_pod(i % 2, i / 2 % PODS);
            resolve(i % 2, &pods[i % 2][i / 2 % PODS], 1 + draw(draw(2) == 0 ? 2 : STALE_S));
        }
    }
    note_slots();
    world_run(world, 500 + draw(500));
    bool holds = true;
    for (uint32_t i = 0; i < 2 * PODS; i++) {
        const struct pod *pod = &pods[i % 2][i / 2];
        GV_ASSERT_THAT_FATAL(world_is_up(world, pod->slot), ==, true);
        resolve(i % 2, pod, draw(draw(2) == 0 ? 2 : STALE_S));
        (void)world_publish(world, pod->slot, 2 * (i % 2), 2);
        if (i / 2 == second % PODS) {
            write_worker(i % 2, pod);
        }
        holds = holds && is_apart(i % 2, pod);
    }
    return holds;
}

static void resolve_all_afresh(void)
{
    for (uint32_t i = 0; i < 2 * PODS; i++) {
        resolve(i % 2, &pods[i % 2][i / 2], 0);
    }
}

static bool run_seed(uint64_t seed)
{
    world = world_new(
        &(struct world_options){.node_count = ADDRESSES, .seed = seed, .gets_no_seeds = true});
    CU_ASSERT_PTR_NOT_NULL_FATAL(world);
    gv_prng_init(&prng, seed);
    second = 0;
    memset(last_cluster_at, 0xff, sizeof last_cluster_at);
    for (uint32_t i = 0; i < 2 * PODS; i++) {
        pods[i % 2][i / 2] = (struct pod){.key = i % 2};
        start_pod(i % 2, i / 2);
    }
    note_slots();
    resolve_all_afresh();
    world_run(world, 1000);
    bool holds = true;
    while (holds && second < SECONDS) {
        second += 1;
        holds = pass_second();
    }
    resolve_all_afresh();
    for (uint32_t i = 0; holds && i < 90 && !(is_whole(0) && is_whole(1)); i++) {
        world_run(world, 1000);
    }
    holds = holds && is_whole(0) && is_whole(1);
    if (!holds) {
        printf("seed %llu fails in second %u\n", (unsigned long long)seed, second);
    }
    world_free(world);
    return holds;
}

static void clusters_that_trade_addresses_stay_apart_and_each_becomes_whole(void)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        CU_ASSERT_TRUE(run_seed(seed));
    }
    GV_ASSERT_THAT(trades, >, 10 * SEEDS);
}

GV_SUITE("scenario/two_clusters",
         GV_CASE(clusters_that_trade_addresses_stay_apart_and_each_becomes_whole))
