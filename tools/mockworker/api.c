/*
 * api.c - dispatches a request: to control.c, to job.c if it generates tokens, or to one of the
 * metadata endpoints here. Faults and the API key do not apply to the control API, and the key not
 * to health checks.
 */
#include "exposition.h"
#include "job.h"
#include <stdio.h>

static struct gv_slice path_of(const char *target, struct gv_slice *query)
{
    const char *mark = strchr(target, '?');
    *query = mark == NULL ? gv_slice_of(NULL, 0) : gv_slice_text(mark + 1);
    return mark == NULL ? gv_slice_text(target) : gv_slice_of(target, (size_t)(mark - target));
}

static json_int_t context_of(const struct mock_options *options)
{
    return options->context_tokens > 0 ? (json_int_t)options->context_tokens : 131072;
}

static void reply_models(struct conn *conn)
{
    const struct mock_options *options = &conn->worker->mock->options;
    const char *owner = dialect_of(conn->worker)->owner;
    if (adapters_is_router(conn->worker)) {
        adapters_reply_router_models(conn);
        return;
    }
    json_t *data = json_array();
    for (size_t i = 0; i < options->model_count; i++) {
        json_t *model = json_pack(
            "{s:o,s:s,s:I,s:s}", "id", kinds_listed_name(conn->worker, options->models[i]),
            "object", "model", "created", (json_int_t)(conn->worker->started_wall_ms / 1000),
            "owned_by", owner);
        if (options->kind != MOCK_LLAMACPP && options->kind != MOCK_OLLAMA) {
            json_object_update_new(model, json_pack("{s:s,s:n,s:I,s:[]}", "root",
                                                    options->models[i], "parent", "max_model_len",
                                                    context_of(options), "permission"));
        }
        json_array_append_new(data, model);
    }
    const char *name;
    json_t *path;
    json_object_foreach(conn->worker->adapters, name, path)
    {
        json_array_append_new(data, json_pack("{s:s,s:s,s:s,s:O,s:s}", "id", name, "object",
                                              "model", "owned_by", owner, "root", path, "parent",
                                              options->models[0]));
    }
    conn_reply_json(conn, 200, json_pack("{s:s,s:o}", "object", "list", "data", data));
}

static void reply_model_info(struct conn *conn)
{
    const char *model = conn->worker->mock->options.models[0];
    conn_reply_json(conn, 200,
                    json_pack("{s:s,s:s,s:b,s:n,s:s,s:s,s:[s]}", "model_path", model,
                              "tokenizer_path", model, "is_generation", 1,
                              "preferred_sampling_params", "weight_version",
                              operator_weight_version(conn->worker), "model_type", "mock",
                              "architectures", "MockForCausalLM"));
}

static double share(uint64_t part, uint64_t whole)
{
    return whole == 0 ? 0 : (double)part / (double)whole;
}

/* The capacity in the metadata, which may differ from the true one. */
static uint64_t reported_tokens(const struct mock_options *options)
{
    return options->reported_tokens > 0 ? options->reported_tokens : options->kv_tokens;
}

/* The value of --kv-events-config, as a text, with the ports of one rank. */
static json_t *events_config(const struct kv_events *events)
{
    return json_sprintf("{\"publisher\":\"zmq\",\"endpoint\":\"tcp://*:%u\","
                        "\"replay_endpoint\":\"tcp://*:%u\"}",
                        kv_events_port(events), kv_events_replay_port(events));
}

static void reply_event_sources(struct conn *conn)
{
    json_t *json = json_object();
    const struct mock_options *options = &conn->worker->mock->options;
    for (uint32_t i = 0; i < ranks_live(conn->worker).count && options->has_kv_events; i++) {
        char rank[16];
        (void)snprintf(rank, sizeof rank, "%u", ranks_number(conn->worker, i));
        json_t *config = events_config(conn->worker->kv_events[i]);
        json_object_set_new(json, rank, json_loads(json_string_value(config), 0, NULL));
        json_decref(config);
    }
    conn_reply_json(conn, 200, json);
}

