/*
 * member_auth.c - see member_auth.h.
 *
 * The signed text:
 *
 *     "grapevine member 1" | key | cluster id | name | boot id | incarnation | left | ready
 *                          | address | http_url | version
 *
 * Numbers are little-endian; texts follow one byte with their length.
 */
#include "gossip/gossip_internal.h"

#define TAKE_OVER_MS 1000 /* a wrong death is refuted within a round trip, long before this */
#define CHECK_GAP_MS 1000 /* between attempts to find out who is at a member's address */
#define TEXT_ROOM    640

static const char label[] = "grapevine member 1";

struct text {
    uint8_t bytes[TEXT_ROOM];
    size_t len;
};

static_assert(sizeof label + GV_GOSSIP_IDENTITY_BYTES + GV_MESH_ID_MAX + GV_NODE_NAME_MAX + 18 +
                      19 + 128 + 24 <
                  TEXT_ROOM,
              "the longest record fits");

static void put(struct text *text, const void *bytes, size_t len)
{
    memcpy(text->bytes + text->len, bytes, len);
    text->len += len;
}

static void put_number(struct text *text, uint64_t value, size_t bytes)
{
    for (size_t i = 0; i < bytes; i++) {
        text->bytes[text->len++] = (uint8_t)(value >> (8 * i));
    }
}

static void put_string(struct text *text, const char *string)
{
    size_t len = strlen(string);
    put_number(text, len, 1);
    put(text, string, len);
}

static struct gv_slice compose(const struct gv_gossip *gossip, const struct gv_member *member,
                               struct text *text)
{
    const struct gv_addr *addr = &member->gossip_addr;
    bool has_addr = addr->family != 0 && addr->port != 0;
    text->len = 0;
    put(text, label, sizeof label);
    put(text, member->identity, sizeof member->identity);
    put_string(text, gossip->options.cluster_id);
    put_string(text, member->name);
    put_number(text, member->boot_id, 8);
    put_number(text, member->incarnation, 8);
    put_number(text, member->status == GV_MEMBER_LEFT, 1);
    put_number(text, member->ready, 1);
    put_number(text, has_addr ? addr->family : 0, 1);
    if (has_addr) {
        put(text, addr->ip, addr->family == 4 ? 4 : 16);
        put_number(text, addr->port, 2);
    }
    put_string(text, member->http_url);
    put_string(text, member->version);
    return gv_slice_of(text->bytes, text->len);
}

void gv_member_auth_sign_self(struct gv_gossip *gossip)
{
    const struct gv_gossip_signer *signer = &gossip->options.signer;
    struct gv_member *self = &gossip->self->member;
    struct text text;
    if (signer->sign == NULL) {
        return;
    }
    memcpy(self->identity, signer->identity, sizeof self->identity);
    signer->sign(signer->owner, compose(gossip, self, &text), self->signature);
}

bool gv_member_auth_is_signed(const struct gv_gossip *gossip, const struct gv_member *record)
{
    const struct gv_gossip_signer *signer = &gossip->options.signer;
    struct text text;
    return signer->sign == NULL ||
           signer->verify(signer->owner, record->identity, compose(gossip, record, &text),
                          record->signature);
}

bool gv_member_auth_has_same_key(const struct gv_gossip *gossip, const struct gv_peer *peer,
                                 const struct gv_member *record)
{
    return gossip->options.signer.sign == NULL || peer->member.incarnation == 0 ||
           memcmp(peer->member.identity, record->identity, sizeof record->identity) == 0;
}

bool gv_member_auth_may_take_over(const struct gv_gossip *gossip, const struct gv_peer *holder,
                                  const struct gv_addr *answered_at)
{
    const struct gv_member *member = &holder->member;
    if (holder == gossip->self) {
        return false;
    }
    if (answered_at != NULL && answered_at->family != 0 &&
        gv_addr_equal(answered_at, &member->gossip_addr)) {
        return true;
    }
    return member->status == GV_MEMBER_LEFT ||
           (member->status == GV_MEMBER_DEAD &&
            gossip->now.now_ms - holder->status_at_ms >= TAKE_OVER_MS);
}

void gv_member_auth_take_over(struct gv_gossip *gossip, struct gv_peer *peer)
{
    /* Event: A node that was dead or had left is back with another identity key, as after a restart
     * without --state-dir. */
    gv_wire_log(gossip, GV_LOG_WARN, "member.new_key", peer->member.name);
    gv_sessions_close_all_with(gossip, peer, "its name has a new key");
    gossip->events->on_gone(gossip, peer);
    gv_detector_forget(gossip, peer);
    peer->member.incarnation = 0;
    gv_members_set_boot(gossip, peer, 0);
    gv_members_write_status(gossip, peer, GV_MEMBER_LEFT);
    gv_members_invalidate(gossip);
}

void gv_member_auth_reject(struct gv_gossip *gossip, const char *name)
{
    gossip->counters.forged += 1;
    gv_wire_log(gossip, GV_LOG_WARN, "mesh.forged", name);
}

void gv_member_auth_note_claim(struct gv_peer *holder, const struct gv_member *record)
{
    memcpy(holder->member_auth.claimant, record->identity, sizeof record->identity);
}

void gv_member_auth_reject_claim(struct gv_gossip *gossip, struct gv_peer *holder,
                                 const struct gv_member *record)
{
    gv_member_auth_reject(gossip, record->name);
    gv_member_auth_note_claim(holder, record);
    if (holder->session == NULL &&
        gossip->now.now_ms - holder->member_auth.checked_at_ms >= CHECK_GAP_MS) {
        holder->member_auth.checked_at_ms = gossip->now.now_ms;
        gv_peer_manager_trust_address(holder);
        gv_peer_manager_dial_once(gossip, holder);
    }
}
