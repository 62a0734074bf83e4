/*
 * judge.c - see judge.h.
 */
#include "judge.h"
#include "drawn_runs.h"
#include <jansson.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#define LITTLE_GAIN         1.1
#define GAIN_MIN            0.95
#define LITTLE_WAIT_FACTOR  3
#define LITTLE_WAIT_SLACK_S 5
#define WAIT_FACTOR         5
#define TINY                1e-3 /* stands for 0 in a quotient */

struct row {
    uint64_t seed;
    struct judge_run with, without;
    struct judge_verdict verdict;
};

struct judge_verdict judge_compare(const struct judge_run *with, const struct judge_run *without)
{
    double gain = fmax(TINY, with->turns_per_minute) / fmax(TINY, without->turns_per_minute);
    bool gains_little = gain < LITTLE_GAIN;
    double allowed_s = gains_little
                           ? LITTLE_WAIT_FACTOR * without->longest_wait_s + LITTLE_WAIT_SLACK_S
                           : WAIT_FACTOR * without->longest_wait_s;
    return (struct judge_verdict){.gain = gain,
                                  .gains_little = gains_little,
                                  .turns_excess = GAIN_MIN / gain,
                                  .wait_excess = with->longest_wait_s / fmax(TINY, allowed_s)};
}

static double excess_of(const struct row *row)
{
    return fmax(row->verdict.turns_excess, row->verdict.wait_excess);
}

static bool run_contender(const struct lab_options *options, uint32_t which, struct judge_run *run)
{
    static struct lab_result result;
    if (!lab_run_agents(options, &options->contenders[which], &result)) {
        return false;
    }
    *run = (struct judge_run){.turns_per_minute = lab_turns_per_minute(&result),
                              .longest_wait_s = (double)result.turns.longest_wait_us / 1e6,
                              .hit_rate = lab_hit_rate(&result),
                              .failed_sessions = result.turns.failed_sessions,
                              .emptied = result.emptied};
    return true;
}

static bool run_load(const struct regret_plan *plan, uint64_t seed, void *into)
{
    struct row *row = into;
    const struct lab_options *options = plan->options_of(seed);
    row->seed = seed;
    if (!run_contender(options, 0, &row->with) || !run_contender(options, 1, &row->without)) {
        return false;
    }
    row->verdict = judge_compare(&row->with, &row->without);
    return true;
}

static int worst_first(const void *a, const void *b)
{
    const struct row *x = a;
    const struct row *y = b;
    if (excess_of(x) != excess_of(y)) {
        return excess_of(x) > excess_of(y) ? -1 : 1;
    }
    return x->seed < y->seed ? -1 : 1;
}

static void print_run(const char *name, const struct judge_run *run)
{
    (void)printf("        %-16s %8.1f turns a minute, longest wait %6.1f s, cached %.2f, %llu "
                 "sessions failed\n",
                 name, run->turns_per_minute, run->longest_wait_s, run->hit_rate,
                 (unsigned long long)run->failed_sessions);
}

static void print_row(const struct lab_options *options, const struct row *row)
{
    char description[DRAWN_TEXT_BYTES];
    drawn_describe(options, "        ", description);
    (void)printf("%6.3f  replay lab --agents drawn --seed %llu --contenders %s,%s\n"
                 "        %.2f times the turns, %.2f times the wait allowed\n",
                 excess_of(row), (unsigned long long)row->seed, options->contenders[0].name,
                 options->contenders[1].name, row->verdict.gain, row->verdict.wait_excess);
    print_run(options->contenders[0].name, &row->with);
    print_run(options->contenders[1].name, &row->without);
    (void)printf("%s", description);
}

static json_t *json_of(const struct judge_run *run)
{
    return json_pack("{s:f,s:f,s:f,s:I,s:I}", "turns_per_minute", run->turns_per_minute,
                     "longest_wait_s", run->longest_wait_s, "hit_rate", run->hit_rate,
                     "failed_sessions", (json_int_t)run->failed_sessions, "emptied",
                     (json_int_t)run->emptied);
}

static void print_json(const struct lab_options *options, const struct row *row)
{
    const struct lab_agents *agents = &options->agents;
    json_t *json =
        json_pack("{s:I,s:f,s:f,s:o,s:o,s:s,s:b,s:f}", "seed", (json_int_t)row->seed, "excess",
                  excess_of(row), "gain", row->verdict.gain, "with", json_of(&row->with), "without",
                  json_of(&row->without), "sessions", agents->name, "open_loop",
                  agents->visitors_per_s > 0, "fill", agents->users / lab_agents_that_fit(options));
    char *text = json_dumps(json, JSON_REAL_PRECISION(6));
    (void)printf("%s\n", text == NULL ? "{}" : text);
    free(text);
    json_decref(json);
}

static void print_summary(const struct row *rows, uint32_t count)
{
    uint32_t broken = 0, little = 0, slow = 0, little_late = 0, late = 0, failing = 0, emptied = 0;
    double logs = 0;
    for (const struct row *row = rows; row < rows + count; row++) {
        const struct judge_verdict *verdict = &row->verdict;
        broken += excess_of(row) > 1;
        little += verdict->gains_little;
        slow += verdict->turns_excess > 1;
        little_late += verdict->gains_little && verdict->wait_excess > 1;
        late += !verdict->gains_little && verdict->wait_excess > 1;
        failing += row->with.failed_sessions > row->without.failed_sessions;
        emptied += row->with.emptied > 0;
        logs += log(verdict->gain);
    }
    (void)printf("\n%u loads: %u break the rule; %.3f times the turns in the geometric mean\n",
                 count, broken, exp(logs / count));
    (void)printf("%u gain under a tenth: %u have under %.2f of the turns, %u wait over %d times as "
                 "long plus %d s\n",
                 little, slow, GAIN_MIN, little_late, LITTLE_WAIT_FACTOR, LITTLE_WAIT_SLACK_S);
    (void)printf("%u gain more: %u wait over %d times as long\n", count - little, late,
                 WAIT_FACTOR);
    (void)printf("in %u more sessions fail than without admission; in %u a cache seemed emptied\n",
                 failing, emptied);
}

int judge_run_loads(const struct regret_plan *plan)
{
    bool json = plan->options_of(plan->first_seed)->json;
    struct row *rows = drawn_run(plan, sizeof *rows, run_load);
    if (rows == NULL) {
        return 2;
    }
    qsort(rows, plan->load_count, sizeof *rows, worst_first);
    for (uint32_t i = 0; i < plan->load_count && (json || i < plan->listed_count); i++) {
        (json ? print_json : print_row)(plan->options_of(rows[i].seed), &rows[i]);
    }
    if (!json) {
        print_summary(rows, plan->load_count);
    }
    gv_mem_free(GV_MEM_GENERAL, rows);
    return 0;
}
