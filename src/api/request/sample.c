/* sample.c - see sample.h. */
#include "grapevine/api/sample.h"

#include "grapevine/api/route.h"

#define USER_MESSAGE "\"messages\":[{\"role\":\"user\",\"content\":"

static const struct {
    const char *before_prompt;
    const char *before_limit;
    const char *end;
} forms[GV_API_COUNT] = {
    [GV_API_CHAT] = {USER_MESSAGE, "}],\"max_tokens\":", "}"},
    [GV_API_COMPLETIONS] = {"\"prompt\":", ",\"max_tokens\":", "}"},
    [GV_API_GENERATE] = {"\"text\":", ",\"sampling_params\":{\"max_new_tokens\":", "}}"},
    [GV_API_RESPONSES] = {"\"input\":", ",\"store\":false,\"max_output_tokens\":", "}"},
    [GV_API_MESSAGES] = {USER_MESSAGE, "}],\"max_tokens\":", "}"},
};

const struct gv_fixed_sample gv_sample_completion = {
    "/v1/completions", "{\"prompt\":\"Hi\",\"max_tokens\":1,\"temperature\":0}"};
const struct gv_fixed_sample gv_sample_response = {
    "/v1/responses", "{\"input\":\"Hi\",\"max_output_tokens\":1,\"store\":false}"};
const struct gv_fixed_sample gv_sample_message = {
    "/v1/messages", "{\"messages\":[{\"role\":\"user\",\"content\":\"Hi\"}],\"max_tokens\":1}"};
const struct gv_fixed_sample gv_sample_generate = {
    "/generate", "{\"input_ids\":[1],\"sampling_params\":{\"max_new_tokens\":1}}"};
const struct gv_fixed_sample gv_sample_embedding = {"/v1/embeddings", "{\"input\":\"Hi\"}"};
const struct gv_fixed_sample gv_sample_pooling = {"/pooling", "{\"input\":\"Hi\"}"};

bool gv_sample_exists(enum gv_api api)
{
    return forms[api].end != NULL;
}

const char *gv_sample_path(enum gv_api api)
{
    return gv_api_get(api)->paths[0].path;
}

enum gv_err gv_sample_write(enum gv_api api, const struct gv_sample *sample, struct gv_buf *out)
{
    GV_ASSERT(gv_sample_exists(api));
    return gv_buf_append_format(
        out, "{\"model\":%s,\"stream\":%s,%s\"%.*s\"%s%u,\"temperature\":0%s", sample->model,
        sample->is_stream ? "true" : "false", forms[api].before_prompt, (int)sample->prompt.len,
        (const char *)sample->prompt.data, forms[api].before_limit, (unsigned)sample->output_tokens,
        forms[api].end);
}
