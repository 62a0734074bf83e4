/*
 * test_waiting_limits.c - the order of waiting requests holds up to the node's limits of memory and
 * connections. There, the newest request of the lowest class is refused, on whichever loop.
 */
#include "grapevine/base/mem.h"
#include "proxy/place/queue/shedding.h"
#include "support/h2_talk.h"
#include "waiting_fixture.h"

#define BULK   "x-smg-priority: bulk\r\n"
#define URGENT "x-smg-priority: interactive\r\n"
#define COUNT  32
#define MARK   (COUNT - COUNT / (int)GV_SHEDDING_RESERVE_PARTS)
#define BYTES  80000

static int fds[COUNT];

static void expect_refusal(int fd, const char *words)
{
    struct gv_reply reply = gv_talk_finish(fd);
    GV_ASSERT_HEADER(&reply, "x-smg-error-code", "overloaded");
    GV_ASSERT_REPLY(reply, 503, words);
}

static void expect_shed(int fd)
{
    expect_refusal(fd, "this one was the last of them");
}

static void await_connections(int count)
{
    GV_AWAIT_THAT(atomic_load(rig.shared.connection_count), ==, (unsigned)count);
}

/* The node takes one connection on trial for each request that it has judged and let wait. */
static uint32_t judged(void)
{
    uint32_t count = 0;
    while (gv_waiters_begin_provisional(rig.shared.waiters)) {
        count += 1;
    }
    for (uint32_t i = 0; i < count; i++) {
        gv_waiters_end_provisional(rig.shared.waiters);
    }
    return count;
}

/* A request is in its queue a moment before it is judged. This waits for both, and until the next
 * request would have a rank of its own. */
static int enqueue_bulk(int user, size_t bytes)
{
    int fd = ENQUEUE(.user = user, .bytes = bytes, .headers = BULK);
    uint64_t held_ms = gv_clock_wall_ms();
    GV_AWAIT(judged() == waiting() && gv_clock_wall_ms() > held_ms);
    return fd;
}

/* Bulk requests use all the connections that waiting ones may. */
static void start_at_the_mark(void)
{
    init(1);
    rig.config.max_connections = COUNT;
    start();
    close_queue();
    for (int i = 0; i < MARK; i++) {
        fds[i] = enqueue_bulk(i + 1, COLD_BYTES);
    }
}

/* Nothing has gone to the engine before its turn, and the oldest `count` are still served. */
static void finish(int count, int served_count)
{
    CU_ASSERT_EQUAL(arrival_count, served_count);
    open_queue();
    for (int i = 0; i < count; i++) {
        CU_ASSERT(is_answered(fds[i]));
    }
    stop();
}

static void beyond_the_mark_of_connections_the_newest_of_the_lowest_class_is_refused(void)
{
    start_at_the_mark();
    long before = exits("node_limit");
    expect_shed(POST(.user = 100, .headers = BULK));
    await_connections(MARK);
    int urgent = POST(.user = 101, .headers = URGENT);
    expect_shed(fds[MARK - 1]);
    fds[MARK - 1] = urgent;
    await_connections(MARK);
    CU_ASSERT(is_answered(POST(.user = 102, .bytes = SMALL_BYTES)));
    CU_ASSERT_EQUAL(exits("node_limit"), before + 2);
    finish(MARK, 1);
}

static void retry_of_a_refused_request_displaces_a_newer_one(void)
{
    start_at_the_mark();
    expect_shed(POST(.user = 100, .headers = BULK));
    uint64_t refused_ms = gv_clock_wall_ms();
    close(fds[MARK - 1]);
    await_connections(MARK - 1);
    GV_AWAIT(gv_clock_wall_ms() > refused_ms && waiting() == MARK - 1);
    int newer = enqueue_bulk(101, COLD_BYTES);
    fds[MARK - 1] = POST(.user = 100, .headers = BULK);
    expect_shed(newer);
    finish(MARK, 0);
}

