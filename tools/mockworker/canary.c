/* canary.c - responds to the request with which a router tests whether an engine computes. */
#include "mock.h"
#include <string.h>

bool canary_is(const struct conn *conn)
{
    return conn->request_id != NULL && strcmp(conn->request_id, "grapevine-canary") == 0;
}

/* SGLang's /health_generate ignores the rank, and passes if any scheduler runs. A request that
 * names no rank goes to one that is not held. */
static bool is_held(const struct conn *conn)
{
    const struct mock_worker *worker = conn->worker;
    if (conn->method == GV_METHOD_POST && (conn->has_rank || worker->mock->options.dp_size == 1)) {
        return worker->holds[ranks_named_place(conn)] != MOCK_HOLD_NONE;
    }
    for (uint32_t i = 0; i < worker->mock->options.dp_size; i++) {
        if (conn->method == GV_METHOD_POST ? worker->holds[i] == MOCK_HOLD_NONE
                                           : worker->holds[i] != MOCK_HOLD_FROZEN) {
            return false;
        }
    }
    return true;
}

void canary_reply(struct conn *conn)
{
    const struct sched *sched = &conn->worker->ranks[ranks_named_place(conn)].sched;
    bool must_wait = conn->worker->is_frozen || conn->worker->is_paused || is_held(conn) ||
                     sched->waiting_count > 0;
    for (uint32_t i = 0; i < sched->running_count; i++) {
        must_wait = must_wait || sched->running[i]->made_tokens == 0;
    }
    if (must_wait) {
        conn->state = CONN_DELAYED;
        conn->resume_at_us = gv_clock_us() + UINT64_C(500000);
        worker_wake(conn->worker);
    } else {
        services_reply_empty(conn);
    }
}

uint32_t canary_count_waiting(const struct mock_worker *worker, uint32_t rank)
{
    uint32_t count = 0;
    GV_LIST_EACH(&worker->conns, at, following)
    {
        const struct conn *conn = GV_CONTAINER(at, struct conn, link);
        count += conn->state == CONN_DELAYED && canary_is(conn) && ranks_named_place(conn) == rank
                     ? 1
                     : 0;
    }
    return count;
}
