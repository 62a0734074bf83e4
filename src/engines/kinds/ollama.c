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

/* How many models fit depends on their sizes, and is not reported. */
static bool read_residency(struct gv_slice body, struct gv_residency_report *report)
{
    json_t *json = gv_json_parse(body);
    const json_t *models = json_object_get(json, "models");
    bool is_understood = json_is_array(models);
    for (size_t i = 0; i < json_array_size(models); i++) {
        const char *name = json_string_value(json_object_get(json_array_get(models, i), "name"));
        if (name != NULL) {
            gv_model_set_add(&report->loaded, gv_model_hash(gv_slice_text(name)));
        }
    }
    report->is_complete = report->loaded.count == json_array_size(models);
    json_decref(json);
    return is_understood;
}

static const struct gv_engine_question questions[] = {
    {NULL, GV_ENGINE_ALWAYS, NULL},
};

const struct gv_engine gv_engine_ollama = {
    .name = "ollama",
    .owned_by = {"library"},
    .questions = questions,
    .read_residency = read_residency,
    .residency_path = "/api/ps",
    .default_tag = ":latest",
    .loads_on_demand = true,
    .ignores_n = true,
    .lists_all_models = true,
    .has_model_lists = true,
    .has_no_default_limit = true,
    .stores_nothing = true,
    .takes_stream_options = true,
};
