/*
 * sglang.c - SGLang: what it is asked, and what it accepts. sglang_reports.c reads its responses.
 *
 * Older versions have the paths that begin with /get_; newer ones log a warning when these are
 * asked, so they come last. /metrics exists when the engine was started with --enable-metrics.
 */
#include "engines/kinds/sglang_reports.h"
#include "grapevine/engines/engine.h"

#include "grapevine/api/adapter_ways.h"
#include "grapevine/api/sample.h"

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

const struct gv_engine gv_engine_sglang = {
    .name = "sglang",
    .rank_tests = rank_tests,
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
