/* token_count.c - see token_count.h. */
#include "proxy/request/token_count.h"

#include "grapevine/engines/engine.h"
#include "grapevine/http/splice.h"
#include "proxy/request/sending.h"

#define TOKEN_BYTES_MAX 8u    /* of a token in the answer; each byte of a text may be one */
#define OTHER_BYTES_MAX 1024u /* of the rest of the answer */

/* 0: the response does not say. */
static uint64_t count_in(const struct gv_http_call_response *response)
{
    struct gv_slice tokens;
    struct gv_slice token;
    uint64_t count = 0;
    if (response->status == 200 && gv_splice_find(response->body, "tokens", &tokens)) {
        while (gv_splice_next(&tokens, &token)) {
            count += 1;
        }
    }
    return count;
}

/* `count` is 0 if it is unknown. */
static void go_on(struct gv_request *request, uint64_t count)
{
    enum gv_err err = GV_OK;
    if (count > 0 && count != request->continuation.transcript.solid_tokens) {
        err = gv_continuation_recount(request, count) == GV_OK ? gv_sending_write(request)
                                                               : GV_EREFUSED;
    }
    request->continuation.resumption->on_counted(request, err);
}

static void on_done(void *owner, const struct gv_http_call_response *response)
{
    go_on(owner, count_in(response));
}

/* A line break stands for the token that ends the reasoning. */
static enum gv_err write_question(const struct gv_continuation *continuation, const char *member,
                                  struct gv_buf *out)
{
    const struct gv_transcript *transcript = &continuation->transcript;
    struct gv_slice model = continuation->resumption->stream.model;
    const struct gv_slice parts[] = {
        gv_buf_slice(&transcript->reasoning),
        gv_slice_text(transcript->reasoning.len > 0 && transcript->solid_bytes > 0 ? "\\n" : ""),
        gv_slice_of(gv_buf_slice(&transcript->text).data, transcript->solid_bytes),
        gv_slice_text(model.len > 0 ? "\",\"model\":" : "\""),
        model,
        gv_slice_text("}"),
    };
    enum gv_err err = gv_buf_append_format(out, "{\"add_special_tokens\":false,\"%s\":\"", member);
    for (size_t i = 0; i < sizeof parts / sizeof parts[0] && err == GV_OK; i++) {
        err = gv_buf_append(out, parts[i]);
    }
    return err;
}

bool gv_token_count_start(struct gv_request *request, gv_token_count_fn on_counted)
{
    const struct gv_transcript *transcript = &request->continuation.transcript;
    struct gv_resumption *resumption = request->continuation.resumption;
    bool is_exact = transcript->prompt_tokens > 0 || transcript->solid_tokens == 0;
    if (resumption == NULL || is_exact || !gv_continued_body_needs_count(&resumption->original)) {
        return false;
    }
    struct gv_endpoint *endpoint = request->legs[request->retry.answer_leg].endpoint;
    const struct gv_worker *worker =
        gv_registry_find(request->proxy->view, gv_slice_text(endpoint->url));
    const char *member = worker != NULL ? gv_engine_find(worker->runtime)->tokenize_member : NULL;
    if (member == NULL) {
        return false;
    }
    struct gv_buf json;
    gv_buf_init(&json, GV_MEM_BUFFER, SIZE_MAX / 2);
    enum gv_err err = write_question(&request->continuation, member, &json);
    const struct gv_http_call_request call = {
        .worker = worker,
        .method = "POST",
        .path = "/tokenize",
        .json = gv_buf_slice(&json),
        .body_max_bytes = json.len * TOKEN_BYTES_MAX + OTHER_BYTES_MAX,
        .on_done = on_done,
        .owner = request,
    };
    err = err == GV_OK ? gv_http_call_start(&resumption->calls, endpoint, &call, NULL) : err;
    resumption->on_counted = on_counted;
    resumption->called_at_ms = gv_request_now_ms(request);
    gv_buf_deinit(&json);
    return err == GV_OK;
}

/* gv_http_calls_expire() would use the set of calls after the request has freed it. */
void gv_token_count_tick(struct gv_request *request, uint64_t now_ms)
{
    struct gv_resumption *resumption = request->continuation.resumption;
    if (resumption != NULL && resumption->calls.count > 0 &&
        now_ms >= resumption->called_at_ms + request->proxy->shared->config->connect_timeout_ms) {
        gv_http_calls_cancel(&resumption->calls);
        go_on(request, 0);
    }
}
