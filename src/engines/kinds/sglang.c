/*
 * sglang.c - SGLang: what it is asked, and what it accepts. sglang_reports.c reads its responses.
 *
 * Older versions have the paths that begin with /get_; newer ones log a warning when these are
 * asked, so they come last. /metrics exists when the engine was started with --enable-metrics.
 */
#include "engines/kinds/sglang_reports.h"
#include "grapevine/engines/admin_call.h"
#include "grapevine/engines/engine.h"

#include "grapevine/api/adapter_ways.h"
#include "grapevine/api/sample.h"
#include <string.h>

static const struct gv_engine_question questions[] = {
    {"/server_info", GV_ENGINE_ALWAYS, gv_sglang_read_server_info},
    {"/get_server_info", GV_ENGINE_UNLESS_UNDERSTOOD, gv_sglang_read_server_info},
    {"/model_info", GV_ENGINE_FOR_MODELS, gv_sglang_read_model_info},
    {"/get_model_info", GV_ENGINE_FOR_MODELS, gv_sglang_read_model_info},
    {"/model_info", GV_ENGINE_FOR_CANARY, gv_sglang_read_model_info},
    {"/get_model_info", GV_ENGINE_UNLESS_UNDERSTOOD, gv_sglang_read_model_info},
    {"/metrics", GV_ENGINE_FOR_RUN, gv_sglang_read_metrics},
    {NULL, GV_ENGINE_ALWAYS, NULL},
};

static const struct gv_fixed_sample health_generate = {"/health_generate", NULL};

/* /health_generate passes on the output of any rank, so a rank needs a real request. A decode rank
 * rejects it for lack of a bootstrap room, but its scheduler does that, which proves as much. */
static const struct gv_engine_canary canaries[] = {
    {&gv_sample_completion, true},
    {&health_generate, false},
    {NULL, false},
};

/* These ranks are no numbers, because older versions do not check the range before they use one.
 * Requests name a rank in the header and the body, and either will do. But /generate reads only the
 * body, so the first test, which stands for it too, has no header. */
static const struct gv_engine_rank_test rank_tests[] = {
    {&gv_sample_completion, .field = "none", .apis = GV_RANK_API_COMPLETIONS},
    {&gv_sample_response, .header = "none", .field = "none", .apis = GV_RANK_API_RESPONSES},
    {&gv_sample_message, .header = "none", .field = "none", .apis = GV_RANK_API_MESSAGES},
    {.sample = NULL},
};

static const struct gv_engine_sign signs[] = {
    {"queue is full", GV_SIGN_FULL}, /* --max-queued-requests */
    {"higher priority request", GV_SIGN_BUSY},
    {"waiting timeout", GV_SIGN_BUSY},
    {},
};

static void refine_update(struct gv_slice query, const json_t *body,
                          struct gv_call_effects *effects)
{
    const json_t *flush = json_object_get(body, "flush_cache");
    (void)query;
    effects->empties_cache = !json_is_false(flush) &&
                             !(json_is_number(flush) && json_number_value(flush) == 0) &&
                             !gv_admin_call_is_false(json_string_value(flush));
}

/* The halts that the "tags" of a call about memory stand for. Without any, it is for all memory. */
static unsigned halts_of_tags(const json_t *body)
{
    const json_t *tags = json_object_get(body, "tags");
    unsigned halts = json_array_size(tags) == 0 ? GV_HALT_NO_WEIGHTS | GV_HALT_NO_CACHE : 0;
    for (size_t i = 0; i < json_array_size(tags); i++) {
        const char *tag = json_string_value(json_array_get(tags, i));
        halts |= tag != NULL && strcmp(tag, "weights") == 0 ? GV_HALT_NO_WEIGHTS : 0;
        halts |= tag != NULL && strcmp(tag, "kv_cache") == 0 ? GV_HALT_NO_CACHE : 0;
    }
    return halts;
}

static void refine_release(struct gv_slice query, const json_t *body,
                           struct gv_call_effects *effects)
{
    (void)query;
    effects->begins = halts_of_tags(body);
    effects->empties_cache = (effects->begins & GV_HALT_NO_CACHE) != 0;
}

