/* vllm_metrics.c - see vllm_metrics.h. */
#include "engines/kinds/vllm_metrics.h"

#include "engines/kinds/scrape.h"
#include "grapevine/engines/metrics_page.h"
#include <math.h>

#define LORA_GAUGE GV_METRICS_PAGE_LORA_GAUGE

/* The ranks found so far. */
struct ranks {
    uint32_t count, lowest, highest;
    uint8_t seen[(UINT16_MAX + 1) / 8]; /* a bit for each number */
};

/* false: it was there already, or no rank has such a number. */
static bool add_rank(struct ranks *ranks, double label)
{
    uint32_t number = label <= UINT16_MAX ? (uint32_t)label : 0;
    uint8_t bit = (uint8_t)(1U << number % 8);
    if (label > UINT16_MAX || (ranks->seen[number / 8] & bit) != 0) {
        return false;
    }
    ranks->seen[number / 8] |= bit;
    ranks->lowest = ranks->count == 0 || number < ranks->lowest ? number : ranks->lowest;
    ranks->highest = number > ranks->highest ? number : ranks->highest;
    ranks->count += 1;
    return true;
}

/* With --data-parallel-hybrid-lb, a host serves a range of a larger engine's ranks, and reports
 * them by their numbers in the engine. If the numbers have gaps, it is not known how requests name
 * them, and the count is 0. */
static void set_ranks(struct gv_engine_info *info, const struct ranks *ranks)
{
    bool is_range = ranks->highest - ranks->lowest < ranks->count;
    info->dp_size = is_range ? ranks->count : 0;
    info->first_rank = is_range ? (uint16_t)ranks->lowest : 0;
}

/*
 * There is one cache_config_info for each rank. kv_cache_size_tokens is the capacity of that rank.
 * In versions without it, the capacity is blocks times tokens in a block, and each line has the
 * blocks of all ranks.
 */
static uint64_t read_capacity(struct gv_slice text, struct ranks *ranks)
{
    double sum = 0;
    double all = 0;
    struct gv_scrape_sample sample;
    while (gv_scrape_next(&text, &sample)) {
        double rank = 0;
        double tokens = 0;
        double block_tokens = 0;
        double block_count = 0;
        if (!gv_slice_is(sample.name, "vllm:cache_config_info")) {
            continue;
        }
        (void)gv_scrape_label(&sample, "engine", &rank);
        if (add_rank(ranks, rank) && gv_scrape_label(&sample, "kv_cache_size_tokens", &tokens)) {
            sum += tokens;
        }
        if (gv_scrape_label(&sample, "block_size", &block_tokens) &&
            gv_scrape_label(&sample, "num_gpu_blocks", &block_count) &&
            block_tokens * block_count > all) {
            all = block_tokens * block_count;
        }
    }
    double tokens = sum > 0 ? sum : all;
    return tokens <= GV_ENGINE_TOKENS_MAX ? (uint64_t)tokens : 0;
}

/*
 * Does the model mix full attention with other kinds of layers? vLLM reports
 * kv_cache_max_concurrency, its blocks divided by the blocks of one request of full context, and a
 * capacity of that many contexts. With mixed layers, a request takes blocks in each group of
 * layers. The capacity is then lower than the blocks suggest, though only slightly if the window is
 * small.
 *
 * With several ranks that comparison needs a tolerance, because a sample has the capacity of the
 * first rank but the blocks of all, and ranks differ a little. So there is a second test: with full
 * attention alone, the concurrency times the blocks of one context is a whole number.
 */
static bool has_mixed_layers(const struct gv_engine_info *info,
                             const struct gv_scrape_sample *sample)
{
    const double rank_spread = 0.05;
    const double float_error = 1e-6;
    double blocks = 0;
    double concurrency = 0;
    if (info->block_tokens == 0 || !gv_scrape_label(sample, "num_gpu_blocks", &blocks)) {
        return false;
    }
    double context = info->context_tokens > 0 ? info->context_tokens : info->block_tokens;
    double request_blocks = ceil(context / info->block_tokens);
    double full_tokens = blocks / request_blocks * context;
    double least_tokens = info->dp_size > 1 ? full_tokens * (1 - rank_spread) : full_tokens - 2;
    if (info->context_tokens > 0) {
        (void)gv_scrape_label(sample, "kv_cache_max_concurrency", &concurrency);
    }
    return (double)info->capacity_tokens < least_tokens ||
           fabs(remainder(concurrency * request_blocks, 1)) > float_error;
}

/* A label that is missing or "None" leaves the size as it is. */
static void read_block_tokens(struct gv_engine_info *info, const struct gv_scrape_sample *sample,
                              const char *label)
{
    double tokens = 0;
    if (gv_scrape_label(sample, label, &tokens) && tokens >= 1 && tokens <= UINT16_MAX) {
        info->block_tokens = (uint16_t)tokens;
    }
}

