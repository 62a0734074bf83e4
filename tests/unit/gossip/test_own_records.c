/* When the changes to the records of this node leave it. test_records.c has those of loads. */
#include "fixture.h"

#define PAUSE_MS 4 /* between two messages, with one session */

static void put_demand(const char *tenant, uint64_t milli, bool is_major)
{
    Mesh__RateDemand demand = MESH__RATE_DEMAND__INIT;
    demand.millirequests_per_second = milli;
    struct gv_node_record record = {.kind = GV_KIND_RATE_DEMAND,
                                    .key = gv_slice_text(tenant),
                                    .rate_demand = &demand,
                                    .is_major = is_major};
    gv_gossip_put_own(here, &record, now);
}

static void put_health(const char *url, uint64_t since_ms, uint32_t lifetime_ms)
{
    Mesh__Health health = MESH__HEALTH__INIT;
    health.since_ms = since_ms;
    struct gv_node_record record = {.kind = GV_KIND_HEALTH,
                                    .key = gv_slice_text(url),
                                    .health = &health,
                                    .lifetime_ms = lifetime_ms};
    gv_gossip_put_own(here, &record, now);
}

/* The records that have left, as "key=number " each, with "| " after each message. The number is
 * the only one in the value. */
static const char *sent(void)
{
    static char text[256];
    size_t len = 0;
    Mesh__Message *message;
    text[0] = '\0';
    while ((message = next_sent(1, MESH__MESSAGE__BODY_NODE_STATE)) != NULL) {
        for (size_t i = 0; i < message->node_state->n_records; i++) {
            const Mesh__NodeRecord *record = message->node_state->records[i];
            unsigned number = 0;
            for (size_t at = record->value.len; at-- > 1;) {
                number = number << 7 | (record->value.data[at] & 0x7fU);
            }
            len += (size_t)snprintf(text + len, sizeof text - len, "%s=%u ", record->key, number);
        }
        len += (size_t)snprintf(text + len, sizeof text - len, "| ");
        mesh__message__free_unpacked(message, NULL);
    }
    return text;
}

static void expect_after(uint64_t ms, const char *wanted)
{
    if (ms > 0) {
        advance(ms);
    }
    const char *text = sent();
    if (strcmp(text, wanted) != 0) {
        printf("\nsent '%s' in place of '%s'\n", text, wanted);
        CU_FAIL("other records were sent");
    }
}

/* The demand of tenant t is 1000, and both a major and a minor change have just been sent. */
static void begin_with_a_demand(void)
{
    begin();
    join("x", 1);
    put_demand("t", 999, false);
    put_demand("t", 1000, false);
    expect_after(0, "t=999 | t=1000 | ");
}

static void major_changes_wait_for_the_pause_and_only_the_last_one_is_sent(void)
{
    begin_with_a_demand();
    put_demand("t", 2000, false);
    put_demand("t", 3000, false);
    put_demand("a", 1, false);
    expect_after(PAUSE_MS - 1, "");
    CU_ASSERT_EQUAL(gv_gossip_wake_at(here), now.now_ms + 1);
    expect_after(1, "a=1 t=3000 | ");
    end();
}

static void a_minor_change_waits_for_a_second_while_others_pass_it(void)
{
    begin_with_a_demand();
    put_demand("t", 1050, false);
    put_demand("a", 1, false);
    put_health("w", 1, 0);
    expect_after(0, "w=1 a=1 | ");
    expect_after(999, "");
    CU_ASSERT_EQUAL(gv_own_records_wake_at(here), now.now_ms + 1);
    expect_after(1, "t=1050 | ");
    CU_ASSERT_EQUAL(gv_own_records_wake_at(here), GV_NEVER_MS);
    end();
}

static void minor_changes_add_up_against_the_value_that_was_sent(void)
{
    begin_with_a_demand();
    put_demand("t", 1030, false);
    expect_after(PAUSE_MS, "");
    put_demand("t", 1060, false);
    expect_after(0, "t=1060 | ");
    end();
}

static void a_forced_change_stays_major_whatever_follows_it(void)
{
    begin_with_a_demand();
    put_demand("t", 1001, true);
    put_demand("t", 1002, false);
    expect_after(PAUSE_MS, "t=1002 | ");
    put_demand("t", 1003, false);
    expect_after(PAUSE_MS, "");
    end();
}

static void a_minor_change_that_waits_can_be_forced(void)
{
    begin_with_a_demand();
    put_demand("t", 1001, false);
    put_demand("t", 1001, true);
    expect_after(PAUSE_MS, "t=1001 | ");
    put_demand("t", 1001, true);
    expect_after(1000, "");
    end();
}

static void a_change_that_is_undone_in_time_is_not_sent(void)
{
    for (uint64_t milli = 0; milli <= 2002; milli += 1001) { /* a deletion, minor, and major */
        begin_with_a_demand();
        put_demand("t", milli, false);
        put_demand("t", 1000, false);
        put_demand("absent", 0, false);
        expect_after(1000, "");
        CU_ASSERT_EQUAL(here->self->records.sequence, 2);
        CU_ASSERT_EQUAL(table_of("here")->count, 1);
        end();
    }
}

static void urgent_changes_do_not_wait_for_the_pause(void)
{
    begin_with_a_demand();
    put_health("w", 1, 0);
    put_health("w", 1, 0);
    put_health("w", 2, 0);
    put_health("w", 0, 0);
    expect_after(0, "w=1 | w=2 | w=0 | ");
    end();
}

