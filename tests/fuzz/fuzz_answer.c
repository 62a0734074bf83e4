/*
 * fuzz_answer.c - the reader of answers, in every API and form: each byte is passed on once,
 * however the input is split, and the end brings a verdict.
 */
#include "driver.h"
#include "grapevine/api/answer_reader.h"
#include "grapevine/api/sse.h"
#include "grapevine/http/splice.h"

static enum gv_sign read_sign(struct gv_slice text)
{
    return text.len % 2 == 0 ? GV_SIGN_FULL : GV_SIGN_NONE;
}

static void read_in_steps(enum gv_api api, const struct gv_head *head, struct gv_slice body,
                          size_t step)
{
    struct gv_answer_reader reader = {0};
    size_t passed_bytes = 0;
    gv_answer_reader_begin(&reader, api, head, body.len);
    reader.read_sign = read_sign;
    reader.checks_ends = gv_answer_may_hide_abort(api) && body.len % 3 > 0;
    for (size_t at = 0; at < body.len; at += step) {
        struct gv_slice bytes =
            gv_slice_of(body.data + at, step < body.len - at ? step : body.len - at);
        GV_ASSERT(gv_answer_reader_feed(&reader, &bytes) == GV_OK);
        passed_bytes += bytes.len;
    }
    passed_bytes += gv_answer_reader_end(&reader).len;
    bool is_real_end = reader.is_end_unconfirmed && body.len % 3 == 1;
    if (reader.is_end_unconfirmed) {
        gv_answer_reader_settle(&reader, !is_real_end);
    }
    GV_ASSERT(reader.is_holding == (is_real_end || reader.verdict.kind != GV_VERDICT_OUTPUT));
    passed_bytes += reader.is_holding ? gv_answer_reader_release(&reader).len : 0;
    GV_ASSERT(passed_bytes == body.len && reader.verdict.kind != GV_VERDICT_NONE);
    gv_answer_reader_reset(&reader);
}

/* Whatever a client has got, the events that cut its stream have valid JSON. */
static void cut_behind(enum gv_api api, struct gv_slice body)
{
    struct gv_stream_position position = {.names = NULL};
    struct gv_buf out;
    struct gv_slice event;
    size_t first = body.data[0] % body.len;
    gv_stream_position_advance(&position, api, gv_slice_of(body.data, first));
    gv_stream_position_advance(&position, api, gv_slice_of(body.data + first, body.len - first));
    (void)gv_stream_position_is_between_events(&position);
    (void)gv_answer_is_keep_alive(api, body);
    gv_buf_init(&out, GV_MEM_GENERAL, 4096);
    GV_ASSERT(gv_verdict_write_cut(api, GV_CUT_OFF, &position, &out) == GV_OK);
    for (struct gv_slice events = gv_buf_slice(&out); events.len > 0;) {
        GV_ASSERT(gv_sse_next(&events, &event) && gv_splice_error(gv_sse_data(event)) == SIZE_MAX);
    }
    gv_buf_deinit(&out);
    gv_stream_position_deinit(&position);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct gv_header type = {GV_SLICE("Content-Type"), GV_SLICE("text/event-stream")};
    if (size == 0 || size > GV_ANSWER_HELD_BYTES_MAX) {
        return 0;
    }
    struct gv_slice body = gv_slice_of(data, size);
    for (int api = 0; api < GV_API_COUNT; api++) {
        for (unsigned form = 0; form < 5; form++) {
            const struct gv_head head = {.status = form == 4 ? 503 : 200,
                                         .headers = &type,
                                         .header_count = form & 1,
                                         .has_content_length = (form & 2) != 0,
                                         .content_length = size};
            read_in_steps((enum gv_api)api, &head, body, size);
            read_in_steps((enum gv_api)api, &head, body, 1u + data[size - 1] % 29u);
        }
        struct gv_buf out;
        gv_buf_init(&out, GV_MEM_GENERAL, 3 * size + 1024);
        GV_ASSERT(gv_api_get((enum gv_api)api)->answer == NULL ||
                  gv_verdict_write_error((enum gv_api)api, 500, body, &out) == GV_OK);
        gv_buf_deinit(&out);
        if (gv_api_get((enum gv_api)api)->answer != NULL) {
            cut_behind((enum gv_api)api, body);
        }
    }
    return 0;
}
