/* ranks.c - the data-parallel rank that a request names, as vLLM and SGLang read and check it. */
#include "job.h"
#include <stdio.h>
#include <string.h>

struct mock_live_ranks ranks_live(const struct mock_worker *worker)
{
    struct mock_live_ranks live = worker->live;
    if (live.count == 0) {
        live.count = live.launched = live.reported = worker->mock->options.dp_size;
    }
    return live;
}

unsigned ranks_number(const struct mock_worker *worker, uint32_t place)
{
    return worker->live.first + place;
}

/* The number by which requests name the first rank. */
static uint32_t first_named(const struct mock_worker *worker)
{
    return worker->live.is_rust ? worker->live.first : 0;
}

uint32_t ranks_named_place(const struct conn *conn)
{
    uint64_t place = conn->rank - first_named(conn->worker);
    return place < conn->worker->mock->options.dp_size ? (uint32_t)place : 0;
}

bool ranks_control(struct mock_worker *worker, const json_t *order)
{
    struct mock_live_ranks live = ranks_live(worker);
    json_int_t most = worker->mock->options.dp_size;
    json_int_t launched = json_integer_value(json_object_get(order, "launched"));
    json_int_t count = json_integer_value(json_object_get(order, "size"));
    const json_t *lost = json_object_get(order, "lost");
    if (launched < 0 || launched > most || count < 0 || count > most) {
        return false;
    }
    if (launched > 0) {
        const char *frontend = json_string_value(json_object_get(order, "frontend"));
        live = (struct mock_live_ranks){
            .first = (uint16_t)json_integer_value(json_object_get(order, "first")),
            .is_rust = frontend != nullptr && strcmp(frontend, "rust") == 0};
        live.count = live.launched = live.reported = (uint32_t)launched;
    }
    live.count = count > 0 ? (uint32_t)count : live.count;
    live.reported = live.count > live.reported ? live.count : live.reported;
    if (lost != nullptr) {
        memset(live.is_lost, 0, sizeof live.is_lost);
    }
    for (size_t i = 0; i < json_array_size(lost); i++) {
        json_int_t rank = json_integer_value(json_array_get(lost, i));
        if (rank < 0 || rank >= most) {
            return false;
        }
        live.is_lost[rank] = true;
    }
    for (uint32_t i = 0; i < most; i++) {
        if (i >= live.count || live.is_lost[i]) {
            engine_flush(&worker->ranks[i]);
        }
    }
    worker->live = live;
    const char *ignored = json_string_value(json_object_get(order, "ignored"));
    worker->ignored_ranks = ignored == NULL                     ? MOCK_IGNORES_NONE
                            : strcmp(ignored, "responses") == 0 ? MOCK_IGNORES_RESPONSES
                                                                : MOCK_IGNORES_ALL;
    return true;
}

static bool is_ignored(const struct conn *conn)
{
    enum mock_ignored_ranks ignored = conn->worker->ignored_ranks;
    bool in_responses = ignored == MOCK_IGNORES_RESPONSES || worker_is_older_vllm(conn->worker);
    return ignored == MOCK_IGNORES_ALL ||
           (in_responses && strstr(conn->target, "/responses") != NULL);
}

/* Only SGLang reads the body. NULL: there is none. */
static const json_t *find_field(const struct conn *conn, const json_t *body)
{
    if (!worker_is(conn->worker, MOCK_SGLANG)) {
        return NULL;
    }
    const json_t *value = json_object_get(body, "routed_dp_rank");
    value = value != NULL ? value : json_object_get(body, "data_parallel_rank");
    return json_is_null(value) ? NULL : value;
}

static bool reads_header(const struct conn *conn)
{
    return !worker_is(conn->worker, MOCK_SGLANG) || strcmp(conn->target, "/generate") != 0;
}

/* Get the rank, unless the request names none or the engine ignores it. `body` may be NULL. */
static bool find_named(const struct conn *conn, const json_t *body, uint64_t *rank)
{
    const json_t *field = find_field(conn, body);
    bool has_header = conn->has_rank && reads_header(conn);
    *rank = has_header ? conn->rank : (uint64_t)json_integer_value(field);
    return !is_ignored(conn) && (has_header || json_is_integer(field));
}

static bool checks_ranks(const struct conn *conn)
{
    return !is_ignored(conn) &&
           (worker_is(conn->worker, MOCK_VLLM) || worker_is(conn->worker, MOCK_SGLANG));
}

static void list_connected(const struct mock_live_ranks *live, char *text, size_t size)
{
    size_t len = strlen(text);
    for (uint32_t i = 0; i < live->count && len < size; i++) {
        len += (size_t)snprintf(text + len, size - len, "%u%s", (unsigned)(live->first + i),
                                i + 1 < live->count ? ", " : "]");
    }
}

/* Does the request name a rank that the engine lacks? Then `text` gets the error. */
static bool is_missing(const struct conn *conn, const json_t *body, char *text, size_t size)
{
    struct mock_live_ranks live = ranks_live(conn->worker);
    uint64_t rank;
    if (!checks_ranks(conn) || !find_named(conn, body, &rank) ||
        rank - first_named(conn->worker) < live.count) {
        return false;
    }
    if (live.is_rust) {
        (void)snprintf(
            text, size,
            "data parallel rank %lld is not connected to this frontend; connected ranks: [",
            (long long)rank);
        list_connected(&live, text, size);
        return true;
    }
    (void)snprintf(text, size,
                   worker_is(conn->worker, MOCK_SGLANG)
                       ? "routed_dp_rank=%lld out of range [0, %u)"
                       : "data_parallel_rank %lld is out of range [0, %u).",
                   (long long)rank, (unsigned)live.count);
    return true;
}