static void held_changes_leave_in_one_message(void)
{
    for (int is_urgent = 0; is_urgent <= 1; is_urgent++) {
        begin_with_a_demand();
        now.now_ms += is_urgent ? 0 : PAUSE_MS;
        gv_gossip_hold(here);
        put_demand("a", 1, false);
        put_health("w", (uint64_t)is_urgent, 0);
        put_demand("b", 2, false);
        expect_after(0, "");
        gv_gossip_release(here, now);
        expect_after(0, is_urgent ? "w=1 a=1 b=2 | " : "a=1 b=2 | ");
        end();
    }
}

static void a_record_with_a_lifetime_is_renewed_by_the_same_value_and_ends_silently(void)
{
    begin_with_a_demand();
    put_health("w", 1, 3000);
    now.now_ms += 2000;
    put_health("w", 1, 3000);
    expect_after(0, "w=1 | w=1 | ");
    expect_after(2999, "");
    CU_ASSERT_PTR_NOT_NULL(row_of("here", GV_KIND_HEALTH, "w"));
    expect_after(1000, "");
    CU_ASSERT_PTR_NULL(row_of("here", GV_KIND_HEALTH, "w"));
    end();
}

/* Two values under one number would never be made equal. */
static void a_whole_state_has_the_values_that_were_last_sent(void)
{
    begin_with_a_demand();
    put_demand("t", 2000, false);
    put_demand("a", 1, false);
    request_state(1, here->self->member.boot_id);
    expect_after(0, "t=1000 | ");
    expect_after(PAUSE_MS, "a=1 t=2000 | ");
    end();
}

static void many_changes_leave_in_numbered_messages_of_a_bounded_size(void)
{
    Mesh__Message *message;
    uint64_t sequence = 2;
    size_t count = 0;
    begin_with_a_demand();
    for (uint32_t i = 0; i < 1025; i++) {
        put_demand(key_of(4, i), 1, false);
    }
    advance(PAUSE_MS);
    while ((message = next_sent(1, MESH__MESSAGE__BODY_NODE_STATE)) != NULL) {
        CU_ASSERT_EQUAL(message->node_state->sequence, ++sequence);
        GV_ASSERT_THAT(message->node_state->n_records, <=, 512);
        count += message->node_state->n_records;
        mesh__message__free_unpacked(message, NULL);
    }
    CU_ASSERT_EQUAL(count, 1025);
    CU_ASSERT_EQUAL(sequence, 5);
    end();
}

static void a_change_of_an_account_is_major_from_5_percent_or_with_a_claim(void)
{
    static const struct {
        uint64_t spent, risk;
        uint32_t claim;
        bool is_minor;
    } rows[] = {{1050, 95, 0, true},  {950, 105, 0, true},  {1051, 100, 0, false},
                {949, 100, 0, false}, {1000, 94, 0, false}, {1000, 106, 0, false},
                {1000, 100, 1, false}};
    Mesh__TokenAccount before = MESH__TOKEN_ACCOUNT__INIT, account = before;
    before.spent = 1000;
    before.risk = 100;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        account.spent = rows[i].spent;
        account.risk = rows[i].risk;
        account.claim = rows[i].claim;
        CU_ASSERT_EQUAL(gv_kind_of(GV_KIND_TOKEN_ACCOUNT, false)->is_minor(&before, &account),
                        rows[i].is_minor);
    }
}

static void a_new_report_of_an_engine_is_major_and_its_growing_age_is_not(void)
{
    bool (*is_minor)(const void *, const void *) = gv_kind_of(GV_KIND_LOAD, false)->is_minor;
    Mesh__EngineReport first = MESH__ENGINE_REPORT__INIT, second = first;
    Mesh__Load before = MESH__LOAD__INIT, load = before;
    load.report = &second;
    CU_ASSERT(!is_minor(&before, &load) && !is_minor(&load, &before));
    before.report = &first;
    second.age_ms = 100;
    CU_ASSERT_TRUE(is_minor(&before, &load));
    second.serial = 1;
    CU_ASSERT_FALSE(is_minor(&before, &load));
}

GV_SUITE("gossip/own_records",
         GV_CASE(major_changes_wait_for_the_pause_and_only_the_last_one_is_sent),
         GV_CASE(a_minor_change_waits_for_a_second_while_others_pass_it),
         GV_CASE(minor_changes_add_up_against_the_value_that_was_sent),
         GV_CASE(a_forced_change_stays_major_whatever_follows_it),
         GV_CASE(a_minor_change_that_waits_can_be_forced),
         GV_CASE(a_change_that_is_undone_in_time_is_not_sent),
         GV_CASE(urgent_changes_do_not_wait_for_the_pause),
         GV_CASE(held_changes_leave_in_one_message),
         GV_CASE(a_record_with_a_lifetime_is_renewed_by_the_same_value_and_ends_silently),
         GV_CASE(a_whole_state_has_the_values_that_were_last_sent),
         GV_CASE(many_changes_leave_in_numbered_messages_of_a_bounded_size),
         GV_CASE(a_change_of_an_account_is_major_from_5_percent_or_with_a_claim),
         GV_CASE(a_new_report_of_an_engine_is_major_and_its_growing_age_is_not))
