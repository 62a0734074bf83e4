/*
 * ollama.c - Ollama's own chats and completions, which SGLang serves too.
 *
 * A response is streamed unless the request says otherwise, as one line of JSON for each event.
 */
#include "api/formats/format.h"

static const struct gv_api_path paths[] = {
    {"/api/chat", POST, TEXT(ollama)}, {"/api/generate", POST, TEXT(ollama)}, {0}};

static const struct gv_api_field fields[] = {
    {GV_SLICE("messages"), GV_FIELD_MESSAGES}, {GV_SLICE("stream"), GV_FIELD_STREAM},
    {GV_SLICE("options"), GV_FIELD_SAMPLING},  {GV_SLICE("tools"), GV_FIELD_TOOLS},
    {GV_SLICE("think"), GV_FIELD_THINKING},    {GV_SLICE("template"), GV_FIELD_TEMPLATE},
    {GV_SLICE("system"), GV_FIELD_SYSTEM},     {GV_SLICE("prompt"), GV_FIELD_PROMPT},
    {GV_SLICE("suffix"), GV_FIELD_SUFFIX},     {GV_SLICE("images"), GV_FIELD_MORE},
    {GV_SLICE("context"), GV_FIELD_MORE},      {.field = GV_FIELD_NONE},
};

const struct gv_api_spec gv_api_ollama = {
    .name = "other", /* the label under which users' queries find these paths */
    .id_prefix = "req-",
    .paths = paths,
    .fields = fields,
    .passes_other_methods = true, /* 0.7.0 forwards them, so clients may rely on it */
    .is_cached = true,
    .is_model_optional = true,
    .streams_by_default = true,
    .pair_use = GV_PAIR_USE_ONE,
};
