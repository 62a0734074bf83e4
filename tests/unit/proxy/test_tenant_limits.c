/* test_tenant_limits.c - what a request reserves at its tenant's limits, and what it is told. */
#include "grapevine/config/limit_rules.h"
#include "proxy/read/limits/tenant_limits.h"
#include "request_fixture.h"

static const char *const limits[] = {"--tenant-token-limit", "acme=1000", "acme:big=300",
                                     "acme:huge=200", NULL};

/* The request needs 100 tokens for its prompt, and 20 for its answer. */
static void ask_for(const char *tenant, const char *model)
{
    make_call(&call, tenant, CHAT, model);
    request->prompt.size.max_tokens = 20;
}

static enum gv_problem reserve_for(const char *tenant, const char *model)
{
    ask_for(tenant, model);
    return gv_tenant_limits_reserve(request);
}

/* What is left of acme's narrowest limit for `model`. */
static uint64_t left_for(const char *model)
{
    struct gv_charge charge;
    gv_limit_rules_find(&config, gv_slice_text("acme"), gv_slice_text(model), false, &charge);
    return (uint64_t)gv_token_limiter_left(shared.token_limiter,
                                           &charge.parts[charge.count - 1].limit);
}

static void spend(const char *model, uint64_t tokens)
{
    CU_ASSERT_EQUAL(reserve_for("acme", model), GV_PROBLEM_NONE);
    gv_tenant_limits_settle(request, tokens, 0);
}

static enum gv_problem move_to(const char *model)
{
    request->plan.model = gv_slice_text(model);
    return gv_tenant_limits_reserve(request);
}

/* The text is valid until the next call. */
static const char *header_lines(void)
{
    static char text[512];
    struct gv_buf out;
    gv_buf_init(&out, GV_MEM_GENERAL, sizeof text);
    CU_ASSERT_EQUAL(gv_tenant_limits_lines(request, &out), GV_OK);
    CU_ASSERT(gv_slice_copy_text(gv_buf_slice(&out), text, sizeof text));
    gv_buf_deinit(&out);
    return text;
}

static void the_estimate_is_reserved_once_and_replaced_by_what_was_used(void)
{
    begin(limits);
    CU_ASSERT_EQUAL(reserve_for("acme", "m"), GV_PROBLEM_NONE);
    CU_ASSERT_EQUAL(left_for("m"), 880);
    const struct gv_charge *first = request->charge;
    request->prompt.size.input.tokens = 500;
    CU_ASSERT_EQUAL(move_to("same-limits"), GV_PROBLEM_NONE);
    CU_ASSERT_PTR_EQUAL(request->charge, first);
    CU_ASSERT_EQUAL(left_for("m"), 880);
    gv_tenant_limits_settle(request, 70, 5);
    CU_ASSERT_PTR_NULL(request->charge);
    CU_ASSERT_EQUAL(left_for("m"), 925);
    end();
}

static void output_is_reserved_for_each_answer_and_not_where_none_is_generated(void)
{
    begin(limits);
    ask_for("acme", "m");
    request->prompt.size.answer_count = 3;
    CU_ASSERT_EQUAL(gv_tenant_limits_reserve(request), GV_PROBLEM_NONE);
    CU_ASSERT_EQUAL(left_for("m"), 840);
    gv_tenant_limits_settle(request, 0, 0);
    make_call(&call, "acme", "/v1/embeddings", "m");
    CU_ASSERT_EQUAL(gv_tenant_limits_reserve(request), GV_PROBLEM_NONE);
    CU_ASSERT_EQUAL(left_for("m"), 900);
    gv_tenant_limits_settle(request, 0, 0);
    end();
}

static bool is_charged_for_history(const char *path, const char *previous)
{
    make_call(&call, "acme", path, "m");
    request->prompt.previous = gv_slice_text(previous);
    CU_ASSERT_EQUAL(gv_tenant_limits_reserve(request), GV_PROBLEM_NONE);
    bool has_history = request->charge->has_history;
    gv_tenant_limits_settle(request, 0, 0);
    return has_history;
}

static void a_stored_conversation_counts_if_the_model_reads_it(void)
{
    begin(limits);
    CU_ASSERT(is_charged_for_history("/v1/responses", "r"));
    CU_ASSERT_FALSE(is_charged_for_history("/v1/responses", ""));
    CU_ASSERT_FALSE(is_charged_for_history("/tokenize", "r"));
    end();
}

