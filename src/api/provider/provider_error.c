/* provider_error.c - see provider_error.h. */
#include "grapevine/api/provider_error.h"

#include "grapevine/http/date.h"
#include "grapevine/http/splice.h"

/* A row matches if the value of `member` in the error begins with `words`, or, without a member, if
 * the body has them anywhere. An error about a request may quote what the client wrote. So with
 * such a status, only a row with a member may stop the requests of other clients. */
static const struct row {
    uint16_t status;
    enum gv_provider_error error;
    const char *member;
    const char *words;
} rows[] = {
    /* OpenAI and Azure */
    {429, GV_PROVIDER_ERROR_NO_CREDIT, NULL, "insufficient_quota"},
    {429, GV_PROVIDER_ERROR_NO_CREDIT, NULL, "credit_balance_exhausted"},
    {429, GV_PROVIDER_ERROR_NO_CREDIT, NULL, "usage_limit_exceeded"},
    {429, GV_PROVIDER_ERROR_OTHER, NULL, "Request too large"},
    {400, GV_PROVIDER_ERROR_TOO_LONG, NULL, "context_length_exceeded"},
    {404, GV_PROVIDER_ERROR_REFUSED, "code", "\"model_not_found"},
    {404, GV_PROVIDER_ERROR_REFUSED, "code", "\"DeploymentNotFound"},
    /* Anthropic */
    {429, GV_PROVIDER_ERROR_NO_CREDIT, NULL, "spend_limit"},
    {400, GV_PROVIDER_ERROR_NO_CREDIT, "message", "\"You have reached your specified"},
    {400, GV_PROVIDER_ERROR_NO_CREDIT, "message", "\"Your credit balance is too low"},
    {400, GV_PROVIDER_ERROR_TOO_LONG, NULL, "prompt is too long"},
    {404, GV_PROVIDER_ERROR_REFUSED, "message", "\"model: "},
    /* Gemini */
    {400, GV_PROVIDER_ERROR_REFUSED, "message", "\"API key not valid"},
    {400, GV_PROVIDER_ERROR_TOO_LONG, NULL, "exceeds the maximum number of tokens"},
    /* OpenRouter, if the credit covers smaller requests */
    {402, GV_PROVIDER_ERROR_OTHER, NULL, "fewer max_tokens"},
    /* LiteLLM. Without a database, it answers any wrong key with the last of these. */
    {400, GV_PROVIDER_ERROR_NO_CREDIT, "type", "\"budget_exceeded"},
    {429, GV_PROVIDER_ERROR_NO_CREDIT, "type", "\"budget_exceeded"},
    {400, GV_PROVIDER_ERROR_REFUSED, "type", "\"no_db_connection"},
};

static bool matches(const struct row *row, struct gv_slice body)
{
    if (row->member == NULL) {
        return gv_slice_find(body, gv_slice_text(row->words)) != NULL;
    }
    struct gv_slice array = body;
    struct gv_slice error;
    struct gv_slice value;
    if (body.data[0] == '[' && !gv_splice_next(&array, &body)) { /* Gemini sends a list of one */
        return false;
    }
    /* Anthropic begins the message about an unknown member with the client's name for it. */
    return gv_splice_find(body, "error", &error) && gv_splice_find(error, row->member, &value) &&
           gv_slice_starts_with(value, row->words) &&
           gv_slice_find(value, gv_slice_text("Extra inputs")) == NULL;
}

enum gv_provider_error gv_provider_error_of(uint16_t status, struct gv_slice body)
{
    for (size_t i = 0; i < sizeof rows / sizeof rows[0] && body.len > 0; i++) {
        if (rows[i].status == status && matches(&rows[i], body)) {
            return rows[i].error;
        }
    }
    switch (status) {
    case 401:
        return GV_PROVIDER_ERROR_REFUSED;
    case 402:
        return GV_PROVIDER_ERROR_NO_CREDIT;
    case 429:
    case 503:
    case 529:
        return GV_PROVIDER_ERROR_THROTTLED;
    default:
        return GV_PROVIDER_ERROR_OTHER;
    }
}

/* A number, rounded up if it has a fraction. Above 32 bits it is cut, so that sums cannot wrap. */
static bool read_number(struct gv_slice text, uint64_t *number)
{
    const uint8_t *point = text.len > 0 ? memchr(text.data, '.', text.len) : NULL;
    text.len = point != NULL ? (size_t)(point - text.data) : text.len;
    if (!gv_slice_to_u64(text, number)) {
        return false;
    }
    *number = *number < UINT32_MAX ? *number + (point != NULL) : UINT32_MAX;
    return true;
}

uint64_t gv_provider_error_pause_ms(const struct gv_head *head, uint64_t wall_ms)
{
    uint64_t number = 0;
    if (read_number(gv_head_find(head, "retry-after-ms"), &number)) {
        return number;
    }
    struct gv_slice after = gv_head_find(head, "retry-after");
    uint64_t now_s = 0;
    if (!gv_date_parse(gv_head_find(head, "date"), &now_s)) { /* a date is of the sender's clock */
        now_s = wall_ms / 1000;
    }
    return read_number(after, &number) || gv_date_retry_after(after, now_s, &number) ? number * 1000
                                                                                     : 0;
}