static void reply_server_info(struct conn *conn)
{
    const struct mock_worker *worker = conn->worker;
    const struct mock_options *options = &worker->mock->options;
    json_t *json =
        json_pack("{s:s,s:s,s:s,s:s,s:i,s:i,s:i,s:s,s:s,s:i,s:I,s:I,s:b,s:s,s:I,s:i}", "model_path",
                  options->models[0], "tokenizer_path", options->models[0], "served_model_name",
                  options->models[0], "host", options->host, "port", (int)worker->port, "tp_size",
                  1, "dp_size", (int)ranks_live(worker).launched, "load_balance_method",
                  "round_robin", "disaggregation_mode", mock_role_name(options->role), "page_size",
                  (int)options->engine.block_tokens, "max_total_num_tokens",
                  (json_int_t)reported_tokens(options), "context_length", context_of(options),
                  "is_embedding", 0, "version", "mock-" GV_VERSION, "max_running_requests",
                  (json_int_t)options->max_running, "pp_size", 1);
    json_object_set_new(json, "disable_radix_cache",
                        json_boolean(options->engine.batch.cache_tokens == 0));
    json_object_set_new(json, "enable_cache_report", json_boolean(!options->hides_cached_tokens));
    if (options->engine.batch.adapter_slots > 0) {
        json_object_set_new(json, "max_device_loras",
                            json_integer(options->engine.batch.adapter_slots));
    }
    json_object_set_new(json, "start_time_ms", json_integer((json_int_t)worker->started_wall_ms));
    json_object_set_new(json, "generation", json_integer((json_int_t)worker->generation));
    if (options->role == MOCK_PREFILL) {
        json_object_set_new(json, "disaggregation_bootstrap_port",
                            json_integer(worker->bootstrap_port));
    }
    if (options->has_kv_events) {
        json_object_set_new(json, "kv_events_config", events_config(worker->kv_events[0]));
    }
    if (options->engine.host_tokens > 0) {
        json_object_set_new(json, "enable_hierarchical_cache", json_true());
        json_object_set_new(json, "hicache_ratio",
                            json_real(share(options->engine.host_tokens, options->kv_tokens)));
    }
    if (options->shared_store_tokens > 0) {
        json_object_set_new(json, "hicache_storage_backend", json_string("file"));
        static const char *const policies[] = {"write_through", "write_through_selective",
                                               "write_back"};
        json_object_set_new(json, "hicache_write_policy",
                            json_string(policies[options->write_policy]));
    }
    json_t *states = json_array();
    for (uint32_t i = 0; i < ranks_live(worker).count; i++) {
        json_array_append_new(states, json_pack("{s:I,s:I}", "max_total_num_tokens",
                                                (json_int_t)reported_tokens(options),
                                                "effective_max_running_requests_per_dp",
                                                (json_int_t)options->max_running));
    }
    json_object_set_new(json, "internal_states", states);
    conn_reply_json(conn, 200, json);
}

static json_t *load_of(const struct mock_worker *worker, uint32_t rank)
{
    const struct mock_options *options = &worker->mock->options;
    struct sched_load load = lookups_load(worker, rank);
    struct mock_lookups lookups = lookups_of(worker, rank);
    json_t *json = json_pack(
        "{s:i,s:I,s:I,s:I,s:I,s:I,s:f,s:f,s:f,s:f,s:I,s:s}", "dp_rank", (int)rank,
        "num_running_reqs", (json_int_t)load.running, "num_waiting_reqs", (json_int_t)load.waiting,
        "num_total_reqs", (json_int_t)load.running + load.waiting, "num_used_tokens",
        (json_int_t)load.used_tokens, "max_total_num_tokens", (json_int_t)options->kv_tokens,
        "token_usage", share(load.used_tokens, options->kv_tokens), "gen_throughput", 0.0,
        "cache_hit_rate", share(worker->stats.cached_tokens, worker->stats.prompt_tokens),
        "utilization", share(load.running, options->max_running), "max_running_requests",
        (json_int_t)options->max_running, "disagg_mode", mock_role_name(options->role));
    json_object_update_new(
        json, json_pack("{s:I,s:I,s:I}", "num_total_tokens",
                        (json_int_t)load.used_tokens + (json_int_t)lookups.waiting_tokens,
                        "total_received_tokens", (json_int_t)lookups.received_tokens,
                        "total_prefill_uncached_tokens", (json_int_t)lookups.computed_tokens));
    if (lookups.generated_tokens > 0) { /* of these sums over steps, only the tokens are modelled */
        json_object_set_new(
            json, "decode_moments",
            json_pack("[f,f,f,f,f,f]", 0.0, 0.0, 0.0, 0.0, 0.0, (double)lookups.generated_tokens));
    }
    return json;
}