static void a_caller_without_a_limit_reserves_nothing_and_keeps_the_engines_headers(void)
{
    const char *const callers[] = {"other", NULL};
    begin(limits);
    for (size_t i = 0; i < 2; i++) {
        CU_ASSERT_EQUAL(reserve_for(callers[i], "m"), GV_PROBLEM_NONE);
        CU_ASSERT_PTR_NULL(request->charge);
        CU_ASSERT_STRING_EQUAL(header_lines(), "");
        CU_ASSERT_FALSE(gv_tenant_limits_replaces(request, gv_slice_text("x-ratelimit-limit")));
        gv_tenant_limits_settle(request, 1, 1);
    }
    end();
}

static void a_request_that_changes_its_model_moves_its_reservation(void)
{
    begin(limits);
    CU_ASSERT_EQUAL(reserve_for("acme", "m"), GV_PROBLEM_NONE);
    CU_ASSERT_EQUAL(move_to("big"), GV_PROBLEM_NONE);
    CU_ASSERT_EQUAL(left_for("big"), 180);
    CU_ASSERT_EQUAL(move_to("huge"), GV_PROBLEM_NONE);
    CU_ASSERT_EQUAL(left_for("big"), 300);
    CU_ASSERT_EQUAL(left_for("huge"), 80);
    CU_ASSERT_EQUAL(move_to("m"), GV_PROBLEM_NONE);
    CU_ASSERT_EQUAL(left_for("huge"), 200);
    CU_ASSERT_EQUAL(left_for("m"), 880);
    gv_tenant_limits_settle(request, 0, 0);
    end();
}

static void a_reservation_is_given_back_when_a_reload_has_removed_all_limits(void)
{
    static const struct gv_config unlimited;
    begin(limits);
    CU_ASSERT_EQUAL(reserve_for("acme", "m"), GV_PROBLEM_NONE);
    shared.config = &unlimited;
    CU_ASSERT_EQUAL(gv_tenant_limits_reserve(request), GV_PROBLEM_NONE);
    CU_ASSERT_PTR_NULL(request->charge);
    CU_ASSERT_EQUAL(left_for("m"), 1000);
    end();
}

static void a_refusal_names_the_limit_and_the_wait_and_costs_nothing(void)
{
    char line[64];
    begin(limits);
    spend("big", 200);
    CU_ASSERT_EQUAL(reserve_for("acme", "big"), GV_PROBLEM_TENANT_LIMIT);
    CU_ASSERT_EQUAL(gv_tenant_limits_reserve(request), GV_PROBLEM_TENANT_LIMIT);
    GV_ASSERT_CONTAINS(request->detail, "the limit is 300 tokens in 60 s, 100 are left, and this");
    GV_ASSERT_LACKS(request->detail, "kept");
    uint64_t wait_ms = request->charge->wait_ms;
    GV_ASSERT_BETWEEN(call.client.retry_after_s * UINT64_C(1000), wait_ms, wait_ms + 999);
    (void)snprintf(line, sizeof line, "s\r\nretry-after-ms: %u\r\n", (unsigned)wait_ms);
    GV_ASSERT_CONTAINS(header_lines(), line);
    gv_tenant_limits_settle(request, 0, 0);
    CU_ASSERT_EQUAL(left_for("big"), 100);
    CU_ASSERT_EQUAL(left_for("m"), 800);
    end();
}

static void a_refusal_says_when_the_rest_is_kept_for_a_larger_request(void)
{
    begin(limits);
    spend("m", 800);
    ask_for("acme", "m");
    request->prompt.size.input.tokens = 900;
    request->prompt.size.max_tokens = 1;
    CU_ASSERT_EQUAL(gv_tenant_limits_reserve(request), GV_PROBLEM_TENANT_LIMIT);
    request->prompt.size.input.tokens = 199;
    CU_ASSERT_EQUAL(gv_tenant_limits_reserve(request), GV_PROBLEM_TENANT_LIMIT);
    GV_ASSERT_CONTAINS(request->detail, "200 are left, and this request needs about 200; what is "
                                        "left is kept for a larger request");
    gv_tenant_limits_settle(request, 0, 0);
    end();
}

static void a_request_may_return_to_a_model_that_has_admitted_it(void)
{
    begin(limits);
    spend("big", 300);
    CU_ASSERT_EQUAL(reserve_for("acme", "big"), GV_PROBLEM_TENANT_LIMIT);
    CU_ASSERT_EQUAL(gv_tenant_limits_restore(request), GV_PROBLEM_NONE);
    gv_tenant_limits_settle(request, 50, 0);
    CU_ASSERT_EQUAL(left_for("m"), 650);
    end();
}

