/* test_names.c - the table of rules for model names: limits, circles, and how a split draws. */
#include "grapevine/base/mem.h"
#include "grapevine/base/prng.h"
#include "grapevine/routing/names/names.h"
#include "grapevine/routing/workers/registry.h"
#include "support/suite.h"

#include <stdio.h>
#include <stdlib.h>

#define DRAWS 20000

static const char *const letters[] = {"a", "b", "c", "d", "e", "f", "g", "h", "i", "j"};

static struct gv_names *make(const struct gv_name_rule *rules, uint32_t count)
{
    struct gv_names *names = NULL;
    CU_ASSERT_EQUAL_FATAL(gv_names_new(rules, count, &names), GV_OK);
    return names;
}

static struct gv_name_rule alias(const char *name, const char *target)
{
    return (struct gv_name_rule){.name = name, .target_count = 1, .targets = {{target, 1}}};
}

/* The first letters of the models, in their order. */
static const char *resolved(const struct gv_names *names, const char *name, uint64_t conversation)
{
    static char text[GV_NAMES_CHOICES_MAX + 1];
    struct gv_name_choices choices;
    gv_names_resolve(names, gv_names_find(names, gv_slice_text(name)), conversation, &choices);
    memset(text, 0, sizeof text);
    for (uint32_t i = 0; i < choices.count; i++) {
        text[i] = choices.list[i].model[0];
    }
    return text;
}

static void rules_are_checked_on_both_sides_of_each_limit(void)
{
    char why[GV_NAMES_WHY_BYTES];
    char name[GV_WORKER_MODEL_MAX + 1] = "";
    memset(name, 'n', GV_WORKER_MODEL_MAX);
    const struct gv_name_rule good[] = {
        alias(name + 1, "a"),
        {"x", 2, 0, 0, {{"a", GV_NAMES_WEIGHT_MAX}, {"b", 0}}, {NULL}},
        {"x", 0, 4, GV_NAMES_WAIT_MAX_MS, {{NULL, 0}}, {"a", "b", "c", "d"}},
    };
    const struct gv_name_rule bad[] = {
        alias(name, "a"),
        alias("x", ""),
        alias("x", "a\nb"),
        {.name = "x"},
        {.name = "x", .target_count = GV_NAMES_TARGETS_MAX + 1},
        {.name = "x", .fallback_count = GV_NAMES_FALLBACKS_MAX + 1},
        {"x", 1, 0, 0, {{"a", GV_NAMES_WEIGHT_MAX + 1}}, {NULL}},
        {"x", 1, 0, 0, {{"a", 0}}, {NULL}},
        {"x", 2, 0, 0, {{"a", 1}, {"a", 1}}, {NULL}},
        {"x", 0, 1, GV_NAMES_WAIT_MAX_MS + 1, {{NULL, 0}}, {"a"}},
    };
    for (size_t i = 0; i < sizeof good / sizeof good[0]; i++) {
        CU_ASSERT(gv_name_rule_check(&good[i], why));
    }
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        CU_ASSERT_FALSE(gv_name_rule_check(&bad[i], why));
    }
}

static void a_full_table_finds_each_rule_and_takes_no_more(void)
{
    static struct gv_name_rule rules[GV_NAMES_RULES_MAX + 1];
    static char texts[GV_NAMES_RULES_MAX + 1][8];
    struct gv_names *names;
    for (uint32_t i = 0; i <= GV_NAMES_RULES_MAX; i++) {
        snprintf(texts[i], sizeof texts[i], "%u", i);
        rules[i] = alias(texts[i], "a");
    }
    CU_ASSERT_EQUAL(gv_names_new(rules, GV_NAMES_RULES_MAX + 1, &names), GV_ETOOBIG);
    names = make(rules, GV_NAMES_RULES_MAX);
    for (uint32_t i = 0; i <= GV_NAMES_RULES_MAX; i++) {
        CU_ASSERT_EQUAL(gv_names_find(names, gv_slice_text(texts[i])) != NULL,
                        i < GV_NAMES_RULES_MAX);
    }
    CU_ASSERT_PTR_NULL(gv_names_find(names, gv_slice_of("1\0", 2)));
    gv_names_free(names);
    rules[1] = rules[0];
    CU_ASSERT_EQUAL(gv_names_new(rules, 2, &names), GV_EINVAL);
}

