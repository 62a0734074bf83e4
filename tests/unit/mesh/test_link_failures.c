/* The table of why connections have failed. */
#include "mesh/transport/link_failures.h"
#include "support/suite.h"

#include <stdio.h>
#include <string.h>

static struct gv_link_failures failures;
static struct gv_link_failure list[2 * GV_LINK_FAILURES_MAX];

static struct gv_addr address(uint16_t port)
{
    return (struct gv_addr){.family = 4, .ip = {10, 0, 0, 1}, .port = port};
}

static void add(const char *peer, uint16_t port, const char *advice, uint64_t at_ms)
{
    struct gv_link_failure failure = {.addr = address(port), .advice = advice, .at_ms = at_ms};
    (void)snprintf(failure.peer, sizeof failure.peer, "%s", peer);
    gv_link_failures_add(&failures, &failure);
}

static uint32_t count_at(uint64_t now_ms)
{
    return gv_link_failures_list(&failures, now_ms, list, 2 * GV_LINK_FAILURES_MAX);
}

static void a_peer_has_one_refusal_from_whichever_port_until_it_is_old(void)
{
    memset(&failures, 0, sizeof failures);
    add("a", 1, "advice", 10);
    add("b", 2, "advice", 20);
    add("a", 3, "advice", 30);
    CU_ASSERT_EQUAL(count_at(30), 2);
    CU_ASSERT_EQUAL(list[0].addr.port, 3);
    CU_ASSERT_EQUAL(count_at(30 + GV_LINK_FAILURE_KEEP_MS - 1), 1);
    CU_ASSERT_EQUAL(count_at(30 + GV_LINK_FAILURE_KEEP_MS), 0);
}

static void a_session_clears_the_failures_of_its_name_and_its_address(void)
{
    struct gv_addr addr = address(2);
    memset(&failures, 0, sizeof failures);
    add("a", 1, "advice", 10);
    add("", 2, NULL, 10);
    add("", 3, NULL, 10);
    gv_link_failures_clear(&failures, "a", &addr);
    CU_ASSERT_EQUAL(count_at(10), 1);
    CU_ASSERT_EQUAL(list[0].addr.port, 3);
}

static void beyond_the_limit_the_oldest_error_is_dropped_and_no_refusal(void)
{
    memset(&failures, 0, sizeof failures);
    add("a", 1000, "advice", 1);
    for (uint16_t i = 1; i <= GV_LINK_FAILURES_MAX; i++) {
        add("", i, NULL, 1 + i);
    }
    CU_ASSERT_EQUAL(count_at(100), GV_LINK_FAILURES_MAX + 1);
    CU_ASSERT_EQUAL(list[0].addr.port, 1);
    add("", 999, NULL, 100);
    CU_ASSERT_EQUAL(count_at(100), GV_LINK_FAILURES_MAX + 1);
    CU_ASSERT_EQUAL(list[0].addr.port, 999);
    CU_ASSERT_STRING_EQUAL(list[GV_LINK_FAILURES_MAX].peer, "a");
}

GV_SUITE("mesh/link_failures", GV_CASE(a_peer_has_one_refusal_from_whichever_port_until_it_is_old),
         GV_CASE(a_session_clears_the_failures_of_its_name_and_its_address),
         GV_CASE(beyond_the_limit_the_oldest_error_is_dropped_and_no_refusal))
