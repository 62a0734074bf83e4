/* sglang_reports.c - see sglang_reports.h. */
#include "engines/kinds/sglang_reports.h"

#include "engines/kinds/scrape.h"
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* ---- /server_info, /get_server_info ---- */

static const json_t *first_state(const json_t *json)
{
    return json_array_get(json_object_get(json, "internal_states"), 0);
}

/* The top level keeps the options as they were at the start. What a scheduler has changed since, by
 * itself or for an operator, is only in its element of `internal_states`. */
static const json_t *find_live(const json_t *json, const json_t *state, const char *name)
{
    const json_t *live = json_object_get(state, name);
    return live != NULL ? live : json_object_get(json, name);
}

/* /pd_role_switch changes the role. */
static void read_role(struct gv_engine_info *info, const json_t *json)
{
    const json_t *mode = find_live(json, first_state(json), "disaggregation_mode");
    if (mode == NULL) {
        return;
    }
    const char *name = json_string_value(mode); /* NULL for null, which is a regular engine */
    info->has_role = true;
    info->role = GV_POOL_REGULAR;
    if (name != NULL && strcmp(name, "prefill") == 0) {
        info->role = GV_POOL_PREFILL;
    } else if (name != NULL && strcmp(name, "decode") == 0) {
        info->role = GV_POOL_DECODE;
    }
}

/* The first field that differs between two runs. A generation also tells restarts apart that happen
 * within one step of the clock. */
static void read_run(struct gv_engine_run *run, const json_t *json)
{
    static const char *const names[] = {"boot_id", "start_time_ms", "start_time", "started_at"};
    const json_t *value = NULL;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        value = json_object_get(json, names[i]);
        if (json_is_string(value) || json_is_number(value)) {
            break;
        }
    }
    if (json_is_string(value)) {
        (void)gv_slice_copy_text(gv_slice_text(json_string_value(value)), run->id, sizeof run->id);
    } else if (json_is_number(value)) {
        snprintf(run->id, sizeof run->id, "%.3f", json_number_value(value));
    }
    run->started_wall_ms = gv_json_uint(json, "start_time_ms");
    if (gv_json_uint(json, "random_seed") > 0) {
        snprintf(run->nonce, sizeof run->nonce, "%" PRIu64, gv_json_uint(json, "random_seed"));
    }
    uint64_t generation = gv_json_uint(json, "generation");
    size_t len = strlen(run->id);
    if (generation > 0 && len + 24 < sizeof run->id) {
        snprintf(run->id + len, sizeof run->id - len, "#%" PRIu64, generation);
    }
    const json_t *uptime = json_object_get(json, "uptime_seconds");
    double seconds = json_number_value(uptime != NULL ? uptime : json_object_get(json, "uptime"));
    if (seconds > 0 && seconds < 1e12) {
        run->uptime_ms = (uint64_t)(seconds * 1000);
    }
}

/* Every rank has a KV cache of its own, and the numbers are of one rank. `internal_states` has an
 * element for each rank, in some versions only for the first. */
static void read_capacity(struct gv_engine_info *info, const json_t *json)
{
    static const char *const names[] = {"max_total_num_tokens", "max_total_tokens"};
    const json_t *states = json_object_get(json, "internal_states");
    size_t state_count = json_array_size(states);
    uint64_t rank_count = info->dp_size > 1 ? info->dp_size : 1;
    uint64_t tokens = 0;
    for (size_t i = 0; i < state_count; i++) {
        const json_t *state = json_array_get(states, i);
        uint64_t own = gv_json_uint(state, "max_total_num_tokens");
        tokens +=
            own > 0 ? own : gv_json_uint(json_object_get(state, "memory_usage"), "token_capacity");
    }
    if (tokens > 0 && state_count != rank_count) {
        tokens = tokens / state_count * rank_count;
    }
    for (size_t i = 0; tokens == 0 && i < sizeof names / sizeof names[0]; i++) {
        tokens = gv_json_uint(json, names[i]) * rank_count;
    }
    if (tokens > 0) {
        info->capacity_tokens = tokens;
    }
}

/* SGLang lowers the ratio if the host has too little memory. Copies of the model do that each on
 * their own, and report in any order. */
static double mean_hicache_ratio(const json_t *json)
{
    const json_t *states = json_object_get(json, "internal_states");
    size_t count = json_array_size(states) > 0 ? json_array_size(states) : 1;
    double sum = 0;
    for (size_t i = 0; i < count; i++) {
        sum += json_number_value(find_live(json, json_array_get(states, i), "hicache_ratio"));
    }
    return sum / (double)count;
}

