/*
 * infill.c - llama.cpp's completion of code between a prefix and a suffix.
 *
 * The engine's prompt has the other files, the prefix, "prompt" and the suffix, in this order.
 */
#include "api/formats/format.h"

static const struct gv_api_path paths[] = {{"/infill", POST | ANY_MODEL, TEXT(llamacpp)}, {0}};

static const struct gv_api_field fields[] = {
    {GV_SLICE("input_extra"), GV_FIELD_DOCUMENTS}, {GV_SLICE("input_prefix"), GV_FIELD_PREFIX},
    {GV_SLICE("prompt"), GV_FIELD_PROMPT},         {GV_SLICE("input_suffix"), GV_FIELD_SUFFIX},
    {GV_SLICE("stream"), GV_FIELD_STREAM},         {GV_SLICE("n"), GV_FIELD_SEQUENCES},
    {GV_SLICE("n_predict"), GV_FIELD_MAX_TOKENS},  {.field = GV_FIELD_NONE},
};

const struct gv_api_spec gv_api_infill = {
    .name = "infill",
    .operation = "text_completion",
    .id_prefix = "req-",
    .paths = paths,
    .fields = fields,
    .samples = GV_SAMPLES(N) | GV_SAMPLES(N_CMPL),
    .passes_other_methods = true, /* 0.7.0 forwards them, so clients may rely on it */
    .is_cached = true,
    .is_model_optional = true,
    .pair_use = GV_PAIR_USE_ONE,
};
