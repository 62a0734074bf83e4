/* verdict.c - see verdict.h and answer_format.h. */
#include "api/answer/answer_format.h"

#include "grapevine/api/member_walk.h"
#include "grapevine/http/splice.h"
#include <stdio.h>

#define COUNT(array) (sizeof(array) / sizeof(array)[0])

/* Phrases in the engines' error messages that reveal a cause which the status does not. A row
 * applies to errors with its status or without any. If no row matches, the status alone decides.
 * The words by which an engine says "not now" are in the file of its kind (sign.h). */
static const struct phrase {
    const char *words;
    struct gv_verdict verdict;
} phrases[] = {
    {"overloaded", {GV_VERDICT_REFUSED, 503}},              /* Anthropic's type */
    {"maximum context length", {GV_VERDICT_TOO_LONG, 400}}, /* vLLM, SGLang */
    {"maximum model length", {GV_VERDICT_TOO_LONG, 400}},   /* vLLM */
    {"maximum allowed length", {GV_VERDICT_TOO_LONG, 400}}, /* SGLang */
    {"model's context length", {GV_VERDICT_TOO_LONG, 400}}, /* SGLang before 1.0 */
    {"available context size", {GV_VERDICT_TOO_LONG, 400}}, /* llama.cpp */
    {"data_parallel_rank ", {GV_VERDICT_NO_RANK, 400}},     /* vLLM */
    {"data parallel rank ", {GV_VERDICT_NO_RANK, 400}},     /* vLLM's Rust frontend */
    {"DP rank ", {GV_VERDICT_NO_RANK, 400}},                /* SGLang has lost it */
    {"routed_dp_rank=", {GV_VERDICT_NO_RANK, 400}},         /* SGLang */
    {"{'message': 'da...", {GV_VERDICT_NO_RANK, 400}},      /* vLLM 0.32 in a stream of Messages */
    {"too large to process", {GV_VERDICT_REJECTED, 500}},   /* llama.cpp: above its batch size */
    {"has never been loaded", {GV_VERDICT_NOT_FOUND, 400}}, /* SGLang: a LoRA adapter */
    {"LoRA is not enabled", {GV_VERDICT_NOT_FOUND, 400}},   /* SGLang */
    {"model is not loaded", {GV_VERDICT_NOT_FOUND, 400}},   /* llama.cpp: --no-models-autoload */
    {"EngineCore encountered", {GV_VERDICT_STOPPED, 500}},  /* vLLM 0.32 */
    /* vLLM 0.36. The closing quote is part of the phrase, because hosted APIs begin a longer
     * message with the same words for any error. */
    {"error while processing your request.\"", {GV_VERDICT_STOPPED, 500}},
};

/* Error types and their statuses. When the router writes an error, it uses the first row with that
 * status. */
static const struct error_type {
    const char *name;
    uint16_t status;
} types[] = {
    {"invalid_request_error", 400}, {"BadRequestError", 400},  {"authentication_error", 401},
    {"permission_error", 403},      {"not_found_error", 404},  {"NotFoundError", 404},
    {"request_too_large", 413},     {"rate_limit_error", 429}, {"overloaded_error", 503},
};

/* Return an error's real status. SGLang's /v1/responses sends failures and refusals with status
 * 400, and puts the real one at the start of the message: "message":"503: ...". `text` may
 * be cut off, so it is walked. */
static uint16_t unwrap(uint16_t status, struct gv_slice text)
{
    static const struct gv_walk_place places[] = {
        {.path = GV_SLICE("message")}, {.path = GV_SLICE("error.message")}, {.meaning = 0}};
    struct gv_member_walk walk = {.state = 0};
    struct gv_walk_find find;
    while ((status == 0 || status == 400) && gv_member_walk_next(&walk, places, &text, &find)) {
        for (uint16_t real = 500; find.kind == GV_WALK_STRING && real <= 504; real++) {
            const char start[] = {'5', '0', (char)('0' + real % 10), ':', ' ', '\0'};
            if (gv_escape_starts_with(find.part, start)) {
                return real;
            }
        }
    }
    return status;
}

/* Hugging Face's engines report a failed computation with 424. TEI uses the same status when
 * the path does not suit its kind of model, as in "Model is not an embedding model". */
uint16_t gv_verdict_engine_status(uint16_t status, struct gv_slice text)
{
    static const char *const misfits[] = {"is not an embedding model", "is not a re-ranker model",
                                          "is not a classifier model", "not available for SPLADE"};
    text.len = text.len < GV_VERDICT_TEXT_BYTES ? text.len : GV_VERDICT_TEXT_BYTES;
    bool is_fault = status == 424;
    for (size_t i = 0; i < COUNT(misfits) && is_fault; i++) {
        is_fault = gv_escape_find(text, misfits[i]) == NULL;
    }
    return is_fault ? 500 : status;
}

struct gv_verdict gv_verdict_of_error(uint16_t status, struct gv_slice text)
{
    text.len = text.len < GV_VERDICT_TEXT_BYTES ? text.len : GV_VERDICT_TEXT_BYTES;
    status = unwrap(status, text);
    for (size_t i = 0; i < COUNT(phrases); i++) {
        if ((status == 0 || status == phrases[i].verdict.status) &&
            gv_escape_find(text, phrases[i].words) != NULL) {
            return phrases[i].verdict;
        }
    }
    if (status == 529) { /* Dynamo is overloaded */
        return (struct gv_verdict){GV_VERDICT_REFUSED, status};
    }
    if (status == 0 || status >= 500) {
        return (struct gv_verdict){GV_VERDICT_FAILED, status == 0 ? 500 : status};
    }
    return (struct gv_verdict){status == 429   ? GV_VERDICT_REFUSED
                               : status == 404 ? GV_VERDICT_NOT_FOUND
                                               : GV_VERDICT_REJECTED,
                               status};
}

