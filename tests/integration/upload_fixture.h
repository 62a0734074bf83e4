/*
 * upload_fixture.h - a proxy in front of workers that are sockets of the test, which decides byte
 * by byte what they read and answer: for the tests of uploads and of idle connections.
 */
#ifndef GV_TESTS_INTEGRATION_UPLOAD_FIXTURE_H
#define GV_TESTS_INTEGRATION_UPLOAD_FIXTURE_H

#include "support/harness.h"

#include <poll.h>

#define PATH "/v1/audio/transcriptions"
#define MIB  ((size_t)1024 * 1024)
#define FIELDS                                                                                     \
    "--xx\r\nContent-Disposition: form-data; name=\"model\"\r\n\r\nmock-model\r\n--xx\r\n"
#define GOOD     "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"
#define TOO_LONG "HTTP/1.1 413 Odd\r\nContent-Length: 2\r\n\r\nno"

static int listeners[2];
static char head[4096]; /* This is the last head that a worker has read. */

/* Bodies may have `most` bytes. gv_rig_start() must follow. */
static inline void prepare(int workers, size_t most)
{
    gv_rig_init(&rig);
    rig.config.max_payload_bytes = most;
    rig.config.http2_max_streams = 100;
    rig.config.http2_max_resets = 20;
    for (int i = 0; i < workers; i++) {
        uint16_t port;
        char url[64];
        listeners[i] = gv_talk_listen(8, &port);
        snprintf(url, sizeof url, "http://127.0.0.1:%u", (unsigned)port);
        gv_rig_add_worker(&rig, url, GV_POOL_REGULAR, GV_WORKER_READY);
    }
}

static inline void begin_with(int workers, size_t most)
{
    prepare(workers, most);
    gv_rig_start(&rig);
}

static inline void begin(int workers)
{
    begin_with(workers, 64 * MIB);
}

static inline void end(int workers)
{
    gv_rig_stop(&rig);
    for (int i = 0; i < workers; i++) {
        close(listeners[i]);
    }
}

/* The next connection that a worker gets; `*which` is the worker. */
static inline int accept_any(int workers, int *which)
{
    struct pollfd fds[2];
    for (int i = 0; i < workers; i++) {
        fds[i] = (struct pollfd){.fd = listeners[i], .events = POLLIN};
    }
    GV_ASSERT_THAT_FATAL(poll(fds, (nfds_t)workers, 60000), >, 0);
    *which = fds[0].revents != 0 ? 0 : 1;
    return accept(listeners[*which], NULL, NULL);
}

/* Byte `at` of an upload. */
static inline uint8_t numbered(size_t at)
{
    return (uint8_t)(at * 7 >> 3);
}

/* Bytes `from` and following of an upload, to be freed. */
static inline char *make_numbered(size_t from, size_t count)
{
    char *bytes = malloc(count);
    CU_ASSERT_PTR_NOT_NULL_FATAL(bytes);
    for (size_t i = 0; i < count; i++) {
        bytes[i] = (char)numbered(from + i);
    }
    return bytes;
}

/* Read exactly `count` bytes, which must be those of make_numbered(). */
static inline void expect_numbered(int fd, size_t from, size_t count)
{
    size_t wrong = 0;
    for (size_t at = 0; at < count;) {
        uint8_t bytes[65536];
        size_t wanted = count - at < sizeof bytes ? count - at : sizeof bytes;
        ssize_t got = gv_talk_recv(fd, bytes, wanted, 0);
        GV_ASSERT_THAT_FATAL(got, >, 0);
        for (size_t i = 0; i < (size_t)got; i++) {
            wrong += bytes[i] != numbered(from + at + i);
        }
        at += (size_t)got;
    }
    CU_ASSERT_EQUAL(wrong, 0);
}

/* Read a request head, and nothing behind it. */
static inline void read_head(int fd)
{
    size_t len = 0;
    while (len < 4 || memcmp(head + len - 4, "\r\n\r\n", 4) != 0) {
        GV_ASSERT_THAT_FATAL(len + 1, <, 4096);
        CU_ASSERT_EQUAL_FATAL(gv_talk_recv(fd, head + len, 1, 0), 1);
        len += 1;
    }
    head[len] = '\0';
}

/* Accept the next connection of any worker, and read the head of its request. */
static inline int accept_request(int workers)
{
    int which;
    int fd = accept_any(workers, &which);
    read_head(fd);
    return fd;
}

#endif
