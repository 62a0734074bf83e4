/*
 * openai.c - an engine of which nothing is known but that it speaks OpenAI's API.
 *
 * Only its start time may be found, among its metrics. It does not report its load, so the
 * load is what this cluster has in flight there.
 */
#include "grapevine/engines/engine.h"

static const struct gv_engine_question questions[] = {
    {"/info", GV_ENGINE_FOR_MODELS, gv_tei_read_info}, /* it may have failed in the first check */
    {"/metrics", GV_ENGINE_FOR_RUN, gv_engine_read_metrics},
    {NULL, GV_ENGINE_ALWAYS, NULL},
};

const struct gv_engine gv_engine_openai = {.name = "openai", .questions = questions};
