/*
 * h2_world.h - an HTTP/2 connection without a socket, for the test_h2*.c: the client's frames are
 * written to `wire`, and what becomes of them is noted.
 */
#ifndef GV_TESTS_UNIT_HTTP_H2_WORLD_H
#define GV_TESTS_UNIT_HTTP_H2_WORLD_H

#include "grapevine/http/h2.h"
#include "support/h2_frames.h"
#include "support/suite.h"
#include <nghttp2/nghttp2.h>

#define WIRE_BYTES_MAX (64u * 1024 * 1024)
#define ENDS           GV_H2_END_STREAM
#define STREAMS_MAX    8u
#define RESETS_MAX     20u
#define HIGH_BYTES     1000u

static const struct gv_h2_limits limits = {
    .message = {.head_bytes = 2048,
                .uri_bytes = 64,
                .header_count = 16,
                .body_bytes = 4096,
                .trailer_bytes = 64},
    .streams = STREAMS_MAX,
    .resets = RESETS_MAX,
    .high_mark_bytes = HIGH_BYTES,
    .low_mark_bytes = 100,
};

/* A connection, what its events said, and the frames that it has sent. */
struct world {
    struct gv_h2 *h2;
    struct gv_buf wire; /* what the client sends next */
    char log[8192];
    size_t len;
    struct gv_h2_stream *streams[64]; /* by the order of their heads; NULL: closed */
    uint32_t stream_count;
    uint64_t now_ms;
    enum gv_err err; /* of the last gv_h2_feed() */
    uint32_t frames[10];
    uint32_t data_bytes[64]; /* by id / 2 */
    uint32_t last_reset;     /* error codes */
    uint32_t goaway;
};

static inline void note(struct world *world, struct gv_slice text)
{
    GV_ASSERT_THAT_FATAL(world->len + text.len, <, sizeof world->log);
    if (text.len > 0) {
        memcpy(world->log + world->len, text.data, text.len);
    }
    world->len += text.len;
    world->log[world->len] = '\0';
}

static inline void note_text(struct world *world, const char *text)
{
    note(world, gv_slice_text(text));
}

/* The owner of a stream is its place in world->streams. */
static struct world *the_world;

static inline void *on_head(void *owner, struct gv_h2_stream *stream, const struct gv_head *head,
                            enum gv_problem problem, const char *rule)
{
    struct world *world = owner;
    (void)rule;
    CU_ASSERT_EQUAL(head == NULL, problem != GV_PROBLEM_NONE);
    if (head == NULL) {
        note_text(world, gv_problem_code(problem));
        note_text(world, "\n");
    } else {
        note(world, head->method_text);
        note_text(world, " ");
        note(world, head->target);
        note_text(world, "\n");
        for (size_t i = 0; i < head->header_count; i++) {
            note(world, head->headers[i].name);
            note_text(world, "=");
            note(world, head->headers[i].value);
            note_text(world, "\n");
        }
    }
    struct gv_h2_stream **place = &world->streams[world->stream_count++ % 64];
    *place = stream;
    return place;
}

static inline void on_body(void *request, struct gv_slice bytes)
{
    (void)request;
    note(the_world, bytes);
}

static inline void on_end(void *request)
{
    (void)request;
    note_text(the_world, ".");
}

static inline void on_drain(void *request)
{
    (void)request;
    note_text(the_world, "drained");
}

static inline void on_closed(void *request)
{
    *(struct gv_h2_stream **)request = NULL;
    note_text(the_world, "closed");
}

static const struct gv_h2_events events = {on_head, on_body, on_end, on_drain, on_closed};

static inline void open_world(struct world *world)
{
    *world = (struct world){.now_ms = 50000};
    the_world = world;
    gv_buf_init(&world->wire, GV_MEM_GENERAL, WIRE_BYTES_MAX);
    CU_ASSERT_EQUAL_FATAL(gv_h2_new(&limits, &events, world, &world->h2), GV_OK);
    gv_h2_put_preface(&world->wire);
}

static inline void close_world(struct world *world)
{
    gv_h2_free(world->h2);
    gv_buf_deinit(&world->wire);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_BUFFER), 0);
}

static inline uint32_t number_at(const uint8_t *at)
{
    return (uint32_t)at[0] << 24 | (uint32_t)at[1] << 16 | (uint32_t)at[2] << 8 | at[3];
}

/* Take what the router sends, and count its frames. */
static inline void take_output(struct world *world)
{
    struct gv_buf out;
    gv_buf_init(&out, GV_MEM_GENERAL, WIRE_BYTES_MAX);
    size_t before;
    do {
        before = out.len;
        CU_ASSERT_EQUAL_FATAL(gv_h2_output(world->h2, 4096, &out), GV_OK);
    } while (out.len > before);
    struct gv_slice rest = gv_buf_slice(&out);
    while (rest.len > 0) {
        GV_ASSERT_THAT_FATAL(rest.len, >=, 9);
        GV_ASSERT_THAT_FATAL(rest.data[3], <, 10);
        uint32_t bytes = number_at(rest.data) >> 8;
        uint32_t id = number_at(rest.data + 5);
        GV_ASSERT_THAT_FATAL(rest.len, >=, 9 + bytes);
        world->frames[rest.data[3]] += 1;
        if (rest.data[3] == GV_H2_FRAME_DATA) {
            world->data_bytes[id / 2 % 64] += bytes;
        } else if (rest.data[3] == GV_H2_FRAME_RST_STREAM) {
            world->last_reset = number_at(rest.data + 9);
        } else if (rest.data[3] == GV_H2_FRAME_GOAWAY) {
            world->goaway = number_at(rest.data + 13);
        }
        rest = gv_slice_of(rest.data + 9 + bytes, rest.len - 9 - bytes);
    }
    gv_buf_deinit(&out);
}

/* Send the wire in pieces of `step` bytes. */
static inline void deliver(struct world *world, size_t step)
{
    struct gv_slice wire = gv_buf_slice(&world->wire);
    for (size_t at = 0; at < wire.len; at += step) {
        size_t len = step < wire.len - at ? step : wire.len - at;
        world->err = gv_h2_feed(world->h2, gv_slice_of(wire.data + at, len), world->now_ms);
    }
    gv_buf_clear(&world->wire);
    take_output(world);
}

/* From 1.67 on, nghttp2 may end the whole connection for a malformed request (RFC 9113, 5.4.1). */
static inline bool has_ended_as_malformed(struct world *world)
{
    return nghttp2_version(0x014300) != NULL && world->goaway == NGHTTP2_PROTOCOL_ERROR &&
           gv_h2_is_over(world->h2);
}

#endif
