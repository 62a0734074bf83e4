/* figures.c - see figures.h. */
#include "admin/dashboard/figures.h"

#include "grapevine/base/metric.h"
#include "grapevine/http/problem.h"

#define WINDOW_MS_MIN 1000 /* the first request of a new node is no rate of hundreds */

/* A bucket is named by its upper bound. */
static const char *const names[] = {"requests",
                                    "failed",
                                    "limited",
                                    "input_tokens",
                                    "output_tokens",
                                    "estimated_input",
                                    "estimated_output",
                                    "estimated_queries",
                                    "estimated_hits",
                                    "cacheable_tokens",
                                    "cached_tokens",
                                    "unreported_tokens",
                                    "predicted_tokens",
                                    "blocks",
                                    "matched_blocks",
                                    "1ms",
                                    "2ms",
                                    "5ms",
                                    "10ms",
                                    "20ms",
                                    "50ms",
                                    "100ms",
                                    "200ms",
                                    "500ms",
                                    "1s",
                                    "2s",
                                    "5s",
                                    "10s",
                                    "20s",
                                    "30s",
                                    "60s",
                                    "120s",
                                    "300s",
                                    "600s",
                                    "longer"};
static_assert(sizeof names / sizeof names[0] == GV_FIGURE_COUNT, "one name for each figure");

void gv_figures_add(struct gv_figures *figures, const struct gv_figures *more, double factor)
{
    for (size_t i = 0; i < GV_FIGURE_COUNT; i++) {
        figures->of[i] += factor * more->of[i];
    }
}

struct gv_report_named_count_list gv_figures_report(struct gv_report_memory *memory,
                                                    const struct gv_figures *counts)
{
    struct gv_report_named_count_list reported = {};
    for (size_t i = 0; i < GV_FIGURE_COUNT; i++) {
        if (counts->of[i] > 0 && counts->of[i] < 0x1p63) {
            const struct gv_report_named_count count = {names[i], (uint64_t)counts->of[i]};
            GV_REPORT_APPEND(memory, &reported, &count);
        }
    }
    return reported;
}

struct gv_figures gv_figures_of(const struct gv_report_named_count_list *reported)
{
    struct gv_figures counts = {};
    size_t at = 0; /* Nodes keep the order of `names`, so each search continues the last one. */
    GV_EACH (count, *reported) {
        for (size_t i = 0; i < GV_FIGURE_COUNT; i++, at = (at + 1) % GV_FIGURE_COUNT) {
            if (strcmp(names[at], count->name) == 0) {
                counts.of[at] = (double)count->count;
                break;
            }
        }
    }
    return counts;
}

double gv_figures_quantile_ms(const double *bounds, size_t count, const double *buckets,
                              double rank)
{
    double lower = 0;
    for (size_t i = 0; i < count; i++) {
        double upper = 1000 * bounds[i];
        if (buckets[i] >= rank) {
            return lower + (upper - lower) * rank / buckets[i];
        }
        rank -= buckets[i];
        lower = upper;
    }
    return lower;
}

double gv_figures_per_window(uint64_t window_ms)
{
    return 1000.0 / (double)(window_ms > WINDOW_MS_MIN ? window_ms : WINDOW_MS_MIN);
}

static struct gv_maybe_number share_of(double part, double whole)
{
    return whole > 0 ? gv_known_number(part < whole ? part / whole : 1)
                     : (struct gv_maybe_number){};
}

/* Mark the figure `name` if no engine has reported a `part` of the tokens behind it. */
static void mark_estimate(struct gv_report_memory *memory, struct gv_report_traffic *traffic,
                          const char *name, double part, double whole)
{
    const struct gv_report_named_number mark = {name, share_of(part, whole).value};
    if (part > 0 && whole > 0) {
        GV_REPORT_APPEND(memory, &traffic->estimated, &mark);
    }
}

/* An engine may report hits in one API and not in another. The clients of the two differ, so the
 * reported hits cannot stand for all, and predictions fill the gap. */
