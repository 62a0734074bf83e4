/* test_token_limit.c - the rules of token limits at one node. */
#include "grapevine/base/mem.h"
#include "unit/routing/token_limit_fixture.h"

static void the_limit_is_exact_and_the_wait_is_enough(void)
{
    struct gv_token_limiter *node = open_node();
    CU_ASSERT_EQUAL(spend(node, 1, LIMIT - 10, 0), 0);
    CU_ASSERT_EQUAL(spend(node, 1, 10, 10000), 0);
    uint64_t wait_ms = spend(node, 1, 2, 20000);
    GV_ASSERT_BETWEEN(wait_ms, 40000, 42000);
    CU_ASSERT_EQUAL(spend(node, 1, 2, 20000 + wait_ms - 1), 1);
    CU_ASSERT_EQUAL(spend(node, 1, 2, 20000 + wait_ms), 0);
    gv_token_limiter_free(node);
}

static void usage_corrects_the_estimate_and_nothing_is_a_refund(void)
{
    struct gv_token_limiter *node = open_node();
    const uint64_t real[] = {0, 100, 900000};
    for (uint64_t id = 0; id < 3; id++) {
        struct gv_charge charge = charge_of(id, 500000, 1000);
        CU_ASSERT_FATAL(gv_token_limiter_ask(node, &charge, 0));
        CU_ASSERT_DOUBLE_EQUAL(charge.parts[0].left, LIMIT - 501000, 0);
        gv_token_limiter_settle(node, &charge, real[id], 0, 5000);
        CU_ASSERT_EQUAL(spend(node, id, LIMIT - real[id], 5000), 0);
        GV_ASSERT_THAT(spend(node, id, 2, 5000), >, 0);
    }
    gv_token_limiter_free(node);
}

static void a_withdrawn_request_leaves_nothing_behind(void)
{
    const uint64_t delays_ms[] = {0, GV_TOKEN_LIMITER_REPORT_DELAY_MS, 5000};
    for (size_t i = 0; i < sizeof delays_ms / sizeof delays_ms[0]; i++) {
        struct gv_token_limiter *node = open_node();
        int reports = 0;
        gv_token_limiter_exchange(node, NODES, 0, count_report, &reports);
        struct gv_charge charge = charge_of(1, LIMIT - 1000, 1000);
        charge.parts[charge.count++].limit = (struct gv_token_limit){2, 1, 60000, false};
        CU_ASSERT_FATAL(gv_token_limiter_ask(node, &charge, 0));
        gv_token_limiter_withdraw(node, &charge, delays_ms[i]);
        CU_ASSERT_FATAL(gv_token_limiter_ask(node, &charge, delays_ms[i]));
        gv_token_limiter_settle(node, &charge, 0, 0, delays_ms[i]);
        CU_ASSERT_DOUBLE_EQUAL(gv_token_limiter_left(node, &charge.parts[0].limit), LIMIT, 0);
        CU_ASSERT_DOUBLE_EQUAL(gv_token_limiter_left(node, &charge.parts[1].limit), 0, 0);
        gv_token_limiter_free(node);
    }
}

static void a_prompt_above_the_limit_passes_and_is_paid_for(void)
{
    struct gv_token_limiter *node = open_node();
    CU_ASSERT_EQUAL(spend(node, 1, 3 * LIMIT, 0), 0);
    GV_ASSERT_THAT(spend(node, 1, 1000, 179000), >, 0);
    CU_ASSERT_EQUAL(spend(node, 1, 1000, 187000), 0);
    gv_token_limiter_free(node);
}

static void a_lowered_limit_makes_no_debt_of_what_was_allowed(void)
{
    struct gv_token_limiter *node = open_node();
    CU_ASSERT_EQUAL(spend(node, 1, LIMIT, 0), 0);
    struct gv_charge charge = charge_of(1, 100, 1);
    charge.parts[0].limit.most = 1000;
    CU_ASSERT(!gv_token_limiter_ask(node, &charge, 1000));
    CU_ASSERT(gv_token_limiter_ask(node, &charge, 62000));
    gv_token_limiter_free(node);
}

