/*
 * test_lab_searches.c - the searches for saturation and for a TTFT limit, the named
 * workloads, and their command lines. No case depends on how well the default policy does.
 */
#include "replay/lab/capacity.h"
#include "sim/lab_command.h"
#include "sim/lab_fixture.h"
#include <stdlib.h>
#include <unistd.h>

#define SMALL "--agents coding --routers 1 --users 4 --seconds 20 "

/* Each engine runs four requests at once, which take 1 s each. */
static void use_slots(uint32_t engines, uint32_t users)
{
    struct session_shape *shape = &options.agents.source.shape;
    init_coding(users, 1, 20, 60);
    options.engines = engines;
    options.sweep_ms = LAB_SWEEP_QUICK_MS;
    options.engine.step_us = 25000;
    options.engine.per_running_us = options.engine.prefill_us_per_token = 0;
    options.engine.max_running = 4;
    shape->shared_tokens = 0;
    shape->first_tokens = shape->turns = (struct spread){1, 1, 0};
    shape->pause_s = (struct spread){0, 0, 0};
}

static void saturation_is_where_the_slots_fill_wherever_the_search_begins(void)
{
    double found = 0;
    for (uint32_t engines = 1; engines <= 2; engines++) {
        use_slots(engines, engines == 1 ? 40 : 1);
        CU_ASSERT(capacity_find_saturation(&options, NULL, &found));
        CU_ASSERT_DOUBLE_EQUAL(found / engines, 4, 0.4);
    }
    use_slots(1, 1);
    options.agents.visitors_per_s = 10;
    CU_ASSERT(capacity_find_saturation(&options, NULL, &found));
    CU_ASSERT_DOUBLE_EQUAL(found, 4, 0.8);
}

static void the_load_within_a_ttft_limit_is_the_last_that_keeps_it(void)
{
    struct lab_contender contender;
    struct capacity capacity;
    CU_ASSERT_TRUE_FATAL(lab_contender_parse("round_robin@1", &contender));
    for (uint32_t users = 1; users <= 25; users *= 5) {
        use_slots(1, users);
        options.agents.ramp_s = 0;
        CU_ASSERT(capacity_find(&options, &contender, 2.2, &capacity));
        CU_ASSERT_EQUAL(capacity.intensity, 12);
        CU_ASSERT_FALSE(capacity.is_lower_bound);
    }
    use_slots(1, 1);
    CU_ASSERT(capacity_find(&options, &contender, 0.01, &capacity));
    CU_ASSERT_EQUAL(capacity.intensity, 0);
    CU_ASSERT(capacity_find(&options, &contender, 1000, &capacity));
    CU_ASSERT_EQUAL(capacity.intensity, CAPACITY_RANGE);
    CU_ASSERT(capacity.is_lower_bound);
}

/* ---- the command line ---- */

static uint32_t count_lines(const char *name)
{
    uint32_t count = 0;
    FILE *file = fopen(name, "r");
    GV_ASSERT(file != NULL);
    for (int byte = fgetc(file); byte != EOF; byte = fgetc(file)) {
        count += byte == '\n';
    }
    (void)fclose(file);
    return count;
}

#define FEW_SLOTS                                                                                  \
    "--workload prefix-repetition --engines 1 --slots 2 --visitors 2 --seconds 60 --contenders "   \
    "random@1 "

static void a_search_keeps_its_runs_but_only_for_the_same_load(void)
{
    static char first[sizeof printed];
    char name[] = "/tmp/grapevine-kept-XXXXXX";
    (void)close(mkstemp(name));
    CU_ASSERT_EQUAL(lab(FEW_SLOTS "--saturation 1 --keep", name), 0);
    memcpy(first, printed, sizeof first);
    uint32_t count = count_lines(name);
    GV_ASSERT_THAT(count, >, 0);
    CU_ASSERT_EQUAL(lab(FEW_SLOTS "--saturation 1 --keep", name), 0);
    CU_ASSERT_STRING_EQUAL(printed, first);
    CU_ASSERT_EQUAL(count_lines(name), count);
    CU_ASSERT_EQUAL(lab(FEW_SLOTS "--saturation 1 --slots 3 --keep", name), 0);
    GV_ASSERT_THAT(count_lines(name), >, count);
    (void)unlink(name);
}

static double number_behind(const char *text)
{
    const char *at = strstr(printed, text);
    return at != NULL ? strtod(at + strlen(text), NULL) : NAN;
}

