/*
 * The rules by which the lists of all nodes make the workers of the cluster, in virtual time.
 */
#include "cluster.h"
#include "grapevine/base/assert.h"
#include "grapevine/gossip/worker_lists.h"
#include "vinesim/world/lists.h"

#include <stdio.h>

#define SETTLE_MS 30000
#define NODES     3
#define SOON_MS   (GV_RECONCILE_BACKUP_MS + LISTS_SPREAD_MS)
#define LONG_MS   (4 * SETTLE_MS)

static struct world *world;
static struct lists *lists;

/* `listers` has a letter for each node: a digit lists worker 0 under that description, '-' does
 * not list it, and 'o' is a node whose list is missing. */
static void configure(const char *listers)
{
    for (uint32_t i = 0; i < NODES; i++) {
        bool is_digit = listers[i] >= '1' && listers[i] <= '9';
        lists_of(lists, i)->descriptions[0] = is_digit ? (uint32_t)(listers[i] - '0') : 0;
        lists_of(lists, i)->is_listless = listers[i] == 'o';
    }
}

static void begin(const char *listers)
{
    world = world_new(&(struct world_options){.node_count = NODES, .seed = 1});
    GV_ASSERT(world != NULL);
    lists = lists_new(world, SETTLE_MS);
    GV_ASSERT(lists != NULL);
    configure(listers);
    world_start_all(world);
    lists_run(lists, LISTS_STEADY_MS);
}

/* What each node has of worker 0 after `ms`: the description, '0' for none, '-' if the worker is
 * missing, 'x' if the node is down. */
static const char *after(uint64_t ms)
{
    static char text[NODES + 1];
    lists_run(lists, ms);
    for (uint32_t i = 0; i < NODES; i++) {
        const struct gv_shared_record *record =
            world_is_up(world, i) ? lists_record(lists, i, 0) : NULL;
        text[i] = "0123456789-x"[record != NULL          ? record->worker->listed_as
                                 : world_is_up(world, i) ? 10
                                                         : 11];
    }
    return text;
}

static uint32_t losses(void)
{
    return lists_losses(lists, 0) + lists_losses(lists, 1) + lists_losses(lists, 2);
}

enum {
    DELETED = 1,
    BY_OPERATOR = 2,
    LISTED = 4 /* under description 1 */
};

static void write_at(uint32_t i, const char *suffix, uint32_t flags)
{
    char url[64];
    (void)snprintf(url, sizeof url, "%s%s", world_worker_url(0), suffix);
    Mesh__Worker worker = MESH__WORKER__INIT;
    worker.by_operator = (flags & BY_OPERATOR) != 0;
    worker.listed_as = (flags & LISTED) != 0;
    struct gv_shared_record record = {.kind = GV_KIND_WORKER,
                                      .key = gv_slice_text(url),
                                      .deleted = (flags & DELETED) != 0,
                                      .worker = &worker};
    CU_ASSERT_EQUAL(gv_gossip_put_shared(world->nodes[i].engine, &record, world_now(world, i)),
                    GV_OK);
    world_settle(world, i);
}

static void restart(uint32_t i, uint64_t down_ms, const char *listers)
{
    world_leave(world, i);
    lists_run(lists, down_ms);
    configure(listers);
    world_start(world, i);
}

static void isolate(uint32_t i)
{
    for (uint32_t j = 0; j < NODES; j++) {
        world_block(world, i, j, i != j);
        world_block(world, j, i, i != j);
    }
}

static void worker_goes_when_the_last_node_takes_it_off_its_list(void)
{
    begin("111");
    configure("-1-");
    CU_ASSERT_STRING_EQUAL(after(LONG_MS), "111");
    CU_ASSERT_EQUAL(losses(), 0);
    configure("---");
    CU_ASSERT_STRING_EQUAL(after(2 * GV_RECONCILE_EVERY_MS), "---");
    end(world);
}

static void rolling_restart_completes_a_change(void)
{
    begin("111");
    restart(0, 1000, "-11");
    CU_ASSERT_STRING_EQUAL(after(SOON_MS), "111");
    restart(1, 1000, "--1");
    CU_ASSERT_STRING_EQUAL(after(SOON_MS), "111");
    restart(2, 1000, "---");
    CU_ASSERT_STRING_EQUAL(after(SOON_MS), "---");
    end(world);
}

static void orphan_stays_for_the_settle_time(void)
{
    begin("1--");
    restart(0, SETTLE_MS - 1000, "1--");
    CU_ASSERT_STRING_EQUAL(after(LONG_MS), "111");
    CU_ASSERT_EQUAL(losses(), 0);
    world_leave(world, 0);
    CU_ASSERT_STRING_EQUAL(after(SETTLE_MS - 1000), "x11");
    CU_ASSERT_STRING_EQUAL(after(1000 + SOON_MS), "x--");
    end(world);
}

static void node_whose_source_is_silent_after_a_restart_withdraws_nothing(void)
{
    begin("1--");
    lists_of(lists, 0)->silent_sources = 1;
    restart(0, 1000, "---");
    CU_ASSERT_STRING_EQUAL(after(LONG_MS), "111");
    lists_of(lists, 0)->silent_sources = 0;
    CU_ASSERT_STRING_EQUAL(after(SOON_MS), "---");
    end(world);
}

