/*
 * test_background.c - which responses are followed in the background, and what they cost if their
 * engine tells nothing. tests/integration/test_background_polls.c has engines that answer.
 */
#include "grapevine/config/limit_rules.h"
#include "grapevine/proxy/usage_totals.h"
#include "proxy/finish/background.h"
#include "proxy/read/limits/tenant_limits.h"
#include "proxy/send/abort.h"
#include "request_fixture.h"

static struct gv_access_record record;
static uint32_t worker;

/* The request has ended a second after it was sent. Its response may have 30 tokens, of which 5
 * are estimated so far. */
static void end_request(const char *tenant)
{
    static char id[] = "resp_1";
    make_call(&call, tenant, "/v1/responses", "m");
    request->prompt.size.max_tokens = 30;
    request->stored.background_id = id;
    send_to(worker, 1000);
    record = (struct gv_access_record){
        .worker = "http://w",
        .tenant = tenant,
        .api_key = "key",
        .request_id = "r1",
        .model = gv_slice_text("m"),
        .spent = {.prompt_tokens = 100, .output_tokens = 5, .is_prompt_estimated = true}};
    const struct gv_usage_totals_request counted = {
        .tenant = gv_slice_text(tenant), .model = record.model, .key = gv_slice_text("key")};
    gv_usage_totals_add(&counted, 0, gv_loop_now_ms(proxy.loop));
}

/* No poll is sent, since all calls that polls may use are taken. */
static void begin_with_a_worker(double token_ms)
{
    begin(LIST("--tenant-token-limit", "limited=1000"));
    (void)add_worker("http://other", "", LIST("m"));
    worker = add_worker("http://w", "", LIST("m"));
    set_speed(worker, token_ms);
    proxy.worker_calls.count = GV_ABORTS_MAX / 4;
}

static bool follow(void)
{
    return gv_background_follow(request, &call.leg, &record);
}

static void copy_row(void *owner, const struct gv_usage_totals_row *row)
{
    struct gv_usage_totals_row *wanted = owner;
    if (strcmp(row->tenant, wanted->tenant) == 0 && strcmp(row->name, wanted->name) == 0) {
        *wanted = *row;
    }
}

static void assert_billed(const char *tenant, uint64_t requests, uint64_t prompt_tokens,
                          uint64_t output_tokens)
{
    for (int table = 0; table < GV_USAGE_TOTALS_TABLE_COUNT; table++) {
        struct gv_usage_totals_row row = {.tenant = tenant,
                                          .name = table == GV_USAGE_TOTALS_KEYS ? "key" : "m"};
        gv_usage_totals_each((enum gv_usage_totals_table)table, gv_loop_now_ms(proxy.loop),
                             copy_row, &row);
        CU_ASSERT_EQUAL(row.counts[GV_USAGE_TOTALS_PROMPT], prompt_tokens);
        CU_ASSERT_EQUAL(row.counts[GV_USAGE_TOTALS_OUTPUT], output_tokens);
        CU_ASSERT_EQUAL(row.counts[GV_USAGE_TOTALS_REQUESTS], requests);
    }
}

static void only_a_tenants_stored_response_without_counts_is_followed(void)
{
    begin_with_a_worker(1);
    end_request("");
    CU_ASSERT_FALSE(follow());
    end_request("acme");
    request->stored.background_id = NULL;
    CU_ASSERT_FALSE(follow());
    end_request("acme");
    record.spent.is_prompt_estimated = false;
    CU_ASSERT_FALSE(follow());
    CU_ASSERT_EQUAL(record.spent.output_tokens, 5);
    CU_ASSERT_EQUAL(proxy.background_count, 0);
    end();
}

static void the_time_that_has_passed_counts_for_the_limit_and_not_for_the_bill(void)
{
    struct gv_token_limit limit;
    begin_with_a_worker(1);
    CU_ASSERT_FATAL(gv_limit_rules_tokens(&config, gv_slice_text("limited"), &limit));
    end_request("limited");
    CU_ASSERT_EQUAL(gv_tenant_limits_reserve(request), GV_PROBLEM_NONE);
    record.spent.prompt_tokens = 70;
    CU_ASSERT(follow());
    CU_ASSERT_PTR_NULL(request->charge);
    CU_ASSERT_EQUAL(proxy.background_count, 1);
    CU_ASSERT_DOUBLE_EQUAL(gv_token_limiter_left(shared.token_limiter, &limit), 870, 0);
    assert_billed("limited", 1, 0, 0);
    gv_backgrounds_end(&proxy);
    CU_ASSERT_EQUAL(proxy.background_count, 0);
    CU_ASSERT_DOUBLE_EQUAL(gv_token_limiter_left(shared.token_limiter, &limit), 900, 0);
    assert_billed("limited", 1, 70, 5);
    end();
}

