/* Which options may differ between nodes. */
#include "grapevine/config/option.h"
#include "grapevine/config/scope.h"
#include "support/suite.h"

/* A misspelt name would make a right difference look like a fault, or hide keys that differ. */
static void an_option_has_the_scope_of_its_row_and_no_secret_may_differ(void)
{
    size_t count = 0;
    size_t option_count;
    const struct gv_option *table = gv_option_table(&option_count);
    for (size_t i = 0; i < option_count; i++) {
        CU_ASSERT_EQUAL(gv_option_scope(table[i].name), table[i].scope);
        if (table[i].scope != GV_SCOPE_CLUSTER) {
            CU_ASSERT_FALSE(table[i].is_secret);
            count += 1;
        }
    }
    GV_ASSERT_THAT(count, >, 0);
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

GV_SUITE("config/scope", GV_CASE(an_option_has_the_scope_of_its_row_and_no_secret_may_differ),
         GV_CASE(other_options_should_be_the_same_on_all_nodes),
         GV_CASE(order_counts_only_where_the_first_item_wins))
