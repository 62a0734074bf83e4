/*
 * stream_checks.c - in each API, breaks a short stream and lets the same engine continue it.
 *
 * The transcript gets the stream only up to its first output. The inquiry then runs as it does
 * after a real failure, and the continued stream must fit the first part.
 *
 * Where the engine may take tokens, only that method is tried: plain text could do without it, but
 * reasoning and tool calls cannot. A replay is never tried, since it needs nothing of an engine.
 */
#include "admin/doctor/exam.h"
#include "grapevine/api/resumed_stream.h"
#include "grapevine/api/sample.h"

#include <inttypes.h>
#include <stdio.h>

#define PROMPT_WORDS 7u

static void next_api(struct gv_exam *exam)
{
    exam->stream.api += 1;
    gv_exam_check_streams(exam);
}

static void conclude(struct gv_exam *exam, bool works)
{
    const struct gv_report_api_check check = {gv_api_get(exam->stream.api)->name, works};
    GV_REPORT_APPEND(exam->shared->memory, &exam->result->continues, &check);
    next_api(exam);
}

/* Say what was wrong with a response that has arrived whole, and with status 200. */
static void describe_mismatch(const struct gv_exam *exam, const char *step,
                              char text[GV_EXAM_DETAIL_BYTES])
{
    const struct gv_inquiry *inquiry = &exam->stream.inquiry;
    bool is_proof = strcmp(step, "proof") == 0;
    if (is_proof && inquiry->proof.counted_tokens != inquiry->proof.expected_tokens) {
        (void)snprintf(text, GV_EXAM_DETAIL_BYTES,
                       "%s counted %" PRIu64 " tokens in the resumed prompt, but the first prompt "
                       "and the tokenized output have %" PRIu64,
                       exam->own.path, inquiry->proof.counted_tokens,
                       inquiry->proof.expected_tokens);
        return;
    }
    (void)snprintf(text, GV_EXAM_DETAIL_BYTES, "%s %s", exam->own.path,
                   is_proof                    ? GV_DETAIL_RESUMED_AS_OTHER
                   : strcmp(step, "send") == 0 ? GV_DETAIL_RESUMED_UNFIT
                                               : GV_DETAIL_NOTHING_TO_RESUME);
}

static void fail(struct gv_exam *exam, const char *step,
                 const struct gv_http_call_response *response)
{
    char answer[GV_EXAM_DETAIL_BYTES];
    char detail[GV_EXAM_DETAIL_BYTES];
    bool lacks_path = strstr(exam->own.path, "tokenize") != NULL && response->status >= 403 &&
                      response->status <= 405;
    if (response->status == 200 && response->cause == GV_CAUSE_NONE && !response->is_truncated) {
        describe_mismatch(exam, step, answer);
    } else {
        gv_exam_describe(&exam->own, response, answer);
    }
    (void)snprintf(detail, sizeof detail, "%s, at the step '%s': %.400s",
                   gv_api_get(exam->stream.api)->name, step, answer);
    gv_exam_report(exam, lacks_path ? GV_FINDING_NO_TOKENIZER : GV_FINDING_NOT_CONTINUED, NULL,
                   lacks_path ? answer : detail);
    conclude(exam, false);
}

/* A full SGLang refuses a stream with status 200 and an error event. That ends the exam. */
static bool has_error_event(struct gv_exam *exam, const struct gv_http_call_response *response)
{
    struct gv_slice rest = response->body;
    struct gv_slice bytes;
    struct gv_stream_event event;
    while (response->status == 200 && !exam->is_done && gv_sse_next(&rest, &bytes)) {
        if (gv_stream_event_read(gv_api_get(exam->stream.api)->stream, bytes, &event) &&
            (event.kind == GV_EVENT_ERROR || event.is_aborted)) {
            gv_exam_end(exam, GV_FINDING_UNTRIED, GV_DETAIL_STREAM_ABORTED);
        }
    }
    return exam->is_done;
}

/* ---- the second part ---- */

static void on_continued(struct gv_exam *exam, const struct gv_http_call_response *response)
{
    struct gv_exam_stream *stream = &exam->stream;
    struct gv_resumed_stream resumed = {.format = NULL};
    if (has_error_event(exam, response)) {
        return;
    }
    gv_buf_clear(&exam->body);
    bool fits =
        response->status == 200 &&
        gv_resumed_stream_init(&resumed, &stream->transcript, &stream->inquiry.plan) == GV_OK &&
        gv_resumed_stream_feed(&resumed, response->body, &exam->body) == GV_OK &&
        exam->body.len > 0;
    gv_resumed_stream_deinit(&resumed);
    if (fits) {
        conclude(exam, true);
    } else {
        fail(exam, "send", response);
    }
}

static void on_inquiry_answer(struct gv_exam *exam, const struct gv_http_call_response *response);

