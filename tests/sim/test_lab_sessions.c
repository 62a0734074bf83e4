/*
 * test_lab_sessions.c - what the laboratory measures of whole sessions: stalls and starts, a fixed
 * set, subagents, and tenants that come later. No case depends on how well admission does.
 */
#include "replay/lab/agent_options.h"
#include "sim/lab_command.h"
#include "sim/lab_fixture.h"
#include <stdlib.h>

/* An engine that computes 1,000 prompt tokens a second, and decodes in almost no time. */
#define ENGINE                                                                                     \
    "--engines 1 --routers 1 --prefill 1000 --decode-ms 0.01 --per-running-ms 0 "                  \
    "--per-context-us 0 --ramp-s 0 --contenders round_robin --json "
/* A start takes 2 s, and each of the two further turns 4 s. */
#define SHAPED                                                                                     \
    "--agents coding --shared-tokens 0 --first-tokens 2000 --growth-tokens 4000 --answer-tokens "  \
    "1 --pause-s 0 --turns 3 " ENGINE
#define TOLERANCE_S 0.2

static void expect_s(const char *name, double seconds)
{
    CU_ASSERT_DOUBLE_EQUAL(printed_number(name), seconds, TOLERANCE_S);
}

static void expect_outcome(const char *outcome, double unserved_turns, double failed_begun)
{
    GV_ASSERT_CONTAINS(printed, outcome);
    CU_ASSERT_EQUAL(printed_number("unserved_turns"), unserved_turns);
    CU_ASSERT_EQUAL(printed_number("failed_begun_sessions"), failed_begun);
}

/* ---- stalls, starts and a fixed set ---- */

static void a_set_ends_with_its_last_session_and_tells_starts_from_stalls(void)
{
    CU_ASSERT_EQUAL(lab(SHAPED, "--users 1 --sessions 5"), 0);
    expect_outcome("\"finished\"", 0, 0);
    expect_s("finish_s", 5 * 10 + 0.5);
    expect_s("longest_start_s", 2);
    expect_s("longest_stall_s", 4);
    CU_ASSERT_EQUAL(lab(SHAPED, "--users 9 --sessions 1 --patience-s 300"), 0);
    expect_s("finish_s", 10);
}

static void chats_are_no_starts_and_do_not_prolong_a_set(void)
{
    CU_ASSERT_EQUAL(lab(SHAPED, "--users 1 --sessions 1 --first-tokens 10 --growth-tokens 10 "
                                "--turns 2 --pause-s 100 --chats 0.05 --chat-tokens 1000"),
                    0);
    GV_ASSERT_THAT(printed_number("longest_wait_s"), >=, 1);
    GV_ASSERT_THAT(printed_number("longest_start_s"), <, 1);
    GV_ASSERT_THAT(printed_number("longest_stall_s"), <, 1);
    expect_s("finish_s", 100);
}

static void the_time_limit_cuts_a_set_and_counts_the_turn_that_waits(void)
{
    CU_ASSERT_EQUAL(lab(SHAPED, "--users 1 --sessions 2 --seconds 5"), 0);
    expect_outcome("\"cut\"", 5, 0);
    expect_s("finish_s", 5);
    expect_s("longest_stall_s", 3);
}

static void a_session_that_is_given_up_after_a_served_turn_fails_the_set(void)
{
    CU_ASSERT_EQUAL(lab(SHAPED, "--users 1 --sessions 2 --patience-s 3 --tries 1"), 0);
    expect_outcome("\"failed\"", 4, 2);
    expect_s("longest_stall_s", 3);
}

static void a_start_that_is_given_up_is_begun_again_and_its_wait_goes_on(void)
{
    const char *flags = SHAPED "--users 1 --first-tokens 90000 --patience-s 1 --tries 1";
    CU_ASSERT_EQUAL(lab(flags, "--sessions 1 --seconds 20"), 0);
    expect_outcome("\"cut\"", 3, 0);
    GV_ASSERT_THAT(printed_number("failed_sessions"), >, 10);
    expect_s("longest_start_s", 20);
    CU_ASSERT_EQUAL(lab(flags, "--seconds 20"), 0);
    CU_ASSERT_EQUAL(printed_number("failed_begun_sessions"), 0);
    expect_s("longest_start_s", 1);
}

static void users_who_begin_under_way_start_with_their_first_request(void)
{
    init_coding(8, 0, 0, 0.5);
    options.agents.begins_under_way = true;
    struct lab_result result = run_contender("round_robin@1");
    GV_ASSERT_THAT(result.turns.longest_start_us, >, 0);
    CU_ASSERT_EQUAL(result.turns.longest_stall_us, 0);
}

