/*
 * legacy.c - see legacy.h.
 */
#include "gossip/legacy/forms.h"

#define LOOK_MS   1000
#define REPEAT_MS 30000
#define LINGER_MS 5000 /* a node that has left, or is taken for dead, may relay for so long */

void gv_legacy_init(struct gv_gossip *gossip)
{
    gv_arena_init(&gossip->legacy.arena, GV_MEM_GOSSIP, GV_UNPACK_BYTES_MAX);
    gossip->legacy.hashes = gv_legacy_hash(gossip);
}

void gv_legacy_deinit(struct gv_gossip *gossip)
{
    gv_arena_deinit(&gossip->legacy.arena);
}

/* The features of a node are known only to its neighbours, but its version is known to all. */
static bool has_old_release(const struct gv_gossip *gossip)
{
    static const char *const releases[] = {"0.1.0", "0.2.0", "0.3.0", "0.4.0"};
    for (uint32_t i = 0; i < gv_members_count(gossip); i++) {
        const struct gv_member *member = &gv_members_at(gossip, i)->member;
        for (size_t j = 0; j < sizeof releases / sizeof releases[0]; j++) {
            if (member->status <= GV_MEMBER_SUSPECT && strcmp(member->version, releases[j]) == 0) {
                return true;
            }
        }
    }
    return false;
}

/* ---- digests ---- */

/* The old hashes take a walk over all records, so they are computed only after a change. */
static struct gv_legacy_hashes old_hashes(struct gv_gossip *gossip,
                                          const struct gv_shared_hashes *typed)
{
    uint64_t sum = gv_shared_hashes_sum(typed);
    if (sum != gossip->legacy.hashed_sum) {
        gossip->legacy.hashed_sum = sum;
        gossip->legacy.hashes = gv_legacy_hash(gossip);
    }
    return gossip->legacy.hashes;
}

uint64_t gv_legacy_records_digest(struct gv_gossip *gossip)
{
    struct gv_shared_hashes typed;
    gv_shared_store_hashes(gossip, &typed);
    uint64_t sum = old_hashes(gossip, &typed).workers;
    uint64_t newer = 0;
    for (size_t i = 0; i < typed.count; i++) {
        newer += gv_legacy_knows(typed.hashes[i].kind) ? 0 : typed.hashes[i].hash;
    }
    return newer != 0 && !has_old_release(gossip) ? sum + newer : sum;
}

/* The digest gets this node's own hash for each kind on which the peer agrees or has no say, and
 * another one for the rest. */
static void read_digest(struct gv_gossip *gossip, Legacy__Digest *digest,
                        struct gv_shared_hashes *typed)
{
    gv_shared_store_hashes(gossip, typed);
    struct gv_legacy_hashes own = old_hashes(gossip, typed);
    for (size_t i = 0; i < typed->count; i++) {
        Mesh__KindHash *hash = &typed->hashes[i];
        if (hash->kind == MESH__KIND__MODEL_RULE) {
            hash->hash += digest->rules != 0 && digest->rules != own.rules;
        } else if (gv_legacy_knows(hash->kind)) {
            hash->hash += digest->workers != own.workers;
        }
    }
    digest->workers = 0;
    digest->rules = 0;
    digest->shared = typed->list;
    digest->n_shared = typed->count;
    digest->shared_sum = gv_shared_hashes_sum(typed);
}

static void write_digest(struct gv_gossip *gossip, Legacy__Digest *digest)
{
    struct gv_shared_hashes typed;
    gv_shared_store_hashes(gossip, &typed);
    struct gv_legacy_hashes own = old_hashes(gossip, &typed);
    digest->workers = own.workers;
    digest->rules = own.rules;
    digest->n_shared = 0;
    digest->shared_sum = 0;
}

/* ---- messages ---- */

/* Most messages are batches, which must not be unpacked twice. A message begins with the number of
 * its body, whose lowest four bits are in the first byte. */
static bool may_differ(const struct gv_peer_session *session, struct gv_slice bytes)
{
    const uint32_t bodies =
        1U << LEGACY__MESSAGE__BODY_WORKERS | 1U << LEGACY__MESSAGE__BODY_NODE_STATE |
        1U << LEGACY__MESSAGE__BODY_DIGEST | 1U << LEGACY__MESSAGE__BODY_SETTINGS |
        1U << MESH__MESSAGE__BODY_SHARED_RECORDS;
    return (session->features & MESH__FEATURE__TYPED_RECORDS) == 0 && bytes.len > 0 &&
           bytes.len <= GV_GOSSIP_FRAME_MAX && (bodies >> (bytes.data[0] >> 3) & 1) != 0;
}

