/*
 * h2_talk.h - a blocking HTTP/2 client for tests (nghttp2), with many requests on one connection.
 *
 * For integration tests, which link nghttp2. Frames that nghttp2 would not send: h2_frames.h.
 */
#ifndef GV_TESTS_SUPPORT_H2_TALK_H
#define GV_TESTS_SUPPORT_H2_TALK_H

#include <stddef.h>
#include <stdint.h>

#define GV_H2_TALK_MAX 300u /* requests of a connection */

struct nghttp2_session;

struct gv_h2_reply {
    int32_t id;        /* of the stream */
    int status;        /* 0: none yet */
    bool got_continue; /* status 100 came first */
    char head[8192];   /* "name: value" lines in lower case; NUL-terminated */
    char *body;        /* owned, NUL-terminated; NULL: empty */
    size_t body_len;   /* bytes */
    size_t body_room;
    bool is_whole;       /* the response has ended as it should */
    bool is_closed;      /* the stream is closed */
    uint32_t reset;      /* error code of its RST_STREAM; 0: none */
    bool is_unread;      /* the client takes no more data of it than the first window */
    const char *to_send; /* borrowed: the rest of the body */
    size_t to_send_len;
    bool is_unfinished; /* more of the body follows, see gv_h2_talk_add() */
};

struct gv_h2_talk {
    int fd;
    struct nghttp2_session *session;
    struct gv_h2_reply replies[GV_H2_TALK_MAX]; /* in the order of the requests */
    uint32_t count;
    bool is_over;     /* the router has closed the connection */
    uint32_t goaways; /* GOAWAY frames */
    uint32_t goaway;  /* the error code of the last one */
    int32_t last_id;  /* the highest stream that it still admits */
};

/** Connect with prior knowledge. Streams have a window of 65535 bytes, the connection a larger one.
 */
void gv_h2_talk_open(struct gv_h2_talk *talk, uint16_t port);

void gv_h2_talk_close(struct gv_h2_talk *talk);

/**
 * Send a request. `lines` are further header fields, "name: value" with a line end each, or NULL;
 * those that begin with ':' replace the usual ones. `body` is borrowed until it is sent; NULL:
 * none.
 */
struct gv_h2_reply *gv_h2_talk_ask(struct gv_h2_talk *talk, const char *method, const char *path,
                                   const char *lines, const char *body, size_t body_len);

/** Send more of the body of a request with is_unfinished, which was set before anything was sent.
 * `bytes` are borrowed until they are sent. */
void gv_h2_talk_add(struct gv_h2_talk *talk, struct gv_h2_reply *reply, const char *bytes,
                    size_t len, bool is_last);

/** Cancel a request. */
void gv_h2_talk_cancel(struct gv_h2_talk *talk, struct gv_h2_reply *reply);

/** Read and write until `until` holds. False: the router has closed the connection, or a minute has
 * passed. */
bool gv_h2_talk_await(struct gv_h2_talk *talk, bool (*until)(const struct gv_h2_reply *reply),
                      const struct gv_h2_reply *reply);

/** Read on from a stream with is_unread. */
void gv_h2_talk_read_on(struct gv_h2_talk *talk, struct gv_h2_reply *reply);

/** Conditions for gv_h2_talk_await(). */
bool gv_h2_is_closed(const struct gv_h2_reply *reply);
bool gv_h2_has_body(const struct gv_h2_reply *reply);
bool gv_h2_is_sent(const struct gv_h2_reply *reply); /* as much of the body as there is */

/** Read until the router closes the connection. False: it did not within a minute. */
bool gv_h2_talk_await_end(struct gv_h2_talk *talk);

/** Copy the value of a response header. False: there is none. */
bool gv_h2_reply_header(const struct gv_h2_reply *reply, const char *name, char *value,
                        size_t size);

#endif
