/* responses.c - OpenAI's responses, which an engine stores for later requests. */
#include "api/formats/openai.h"

static const struct gv_api_path paths[] = {{"/v1/responses", POST}, {"/responses", POST}, {0}};

static const struct gv_api_field fields[] = {
    {GV_SLICE("input"), GV_FIELD_INPUT},
    {GV_SLICE("stream"), GV_FIELD_STREAM},
    {GV_SLICE("instructions"), GV_FIELD_SYSTEM},
    {GV_SLICE("previous_response_id"), GV_FIELD_PREVIOUS},
    {GV_SLICE("max_output_tokens"), GV_FIELD_MAX_TOKENS},
    {GV_SLICE("extra_key"), GV_FIELD_EXTRA_KEY},
    {GV_SLICE("reasoning"), GV_FIELD_REASONING},
    {GV_SLICE("chat_template_kwargs"), GV_FIELD_TEMPLATE_ARGS},
    {GV_SLICE("tools"), GV_FIELD_TOOLS},
    {.field = GV_FIELD_NONE},
};

const struct gv_api_spec gv_api_responses = {
    .name = "responses",
    .operation = "chat",
    .id_prefix = "resp-",
    .paths = paths,
    .fields = fields,
    .is_cached = true,
    .pair_use = GV_PAIR_USE_CONCURRENT,
    .usage = &gv_openai_usage,
    .collection = "/v1/responses",
};
