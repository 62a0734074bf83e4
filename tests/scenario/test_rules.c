/* Rules for model names as records: all nodes end with the last write of each name. */
#include "cluster.h"

#include <stdio.h>

#define NAME_COUNT 5

/* `target` NULL: delete it. */
static void put(struct world *world, uint32_t node, const char *name, const char *target)
{
    Mesh__ModelRule rule = MESH__MODEL_RULE__INIT;
    Mesh__ModelRule__Target only = MESH__MODEL_RULE__TARGET__INIT, *list = &only;
    only.model = gv_record_text(target);
    rule.targets = &list;
    rule.n_targets = target != NULL;
    struct gv_shared_record record = {.kind = GV_KIND_MODEL_RULE,
                                      .key = gv_slice_text(name),
                                      .deleted = target == NULL,
                                      .model_rule = &rule};
    CU_ASSERT_EQUAL(
        gv_gossip_put_shared(world->nodes[node].engine, &record, world_now(world, node)), GV_OK);
    world_settle(world, node);
}

static bool all_have(const struct world *world, uint32_t count, const char *name,
                     const char *target)
{
    bool have = true;
    for (uint32_t i = 0; have && i < count; i++) {
        const struct gv_shared_record *rule =
            gv_gossip_find_shared(world->nodes[i].engine, GV_KIND_MODEL_RULE, gv_slice_text(name));
        have = rule != NULL && rule->deleted == (target == NULL) &&
               (target == NULL || strcmp(rule->model_rule->targets[0]->model, target) == 0);
    }
    return have;
}

static void edit_in_partitions(uint64_t seed, uint32_t count)
{
    struct world *world =
        start_cluster((struct world_options){.node_count = count, .seed = seed}, 2000);
    static const char *const names[NAME_COUNT] = {"a", "b/c", "d:1", "e.f", "g"};
    static const char *const targets[] = {NULL, "m", "n", "o"};
    const char *last[NAME_COUNT];
    for (uint64_t step = 0, draw = seed; step < 30; step++) {
        draw = draw * 6364136223846793005u + 1442695040888963407u;
        uint32_t node = (uint32_t)(draw >> 33) % count;
        size_t at = step < NAME_COUNT ? step : (draw >> 45) % NAME_COUNT;
        /* Cut anew in each step, or the simulator takes late verdicts for false deaths. */
        for (uint32_t other = 0; step >= 10 && other < count; other++) {
            if (other != seed % count) {
                cut(world, (uint32_t)(seed % count), other);
            }
        }
        last[at] = targets[draw >> 62];
        put(world, node, names[at], last[at]);
        world_run(world, 2100); /* the clocks of the nodes differ by up to 2 s */
    }
    world_heal(world);
    world_run(world, 30000);
    world_kill(world, 0);
    world_run(world, 100);
    world_start(world, 0);
    world_run(world, 10000);
    for (size_t i = 0; i < NAME_COUNT; i++) {
        CU_ASSERT(all_have(world, count, names[i], last[i]));
    }
    end(world);
}

static void the_last_edit_wins_across_partitions_and_restarts(void)
{
    for (uint64_t seed = 1; seed <= 8; seed++) {
        edit_in_partitions(seed, 2 + (uint32_t)seed % 4);
    }
}

static void rules_cross_a_mesh_that_relays(void)
{
    edit_in_partitions(9, 40);
}

static void a_saved_rule_does_not_undo_an_old_deletion(void)
{
    struct world *world = start_cluster(
        (struct world_options){.node_count = 2, .seed = 1, .engine = {.forget_after_s = 5}}, 1500);
    struct gv_shared_record saved = {.kind = GV_KIND_MODEL_RULE,
                                     .key = gv_slice_text("a"),
                                     .origin = gv_slice_text("gone"),
                                     .version_ms = world_now(world, 0).wall_ms - 1};
    put(world, 0, "a", NULL);
    world_run(world, 20000);
    CU_ASSERT_EQUAL(gv_gossip_restore_shared(world->nodes[1].engine, &saved, world_now(world, 1)),
                    GV_ESTALE);
    end(world);
}

static void a_clock_that_is_wrong_loses_no_edit(void)
{
    struct world *world = start_cluster((struct world_options){.node_count = 2, .seed = 1}, 1500);
    put(world, 0, "a", "first");
    world_run(world, 25);
    world->nodes[1].skew_ms = -20000;
    put(world, 1, "a", "second");
    world_run(world, 25);
    CU_ASSERT(all_have(world, 2, "a", "second"));
    world->nodes[1].skew_ms = 3 * 24 * 3600 * 1000; /* the peer refuses what is dated so */
    world_run(world, 2000);
    put(world, 1, "a", "third");
    world_run(world, 2000);
    CU_ASSERT(all_have(world, 1, "a", "second"));
    world->nodes[1].skew_ms = 0;
    world_run(world, 10000);
    CU_ASSERT(all_have(world, 2, "a", "third"));
    end(world);
}

static void a_new_node_gets_1024_rules_with_the_longest_names(void)
{
    struct world *world = start_cluster((struct world_options){.node_count = 2, .seed = 1}, 1500);
    char name[256];
    world_kill(world, 1);
    for (int i = 0; i < 1024; i++) {
        (void)snprintf(name, sizeof name, "%0255d", i);
        put(world, 0, name, name);
    }
    world_start(world, 1);
    world_run(world, 5000);
    for (int i = 0; i < 1024; i++) {
        (void)snprintf(name, sizeof name, "%0255d", i);
        CU_ASSERT(all_have(world, 2, name, name));
    }
    end(world);
}

GV_SUITE("scenario/rules", GV_CASE(the_last_edit_wins_across_partitions_and_restarts),
         GV_CASE(rules_cross_a_mesh_that_relays),
         GV_CASE(a_saved_rule_does_not_undo_an_old_deletion),
         GV_CASE(a_clock_that_is_wrong_loses_no_edit),
         GV_CASE(a_new_node_gets_1024_rules_with_the_longest_names))
