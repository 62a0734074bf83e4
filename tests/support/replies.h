/*
 * replies.h - reply functions for fake workers in tests of the proxy, and the request that they
 * answer.
 */
#ifndef GV_TESTS_SUPPORT_REPLIES_H
#define GV_TESTS_SUPPORT_REPLIES_H

#include "support/fake.h"
#include "support/process.h"
#include "support/rig.h"
#include "support/talk.h"

#define GV_FAKE_EVENTS                                                                             \
    "data: {\"a\":1}\n\ndata: \xc3\xa4\xf0\x9f\x8d\x87\r\n\r\n: ping\n\ndata: [DONE]\n\n"

#define GV_RIG_CHAT "/v1/chat/completions"
#define GV_RIG_BODY                                                                                \
    "{\"model\":\"m\",\"messages\":[{\"role\":\"user\",\"content\":\"hello there, worker\"}]}"

/** A short JSON answer on a connection that stays open. */
GV_FAKE_REPLY(gv_fake_hello,
              "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nX-Engine: a\r\nX-Engine: b\r\n"
              "Content-Length: 15\r\n\r\n{\"say\":\"hello\"}")

/** The same, but the connection is closed without "Connection: close". */
bool gv_fake_hello_and_close(struct gv_fake *fake, int fd);

/** The text "hello" without a Content-Type. */
GV_FAKE_REPLY(gv_fake_plain_hello, "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello")

/** GV_FAKE_EVENTS in chunks of one byte. */
bool gv_fake_stream(struct gv_fake *fake, int fd);

/** Status 503 with a text. */
GV_FAKE_REPLY(gv_fake_busy,
              "HTTP/1.1 503 Busy\r\nContent-Type: text/plain\r\nContent-Length: 8\r\n\r\nbusy now")

/** Status 400 with a text. */
GV_FAKE_REPLY(gv_fake_bad_request,
              "HTTP/1.1 400 Bad\r\nContent-Type: text/plain\r\nContent-Length: 9\r\n\r\nnot that!")

/** A head, then the connection is closed before the first byte of the body. */
GV_FAKE_LAST_REPLY(gv_fake_head_and_die, GV_FAKE_STREAM_HEAD)

/** One event, then silence. */
bool gv_fake_one_event(struct gv_fake *fake, int fd);

/** One event, then the connection is closed in the middle of the stream. */
GV_FAKE_LAST_REPLY(gv_fake_cut, GV_FAKE_STREAM_HEAD "9\r\ndata: x\n\n\r\n")

/** No byte until the router closes the connection. */
bool gv_fake_never(struct gv_fake *fake, int fd);

/** Has the router closed the connection? `owner` is the fake. */
bool gv_fake_saw_the_end(void *owner);

/** Send GV_RIG_BODY to the proxy of the rig. */
struct gv_reply gv_rig_chat(struct gv_rig *rig);

/** The same, for the status alone. */
int gv_rig_chat_status(struct gv_rig *rig);

/** For reply functions: send `piece` again and again until `bytes` are sent. False: the connection
 * was closed first. */
bool gv_fake_flood(struct gv_fake *fake, int fd, const char *piece, size_t len, size_t bytes);

/** The same as a whole answer with a Content-Length of `bytes`, a multiple of 64 KiB. */
bool gv_fake_flood_answer(struct gv_fake *fake, int fd, size_t bytes);

/** Wait until the fake can send no more: its count is unchanged for forty pauses. Returns the
 * count. */
size_t gv_fake_await_stall(struct gv_fake *fake);

/** As gv_rig_chat_status(), with these header lines. */
int gv_rig_chat_with(struct gv_rig *rig, const char *headers);

#endif