static void deletion_by_a_node_that_was_cut_off_reaches_nobody(void)
{
    begin("1--");
    isolate(2);
    CU_ASSERT_STRING_EQUAL(after(LONG_MS), "11-");
    world_heal(world);
    CU_ASSERT_STRING_EQUAL(after(LISTS_STEADY_MS), "111");
    CU_ASSERT_EQUAL(lists_losses(lists, 0) + lists_losses(lists, 1), 0);
    end(world);
}

static void description_changes_when_more_nodes_have_the_new_one(void)
{
    begin("111");
    configure("211");
    CU_ASSERT_STRING_EQUAL(after(LONG_MS), "111");
    restart(0, 1000, "911"); /* its first record loses, whatever the description */
    for (int i = 0; i < 100; i++) {
        CU_ASSERT_STRING_EQUAL(after(20) + 1, "11");
    }
    configure("22-");
    CU_ASSERT_STRING_EQUAL(after(SOON_MS), "222");
    configure("23-");
    CU_ASSERT_STRING_EQUAL(after(LONG_MS), "222");
    lists_of(lists, 0)->silent_sources = 1;
    CU_ASSERT_STRING_EQUAL(after(SOON_MS), "333");
    CU_ASSERT_EQUAL(losses(), 0);
    end(world);
}

static void deletion_by_an_operator_holds_for_the_settle_time(void)
{
    begin("11-");
    write_at(2, "", DELETED | BY_OPERATOR);
    CU_ASSERT_STRING_EQUAL(after(SETTLE_MS - 3000), "---");
    CU_ASSERT_STRING_EQUAL(after(3000 + SOON_MS), "111");
    end(world);
}

static void worker_of_an_operator_needs_no_list(void)
{
    begin("---");
    write_at(0, "", BY_OPERATOR);
    CU_ASSERT_STRING_EQUAL(after(SOON_MS), "000");
    configure("111");
    CU_ASSERT_STRING_EQUAL(after(LONG_MS), "000");
    configure("---");
    CU_ASSERT_STRING_EQUAL(after(LONG_MS), "000");
    end(world);
}

static void ranks_are_listed_with_their_engine(void)
{
    begin("11-");
    write_at(2, "@0", LISTED);
    write_at(2, "@1", LISTED);
    write_at(2, "", DELETED);
    CU_ASSERT_STRING_EQUAL(after(LONG_MS), "111");
    CU_ASSERT(gv_slice_is(lists_record(lists, 0, 0)->key, "http://w0:8000@0"));
    configure("---");
    CU_ASSERT_STRING_EQUAL(after(SOON_MS), "---");
    end(world);
}

static void node_without_a_list_may_list_anything(void)
{
    begin("11o");
    configure("--o");
    CU_ASSERT_STRING_EQUAL(after(LONG_MS), "111");
    restart(2, 1000, "---");
    CU_ASSERT_STRING_EQUAL(after(LONG_MS), "---");
    end(world);
}

static void worker_of_a_node_without_a_list_outlasts_its_restart(void)
{
    begin("--o");
    write_at(2, "", 0);
    CU_ASSERT_STRING_EQUAL(after(LONG_MS), "000");
    restart(2, SETTLE_MS - 1000, "--1");
    CU_ASSERT_STRING_EQUAL(after(LONG_MS), "111");
    CU_ASSERT_EQUAL(losses(), 0);
    end(world);
}

static void full_list_reaches_all_nodes_and_takes_no_more(void)
{
    char url[64];
    begin("---");
    struct gv_gossip *engine = world->nodes[0].engine;
    for (uint32_t i = 0; i <= GV_WORKER_LIST_MAX; i++) {
        (void)snprintf(url, sizeof url, "http://many:%u", i);
        CU_ASSERT_EQUAL(gv_gossip_list_worker(engine, gv_slice_text(url), 1),
                        i < GV_WORKER_LIST_MAX ? GV_OK : GV_EFULL);
    }
    gv_gossip_publish_list(engine, 0);
    lists_run(lists, LISTS_SPREAD_MS);
    CU_ASSERT_FALSE(gv_gossip_may_list(world->nodes[2].engine, "n00", gv_slice_text(url)));
    for (uint32_t i = 0; i < GV_WORKER_LIST_MAX; i++) {
        (void)snprintf(url, sizeof url, "http://many:%u", i);
        CU_ASSERT(gv_gossip_may_list(world->nodes[2].engine, "n00", gv_slice_text(url)));
    }
    end(world);
}

GV_SUITE("scenario/worker_lists", GV_CASE(worker_goes_when_the_last_node_takes_it_off_its_list),
         GV_CASE(rolling_restart_completes_a_change), GV_CASE(orphan_stays_for_the_settle_time),
         GV_CASE(node_whose_source_is_silent_after_a_restart_withdraws_nothing),
         GV_CASE(deletion_by_a_node_that_was_cut_off_reaches_nobody),
         GV_CASE(description_changes_when_more_nodes_have_the_new_one),
         GV_CASE(deletion_by_an_operator_holds_for_the_settle_time),
         GV_CASE(worker_of_an_operator_needs_no_list), GV_CASE(ranks_are_listed_with_their_engine),
         GV_CASE(node_without_a_list_may_list_anything),
         GV_CASE(worker_of_a_node_without_a_list_outlasts_its_restart),
         GV_CASE(full_list_reaches_all_nodes_and_takes_no_more))
