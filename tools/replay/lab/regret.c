/*
 * regret.c - see regret.h.
 *
 * The file of kept results has a line "KEY SECONDS" for each run of a comparator, where the key is
 * a hash of the contender and of the load's parameters.
 */
#include "regret.h"
#include "drawn_runs.h"
#include <jansson.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

struct row {
    uint64_t seed;
    double regret;
    double turn_s[LAB_CONTENDERS_MAX];
    uint32_t best;
    /* of the first contender: */
    double hit_rate, held, longest_wait_s, least_share, most_share;
    uint64_t failed;
};

/* ---- kept results ---- */

static uint64_t key_of(const struct lab_options *options, const char *description, uint32_t which)
{
    static const uint64_t secret[2] = {0x726567726574, 1};
    const struct lab_agents *agents = &options->agents;
    char text[2 * DRAWN_TEXT_BYTES];
    (void)snprintf(text, sizeof text, "%s %s %llu %g %g %u %u %g %g %u %llu %g %u %g %llu",
                   description, options->contenders[which].name,
                   (unsigned long long)options->trace.seed, agents->visitors_per_s,
                   agents->chats_per_s, agents->chat_tokens, agents->source.shape.context_tokens,
                   agents->source.shape.pause_max_s, options->told, options->knowledge,
                   (unsigned long long)options->poll_ms, options->policy.cache_threshold,
                   options->policy.balance_abs_threshold, options->policy.balance_rel_threshold,
                   (unsigned long long)options->host_tokens);
    return gv_siphash(secret, gv_slice_text(text));
}

/* 0: the file has no such result. */
static double find_kept(const char *name, uint64_t key)
{
    FILE *file = name != NULL ? fopen(name, "r") : NULL;
    char line[128];
    double turn_s = 0;
    while (file != NULL && turn_s <= 0 && fgets(line, sizeof line, file) != NULL) {
        char *end;
        turn_s = strtoull(line, &end, 16) == key ? strtod(end, NULL) : 0;
    }
    if (file != NULL) {
        (void)fclose(file);
    }
    return turn_s;
}

static bool keep(const char *name, uint64_t key, double turn_s)
{
    FILE *file = fopen(name, "a");
    if (file == NULL) {
        (void)fprintf(stderr, "replay lab: cannot write %s\n", name);
        return false;
    }
    (void)fprintf(file, "%016llx %.17g\n", (unsigned long long)key, turn_s);
    return fclose(file) == 0;
}

/* ---- running ---- */

static bool run_load(const struct regret_plan *plan, uint64_t seed, void *into)
{
    struct row *row = into;
    static struct lab_result result;
    const struct lab_options *options = plan->options_of(seed);
    char description[DRAWN_TEXT_BYTES];
    drawn_describe(options, "", description);
    if (!lab_run_agents(options, &options->contenders[0], &result)) {
        return false;
    }
    *row = (struct row){.seed = seed,
                        .turn_s = {lab_turn_s(&result)},
                        .best = 1,
                        .hit_rate = lab_hit_rate(&result),
                        .held = lab_held_share(&result),
                        .longest_wait_s = (double)result.turns.longest_wait_us / 1e6,
                        .least_share = result.least_requests,
                        .most_share = result.most_requests,
                        .failed = result.failed};
    for (uint32_t i = 1; i < options->contender_count; i++) {
        uint64_t key = key_of(options, description, i);
        row->turn_s[i] = find_kept(plan->kept_file, key);
        if (!(row->turn_s[i] > 0)) {
            if (!lab_run_agents(options, &options->contenders[i], &result) ||
                (plan->kept_file != NULL && !keep(plan->kept_file, key, lab_turn_s(&result)))) {
                return false;
            }
            row->turn_s[i] = lab_turn_s(&result);
        }
        row->best = row->turn_s[i] < row->turn_s[row->best] ? i : row->best;
    }
    row->regret = row->turn_s[row->best] > 0 ? row->turn_s[0] / row->turn_s[row->best] : 1;
    return true;
}

/* ---- printing ---- */

static int worst_first(const void *a, const void *b)
{
    const struct row *x = a;
    const struct row *y = b;
    return x->regret > y->regret ? -1 : x->regret < y->regret ? 1 : x->seed < y->seed ? -1 : 1;
}

static void print_row(const struct lab_options *options, const struct row *row)
{
    char description[DRAWN_TEXT_BYTES];
    drawn_describe(options, "        ", description);
    (void)printf("%6.3f  replay lab --agents drawn --seed %llu\n        a turn, s:", row->regret,
                 (unsigned long long)row->seed);
    for (uint32_t i = 0; i < options->contender_count; i++) {
        (void)printf("%s %s %.2f", i > 0 ? "," : "", options->contenders[i].name, row->turn_s[i]);
    }
    (void)printf("\n        cached %.2f, held %.3f, longest wait %.1f s, engines' shares %.2f to "
                 "%.2f, %llu failed\n%s",
                 row->hit_rate, row->held, row->longest_wait_s, row->least_share, row->most_share,
                 (unsigned long long)row->failed, description);
}

static void print_json(const struct lab_options *options, const struct row *row)
{
    const struct lab_agents *agents = &options->agents;
    json_t *turns = json_object();
    for (uint32_t i = 0; i < options->contender_count; i++) {
        json_object_set_new(turns, options->contenders[i].name, json_real(row->turn_s[i]));
    }
    json_t *json = json_pack(
        "{s:I,s:f,s:s,s:o,s:f,s:f,s:f,s:f,s:f,s:s,s:b,s:i,s:i,s:i,s:f,s:i}", "seed",
        (json_int_t)row->seed, "regret", row->regret, "best", options->contenders[row->best].name,
        "turn_s_mean", turns, "hit_rate", row->hit_rate, "held", row->held, "longest_wait_s",
        row->longest_wait_s, "least_requests", row->least_share, "most_requests", row->most_share,
        "sessions", agents->name, "open_loop", agents->visitors_per_s > 0, "engines",
        (int)options->engines, "routers", (int)options->routers, "users", (int)agents->users,
        "fill", agents->users / lab_agents_that_fit(options), "shared_tokens",
        (int)agents->source.shape.shared_tokens);
    char *text = json_dumps(json, JSON_REAL_PRECISION(6));
    (void)printf("%s\n", text == NULL ? "{}" : text);
    free(text);
    json_decref(json);
}

static void print_summary(const struct row *rows, uint32_t count)
{
    uint32_t near = 0;
    double logs = 0;
    for (uint32_t i = 0; i < count; i++) {
        near += rows[i].regret <= REGRET_NEAR;
        logs += log(rows[i].regret);
    }
    (void)printf("\n%u loads: %u (%.1f %%) within %.0f %% of the best; regret: worst %.3f (seed "
                 "%llu), median %.3f, geometric mean %.3f, least %.3f\n",
                 count, near, 100.0 * near / count, (REGRET_NEAR - 1) * 100, rows[0].regret,
                 (unsigned long long)rows[0].seed, rows[count / 2].regret, exp(logs / count),
                 rows[count - 1].regret);
}

int regret_run(const struct regret_plan *plan)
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