static void small_requests_do_not_starve_a_large_one(void)
{
    struct gv_token_limiter *node = open_node();
    uint64_t retry_ms = 90000;
    uint64_t admitted_ms = 0;
    for (uint64_t now_ms = 0; now_ms < 300000 && admitted_ms == 0; now_ms += 100) {
        (void)spend(node, 1, 2000, now_ms);
        if (now_ms >= retry_ms) {
            retry_ms = now_ms + spend(node, 1, LIMIT / 2, now_ms);
            admitted_ms = retry_ms == now_ms ? now_ms : 0;
        }
    }
    GV_ASSERT_THAT(admitted_ms, >, 90000);
    GV_ASSERT_THAT(admitted_ms, <=, 152000);
    gv_token_limiter_free(node);
}

static void a_few_large_prompts_at_once_pass_at_one_of_three_nodes(void)
{
    struct gv_token_limiter *node = open_node();
    int rows = 0;
    gv_token_limiter_exchange(node, NODES, 0, count_report, &rows);
    for (int i = 0; i < 4; i++) {
        CU_ASSERT_EQUAL(spend(node, 1, 100000, 0), 0);
    }
    CU_ASSERT_EQUAL(spend(node, 1, 100000, 0), 2 * GV_TOKEN_LIMITER_REPORT_DELAY_MS);
    CU_ASSERT_EQUAL(spend(node, 1, 100000, 2 * GV_TOKEN_LIMITER_REPORT_DELAY_MS), 0);
    gv_token_limiter_free(node);
}

static void few_long_answers_at_one_node_get_less_than_twice_a_small_limit(void)
{
    const uint32_t limit = 10000;
    for (uint32_t max_tokens = 1000; max_tokens <= 8000; max_tokens += 100) {
        struct gv_token_limiter *node = open_node();
        CU_ASSERT_EQUAL(spend(node, 1, 2, 0), 0); /* Answers are now expected to be short. */
        struct gv_charge charge = charge_of(1, 10, max_tokens);
        charge.parts[0].limit.most = limit;
        uint32_t tokens = 2;
        while (gv_token_limiter_ask(node, &charge, 0)) {
            tokens += 10 + max_tokens;
        }
        GV_ASSERT_THAT(tokens, >=, limit);
        GV_ASSERT_THAT(tokens, <, 2 * limit);
        gv_token_limiter_free(node);
    }
}

static void risk_does_not_slow_a_client_that_waits_for_its_answers(void)
{
    struct gv_token_limiter *node = open_node();
    uint64_t count = 0;
    for (bool is_admitted = true; is_admitted; count += is_admitted) {
        struct gv_charge charge = charge_of(1, 90, count == 0 ? 10 : 0);
        charge.parts[0].limit.most = 3000;
        is_admitted = gv_token_limiter_ask(node, &charge, count);
        if (is_admitted) {
            gv_token_limiter_settle(node, &charge, 90, 10, count);
        }
    }
    CU_ASSERT_EQUAL(count, 30);
    gv_token_limiter_free(node);
}

static void a_request_without_tokens_passes_a_tenant_in_debt(void)
{
    struct gv_token_limiter *node = open_node();
    struct gv_charge charge = charge_of(1, 0, 0);
    charge.answer_count = 0;
    CU_ASSERT_EQUAL(spend(node, 1, 3 * LIMIT, 0), 0);
    CU_ASSERT(gv_token_limiter_ask(node, &charge, 1000));
    gv_token_limiter_free(node);
}

/* ---- what is expected of an answer ---- */

/* The tokens that a request without a prompt reserves. It is withdrawn again. */
static double held_for(struct gv_token_limiter *node, uint32_t max_tokens, uint32_t answer_count)
{
    struct gv_charge charge = charge_of(1, 0, max_tokens);
    charge.answer_count = answer_count;
    double before = left_at(node);
    CU_ASSERT_FATAL(gv_token_limiter_ask(node, &charge, 0));
    double held = before - left_at(node);
    gv_token_limiter_withdraw(node, &charge, 0);
    return held;
}

static void answer(struct gv_token_limiter *node, uint32_t count, uint64_t prompt, uint64_t output)
{
    struct gv_charge charge = charge_of(1, prompt, 0);
    charge.answer_count = count;
    CU_ASSERT_FATAL(gv_token_limiter_ask(node, &charge, 0));
    gv_token_limiter_settle(node, &charge, prompt, output, 0);
}