static void all_contenders_and_any_users_play_the_same_set(void)
{
    init_coding(2, 1, 0, 10000);
    options.agents.sessions = 9;
    struct lab_result one = run_contender("round_robin@1");
    options.agents.users = 5;
    struct lab_result other = run_contender("cache_aware@2");
    CU_ASSERT_EQUAL(other.turns.unserved_turns, 0);
    CU_ASSERT_EQUAL(other.prompt_tokens, one.prompt_tokens);
    options.trace.seed += 1;
    CU_ASSERT_NOT_EQUAL(run_contender("cache_aware@2").prompt_tokens, one.prompt_tokens);
}

/* ---- traces ---- */

/* A prompt of `blocks` blocks with the ids from `id` on. Fifty blocks take 3.2 s. */
struct line {
    const char *trace, *agent;
    int id, blocks, at_s, pause_s;
};

static int play(const struct line *lines, size_t count, const char *flags)
{
    char name[] = "/tmp/grapevine-sessions-XXXXXX";
    char last[256];
    FILE *file = fdopen(mkstemp(name), "w");
    GV_ASSERT(file != NULL);
    for (const struct line *line = lines; line < lines + count; line++) {
        (void)fprintf(file,
                      "{\"trace\":\"%s\",\"agent\":\"%s\",\"t\":%d,\"think_time\":%d,\"in\":%d,"
                      "\"out\":1,\"h\":[[%d,%d]]}\n",
                      line->trace, line->agent, line->at_s, line->pause_s,
                      line->blocks * LAB_BLOCK_TOKENS, line->id, line->blocks);
    }
    (void)fclose(file);
    (void)snprintf(last, sizeof last, "--users 1 --agents %s %s", name, flags);
    int code = lab(ENGINE, last);
    (void)unlink(name);
    return code;
}

#define PLAY(lines, flags) CU_ASSERT_EQUAL(play(lines, sizeof(lines) / sizeof *(lines), flags), 0)

/* Session n pauses for 10^n seconds, so the digits of the time count how often each was played. */
static void a_set_has_each_session_of_a_trace_before_any_repeats(void)
{
    struct line lines[12];
    for (int i = 0; i < 12; i++) {
        static const char *const names[] = {"a", "b", "c"};
        static const int pauses_s[] = {1, 10, 100};
        lines[i] = (struct line){names[i / 4], "", 1, 1, 0, i % 4 == 1 ? pauses_s[i / 4] : 0};
    }
    PLAY(lines, "--prefill 1e6 --pause-max-s 100 --sessions 3");
    expect_s("finish_s", 111);
    PLAY(lines, "--prefill 1e6 --pause-max-s 100 --sessions 6 --seed 2");
    expect_s("finish_s", 222);
}

/* The parent's pause of 35 s has 30 s of its slower subagent, and 5 s of its own. */
static const struct line with_subagents[] = {{"a", "", 1, 1, 0, 0},      {"a", "x", 100, 1, 0, 0},
                                             {"a", "x", 100, 2, 20, 20}, {"a", "y", 200, 1, 0, 0},
                                             {"a", "y", 200, 2, 30, 30}, {"a", "", 1, 2, 35, 35},
                                             {"a", "z", 300, 1, 0, 0},   {"a", "z", 300, 2, 7, 7}};

static void subagents_run_side_by_side_and_their_parent_waits_for_them(void)
{
    PLAY(with_subagents, "--prefill 1e6 --sessions 2");
    expect_outcome("\"finished\"", 0, 0);
    expect_s("finish_s", 2 * (30 + 5 + 7));
    PLAY(with_subagents, "--prefill 1e6 --sessions 2 --pause-max-s 10 --pacing overlap");
    expect_outcome("\"finished\"", 0, 0);
    expect_s("finish_s", 2 * (10 + 5 + 7));
}

static void the_wait_of_a_subagent_is_a_stall_and_its_failure_that_of_the_session(void)
{
    static const struct line lines[] = {{"a", "", 1, 1, 0, 0},
                                        {"a", "x", 100, 50, 0, 0},
                                        {"a", "y", 200, 50, 0, 0},
                                        {"a", "", 1, 2, 0, 0}};
    PLAY(lines, "--sessions 1");
    expect_s("longest_start_s", 0);
    expect_s("longest_stall_s", 2 * 3.2);
    PLAY(lines, "--sessions 2 --patience-s 1 --tries 1");
    expect_outcome("\"failed\"", 2 * 3, 2);
    CU_ASSERT_EQUAL(printed_number("failed_sessions"), 2);
}

