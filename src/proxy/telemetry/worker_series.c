/* worker_series.c - see worker_series.h and grapevine/proxy/worker_metrics.h. */
#include "proxy/telemetry/worker_series.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/fine_bounds.h"
#include "grapevine/net/loop.h"
#include "grapevine/proxy/attribution/prefill_totals.h"

/* A full cache is emptied. It can fill with names that clients invent, where a worker takes any. */
#define CACHED_PAIRS_MAX (2 * GV_WORKERS_MAX)

GV_METRIC(requests, COUNTER, "gv_worker_requests_total",
          "Attempts at a worker, by how they ended: ok, rejected (4xx), error, cancelled.",
          .labels = {"worker", "model", "outcome"},
          .remark =
              "An `error` is a status 5xx, no connection, a timeout or an incomplete response. A "
              "retry is another attempt; prefill and decode are one each. Here and in the other "
              "counters and histograms by worker and model, a model that the worker does not list "
              "is `unknown`, and pairs beyond --metrics-max-pairs are `other`. The series of a "
              "removed worker or an unloaded model are shown once more, and then disappear.");
GV_METRIC(
    input_tokens, COUNTER, "gv_worker_input_tokens_total",
    "Prompt tokens that a worker has served, as it reported or else estimated.",
    .labels = {"worker", "model", "source"},
    .remark =
        "Only responses with status 200 count; with PD disaggregation, at the prefill worker. "
        "`source` is `reported` if the response has its `usage` (of a message: with the tokens "
        "read from and written to the cache), and else `estimated` from the prompt's length. If "
        "the last attempt gave no output, as when a broken stream could not resume, input and "
        "output count for the worker `other`.");
GV_METRIC(output_tokens, COUNTER, "gv_worker_output_tokens_total",
          "Tokens that a worker generated, as it reported or else estimated.",
          .labels = {"worker", "model", "source"},
          .remark = "Only responses with status 200 count; with PD disaggregation at the decode "
                    "worker, and after a mid-stream failover at the last worker. `source` is "
                    "`reported`, or `estimated` from the number of a stream's events. Input and "
                    "output of a response that has failed over are `estimated`.");
GV_METRIC(cache_queries, COUNTER, "gv_worker_cache_queries_total",
          "Prompt tokens whose cached part the worker reported, or else the node predicted.",
          .labels = {"worker", "model", "source"},
          .remark = "`source` is `reported` or `estimated`. There is no prediction for providers, "
                    "or with a policy that records no prefixes.");
GV_METRIC(cache_hits, COUNTER, "gv_worker_cache_hits_total",
          "The cached part of gv_worker_cache_queries_total.",
          .labels = {"worker", "model", "source"},
          .remark = "The ratio of their rates is the cache hit rate.");
GV_METRIC(
    first_token, HISTOGRAM, "gv_worker_time_to_first_token_seconds",
    "TTFT of a worker: from sending the request to the first body byte of a successful response.",
    .labels = {"worker", "model"}, GV_METRIC_BOUNDS(gv_metric_seconds_bounds),
    .remark = "A non-streaming response counts with its whole duration.");
GV_METRIC(duration, HISTOGRAM, "gv_worker_request_seconds",
          "Time from sending a request to a worker to the last byte of a successful response.",
          .labels = {"worker", "model"}, GV_METRIC_BOUNDS(gv_metric_seconds_bounds));
GV_METRIC(predicted_tokens, COUNTER, "gv_cached_tokens_predicted_total",
          "Cached prompt tokens as the trie predicted, of responses whose engine reports them.",
          .labels = {"worker"});
GV_METRIC(cached_tokens, COUNTER, "gv_cached_tokens_reported_total",
          "Cached prompt tokens as the engines reported.", .labels = {"worker"});
GV_METRIC(token_times, HISTOGRAM, "gv_token_time_seconds",
          "TTFT, and a stream's mean inter-token latency (ITL), in fine buckets.",
          .labels = {"model", "token"}, GV_METRIC_BOUNDS(gv_fine_bounds),
          .remark = "`token` is `first` or `between` (`between_tokens_ms` in the access log). "
                    "Buckets are at most 10 % wide from 0.1 ms to 600 s. Adapters count for their "
                    "worker's first model, and models beyond 32 as `other`.");

static_assert(sizeof gv_metric_seconds_bounds / sizeof(double) + 1 == GV_WORKER_METRICS_BUCKETS,
              "one bucket for each bound, and one for longer times");

static const struct gv_metric_family *const pair_families[] = {
    &requests, &input_tokens, &output_tokens, &cache_queries, &cache_hits, &first_token, &duration};
#define PAIR_FAMILY_COUNT (sizeof pair_families / sizeof pair_families[0])

