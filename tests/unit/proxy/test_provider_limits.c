/* test_provider_limits.c - what an attempt reserves at a provider's limits, and what it pays. */
#include "grapevine/proxy/access/provider_accounts.h"
#include "proxy/read/limits/provider_limits.h"
#include "request_fixture.h"

#define AMPLE 100000U

static uint64_t wait_ms;

static struct gv_provider *provider(void)
{
    return gv_providers_find(config.providers, gv_slice_text("p"));
}

/* The request needs 100 tokens for its prompt, and 20 for its answer. */
static void make_chat(void)
{
    make_call(&call, NULL, CHAT, "paid");
    request->prompt.size.max_tokens = 20;
}

static void begin_with_limits(uint64_t per_minute, uint64_t per_day)
{
    begin(LIST("--provider", "p=https://p.test", "--provider-model", "paid=p:theirs",
               "--allow-providers-without-tenant"));
    provider()->tokens_per_minute = per_minute;
    provider()->tokens_per_day = per_day;
    make_chat();
}

static enum gv_problem reserve(void)
{
    return gv_provider_limits_reserve(request, &wait_ms);
}

static void settle(uint64_t prompt_tokens, uint64_t output_tokens)
{
    gv_provider_limits_settle(
        request, (struct gv_spent){.prompt_tokens = prompt_tokens, .output_tokens = output_tokens});
}

static uint64_t used_this_minute(void)
{
    struct gv_token_limit account = gv_provider_account(provider());
    return (uint64_t)(account.most - gv_token_limiter_left(shared.token_limiter, &account));
}

static uint64_t used_today(void)
{
    return gv_daily_tokens_sum(shared.daily_tokens, gv_provider_account(provider()).id,
                               gv_clock_wall_ms());
}

#define ASSERT_USED(tokens)                                                                        \
    do {                                                                                           \
        CU_ASSERT_EQUAL(used_this_minute(), tokens);                                               \
        CU_ASSERT_EQUAL(used_today(), tokens);                                                     \
    } while (0)

/* Other nodes and saved files know the account by its id, so that must never change. */
static void the_account_of_a_provider_counts_tokens_in_a_minute_under_a_fixed_id(void)
{
    begin_with_limits(500, 0);
    struct gv_token_limit account = gv_provider_account(provider());
    CU_ASSERT_EQUAL(account.id, gv_siphash((const uint64_t[]){7, 7}, gv_slice_text("p")));
    CU_ASSERT_DOUBLE_EQUAL(account.most, 500, 0);
    CU_ASSERT_EQUAL(account.window_ms, 60000);
    CU_ASSERT(account.counts_tokens);
    end();
}

static void an_attempt_holds_one_reservation_until_it_is_withdrawn_or_settled(void)
{
    begin_with_limits(AMPLE, AMPLE);
    CU_ASSERT_EQUAL(reserve(), GV_PROBLEM_NONE);
    CU_ASSERT_EQUAL(reserve(), GV_PROBLEM_NONE);
    ASSERT_USED(120);
    gv_provider_limits_withdraw(request);
    ASSERT_USED(0);
    CU_ASSERT_EQUAL(reserve(), GV_PROBLEM_NONE);
    send_to(0, 0);
    settle(70, 5);
    ASSERT_USED(75);
    settle(70, 5);
    ASSERT_USED(75);
    end();
}

static void the_day_reserves_the_longest_answers_that_the_request_allows(void)
{
    begin_with_limits(0, AMPLE);
    request->prompt.size.answer_count = 3;
    request->prompt.size.max_tokens = 1;
    CU_ASSERT_EQUAL(reserve(), GV_PROBLEM_NONE);
    CU_ASSERT_EQUAL(used_today(), 103);
    request->prompt.size.max_tokens = 0;
    CU_ASSERT_EQUAL(reserve(), GV_PROBLEM_NONE);
    CU_ASSERT_EQUAL(used_today(), 100 + 3 * GV_TOKEN_LIMITER_ANSWER_MAX);
    request->route = gv_route_of(GV_METHOD_POST, gv_slice_text("/v1/embeddings"));
    CU_ASSERT_EQUAL(reserve(), GV_PROBLEM_NONE);
    CU_ASSERT_EQUAL(used_today(), 100);
    provider()->tokens_per_minute = AMPLE; /* Without that limit, the minute was not counted. */
    CU_ASSERT_EQUAL(used_this_minute(), 0);
    gv_provider_limits_withdraw(request);
    end();
}

static void only_work_for_a_provider_is_reserved(void)
{
    begin_with_limits(AMPLE, AMPLE);
    make_call(&call, NULL, CHAT, "local");
    CU_ASSERT_EQUAL(reserve(), GV_PROBLEM_NONE);
    CU_ASSERT_PTR_NULL(request->provider_charge);
    make_call(&call, NULL, "/tokenize", "paid");
    CU_ASSERT_EQUAL(reserve(), GV_PROBLEM_NONE);
    CU_ASSERT_PTR_NULL(request->provider_charge);
    gv_daily_tokens_free(shared.daily_tokens);
    shared.daily_tokens = NULL;
    make_chat();
    CU_ASSERT_EQUAL(reserve(), GV_PROBLEM_NONE);
    CU_ASSERT_PTR_NULL(request->provider_charge);
    end();
}

