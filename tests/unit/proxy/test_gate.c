/* test_gate.c - when a request may begin, waits or is refused, and that no permit is lost. */
#include "grapevine/proxy/concurrency_limit.h"
#include "proxy/read/limits/gate.h"
#include "request_fixture.h"

#define TIMEOUT_MS 50U

static struct call others[GV_TICKETS_REENTRY_MAX + 1];
static struct gv_request *const second = &others[0].request;
static struct gv_request *const third = &others[1].request;
static int wake_count;
static bool is_started;

static void on_wake(struct gv_request *woken)
{
    (void)woken;
    wake_count += 1;
}

static void on_message(void *owner, void *message)
{
    (void)owner;
    CU_ASSERT_EQUAL(((struct gv_proxy_message *)message)->kind, GV_MESSAGE_ADMITTED);
    gv_gate_deliver(message);
}

static bool has_started(void *owner)
{
    (void)owner;
    return is_started;
}

static void begin_with(struct gv_concurrency_limits limits)
{
    begin(NULL);
    config.queue_timeout_ms = TIMEOUT_MS;
    config.queue_size = limits.waiting_max;
    config.max_concurrent_requests = limits.running_max;
    config.rate_per_second = limits.per_second;
    wake_count = 0;
    CU_ASSERT_EQUAL_FATAL(gv_concurrency_new(limits, gv_clock_us(), &shared.concurrency), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_inbox_open(proxy.loop, 100, on_message, NULL, &proxy.inbox), GV_OK);
}

static enum gv_problem arrive(struct call *made, const char *tenant)
{
    static const struct gv_request_events events = {.on_wake = on_wake};
    make_call(made, tenant, CHAT, "m");
    made->request.events = &events;
    return gv_gate_ask(&made->request);
}

/* The first request has the only permit, and the second has the only place in the queue. */
static void begin_with_a_full_queue(void)
{
    begin_with((struct gv_concurrency_limits){.running_max = 1, .waiting_max = 1});
    CU_ASSERT_EQUAL(arrive(&call, NULL), GV_PROBLEM_NONE);
    CU_ASSERT(gv_gate_is_open(request));
    CU_ASSERT_EQUAL(arrive(&others[0], NULL), GV_PROBLEM_NONE);
    CU_ASSERT_FALSE(gv_gate_is_open(second));
}

static struct gv_concurrency_stats stats(void)
{
    struct gv_concurrency_stats now;
    gv_concurrency_stats(shared.concurrency, &now);
    return now;
}

static void end_without_permits(void)
{
    gv_inbox_close(proxy.inbox);
    CU_ASSERT_EQUAL(stats().running, 0);
    CU_ASSERT_EQUAL(stats().waiting, 0);
    CU_ASSERT_EQUAL(proxy.ticket_count, 0);
    CU_ASSERT_EQUAL(proxy.reentry_count, 0);
    CU_ASSERT_EQUAL(proxy.active_count, 0);
    gv_concurrency_free(shared.concurrency);
    forget_detail(&others[0]);
    forget_detail(&others[1]);
    end();
}

static enum gv_problem ask_at_age(struct gv_request *asking, uint64_t age_ms)
{
    asking->client->since_ms = gv_loop_now_ms(proxy.loop) - age_ms;
    return gv_gate_ask(asking);
}

static void without_limits_a_request_is_under_way_from_its_arrival(void)
{
    begin(NULL);
    gv_retry_budget_init(&proxy.budget,
                         (struct gv_retry_budget_limits){.retry_percent = 20, .burst = 5});
    CU_ASSERT_EQUAL(arrive(&call, "acme"), GV_PROBLEM_NONE);
    CU_ASSERT_EQUAL(request->gate.opened_us, call.client.started_us);
    CU_ASSERT_EQUAL(request->retry.started_at_ms, gv_loop_now_ms(proxy.loop));
    CU_ASSERT_EQUAL(proxy.budget.hundredths, 20);
    CU_ASSERT_EQUAL(proxy.active_count, 1);
    gv_gate_lend_permit(request);
    CU_ASSERT(gv_gate_reclaim_permit(request));
    gv_gate_leave(request);
    CU_ASSERT_EQUAL(proxy.active_count, 0);
    end();
}

static void a_request_waits_for_the_start_of_the_node_until_a_timeout_or_a_drain(void)
{
    static const struct gv_proxy_events events = {.has_started = has_started};
    begin(NULL);
    config.queue_timeout_ms = TIMEOUT_MS;
    shared.events = &events;
    is_started = false;
    CU_ASSERT_EQUAL(arrive(&call, NULL), GV_PROBLEM_NONE);
    CU_ASSERT_EQUAL(ask_at_age(request, TIMEOUT_MS - 1), GV_PROBLEM_NONE);
    CU_ASSERT_EQUAL(ask_at_age(request, TIMEOUT_MS), GV_PROBLEM_STARTING);
    proxy.draining = true;
    CU_ASSERT_EQUAL(ask_at_age(request, 0), GV_PROBLEM_STARTING);
    CU_ASSERT_FALSE(gv_gate_is_open(request));
    is_started = true;
    CU_ASSERT_EQUAL(gv_gate_ask(request), GV_PROBLEM_NONE);
    CU_ASSERT(gv_gate_is_open(request));
    end();
}

