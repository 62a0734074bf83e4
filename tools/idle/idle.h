/*
 * idle.h - what the files of idle share.
 *
 * One process is both ends of a router that it starts itself: its engines (engine.c) and the
 * clients of all streams (client.c). main.c controls when what happens, router.c inspects the
 * router's process. The event loop, the router's start and the engines' sockets are those of
 * tools/storm. One thread.
 */
#ifndef IDLE_IDLE_H
#define IDLE_IDLE_H

#include "storm/harness.h"

#include <stddef.h>

#define IDLE_COUNT_MAX      200000
#define IDLE_ENGINES        4
#define IDLE_EVENT_BYTES    220 /* of payload: "data: {...}\n\n" */
#define IDLE_BODY_BYTES_MIN 128
#define IDLE_BODY_BYTES_MAX 500000
#define IDLE_HTTP2_STREAMS  100 /* of a connection */
#define IDLE_DONE_TEXT      "data: [DONE]\n\n"

/* What the client of a stream reads next. */
enum idle_phase {
    IDLE_HEAD,
    IDLE_CHUNK_SIZE,
    IDLE_CHUNK_DATA,
    IDLE_CHUNK_END,
    IDLE_LAST_LINE,
    IDLE_COMPLETE,
    IDLE_LOST, /* broken or wrong; its connection is closed */
};

struct idle_engine;

struct idle_stream {
    struct source source;       /* the client's connection */
    struct idle_engine *engine; /* borrowed: the connection that answers; NULL: none (any more) */
    enum idle_phase phase;
    uint32_t sent;      /* events that the engine has sent */
    bool is_ended;      /* the engine has sent [DONE] */
    uint32_t received;  /* bytes of payload, all as expected */
    uint32_t body_sent; /* HTTP/2: bytes of the request */
    uint32_t chunk;     /* bytes of the present chunk still to come */
};

struct idle_options {
    uint32_t count, window, body_bytes;
    bool is_http2;
    double idle_secs, every_secs, wait_secs, rest_secs;
    const char *meanwhile; /* a shell command; NULL: none */
};

struct idle_counts {
    uint32_t begun;    /* streams requested */
    uint32_t first;    /* streams that have received their first event */
    uint32_t complete; /* streams that have received everything */
    uint32_t lost;
};

extern struct idle_options idle_options;
extern struct idle_counts idle_counts;
extern struct idle_stream *idle_streams; /* idle_options.count of them */

/* ---- main.c ---- */

/** CLOCK_MONOTONIC in seconds. */
double idle_now_s(void);

/** Report a failed check: the verdict will be BAD. `stream` is its number, or idle_options.count if
 * the check is about none in particular. */
void idle_fail_check(const char *why, uint32_t stream);

/* ---- engine.c ---- */

/** Start an engine; its port. */
uint16_t idle_engine_open(void);

/** Write event `number` of a stream: IDLE_EVENT_BYTES and a NUL. */
void idle_write_event(char *into, uint32_t stream, uint32_t number);

/** Send the next event of a stream that has an engine. */
void idle_send_event(struct idle_stream *stream);

/** Send the last event, [DONE] and the end of the answer. */
void idle_send_end(struct idle_stream *stream);

/* ---- client.c ---- */

/** Connect and send the request of a stream. */
void idle_begin(struct idle_stream *stream);

/** Connect to the router from 127.0.0.(1 + source). */
int idle_connect_from(uint32_t source);

/** The body of the request of a stream. Static, until the next call. */
const char *idle_body(const struct idle_stream *stream);

/** Are these the next expected bytes of the payload? */
bool idle_check_payload(struct idle_stream *stream, const char *bytes, size_t len);

/** Has the stream received all of its payload? */
bool idle_has_all(const struct idle_stream *stream);

void idle_mark_lost(struct idle_stream *stream, const char *why);

/* ---- client_http2.c ---- */

/** As idle_begin(); for one stream after the other. */
void idle_http2_begin(struct idle_stream *stream);
void idle_http2_close(void);

/* ---- router.c ---- */

bool idle_router_is_ready(void);

/** The longest response time of /readiness in several requests, in ms; -1: it was not ready once.
 */
double idle_router_readiness_ms(void);

/** The sum of a metric over the lines that contain `label`; -1: there is none. */
double idle_router_metric(const char *name, const char *label);

long idle_router_rss_kb(void);
uint32_t idle_router_descriptors(void);

/** Start a shell command with GV_HTTP and GV_METRICS set; its process id. */
pid_t idle_start_command(const char *command);

#endif