static void at_the_limit_of_connections_probes_and_higher_classes_still_get_in(void)
{
    static struct gv_h2_talk talk;
    start_at_the_mark();
    for (int i = MARK; i < COUNT; i++) {
        fds[i] = gv_talk_connect(rig.port);
    }
    await_connections(COUNT);
    CU_ASSERT_EQUAL(gv_talk_get(rig.port, "/liveness"), 200);
    expect_refusal(POST(.user = 100, .bytes = SMALL_BYTES, .headers = BULK),
                   "reached --max-connections");
    const char *body = body_of((struct ask){.user = 101, .bytes = SMALL_BYTES});
    gv_h2_talk_open(&talk, rig.port);
    struct gv_h2_reply *reply = gv_h2_talk_ask(&talk, "POST", CHAT, NULL, body, strlen(body));
    CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_is_closed, reply));
    CU_ASSERT_EQUAL(reply->status, 200);
    expect_shed(fds[MARK - 1]);
    GV_AWAIT_THAT(waiting(), ==, MARK - 1);
    CU_ASSERT(is_answered(POST(.user = 102, .bytes = SMALL_BYTES, .headers = URGENT)));
    expect_shed(fds[MARK - 2]);
    gv_h2_talk_close(&talk);
    for (int i = MARK; i < COUNT; i++) {
        close(fds[i]);
    }
    await_connections(MARK - 2);
    finish(MARK - 2, 2);
}

static void at_the_limit_of_memory_a_higher_class_still_gets_in(void)
{
    struct gv_buf answers; /* stands for what running requests hold */
    init(1);
    rig.config.max_buffer_bytes = 4 * COUNT * BYTES;
    start();
    close_queue();
    for (int i = 0; i < 8; i++) {
        fds[i] = enqueue_bulk(i + 1, BYTES);
    }
    gv_buf_init(&answers, GV_MEM_BUFFER, SIZE_MAX / 2);
    size_t rest = rig.config.max_buffer_bytes - gv_mem_used(GV_MEM_BUFFER);
    CU_ASSERT_EQUAL_FATAL(gv_buf_fit(&answers, rest + BYTES / 2), GV_OK);
    expect_refusal(POST(.user = 100, .bytes = SMALL_BYTES, .headers = BULK), "--max-buffer-memory");
    CU_ASSERT(is_answered(POST(.user = 101, .bytes = SMALL_BYTES, .headers = URGENT)));
    expect_shed(fds[7]);
    gv_buf_deinit(&answers);
    for (int i = 4; i < 7; i++) { /* a read buffer may have cost another one its place */
        close(fds[i]);
    }
    GV_AWAIT_THAT(waiting(), ==, 4);
    finish(4, 1);
}

static void requests_that_wait_for_a_worker_are_refused_in_the_same_order(void)
{
    start_at_the_mark();
    gv_rig_set_state(&rig, gv_fakes[0].url, GV_WORKER_NOT_READY);
    open_queue();
    GV_AWAIT_THAT(parked(), ==, MARK);
    for (int i = MARK; i < COUNT; i++) {
        fds[i] = gv_talk_connect(rig.port);
    }
    await_connections(COUNT);
    CU_ASSERT_EQUAL(gv_talk_finish(POST(.user = 100, .bytes = SMALL_BYTES)).status,
                    503); /* no worker */
    expect_shed(fds[MARK - 1]);
    for (int i = MARK; i < COUNT; i++) {
        close(fds[i]);
    }
    gv_rig_set_state(&rig, gv_fakes[0].url, GV_WORKER_READY);
    for (int i = 0; i < MARK - 1; i++) {
        CU_ASSERT(is_answered(fds[i]));
    }
    stop();
}

GV_VIRTUAL_SUITE("integration/waiting_limits",
                 GV_CASE(beyond_the_mark_of_connections_the_newest_of_the_lowest_class_is_refused),
                 GV_CASE(retry_of_a_refused_request_displaces_a_newer_one),
                 GV_CASE(at_the_limit_of_connections_probes_and_higher_classes_still_get_in),
                 GV_CASE(at_the_limit_of_memory_a_higher_class_still_gets_in),
                 GV_CASE(requests_that_wait_for_a_worker_are_refused_in_the_same_order))
