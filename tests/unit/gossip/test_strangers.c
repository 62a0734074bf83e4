/* Whom a node admits when it has dialed an address. */
#include "transcript.h"

#define SEED_PORT 4000

/* A seed that begins with a digit is an address, and "" is none. */
static struct gv_seed_ids ids_of(const char *seed)
{
    struct gv_seed_ids ids = {.count = 0};
    if (seed[0] != '\0') {
        gv_seed_ids_add(&ids, gv_slice_text(seed), seed[0] > '9');
    }
    return ids;
}

static void begin_in_production(const char *peers)
{
    fixture_options.seed_ids = ids_of("production");
    begin_with(peers);
}

static struct gv_gossip_hello answer_of(const char *name, uint8_t key, const char *seed,
                                        uint16_t port)
{
    struct gv_gossip_hello hello = hello_of(name, key, 900 + key);
    hello.seed_ids = ids_of(seed);
    hello.dialed = hello.gossip_addr = gv_peer_addr(port);
    return hello;
}

static bool admits(struct gv_gossip_hello hello)
{
    enum gv_screening screening = gv_gossip_screen(here, &hello, now);
    CU_ASSERT_NOT_EQUAL(screening, GV_SCREENING_NEEDLESS);
    return screening == GV_SCREENING_ADMIT;
}

static void set_seeds(enum gv_seed_source source, size_t count)
{
    struct gv_gossip_seed seeds[] = {{.addr = gv_peer_addr(SEED_PORT), .source = source},
                                     {.addr = gv_peer_addr(SEED_PORT + 1), .source = source}};
    gv_gossip_seeds(here, seeds, count, now);
}

static void at_the_address_of_a_member_only_that_member_is_admitted(void)
{
    begin_in_production("a");
    CU_ASSERT_TRUE(admits(answer_of("a", 2, "staging", 2002)));
    CU_ASSERT_TRUE(admits(answer_of("a", 9, "production", 2002)));
    CU_ASSERT_TRUE(admits(answer_of("a", 9, "", 2002)));
    CU_ASSERT_FALSE(admits(answer_of("a", 9, "staging", 2002)));
    CU_ASSERT_FALSE(admits(answer_of("a", 9, "10.0.0.9", 2002)));
    CU_ASSERT_FALSE(admits(answer_of("a", 9, "production", 2003)));
    CU_ASSERT_FALSE(admits(answer_of("x", 9, "production", 2002)));
    CU_ASSERT_FALSE(admits(answer_of("x", 9, "", 2002)));
    end();
}

static void a_new_key_that_has_come_by_itself_is_admitted_whatever_its_seeds(void)
{
    struct gv_gossip_hello restarted = answer_of("a", 9, "b.internal", 2002);
    begin_in_production("a");
    gv_gossip_closed(here, 1, NULL, false, now);
    gv_gossip_opened(here, 2, false, &restarted, now);
    CU_ASSERT_STRING_EQUAL(did("close"), "close a #2 name belongs to another key");
    CU_ASSERT_TRUE(admits(restarted));
    end();
}

static void a_member_that_is_gone_is_no_longer_dialed_once_a_stranger_has_its_address(void)
{
    begin_in_production("ab");
    report(2, "a", GV_MEMBER_LEFT, "");
    gv_gossip_closed(here, 1, NULL, false, now);
    chat(2);
    CU_ASSERT_FALSE(admits(answer_of("x", 9, "staging", 2002)));
    chat(30);
    CU_ASSERT_EQUAL(how_often("dial a"), 1);
    struct gv_member back = *member_named("a");
    back.status = GV_MEMBER_ALIVE;
    back.incarnation += 1;
    send_record(2, back, "");
    CU_ASSERT_EQUAL(how_often("dial a"), 2);
    end();
}

static void a_given_address_admits_everybody(void)
{
    begin_in_production("a");
    set_seeds(GV_SEED_GIVEN, 2);
    CU_ASSERT_TRUE(admits(answer_of("x", 9, "staging", SEED_PORT)));
    end();
}

static void a_name_admits_a_node_with_other_names_only_once_no_cache_can_be_stale(void)
{
    struct gv_gossip_hello stranger = answer_of("x", 9, "staging", SEED_PORT);
    begin_in_production("a");
    set_seeds(GV_SEED_RESOLVED, 2);
    CU_ASSERT_TRUE(admits(answer_of("x", 9, "production", SEED_PORT)));
    CU_ASSERT_TRUE(admits(answer_of("x", 9, "10.0.0.9", SEED_PORT)));
    CU_ASSERT_TRUE(admits(answer_of("x", 9, "", SEED_PORT)));
    stranger.uptime_ms = GV_STALE_NAME_MS - 1;
    CU_ASSERT_FALSE(admits(stranger));
    stranger.uptime_ms = GV_STALE_NAME_MS;
    CU_ASSERT_TRUE(admits(stranger));
    set_seeds(GV_SEED_REMEMBERED, 1); /* the name no longer resolves */
    CU_ASSERT_FALSE(admits(stranger));
    CU_ASSERT_TRUE(admits(answer_of("x", 9, "production", SEED_PORT)));
    end();
}

