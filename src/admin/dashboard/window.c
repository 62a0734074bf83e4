/* window.c - see window.h. */
#include "admin/dashboard/window.h"

#include "admin/dashboard/targets.h"
#include "grapevine/base/metric.h"
#include "grapevine/diagnosis/tally.h"
#include "grapevine/net/loop.h"
#include "grapevine/proxy/telemetry/wait_census.h"

#include <stdio.h>
#include <string.h>

#define SERIES_MAX (2 * GV_WORKERS_MAX) /* with removed workers whose metrics still exist */

struct model_times {
    struct gv_token_times now;
    struct gv_token_times readings[GV_WINDOW_STEPS];
    bool has_metrics; /* at the present reading */
};

/* What a metric family adds to the figures. */
struct family_rule {
    const char *family;
    bool is_of_worker; /* its first label is a worker; else it counts for the node */
    enum gv_figure figure;
    size_t label;       /* only cells in which this label ... */
    const char *prefix; /* ... begins so */
};

static const struct family_rule rules[] = {
    {"gv_http_requests_total", false, GV_FIGURE_REQUESTS, 0, ""},
    {"gv_http_faults_total", false, GV_FIGURE_FAILED, 0, "service"},
    {"gv_http_requests_total", false, GV_FIGURE_LIMITED, 1, "429"},
    {"gv_time_to_first_token_seconds", false, GV_FIGURE_FIRST_TOKEN, 0, ""},
    {"gv_prompt_blocks_total", false, GV_FIGURE_BLOCKS, 0, ""},
    {"gv_prompt_blocks_matched_total", false, GV_FIGURE_MATCHED_BLOCKS, 0, ""},
    {"gv_worker_requests_total", true, GV_FIGURE_REQUESTS, 0, ""},
    {"gv_worker_requests_total", true, GV_FIGURE_FAILED, 2, "error"},
    {"gv_worker_time_to_first_token_seconds", true, GV_FIGURE_FIRST_TOKEN, 0, ""},
    {"gv_worker_input_tokens_total", true, GV_FIGURE_INPUT_TOKENS, 0, ""},
    {"gv_worker_input_tokens_total", true, GV_FIGURE_ESTIMATED_INPUT, 2, "estimated"},
    {"gv_worker_output_tokens_total", true, GV_FIGURE_OUTPUT_TOKENS, 0, ""},
    {"gv_worker_output_tokens_total", true, GV_FIGURE_ESTIMATED_OUTPUT, 2, "estimated"},
    {"gv_worker_cache_queries_total", true, GV_FIGURE_CACHEABLE_TOKENS, 2, "reported"},
    {"gv_worker_cache_queries_total", true, GV_FIGURE_ESTIMATED_QUERIES, 2, "estimated"},
    {"gv_worker_cache_hits_total", true, GV_FIGURE_CACHED_TOKENS, 2, "reported"},
    {"gv_worker_cache_hits_total", true, GV_FIGURE_ESTIMATED_HITS, 2, "estimated"},
    {"gv_cached_tokens_predicted_total", true, GV_FIGURE_PREDICTED_TOKENS, 0, ""},
};

void gv_window_init(struct gv_window *window, uint64_t now_ms)
{
    uint64_t secret[2];
    gv_random_bytes(secret, sizeof secret);
    *window = (struct gv_window){.oldest = 0};
    gv_map_init(&window->workers, GV_MEM_GENERAL, SERIES_MAX, secret);
    gv_map_init(&window->models, GV_MEM_GENERAL, SERIES_MAX, secret);
    for (size_t i = 0; i < GV_WINDOW_STEPS; i++) {
        window->read_at_ms[i] = now_ms;
        gv_report_memory_init(&window->steps[i].memory);
    }
}

void gv_window_deinit(struct gv_window *window)
{
    for (size_t i = 0; i < GV_WINDOW_STEPS; i++) {
        gv_report_memory_deinit(&window->steps[i].memory);
    }
    gv_map_deinit_with_values(&window->models, GV_MEM_GENERAL);
    gv_map_deinit_with_values(&window->workers, GV_MEM_GENERAL);
}