static void set_hit_rate(struct gv_report_memory *memory, struct gv_report_traffic *traffic,
                         const double *of)
{
    double reported = of[GV_FIGURE_CACHEABLE_TOKENS];
    if (reported > 0) {
        traffic->hit_rate = share_of(of[GV_FIGURE_CACHED_TOKENS] + of[GV_FIGURE_ESTIMATED_HITS],
                                     reported + of[GV_FIGURE_ESTIMATED_QUERIES]);
        mark_estimate(memory, traffic, GV_REPORT_NAME(traffic, hit_rate),
                      of[GV_FIGURE_INPUT_TOKENS] - reported, of[GV_FIGURE_INPUT_TOKENS]);
    }
}

/* Views show this where no engine reports hits, beside the causes of prefill. Those count tokens
 * when a response ends, so it does too; blocks are counted when a request is routed. */
static struct gv_maybe_number predicted_hit_rate(const double *of)
{
    return of[GV_FIGURE_CACHEABLE_TOKENS] <= 0 && of[GV_FIGURE_ESTIMATED_QUERIES] > 0
               ? share_of(of[GV_FIGURE_ESTIMATED_HITS], of[GV_FIGURE_ESTIMATED_QUERIES])
               : share_of(of[GV_FIGURE_MATCHED_BLOCKS], of[GV_FIGURE_BLOCKS]);
}

struct gv_maybe_number gv_figures_first_token_ms(const struct gv_figures *figures, double share)
{
    const double *buckets = figures->of + GV_FIGURE_FIRST_TOKEN;
    double count = 0;
    for (size_t i = 0; i < GV_WORKER_METRICS_BUCKETS; i++) {
        count += buckets[i];
    }
    return count > 0 ? gv_known_number(gv_figures_quantile_ms(gv_metric_seconds_bounds,
                                                              gv_metric_seconds_bound_count,
                                                              buckets, share * count))
                     : (struct gv_maybe_number){};
}

struct gv_report_traffic gv_figures_describe(struct gv_report_memory *memory,
                                             const struct gv_figures *per_second)
{
    const double *of = per_second->of;
    struct gv_report_traffic traffic = {
        .requests_per_s = of[GV_FIGURE_REQUESTS],
        .input_tokens_per_s = of[GV_FIGURE_INPUT_TOKENS],
        .output_tokens_per_s = of[GV_FIGURE_OUTPUT_TOKENS],
        .failed_share = share_of(of[GV_FIGURE_FAILED], of[GV_FIGURE_REQUESTS]),
        .predicted_hit_rate = predicted_hit_rate(of),
        .first_token_p50_ms = gv_figures_first_token_ms(per_second, 0.5),
        .first_token_p95_ms = gv_figures_first_token_ms(per_second, 0.95)};
    mark_estimate(memory, &traffic, GV_REPORT_NAME(traffic, input_tokens_per_s),
                  of[GV_FIGURE_ESTIMATED_INPUT], of[GV_FIGURE_INPUT_TOKENS]);
    mark_estimate(memory, &traffic, GV_REPORT_NAME(traffic, output_tokens_per_s),
                  of[GV_FIGURE_ESTIMATED_OUTPUT], of[GV_FIGURE_OUTPUT_TOKENS]);
    set_hit_rate(memory, &traffic, of);
    return traffic;
}

struct gv_symptoms gv_figures_symptoms(struct gv_report_memory *memory,
                                       const struct gv_report_part_list *parts,
                                       const struct gv_figures *per_second)
{
#define WORDING(name, status, type, code, text, when, remedy) {code, text, when " " remedy},
    static const struct gv_cause_wording errors[] = {GV_PROBLEM_LIST(WORDING){}};
#undef WORDING
    const double *of = per_second->of;
    struct gv_symptoms symptoms = {
        .parts = *parts,
        .sum = gv_tally_merge(memory, parts),
        .failed_share =
            of[GV_FIGURE_REQUESTS] > 0 ? of[GV_FIGURE_FAILED] / of[GV_FIGURE_REQUESTS] : 0,
        .errors = errors};
    symptoms.request_count = gv_figures_of(&symptoms.sum.counts).of[GV_FIGURE_REQUESTS];
    return symptoms;
}
