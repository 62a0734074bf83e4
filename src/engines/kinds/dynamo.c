/*
 * dynamo.c - the frontend of NVIDIA's Dynamo: one address for the engines behind it.
 *
 * Its `owned_by` is "nvidia", as that of NVIDIA's builds of SGLang, so its metrics identify it. It
 * refuses a request with a field that it does not know. /health succeeds also without any engine,
 * but then it lists no model. Closing the connection aborts a request.
 *
 * The capacity is the KV cache of one rank, from the metrics, times the number of ranks. /health
 * lists an endpoint for each rank that publishes KV cache events, but not its model. So the
 * capacity is known only for a frontend with one model whose engines publish events.
 *
 * /health includes the engines of all frontends that share a discovery store. Only those in the
 * namespaces that serve the model here are counted. /v1/models/{model}/ready lists these
 * namespaces; the metrics name only the first. Without that path, the capacity may be too large.
 */
#include "engines/kinds/scrape.h"
#include "grapevine/base/map.h"
#include "grapevine/engines/engine.h"

/* Return one rank's KV cache in tokens; 0 if it is not reported, or there are several models. */
static uint64_t read_rank_tokens(struct gv_slice text)
{
    uint32_t model_count = 0;
    double block_count = 0;
    double block_tokens = 0;
    struct gv_scrape_sample sample;
    while (gv_scrape_next(&text, &sample)) {
        if (gv_slice_is(sample.name, "dynamo_frontend_model_total_kv_blocks")) {
            block_count = sample.value;
            model_count += 1;
        } else if (gv_slice_is(sample.name, "dynamo_frontend_model_kv_cache_block_size")) {
            block_tokens = sample.value;
        }
    }
    double tokens = block_count * block_tokens;
    return model_count == 1 && tokens <= GV_ENGINE_TOKENS_MAX ? (uint64_t)tokens : 0;
}

static bool read_metrics(struct gv_engine_info *info, struct gv_slice body)
{
    info->rank_tokens = read_rank_tokens(body);
    info->namespace_count = 0; /* gv_dynamo_read_namespaces() sets it again */
    return gv_scrape_run(body, NULL, &info->run) || info->rank_tokens > 0;
}

static uint64_t hash_of(const char *name)
{
    static const uint64_t no_secret[2] = {0, 0};
    return gv_siphash(no_secret, gv_slice_text(name));
}

bool gv_dynamo_read_namespaces(struct gv_engine_info *info, struct gv_slice body)
{
    json_t *json = gv_json_parse(body);
    json_t *namespaces = json_object_get(json, "namespaces");
    bool is_understood =
        json_is_object(namespaces) && json_object_size(namespaces) <= GV_ENGINE_NAMESPACES_MAX;
    if (is_understood) {
        const char *name;
        json_t *state;
        info->namespace_count = 0;
        json_object_foreach(namespaces, name, state)
        {
            info->namespaces[info->namespace_count++] = hash_of(name);
        }
    }
    json_decref(json);
    return is_understood;
}

static bool is_own(const struct gv_engine_info *info, const json_t *instance)
{
    const char *name = json_string_value(json_object_get(instance, "namespace"));
    for (uint32_t i = 0; name != NULL && i < info->namespace_count; i++) {
        if (info->namespaces[i] == hash_of(name)) {
            return true;
        }
    }
    return info->namespace_count == 0;
}

bool gv_dynamo_read_health(struct gv_engine_info *info, struct gv_slice body)
{
    /* The ids of instances are unsigned 64-bit numbers, which jansson's integers cannot hold. */
    json_t *json = json_loadb((const char *)body.data, body.len, JSON_DECODE_INT_AS_REAL, NULL);
    json_t *instances = json_object_get(json, "instances");
    bool is_understood = json_is_array(instances);
    double tokens = 0;
    size_t i;
    json_t *instance;
    json_array_foreach(instances, i, instance)
    {
        const char *endpoint = json_string_value(json_object_get(instance, "endpoint"));
        if (endpoint != NULL && is_own(info, instance) &&
            gv_slice_starts_with(gv_slice_text(endpoint), "worker_kv_query_source")) {
            tokens += (double)info->rank_tokens;
        }
    }
    if (tokens > 0 && tokens <= GV_ENGINE_TOKENS_MAX) {
        info->capacity_tokens = (uint64_t)tokens;
    }
    json_decref(json);
    return is_understood;
}

/* Only running requests are read. Dynamo's gauge of queued requests includes those in prefill. */
static uint32_t read_loads(struct gv_slice body, struct gv_engine_load *loads)
{
    static const struct gv_scrape_gauge gauges[] = {
        {"dynamo_frontend_inflight_requests", GV_SCRAPE_RUNNING},
        {NULL, GV_SCRAPE_RUNNING},
    };
    return gv_scrape_loads(body, gauges, "rank", loads);
}

static const struct gv_engine_question questions[] = {
    {"/metrics", GV_ENGINE_ALWAYS, read_metrics},
    {"/v1/models/{model}/ready", GV_ENGINE_FOR_RANK_COUNT, gv_dynamo_read_namespaces},
    {"/health", GV_ENGINE_FOR_RANK_COUNT, gv_dynamo_read_health},
    {NULL, GV_ENGINE_ALWAYS, NULL},
};

static const struct gv_engine_sign signs[] = {{"workers are busy", GV_SIGN_BUSY}, {}};

const struct gv_engine gv_engine_dynamo = {
    .name = "dynamo",
    .metric_prefix = "dynamo_frontend_",
    .read_metrics = read_metrics,
    .questions = questions,
    .signs = signs,
    .loads = {{"/metrics", read_loads}},
    .checks_model_name = true,
    .lists_all_models = true,
    .continues_chat = true,
    .has_no_default_limit = true,
};
