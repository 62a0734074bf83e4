/* test_daily_tokens.c - the daily count of a provider's tokens, at one node and in a cluster. */
#include "grapevine/base/mem.h"
#include "grapevine/base/prng.h"
#include "grapevine/routing/tenants/daily_tokens.h"
#include "support/suite.h"

#define DAY     20000u
#define NOON_MS ((uint64_t)DAY * GV_DAY_MS + GV_DAY_MS / 2)
#define ACCOUNT 7
#define NODES   4
#define STEPS   120
#define ORIGINS (NODES + STEPS)

static struct gv_daily_tokens *make(uint64_t origin)
{
    struct gv_daily_tokens *daily = NULL;
    CU_ASSERT_EQUAL_FATAL(gv_daily_tokens_new(origin, &daily), GV_OK);
    return daily;
}

static bool reserve(struct gv_daily_tokens *daily, uint64_t tokens, uint64_t limit, uint64_t at_ms)
{
    struct gv_daily_reservation reservation = {.account = ACCOUNT, .tokens = tokens};
    return gv_daily_tokens_reserve(daily, &reservation, limit, at_ms);
}

static void the_limit_holds_to_the_token_until_midnight(void)
{
    const uint64_t midnight_ms = NOON_MS + GV_DAY_MS / 2;
    struct gv_daily_tokens *daily = make(1);
    struct gv_daily_reservation first = {.account = ACCOUNT, .tokens = 900};
    struct gv_daily_reservation late = {.account = ACCOUNT, .tokens = 700};
    CU_ASSERT(gv_daily_tokens_reserve(daily, &first, 1000, NOON_MS));
    CU_ASSERT_FALSE(reserve(daily, 101, 1000, NOON_MS));
    gv_daily_tokens_settle(daily, &first, 300);
    CU_ASSERT(gv_daily_tokens_reserve(daily, &late, 1000, midnight_ms - 1));
    CU_ASSERT_FALSE(reserve(daily, 1, 1000, midnight_ms - 1));
    CU_ASSERT_EQUAL(gv_daily_tokens_sum(daily, ACCOUNT + 1, NOON_MS), 0);
    CU_ASSERT(reserve(daily, 1000, 1000, midnight_ms));
    gv_daily_tokens_settle(daily, &late, 0); /* yesterday's refund makes no room today */
    CU_ASSERT_EQUAL(gv_daily_tokens_sum(daily, ACCOUNT, midnight_ms), 1000);
    gv_daily_tokens_free(daily);
}

static void a_full_table_refuses_what_it_could_not_count(void)
{
    struct gv_daily_tokens *daily = make(0);
    for (uint64_t origin = 1; origin <= GV_DAILY_SHARES_MAX + 1; origin++) {
        struct gv_daily_report report = {{DAY, ACCOUNT, origin}, 1, 1, true};
        CU_ASSERT_EQUAL(
            gv_daily_tokens_receive(daily, (struct gv_daily_sender){.id = 1}, &report, NOON_MS),
            origin <= GV_DAILY_SHARES_MAX ? GV_OK : GV_EFULL);
    }
    CU_ASSERT_EQUAL(gv_daily_tokens_sum(daily, ACCOUNT, NOON_MS), GV_DAILY_SHARES_MAX);
    CU_ASSERT_FALSE(reserve(daily, 1, 1000000, NOON_MS));
    CU_ASSERT(reserve(daily, 1, 0, NOON_MS));
    gv_daily_tokens_free(daily);
}

static void a_saved_text_keeps_its_sound_lines_of_today(void)
{
    static const struct gv_slice damaged =
        GV_SLICE("grapevine-provider-tokens 1\n4e20:7:a 5\n4e20:7 1\n4e1f:7:b 100\n4e20:7:c 6\n");
    static const struct gv_slice newer = GV_SLICE("grapevine-provider-tokens 2\n4e20:7:d 50\n");
    struct gv_daily_tokens *daily = make(1);
    CU_ASSERT_FALSE(gv_daily_tokens_decode(daily, damaged, NOON_MS));
    CU_ASSERT_FALSE(gv_daily_tokens_decode(daily, newer, NOON_MS));
    CU_ASSERT_EQUAL(gv_daily_tokens_sum(daily, ACCOUNT, NOON_MS), 11);
    gv_daily_tokens_free(daily);
}

