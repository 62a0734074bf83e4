/*
 * ollama.c - Ollama: many models, of which it loads those that requests name.
 *
 * It has neither /health nor metrics, so the load is what this cluster has in flight there. Its
 * `owned_by` is the namespace of a model. The context is set for each model when it is loaded, and
 * a longer prompt is cut, not refused. Closing the connection aborts a request.
 */
#include "grapevine/engines/engine.h"

#include "grapevine/base/text.h"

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

/* Names share a runner if they have the same files of weights, and the same options that take
 * effect in a load. The Modelfile of /api/show has all that, with its parameters in random order.
 */
static uint32_t read_runner(struct gv_slice body)
{
    static const char *const starts[] = {"FROM ",
                                         "ADAPTER ",
                                         "PARAMETER num_ctx ",
                                         "PARAMETER num_batch ",
                                         "PARAMETER num_gpu ",
                                         "PARAMETER main_gpu ",
                                         "PARAMETER use_mmap ",
                                         "PARAMETER num_thread "};
    json_t *json = gv_json_parse(body);
    const char *modelfile = json_string_value(json_object_get(json, "modelfile"));
    struct gv_slice rest = gv_slice_text(modelfile != NULL ? modelfile : "");
    bool has_weights = false;
    uint32_t sum = 0;
    while (rest.len > 0) {
        struct gv_slice line = gv_text_take_line(&rest);
        for (size_t i = 0; i < sizeof starts / sizeof starts[0]; i++) {
            if (line.len > strlen(starts[i]) && gv_slice_starts_with(line, starts[i])) {
                sum += gv_model_hash(line);
                has_weights = has_weights || i == 0;
            }
        }
    }
    json_decref(json);
    return has_weights ? sum : 0;
}

static const struct gv_engine_question questions[] = {
    {NULL, GV_ENGINE_ALWAYS, NULL},
};

static const struct gv_engine_sign signs[] = {{"server busy", GV_SIGN_FULL}, {}};

const struct gv_engine gv_engine_ollama = {
    .name = "ollama",
    .owned_by = {"library"},
    .questions = questions,
    .signs = signs,
    .read_residency = read_residency,
    .residency_path = "/api/ps",
    .read_runner = read_runner,
    .default_tag = ":latest",
    .loads_on_demand = true,
    .ignores_n = true,
    .checks_model_name = true,
    .lists_all_models = true,
    .has_model_lists = true,
    .has_no_default_limit = true,
    .stores_nothing = true,
    .takes_stream_options = true,
};