/*
 * vLLM sets the label sliding_window only if all layers have a window, so mixed layers are
 * inferred. With decode context parallelism, a block spans `block_size` tokens on each of several
 * GPUs, and the effective size is their sum.
 *
 * Routing needs the step in which hits grow. That is a block, unless --prefix-match-unit makes it
 * finer. vLLM has a label for the step, but up to 0.36 it is always "None".
 */
static void read_attention(struct gv_engine_info *info, const struct gv_scrape_sample *sample)
{
    double number = 0;
    read_block_tokens(info, sample, "block_size");
    read_block_tokens(info, sample, "effective_attention_block_size");
    info->has_full_attention = !has_mixed_layers(info, sample) &&
                               !gv_scrape_label(sample, "sliding_window", &number) &&
                               !gv_scrape_label(sample, "mamba_block_size", &number);
    read_block_tokens(info, sample, "prefix_match_unit");
    read_block_tokens(info, sample, "cache_hit_alignment_tokens");
}

/* Read the host tier. --kv-offloading-size is in GiB, and can be converted to
 * tokens only if the device's cache was also configured in bytes. With tensor parallelism the
 * result is too large, until the cached tokens in answers correct the estimate. With LMCache,
 * the option only turns offloading on, and the size is that of a separate process. */
static void read_cache_config(struct gv_engine_info *info, const struct gv_scrape_sample *sample)
{
    double host_gib = 0;
    double device_bytes = 0;
    double tokens = 0;
    info->is_cache_off = gv_scrape_has_label(sample, "enable_prefix_caching=\"False\"");
    bool offloads = gv_scrape_label(sample, "kv_offloading_size", &host_gib) && host_gib > 0;
    bool is_sized = offloads && !gv_scrape_has_label(sample, "kv_offloading_backend=\"lmcache\"");
    if (is_sized && gv_scrape_label(sample, "kv_cache_memory_bytes", &device_bytes) &&
        device_bytes > 0) {
        double device_tokens =
            (double)info->capacity_tokens / (info->dp_size > 1 ? info->dp_size : 1);
        tokens = device_tokens * host_gib * GV_ENGINE_GIB / device_bytes;
    }
    info->farthest = offloads ? GV_TIER_HOST : GV_TIER_DEVICE;
    info->host_tokens = tokens <= GV_ENGINE_TOKENS_MAX ? (uint64_t)tokens : 0;
}

/* Since vLLM 0.33, each rank reports the size of its host tier after its first step. Other
 * connectors from --kv-transfer-config can be detected only by their lookups and hits. */
static void read_tiers(struct gv_engine_info *info, struct gv_slice text)
{
    struct gv_scrape_sample sample;
    double host_tokens = 0;
    info->has_peer_tier = false;
    info->has_connector_hits = false;
    info->has_store = false;
    info->may_drop_block = gv_slice_find(text, gv_slice_text("vllm:spec_decode_")) != NULL;
    while (gv_scrape_next(&text, &sample)) {
        if (gv_slice_is(sample.name, "vllm:cache_config_info")) {
            read_cache_config(info, &sample);
            read_attention(info, &sample);
        } else if (gv_slice_is(sample.name, "vllm:external_prefix_cache_hits_total") &&
                   sample.value > 0) {
            info->has_connector_hits = true;
        } else if (gv_slice_is(sample.name, "vllm:external_prefix_cache_queries_total") &&
                   sample.value > 0) {
            info->has_store = true;
        } else if (gv_slice_is(sample.name, "vllm:kv_offload_config_info")) {
            (void)gv_scrape_label(&sample, "cpu_kv_cache_size_tokens", &host_tokens);
            /* A tier is labelled with its position and type, as in tier="1:p2p". */
            info->has_peer_tier |= gv_slice_find(sample.labels, gv_slice_text(":p2p\"")) != NULL;
        }
    }
    if (host_tokens >= 1 && host_tokens <= GV_ENGINE_TOKENS_MAX) {
        info->farthest = GV_TIER_HOST;
        info->host_tokens = (uint64_t)host_tokens;
    }
}

/* The hits of a connector would not do: they count a transfer when it is planned, also if it then
 * fails and the prompt is computed. */
static void read_prompts(struct gv_engine_prompts *prompts, struct gv_slice text)
{
    struct gv_engine_prompts now = {.are_counted = false};
    struct gv_scrape_sample sample;
    while (gv_scrape_next(&text, &sample)) {
        if (!gv_slice_is(sample.name, "vllm:prompt_tokens_by_source_total")) {
            continue;
        }
        if (gv_scrape_has_label(&sample, "source=\"local_compute\"")) {
            now.are_counted = true;
            now.computed += sample.value;
        } else if (gv_scrape_has_label(&sample, "source=\"external_kv_transfer\"")) {
            now.received += sample.value;
        }
    }
    now.first_computed =
        prompts->are_counted ? fmin(prompts->first_computed, now.computed) : now.computed;
    *prompts = now;
}

