/*
 * Values that are kept so that a large cluster need not be searched at every message: how many
 * members have which status, when the next one is to be dialed, and how many records are
 * piggybacked. After any message they equal what a search gives.
 */
#include "fixture.h"

#include "grapevine/base/prng.h"

#define MEMBERS 12

static void check_counts(void)
{
    struct gv_member_counts counted = {0};
    uint32_t piggybacked = 0;
    for (uint32_t i = 0; i < here->members.count; i++) {
        enum gv_member_status status = here->members.list[i]->member.status;
        counted.active += status <= GV_MEMBER_SUSPECT;
        counted.suspect += status == GV_MEMBER_SUSPECT;
        counted.gone += status == GV_MEMBER_DEAD || status == GV_MEMBER_LEFT;
        piggybacked += here->members.list[i]->dissemination.transmits_left > 0;
    }
    CU_ASSERT_EQUAL(here->members.counts.active, counted.active);
    CU_ASSERT_EQUAL(here->members.counts.suspect, counted.suspect);
    CU_ASSERT_EQUAL(here->members.counts.gone, counted.gone);
    CU_ASSERT_EQUAL(gv_gossip_active(here), counted.active);
    CU_ASSERT_EQUAL(here->dissemination.piggyback_count, piggybacked);
    CU_ASSERT_EQUAL(here->self->dissemination.transmits_left,
                    0); /* its record is in every packet anyway */
}

/* No attempt is due, and none times out, before dial_due_ms. */
static void check_dials(void)
{
    for (uint32_t i = 0; i < here->members.count; i++) {
        const struct gv_peer *peer = here->members.list[i];
        bool is_wanted = gv_peer_manager_wants(here, peer);
        if (!peer->manager.dialing && is_wanted) {
            GV_ASSERT_THAT(here->peer_manager.dial_due_ms, <=, peer->manager.dial_at_ms);
        }
        if (peer->manager.dialing) {
            GV_ASSERT_THAT(here->peer_manager.dial_due_ms, <=, peer->manager.dialed_at_ms + 10000);
        }
    }
    GV_ASSERT_THAT(gv_gossip_wake_at(here), <=, here->peer_manager.dial_due_ms);
}

/* The peer sends a record of any member with a random status, boot id, key and address. */
static void send_random_record(struct gv_prng *prng)
{
    uint32_t which = (uint32_t)gv_prng_below(prng, MEMBERS);
    uint8_t key = (uint8_t)(3 + gv_prng_below(prng, 8) / 7);
    struct gv_member member = {
        .boot_id = 100 + which + 100 * gv_prng_below(prng, 2),
        .incarnation = WALL_MS + gv_prng_below(prng, 50),
        .status = (enum gv_member_status)gv_prng_below(prng, GV_MEMBER_STATUS_COUNT),
        .gossip_addr = {.family = 4, .ip = {10, 0, 0, 1}, .port = (uint16_t)(3000 + which)}};
    (void)snprintf(member.name, sizeof member.name, "m%02u", (unsigned)which);
    send_member(1, &member, key);
}

static void run(uint64_t seed, uint32_t member_max)
{
    struct gv_prng prng;
    gv_prng_init(&prng, seed);
    fixture_options.forget_after_s = 20;
    fixture_options.member_max = member_max;
    begin();
    connect_peer("teller", 2, 99, 1);
    uint64_t session = 2;
    for (uint32_t step = 0; step < 400; step++) {
        uint32_t which = (uint32_t)gv_prng_below(&prng, MEMBERS);
        char name[8];
        (void)snprintf(name, sizeof name, "m%02u", (unsigned)which);
        send_random_record(&prng);
        check_counts();
        if (gv_prng_below(&prng, 8) == 0) {
            connect_peer(name, 3, 100 + which, session++);
        }
        if (gv_prng_below(&prng, 8) == 0 && session > 2) {
            bool reset = gv_prng_below(&prng, 2) == 0;
            gv_gossip_closed(here, 2 + gv_prng_below(&prng, session - 2), NULL, reset, now);
        }
        if (gv_prng_below(&prng, 8) == 0) {
            struct gv_addr addr = {
                .family = 4, .ip = {10, 0, 0, 1}, .port = (uint16_t)(3000 + which)};
            gv_gossip_closed(here, 0, &addr, false, now);
        }
        check_dials();
        if (gv_prng_below(&prng, 2) == 0) {
            advance(gv_prng_below(&prng, 3000));
            send_state(1, true); /* so that its session is not closed as silent */
        }
        drain();
        check_counts();
        check_dials();
    }
    end();
}

static void cached_counts_and_deadlines_match_the_members(void)
{
    for (uint64_t seed = 1; seed <= 20; seed++) {
        run(seed, 0);
    }
}

/* With room for eight, members that have been gone longest are removed. */
static void cached_counts_match_when_members_are_evicted(void)
{
    for (uint64_t seed = 1; seed <= 20; seed++) {
        run(seed, 8);
    }
}

static void cached_counts_match_when_this_node_leaves(void)
{
    begin();
    connect_peer("teller", 2, 99, 1);
    gv_gossip_leave(here, now);
    CU_ASSERT_EQUAL(here->members.counts.active, 1);
    check_counts();
    end();
}

GV_SUITE("gossip/members", GV_CASE(cached_counts_and_deadlines_match_the_members),
         GV_CASE(cached_counts_match_when_members_are_evicted),
         GV_CASE(cached_counts_match_when_this_node_leaves))