static void reply_loads(struct conn *conn)
{
    uint32_t ranks = ranks_live(conn->worker).reported;
    json_t *loads = json_array();
    for (uint32_t i = 0; i < ranks; i++) {
        json_array_append_new(loads, load_of(conn->worker, i));
    }
    conn_reply_json(conn, 200,
                    json_pack("{s:f,s:s,s:i,s:o}", "timestamp", (double)gv_clock_wall_ms() / 1000,
                              "version", "mock-" GV_VERSION, "dp_rank_count", (int)ranks, "loads",
                              loads));
}

/* The gauges of one rank, named as the kind of engine names them. */
static enum gv_err write_gauges(const struct mock_worker *worker, uint32_t rank, struct gv_buf *out)
{
    const struct mock_options *options = &worker->mock->options;
    bool vllm = options->kind == MOCK_VLLM;
    const char *model = options->models[0];
    const char *prefix = vllm ? "vllm" : "sglang";
    const char *label = vllm ? "engine" : "dp_rank";
    const char *names[3] = {vllm ? "num_requests_running" : "num_running_reqs",
                            vllm ? "num_requests_waiting" : "num_queue_reqs",
                            vllm ? "kv_cache_usage_perc" : "token_usage"};
    struct sched_load load = lookups_load(worker, rank);
    double values[3] = {load.running, load.waiting, share(load.used_tokens, options->kv_tokens)};
    enum gv_err err = GV_OK;
    for (int i = 0; i < 3 && err == GV_OK; i++) {
        err = gv_buf_append_format(out, "%s:%s{%s=\"%u\",model_name=\"%s\"} %.6f\n", prefix,
                                   names[i], label, ranks_number(worker, rank), model, values[i]);
    }
    for (int i = 0; i < 2 && err == GV_OK && vllm; i++) {
        err = gv_buf_append_format(
            out,
            "vllm:num_requests_waiting_by_reason{engine=\"%u\",model_name=\"%s\","
            "reason=\"%s\"} %u.0\n",
            ranks_number(worker, rank), model, i == 0 ? "capacity" : "deferred",
            i == 0 ? load.waiting - load.deferred : load.deferred);
    }
    if (err == GV_OK && vllm) {
        err = gv_buf_append_format(
            out,
            "vllm:engine_sleep_state{engine=\"%u\",model_name=\"%s\",sleep_state=\"awake\"} %d.0\n",
            ranks_number(worker, rank), model, !worker->is_asleep);
    }
    return err;
}

/* vLLM has a line for each rank, with the tokens of that rank and the blocks of all. */
static enum gv_err write_cache_config(const struct mock_worker *worker, uint32_t rank,
                                      struct gv_buf *out)
{
    const struct mock_options *options = &worker->mock->options;
    uint64_t tokens = reported_tokens(options);
    uint32_t block_tokens = options->engine.block_tokens;
    char labels[96] = "";
    uint64_t blocks = tokens / block_tokens;
    uint64_t block_count = blocks * ranks_live(worker).reported;
    if (options->engine.checkpoint_blocks > 0) {
        /* With mixed layers, vLLM states what requests of the full context length can use. */
        uint64_t context = (uint64_t)context_of(options);
        uint64_t each = (context - 1) / block_tokens + 1 + options->engine.checkpoint_blocks;
        double concurrency = (double)blocks / (double)each;
        char state[16] = "None";
        if (options->profile.state_blocks > 0) {
            (void)snprintf(state, sizeof state, "%u", block_tokens);
        }
        (void)snprintf(labels, sizeof labels,
                       "kv_cache_max_concurrency=\"%.15g\",mamba_block_size=\"%s\",", concurrency,
                       state);
        tokens = (uint64_t)(concurrency * (double)context);
    }
    const char *peer_tier = "vllm:kv_offload_config_info{tier=\"1:p2p\",engine=";
    if (options->peer_port > 0 && gv_buf_append_format(out, "%s\"%u\"} 1.0\n", peer_tier,
                                                       ranks_number(worker, rank)) != GV_OK) {
        return GV_ENOMEM;
    }
    if (options->engine.host_tokens > 0 && options->profile.store_times == 0 &&
        gv_buf_append_format(
            out,
            "vllm:kv_offload_config_info{cpu_kv_cache_size_tokens=\"%llu\",engine=\"%u\"} 1.0\n",
            (unsigned long long)options->engine.host_tokens, ranks_number(worker, rank)) != GV_OK) {
        return GV_ENOMEM;
    }
    if (options->engine.drops_last_block &&
        gv_buf_append_format(out, "vllm:spec_decode_num_drafts_total{engine=\"%u\"} 0.0\n",
                             (unsigned)rank) != GV_OK) {
        return GV_ENOMEM;
    }
    return gv_buf_append_format(
        out,
        "vllm:cache_config_info{block_size=\"%u\",enable_prefix_caching=\"%s\",engine=\"%u\","
        "kv_cache_size_tokens=\"%llu\",%snum_gpu_blocks=\"%llu\"} 1.0\n",
        (unsigned)options->engine.block_tokens,
        options->engine.batch.cache_tokens > 0 ? "True" : "False", ranks_number(worker, rank),
        (unsigned long long)tokens, labels, (unsigned long long)block_count);
}