enum gv_err gv_legacy_receive(struct gv_gossip *gossip, const struct gv_peer_session *session,
                              struct gv_slice *bytes)
{
    if (!may_differ(session, *bytes)) {
        return GV_OK;
    }
    struct gv_arena *arena = &gossip->unpacked;
    Legacy__Message *old = gv_codec_unpack_as(arena, &legacy__message__descriptor, *bytes);
    Mesh__SharedRecords records = MESH__SHARED_RECORDS__INIT;
    Mesh__NodeState state = MESH__NODE_STATE__INIT;
    Mesh__Message message = GV_MESSAGE(SHARED_RECORDS, shared_records, &records);
    struct gv_shared_hashes hashes;
    const void *typed = &message;
    bool is_read = false;
    switch (old != NULL ? old->body_case : LEGACY__MESSAGE__BODY__NOT_SET) {
    case LEGACY__MESSAGE__BODY_WORKERS:
        is_read = gv_legacy_read_workers(gossip, arena, old->workers, &records);
        break;
    case LEGACY__MESSAGE__BODY_SETTINGS:
        is_read = gv_legacy_read_settings(arena, old->settings, &records);
        break;
    case LEGACY__MESSAGE__BODY_NODE_STATE:
        message = GV_MESSAGE(NODE_STATE, node_state, &state);
        is_read = gv_legacy_read_state(arena, old->node_state, &state);
        break;
    case LEGACY__MESSAGE__BODY_DIGEST:
        read_digest(gossip, old->digest, &hashes);
        typed = old;
        is_read = true;
        break;
    case LEGACY__MESSAGE__BODY__NOT_SET:
    case _LEGACY__MESSAGE__BODY__CASE_IS_INT_SIZE:
        break;
    }
    return is_read && gv_kind_pack(arena, typed, bytes) ? GV_OK : GV_EPROTO;
}

/* Empty: the message has no old form, or out of memory. Then digests and announcements differ. */
static struct gv_slice translate(struct gv_gossip *gossip, struct gv_slice typed)
{
    struct gv_arena *arena = &gossip->legacy.arena;
    const Mesh__Message *message = gv_codec_unpack_as(arena, &mesh__message__descriptor, typed);
    Legacy__Message made = LEGACY__MESSAGE__INIT, *old = NULL;
    Legacy__NodeState state = LEGACY__NODE_STATE__INIT;
    if (message != NULL && message->body_case == MESH__MESSAGE__BODY_SHARED_RECORDS) {
        old = gv_legacy_write_shared(arena, message->shared_records, &made) ? &made : NULL;
    } else if (message != NULL && message->body_case == MESH__MESSAGE__BODY_NODE_STATE) {
        made.body_case = LEGACY__MESSAGE__BODY_NODE_STATE;
        made.node_state = &state;
        old = gv_legacy_write_state(arena, message->node_state, &state) ? &made : NULL;
    } else if (message != NULL && message->body_case == MESH__MESSAGE__BODY_DIGEST) {
        old = gv_codec_unpack_as(arena, &legacy__message__descriptor, typed);
        if (old != NULL && old->body_case == LEGACY__MESSAGE__BODY_DIGEST) {
            write_digest(gossip, old->digest);
        }
    }
    struct gv_slice bytes;
    bool fits = gv_kind_pack(arena, old, &bytes) && bytes.len <= GV_GOSSIP_FRAME_MAX;
    return fits ? bytes : gv_slice_of(NULL, 0);
}

bool gv_legacy_send(struct gv_gossip *gossip, const struct gv_peer_session *session,
                    struct gv_slice typed, struct gv_slice *old)
{
    struct gv_legacy *legacy = &gossip->legacy;
    if (!may_differ(session, typed)) {
        return false;
    }
    if (!gv_slice_equal(typed, legacy->typed)) {
        gv_arena_reset(&legacy->arena);
        const char *copy = gv_arena_copy(&legacy->arena, typed);
        legacy->typed = gv_slice_of(copy, copy != NULL ? typed.len : 0);
        legacy->old = translate(gossip, typed);
    }
    *old = legacy->old;
    return true;
}

/* ---- old members ---- */

static bool may_be_lost(const struct gv_gossip *gossip, uint32_t kind)
{
    return kind == GV_KIND_WORKER_LIST ? gossip->legacy.repeats_list : !gv_legacy_knows(kind);
}

/* An old relay passes on the numbers of a node's messages without the kinds that it does not know,
 * so nobody requests those. Up to 0.2.0 that includes worker lists. So in a mesh that relays, such
 * records are repeated while there are old members, and once more after that. */
void gv_legacy_tick(struct gv_gossip *gossip)
{
    struct gv_legacy *legacy = &gossip->legacy;
    uint64_t now_ms = gossip->now.now_ms;
    if (now_ms < legacy->look_at_ms) {
        return;
    }
    legacy->look_at_ms = now_ms + LOOK_MS;
    if (legacy->repeat_at_ms != 0 && now_ms >= legacy->repeat_at_ms) {
        gv_own_records_repeat(gossip, may_be_lost);
        bool may_fail = now_ms < legacy->seen_at_ms + LINGER_MS;
        legacy->repeat_at_ms = may_fail ? now_ms + REPEAT_MS : 0;
        legacy->repeats_list = legacy->repeats_list && now_ms < legacy->listless_at_ms + LINGER_MS;
    }
    if (!gv_neighbours_is_relaying(gossip)) {
        return;
    }
    bool lacks_lists = gv_gossip_has_old_member(gossip);
    legacy->repeats_list |= lacks_lists;
    legacy->listless_at_ms = lacks_lists ? now_ms : legacy->listless_at_ms;
    if (lacks_lists || has_old_release(gossip)) {
        legacy->seen_at_ms = now_ms;
        legacy->repeat_at_ms =
            legacy->repeat_at_ms != 0 ? legacy->repeat_at_ms : now_ms + REPEAT_MS;
    }
}