static void a_request_waits_a_moment_for_the_first_health_check_of_the_only_worker(void)
{
    begin(NULL);
    (void)add_worker("http://w", "", NULL);
    set_state("http://w", GV_WORKER_PENDING);
    CU_ASSERT_EQUAL(arrive(&call, NULL), GV_PROBLEM_NONE);
    CU_ASSERT_EQUAL(ask_at_age(request, GV_CLIENT_WORKER_WAIT_MS - 1), GV_PROBLEM_NONE);
    CU_ASSERT_FALSE(gv_gate_is_open(request));
    CU_ASSERT_EQUAL(ask_at_age(request, GV_CLIENT_WORKER_WAIT_MS), GV_PROBLEM_NONE);
    CU_ASSERT(gv_gate_is_open(request));
    end();
}

/* The rate is one request in 1,000 s. */
static void a_tenant_above_its_rate_is_refused_before_it_takes_a_permit(void)
{
    const struct gv_rate_limit limit = {"acme", 0.001};
    struct gv_rate_limiter *limiter = NULL;
    begin_with((struct gv_concurrency_limits){.running_max = 5});
    CU_ASSERT_EQUAL_FATAL(gv_rate_limiter_new(&limit, 1, gv_clock_us(), &limiter), GV_OK);
    for (int i = 0; i < 3; i++) {
        make_call(&call, "acme", CHAT, "m");
        call.client.principal.tenant.rate_limiter = limiter;
        call.client.principal.tenant.limit_index = i < 2 ? 0 : GV_RATE_LIMITER_NONE;
        CU_ASSERT_EQUAL(gv_gate_ask(request), i == 1 ? GV_PROBLEM_TENANT_LIMIT : GV_PROBLEM_NONE);
        CU_ASSERT_EQUAL(stats().running, i == 1 ? 0 : 1);
        if (i == 1) {
            CU_ASSERT_STRING_EQUAL(request->detail, "tenant acme");
            GV_ASSERT_THAT(call.client.retry_after_s, >, 0);
        }
        gv_gate_leave(request);
    }
    assert_metric("{tenant=\"acme\",result=\"admitted\"} 1\n");
    assert_metric("{tenant=\"acme\",result=\"refused\"} 1\n");
    gv_rate_limiter_free(limiter);
    end_without_permits();
}

static void a_waiting_request_is_woken_with_the_permit_of_one_that_ends(void)
{
    begin_with_a_full_queue();
    CU_ASSERT_EQUAL(gv_gate_ask(second), GV_PROBLEM_NONE);
    CU_ASSERT_FALSE(gv_gate_is_open(second));
    uint64_t freed_us = gv_clock_us();
    gv_gate_leave(request);
    CU_ASSERT_EQUAL(ask_at_age(second, TIMEOUT_MS), GV_PROBLEM_NONE); /* It is on the way. */
    gv_inbox_take_in(proxy.inbox);
    CU_ASSERT_EQUAL(wake_count, 1);
    CU_ASSERT_EQUAL(gv_gate_ask(second), GV_PROBLEM_NONE);
    GV_ASSERT_THAT(second->gate.opened_us, >=, freed_us);
    CU_ASSERT_EQUAL(stats().running, 1);
    gv_gate_leave(second);
    end_without_permits();
}

static void a_request_leaves_the_queue_at_its_timeout_or_with_its_client(void)
{
    begin_with_a_full_queue();
    CU_ASSERT_EQUAL(ask_at_age(second, TIMEOUT_MS - 1), GV_PROBLEM_NONE);
    CU_ASSERT_EQUAL(ask_at_age(second, TIMEOUT_MS), GV_PROBLEM_QUEUE_TIMEOUT);
    CU_ASSERT_EQUAL(proxy.ticket_count, 0);
    gv_gate_leave(second);
    assert_metric("{result=\"late\"} 1\n");
    CU_ASSERT_EQUAL(arrive(&others[1], NULL), GV_PROBLEM_NONE);
    gv_gate_leave(third);
    CU_ASSERT_EQUAL(stats().waiting, 0);
    assert_metric("{result=\"gone\"} 1\n");
    gv_gate_leave(request);
    end_without_permits();
}

static void a_permit_that_comes_too_late_is_given_back_and_wakes_nobody(void)
{
    begin_with_a_full_queue();
    gv_gate_leave(request);
    gv_gate_leave(second);
    end_without_permits();
    CU_ASSERT_EQUAL(wake_count, 0);

    begin_with_a_full_queue();
    gv_gate_leave(request);
    others[0].client.state = GV_CLIENT_CLOSED;
    gv_inbox_take_in(proxy.inbox);
    gv_gate_leave(second);
    end_without_permits();
    CU_ASSERT_EQUAL(wake_count, 0);
}

