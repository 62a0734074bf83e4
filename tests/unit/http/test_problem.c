/*
 * Error responses: the table of problems, and their serialization.
 */
#include "grapevine/http/parser.h"
#include "grapevine/http/problem.h"
#include "support/suite.h"
#include <stdio.h>

static void every_problem_has_status_code_and_message(void)
{
    for (int p = GV_PROBLEM_NONE + 1; p < GV_PROBLEM_COUNT; p++) {
        enum gv_problem problem = (enum gv_problem)p;
        GV_ASSERT_THAT(gv_problem_status(problem), >=, 400);
        GV_ASSERT_THAT(gv_problem_status(problem), <, 600);
        GV_ASSERT_THAT(strlen(gv_problem_code(problem)), >, 0);
        GV_ASSERT_THAT(strlen(gv_problem_text(problem)), >, 0);
        CU_ASSERT_STRING_NOT_EQUAL(gv_status_reason(gv_problem_status(problem)), "Unknown");
        for (int other = GV_PROBLEM_NONE; other < p; other++) {
            CU_ASSERT_STRING_NOT_EQUAL(gv_problem_code(problem),
                                       gv_problem_code((enum gv_problem)other));
        }
    }
    CU_ASSERT_STRING_EQUAL(gv_status_reason(404), "Not Found");
    CU_ASSERT_STRING_EQUAL(gv_status_reason(599), "Unknown");
}

static void the_body_has_the_format_of_openai(void)
{
    struct gv_buf out;
    gv_buf_init(&out, GV_MEM_BUFFER, 1024);
    CU_ASSERT_EQUAL(gv_problem_body(GV_PROBLEM_NO_MODEL, "pool p, model m", &out), GV_OK);
    CU_ASSERT(gv_slice_is(gv_buf_slice(&out),
                          "{\"error\":{\"message\":\"no worker serves this model: pool p, model m; "
                          "GET /v1/models lists those that are served; the router's "
                          "--model-alias 'NAME=MODEL' adds a name, and '*=MODEL' all names\","
                          "\"type\":\"invalid_request_error\",\"code\":\"model_not_found\","
                          "\"param\":null},\"type\":\"error\"}"));
    gv_buf_deinit(&out);
}

static void the_detail_is_escaped_and_valid_utf8(void)
{
    static const struct {
        const char *detail;
        const char *inside;
    } rows[] = {
        {"a\"b\\c", ": a\\\"b\\\\c; "},
        {"a\nb\x01", ": a\\u000ab\\u0001; "},
        {"\xc3\xa4\xe2\x82\xac\xf0\x9f\x8d\x87", ": \xc3\xa4\xe2\x82\xac\xf0\x9f\x8d\x87; "},
        {"\xff\xc3", ": ??; "},
        {"\xc0\xaf", ": ??; "},
        {"\xed\xa0\x80", ": ???; "},
        {"\xf4\x90\x80\x80", ": ????; "},
        {"\xe2\x82", ": ??; "},
        {"", "model; "},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct gv_buf out;
        gv_buf_init(&out, GV_MEM_BUFFER, 1024);
        CU_ASSERT_EQUAL(gv_problem_body(GV_PROBLEM_NO_MODEL, rows[i].detail, &out), GV_OK);
        CU_ASSERT_EQUAL(gv_buf_append(&out, gv_slice_of("", 1)), GV_OK);
        GV_ASSERT_CONTAINS((const char *)gv_buf_slice(&out).data, rows[i].inside);
        gv_buf_deinit(&out);
    }
}

static enum gv_err on_head(void *owner, const struct gv_head *head)
{
    uint16_t *status = owner;
    *status = head->status;
    CU_ASSERT(gv_slice_is(gv_head_find(head, "x-smg-error-code"), "bad_host"));
    CU_ASSERT(gv_slice_is(gv_head_find(head, "content-type"), "application/json"));
    CU_ASSERT_FALSE(head->keep_alive);
    GV_ASSERT_THAT(head->content_length, >, 0);
    return GV_OK;
}

