/*
 * What an HTTP/2 client may do with streams, and how much of what costs it little.
 */
#include "h2_world.h"
#include "http/h2/flood.h"

static void frame_for_a_stream_that_the_client_has_closed_ends_the_connection(void)
{
    static const struct {
        uint32_t first, second;
        uint32_t code;
    } rows[] = {{1, 1, 5}, {5, 3, 1}}; /* STREAM_CLOSED; PROTOCOL_ERROR: 3 was skipped */
    for (size_t i = 0; i < 2; i++) {
        struct world world;
        open_world(&world);
        gv_h2_put_request(&world.wire, rows[i].first, ENDS, "");
        deliver(&world, WIRE_BYTES_MAX);
        CU_ASSERT_EQUAL(gv_h2_respond(world.streams[0], 200, NULL, 0, false), GV_OK);
        take_output(&world);
        gv_h2_put_request(&world.wire, rows[i].second, ENDS, "");
        deliver(&world, WIRE_BYTES_MAX);
        CU_ASSERT_EQUAL(world.stream_count, 1);
        CU_ASSERT_EQUAL(world.goaway, rows[i].code);
        CU_ASSERT_EQUAL(gv_h2_why(world.h2), GV_H2_END_PROTOCOL);
        CU_ASSERT(gv_h2_is_over(world.h2));
        close_world(&world);
    }
}

static void streams_at_the_limit_are_served_and_one_more_is_not(void)
{
    struct world world;
    open_world(&world);
    for (uint32_t i = 0; i <= STREAMS_MAX; i++) {
        gv_h2_put_request(&world.wire, 2 * i + 1, ENDS, "");
    }
    deliver(&world, WIRE_BYTES_MAX);
    CU_ASSERT_EQUAL(world.stream_count, STREAMS_MAX);
    CU_ASSERT_EQUAL(world.frames[GV_H2_FRAME_RST_STREAM] + world.frames[GV_H2_FRAME_GOAWAY], 1);
    close_world(&world);
}

static void draining_connection_serves_what_is_under_way(void)
{
    struct world world;
    open_world(&world);
    gv_h2_put_request(&world.wire, 1, ENDS, "");
    deliver(&world, WIRE_BYTES_MAX);
    gv_h2_announce_end(world.h2);
    take_output(&world);
    gv_h2_put_request(&world.wire, 3, ENDS, ""); /* the client had not read the notice */
    deliver(&world, WIRE_BYTES_MAX);
    gv_h2_finish(world.h2);
    take_output(&world);
    gv_h2_put_request(&world.wire, 5, ENDS, "");
    deliver(&world, WIRE_BYTES_MAX);
    CU_ASSERT_EQUAL(world.stream_count, 2);
    CU_ASSERT_EQUAL(world.frames[GV_H2_FRAME_GOAWAY], 2);
    for (size_t i = 0; i < 2; i++) {
        CU_ASSERT(!gv_h2_is_over(world.h2));
        CU_ASSERT_EQUAL(gv_h2_respond(world.streams[i], 200, NULL, 0, false), GV_OK);
        take_output(&world);
    }
    CU_ASSERT(gv_h2_is_over(world.h2));
    CU_ASSERT_EQUAL(gv_h2_why(world.h2), GV_H2_END_NONE);
    close_world(&world);
}

/* ---- floods ---- */

enum flood {
    FLOOD_RESETS,
    FLOOD_PINGS,
    FLOOD_SETTINGS,
    FLOOD_EMPTY_DATA,
    FLOOD_OWN_RESETS
};

static void put_flood(struct world *world, enum flood flood, uint32_t i)
{
    static const char eight[8];
    switch (flood) {
    case FLOOD_RESETS:
        gv_h2_put_request(&world->wire, 2 * i + 3, ENDS, "");
        gv_h2_put_number(&world->wire, GV_H2_FRAME_RST_STREAM, 2 * i + 3, 8);
        return;
    case FLOOD_PINGS:
        gv_h2_put(&world->wire, GV_H2_FRAME_PING, 0, 0, gv_slice_of(eight, 8));
        return;
    case FLOOD_SETTINGS:
        gv_h2_put(&world->wire, GV_H2_FRAME_SETTINGS, 0, 0, gv_slice_of(NULL, 0));
        return;
    case FLOOD_EMPTY_DATA:
        gv_h2_put(&world->wire, GV_H2_FRAME_DATA, 0, 1, gv_slice_of(NULL, 0));
        return;
    case FLOOD_OWN_RESETS: /* the router must reset the stream */
        gv_h2_put_request(&world->wire, 2 * i + 3, ENDS, "connection: x\n");
        return;
    }
}

