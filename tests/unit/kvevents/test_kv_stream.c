/* test_kv_stream.c - gaps, replays and restarts in the events of one engine. The test plays the
 * engine, so no socket is opened. */
#include "kvevents/kv_stream.h"
#include "support/suite.h"

#include <string.h>

#define WALL 1700000000000

static struct gv_kv_stream stream;
static uint64_t now_ms;
static uint8_t run; /* of the engine: others have other blocks */

static void begin(uint16_t replay_port)
{
    now_ms = 1000;
    run = 0;
    memset(&stream, 0, sizeof stream);
    stream.address.replay_port = replay_port;
    gv_kv_blocks_init(&stream.blocks);
}

/* A batch in which one block is stored, whose name is its number. */
static void send(uint64_t number)
{
    uint8_t payload[] = "\x92\x00\x91\x96\xabZlockStored\x91\x00\xc0\x90\x10\xc0";
    payload[5] = 'B';
    payload[17] = (uint8_t)(number + 1 + run);
    now_ms += 10;
    gv_kv_stream_receive(&stream, number, gv_slice_of(payload, sizeof payload - 1), now_ms,
                         WALL + now_ms);
}

static void end_replay(void)
{
    gv_kv_stream_receive(&stream, GV_KV_REPLAY_END, gv_slice_of("", 0), now_ms, WALL + now_ms);
}

static uint64_t held(void)
{
    return gv_kv_blocks_tokens(&stream.blocks, GV_TIER_DEVICE) / 16;
}

static void published_batches_are_applied(void)
{
    begin(0);
    for (uint64_t i = 0; i < 5; i++) {
        send(i);
    }
    CU_ASSERT_EQUAL(held(), 5);
    CU_ASSERT_EQUAL(stream.counters.lost, 0);
    gv_kv_stream_close(&stream);
}

static void after_a_gap_in_published_batches_the_table_is_empty(void)
{
    begin(0);
    send(0);
    send(1);
    send(9);
    CU_ASSERT_EQUAL(stream.counters.lost, 1);
    CU_ASSERT_EQUAL(held(), 1);
    CU_ASSERT_EQUAL(stream.emptied_wall_ms, 0); /* the engine's cache is not */
    gv_kv_stream_close(&stream);
}

static void published_numbers_that_begin_again_show_a_restart(void)
{
    begin(0);
    for (uint64_t i = 0; i < 9; i++) {
        send(i);
    }
    send(0);
    CU_ASSERT_EQUAL(stream.counters.restarts, 1);
    CU_ASSERT_TRUE(stream.has_restarted);
    CU_ASSERT_EQUAL(stream.emptied_wall_ms, WALL + now_ms);
    CU_ASSERT_EQUAL(held(), 1);
    gv_kv_stream_close(&stream);
}

/* The router asks, and the engine repeats its batches `from` to `upto` - 1. */
static void replay(uint64_t from, uint64_t upto)
{
    now_ms += 1000;
    (void)gv_kv_stream_read(&stream, now_ms, WALL + now_ms, 0);
    CU_ASSERT_TRUE(stream.is_asking);
    for (uint64_t i = from; i < upto; i++) {
        send(i);
    }
    end_replay();
    CU_ASSERT_FALSE(stream.is_asking);
}

static void a_replay_continues_with_the_last_known_batch(void)
{
    begin(5558);
    replay(0, 3);
    replay(2, 3); /* nothing new */
    replay(2, 8);
    CU_ASSERT_EQUAL(held(), 8);
    CU_ASSERT_EQUAL(stream.counters.batches, 8); /* none twice */
    CU_ASSERT_EQUAL(stream.counters.restarts + stream.counters.lost, 0);
    gv_kv_stream_close(&stream);
}

static void a_new_listener_learns_what_the_engine_has_kept(void)
{
    begin(5558);
    replay(90, 101);
    CU_ASSERT_EQUAL(held(), 11);
    CU_ASSERT_EQUAL(stream.counters.lost, 0);
    gv_kv_stream_close(&stream);
}