static void the_first_answer_is_expected_to_reach_its_limit_or_a_usual_length(void)
{
    static const uint32_t rows[][2] = {
        {0, 1024}, {1, 1}, {5000, 5000}, {9000, GV_TOKEN_LIMITER_ANSWER_MAX}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct gv_token_limiter *node = open_node();
        CU_ASSERT_DOUBLE_EQUAL(held_for(node, rows[i][0], 1), rows[i][1], 0);
        gv_token_limiter_free(node);
    }
}

static void later_answers_are_expected_to_be_like_the_recent_ones(void)
{
    struct gv_token_limiter *node = open_node();
    CU_ASSERT_DOUBLE_EQUAL(held_for(node, 800, 1), 800, 0);
    answer(node, 1, 0, 0); /* Neither a refund nor a request for embeddings is an answer. */
    answer(node, 0, 10, 0);
    CU_ASSERT_DOUBLE_EQUAL(held_for(node, 0, 1), 800, 0);
    answer(node, 2, 1, 3200);
    CU_ASSERT_DOUBLE_EQUAL(held_for(node, 0, 1), 900, 0);
    CU_ASSERT_DOUBLE_EQUAL(held_for(node, 0, 3), 2700, 0);
    CU_ASSERT_DOUBLE_EQUAL(held_for(node, 50, 3), 150, 0);
    CU_ASSERT_DOUBLE_EQUAL(held_for(node, 1, 1), 1, 0);
    CU_ASSERT_DOUBLE_EQUAL(held_for(node, 50, 0), 0, 0);
    /* What many answers could take beyond 40 % of the limit is reserved, too. */
    CU_ASSERT_DOUBLE_EQUAL(held_for(node, 8000, 100), 800000 - 0.4 * LIMIT, 0);
    gv_token_limiter_free(node);
}

/* ---- reports ---- */

static struct gv_token_limiter_report told_at(struct gv_token_limiter *node, uint32_t nodes,
                                              uint64_t now_ms)
{
    struct gv_token_limiter_report told = {.id = 0};
    gv_token_limiter_exchange(node, nodes, now_ms, keep_report, &told);
    return told;
}

/* With two nodes, a step is 1 % of the limit. */
static void every_change_by_a_step_is_reported_in_the_next_round_and_only_once(void)
{
    struct gv_token_limiter *node = open_node();
    CU_ASSERT_EQUAL(spend(node, 1, 9999, 0), 0);
    CU_ASSERT_EQUAL(told_at(node, 2, 0).id, 0);
    struct gv_charge charge = charge_of(1, 10000, 1);
    CU_ASSERT(gv_token_limiter_ask(node, &charge, 1));
    CU_ASSERT_EQUAL(told_at(node, 2, 1).spent, 20000);
    CU_ASSERT_EQUAL(told_at(node, 2, 2).id, 0);
    gv_token_limiter_withdraw(node, &charge, 3);
    struct gv_token_limiter_report told = told_at(node, 2, 3);
    CU_ASSERT_EQUAL(told.id, 1);
    CU_ASSERT_EQUAL(told.spent, 0);
    CU_ASSERT_EQUAL(told.origin, 0);
    CU_ASSERT(gv_token_limiter_ask(node, &charge, 4));
    CU_ASSERT_NOT_EQUAL(told_at(node, 2, 4).origin, 0);
    gv_token_limiter_settle(node, &charge, 25000, 5001, 5);
    CU_ASSERT_EQUAL(told_at(node, 2, 5).spent, 40000);
    gv_token_limiter_free(node);
}

static void a_stored_conversation_risks_as_much_as_the_largest_request(void)
{
    struct gv_token_limiter *node = open_node();
    answer(node, 1, 49000, 1000);
    answer(node, 1, 10, 1000);
    struct gv_charge charge = charge_of(1, 0, 1);
    charge.has_history = true;
    CU_ASSERT(gv_token_limiter_ask(node, &charge, 0));
    CU_ASSERT_EQUAL(told_at(node, LIMIT, 0).risk, 50000); /* So many nodes report every token. */
    gv_token_limiter_withdraw(node, &charge, 0);
    CU_ASSERT_EQUAL(told_at(node, LIMIT, 0).risk, 0);
    gv_token_limiter_free(node);
}

