/*
 * vllm.c - vLLM: what it is asked, and what it accepts. vllm_metrics.c reads its metrics.
 *
 * The header X-Data-Parallel-Rank chooses the rank of a request. Closing the connection aborts it.
 *
 * After /sleep or /pause, vLLM still passes /health and accepts requests, which then wait; 0.36
 * refuses them after /pause. /is_sleeping reports both states. Where that path is missing, the
 * gauge vllm:engine_sleep_state is used, which shows only /sleep.
 */
#include "engines/kinds/vllm_metrics.h"
#include "grapevine/engines/admin_call.h"
#include "grapevine/engines/engine.h"

#include "grapevine/api/sample.h"
#include "grapevine/http/form.h"
#include <stdio.h>
#include <string.h>

bool gv_vllm_read_version(struct gv_engine_info *info, struct gv_slice body)
{
    return gv_engine_info_read_version(info, body, "vllm");
}

/* vLLM listens only at an endpoint with a wildcard, which 0.0.0.0 is not. But for the port 0 it
 * reports the address and the port that it got, so any other IP address may be its own. */
static bool binds_events(const json_t *config, const char *endpoint)
{
    (void)config;
    const char *host = endpoint + strlen("tcp://");
    const char *end = strrchr(endpoint, ':');
    bool is_address = host[0] == '[' || host + strspn(host, "0123456789.") == end;
    return strchr(endpoint, '*') != NULL || (is_address && strstr(endpoint, "//0.0.0.0:") == NULL);
}

/* The configuration of KV cache events of each rank, with the ports that it really has. */
static bool read_event_sources(struct gv_engine_info *info, struct gv_slice body)
{
    json_t *json = gv_json_parse(body);
    bool is_understood = json_is_object(json);
    info->sends_events_away = info->sends_events_away && !is_understood;
    for (unsigned rank = 0; is_understood && rank < GV_ENGINE_RANKS_MAX; rank++) {
        char name[12];
        (void)snprintf(name, sizeof name, "%u", info->first_rank + rank);
        info->kv_ports[rank] =
            gv_engine_info_read_kv_ports(info, json_object_get(json, name), binds_events);
    }
    json_decref(json);
    return is_understood;
}

static bool read_is_sleeping(struct gv_engine_info *info, struct gv_slice body)
{
    json_t *json = gv_json_parse(body);
    const json_t *is_sleeping = json_object_get(json, "is_sleeping");
    bool is_understood = json_is_boolean(is_sleeping);
    if (is_understood) {
        info->has_sleep_path = true;
        info->sleep = json_is_true(is_sleeping) ? GV_ENGINE_ASLEEP : GV_ENGINE_AWAKE;
    }
    json_decref(json);
    return is_understood;
}

static const struct gv_engine_question questions[] = {
    {"/is_sleeping", GV_ENGINE_ALWAYS, read_is_sleeping},
    {"/metrics", GV_ENGINE_ALWAYS, gv_vllm_read_metrics},
    {"/kv_event_sources", GV_ENGINE_ALWAYS, read_event_sources},
    {NULL, GV_ENGINE_ALWAYS, NULL},
};

/* vLLM has only the paths of its model's task. Rerankers and classifiers have /pooling. */
static const struct gv_engine_canary canaries[] = {
    {&gv_sample_completion, false},
    {&gv_sample_embedding, false},
    {&gv_sample_pooling, false},
    {NULL, false},
};

/* vLLM ignores a rank that is no number, so these are out of range. Version 0.32 ignores any rank
 * in the Responses API. */
static const struct gv_engine_rank_test rank_tests[] = {
    {&gv_sample_completion, .header = "65535",
     .apis = GV_RANK_API_COMPLETIONS | GV_RANK_API_MESSAGES},
    {&gv_sample_response, .header = "65535", .apis = GV_RANK_API_RESPONSES},
    {.sample = NULL},
};

static const struct gv_engine_sign signs[] = {
    {"currently busy", GV_SIGN_FULL}, /* --max-num-queued-reqs */
    {"backlog limit", GV_SIGN_BUSY},  /* --max-num-queued-tokens */
    {"Generation is paused", GV_SIGN_PAUSED},
    {"currently scaling", GV_SIGN_SCALING}, /* at every path but /health */
    {},
};

