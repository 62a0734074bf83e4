/*
 * fuzz_inquiry.c - the questions to a worker that continues an answer. The input is a digit for the
 * API and the engine, a request, the events of the first worker, and the answers of the second,
 * with '|' between them. Whatever those are, the questions end, and each body is valid JSON.
 */
#include "driver.h"
#include "grapevine/api/inquiry.h"

#define MAX_BYTES ((size_t)1 << 24)

/* An answer that begins with '!' has the status 400. */
static void ask(struct gv_inquiry *inquiry, struct gv_slice answers, struct gv_buf *body)
{
    struct gv_question question;
    enum gv_inquiry_result result;
    for (unsigned count = 0;
         (result = gv_inquiry_next(inquiry, &question, body)) != GV_INQUIRY_NONE; count++) {
        GV_ASSERT(gv_splice_error(gv_buf_slice(body)) == SIZE_MAX);
        if (result == GV_INQUIRY_SEND) {
            return;
        }
        GV_ASSERT(count < GV_INQUIRY_QUESTIONS_MAX);
        struct gv_slice answer = next_part(&answers);
        size_t skipped = gv_slice_starts_with(answer, "!") ? 1 : 0;
        (void)gv_inquiry_take_answer(inquiry, skipped > 0 ? 400 : 200,
                                     gv_slice_of(answer.data + skipped, answer.len - skipped));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const enum gv_api apis[] = {GV_API_CHAT, GV_API_MESSAGES, GV_API_RESPONSES};
    if (size == 0) {
        return 0;
    }
    bool is_vllm = data[0] % 6 < 3;
    const struct gv_abilities abilities = {.tokenize_member = "prompt",
                                           .template_path = is_vllm ? NULL : "/apply-template",
                                           .answers_alone = true,
                                           .continues_chat = true,
                                           .takes_prompt_ids = is_vllm,
                                           .takes_raw_answer = !is_vllm,
                                           .reveals_store = true};
    struct gv_slice rest = gv_slice_of(data + 1, size - 1);
    struct gv_slice passed;
    struct gv_buf body;
    struct gv_continued_body continued;
    struct gv_transcript transcript;
    struct gv_inquiry inquiry;
    gv_buf_init(&body, GV_MEM_BUFFER, MAX_BYTES);
    gv_transcript_init(&transcript, apis[data[0] % 3], MAX_BYTES);
    transcript.held_bytes_max = MAX_BYTES;
    GV_ASSERT(gv_buf_append(&body, next_part(&rest)) == GV_OK);
    (void)gv_continued_body_init(&continued, transcript.api, &body, gv_slice_of(NULL, 0));
    if (gv_transcript_add(&transcript, next_part(&rest), &passed)) {
        gv_transcript_rewind(&transcript);
    }
    if (transcript.limit == GV_CUT_NONE) {
        gv_inquiry_init(&inquiry, &continued, &transcript, &abilities, GV_RESUME_ALL);
        ask(&inquiry, rest, &body);
        gv_inquiry_deinit(&inquiry);
    }
    gv_continued_body_deinit(&continued);
    gv_transcript_deinit(&transcript);
    gv_buf_deinit(&body);
    return 0;
}
