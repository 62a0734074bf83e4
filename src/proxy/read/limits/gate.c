/*
 * gate.c - see gate.h.
 *
 * A ticket is a request's place in the queue of the concurrency limiter. The permit may be granted
 * on any thread, and comes to the loop as a message. If the request finishes before that, a ticket
 * that is still queued is withdrawn; otherwise its message is on the way, and the permit is given
 * back when it arrives.
 */
#include "proxy/read/limits/gate.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"
#include "grapevine/proxy/concurrency_limit.h"
#include "grapevine/proxy/readiness.h"
#include "proxy/place/waiting.h"
#include "proxy/read/limits/tenant_limits.h"
#include "proxy/telemetry/trace.h"

struct gv_ticket {
    struct gv_proxy_message message; /* first */
    struct gv_waiter waiter;
    struct gv_proxy *proxy;     /* borrowed; outlives the ticket */
    struct gv_request *request; /* borrowed; NULL once it has finished; used by the loop only */
    bool is_reentry;            /* its request has had a permit before */
};

static uint64_t age_ms_of(const struct gv_request *request)
{
    uint64_t now_ms = gv_request_now_ms(request);
    return now_ms > request->client->since_ms ? now_ms - request->client->since_ms : 0;
}

/* ---- the start of the node, and the tenant ---- */

/* A node that has just started does not know the tries and the workers yet, and would choose the
 * wrong ones. It needs a fraction of a second, so its first requests wait. Requests also wait while
 * the only workers are new and await their first health check. */
static bool awaits_start(struct gv_request *request)
{
    struct gv_proxy *proxy = request->proxy;
    const struct gv_proxy_shared *shared = proxy->shared;
    const struct gv_proxy_events *events = shared->events;
    if (!proxy->started) {
        proxy->started = events->has_started == NULL || events->has_started(shared->owner);
    }
    if (!proxy->started) {
        return age_ms_of(request) < shared->config->queue_timeout_ms && !proxy->draining;
    }
    return gv_readiness_awaits_worker(gv_proxy_view(proxy)) &&
           age_ms_of(request) < GV_CLIENT_WORKER_WAIT_MS;
}

static enum gv_problem check_rate_limit(struct gv_request *request)
{
    if (gv_tenant_limits_admit_rate(request->client)) {
        return GV_PROBLEM_NONE;
    }
    gv_request_set_detail(request, "tenant %s", request->client->tenant->name);
    return GV_PROBLEM_TENANT_LIMIT;
}

/* ---- the concurrency limit ---- */

/* Called on any thread, under the lock of the concurrency limiter. */
static void on_admitted(struct gv_waiter *waiter)
{
    struct gv_ticket *ticket = GV_CONTAINER(waiter, struct gv_ticket, waiter);
    enum gv_err err = gv_inbox_post(ticket->proxy->inbox, &ticket->message);
    /* The inbox has room for every ticket, and is closed after the last one. */
    GV_ASSERT(err == GV_OK);
}

static struct gv_ticket *new_ticket(struct gv_request *request, bool is_reentry)
{
    struct gv_proxy *proxy = request->proxy;
    if (is_reentry ? proxy->reentry_count >= GV_TICKETS_REENTRY_MAX
                   : proxy->ticket_count - proxy->reentry_count >=
                         proxy->shared->config->queue_size + GV_TICKETS_EXTRA) {
        return NULL;
    }
    struct gv_ticket *ticket = gv_mem_new(GV_MEM_REQUEST, sizeof *ticket);
    if (ticket != NULL) {
        ticket->message.kind = GV_MESSAGE_ADMITTED;
        ticket->waiter.on_admitted = on_admitted;
        ticket->proxy = proxy;
        ticket->request = request;
        ticket->is_reentry = is_reentry;
        proxy->ticket_count += 1;
        proxy->reentry_count += is_reentry ? 1 : 0;
        request->gate.ticket = ticket;
    }
    return ticket;
}

static void free_ticket(struct gv_ticket *ticket)
{
    if (ticket->request != NULL) {
        ticket->request->gate.ticket = NULL;
    }
    ticket->proxy->ticket_count -= 1;
    ticket->proxy->reentry_count -= ticket->is_reentry ? 1 : 0;
    gv_mem_free(GV_MEM_REQUEST, ticket);
}

/* The queue is full: name the limit that has filled it, and its option. */
static void explain_full_queue(struct gv_request *request)
{
    const struct gv_proxy_shared *shared = request->proxy->shared;
    uint32_t most = shared->config->max_concurrent_requests;
    struct gv_concurrency_stats stats;
    gv_concurrency_stats(shared->concurrency, &stats);
    if (most > 0 && stats.running >= most) {
        gv_request_set_detail(
            request, "%u are in flight (--max-concurrent-requests), %u wait (--queue-size)",
            stats.running, stats.waiting);
    } else {
        gv_request_set_detail(
            request,
            "more than %.10g a second (--rate-limit-tokens-per-second), %u wait (--queue-size)",
            shared->config->rate_per_second, stats.waiting);
    }
}

