/*
 * When many members are suspect at once, the cause is more likely this node or its network. Then a
 * member whose session still brings messages is not declared dead, for ten seconds.
 */
#include "gossip/gossip_internal.h"
#include "support/gossip_peer.h"

#include <stdio.h>

#define OTHERS  8
#define STEP_MS 50
#define MANY    3 /* of nine: more than a quarter, and at least three */
#define HOLD_MS 10000

static struct gv_gossip *here;

static struct gv_gossip *engine(const char *name, uint64_t boot_id)
{
    struct gv_gossip_options options = {.cluster_id = "c",
                                        .boot_id = boot_id,
                                        .incarnation = boot_id,
                                        .gossip_addr = gv_peer_addr((uint16_t)boot_id),
                                        .seed = 1};
    return gv_peer_engine(name, options, gv_null_store(), 0);
}

/* Nine members, all with a session; the first `suspects` of the others do not answer probes. */
static void begin(uint32_t suspects)
{
    struct gv_now now = {.now_ms = 1000, .wall_ms = 1000000};
    here = engine("here", 100);
    for (uint32_t i = 0; i < OTHERS; i++) {
        char name[8];
        struct gv_gossip_hello hello;
        (void)snprintf(name, sizeof name, "x%u", (unsigned)i);
        struct gv_gossip *peer = engine(name, 200 + i);
        gv_gossip_hello(peer, &hello);
        gv_gossip_opened(here, 1 + i, false, &hello, now);
        gv_gossip_free(peer);
    }
    CU_ASSERT_EQUAL(here->sessions.count, OTHERS);
    here->now.now_ms += STEP_MS; /* the last messages came before the suspicion */
    for (uint32_t i = 0; i < suspects; i++) {
        gv_suspicion_raise(here, here->sessions.list[i]->peer, "here", here->now.now_ms);
    }
}

/* How many are dead after `ms` more. `is_heard`: their sessions bring messages all the while. */
static uint32_t dead_after(uint64_t ms, bool is_heard)
{
    for (uint64_t i = 0; i < ms; i += STEP_MS) {
        here->now.now_ms += STEP_MS;
        for (uint32_t s = 0; is_heard && s < here->sessions.count; s++) {
            here->sessions.list[s]->heard_at_ms = here->now.now_ms;
        }
        gv_suspicion_tick(here);
    }
    uint32_t dead = 0;
    for (uint32_t i = 0; i < here->members.count; i++) {
        dead += here->members.list[i]->member.status == GV_MEMBER_DEAD;
    }
    return dead;
}

/* Both sides of the ten seconds. */
static void many_suspects_with_working_sessions_are_not_declared_dead(void)
{
    begin(MANY);
    CU_ASSERT_EQUAL(dead_after(HOLD_MS - STEP_MS, true), 0);
    CU_ASSERT_EQUAL(dead_after(200, true), MANY);
    gv_gossip_free(here);
}

static void many_suspects_with_silent_sessions_are_declared_dead(void)
{
    begin(MANY);
    CU_ASSERT_EQUAL(dead_after(HOLD_MS - STEP_MS, false), MANY);
    gv_gossip_free(here);
}

/* The other side of the limit. */
static void a_few_suspects_are_declared_dead_in_spite_of_their_sessions(void)
{
    begin(MANY - 1);
    CU_ASSERT_EQUAL(dead_after(HOLD_MS - STEP_MS, true), MANY - 1);
    gv_gossip_free(here);
}

/* After 0.5, 1, 2, 4, 8 and 16 seconds. The probe or its answer may be lost, so one is not enough.
 */
static void a_lasting_suspect_is_probed_again_at_growing_intervals(void)
{
    begin(0);
    here->detector.health_score = 7;
    gv_suspicion_raise(here, here->sessions.list[0]->peer, "here", here->now.now_ms);
    uint64_t asked = here->counters.probes_sent;
    CU_ASSERT_EQUAL(dead_after(450, true), 0);
    CU_ASSERT_EQUAL(here->counters.probes_sent, asked);
    CU_ASSERT_EQUAL(dead_after(STEP_MS, true), 0);
    CU_ASSERT_EQUAL(here->counters.probes_sent, asked + 1);
    CU_ASSERT_EQUAL(dead_after(3500, true), 0);
    CU_ASSERT_EQUAL(here->counters.probes_sent, asked + 4);
    gv_gossip_free(here);
}

GV_SUITE("gossip/suspicion", GV_CASE(a_lasting_suspect_is_probed_again_at_growing_intervals),
         GV_CASE(many_suspects_with_working_sessions_are_not_declared_dead),
         GV_CASE(many_suspects_with_silent_sessions_are_declared_dead),
         GV_CASE(a_few_suspects_are_declared_dead_in_spite_of_their_sessions))
