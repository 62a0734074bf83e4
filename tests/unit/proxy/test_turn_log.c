/* test_turn_log.c - the latest turns of each session, and their limits. */
#include "grapevine/base/mem.h"
#include "grapevine/base/prng.h"
#include "grapevine/proxy/telemetry/turn_log.h"
#include "support/suite.h"

#include <pthread.h>
#include <string.h>

static const struct gv_slice no_texts[GV_TURN_TEXT_COUNT];

static struct gv_turn_log *log_of(uint32_t room)
{
    struct gv_turn_log *log = NULL;
    CU_ASSERT_EQUAL_FATAL(gv_turn_log_new(room, UINT64_C(0x9e3779b97f4a7c15), &log), GV_OK);
    return log;
}

static struct gv_turn_facts finished(uint32_t session, uint32_t number)
{
    return (struct gv_turn_facts){.session = session,
                                  .number = number,
                                  .state = GV_SESSION_IDLE,
                                  .outcome = "ok",
                                  .queue_ms = 10};
}

static struct gv_logged_turn *put(struct gv_turn_log *log, struct gv_turn_facts turn,
                                  struct gv_logged_turn *open)
{
    gv_turn_log_put(log, &turn, no_texts, &open);
    return open;
}

struct seen {
    uint32_t count;
    struct gv_turn_view first, last; /* their texts are no longer valid */
    size_t lengths[GV_TURN_TEXT_COUNT];
};

static void see(void *owner, const struct gv_turn_view *view)
{
    struct seen *seen = owner;
    seen->first = seen->count++ == 0 ? *view : seen->first;
    seen->last = *view;
    for (size_t i = 0; i < GV_TURN_TEXT_COUNT; i++) {
        seen->lengths[i] = strlen(view->texts[i]);
    }
}

static struct seen look(struct gv_turn_log *log, uint32_t session, uint64_t now_ms)
{
    struct seen seen = {0};
    CU_ASSERT_EQUAL(gv_turn_log_each(log, session, now_ms, see, &seen), GV_OK);
    return seen;
}

static void the_oldest_turn_is_forgotten_but_stays_in_the_sums(void)
{
    struct gv_turn_log *log = log_of(1);
    for (uint32_t number = 1; number <= GV_TURN_LOG_TURNS_MAX; number++) {
        put(log, finished(7, number), NULL);
    }
    CU_ASSERT_EQUAL(look(log, 7, 0).first.turn.number, 1);
    put(log, finished(7, GV_TURN_LOG_TURNS_MAX + 1), NULL);
    struct seen seen = look(log, 7, 0);
    CU_ASSERT_EQUAL(seen.count, GV_TURN_LOG_TURNS_MAX);
    CU_ASSERT_EQUAL(seen.first.turn.number, 2);
    CU_ASSERT_EQUAL(seen.last.sums.queued_ms, UINT64_C(10) * (GV_TURN_LOG_TURNS_MAX + 1));
    gv_turn_log_free(log);
}

static void only_a_session_that_returns_displaces_one_that_has_returned(void)
{
    for (uint32_t room = 2; room < 40; room++) {
        struct gv_turn_log *log = log_of(room);
        for (uint32_t id = 1; id <= 10 * room; id++) {
            put(log, finished(id, id <= room ? 2 : 1), NULL);
        }
        CU_ASSERT_EQUAL(look(log, 0, 0).count, room + (room + 3) / 4);
        put(log, finished(1, 3), NULL);
        CU_ASSERT_EQUAL(look(log, 2, 0).count, 1);
        put(log, finished(10 * room, 2), NULL);
        for (uint32_t id = 1; id <= room; id++) {
            CU_ASSERT_EQUAL(look(log, id, 0).count == 0, id == 2);
        }
        gv_turn_log_free(log);
    }
}

static void a_turn_in_flight_is_never_displaced_and_its_wait_runs_on(void)
{
    struct gv_turn_log *log = log_of(1);
    struct gv_turn_facts queued = {
        .session = 1, .number = 2, .state = GV_SESSION_QUEUED, .queue_ms = 5};
    struct gv_logged_turn *open = put(log, queued, NULL);
    for (uint32_t id = 1; id < 9; id++) {
        put(log, finished(id, 3), NULL);
    }
    struct seen seen = look(log, 1, 100);
    CU_ASSERT_EQUAL(seen.last.turn.queue_ms, 105);
    CU_ASSERT_EQUAL(seen.last.sums.queued_ms, 115);
    CU_ASSERT_PTR_NULL(put(log, finished(1, 2), open));
    CU_ASSERT_EQUAL(look(log, 1, 900).last.sums.queued_ms, 20);
    gv_turn_log_free(log);
}