static void advance(struct gv_exam *exam)
{
    struct gv_question question;
    enum gv_inquiry_result result = gv_inquiry_next(&exam->stream.inquiry, &question, &exam->body);
    if (result == GV_INQUIRY_NONE) {
        conclude(exam, false); /* this kind of engine has no method for the API */
        return;
    }
    gv_exam_send(
        &exam->own, question.path != NULL ? question.path : gv_sample_path(exam->stream.api),
        gv_buf_slice(&exam->body), result == GV_INQUIRY_ASK ? on_inquiry_answer : on_continued);
}

static void on_inquiry_answer(struct gv_exam *exam, const struct gv_http_call_response *response)
{
    struct gv_exam_stream *stream = &exam->stream;
    const char *step = gv_inquiry_step_name(&stream->inquiry);
    if (has_error_event(exam, response)) {
        return;
    }
    bool has_method = gv_inquiry_take_answer(&stream->inquiry, response->status, response->body);
    if (stream->inquiry.has_ignored_ids) {
        /* The inquiry's fallback to a last message may pass here, and fail for real answers. */
        if (!stream->has_ignored_ids) {
            gv_exam_report(exam, GV_FINDING_IGNORES_IDS, &exam->engine->flags.prompt_ids, "");
        }
        stream->has_ignored_ids = true;
        conclude(exam, false);
    } else if (has_method) {
        advance(exam);
    } else {
        fail(exam, step, response);
    }
}

/* ---- the first part ---- */

/* Read `events` up to the first output that is not white space. false: there is none. */
static bool read_first_output(struct gv_transcript *transcript, struct gv_slice events)
{
    struct gv_slice event;
    struct gv_slice passed;
    while (gv_sse_next(&events, &event) && gv_transcript_add(transcript, event, &passed) &&
           gv_transcript_read(transcript)) {
        if (transcript->solid_bytes > 0 ||
            gv_json_trimmed_bytes(gv_buf_slice(&transcript->reasoning)) > 0) {
            gv_transcript_rewind(transcript);
            return true;
        }
    }
    return false;
}

static void begin_inquiry(struct gv_exam *exam)
{
    struct gv_exam_stream *stream = &exam->stream;
    struct gv_abilities abilities = gv_engine_abilities(exam->engine, true);
    unsigned tokens = gv_resume_methods_find(&stream->original, &stream->transcript, &abilities) &
                      GV_RESUME_BIT(GV_RESUME_TOKENS);
    gv_inquiry_init(&stream->inquiry, &stream->original, &stream->transcript, &abilities,
                    tokens != 0 ? tokens : GV_RESUME_BIT(GV_RESUME_TEXT));
    advance(exam);
}

static void on_stream(struct gv_exam *exam, const struct gv_http_call_response *response)
{
    struct gv_exam_stream *stream = &exam->stream;
    if (has_error_event(exam, response)) {
        return;
    }
    stream->is_open = true;
    gv_transcript_init(&stream->transcript, stream->api, GV_EXAM_BODY_BYTES);
    (void)gv_continued_body_init(&stream->original, stream->api, &exam->body, gv_slice_of(NULL, 0));
    if (response->status == 500) {
        fail(exam, "first part", response);
    } else if (response->status != 200) {
        next_api(exam); /* the engine does not serve this API */
    } else if (read_first_output(&stream->transcript, response->body)) {
        begin_inquiry(exam);
    } else if (stream->transcript.limit != GV_CUT_NONE) {
        conclude(exam, false); /* nodes cannot rewrite this engine's events */
    } else {
        char detail[80];
        (void)snprintf(detail, sizeof detail, "%s: the stream had no text to continue",
                       exam->own.path);
        gv_exam_report(exam, GV_FINDING_UNCERTAIN, NULL, detail);
        next_api(exam);
    }
}

/* Pairs are left out: they continue only by text, which depends on no flag. */
void gv_exam_check_streams(struct gv_exam *exam)
{
    const struct gv_config *config = exam->shared->node->config;
    struct gv_exam_stream *stream = &exam->stream;
    bool is_used = exam->own.worker->pool == GV_POOL_REGULAR &&
                   strcmp(config->stream_continuation, "on") == 0 && !config->disable_retries &&
                   config->retry_max > 1;
    gv_exam_close_stream(exam);
    while (stream->api < GV_API_COUNT && !gv_sample_exists(stream->api)) {
        stream->api += 1;
    }
    if (!is_used || stream->api == GV_API_COUNT) {
        gv_exam_next(exam);
    } else if (gv_exam_write_sample(exam, stream->api, PROMPT_WORDS, true)) {
        gv_exam_send(&exam->own, gv_sample_path(stream->api), gv_buf_slice(&exam->body), on_stream);
    }
}