static void hear(struct gv_token_limiter *node, uint64_t other,
                 struct gv_token_limiter_report report, uint64_t now_ms)
{
    report.id = 1;
    CU_ASSERT_EQUAL(gv_token_limiter_apply_report(node, other, &report, now_ms), GV_OK);
}

static void the_latest_report_of_each_node_counts_and_tells_how_long_to_wait(void)
{
    struct gv_token_limiter *node = open_node();
    hear(node, 7, (struct gv_token_limiter_report){.spent = 300000}, 10000);
    hear(node, 7, (struct gv_token_limiter_report){.spent = 400000}, 20000);
    hear(node, 8, (struct gv_token_limiter_report){.spent = 600000}, 30000);
    CU_ASSERT_DOUBLE_EQUAL(left_at(node), 0, 0);
    CU_ASSERT_EQUAL(spend(node, 1, 300000, 40000), 32000);
    CU_ASSERT_EQUAL(spend(node, 1, 300001, 40000), 42000);
    struct gv_charge charge = charge_of(1, 400000, 1);
    CU_ASSERT_FALSE(gv_token_limiter_ask(node, &charge, 41000));
    CU_ASSERT_EQUAL(charge.wait_ms, 51000);
    CU_ASSERT_EQUAL(charge.parts[0].reset_ms, 51000);
    hear(node, 7, (struct gv_token_limiter_report){.spent = 0}, 41000);
    CU_ASSERT_DOUBLE_EQUAL(left_at(node), 400000, 0);
    gv_token_limiter_free(node);
}

static void the_claims_and_risks_of_other_nodes_take_room_until_they_are_withdrawn(void)
{
    struct gv_token_limiter *node = open_node();
    hear(node, 9, (struct gv_token_limiter_report){.spent = LIMIT - 1000, .claim = 10}, 0);
    hear(node, 7, (struct gv_token_limiter_report){.claim = 900}, 0);
    GV_ASSERT_THAT(spend(node, 1, 101, 0), >, 0);
    CU_ASSERT_EQUAL(spend(node, 1, 100, 0), 0);
    CU_ASSERT_EQUAL(spend(node, 1, 450, 0), 0); /* Half of a claim need not leave room for it. */
    hear(node, 7, (struct gv_token_limiter_report){.risk = 200000}, 0);
    hear(node, 8, (struct gv_token_limiter_report){.risk = 200250}, 0);
    CU_ASSERT_EQUAL(spend(node, 1, 201, 0), 2000);
    CU_ASSERT_EQUAL(spend(node, 1, 200, 0), 0);
    hear(node, 8, (struct gv_token_limiter_report){.risk = 0}, 0);
    CU_ASSERT_EQUAL(spend(node, 1, 250, 0), 0);
    gv_token_limiter_free(node);
}

static void a_claim_is_reported_until_its_retry_is_admitted_or_overdue(void)
{
    struct gv_token_limiter *node = open_node();
    CU_ASSERT_EQUAL(spend(node, 1, LIMIT - 900, 0), 0);
    CU_ASSERT_EQUAL(spend(node, 1, 1000, 0), GV_TOKEN_LIMITER_WAIT_MAX_MS);
    GV_ASSERT_THAT(spend(node, 1, 950, 0), >, 0);
    CU_ASSERT_EQUAL(told_at(node, 1, 0).claim, 1000);
    CU_ASSERT_EQUAL(spend(node, 1, 800, 0), 0);
    struct gv_token_limiter_report told = told_at(node, 1, 0);
    CU_ASSERT_EQUAL(told.id, 1);
    CU_ASSERT_EQUAL(told.claim, 0);
    CU_ASSERT_EQUAL(spend(node, 1, 1000, 0), GV_TOKEN_LIMITER_WAIT_MAX_MS);
    CU_ASSERT_EQUAL(spend(node, 1, 2, GV_TOKEN_LIMITER_WAIT_MAX_MS + 1999), 1001);
    CU_ASSERT_EQUAL(spend(node, 1, 2, GV_TOKEN_LIMITER_WAIT_MAX_MS + 2000), 0);
    gv_token_limiter_free(node);
}