static void reply_metrics(struct conn *conn)
{
    const struct mock_worker *worker = conn->worker;
    const struct mock_options *options = &worker->mock->options;
    struct gv_buf out;
    gv_buf_init(&out, GV_MEM_BUFFER, 131072);
    enum gv_err err = GV_OK;
    uint32_t rank_count = options->lacks_stats ? 0 : ranks_live(worker).reported;
    for (uint32_t i = 0; i < rank_count && err == GV_OK; i++) {
        err = write_gauges(worker, i, &out);
    }
    for (uint32_t i = 0; i < rank_count && err == GV_OK; i++) {
        bool vllm = options->kind == MOCK_VLLM;
        err = gv_buf_append_format(&out, "%s_total{%s=\"%u\",model_name=\"%s\"} %llu\n",
                                   vllm ? "vllm:num_preemptions" : "sglang:num_retracted_requests",
                                   vllm ? "engine" : "dp_rank", ranks_number(worker, i),
                                   options->models[0],
                                   (unsigned long long)worker->ranks[i].sched.preemption_count);
    }
    for (uint32_t i = 0; i < rank_count && err == GV_OK && options->kind == MOCK_VLLM; i++) {
        err = write_cache_config(worker, i, &out);
        err = err == GV_OK ? lookups_write(worker, i, &out) : err;
    }
    if (err == GV_OK) {
        err = gv_buf_append_format(&out, "process_start_time_seconds %.3f\n",
                                   (double)worker->started_wall_ms / 1000);
    }
    if (err == GV_OK && rank_count > 0 && options->resolved_prefix != NULL) {
        err = gv_buf_append_text(&out, "# TYPE vllm:lora_requests_info gauge\n");
    }
    err = err == GV_OK && rank_count > 0 ? adapters_write_gauge(worker, &out) : err;
    if (err == GV_OK) {
        exposition_reply(conn, "text/plain; version=0.0.4; charset=utf-8", gv_buf_slice(&out));
    } else {
        conn_error(conn, 500, "out of memory");
    }
    gv_buf_deinit(&out);
}

static void reply_version(struct conn *conn)
{
    conn_reply_json(conn, 200, json_pack("{s:s}", "version", "mock-" GV_VERSION));
}

static void reply_health(struct conn *conn)
{
    conn->worker->stats.health_requests += 1;
    struct mock_fault fault = control_take_fault(conn->worker, true);
    uint16_t status = fault.kind == MOCK_FAULT_HEALTH_DOWN ? fault.status : 200;
    if (status == 200 && worker_is(conn->worker, MOCK_OLLAMA)) {
        reply_version(conn);
        return;
    }
    conn_reply(conn, conn->worker->is_stopping ? 503 : status, "text/plain", gv_slice_of(NULL, 0));
}

static void flush_cache(struct conn *conn)
{
    worker_flush(conn->worker);
    conn_reply(conn, 200, "text/plain; charset=utf-8", gv_slice_text("Cache flushed.\n"));
}

