/* judge.c - see judge.h. */
#include "judge.h"
#include <math.h>
#include <stdio.h>

#define LITTLE_GAIN         1.1
#define GAIN_MIN            0.97
#define TTFT_FACTOR         1.25
#define TTFT_SLACK_S        1
#define LITTLE_WAIT_FACTOR  3
#define LITTLE_WAIT_SLACK_S 5
#define WAIT_FACTOR         5
#define ADDED_SHARE_MIN     0.8
#define TINY                1e-3 /* stands for 0 in a quotient */

static const char *const part_names[JUDGE_PART_COUNT] = {
    "turns", "p50", "p99", "fresh_turns", "fresh_p50", "fresh_p99", "longest_wait"};
static const char *const against_names[JUDGE_AGAINST_COUNT] = {"admission off", "the best policy"};

/* Set the three parts of a window, and return the gain in it. */
static double compare_window(const struct window_figures *own, const struct window_figures *other,
                             double *parts)
{
    double gain = fmax(TINY, own->turns_per_minute) / fmax(TINY, other->turns_per_minute);
    parts[JUDGE_TURNS] = GAIN_MIN / gain;
    if (gain < LITTLE_GAIN) {
        parts[JUDGE_P50] = own->ttft_p50_s / (TTFT_FACTOR * other->ttft_p50_s + TTFT_SLACK_S);
        parts[JUDGE_P99] = own->ttft_p99_s / (TTFT_FACTOR * other->ttft_p99_s + TTFT_SLACK_S);
    }
    return gain;
}

struct judge_verdict judge_compare(const struct figures *own, const struct figures *other,
                                   enum judge_against against)
{
    struct judge_verdict verdict = {.excess = 0};
    double allowed_s = WAIT_FACTOR * other->longest_wait_s;
    verdict.gain = compare_window(&own->steady, &other->steady, verdict.parts);
    if (verdict.gain < LITTLE_GAIN) {
        (void)compare_window(&own->fresh, &other->fresh, verdict.parts + JUDGE_FRESH_TURNS);
        allowed_s = LITTLE_WAIT_FACTOR * other->longest_wait_s + LITTLE_WAIT_SLACK_S;
    }
    if (against == JUDGE_OFF) {
        verdict.parts[JUDGE_LONGEST] = own->longest_wait_s / fmax(TINY, allowed_s);
    }
    for (uint32_t i = 0; i < JUDGE_PART_COUNT; i++) {
        verdict.excess = fmax(verdict.excess, verdict.parts[i]);
    }
    return verdict;
}

static struct judge_verdict verdict_of(const struct ranking_row *row, enum judge_against against)
{
    return judge_compare(&row->runs[0], &row->runs[against == JUDGE_OFF ? 1 : row->best], against);
}

static double score(const struct ranking_row *row)
{
    return fmax(verdict_of(row, JUDGE_OFF).excess,
                row->best > 0 ? verdict_of(row, JUDGE_BEST).excess : 0);
}

static void print_run(const char *name, const struct figures *run)
{
    (void)printf(
        "        %-16s %8.1f %6.2f %6.2f  %8.1f %6.2f %6.2f  %7.1f %6.2f %5.2f %6.0f %5.0f", name,
        run->steady.turns_per_minute, run->steady.ttft_p50_s, run->steady.ttft_p99_s,
        run->fresh.turns_per_minute, run->fresh.ttft_p50_s, run->fresh.ttft_p99_s,
        run->longest_wait_s, run->hit_rate, run->held, run->moves, run->moves_back);
    if (run->added_share >= 0) {
        (void)printf("; added engines %.2f", run->added_share);
    }
    if (run->failed_sessions > 0) {
        (void)printf("; %.0f sessions failed", run->failed_sessions);
    }
    (void)printf("\n");
}

static void print_verdict(const struct ranking_row *row, enum judge_against against)
{
    struct judge_verdict verdict = verdict_of(row, against);
    const char *before = "; breaks";
    (void)printf("        %.2f times the turns of %s", verdict.gain, against_names[against]);
    for (uint32_t i = 0; i < JUDGE_PART_COUNT; i++) {
        if (verdict.parts[i] > 1) {
            (void)printf("%s %s %.2f", before, part_names[i], verdict.parts[i]);
            before = ",";
        }
    }
    (void)printf("\n");
}

