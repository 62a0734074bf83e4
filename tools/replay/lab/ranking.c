/*
 * ranking.c - see ranking.h. Each job is a process that runs every n-th load, and writes a message
 * for each run into one pipe.
 */
#include "ranking.h"
#include "capacity.h"
#include "description.h"
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

struct message {
    uint32_t load; /* counted from the first seed */
    uint32_t contender;
    struct figures figures;
};

static_assert(sizeof(struct message) <= PIPE_BUF,
              "the messages of several jobs must not be interleaved");

struct work {
    const struct ranking_plan *plan;
    const struct ranking_method *method;
    uint32_t contender_count;
    struct figures *runs;     /* owned: by load and contender */
    struct ranking_row *rows; /* owned; a row is zero until its last run has ended */
};

[[noreturn]] static void run_job(const struct work *work, uint32_t job, int into)
{
    const struct ranking_plan *plan = work->plan;
    for (uint32_t load = job; load < plan->load_count; load += plan->jobs) {
        const struct lab_options *options = plan->options_of(plan->first_seed + load);
        for (uint32_t i = 0; i < work->contender_count; i++) {
            struct message message = {.load = load, .contender = i};
            const char *kept_file = i >= work->method->first_rival ? plan->kept_file : NULL;
            if (!figures_measure_median(options, &options->contenders[i], kept_file,
                                        plan->run_count, &message.figures) ||
                write(into, &message, sizeof message) != (ssize_t)sizeof message) {
                _exit(2);
            }
        }
    }
    _exit(0);
}

static void add_run(const struct work *work, const struct message *message)
{
    struct figures *runs = work->runs + (size_t)message->load * work->contender_count;
    struct ranking_row *row = &work->rows[message->load];
    runs[message->contender] = message->figures;
    if (message->contender + 1 < work->contender_count) {
        return;
    }
    *row = (struct ranking_row){.seed = work->plan->first_seed + message->load, .runs = runs};
    for (uint32_t i = work->method->first_rival; i < work->contender_count; i++) {
        row->best = row->best == 0 || runs[i].turn_s < runs[row->best].turn_s ? i : row->best;
    }
    row->score = work->method->score(row);
}

static void run_jobs(const struct work *work)
{
    int ends[2];
    if (pipe(ends) != 0) {
        return;
    }
    for (uint32_t job = 0; job < work->plan->jobs; job++) {
        if (fork() == 0) {
            (void)close(ends[0]);
            run_job(work, job, ends[1]);
        }
    }
    (void)close(ends[1]);
    struct message message;
    while (read(ends[0], &message, sizeof message) == (ssize_t)sizeof message) {
        add_run(work, &message);
    }
    (void)close(ends[0]);
    while (wait(NULL) > 0) {
    }
}

static const char *command_of(const struct ranking_plan *plan)
{
    return plan->is_drawn ? "replay lab --agents drawn --seed" : "--seed";
}

/* False: a message was printed. */
static bool run_all(const struct work *work)
{
    if (work->runs == NULL || work->rows == NULL) {
        (void)fprintf(stderr, "replay lab: out of memory\n");
        return false;
    }
    run_jobs(work);
    for (uint32_t i = 0; i < work->plan->load_count; i++) {
        if (work->rows[i].runs == NULL) {
            (void)fprintf(stderr, "replay lab: no result of: %s %llu\n", command_of(work->plan),
                          (unsigned long long)work->plan->first_seed + i);
            return false;
        }
    }
    return true;
}

static int worst_first(const void *a, const void *b)
{
    const struct ranking_row *x = a;
    const struct ranking_row *y = b;
    if (x->score != y->score) {
        return x->score > y->score ? -1 : 1;
    }
    return x->seed < y->seed ? -1 : 1;
}

static void print_table(const struct work *work)
{
    const struct ranking_plan *plan = work->plan;
    for (uint32_t i = 0; i < plan->load_count && i < plan->listed_count; i++) {
        const struct ranking_row *row = &work->rows[i];
        const struct lab_options *options = plan->options_of(row->seed);
        char description[DESCRIPTION_BYTES];
        description_write(options, "        ", description);
        (void)printf("%6.3f  %s %llu", row->score, command_of(plan), (unsigned long long)row->seed);
        work->method->print_row(options, row);
        (void)printf("%s", description);
    }
    work->method->print_summary(work->rows, plan->load_count);
}

static void print_json(const struct work *work)
{
    for (uint32_t i = 0; i < work->plan->load_count; i++) {
        const struct ranking_row *row = &work->rows[i];
        const struct lab_options *options = work->plan->options_of(row->seed);
        const struct lab_agents *agents = &options->agents;
        json_t *json =
            json_pack("{s:I,s:s?,s:i,s:i}", "seed", (json_int_t)row->seed, "best",
                      row->best > 0 ? options->contenders[row->best].name : NULL, "engines",
                      (int)options->engines, "routers", (int)options->routers);
        json_object_update_new(json, work->method->row_json(options, row));
        json_object_set_new(json, "intensity_flag", json_string(capacity_flag(options)));
        json_object_set_new(json, "intensity", json_real(capacity_intensity(options)));
        json_object_set_new(json, "prefill_engines", json_integer(options->pairs.prefill_engines));
        if (agents->name != NULL) {
            json_object_update_new(
                json, json_pack("{s:s,s:b,s:i,s:f,s:i}", "sessions", agents->name, "open_loop",
                                agents->visitors_per_s > 0, "users", (int)agents->users, "fill",
                                agents->users / lab_agents_that_fit(options), "shared_tokens",
                                (int)agents->source.shape.shared_tokens));
        }
        figures_print_line(json);
    }
}

int ranking_run(const struct ranking_plan *plan, const struct ranking_method *method)
{
    const struct lab_options *first = plan->options_of(plan->first_seed);
    bool json = first->json;
    struct work work = {.plan = plan, .method = method, .contender_count = first->contender_count};
    work.runs =
        gv_mem_new(GV_MEM_GENERAL, sizeof *work.runs * plan->load_count * work.contender_count);
    work.rows = gv_mem_new(GV_MEM_GENERAL, sizeof *work.rows * plan->load_count);
    bool good = run_all(&work);
    if (good) {
        qsort(work.rows, plan->load_count, sizeof *work.rows, worst_first);
        (json ? print_json : print_table)(&work);
    }
    gv_mem_free(GV_MEM_GENERAL, work.rows);
    gv_mem_free(GV_MEM_GENERAL, work.runs);
    return good ? 0 : 2;
}
