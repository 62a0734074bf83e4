/*
 * ollama.c - Ollama: many models, of which it loads those that requests name.
 *
 * It has neither /health nor metrics, so the load is what this cluster has in flight there. Its
 * `owned_by` is the namespace of a model. The context is set for each model when it is loaded, and
 * a longer prompt is cut, not refused. Closing the connection aborts a request.
 */
#include "grapevine/engines/engine.h"

bool gv_ollama_read_version(struct gv_engine_info *info, struct gv_slice body)
{
    return gv_engine_info_read_version(info, body, "ollama");
}

static const struct gv_engine_question questions[] = {
    {NULL, GV_ENGINE_ALWAYS, NULL},
};

const struct gv_engine gv_engine_ollama = {
    .name = "ollama",
    .owned_by = {"library"},
    .questions = questions,
    .default_tag = ":latest",
    .loads_on_demand = true,
    .lists_all_models = true,
    .has_model_lists = true,
    .has_no_default_limit = true,
    .stores_nothing = true,
    .takes_stream_options = true,
};
