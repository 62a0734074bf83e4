/*
 * test_text.c - taking lines and words off a text.
 */
#include "grapevine/base/text.h"
#include "support/suite.h"

static void each_separator_ends_one_piece_which_may_be_empty(void)
{
    static const char *const words[] = {"one", "", "two\n", "three", ""};
    struct gv_slice text = gv_slice_text("one  two\n three");
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        CU_ASSERT_TRUE(gv_slice_is(gv_text_take_until(&text, ' '), words[i]));
    }
    text = gv_slice_of(NULL, 0);
    CU_ASSERT_EQUAL(gv_text_take_until(&text, ' ').len, 0);
}

static void a_line_comes_without_its_end(void)
{
    struct gv_slice text = gv_slice_text("a b\nc\n");
    CU_ASSERT_TRUE(gv_slice_is(gv_text_take_line(&text), "a b"));
    CU_ASSERT_TRUE(gv_slice_is(gv_text_take_line(&text), "c"));
    CU_ASSERT_EQUAL(text.len, 0);
}

GV_SUITE("base/text", GV_CASE(each_separator_ends_one_piece_which_may_be_empty),
         GV_CASE(a_line_comes_without_its_end))
