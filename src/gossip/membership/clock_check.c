/*
 * clock_check.c - see clock_check.h.
 *
 * An operation that is stamped too far ahead is refused, but its position in the log counts as
 * passed, because a log with holes could never be followed. Instead the origin is marked. A node
 * with marks does not claim to have the same state as a node without them: the marks are part of
 * the digest.
 *
 * Every digest also has the sender's wall clock. As soon as the clock of a marked node agrees
 * with ours again, live sets are compared bucket by bucket every few seconds, until they are equal
 * and the mark is cleared. In a relaying mesh few nodes have a session with the marked node. They
 * clear their marks first, and the others then compare live sets with them, so marks disappear from
 * session to session as fast as digests travel.
 *
 * Records and settings that are dated too far ahead are refused as well. They have no log. When the
 * clock of the node that wrote them is set back, that node dates them anew.
 */
#include "gossip/gossip_internal.h"
#include "grapevine/base/map.h"

#define COMPARE_MS       5000 /* between comparisons that may clear a mark */
#define COMPARE_FIRST_MS 900  /* the first ones: one repairs, the next one confirms */
#define FIRST_MAX        4

void gv_clock_check_note_clock(struct gv_gossip *gossip, struct gv_peer_session *session,
                               const Mesh__Digest *digest)
{
    if (!gv_clock_vote_hear(gossip, session, digest->wall_ms, digest->clock)) {
        return;
    }
    struct gv_peer *peer = session->peer;
    peer->clock_check.correction_ms = session->clock.correction_ms;
    int64_t offset_ms = (int64_t)(digest->wall_ms - gossip->now.wall_ms) -
                        session->clock.correction_ms + gossip->clock_vote.own.correction_ms;
    int64_t before_ms = peer->member.knows_clock ? peer->clock_check.sample_ms : offset_ms;
    peer->clock_check.sample_ms = offset_ms;
    peer->member.knows_clock = true;
    /* A delayed digest makes the sender's clock look slow, never fast: use the larger of two. */
    peer->member.clock_offset_ms = offset_ms > before_ms ? offset_ms : before_ms;
}

/* Do the times agree that the two nodes use, whatever their system clocks say? */
static bool has_right_clock(const struct gv_gossip *gossip, const struct gv_peer *peer)
{
    int64_t offset_ms = peer->member.clock_offset_ms + peer->clock_check.correction_ms -
                        gossip->clock_vote.own.correction_ms;
    return offset_ms > -GV_CLOCKS_AGREE_MS && offset_ms < GV_CLOCKS_AGREE_MS;
}

bool gv_gossip_clock_is_right(const struct gv_gossip *gossip)
{
    uint32_t known = 0;
    uint32_t right = 0;
    for (uint32_t i = 0; i < gv_members_count(gossip); i++) {
        const struct gv_peer *peer = gv_members_at(gossip, i);
        if (peer != gossip->self && peer->member.knows_clock && peer->session != NULL) {
            known += 1;
            right += has_right_clock(gossip, peer);
        }
    }
    return known > 0 && 2 * right >= known;
}

bool gv_clock_check_is_ahead(const struct gv_gossip *gossip, uint32_t stamp)
{
    return GV_LOG_EPOCH_S + stamp > gossip->now.wall_ms / 1000 + GV_STAMP_AHEAD_MAX_S;
}

void gv_clock_check_note_refused(struct gv_gossip *gossip, struct gv_origin *origin)
{
    gossip->counters.refused_stamps += 1;
    if (origin != NULL) {
        gv_origin_mark(origin, origin->refused + 1);
    }
}

void gv_clock_check_note_refused_entries(struct gv_gossip *gossip,
                                         const struct gv_peer_session *session)
{
    struct gv_origin *origin =
        gv_vector_open(&gossip->vector, session->peer->member.name, session->boot_id);
    if (origin != NULL && origin != gossip->own_log && origin->refused == 0) {
        gv_origin_mark(origin, 1);
    }
}

