/* Errors in the forms that providers send, and the pauses that they ask for. */
#include "grapevine/api/provider_error.h"
#include "support/suite.h"
#include <stdio.h>

#define BODY(member, value) "{\"error\": {\"" member "\": \"" value "\"}}"

static void an_error_is_judged_by_status_and_body(void)
{
    static const struct {
        uint16_t status;
        enum gv_provider_error error;
        const char *body;
    } cases[] = {
        {429, GV_PROVIDER_ERROR_THROTTLED, ""},
        {429, GV_PROVIDER_ERROR_THROTTLED, BODY("code", "slow_down")},
        {429, GV_PROVIDER_ERROR_NO_CREDIT, BODY("code", "project_spend_limit_exceeded")},
        {429, GV_PROVIDER_ERROR_NO_CREDIT, BODY("code", "organization_usage_limit_exceeded")},
        {429, GV_PROVIDER_ERROR_NO_CREDIT, BODY("code", "credit_balance_exhausted")},
        {400, GV_PROVIDER_ERROR_NO_CREDIT, BODY("message", "Your credit balance is too low to")},
        {400, GV_PROVIDER_ERROR_REFUSED, "[" BODY("message", "API key not valid.") "]"},
        {404, GV_PROVIDER_ERROR_REFUSED, BODY("message", "model: m")},
        {400, GV_PROVIDER_ERROR_TOO_LONG, BODY("message", "prompt is too long: 9 tokens")},
        {402, GV_PROVIDER_ERROR_OTHER, BODY("message", "more credits, or fewer max_tokens")},
        {403, GV_PROVIDER_ERROR_REFUSED, BODY("code", "model_not_found")},
        {400, GV_PROVIDER_ERROR_REFUSED, "[" BODY("message", "Please pass a valid API key") "]"},
        {403, GV_PROVIDER_ERROR_NO_CREDIT, BODY("message", "Key limit exceeded (total limit)")},
        {429, GV_PROVIDER_ERROR_NO_CREDIT, BODY("code", "1113")},
        {429, GV_PROVIDER_ERROR_NO_CREDIT, BODY("type", "1113")},
        {429, GV_PROVIDER_ERROR_NO_CREDIT,
         "{\"error\":{\"details\":{\"error_code\":\"enforced_spend_limit_reached\"}}}"},
        {429, GV_PROVIDER_ERROR_NO_CREDIT, "{\"error\":\"insufficient_quota\"}"},
        {400, GV_PROVIDER_ERROR_TOO_LONG, "prompt is too long"},
        {400, GV_PROVIDER_ERROR_ENCRYPTED, BODY("message", "Encrypted content is not supported.")},
        {403, GV_PROVIDER_ERROR_OTHER, BODY("message", "Your input was flagged")},
        {401, GV_PROVIDER_ERROR_REFUSED, BODY("message", "Authentication Error, Invalid token")},
        {401, GV_PROVIDER_ERROR_OTHER,
         BODY("message", "Authentication Error, Rejected Request: use_ssl is not allowed in")},
        /* These quote the client, who must not be able to cause a pause. */
        {400, GV_PROVIDER_ERROR_OTHER, BODY("message", "Unknown: insufficient_quota")},
        {400, GV_PROVIDER_ERROR_OTHER, BODY("message", "API key not valid: Extra inputs are not")},
        {400, GV_PROVIDER_ERROR_OTHER, "{\"input\":" BODY("type", "budget_exceeded") "}"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct gv_provider_failure failure =
            gv_provider_error_read(cases[i].status, false, gv_slice_text(cases[i].body));
        CU_ASSERT_EQUAL(failure.error, cases[i].error);
        CU_ASSERT_EQUAL(failure.status, cases[i].status);
    }
}

/* Each has the members of the error in the place of its "%s". */
static const char *const forms[] = {
    "{\"error\":{%s}}",
    "\n\n  {\"id\" : 1, \"\\u0065rror\" : {\"other\": [], %s}}",
    "[{\"error\":{%s}}]",
    "{%s}",
    "{\"choices\":[{\"error\":{%s}}]}",
    ": keep-alive\n\ndata: {\"error\":{%s}}",
    ("data: {\"type\":\"response.created\",\"response\":{\"error\":null}}\n\n"
     "event: error\ndata: {\"type\":\"error\",\"error\":{%s}}\n\n"),
    "data: {\"type\":\"response.failed\",\"response\":{\"error\":{%s}}}\r\n\r\n",
    "event: error\ndata: {\"type\":\"error\",%s}\n\n",
};

static void an_error_in_an_answer_means_the_same_in_every_form(void)
{
    static const struct {
        const char *members;
        uint16_t status;
        enum gv_provider_error error;
    } cases[] = {
        {"\"code\":\"rate_limit_exceeded\"", 429, GV_PROVIDER_ERROR_THROTTLED},
        {"\"code\" : \"rate_\\u006cimit_exceeded\"", 429, GV_PROVIDER_ERROR_THROTTLED},
        {"\"code\":\"rate_limit_exceeded\",\"message\":\"Request too large for\"", 429,
         GV_PROVIDER_ERROR_OTHER},
        {"\"code\":\"insufficient_quota\"", 429, GV_PROVIDER_ERROR_NO_CREDIT},
        {"\"code\":\"context_length_exceeded\"", 400, GV_PROVIDER_ERROR_TOO_LONG},
        {"\"code\":\"429\"", 429, GV_PROVIDER_ERROR_THROTTLED},
        {"\"code\":402", 402, GV_PROVIDER_ERROR_NO_CREDIT},
        {"\"code\":403,\"message\":\"Key limit exceeded\"", 403, GV_PROVIDER_ERROR_NO_CREDIT},
        {"\"code\":502", 502, GV_PROVIDER_ERROR_OTHER},
        {"\"message\":\"model: insufficient_quota\"", 500, GV_PROVIDER_ERROR_OTHER},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        for (size_t j = 0; j < sizeof forms / sizeof forms[0]; j++) {
            char body[512];
            const char *mark = strstr(forms[j], "%s");
            (void)snprintf(body, sizeof body, "%.*s%s%s", (int)(mark - forms[j]), forms[j],
                           cases[i].members, mark + 2);
            struct gv_provider_failure failure =
                gv_provider_error_read(500, true, gv_slice_text(body));
            CU_ASSERT_EQUAL(failure.error, cases[i].error);
            CU_ASSERT_EQUAL(failure.status, cases[i].status);
        }
    }
}

static void the_words_in_a_broken_stream_are_no_error(void)
{
    struct gv_provider_failure failure = gv_provider_error_read(
        502, true, gv_slice_text("data: {\"instructions\":\"prompt is too long\"}\n\ndata: {"));
    CU_ASSERT_EQUAL(failure.error, GV_PROVIDER_ERROR_OTHER);
    CU_ASSERT_EQUAL(failure.status, 502);
}

static void code_and_param_are_plain_words_up_to_their_limit(void)
{
    static const char *const cases[][3] = {
        {"{\"error\":{\"code\":\"a_b\",\"type\":\"t\",\"param\":\"input[1].content\"}}", "a_b",
         "input[1].content"},
        {"{\"error\":{\"code\":null,\"type\":\"t\",\"param\":\"<a>\\n\\u001b\"}}", "t", "?a???"},
        {"[{\"error\":{\"code\":400,\"status\":\"INVALID_ARGUMENT\"}}]", "INVALID_ARGUMENT", ""},
        {"{\"error\":{\"type\":\"invalid_request_error\",\"message\":\"messages.1.x: Extra\"}}",
         "invalid_request_error", "messages.1.x"},
        {"{\"error\":{\"type\":\"invalid_request_error\",\"message\":\"A prompt: quoted\"}}",
         "invalid_request_error", ""},
        {"<html>", "", ""},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct gv_provider_failure failure =
            gv_provider_error_read(400, false, gv_slice_text(cases[i][0]));
        CU_ASSERT_STRING_EQUAL(failure.code, cases[i][1]);
        CU_ASSERT_STRING_EQUAL(failure.param, cases[i][2]);
    }
    for (int len = GV_PROVIDER_ERROR_WORD_MAX - 1; len <= GV_PROVIDER_ERROR_WORD_MAX; len++) {
        char body[256];
        (void)snprintf(body, sizeof body, "{\"param\":\"%0*d\"}", len, 0);
        struct gv_provider_failure failure =
            gv_provider_error_read(400, false, gv_slice_text(body));
        CU_ASSERT_EQUAL(strlen(failure.param), GV_PROVIDER_ERROR_WORD_MAX - 1);
    }
}

static uint64_t pause_of(const char *ms, const char *after, const char *date)
{
    const struct gv_header fields[] = {{GV_SLICE("retry-after-ms"), gv_slice_text(ms)},
                                       {GV_SLICE("Retry-After"), gv_slice_text(after)},
                                       {GV_SLICE("Date"), gv_slice_text(date)}};
    return gv_provider_error_pause_ms(&(struct gv_head){.headers = fields, .header_count = 3},
                                      10000);
}

static void a_pause_is_in_milliseconds_seconds_or_a_date_of_the_sender(void)
{
    static const char date[] = "Thu, 01 Jan 1970 00:01:00 GMT";
    CU_ASSERT_EQUAL(pause_of("250", "7", ""), 250);
    CU_ASSERT_EQUAL(pause_of("soon", "7", ""), 7000);
    CU_ASSERT_EQUAL(pause_of("", "1.5", ""), 2000);
    CU_ASSERT_EQUAL(pause_of("", date, ""), 50000);
    CU_ASSERT_EQUAL(pause_of("", date, "Thu, 01 Jan 1970 00:00:55 GMT"), 5000);
    CU_ASSERT_EQUAL(pause_of("-1", "-1", ""), 0);
    CU_ASSERT_EQUAL(pause_of("", "18446744073709551615", ""), UINT64_C(1000) * UINT32_MAX);
}

GV_SUITE("api/provider_error", GV_CASE(an_error_is_judged_by_status_and_body),
         GV_CASE(an_error_in_an_answer_means_the_same_in_every_form),
         GV_CASE(the_words_in_a_broken_stream_are_no_error),
         GV_CASE(code_and_param_are_plain_words_up_to_their_limit),
         GV_CASE(a_pause_is_in_milliseconds_seconds_or_a_date_of_the_sender))