/* A new value has `size` zero bytes. NULL: there is no room. */
static void *find_or_add(struct gv_map *map, const char *key, size_t size)
{
    void *value = gv_map_find(map, gv_slice_text(key));
    if (value != NULL) {
        return value;
    }
    value = gv_mem_new(GV_MEM_GENERAL, size);
    if (value != NULL && gv_map_put(map, gv_slice_text(key), value) != GV_OK) {
        gv_mem_free(GV_MEM_GENERAL, value);
        return NULL;
    }
    return value;
}

struct family_reader {
    struct gv_window *window;
    const struct family_rule *rule;
};

static void read_cell(void *owner, const char *const *values, const struct gv_metric *cell)
{
    const struct family_reader *reader = owner;
    const struct family_rule *rule = reader->rule;
    /* The endpoint "local" is probes and the admin API. The decode pool computes no prompt. */
    if (strcmp(values[0], "local") == 0 || strcmp(values[0], "decode") == 0 ||
        !gv_slice_starts_with(gv_slice_text(values[rule->label]), rule->prefix)) {
        return;
    }
    struct gv_window_series *series =
        rule->is_of_worker ? find_or_add(&reader->window->workers, values[0], sizeof *series)
                           : &reader->window->node;
    if (series == NULL) {
        return;
    }
    series->has_metrics = true;
    if (rule->figure != GV_FIGURE_FIRST_TOKEN) {
        series->now.of[rule->figure] += gv_metric_value(cell);
        return;
    }
    for (size_t i = 0; i < GV_WORKER_METRICS_BUCKETS; i++) {
        series->now.of[GV_FIGURE_FIRST_TOKEN + i] += (double)gv_metric_bucket(cell, i);
    }
}

static void read_times(void *models, const char *const *values, const struct gv_metric *cell)
{
    struct model_times *model = find_or_add(models, values[0], sizeof *model);
    if (model != NULL) {
        model->has_metrics = true;
        gv_token_times_read(&model->now, values[1], cell);
    }
}

/* Set `now` of all models, and forget those whose metrics were dropped. */
static void read_models(struct gv_map *models)
{
    struct gv_slice name;
    void *value;
    gv_metric_each("gv_token_time_seconds", read_times, models);
    for (size_t at = 0; gv_map_next(models, &at, &name, &value);) {
        struct model_times *model = value;
        if (model->has_metrics) {
            model->has_metrics = false;
        } else {
            gv_mem_free(GV_MEM_GENERAL, gv_map_take(models, name));
        }
    }
}

/* Set `now` of all series. */
static void read_metrics(struct gv_window *window)
{
    struct gv_slice url;
    void *value;
    window->node.now = (struct gv_figures){{0}};
    for (size_t at = 0; gv_map_next(&window->workers, &at, &url, &value);) {
        struct gv_window_series *series = value;
        series->now = (struct gv_figures){{0}};
        series->has_metrics = false;
    }
    for (size_t i = 0; i < sizeof rules / sizeof rules[0]; i++) {
        struct family_reader reader = {window, &rules[i]};
        gv_metric_each(rules[i].family, read_cell, &reader);
    }
    read_models(&window->models);
}

static uint32_t newest_of(const struct gv_window *window)
{
    return (window->oldest + GV_WINDOW_STEPS - 1) % GV_WINDOW_STEPS;
}

/* The sum of the steps. A step in which a counter fell is left out: the metrics of one of the
 * worker's models were dropped then. */
static struct gv_figures increase_of(const struct gv_window *window,
                                     const struct gv_window_series *series)
{
    struct gv_figures sum = {{0}};
    for (uint32_t i = 0; i < GV_WINDOW_STEPS; i++) {
        struct gv_figures step =
            i == newest_of(window) ? series->now : series->readings[(i + 1) % GV_WINDOW_STEPS];
        bool fell = false;
        gv_figures_add(&step, &series->readings[i], -1);
        for (size_t j = 0; j < GV_FIGURE_COUNT; j++) {
            fell = fell || step.of[j] < 0;
        }
        gv_figures_add(&sum, &step, fell ? 0 : 1);
    }
    if (series->now.of[GV_FIGURE_CACHEABLE_TOKENS] <= 0) {
        sum.of[GV_FIGURE_UNREPORTED_TOKENS] =
            sum.of[GV_FIGURE_INPUT_TOKENS] - sum.of[GV_FIGURE_ESTIMATED_INPUT];
    }
    return sum;
}

