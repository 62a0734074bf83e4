/* Which options may differ between nodes. */
#include "grapevine/config/option.h"
#include "grapevine/config/scope.h"
#include "support/suite.h"

/* A misspelt name would make a right difference look like a fault, or hide keys that differ. */
static void every_listed_name_is_an_option_of_one_scope_and_no_secret(void)
{
    size_t count = 0;
    for (unsigned scope = 0; scope < GV_SCOPE_COUNT; scope++) {
        struct gv_slice name;
        for (const char *at = gv_option_scope_names(scope); gv_option_next_word(&at, &name);
             count++) {
            const struct gv_option *option = gv_option_find(name);
            CU_ASSERT_TRUE(option != NULL && !option->is_secret &&
                           gv_option_scope(option->name) == scope);
        }
    }
    CU_ASSERT_TRUE(count > 0);
}

static void other_options_should_be_the_same_on_all_nodes(void)
{
    CU_ASSERT_EQUAL(gv_option_scope("policy"), GV_SCOPE_CLUSTER);
    CU_ASSERT_EQUAL(gv_option_scope("of-a-later-version"), GV_SCOPE_CLUSTER);
}

static void order_counts_only_where_the_first_item_wins(void)
{
    CU_ASSERT_TRUE(gv_option_is_unordered("worker-urls"));
    CU_ASSERT_TRUE(gv_option_is_unordered("prefill"));
    CU_ASSERT_FALSE(gv_option_is_unordered("routing-key-headers"));
    CU_ASSERT_FALSE(gv_option_is_unordered("policy"));
}

GV_SUITE("config/scope", GV_CASE(every_listed_name_is_an_option_of_one_scope_and_no_secret),
         GV_CASE(other_options_should_be_the_same_on_all_nodes),
         GV_CASE(order_counts_only_where_the_first_item_wins))
