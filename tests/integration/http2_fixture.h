/*
 * http2_fixture.h - a proxy that speaks HTTP/2, in front of one worker: for the test_http2*.c.
 */
#ifndef GV_TESTS_INTEGRATION_HTTP2_FIXTURE_H
#define GV_TESTS_INTEGRATION_HTTP2_FIXTURE_H

#include "support/h2_talk.h"
#include "support/harness.h"

#define STREAMS 100u

static struct gv_h2_talk talk;
static const char body[] = "{\"model\":\"m\",\"messages\":[{\"role\":\"user\",\"content\":\"x\"}]}";

static inline struct gv_fake *start(gv_fake_fn reply)
{
    struct gv_fake *fake = gv_rig_init_with(&rig, reply);
    rig.config.http2_max_streams = STREAMS;
    rig.config.http2_max_resets = 20;
    return fake;
}

/* Run the proxy, and connect `talk` to it. */
static inline void open_client(void)
{
    gv_rig_start(&rig);
    gv_h2_talk_open(&talk, rig.port);
}

static inline void end(void)
{
    gv_h2_talk_close(&talk);
    gv_rig_stop(&rig);
}

static inline struct gv_h2_reply *ask(struct gv_h2_talk *client)
{
    return gv_h2_talk_ask(client, "POST", CHAT, "content-type: application/json\n", body,
                          sizeof body - 1);
}

/* ---- replies of the worker ---- */

GV_FAKE_REPLY(reply_ok, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: keep-alive\r\n"
                        "Keep-Alive: timeout=5\r\nX-Worker: W\r\n\r\n{}")

/* Begins a stream, and waits until the router closes the connection. */
static inline bool begin_and_wait(struct gv_fake *fake, int fd)
{
    gv_fake_say(fd, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n");
    (void)gv_talk_read_end(fd);
    atomic_fetch_add(&fake->gone_count, 1);
    return false;
}

#endif
