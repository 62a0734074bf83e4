/*
 * test_tries.c (model) - compare the tries with a simple model: plain arrays of entries and
 * parents, and stamps that are propagated by brute force. The same operations in any order, some of
 * them repeated, must give the same live entries.
 */
#include "grapevine/base/prng.h"
#include "grapevine/routing/trie_set/tries.h"
#include "support/suite.h"
#include "support/usual_limits.h"

#include <string.h>

#define NODES   70
#define WORKERS 4
#define OPS     60
#define KEYS    2
#define WALL    ((GV_STAMP_EPOCH_S + 1000) * 1000)

static const char *const keys[KEYS] = {"prefill::m", "decode::m"};

/* A random tree of prompts. */
struct world {
    uint64_t name[NODES];
    int parent[NODES]; /* -1: depth 0 */
    uint32_t depth[NODES];
};

struct step {
    struct gv_operation op;
    uint64_t names[NODES];
    int nodes[NODES];
};

/* The state of the model. */
struct model {
    uint32_t stamp[KEYS][NODES][WORKERS];
    bool linked[KEYS][NODES]; /* the parent is known */
    uint32_t watermark[KEYS][WORKERS];
};

static void make_world(struct world *world, struct gv_prng *prng)
{
    for (int i = 0; i < NODES; i++) {
        /* Mostly long paths without branches, some branches, and a few roots. */
        uint64_t dice = gv_prng_below(prng, 10);
        world->name[i] = (gv_prng_next(prng) & ~UINT64_C(0xFF)) | (uint64_t)(i % 3 + 1);
        world->parent[i] = -1;
        if (i > 0 && dice < 7) {
            world->parent[i] = i - 1;
        } else if (i > 0 && dice < 9) {
            world->parent[i] = (int)gv_prng_below(prng, (uint64_t)i);
        }
        world->depth[i] = world->parent[i] < 0 ? 0 : world->depth[world->parent[i]] + 1;
    }
}

/* Make an insert of the last `count` nodes of the path to `leaf`, and of those back to the last
 * anchor. */
static void take_path(const struct world *world, struct step *step, int leaf, uint32_t count)
{
    int node = leaf;
    count += (world->depth[leaf] + 1 - count) % GV_ANCHOR_BLOCKS;
    for (uint32_t i = count; i > 0; i--) {
        step->nodes[i - 1] = node;
        step->names[i - 1] = world->name[node];
        step->op.parent = world->parent[node] < 0 ? 0 : world->name[world->parent[node]];
        step->op.depth = world->depth[node];
        node = world->parent[node];
    }
    step->op.count = count;
}

static void make_operation(const struct world *world, struct gv_prng *prng, struct step *step)
{
    memset(step, 0, sizeof *step);
    step->op.worker = (uint32_t)gv_prng_below(prng, WORKERS);
    step->op.stamp = 900 + (uint32_t)gv_prng_below(prng, 100);
    strcpy(step->op.key, keys[gv_prng_below(prng, KEYS)]);
    int leaf = (int)gv_prng_below(prng, NODES);
    uint64_t dice = gv_prng_below(prng, 12);
    if (dice == 0) {
        step->op.kind = GV_OPERATION_REMOVE;
        step->op.stamp = 900 + (uint32_t)gv_prng_below(prng, 60);
        if (gv_prng_below(prng, 2) == 0) {
            strcpy(step->op.key, "*");
        }
    } else if (dice < 4 && (world->depth[leaf] + 1) % GV_ANCHOR_BLOCKS == 0) {
        step->op.kind = GV_OPERATION_TOUCH;
        step->op.depth = world->depth[leaf];
        step->op.count = 1;
        step->nodes[0] = leaf;
        step->names[0] = world->name[leaf];
    } else {
        step->op.kind = GV_OPERATION_INSERT;
        take_path(world, step, leaf,
                  1 + (uint32_t)gv_prng_below(prng, world->depth[leaf] + UINT64_C(1)));
    }
}

static void update_model(const struct step *step, struct model *model)
{
    for (int k = 0; k < KEYS; k++) {
        bool all = strcmp(step->op.key, "*") == 0;
        if (!all && strcmp(step->op.key, keys[k]) != 0) {
            continue;
        }
        uint32_t *watermark = &model->watermark[k][step->op.worker];
        if (step->op.kind == GV_OPERATION_REMOVE) {
            *watermark = step->op.stamp > *watermark ? step->op.stamp : *watermark;
        }
        for (uint32_t i = 0; i < step->op.count; i++) {
            uint32_t *stamp = &model->stamp[k][step->nodes[i]][step->op.worker];
            *stamp = step->op.stamp > *stamp ? step->op.stamp : *stamp;
            if (step->op.kind == GV_OPERATION_INSERT) {
                model->linked[k][step->nodes[i]] = true;
            }
        }
    }
}

