/* targets.c - see targets.h. */
#include "admin/dashboard/targets.h"

#include "grapevine/diagnosis/tally.h"
#include "grapevine/proxy/sender.h"
#include "grapevine/proxy/telemetry/attainment.h"
#include "grapevine/proxy/usage_totals.h"

#include <string.h>

/* A count of 0 is left out of reports. */
static void set_count(struct gv_maybe_count *count, uint64_t value)
{
    *count = (struct gv_maybe_count){value, value > 0};
}

static void count_sums(struct gv_report_tenant_targets *tenant,
                       const struct gv_attainment_sums *sums)
{
    if (tenant == nullptr) {
        return;
    }
    struct gv_report_target_counts *counts = &tenant->counts;
    set_count(&counts->met, counts->met.value + sums->results[GV_TTFT_MET]);
    set_count(&counts->missed, counts->missed.value + sums->results[GV_TTFT_MISSED]);
    set_count(&counts->unknown, counts->unknown.value + sums->results[GV_TTFT_UNKNOWN]);
    set_count(&counts->late, counts->late.value + sums->late_count);
    set_count(&counts->queued, counts->queued.value + sums->queued_count);
    set_count(&counts->late_ms, counts->late_ms.value + sums->late_ms);
    set_count(&counts->queue_ms, counts->queue_ms.value + sums->queue_ms);
    if (sums->longest_ms > counts->longest_ms.value) {
        set_count(&counts->longest_ms, sums->longest_ms);
    }
}

struct counter {
    struct gv_report_memory *memory;
    struct gv_report_source_targets_list *tally;
};

static void count_row(void *owner, const struct gv_attainment_row *row)
{
    const struct counter *counter = owner;
    struct gv_report_memory *memory = counter->memory;
    for (enum gv_target_source i = 0; i < GV_TARGET_SOURCE_COUNT; i++) {
        const uint64_t *results = row->sums[i].results;
        if (results[GV_TTFT_MET] + results[GV_TTFT_MISSED] + results[GV_TTFT_UNKNOWN] == 0) {
            continue;
        }
        struct gv_report_source_targets *source =
            GV_TALLY_ENTRY(memory, counter->tally, gv_target_source_name(i));
        struct gv_report_model_targets *model =
            source != nullptr ? GV_TALLY_ENTRY(memory, &source->models, row->model) : nullptr;
        if (model != nullptr) {
            /* The total comes first, so that it has room however many tenants there are. */
            count_sums(GV_TALLY_ENTRY(memory, &model->tenants, ""), &row->sums[i]);
            count_sums(GV_TALLY_ENTRY(memory, &model->tenants, row->tenant), &row->sums[i]);
        }
    }
}

void gv_targets_take(struct gv_report_memory *memory, struct gv_report_source_targets_list *tally)
{
    gv_attainment_take(count_row, &(struct counter){memory, tally});
}

bool gv_targets_estimate(const struct gv_demand *demand, const char *model,
                         struct gv_report_ttft_estimate *estimate)
{
    const struct gv_need *worst = NULL;
    for (enum gv_pool pool = 0; demand != NULL && pool < GV_POOL_COUNT; pool++) {
        const struct gv_need *need = gv_demand_find(demand, pool, gv_slice_text(model));
        if (need != NULL && need->target_ms > 0 &&
            (worst == NULL || need->attainable_ms > worst->attainable_ms)) {
            worst = need;
        }
    }
    if (worst != nullptr) {
        *estimate =
            (struct gv_report_ttft_estimate){.pool = gv_pool_name(worst->pool),
                                             .target_ms = (uint64_t)worst->target_ms,
                                             .attainable_ms = (uint64_t)worst->attainable_ms,
                                             .ready_engines = worst->ready_engines,
                                             .target_engines = worst->target_engines};
    }
    return worst != nullptr;
}

