/* token_times.c - see token_times.h. */
#include "admin/dashboard/token_times.h"

#include "admin/dashboard/figures.h"

#include <string.h>

static const char *const kinds[2] = {"first", "between"};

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
    for (size_t kind = 0; kind < 2; kind++) {
        for (size_t i = 0; i <= GV_FINE_BOUND_COUNT; i++) {
            times->of[kind][i] += factor * more->of[kind][i];
        }
    }
}

json_t *gv_token_times_encode(const struct gv_token_times *counts)
{
    json_t *json = json_object();
    for (size_t kind = 0; kind < 2; kind++) {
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
    for (size_t kind = 0; kind < 2; kind++) {
        const json_t *list = json_object_get(json, kinds[kind]);
        for (size_t i = 0; i <= GV_FINE_BOUND_COUNT; i++) {
            json_int_t count = json_integer_value(json_array_get(list, i));
            times->of[kind][i] += count > 0 ? factor * (double)count : 0;
        }
    }
}

void gv_token_times_describe(const struct gv_token_times *times, bool with_first, json_t *traffic)
{
    static const char *const names[2][2] = {{"first_token_p50_ms", "first_token_p95_ms"},
                                            {"between_tokens_p50_ms", "between_tokens_p95_ms"}};
    static const double shares[2] = {0.5, 0.95};
    for (size_t kind = with_first ? 0 : 1; kind < 2; kind++) {
        double total = 0;
        for (size_t i = 0; i <= GV_FINE_BOUND_COUNT; i++) {
            total += times->of[kind][i];
        }
        for (size_t i = 0; total > 0 && i < 2; i++) {
            json_object_set_new(
                traffic, names[kind][i],
                json_real(gv_figures_quantile_ms(gv_fine_bounds, GV_FINE_BOUND_COUNT,
                                                 times->of[kind], shares[i] * total)));
        }
    }
}
