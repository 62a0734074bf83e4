/* test_session_counts.c - the overview counts each session once, from the reports of all nodes. */
#include "admin/sessions/session_counts.h"
#include "reports.h"
#include "support/suite.h"

#define WALL_MS UINT64_C(1800000000000)

/* The report of a node that has been up for `now_ms`, and has recorded one turn `age_ms` ago. */
static json_t *report_of(enum gv_session_state state, uint64_t age_ms, uint64_t now_ms)
{
    static const struct gv_slice texts[GV_TURN_TEXT_COUNT];
    const struct gv_turn_facts turn = {.session = 7,
                                       .number = 1,
                                       .state = state,
                                       .noted_at_ms = now_ms - age_ms,
                                       .outcome = state >= GV_SESSION_PROVIDER ? "ok" : NULL};
    struct gv_turn_log *log = NULL;
    struct gv_logged_turn *open = NULL;
    CU_ASSERT_EQUAL_FATAL(gv_turn_log_new(1, 1, &log), GV_OK);
    gv_turn_log_put(log, &turn, texts, &open);
    json_t *report = json_string(
        gv_session_counts_report(memory(), log, (struct gv_session_clock){now_ms, WALL_MS}));
    gv_turn_log_put(log, NULL, NULL, &open);
    gv_turn_log_free(log);
    return report;
}

/* `reports` is freed. With ENDED, no session must be counted. */
static void expect_one(json_t *reports, enum gv_session_state wanted, json_int_t node_count)
{
    struct gv_report_part_list list = reports_with("sessions", reports);
    struct gv_report_session_counts described = gv_session_counts_describe(memory(), &list);
    json_t *counts = GV_REPORT_ENCODE(memory(), session_counts, &described);
    for (enum gv_session_state state = 0; state < GV_SESSION_ENDED; state++) {
        const json_t *count = json_object_get(counts, gv_session_state_name(state));
        CU_ASSERT_EQUAL(json_integer_value(count), state == wanted);
    }
    CU_ASSERT_EQUAL(json_integer_value(json_object_get(counts, "node_count")), node_count);
    json_decref(counts);
}

static void a_turn_in_flight_gives_the_state_and_otherwise_the_newer_turn(void)
{
    for (enum gv_session_state older = 0; older < GV_SESSION_ENDED; older++) {
        for (enum gv_session_state newer = 0; newer < GV_SESSION_ENDED; newer++) {
            bool only_older_is_open = older < GV_SESSION_PROVIDER && newer >= GV_SESSION_PROVIDER;
            expect_one(json_pack("[o, o]", report_of(newer, 10, 100), report_of(older, 11, 90000)),
                       only_older_is_open ? older : newer, 2);
        }
    }
}

static void a_session_that_has_ended_is_not_counted(void)
{
    const uint64_t ms = UINT64_C(1000) * GV_SESSION_IDLE_MAX_S;
    expect_one(json_pack("[o]", report_of(GV_SESSION_IDLE, ms, 2 * ms)), GV_SESSION_IDLE, 1);
    expect_one(json_pack("[o]", report_of(GV_SESSION_IDLE, ms + 1, 2 * ms)), GV_SESSION_ENDED, 1);
}

static void malformed_reports_and_unknown_states_are_left_out(void)
{
    expect_one(json_pack("[i, {}, s, s, s, o]", 5, "short", "0000000100000000000009",
                         "000000020000000000000!", report_of(GV_SESSION_QUEUED, 0, 1)),
               GV_SESSION_QUEUED, 3);
}

GV_SUITE("admin/session_counts",
         GV_CASE(a_turn_in_flight_gives_the_state_and_otherwise_the_newer_turn),
         GV_CASE(a_session_that_has_ended_is_not_counted),
         GV_CASE(malformed_reports_and_unknown_states_are_left_out))