static void a_circle_and_a_long_way_are_named(void)
{
    char why[GV_NAMES_WHY_BYTES];
    const struct gv_name_rule rules[] = {
        alias("a", "b"), alias("b", "c"), alias("c", "d"), alias("d", "e"),
        alias("e", "f"), alias("s", "s"), alias("x", "y"), {"y", 0, 1, 0, {{NULL, 0}}, {"x"}}};
    struct gv_names *names = make(rules, 8);
    CU_ASSERT(gv_names_check(names, "b", why) && gv_names_check(names, "s", why));
    CU_ASSERT_STRING_EQUAL(resolved(names, "b", 0), "f");
    CU_ASSERT_FALSE(gv_names_check(names, "a", why));
    CU_ASSERT_STRING_EQUAL(why, "more than 4 rules in a row: a -> b -> c -> d -> e");
    CU_ASSERT_FALSE(gv_names_check(names, "x", why));
    CU_ASSERT_STRING_EQUAL(why, "a circle: x -> y -> x");
    gv_names_free(names);
}

static void shares_follow_the_weights_and_a_raised_weight_only_attracts(void)
{
    struct gv_prng prng;
    gv_prng_init(&prng, 1);
    for (uint32_t count = 2; count <= GV_NAMES_TARGETS_MAX; count++) {
        struct gv_name_rule rule = {.name = "x", .target_count = count};
        uint32_t sum = 0;
        long got[GV_NAMES_TARGETS_MAX] = {0};
        for (uint32_t i = 0; i < count; i++) {
            uint32_t weight = i == 2 ? 0 : 1 + (uint32_t)(gv_prng_next(&prng) % 100);
            rule.targets[i] = (struct gv_name_target){letters[i], weight};
            sum += weight;
        }
        struct gv_names *before = make(&rule, 1);
        struct gv_name_rule raised = rule;
        raised.targets[1].weight += 50;
        struct gv_names *after = make(&raised, 1);
        int strays = 0;
        for (uint64_t conversation = 0; conversation < DRAWS; conversation++) {
            char side = resolved(before, "x", conversation)[0];
            char next = resolved(after, "x", conversation)[0];
            got[side - 'a'] += 1;
            strays += next != side && next != 'b';
        }
        CU_ASSERT_EQUAL(strays, 0);
        for (uint32_t i = 0; i < count; i++) {
            GV_ASSERT_THAT(labs(got[i] - (long)(DRAWS * rule.targets[i].weight / sum)), <,
                           DRAWS / 100);
        }
        CU_ASSERT_PTR_NULL(strchr(resolved(before, "x", 0), 'c'));
        gv_names_free(before);
        gv_names_free(after);
    }
}

static void a_side_is_followed_by_its_fallback_and_then_by_the_other_sides(void)
{
    const struct gv_name_rule rules[] = {
        {"x", 3, 1, 2000, {{"a", GV_NAMES_WEIGHT_MAX}, {"b", 1}, {"z", 0}}, {"d"}},
        {"a", 0, 1, 1000, {{NULL, 0}}, {"c"}}};
    struct gv_names *names = make(rules, 2);
    struct gv_name_choices choices;
    CU_ASSERT_STRING_EQUAL(resolved(names, "x", 1), "acbd");
    gv_names_reach(names, gv_names_find(names, gv_slice_text("x")), &choices);
    CU_ASSERT_EQUAL_FATAL(choices.count, 5);
    CU_ASSERT_EQUAL(choices.list[1].wait_ms, 1000);
    CU_ASSERT_EQUAL(choices.list[2].wait_ms, 0);
    CU_ASSERT(choices.list[3].is_idle && !choices.list[4].is_idle);
    CU_ASSERT_EQUAL(choices.list[4].wait_ms, 2000);
    CU_ASSERT_EQUAL(choices.list[4].relieves_from, 0);
    gv_names_free(names);
}

static bool is_among(const void *allowed, const char *model)
{
    return strchr(allowed, model[0]) != NULL;
}

static void a_model_that_is_not_allowed_is_left_out_with_its_fallbacks(void)
{
    const struct gv_name_rule rules[] = {
        {"x", 2, 1, 0, {{"a", GV_NAMES_WEIGHT_MAX}, {"b", 1}}, {"d"}},
        {"a", 0, 2, 0, {{NULL, 0}}, {"c", "b"}},
        {"d", 0, 1, 0, {{NULL, 0}}, {"e"}}};
    static const char *const cases[][2] = {
        {"abcde", "acbde"}, {"bcde", "bde"}, {"ae", "ae"}, {"cde", ""}, {"", ""}};
    struct gv_names *names = make(rules, 3);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct gv_names_query query = {.conversation = 1, .allows = is_among, .owner = cases[i][0]};
        struct gv_name_choices choices;
        char text[GV_NAMES_CHOICES_MAX + 1] = "";
        gv_names_select(names, gv_names_find(names, gv_slice_text("x")), query, &choices);
        for (uint32_t at = 0; at < choices.count; at++) {
            text[at] = choices.list[at].model[0];
        }
        CU_ASSERT_STRING_EQUAL(text, cases[i][1]);
    }
    gv_names_free(names);
}