static void refine_pause(struct gv_slice query, const json_t *body, struct gv_call_effects *effects)
{
    char value[8];
    (void)body;
    effects->empties_cache =
        !gv_query_find(query, "clear_cache", value, sizeof value) || !gv_admin_call_is_false(value);
}

/* Level 0 only pauses. */
static void refine_sleep(struct gv_slice query, const json_t *body, struct gv_call_effects *effects)
{
    char value[8];
    (void)body;
    effects->empties_cache =
        !gv_query_find(query, "level", value, sizeof value) || strcmp(value, "0") != 0;
}

static void refine_abort(struct gv_slice query, const json_t *body, struct gv_call_effects *effects)
{
    const json_t *ids = json_object_get(body, "request_ids");
    (void)query;
    if (json_array_size(ids) > 0) {
        effects->aborts = GV_ABORTS_BY_IDS;
    } else if (json_is_object(body) && (ids == NULL || json_is_null(ids) || json_is_array(ids))) {
        effects->aborts = GV_ABORTS_ALL;
    }
}

/* The calls that update weights leave the cache alone. The pause before them empties it. */
static const struct gv_admin_call admin_calls[] = {
    {"/pause", .effects = {.during = GV_HALT_PAUSED, .begins = GV_HALT_PAUSED},
     .refine = refine_pause},
    {"/sleep", .effects = {.during = GV_HALT_PAUSED, .begins = GV_HALT_PAUSED},
     .refine = refine_sleep},
    {"/resume", .effects = {.ends = GV_HALT_ALL}},
    {"/wake_up", .effects = {.ends = GV_HALT_ALL}},
    {"/release_kv_cache_memory", .effects = {.empties_cache = true}},
    {"/reset_prefix_cache", .effects = {.empties_cache = true}},
    {"/abort_requests", .refine = refine_abort},
    {"/load_lora_adapter", .effects = {.adds_model = true}},
    {"/unload_lora_adapter", .effects = {.removes_model = true}},
    {"/adapters", .effects = {.adds_model = true}}, /* this and the next are for SageMaker */
    {"/adapters/", .effects = {.removes_model = true}, .method = "DELETE"},
    {},
};

/* The header takes the place of the body's "request_id", except in the Responses API. */
static const struct gv_id_form id_forms[] = {
    {"chat", "chatcmpl-", false},
    {"messages", "chatcmpl-", false},
    {"completions", "cmpl-", true},
    {"tokens", "generate-tokens-", false},
    {},
};

const struct gv_engine gv_engine_vllm = {
    .name = "vllm",
    .rank_tests = rank_tests,
    .rank_probe = &gv_sample_completion,
    .states_ranks = true,
    .more_samples = GV_SAMPLES(NESTED_N), /* a beam search has "n" beams */
    .takes_stream_options = true,
    .takes_response_id = true,
    .ties_usage_options = true,
    .owned_by = {"vllm"},
    .metric_prefix = "vllm:",
    .continues_chat = true,
    .takes_prompt_ids = true,
    .reveals_store = true,
    /* This path exists only if the operator's abort and pause paths do, and fails in a shutdown. */
    .abort_check_path = "/is_paused",
    .hides_aborts = true,
    .stops_with_its_port = true,
    .checks_model_name = true,
    .resolves_adapters = true,
    .tokenize_member = "prompt",
    .pd_protocol = "vllm",
    .read_metrics = gv_vllm_read_metrics,
    .questions = questions,
    .loads = {{"/metrics", gv_vllm_read_loads}},
    .read_residency = gv_vllm_read_residency,
    .canaries = canaries,
    .signs = signs,
    .admin_calls = admin_calls,
    .id_forms = id_forms,
    .sleep_path = "/is_sleeping",
    .flags = {.prefix_cache = {.name = "--enable-prefix-caching"},
              .cached_tokens = {.name = "--enable-prompt-tokens-details"},
              .size = {.name = "--disable-log-stats", .must_be_absent = true},
              .load = {.name = "--disable-log-stats", .must_be_absent = true},
              .events = {.name = "--kv-events-config",
                         .value = "'{\"enable_kv_cache_events\": true, \"publisher\": \"zmq\", "
                                  "\"endpoint\": \"tcp://*:5557\", "
                                  "\"replay_endpoint\": \"tcp://*:5657\"}'"},
              .prompt_ids = {.name = "--enable-prompt-token-ids"}},
};
