/*
 * talk.h - a blocking HTTP client for tests, which sends exactly the given bytes.
 */
#ifndef GV_TESTS_SUPPORT_TALK_H
#define GV_TESTS_SUPPORT_TALK_H

#include "support/suite.h"
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/types.h>

/* The texts of a reply are valid until the program ends, or until gv_reply_deinit(). */
struct gv_reply {
    int status;      /* 0: no answer */
    char *head;      /* NUL-terminated; "" without */
    char *body;      /* NUL-terminated, chunks are joined; "": none */
    size_t body_len; /* bytes */
    bool whole;      /* the message is complete according to its framing, and is not `is_cut` */
    bool has_end;    /* it is complete according to its framing */
    bool is_cut;     /* it has the error event of a stream that is cut */
    struct gv_reply_texts *texts; /* This owns `head` and `body`. */
};

/** Connect to 127.0.0.1:port; -1: refused. Reads and writes time out after 60 s. */
int gv_talk_connect(uint16_t port);

/** Listen on a free port of 127.0.0.1 with a backlog of `waiting`; the socket. */
int gv_talk_listen(int waiting, uint16_t *port);

/** Send all bytes. False: the peer has closed the connection. */
bool gv_talk_send(int fd, const void *bytes, size_t len);
bool gv_talk_send_text(int fd, const char *text);

/** Read until `needle` has arrived; everything read is then in `into`, NUL-terminated. False: the
 * peer closed the connection first, or `into` is full. */
bool gv_talk_read_until(int fd, const char *needle, char *into, size_t size);

/** Read and drop bytes until the peer closes the connection. False: it did not within 60 s. */
bool gv_talk_read_end(int fd);

/** Has a byte or the end of the connection arrived? Neither waits nor takes it. */
bool gv_talk_has_arrived(int fd);

/** Close with a TCP reset, like a killed program. */
void gv_talk_reset(int fd);

/** Keep the receive buffer at the other end of `fd` small. Linux lets it grow to 32 MiB, which
 * would hide that its owner has stopped reading. false: that end is not in this process. */
bool gv_talk_limit_peer_buffer(int fd);

/** Read one response. */
struct gv_reply gv_talk_read(int fd);

/** Read one response, for the status alone. */
int gv_talk_read_status(int fd);

/** POST `body` on a connection of its own, without reading the answer; returns the connection. */
int gv_talk_post(uint16_t port, const char *path, const char *body);

/** Send one request on a connection of its own, and read the response. `headers` are lines that end
 * with CRLF, or NULL; `body` may be NULL. Host and Content-Length are added. */
struct gv_reply gv_talk_ask(uint16_t port, const char *method, const char *path,
                            const char *headers, const char *body);

/** As gv_talk_ask(), for the status alone. */
int gv_talk_status(uint16_t port, const char *method, const char *path, const char *headers,
                   const char *body);

/** The status of the response to GET `path`. */
int gv_talk_get(uint16_t port, const char *path);

/** Does GET `path` get `status`, and a body that contains `text`? */
bool gv_talk_answers(uint16_t port, const char *path, int status, const char *text);

/** Does the port accept a connection? */
bool gv_talk_accepts(uint16_t port);

/** Does the body of the response to GET `path` contain `text`? */
bool gv_talk_says(uint16_t port, const char *path, const char *text);

/** Does one such body contain both texts? */
bool gv_talk_says_both(uint16_t port, const char *path, const char *text, const char *other);

/** Free the texts early. Only code that reads very many or very large responses needs this. */
void gv_reply_deinit(struct gv_reply *reply);

/** Copy the value of a response header. False: there is none. */
bool gv_reply_header(const struct gv_reply *reply, const char *name, char *value, size_t size);

/** Copy the text of the first "name":"text" in the body, without unescaping it. False: there is
 * none. */
bool gv_reply_text(const struct gv_reply *reply, const char *name, char *value, size_t size);

/** The number of the first "name":number in the body; -1: there is none. */
long gv_reply_number(const struct gv_reply *reply, const char *name);

/** Assert the status of a reply and that its body contains `text`. */
#define GV_ASSERT_REPLY(reply, code, text)                                                         \
    do {                                                                                           \
        struct gv_reply gv_got = (reply);                                                          \
        CU_ASSERT_EQUAL(gv_got.status, code);                                                      \
        GV_ASSERT_CONTAINS(gv_got.body, text);                                                     \
    } while (0)

/** Assert that a reply has a header, and its value. */
#define GV_ASSERT_HEADER(reply, name, wanted)                                                      \
    do {                                                                                           \
        char gv_value[1024] = "";                                                                  \
        CU_ASSERT(gv_reply_header(reply, name, gv_value, sizeof gv_value));                        \
        CU_ASSERT_STRING_EQUAL(gv_value, wanted);                                                  \
    } while (0)

/** How often `word` occurs in `text`. */
int gv_test_count(const char *text, const char *word);

/** Send a POST with a body of `len` bytes. `headers` are as for gv_talk_ask(). If `body` is NULL,
 * only the head is sent. False: the peer has closed the connection. */
bool gv_talk_send_post(int fd, const char *path, const char *headers, const char *body, size_t len);

/** As gv_talk_post(), with further header lines. */
int gv_talk_post_with(uint16_t port, const char *path, const char *headers, const char *body);

/** Send `len` bytes as one chunk in one write, or nothing if `len` is 0. */
bool gv_talk_send_chunk(int fd, const char *bytes, size_t len);

/** Has the peer closed the connection? This does not wait. */
bool gv_talk_is_closed(int fd);

/** How often `word` occurs in the bytes that have arrived. They stay unread. */
int gv_talk_count_arrived(int fd, const char *word);

/** The header line that presents `key`, or "" for NULL. It is valid until the next call. */
const char *gv_talk_bearer(const char *key);

/** The number behind the first `mark` in `text`, or `missing` if there is no such mark. */
double gv_test_number_after(const char *text, const char *mark, double missing);

/** The same in the body of the response to GET `path`. */
double gv_talk_number(uint16_t port, const char *path, const char *mark, double missing);

/** Read one response, and close the connection. */
struct gv_reply gv_talk_finish(int fd);

/** As gv_talk_get(), presenting `key` unless it is NULL. */
int gv_talk_get_with_key(uint16_t port, const char *path, const char *key);

/** recv() that goes on after an interruption. From libuv 1.45 on a loop has an io_uring, and some
 * time after it is closed the kernel interrupts the thread that has created it. */
ssize_t gv_talk_recv(int fd, void *into, size_t size, int flags);

#endif
