/* Errors in the forms that providers send, and the pauses that they ask for. */
#include "grapevine/api/provider_error.h"
#include "support/suite.h"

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
        /* These quote the client, who must not be able to cause a pause. */
        {400, GV_PROVIDER_ERROR_OTHER, BODY("message", "Unknown: insufficient_quota")},
        {400, GV_PROVIDER_ERROR_OTHER, BODY("message", "API key not valid: Extra inputs are not")},
        {400, GV_PROVIDER_ERROR_OTHER, "{\"input\":" BODY("type", "budget_exceeded") "}"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        CU_ASSERT_EQUAL(gv_provider_error_of(cases[i].status, gv_slice_text(cases[i].body)),
                        cases[i].error);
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
         GV_CASE(a_pause_is_in_milliseconds_seconds_or_a_date_of_the_sender))
