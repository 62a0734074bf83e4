/*
 * loads_summary.c - the answer of GET /get_loads: what each worker says, and the form that SMG has
 * since 1.13, one flat list of ranks with their sums.
 */
#include "admin/fan_out.h"

#include <time.h>

#define NUMBER_MAX 1e12 /* a higher number of an engine is ignored */

/* The numbers of a rank, by SGLang's names. */
static const struct {
    const char *name;
    bool is_real;
} fields[] = {{"num_running_reqs", false},
              {"num_waiting_reqs", false},
              {"num_waiting_uncached_tokens", false},
              {"num_total_reqs", false},
              {"num_used_tokens", false},
              {"max_total_num_tokens", false},
              {"token_usage", true},
              {"gen_throughput", true},
              {"cache_hit_rate", true},
              {"utilization", true},
              {"max_running_requests", false}};

struct sums {
    json_t *ranks; /* owned */
    double running, waiting, total, usage, throughput, utilization;
};

static double number(const json_t *object, const char *name)
{
    double value = json_number_value(json_object_get(object, name));
    return value > 0 && value <= NUMBER_MAX ? value : 0;
}

/* What the last load poll has found, for engines without SGLang's path. */
static json_t *rank_of_report(const json_t *load)
{
    const json_t *report = json_object_get(load, "engine");
    double running = number(report, "running");
    double waiting = number(report, "waiting");
    return json_pack("{s:f, s:f, s:f, s:f, s:f}", "num_running_reqs", running, "num_waiting_reqs",
                     waiting, "num_total_reqs", running + waiting, "num_used_tokens",
                     number(report, "used_tokens"), "token_usage", number(report, "token_usage"));
}

static void add_rank(struct sums *sums, const struct gv_worker *worker, const json_t *rank)
{
    json_t *one =
        json_pack("{s:s, s:s, s:I}", "worker", worker->url, "worker_type",
                  gv_pool_name(worker->pool), "dp_rank", (json_int_t)number(rank, "dp_rank"));
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        double value = number(rank, fields[i].name);
        json_object_set_new(one, fields[i].name,
                            fields[i].is_real ? json_real(value) : json_integer((json_int_t)value));
    }
    json_array_append_new(sums->ranks, one);
    sums->running += number(rank, "num_running_reqs");
    sums->waiting += number(rank, "num_waiting_reqs");
    sums->total += number(rank, "num_total_reqs");
    sums->usage += number(rank, "token_usage");
    sums->throughput += number(rank, "gen_throughput");
    sums->utilization += number(rank, "utilization");
}

static void add_worker(struct sums *sums, const struct gv_worker *worker, const json_t *load)
{
    const json_t *details = json_object_get(load, "details");
    size_t at;
    json_t *rank;
    json_array_foreach(details, at, rank)
    {
        add_rank(sums, worker, rank);
    }
    if (json_array_size(details) == 0) {
        json_t *reported = rank_of_report(load);
        add_rank(sums, worker, reported);
        json_decref(reported);
    }
}

static json_t *aggregate(const struct sums *sums)
{
    double count = (double)json_array_size(sums->ranks);
    return json_pack("{s:I, s:I, s:I, s:f, s:f, s:f}", "total_running_reqs",
                     (json_int_t)sums->running, "total_waiting_reqs", (json_int_t)sums->waiting,
                     "total_reqs", (json_int_t)sums->total, "avg_token_usage", sums->usage / count,
                     "avg_throughput", sums->throughput / count, "avg_utilization",
                     sums->utilization / count);
}

json_t *gv_loads_summary(const struct gv_fan_out *fan_out, json_t *workers)
{
    struct sums sums = {.ranks = json_array()};
    for (uint32_t i = 0; i < fan_out->reply_count; i++) {
        add_worker(&sums, fan_out->replies[i].worker, json_array_get(workers, i));
    }
    time_t now_s = (time_t)(gv_clock_wall_ms() / 1000);
    struct tm day;
    char stamp[40] = "";
    if (gmtime_r(&now_s, &day) != NULL) {
        (void)strftime(stamp, sizeof stamp, "%Y-%m-%dT%H:%M:%S+00:00", &day);
    }
    size_t count = json_array_size(sums.ranks);
    json_t *sum = count > 0 ? aggregate(&sums) : NULL;
    json_t *json =
        json_pack("{s:o, s:s, s:s, s:I, s:o}", "workers", workers, "timestamp", stamp, "version",
                  "grapevine-" GV_VERSION, "dp_rank_count", (json_int_t)count, "loads", sums.ranks);
    if (json != NULL && sum != NULL) {
        json_object_set(json, "aggregate", sum);
    }
    json_decref(sum);
    return json;
}
