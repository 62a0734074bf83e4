/* messages.c - Anthropic's messages. */
#include "api/formats/openai.h"

static const struct gv_api_path paths[] = {{"/v1/messages", POST}, {0}};

static const struct gv_api_field fields[] = {
    {GV_SLICE("messages"), GV_FIELD_MESSAGES},
    {GV_SLICE("stream"), GV_FIELD_STREAM},
    {GV_SLICE("system"), GV_FIELD_SYSTEM},
    {GV_SLICE("max_tokens"), GV_FIELD_MAX_TOKENS},
    {GV_SLICE("output_config"), GV_FIELD_REASONING},
    {GV_SLICE("chat_template_kwargs"), GV_FIELD_TEMPLATE_ARGS},
    {GV_SLICE("tools"), GV_FIELD_TOOLS},
    {.field = GV_FIELD_NONE},
};

const struct gv_api_spec gv_api_messages = {
    .name = "messages",
    .operation = "chat",
    .id_prefix = "msg_",
    .paths = paths,
    .fields = fields,
    .is_cached = true,
    .pair_use = GV_PAIR_USE_CONCURRENT,
    .usage = &gv_openai_usage,
};