static void count_failure(struct gv_report_memory *memory, struct gv_report_faults *faults,
                          const struct gv_failure_row *row)
{
    struct gv_report_failure_cause_list *causes = row->fault == GV_FAULT_SERVICE ? &faults->service
                                                  : row->fault == GV_FAULT_CAPACITY
                                                      ? &faults->capacity
                                                      : &faults->client;
    struct gv_report_failure_cause *cause = GV_TALLY_ENTRY(memory, causes, row->cause);
    if (cause == nullptr) {
        return;
    }
    char status[8];
    (void)snprintf(status, sizeof status, "%u", row->status);
    cause->failures.count += row->count;
    gv_tally_count(memory, &cause->failures.statuses, status, row->count);
    gv_tally_count(memory, &cause->failures.workers, row->worker, row->count);
    gv_tally_count(memory, &cause->failures.senders, row->sender, row->count);
    gv_tally_count(memory, &cause->failures.models, row->model, row->count);
}

static void take_tallies(struct gv_window *window)
{
    struct gv_window_step *step = &window->steps[newest_of(window)];
    uint32_t count;
    struct gv_failure_row *rows = gv_failure_tally_take(&count);
    for (uint32_t i = 0; i < count; i++) {
        count_failure(&step->memory, &step->tallies.causes, &rows[i]);
    }
    gv_mem_free(GV_MEM_GENERAL, rows);
    gv_targets_take(&step->memory, &step->tallies.attainment);
}

void gv_window_tick(struct gv_window *window, uint64_t length_ms, uint64_t now_ms)
{
    struct gv_slice url;
    void *value;
    take_tallies(window);
    if (now_ms < window->read_at_ms[newest_of(window)] + length_ms / GV_WINDOW_STEPS) {
        return;
    }
    read_metrics(window);
    for (size_t at = 0; gv_map_next(&window->workers, &at, &url, &value);) {
        struct gv_window_series *series = value;
        series->readings[window->oldest] = series->now;
        if (!series->has_metrics) {
            gv_mem_free(GV_MEM_GENERAL, gv_map_take(&window->workers, url));
        }
    }
    window->node.readings[window->oldest] = window->node.now;
    for (size_t at = 0; gv_map_next(&window->models, &at, &url, &value);) {
        struct model_times *model = value;
        model->readings[window->oldest] = model->now;
    }
    gv_report_memory_clear(&window->steps[window->oldest].memory);
    window->steps[window->oldest].tallies = (struct gv_report_part){};
    window->read_at_ms[window->oldest] = now_ms;
    window->oldest = (window->oldest + 1) % GV_WINDOW_STEPS;
}

static struct gv_report_model_waits describe_wait(struct gv_report_memory *memory,
                                                  const struct gv_wait_row *row)
{
    struct gv_report_model_waits waits = {.model = gv_report_text(memory, row->group.model)};
    struct gv_report_wait_counts counts = {.count = row->count, .longest_ms = row->longest_ms};
    const struct gv_report_wait_counts **const places[GV_WAIT_PLACE_COUNT] = {
        [GV_WAIT_AT_LIMIT] = &waits.places.limit,
        [GV_WAIT_AT_NODE] = &waits.places.node,
        [GV_WAIT_AT_ENGINE] = &waits.places.engine,
        [GV_WAIT_FOR_WHOLE] = &waits.places.whole};
    gv_tally_count(memory, &counts.senders, row->group.sender, row->count);
    *places[row->group.place] = GV_REPORT_COPY(memory, &counts);
    return waits;
}

/* Add `times` to those of a model, and to `total`. `model` is its item in `models`, or NULL. */
static void add_token_times(struct gv_report_memory *memory,
                            struct gv_report_model_token_times_list *models,
                            struct gv_report_model_token_times *model, const char *name,
                            struct gv_token_times *times, struct gv_token_times *total)
{
    gv_token_times_add(total, times, 1);
    if (model != nullptr) {
        gv_token_times_add_reported(times, &model->times, 1);
        model->times = gv_token_times_report(memory, times);
    } else {
        const struct gv_report_model_token_times first = {gv_report_string(memory, name),
                                                          gv_token_times_report(memory, times)};
        GV_REPORT_APPEND(memory, models, &first);
    }
}

