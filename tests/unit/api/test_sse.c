/*
 * Server-sent events, with both line ends and however the input is split.
 */
#include "grapevine/api/sse.h"
#include "support/suite.h"

#define MAX_BYTES 64

/* Log the data of each event, then '|'. */
static enum gv_err on_event(void *owner, struct gv_slice event)
{
    enum gv_err err = gv_buf_append(owner, gv_sse_data(event));
    return err == GV_OK ? gv_buf_append_text(owner, "|") : err;
}

/* Feed bytes[0, cut), then the rest in pieces of `step`. */
static enum gv_err feed(const char *bytes, size_t cut, size_t step, const char *wanted)
{
    struct gv_sse sse;
    struct gv_buf log;
    enum gv_err err = GV_OK;
    gv_buf_init(&log, GV_MEM_GENERAL, 512);
    gv_sse_init(&sse, MAX_BYTES);
    size_t len = strlen(bytes);
    for (size_t at = 0; at < len && err == GV_OK;) {
        size_t take = at < cut ? cut - at : step;
        take = take < len - at ? take : len - at;
        err = gv_sse_feed(&sse, gv_slice_of(bytes + at, take), on_event, &log);
        at += take;
    }
    char text[512];
    (void)gv_slice_copy_text(gv_buf_slice(&log), text, sizeof text);
    CU_ASSERT_STRING_EQUAL(text, wanted);
    gv_sse_deinit(&sse);
    gv_buf_deinit(&log);
    return err;
}

static void an_event_ends_at_a_blank_line(void)
{
    static const char *const rows[][2] = {
        {"data: a\n\n", "a|"},
        {"data: a\r\n\r\n", "a|"},
        {"data: a\r\n\ndata: b\n\r\n", "a|b|"},
        {"data: a\n\ndata: b\n\n", "a|b|"},
        {"data: a\n", ""},
        {"data: a", ""},
        {"\n\n\ndata: a\n\n\n\n", "|a||"},
        {"data:a\n\n", "a|"},
        {"data:  a \n\n", "a|"},
        {"data:\n\n", "|"},
        {"data: a\ndata: b\n\n", "a|"},
        {": ping\n\n", "|"},
        {"event: e\nid: 1\ndata: a\nretry: 5\n\n", "a|"},
        {"database: x\n\n", "|"},
        {" data: x\n\n", "|"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        size_t len = strlen(rows[i][0]);
        CU_ASSERT_EQUAL(feed(rows[i][0], 0, 1, rows[i][1]), GV_OK);
        for (size_t cut = 0; cut <= len; cut++) {
            CU_ASSERT_EQUAL(feed(rows[i][0], cut, len, rows[i][1]), GV_OK);
        }
    }
}

#define DATA_56 "12345678901234567890123456789012345678901234567890123456"

static void an_incomplete_event_is_kept_up_to_the_limit(void)
{
    CU_ASSERT_EQUAL(feed("data: " DATA_56 "\n\n", 0, 1, DATA_56 "|"), GV_OK);
    CU_ASSERT_EQUAL(feed("data: " DATA_56 "7\n\n", 0, 1, ""), GV_ETOOBIG);
    gv_mem_fail_nth(1);
    CU_ASSERT_EQUAL(feed("data: a\n\n", 0, 1, ""), GV_ENOMEM);
    gv_mem_fail_nth(0);
}

GV_SUITE("api/sse", GV_CASE(an_event_ends_at_a_blank_line),
         GV_CASE(an_incomplete_event_is_kept_up_to_the_limit))