static void a_key_is_three_hexadecimal_numbers_of_up_to_64_bits(void)
{
    static const char *const bad[] = {"",     "1:2",     "1:2:",  ":2:3",
                                      "1::3", "1:2:3:4", "1:g:3", "1:2:10000000000000000"};
    struct gv_daily_key key = {0x10, UINT64_MAX, 0xab};
    char text[GV_DAILY_KEY_BYTES];
    gv_daily_key_encode(key, text);
    CU_ASSERT_STRING_EQUAL(text, "10:ffffffffffffffff:ab");
    CU_ASSERT(gv_daily_key_decode(gv_slice_text("ab:10:ffffffffffffffff"), &key));
    CU_ASSERT_EQUAL(key.day, 0xab);
    CU_ASSERT_EQUAL(key.account, 0x10);
    CU_ASSERT_EQUAL(key.origin, UINT64_MAX);
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        CU_ASSERT_FALSE(gv_daily_key_decode(gv_slice_text(bad[i]), &key));
    }
}

/* ---- what one node tells ---- */

static struct gv_daily_report told;
static int told_count;

static void keep_told(void *owner, const struct gv_daily_report *report)
{
    (void)owner;
    told = *report;
    told_count += 1;
}

static int reports_at(struct gv_daily_tokens *daily, uint64_t wall_ms)
{
    told_count = 0;
    (void)gv_daily_tokens_exchange(daily, wall_ms, keep_told, NULL);
    return told_count;
}

static void a_share_is_told_when_it_changes_and_withdrawn_on_the_next_day(void)
{
    struct gv_daily_tokens *daily = make(1);
    CU_ASSERT(reserve(daily, 5, 0, NOON_MS));
    CU_ASSERT(gv_daily_tokens_exchange(daily, NOON_MS, keep_told, NULL));
    CU_ASSERT_FALSE(gv_daily_tokens_exchange(daily, NOON_MS, keep_told, NULL));
    CU_ASSERT(told.is_own);
    CU_ASSERT_EQUAL(told.tokens, 5);
    uint32_t news_count = 0;
    for (uint32_t i = 0; i < UINT16_MAX; i++) { /* The sequence wraps, but never to 0. */
        uint32_t before = told.sequence;
        (void)reserve(daily, 1, 0, NOON_MS);
        (void)reports_at(daily, NOON_MS);
        news_count += (uint16_t)told.sequence != 0 && told.sequence != before ? 1 : 0;
    }
    CU_ASSERT_EQUAL(news_count, UINT16_MAX);
    CU_ASSERT_EQUAL(reports_at(daily, NOON_MS + GV_DAY_MS), 1);
    CU_ASSERT_EQUAL(told.sequence, 0);
    CU_ASSERT_EQUAL(told.key.day, DAY);
    CU_ASSERT_EQUAL(gv_daily_tokens_sum(daily, ACCOUNT, NOON_MS), 0);
    gv_daily_tokens_free(daily);
}

static void hear(struct gv_daily_tokens *daily, uint64_t sender, struct gv_daily_report report)
{
    /* This node's name is above that of the sender 2 only. */
    CU_ASSERT_EQUAL(gv_daily_tokens_receive(daily, (struct gv_daily_sender){sender, sender == 2},
                                            &report, NOON_MS),
                    GV_OK);
}

static void only_shares_of_other_origins_for_today_and_tomorrow_are_taken(void)
{
    struct gv_daily_tokens *daily = make(1);
    for (uint64_t day = DAY - 1; day <= DAY + 2; day++) {
        hear(daily, 9, (struct gv_daily_report){{day, ACCOUNT, 9}, 5, 1, true});
        hear(daily, 9, (struct gv_daily_report){{day, ACCOUNT, 1}, 70, 1, false});
        hear(daily, 9, (struct gv_daily_report){{day, ACCOUNT, 8}, 0, 0, false});
        CU_ASSERT_EQUAL(gv_daily_tokens_sum(daily, ACCOUNT, day * GV_DAY_MS),
                        day == DAY || day == DAY + 1 ? 5 : 0);
    }
    CU_ASSERT_EQUAL(reports_at(daily, NOON_MS), 0);
    hear(daily, 8, (struct gv_daily_report){{DAY, ACCOUNT, 8}, UINT64_MAX, 1, true});
    CU_ASSERT_FALSE(reserve(daily, 1, 1000, NOON_MS)); /* No sum wraps around. */
    gv_daily_tokens_free(daily);
}

