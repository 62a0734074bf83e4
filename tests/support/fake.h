/*
 * fake.h - a worker for tests whose reply function controls every byte of an answer.
 *
 * Real sockets on loopback, one thread per connection. The same reply function answers every
 * request. engine.h makes an inference engine of it. For one with realistic timing and a prefix
 * cache, use mockworker (world.h).
 */
#ifndef GV_TESTS_SUPPORT_FAKE_H
#define GV_TESTS_SUPPORT_FAKE_H

#include <pthread.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#define GV_FAKE_LINES_MAX 256
#define GV_FAKES_MAX      8

struct gv_fake;

/** Answer one request on `fd`. False: close the connection. */
typedef bool (*gv_fake_fn)(struct gv_fake *fake, int fd);

struct gv_fake {
    int listener;
    uint16_t port;
    char url[64];
    gv_fake_fn reply;
    atomic_bool reply_reads;
    pthread_t accepting;
    pthread_t lines[GV_FAKE_LINES_MAX];
    int fds[GV_FAKE_LINES_MAX];
    atomic_int line_count; /* accepted so far */
    atomic_int request_count;
    atomic_int
        gone_count; /* for reply functions to count connections that closed during an answer */
    atomic_size_t flooded_bytes; /* sent by gv_fake_flood() */
    pthread_mutex_t lock;
    char request[256 * 1024]; /* the last one, complete; under `lock` */
};

/* The fakes of the running case, in the order in which they were started. */
extern struct gv_fake gv_fakes[GV_FAKES_MAX];
extern size_t gv_fake_count;

/** Listen on a port of its own and answer with `reply`. */
struct gv_fake *gv_fake_start(gv_fake_fn reply);

/** The same, but `reply` also reads each request: for bodies that `request` cannot hold. */
struct gv_fake *gv_fake_start_reading(gv_fake_fn reply);

/** Close all fakes and wait for their threads; their counters stay readable. gv_rig_stop() and
 * gv_world_end() call this. */
void gv_fake_stop_all(void);

/** Define a reply function that always sends `text`. The second form then closes the connection. */
#define GV_FAKE_REPLY(name, text)      GV_FAKE_REPLY_AS(name, text, true)
#define GV_FAKE_LAST_REPLY(name, text) GV_FAKE_REPLY_AS(name, text, false)
#define GV_FAKE_REPLY_AS(name, text, stays_open)                                                   \
    static inline bool name(struct gv_fake *replying, int fd)                                      \
    {                                                                                              \
        (void)replying;                                                                            \
        gv_fake_say(fd, text);                                                                     \
        return stays_open;                                                                         \
    }

#define GV_FAKE_STREAM_HEAD                                                                        \
    "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nTransfer-Encoding: chunked\r\n\r\n"

/** Does the last request contain `text`? In a reply function, this and the next two look at the
 * request that it answers. */
bool gv_fake_was_sent(struct gv_fake *fake, const char *text);

/** The same for its body alone. Use it for a short text: the random id in the head may contain that
 * by chance. */
bool gv_fake_body_has(struct gv_fake *fake, const char *text);

/** The number after `name` in the last request, as text; "" if there is none. */
void gv_fake_number(struct gv_fake *fake, const char *name, char *digits, size_t size);

/** A reply function: 200 and an empty JSON object. */
bool gv_fake_ok(struct gv_fake *fake, int fd);

/** Send a text from a reply function. */
void gv_fake_say(int fd, const char *text);

/** Send a whole response from a reply function: without a Content-Type, or as 200 and JSON. */
void gv_fake_answer(int fd, int status, const char *body);
void gv_fake_answer_json(int fd, const char *body);

#endif
