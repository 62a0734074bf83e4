/*
 * strangers.c - see strangers.h.
 *
 *     why the address was dialed     who is admitted there, besides every member with its known key
 *     the operator has given it      everybody
 *     a seed's name resolves to it   everybody, but see is_name_believed()
 *     a member has or had it         that member after a restart, see is_expected()
 */
#include "gossip/gossip_internal.h"
#include "grapevine/base/array.h"
#include "grapevine/base/map.h"

#define IS_NAME UINT64_C(1) /* the bit of a seed's id that tells a name from an address */

static int compare_ids(const void *item, const void *key)
{
    uint64_t one = *(const uint64_t *)item;
    uint64_t other = *(const uint64_t *)key;
    return (one > other) - (one < other);
}

void gv_seed_ids_add(struct gv_seed_ids *ids, struct gv_slice text, bool is_name)
{
    static const uint64_t secret[2] = {0x73656564, 0x73};
    uint64_t id = (gv_siphash(secret, text) & ~IS_NAME) | (is_name ? IS_NAME : 0);
    bool found;
    uint32_t at = gv_array_search(ids->ids, ids->count, sizeof id, compare_ids, &id, &found);
    if (found || at == GV_SEED_IDS_MAX) {
        return;
    }
    ids->count -= ids->count == GV_SEED_IDS_MAX; /* the highest one makes room */
    gv_array_insert(ids->ids, &ids->count, sizeof id, at, &id);
}

/* Does the other node have seeds with all bits of `mask`, and no seed in common with this one? */
static bool has_other_seeds(const struct gv_gossip *gossip, const struct gv_seed_ids *theirs,
                            uint64_t mask)
{
    const struct gv_seed_ids *ours = &gossip->options.seed_ids;
    bool has_some = false;
    for (uint32_t i = 0; i < theirs->count; i++) {
        has_some = has_some || (theirs->ids[i] & mask) == mask;
        for (uint32_t k = 0; k < ours->count; k++) {
            if (ours->ids[k] == theirs->ids[i]) {
                return false;
            }
        }
    }
    return has_some;
}

static bool has_identity(const struct gv_gossip_hello *hello, const uint8_t *identity)
{
    return memcmp(hello->identity, identity, sizeof hello->identity) == 0;
}

/* Is this the node `name`, or any node if that is ""? Without a state directory it has a new key
 * after each start, and then its seeds tell it from a namesake in another cluster. */
static bool is_expected(const struct gv_gossip *gossip, const struct gv_gossip_hello *hello,
                        const char *name, const uint8_t *identity)
{
    return (name[0] == '\0' || strcmp(hello->node, name) == 0) &&
           (has_identity(hello, identity) || !has_other_seeds(gossip, &hello->seed_ids, 0));
}

/*
 * DNS caches go on giving out the address of a pod that is gone. So a node that looks for its
 * cluster under other names is joined only if it has run for longer than caches last, or if this
 * node has nowhere else to go, as in a chain of hosts that each name the one before.
 */
static bool is_name_believed(const struct gv_gossip *gossip, const struct gv_seed *seed,
                             const struct gv_gossip_hello *hello)
{
    return !has_other_seeds(gossip, &hello->seed_ids, IS_NAME) ||
           hello->uptime_ms >= GV_STALE_NAME_MS ||
           (!seed->has_led_to_member && gv_seed_list_is_only_address(gossip, seed));
}

static bool is_admitted_by_seed(const struct gv_gossip *gossip, const struct gv_gossip_hello *hello)
{
    const struct gv_seed *seed = gv_seed_list_find(gossip, &hello->dialed);
    if (seed == NULL) {
        return false;
    }
    if (seed->given.source == GV_SEED_REMEMBERED) {
        return is_expected(gossip, hello, seed->given.node, seed->given.identity);
    }
    return seed->given.source == GV_SEED_GIVEN || is_name_believed(gossip, seed, hello);
}

static bool is_member(const struct gv_gossip *gossip, const struct gv_gossip_hello *hello)
{
    const struct gv_peer *peer = gv_members_find(gossip, hello->node);
    if (peer == NULL) {
        return false;
    }
    return has_identity(hello, peer->member.identity) ||
           has_identity(hello, peer->member_auth.claimant) ||
           (gv_addr_equal(&hello->dialed, &peer->member.gossip_addr) &&
            is_expected(gossip, hello, peer->member.name, peer->member.identity));
}

bool gv_strangers_check(const struct gv_gossip *gossip, const struct gv_gossip_hello *hello)
{
    return !is_member(gossip, hello) && !is_admitted_by_seed(gossip, hello);
}