/* ---- time ---- */

static void output_leaves_the_window_as_it_was_generated(void)
{
    struct gv_token_limiter *node = open_node();
    struct gv_charge charge = charge_of(1, 500, 3000);
    CU_ASSERT(gv_token_limiter_ask(node, &charge, 10500));
    CU_ASSERT_EQUAL(charge.parts[0].reset_ms, 61500);
    gv_token_limiter_settle(node, &charge, 400, 3050, 14500);
    /* The lower prompt is corrected in its own slot, and the unexpected output counts last. */
    static const double used[] = {3450, 2050, 1050, 0};
    for (uint64_t i = 0; i < 4; i++) {
        (void)told_at(node, 1, 70000 + 2000 * i);
        CU_ASSERT_DOUBLE_EQUAL(LIMIT - left_at(node), used[i], 0);
    }
    gv_token_limiter_free(node);
}

static void a_refund_for_a_request_older_than_the_window_takes_nothing_from_others(void)
{
    struct gv_token_limiter *node = open_node();
    struct gv_charge charge = charge_of(1, 500, 1);
    CU_ASSERT(gv_token_limiter_ask(node, &charge, 0));
    (void)told_at(node, 1, 62000);
    CU_ASSERT_EQUAL(spend(node, 1, 700, 62000), 0);
    gv_token_limiter_settle(node, &charge, 0, 0, 62000);
    CU_ASSERT_DOUBLE_EQUAL(left_at(node), LIMIT - 700, 0);
    gv_token_limiter_free(node);
}

static void a_request_that_only_reservations_block_asks_again_soon(void)
{
    struct gv_token_limiter *node = open_node();
    struct gv_charge charge = charge_of(1, 0, 8000);
    CU_ASSERT(gv_token_limiter_ask(node, &charge, 500));
    CU_ASSERT_EQUAL(spend(node, 1, LIMIT - 7999, 500), 2000);
    gv_token_limiter_free(node);
}

static void the_limit_with_the_longest_wait_refuses_and_none_is_charged(void)
{
    struct gv_token_limiter *node = open_node();
    struct gv_charge charge = charge_of(1, 10, 1);
    charge.parts[charge.count++].limit = (struct gv_token_limit){2, 1, 30000, false};
    charge.parts[charge.count++].limit = (struct gv_token_limit){3, 1, 3000, false};
    CU_ASSERT(gv_token_limiter_ask(node, &charge, 100000));
    gv_token_limiter_settle(node, &charge, 10, 1, 100000);
    CU_ASSERT_FALSE(gv_token_limiter_ask(node, &charge, 101000));
    CU_ASSERT_EQUAL(charge.refused_by, 1);
    CU_ASSERT_EQUAL(charge.wait_ms, 30000);
    CU_ASSERT_DOUBLE_EQUAL(charge.parts[0].left, LIMIT - 11, 0);
    charge.was_admitted = true;
    CU_ASSERT(gv_token_limiter_ask(node, &charge, 101000));
    CU_ASSERT_DOUBLE_EQUAL(charge.parts[1].left, 0, 0);
    gv_token_limiter_free(node);
}

static void an_account_is_forgotten_once_it_is_empty(void)
{
    struct gv_token_limiter *node = open_node();
    CU_ASSERT_EQUAL(spend(node, 2, 10, 0), 0);
    (void)told_at(node, 1, 62000);
    size_t idle_bytes = gv_mem_used(GV_MEM_GENERAL);
    struct gv_charge charge = charge_of(1, 10, 1);
    CU_ASSERT(gv_token_limiter_ask(node, &charge, 62000));
    gv_token_limiter_withdraw(node, &charge, 62000);
    CU_ASSERT_EQUAL(spend(node, 1, 10, 62000), 0);
    hear(node, 7, (struct gv_token_limiter_report){.spent = 5}, 62000);
    (void)told_at(node, 1, 124000);
    CU_ASSERT_DOUBLE_EQUAL(left_at(node), LIMIT - 5, 0);
    hear(node, 7, (struct gv_token_limiter_report){.spent = 0}, 124000);
    (void)told_at(node, 1, 125000);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_GENERAL), idle_bytes);
    gv_token_limiter_free(node);
}