static void a_request_without_a_model_is_charged_to_that_of_its_workers(void)
{
    begin(limits);
    ask_for("acme", "");
    CU_ASSERT_EQUAL(gv_tenant_limits_model(request).len, 0);
    plan_for_key("regular::big");
    CU_ASSERT(gv_slice_is(gv_tenant_limits_model(request), "big"));
    request->plan.model = gv_slice_text("m");
    CU_ASSERT(gv_slice_is(gv_tenant_limits_model(request), "m"));
    end();
}

/* A rate is counted over ten seconds. */
static void headers_describe_the_limit_of_each_unit_that_has_least_left(void)
{
    begin(LIST("--tenant-token-limit", "acme=1000", "acme:big=300", "acme:wide=5000",
               "--tenant-rate-limit", "*=5"));
    CU_ASSERT_EQUAL(reserve_for("acme", "big"), GV_PROBLEM_NONE);
    for (uint32_t i = 0; i < request->charge->count; i++) {
        struct gv_token_limiter_part *part = &request->charge->parts[i];
        part->reset_ms = part->limit.counts_tokens ? 60001 : 1000;
    }
    CU_ASSERT_STRING_EQUAL(header_lines(), "x-ratelimit-limit-tokens: 300\r\n"
                                           "x-ratelimit-remaining-tokens: 180\r\n"
                                           "x-ratelimit-reset-tokens: 61s\r\n"
                                           "x-ratelimit-limit-requests: 50\r\n"
                                           "x-ratelimit-remaining-requests: 49\r\n"
                                           "x-ratelimit-reset-requests: 1s\r\n");
    CU_ASSERT_EQUAL(move_to("wide"), GV_PROBLEM_NONE);
    GV_ASSERT_CONTAINS(header_lines(), "x-ratelimit-limit-tokens: 1000\r\n");
    CU_ASSERT(gv_tenant_limits_replaces(request, gv_slice_text("X-RateLimit-A")));
    CU_ASSERT_FALSE(gv_tenant_limits_replaces(request, gv_slice_text("x-ratelimit-")));
    CU_ASSERT_FALSE(gv_tenant_limits_replaces(request, gv_slice_text("x-ratelimits-of-mine")));
    gv_tenant_limits_settle(request, 0, 0);
    end();
}

/* The default allows one request in 1,000 s. */
static void the_default_rate_counts_requests_of_tenants_without_a_rate_of_their_own(void)
{
    begin(LIST("--tenant-rate-limit", "*=0.001"));
    spend("m", 0);
    CU_ASSERT_EQUAL(reserve_for("acme", "m"), GV_PROBLEM_TENANT_LIMIT);
    CU_ASSERT_STRING_EQUAL(
        request->detail,
        "the limit is 1 requests in 1000 s, 0 are left, and this request needs about 1");
    GV_ASSERT_LACKS(header_lines(), "tokens");
    call.client.principal.tenant.limit_index = 0;
    CU_ASSERT_EQUAL(gv_tenant_limits_reserve(request), GV_PROBLEM_NONE);
    CU_ASSERT_PTR_NULL(request->charge);
    end();
}

static void when_memory_runs_out_a_request_is_refused_as_overload(void)
{
    begin(limits);
    gv_mem_fail_nth(1);
    CU_ASSERT_EQUAL(reserve_for("acme", "m"), GV_PROBLEM_OVERLOADED);
    gv_mem_fail_nth(0);
    CU_ASSERT_EQUAL(left_for("m"), 1000);
    end();
}

GV_SUITE("proxy/tenant_limits",
         GV_CASE(the_estimate_is_reserved_once_and_replaced_by_what_was_used),
         GV_CASE(output_is_reserved_for_each_answer_and_not_where_none_is_generated),
         GV_CASE(a_stored_conversation_counts_if_the_model_reads_it),
         GV_CASE(a_caller_without_a_limit_reserves_nothing_and_keeps_the_engines_headers),
         GV_CASE(a_request_that_changes_its_model_moves_its_reservation),
         GV_CASE(a_reservation_is_given_back_when_a_reload_has_removed_all_limits),
         GV_CASE(a_refusal_names_the_limit_and_the_wait_and_costs_nothing),
         GV_CASE(a_refusal_says_when_the_rest_is_kept_for_a_larger_request),
         GV_CASE(a_request_may_return_to_a_model_that_has_admitted_it),
         GV_CASE(a_request_without_a_model_is_charged_to_that_of_its_workers),
         GV_CASE(headers_describe_the_limit_of_each_unit_that_has_least_left),
         GV_CASE(the_default_rate_counts_requests_of_tenants_without_a_rate_of_their_own),
         GV_CASE(when_memory_runs_out_a_request_is_refused_as_overload))