static void batches_that_the_engine_has_not_kept_empty_the_table(void)
{
    begin(5558);
    replay(0, 3);
    replay(7, 9);
    CU_ASSERT_EQUAL(stream.counters.lost, 1);
    CU_ASSERT_EQUAL(stream.counters.restarts, 0);
    CU_ASSERT_EQUAL(held(), 2);
    gv_kv_stream_close(&stream);
}

static void an_engine_without_the_last_batch_has_restarted(void)
{
    begin(5558);
    replay(0, 9);
    replay(8, 8); /* it has two batches, which are below the number asked for */
    CU_ASSERT_EQUAL(stream.counters.restarts, 1);
    CU_ASSERT(stream.has_restarted);
    GV_ASSERT_THAT(stream.emptied_wall_ms, >, 0);
    CU_ASSERT_EQUAL(held(), 0);
    replay(0, 2);
    CU_ASSERT_EQUAL(held(), 2);
    gv_kv_stream_close(&stream);
}

/* Its numbers have passed those of the run before. */
static void an_engine_with_another_last_batch_has_restarted(void)
{
    begin(5558);
    replay(0, 9);
    run = 50;
    replay(8, 12);
    CU_ASSERT_EQUAL(stream.counters.restarts, 1);
    CU_ASSERT_EQUAL(held(), 0); /* its first batches are asked for at once */
    now_ms -= 999;
    replay(0, 12);
    CU_ASSERT_EQUAL(held(), 12);
    gv_kv_stream_close(&stream);
}

static void a_question_without_an_answer_is_repeated(void)
{
    begin(5558);
    replay(0, 1);
    uint64_t asked_ms = now_ms += 1000;
    (void)gv_kv_stream_read(&stream, asked_ms, WALL, 0);
    (void)gv_kv_stream_read(&stream, asked_ms + 4999, WALL, 0);
    CU_ASSERT_EQUAL(stream.asked_at_ms, asked_ms);
    (void)gv_kv_stream_read(&stream, asked_ms + 5000, WALL, 0);
    CU_ASSERT_EQUAL(stream.asked_at_ms, asked_ms + 5000);
    CU_ASSERT_EQUAL(held(), 1);
    gv_kv_stream_close(&stream);
}

static void nonsense_is_counted(void)
{
    begin(0);
    gv_kv_stream_receive(&stream, 0, gv_slice_of("hello", 5), now_ms, WALL);
    CU_ASSERT_EQUAL(stream.counters.broken, 1);
    send(1);
    CU_ASSERT_EQUAL(held(), 1);
    gv_kv_stream_close(&stream);
}

static void batches_that_a_long_replay_leaves_out_are_asked_for_again(void)
{
    begin(5558);
    (void)gv_kv_stream_read(&stream, now_ms, WALL, 0);
    send(0);
    send(1);
    send(7);
    end_replay();
    CU_ASSERT_EQUAL(held(), 2);
    replay(1, 8);
    CU_ASSERT_EQUAL(held(), 8);
    CU_ASSERT_FALSE(stream.is_incomplete);
    gv_kv_stream_close(&stream);
}

static void a_listener_that_comes_late_knows_that_blocks_are_missing(void)
{
    begin(0);
    send(7);
    CU_ASSERT_TRUE(stream.is_incomplete);
    CU_ASSERT_EQUAL(stream.counters.lost, 0);
    send(0); /* the engine has restarted */
    CU_ASSERT_FALSE(stream.is_incomplete);
    gv_kv_stream_close(&stream);
}

GV_SUITE("kvevents/kv_stream", GV_CASE(published_batches_are_applied),
         GV_CASE(after_a_gap_in_published_batches_the_table_is_empty),
         GV_CASE(published_numbers_that_begin_again_show_a_restart),
         GV_CASE(a_replay_continues_with_the_last_known_batch),
         GV_CASE(a_new_listener_learns_what_the_engine_has_kept),
         GV_CASE(batches_that_the_engine_has_not_kept_empty_the_table),
         GV_CASE(an_engine_without_the_last_batch_has_restarted),
         GV_CASE(an_engine_with_another_last_batch_has_restarted),
         GV_CASE(a_question_without_an_answer_is_repeated), GV_CASE(nonsense_is_counted),
         GV_CASE(batches_that_a_long_replay_leaves_out_are_asked_for_again),
         GV_CASE(a_listener_that_comes_late_knows_that_blocks_are_missing))