static enum gv_err on_body(void *owner, struct gv_slice bytes)
{
    (void)owner;
    CU_ASSERT_EQUAL(bytes.data[0], '{');
    return GV_OK;
}

static enum gv_err on_message_end(void *owner)
{
    uint16_t *status = owner;
    *status = (uint16_t)(*status + 1000); /* marks that on_message_end was called */
    return GV_OK;
}

static void the_response_is_accepted_by_the_parser(void)
{
    static const struct gv_parser_events events = {on_head, on_body, on_message_end};
    static const struct gv_parser_limits limits = {1024, 64, 16, 1024, 0, 0};
    struct gv_buf out;
    struct gv_parser *parser = NULL;
    uint16_t status = 0;
    size_t used = 0;
    gv_buf_init(&out, GV_MEM_BUFFER, 1024);
    CU_ASSERT_EQUAL(gv_problem_response(GV_PROBLEM_BAD_HOST, NULL, true, &out), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_parser_new(GV_PARSER_RESPONSE, limits, &events, &status, &parser),
                          GV_OK);
    CU_ASSERT_EQUAL(gv_parser_feed(parser, gv_buf_slice(&out), &used), GV_OK);
    CU_ASSERT_EQUAL(used, out.len);
    CU_ASSERT_EQUAL(status, 1400);
    gv_parser_free(parser);
    gv_buf_deinit(&out);
}

static void a_full_buffer_is_an_error(void)
{
    struct gv_buf out;
    gv_buf_init(&out, GV_MEM_BUFFER, 200);
    CU_ASSERT_EQUAL(gv_problem_response(GV_PROBLEM_BAD_HOST, NULL, true, &out), GV_ETOOBIG);
    gv_buf_deinit(&out);
}

/* Many of them are hard to provoke, so e2e/releases cannot compare them. */
static void every_code_of_a_release_keeps_its_name_and_status(void)
{
    static const char released[] =
        "400:bad_http_syntax 400:https_required 400:bad_header 400:bad_host 400:bad_framing "
        "400:bad_chunk 400:bad_target 400:invalid_json 400:invalid_type "
        "400:unsupported_value 400:missing_model 401:invalid_api_key 403:forbidden "
        "403:closed_path 404:unknown_url 404:model_not_found 404:WORKER_NOT_FOUND "
        "405:method_not_allowed 408:request_timeout 408:admission_queue_timeout "
        "409:WORKER_ALREADY_EXISTS "
        "409:key_step_refused 413:request_body_too_large 414:uri_too_long "
        "415:unsupported_media_type 415:unsupported_content_encoding 417:expectation_failed "
        "429:admission_queue_full 429:tenant_rate_limited 431:header_too_large 500:internal_error "
        "501:unsupported_transfer_coding 501:not_implemented 502:upstream_connect_failed "
        "502:upstream_closed 502:upstream_bad_response 502:prefill_failed "
        "503:no_models_available 503:no_workers 503:no_available_workers "
        "503:server_selection_failed 503:target_worker_unavailable 503:draining 503:starting "
        "503:overloaded 504:upstream_timeout 505:bad_http_version ";
    size_t kept_bytes = 0;
    for (enum gv_problem problem = 0; problem < GV_PROBLEM_COUNT; problem++) {
        char one[64];
        (void)snprintf(one, sizeof one, "%u:%s ", gv_problem_status(problem),
                       gv_problem_code(problem));
        kept_bytes += strstr(released, one) != NULL ? strlen(one) : 0;
    }
    CU_ASSERT_EQUAL(kept_bytes, strlen(released));
}

GV_SUITE("http/problem", GV_CASE(every_code_of_a_release_keeps_its_name_and_status),
         GV_CASE(every_problem_has_status_code_and_message),
         GV_CASE(the_body_has_the_format_of_openai), GV_CASE(the_detail_is_escaped_and_valid_utf8),
         GV_CASE(the_response_is_accepted_by_the_parser), GV_CASE(a_full_buffer_is_an_error))