/* These take the place of HiCache, and report no size. */
static bool has_external_cache(const json_t *json)
{
    return json_is_true(json_object_get(json, "enable_lmcache")) ||
           json_is_true(json_object_get(json, "enable_flexkv")) ||
           json_is_true(json_object_get(json, "enable_unified_cache_external_linker"));
}

/* With HiCache the host's memory holds `hicache_ratio` times as much as the device, unless
 * `hicache_size` gives it in GB. The size on the device is told in GiB. */
static void read_tiers(struct gv_engine_info *info, const json_t *json)
{
    info->farthest = GV_TIER_DEVICE;
    info->host_tokens = 0;
    info->has_store = has_external_cache(json);
    if (info->has_store) {
        info->farthest = GV_TIER_HOST;
    }
    if (!json_is_true(json_object_get(json, "enable_hierarchical_cache"))) {
        return;
    }
    const json_t *state = first_state(json);
    double device_gib =
        json_number_value(json_object_get(json_object_get(state, "memory_usage"), "kvcache"));
    double host_gb = json_number_value(json_object_get(json, "hicache_size"));
    double ratio = mean_hicache_ratio(json);
    if (host_gb > 0) {
        ratio = device_gib > 0 ? host_gb * 1e9 / (device_gib * GV_ENGINE_GIB) : 0;
    }
    double tokens = ratio * (double)info->capacity_tokens / (info->dp_size > 1 ? info->dp_size : 1);
    bool has_storage = json_is_string(find_live(json, state, "hicache_storage_backend"));
    info->host_tokens = tokens > 0 && tokens <= GV_ENGINE_TOKENS_MAX ? (uint64_t)tokens : 0;
    info->has_store = info->has_store || has_storage;
    info->farthest = has_storage ? GV_TIER_DISK : GV_TIER_HOST;
}

static enum gv_store_writes store_writes_of(const json_t *json)
{
    const char *policy =
        json_string_value(find_live(json, first_state(json), "hicache_write_policy"));
    if (policy != NULL && strcmp(policy, "write_back") == 0) {
        return GV_WRITES_AT_EVICTION;
    }
    bool is_selective = policy != NULL && strcmp(policy, "write_through_selective") == 0;
    return is_selective ? GV_WRITES_AT_REUSE : GV_WRITES_AT_ONCE;
}

/* The option `max_running_requests` is mostly null, and the scheduler may have lowered it. An
 * operator may set a cap below that, which the ranks of data-parallel attention share. */
static uint16_t batch_limit_of(const json_t *json)
{
    const json_t *state = first_state(json);
    uint64_t limit = gv_json_uint(state, "effective_max_running_requests_per_dp");
    uint64_t cap = gv_json_uint(state, "max_running_requests_cap");
    uint64_t groups = gv_json_uint(json, "attn_dp_size");
    if (cap > 0 && groups > 1) {
        cap = cap > groups ? cap / groups : 1;
    }
    limit = cap > 0 && cap < limit ? cap : limit;
    return limit <= UINT16_MAX ? (uint16_t)limit : 0;
}

/* The option has the second name in older versions. SGLang never says what is in the slots. */
static uint32_t adapter_slots_of(const json_t *json)
{
    uint64_t slots = gv_json_uint(json, "max_device_loras");
    slots = slots > 0 ? slots : gv_json_uint(json, "max_loras_per_batch");
    return slots <= UINT32_MAX ? (uint32_t)slots : 0;
}

static bool has_full_attention(const json_t *json)
{
    const json_t *state = first_state(json);
    const json_t *memory = json_object_get(state, "memory_usage");
    return gv_json_uint(memory, "token_capacity_swa") == 0 &&
           !json_is_true(json_object_get(json, "uses_mamba_radix_cache"));
}

static uint16_t port_of_rank(uint16_t first, uint32_t rank)
{
    return first != 0 && first + rank <= UINT16_MAX ? (uint16_t)(first + rank) : 0;
}

static bool binds_events(const json_t *config, const char *endpoint)
{
    const json_t *bind = json_object_get(config, "bind");
    return json_is_boolean(bind)
               ? json_is_true(bind)
               : strchr(endpoint, '*') != NULL || strstr(endpoint, "::") != NULL ||
                     strstr(endpoint, "0.0.0.0") != NULL;
}

