/*
 * log_gc.c - see log_gc.h.
 *
 * A log is forgotten when its newest operation is older than forget_after_s. That depends on a
 * stamp that all nodes know alike, and not on when a node learned of the log. So all nodes forget
 * it within a few seconds, and a node that starts later does not learn of it. Otherwise every
 * newcomer would carry the log on for another day, and logs would pile up with every restart until
 * the vector is full.
 */
#include "gossip/gossip_internal.h"

#define SWEEP_MS 5000

/* Does an active member run under this boot? */
static bool is_running(const struct gv_gossip *gossip, const char *name, uint64_t boot_id)
{
    const struct gv_peer *peer = gv_members_find(gossip, name);
    return peer != NULL && peer->member.boot_id == boot_id &&
           peer->member.status <= GV_MEMBER_SUSPECT;
}

static bool is_older_than(const struct gv_gossip *gossip, uint32_t stamp, uint64_t age_s)
{
    return gossip->now.wall_ms / 1000 > GV_LOG_EPOCH_S + stamp + age_s;
}

bool gv_log_gc_is_expired(const struct gv_gossip *gossip, const char *name, uint64_t boot_id,
                          uint32_t stamp)
{
    return is_older_than(gossip, stamp, gossip->options.forget_after_s) &&
           !is_running(gossip, name, boot_id);
}

uint32_t gv_log_gc_clamp_stamp(const struct gv_gossip *gossip, uint32_t stamp)
{
    if (!gv_clock_check_is_ahead(gossip, stamp)) {
        return stamp;
    }
    uint64_t wall_s = gossip->now.wall_ms / 1000;
    return wall_s > GV_LOG_EPOCH_S ? (uint32_t)(wall_s - GV_LOG_EPOCH_S) : 0;
}

void gv_log_gc_note_stamp(struct gv_origin *origin, uint32_t stamp)
{
    origin->heard_stamp = stamp > origin->heard_stamp ? stamp : origin->heard_stamp;
}

uint32_t gv_log_gc_newest_stamp(const struct gv_origin *origin)
{
    return origin->stamp > origin->heard_stamp ? origin->stamp : origin->heard_stamp;
}

static void remove_log(struct gv_gossip *gossip, struct gv_origin *origin)
{
    gv_batch_cache_forget(origin);
    gv_vector_remove(&gossip->vector, origin);
}

/* Remove the log with the oldest stamp among those whose node is gone. */
static void make_room(struct gv_gossip *gossip)
{
    struct gv_origin *oldest = NULL;
    for (uint32_t i = 0; i < gossip->vector.count; i++) {
        struct gv_origin *origin = gossip->vector.origins[i];
        if (origin->gone_at_ms != 0 && (oldest == NULL || origin->stamp < oldest->stamp)) {
            oldest = origin;
        }
    }
    if (oldest != NULL) {
        remove_log(gossip, oldest);
    }
}

struct gv_origin *gv_log_gc_open(struct gv_gossip *gossip, const char *name, uint64_t boot_id)
{
    bool is_full = gossip->vector.count == GV_VECTOR_MAX;
    if (is_full && is_running(gossip, name, boot_id) &&
        gv_vector_find(&gossip->vector, name, boot_id) == NULL) {
        make_room(gossip);
    }
    return gv_vector_open(&gossip->vector, name, boot_id);
}

struct gv_origin *gv_log_gc_find_boot(const struct gv_gossip *gossip, uint64_t boot_id)
{
    const struct gv_peer *peer = gv_members_find_boot(gossip, boot_id);
    return peer != NULL ? gv_vector_find(&gossip->vector, peer->member.name, boot_id)
                        : gv_vector_find_boot(&gossip->vector, boot_id);
}

static void set_forgotten(struct gv_origin *origin, bool forgotten)
{
    if (origin->forgotten != forgotten) {
        origin->forgotten = forgotten;
        gv_origin_touch(origin);
    }
}

void gv_log_gc_revive(struct gv_gossip *gossip, const struct gv_peer *peer)
{
    struct gv_origin *origin =
        gv_vector_find(&gossip->vector, peer->member.name, peer->member.boot_id);
    if (origin != NULL) {
        origin->gone_at_ms = 0;
        set_forgotten(origin, false);
    }
}

void gv_log_gc_abandon_gap(struct gv_gossip *gossip, const struct gv_origin *origin)
{
    if (origin->ahead_first != 0) {
        gv_anti_entropy_expect_divergence(gossip);
    }
}

/* Its node is gone. Stamps may be wrong, so the time since then is a limit of its own. */
static void age_log(struct gv_gossip *gossip, struct gv_origin *origin)
{
    uint64_t now_ms = gossip->now.now_ms, forget_s = gossip->options.forget_after_s;
    if (origin->gone_at_ms == 0) {
        origin->gone_at_ms = now_ms;
        if (!origin->pull.is_active) { /* otherwise pull.c does so when no source is left */
            gv_log_gc_abandon_gap(gossip, origin);
        }
    }
    uint32_t stamp = gv_log_gc_newest_stamp(origin);
    uint64_t gone_ms = now_ms - origin->gone_at_ms;
    if (is_older_than(gossip, stamp, 2 * forget_s) || gone_ms > 2 * forget_s * 1000) {
        remove_log(gossip, origin);
    } else { /* a forgotten log may count again, when it was this node's clock that was wrong */
        set_forgotten(origin, is_older_than(gossip, stamp, forget_s) || gone_ms > forget_s * 1000);
    }
}

static void sweep_logs(struct gv_gossip *gossip)
{
    for (uint32_t i = gossip->vector.count; i-- > 0;) {
        struct gv_origin *origin = gossip->vector.origins[i];
        if (origin == gossip->own_log || is_running(gossip, origin->name, origin->boot_id)) {
            origin->gone_at_ms = 0;
            set_forgotten(origin, false);
        } else {
            age_log(gossip, origin);
        }
    }
}

/* Operations are kept for peers that lag by seconds. Old ones are mostly of entries and workers
 * that are gone, and would stay for good in a node with little traffic. */
static void expire_operations(struct gv_gossip *gossip)
{
    uint64_t now_ms = gossip->now.now_ms, keep_ms = gossip->options.log_keep_ms;
    if (now_ms > keep_ms) {
        gv_replication_expire(gossip, now_ms - keep_ms);
        gv_relay_expire(gossip, now_ms - keep_ms);
    }
}

void gv_log_gc_init(struct gv_gossip *gossip)
{
    gossip->log_gc.sweep_at_ms = gossip->now.now_ms;
}

void gv_log_gc_tick(struct gv_gossip *gossip)
{
    uint64_t now_ms = gossip->now.now_ms;
    if (now_ms >= gossip->log_gc.sweep_at_ms && !gossip->leaving && !gossip->stopped) {
        gossip->log_gc.sweep_at_ms = now_ms + SWEEP_MS;
        gv_members_sweep(gossip);
        sweep_logs(gossip);
        expire_operations(gossip);
    }
}

uint64_t gv_log_gc_wake_at(const struct gv_gossip *gossip)
{
    return gossip->log_gc.sweep_at_ms;
}

void gv_log_gc_sweep_soon(struct gv_gossip *gossip)
{
    gossip->log_gc.sweep_at_ms = gossip->now.now_ms;
}
