/* regret.c - see regret.h. */
#include "regret.h"
#include <math.h>
#include <stdio.h>

static double score(const struct ranking_row *row)
{
    double best_s = row->runs[row->best].turn_s;
    return best_s > 0 ? row->runs[0].turn_s / best_s : 1;
}

static void print_row(const struct lab_options *options, const struct ranking_row *row)
{
    const struct figures *own = &row->runs[0];
    (void)printf("\n        a turn, s:");
    for (uint32_t i = 0; i < options->contender_count; i++) {
        (void)printf("%s %s %.2f", i > 0 ? "," : "", options->contenders[i].name,
                     row->runs[i].turn_s);
    }
    (void)printf("\n        cached %.2f, held %.3f, longest wait %.1f s, engines' shares %.2f to "
                 "%.2f, %.0f failed\n",
                 own->hit_rate, own->held, own->longest_wait_s, own->least_share, own->most_share,
                 own->failed);
}

static json_t *row_json(const struct lab_options *options, const struct ranking_row *row)
{
    const struct figures *own = &row->runs[0];
    json_t *turns = json_object();
    for (uint32_t i = 0; i < options->contender_count; i++) {
        json_object_set_new(turns, options->contenders[i].name, json_real(row->runs[i].turn_s));
    }
    return json_pack("{s:f,s:o,s:f,s:f,s:f,s:f,s:f}", "regret", row->score, "turn_s_mean", turns,
                     "hit_rate", own->hit_rate, "held", own->held, "longest_wait_s",
                     own->longest_wait_s, "least_requests", own->least_share, "most_requests",
                     own->most_share);
}

static void print_summary(const struct ranking_row *rows, uint32_t count)
{
    uint32_t near = 0;
    double logs = 0;
    for (uint32_t i = 0; i < count; i++) {
        near += rows[i].score <= REGRET_NEAR;
        logs += log(rows[i].score);
    }
    (void)printf("\n%u loads: %u (%.1f %%) within %.0f %% of the best; regret: worst %.3f (seed "
                 "%llu), median %.3f, geometric mean %.3f, least %.3f\n",
                 count, near, 100.0 * near / count, (REGRET_NEAR - 1) * 100, rows[0].score,
                 (unsigned long long)rows[0].seed, rows[count / 2].score, exp(logs / count),
                 rows[count - 1].score);
}

const struct ranking_method regret_method = {.first_rival = 1,
                                             .score = score,
                                             .print_row = print_row,
                                             .row_json = row_json,
                                             .print_summary = print_summary};