const char *gv_attempt_outcome_name(enum gv_attempt_outcome outcome)
{
    static const char *const names[GV_ATTEMPT_OUTCOME_COUNT] = {"ok", "rejected", "error",
                                                                "cancelled"};
    GV_ASSERT((unsigned)outcome < GV_ATTEMPT_OUTCOME_COUNT);
    return names[outcome];
}

/* All cells are made at once: Prometheus sees no increase in a series that begins with 1, so it
 * would miss the first error. */
static struct gv_worker_series look_up(const char *worker, const char *model)
{
    static const char *const sources[GV_TOKEN_SOURCE_COUNT] = {"reported", "estimated"};
    const char *values[] = {worker, model, NULL};
    struct gv_worker_series series = {.first_token = gv_metric_get(&first_token, values),
                                      .duration = gv_metric_get(&duration, values)};
    for (int i = 0; i < GV_ATTEMPT_OUTCOME_COUNT; i++) {
        values[2] = gv_attempt_outcome_name((enum gv_attempt_outcome)i);
        series.requests[i] = gv_metric_get(&requests, values);
    }
    for (int i = 0; i < GV_TOKEN_SOURCE_COUNT; i++) {
        values[2] = sources[i];
        series.input_tokens[i] = gv_metric_get(&input_tokens, values);
        series.output_tokens[i] = gv_metric_get(&output_tokens, values);
        series.cache_queries[i] = gv_metric_get(&cache_queries, values);
        series.cache_hits[i] = gv_metric_get(&cache_hits, values);
    }
    return series;
}

static bool lists_model(const struct gv_worker *worker, const char *model)
{
    return worker != NULL && worker->model_count > 0 &&
           gv_worker_serves(worker, gv_slice_text(model));
}

/* ---- the cache of a loop ---- */

void gv_series_cache_init(struct gv_series_cache *cache, uint32_t pairs_max)
{
    uint64_t secret[2];
    gv_random_bytes(secret, sizeof secret);
    *cache = (struct gv_series_cache){.pairs_max = pairs_max};
    gv_map_init(&cache->by_pair, GV_MEM_GENERAL, CACHED_PAIRS_MAX, secret);
}

void gv_series_cache_deinit(struct gv_series_cache *cache)
{
    gv_map_deinit_with_values(&cache->by_pair, GV_MEM_GENERAL);
}

/* A worker's token times are counted under its first model. It may have hundreds of adapters, which
 * is too many for a fine histogram each. */
static void look_up_times(struct gv_worker_series *series, const char *model)
{
    const char *values[] = {GV_WORKER_METRICS_OTHER, "first"};
    size_t models_max = GV_SERIES_TIMED_MODELS_MAX + (gv_metric_find(&token_times, values) != NULL);
    values[0] = model;
    if (gv_metric_find(&token_times, values) == NULL &&
        gv_metric_cell_count(&token_times) >= 2 * models_max) {
        values[0] = GV_WORKER_METRICS_OTHER;
    }
    series->model_first_token = gv_metric_get(&token_times, values);
    values[1] = "between";
    series->model_between_tokens = gv_metric_get(&token_times, values);
}

static struct gv_worker_series series_of(const struct gv_registry_view *view,
                                         struct gv_series_pair pair, uint32_t pairs_max)
{
    const char *separator = strstr(pair.key, "::");
    const char *model = separator != NULL ? separator + 2 : GV_MODEL_UNKNOWN;
    const struct gv_worker *worker = gv_registry_find(view, gv_slice_text(pair.url));
    worker = worker != NULL ? worker : gv_providers_find_worker(view->providers, pair.url);
    if (!lists_model(worker, model)) {
        model = GV_MODEL_UNKNOWN;
    }
    const char *const values[] = {pair.url, model};
    const char *const others[] = {GV_WORKER_METRICS_OTHER, GV_WORKER_METRICS_OTHER};
    size_t cells_max = pairs_max + (gv_metric_find(&duration, others) != NULL ? 1 : 0);
    bool fits =
        gv_metric_find(&duration, values) != NULL || gv_metric_cell_count(&duration) < cells_max;
    struct gv_worker_series series =
        fits ? look_up(pair.url, model) : look_up(others[0], others[1]);
    look_up_times(&series, gv_worker_first_model(worker));
    return series;
}

static struct gv_worker_series *find_or_add(struct gv_series_cache *cache,
                                            const struct gv_registry_view *view,
                                            struct gv_series_pair pair)
{
    char bytes[sizeof pair.index + GV_KEY_MAX];
    size_t key_len = strnlen(pair.key, GV_KEY_MAX);
    memcpy(bytes, &pair.index, sizeof pair.index);
    memcpy(bytes + sizeof pair.index, pair.key, key_len);
    struct gv_slice key = gv_slice_of(bytes, sizeof pair.index + key_len);
    struct gv_worker_series *series = gv_map_find(&cache->by_pair, key);
    if (series != NULL) {
        return series;
    }
    series = gv_mem_new(GV_MEM_GENERAL, sizeof *series);
    if (series == NULL || gv_map_put(&cache->by_pair, key, series) != GV_OK) {
        gv_mem_free(GV_MEM_GENERAL, series);
        return NULL;
    }
    *series = series_of(view, pair, cache->pairs_max);
    return series;
}