#define SGLANG   (1u << MOCK_SGLANG)
#define VLLM     (1u << MOCK_VLLM)
#define TRTLLM   (1u << MOCK_TRTLLM)
#define LLAMACPP (1u << MOCK_LLAMACPP)
#define OLLAMA   (1u << MOCK_OLLAMA)
#define ALL      (SGLANG | VLLM | 1u << MOCK_OPENAI | TRTLLM | LLAMACPP | OLLAMA)

#define CLASSIC  (SGLANG | VLLM) /* the kinds that have most of what follows */
#define VLLM_DEV (1u << 31)      /* vLLM in development mode */

struct route {
    const char *path; /* with a slash at its end: all paths below it */
    enum gv_method method;
    void (*reply)(struct conn *conn);
    unsigned kinds; /* bits of the kinds of engine that have it */
    bool serves;    /* it counts as a request of a client, to which faults apply */
};

/* The path below /v1/responses/. */
static void reply_stored(struct conn *conn)
{
    struct gv_slice query;
    struct gv_slice path = path_of(conn->target, &query);
    size_t folder = strlen("/v1/responses/");
    store_handle(conn, gv_slice_of(path.data + folder, path.len - folder));
}

#define GET    GV_METHOD_GET
#define POST   GV_METHOD_POST
#define DELETE GV_METHOD_DELETE

static const struct route routes[] = {
    {"/", GET, kinds_reply_root, SGLANG | LLAMACPP | OLLAMA, false},
    {"/health", GET, reply_health, ALL & ~OLLAMA, false},
    {"/api/version", GET, reply_health, OLLAMA, false},
    {"/api/ps", GET, adapters_reply_loaded, OLLAMA, false},
    {"/api/show", POST, adapters_reply_modelfile, OLLAMA, false},
    {"/api/tags", GET, kinds_reply_tags, SGLANG | OLLAMA, false},
    {"/health_generate", GET, reply_health, SGLANG, false},
    {"/v1/models", GET, reply_models, ALL, false},
    {"/version", GET, reply_version, VLLM | TRTLLM, false},
    {"/get_model_info", GET, reply_model_info, SGLANG, false},
    {"/model_info", GET, reply_model_info, SGLANG, false},
    {"/get_server_info", GET, reply_server_info, SGLANG, false},
    {"/server_info", GET, reply_server_info, SGLANG, false},
    {"/server_info", GET, kinds_reply_vllm_config, VLLM_DEV, false},
    {"/v1/loads", GET, reply_loads, SGLANG, false},
    {"/metrics", GET, reply_metrics, SGLANG | VLLM, false},
    {"/metrics", GET, kinds_reply_statistics, TRTLLM, false},
    {"/metrics", GET, kinds_reply_slot_metrics, LLAMACPP, false},
    {"/kv_event_sources", GET, reply_event_sources, VLLM, false},
    {"/props", GET, kinds_reply_props, LLAMACPP, false},
    {"/slots", GET, kinds_reply_slots, LLAMACPP, false},
    {"/flush_cache", POST, flush_cache, SGLANG, false},
    {"/reset_prefix_cache", POST, flush_cache, VLLM_DEV, false},
    {"/abort_request", POST, operator_abort_one, SGLANG, false},
    {"/abort_requests", POST, operator_abort_many, VLLM_DEV, false},
    {"/pause_generation", POST, operator_pause, SGLANG, true},
    {"/continue_generation", POST, operator_resume, SGLANG, true},
    {"/update_weights_from_disk", POST, operator_update_weights, SGLANG, true},
    {"/pause", POST, operator_pause, VLLM_DEV, true},
    {"/resume", POST, operator_resume, VLLM_DEV, true},
    {"/weight_info", GET, operator_reply_weight_info, VLLM_DEV, false},
    {"/is_paused", GET, operator_reply_is_paused, VLLM_DEV, false},
    {"/is_sleeping", GET, operator_reply_is_sleeping, VLLM_DEV, false},
    {"/ping", GET, services_reply_empty, CLASSIC, true},
    {"/v1/responses/", GET, reply_stored, CLASSIC | TRTLLM, false},
    {"/v1/responses/", POST, reply_stored, CLASSIC, false},
    {"/v1/responses/", DELETE, reply_stored, TRTLLM, false},
    {"/v1/messages/count_tokens", POST, services_count_tokens, CLASSIC | LLAMACPP, true},
    {"/tokenize", POST, services_tokenize, CLASSIC | LLAMACPP, true},
    {"/detokenize", POST, services_detokenize, CLASSIC | LLAMACPP, true},
    {"/apply-template", POST, services_apply_template, LLAMACPP, true},
    {"/score", POST, services_score, VLLM, true},
    {"/v1/score", POST, services_score, CLASSIC, true},
    {"/pooling", POST, services_pool, VLLM, true},
    {"/v2/embed", POST, services_embed, VLLM, true},
    {"/v1/audio/transcriptions", POST, services_transcribe, CLASSIC, true},
    {"/v1/audio/translations", POST, services_transcribe, VLLM, true},
    {"/v1/load_lora_adapter", POST, services_change_adapters, VLLM, true},
    {"/v1/unload_lora_adapter", POST, services_change_adapters, VLLM, true},
    {"/load_lora_adapter", POST, services_change_adapters, SGLANG, true},
    {"/unload_lora_adapter", POST, services_change_adapters, SGLANG, true},
    {"/start_profile", POST, services_reply_empty, CLASSIC, true},
    {"/stop_profile", POST, services_reply_empty, CLASSIC, true},
    {"/sleep", POST, operator_pause, VLLM_DEV, true},
    {"/wake_up", POST, operator_resume, VLLM_DEV, true},
};

