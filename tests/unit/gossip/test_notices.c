/* Notices of waiting requests: how they travel, and which of them reach the store. */
#include "fixture.h"

static struct gv_gossip_notice last; /* its key points into the next one */
static char last_key[GV_GOSSIP_KEY_MAX + 1];
static uint32_t heard_count, gone_count;

static void note(void *owner, const char *node, const struct gv_gossip_notice *notice)
{
    (void)owner;
    CU_ASSERT_STRING_EQUAL(node, "x");
    if (notice == NULL) {
        gone_count += 1;
        return;
    }
    heard_count += 1;
    last = *notice;
    CU_ASSERT(gv_slice_copy_text(notice->key, last_key, sizeof last_key));
    last.key = gv_slice_text(last_key);
}

static void begin_with_a_peer(void)
{
    heard_count = 0;
    gone_count = 0;
    fixture_notice = note;
    begin();
    connect_peer("x", 2, 20, 1);
    send_state(1, true);
    drain();
}

static Mesh__QueueNotice plain_notice(uint64_t sent_ms)
{
    static uint32_t waiting[GV_GOSSIP_CLASSES + 1] = {0, 0, 1, 0};
    static char key[] = "regular::m";
    Mesh__QueueNotice notice = MESH__QUEUE_NOTICE__INIT;
    notice.key = key;
    notice.sent_ms = sent_ms;
    notice.waiting = waiting;
    notice.n_waiting = GV_GOSSIP_CLASSES;
    return notice;
}

static enum gv_err deliver_notice(uint64_t session, uint64_t sequence, Mesh__QueueNotice notice)
{
    Mesh__NodeState state = MESH__NODE_STATE__INIT;
    state.sequence = sequence;
    state.notice = &notice;
    return deliver(session, &GV_MESSAGE(NODE_STATE, node_state, &state));
}

/* Does the store get a notice with this sequence and time of sending? */
static bool is_heard(uint64_t session, uint64_t sequence, uint64_t sent_ms)
{
    uint32_t before = heard_count;
    CU_ASSERT_EQUAL(deliver_notice(session, sequence, plain_notice(sent_ms)), GV_OK);
    return heard_count > before;
}

static void a_notice_arrives_as_it_was_sent(void)
{
    struct gv_gossip_notice notice = {.key = gv_slice_text("prefill::m"),
                                      .waiting = {1, 0, UINT32_MAX, 4},
                                      .first_flow = UINT64_MAX,
                                      .first_age_ms = 6,
                                      .first_passed_ms = 5,
                                      .oldest_age_ms = 7,
                                      .reason = 3,
                                      .releases_per_hour = 9,
                                      .due_in_ms = -8,
                                      .flow_count = GV_GOSSIP_FLOWS_MAX,
                                      .place_count = GV_GOSSIP_PLACES_MAX};
    for (uint32_t i = 0; i < GV_GOSSIP_PLACES_MAX; i++) {
        notice.places[i] = UINT64_MAX - 2 * i;
        notice.place_ages_ms[i] = UINT32_MAX - i;
    }
    for (uint32_t i = 0; i < GV_GOSSIP_FLOWS_MAX; i++) {
        notice.flows[i] = UINT64_MAX - i;
        notice.services[i] = UINT64_C(1) << i;
        notice.release_ages_ms[i] = 3 * i;
    }
    begin_with_a_peer();
    gv_gossip_send_notice(here, &notice, now);
    Mesh__Message *sent = next_sent(1, MESH__MESSAGE__BODY_NODE_STATE);
    CU_ASSERT_PTR_NOT_NULL_FATAL(sent);
    send(1, sent);
    mesh__message__free_unpacked(sent, NULL);
    CU_ASSERT_EQUAL(heard_count, 1);
    CU_ASSERT_STRING_EQUAL(last_key, "prefill::m");
    CU_ASSERT(last.first_flow == UINT64_MAX && last.first_age_ms == 6 && last.oldest_age_ms == 7);
    CU_ASSERT(last.reason == 3 && last.due_in_ms == -8);
    CU_ASSERT(last.first_passed_ms == 5 && last.releases_per_hour == 9);
    CU_ASSERT_EQUAL(last.flow_count, GV_GOSSIP_FLOWS_MAX);
    CU_ASSERT_EQUAL(last.place_count, GV_GOSSIP_PLACES_MAX);
    CU_ASSERT(memcmp(last.places, notice.places, sizeof last.places) == 0);
    CU_ASSERT(memcmp(last.place_ages_ms, notice.place_ages_ms, sizeof last.place_ages_ms) == 0);
    CU_ASSERT(memcmp(last.waiting, notice.waiting, sizeof last.waiting) == 0);
    CU_ASSERT(memcmp(last.flows, notice.flows, sizeof last.flows) == 0);
    CU_ASSERT(memcmp(last.services, notice.services, sizeof last.services) == 0);
    CU_ASSERT(memcmp(last.release_ages_ms, notice.release_ages_ms, sizeof last.release_ages_ms) ==
              0);
    end();
}