static void the_only_address_is_followed_until_it_has_led_to_a_member(void)
{
    begin_in_production("a");
    set_seeds(GV_SEED_RESOLVED, 2);
    CU_ASSERT_FALSE(admits(answer_of("x", 9, "w.internal", SEED_PORT)));
    struct gv_gossip_seed dual[] = {
        {.addr = gv_peer_addr(SEED_PORT), .source = GV_SEED_RESOLVED},
        {.addr = {.family = 6, .port = SEED_PORT}, .source = GV_SEED_RESOLVED}};
    gv_gossip_seeds(here, dual, 2, now);
    struct gv_gossip_hello first = answer_of("x", 9, "w.internal", SEED_PORT);
    CU_ASSERT_TRUE(admits(first));
    gv_gossip_opened(here, 2, true, &first, now);
    CU_ASSERT_FALSE(admits(answer_of("y", 8, "staging", SEED_PORT)));
    dual[0].addr = member_named("a")->gossip_addr; /* which has come by itself */
    gv_gossip_seeds(here, dual, 2, now);
    CU_ASSERT_FALSE(admits(answer_of("y", 8, "staging", 2002)));
    end();
}

static void a_remembered_address_admits_who_was_there(void)
{
    struct gv_gossip_seed seed = {
        .addr = gv_peer_addr(SEED_PORT), .source = GV_SEED_REMEMBERED, .node = "x"};
    memset(seed.identity, 8, sizeof seed.identity);
    begin_in_production("");
    gv_gossip_seeds(here, &seed, 1, now);
    CU_ASSERT_TRUE(admits(answer_of("x", 8, "w.internal", SEED_PORT)));
    CU_ASSERT_TRUE(admits(answer_of("x", 9, "production", SEED_PORT)));
    CU_ASSERT_FALSE(admits(answer_of("x", 9, "staging", SEED_PORT)));
    CU_ASSERT_FALSE(admits(answer_of("y", 9, "", SEED_PORT)));
    end();
}

static void a_seed_with_a_stranger_is_dialed_ever_more_rarely(void)
{
    uint64_t pause_ms = 250;
    begin_in_production("");
    set_seeds(GV_SEED_REMEMBERED, 1);
    for (int i = 0; i < 10; i++) {
        mark();
        CU_ASSERT_FALSE(admits(answer_of("x", 9, "staging", SEED_PORT)));
        pass(pause_ms);
        CU_ASSERT_EQUAL(last_line("dial")->at_ms, pause_ms);
        pause_ms = 2 * pause_ms < 60000 ? 2 * pause_ms : 60000;
    }
    end();
}

static void of_more_than_32_seeds_all_nodes_keep_the_same_in_any_order(void)
{
    struct gv_seed_ids forward = {.count = 0};
    struct gv_seed_ids backward = {.count = 0};
    for (uint32_t i = 0; i < 2 * GV_SEED_IDS_MAX; i++) {
        CU_ASSERT_EQUAL(forward.count, (i < GV_SEED_IDS_MAX ? i : GV_SEED_IDS_MAX));
        gv_seed_ids_add(&forward, gv_slice_text(key_of(3, i)), true);
        gv_seed_ids_add(&forward, gv_slice_text(key_of(3, i)), true);
        gv_seed_ids_add(&backward, gv_slice_text(key_of(3, 2 * GV_SEED_IDS_MAX - 1 - i)), true);
    }
    CU_ASSERT_EQUAL(memcmp(forward.ids, backward.ids, sizeof forward.ids), 0);
}

GV_SUITE("gossip/strangers", GV_CASE(at_the_address_of_a_member_only_that_member_is_admitted),
         GV_CASE(a_new_key_that_has_come_by_itself_is_admitted_whatever_its_seeds),
         GV_CASE(a_member_that_is_gone_is_no_longer_dialed_once_a_stranger_has_its_address),
         GV_CASE(a_given_address_admits_everybody),
         GV_CASE(a_name_admits_a_node_with_other_names_only_once_no_cache_can_be_stale),
         GV_CASE(the_only_address_is_followed_until_it_has_led_to_a_member),
         GV_CASE(a_remembered_address_admits_who_was_there),
         GV_CASE(a_seed_with_a_stranger_is_dialed_ever_more_rarely),
         GV_CASE(of_more_than_32_seeds_all_nodes_keep_the_same_in_any_order))
