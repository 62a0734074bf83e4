/*
 * admission_wait.c - asks admission for a permit before a request is sent to a worker.
 *
 * The rate limit of the tenant is checked first, and answered with 429 at once.
 *
 * A wait is made for each request while admission is limited. Its permit may be granted on any
 * thread, and comes to the loop as a message. If the client disconnects before, a wait that is
 * still queued is withdrawn; otherwise its message is on the way, and the permit is given back when
 * it arrives.
 */
#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"
#include "grapevine/proxy/admission.h"
#include "grapevine/proxy/readiness.h"
#include "grapevine/proxy/tenants.h"
#include "grapevine/routing/quota.h"
#include "proxy/proxy_internal.h"
#include <stdio.h>

struct gv_admission_wait {
    struct gv_proxy_message message; /* first */
    struct gv_waiter waiter;
    struct gv_proxy *proxy;   /* borrowed; outlives the wait */
    struct gv_client *client; /* borrowed; NULL once it has disconnected; used by the loop only */
};

/* Called on any thread, under the lock of admission. */
static void on_admitted(struct gv_waiter *waiter)
{
    struct gv_admission_wait *wait = GV_CONTAINER(waiter, struct gv_admission_wait, waiter);
    enum gv_err err = gv_inbox_post(wait->proxy->inbox, &wait->message);
    GV_ASSERT(err ==
              GV_OK); /* the inbox has room for every wait, and is closed after the last one */
}

static struct gv_admission_wait *new_wait(struct gv_client *client)
{
    struct gv_proxy *proxy = client->proxy;
    if (proxy->wait_count >= proxy->shared->config->queue_size + GV_ADMISSION_WAITS_EXTRA) {
        return NULL;
    }
    struct gv_admission_wait *wait = gv_mem_new(GV_MEM_REQUEST, sizeof *wait);
    if (wait != NULL) {
        wait->message.kind = GV_MESSAGE_ADMITTED;
        wait->waiter.on_admitted = on_admitted;
        wait->proxy = proxy;
        wait->client = client;
        proxy->wait_count += 1;
        client->wait = wait;
    }
    return wait;
}

static void free_wait(struct gv_admission_wait *wait)
{
    if (wait->client != NULL) {
        wait->client->wait = NULL;
    }
    wait->proxy->wait_count -= 1;
    gv_mem_free(GV_MEM_REQUEST, wait);
}

static void answer(struct gv_client *client, enum gv_problem problem)
{
    gv_client_answer(client, problem, NULL);
    gv_client_done(client, gv_client_must_close(client));
}

/* The queue is full: answer with the limit that filled it, and its option. */
static void answer_queue_full(struct gv_client *client)
{
    const struct gv_proxy_shared *shared = client->proxy->shared;
    uint32_t most = shared->config->max_concurrent_requests;
    struct gv_admission_stats stats;
    gv_admission_stats(shared->admission, &stats);
    char detail[160];
    if (most > 0 && stats.running >= most) {
        snprintf(detail, sizeof detail,
                 "%u are under way (--max-concurrent-requests), %u wait (--queue-size)",
                 stats.running, stats.waiting);
    } else {
        snprintf(
            detail, sizeof detail,
            "more than %.10g a second (--rate-limit-tokens-per-second), %u wait (--queue-size)",
            shared->config->rate_per_second, stats.waiting);
    }
    gv_client_answer(client, GV_PROBLEM_TOO_MANY, detail);
    gv_client_done(client, gv_client_must_close(client));
}

/* Check the rate limit of the tenant. false: the request was answered. */
static bool is_within_quota(struct gv_client *client)
{
    struct gv_quota *quota = client->tenant != NULL ? client->tenant->limits : NULL;
    if (quota == NULL || client->tenant->quota == GV_QUOTA_NONE) {
        return true;
    }
    bool is_admitted =
        gv_quota_ask(quota, client->tenant->quota, gv_clock_us(), &client->retry_after_s);
    gv_access_tenant(client->tenant->name, is_admitted);
    if (is_admitted) {
        return true;
    }
    char detail[GV_TENANT_NAME_MAX + 16];
    snprintf(detail, sizeof detail, "tenant %s", client->tenant->name);
    gv_client_answer(client, GV_PROBLEM_TENANT_LIMIT, detail);
    gv_client_done(client, gv_client_must_close(client));
    return false;
}

/* A node that has just started does not know the tries and the workers yet, and would choose the
 * wrong ones. It needs a fraction of a second, so its first requests wait; each tick asks again. So
 * do requests while the only workers were just added, for one health check.
 * false: the request waits, or was answered. */
static bool has_started(struct gv_client *client)
{
    struct gv_proxy *proxy = client->proxy;
    const struct gv_proxy_shared *shared = proxy->shared;
    const struct gv_proxy_events *events = shared->events;
    if (!proxy->started) {
        proxy->started = events->has_started == NULL || events->has_started(shared->owner);
    }
    uint64_t age_ms = gv_loop_now_ms(proxy->loop) - client->since_ms;
    bool awaits_worker = proxy->started && age_ms < GV_CLIENT_WORKER_WAIT_MS &&
                         gv_readiness_awaits_worker(shared->config, gv_proxy_view(proxy));
    bool awaits_node =
        !proxy->started && age_ms < shared->config->queue_timeout_ms && !proxy->draining;
    client->awaits_start = awaits_node || awaits_worker;
    if (!proxy->started && !client->awaits_start) {
        answer(client, GV_PROBLEM_STARTING);
    }
    return proxy->started && !awaits_worker;
}

void gv_admission_wait_start(struct gv_client *client)
{
    if (!has_started(client) || !is_within_quota(client)) {
        return;
    }
    struct gv_admission *admission = client->proxy->shared->admission;
    if (admission == NULL) {
        gv_request_start(client);
        return;
    }
    struct gv_admission_wait *wait = new_wait(client);
    if (wait == NULL) {
        answer(client, GV_PROBLEM_OVERLOADED);
        return;
    }
    switch (gv_admission_enter(admission, &wait->waiter, gv_clock_us())) {
    case GV_ADMISSION_ADMITTED:
        free_wait(wait);
        gv_request_start(client);
        return;
    case GV_ADMISSION_WAITING:
        return;
    case GV_ADMISSION_FULL:
        free_wait(wait);
        answer_queue_full(client);
        return;
    }
}

void gv_admission_wait_deliver(struct gv_admission_wait *wait)
{
    struct gv_proxy *proxy = wait->proxy;
    struct gv_client *client = wait->client;
    free_wait(wait);
    bool is_connected = client != NULL && client->state == GV_CLIENT_BUSY;
    if (is_connected) {
        gv_request_start(client);
    } else {
        gv_admission_leave(proxy->shared->admission, gv_clock_us());
    }
}

void gv_admission_wait_cancel(struct gv_admission_wait *wait)
{
    if (gv_admission_withdraw(wait->proxy->shared->admission, &wait->waiter, false)) {
        free_wait(wait);
    } else {
        wait->client->wait = NULL;
        wait->client = NULL;
    }
}

void gv_admission_wait_tick(struct gv_admission_wait *wait, uint64_t age_ms)
{
    struct gv_client *client = wait->client;
    const struct gv_proxy_shared *shared = wait->proxy->shared;
    if (age_ms >= shared->config->queue_timeout_ms &&
        gv_admission_withdraw(shared->admission, &wait->waiter, true)) {
        free_wait(wait);
        answer(client, GV_PROBLEM_QUEUE_TIMEOUT);
    }
}