static void tangled_rules_resolve_alike_in_any_order(void)
{
    for (uint64_t seed = 1; seed <= 300; seed++) {
        struct gv_prng prng;
        struct gv_name_rule rules[2][8];
        gv_prng_init(&prng, seed);
        for (uint32_t i = 0; i < 8; i++) {
            uint32_t first = (uint32_t)(gv_prng_next(&prng) % 10);
            uint32_t count = 1 + (uint32_t)(gv_prng_next(&prng) % GV_NAMES_TARGETS_MAX);
            rules[0][i] =
                (struct gv_name_rule){letters[i], count, 1, i, {{NULL, 0}}, {letters[9 - first]}};
            rules[1][7 - i] = rules[0][i];
            for (uint32_t k = 0; k < count; k++) {
                rules[0][i].targets[k] = (struct gv_name_target){letters[(first + k) % 10], k + 1};
                rules[1][7 - i].targets[count - 1 - k] = rules[0][i].targets[k];
            }
        }
        struct gv_names *names[2] = {make(rules[0], 8), make(rules[1], 8)};
        char first[GV_NAMES_CHOICES_MAX + 1];
        memcpy(first, resolved(names[0], "a", seed), sizeof first);
        CU_ASSERT_STRING_EQUAL(first, resolved(names[1], "a", seed));
        gv_names_free(names[0]);
        gv_names_free(names[1]);
    }
}

static void a_view_keeps_its_rules_while_the_registry_changes(void)
{
    size_t used = gv_mem_used(GV_MEM_REGISTRY);
    struct gv_registry *registry;
    const struct gv_registry_view *views[6];
    CU_ASSERT_EQUAL_FATAL(gv_registry_new(&registry), GV_OK);
    for (size_t i = 0; i < 6; i++) {
        struct gv_name_rule rule = alias("x", letters[i]);
        struct gv_worker worker = {.url = "http://w", .priority = (int32_t)i};
        CU_ASSERT_EQUAL(gv_registry_set_names(registry, make(&rule, 1)), GV_OK);
        const struct gv_registry_view *held = gv_registry_acquire(registry);
        CU_ASSERT_EQUAL(gv_registry_put(registry, &worker), GV_OK);
        gv_registry_release(registry, held);
        views[i] = gv_registry_acquire(registry);
    }
    for (size_t i = 0; i < 6; i++) {
        CU_ASSERT_STRING_EQUAL(resolved(views[i]->names, "x", 0), letters[i]);
        gv_registry_release(registry, views[i]);
    }
    gv_registry_free(registry);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_REGISTRY), used);
}

static void the_longest_pattern_matches_up_to_the_longest_name(void)
{
    const struct gv_name_rule rules[] = {alias("*", "a"), alias("x-*", "b"), alias("x-y*", "c"),
                                         alias("x*y", "d")};
    static const char *const matches[][2] = {
        {"x", "*"}, {"x-", "x-*"}, {"x-y", "x-y*"}, {"x-yz", "x-y*"}, {"xzy", "*"}};
    struct gv_names *names = make(rules, 4);
    for (size_t i = 0; i < sizeof matches / sizeof matches[0]; i++) {
        CU_ASSERT_STRING_EQUAL(gv_names_find_pattern(names, gv_slice_text(matches[i][0]))->name,
                               matches[i][1]);
    }
    char name[GV_WORKER_MODEL_MAX];
    memset(name, 'n', sizeof name);
    CU_ASSERT_PTR_NOT_NULL(gv_names_find_pattern(names, gv_slice_of(name, sizeof name - 1)));
    CU_ASSERT_PTR_NULL(gv_names_find_pattern(names, gv_slice_of(name, sizeof name)));
    CU_ASSERT_PTR_NULL(gv_names_find_pattern(names, gv_slice_of("x\0y", 3)));
    CU_ASSERT_PTR_NULL(gv_names_find_pattern(names, gv_slice_text("")));
    CU_ASSERT_STRING_EQUAL(resolved(names, "x-*", 0), "b"); /* a target is not matched */
    gv_names_free(names);
}

GV_SUITE("routing/names", GV_CASE(rules_are_checked_on_both_sides_of_each_limit),
         GV_CASE(a_full_table_finds_each_rule_and_takes_no_more),
         GV_CASE(the_longest_pattern_matches_up_to_the_longest_name),
         GV_CASE(a_circle_and_a_long_way_are_named),
         GV_CASE(shares_follow_the_weights_and_a_raised_weight_only_attracts),
         GV_CASE(a_side_is_followed_by_its_fallback_and_then_by_the_other_sides),
         GV_CASE(a_model_that_is_not_allowed_is_left_out_with_its_fallbacks),
         GV_CASE(tangled_rules_resolve_alike_in_any_order),
         GV_CASE(a_view_keeps_its_rules_while_the_registry_changes))