/* Does the request name a rank that SGLang has lost? Then `text` gets the message of its abort. */
static bool is_lost(const struct conn *conn, const json_t *body, char *text, size_t size)
{
    uint64_t rank;
    if (!worker_is(conn->worker, MOCK_SGLANG) || !find_named(conn, body, &rank) ||
        rank >= ranks_live(conn->worker).count || !conn->worker->live.is_lost[rank]) {
        return false;
    }
    (void)snprintf(text, size, "DP rank %u is not active.", (unsigned)rank);
    return true;
}

/* vLLM goes by the load, and SGLang takes turns among the ranks that it has not lost. */
static uint32_t choose_rank(struct mock_worker *worker)
{
    uint32_t scores[MOCK_RANKS_MAX] = {0}, count = ranks_live(worker).count;
    if (!worker_is(worker, MOCK_VLLM)) {
        for (uint32_t i = 0; i < count; i++) {
            scores[i] = worker->live.is_lost[i];
        }
        return profile_choose_rank(scores, count, &worker->rank_turn);
    }
    for (uint32_t i = 0; i < count; i++) {
        scores[i] = sched_balance_score(&worker->ranks[i].sched, gv_clock_us());
    }
    GV_LIST_EACH(&worker->jobs, at, following)
    {
        const struct job *other = GV_CONTAINER(at, struct job, link);
        scores[other->rank] += other->is_held ? SCHED_REQUEST_SCORE : 0;
    }
    return profile_choose_rank(scores, count, &worker->rank_turn);
}

/* An engine places each prompt of a batch by itself. The parts take equally long, so only that of
 * the job's rank is simulated, and the others are just counted. */
static void spread_batch(struct job *job)
{
    uint32_t count = ranks_live(job->worker).count;
    uint32_t parts = job->item_count < count ? job->item_count : count;
    job->work.request.extra_sequences /= parts;
    for (uint32_t i = 1; i < parts; i++) {
        job->worker->stats.rank_requests[(job->rank + i) % count] += 1;
    }
}

void ranks_place(struct job *job)
{
    struct mock_worker *worker = job->worker;
    uint64_t rank;
    job->names_rank = find_named(job->conn, job->body, &rank) &&
                      rank - first_named(worker) < ranks_live(worker).count;
    job->lacks_rank = is_missing(job->conn, job->body, job->error, sizeof job->error);
    job->is_at_lost_rank = is_lost(job->conn, job->body, job->error, sizeof job->error);
    if (job->lacks_rank || job->is_at_lost_rank) {
        worker->stats.rank_refusals += 1;
        return;
    }
    if (job->names_rank) {
        job->rank = (uint32_t)rank - first_named(worker);
    } else if (!room_find_rank(job, &job->rank)) {
        job->rank = choose_rank(worker);
        spread_batch(job);
    }
    worker->stats.rank_requests[job->rank] += 1;
}

/* The error for a rank that is no number, which vLLM ignores. NULL: there is none. */
static const char *find_malformed(const struct conn *conn, const json_t *body)
{
    const json_t *field = find_field(conn, body);
    if (!checks_ranks(conn) || !worker_is(conn->worker, MOCK_SGLANG)) {
        return NULL;
    }
    if (field != NULL && !json_is_integer(field)) {
        return "('body', 'routed_dp_rank'): Input should be a valid integer";
    }
    return conn->has_bad_rank && reads_header(conn)
               ? "Invalid X-Data-Parallel-Rank header: must be an integer"
               : NULL;
}

bool ranks_answer(struct conn *conn)
{
    struct gv_slice text = gv_buf_slice(&conn->body);
    bool is_test = conn->request_id != NULL && strcmp(conn->request_id, "grapevine-rank-test") == 0;
    bool has_field = checks_ranks(conn) && gv_slice_find(text, gv_slice_text("_rank\"")) != NULL;
    json_t *body = has_field ? json_loadb((const char *)text.data, text.len, 0, NULL) : NULL;
    char missing[512];
    const char *fault = find_malformed(conn, body);
    /* A job refuses a missing rank itself, in the form of its API. */
    if (fault == NULL && (is_test || canary_is(conn)) &&
        is_missing(conn, body, missing, sizeof missing)) {
        fault = missing;
    }
    bool is_aborted = canary_is(conn) && is_lost(conn, body, missing, sizeof missing);
    json_decref(body);
    conn->worker->stats.rank_tests += is_test;
    if (is_aborted) {
        conn_reply_json(conn, 200,
                        json_pack("{s:s,s:{s:{s:s,s:s}}}", "text", "", "meta_info", "finish_reason",
                                  "type", "abort", "message", missing));
        return true;
    }
    if (fault != NULL) {
        conn_error(conn, 400, fault);
    } else if (is_test) {
        services_reply_empty(conn);
    }
    return fault != NULL || is_test;
}
