/*
 * drawn_runs.c - see drawn_runs.h. Each job is a process that runs every n-th load, and writes a
 * message for each into one pipe.
 */
#include "drawn_runs.h"
#include <limits.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

#define ROW_WORDS_MAX 60

struct message {
    uint64_t load; /* counted from the first seed */
    uint64_t row[ROW_WORDS_MAX];
};

_Static_assert(sizeof(struct message) <= PIPE_BUF,
               "the messages of several jobs must not be interleaved");

struct work {
    const struct regret_plan *plan;
    bool (*run_load)(const struct regret_plan *plan, uint64_t seed, void *row);
    size_t row_bytes;
    char *rows;
    bool *is_done; /* by load */
};

static GV_NORETURN void run_job(const struct work *work, uint32_t job, int into)
{
    const struct regret_plan *plan = work->plan;
    for (uint32_t i = job; i < plan->load_count; i += plan->jobs) {
        struct message message = {.load = i};
        void *row = work->rows + i * work->row_bytes;
        if (!work->run_load(plan, plan->first_seed + i, row)) {
            _exit(2);
        }
        memcpy(message.row, row, work->row_bytes);
        if (write(into, &message, sizeof message) != (ssize_t)sizeof message) {
            _exit(2);
        }
    }
    _exit(0);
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
        memcpy(work->rows + message.load * work->row_bytes, message.row, work->row_bytes);
        work->is_done[message.load] = true;
    }
    (void)close(ends[0]);
    while (wait(NULL) > 0) {
    }
}

void *drawn_run(const struct regret_plan *plan, size_t row_bytes,
                bool (*run_load)(const struct regret_plan *plan, uint64_t seed, void *row))
{
    GV_ASSERT(row_bytes <= ROW_WORDS_MAX * sizeof(uint64_t));
    char *rows = gv_mem_new(GV_MEM_GENERAL, plan->load_count * (row_bytes + sizeof(bool)));
    if (rows == NULL) {
        (void)fprintf(stderr, "replay lab: out of memory\n");
        return NULL;
    }
    bool *is_done = (bool *)(rows + plan->load_count * row_bytes);
    run_jobs(&(struct work){plan, run_load, row_bytes, rows, is_done});
    for (uint32_t i = 0; i < plan->load_count; i++) {
        if (!is_done[i]) {
            (void)fprintf(stderr,
                          "replay lab: no result of: replay lab --agents drawn --seed %llu\n",
                          (unsigned long long)plan->first_seed + i);
            gv_mem_free(GV_MEM_GENERAL, rows);
            return NULL;
        }
    }
    return rows;
}

/* Add a line with the flags that make a load harder, if it has any. */
static void describe_hardships(const struct lab_options *options, const char *indent,
                               char text[DRAWN_TEXT_BYTES])
{
    const struct lab_agents *agents = &options->agents;
    const struct {
        const char *flag;
        double value, usual;
    } flags[] = {{"--host-tokens", (double)options->host_tokens, 0},
                 {"--told", options->told, 1},
                 {"--unstreamed", agents->unstreamed, 0},
                 {"--patience-s", agents->patience_s, 0},
                 {"--tries", agents->tries, 0},
                 {"--stray-misses", agents->stray_misses, 0},
                 {"--adapters", lab_model_count(agents), 1}};
    char line[DRAWN_TEXT_BYTES / 2];
    (void)snprintf(line, sizeof line, "%s",
                   options->knowledge == LAB_COUNTERS ? " --knowledge counters" : "");
    for (size_t i = 0; i < sizeof flags / sizeof flags[0]; i++) {
        size_t len = strlen(line);
        if (flags[i].value != flags[i].usual) {
            (void)snprintf(line + len, sizeof line - len, " %s %.10g", flags[i].flag,
                           flags[i].value);
        }
    }
    if (line[0] != '\0') {
        size_t len = strlen(text);
        (void)snprintf(text + len, DRAWN_TEXT_BYTES - len, "%swith%s\n", indent, line);
    }
}

void drawn_describe(const struct lab_options *options, const char *indent,
                    char text[DRAWN_TEXT_BYTES])
{
    const struct lab_agents *agents = &options->agents;
    const struct session_shape *shape = &agents->source.shape;
    const struct sched_limits *engine = &options->engine;
    const struct spread spreads[] = {shape->first_tokens, shape->growth_tokens,
                                     shape->answer_tokens, shape->pause_s, shape->turns};
    char words[5][SPREAD_TEXT_BYTES];
    for (size_t i = 0; i < 5; i++) {
        spread_format(spreads[i], words[i]);
    }
    (void)snprintf(
        text, DRAWN_TEXT_BYTES,
        "%s%s, %s loop: %u users fill %.2f of %u engines (%s) behind %u routers, %.0f to %.0f s\n"
        "%sshared %u x %u, first %s, growth %s, answers %s, pauses %s s, turns %s\n"
        "%smemory %llu, prefill %.0f/s%s, batch %u, slots %u, iteration %g + %g ms + %.2g us\n",
        indent, agents->name, agents->visitors_per_s > 0 ? "open" : "closed", agents->users,
        agents->users / lab_agents_that_fit(options), options->engines,
        lab_situation_name(options->situation), options->routers, agents->warm_up_s, options->end_s,
        indent, shape->shared_count, shape->shared_tokens, words[0], words[1], words[2], words[3],
        words[4], indent, (unsigned long long)engine->memory_tokens,
        1e6 / engine->prefill_us_per_token, engine->prefill_first ? " first" : "",
        engine->max_batched_tokens, engine->max_running, engine->step_us / 1000,
        engine->per_running_us / 1000, engine->context_us_per_token);
    describe_hardships(options, indent, text);
}