static enum gv_problem ask_for_permit(struct gv_request *request)
{
    struct gv_concurrency_limiter *concurrency = request->proxy->shared->concurrency;
    if (concurrency == NULL) {
        return GV_PROBLEM_NONE;
    }
    struct gv_ticket *ticket = new_ticket(request, false);
    if (ticket == NULL) {
        return GV_PROBLEM_OVERLOADED;
    }
    switch (gv_concurrency_enter(concurrency, &ticket->waiter, gv_clock_us())) {
    case GV_CONCURRENCY_ADMITTED:
        free_ticket(ticket);
        request->gate.holds_permit = true;
        break;
    case GV_CONCURRENCY_WAITING:
        break;
    case GV_CONCURRENCY_FULL:
        free_ticket(ticket);
        explain_full_queue(request);
        return GV_PROBLEM_TOO_MANY;
    }
    return GV_PROBLEM_NONE;
}

/* If the request has waited --queue-timeout-secs for a permit, take it out of the queue and return
 * true. A request whose permit is already on the way does not time out. */
static bool has_timed_out(struct gv_request *request)
{
    const struct gv_proxy_shared *shared = request->proxy->shared;
    struct gv_ticket *ticket = request->gate.ticket;
    if (age_ms_of(request) < shared->config->queue_timeout_ms ||
        !gv_concurrency_withdraw(shared->concurrency, &ticket->waiter, true)) {
        return false;
    }
    free_ticket(ticket);
    return true;
}

void gv_gate_deliver(struct gv_ticket *ticket)
{
    struct gv_proxy *proxy = ticket->proxy;
    struct gv_request *request = ticket->request;
    free_ticket(ticket);
    if (request == NULL) {
        gv_concurrency_leave(proxy->shared->concurrency, gv_clock_us());
        return;
    }
    request->gate.holds_permit = true;
    if (request->client->state == GV_CLIENT_BUSY) { /* otherwise the client is being closed */
        gv_wait_wake(request);
    }
}

/* ---- the gate ---- */

/* From here on the request counts as under way, and --request-timeout-secs runs. */
static void open_gate(struct gv_request *request)
{
    struct gv_proxy *proxy = request->proxy;
    request->gate.opened_us =
        request->gate.holds_permit ? gv_clock_us() : request->client->started_us;
    gv_retry_restart_clock(&request->retry, gv_request_now_ms(request));
    proxy->active_count += 1;
    gv_retry_budget_earn(&proxy->budget);
    gv_trace_begin(request);
}

enum gv_problem gv_gate_ask(struct gv_request *request)
{
    struct gv_gate *gate = &request->gate;
    enum gv_problem problem = GV_PROBLEM_NONE;
    if (gate->ticket != NULL) {
        return has_timed_out(request) ? GV_PROBLEM_QUEUE_TIMEOUT : GV_PROBLEM_NONE;
    }
    if (!gate->holds_permit) {
        if (awaits_start(request)) {
            return GV_PROBLEM_NONE;
        }
        problem = request->proxy->started ? check_rate_limit(request) : GV_PROBLEM_STARTING;
        problem = problem == GV_PROBLEM_NONE ? ask_for_permit(request) : problem;
    }
    if (problem == GV_PROBLEM_NONE && gate->ticket == NULL) {
        open_gate(request);
    }
    return problem;
}

void gv_gate_lend_permit(struct gv_request *request)
{
    if (request->gate.holds_permit) {
        request->gate.holds_permit = false;
        request->gate.has_lent_permit = true;
        gv_concurrency_leave(request->proxy->shared->concurrency, gv_clock_us());
    }
}

bool gv_gate_reclaim_permit(struct gv_request *request)
{
    struct gv_gate *gate = &request->gate;
    if (!gate->has_lent_permit || gate->holds_permit) {
        return true;
    }
    struct gv_ticket *ticket = gate->ticket == NULL ? new_ticket(request, true) : NULL;
    if (ticket != NULL && gv_concurrency_reenter(request->proxy->shared->concurrency,
                                                 &ticket->waiter) == GV_CONCURRENCY_ADMITTED) {
        free_ticket(ticket);
        gate->holds_permit = true;
    }
    return gate->holds_permit;
}

void gv_gate_leave(struct gv_request *request)
{
    struct gv_concurrency_limiter *concurrency = request->proxy->shared->concurrency;
    struct gv_ticket *ticket = request->gate.ticket;
    if (gv_gate_is_open(request)) {
        request->proxy->active_count -= 1;
    }
    if (request->gate.holds_permit) {
        gv_concurrency_leave(concurrency, gv_clock_us());
    } else if (ticket != NULL && gv_concurrency_withdraw(concurrency, &ticket->waiter, false)) {
        free_ticket(ticket);
    } else if (ticket != NULL) {
        ticket->request = NULL;
    }
}
