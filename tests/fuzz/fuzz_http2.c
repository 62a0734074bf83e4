/*
 * fuzz_http2.c - what an HTTP/2 client sends behind the preface.
 *
 * The first byte of the input says in pieces of which length the rest arrives. Every request is
 * answered, some at once, some at the end, so that all states of a stream are met. Checked are the
 * heads, which become header lines of an HTTP/1.1 request, and that each stream has one last event.
 */
#include "driver.h"
#include "grapevine/base/assert.h"
#include "grapevine/http/h2.h"

#define REQUESTS_MAX 64u
#define OUT_BYTES    ((size_t)16 << 20)

struct request {
    struct gv_h2_stream *stream; /* NULL: closed */
    bool is_answered;
};

struct run {
    struct request requests[REQUESTS_MAX];
    uint32_t count;
    uint32_t open_count;
};

static struct run run;

/* No CR, LF or NUL, so that the bytes can be forwarded in a header line. */
static void check_clean(struct gv_slice bytes)
{
    for (size_t i = 0; i < bytes.len; i++) {
        GV_ASSERT(bytes.data[i] != '\r' && bytes.data[i] != '\n' && bytes.data[i] != 0);
    }
}

static void answer(struct request *request)
{
    if (request->stream == NULL || request->is_answered) {
        return;
    }
    request->is_answered = true;
    struct gv_header type = {gv_slice_text("Content-Type"), gv_slice_text("text/plain")};
    enum gv_err err = gv_h2_respond(request->stream, 200, &type, 1, true);
    if (err == GV_OK) {
        err = gv_h2_send(request->stream, gv_slice_text("hello"));
    }
    if (err == GV_OK || err == GV_EFULL) {
        gv_h2_end(request->stream);
    }
}

static void *on_head(void *owner, struct gv_h2_stream *stream, const struct gv_head *head,
                     enum gv_problem problem, const char *rule)
{
    (void)owner;
    GV_ASSERT((head == NULL) == (problem != GV_PROBLEM_NONE) && rule != NULL);
    if (run.count == REQUESTS_MAX) {
        return NULL;
    }
    size_t host_count = 0;
    for (size_t i = 0; head != NULL && i < head->header_count; i++) {
        check_clean(head->headers[i].name);
        check_clean(head->headers[i].value);
        GV_ASSERT(head->headers[i].name.len > 0 && head->headers[i].name.data[0] != ':');
        host_count += gv_slice_equal_nocase(head->headers[i].name, gv_slice_text("host"));
    }
    GV_ASSERT(head == NULL || host_count == 1);
    if (head != NULL) {
        check_clean(head->target);
        check_clean(head->method_text);
        GV_ASSERT(memchr(head->target.data, ' ', head->target.len) == NULL);
    }
    struct request *request = &run.requests[run.count++];
    request->stream = stream;
    run.open_count += 1;
    if (run.count % 3 == 0) {
        answer(request);
    }
    return request;
}

static void on_body(void *owner, struct gv_slice bytes)
{
    GV_ASSERT(((struct request *)owner)->stream != NULL && bytes.len > 0);
}

static void on_end(void *owner)
{
    struct request *request = owner;
    if ((request - run.requests) % 3 == 0) {
        answer(request);
    }
}

static void on_drain(void *owner)
{
    GV_ASSERT(((struct request *)owner)->stream != NULL);
}

static void on_closed(void *owner)
{
    struct request *request = owner;
    GV_ASSERT(request->stream != NULL);
    request->stream = NULL;
    run.open_count -= 1;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct gv_h2_limits limits = {
        .message = {.head_bytes = 4096,
                    .uri_bytes = 512,
                    .header_count = 24,
                    .body_bytes = 65536,
                    .trailer_bytes = 256},
        .streams = 16,
        .resets = 20,
        .high_mark_bytes = 4096,
        .low_mark_bytes = 1024,
    };
    static const struct gv_h2_events events = {on_head, on_body, on_end, on_drain, on_closed};
    static const char preface[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
    if (size < 1) {
        return 0;
    }
    run = (struct run){.count = 0};
    struct gv_h2 *h2;
    struct gv_buf out;
    GV_ASSERT(gv_h2_new(&limits, &events, NULL, &h2) == GV_OK);
    gv_buf_init(&out, GV_MEM_GENERAL, OUT_BYTES);
    enum gv_err err = gv_h2_feed(h2, gv_slice_text(preface), 0);
    size_t step = 1u + data[0];
    for (size_t at = 1; at < size && err == GV_OK; at += step) {
        size_t len = step < size - at ? step : size - at;
        err = gv_h2_feed(h2, gv_slice_of(data + at, len), at);
        GV_ASSERT((err == GV_OK) == (gv_h2_why(h2) == GV_H2_END_NONE));
        GV_ASSERT(gv_h2_output(h2, 4096, &out) == GV_OK);
        gv_buf_clear(&out);
    }
    for (uint32_t i = 0; i < run.count; i++) {
        answer(&run.requests[i]);
    }
    GV_ASSERT(gv_h2_output(h2, OUT_BYTES / 2, &out) == GV_OK);
    gv_h2_free(h2);
    GV_ASSERT(run.open_count == 0);
    gv_buf_deinit(&out);
    return 0;
}