static const char *copy_key(struct gv_report_memory *memory, struct gv_slice key)
{
    return gv_report_print(memory, "%.*s", (int)key.len, (const char *)key.data);
}

/* A report with the token times of the window, and with each group of requests that waits now. */
static struct gv_report_part report_times(struct gv_report_memory *memory,
                                          const struct gv_window *window, uint64_t now_ms)
{
    struct gv_slice name;
    void *value;
    struct gv_report_part report = {};
    struct gv_report_model_token_times_list *models = &report.model_token_times;
    struct gv_token_times total = {};
    for (size_t at = 0; gv_map_next(&window->models, &at, &name, &value);) {
        const struct model_times *model = value;
        struct gv_token_times times = model->now;
        gv_token_times_add(&times, &model->readings[window->oldest], -1);
        add_token_times(memory, models, nullptr, copy_key(memory, name), &times, &total);
    }
    uint32_t count;
    struct gv_wait_row *rows = gv_wait_census_copy(now_ms, &count);
    for (uint32_t row = 0; row < count; row++) {
        const char *model = rows[row].group.model;
        struct gv_report_model_waits waits = describe_wait(memory, &rows[row]);
        struct gv_token_times times = {};
        for (size_t i = 0; i <= GV_FINE_BOUND_COUNT; i++) {
            times.of[GV_TOKEN_TIME_WAITING][i] = rows[row].buckets[i];
        }
        add_token_times(memory, models, GV_REPORT_FIND(*models, model, model), model, &times,
                        &total);
        GV_REPORT_APPEND(memory, &report.waits, &waits);
    }
    gv_mem_free(GV_MEM_GENERAL, rows);
    report.token_times = gv_token_times_report(memory, &total);
    return report;
}

static void set_counts(struct gv_report_memory *memory, const struct gv_window *window,
                       struct gv_report_part *report)
{
    struct gv_slice url;
    void *series;
    struct gv_figures total = increase_of(window, &window->node);
    /* The metrics of workers count a 401 among the rejections. */
    const struct gv_report_failure_cause *refused =
        GV_REPORT_FIND(report->causes.service, name, "engine_key");
    for (size_t at = 0; gv_map_next(&window->workers, &at, &url, &series);) {
        struct gv_figures counts = increase_of(window, series);
        struct gv_report_worker_counts worker = {.url = copy_key(memory, url)};
        if (refused != nullptr) {
            counts.of[GV_FIGURE_FAILED] +=
                (double)gv_report_count_of(&refused->failures.workers, worker.url);
        }
        /* Tokens are counted by worker only. */
        for (size_t i = GV_FIGURE_INPUT_TOKENS; i <= GV_FIGURE_CACHED_TOKENS; i++) {
            total.of[i] += counts.of[i];
        }
        if (counts.of[GV_FIGURE_REQUESTS] > 0) {
            worker.counts = gv_figures_report(memory, &counts);
            GV_REPORT_APPEND(memory, &report->workers, &worker);
        }
    }
    report->counts = gv_figures_report(memory, &total);
}

struct gv_report_part gv_window_report(struct gv_report_memory *memory, struct gv_window *window,
                                       uint64_t now_ms)
{
    read_metrics(window);
    take_tallies(window);
    struct gv_report_part parts[1 + GV_WINDOW_STEPS] = {report_times(memory, window, now_ms)};
    /* The newest step comes first, so that its names are kept if there are too many. */
    for (uint32_t i = 1; i <= GV_WINDOW_STEPS; i++) {
        parts[i] = window->steps[(window->oldest + GV_WINDOW_STEPS - i) % GV_WINDOW_STEPS].tallies;
    }
    struct gv_report_part report = gv_tally_merge(
        memory, &(struct gv_report_part_list){.items = parts, .count = 1 + GV_WINDOW_STEPS});
    GV_EACH (source, report.attainment) {
        GV_TALLY_CUT(&source->models);
        GV_EACH (model, source->models) {
            GV_TALLY_CUT(&model->tenants);
        }
    }
    report.window_ms = now_ms - window->read_at_ms[window->oldest];
    set_counts(memory, window, &report);
    return report;
}
