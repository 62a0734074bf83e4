/* provider_error.c - see provider_error.h. */
#include "grapevine/api/provider_error.h"

#include "api/provider/field_path.h"
#include "api/provider/provider_rules.h"
#include "grapevine/api/sse.h"
#include "grapevine/api/verdict.h"
#include "grapevine/http/date.h"
#include "grapevine/http/escape.h"
#include "grapevine/http/splice.h"

#define WORD_BYTES "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-.[]"

/* ---- the error and its members ---- */

/* The beginning of a member: a string without its quotes and escapes, or a number. */
struct text {
    uint8_t data[GV_VERDICT_TEXT_BYTES];
};

/* An error that is only a string, or no JSON at all, is its own message. */
static struct gv_slice read_member(struct gv_slice error, const char *member, struct text *text)
{
    struct gv_slice value = {NULL, 0};
    struct gv_slice name;
    struct gv_slice rest = error;
    if (!gv_splice_next_member(&rest, &name, &value)) {
        value = strcmp(member, "message") == 0 ? error : gv_slice_of(NULL, 0);
    } else if (!gv_field_path_find(error, member, &value)) {
        value.len = 0;
    }
    if (value.len >= 2 && value.data[0] == '"' && value.data[value.len - 1] == '"') {
        value = gv_slice_of(value.data + 1, value.len - 2);
    }
    value.len = value.len < sizeof text->data ? value.len : sizeof text->data;
    return gv_slice_of(text->data, value.len > 0 ? gv_escape_decode(value, text->data) : 0);
}

/* Gemini sends a list of one error, and the Responses API has its errors in a response. */
static bool find_error(struct gv_slice json, struct gv_slice *error)
{
    return gv_field_path_find(json, "error", error) ||
           gv_field_path_find(json, "[].error", error) ||
           gv_field_path_find(json, "response.error", error) ||
           gv_field_path_find(json, "choices[].error", error);
}

/* Without a member "error", the body or the event is the error itself. A stream that has no error
 * has only the words of a client or a model. */
static struct gv_slice error_of(struct gv_slice body)
{
    struct gv_slice error = body;
    struct gv_slice event;
    struct text text;
    if (body.len == 0 || find_error(body, &error)) {
        return error;
    }
    for (struct gv_slice rest = body; rest.len > 0;) {
        if (!gv_sse_next(&rest, &event)) {
            event = rest; /* the last event may lack its blank line */
            rest.len = 0;
        }
        struct gv_slice json = gv_sse_data(event);
        if (json.len > 0 && find_error(json, &error)) {
            return error;
        }
        if (json.len > 0 && gv_slice_is(read_member(json, "type", &text), "error")) {
            return json;
        }
        error.len = json.len > 0 ? 0 : error.len;
    }
    return error;
}

/* ---- what it means ---- */

static bool pauses(enum gv_provider_error error)
{
    return error == GV_PROVIDER_ERROR_THROTTLED || error == GV_PROVIDER_ERROR_NO_CREDIT ||
           error == GV_PROVIDER_ERROR_REFUSED;
}

/* A message about a request may quote what the client wrote, and must not stop the requests of
 * others. So a message causes a pause only with the row's own status. Anthropic even begins the
 * message about an unknown member with the client's name for it. */
static bool matches(const struct gv_provider_rule *rule, struct gv_slice error, uint16_t status,
                    bool is_in_answer)
{
    static const char *const usual[] = {"code", "type", "message"};
    size_t count = rule->subject != NULL ? 1 : sizeof usual / sizeof usual[0];
    for (size_t i = 0; i < count && (rule->status == status || is_in_answer); i++) {
        const char *member = rule->subject != NULL ? rule->subject : usual[i];
        struct text text;
        struct gv_slice value = read_member(error, member, &text);
        bool may_quote =
            strcmp(member, "message") == 0 && pauses(rule->error) &&
            (rule->status != status || gv_slice_find(value, gv_slice_text("Extra inputs")) != NULL);
        if (!may_quote &&
            (rule->subject != NULL ? gv_slice_starts_with(value, rule->value)
                                   : gv_slice_find(value, gv_slice_text(rule->value)) != NULL)) {
            return true;
        }
    }
    return false;
}

static enum gv_provider_error meaning_of(uint16_t status)
{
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

/* ---- what views show of it ---- */

static bool is_word_byte(uint8_t byte)
{
    return byte != '\0' && strchr(WORD_BYTES, byte) != NULL;
}

static void copy_word(struct gv_slice value, char word[GV_PROVIDER_ERROR_WORD_MAX])
{
    size_t len =
        value.len < GV_PROVIDER_ERROR_WORD_MAX ? value.len : GV_PROVIDER_ERROR_WORD_MAX - 1;
    for (size_t i = 0; i < len; i++) {
        word[i] = (char)(is_word_byte(value.data[i]) ? value.data[i] : '?');
    }
    word[len] = '\0';
}

/* A code that is a number only repeats the status, so Gemini's "status" or a type says more. */
static void name_code(struct gv_slice error, struct gv_provider_failure *failure)
{
    static const char *const members[] = {"code", "status", "type"};
    for (size_t i = 0; i < sizeof members / sizeof members[0] && failure->code[0] == '\0'; i++) {
        struct text text;
        struct gv_slice value = read_member(error, members[i], &text);
        uint64_t number = 0;
        if (!gv_slice_to_u64(value, &number) || number != failure->status) {
            copy_word(value, failure->code);
        }
    }
}

/* Anthropic has no "param", and begins its message with the field: "messages.0.role: ...". */
static void name_param(struct gv_slice error, struct gv_provider_failure *failure)
{
    struct text text;
    struct gv_slice value = read_member(error, "param", &text);
    if (value.len == 0) {
        struct gv_slice message = read_member(error, "message", &text);
        size_t len = 0;
        while (len < message.len && is_word_byte(message.data[len])) {
            len += 1;
        }
        bool is_field =
            gv_slice_starts_with(gv_slice_of(message.data + len, message.len - len), ": ") &&
            strcmp(failure->code, "invalid_request_error") == 0;
        value = gv_slice_of(message.data, is_field ? len : 0);
    }
    copy_word(value, failure->param);
}

struct gv_provider_failure gv_provider_error_read(uint16_t status, bool is_in_answer,
                                                  struct gv_slice body)
{
    struct gv_slice error = error_of(body);
    struct text text;
    uint64_t code = 0;
    /* LiteLLM writes the status as a string. */
    if (is_in_answer && gv_slice_to_u64(read_member(error, "code", &text), &code) && code >= 400 &&
        code <= 599) {
        status = (uint16_t)code;
    }
    const struct gv_provider_rule *rule = NULL;
    do {
        rule = gv_provider_rules_next(rule, GV_PROVIDER_RULE_ERROR);
    } while (rule != NULL && !matches(rule, error, status, is_in_answer));
    struct gv_provider_failure failure = {.error = rule != NULL ? rule->error : meaning_of(status),
                                          .status = rule != NULL ? rule->status : status};
    name_code(error, &failure);
    name_param(error, &failure);
    return failure;
}

/* ---- the pause that it asks for ---- */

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
