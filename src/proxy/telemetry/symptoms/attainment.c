/* attainment.c - see attainment.h. */
#include "grapevine/proxy/telemetry/attainment.h"

#include "grapevine/base/lock.h"
#include "grapevine/base/metric.h"
#include "proxy/telemetry/pair_table.h"

#include <string.h>

GV_METRIC(results_family, COUNTER, "gv_ttft_target_requests_total",
          "Requests with a TTFT target that have ended, by whether they met it.",
          .labels = {"model", "tenant", "source", "result"}, .shown = GV_SHOWN_ONCE_USED,
          .remark =
              "`source` is `operator` for the target of an option, or `client` for that of a "
              "header; a request with both counts under each. `result` is [`met`, `missed` or "
              "`unknown`](../features/ttft-targets.md#how-requests-count). Only the first "
              "--tenant-metrics-max pairs of tenant and model have series; later ones are "
              "`(other)`.");

struct row {
    struct gv_pair pair;
    const struct gv_pair *labels; /* of its metrics; NULL in a new row */
    struct gv_metric *cells[GV_TARGET_SOURCE_COUNT][GV_TTFT_RESULT_COUNT];
    struct gv_attainment_sums sums[GV_TARGET_SOURCE_COUNT];
    struct row *next_changed;
    bool is_changed;
};

static struct gv_mutex lock = {PTHREAD_MUTEX_INITIALIZER};
static struct gv_pair_table table;
static struct row other;
static struct row *changed; /* the list of rows whose sums have not been taken */

const char *gv_target_source_name(enum gv_target_source source)
{
    return source == GV_TARGET_OF_OPERATOR ? "operator" : "client";
}

const char *gv_ttft_result_name(enum gv_ttft_result result)
{
    static const char *const names[GV_TTFT_RESULT_COUNT] = {"", "met", "missed", "unknown"};
    return names[result];
}

/* A client that allows more time than the operator is served later, and that must not count against
 * the operator's target. One that asks for less does not tighten it. */
static uint64_t deadline_us(const struct gv_ttft_reading *reading, enum gv_target_source source)
{
    uint64_t own_ms = reading->targets_ms[source];
    uint64_t asked_ms = reading->targets_ms[GV_TARGET_OF_CLIENT];
    return 1000 * (asked_ms > own_ms ? asked_ms : own_ms);
}

enum gv_ttft_result gv_attainment_judge(const struct gv_ttft_reading *reading,
                                        enum gv_target_source source)
{
    if (reading->targets_ms[source] == 0) {
        return GV_TTFT_UNCOUNTED;
    }
    uint64_t due_us = deadline_us(reading, source);
    if (reading->least_us > due_us || (reading->has_failed && !reading->has_output)) {
        return GV_TTFT_MISSED;
    }
    if (reading->waited_us > due_us) {
        return GV_TTFT_UNKNOWN;
    }
    return reading->has_output ? GV_TTFT_MET : GV_TTFT_UNCOUNTED;
}

static void count(struct row *row, const struct gv_ttft_reading *reading,
                  enum gv_target_source source, enum gv_ttft_result result)
{
    /* All results get their series at once, so that a query sees the first miss as an increase. */
    struct gv_metric **cells = row->cells[source];
    for (enum gv_ttft_result i = GV_TTFT_MET; i < GV_TTFT_RESULT_COUNT && cells[i] == NULL; i++) {
        cells[i] = GV_CELL(results_family, row->labels->name, row->labels->tenant,
                           gv_target_source_name(source), gv_ttft_result_name(i));
    }
    gv_metric_add(cells[result], 1);
    struct gv_attainment_sums *sums = &row->sums[source];
    sums->results[result] += 1;
    uint64_t due_us = deadline_us(reading, source);
    if (reading->least_us > due_us) {
        uint64_t ms = reading->least_us / 1000;
        sums->late_count += 1;
        sums->queued_count += reading->least_us <= due_us + reading->queue_us;
        sums->late_ms += ms;
        sums->queue_ms += reading->queue_us / 1000;
        sums->longest_ms = ms > sums->longest_ms ? ms : sums->longest_ms;
    }
}

/* Find or make the row, and list it as changed. */
static struct row *open_row(struct gv_slice tenant, struct gv_slice model, uint32_t series_max)
{
    if (table.newest == NULL) {
        gv_pair_table_init(&table, GV_ATTAINMENT_ROWS_MAX, &other.pair, sizeof other);
    }
    struct row *row = (struct row *)gv_pair_table_get(&table, tenant, model);
    if (row->labels == NULL) {
        row->labels = table.rows.count <= series_max ? &row->pair : &other.pair;
    }
    if (!row->is_changed) {
        row->is_changed = true;
        row->next_changed = changed;
        changed = row;
    }
    return row;
}

void gv_attainment_add(const struct gv_ttft_reading *reading, struct gv_slice tenant,
                       struct gv_slice model, uint32_t series_max)
{
    for (enum gv_target_source source = 0; source < GV_TARGET_SOURCE_COUNT; source++) {
        enum gv_ttft_result result = gv_attainment_judge(reading, source);
        if (result != GV_TTFT_UNCOUNTED) {
            gv_mutex_lock(&lock);
            count(open_row(tenant, model, series_max), reading, source, result);
            gv_mutex_unlock(&lock);
        }
    }
}

void gv_attainment_take(void (*on_row)(void *owner, const struct gv_attainment_row *row),
                        void *owner)
{
    gv_mutex_lock(&lock);
    struct row *row = changed;
    changed = NULL;
    gv_mutex_unlock(&lock);
    while (row != NULL) {
        struct gv_attainment_row taken = {.tenant = row->pair.tenant, .model = row->pair.name};
        gv_mutex_lock(&lock); /* for one row at a time, so that requests do not wait */
        memcpy(taken.sums, row->sums, sizeof taken.sums);
        memset(row->sums, 0, sizeof row->sums);
        row->is_changed = false;
        row = row->next_changed;
        gv_mutex_unlock(&lock);
        on_row(owner, &taken);
    }
}
