/*
 * http2_rig.h - a proxy that speaks HTTP/2, in front of one worker: for the test_http2*.c.
 */
#ifndef GV_TESTS_INTEGRATION_HTTP2_RIG_H
#define GV_TESTS_INTEGRATION_HTTP2_RIG_H

#include "support/fake.h"
#include "support/h2_talk.h"
#include "support/rig.h"
#include "support/suite.h"
#include "support/talk.h"

#define CHAT    "/v1/chat/completions"
#define STREAMS 100u

static const char body[] = "{\"model\":\"m\",\"messages\":[{\"role\":\"user\",\"content\":\"x\"}]}";

static inline struct gv_fake *start(struct gv_rig *rig, gv_fake_fn reply)
{
    struct gv_fake *fake = gv_rig_init_with(rig, reply);
    rig->config.http2_max_streams = STREAMS;
    rig->config.http2_max_resets = 20;
    return fake;
}

static inline struct gv_h2_reply *ask(struct gv_h2_talk *talk)
{
    return gv_h2_talk_ask(talk, "POST", CHAT, "content-type: application/json\n", body,
                          sizeof body - 1);
}

/* ---- replies of the worker ---- */

static inline bool reply_ok(struct gv_fake *fake, int fd)
{
    (void)fake;
    gv_fake_say(fd, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: keep-alive\r\n"
                    "Keep-Alive: timeout=5\r\nX-Worker: W\r\n\r\n{}");
    return true;
}

/* Begins a stream, and waits until the router closes the connection. */
static inline bool begin_and_wait(struct gv_fake *fake, int fd)
{
    gv_fake_say(fd, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n");
    (void)gv_talk_read_end(fd);
    atomic_fetch_add(&fake->gone_count, 1);
    return false;
}

#endif