static void a_multiple_of_the_saturation_sets_the_intensity_for_any_seed(void)
{
    CU_ASSERT_EQUAL(lab(FEW_SLOTS, "--saturation 0.5"), 0);
    double found = number_behind("saturation  --visitors ");
    CU_ASSERT_DOUBLE_EQUAL(number_behind("an open loop of ") / found, 0.5, 0.005);
    CU_ASSERT_EQUAL(lab(FEW_SLOTS, "--saturation 1.2 --seed 9"), 0);
    CU_ASSERT_EQUAL(number_behind("saturation  --visitors "), found);
    CU_ASSERT_DOUBLE_EQUAL(number_behind("an open loop of ") / found, 1.2, 0.012);
    CU_ASSERT_EQUAL(lab(FEW_SLOTS, "--ttft-limit-s 3 --json"), 0);
    GV_ASSERT_THAT(printed_number("intensity"), >, 0);
    GV_ASSERT_THAT(printed_number("ttft_s_p99"), <=, 3);
}

static void each_workload_runs_by_its_name(void)
{
    static const char *const generated[] = {"shared-prefix", "generated-shared-prefix",
                                            "prefix-repetition", "multi-round-qa --users 8",
                                            "rl-rollouts --users 8"};
    char name[] = "/tmp/grapevine-trace-XXXXXX";
    for (size_t i = 0; i < sizeof generated / sizeof generated[0]; i++) {
        CU_ASSERT_EQUAL(lab("--seconds 10 --answer-tokens 10 --contenders random --json --workload",
                            generated[i]),
                        0);
        GV_ASSERT_THAT(printed_number("turns_per_minute"), >, 0);
    }
    FILE *file = fdopen(mkstemp(name), "w");
    GV_ASSERT(file != NULL);
    for (int i = 1; i <= 4; i++) {
        (void)fprintf(
            file,
            "{\"trace\":\"a\",\"t\":%d,\"in\":%d,\"out\":9,\"think_time\":1,\"h\":[[1,%d]]}\n", i,
            640 * i, 10 * i);
    }
    (void)fclose(file);
    CU_ASSERT_EQUAL(
        lab("--workload agentx --users 2 --seconds 20 --contenders random --agents", name), 0);
    GV_ASSERT_CONTAINS(printed, "engines     4 with 2237040 tokens");
    CU_ASSERT_EQUAL(lab("--workload toolagent --contenders random --json --trace", name), 0);
    CU_ASSERT_EQUAL(printed_number("engines"), 8);
    (void)unlink(name);
}

static void flags_that_make_no_sense_are_refused_with_the_reason(void)
{
    static const char *const rows[][2] = {
        {"--workload nothing", "no such workload"},
        {"--workload toolagent", "takes --trace FILE"},
        {"--workload agentx --agents coding", "takes --agents FILE"},
        {"--workload rl-rollouts --trace chats", "takes neither"},
        {"--saturation 1", "one of --trace"},
        {SMALL "--fleet 8 --ttft-limit-s 1", "takes no --fleet"},
        {SMALL "--sessions 2 --saturation 1", "takes no --sessions"},
        {"--trace chats --resize-to 2", "needs --agents"},
        {"--trace shared --ttft-limit-s 1", "needs --rate"},
        {"--trace published --saturation 1", "needs --rate"},
        {SMALL "--ttft-limit-s 1 --users 1,2", "one number"},
        {SMALL "--resize-to 2 --resize-at-s 20", "must be below"},
        {SMALL "--resize-to 2 --situation router-churn", "takes no"},
        {SMALL "--prefill-engines 4", "must leave"},
        {SMALL "--prefill-engines 2 --resize-to 2", "must leave"},
        {SMALL "--prefill-engines 2 --knowledge truth", "takes no"},
        {SMALL "--questions 65", "--questions"},
        {SMALL "--shared-count 4097", "--shared-count"},
        {SMALL "--prefill 1 --users 1 --saturation 1", "found no saturation"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        CU_ASSERT_EQUAL(lab(rows[i][0], ""), 2);
        GV_ASSERT_CONTAINS(printed, rows[i][1]);
    }
    CU_ASSERT_EQUAL(
        lab(SMALL "--questions 64 --shared-count 4096 --prefill-engines 3", "--contenders random"),
        0);
}

GV_SUITE("sim/lab_searches", GV_CASE(saturation_is_where_the_slots_fill_wherever_the_search_begins),
         GV_CASE(the_load_within_a_ttft_limit_is_the_last_that_keeps_it),
         GV_CASE(a_search_keeps_its_runs_but_only_for_the_same_load),
         GV_CASE(a_multiple_of_the_saturation_sets_the_intensity_for_any_seed),
         GV_CASE(each_workload_runs_by_its_name),
         GV_CASE(flags_that_make_no_sense_are_refused_with_the_reason))
