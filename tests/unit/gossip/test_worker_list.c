/*
 * Lists of workers as they arrive from another node: their order, their limit, and nonsense.
 */
#include "fixture.h"

#include "grapevine/gossip/worker_lists.h"

#define URL "http://w:1"

static uint64_t hashes[GV_WORKER_LIST_MAX + 1];
static uint32_t descriptions[GV_WORKER_LIST_MAX + 1];

/* Node b sends the first of `hashes` and `descriptions`. false: the list is refused. */
static bool deliver_list(uint64_t version, size_t hash_count, size_t description_count)
{
    uint64_t before = refused();
    Mesh__WorkerList list = MESH__WORKER_LIST__INIT;
    list.version = version;
    list.hashes = hashes;
    list.n_hashes = hash_count;
    list.descriptions = descriptions;
    list.n_descriptions = description_count;
    send_node_record(1, version, gv_peer_node_record(GV_KIND_WORKER_LIST, "", &list));
    return refused() == before;
}

static void newest_list_of_a_node_counts_in_any_order(void)
{
    begin();
    connect_peer("b", 2, 22, 1);
    hashes[0] = gv_worker_list_key(gv_slice_text(URL)).worker;
    descriptions[0] = 1;
    CU_ASSERT_TRUE(deliver_list(2, 1, 1));
    CU_ASSERT_TRUE(deliver_list(1, 0, 0));
    CU_ASSERT_TRUE(gv_gossip_may_list(here, "b", gv_slice_text(URL "@3")));
    CU_ASSERT_TRUE(deliver_list(3, 0, 0));
    CU_ASSERT_FALSE(gv_gossip_may_list(here, "b", gv_slice_text(URL "@3")));
    end();
}

static void list_that_is_too_long_uneven_or_unsorted_is_refused(void)
{
    begin();
    connect_peer("b", 2, 22, 1);
    for (uint32_t i = 0; i <= GV_WORKER_LIST_MAX; i++) {
        hashes[i] = i;
    }
    CU_ASSERT_TRUE(deliver_list(1, GV_WORKER_LIST_MAX, GV_WORKER_LIST_MAX));
    CU_ASSERT_FALSE(deliver_list(2, GV_WORKER_LIST_MAX + 1, GV_WORKER_LIST_MAX + 1));
    CU_ASSERT_FALSE(deliver_list(2, 2, 1));
    hashes[0] = 2;
    CU_ASSERT_FALSE(deliver_list(2, 2, 2));
    end();
}

GV_SUITE("gossip/worker_list", GV_CASE(newest_list_of_a_node_counts_in_any_order),
         GV_CASE(list_that_is_too_long_uneven_or_unsorted_is_refused))
