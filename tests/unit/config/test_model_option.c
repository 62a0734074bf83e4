/* test_model_option.c - the options that give aliases, splits and fallbacks. */
#include "grapevine/config/model_option.h"
#include "run.h"

static void names_keep_their_slashes_colons_and_dots(void)
{
    struct gv_model_option option;
    CU_ASSERT_FATAL(gv_model_option_parse(gv_slice_text("a/b:1.5=c/d:8:90"), true, &option));
    CU_ASSERT(gv_slice_is(option.name, "a/b:1.5") && gv_slice_is(option.target, "c/d:8"));
    CU_ASSERT_EQUAL(option.weight, 90);
    CU_ASSERT_FATAL(gv_model_option_parse(gv_slice_text("a=llama:8"), false, &option));
    CU_ASSERT(gv_slice_is(option.target, "llama:8"));
}

static void names_and_weights_have_limits(void)
{
    struct gv_model_option option;
    char text[600];
    for (int len = 255; len <= 256; len++) {
        (void)snprintf(text, sizeof text, "%0*d=b", len, 1);
        CU_ASSERT_EQUAL(gv_model_option_parse(gv_slice_text(text), false, &option), len == 255);
        (void)snprintf(text, sizeof text, "a=%0*d:0", len, 1);
        CU_ASSERT_EQUAL(gv_model_option_parse(gv_slice_text(text), true, &option), len == 255);
    }
    CU_ASSERT(gv_model_option_parse(gv_slice_text("a=b:1000000"), true, &option));
    static const char *const sides[] = {
        "a", "=b:1", "a=:1", "a=b", "a=b:", "a=b:-1", "a=b:0.5", "a=b:1000001", "a=b:4294967297"};
    for (size_t i = 0; i < sizeof sides / sizeof sides[0]; i++) {
        refuses(FLAGS("--model-split", sides[i]), "is not NAME=TARGET:WEIGHT");
    }
    refuses(FLAGS("--model-alias", "a="), "--model-alias: 'a=' is not NAME=TARGET");
    refuses(FLAGS("--model-fallback", "a"), "--model-fallback: 'a' is not NAME=TARGET");
}

static void rules_come_from_flags_the_file_and_the_environment(void)
{
    struct run run;
    load(&run,
         FLAGS("--model-alias", "a=m", "--model-alias", "b=m", "--config",
               write_file("model_split: [\"c=m:90\", \"c=n:10\"]\n")),
         FLAGS("GRAPEVINE_MODEL_FALLBACK=m=n"));
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_EQUAL(run.config.model_aliases.count, 2);
    CU_ASSERT_EQUAL(run.config.model_splits.count, 2);
    CU_ASSERT_EQUAL(run.config.model_fallbacks.count, 1);
    done(&run);
    (void)unlink(path);
}

static void rules_that_cannot_hold_refuse_the_start(void)
{
    refuses(FLAGS("--model-alias", "a=b", "--model-split", "b=m:1", "b=a:1"), "a -> b -> a");
    refuses(FLAGS("--model-alias", "a=m", "a=n"), "'a=n' has a name that is an alias");
    refuses(FLAGS("--model-alias", "a=m", "--model-split", "a=n:1"), "is an alias");
    refuses(FLAGS("--model-fallback", "a=1,a=2,a=3,a=4,a=5"), "'a=5' is one fallback too many");
    refuses(FLAGS("--model-split", "a=1:1,a=2:1,a=3:1,a=4:1,a=5:1,a=6:1,a=7:1,a=8:1,a=9:1"),
            "'a=9:1' is one side too many");
    static char list[(GV_NAMES_RULES_MAX + 1) * 10];
    size_t len = 0;
    for (unsigned i = 0; i <= GV_NAMES_RULES_MAX; i++) {
        len += (size_t)snprintf(list + len, sizeof list - len, "a%u=m,", i);
    }
    refuses(FLAGS("--model-alias", list), "'a1024=m' is one name too many");
}

GV_SUITE("config/model_option", GV_CASE(names_keep_their_slashes_colons_and_dots),
         GV_CASE(names_and_weights_have_limits), GV_CASE(rules_that_cannot_hold_refuse_the_start),
         GV_CASE(rules_come_from_flags_the_file_and_the_environment))