/* Send `count` of them after the first request, 100 at a time. */
static enum gv_h2_end end_after(enum flood flood, uint32_t count, uint64_t pause_ms)
{
    struct world world;
    open_world(&world);
    gv_h2_put_request(&world.wire, 1, 0, "");
    for (uint32_t i = 0; i < count; i++) {
        put_flood(&world, flood, i);
        if (i % 100 == 99 || flood == FLOOD_RESETS || flood == FLOOD_OWN_RESETS) {
            deliver(&world, WIRE_BYTES_MAX);
            world.len = 0;
        }
        if (i + 1 == count / 2) {
            deliver(&world, WIRE_BYTES_MAX);
            world.now_ms += pause_ms;
        }
    }
    deliver(&world, WIRE_BYTES_MAX);
    enum gv_h2_end end = gv_h2_why(world.h2);
    CU_ASSERT_EQUAL(world.goaway, end == GV_H2_END_NONE ? 0 : 11); /* ENHANCE_YOUR_CALM */
    CU_ASSERT_EQUAL(gv_h2_is_over(world.h2), end != GV_H2_END_NONE);
    close_world(&world);
    return end;
}

static void flood_ends_the_connection_beyond_its_limit(void)
{
    CU_ASSERT_EQUAL(end_after(FLOOD_RESETS, RESETS_MAX, 0), GV_H2_END_NONE);
    CU_ASSERT_EQUAL(end_after(FLOOD_RESETS, RESETS_MAX + 1, 0), GV_H2_END_RESETS);
    struct world world;
    open_world(&world);
    put_flood(&world, FLOOD_OWN_RESETS, 0);
    deliver(&world, WIRE_BYTES_MAX);
    bool ends_at_once = has_ended_as_malformed(&world);
    close_world(&world);
    if (!ends_at_once) {
        CU_ASSERT_EQUAL(end_after(FLOOD_OWN_RESETS, RESETS_MAX, 0), GV_H2_END_NONE);
        CU_ASSERT_EQUAL(end_after(FLOOD_OWN_RESETS, RESETS_MAX + 1, 0), GV_H2_END_RESETS);
    }
    /* The preface has brought the first SETTINGS. */
    CU_ASSERT_EQUAL(end_after(FLOOD_PINGS, GV_FLOOD_CONTROL_MAX - 1, 0), GV_H2_END_NONE);
    CU_ASSERT_EQUAL(end_after(FLOOD_PINGS, GV_FLOOD_CONTROL_MAX, 0), GV_H2_END_CONTROL);
    CU_ASSERT_EQUAL(end_after(FLOOD_SETTINGS, GV_FLOOD_CONTROL_MAX - 1, 0), GV_H2_END_NONE);
    CU_ASSERT_EQUAL(end_after(FLOOD_SETTINGS, GV_FLOOD_CONTROL_MAX, 0), GV_H2_END_CONTROL);
    CU_ASSERT_EQUAL(end_after(FLOOD_EMPTY_DATA, GV_FLOOD_EMPTY_MAX, 0), GV_H2_END_NONE);
    CU_ASSERT_EQUAL(end_after(FLOOD_EMPTY_DATA, GV_FLOOD_EMPTY_MAX + 1, 0), GV_H2_END_EMPTY);
}

static void frames_are_counted_anew_in_each_period(void)
{
    CU_ASSERT_EQUAL(end_after(FLOOD_RESETS, 2 * RESETS_MAX, GV_H2_PERIOD_MS), GV_H2_END_NONE);
    CU_ASSERT_EQUAL(end_after(FLOOD_RESETS, 2 * RESETS_MAX, GV_H2_PERIOD_MS - 1), GV_H2_END_RESETS);
}

/* A header block in CONTINUATION frames of one field each. */
static enum gv_h2_end end_after_continuations(size_t bytes, bool is_finished, const char *log)
{
    struct world world;
    struct gv_buf block;
    open_world(&world);
    gv_h2_put(&world.wire, GV_H2_FRAME_HEADERS, ENDS, 1, gv_slice_of(NULL, 0));
    gv_buf_init(&block, GV_MEM_GENERAL, 1024);
    gv_h2_put_field(&block, "a", gv_slice_text("b"));
    for (size_t sent = 9; sent + 9 + block.len <= bytes; sent += 9 + block.len) {
        gv_h2_put(&world.wire, GV_H2_FRAME_CONTINUATION, 0, 1, gv_buf_slice(&block));
    }
    if (is_finished) {
        gv_h2_put(&world.wire, GV_H2_FRAME_CONTINUATION, GV_H2_END_HEADERS, 1,
                  gv_slice_of(NULL, 0));
    }
    gv_buf_deinit(&block);
    deliver(&world, WIRE_BYTES_MAX);
    enum gv_h2_end end = gv_h2_why(world.h2);
    CU_ASSERT_STRING_EQUAL(world.log, log);
    close_world(&world);
    return end;
}

static void endless_head_ends_the_connection(void)
{
    size_t most = limits.message.head_bytes * GV_FLOOD_HEAD_FACTOR;
    CU_ASSERT_EQUAL(end_after_continuations(most, false, ""), GV_H2_END_NONE);
    CU_ASSERT_EQUAL(end_after_continuations(most + 14, false, ""), GV_H2_END_HEAD);
}

GV_SUITE("unit/http/h2_limits",
         GV_CASE(frame_for_a_stream_that_the_client_has_closed_ends_the_connection),
         GV_CASE(streams_at_the_limit_are_served_and_one_more_is_not),
         GV_CASE(draining_connection_serves_what_is_under_way),
         GV_CASE(flood_ends_the_connection_beyond_its_limit),
         GV_CASE(frames_are_counted_anew_in_each_period), GV_CASE(endless_head_ends_the_connection))
