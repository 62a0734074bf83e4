/* token_times.c - see token_times.h. */
#include "admin/dashboard/token_times.h"

#include "admin/dashboard/figures.h"

#include <math.h>
#include <string.h>

void gv_token_times_read(struct gv_token_times *counts, const char *token,
                         const struct gv_metric *cell)
{
    double *buckets =
        counts->of[strcmp(token, "between") == 0 ? GV_TOKEN_TIME_BETWEEN : GV_TOKEN_TIME_FIRST];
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

static struct gv_report_bucket_list report_buckets(struct gv_report_memory *memory,
                                                   const double *counts)
{
    struct gv_report_bucket_list buckets = {};
    for (size_t i = 0; i <= GV_FINE_BOUND_COUNT; i++) {
        const struct gv_report_bucket bucket = {(uint64_t)fmax(counts[i], 0)};
        GV_REPORT_APPEND(memory, &buckets, &bucket);
    }
    return buckets;
}

struct gv_report_token_times gv_token_times_report(struct gv_report_memory *memory,
                                                   const struct gv_token_times *counts)
{
    struct gv_report_token_times reported = {
        .first = report_buckets(memory, counts->of[GV_TOKEN_TIME_FIRST]),
        .between = report_buckets(memory, counts->of[GV_TOKEN_TIME_BETWEEN])};
    if (total_of(counts->of[GV_TOKEN_TIME_WAITING]) > 0) {
        reported.waiting = report_buckets(memory, counts->of[GV_TOKEN_TIME_WAITING]);
    }
    return reported;
}

static void add_buckets(double *sums, const struct gv_report_bucket_list *more, double factor)
{
    for (size_t i = 0; i < more->count && i <= GV_FINE_BOUND_COUNT; i++) {
        sums[i] += factor * (double)more->items[i].count;
    }
}

void gv_token_times_add_reported(struct gv_token_times *times,
                                 const struct gv_report_token_times *more, double factor)
{
    add_buckets(times->of[GV_TOKEN_TIME_FIRST], &more->first, factor);
    add_buckets(times->of[GV_TOKEN_TIME_BETWEEN], &more->between, factor);
    add_buckets(times->of[GV_TOKEN_TIME_WAITING], &more->waiting, factor);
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

static void set_known(struct gv_maybe_number *figure, double ms)
{
    if (ms >= 0) {
        *figure = gv_known_number(ms);
    }
}

void gv_token_times_describe(const struct gv_token_times *times, struct gv_report_traffic *traffic)
{
    const double *between = times->of[GV_TOKEN_TIME_BETWEEN];
    set_known(&traffic->first_token_p50_ms, first_token_ms(times, 0.5));
    set_known(&traffic->first_token_p95_ms, first_token_ms(times, 0.95));
    set_known(&traffic->between_tokens_p50_ms, quantile_ms(between, 0.5));
    set_known(&traffic->between_tokens_p95_ms, quantile_ms(between, 0.95));
}

void gv_token_times_describe_majority(struct gv_report_memory *memory,
                                      const struct gv_token_times *times,
                                      struct gv_report_overview *overview)
{
    struct gv_report_most_wait most = {.p50_ms =
                                           quantile_ms(times->of[GV_TOKEN_TIME_WAITING], 0.5)};
    GV_EACH (node, overview->nodes) {
        most.open += (double)(node->waiting.value + node->queued.value);
    }
    most.queued = most.open;
    GV_EACH (group, overview->groups) {
        most.queued += (double)group->engine_waiting.value;
        GV_EACH (worker, group->workers) {
            /* A request at a prefill worker is at a decode worker, too. */
            most.open += strcmp(group->pool, "prefill") == 0 ? 0 : (double)worker->in_flight;
        }
    }
    most.queued = fmin(most.queued, most.open);
    if (2 * most.queued > most.open && most.p50_ms > first_token_ms(times, 0.5)) {
        overview->most_wait = GV_REPORT_COPY(memory, &most);
    }
}