/* The value of --kv-events-config: a JSON object inside of a text. */
static void read_kv_events(struct gv_engine_info *info, const json_t *json)
{
    const char *text = json_string_value(json_object_get(json, "kv_events_config"));
    json_t *config = text != NULL ? gv_json_parse(gv_slice_text(text)) : NULL;
    info->sends_events_away = false;
    struct gv_kv_ports first = gv_engine_info_read_kv_ports(info, config, binds_events);
    for (uint32_t i = 0; i < GV_ENGINE_RANKS_MAX; i++) {
        uint32_t rank = info->first_rank + i;
        info->kv_ports[i] = (struct gv_kv_ports){.events = port_of_rank(first.events, rank),
                                                 .replay = port_of_rank(first.replay, rank)};
    }
    json_decref(config);
}

/* vLLM has a path /server_info for its developers, with other fields. */
static void identify(struct gv_engine_info *info, const json_t *json)
{
    static const char *const own[] = {"disaggregation_mode", "max_total_num_tokens", "tp_size",
                                      "internal_states"};
    for (size_t i = 0; i < sizeof own / sizeof own[0]; i++) {
        if (json_object_get(json, own[i]) != NULL) {
            gv_engine_info_set_runtime(info, "sglang");
        }
    }
}

/* Used only when /v1/models has named no model. */
static void read_model(struct gv_engine_info *info, const json_t *json)
{
    static const char *const names[] = {"served_model_name", "model_path"};
    for (size_t i = 0; i < sizeof names / sizeof names[0] && info->model_count == 0; i++) {
        gv_engine_info_add_model(info, json_string_value(json_object_get(json, names[i])));
    }
}

/*
 * Ranks are whole copies of the model or groups of data-parallel attention; SGLang refuses to have
 * both. The options are those of the start, so after elastic scaling only `internal_states` has
 * their number. Some versions report only the first rank there.
 *
 * The Rust frontend has a port for each rank, which serves no other one.
 */
static void read_ranks(struct gv_engine_info *info, const json_t *json)
{
    uint64_t copies = gv_json_uint(json, "dp_size");
    uint64_t groups = gv_json_uint(json, "attn_dp_size");
    size_t state_count = json_array_size(json_object_get(json, "internal_states"));
    uint64_t count = state_count > 1 ? state_count : copies > groups ? copies : groups;
    const json_t *deployment = json_object_get(json, "deployment_info");
    uint64_t own = gv_json_uint(deployment, "dp_rank");
    info->takes_reported_ranks =
        json_is_integer(json_object_get(deployment, "dp_rank")) && own <= UINT16_MAX;
    info->first_rank = info->takes_reported_ranks ? (uint16_t)own : 0;
    info->dp_size = info->takes_reported_ranks ? 1 : count <= UINT16_MAX ? (uint32_t)count : 0;
}

bool gv_sglang_read_server_info(struct gv_engine_info *info, struct gv_slice body)
{
    json_t *json = gv_json_parse(body);
    bool is_understood = json_is_object(json);
    if (is_understood) {
        read_model(info, json);
        read_role(info, json);
        read_ranks(info, json);
        /* A small KV cache limits the prompt to less than the context length. */
        info->prompt_max_tokens = gv_json_context(json, "max_req_input_len");
        read_capacity(info, json);
        read_tiers(info, json);
        info->batch_limit = batch_limit_of(json);
        info->adapter_slots = adapter_slots_of(json);
        uint64_t page_size = gv_json_uint(json, "page_size");
        info->block_tokens = page_size <= UINT16_MAX ? (uint16_t)page_size : 0;
        info->is_cache_off = json_is_true(json_object_get(json, "disable_radix_cache"));
        info->store_writes = store_writes_of(json);
        info->reports_cached = json_is_true(json_object_get(json, "enable_cache_report"));
        uint64_t port = gv_json_uint(json, "disaggregation_bootstrap_port");
        info->bootstrap_port = port <= UINT16_MAX ? (uint16_t)port : 0;
        info->has_full_attention = has_full_attention(json);
        read_kv_events(info, json);
        read_run(&info->run, json);
        identify(info, json);
    }
    json_decref(json);
    return is_understood;
}

/* ---- /model_info, /get_model_info ---- */

bool gv_sglang_read_model_info(struct gv_engine_info *info, struct gv_slice body)
{
    json_t *json = gv_json_parse(body);
    bool is_understood = json_is_object(json);
    read_model(info, json);
    if (is_understood) {
        info->generates_text = json_is_true(json_object_get(json, "is_generation"));
    }
    json_decref(json);
    return is_understood;
}

/* ---- load ---- */