void gv_clock_check_sets_agree(struct gv_gossip *gossip, const struct gv_peer_session *session,
                               uint64_t marks)
{
    for (uint32_t i = 0; gossip->vector.marked > 0 && i < gossip->vector.count; i++) {
        struct gv_origin *origin = gossip->vector.origins[i];
        bool is_peers_own = origin->boot_id == session->boot_id &&
                            strcmp(origin->name, session->peer->member.name) == 0;
        bool is_gone = origin->gone_at_ms != 0; /* what only that node had is lost */
        if (origin->refused > 0 && (is_peers_own || is_gone || marks == 0)) {
            gv_origin_mark(origin, 0);
            gossip->clock_check.compared_count = 0;
            /* Event: What was refused from a node because of a wrong clock has been made up for, or
             * is lost with that node. */
            gv_wire_log(gossip, GV_LOG_INFO, "mesh.clocks_agree", origin->name);
        }
    }
    /* Positions agree too, so our log has grown beyond the forged operations. */
    gossip->clock_check.is_own_log_forged = false;
}

void gv_clock_check_note_forged_log(struct gv_gossip *gossip)
{
    gossip->clock_check.is_own_log_forged = true;
}

uint64_t gv_clock_check_marks(const struct gv_gossip *gossip)
{
    static const uint64_t secret[2] = {0x72656675, 0x73656473};
    uint64_t sum = gossip->clock_check.is_own_log_forged;
    for (uint32_t i = 0; gossip->vector.marked > 0 && i < gossip->vector.count; i++) {
        const struct gv_origin *origin = gossip->vector.origins[i];
        if (origin->refused > 0 && !origin->forgotten) {
            uint64_t with_boot[2] = {secret[0], secret[1] ^ origin->boot_id};
            sum += gv_siphash(with_boot, gv_slice_text(origin->name));
        }
    }
    return sum;
}

/* Is the last comparison long enough ago? */
static bool can_compare(const struct gv_gossip *gossip)
{
    bool is_early = gossip->clock_check.compared_count < FIRST_MAX;
    return gossip->now.now_ms >=
           gossip->clock_check.compared_at_ms + (is_early ? COMPARE_FIRST_MS : COMPARE_MS);
}

static void note_comparison(struct gv_gossip *gossip)
{
    gossip->clock_check.compared_at_ms = gossip->now.now_ms;
    gossip->clock_check.compared_count += gossip->clock_check.compared_count < FIRST_MAX;
}

bool gv_clock_check_is_comparison_due(struct gv_gossip *gossip)
{
    if (gossip->vector.marked == 0 || !can_compare(gossip)) {
        return false;
    }
    for (uint32_t i = 0; i < gossip->vector.count; i++) {
        const struct gv_origin *origin = gossip->vector.origins[i];
        const struct gv_peer *peer =
            origin->refused == 0 ? NULL : gv_members_find(gossip, origin->name);
        bool is_back = peer != NULL && peer->session != NULL &&
                       peer->session->boot_id == origin->boot_id && peer->member.knows_clock &&
                       has_right_clock(gossip, peer);
        bool is_gone = origin->refused > 0 && origin->gone_at_ms != 0;
        if (is_back || (is_gone && gv_gossip_clock_is_right(gossip))) {
            note_comparison(gossip);
            return true;
        }
    }
    return false;
}

bool gv_clock_check_can_clear_marks(struct gv_gossip *gossip, const struct gv_peer_session *session,
                                    const Mesh__Digest *digest)
{
    const struct gv_member *member = &session->peer->member;
    bool has_all = digest->marks == 0 && digest->synced;
    if (!has_all || !member->knows_clock || !has_right_clock(gossip, session->peer) ||
        !can_compare(gossip) || gv_clock_check_marks(gossip) == 0) {
        return false;
    }
    note_comparison(gossip);
    return true;
}

uint64_t gv_clock_check_redate(const struct gv_gossip *gossip, uint64_t version_ms,
                               uint64_t back_ms)
{
    uint64_t wall_ms = gossip->now.wall_ms;
    if (version_ms <= wall_ms + GV_INCARNATION_AHEAD_MAX_MS) {
        return version_ms;
    }
    uint64_t written_ms = version_ms > back_ms ? version_ms - back_ms : 1;
    return written_ms < wall_ms ? written_ms : wall_ms;
}
