/* tokens.c - vLLM's generation from token ids, which reinforcement learning uses. */
#include "api/formats/format.h"

static const struct gv_api_path paths[] = {{"/inference/v1/generate", POST, TEXT(openai)}, {0}};

static const struct gv_api_field fields[] = {
    {GV_SLICE("token_ids"), GV_FIELD_PROMPT},
    {GV_SLICE("sampling_params"), GV_FIELD_SAMPLING},
    {GV_SLICE("stream"), GV_FIELD_STREAM},
    {GV_SLICE("stream_options"), GV_FIELD_STREAM_OPTIONS},
    {GV_SLICE("features"), GV_FIELD_IMAGES},
    {GV_SLICE("content_parts"), GV_FIELD_VIDEO}, /* any media; used instead of "features" */
    {.field = GV_FIELD_NONE},
};

const struct gv_api_spec gv_api_tokens = {
    .name = "tokens",
    .operation = "text_completion",
    .id_prefix = "req-",
    .paths = paths,
    .fields = fields,
    .samples = GV_SAMPLES(NESTED_N),
    .passes_other_methods = true, /* 0.7.0 forwards them, so clients may rely on it */
    .is_cached = true,
    .rank_api = GV_RANK_API_COMPLETIONS,
    .is_model_optional = true,
    .pair_use = GV_PAIR_USE_BOTH,
    .takes_kv_source = true,
    .aborted = &gv_aborted_tokens,
};