static void refine_resume(struct gv_slice query, const json_t *body,
                          struct gv_call_effects *effects)
{
    (void)query;
    effects->ends = halts_of_tags(body);
}

static void refine_abort(struct gv_slice query, const json_t *body, struct gv_call_effects *effects)
{
    (void)query;
    if (json_is_true(json_object_get(body, "abort_all"))) {
        effects->aborts = GV_ABORTS_ALL;
    } else if (json_string_length(json_object_get(body, "rid")) > 0) {
        effects->aborts = GV_ABORTS_BY_RID;
    }
}

#define UPDATE .effects = {.during = GV_HALT_UPDATING}, .refine = refine_update

static const struct gv_admin_call admin_calls[] = {
    {"/pause_generation", .effects = {.begins = GV_HALT_PAUSED}},
    {"/continue_generation", .effects = {.ends = GV_HALT_PAUSED}},
    {"/release_memory_occupation", .refine = refine_release},
    {"/release_memory_occupation", .refine = refine_release, .method = "GET"},
    {"/resume_memory_occupation", .refine = refine_resume},
    {"/resume_memory_occupation", .refine = refine_resume, .method = "GET"},
    {"/update_weights_from_disk", UPDATE},
    {"/update_weights_from_tensor", UPDATE},
    {"/update_weights_from_distributed", UPDATE},
    {"/update_weights_from_ipc", UPDATE},
    {"/plugin_weight_update", UPDATE},
    {"/flush_cache", .effects = {.empties_cache = true}},
    {"/flush_cache", .effects = {.empties_cache = true}, .method = "GET"},
    {"/abort_request", .refine = refine_abort},
    {"/load_lora_adapter", .effects = {.adds_model = true}},
    {"/load_lora_adapter_from_tensors", .effects = {.adds_model = true}},
    {"/unload_lora_adapter", .effects = {.removes_model = true}},
    {},
};

const struct gv_engine gv_engine_sglang = {
    .name = "sglang",
    .rank_tests = rank_tests,
    .rank_probe = &gv_sample_generate, /* its abort gives the reason */
    .aborts_at_lost_rank = true,
    .has_model_lists = true,
    /* With --stream-response-default-include-usage, SGLang sends token counts unasked. The router
     * cannot detect that setting from an answer. */
    .takes_stream_options = true,
    .takes_response_id = true,
    .owned_by = {"sglang"}, /* NVIDIA's builds say "nvidia", and /server_info identifies them */
    .metric_prefix = "sglang:",
    .pd_protocol = "sglang",
    .read_metrics = gv_sglang_read_metrics,
    .questions = questions,
    .loads = {{"/v1/loads?include=core,queues,memory", gv_sglang_read_loads},
              {"/get_load", gv_sglang_read_loads},
              {"/metrics", gv_sglang_read_load_metrics}},
    .slow_paths = {"/server_info", "/get_server_info"},
    .canaries = canaries,
    .signs = signs,
    .admin_calls = admin_calls,
    .has_rank_queues = true,
    .ignores_model_name = true,
    .adapter_ways = gv_adapter_ways_of_sglang,
    .base_takes_slot = true,
    .more_samples = GV_SAMPLES(NESTED_N) | GV_SAMPLES(BEAM_WIDTH),
    .abort_path = "/abort_request",
    .continues_chat = true,
    .takes_raw_answer = true,
    .reveals_store = true,
    .tokenize_member = "prompt",
    .may_hide_cached = true,
    .takes_rank_field = true,
    .flags = {.prefix_cache = {.name = "--disable-radix-cache", .must_be_absent = true},
              .cached_tokens = {.name = "--enable-cache-report"},
              .load = {.name = "--enable-metrics"},
              .events = {.name = "--kv-events-config",
                         .value = "'{\"publisher\": \"zmq\", \"endpoint\": \"tcp://*:5557\", "
                                  "\"replay_endpoint\": \"tcp://*:5657\"}'"}},
};
