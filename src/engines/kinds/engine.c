/* engine.c - see engine.h: the table of kinds, and how a kind is identified. */
#include "grapevine/engines/engine.h"

#include "engines/kinds/scrape.h"
#include "grapevine/api/resume_methods.h"
#include "grapevine/base/text.h"
#include "grapevine/http/escape.h"
#include <stdio.h>
#include <string.h>

#define ENGINE_ROW(name) &gv_engine_##name,
static const struct gv_engine *const rows[] = {GV_ENGINE_LIST(ENGINE_ROW)};
#undef ENGINE_ROW

#define ROW_COUNT (sizeof rows / sizeof rows[0])

/* In an order that asks each engine as few questions as possible. A kind that `owned_by` or its
 * metrics identify needs no question here. */
static const struct gv_engine_question unknown_questions[] = {
    {"/server_info", GV_ENGINE_ALWAYS, gv_sglang_read_server_info},
    {"/get_server_info", GV_ENGINE_UNLESS_UNDERSTOOD, gv_sglang_read_server_info},
    {"/version", GV_ENGINE_FOR_RUNTIME, gv_vllm_read_version},
    {"/api/version", GV_ENGINE_FOR_RUNTIME, gv_ollama_read_version},
    {"/info", GV_ENGINE_FOR_MODELS, gv_tei_read_info},
    {"/model_info", GV_ENGINE_FOR_MODELS, gv_sglang_read_model_info},
    {"/get_model_info", GV_ENGINE_FOR_MODELS, gv_sglang_read_model_info},
    {"/metrics", GV_ENGINE_FOR_RUN, gv_engine_read_metrics},
    {"/v1/models/{model}/ready", GV_ENGINE_FOR_RANK_COUNT, gv_dynamo_read_namespaces},
    {"/health", GV_ENGINE_FOR_RANK_COUNT, gv_dynamo_read_health},
    {NULL, GV_ENGINE_ALWAYS, NULL},
};

static const struct gv_engine unknown = {
    .name = "", .questions = unknown_questions, .slow_paths = {"/server_info", "/get_server_info"}};

const struct gv_engine_question gv_engine_other_probe = {"/api/version", GV_ENGINE_ALWAYS,
                                                         gv_ollama_read_version};

const struct gv_engine *gv_engine_find(const char *runtime)
{
    for (size_t i = 0; i < ROW_COUNT; i++) {
        if (strcmp(rows[i]->name, runtime) == 0) {
            return rows[i];
        }
    }
    return &unknown;
}

enum gv_sign gv_engines_read_sign(struct gv_slice text)
{
    for (size_t i = 0; i < ROW_COUNT; i++) {
        for (const struct gv_engine_sign *at = rows[i]->signs; at != NULL && at->words != NULL;
             at++) {
            if (gv_escape_find(text, at->words) != NULL) {
                return at->sign;
            }
        }
    }
    return GV_SIGN_NONE;
}

/* A prefill/decode pair cannot continue from token ids, because each question of that method would
 * need both of its workers. */
struct gv_abilities gv_engine_abilities(const struct gv_engine *engine, bool is_alone)
{
    return (struct gv_abilities){
        .tokenize_member = engine->tokenize_member,
        .template_path = engine->template_path,
        .answers_alone = is_alone,
        .continues_chat = engine->continues_chat,
        .continues_reasoning = engine->continues_reasoning,
        .takes_prompt_ids = is_alone && engine->takes_prompt_ids,
        .takes_raw_answer = engine->takes_raw_answer,
        .stores_nothing = engine->stores_nothing,
        .reveals_store = engine->reveals_store,
    };
}

unsigned gv_engines_honored_samples(const struct gv_registry_view *view, struct gv_slice model)
{
    unsigned honored = ~0u;
    for (uint32_t i = 0; i < view->count; i++) {
        if (model.len == 0 || gv_worker_serves(&view->workers[i], model)) {
            const struct gv_engine *engine = gv_engine_find(view->workers[i].runtime);
            honored &= engine->ignores_n ? 0 : GV_SAMPLES(N) | engine->more_samples;
        }
    }
    return honored != ~0u ? honored : GV_SAMPLES(N) | GV_SAMPLES(NESTED_N);
}

