/* aborted_answer.c - see aborted_answer.h. The forms are those of SGLang 1.0 and vLLM 0.32. */
#include "grapevine/api/aborted_answer.h"

#include "api/formats/format.h"
#include "grapevine/http/escape.h"
#include "grapevine/http/splice.h"

#define USAGE "\"usage\":{\"prompt_tokens\":0,\"completion_tokens\":0,\"total_tokens\":0}"

/* The arrays have the text for a whole response, and that for an event of a stream. */
struct gv_abort_format {
    enum gv_err (*write)(const struct gv_abort_format *format,
                         const struct gv_aborted_request *request, struct gv_buf *out);
    const char *id_name;
    const char *kind[2];   /* the member that names the kind of object */
    const char *output[2]; /* the member of a choice that has its empty output */
};

/* The first error is kept, and nothing is appended after it. */
struct writer {
    struct gv_buf *out;
    enum gv_err err;
};

static void put(struct writer *writer, const char *text)
{
    writer->err = writer->err == GV_OK ? gv_buf_append_text(writer->out, text) : writer->err;
}

static void put_number(struct writer *writer, uint64_t number)
{
    if (writer->err == GV_OK) {
        writer->err = gv_buf_append_format(writer->out, "%llu", (unsigned long long)number);
    }
}

static void put_string(struct writer *writer, struct gv_slice text)
{
    put(writer, "\"");
    writer->err = writer->err == GV_OK ? gv_escape_append(writer->out, text) : writer->err;
    put(writer, "\"");
}

static uint32_t count_answers(const struct gv_prompt *prompt)
{
    return prompt->size.answer_count > 0 ? prompt->size.answer_count : 1;
}

/* ---- APIs with "choices" ---- */

/* Write an object up to the bracket that opens its choices. */
static void open_object(struct writer *writer, const struct gv_abort_format *format,
                        const struct gv_aborted_request *request)
{
    put(writer, request->prompt->stream ? "data: {" : "{");
    put(writer, format->id_name);
    put_string(writer, request->id);
    put(writer, ",");
    put(writer, format->kind[request->prompt->stream]);
    put(writer, ",\"created\":");
    put_number(writer, request->created_s);
    put(writer, ",\"model\":");
    put_string(writer, request->model);
    put(writer, ",\"choices\":[");
}

static enum gv_err write_choices(const struct gv_abort_format *format,
                                 const struct gv_aborted_request *request, struct gv_buf *out)
{
    const struct gv_prompt *prompt = request->prompt;
    struct writer writer = {out, GV_OK};
    open_object(&writer, format, request);
    for (uint32_t i = 0; i < count_answers(prompt) && writer.err == GV_OK; i++) {
        put(&writer, i > 0 ? ",{\"index\":" : "{\"index\":");
        put_number(&writer, i);
        put(&writer, ",");
        put(&writer, format->output[prompt->stream]);
        put(&writer, ",\"logprobs\":null,\"finish_reason\":\"abort\"}");
    }
    if (!prompt->stream) {
        put(&writer, "]," USAGE "}");
        return writer.err;
    }
    put(&writer, "]}\n\n");
    if (prompt->usage_request >= GV_ASKS_USAGE_LOOSELY) {
        open_object(&writer, format, request);
        put(&writer, "]," USAGE "}\n\n");
    }
    put(&writer, "data: [DONE]\n\n");
    return writer.err;
}

const struct gv_abort_format gv_aborted_chat = {
    .write = write_choices,
    .id_name = "\"id\":",
    .kind = {"\"object\":\"chat.completion\"", "\"object\":\"chat.completion.chunk\""},
    .output = {"\"message\":{\"role\":\"assistant\",\"content\":\"\"}",
               "\"delta\":{\"role\":\"assistant\",\"content\":\"\"}"},
};

const struct gv_abort_format gv_aborted_completions = {
    .write = write_choices,
    .id_name = "\"id\":",
    .kind = {"\"object\":\"text_completion\"", "\"object\":\"text_completion\""},
    .output = {"\"text\":\"\"", "\"text\":\"\""},
};

const struct gv_abort_format gv_aborted_tokens = {
    .write = write_choices,
    .id_name = "\"request_id\":",
    .kind = {"\"output_mode\":\"tokens\"", "\"output_mode\":\"tokens\""},
    .output = {"\"token_ids\":[]", "\"token_ids\":[]"},
};

/* ---- SGLang's /generate ---- */

/* `rid` is raw JSON, which is the answer's id if it is a string. */
static void put_generated(struct writer *writer, const struct gv_aborted_request *request,
                          struct gv_slice rid)
{
    put(writer, "\"text\":\"\",\"output_ids\":[],\"meta_info\":{\"id\":");
    if (rid.len == 0 || rid.data[0] != '"') {
        put_string(writer, request->id);
    } else if (writer->err == GV_OK) {
        writer->err = gv_buf_append(writer->out, rid);
    }
    put(writer, ",\"finish_reason\":{\"type\":\"abort\",\"message\":\"Abort in waiting queue\"},"
                "\"prompt_tokens\":0,\"completion_tokens\":0,\"cached_tokens\":0");
    if (request->prompt->logprobs) {
        put(writer, ",\"input_token_logprobs\":[],\"output_token_logprobs\":[],"
                    "\"output_token_logprobs_length\":0");
    }
    put(writer, "}}");
}

/* Several answers are an array, or in a stream an event each. */
static enum gv_err write_generated(const struct gv_abort_format *format,
                                   const struct gv_aborted_request *request, struct gv_buf *out)
{
    (void)format;
    const struct gv_prompt *prompt = request->prompt;
    struct writer writer = {out, GV_OK};
    bool are_several = prompt->batch_size > 0 || count_answers(prompt) > 1;
    struct gv_slice rids = request->rid;
    struct gv_slice rid = request->rid;
    bool has_list = rids.len > 0 && rids.data[0] == '[';
    put(&writer, are_several && !prompt->stream ? "[" : "");
    for (uint32_t i = 0; i < count_answers(prompt) && writer.err == GV_OK; i++) {
        if (has_list && !gv_splice_next(&rids, &rid)) {
            has_list = false;
            rid.len = 0;
        }
        put(&writer, prompt->stream ? "data: {" : i > 0 ? ",{" : "{");
        if (are_several && prompt->stream) {
            put(&writer, "\"index\":");
            put_number(&writer, i);
            put(&writer, ",");
        }
        put_generated(&writer, request, rid);
        put(&writer, prompt->stream ? "\n\n" : "");
    }
    put(&writer, prompt->stream ? "data: [DONE]\n\n" : are_several ? "]" : "");
    return writer.err;
}

const struct gv_abort_format gv_aborted_generate = {.write = write_generated};

enum gv_err gv_aborted_answer_write(const struct gv_abort_format *format,
                                    const struct gv_aborted_request *request, struct gv_buf *out)
{
    return format->write(format, request, out);
}
