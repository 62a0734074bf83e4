/*
 * Selectors of engines, as SMG takes them at /v1/rl/engine.
 */
#include "admin/api/selector.h"
#include "grapevine/base/prng.h"
#include "support/suite.h"

#include <stdio.h>
#include <string.h>

static struct gv_selector_result match(const char *selector)
{
    json_t *labels = json_pack("{s:s, s:s, s:s, s:s}", "engine", "sglang", "url", "http://a:1@0",
                               "rl.note", "a \"b\", (c\\)", "index", "");
    struct gv_selector_result result = gv_selector_match(selector, labels);
    json_decref(labels);
    CU_ASSERT_EQUAL(gv_selector_match(selector, NULL).offset, result.offset);
    return result;
}

static void all_terms_must_hold_and_an_absent_key_differs_from_every_value(void)
{
    static const struct {
        const char *selector;
        bool matches;
    } rows[] = {
        {"engine=sglang", true},
        {"engine=sglan", false},
        {"engine=sglangs", false},
        {" engine = \"sglang\" , url=http://a:1@0 ", true},
        {"engine=\"sglan\"", false},
        {"engine=\"sglangs\"", false},
        {"engine=vllm,url=http://a:1@0", false},
        {"engine!=vllm", true},
        {"engine!=sglang", false},
        {"engine in (vllm, sglang,x)", true},
        {"engine in(vllm)", false},
        {"engine notin (vllm),engine in (sglang)", true},
        {"engine notin (vllm,sglang)", false},
        {"role=ref", false},
        {"role=\"\"", false},
        {"role!=ref", true},
        {"role in (ref)", false},
        {"role notin (ref)", true},
        {"index=\"\"", true},
        {"rl.note=\"a \\\"b\\\", (c\\\\)\"", true},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct gv_selector_result result = match(rows[i].selector);
        CU_ASSERT_PTR_NULL(result.expected);
        CU_ASSERT_EQUAL(result.matches, rows[i].matches);
    }
}

static void a_malformed_selector_matches_nothing_and_has_the_place_of_its_error(void)
{
    static const struct {
        const char *selector;
        size_t offset;
    } rows[] = {
        {"", 0},
        {"engine", 6},
        {"engine==sglang", 7},
        {"engine=", 7},
        {"role!=", 6},
        {"engine=sglang,", 14},
        {"engine=sglang x", 14},
        {"a in b", 5},
        {"a notin ()", 9},
        {"a notin (b", 10},
        {"a!=\"b", 5},
        {"a!=\"\\", 4},
        {"a!=\"\\n\"", 4},
        {"=b", 0},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct gv_selector_result result = match(rows[i].selector);
        CU_ASSERT_FALSE(result.matches);
        CU_ASSERT_PTR_NOT_NULL(result.expected);
        CU_ASSERT_EQUAL(result.offset, rows[i].offset);
    }
}

static void the_longest_selector_may_be_one_key(void)
{
    static char selector[GV_SELECTOR_BYTES];
    memset(selector, 'k', sizeof selector - 1);
    CU_ASSERT_EQUAL(match(selector).offset, sizeof selector - 1);
}

static void any_text_is_read_within_its_bounds(void)
{
    static const char *const pieces[] = {"engine", "sglang", "=", "!=", " ",  "in",  "notin",
                                         "(",      ")",      ",", "\"", "\\", "\xff"};
    struct gv_prng prng;
    gv_prng_init(&prng, 1);
    for (int round = 0; round < 20000; round++) {
        char selector[128] = "";
        size_t len = 0;
        for (uint64_t left = gv_prng_next(&prng) % 12; left > 0; left--) {
            len +=
                (size_t)snprintf(selector + len, sizeof selector - len, "%s",
                                 pieces[gv_prng_next(&prng) % (sizeof pieces / sizeof pieces[0])]);
        }
        struct gv_selector_result result = match(selector);
        if (result.expected == NULL) {
            CU_ASSERT_EQUAL(result.offset, len);
        } else {
            GV_ASSERT_THAT(result.offset, <=, len);
            CU_ASSERT_FALSE(result.matches);
        }
    }
}

GV_SUITE("admin/selector", GV_CASE(any_text_is_read_within_its_bounds),
         GV_CASE(all_terms_must_hold_and_an_absent_key_differs_from_every_value),
         GV_CASE(a_malformed_selector_matches_nothing_and_has_the_place_of_its_error),
         GV_CASE(the_longest_selector_may_be_one_key))
