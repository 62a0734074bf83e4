/*
 * tei.c - Hugging Face's Text Embeddings Inference (TEI): one model for embeddings, reranking or
 * classification.
 *
 * It has no /v1/models, and ignores the model that a request names. Only /info tells engines of
 * different models apart. The load is what this cluster has in flight there.
 */
#include "grapevine/engines/engine.h"

/* Text Generation Inference has a similar /info, but without "model_type". */
bool gv_tei_read_info(struct gv_engine_info *info, struct gv_slice body)
{
    json_t *json = gv_json_parse(body);
    const char *id = json_string_value(json_object_get(json, "model_id"));
    const char *served = json_string_value(json_object_get(json, "served_model_name"));
    bool is_understood = id != NULL && json_object_get(json, "model_type") != NULL;
    if (is_understood) {
        gv_engine_info_set_runtime(info, gv_engine_tei.name);
        gv_engine_info_add_model(info, served != NULL ? served : id);
        info->prompt_max_tokens = gv_json_context(json, "max_input_length");
    }
    json_decref(json);
    return is_understood;
}

static const struct gv_engine_question questions[] = {
    {"/info", GV_ENGINE_ALWAYS, gv_tei_read_info},
    {NULL, GV_ENGINE_ALWAYS, NULL},
};

const struct gv_engine gv_engine_tei = {
    .name = "tei",
    .questions = questions,
    .model_question = &questions[0],
    .ignores_model_name = true,
    .stores_nothing = true,
};
