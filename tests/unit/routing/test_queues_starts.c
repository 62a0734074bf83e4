/* test_queues_starts.c - starts wait behind sessions that have begun, and memory goes by shares. */
#include "queues_fixture.h"

#include "grapevine/base/prng.h"

constexpr uint32_t PREFILL_MS = 10000;
constexpr uint32_t COST_MS = 300000;
constexpr uint32_t SESSION_BYTES = 1000;
constexpr double FLEET_BYTES = 12 * SESSION_BYTES;

static void claim(struct waiter *waiter, enum gv_claim kind)
{
    struct gv_quote quote = quote_of(PREFILL_MS, true);
    quote.claim = kind;
    quote.cost_ms = COST_MS;
    quote.memory_bytes = SESSION_BYTES;
    quote.fleet_bytes = FLEET_BYTES;
    hold(waiter);
    gv_queues_note_quote(queues, &waiter->queued, &quote);
}

static void hold_memory(struct gv_sender sender, uint32_t sessions)
{
    gv_queues_charge_prompt(queues, KEY, &sender, 1000, sessions * SESSION_BYTES);
    (void)advance(GV_NOTICE_RENEW_MS);
}

static void a_begun_session_of_any_flow_passes_a_start_until_that_has_its_credit(void)
{
    for (uint64_t tenant = 0; tenant < 2; tenant++) {
        struct waiter waiters[] = {waiter_of(0, GV_PRIORITY_DEFAULT),
                                   waiter_of(tenant, GV_PRIORITY_DEFAULT)};
        begin();
        claim(&waiters[0], GV_CLAIM_START);
        (void)advance(COST_MS - 1);
        CU_ASSERT(is_first(&waiters[0]));
        claim(&waiters[1], GV_CLAIM_BEGUN);
        CU_ASSERT(is_first(&waiters[1]) && !is_first(&waiters[0]));
        (void)advance(1);
        CU_ASSERT(is_first(&waiters[0]) && !is_first(&waiters[1]));
        end(waiters, 2);
    }
}

static void credit_is_not_saved_up_for_several_starts(void)
{
    struct waiter waiters[] = {waiter_of(0, GV_PRIORITY_DEFAULT),
                               waiter_of(0, GV_PRIORITY_DEFAULT)};
    begin();
    claim(&waiters[0], GV_CLAIM_START);
    claim(&waiters[1], GV_CLAIM_START);
    (void)advance(3 * (uint64_t)COST_MS);
    gv_queues_release(queues, &waiters[0].queued,
                      &(struct gv_hold){.cost_ms = COST_MS, .is_forced = true}, wall_ms);
    CU_ASSERT_EQUAL(status_of(&waiters[1]).credit_ms, 0);
    end(waiters, 2);
}

/* Seven of nine sessions count for the share. They take 70 s to prefill, a fifth of 350 s. */
static void a_stall_ends_in_time_unless_that_takes_too_much_of_the_engines(void)
{
    for (size_t count = 2; count <= 9; count += 7) {
        struct waiter waiters[10];
        begin();
        for (size_t i = 0; i < count; i++) {
            waiters[i] = waiter_of(0, GV_PRIORITY_DEFAULT);
            claim(&waiters[i], GV_CLAIM_BEGUN);
        }
        (void)advance((count == 2 ? GV_STALL_MS - PREFILL_MS : 350000) - 1);
        CU_ASSERT_FALSE(status_of(&waiters[count - 1]).is_stalled);
        (void)advance(1);
        struct gv_queue_status status = status_of(&waiters[count - 1]);
        CU_ASSERT(status.is_stalled && !status.keeps_waiting);
        CU_ASSERT_EQUAL(status.credit_ms, UINT64_MAX);
        end(waiters, count);
    }
}

/* A node of 0.7.0 goes by arrival, so two nodes would wait for each other if the newer one did
 * not. */