/* The route of a request; NULL: none. `*is_known`: the path has one for another method. */
static const struct route *find_route(const struct conn *conn, struct gv_slice path, bool *is_known)
{
    const struct mock_options *options = &conn->worker->mock->options;
    unsigned kinds =
        1u << options->kind | (options->kind == MOCK_VLLM && options->is_dev_mode ? VLLM_DEV : 0);
    *is_known = false;
    enum gv_method method = conn->method == GV_METHOD_HEAD ? GV_METHOD_GET : conn->method;
    for (size_t i = 0; i < sizeof routes / sizeof routes[0]; i++) {
        const struct route *route = &routes[i];
        bool is_folder = route->path[1] != '\0' && route->path[strlen(route->path) - 1] == '/';
        bool matches =
            is_folder ? gv_slice_starts_with(path, route->path) : gv_slice_is(path, route->path);
        if (matches && (route->kinds & kinds) != 0) {
            *is_known = true;
            if (route->method == method) {
                return route;
            }
        }
    }
    return NULL;
}

/* Does this path generate, or at least compute a prompt? */
static bool is_job(const struct conn *conn, struct gv_slice path, enum gv_api *endpoint)
{
    return gv_api_find(path, endpoint) && *endpoint != GV_API_OTHER && *endpoint != GV_API_OLLAMA &&
           (*endpoint != GV_API_GENERATE || dialect_of(conn->worker)->has_generate);
}

static bool shows_key(const struct conn *conn, const char *key)
{
    const char *said = conn->authorization;
    return key == NULL ||
           (said != NULL && strncmp(said, "Bearer ", 7) == 0 && strcmp(said + 7, key) == 0);
}

/* The status with which a request is refused for its key; 0: it may pass. */
static uint16_t check_key(const struct conn *conn, struct gv_slice path, const struct route *route)
{
    const struct mock_options *options = &conn->worker->mock->options;
    void (*reply)(struct conn *) =
        route != NULL && options->kind == MOCK_SGLANG ? route->reply : NULL;
    bool needs_admin_key =
        reply == operator_pause || reply == operator_resume || reply == operator_update_weights;
    bool is_admin = needs_admin_key || reply == flush_cache || reply == operator_abort_one ||
                    reply == services_change_adapters;
    if (needs_admin_key && options->admin_key == NULL) {
        return 403;
    }
    const char *key =
        is_admin && options->admin_key != NULL ? options->admin_key : options->api_key;
    return gv_slice_starts_with(path, "/health") || shows_key(conn, key) ? 0 : 401;
}

/* Count the request and store it for GET /_mock/stats. */
static void record_request(struct conn *conn)
{
    struct mock_worker *worker = conn->worker;
    worker->stats.requests += 1;
    worker->stats.in_flight += 1;
    conn->serving = true;
    conn->aborted = false;
    gv_mem_free(GV_MEM_GENERAL, worker->last_head);
    worker->last_head = conn->head_json;
    conn->head_json = NULL;
    gv_buf_clear(&worker->last_body);
    if (gv_buf_append(&worker->last_body, gv_buf_slice(&conn->body)) != GV_OK) {
        gv_buf_clear(&worker->last_body);
    }
}

