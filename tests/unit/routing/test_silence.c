/*
 * test_silence.c - tell a stopped engine from a busy one, and from a local problem.
 */
#include "grapevine/routing/health/silence.h"
#include "support/suite.h"

#define LIMIT_MS 7000

/* A request waits since 1000, the engine last sent something long before, and another engine just
 * now. */
static struct gv_silence_facts facts_at(uint64_t now_ms)
{
    return (struct gv_silence_facts){.is_awaited = true,
                                     .awaited_since_ms = 1000,
                                     .heard_at_ms = 10,
                                     .other_heard_at_ms = now_ms,
                                     .running_since_ms = 1};
}

static enum gv_silence_step look(struct gv_silence *silence, struct gv_silence_facts facts,
                                 uint64_t now_ms)
{
    return gv_silence_look(silence, &facts, LIMIT_MS, now_ms);
}

static void miss_two(struct gv_silence *silence, uint64_t first_at_ms)
{
    gv_silence_miss(silence, first_at_ms);
    gv_silence_miss(silence, first_at_ms + gv_silence_question_ms(LIMIT_MS));
}

static void an_engine_is_silent_after_two_unanswered_queries_and_the_limit(void)
{
    struct gv_silence silence = {0};
    CU_ASSERT_EQUAL(look(&silence, facts_at(4499), 4499), GV_SILENCE_NONE);
    CU_ASSERT_EQUAL(look(&silence, facts_at(4500), 4500), GV_SILENCE_ASK);
    miss_two(&silence, 4500);
    CU_ASSERT_EQUAL(look(&silence, facts_at(7999), 7999), GV_SILENCE_ASK);
    CU_ASSERT_EQUAL(look(&silence, facts_at(8000), 8000), GV_SILENCE_DECLARE);
    silence = (struct gv_silence){0};
    CU_ASSERT_EQUAL(look(&silence, facts_at(8000), 8000),
                    GV_SILENCE_ASK); /* no query was sent yet */
    gv_silence_miss(&silence, 8000);
    CU_ASSERT_EQUAL(look(&silence, facts_at(9000), 9000), GV_SILENCE_ASK);
    gv_silence_miss(&silence, 9000);
    CU_ASSERT_EQUAL(look(&silence, facts_at(9001), 9001), GV_SILENCE_DECLARE);
}

/* A prefill of one minute: the engine answers every query, but sends nothing for the request. */
static void an_engine_that_answers_queries_is_never_silent(void)
{
    struct gv_silence silence = {0};
    struct gv_silence_facts facts = facts_at(0);
    uint32_t asked = 0;
    for (uint64_t now_ms = 1000; now_ms <= 61000; now_ms += 100) {
        facts.other_heard_at_ms = now_ms;
        enum gv_silence_step step = look(&silence, facts, now_ms);
        CU_ASSERT_NOT_EQUAL(step, GV_SILENCE_DECLARE);
        if (step == GV_SILENCE_ASK) {
            asked += 1;
            gv_silence_miss(&silence, now_ms); /* one query may be lost */
            facts.heard_at_ms = now_ms + 50;
        }
    }
    CU_ASSERT_EQUAL(asked, 16);
}

static void an_engine_without_waiting_requests_is_never_silent(void)
{
    struct gv_silence silence = {0};
    struct gv_silence_facts facts = facts_at(100000);
    CU_ASSERT_EQUAL(look(&silence, facts, 100000), GV_SILENCE_ASK);
    miss_two(&silence, 100000);
    facts.is_awaited = false;
    CU_ASSERT_EQUAL(look(&silence, facts, 100000), GV_SILENCE_NONE);
    facts.is_awaited = true;
    CU_ASSERT_EQUAL(look(&silence, facts, 100000), GV_SILENCE_ASK); /* the time starts again */
    facts = facts_at(100000);
    CU_ASSERT_EQUAL(gv_silence_look(&silence, &facts, 0, 100000), GV_SILENCE_NONE); /* disabled */
}

/* The process was stopped for a minute, so it could not receive anything. */
static void after_a_pause_of_this_process_the_time_starts_again(void)
{
    struct gv_silence silence = {0};
    CU_ASSERT_EQUAL(look(&silence, facts_at(4500), 4500), GV_SILENCE_ASK);
    struct gv_silence_facts facts = facts_at(65000);
    facts.running_since_ms = 65000;
    miss_two(&silence, 4500);
    CU_ASSERT_EQUAL(look(&silence, facts, 65000), GV_SILENCE_NONE);
    miss_two(&silence, 4500); /* these queries timed out during the pause */
    CU_ASSERT_EQUAL(look(&silence, facts, 72000), GV_SILENCE_ASK);
}

/* The local network has failed: all engines are silent at once. */
static void no_engine_is_silent_while_none_is_heard(void)
{
    struct gv_silence silence = {0};
    struct gv_silence_facts facts =
        facts_at(1000); /* the other engines have been silent for as long */
    CU_ASSERT_EQUAL(look(&silence, facts, 8000), GV_SILENCE_ASK);
    miss_two(&silence, 8000);
    CU_ASSERT_EQUAL(look(&silence, facts, 60000), GV_SILENCE_ASK);
    facts.other_heard_at_ms = 1001;
    CU_ASSERT_EQUAL(look(&silence, facts, 60000), GV_SILENCE_DECLARE);
}

GV_SUITE("routing/silence", GV_CASE(an_engine_is_silent_after_two_unanswered_queries_and_the_limit),
         GV_CASE(an_engine_that_answers_queries_is_never_silent),
         GV_CASE(an_engine_without_waiting_requests_is_never_silent),
         GV_CASE(after_a_pause_of_this_process_the_time_starts_again),
         GV_CASE(no_engine_is_silent_while_none_is_heard))