bool gv_engines_may_ignore_names(const struct gv_registry_view *view)
{
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        if (worker->model_count > 0 && !gv_engine_find(worker->runtime)->checks_model_name) {
            return true;
        }
    }
    return false;
}

const char *gv_engines_find_main_model(const struct gv_registry_view *view)
{
    const char *model = NULL;
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        if (worker->model_count == 0 || worker->state == GV_WORKER_DRAINING ||
            gv_engine_find(worker->runtime)->model_question != NULL) {
            continue;
        }
        if (model != NULL && strcmp(model, worker->models[0]) != 0) {
            return NULL;
        }
        model = worker->models[0];
    }
    return model;
}

static bool is_name_of(const char *listed, struct gv_slice name, const char *tag)
{
    struct gv_slice whole = gv_slice_text(listed);
    return whole.len >= name.len && gv_slice_equal_nocase(gv_slice_of(listed, name.len), name) &&
           (whole.len == name.len || strcmp(listed + name.len, tag) == 0);
}

const char *gv_engines_find_listed_name(const struct gv_registry_view *view, struct gv_slice name)
{
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        const char *tag =
            worker->model_count > 0 ? gv_engine_find(worker->runtime)->default_tag : NULL;
        for (uint32_t m = 0; tag != NULL && m < worker->model_count; m++) {
            if (is_name_of(worker->models[m], name, tag)) {
                return worker->models[m];
            }
        }
    }
    return NULL;
}

bool gv_engine_is_odd_path(struct gv_slice name)
{
    bool is_odd =
        name.len >= GV_WORKER_MODEL_MAX || (name.len > 0 && name.data[name.len - 1] == '/');
    while (name.len > 0 && !is_odd) {
        struct gv_slice segment = gv_text_take_until(&name, '/');
        is_odd = segment.len == 0 || gv_slice_is(segment, ".") || gv_slice_is(segment, "..");
    }
    return is_odd;
}

const struct gv_engine_question *gv_engine_sleep_question(const struct gv_engine *engine)
{
    for (const struct gv_engine_question *at = engine->questions;
         engine->sleep_path != NULL && at->path != NULL; at++) {
        if (strcmp(at->path, engine->sleep_path) == 0) {
            return at;
        }
    }
    return NULL;
}

bool gv_engine_question_path(const struct gv_engine_question *question,
                             const struct gv_engine_info *info, char path[GV_ENGINE_PATH_BYTES])
{
    static const char mark[] = "{model}";
    static const char plain[] =
        "-._~0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
    const char *place = strstr(question->path, mark);
    if (place == NULL) {
        return gv_slice_copy_text(gv_slice_text(question->path), path, GV_ENGINE_PATH_BYTES);
    }
    if (info->model_count != 1) {
        return false;
    }
    char name[3 * GV_WORKER_MODEL_MAX + 1] = "";
    size_t len = 0;
    for (const char *at = info->models[0]; *at != '\0'; at++) {
        if (strchr(plain, *at) != NULL) {
            name[len++] = *at;
        } else {
            len += (size_t)snprintf(name + len, sizeof name - len, "%%%02X", (unsigned char)*at);
        }
    }
    return snprintf(path, GV_ENGINE_PATH_BYTES, "%.*s%s%s", (int)(place - question->path),
                    question->path, name, place + strlen(mark)) < GV_ENGINE_PATH_BYTES;
}

bool gv_engine_is_slow(const struct gv_engine *engine, const struct gv_engine_question *question)
{
    for (size_t i = 0; i < GV_ENGINE_SLOW_MAX && engine->slow_paths[i] != NULL; i++) {
        if (strcmp(engine->slow_paths[i], question->path) == 0) {
            return true;
        }
    }
    return false;
}

static void identify_by_owner(struct gv_engine_info *info, const char *owner)
{
    for (size_t i = 0; i < ROW_COUNT && owner != NULL; i++) {
        const char *const *names = rows[i]->owned_by;
        for (size_t j = 0; j < GV_ENGINE_OWNERS_MAX && names[j] != NULL; j++) {
            if (strcmp(names[j], owner) == 0) {
                gv_engine_info_set_runtime(info, rows[i]->name);
            }
        }
    }
}

/* Return the larger of `tokens` and the context length in an entry of /v1/models. Entries of LoRA
 * adapters have no context length. */
