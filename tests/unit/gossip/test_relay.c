/* How often positions are announced to a session. */
#include "fixture.h"

/* Our log moves every 10 ms. How long until the next announcement to the session? */
static uint64_t announced_after_ms(uint64_t session)
{
    for (uint64_t ms = 10; ms <= 1000; ms += 10) {
        publish_prints(&(uint64_t){77}, 1);
        advance(10);
        Mesh__Message *message = next_sent(session, MESH__MESSAGE__BODY_ANNOUNCE);
        if (message != NULL) {
            mesh__message__free_unpacked(message, NULL);
            return ms;
        }
    }
    return UINT64_MAX;
}

/* The peer tells its position in the tree: so many links away from the root. */
static void send_position(uint64_t session, uint32_t distance)
{
    Mesh__Tree tree = MESH__TREE__INIT;
    tree.root = here->tree.root;
    tree.distance = distance;
    send(session, &GV_MESSAGE(TREE, tree, &tree));
    drain();
}

static void begin_relaying(void)
{
    begin();
    connect_peer("x", 3, 50, 1);
    send_state(1, true);
    send_many_members(1);
}

/* Quick at first, because the tree may not bring the peer everything; then every pause is twice as
 * long, up to the maximum. */
static void announcements_start_quickly_and_slow_down(void)
{
    static const uint64_t gaps_ms[] = {40, 40, 80, 160, 200, 200};
    begin_relaying();
    send_position(1, 1);
    (void)announced_after_ms(1);
    for (int round = 0; round < 2; round++) {
        send_position(1, 2 + (uint32_t)round); /* another position: quick again */
        for (size_t i = 0; i < sizeof gaps_ms / sizeof gaps_ms[0]; i++) {
            CU_ASSERT_EQUAL(announced_after_ms(1), gaps_ms[i]);
        }
    }
    end();
}

/* The peer has heard of something by announcement before the tree brought it. */
static void a_range_request_makes_announcements_quick_again(void)
{
    Mesh__RangeRequest request = MESH__RANGE_REQUEST__INIT;
    request.boot_id = 100; /* the log of m00 */
    request.first = 1;
    request.last = 1;
    Mesh__Message message = GV_MESSAGE(RANGE_REQUEST, range_request, &request);
    begin_relaying();
    send_position(1, 1);
    while (announced_after_ms(1) < 200) {
    }
    send(1, &message);
    drain();
    CU_ASSERT_EQUAL(announced_after_ms(1), 40);
    CU_ASSERT_EQUAL(announced_after_ms(1), 40);
    end();
}

/* This node knows no way to the root. */
static void without_a_way_to_the_root_announcements_stay_quick(void)
{
    begin_relaying();
    send_position(1, GV_TREE_FAR);
    (void)announced_after_ms(1);
    for (int i = 0; i < 10; i++) {
        CU_ASSERT_EQUAL(announced_after_ms(1), 40);
    }
    end();
}

GV_SUITE("gossip/relay", GV_CASE(announcements_start_quickly_and_slow_down),
         GV_CASE(a_range_request_makes_announcements_quick_again),
         GV_CASE(without_a_way_to_the_root_announcements_stay_quick))
