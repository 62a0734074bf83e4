/*
 * trtllm.c - TensorRT-LLM (trtllm-serve): its models, and nothing else.
 *
 * Its /metrics takes statistics out of a queue: each answer holds those since the one before, so a
 * request of the router would take them from whoever monitors the engine. It is never asked. The
 * load is what this cluster has in flight there. Closing the connection aborts a request.
 */
#include "grapevine/engines/admin_call.h"
#include "grapevine/engines/engine.h"

static const struct gv_engine_question questions[] = {
    {NULL, GV_ENGINE_ALWAYS, NULL},
};

static const struct gv_admin_call admin_calls[] = {
    {"/release_memory", .effects = {.empties_cache = true}},
    {"/update_weights", .effects = {.empties_cache = true}},
    {},
};

const struct gv_engine gv_engine_trtllm = {
    .name = "trtllm",
    .owned_by = {"tensorrt_llm"},
    .questions = questions,
    .admin_calls = admin_calls,
    .salted_api = "chat",
    .more_samples = GV_SAMPLES(BEST_OF),
};