/* Raise the stamps of all ancestors, as far as parents are known. Parents have lower numbers than
 * children. */
static void propagate_stamps(const struct world *world, struct model *model)
{
    for (int k = 0; k < KEYS; k++) {
        for (int i = NODES - 1; i >= 0; i--) {
            for (int w = 0; w < WORKERS && world->parent[i] >= 0 && model->linked[k][i]; w++) {
                uint32_t *up = &model->stamp[k][world->parent[i]][w];
                *up = model->stamp[k][i][w] > *up ? model->stamp[k][i][w] : *up;
            }
        }
    }
}

static bool is_live(const struct model *model, int k, int node, int w)
{
    return model->stamp[k][node][w] > model->watermark[k][w];
}

static struct gv_tries *tries_new(void)
{
    struct gv_tries *tries = NULL;
    struct gv_tries_limits limits = gv_usual_tries(8 << 20, 4, UINT64_MAX);
    CU_ASSERT_EQUAL_FATAL(gv_tries_new(limits, &tries), GV_OK);
    return tries;
}

static struct gv_tries_digest digest_of(struct gv_tries *tries)
{
    static const uint64_t url_hash[WORKERS] = {101, 202, 303, 404};
    struct gv_tries_digest digest;
    gv_tries_digest(tries, url_hash, WORKERS, &digest);
    return digest;
}

static bool is_equal(struct gv_tries_digest a, struct gv_tries_digest b)
{
    return a.lo == b.lo && a.hi == b.hi;
}

/* Compare the results of matches, the number of blocks per worker, and an iteration over all live
 * entries. */
static void compare(const struct world *world, const struct model *model, struct gv_tries *tries)
{
    static const uint32_t workers[WORKERS] = {2, 0, 3, 1};
    uint64_t total = 0;
    for (int k = 0; k < KEYS; k++) {
        for (int w = 0; w < WORKERS; w++) {
            uint64_t live = 0;
            for (int i = 0; i < NODES; i++) {
                live += is_live(model, k, i, w) ? 1 : 0;
            }
            CU_ASSERT_EQUAL(gv_tries_worker_blocks(tries, keys[k], (uint32_t)w), live);
            total += live;
        }
        for (int leaf = 0; leaf < NODES; leaf++) {
            struct step whole = {0};
            uint32_t depths[WORKERS];
            take_path(world, &whole, leaf, world->depth[leaf] + 1);
            gv_tries_match(tries, keys[k], whole.names, whole.op.count, workers, WORKERS, depths);
            for (int j = 0; j < WORKERS; j++) {
                uint32_t depth = 0;
                while (depth < whole.op.count &&
                       is_live(model, k, whole.nodes[depth], (int)workers[j])) {
                    depth++;
                }
                CU_ASSERT_EQUAL(depths[j], depth);
            }
        }
    }
    struct gv_tries_cursor cursor = {0};
    struct gv_operation op;
    uint64_t scratch[9];
    uint64_t walked = 0;
    static bool is_told[KEYS][NODES][WORKERS];
    memset(is_told, 0, sizeof is_told);
    while (gv_tries_next(tries, &cursor, 0, scratch, 9, &op)) {
        int k = strcmp(op.key, keys[1]) == 0;
        for (uint32_t i = 0; i < op.count; i++) {
            int node = 0;
            while (node < NODES && world->name[node] != op.fingerprints[i]) {
                node++;
            }
            GV_ASSERT_THAT_FATAL(node, <, NODES);
            /* The repeated blocks after an anchor may have newer stamps than the rest. */
            GV_ASSERT_THAT(op.stamp, <=, model->stamp[k][node][op.worker]);
            if (i + 1 >= op.count) {
                CU_ASSERT_EQUAL(op.stamp, model->stamp[k][node][op.worker]);
            }
            CU_ASSERT_EQUAL(op.depth + i, world->depth[node]);
            CU_ASSERT_TRUE(is_live(model, k, node, (int)op.worker));
            walked += is_told[k][node][op.worker] ? 0 : 1;
            is_told[k][node][op.worker] = true;
        }
    }
    CU_ASSERT_EQUAL(walked, total);
    struct gv_tries_stats stats;
    gv_tries_stats(tries, &stats);
    CU_ASSERT_EQUAL(stats.entries, total);
}

static struct step steps[OPS];

static void shuffle(struct gv_prng *prng)
{
    for (uint64_t i = OPS - 1; i > 0; i--) {
        uint64_t j = gv_prng_below(prng, i + 1);
        struct step held = steps[i];
        steps[i] = steps[j];
        steps[j] = held;
    }
}

