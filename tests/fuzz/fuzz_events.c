/*
 * fuzz_events.c - streams with reasoning, blocks and tool calls that break and are continued. The
 * input is a byte for the API, the way and the size of reads, and then the events of one worker
 * after another, with '|' between them. What the client gets of the first must not depend on how
 * the bytes are split, and it gets only whole events of any.
 */
#include "driver.h"
#include "grapevine/api/resumed_stream.h"

#define MAX_BYTES  ((size_t)1 << 24)
#define HELD_BYTES 4096u

static struct gv_slice take(struct gv_slice *rest, size_t len)
{
    struct gv_slice part = gv_slice_of(rest->data, len < rest->len ? len : rest->len);
    *rest = gv_slice_of(rest->data + part.len, rest->len - part.len);
    return part;
}

static struct gv_slice next_worker(struct gv_slice *rest)
{
    const uint8_t *bar = memchr(rest->data, '|', rest->len);
    struct gv_slice part = take(rest, bar != NULL ? (size_t)(bar - rest->data) : rest->len);
    (void)take(rest, 1);
    return part;
}

/* Can the answer be continued behind `bytes`? `*sent` counts what the client gets. */
static bool relay(struct gv_transcript *transcript, enum gv_api api, struct gv_slice bytes,
                  size_t step, size_t *sent)
{
    struct gv_slice whole;
    gv_transcript_init(transcript, api, MAX_BYTES);
    transcript->held_bytes_max = HELD_BYTES;
    while (bytes.len > 0 && gv_transcript_add(transcript, take(&bytes, step), &whole)) {
        GV_ASSERT(gv_sse_whole_bytes(whole, 0) == whole.len);
        *sent += whole.len;
    }
    gv_transcript_rewind(transcript);
    return transcript->limit == GV_CUT_NONE && transcript->names.len > 0;
}

static bool resume(struct gv_transcript *transcript, const struct gv_resume_plan *plan,
                   struct gv_slice bytes, size_t step)
{
    struct gv_resumed_stream resumed;
    enum gv_err err = gv_resumed_stream_init(&resumed, transcript, plan);
    while (err == GV_OK && bytes.len > 0) {
        err = gv_resumed_stream_feed(&resumed, take(&bytes, step), gv_transcript_open(transcript));
        if (err == GV_OK) {
            struct gv_slice whole = gv_transcript_pass(transcript);
            GV_ASSERT(gv_sse_whole_bytes(whole, 0) == whole.len);
        }
    }
    gv_resumed_stream_deinit(&resumed);
    gv_transcript_rewind(transcript);
    return transcript->limit == GV_CUT_NONE;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const enum gv_api apis[] = {GV_API_CHAT, GV_API_MESSAGES, GV_API_RESPONSES};
    if (size == 0) {
        return 0;
    }
    enum gv_api api = apis[data[0] % 3];
    struct gv_resume_plan plan = {.method = (enum gv_resume_method)(data[0] / 3 % GV_RESUME_COUNT),
                                  .is_over = data[0] >= 0xf0};
    size_t step = 1u + data[0] / 9u;
    struct gv_slice rest = gv_slice_of(data + 1, size - 1);
    struct gv_slice first = next_worker(&rest);
    struct gv_transcript whole, split;
    size_t whole_sent = 0;
    size_t split_sent = 0;
    bool goes_on = relay(&whole, api, first, SIZE_MAX, &whole_sent);
    GV_ASSERT(relay(&split, api, first, step, &split_sent) == goes_on);
    if (goes_on) {
        GV_ASSERT(whole_sent == split_sent);
        GV_ASSERT(gv_slice_equal(gv_buf_slice(&whole.text), gv_buf_slice(&split.text)));
        GV_ASSERT(gv_slice_equal(gv_buf_slice(&whole.calls), gv_buf_slice(&split.calls)));
    }
    while (goes_on && rest.len > 0) {
        goes_on = resume(&whole, &plan, next_worker(&rest), 50 * step);
    }
    gv_transcript_deinit(&whole);
    gv_transcript_deinit(&split);
    return 0;
}
