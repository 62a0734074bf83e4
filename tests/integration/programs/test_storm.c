/*
 * test_storm.c - runs `loadgen storm`: a million events while engines and clients have faults.
 * None may be lost, repeated or reordered, and no state may be left in the router.
 */
#include "support/process.h"
#include "support/suite.h"

static void run_storm(const char *const *argv)
{
    struct gv_process send_requests;
    CU_ASSERT_FATAL(gv_process_start(&send_requests, "storm", argv));
    /* A busy machine needs more than one deadline. loadgen itself fails a stream that stalls. */
    bool has_ended = false;
    while (!has_ended && send_requests.pid != 0) {
        has_ended = gv_process_await(&send_requests, "events compared", NULL, 0);
    }
    CU_ASSERT(has_ended);
    CU_ASSERT_EQUAL(gv_process_wait(&send_requests), 0);
    CU_ASSERT(gv_process_has_said(&send_requests, "storm: good:"));
    CU_ASSERT(gv_process_has_said(
        &send_requests,
        "left in the router: active=0 running=0 waiting=0 exchanges=0 impossible=0"));
}

static void a_million_events_with_faults_arrive_once_and_in_order(void)
{
    const char *const argv[] = {"loadgen", "storm", "--events", "1e6", NULL};
    run_storm(argv);
}

static void two_loops_with_faults_leave_no_request_behind(void)
{
    const char *const argv[] = {"loadgen",   "storm",     "--events", "2e5",       "--seed",
                                "7",         "--threads", "2",        "--clients", "200",
                                "--engines", "12",        NULL};
    run_storm(argv);
}

static void connections_of_silent_engines_are_closed_after_a_disconnect(void)
{
    const char *const argv[] = {"loadgen", "storm",     "--events", "3e4",
                                "--calm",  "--pace-ms", "5",        "--clients",
                                "40",      "--engines", "2",        NULL};
    run_storm(argv);
}

GV_SUITE("integration/storm", GV_CASE(a_million_events_with_faults_arrive_once_and_in_order),
         GV_CASE(two_loops_with_faults_leave_no_request_behind),
         GV_CASE(connections_of_silent_engines_are_closed_after_a_disconnect))
