/* A peer accepts every session and closes it at once, for instance because another node has our
 * name there. It is dialed again, but not as fast as the network allows. */
#include "support/gossip_peer.h"

#include <string.h>

#define STEP_MS    10
#define SECONDS    10
#define RECONNECT  2000 /* the engine's default, in milliseconds */
#define TOO_MANY   1000
#define START_WALL 1700000000000u

static struct gv_gossip *make(const char *name, uint16_t port)
{
    struct gv_gossip_options options = {.cluster_id = "test",
                                        .boot_id = port,
                                        .incarnation = START_WALL,
                                        .block_bytes = 256,
                                        .gossip_addr = gv_peer_addr(port),
                                        .seed = port};
    return gv_peer_engine(name, options, gv_null_store(), 0);
}

/* Returns how many connections the engine asked for. */
static uint32_t drain(struct gv_gossip *engine)
{
    struct gv_effect effect;
    uint32_t count = 0;
    while (gv_gossip_next_effect(engine, &effect)) {
        count += effect.kind == GV_EFFECT_CONNECT;
    }
    return count;
}

static uint32_t count_attempts(const char *name, const char *other)
{
    struct gv_gossip *engine = make(name, 1);
    struct gv_gossip *peer = make(other, 2);
    struct gv_gossip_hello hello;
    gv_gossip_hello(peer, &hello);
    hello.dialed = hello.gossip_addr;
    uint64_t session = 0;
    uint32_t attempts = 0;
    struct gv_now now = {.now_ms = 1000, .wall_ms = START_WALL};
    for (uint32_t ms = 0; ms < SECONDS * 1000; ms += STEP_MS) {
        uint32_t wanted = ms == 0; /* the first session comes from the peer */
        do {
            attempts += wanted;
            if (wanted > 0) {
                session += 1;
                gv_gossip_opened(engine, session, true, &hello, now);
                (void)drain(engine);
                gv_gossip_closed(engine, session, &hello.gossip_addr, false, now);
            } else {
                gv_gossip_tick(engine, now);
            }
            wanted = drain(engine);
        } while (wanted > 0 && attempts < TOO_MANY);
        now.now_ms += STEP_MS;
        now.wall_ms += STEP_MS;
    }
    gv_gossip_free(engine);
    gv_gossip_free(peer);
    return attempts;
}

static void a_peer_that_closes_every_session_is_redialed_slowly(void)
{
    uint32_t most = 2 * (SECONDS * 1000 / RECONNECT) +
                    2; /* each interval: once immediately, and once after the pause */
    uint32_t by_first = count_attempts("a", "b");
    uint32_t by_second = count_attempts("b", "a");
    GV_ASSERT_BETWEEN(by_first, 3, most);
    GV_ASSERT_BETWEEN(by_second, 3, most);
}

GV_SUITE("scenario/redial", GV_CASE(a_peer_that_closes_every_session_is_redialed_slowly))