static void when_memory_runs_out_a_request_is_refused_and_a_report_dropped(void)
{
    const struct gv_token_limiter_report report = {.id = 1, .spent = 5};
    struct gv_token_limiter *node = NULL;
    gv_mem_fail_nth(1);
    CU_ASSERT_EQUAL(gv_token_limiter_new(NULL, &node), GV_ENOMEM);
    gv_token_limiter_free(node);
    node = open_node();
    for (uint64_t nth = 1; nth <= 2; nth++) {
        gv_mem_fail_nth(nth);
        GV_ASSERT_THAT(spend(node, 1, 10, 0), >, 0);
        gv_mem_fail_nth(nth);
        CU_ASSERT_EQUAL(gv_token_limiter_apply_report(node, 7, &report, 0), GV_ENOMEM);
    }
    CU_ASSERT_EQUAL(spend(node, 1, 10, 0), 0);
    gv_mem_fail_nth(1);
    CU_ASSERT_EQUAL(gv_token_limiter_apply_report(node, 7, &report, 0), GV_ENOMEM);
    gv_mem_fail_nth(0);
    CU_ASSERT_DOUBLE_EQUAL(left_at(node), LIMIT - 10, 0);
    gv_token_limiter_free(node);
}

/* Threads read the clock before they get the lock. */
static void a_request_with_a_slightly_earlier_time_does_not_move_the_window_back(void)
{
    struct gv_token_limiter *node = open_node();
    CU_ASSERT_EQUAL(spend(node, 1, 700, 2000), 0);
    CU_ASSERT_EQUAL(spend(node, 1, 50, 1999), 0);
    CU_ASSERT_EQUAL(spend(node, 1, 2, 2001), 0);
    CU_ASSERT_DOUBLE_EQUAL(left_at(node), LIMIT - 752, 0);
    gv_token_limiter_free(node);
}

GV_SUITE("routing/allowance", GV_CASE(the_limit_is_exact_and_the_wait_is_enough),
         GV_CASE(usage_corrects_the_estimate_and_nothing_is_a_refund),
         GV_CASE(a_withdrawn_request_leaves_nothing_behind),
         GV_CASE(a_prompt_above_the_limit_passes_and_is_paid_for),
         GV_CASE(a_lowered_limit_makes_no_debt_of_what_was_allowed),
         GV_CASE(small_requests_do_not_starve_a_large_one),
         GV_CASE(a_few_large_prompts_at_once_pass_at_one_of_three_nodes),
         GV_CASE(few_long_answers_at_one_node_get_less_than_twice_a_small_limit),
         GV_CASE(risk_does_not_slow_a_client_that_waits_for_its_answers),
         GV_CASE(a_request_without_tokens_passes_a_tenant_in_debt),
         GV_CASE(the_first_answer_is_expected_to_reach_its_limit_or_a_usual_length),
         GV_CASE(later_answers_are_expected_to_be_like_the_recent_ones),
         GV_CASE(every_change_by_a_step_is_reported_in_the_next_round_and_only_once),
         GV_CASE(a_stored_conversation_risks_as_much_as_the_largest_request),
         GV_CASE(the_latest_report_of_each_node_counts_and_tells_how_long_to_wait),
         GV_CASE(the_claims_and_risks_of_other_nodes_take_room_until_they_are_withdrawn),
         GV_CASE(a_claim_is_reported_until_its_retry_is_admitted_or_overdue),
         GV_CASE(output_leaves_the_window_as_it_was_generated),
         GV_CASE(a_refund_for_a_request_older_than_the_window_takes_nothing_from_others),
         GV_CASE(a_request_that_only_reservations_block_asks_again_soon),
         GV_CASE(the_limit_with_the_longest_wait_refuses_and_none_is_charged),
         GV_CASE(an_account_is_forgotten_once_it_is_empty),
         GV_CASE(when_memory_runs_out_a_request_is_refused_and_a_report_dropped),
         GV_CASE(a_request_with_a_slightly_earlier_time_does_not_move_the_window_back))