static void quick_first_turns_are_wanted_up_to_their_limit_in_each_second(void)
{
    struct gv_turn_log *log = log_of(1);
    struct gv_turn_facts turn = finished(1, 1);
    for (turn.noted_at_ms = 5000; turn.noted_at_ms < 8000; turn.noted_at_ms += 1000) {
        for (uint32_t i = 0; i < GV_TURN_LOG_FIRSTS_PER_S; i++) {
            CU_ASSERT(gv_turn_log_wants_first(log, turn.noted_at_ms));
            put(log, turn, NULL);
        }
        CU_ASSERT_FALSE(gv_turn_log_wants_first(log, turn.noted_at_ms + 999));
    }
    gv_turn_log_free(log);
}

static void a_text_ends_at_its_limit_or_at_a_nul(void)
{
    char name[GV_TURN_TEXT_BYTES_MAX + 1];
    memset(name, 'x', sizeof name);
    const struct gv_slice texts[GV_TURN_TEXT_COUNT] = {
        gv_slice_of(name, sizeof name - 1), gv_slice_of(name, sizeof name), gv_slice_of("a\0bc", 4),
        gv_slice_text("after")};
    const size_t lengths[GV_TURN_TEXT_COUNT] = {GV_TURN_TEXT_BYTES_MAX, GV_TURN_TEXT_BYTES_MAX, 1,
                                                5};
    struct gv_turn_log *log = log_of(1);
    struct gv_logged_turn *open = NULL;
    struct gv_turn_facts turn = finished(1, 1);
    gv_turn_log_put(log, &turn, texts, &open);
    struct seen seen = look(log, 1, 0);
    CU_ASSERT_EQUAL(memcmp(seen.lengths, lengths, sizeof lengths), 0);
    gv_turn_log_free(log);
}

static void a_session_ends_after_the_idle_time_unless_a_turn_is_in_flight(void)
{
    const uint64_t limit_ms = UINT64_C(1000) * GV_SESSION_IDLE_MAX_S;
    const struct gv_turn_facts idle = finished(1, 1);
    const struct gv_turn_facts running = {.session = 1, .number = 1};
    CU_ASSERT_EQUAL(gv_turn_session_state(&idle, limit_ms), GV_SESSION_IDLE);
    CU_ASSERT_EQUAL(gv_turn_session_state(&idle, limit_ms + 1), GV_SESSION_ENDED);
    CU_ASSERT_EQUAL(gv_turn_session_state(&running, limit_ms + 1), GV_SESSION_RUNNING);
}

struct writer {
    pthread_t thread;
    struct gv_turn_log *log;
    struct gv_prng prng;
};

/* Requests begin, change their session, and end, and some allocations fail. */
static void *write_at_random(void *owner)
{
    struct writer *writer = owner;
    struct gv_logged_turn *open[4] = {NULL};
    for (size_t i = 0; i < 5000; i++) {
        uint32_t drawn = (uint32_t)gv_prng_next(&writer->prng);
        struct gv_turn_facts turn = finished(1 + drawn % 23, 1 + drawn % 2);
        turn.outcome = drawn % 3 == 0 ? NULL : turn.outcome;
        gv_mem_fail_nth(drawn % 17);
        open[i % 4] = put(writer->log, turn, open[i % 4]);
    }
    for (size_t i = 0; i < 4; i++) {
        gv_turn_log_put(writer->log, NULL, NULL, &open[i]);
    }
    return NULL;
}

static void loops_write_while_the_admin_api_reads_and_nothing_leaks(void)
{
    size_t before = gv_mem_used(GV_MEM_GENERAL);
    struct gv_turn_log *log = log_of(8);
    struct writer writers[2] = {{.log = log}, {.log = log}};
    for (size_t i = 0; i < 2; i++) {
        gv_prng_init(&writers[i].prng, i + 1);
        CU_ASSERT_EQUAL_FATAL(
            pthread_create(&writers[i].thread, NULL, write_at_random, &writers[i]), 0);
    }
    for (uint32_t i = 0; i < 500; i++) {
        GV_ASSERT_THAT(look(log, i % 2, 0).count, <=, 23);
    }
    for (size_t i = 0; i < 2; i++) {
        pthread_join(writers[i].thread, NULL);
    }
    GV_ASSERT_THAT(look(log, 0, 0).count, <=, 8 + 2);
    gv_turn_log_free(log);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_GENERAL), before);
}

GV_SUITE("proxy/turn_log", GV_CASE(the_oldest_turn_is_forgotten_but_stays_in_the_sums),
         GV_CASE(only_a_session_that_returns_displaces_one_that_has_returned),
         GV_CASE(a_turn_in_flight_is_never_displaced_and_its_wait_runs_on),
         GV_CASE(quick_first_turns_are_wanted_up_to_their_limit_in_each_second),
         GV_CASE(a_text_ends_at_its_limit_or_at_a_nul),
         GV_CASE(a_session_ends_after_the_idle_time_unless_a_turn_is_in_flight),
         GV_CASE(loops_write_while_the_admin_api_reads_and_nothing_leaks))
