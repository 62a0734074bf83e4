/*
 * Busy polling of a loop after it received data.
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* RUSAGE_THREAD */
#endif
#include "grapevine/net/stream.h"
#include "grapevine/net/timer.h"
#include "support/suite.h"
#include "support/talk.h"
#include <netinet/in.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#define BYTES 30 /* one per millisecond */

struct fixture {
    struct gv_loop *loop;
    struct gv_timer *timer;
    struct gv_stream *stream;
    int listen_fd, peer_fd;
    uint32_t sent, got;
    long sleeps_before;
    long sleeps; /* of the loop's thread, from the first byte to the last */
};

/* The number of voluntary context switches of this thread. */
static long sleep_count(void)
{
    struct rusage usage;
    getrusage(RUSAGE_THREAD, &usage);
    return usage.ru_nvcsw;
}

static void on_tick(void *owner)
{
    struct fixture *fixture = owner;
    if (fixture->sent < BYTES) {
        fixture->sent += 1;
        CU_ASSERT_EQUAL(send(fixture->peer_fd, "x", 1, 0), 1);
    }
}

static void on_open(void *owner)
{
    struct fixture *fixture = owner;
    fixture->peer_fd = accept(fixture->listen_fd, NULL, NULL);
    GV_ASSERT_THAT_FATAL(fixture->peer_fd, >=, 0);
    gv_timer_start(fixture->timer, 1, 1);
}

static void on_data(void *owner, struct gv_slice bytes)
{
    struct fixture *fixture = owner;
    if (fixture->got == 0) {
        fixture->sleeps_before = sleep_count();
    }
    fixture->got += (uint32_t)bytes.len;
    if (fixture->got == BYTES) {
        fixture->sleeps = sleep_count() - fixture->sleeps_before;
        gv_loop_stop(fixture->loop);
    }
}

static void on_closed(void *owner, enum gv_err why)
{
    (void)owner;
    (void)why;
}

static const struct gv_stream_events events = {
    .on_open = on_open, .on_data = on_data, .on_closed = on_closed};

static void listen_to(struct fixture *fixture, uint32_t spin_us)
{
    *fixture = (struct fixture){.peer_fd = -1};
    struct gv_addr addr = {.family = 4, .ip = {127, 0, 0, 1}};
    fixture->listen_fd = gv_talk_listen(1, &addr.port);
    struct gv_stream_limits limits = {.high_mark_bytes = 1000, .low_mark_bytes = 100};
    CU_ASSERT_EQUAL_FATAL(gv_loop_new("test", &fixture->loop), GV_OK);
    gv_loop_set_spin(fixture->loop, spin_us);
    CU_ASSERT_EQUAL_FATAL(gv_timer_open(fixture->loop, on_tick, fixture, &fixture->timer), GV_OK);
    CU_ASSERT_EQUAL_FATAL(
        gv_stream_connect(fixture->loop, &addr, &events, fixture, limits, &fixture->stream), GV_OK);
    gv_loop_run(fixture->loop);
    CU_ASSERT_EQUAL(fixture->got, BYTES);
    gv_loop_free(fixture->loop);
    close(fixture->peer_fd);
    close(fixture->listen_fd);
}

static void a_busy_polling_loop_does_not_sleep_between_bytes(void)
{
    struct fixture fixture;
    listen_to(&fixture, 1000000);
    GV_ASSERT_THAT(fixture.sleeps, <, BYTES / 3);
}

static void busy_polling_ends_without_data(void)
{
    struct fixture fixture;
    listen_to(&fixture, 1); /* over before the next byte, so that the loop sleeps */
    CU_ASSERT_EQUAL(fixture.sent, BYTES);
}

GV_SUITE("net/spin", GV_CASE(a_busy_polling_loop_does_not_sleep_between_bytes),
         GV_CASE(busy_polling_ends_without_data))