struct gv_worker_series *gv_series_cache_find(struct gv_series_cache *cache,
                                              const struct gv_registry_view *view,
                                              struct gv_series_pair pair)
{
    uint64_t drop_count = gv_metric_drop_count();
    if (cache->view_version != view->version || cache->drop_count != drop_count ||
        cache->by_pair.count == CACHED_PAIRS_MAX) {
        gv_series_cache_deinit(cache);
        gv_series_cache_init(cache, cache->pairs_max);
        cache->view_version = view->version;
        cache->drop_count = drop_count;
    }
    if (cache->last == NULL || cache->last_index != pair.index ||
        strcmp(cache->last_key, pair.key) != 0) {
        cache->last = find_or_add(cache, view, pair);
        cache->last_index = pair.index;
        (void)gv_slice_copy_text(gv_slice_text(pair.key), cache->last_key, sizeof cache->last_key);
    }
    return cache->last;
}

void gv_worker_series_add_cached(struct gv_worker_series *series, const char *url,
                                 uint64_t predicted, uint64_t reported)
{
    if (series->cached_tokens == NULL) {
        series->predicted_tokens = gv_metric_get(&predicted_tokens, &url);
        series->cached_tokens = gv_metric_get(&cached_tokens, &url);
    }
    gv_metric_add(series->predicted_tokens, predicted);
    gv_metric_add(series->cached_tokens, reported);
}

/* ---- reading and pruning ---- */

static bool is_in_view(const void *view, const char *const *values)
{
    const struct gv_worker *worker = gv_registry_find(view, gv_slice_text(values[0]));
    if (worker == NULL) {
        return strcmp(values[0], GV_WORKER_METRICS_OTHER) == 0;
    }
    return strcmp(values[1], GV_MODEL_UNKNOWN) == 0 || lists_model(worker, values[1]);
}

static bool is_kept(const void *owner, const char *const *values)
{
    const struct gv_registry_view *view = owner;
    return is_in_view(view, values) || gv_providers_find_worker(view->providers, values[0]) != NULL;
}

static bool is_first_model(const void *owner, const char *const *values)
{
    const struct gv_registry_view *view = owner;
    for (uint32_t i = 0; i < view->count; i++) {
        if (strcmp(gv_worker_first_model(&view->workers[i]), values[0]) == 0) {
            return true;
        }
    }
    return strcmp(values[0], GV_WORKER_METRICS_OTHER) == 0 ||
           gv_providers_find_model(view->providers, gv_slice_text(values[0])) != NULL;
}

void gv_worker_metrics_prune(const struct gv_registry_view *view)
{
    gv_metric_retain(&token_times, is_first_model, view);
    gv_prefill_totals_retain(is_first_model, view);
    for (size_t i = 0; i < PAIR_FAMILY_COUNT; i++) {
        gv_metric_retain(pair_families[i], is_kept, view);
    }
}

struct reader {
    const struct gv_registry_view *view;
    gv_worker_figures_fn on_figures;
    void *owner;
};

static void read_pair(void *owner, const char *const *values, const struct gv_metric *cell)
{
    (void)cell;
    const struct reader *reader = owner;
    if (!is_in_view(reader->view, values)) {
        return;
    }
    struct gv_worker_series series = look_up(values[0], values[1]);
    struct gv_worker_figures figures = {.worker = values[0], .model = values[1]};
    for (int i = 0; i < GV_ATTEMPT_OUTCOME_COUNT; i++) {
        figures.requests[i] = (uint64_t)gv_metric_value(series.requests[i]);
    }
    for (int i = 0; i < GV_TOKEN_SOURCE_COUNT; i++) {
        figures.input_tokens += (uint64_t)gv_metric_value(series.input_tokens[i]);
        figures.output_tokens += (uint64_t)gv_metric_value(series.output_tokens[i]);
    }
    for (size_t i = 0; i < GV_WORKER_METRICS_BUCKETS; i++) {
        figures.first_token[i] = gv_metric_bucket(series.first_token, i);
        figures.duration[i] = gv_metric_bucket(series.duration, i);
    }
    reader->on_figures(reader->owner, &figures);
}

void gv_worker_metrics_each(const struct gv_registry_view *view, gv_worker_figures_fn on_figures,
                            void *owner)
{
    struct reader reader = {.view = view, .on_figures = on_figures, .owner = owner};
    gv_metric_each(duration.name, read_pair, &reader);
}
