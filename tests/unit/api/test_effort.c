/*
 * test_effort.c - which bodies are quick to read.
 */
#include "grapevine/api/effort.h"
#include "support/suite.h"

#include <stdlib.h>

/* Of a body that repeats `piece`. It has no spare byte, so that a sanitizer sees a read behind it.
 */
static bool is_low(const char *piece, size_t len)
{
    size_t piece_len = strlen(piece);
    char *body = malloc(len);
    CU_ASSERT_PTR_NOT_NULL_FATAL(body);
    for (size_t i = 0; i < len; i++) {
        body[i] = piece[i % piece_len];
    }
    bool result = gv_effort_is_low(gv_slice_of(body, len));
    free(body);
    return result;
}

static void text_is_quick_up_to_the_limit_of_bytes(void)
{
    CU_ASSERT(gv_effort_is_low(gv_slice_of(NULL, 0)));
    CU_ASSERT(is_low("words, ", 2 * GV_EFFORT_LOW_ITEMS + 1));
    CU_ASSERT(is_low("words, ", GV_EFFORT_LOW_BYTES));
    CU_ASSERT(is_low("\\tprint(\\\"a\\\")\\n", GV_EFFORT_LOW_BYTES));
    CU_ASSERT_FALSE(is_low("words, ", GV_EFFORT_LOW_BYTES + 1));
}

static void many_items_of_any_kind_are_slow(void)
{
    static const char *const items[] = {"12345, ", "12345,", "\\u4f60", "word\""};
    for (size_t i = 0; i < sizeof items / sizeof items[0]; i++) {
        size_t limit = GV_EFFORT_LOW_ITEMS * strlen(items[i]);
        CU_ASSERT(is_low(items[i], limit - limit / 10));
        CU_ASSERT_FALSE(is_low(items[i], limit + limit / 10));
    }
}

GV_SUITE("api/effort", GV_CASE(text_is_quick_up_to_the_limit_of_bytes),
         GV_CASE(many_items_of_any_kind_are_slow))