static uint32_t longer_context(uint32_t tokens, const json_t *entry)
{
    static const char *const names[] = {"max_model_len", "context_window"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        uint32_t own = gv_json_context(entry, names[i]);
        tokens = own > tokens ? own : tokens;
    }
    return tokens;
}

/* llama.cpp lists the names of --alias beside the id, which is one of them. */
static void add_names(struct gv_engine_info *info, const json_t *entry)
{
    const json_t *aliases = json_object_get(entry, "aliases");
    bool is_first = info->model_count == 0;
    const char *id = json_string_value(json_object_get(entry, "id"));
    gv_engine_info_add_model(info, id);
    for (size_t i = 0; i < json_array_size(aliases); i++) {
        const char *alias = json_string_value(json_array_get(aliases, i));
        uint32_t before = info->model_count;
        gv_engine_info_add_model(info, alias);
        if (id != NULL && info->model_count > before) {
            gv_model_synonyms_add(&info->synonyms, gv_model_hash(gv_slice_text(alias)),
                                  gv_model_hash(gv_slice_text(id)));
        }
    }
    if (is_first && info->model_count > 0) {
        info->alias_count = info->model_count - 1;
    }
}

static void classify(struct gv_engine_info *info, const json_t *entry)
{
    const char *name = json_string_value(json_object_get(entry, "id"));
    info->swaps_models |=
        json_is_string(json_object_get(json_object_get(entry, "status"), "value"));
    if (json_is_string(json_object_get(entry, "parent"))) {
        info->has_lora = true;
        info->adapter_count += 1;
        bool is_last = name != NULL && info->model_count > 0 &&
                       strcmp(info->models[info->model_count - 1], name) == 0;
        if (info->first_adapter == 0 && is_last) {
            info->first_adapter = info->model_count;
        }
    } else if (name != NULL) {
        info->first_adapter = 0;
        gv_model_set_add(&info->base_models, gv_model_hash(gv_slice_text(name)));
    }
}

struct gv_residency_setup gv_engine_residency(const struct gv_engine *engine,
                                              const struct gv_engine_info *info)
{
    struct gv_residency_setup setup = {.model_count = info->adapter_count + engine->base_takes_slot,
                                       .slots = info->adapter_slots};
    if (gv_engine_swaps_models(engine, info)) {
        uint32_t synonym_count = info->synonyms.names.count;
        setup = (struct gv_residency_setup){.model_count = info->model_count > synonym_count
                                                               ? info->model_count - synonym_count
                                                               : 0,
                                            .slots = info->swaps_models ? info->adapter_slots : 0,
                                            .shows_evictions = true,
                                            .synonyms = info->synonyms};
    } else if (!engine->base_takes_slot) {
        setup.base = info->base_models;
    }
    return setup;
}

bool gv_engine_read_models(struct gv_engine_info *info, struct gv_slice body)
{
    json_t *json = gv_json_parse(body);
    json_t *data = json_object_get(json, "data");
    /* Ollama writes null for an empty list. */
    bool is_understood = json_is_array(data) || json_is_null(data);
    uint32_t context_tokens = 0;
    size_t i;
    json_t *item;
    info->swaps_models = info->swaps_models && !is_understood;
    json_array_foreach(data, i, item)
    {
        add_names(info, item);
        classify(info, item);
        identify_by_owner(info, json_string_value(json_object_get(item, "owned_by")));
        context_tokens = longer_context(context_tokens, item);
    }
    if (is_understood) {
        info->context_tokens = context_tokens;
    }
    json_decref(json);
    return is_understood;
}

/* The kind that names its metrics like this; NULL: none. */
static const struct gv_engine *find_by_metrics(struct gv_slice text)
{
    struct gv_scrape_sample sample;
    while (gv_scrape_next(&text, &sample)) {
        for (size_t i = 0; i < ROW_COUNT; i++) {
            const char *prefix = rows[i]->metric_prefix;
            if (prefix != NULL && gv_slice_starts_with(sample.name, prefix)) {
                return rows[i];
            }
        }
    }
    return NULL;
}

bool gv_engine_read_metrics(struct gv_engine_info *info, struct gv_slice body)
{
    const struct gv_engine *engine = find_by_metrics(body);
    if (engine == NULL) {
        return gv_scrape_run(body, NULL, &info->run);
    }
    gv_engine_info_set_runtime(info, engine->name);
    return engine->read_metrics(info, body);
}