static void a_start_yields_to_a_younger_request_only_at_a_node_that_defers(void)
{
    for (enum gv_first_deferral deferral = 0; deferral < GV_DEFERRAL_COUNT; deferral++) {
        struct waiter start = waiter_of(0, GV_PRIORITY_DEFAULT);
        begin();
        claim(&start, GV_CLAIM_START);
        (void)advance(1000);
        struct gv_queue_notice notice = notice_of(0, GV_PRIORITY_DEFAULT, wall_ms);
        notice.first_deferral = deferral;
        gv_queues_apply_notice(queues, 1, &notice, wall_ms);
        CU_ASSERT_EQUAL(is_first(&start), deferral != GV_DEFERRAL_NO);
        end(&start, 1);
    }
}

/* Two starts wait for `reason` behind a newer request, here or at another node, that waits for the
 * same. */
static void check_outdated_starts(enum gv_hold_reason reason, bool is_remote)
{
    struct waiter waiters[3];
    struct gv_quote enough = quote_of(PREFILL_MS, false);
    bool is_over = reason != GV_HOLD_MEMORY;
    begin();
    for (size_t i = 0; i < 3; i++) {
        waiters[i] = waiter_of(0, GV_PRIORITY_DEFAULT);
    }
    for (size_t i = 0; i < 2; i++) {
        claim(&waiters[i], GV_CLAIM_START);
        (void)hold_for(&waiters[i], reason);
    }
    (void)advance(1000);
    if (is_remote) {
        struct gv_queue_notice notice = notice_of(0, GV_PRIORITY_DEFAULT, wall_ms);
        notice.first_deferral = GV_DEFERRAL_NO;
        notice.reason = reason;
        gv_queues_apply_notice(queues, 1, &notice, wall_ms);
        CU_ASSERT(status_of(&waiters[1]).keeps_waiting);
    } else {
        (void)hold_for(&waiters[2], reason);
        gv_queues_note_quote(queues, &waiters[2].queued, &enough);
    }
    CU_ASSERT_FALSE(is_first(&waiters[0]));
    CU_ASSERT_EQUAL(status_of(&waiters[0]).keeps_waiting, !is_over);
    gv_queues_note_quote(queues, &waiters[0].queued, &enough);
    CU_ASSERT(is_first(&waiters[0]));
    (void)hold_for(&waiters[0], reason);
    CU_ASSERT_EQUAL(status_of(&waiters[1]).keeps_waiting, !is_over);
    end(waiters, is_remote ? 2 : 3);
}

static void a_start_is_placed_again_once_memory_may_suffice(void)
{
    static const enum gv_hold_reason reasons[] = {GV_HOLD_SLOTS, GV_HOLD_PREFILL, GV_HOLD_MEMORY};
    for (size_t i = 0; i < 6; i++) {
        check_outdated_starts(reasons[i / 2], i % 2 == 0);
    }
}

/* Queue 1,000 starts, of which the share `short_share` are `ratio` times shorter than the others.
 * Returns the share of them all that were small. */
static double small_share(double short_share, uint32_t ratio, uint64_t seed)
{
    struct waiter oldest = waiter_of(0, GV_PRIORITY_DEFAULT);
    struct gv_prng prng;
    uint32_t count = 0;
    gv_prng_init(&prng, seed);
    begin();
    hold(&oldest);
    for (int i = 0; i < 1000; i++) {
        struct waiter start = waiter_of(0, GV_PRIORITY_DEFAULT);
        struct gv_quote quote = quote_of(PREFILL_MS, true);
        quote.start_bytes = 1000000 / (gv_prng_unit(&prng) < short_share ? ratio : 1);
        count += quote.start_bytes <= status_of(&start).small_bytes;
        hold(&start);
        gv_queues_note_quote(queues, &start.queued, &quote);
        gv_queues_leave(queues, &start.queued, wall_ms);
    }
    end(&oldest, 1);
    return count / 1000.0;
}