static void the_guess_covers_the_time_since_the_worker_got_the_request(void)
{
    struct gv_token_limit limit;
    begin_with_a_worker(10);
    CU_ASSERT_FATAL(gv_limit_rules_tokens(&config, gv_slice_text("limited"), &limit));
    end_request("limited");
    CU_ASSERT_EQUAL(gv_tenant_limits_reserve(request), GV_PROBLEM_NONE);
    request->prompt.size.max_tokens = 0;
    CU_ASSERT(follow());
    gv_backgrounds_end(&proxy);
    uint64_t guessed = (uint64_t)(900 - gv_token_limiter_left(shared.token_limiter, &limit));
    GV_ASSERT_BETWEEN(guessed, 100, (gv_clock_us() - call.leg.upstream.sent_us) / 10000);
    end();
}

static void a_silent_engine_is_given_up_and_its_response_costs_at_least_the_first_estimate(void)
{
    begin_with_a_worker(1e9);
    uint64_t last_ms = gv_loop_now_ms(proxy.loop) + GV_BACKGROUND_SILENCE_MS;
    for (int i = 0; i < 2; i++) {
        end_request("silent");
        CU_ASSERT(follow());
    }
    gv_backgrounds_tick(&proxy, last_ms);
    CU_ASSERT_EQUAL(proxy.background_count, 2);
    gv_backgrounds_tick(&proxy, last_ms + 1);
    CU_ASSERT_EQUAL(proxy.background_count, 0);
    assert_billed("silent", 2, 200, 10);
    end();
}

static void a_response_is_billed_at_once_when_its_worker_is_gone(void)
{
    begin_with_a_worker(1);
    end_request("orphan");
    CU_ASSERT(follow());
    CU_ASSERT_EQUAL(gv_registry_remove(shared.registry, gv_slice_text("http://w")), GV_OK);
    gv_backgrounds_tick(&proxy, gv_loop_now_ms(proxy.loop));
    assert_billed("orphan", 1, 100, 5);
    end();
}

static void a_tenants_response_is_refused_if_it_cannot_be_followed(void)
{
    begin_with_a_worker(1);
    end_request("many");
    request->prompt.is_background = true;
    proxy.background_count = GV_BACKGROUND_MAX - 1;
    CU_ASSERT(gv_background_has_room(request));
    proxy.background_count += 1;
    CU_ASSERT_FALSE(gv_background_has_room(request));
    request->prompt.is_background = false;
    CU_ASSERT(gv_background_has_room(request));
    end();
}

static void when_memory_runs_out_a_response_is_not_followed(void)
{
    begin_with_a_worker(1);
    for (uint64_t nth = 1; nth <= 6; nth++) { /* It takes one allocation, and one for each text. */
        end_request("poor");
        gv_mem_fail_nth(nth);
        CU_ASSERT_FALSE(follow());
        gv_mem_fail_nth(0);
        CU_ASSERT_EQUAL(record.spent.output_tokens, 5);
        CU_ASSERT_EQUAL(record.spent.guessed_tokens, 30);
    }
    end();
}

GV_SUITE("proxy/background", GV_CASE(only_a_tenants_stored_response_without_counts_is_followed),
         GV_CASE(the_time_that_has_passed_counts_for_the_limit_and_not_for_the_bill),
         GV_CASE(the_guess_covers_the_time_since_the_worker_got_the_request),
         GV_CASE(a_silent_engine_is_given_up_and_its_response_costs_at_least_the_first_estimate),
         GV_CASE(a_response_is_billed_at_once_when_its_worker_is_gone),
         GV_CASE(a_tenants_response_is_refused_if_it_cannot_be_followed),
         GV_CASE(when_memory_runs_out_a_response_is_not_followed))
