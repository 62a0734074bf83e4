/* test_wanted_models.c - the names that wait to be tried as LoRA adapters. */
#include "grapevine/routing/workers/wanted_models.h"
#include "support/suite.h"

static uint64_t add(struct gv_wanted_models *wanted, int number, bool is_urgent)
{
    char name[16];
    (void)snprintf(name, sizeof name, "%d", number);
    return gv_wanted_models_add(wanted, gv_slice_text(name), is_urgent);
}

static void half_of_the_room_is_kept_for_urgent_names(void)
{
    struct gv_wanted_models *wanted = gv_wanted_models_new();
    for (int i = 0; i <= GV_WANTED_MODELS_MAX; i++) {
        CU_ASSERT_EQUAL(add(wanted, i, false) != 0, i < GV_WANTED_MODELS_MAX / 2);
        CU_ASSERT_EQUAL(add(wanted, i, true) != 0, i < GV_WANTED_MODELS_MAX);
    }
    gv_wanted_models_free(wanted);
}

static void a_name_is_taken_once_until_it_is_settled(void)
{
    struct gv_wanted_models *wanted = gv_wanted_models_new();
    char name[GV_WORKER_MODEL_MAX];
    uint64_t first = add(wanted, 1, true);
    uint64_t second = add(wanted, 2, true);
    CU_ASSERT_EQUAL(gv_wanted_models_take(wanted, name), first);
    CU_ASSERT_EQUAL(add(wanted, 1, true), first);
    gv_wanted_models_settle(wanted, first);
    uint64_t again = add(wanted, 1, true);
    CU_ASSERT_FALSE(gv_wanted_models_is_pending(wanted, first));
    CU_ASSERT_EQUAL(gv_wanted_models_take(wanted, name), second);
    CU_ASSERT_STRING_EQUAL(name, "2");
    CU_ASSERT_EQUAL(gv_wanted_models_take(wanted, name), again);
    CU_ASSERT_EQUAL(gv_wanted_models_take(wanted, name), 0);
    memset(name, 'a', sizeof name);
    CU_ASSERT_EQUAL(gv_wanted_models_add(wanted, gv_slice_of(name, sizeof name), true), 0);
    CU_ASSERT_NOT_EQUAL(gv_wanted_models_add(wanted, gv_slice_of(name, sizeof name - 1), true), 0);
    gv_wanted_models_free(wanted);
}

GV_SUITE("routing/wanted_models", GV_CASE(half_of_the_room_is_kept_for_urgent_names),
         GV_CASE(a_name_is_taken_once_until_it_is_settled))
