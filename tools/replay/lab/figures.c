/*
 * figures.c - see figures.h. The file has a line for each run: a hash of the contender and of the
 * load's parameters, and then the figures.
 */
#include "figures.h"
#include "description.h"
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#define FIGURE_COUNT (sizeof(struct figures) / sizeof(double))
#define LINE_BYTES   1024

static struct window_figures window_of(const struct lab_window *window)
{
    return (struct window_figures){
        .turns_per_minute = window->seconds > 0 ? (double)window->turns * 60 / window->seconds : 0,
        .ttft_p50_s = (double)gv_hist_quantile(&window->ttft_us, 0.5) / 1e6,
        .ttft_p99_s = (double)gv_hist_quantile(&window->ttft_us, 0.99) / 1e6};
}

struct figures figures_of(const struct lab_result *result)
{
    return (struct figures){.turn_s = lab_turn_s(result),
                            .steady = window_of(&result->steady),
                            .fresh = window_of(&result->fresh),
                            .longest_wait_s = (double)result->turns.longest_wait_us / 1e6,
                            .hit_rate = lab_hit_rate(result),
                            .held = lab_held_share(result),
                            .failed_sessions = (double)result->turns.failed_sessions,
                            .emptied = (double)result->emptied,
                            .moves = (double)result->moves.count,
                            .moves_back = (double)result->moves.back_count,
                            .added_share = result->moves.added_share};
}

/* False: the line is cut off, or has other figures than this program. */
static bool parse_figures(const char *text, struct figures *figures)
{
    double values[FIGURE_COUNT];
    for (size_t i = 0; i < FIGURE_COUNT; i++) {
        char *end;
        values[i] = strtod(text, &end);
        if (end == text || !isfinite(values[i])) {
            return false;
        }
        text = end;
    }
    memcpy(figures, values, sizeof values);
    return *text == '\n';
}

static bool find_kept(const char *name, uint64_t key, struct figures *figures)
{
    FILE *file = fopen(name, "r");
    if (file == NULL) {
        return false;
    }
    char line[LINE_BYTES];
    bool is_found = false;
    while (!is_found && fgets(line, sizeof line, file) != NULL) {
        char *end;
        is_found = strtoull(line, &end, 16) == key && parse_figures(end, figures);
    }
    (void)fclose(file);
    return is_found;
}

/* The line is written at once when the file is closed, so several processes may append. */
static bool keep(const char *name, uint64_t key, const struct figures *figures)
{
    double values[FIGURE_COUNT];
    memcpy(values, figures, sizeof values);
    FILE *file = fopen(name, "a");
    if (file != NULL) {
        (void)fprintf(file, "%016llx", (unsigned long long)key);
        for (size_t i = 0; i < FIGURE_COUNT; i++) {
            (void)fprintf(file, " %.17g", values[i]);
        }
        (void)fprintf(file, "\n");
    }
    if (file == NULL || fclose(file) != 0) {
        (void)fprintf(stderr, "replay lab: cannot write %s\n", name);
        return false;
    }
    return true;
}

static bool run(const struct lab_options *options, const struct lab_contender *contender,
                struct lab_result *result)
{
    struct corpus corpus = {.prompts = NULL};
    bool has_agents = options->agents.name != NULL;
    if (!has_agents && !lab_read_corpus(options, &corpus)) {
        return false;
    }
    bool good = has_agents ? lab_run_agents(options, contender, result)
                           : lab_run(options, &corpus, contender, result);
    if (!good) {
        (void)fprintf(stderr, "replay lab: out of memory\n");
    }
    corpus_free(&corpus);
    return good;
}

bool figures_measure(const struct lab_options *options, const struct lab_contender *contender,
                     const char *kept_file, struct figures *figures)
{
    static struct lab_result result;
    uint64_t key = description_key(options, contender);
    if (kept_file != NULL && find_kept(kept_file, key, figures)) {
        return true;
    }
    if (!run(options, contender, &result)) {
        return false;
    }
    *figures = figures_of(&result);
    return kept_file == NULL || keep(kept_file, key, figures);
}

static json_t *window_json(const struct window_figures *window)
{
    return json_pack("{s:f,s:f,s:f}", "turns_per_minute", window->turns_per_minute, "ttft_s_p50",
                     window->ttft_p50_s, "ttft_s_p99", window->ttft_p99_s);
}

json_t *figures_json(const struct figures *figures)
{
    json_t *json = window_json(&figures->steady);
    json_t *added = figures->added_share >= 0 ? json_real(figures->added_share) : json_null();
    json_object_update_new(
        json,
        json_pack("{s:o,s:f,s:f,s:f,s:f,s:I,s:I,s:I,s:I,s:o}", "fresh",
                  window_json(&figures->fresh), "turn_s_mean", figures->turn_s, "longest_wait_s",
                  figures->longest_wait_s, "hit_rate", figures->hit_rate, "held", figures->held,
                  "failed_sessions", (json_int_t)figures->failed_sessions, "emptied",
                  (json_int_t)figures->emptied, "moves", (json_int_t)figures->moves, "moves_back",
                  (json_int_t)figures->moves_back, "added_share", added));
    return json;
}

void figures_print_line(json_t *json)
{
    char *text = json_dumps(json, JSON_REAL_PRECISION(6));
    (void)printf("%s\n", text == NULL ? "{}" : text);
    free(text);
    json_decref(json);
}