static void the_highest_share_of_a_lost_origin_is_relayed_by_the_node_with_the_lowest_name(void)
{
    static const struct {
        uint64_t sender, tokens;
        uint32_t sequence;
        bool is_own;
        uint64_t sum;
        int told_tokens; /* -1 means that nothing is told, and 0 that the report is withdrawn. */
    } steps[] = {{9, 50, 1, true, 50, -1},  {9, 40, 2, true, 40, -1},  {3, 90, 1, false, 40, -1},
                 {9, 0, 0, false, 40, 40},  {3, 40, 1, false, 40, -1}, {3, 30, 2, false, 40, 40},
                 {3, 45, 3, false, 45, 45}, {2, 44, 1, false, 45, 45}, {2, 45, 2, false, 45, 0},
                 {3, 45, 4, false, 45, -1}, {3, 46, 5, false, 46, 46}, {2, 47, 3, false, 47, 0},
                 {2, 0, 0, false, 47, 47}};
    struct gv_daily_tokens *daily = make(1);
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        hear(daily, steps[i].sender,
             (struct gv_daily_report){
                 {DAY, ACCOUNT, 9}, steps[i].tokens, steps[i].sequence, steps[i].is_own});
        CU_ASSERT_EQUAL(gv_daily_tokens_sum(daily, ACCOUNT, NOON_MS), steps[i].sum);
        CU_ASSERT_EQUAL(reports_at(daily, NOON_MS) > 0 ? (int)told.tokens : -1,
                        steps[i].told_tokens);
    }
    CU_ASSERT_FALSE(told.is_own);
    gv_daily_tokens_free(daily);
}

static void when_memory_runs_out_a_limit_refuses_and_nothing_is_refunded_twice(void)
{
    struct gv_daily_tokens *daily = NULL;
    struct gv_daily_reservation uncounted = {.account = ACCOUNT, .tokens = 50};
    gv_mem_fail_nth(1);
    CU_ASSERT_EQUAL(gv_daily_tokens_new(1, &daily), GV_ENOMEM);
    gv_daily_tokens_free(daily);
    daily = make(1);
    gv_mem_fail_nth(1);
    CU_ASSERT_FALSE(reserve(daily, 1, 1000, NOON_MS));
    gv_mem_fail_nth(1);
    CU_ASSERT(gv_daily_tokens_reserve(daily, &uncounted, 0, NOON_MS));
    CU_ASSERT(reserve(daily, 10, 1000, NOON_MS));
    gv_daily_tokens_settle(daily, &uncounted, 20);
    GV_ASSERT_BETWEEN(gv_daily_tokens_sum(daily, ACCOUNT, NOON_MS), 20, 30);
    gv_daily_tokens_free(daily);
}

/* ---- a cluster: like gossip, it delivers only changes, and withdraws those of a lost node ---- */

struct node {
    struct gv_daily_tokens *daily;
    struct gv_daily_report sent[ORIGINS];
    uint32_t heard[NODES][ORIGINS]; /* the sequences that have arrived */
};

static void keep_report(void *owner, const struct gv_daily_report *report)
{
    ((struct node *)owner)->sent[report->key.origin] = *report;
}

/* Returns whether anything has arrived. */
static bool deliver(struct node *nodes, uint32_t from, uint32_t to, bool is_lost)
{
    bool has_news = false;
    (void)gv_daily_tokens_exchange(nodes[from].daily, NOON_MS, keep_report, &nodes[from]);
    for (uint32_t origin = 0; origin < ORIGINS && from != to; origin++) {
        struct gv_daily_report none = {.key = {DAY, ACCOUNT, origin}};
        const struct gv_daily_report *report = is_lost ? &none : &nodes[from].sent[origin];
        if (report->sequence != nodes[to].heard[from][origin]) {
            struct gv_daily_sender sender = {from + 1, from < to};
            CU_ASSERT_EQUAL(gv_daily_tokens_receive(nodes[to].daily, sender, report, NOON_MS),
                            GV_OK);
            nodes[to].heard[from][origin] = report->sequence;
            has_news = true;
        }
    }
    return has_news;
}

