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

bool gv_sample_exists(enum gv_api api)
{
    return forms[api].end != NULL;
}

enum gv_api gv_sample_plain_api(void)
{
    return GV_API_COMPLETIONS;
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
