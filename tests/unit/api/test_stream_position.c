/* test_stream_position.c - the error that ends a stream fits to what its client has got. */
#include "grapevine/api/answer_reader.h"
#include "grapevine/api/sse.h"
#include "grapevine/base/prng.h"
#include "grapevine/http/splice.h"
#include "support/suite.h"
#include <stdio.h>

#define TEXT_BYTES 4096
#define CREATED                                                                                    \
    "event: response.created\ndata: {\"response\":{\"id\":%s,\"created_at\":17,\"model\":\"m\","   \
    "\"tools\":[{\"id\":\"t\",\"sequence_number\":{}}]},\"sequence_number\":0}\n\n"

static void advance(struct gv_stream_position *position, const char *text)
{
    gv_stream_position_advance(position, GV_API_RESPONSES, gv_slice_text(text));
}

/* The events that cut a stream, each of which has valid JSON. Valid until the next call. */
static const char *cut(enum gv_api api, enum gv_cut_reason reason,
                       struct gv_stream_position *position)
{
    static char text[TEXT_BYTES];
    struct gv_buf out;
    struct gv_slice event;
    gv_buf_init(&out, GV_MEM_GENERAL, TEXT_BYTES - 1);
    CU_ASSERT_EQUAL(gv_verdict_write_cut(api, reason, position, &out), GV_OK);
    struct gv_slice events = gv_buf_slice(&out);
    CU_ASSERT(gv_slice_copy_text(events, text, sizeof text));
    while (gv_sse_next(&events, &event)) {
        CU_ASSERT_EQUAL(gv_splice_error(gv_sse_data(event)), SIZE_MAX);
    }
    CU_ASSERT_EQUAL(events.len, 0);
    gv_buf_deinit(&out);
    gv_stream_position_deinit(position);
    return text;
}

static void cut_names_its_reason_is_no_end_and_is_an_error_worth_a_retry(void)
{
    const struct gv_header type = {GV_SLICE("content-type"), GV_SLICE("text/event-stream")};
    const struct gv_head head = {.status = 200, .headers = &type, .header_count = 1};
    for (int i = 0; i < GV_API_COUNT * GV_CUT_COUNT; i++) {
        enum gv_api api = (enum gv_api)(i % GV_API_COUNT);
        enum gv_cut_reason reason = (enum gv_cut_reason)(i / GV_API_COUNT);
        if (gv_api_get(api)->answer == NULL || reason == GV_CUT_NONE) {
            continue;
        }
        char words[64];
        const char *text = cut(api, reason, &(struct gv_stream_position){.names = NULL});
        snprintf(words, sizeof words, "(reason: %s)", gv_cut_reason_name(reason));
        GV_ASSERT_CONTAINS(text, words);
        GV_ASSERT_CONTAINS(text, "retry your request");
        GV_ASSERT_LACKS(text, "[DONE]");
        GV_ASSERT_LACKS(text, "message_stop");
        struct gv_answer_reader reader = {.api = api};
        struct gv_slice bytes = gv_slice_text(text);
        gv_answer_reader_begin(&reader, api, &head, 0);
        CU_ASSERT_EQUAL(gv_answer_reader_feed(&reader, &bytes), GV_OK);
        CU_ASSERT(reader.is_holding);
        CU_ASSERT_FALSE(reader.lacks_error);
        GV_ASSERT_THAT(reader.verdict.status, >=, 500);
        gv_answer_reader_reset(&reader);
    }
}

static void failed_response_has_the_id_and_the_next_numbers_however_events_are_grouped(void)
{
    static const char *const deltas[] = {
        "data: "
        "{\"delta\":\"\\\"sequence_number\\\":99\",\"sequence_number\":%d,\"type\":\"a\"}\n\n",
        "data: {\"sequence_number\": %d, \"delta\": \"\\\"sequence_number\\\":99\"}\r\n\r\n"};
    for (uint64_t seed = 0; seed < 200; seed++) {
        struct gv_stream_position position = {.names = NULL};
        struct gv_prng prng;
        char text[TEXT_BYTES];
        gv_prng_init(&prng, seed);
        int count = 1 + (int)gv_prng_below(&prng, 30);
        advance(&position, seed % 3 == 0 ? ": keep-alive\n\n" : "");
        int len = snprintf(text, sizeof text, CREATED, "\"r\\\"1\"");
        for (int i = 1; i < count; i++) {
            if (gv_prng_below(&prng, 2) == 0) {
                advance(&position, text);
                len = 0;
            }
            const char *digits = strstr(deltas[seed % 2], "%d");
            len += snprintf(text + len, sizeof text - (size_t)len, "%.*s%d%s",
                            (int)(digits - deltas[seed % 2]), deltas[seed % 2], i, digits + 2);
        }
        advance(&position, text);
        advance(&position, seed % 5 == 0 ? ": keep-alive\n\n" : "");
        CU_ASSERT(gv_stream_position_is_between_events(&position));
        const char *events = cut(GV_API_RESPONSES, GV_CUT_OFF, &position);
        snprintf(text, sizeof text, "\"error\",\"sequence_number\":%d,", count);
        GV_ASSERT_CONTAINS(events, text);
        snprintf(text, sizeof text,
                 "\"response.failed\",\"sequence_number\":%d,\"response\":{\"id\":\"r\\\"1\","
                 "\"created_at\":17,\"model\":\"m\",",
                 count + 1);
        GV_ASSERT_CONTAINS(events, text);
    }
}

static void id_is_kept_up_to_its_limit_and_only_as_a_valid_string(void)
{
    char ids[5][GV_STREAM_NAME_BYTES_MAX + 8] = {"", "", "7", "\"a\nb\"", "\"\\q\""};
    snprintf(ids[0], sizeof ids[0], "\"%0*d\"", (int)GV_STREAM_NAME_BYTES_MAX, 0);
    snprintf(ids[1], sizeof ids[1], "\"%0*d\"", (int)GV_STREAM_NAME_BYTES_MAX + 1, 0);
    for (size_t i = 0; i < 5; i++) {
        struct gv_stream_position position = {.names = NULL};
        char text[TEXT_BYTES];
        snprintf(text, sizeof text, CREATED, ids[i]);
        advance(&position, text);
        const char *events = cut(GV_API_RESPONSES, GV_CUT_OFF, &position);
        GV_ASSERT_CONTAINS(events, i == 0 ? ids[0] : "{\"id\":\"\",");
    }
}

static void client_is_between_events_only_behind_a_blank_line_in_pieces_of_any_size(void)
{
    const char *text = "data: a\n\nevent: b\r\ndata: c\r\n\r\n";
    for (size_t step = 1; step < 12; step++) {
        struct gv_stream_position position = {.names = NULL};
        CU_ASSERT(gv_stream_position_is_between_events(&position));
        for (size_t at = 0, len; at < strlen(text); at += len) {
            len = step < strlen(text) - at ? step : strlen(text) - at;
            gv_stream_position_advance(&position, GV_API_CHAT, gv_slice_of(text + at, len));
            CU_ASSERT_EQUAL(gv_stream_position_is_between_events(&position),
                            at + len == 9 || at + len == strlen(text));
        }
    }
}

GV_SUITE("api/stream_position",
         GV_CASE(cut_names_its_reason_is_no_end_and_is_an_error_worth_a_retry),
         GV_CASE(failed_response_has_the_id_and_the_next_numbers_however_events_are_grouped),
         GV_CASE(id_is_kept_up_to_its_limit_and_only_as_a_valid_string),
         GV_CASE(client_is_between_events_only_behind_a_blank_line_in_pieces_of_any_size))
