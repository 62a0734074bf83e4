/*
 * state_digest.c - see state_digest.h.
 *
 * Equal positions and watermarks imply equal live sets, unless a node could not store an operation
 * (no memory, a bug). So once a minute, and on demand, the digest of the live set travels with the
 * digest of the positions. When live sets differ although positions agree, the nodes compare a sum
 * for each of 256 buckets of each key, and exchange the entries of the buckets that differ:
 *
 *     A -- Digest with its live digest --> B, which has another one
 *     B -- Sums, one message per key --> A
 *     A -- its entries of the buckets that differ --> B
 *     A -- Want: those buckets --> B -- its entries of them --> A
 *
 * Both ends begin this, so a key that only one of them has is found as well. Entries that come are
 * merged as any others: those below a watermark stay dead.
 */
#include "gossip/gossip_internal.h"

#define MISSES_BEFORE_SUMS  2      /* operations on their way make sets differ for a moment */
#define SPACING_MIN_MS      60000  /* between comparisons with one peer, doubled each time */
#define SPACING_MAX_MS      600000 /* a node that lacks memory will differ for long */
#define SPACING_ANY_MS      1000   /* between comparisons with any peers */
#define SPACING_DEMANDED_MS 100    /* the same when they demand it */
#define SPACING_DOUBLINGS   4

const uint8_t *gv_state_digest_get(struct gv_gossip *gossip, const uint8_t positions[16],
                                   bool is_fresh)
{
    struct gv_state_digest *state = &gossip->state_digest;
    if (is_fresh || !state->is_known || memcmp(state->positions, positions, 16) != 0) {
        gossip->store.deep_digest(gossip->store.owner, state->digest);
        memcpy(state->positions, positions, 16);
        state->is_known = true;
    }
    return state->digest;
}

void gv_state_digest_invalidate(struct gv_gossip *gossip)
{
    gossip->state_digest.is_known = false;
}

/* The store may be one that cannot compare buckets. */
static bool has_buckets(const struct gv_gossip *gossip)
{
    return gossip->store.key_at != NULL && gossip->store.key_sums != NULL;
}

static void send_sums(struct gv_gossip *gossip, struct gv_peer_session *session)
{
    struct gv_slice key;
    uint64_t sums[GV_GOSSIP_BUCKETS];
    gossip->counters.comparisons += 1;
    for (uint32_t i = 0; gossip->store.key_at(gossip->store.owner, i, &key); i++) {
        Mesh__Sums body = MESH__SUMS__INIT;
        gv_arena_reset(&gossip->scratch);
        body.key = gv_arena_copy(&gossip->scratch, key);
        if (body.key == NULL ||
            !gossip->store.key_sums(gossip->store.owner, gv_slice_text(body.key), sums)) {
            continue;
        }
        body.sums = sums;
        body.n_sums = GV_GOSSIP_BUCKETS;
        gv_wire_send(gossip, session, &GV_MESSAGE(SUMS, sums, &body));
    }
}

/* The live sets differ. Is it time to find out where? */
static bool is_comparison_due(const struct gv_gossip *gossip, const struct gv_peer_session *session,
                              bool is_demanded)
{
    const struct gv_state_digest_session *state = &session->state_digest;
    uint64_t now_ms = gossip->now.now_ms;
    uint64_t spacing_ms = (uint64_t)SPACING_MIN_MS << state->rounds;
    spacing_ms = spacing_ms < SPACING_MAX_MS ? spacing_ms : SPACING_MAX_MS;
    uint64_t any_ms = is_demanded ? SPACING_DEMANDED_MS : SPACING_ANY_MS;
    bool has_rested = state->compared_at_ms == 0 || now_ms >= state->compared_at_ms + spacing_ms;
    return (is_demanded || (state->misses >= MISSES_BEFORE_SUMS && has_rested)) &&
           now_ms >= gossip->state_digest.compared_at_ms + any_ms;
}

bool gv_state_digest_compare(struct gv_gossip *gossip, struct gv_peer_session *session,
                             const Mesh__Digest *digest, const uint8_t positions[16])
{
    struct gv_state_digest_session *state = &session->state_digest;
    if (memcmp(gv_state_digest_get(gossip, positions, false), digest->deep.data, 16) == 0) {
        state->misses = 0;
        state->rounds = 0;
        return true;
    }
    state->misses += 1;
    if (has_buckets(gossip) && is_comparison_due(gossip, session, digest->demand)) {
        state->compared_at_ms = gossip->now.now_ms;
        state->rounds += state->rounds < SPACING_DOUBLINGS && !digest->demand;
        gossip->state_digest.compared_at_ms = gossip->now.now_ms;
        send_sums(gossip, session);
    }
    return false;
}

void gv_state_digest_on_sums(struct gv_gossip *gossip, struct gv_peer_session *session,
                             const Mesh__Sums *theirs)
{
    uint64_t ours[GV_GOSSIP_BUCKETS], differing[GV_GOSSIP_BUCKETS / 64] = {0};
    bool is_different = false;
    if (!has_buckets(gossip)) {
        return;
    }
    (void)gossip->store.key_sums(gossip->store.owner, gv_slice_text(theirs->key), ours);
    for (uint32_t i = 0; i < GV_GOSSIP_BUCKETS; i++) {
        if (ours[i] != theirs->sums[i]) {
            differing[i / 64] |= UINT64_C(1) << (i % 64);
            is_different = true;
        }
    }
    if (!is_different) {
        return;
    }
    Mesh__Want want = MESH__WANT__INIT;
    want.key = theirs->key;
    want.buckets = differing;
    want.n_buckets = GV_GOSSIP_BUCKETS / 64;
    gv_wire_send(gossip, session, &GV_MESSAGE(WANT, want, &want));
    gv_snapshot_repair(gossip, session, gv_slice_text(theirs->key), differing);
}

void gv_state_digest_on_want(struct gv_gossip *gossip, struct gv_peer_session *session,
                             const Mesh__Want *want)
{
    gv_snapshot_repair(gossip, session, gv_slice_text(want->key), want->buckets);
}