static void a_full_queue_names_the_limit_that_has_filled_it(void)
{
    begin_with_a_full_queue();
    CU_ASSERT_EQUAL(arrive(&others[1], NULL), GV_PROBLEM_TOO_MANY);
    CU_ASSERT_STRING_EQUAL(third->detail,
                           "1 are in flight (--max-concurrent-requests), 1 wait (--queue-size)");
    gv_gate_leave(second);
    gv_gate_leave(request);
    end_without_permits();
    for (uint32_t most = 0; most <= 2; most += 2) {
        begin_with((struct gv_concurrency_limits){.running_max = most, .per_second = 0.001});
        CU_ASSERT_EQUAL(arrive(&call, NULL), GV_PROBLEM_NONE);
        CU_ASSERT_EQUAL(arrive(&others[0], NULL), GV_PROBLEM_TOO_MANY);
        CU_ASSERT_STRING_EQUAL(
            second->detail,
            "more than 0.001 a second (--rate-limit-tokens-per-second), 0 wait (--queue-size)");
        gv_gate_leave(request);
        end_without_permits();
    }
}

static void a_request_that_has_lent_its_permit_goes_on_only_with_another(void)
{
    begin_with_a_full_queue();
    gv_gate_lend_permit(request);
    gv_gate_lend_permit(request);
    gv_inbox_take_in(proxy.inbox);
    CU_ASSERT_EQUAL(gv_gate_ask(second), GV_PROBLEM_NONE);
    CU_ASSERT(gv_gate_is_open(second));
    CU_ASSERT_FALSE(gv_gate_reclaim_permit(request));
    CU_ASSERT_FALSE(gv_gate_reclaim_permit(request));
    CU_ASSERT_EQUAL(proxy.ticket_count, 1);
    gv_gate_leave(second);
    gv_inbox_take_in(proxy.inbox);
    CU_ASSERT(gv_gate_reclaim_permit(request));
    CU_ASSERT_EQUAL(proxy.ticket_count, 0);
    gv_gate_lend_permit(request);
    CU_ASSERT(gv_gate_reclaim_permit(request)); /* A free one is taken at once. */
    CU_ASSERT_EQUAL(stats().running, 1);
    gv_gate_leave(request);
    end_without_permits();
}

static void tickets_are_bounded_apart_for_new_requests_and_for_those_that_return(void)
{
    begin_with((struct gv_concurrency_limits){.running_max = 1, .waiting_max = 1});
    for (uint32_t i = 0; i <= GV_TICKETS_REENTRY_MAX; i++) {
        CU_ASSERT_EQUAL(arrive(&others[i], NULL), GV_PROBLEM_NONE);
        gv_gate_lend_permit(&others[i].request);
    }
    CU_ASSERT_EQUAL(arrive(&call, NULL), GV_PROBLEM_NONE);
    for (uint32_t i = 0; i <= GV_TICKETS_REENTRY_MAX; i++) {
        CU_ASSERT_FALSE(gv_gate_reclaim_permit(&others[i].request));
    }
    CU_ASSERT_EQUAL(proxy.reentry_count, GV_TICKETS_REENTRY_MAX);
    static struct call late[2];
    proxy.ticket_count += GV_TICKETS_EXTRA; /* These have their permits on the way. */
    CU_ASSERT_EQUAL(arrive(&late[0], NULL), GV_PROBLEM_NONE);
    CU_ASSERT_EQUAL(arrive(&late[1], NULL), GV_PROBLEM_OVERLOADED);
    proxy.ticket_count -= GV_TICKETS_EXTRA;
    gv_gate_leave(&late[0].request);
    for (uint32_t i = 0; i <= GV_TICKETS_REENTRY_MAX; i++) {
        gv_gate_leave(&others[i].request);
    }
    gv_gate_leave(request);
    gv_mem_fail_nth(1);
    CU_ASSERT_EQUAL(arrive(&call, NULL), GV_PROBLEM_OVERLOADED);
    gv_mem_fail_nth(0);
    end_without_permits();
}

GV_SUITE("proxy/gate", GV_CASE(without_limits_a_request_is_under_way_from_its_arrival),
         GV_CASE(a_request_waits_for_the_start_of_the_node_until_a_timeout_or_a_drain),
         GV_CASE(a_request_waits_a_moment_for_the_first_health_check_of_the_only_worker),
         GV_CASE(a_tenant_above_its_rate_is_refused_before_it_takes_a_permit),
         GV_CASE(a_waiting_request_is_woken_with_the_permit_of_one_that_ends),
         GV_CASE(a_request_leaves_the_queue_at_its_timeout_or_with_its_client),
         GV_CASE(a_permit_that_comes_too_late_is_given_back_and_wakes_nobody),
         GV_CASE(a_full_queue_names_the_limit_that_has_filled_it),
         GV_CASE(a_request_that_has_lent_its_permit_goes_on_only_with_another),
         GV_CASE(tickets_are_bounded_apart_for_new_requests_and_for_those_that_return))