/* A vLLM with a pooling model has only the paths of its task. */
static bool is_other_task(const struct conn *conn, struct gv_slice path)
{
    const char *task = conn->worker->mock->options.task;
    return task != NULL && (gv_slice_find(path, gv_slice_text("/completions")) != NULL ||
                            (strcmp(task, "embed") != 0 && gv_slice_is(path, "/v1/embeddings")));
}

static void start(struct conn *conn)
{
    struct gv_slice query;
    struct gv_slice path = path_of(conn->target, &query);
    enum gv_api endpoint;
    bool is_known;
    if (canary_is(conn)) {
        canary_reply(conn);
    } else if (!is_job(conn, path, &endpoint)) {
        find_route(conn, path, &is_known)->reply(conn);
    } else if (endpoint != GV_API_RESPONSES || !store_takes(conn)) {
        job_start(conn, endpoint);
    }
}

/* Apply a fault that acts before the answer begins. The others act in conn.c, while it is sent. */
static void apply_fault(struct conn *conn)
{
    switch (conn->fault.kind) {
    case MOCK_FAULT_ERROR:
        conn_error(conn, conn->fault.status, "a fault, as ordered");
        return;
    case MOCK_FAULT_HANG_BEFORE_HEAD:
        conn_send_raw(conn, gv_slice_of(NULL, 0), false);
        return;
    case MOCK_FAULT_CLOSE_BEFORE_HEAD:
        conn_send_raw(conn, gv_slice_of(NULL, 0), true);
        return;
    case MOCK_FAULT_BAD_HTTP:
        conn_send_raw(conn, gv_slice_text("HTP/9.9 what is this\r\n\x01\r\n\r\n"), true);
        return;
    case MOCK_FAULT_SLOW:
        conn->state = CONN_DELAYED;
        conn->resume_at_us = gv_clock_us() + conn->fault.ms * 1000;
        worker_wake(conn->worker);
        return;
    case MOCK_FAULT_NONE:
    case MOCK_FAULT_REFUSE:
    case MOCK_FAULT_HANG_MID_STREAM:
    case MOCK_FAULT_CLOSE_MID_STREAM:
    case MOCK_FAULT_HEALTH_DOWN:
    case MOCK_FAULT_BAD_LENGTH:
    case MOCK_FAULT_COUNT:
        start(conn);
        return;
    }
}

void api_resume(struct conn *conn)
{
    conn->state = CONN_ANSWERING;
    start(conn);
    conn_resume(conn);
}

void api_handle(struct conn *conn)
{
    struct gv_slice query;
    struct gv_slice path = path_of(conn->target, &query);
    if (conn->bootstrap) {
        room_handle(conn);
        return;
    }
    if (gv_slice_starts_with(path, "/_mock/")) {
        control_handle(conn, path, query);
        return;
    }
    if (operator_refuses_while_scaling(conn, path)) {
        return;
    }
    enum gv_api endpoint;
    bool is_known;
    const struct route *route = find_route(conn, path, &is_known);
    uint16_t refusal = is_other_task(conn, path) ? 404 : check_key(conn, path, route);
    if (refusal != 0) {
        conn_error(conn, refusal, gv_status_reason(refusal));
        return;
    }
    bool computes = is_job(conn, path, &endpoint);
    /* That is how a router asks vLLM whether it shuts down; it is a probe like /health. */
    bool is_probe = gv_slice_is(gv_buf_slice(&conn->body), "{\"tokens\":[]}");
    if (computes && conn->method == GV_METHOD_POST && ranks_answer(conn)) {
        return;
    }
    if (canary_is(conn)) {
        canary_reply(conn);
    } else if ((computes && conn->method == GV_METHOD_POST) ||
               (route != NULL && route->serves && !is_probe)) {
        record_request(conn);
        conn->fault = control_take_fault(conn->worker, false);
        apply_fault(conn);
    } else if (route != NULL) {
        route->reply(conn);
    } else if (is_known || computes) {
        conn_error(conn, 405, "Method Not Allowed");
    } else {
        conn_error(conn, 404, "Not Found");
    }
}