static uint16_t status_of(struct gv_slice error)
{
    uint64_t code = gv_splice_number(error, "code", gv_splice_number(error, "status_code", 0));
    struct gv_slice type;
    if (code >= 400 && code <= 599) {
        return (uint16_t)code;
    }
    if (!gv_splice_find(error, "type", &type) || type.data[0] != '"') {
        return 0;
    }
    for (size_t i = 0; i < COUNT(types); i++) {
        if (gv_escape_equals(gv_slice_of(type.data + 1, type.len - 2), types[i].name)) {
            return types[i].status;
        }
    }
    return 0;
}

struct gv_verdict gv_verdict_of_error_value(struct gv_slice error)
{
    return gv_verdict_of_error(status_of(error), error);
}

/* Set `*error` to the member "error" of `json`, or else to `json` itself. Returns false if `json`
 * neither has nor is an error. */
static bool find_error(struct gv_slice json, struct gv_slice *error)
{
    struct gv_slice rest = json;
    struct gv_slice name;
    struct gv_slice value;
    bool is_error = false;
    while (gv_splice_next_member(&rest, &name, &value)) {
        if (gv_escape_equals(name, "error") && !gv_slice_is(value, "null")) {
            *error = value;
            return true;
        }
        is_error =
            is_error || ((gv_escape_equals(name, "object") || gv_escape_equals(name, "type")) &&
                         gv_escape_equals(value, "\"error\""));
    }
    *error = json;
    return is_error;
}

bool gv_verdict_find_error(struct gv_slice json, struct gv_verdict *failure)
{
    static const struct gv_escape_words words = {{GV_SLICE("error")}};
    struct gv_slice error;
    if (!gv_escape_may_have(json, &words) || !find_error(json, &error)) {
        return false;
    }
    *failure = gv_verdict_of_error_value(error);
    return true;
}

/* An event may also repeat the request or have output, so only its error is searched. */
enum gv_sign gv_verdict_find_sign(gv_sign_read_fn read_sign, struct gv_slice json,
                                  bool is_error_body, struct gv_verdict *failure)
{
    struct gv_slice error = json;
    if (read_sign == NULL ||
        (failure->kind != GV_VERDICT_FAILED && failure->kind != GV_VERDICT_REFUSED)) {
        return GV_SIGN_NONE;
    }
    if (!is_error_body) {
        (void)gv_splice_find_set(json, "response", &json);
        if (!gv_splice_find_set(json, "meta_info", &json) ||
            !gv_splice_find_set(json, "finish_reason", &error)) {
            (void)find_error(json, &error);
        }
    }
    bool may_refuse = failure->status == 503 || (!is_error_body && status_of(error) == 0);
    error.len = error.len < GV_VERDICT_TEXT_BYTES ? error.len : GV_VERDICT_TEXT_BYTES;
    enum gv_sign sign = may_refuse ? read_sign(error) : GV_SIGN_NONE;
    if (sign != GV_SIGN_NONE) {
        *failure = (struct gv_verdict){GV_VERDICT_REFUSED, 503};
    }
    return sign;
}

/* ---- errors as events ---- */

const char *gv_verdict_error_type(uint16_t status)
{
    for (size_t i = 0; i < COUNT(types); i++) {
        if (types[i].status == status) {
            return types[i].name;
        }
    }
    return status < 500 ? types[0].name : "api_error";
}

enum gv_err gv_verdict_write_error(enum gv_api api, uint16_t status, struct gv_slice body,
                                   struct gv_buf *out)
{
    struct gv_slice message;
    (void)find_error(body, &message);
    (void)gv_splice_find_set(message, "message", &message);
    /* Only a valid JSON string is copied, because a raw line break would end the event. */
    if (message.len == 0 || message.data[0] != '"' || gv_splice_error(message) != SIZE_MAX ||
        message.data[message.len - 1] != '"') {
        message = gv_slice_text("\"the worker has sent no stream, and no reason in JSON\"");
    }
    return gv_api_get(api)->answer->write_error(&(struct gv_stream_error){status, message, NULL},
                                                out);
}

/* Status and wording are chosen to make agents retry. Qwen Code retries only after 429 and 503, and
 * opencode looks for the words "retry your request". */
enum gv_err gv_verdict_write_cut(enum gv_api api, enum gv_cut_reason reason,
                                 const struct gv_stream_position *position, struct gv_buf *out)
{
    const char *what = "its worker failed, and no other one could continue it";
    if (reason == GV_CUT_LATE) {
        what = "it took longer than the router's --request-timeout-secs";
    } else if (reason == GV_CUT_SHUTDOWN) {
        what = "the router is shutting down";
    }
    char message[256];
    snprintf(
        message, sizeof message,
        "\"The response is incomplete: %s (reason: %s). Discard it and retry your request%s.\"",
        what, gv_cut_reason_name(reason), reason == GV_CUT_LATE ? " with fewer tokens" : "");
    struct gv_stream_error error = {reason == GV_CUT_LATE ? 504 : 503, gv_slice_text(message),
                                    position};
    return gv_api_get(api)->answer->write_error(&error, out);
}

struct gv_slice gv_verdict_keep_alive(enum gv_api api)
{
    const struct gv_answer_format *format = gv_api_get(api)->answer;
    if (format == NULL) {
        return gv_slice_of(NULL, 0);
    }
    return gv_slice_text(format->keep_alive != NULL ? format->keep_alive : ": keep-alive\n\n");
}