static void converge(struct node *nodes)
{
    bool has_news = true;
    for (uint32_t round = 0; has_news; round++) {
        GV_ASSERT_THAT_FATAL(round, <, 10);
        has_news = false;
        for (uint32_t i = 0; i < NODES * NODES; i++) {
            has_news = deliver(nodes, i / NODES, i % NODES, false) || has_news;
        }
    }
}

/* A node without a disk restarts only when the others have heard all that it knows. */
static void restart(struct node *nodes, uint32_t at, uint64_t origin, bool has_disk)
{
    struct gv_buf saved;
    gv_buf_init(&saved, GV_MEM_GENERAL, 65536);
    CU_ASSERT_EQUAL(gv_daily_tokens_encode(nodes[at].daily, &saved), GV_OK);
    if (!has_disk) {
        converge(nodes);
    }
    for (uint32_t to = 0; to < NODES; to++) {
        (void)deliver(nodes, at, to, true);
    }
    gv_daily_tokens_free(nodes[at].daily);
    nodes[at] = (struct node){.daily = make(origin)};
    CU_ASSERT(!has_disk || gv_daily_tokens_decode(nodes[at].daily, gv_buf_slice(&saved), NOON_MS));
    gv_buf_deinit(&saved);
}

/* Returns the tokens that were spent. */
static uint64_t run_with_faults(struct node *nodes, struct gv_prng *prng)
{
    uint64_t spent = 0;
    for (uint32_t step = 0; step < STEPS; step++) {
        uint32_t at = (uint32_t)(gv_prng_next(prng) % NODES);
        uint64_t number = gv_prng_next(prng) % 1000;
        uint64_t kind = gv_prng_next(prng) % 16;
        if (kind < 5) {
            spent += reserve(nodes[at].daily, number, 0, NOON_MS) ? number : 0;
        } else if (kind < 14) {
            (void)deliver(nodes, at, (uint32_t)(number % NODES), kind > 11);
        } else {
            restart(nodes, at, NODES + step, kind == 14);
        }
    }
    return spent;
}

static void restarts_and_partitions_neither_lose_nor_repeat_a_token(void)
{
    static struct node nodes[NODES];
    for (uint64_t seed = 1; seed <= 300; seed++) {
        struct gv_prng prng;
        gv_prng_init(&prng, seed);
        for (uint32_t i = 0; i < NODES; i++) {
            nodes[i] = (struct node){.daily = make(i)};
        }
        uint64_t spent = run_with_faults(nodes, &prng);
        converge(nodes);
        for (struct node *node = nodes; node < nodes + NODES; node++) {
            CU_ASSERT_EQUAL(gv_daily_tokens_sum(node->daily, ACCOUNT, NOON_MS), spent);
            (void)gv_daily_tokens_exchange(node->daily, NOON_MS + GV_DAY_MS, keep_report, node);
            for (uint32_t origin = 0; origin < ORIGINS; origin++) {
                CU_ASSERT_EQUAL(node->sent[origin].sequence, 0); /* withdrawn on the next day */
            }
            gv_daily_tokens_free(node->daily);
        }
    }
}

GV_SUITE("routing/daily_tokens", GV_CASE(the_limit_holds_to_the_token_until_midnight),
         GV_CASE(a_full_table_refuses_what_it_could_not_count),
         GV_CASE(a_saved_text_keeps_its_sound_lines_of_today),
         GV_CASE(a_key_is_three_hexadecimal_numbers_of_up_to_64_bits),
         GV_CASE(a_share_is_told_when_it_changes_and_withdrawn_on_the_next_day),
         GV_CASE(only_shares_of_other_origins_for_today_and_tomorrow_are_taken),
         GV_CASE(the_highest_share_of_a_lost_origin_is_relayed_by_the_node_with_the_lowest_name),
         GV_CASE(when_memory_runs_out_a_limit_refuses_and_nothing_is_refunded_twice),
         GV_CASE(restarts_and_partitions_neither_lose_nor_repeat_a_token))
