/* ranks.c - the data-parallel rank that a request names, as vLLM and SGLang read and check it. */
#include "mock.h"
#include <stdio.h>
#include <string.h>

static bool is_ignored(const struct conn *conn)
{
    enum mock_ignored_ranks ignored = conn->worker->ignored_ranks;
    return ignored == MOCK_IGNORES_ALL ||
           (ignored == MOCK_IGNORES_RESPONSES && strstr(conn->target, "/responses") != NULL);
}

/* Only SGLang reads the body, and its Messages API drops the fields. NULL: there is none. */
static const json_t *find_field(const struct conn *conn, const json_t *body)
{
    if (!worker_is(conn->worker, MOCK_SGLANG) || strstr(conn->target, "/messages") != NULL) {
        return NULL;
    }
    const json_t *value = json_object_get(body, "routed_dp_rank");
    value = value != NULL ? value : json_object_get(body, "data_parallel_rank");
    return json_is_null(value) ? NULL : value;
}

bool ranks_find_named(const struct conn *conn, const json_t *body, uint64_t *rank)
{
    const json_t *field = find_field(conn, body);
    *rank = conn->has_rank ? conn->rank : (uint64_t)json_integer_value(field);
    return !is_ignored(conn) && (conn->has_rank || json_is_integer(field));
}

static bool find_fault(const struct conn *conn, const json_t *body, char *text, size_t size)
{
    uint32_t count = conn->worker->mock->options.dp_size;
    bool is_sglang = worker_is(conn->worker, MOCK_SGLANG);
    const json_t *field = find_field(conn, body);
    uint64_t rank;
    text[0] = '\0';
    if (field != NULL && !json_is_integer(field)) {
        (void)snprintf(text, size, "('body', 'routed_dp_rank'): Input should be a valid integer");
    } else if (is_sglang && conn->has_bad_rank) {
        (void)snprintf(text, size, "Invalid X-Data-Parallel-Rank header: must be an integer");
    } else if (ranks_find_named(conn, body, &rank) && rank >= count) {
        (void)snprintf(text, size,
                       is_sglang ? "routed_dp_rank=%lld out of range [0, %u)"
                                 : "data_parallel_rank %lld is out of range [0, %u).",
                       (long long)rank, (unsigned)count);
    }
    return text[0] != '\0';
}

bool ranks_answer(struct conn *conn)
{
    struct gv_slice text = gv_buf_slice(&conn->body);
    bool is_test = conn->request_id != NULL && strcmp(conn->request_id, "grapevine-rank-test") == 0;
    bool checks = !is_ignored(conn) &&
                  (worker_is(conn->worker, MOCK_VLLM) || worker_is(conn->worker, MOCK_SGLANG));
    bool has_field = checks && gv_slice_find(text, gv_slice_text("_rank\"")) != NULL;
    json_t *body = has_field ? json_loadb((const char *)text.data, text.len, 0, NULL) : NULL;
    char fault[96];
    bool is_refused = checks && find_fault(conn, body, fault, sizeof fault);
    json_decref(body);
    conn->worker->stats.rank_tests += is_test;
    if (is_refused) {
        conn_error(conn, 400, fault);
    } else if (is_test) {
        services_reply_empty(conn);
    }
    return is_refused || is_test;
}