static void apply_all(struct gv_tries *tries, struct gv_prng *prng)
{
    for (int i = 0; i < OPS; i++) {
        steps[i].op.fingerprints = steps[i].names;
        uint64_t times = 1 + gv_prng_below(prng, 4) / 3;
        for (uint64_t n = 0; n < times; n++) {
            CU_ASSERT_EQUAL(gv_tries_apply(tries, &steps[i].op, WALL), GV_OK);
        }
    }
}

static void any_order_of_operations_gives_the_entries_of_the_model(void)
{
    for (uint64_t seed = 1; seed <= 150; seed++) {
        struct gv_prng prng;
        struct world world;
        static struct model model;
        gv_prng_init(&prng, seed);
        make_world(&world, &prng);
        memset(&model, 0, sizeof model);
        for (int i = 0; i < OPS; i++) {
            make_operation(&world, &prng, &steps[i]);
            update_model(&steps[i], &model);
        }
        propagate_stamps(&world, &model);
        struct gv_tries_digest first = {0};
        for (int order = 0; order < 4; order++) {
            struct gv_tries *tries = tries_new();
            apply_all(tries, &prng);
            compare(&world, &model, tries);
            struct gv_tries_digest digest = digest_of(tries);
            first = order == 0 ? digest : first;
            CU_ASSERT_TRUE(is_equal(digest, first));
            struct gv_operation op;
            for (int i = 0; i < 4; i++) { /* freeing dead entries does not change the live ones */
                gv_tries_sweep(tries, WALL + 100000, &op, 1);
            }
            CU_ASSERT_TRUE(is_equal(digest_of(tries), first));
            compare(&world, &model, tries);
            gv_tries_free(tries);
            shuffle(&prng);
        }
    }
}

static void an_iteration_copies_all_entries(void)
{
    for (uint64_t seed = 1000; seed < 1050; seed++) {
        struct gv_prng prng;
        struct world world;
        gv_prng_init(&prng, seed);
        make_world(&world, &prng);
        struct gv_tries *tries = tries_new();
        struct gv_tries *copy = tries_new();
        for (int i = 0; i < OPS; i++) {
            make_operation(&world, &prng, &steps[i]);
        }
        apply_all(tries, &prng);
        struct gv_tries_cursor cursor = {0};
        struct gv_operation op;
        uint64_t scratch[GV_ANCHOR_BLOCKS];
        while (gv_tries_next(tries, &cursor, 0, scratch, GV_ANCHOR_BLOCKS, &op)) {
            CU_ASSERT_EQUAL(gv_tries_apply(copy, &op, WALL), GV_OK);
        }
        CU_ASSERT_TRUE(is_equal(digest_of(tries), digest_of(copy)));
        gv_tries_free(copy);
        gv_tries_free(tries);
    }
}

/* One node records, evicts and frees; another only applies the operations that the first publishes.
 */
static void published_operations_reproduce_every_change(void)
{
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct gv_prng prng;
        struct world world;
        gv_prng_init(&prng, seed);
        make_world(&world, &prng);
        struct gv_tries *here = tries_new();
        struct gv_tries *there = tries_new();
        gv_tries_set_capacity(here, 1, 20);
        gv_tries_set_capacity(here, 2, 9);
        for (uint64_t step = 0; step < 300; step++) {
            uint64_t now = WALL + step * 700;
            struct gv_operation ops[4];
            struct step path = {0};
            int leaf = (int)gv_prng_below(&prng, NODES);
            uint32_t worker = (uint32_t)gv_prng_below(&prng, WORKERS);
            const char *key = keys[gv_prng_below(&prng, KEYS)];
            take_path(&world, &path, leaf, world.depth[leaf] + 1);
            if (gv_tries_record(here, key, path.names, path.op.count, worker, now, &ops[0])) {
                CU_ASSERT_EQUAL(gv_tries_apply(there, &ops[0], now), GV_OK);
            }
            if (gv_prng_below(&prng, 40) == 0) {
                gv_tries_forget(here, gv_prng_below(&prng, 2) ? "*" : key, worker,
                                GV_WATERMARK_RESTARTED, now, &ops[0]);
                CU_ASSERT_EQUAL(gv_tries_apply(there, &ops[0], now), GV_OK);
            }
            uint32_t made = gv_tries_sweep(here, now, ops, 4);
            for (uint32_t i = 0; i < made; i++) {
                CU_ASSERT_EQUAL(gv_tries_apply(there, &ops[i], now), GV_OK);
            }
            CU_ASSERT_TRUE_FATAL(is_equal(digest_of(here), digest_of(there)));
        }
        gv_tries_free(here);
        gv_tries_free(there);
    }
}

GV_SUITE("model/tries", GV_CASE(any_order_of_operations_gives_the_entries_of_the_model),
         GV_CASE(an_iteration_copies_all_entries),
         GV_CASE(published_operations_reproduce_every_change))
