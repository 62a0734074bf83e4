/*
 * test_lab_overload.c - agents of real sizes on calibrated engines: a task that has begun keeps its
 * pace, and memory goes by class and tenant.
 */
#include "sim/lab_command.h"
#include "support/suite.h"
#include <stdlib.h>

#define AGENTS                                                                                     \
    "--agents coding --look-ms 100 --growth-tokens 200-1800 --answer-tokens 50-350 --pause-s 1-5 " \
    "--turns 8-20 --json --contenders prefix_cost "
#define MOE    "--engine moe --engines 1 --first-tokens 120000-200000 "
#define DENSE  "--engine dense --engines 4 --first-tokens 40000-60000 "
#define HYBRID "--engine hybrid --engines 1 --first-tokens 150000-230000 "

constexpr double STALL_MAX_S = 180;

[[gnu::format(printf, 2, 3)]] static void run(const char *load, const char *format, ...)
{
    char flags[256];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(flags, sizeof flags, format, arguments);
    va_end(arguments);
    CU_ASSERT_EQUAL_FATAL(lab(load, flags), 0);
}

static double tenant_number(size_t tenant, const char *name)
{
    json_t *json = json_loads(printed, JSON_DISABLE_EOF_CHECK, nullptr);
    double number = json_number_value(
        json_object_get(json_array_get(json_object_get(json, "tenants"), tenant), name));
    json_decref(json);
    return number;
}

static void overload_delays_starts_and_every_task_is_finished(void)
{
    static const char *const loads[] = {AGENTS MOE, AGENTS DENSE, AGENTS HYBRID};
    for (int seed = 1; seed <= 6; seed++) {
        const char *load = loads[seed % 3];
        int fill = seed <= 3 ? 2 : 4;
        run(load, "--seed %d --routers %d --fill %d --sessions %d --patience-s 300", seed,
            1 + seed % 4, fill, 25 * fill);
        GV_ASSERT_CONTAINS(printed, "\"finished\"");
        GV_ASSERT_THAT(printed_number("longest_stall_s"), <=, STALL_MAX_S);
        GV_ASSERT_THAT(printed_number("longest_start_s"), >, printed_number("longest_stall_s"));
        double finish_s = printed_number("finish_s");
        run(load, "--seed %d --fill %d --sessions %d --contenders prefix_cost/off", seed, fill,
            25 * fill);
        GV_ASSERT_THAT(2 * finish_s, <, printed_number("finish_s"));
    }
}

/* The engine prefills starts for nearly half of its time, and a question waits for that. So the
 * median of a single seed can be above a second. */
static void questions_pass_the_starts(void)
{
    int quick_count = 0;
    for (int seed = 1; seed <= 3; seed++) {
        run(AGENTS MOE,
            "--seed %d --users 26 --seconds 900 --warm-up-s 300 --chats 0.2 --chat-tokens 4000",
            seed);
        quick_count += printed_number("chat_first_token_s_p50") < 1;
        GV_ASSERT_THAT(printed_number("chat_first_token_s_p50"), <, 2);
    }
    GV_ASSERT_THAT(quick_count, >=, 2);
}

/* Write twenty sessions of twelve turns. Every fourth calls a subagent, whose first prompt has
 * 9,600 to 16,000 tokens. A block has 64 tokens. */
static void write_trace(FILE *file, int first_blocks)
{
    for (int session = 0; session < 20; session++) {
        for (int line = 0; line < (session % 4 == 0 ? 16 : 12); line++) {
            bool is_subagent = session % 4 == 0 && line / 4 == 2;
            int blocks = is_subagent ? 150 + 6 * session + 40 * (line % 4)
                                     : first_blocks + 50 * session + 20 * line;
            (void)fprintf(file,
                          "{\"trace\":\"%d\",\"agent\":\"%s\",\"think_time\":3,\"in\":%d,"
                          "\"out\":200,\"h\":[[%d,%d]]}\n",
                          session, is_subagent ? "sub" : "", 64 * blocks, is_subagent ? 100000 : 1,
                          blocks);
        }
    }
}

static void subagents_without_a_header_do_not_wait_behind_the_starts(void)
{
    static const char *const fleets[] = {"--engine moe --engines 1", "--engine dense --engines 4"};
    for (int seed = 1; seed <= 4; seed++) {
        char name[] = "/tmp/grapevine-subagents-XXXXXX";
        FILE *file = fdopen(mkstemp(name), "w");
        CU_ASSERT_PTR_NOT_NULL_FATAL(file);
        write_trace(file, seed % 2 == 0 ? 2000 : 1500);
        (void)fclose(file);
        run("--fill 4 --sessions 100 --patience-s 300 --json --contenders prefix_cost",
            "%s --agents %s --seed %d --routers %d", fleets[seed % 2], name, seed, seed);
        (void)unlink(name);
        GV_ASSERT_CONTAINS(printed, "\"finished\"");
        GV_ASSERT_THAT(printed_number("longest_stall_s"), <=, STALL_MAX_S);
        GV_ASSERT_THAT(printed_number("longest_start_s"), >, STALL_MAX_S);
    }
}