static uint32_t read_count(const json_t *json, const char *name)
{
    uint64_t number = gv_json_uint(json, name);
    return number < UINT32_MAX ? (uint32_t)number : UINT32_MAX;
}

/* Derive the cache hits from /v1/loads: tokens that were received, and neither wait nor were
 * computed, were found in some tier of the cache. SGLang's own hit counters would need
 * --enable-metrics and a second, much longer answer. The result is approximate, because computed
 * tokens are reported one batch late, and are counted again after a retraction. */
static void read_lookups(const json_t *json, struct gv_engine_load *load)
{
    const char *computed_name = "total_prefill_uncached_tokens";
    uint64_t received = gv_json_uint(json, "total_received_tokens");
    if (received == 0 || !json_is_integer(json_object_get(json, computed_name))) {
        return;
    }
    uint64_t computed = gv_json_uint(json, computed_name);
    uint64_t used = gv_json_uint(json, "num_used_tokens");
    uint64_t total = gv_json_uint(json, "num_total_tokens"); /* used and waiting */
    uint64_t not_found = computed + (total > used ? total - used : 0);
    load->cached_tokens = received > not_found ? received - not_found : 0;
    load->queried_tokens = load->cached_tokens + computed;
}

/* SGLang has six sums over its decode steps, of which the last is their tokens. 0: unknown. */
static uint64_t read_generated(const json_t *json)
{
    const json_t *sums = json_object_get(json, "decode_moments");
    double tokens = json_array_size(sums) == 6 ? json_number_value(json_array_get(sums, 5)) : 0;
    return tokens > 0 && tokens < (double)INT64_MAX ? (uint64_t)tokens : 0;
}

/* An element of /v1/loads, or of /get_load, which has other names for some fields. */
static void read_rank(const json_t *json, uint32_t position, struct gv_engine_load *load)
{
    const json_t *rank = json_object_get(json, "dp_rank");
    const json_t *usage = json_object_get(json, "token_usage");
    *load = (struct gv_engine_load){.rank = position};
    if (json_is_integer(rank) && json_integer_value(rank) >= 0) {
        load->rank = read_count(json, "dp_rank");
    }
    load->used_tokens = gv_json_uint(json, "num_used_tokens");
    if (load->used_tokens == 0) {
        load->used_tokens = gv_json_uint(json, "num_tokens");
    }
    load->generated_tokens = read_generated(json);
    load->waiting = read_count(json, "num_waiting_reqs");
    load->running = read_count(json, "num_running_reqs");
    uint32_t total = read_count(json, "num_reqs"); /* of /get_load: running and waiting */
    if (load->running == 0 && total > load->waiting) {
        load->running = total - load->waiting;
    }
    double share = json_number_value(usage);
    uint64_t capacity = gv_json_uint(json, "max_total_num_tokens");
    if (!json_is_number(usage) && capacity > 0) {
        share = (double)load->used_tokens / (double)capacity;
    }
    load->has_usage = json_is_number(usage) || capacity > 0;
    load->usage = share < 0 ? 0 : share > 1 ? 1 : share;
    read_lookups(json, load);
}

uint32_t gv_sglang_read_loads(struct gv_slice body, struct gv_engine_load *loads)
{
    json_t *json = gv_json_parse(body);
    const json_t *ranks = json_is_array(json) ? json : json_object_get(json, "loads");
    uint32_t count = 0;
    for (size_t i = 0; i < json_array_size(ranks) && count < GV_ENGINE_RANKS_MAX; i++) {
        const json_t *item = json_array_get(ranks, i);
        if (json_is_object(item)) {
            read_rank(item, count, &loads[count]);
            loads[count].counts_only_named = json_array_size(ranks) > 1;
            count += 1;
        }
    }
    json_decref(json);
    return count;
}

/* ---- /metrics ---- */

bool gv_sglang_read_metrics(struct gv_engine_info *info, struct gv_slice body)
{
    return gv_scrape_run(body, "sglang:prompt_tokens_total", &info->run);
}

uint32_t gv_sglang_read_load_metrics(struct gv_slice body, struct gv_engine_load *loads)
{
    static const struct gv_scrape_gauge gauges[] = {
        {"sglang:num_running_reqs", GV_SCRAPE_RUNNING},
        {"sglang:num_queue_reqs", GV_SCRAPE_WAITING},
        {"sglang:token_usage", GV_SCRAPE_USAGE},
        {NULL, GV_SCRAPE_RUNNING},
    };
    return gv_scrape_loads(body, gauges, "dp_rank", loads);
}