static void few_starts_are_small_whatever_their_sizes(void)
{
    for (uint32_t percent = 0; percent <= 100; percent += 5) {
        CU_ASSERT_EQUAL(small_share(percent / 100.0, 2, percent), 0);
        GV_ASSERT_THAT(small_share(percent / 100.0, 10, percent), <=, 0.4);
        GV_ASSERT_THAT(small_share(percent / 100.0, 30, percent), <=, 0.4);
    }
    GV_ASSERT_BETWEEN(small_share(0.1, 10, 1), 0.07, 0.13);
}

static double spare_sessions(struct gv_sender sender)
{
    return status_of(&(struct waiter){.queued.sender = sender}).spare_bytes / SESSION_BYTES;
}

static void memory_goes_by_class_and_then_by_weight(void)
{
    struct waiter start = waiter_of(1, GV_PRIORITY_DEFAULT);
    struct gv_sender heavy = sender_of(2, GV_PRIORITY_DEFAULT);
    const struct gv_sender urgent = sender_of(3, GV_PRIORITY_INTERACTIVE);
    heavy.weight = 3;
    begin();
    claim(&start, GV_CLAIM_START);
    hold_memory(start.queued.sender, 8);
    CU_ASSERT_DOUBLE_EQUAL(spare_sessions(start.queued.sender), 0, 1e-9);
    CU_ASSERT_DOUBLE_EQUAL(spare_sessions(heavy), 6, 0.1);
    CU_ASSERT_DOUBLE_EQUAL(spare_sessions(urgent), 8, 0.1);
    CU_ASSERT_DOUBLE_EQUAL(spare_sessions(sender_of(4, GV_PRIORITY_BULK)), 0, 1e-9);
    hold_memory(urgent, 8);
    CU_ASSERT_DOUBLE_EQUAL(spare_sessions(heavy), 3, 0.1);
    CU_ASSERT_DOUBLE_EQUAL(spare_sessions(urgent), 4, 0.1);
    end(&start, 1);
}

static void a_start_below_its_share_is_not_deferred(void)
{
    struct waiter waiters[] = {waiter_of(1, GV_PRIORITY_DEFAULT),
                               waiter_of(2, GV_PRIORITY_DEFAULT)};
    begin();
    claim(&waiters[0], GV_CLAIM_BEGUN);
    hold_memory(waiters[0].queued.sender, 10);
    claim(&waiters[1], GV_CLAIM_START);
    CU_ASSERT(is_first(&waiters[1]));
    gv_queues_charge_prompt(queues, KEY, &waiters[1].queued.sender, 0, 6 * SESSION_BYTES);
    (void)advance(GV_NOTICE_RENEW_MS);
    CU_ASSERT(is_first(&waiters[0]));
    end(waiters, 2);
}

static void bulk_is_outranked_until_a_queue_shows_that_it_is_alone(void)
{
    struct waiter bulk = waiter_of(1, GV_PRIORITY_BULK);
    begin();
    CU_ASSERT(status_of(&bulk).is_outranked);
    hold(&bulk);
    CU_ASSERT_FALSE(status_of(&bulk).is_outranked);
    hold_memory(sender_of(0, GV_PRIORITY_DEFAULT), 1);
    CU_ASSERT(status_of(&bulk).is_outranked);
    end(&bulk, 1);
}

GV_SUITE("routing/queues_starts",
         GV_CASE(a_begun_session_of_any_flow_passes_a_start_until_that_has_its_credit),
         GV_CASE(credit_is_not_saved_up_for_several_starts),
         GV_CASE(a_stall_ends_in_time_unless_that_takes_too_much_of_the_engines),
         GV_CASE(a_start_yields_to_a_younger_request_only_at_a_node_that_defers),
         GV_CASE(a_start_is_placed_again_once_memory_may_suffice),
         GV_CASE(few_starts_are_small_whatever_their_sizes),
         GV_CASE(memory_goes_by_class_and_then_by_weight),
         GV_CASE(a_start_below_its_share_is_not_deferred),
         GV_CASE(bulk_is_outranked_until_a_queue_shows_that_it_is_alone))
