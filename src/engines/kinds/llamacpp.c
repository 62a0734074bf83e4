/*
 * llamacpp.c - llama.cpp: one model, and slots that each hold one prompt.
 *
 * It ignores the model that a request names. /metrics exists when it was started with --metrics,
 * /slots unless it was started with --no-slots. Closing the connection aborts a request.
 *
 * With --sleep-idle-seconds it unloads its model when it has had no work for that long. /metrics
 * and /slots count as work and wake it; /health, /props and /v1/models do not. /props tells whether
 * it sleeps now, but not whether the option is set.
 *
 * In router mode it starts a process for each model that a request names, and stops the least
 * recently used one beyond --models-max. Its /metrics and /slots then need a model, and load it.
 */
#include "engines/kinds/scrape.h"
#include "grapevine/engines/engine.h"

#define CAPACITY_MAX_TOKENS UINT64_C(1000000000000000) /* a larger number is ignored */

/* Builds without `models_autoload` have a placeholder in `max_instances`. With --no-models-autoload
 * a request loads nothing, so the number does not say where a model can be served. */
static uint32_t model_slots_of(const json_t *props)
{
    uint64_t slots = gv_json_uint(props, "max_instances");
    bool loads = json_is_true(json_object_get(props, "models_autoload"));
    return loads && slots <= UINT32_MAX ? (uint32_t)slots : 0;
}

/* /v1/models in router mode. A model that loads or sleeps has its place too. */
static bool read_residency(struct gv_slice body, struct gv_residency_report *report)
{
    json_t *json = gv_json_parse(body);
    const json_t *data = json_object_get(json, "data");
    bool is_understood = json_is_array(data);
    uint32_t count = 0;
    for (size_t i = 0; i < json_array_size(data); i++) {
        const json_t *entry = json_array_get(data, i);
        const char *name = json_string_value(json_object_get(entry, "id"));
        const char *state =
            json_string_value(json_object_get(json_object_get(entry, "status"), "value"));
        if (name != NULL && state != NULL &&
            (strcmp(state, "loaded") == 0 || strcmp(state, "loading") == 0 ||
             strcmp(state, "sleeping") == 0)) {
            gv_model_set_add(&report->loaded, gv_model_hash(gv_slice_text(name)));
            count += 1;
        }
    }
    report->is_complete = report->loaded.count == count;
    json_decref(json);
    return is_understood;
}

/* Each slot keeps the KV cache of its last prompt, of up to n_ctx tokens. */
static bool read_props(struct gv_engine_info *info, struct gv_slice body)
{
    json_t *json = gv_json_parse(body);
    const json_t *settings = json_object_get(json, "default_generation_settings");
    uint64_t slot_count = gv_json_uint(json, "total_slots");
    uint64_t slot_tokens = gv_json_uint(settings, "n_ctx");
    const char *marker = json_string_value(json_object_get(json, "media_marker"));
    bool is_understood = slot_count > 0 && slot_tokens > 0;
    info->adapter_slots = model_slots_of(json);
    if (marker != NULL) { /* stands for images in a prompt; random, so that no user can write it */
        (void)gv_slice_copy_text(gv_slice_text(marker), info->run.nonce, sizeof info->run.nonce);
    }
    if (is_understood && slot_tokens <= CAPACITY_MAX_TOKENS / slot_count) {
        info->capacity_tokens = slot_count * slot_tokens;
    }
    if (is_understood) {
        const json_t *is_sleeping = json_object_get(json, "is_sleeping");
        info->prompt_max_tokens = gv_json_context(settings, "n_ctx");
        info->batch_limit = slot_count <= UINT16_MAX ? (uint16_t)slot_count : 0;
        info->sleeps_when_idle = is_sleeping != NULL;
        info->sleep = json_is_true(is_sleeping) ? GV_ENGINE_IDLE : GV_ENGINE_AWAKE;
    }
    json_decref(json);
    return is_understood;
}

static bool read_metrics(struct gv_engine_info *info, struct gv_slice body)
{
    return gv_scrape_run(body, "llamacpp:prompt_tokens_total", &info->run);
}

static uint32_t read_load_metrics(struct gv_slice body, struct gv_engine_load *loads)
{
    static const struct gv_scrape_gauge gauges[] = {
        {"llamacpp:requests_processing", GV_SCRAPE_RUNNING},
        {"llamacpp:requests_deferred", GV_SCRAPE_WAITING},
        {"llamacpp:kv_cache_usage_ratio", GV_SCRAPE_USAGE}, /* in older versions */
        {NULL, GV_SCRAPE_RUNNING},
    };
    return gv_scrape_loads(body, gauges, "rank", loads);
}

/* Requests that wait for a slot are not in it. */
static uint32_t read_slots(struct gv_slice body, struct gv_engine_load *loads)
{
    json_t *json = gv_json_parse(body);
    bool is_understood = json_array_size(json) > 0;
    loads[0] = (struct gv_engine_load){.rank = 0};
    for (size_t i = 0; i < json_array_size(json); i++) {
        loads[0].running +=
            json_is_true(json_object_get(json_array_get(json, i), "is_processing")) ? 1 : 0;
    }
    json_decref(json);
    return is_understood ? 1 : 0;
}

static const struct gv_engine_question questions[] = {
    {"/props", GV_ENGINE_ALWAYS, read_props},
    {"/metrics", GV_ENGINE_FOR_RUN, read_metrics},
    {NULL, GV_ENGINE_ALWAYS, NULL},
};

const struct gv_engine gv_engine_llamacpp = {
    .name = "llamacpp",
    .owned_by = {"llamacpp"},
    .metric_prefix = "llamacpp:",
    .read_metrics = read_metrics,
    .questions = questions,
    .loads = {{"/metrics", read_load_metrics}, {"/slots", read_slots}},
    .read_residency = read_residency,
    .residency_path = "/v1/models",
    .lists_without_key = true,
    .has_short_model_list = true,
    .more_samples = GV_SAMPLES(N_CMPL),
    .ignores_model_name = true,
    .continues_chat = true,
    .continues_reasoning = true,
    .stores_nothing = true,
    .takes_stream_options = true,
    .has_no_default_limit = true,
    .stops_with_its_port = true,
    .tokenize_member = "content",
    .template_path = "/apply-template",
    .flags = {.prefix_cache = {.name = "--no-cache-prompt", .must_be_absent = true},
              .load = {.name = "--metrics"}},
};
