/* token_times.c - see token_times.h. */
#include "admin/dashboard/token_times.h"

#include "admin/dashboard/figures.h"
#include "admin/verdict/tally.h"
#include "grapevine/verdict/json.h"

#include <math.h>
#include <string.h>

static const char *const kinds[GV_TOKEN_TIME_COUNT] = {"first", "between", "waiting"};

void gv_token_times_read(struct gv_token_times *counts, const char *token,
                         const struct gv_metric *cell)
{
    double *buckets = counts->of[strcmp(token, kinds[1]) == 0];
    for (size_t i = 0; i <= GV_FINE_BOUND_COUNT; i++) {
        buckets[i] = (double)gv_metric_bucket(cell, i);
    }
}

void gv_token_times_add(struct gv_token_times *times, const struct gv_token_times *more,
                        double factor)
{
    for (size_t kind = 0; kind < GV_TOKEN_TIME_COUNT; kind++) {
        for (size_t i = 0; i <= GV_FINE_BOUND_COUNT; i++) {
            times->of[kind][i] += factor * more->of[kind][i];
        }
    }
}

static double total_of(const double *buckets)
{
    double total = 0;
    for (size_t i = 0; i <= GV_FINE_BOUND_COUNT; i++) {
        total += buckets[i];
    }
    return total;
}

json_t *gv_token_times_encode(const struct gv_token_times *counts)
{
    json_t *json = json_object();
    for (size_t kind = 0; kind < GV_TOKEN_TIME_COUNT; kind++) {
        if (kind == GV_TOKEN_TIME_WAITING && total_of(counts->of[kind]) <= 0) {
            continue;
        }
        json_t *list = json_array();
        for (size_t i = 0; i <= GV_FINE_BOUND_COUNT; i++) {
            json_array_append_new(list, json_integer((json_int_t)counts->of[kind][i]));
        }
        json_object_set_new(json, kinds[kind], list);
    }
    return json;
}

void gv_token_times_add_encoded(struct gv_token_times *times, const json_t *json, double factor)
{
    for (size_t kind = 0; kind < GV_TOKEN_TIME_COUNT; kind++) {
        const json_t *list = json_object_get(json, kinds[kind]);
        for (size_t i = 0; i <= GV_FINE_BOUND_COUNT; i++) {
            json_int_t count = json_integer_value(json_array_get(list, i));
            times->of[kind][i] += count > 0 ? factor * (double)count : 0;
        }
    }
}

/* -1: there are no counts. */
static double quantile_ms(const double *buckets, double share)
{
    double total = total_of(buckets);
    return total > 0
               ? gv_figures_quantile_ms(gv_fine_bounds, GV_FINE_BOUND_COUNT, buckets, share * total)
               : -1;
}

/* A request that waits will take at least as long as it has so far. So it may raise a percentile,
 * but must not lower it. */
static double first_token_ms(const struct gv_token_times *times, double share)
{
    double all[GV_FINE_BOUND_COUNT + 1];
    for (size_t i = 0; i <= GV_FINE_BOUND_COUNT; i++) {
        all[i] = times->of[GV_TOKEN_TIME_FIRST][i] + times->of[GV_TOKEN_TIME_WAITING][i];
    }
    return fmax(quantile_ms(times->of[GV_TOKEN_TIME_FIRST], share), quantile_ms(all, share));
}

static void set_known(json_t *traffic, const char *name, double ms)
{
    if (ms >= 0) {
        json_object_set_new(traffic, name, json_real(ms));
    }
}

void gv_token_times_describe(const struct gv_token_times *times, json_t *traffic)
{
    const double *between = times->of[GV_TOKEN_TIME_BETWEEN];
    set_known(traffic, "first_token_p50_ms", first_token_ms(times, 0.5));
    set_known(traffic, "first_token_p95_ms", first_token_ms(times, 0.95));
    set_known(traffic, "between_tokens_p50_ms", quantile_ms(between, 0.5));
    set_known(traffic, "between_tokens_p95_ms", quantile_ms(between, 0.95));
}

static double sum_of(const json_t *json, const char *list, const char *name)
{
    double sum = 0;
    for (size_t i = 0; i < json_array_size(json_object_get(json, list)); i++) {
        sum += gv_tally_get(json_array_get(json_object_get(json, list), i), name);
    }
    return sum;
}

void gv_token_times_describe_majority(const struct gv_token_times *times, json_t *overview)
{
    double open = sum_of(overview, "nodes", "waiting") + sum_of(overview, "nodes", "queued");
    double queued = open + sum_of(overview, "groups", "engine_waiting");
    size_t at;
    json_t *group;
    json_array_foreach(json_object_get(overview, "groups"), at, group)
    {
        /* A request at a prefill worker is at a decode worker, too. */
        open += gv_json_is(group, "pool", "prefill") ? 0 : sum_of(group, "workers", "in_flight");
    }
    double wait_ms = quantile_ms(times->of[GV_TOKEN_TIME_WAITING], 0.5);
    queued = fmin(queued, open);
    if (2 * queued > open && wait_ms > first_token_ms(times, 0.5)) {
        json_object_set_new(
            overview, "most_wait",
            json_pack("{s:f, s:f, s:f}", "queued", queued, "open", open, "p50_ms", wait_ms));
    }
}
