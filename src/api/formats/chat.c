/* chat.c - OpenAI's chat completions. */
#include "api/formats/openai.h"

static const struct gv_api_path paths[] = {{"/v1/chat/completions", POST, TEXT(openai)},
                                           {"/v1/chat/completions/batch", POST, TEXT(openai)},
                                           {"/chat/completions", POST, TEXT(openai)},
                                           {0}};

static const struct gv_api_field fields[] = {
    {GV_SLICE("messages"), GV_FIELD_MESSAGES},
    GV_OPENAI_FIELDS,
    {GV_SLICE("input_ids"), GV_FIELD_PROMPT},
    {GV_SLICE("reasoning_effort"), GV_FIELD_EFFORT},
    {GV_SLICE("reasoning"), GV_FIELD_REASONING},
    {GV_SLICE("chat_template"), GV_FIELD_TEMPLATE},
    {GV_SLICE("chat_template_kwargs"), GV_FIELD_TEMPLATE_ARGS},
    {GV_SLICE("documents"), GV_FIELD_DOCUMENTS},
    {GV_SLICE("tools"), GV_FIELD_TOOLS},
    {GV_SLICE("functions"), GV_FIELD_FUNCTIONS},
    {.field = GV_FIELD_NONE},
};

const struct gv_api_spec gv_api_chat = {
    .name = "chat",
    .operation = "chat",
    .id_prefix = "chatcmpl-",
    .is_prefix_added = true,
    .paths = paths,
    .fields = fields,
    .samples = GV_SAMPLES(N) | GV_SAMPLES(BEST_OF) | GV_SAMPLES(N_CMPL),
    .is_cached = true,
    .rank_api = GV_RANK_API_COMPLETIONS,
    .pair_use = GV_PAIR_USE_BOTH,
    .takes_kv_source = true,
    .takes_rid = true,
    .answer = &gv_openai_answer,
    .stream = &gv_chat_stream,
    .request = &gv_chat_request,
    .aborted = &gv_aborted_chat,
};
