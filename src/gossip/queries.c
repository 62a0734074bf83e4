/*
 * queries.c - the public calls that only read the state of the engine.
 */
#include "gossip/gossip_internal.h"

bool gv_gossip_has_lost_member(const struct gv_gossip *gossip)
{
    for (uint32_t i = 0; i < gv_members_count(gossip); i++) {
        const struct gv_member *member = &gv_members_at(gossip, i)->member;
        if (!member->is_forgotten &&
            (member->status == GV_MEMBER_SUSPECT || member->status == GV_MEMBER_DEAD)) {
            return true;
        }
    }
    return false;
}

uint32_t gv_gossip_members(const struct gv_gossip *gossip, struct gv_member *members, uint32_t room)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < gv_members_count(gossip) && count < room; i++) {
        const struct gv_peer *peer = gv_members_at(gossip, i);
        if (peer->member.is_forgotten) {
            continue;
        }
        struct gv_member *member = &members[count++];
        *member = peer->member;
        member->connected = peer != gossip->self && peer->session != NULL;
        const struct gv_origin *origin =
            gv_vector_find(&gossip->vector, peer->member.name, peer->member.boot_id);
        member->applied = origin == NULL ? 0 : origin->applied;
        member->refused = origin == NULL ? 0 : origin->refused;
    }
    return count;
}

void gv_gossip_digest(struct gv_gossip *gossip, uint8_t digest[16])
{
    gv_vector_digest(&gossip->vector, digest);
    uint64_t more[2] = {gv_clock_check_marks(gossip), gv_records_digest_get(gossip)};
    for (uint32_t byte = 0; byte < 16; byte++) {
        digest[byte] ^= (uint8_t)(more[byte / 8] >> (8 * (byte % 8)));
    }
}

bool gv_gossip_is_ready(const struct gv_gossip *gossip)
{
    return gossip->synced;
}

const struct gv_gossip_counters *gv_gossip_counters(const struct gv_gossip *gossip)
{
    return &gossip->counters;
}
