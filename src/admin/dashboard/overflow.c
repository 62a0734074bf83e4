/* overflow.c - see overflow.h. */
#include "admin/dashboard/overflow.h"

#include "grapevine/base/metric.h"
#include "grapevine/routing/names/fallback.h"

struct cells {
    struct gv_report_memory *memory;
    struct gv_report_fallbacks all; /* a model of its own for each cell */
};

/* The labels are the model, its fallback, and the reason or the kind of tokens. */
static void add_cell(void *owner, const char *const *values, const struct gv_metric *cell)
{
    struct cells *cells = owner;
    struct gv_report_memory *memory = cells->memory;
    struct gv_report_model_fallbacks model = {.model = gv_report_string(memory, values[0])};
    struct gv_report_fallback_counts pair = {.served_by = gv_report_string(memory, values[1])};
    const struct gv_report_named_count count = {gv_report_string(memory, values[2]),
                                                (uint64_t)gv_metric_value(cell)};
    GV_REPORT_APPEND(memory, &pair.counts, &count);
    GV_REPORT_APPEND(memory, &model.fallbacks, &pair);
    GV_REPORT_APPEND(memory, &cells->all.models, &model);
}

struct gv_report_model_fallbacks_list gv_overflow_report(struct gv_report_memory *memory)
{
    struct cells cells = {.memory = memory};
    gv_metric_each("gv_fallback_requests_total", add_cell, &cells);
    gv_metric_each("gv_fallback_tokens_total", add_cell, &cells);
    const struct gv_report_fallbacks_list one = {.items = &cells.all, .count = 1};
    return GV_REPORT_MERGE(memory, fallbacks, &one).models;
}

static bool is_more_frequent(const void *first, const void *second)
{
    const struct gv_report_overflow_reason *a = first;
    const struct gv_report_overflow_reason *b = second;
    return a->requests > b->requests;
}

static bool has_more_requests(const void *first, const void *second)
{
    const struct gv_report_overflow *a = first;
    const struct gv_report_overflow *b = second;
    return a->requests > b->requests;
}

static struct gv_report_overflow describe_pair(struct gv_report_memory *memory, const char *model,
                                               const struct gv_report_fallback_counts *sums)
{
    struct gv_report_overflow pair = {.model = model,
                                      .served_by = sums->served_by,
                                      .prompt_tokens = gv_report_count_of(&sums->counts, "prompt"),
                                      .cached_tokens = gv_report_count_of(&sums->counts, "cached"),
                                      .unreported_tokens =
                                          gv_report_count_of(&sums->counts, "unreported"),
                                      .output_tokens = gv_report_count_of(&sums->counts, "output")};
    for (enum gv_fallback_reason i = 0; i < GV_FALLBACK_REASON_COUNT; i++) {
        const struct gv_report_overflow_reason reason = {
            .reason = gv_fallback_reason_name(i),
            .why = gv_fallback_reason_meaning(i),
            .requests = gv_report_count_of(&sums->counts, gv_fallback_reason_name(i))};
        pair.requests += reason.requests;
        if (reason.requests > 0) {
            GV_REPORT_INSERT(memory, &pair.reasons, &reason, is_more_frequent, SIZE_MAX);
        }
    }
    return pair;
}

struct gv_report_overflow_list
gv_overflow_describe(struct gv_report_memory *memory,
                     const struct gv_report_model_fallbacks_list *sums)
{
    struct gv_report_overflow_list list = {};
    GV_EACH (model, *sums) {
        GV_EACH (fallback, model->fallbacks) {
            struct gv_report_overflow pair = describe_pair(memory, model->model, fallback);
            GV_REPORT_INSERT(memory, &list, &pair, has_more_requests, GV_OVERFLOW_SHOWN);
        }
    }
    return list;
}