static void a_notice_beyond_a_limit_is_malformed(void)
{
    static uint64_t numbers[GV_GOSSIP_FLOWS_MAX + 1];
    static uint32_t ages[GV_GOSSIP_FLOWS_MAX + 1];
    static const struct {
        size_t key_len, classes, flows, services, ages;
        uint64_t sent_ms;
        enum gv_err err;
    } cases[] = {{GV_GOSSIP_KEY_MAX, 4, 64, 64, 64, GV_SEQUENCE_MAX, GV_OK},
                 {GV_GOSSIP_KEY_MAX + 1, 4, 0, 0, 0, 0, GV_EPROTO},
                 {0, 4, 0, 0, 0, 0, GV_EPROTO},
                 {1, 3, 0, 0, 0, 0, GV_EPROTO},
                 {1, 5, 0, 0, 0, 0, GV_EPROTO},
                 {1, 4, 65, 65, 65, 0, GV_EPROTO},
                 {1, 4, 2, 1, 2, 0, GV_EPROTO},
                 {1, 4, 2, 2, 1, 0, GV_EPROTO},
                 {1, 4, 0, 0, 0, GV_SEQUENCE_MAX + 1, GV_EPROTO}};
    begin_with_a_peer();
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char key[GV_GOSSIP_KEY_MAX + 2] = "";
        memset(key, 'k', cases[i].key_len);
        Mesh__QueueNotice notice = plain_notice(cases[i].sent_ms);
        notice.key = key;
        notice.n_waiting = cases[i].classes;
        notice.flows = numbers;
        notice.n_flows = cases[i].flows;
        notice.services = numbers;
        notice.n_services = cases[i].services;
        notice.release_ages_ms = ages;
        notice.n_release_ages_ms = cases[i].ages;
        CU_ASSERT_EQUAL(deliver_notice(1, i + 1, notice), cases[i].err);
    }
    CU_ASSERT_EQUAL(heard_count, 1);
    end();
}

static void too_many_places_or_one_without_an_age_are_malformed(void)
{
    static uint64_t places[GV_GOSSIP_PLACES_MAX + 1];
    static uint32_t ages[GV_GOSSIP_PLACES_MAX + 1];
    static const size_t counts[][2] = {{64, 64}, {65, 65}, {2, 1}, {1, 2}};
    begin_with_a_peer();
    for (size_t i = 0; i < sizeof counts / sizeof counts[0]; i++) {
        Mesh__QueueNotice notice = plain_notice(0);
        notice.places = places;
        notice.n_places = counts[i][0];
        notice.place_ages_ms = ages;
        notice.n_place_ages_ms = counts[i][1];
        CU_ASSERT_EQUAL(deliver_notice(1, i + 1, notice), i == 0 ? GV_OK : GV_EPROTO);
    }
    CU_ASSERT_EQUAL(heard_count, 1);
    end();
}

static void a_repeated_or_overtaken_notice_is_dropped(void)
{
    begin_with_a_peer();
    CU_ASSERT(is_heard(1, 5, 0));
    CU_ASSERT_FALSE(is_heard(1, 5, 0));
    CU_ASSERT_FALSE(is_heard(1, 4, 0));
    CU_ASSERT(is_heard(1, 6, 0));
    end();
}

/* The clock of the peer is an hour ahead, which does not matter. */
static void a_notice_that_lags_two_seconds_more_than_others_is_dropped(void)
{
    uint64_t sent_ms = 3600000;
    begin_with_a_peer();
    CU_ASSERT(is_heard(1, 1, sent_ms));
    CU_ASSERT(is_heard(1, 2, sent_ms - GV_GOSSIP_NOTICE_LATE_MS + 1));
    CU_ASSERT_FALSE(is_heard(1, 3, sent_ms - GV_GOSSIP_NOTICE_LATE_MS));
    CU_ASSERT_EQUAL(gv_gossip_counters(here)->notices_late, 1);
    CU_ASSERT(is_heard(1, 4, sent_ms));
    end();
}

static void a_clock_that_has_lost_seconds_is_believed_again_within_a_minute(void)
{
    begin_with_a_peer();
    CU_ASSERT(is_heard(1, 1, now.now_ms));
    now.now_ms += 4000;
    CU_ASSERT_FALSE(is_heard(1, 2, now.now_ms - 4000));
    now.now_ms += 30000;
    CU_ASSERT(is_heard(1, 3, now.now_ms - 4000));
    end();
}