static void subagents_share_their_prefix_and_a_compaction_is_a_stall(void)
{
    static const struct line lines[] = {{"a", "", 1, 1, 0, 0},
                                        {"a", "x", 100, 50, 0, 0},
                                        {"a", "", 400, 100, 0, 0},
                                        {"a", "y", 100, 50, 0, 0}};
    PLAY(lines, "--sessions 1");
    expect_s("longest_stall_s", 6.4);
    expect_s("finish_s", 3.2 + 6.4 + 0.1);
}

/* ---- tenants ---- */

static double tenant_number(size_t tenant, const char *name)
{
    json_t *json = json_loads(printed, JSON_DISABLE_EOF_CHECK, NULL);
    double number = json_number_value(
        json_object_get(json_array_get(json_object_get(json, "tenants"), tenant), name));
    json_decref(json);
    return number;
}

/* Each user sends a turn every 10 s, so the later tenant has only started at the end. */
static void a_later_tenant_is_measured_from_its_first_second(void)
{
    const char *flags = SHAPED "--prefill 1e6 --pause-s 10 --turns 20 --users 4 --seconds 61";
    CU_ASSERT_EQUAL(lab(flags, "--tenants 1:interactive,1x3:bulk+55"), 0);
    CU_ASSERT_EQUAL(tenant_number(0, "turns_per_minute"), 10);
    CU_ASSERT_EQUAL(tenant_number(1, "turns_per_minute"), 30);
    CU_ASSERT_DOUBLE_EQUAL(tenant_number(0, "hit_rate"), 22.0 / 26, 0.01);
    CU_ASSERT_EQUAL(tenant_number(1, "hit_rate"), 0);
}

static void the_class_of_a_tenant_reaches_the_queues(void)
{
    const char *flags = "--agents coding --engines 1 --routers 1 --users 24 --seconds 120 "
                        "--look-ms 100 --contenders prefix_cost --json --tenants";
    CU_ASSERT_EQUAL(lab(flags, "1:interactive,1:bulk"), 0);
    GV_ASSERT_THAT(tenant_number(0, "turns"), >, 2 * tenant_number(1, "turns"));
    CU_ASSERT_EQUAL(lab(flags, "1:bulk,1"), 0);
    GV_ASSERT_THAT(tenant_number(1, "turns"), >, 2 * tenant_number(0, "turns"));
}

static void flags_that_make_no_sense_are_refused_with_the_reason(void)
{
    static const char *const rows[][2] = {
        {"--agents coding --tenants 1:urgent", "--tenants takes"},
        {"--agents coding --tenants 1:bulk:bulk", "--tenants takes"},
        {"--agents coding --tenants 1+", "--tenants takes"},
        {"--agents coding --tenants 1,1+240", "must begin before"},
        {"--agents coding --tenants 1,1+9 --visitors 1", "takes no --visitors"},
        {"--agents coding --sessions 2 --visitors 1", "takes no --visitors"},
        {"--agents coding --sessions 2 --warm-up-s 1", "no --warm-up-s"},
        {"--trace chats --sessions 2", "needs --agents"}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        CU_ASSERT_EQUAL(lab(rows[i][0], ""), 2);
        GV_ASSERT_CONTAINS(printed, rows[i][1]);
    }
}

GV_SUITE("sim/lab_sessions", GV_CASE(a_set_ends_with_its_last_session_and_tells_starts_from_stalls),
         GV_CASE(chats_are_no_starts_and_do_not_prolong_a_set),
         GV_CASE(the_time_limit_cuts_a_set_and_counts_the_turn_that_waits),
         GV_CASE(a_session_that_is_given_up_after_a_served_turn_fails_the_set),
         GV_CASE(a_start_that_is_given_up_is_begun_again_and_its_wait_goes_on),
         GV_CASE(users_who_begin_under_way_start_with_their_first_request),
         GV_CASE(all_contenders_and_any_users_play_the_same_set),
         GV_CASE(a_set_has_each_session_of_a_trace_before_any_repeats),
         GV_CASE(subagents_run_side_by_side_and_their_parent_waits_for_them),
         GV_CASE(the_wait_of_a_subagent_is_a_stall_and_its_failure_that_of_the_session),
         GV_CASE(subagents_share_their_prefix_and_a_compaction_is_a_stall),
         GV_CASE(a_later_tenant_is_measured_from_its_first_second),
         GV_CASE(the_class_of_a_tenant_reaches_the_queues),
         GV_CASE(flags_that_make_no_sense_are_refused_with_the_reason))