static void print_row(const struct lab_options *options, const struct ranking_row *row)
{
    const struct lab_contender *contenders = options->contenders;
    bool has_best = row->best > 0;
    (void)printf(" --contenders %s,%s%s%s\n", contenders[0].name, contenders[1].name,
                 has_best ? "," : "", has_best ? contenders[row->best].name : "");
    (void)printf("%33s %6s %6s  %8s %6s %6s  longest cached  held  moves  back\n", "turns a minute",
                 "p50", "p99", "fresh", "p50", "p99");
    print_run(contenders[0].name, &row->runs[0]);
    print_run(contenders[1].name, &row->runs[1]);
    if (has_best) {
        print_run(contenders[row->best].name, &row->runs[row->best]);
        print_verdict(row, JUDGE_BEST);
    }
    print_verdict(row, JUDGE_OFF);
}

static json_t *verdict_json(const struct ranking_row *row, enum judge_against against)
{
    struct judge_verdict verdict = verdict_of(row, against);
    json_t *json = json_object();
    for (uint32_t i = 0; i < JUDGE_PART_COUNT; i++) {
        json_object_set_new(json, part_names[i], json_real(verdict.parts[i]));
    }
    return json;
}

static json_t *row_json(const struct lab_options *options, const struct ranking_row *row)
{
    json_t *json = json_pack("{s:f,s:f,s:o,s:o,s:o,s:b}", "excess", row->score, "gain",
                             verdict_of(row, JUDGE_OFF).gain, "with", figures_json(&row->runs[0]),
                             "without", figures_json(&row->runs[1]), "against_off",
                             verdict_json(row, JUDGE_OFF), "raw", options->has_raw_prompts);
    if (row->best > 0) {
        json_object_set_new(json, "of_best", figures_json(&row->runs[row->best]));
        json_object_set_new(json, "against_best", verdict_json(row, JUDGE_BEST));
    }
    return json;
}

static void print_counts(const struct ranking_row *rows, uint32_t count, enum judge_against against)
{
    uint32_t broken = 0;
    uint32_t little = 0;
    uint32_t parts[JUDGE_PART_COUNT] = {0};
    double logs = 0;
    for (const struct ranking_row *row = rows; row < rows + count; row++) {
        struct judge_verdict verdict = verdict_of(row, against);
        broken += verdict.excess > 1;
        little += verdict.gain < LITTLE_GAIN;
        logs += log(verdict.gain);
        for (uint32_t i = 0; i < JUDGE_PART_COUNT; i++) {
            parts[i] += verdict.parts[i] > 1;
        }
    }
    (void)printf("against %s: %.3f times the turns in the geometric mean; %u gain under a tenth\n  "
                 "  %u break the rule",
                 against_names[against], exp(logs / count), little, broken);
    for (uint32_t i = 0; i < (against == JUDGE_OFF ? JUDGE_PART_COUNT : JUDGE_LONGEST); i++) {
        (void)printf("%s %s %u", i == 0 ? ":" : ",", part_names[i], parts[i]);
    }
    (void)printf("\n");
}

static void print_summary(const struct ranking_row *rows, uint32_t count)
{
    uint32_t broken = 0, failing = 0, emptied = 0, grown = 0, unused = 0;
    for (const struct ranking_row *row = rows; row < rows + count; row++) {
        const struct figures *own = &row->runs[0];
        broken += row->score > 1;
        failing += own->failed_sessions > row->runs[1].failed_sessions;
        emptied += own->emptied > 0;
        grown += own->added_share >= 0;
        unused += own->added_share >= 0 && own->added_share < ADDED_SHARE_MIN;
    }
    (void)printf("\n%u loads: %u break the rule\n", count, broken);
    print_counts(rows, count, JUDGE_OFF);
    if (rows[0].best > 0) {
        print_counts(rows, count, JUDGE_BEST);
    }
    (void)printf("in %u more sessions fail than without admission; in %u a cache seemed emptied\n",
                 failing, emptied);
    if (grown > 0) {
        (void)printf("in %u of %u, added engines have under %.1f of an even share\n", unused, grown,
                     ADDED_SHARE_MIN);
    }
}

const struct ranking_method judge_method = {.first_rival = 2,
                                            .score = score,
                                            .print_row = print_row,
                                            .row_json = row_json,
                                            .print_summary = print_summary};
