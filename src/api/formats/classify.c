/* classify.c - the classification of a text. */
#include "api/formats/format.h"

static const struct gv_api_path paths[] = {{"/v1/classify", POST, PROMPT(openai)}, {0}};

static const struct gv_api_field fields[] = {
    {GV_SLICE("input"), GV_FIELD_PROMPT},
    {GV_SLICE("text"), GV_FIELD_PROMPT},
    {GV_SLICE("input_ids"), GV_FIELD_PROMPT},
    {GV_SLICE("messages"), GV_FIELD_MORE},
    {.field = GV_FIELD_NONE},
};

const struct gv_api_spec gv_api_classify = {
    .name = "classify",
    .id_prefix = "req-",
    .paths = paths,
    .fields = fields,
    .takes_rid = true,
    .alternate_engine = "vllm",
    .alternate_path = "/classify",
};
