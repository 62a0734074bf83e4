/* targets.c - see targets.h. */
#include "admin/dashboard/targets.h"

#include "admin/verdict/tally.h"
#include "grapevine/proxy/sender.h"
#include "grapevine/proxy/telemetry/attainment.h"
#include "grapevine/proxy/usage_totals.h"

#include <string.h>

static void count_sums(json_t *counts, const struct gv_attainment_sums *sums)
{
    for (enum gv_ttft_result i = GV_TTFT_MET; i < GV_TTFT_RESULT_COUNT; i++) {
        gv_tally_count(counts, gv_ttft_result_name(i), (json_int_t)sums->results[i]);
    }
    if (sums->late_count > 0) {
        gv_tally_count(counts, "late", (json_int_t)sums->late_count);
        gv_tally_count(counts, "queued", (json_int_t)sums->queued_count);
        gv_tally_count(counts, "late_ms", (json_int_t)sums->late_ms);
        gv_tally_count(counts, "queue_ms", (json_int_t)sums->queue_ms);
        gv_tally_count(counts, "longest_ms", (json_int_t)sums->longest_ms);
    }
}

static void count_row(void *tally, const struct gv_attainment_row *row)
{
    for (enum gv_target_source source = 0; source < GV_TARGET_SOURCE_COUNT; source++) {
        const uint64_t *results = row->sums[source].results;
        if (results[GV_TTFT_MET] + results[GV_TTFT_MISSED] + results[GV_TTFT_UNKNOWN] > 0) {
            json_t *tenants =
                gv_tally_part(gv_tally_part(tally, gv_target_source_name(source)), row->model);
            /* The total comes first, so that it has room however many tenants there are. */
            count_sums(gv_tally_part(tenants, ""), &row->sums[source]);
            count_sums(gv_tally_part(tenants, row->tenant), &row->sums[source]);
        }
    }
}

void gv_targets_take(json_t *tally)
{
    gv_attainment_take(count_row, tally);
}

json_t *gv_targets_estimate(const struct gv_demand *demand, const char *model)
{
    const struct gv_need *worst = NULL;
    for (enum gv_pool pool = 0; demand != NULL && pool < GV_POOL_COUNT; pool++) {
        const struct gv_need *need = gv_demand_find(demand, pool, gv_slice_text(model));
        if (need != NULL && need->target_ms > 0 &&
            (worst == NULL || need->attainable_ms > worst->attainable_ms)) {
            worst = need;
        }
    }
    if (worst == NULL) {
        return NULL;
    }
    return json_pack("{s:s, s:I, s:I, s:I, s:I}", "pool", gv_pool_name(worst->pool), "target_ms",
                     (json_int_t)worst->target_ms, "attainable_ms",
                     (json_int_t)worst->attainable_ms, "ready_engines",
                     (json_int_t)worst->ready_engines, "target_engines",
                     (json_int_t)worst->target_engines);
}

static json_int_t count_of(const json_t *counts, const char *name)
{
    return json_integer_value(json_object_get(counts, name));
}

/* The figures of a model or a tenant, whose `name` is given as `label`; NULL without requests.
 * Unknown results are no misses, since long responses would otherwise look like a slow fleet. */
static json_t *describe_counts(const char *label, const char *name, const json_t *counts)
{
    json_int_t missed = count_of(counts, "missed");
    json_int_t requests = count_of(counts, "met") + missed + count_of(counts, "unknown");
    json_int_t late = count_of(counts, "late");
    if (requests <= 0) {
        return NULL;
    }
    json_t *json = json_pack("{s:s, s:I, s:I, s:I, s:f}", label, name, "requests", requests,
                             "missed", missed, "unknown", count_of(counts, "unknown"), "share",
                             (double)(requests - missed) / (double)requests);
    if (late > 0) {
        json_object_set_new(json, "late",
                            json_pack("{s:I, s:I, s:I, s:I, s:I}", "requests", late, "by_queueing",
                                      count_of(counts, "queued"), "mean_ms",
                                      count_of(counts, "late_ms") / late, "mean_queue_ms",
                                      count_of(counts, "queue_ms") / late, "longest_ms",
                                      count_of(counts, "longest_ms")));
    }
    return json;
}

static bool is_worse(const json_t *a, const json_t *b)
{
    const char *name = count_of(a, "missed") != count_of(b, "missed") ? "missed" : "requests";
    return count_of(a, name) > count_of(b, name);
}

/* `list` takes `item`, which may be NULL. */
static void insert_by_misses(json_t *list, json_t *item)
{
    size_t at = json_array_size(list);
    while (at > 0 && is_worse(item, json_array_get(list, at - 1))) {
        at -= 1;
    }
    json_array_insert_new(list, at, item);
}

static void set_target(json_t *json, uint32_t target_ms)
{
    if (target_ms > 0) {
        json_object_set_new(json, "target_ms", json_integer(target_ms));
    }
}

/* `config` is NULL for the targets of clients, which differ from request to request. */
static json_t *describe_model(const char *model, json_t *tenants, const struct gv_config *config)
{
    json_t *json = describe_counts("model", model, json_object_get(tenants, ""));
    json_t *list = json_array();
    uint32_t common_ms = 0;
    const char *name = NULL;
    json_t *counts = NULL;
    json_object_foreach(tenants, name, counts)
    {
        if (name[0] == '\0') {
            continue;
        }
        uint32_t target_ms =
            config != NULL
                ? gv_sender_of(config, gv_slice_text(name), GV_PRIORITY_DEFAULT).target_ms
                : 0;
        common_ms = json_array_size(list) == 0 || target_ms == common_ms ? target_ms : 0;
        json_t *tenant = describe_counts("tenant", name, counts);
        set_target(tenant, target_ms);
        insert_by_misses(list, tenant);
        json_array_remove(list, GV_TARGETS_TENANTS_SHOWN);
    }
    if (json_array_size(list) == 1 && json_object_get(tenants, GV_USAGE_TOTALS_NO_TENANT) != NULL) {
        json_array_clear(list);
    }
    set_target(json, common_ms);
    json_object_set_new(json, "tenants", list);
    return json;
}

json_t *gv_targets_describe(json_t *tally, const struct gv_config *config,
                            const struct gv_demand *demand)
{
    json_t *all = json_array();
    for (enum gv_target_source source = 0; source < GV_TARGET_SOURCE_COUNT; source++) {
        bool is_operators = source == GV_TARGET_OF_OPERATOR;
        json_t *list = json_array();
        const char *model = NULL;
        json_t *tenants = NULL;
        json_object_foreach(json_object_get(tally, gv_target_source_name(source)), model, tenants)
        {
            json_t *json = describe_model(model, tenants, is_operators ? config : NULL);
            json_object_set_new(json, "source", json_string(gv_target_source_name(source)));
            json_object_set_new(json, "estimate",
                                is_operators ? gv_targets_estimate(demand, model) : NULL);
            insert_by_misses(list, json);
        }
        json_array_extend(all, list);
        json_decref(list);
    }
    return all;
}
