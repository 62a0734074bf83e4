/* test_list_walk.c - a walk in slices sees each element once, while the list changes. */
#include "proxy/list_walk.h"
#include "support/suite.h"

static struct gv_list list;
static struct gv_list elements[4];
static struct gv_list_walk walk;

static void start(size_t count)
{
    gv_list_init(&list);
    for (size_t i = 0; i < count; i++) {
        gv_list_init(&elements[i]);
        gv_list_add(&list, &elements[i]);
    }
    gv_list_walk_start(&walk, &list);
}

static void both_neighbours_of_the_position_may_be_removed(void)
{
    start(4);
    CU_ASSERT_PTR_EQUAL(gv_list_walk_next(&walk), &elements[0]);
    gv_list_remove(&elements[0]);
    gv_list_remove(&elements[1]);
    CU_ASSERT_PTR_EQUAL(gv_list_walk_next(&walk), &elements[2]);
    CU_ASSERT_PTR_EQUAL(gv_list_walk_next(&walk), &elements[3]);
    gv_list_add(&list, &elements[0]);
    CU_ASSERT_PTR_EQUAL(gv_list_walk_next(&walk), &elements[0]);
    CU_ASSERT_PTR_NULL(gv_list_walk_next(&walk));
}

static void a_walk_leaves_nothing_in_the_list(void)
{
    start(0);
    CU_ASSERT_PTR_NULL(gv_list_walk_next(&walk));
    CU_ASSERT_TRUE(gv_list_is_empty(&list));
    start(1);
    gv_list_walk_stop(&walk);
    CU_ASSERT_PTR_EQUAL(gv_list_first(&list), &elements[0]);
}

GV_SUITE("proxy/list_walk", GV_CASE(both_neighbours_of_the_position_may_be_removed),
         GV_CASE(a_walk_leaves_nothing_in_the_list))
