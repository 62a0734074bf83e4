/*
 * lookups.c - the load and the counters of tokens that vLLM and SGLang report.
 *
 * A worker keeps the sums of the jobs that it has released, and adds those under way when it is
 * asked. So the scheduler needs to know nothing of counters.
 */
#include "job.h"

static void add(struct mock_lookups *sums, const struct job *job)
{
    const struct sched_request *request = &job->work.request;
    const struct mock_options *options = &job->worker->mock->options;
    if (request->state <= SCHED_ARRIVING && !request->is_admitted) {
        return; /* it was refused, or has not reached the scheduler yet */
    }
    if (options->dp_size == 1 || job->names_rank) {
        sums->received_tokens += request->prompt_tokens;
    }
    if (!request->is_admitted) {
        sums->waiting_tokens += request->prompt_tokens;
        return;
    }
    uint64_t cached = request->cached_tokens;
    uint64_t loaded = request->loaded_tokens < cached ? request->loaded_tokens : cached;
    sums->queried_tokens += request->prompt_tokens;
    sums->generated_tokens += engine_tokens(job_engine(job), &job->work, gv_clock_us());
    if (job->is_prefilled) {
        sums->external_tokens += request->prompt_tokens;
        return;
    }
    sums->device_tokens += cached - loaded;
    sums->external_tokens += loaded;
    sums->computed_tokens += request->prompt_tokens - cached;
}

void lookups_keep(const struct job *job)
{
    struct mock_lookups *sums = &job->worker->lookups[job->rank];
    add(sums, job);
    sums->waiting_tokens = 0;
}

struct mock_lookups lookups_of(const struct mock_worker *worker, uint32_t rank)
{
    if (worker->is_frozen) {
        return worker->frozen_lookups[rank];
    }
    struct mock_lookups sums = worker->lookups[rank];
    GV_LIST_EACH(&worker->jobs, at, following)
    {
        const struct job *job = GV_CONTAINER(at, struct job, link);
        if (job->rank == rank) {
            add(&sums, job);
        }
    }
    return sums;
}

struct sched_load lookups_load(const struct mock_worker *worker, uint32_t rank)
{
    if (worker->is_frozen) {
        return worker->frozen_loads[rank];
    }
    struct sched_load load = sched_load(&worker->ranks[rank].sched, gv_clock_us());
    if (worker->holds[rank] == MOCK_HOLD_FULL) {
        load.waiting += canary_count_waiting(worker, rank);
        GV_LIST_EACH(&worker->jobs, at, following)
        {
            const struct job *job = GV_CONTAINER(at, struct job, link);
            load.waiting +=
                job->rank == rank && job->is_held ? 1 + job->work.request.extra_sequences : 0;
        }
    }
    return load;
}

enum gv_err lookups_write(const struct mock_worker *worker, uint32_t rank, struct gv_buf *out)
{
    static const char *const names[] = {"prefix_cache_queries", "prefix_cache_hits",
                                        "external_prefix_cache_queries",
                                        "external_prefix_cache_hits", "generation_tokens"};
    struct mock_lookups lookups = lookups_of(worker, rank);
    /* A connector is asked for what the device lacks. */
    bool has_connector = worker->mock->options.engine.host_tokens > 0 ||
                         worker->ranks->shared != NULL || lookups.external_tokens > 0;
    uint64_t asked = has_connector ? lookups.queried_tokens - lookups.device_tokens : 0;
    uint64_t values[] = {lookups.queried_tokens, lookups.device_tokens, asked,
                         lookups.external_tokens, lookups.generated_tokens};
    enum gv_err err = GV_OK;
    for (size_t i = 0; i < sizeof names / sizeof names[0] && err == GV_OK; i++) {
        err = gv_buf_append_format(out, "vllm:%s_total{engine=\"%u\",model_name=\"%s\"} %llu.0\n",
                                   names[i], ranks_number(worker, rank),
                                   worker->mock->options.models[0], (unsigned long long)values[i]);
    }
    static const char *const sources[] = {"local_compute", "local_cache_hit",
                                          "external_kv_transfer"};
    uint64_t tokens[] = {lookups.computed_tokens, lookups.device_tokens, lookups.external_tokens};
    for (size_t i = 0; i < sizeof sources / sizeof sources[0] && err == GV_OK; i++) {
        err = gv_buf_append_format(out,
                                   "vllm:prompt_tokens_by_source_total{engine=\"%u\",model_name=\"%"
                                   "s\",source=\"%s\"} %llu.0\n",
                                   ranks_number(worker, rank), worker->mock->options.models[0],
                                   sources[i], (unsigned long long)tokens[i]);
    }
    return err;
}