static void assert_refusal(const char *detail)
{
    CU_ASSERT_EQUAL(reserve(), GV_PROBLEM_PROVIDER_LIMIT);
    CU_ASSERT_PTR_NULL(request->provider_charge);
    CU_ASSERT_STRING_EQUAL(request->detail, detail);
    GV_ASSERT_BETWEEN(wait_ms, 1, GV_TOKEN_LIMITER_WAIT_MAX_MS);
    GV_ASSERT_BETWEEN(call.client.retry_after_s * UINT64_C(1000), wait_ms, wait_ms + 999);
}

static void a_full_minute_refuses_and_takes_nothing_of_the_day(void)
{
    begin_with_limits(200, AMPLE);
    CU_ASSERT_EQUAL(reserve(), GV_PROBLEM_NONE);
    settle(150, 20);
    wait_ms = 0;
    assert_refusal("the limit for one minute has no room for this request of up to 120 tokens");
    ASSERT_USED(170);
    assert_metric("gv_provider_limit_refusals_total{provider=\"p\",window=\"minute\"} 1\n");
    end();
}

static void a_full_day_refuses_and_takes_nothing_of_the_minute(void)
{
    begin_with_limits(AMPLE, 120);
    CU_ASSERT_EQUAL(reserve(), GV_PROBLEM_NONE);
    settle(1, 0);
    assert_refusal("the limit for one day has no room for this request of up to 120 tokens");
    uint64_t rest_ms = GV_DAY_MS - gv_clock_wall_ms() % GV_DAY_MS;
    if (rest_ms >= GV_TOKEN_LIMITER_WAIT_MAX_MS) {
        CU_ASSERT_EQUAL(wait_ms, GV_TOKEN_LIMITER_WAIT_MAX_MS);
    }
    ASSERT_USED(1);
    assert_metric("gv_provider_limit_refusals_total{provider=\"p\",window=\"day\"} 1\n");
    end();
}

static void the_limits_of_the_last_reload_hold_unless_it_has_removed_the_provider(void)
{
    static struct gv_provider former = {.name = "p", .tokens_per_day = 1};
    static const struct gv_provider_model planned = {.provider = &former};
    begin_with_limits(AMPLE, AMPLE);
    request->plan.provider = &planned;
    CU_ASSERT_EQUAL(reserve(), GV_PROBLEM_NONE);
    former.name[0] = 'q';
    CU_ASSERT_EQUAL(reserve(), GV_PROBLEM_PROVIDER_LIMIT);
    end();
}

static void an_attempt_without_counts_pays_for_what_the_provider_has_accepted(void)
{
    static const struct {
        bool is_sent, has_head, is_background;
        uint16_t status;
        uint64_t tokens;
    } rows[] = {{false, false, false, 0, 0},    {true, false, false, 0, 100},
                {true, false, false, 500, 100}, {true, true, false, 399, 100},
                {true, true, false, 400, 0},    {true, true, true, 200, 120},
                {true, true, true, 400, 0}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        begin_with_limits(AMPLE, AMPLE);
        CU_ASSERT_EQUAL(reserve(), GV_PROBLEM_NONE);
        call.leg.upstream.sent_us = rows[i].is_sent ? 1 : 0;
        call.leg.head_at_ms = rows[i].has_head ? 1 : 0;
        call.leg.answer.status = rows[i].status;
        request->prompt.is_background = rows[i].is_background;
        settle(0, 0);
        ASSERT_USED(rows[i].tokens);
        end();
    }
}

static void when_memory_runs_out_an_attempt_is_refused_as_overload(void)
{
    begin_with_limits(AMPLE, AMPLE);
    gv_mem_fail_nth(1);
    CU_ASSERT_EQUAL(reserve(), GV_PROBLEM_OVERLOADED);
    gv_mem_fail_nth(0);
    ASSERT_USED(0);
    end();
}

GV_SUITE("proxy/provider_limits",
         GV_CASE(the_account_of_a_provider_counts_tokens_in_a_minute_under_a_fixed_id),
         GV_CASE(an_attempt_holds_one_reservation_until_it_is_withdrawn_or_settled),
         GV_CASE(the_day_reserves_the_longest_answers_that_the_request_allows),
         GV_CASE(only_work_for_a_provider_is_reserved),
         GV_CASE(a_full_minute_refuses_and_takes_nothing_of_the_day),
         GV_CASE(a_full_day_refuses_and_takes_nothing_of_the_minute),
         GV_CASE(the_limits_of_the_last_reload_hold_unless_it_has_removed_the_provider),
         GV_CASE(an_attempt_without_counts_pays_for_what_the_provider_has_accepted),
         GV_CASE(when_memory_runs_out_an_attempt_is_refused_as_overload))
