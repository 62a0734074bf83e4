/* ranks.c - the data-parallel rank that a request names, as vLLM and SGLang read and check it. */
#include "job.h"
#include <stdio.h>
#include <string.h>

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

/* Does the request name a rank that the engine lacks? Then `text` gets the error. */
static bool is_missing(const struct conn *conn, const json_t *body, char *text, size_t size)
{
    uint32_t count = conn->worker->mock->options.dp_size;
    uint64_t rank;
    if (!checks_ranks(conn) || !find_named(conn, body, &rank) || rank < count) {
        return false;
    }
    (void)snprintf(text, size,
                   worker_is(conn->worker, MOCK_SGLANG)
                       ? "routed_dp_rank=%lld out of range [0, %u)"
                       : "data_parallel_rank %lld is out of range [0, %u).",
                   (long long)rank, (unsigned)count);
    return true;
}

/* vLLM goes by the load, and SGLang takes turns. */
static uint32_t choose_rank(struct mock_worker *worker)
{
    uint32_t scores[MOCK_RANKS_MAX] = {0}, count = worker->mock->options.dp_size;
    if (!worker_is(worker, MOCK_VLLM)) {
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

void ranks_place(struct job *job)
{
    uint64_t rank;
    job->names_rank =
        find_named(job->conn, job->body, &rank) && rank < job->worker->mock->options.dp_size;
    job->lacks_rank = is_missing(job->conn, job->body, job->error, sizeof job->error);
    if (job->lacks_rank) {
        return;
    }
    if (job->names_rank) {
        job->rank = (uint32_t)rank;
    } else if (!room_find_rank(job, &job->rank)) {
        job->rank = choose_rank(job->worker);
    }
    job->worker->stats.rank_requests[job->rank] += 1;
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
    char missing[96];
    const char *fault = find_malformed(conn, body);
    /* A job refuses a missing rank itself, in the form of its API. */
    if (fault == NULL && (is_test || canary_is(conn)) &&
        is_missing(conn, body, missing, sizeof missing)) {
        fault = missing;
    }
    json_decref(body);
    conn->worker->stats.rank_tests += is_test;
    if (fault != NULL) {
        conn_error(conn, 400, fault);
    } else if (is_test) {
        services_reply_empty(conn);
    }
    return fault != NULL || is_test;
}