/* All ranks sleep together, so the first sample decides. */
static bool is_asleep_by_gauge(struct gv_slice text)
{
    struct gv_scrape_sample sample;
    while (gv_scrape_next(&text, &sample)) {
        if (gv_slice_is(sample.name, "vllm:engine_sleep_state") &&
            gv_scrape_has_label(&sample, "sleep_state=\"awake\"")) {
            return sample.value == 0;
        }
    }
    return false;
}

/* vLLM keeps a sample for each set of adapters that has ever had requests, with the time as its
 * value. The "running" ones include those that wait for a slot, but are loaded soon after. */
bool gv_vllm_read_residency(struct gv_slice body, struct gv_residency_report *report)
{
    struct gv_scrape_sample sample, newest = {.value = 0};
    bool has_gauge = gv_slice_find(body, gv_slice_text(LORA_GAUGE)) != NULL;
    while (has_gauge && gv_scrape_next(&body, &sample)) {
        if (gv_slice_is(sample.name, LORA_GAUGE) && sample.value >= newest.value) {
            newest = sample;
        }
    }
    double slots = 0;
    struct gv_slice names = {.len = 0};
    (void)gv_scrape_label(&newest, "max_lora", &slots);
    (void)gv_scrape_text(&newest, "running_lora_adapters", &names);
    for (size_t from = 0, at = 1; at <= names.len; at++) {
        if (at == names.len || names.data[at] == ',') {
            gv_model_set_add(&report->loaded,
                             gv_model_hash(gv_slice_of(names.data + from, at - from)));
            from = at + 1;
        }
    }
    report->slots = (uint32_t)fmin(slots, UINT32_MAX);
    return report->slots > 0;
}

bool gv_vllm_read_metrics(struct gv_engine_info *info, struct gv_slice body)
{
    struct ranks ranks = {.count = 0};
    bool has_run = gv_scrape_run(body, "vllm:prompt_tokens_total", &info->run);
    uint64_t tokens = read_capacity(body, &ranks);
    if (tokens > 0) {
        info->capacity_tokens = tokens;
    }
    if (ranks.count > 0) {
        set_ranks(info, &ranks);
        read_tiers(info, body);
        read_prompts(&info->prompts, body);
    }
    /* Before the first request, this gauge has only its comment lines. With --disable-log-stats it
     * is missing like all others, and only trying shows whether the engine loads adapters. */
    info->has_lora = info->has_lora || gv_slice_find(body, gv_slice_text("vllm:")) == NULL ||
                     gv_slice_find(body, gv_slice_text(LORA_GAUGE)) != NULL;
    struct gv_residency_report residency = {.slots = 0};
    info->adapter_slots = gv_vllm_read_residency(body, &residency) ? residency.slots : 0;
    if (!info->has_sleep_path) {
        info->sleep = is_asleep_by_gauge(body) ? GV_ENGINE_ASLEEP : GV_ENGINE_AWAKE;
    }
    return has_run || tokens > 0;
}

/* vLLM counts a prompt when it is first scheduled, and not again after a preemption. A KV connector
 * is queried only for tokens that missed on the device. So its hits are added, but its queries
 * would count these tokens twice. */
uint32_t gv_vllm_read_loads(struct gv_slice body, struct gv_engine_load *loads)
{
    static const struct gv_scrape_gauge gauges[] = {
        {"vllm:num_requests_running", GV_SCRAPE_RUNNING},
        {"vllm:num_requests_waiting", GV_SCRAPE_WAITING},
        {"vllm:num_requests_waiting_by_reason reason=\"deferred\"", GV_SCRAPE_DEFERRED},
        {"vllm:kv_cache_usage_perc", GV_SCRAPE_USAGE},
        {"vllm:gpu_cache_usage_perc", GV_SCRAPE_USAGE}, /* in older versions */
        {"vllm:prompt_tokens_total", GV_SCRAPE_PROMPT},
        {"vllm:generation_tokens_total", GV_SCRAPE_GENERATED},
        {"vllm:prefix_cache_queries_total", GV_SCRAPE_QUERIED},
        {"vllm:prefix_cache_hits_total", GV_SCRAPE_CACHED},
        {"vllm:external_prefix_cache_hits_total", GV_SCRAPE_CACHED},
        {"vllm:external_prefix_cache_queries_total", GV_SCRAPE_STORE},
        {NULL, GV_SCRAPE_RUNNING},
    };
    uint32_t count = gv_scrape_loads(body, gauges, "engine", loads);
    for (uint32_t i = 0; i < count; i++) {
        /* Without a prefix cache on the device, a connector has hits though nothing is queried. */
        if (loads[i].cached_tokens > loads[i].queried_tokens) {
            loads[i].cached_tokens = loads[i].queried_tokens;
        }
    }
    if (count > 0) {
        loads[0].seems_asleep = is_asleep_by_gauge(body);
    }
    return count;
}
