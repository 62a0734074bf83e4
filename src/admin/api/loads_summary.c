/*
 * loads_summary.c - the answer of GET /get_loads: what each worker says, and the form that SMG has
 * since 1.13, one flat list of ranks with their sums.
 */
#include "admin/fan_out.h"

#include <time.h>

/* A higher number of an engine is ignored, so that the sums cannot overflow. */
#define NUMBER_MAX 1000000000000

/* The sum over all ranks in a reply to /v1/loads or /get_load; -1: it has no such number. */
static int64_t used_tokens(const json_t *ranks)
{
    int64_t sum = -1;
    size_t at;
    json_t *rank;
    json_array_foreach(ranks, at, rank)
    {
        json_t *used = json_object_get(rank, "num_used_tokens");
        used = used != NULL ? used : json_object_get(rank, "num_tokens");
        json_int_t tokens = json_is_integer(used) ? json_integer_value(used) : -1;
        if (tokens >= 0 && tokens <= NUMBER_MAX) {
            sum = (sum < 0 ? 0 : sum) + tokens;
        }
    }
    return sum;
}

static double number(const json_t *object, const char *name)
{
    double value = json_number_value(json_object_get(object, name));
    return value > 0 && value <= NUMBER_MAX ? value : 0;
}

/* A rank in the reply of SGLang, which may also write a count as a real number. */
static struct gv_report_rank_load read_rank(const json_t *rank)
{
    return (struct gv_report_rank_load){
        .dp_rank = (uint64_t)number(rank, "dp_rank"),
        .num_running_reqs = (uint64_t)number(rank, "num_running_reqs"),
        .num_waiting_reqs = (uint64_t)number(rank, "num_waiting_reqs"),
        .num_waiting_uncached_tokens = (uint64_t)number(rank, "num_waiting_uncached_tokens"),
        .num_total_reqs = (uint64_t)number(rank, "num_total_reqs"),
        .num_used_tokens = (uint64_t)number(rank, "num_used_tokens"),
        .max_total_num_tokens = (uint64_t)number(rank, "max_total_num_tokens"),
        .token_usage = number(rank, "token_usage"),
        .gen_throughput = number(rank, "gen_throughput"),
        .cache_hit_rate = number(rank, "cache_hit_rate"),
        .utilization = number(rank, "utilization"),
        .max_running_requests = (uint64_t)number(rank, "max_running_requests")};
}

static void add_rank(struct gv_report_memory *memory, const struct gv_worker *worker,
                     struct gv_report_rank_load rank, struct gv_report_loads *loads)
{
    rank.worker = worker->url;
    rank.worker_type = gv_pool_name(worker->pool);
    GV_REPORT_APPEND(memory, &loads->loads, &rank);
}

static void add_worker(struct gv_report_memory *memory, const struct gv_fan_out_reply *reply,
                       struct gv_report_loads *loads)
{
    json_t *parsed = gv_fan_out_reply_is_ok(reply)
                         ? gv_report_keep(memory, gv_engine_api_parse(gv_buf_slice(&reply->body)))
                         : nullptr;
    json_t *ranks = json_is_array(parsed) ? parsed : json_object_get(parsed, "loads");
    struct gv_report_worker_load worker = {
        .worker = reply->worker->url, .load = used_tokens(ranks), .details = ranks};
    struct gv_report_engine_load polled = {};
    if (gv_engine_report_find(reply->fan_out->parts, reply->worker, &polled)) {
        worker.engine = GV_REPORT_COPY(memory, &polled);
    }
    if (worker.load < 0 && !polled.stale && polled.used_tokens.is_known) {
        worker.load = (int64_t)polled.used_tokens.value;
    }
    GV_REPORT_APPEND(memory, &loads->workers, &worker);
    for (size_t i = 0; i < json_array_size(ranks); i++) {
        add_rank(memory, reply->worker, read_rank(json_array_get(ranks, i)), loads);
    }
    if (json_array_size(ranks) == 0) { /* without SGLang's path, the last load poll counts */
        struct gv_report_rank_load rank = {.num_running_reqs = polled.running,
                                           .num_waiting_reqs = polled.waiting,
                                           .num_total_reqs = polled.running + polled.waiting,
                                           .num_used_tokens = polled.used_tokens.value,
                                           .token_usage = polled.token_usage.value};
        add_rank(memory, reply->worker, rank, loads);
    }
}

static const struct gv_report_load_aggregate *aggregate(struct gv_report_memory *memory,
                                                        struct gv_report_rank_load_list ranks)
{
    struct gv_report_load_aggregate sum = {};
    GV_EACH (rank, ranks) {
        sum.total_running_reqs += rank->num_running_reqs;
        sum.total_waiting_reqs += rank->num_waiting_reqs;
        sum.total_reqs += rank->num_total_reqs;
        sum.avg_token_usage += rank->token_usage;
        sum.avg_throughput += rank->gen_throughput;
        sum.avg_utilization += rank->utilization;
    }
    sum.avg_token_usage /= (double)ranks.count;
    sum.avg_throughput /= (double)ranks.count;
    sum.avg_utilization /= (double)ranks.count;
    return GV_REPORT_COPY(memory, &sum);
}

void gv_loads_summary_finish(struct gv_fan_out *fan_out, struct gv_response *response)
{
    time_t now_s = (time_t)(gv_clock_wall_ms() / 1000);
    struct tm day;
    char stamp[40] = "";
    if (gmtime_r(&now_s, &day) != NULL) {
        (void)strftime(stamp, sizeof stamp, "%Y-%m-%dT%H:%M:%S+00:00", &day);
    }
    struct gv_report_loads loads = {.timestamp = stamp, .version = "grapevine-" GV_VERSION};
    for (uint32_t i = 0; i < fan_out->reply_count; i++) {
        add_worker(&response->memory, &fan_out->replies[i], &loads);
    }
    loads.dp_rank_count = loads.loads.count;
    loads.aggregate = loads.loads.count > 0 ? aggregate(&response->memory, loads.loads) : nullptr;
    GV_RESPOND(response, 200, loads, &loads);
}