/* Such a prefill stalls all eight ranks for a minute. With a share for each rank, or swaps that
 * leave their cached history, half of the tokens miss and sessions fail. */
static void long_sessions_at_ranks_are_not_swapped_all_the_time(void)
{
    const char *load = AGENTS "--engine ranks --engines 1 --first-tokens 20000-150000 "
                              "--growth-tokens 2000-6000 --fill 2 --sessions 60 --patience-s 300";
    for (int seed = 1; seed <= 2; seed++) {
        run(load, "--seed %d", seed);
        GV_ASSERT_CONTAINS(printed, "\"finished\"");
        GV_ASSERT_THAT(printed_number("hit_rate"), >=, 0.6);
    }
}

static void no_task_fails_at_ranks(void)
{
    for (int fill = 3; fill <= 4; fill++) {
        run("--agents coding --engine ranks --engines 1 --routers 1 --first-tokens 40000 --json "
            "--look-ms 100 --seconds 1200 --warm-up-s 400 --patience-s 300 --contenders "
            "prefix_cost",
            "--fill %.1f", fill / 2.0);
        CU_ASSERT_EQUAL(printed_number("failed_begun_sessions"), 0);
        GV_ASSERT_THAT(printed_number("longest_stall_s"), <, 300);
    }
}

/* Each flood is three times the caches. */
static const struct {
    const char *load;
    int agents, flood;
} floods[] = {{AGENTS DENSE, 8, 70}, {AGENTS MOE, 5, 40}};

static void a_flood_of_bulk_leaves_higher_classes_their_hits_and_pace(void)
{
    for (int seed = 1; seed <= 4; seed++) {
        const char *load = floods[seed % 2].load, *class = seed <= 2 ? "interactive" : "default";
        int agents = floods[seed % 2].agents, flood = floods[seed % 2].flood;
        for (int end_s = 300; end_s <= 900; end_s += 600) {
            run(load,
                "--seed %d --users %d --turns 100 --tenants 1:%s --warm-up-s 200 --seconds %d",
                seed, agents, class, end_s);
            double pace = tenant_number(0, "turns_per_minute"), hits = tenant_number(0, "hit_rate");
            run(load,
                "--seed %d --users %d --turns 100 --tenants 1x%d:%s,1x%d:bulk+200 --seconds %d",
                seed, agents + flood, agents, class, flood, end_s);
            GV_ASSERT_THAT(tenant_number(0, "turns_per_minute"), >=, 0.7 * pace);
            GV_ASSERT_THAT(tenant_number(0, "hit_rate"), >=, 0.95 * hits);
            GV_ASSERT_THAT(tenant_number(1, "turns"), >, 0);
        }
    }
}

static void bulk_alone_has_the_whole_fleet(void)
{
    for (size_t i = 0; i < sizeof floods / sizeof floods[0]; i++) {
        const char *format = "--seconds 1500 --warm-up-s 200 --tenants 1:";
        run(floods[i].load, "--users %d %sdefault", floods[i].flood, format);
        double pace = printed_number("turns_per_minute");
        run(floods[i].load, "--users %d %sbulk", floods[i].flood, format);
        GV_ASSERT_THAT(printed_number("turns_per_minute"), >=, 0.95 * pace);
    }
}

/* The sessions of the first tenant never end, so they leave no room by themselves. */
static void a_tenant_below_its_share_or_a_higher_class_begins_at_once(void)
{
    static const char *const tenants[] = {"1x40,1x3", "1x40,1x3:interactive", "1x40:bulk,1x3"};
    for (int seed = 1; seed <= 3; seed++) {
        const char *format = "--turns 2000 --growth-tokens 20 --seconds 560";
        run(AGENTS MOE, "--seed %d --users 43 %s --tenants %s+400", seed, format,
            tenants[seed - 1]);
        double turns_each = tenant_number(1, "turns") / 3;
        GV_ASSERT_THAT(turns_each, >=, 3);
    }
}

/* Their first prompts pass the queue as questions, and they grow to 25 times that. */
static void sessions_that_begin_short_are_not_admitted_for_good(void)
{
    const char *load = AGENTS "--engine dense --engines 2 --first-tokens 2000 --growth-tokens 2000 "
                              "--turns 20-30 --answer-tokens 100 --seconds 1200 --warm-up-s 300";
    run(load, "--fill 1.5");
    double pace = printed_number("turns_per_minute");
    run(load, "--fill 4");
    GV_ASSERT_THAT(printed_number("turns_per_minute"), >=, 0.8 * pace);
}

GV_SUITE("sim/lab_overload", GV_CASE(overload_delays_starts_and_every_task_is_finished),
         GV_CASE(questions_pass_the_starts),
         GV_CASE(subagents_without_a_header_do_not_wait_behind_the_starts),
         GV_CASE(long_sessions_at_ranks_are_not_swapped_all_the_time),
         GV_CASE(no_task_fails_at_ranks),
         GV_CASE(a_flood_of_bulk_leaves_higher_classes_their_hits_and_pace),
         GV_CASE(bulk_alone_has_the_whole_fleet),
         GV_CASE(a_tenant_below_its_share_or_a_higher_class_begins_at_once),
         GV_CASE(sessions_that_begin_short_are_not_admitted_for_good))