static void the_store_is_told_when_the_node_restarts(void)
{
    begin_with_a_peer();
    CU_ASSERT(is_heard(1, 70, 900000));
    gv_gossip_closed(here, 1, NULL, true, now);
    struct gv_member again = {.name = "x",
                              .boot_id = 21,
                              .incarnation = WALL_MS + 100,
                              .gossip_addr = gv_peer_addr(2002)};
    connect_peer("y", 3, 30, 2);
    send_member(2, &again, 2);
    CU_ASSERT_EQUAL(gone_count, 1);
    connect_peer("x", 2, 21, 3);
    CU_ASSERT(is_heard(3, 1, 0));
    end();
}

static void notices_are_paced_like_loads_and_need_a_session(void)
{
    struct gv_gossip_notice notice = {.key = gv_slice_text("regular::m")};
    begin();
    CU_ASSERT_FALSE(gv_gossip_may_send_notices(here, now));
    connect_peer("x", 2, 20, 1);
    CU_ASSERT(gv_gossip_may_send_notices(here, now));
    gv_gossip_send_notice(here, &notice, now);
    now.now_ms += gv_records_interval_ms(here) - 1;
    CU_ASSERT_FALSE(gv_gossip_may_send_notices(here, now));
    now.now_ms += 1;
    CU_ASSERT(gv_gossip_may_send_notices(here, now));
    gv_gossip_leave(here, now);
    CU_ASSERT_FALSE(gv_gossip_may_send_notices(here, now));
    end();
}

static void a_notice_does_not_overtake_operations_and_loads(void)
{
    static const uint64_t prints[] = {1, 2};
    struct gv_gossip_load load = {.worker = gv_slice_text("http://w")};
    begin_with_a_peer();
    for (load.count = 1; load.count <= 2; load.count++) { /* the second ones have to wait */
        drain();
        publish_prints(prints, load.count);
        gv_gossip_set_load(here, &load, now);
    }
    CU_ASSERT_PTR_NULL(next_sent(1, MESH__MESSAGE__BODY_NODE_STATE));
    gv_gossip_send_notice(here, &(struct gv_gossip_notice){.key = gv_slice_text("k")}, now);
    Mesh__Message *batch = next_sent(1, MESH__MESSAGE__BODY_BATCH);
    Mesh__Message *loads = next_sent(1, MESH__MESSAGE__BODY_NODE_STATE);
    Mesh__Message *notice = next_sent(1, MESH__MESSAGE__BODY_NODE_STATE);
    GV_ASSERT(batch != NULL && loads != NULL && notice != NULL);
    CU_ASSERT(loads->node_state->n_loads == 1 && notice->node_state->notice != NULL);
    mesh__message__free_unpacked(batch, NULL);
    mesh__message__free_unpacked(loads, NULL);
    mesh__message__free_unpacked(notice, NULL);
    end();
}

static void the_state_that_a_peer_requests_has_no_notice(void)
{
    begin_with_a_peer();
    CU_ASSERT(is_heard(1, 1, 0));
    connect_peer("y", 3, 30, 2);
    send_state(2, true);
    drain();
    Mesh__StateRequest request = MESH__STATE_REQUEST__INIT;
    request.boot_id = 20;
    send(2, &GV_MESSAGE(STATE_REQUEST, state_request, &request));
    Mesh__Message *answer = next_sent(2, MESH__MESSAGE__BODY_NODE_STATE);
    GV_ASSERT(answer != NULL);
    CU_ASSERT(answer->node_state->whole && answer->node_state->notice == NULL);
    mesh__message__free_unpacked(answer, NULL);
    end();
}

GV_SUITE("gossip/notices", GV_CASE(a_notice_arrives_as_it_was_sent),
         GV_CASE(a_notice_beyond_a_limit_is_malformed),
         GV_CASE(too_many_places_or_one_without_an_age_are_malformed),
         GV_CASE(a_repeated_or_overtaken_notice_is_dropped),
         GV_CASE(a_notice_that_lags_two_seconds_more_than_others_is_dropped),
         GV_CASE(a_clock_that_has_lost_seconds_is_believed_again_within_a_minute),
         GV_CASE(the_store_is_told_when_the_node_restarts),
         GV_CASE(notices_are_paced_like_loads_and_need_a_session),
         GV_CASE(a_notice_does_not_overtake_operations_and_loads),
         GV_CASE(the_state_that_a_peer_requests_has_no_notice))