/* Unknown results are no misses, since long responses would otherwise look like a slow fleet. */
static struct gv_report_attained describe_counts(struct gv_report_memory *memory,
                                                 const struct gv_report_target_counts *counts)
{
    uint64_t missed = counts->missed.value;
    uint64_t requests = counts->met.value + missed + counts->unknown.value;
    uint64_t late_count = counts->late.value;
    struct gv_report_attained figures = {
        .requests = requests,
        .missed = missed,
        .unknown = counts->unknown.value,
        .share = requests > 0 ? (double)(requests - missed) / (double)requests : 1};
    if (late_count > 0) {
        const struct gv_report_late_requests late = {.requests = late_count,
                                                     .by_queueing = counts->queued.value,
                                                     .mean_ms = counts->late_ms.value / late_count,
                                                     .mean_queue_ms =
                                                         counts->queue_ms.value / late_count,
                                                     .longest_ms = counts->longest_ms.value};
        figures.late = GV_REPORT_COPY(memory, &late);
    }
    return figures;
}

static bool is_worse(const struct gv_report_attained *a, const struct gv_report_attained *b)
{
    return a->missed != b->missed ? a->missed > b->missed : a->requests > b->requests;
}

static bool is_worse_tenant(const void *first, const void *second)
{
    const struct gv_report_tenant_attainment *a = first;
    const struct gv_report_tenant_attainment *b = second;
    return is_worse(&a->figures, &b->figures);
}

/* The targets of the operator come before those of clients. */
static bool is_worse_model(const void *first, const void *second)
{
    const struct gv_report_attainment *a = first;
    const struct gv_report_attainment *b = second;
    if (strcmp(a->source, b->source) != 0) {
        return strcmp(a->source, gv_target_source_name(GV_TARGET_OF_OPERATOR)) == 0;
    }
    return is_worse(&a->figures, &b->figures);
}

/* `config` is NULL for the targets of clients, which differ from request to request. */
static struct gv_report_attainment describe_model(struct gv_report_memory *memory,
                                                  const struct gv_report_model_targets *sums,
                                                  const struct gv_config *config)
{
    struct gv_report_attainment model = {.model = sums->model};
    uint32_t common_ms = 0;
    GV_EACH (sum, sums->tenants) {
        struct gv_report_tenant_attainment tenant = {sum->tenant,
                                                     describe_counts(memory, &sum->counts)};
        if (sum->tenant[0] == '\0') {
            model.figures = tenant.figures;
        } else if (tenant.figures.requests > 0) {
            uint32_t target_ms =
                config != nullptr
                    ? gv_sender_of(config, gv_slice_text(sum->tenant), GV_PRIORITY_DEFAULT)
                          .target_ms
                    : 0;
            common_ms = model.tenants.count == 0 || target_ms == common_ms ? target_ms : 0;
            tenant.figures.target_ms = (struct gv_maybe_count){target_ms, target_ms > 0};
            GV_REPORT_INSERT(memory, &model.tenants, &tenant, is_worse_tenant,
                             GV_TARGETS_TENANTS_SHOWN);
        }
    }
    if (model.tenants.count == 1 &&
        strcmp(model.tenants.items[0].tenant, GV_USAGE_TOTALS_NO_TENANT) == 0) {
        model.tenants.count = 0;
    }
    model.figures.target_ms = (struct gv_maybe_count){common_ms, common_ms > 0};
    return model;
}

struct gv_report_attainment_list
gv_targets_describe(struct gv_report_memory *memory,
                    const struct gv_report_source_targets_list *sums,
                    const struct gv_config *config, const struct gv_demand *demand)
{
    struct gv_report_attainment_list all = {};
    GV_EACH (source, *sums) {
        bool is_operators =
            strcmp(source->source, gv_target_source_name(GV_TARGET_OF_OPERATOR)) == 0;
        GV_EACH (sum, source->models) {
            struct gv_report_attainment model =
                describe_model(memory, sum, is_operators ? config : nullptr);
            struct gv_report_ttft_estimate estimate;
            model.source = source->source;
            if (is_operators && gv_targets_estimate(demand, sum->model, &estimate)) {
                model.estimate = GV_REPORT_COPY(memory, &estimate);
            }
            if (model.figures.requests > 0) {
                GV_REPORT_INSERT(memory, &all, &model, is_worse_model, SIZE_MAX);
            }
        }
    }
    return all;
}
