/*
 * suspicion.c - see suspicion.h.
 *
 * The deadline depends on what is known. When no session is open, and the last one was reset or a
 * new one could not be opened, the process counts as gone: suspicion_ms is enough. Otherwise it may
 * only be paused: then it must have been silent for silence_ms, counted from the first probe that
 * it did not answer. Every node measures this for itself. If another node declares a member dead
 * while a session with it is open here, that is only a suspicion.
 *
 * Only the suspect itself can end a suspicion, and only if it learns of it: from a probe, which has
 * the prober's opinion. Both the probe and the refutation may be lost. So a suspicion that lasts is
 * probed again, after half a second and then after twice as long each time.
 */
#include "gossip/gossip_internal.h"
#include "grapevine/base/map.h"

#define HOLD_MS        10000 /* many suspicions at once are held no longer than this */
#define SILENT_MS      1000  /* a session that is silent for so long has failed as well */
#define PROBE_AGAIN_MS 500
#define HELD_RETRY_MS  100

void gv_suspicion_init(struct gv_gossip *gossip)
{
    gossip->suspicion.due_ms = GV_NEVER_MS;
}

const char *gv_suspicion_accuser(const struct gv_peer *peer)
{
    return peer->suspicion.accuser;
}

void gv_suspicion_clear(struct gv_peer *peer)
{
    peer->suspicion.accuser_count = 0;
    peer->suspicion.accuser[0] = '\0';
}

bool gv_suspicion_is_pending(const struct gv_gossip *gossip, const struct gv_peer *peer)
{
    return gossip->now.now_ms < peer->suspicion.dead_at_ms;
}

/* ---- the deadline ------------------------------------------------------------------------------
 */

/* The decimal logarithm, linear within a decade: near enough for a timeout. */
static double log10_about(double value)
{
    double log = 0;
    while (value >= 10) {
        value /= 10;
        log += 1;
    }
    return log + (value - 1) / 9;
}

/* Is no session open, and was the last one reset or an attempt to open a new one in vain? */
static bool is_process_gone(const struct gv_gossip *gossip, const struct gv_peer *peer)
{
    uint64_t failed_at_ms = gv_peer_manager_failed_at_ms(peer);
    bool is_unreachable = failed_at_ms != 0 && failed_at_ms >= peer->status_at_ms;
    return gossip->detector_options.heeds_resets && peer->session == NULL &&
           (gv_peer_manager_reset_at_ms(peer) != 0 || is_unreachable);
}

/*
 * The factor by which the timeouts grow: with the logarithm of the number of members, while there
 * are few accusers (Lifeguard: `patience` with one, 1 with enough), and while this node seems to be
 * slow.
 */
static double timeout_factor(const struct gv_gossip *gossip, uint32_t accusers)
{
    const struct gv_gossip_detector *options = &gossip->detector_options;
    uint32_t active = gv_members_counts(gossip).active;
    double size =
        active > options->grows_from ? log10_about(active) / log10_about(options->grows_from) : 1;
    uint32_t others = active > 2 ? active - 2 : 0; /* neither this node nor the suspect */
    uint32_t enough = others < options->confirmations ? others : options->confirmations;
    uint32_t confirmed = accusers > 0 ? accusers - 1 : 0;
    double share = enough == 0 || confirmed > enough ? 1 : (double)confirmed / (double)enough;
    double patience = options->patience - share * (options->patience - 1);
    return size * patience * (1 + gv_detector_health_score(gossip) / 2);
}

/* When is the suspect to be probed again? */
static uint64_t probe_again_at_ms(const struct gv_gossip *gossip, const struct gv_peer *peer)
{
    uint64_t since_ms = peer->status_at_ms, urgent_ms = gv_detector_last_urgent_ms(peer);
    uint64_t last_ms = urgent_ms > since_ms ? urgent_ms : since_ms;
    uint64_t lasted_ms = last_ms - since_ms;
    return !gossip->detector_options.tells_opinion
               ? GV_NEVER_MS
               : last_ms + (lasted_ms > PROBE_AGAIN_MS ? lasted_ms : PROBE_AGAIN_MS);
}

static void note_due(struct gv_gossip *gossip, const struct gv_peer *peer)
{
    uint64_t probe_ms = probe_again_at_ms(gossip, peer), dead_ms = peer->suspicion.dead_at_ms;
    uint64_t due_ms = probe_ms < dead_ms ? probe_ms : dead_ms;
    gossip->suspicion.due_ms =
        due_ms < gossip->suspicion.due_ms ? due_ms : gossip->suspicion.due_ms;
}

void gv_suspicion_set_deadline(struct gv_gossip *gossip, struct gv_peer *peer)
{
    struct gv_suspicion_peer *suspicion = &peer->suspicion;
    double factor = timeout_factor(gossip, suspicion->accuser_count);
    if (is_process_gone(gossip, peer)) {
        uint64_t reset_ms = gv_peer_manager_reset_at_ms(peer);
        uint64_t gone_ms = reset_ms > peer->status_at_ms ? reset_ms : peer->status_at_ms;
        suspicion->dead_at_ms =
            gone_ms + (uint64_t)(gossip->detector_options.suspicion_ms * factor);
    } else {
        suspicion->dead_at_ms =
            suspicion->silent_at_ms + (uint64_t)(gossip->detector_options.silence_ms * factor);
    }
    suspicion->dead_at_ms += gv_round_trip_allowance_ms(gossip, peer);
    if (suspicion->dead_at_ms < gv_detector_muted_until_ms(gossip)) {
        suspicion->dead_at_ms = gv_detector_muted_until_ms(gossip);
    }
    note_due(gossip, peer);
}

void gv_suspicion_postpone(struct gv_gossip *gossip, uint64_t until_ms)
{
    for (uint32_t i = 0; i < gv_members_count(gossip); i++) {
        struct gv_peer *peer = gv_members_at(gossip, i);
        if (peer->member.status == GV_MEMBER_SUSPECT && peer->suspicion.dead_at_ms < until_ms) {
            peer->suspicion.dead_at_ms = until_ms;
        }
    }
}

/* ---- accusations -------------------------------------------------------------------------------
 */

/* false: it is counted already, or there is no room. */
static bool add_accuser(struct gv_suspicion_peer *suspicion, const char *accuser)
{
    static const uint64_t secret[2] = {1, 2};
    uint64_t hash = gv_siphash(secret, gv_slice_text(accuser));
    for (uint32_t i = 0; i < suspicion->accuser_count; i++) {
        if (suspicion->accusers[i] == hash) {
            return false;
        }
    }
    if (suspicion->accuser_count == GV_ACCUSERS_MAX) {
        return false;
    }
    suspicion->accusers[suspicion->accuser_count++] = hash;
    return true;
}

void gv_suspicion_raise(struct gv_gossip *gossip, struct gv_peer *peer, const char *accuser,
                        uint64_t silent_at_ms)
{
    struct gv_suspicion_peer *suspicion = &peer->suspicion;
    bool is_own = strcmp(accuser, gossip->self->member.name) == 0;
    bool is_new = peer->member.status != GV_MEMBER_SUSPECT;
    if (peer == gossip->self || gossip->leaving) {
        return;
    }
    if (is_new) {
        gv_members_set_status(gossip, peer, GV_MEMBER_SUSPECT);
        suspicion->accuser_count = 0;
        suspicion->silent_at_ms =
            gossip->detector_options.counts_silence ? silent_at_ms : gossip->now.now_ms;
        gossip->counters.suspicions += is_own;
    }
    if (!add_accuser(suspicion, accuser) && !is_new) {
        return;
    }
    (void)gv_slice_copy_text(gv_slice_text(accuser), suspicion->accuser, sizeof suspicion->accuser);
    gv_suspicion_set_deadline(gossip, peer);
    if (is_own) {
        gv_dissemination_send(gossip, peer);
    }
    if (is_new) {
        gv_detector_probe_now(gossip, peer);
    }
}

void gv_suspicion_reported(struct gv_gossip *gossip, struct gv_peer *peer, const char *accuser)
{
    uint64_t interval_ms = gossip->detector_options.probe_interval_ms;
    uint64_t now_ms = gossip->now.now_ms;
    gv_suspicion_raise(gossip, peer, accuser, now_ms > interval_ms ? now_ms - interval_ms : 0);
}

/* ---- time --------------------------------------------------------------------------------------
 */

/*
 * Over a quarter of the members are suspect: more likely this node or its network has a problem.
 * Then a member is declared dead only if TCP has failed as well.
 */
static bool is_held(struct gv_gossip *gossip, const struct gv_peer *peer)
{
    struct gv_member_counts counts = gv_members_counts(gossip);
    uint64_t now_ms = gossip->now.now_ms, since_ms = peer->status_at_ms;
    if (!gossip->detector_options.confirms_mass_failures || counts.suspect < 3 ||
        counts.suspect * 4 <= counts.active || now_ms >= since_ms + HOLD_MS) {
        return false;
    }
    const struct gv_peer_session *session = peer->session;
    bool is_unreachable = session == NULL && gv_peer_manager_failed_at_ms(peer) >= since_ms;
    bool is_silent =
        session != NULL && session->heard_at_ms < since_ms && now_ms >= since_ms + SILENT_MS;
    return !is_unreachable && !is_silent;
}

static void declare_dead(struct gv_gossip *gossip, struct gv_peer *peer)
{
    gv_members_set_status(gossip, peer, GV_MEMBER_DEAD);
    memcpy(peer->suspicion.accuser, gossip->self->member.name, sizeof peer->suspicion.accuser);
    gv_dissemination_send(gossip, peer);
    gv_members_notify(gossip, peer);
}

void gv_suspicion_tick(struct gv_gossip *gossip)
{
    uint64_t now_ms = gossip->now.now_ms;
    if (now_ms < gossip->suspicion.due_ms) {
        return;
    }
    gossip->suspicion.due_ms = GV_NEVER_MS; /* note_due() lowers it again */
    for (uint32_t i = 0; i < gv_members_count(gossip); i++) {
        struct gv_peer *peer = gv_members_at(gossip, i);
        if (peer->member.status != GV_MEMBER_SUSPECT) {
            continue;
        }
        if (now_ms >= peer->suspicion.dead_at_ms) {
            if (!is_held(gossip, peer)) {
                declare_dead(gossip, peer);
                continue;
            }
            peer->suspicion.dead_at_ms = now_ms + HELD_RETRY_MS;
        }
        if (now_ms >= probe_again_at_ms(gossip, peer)) {
            gv_detector_probe_now(gossip, peer);
        }
        note_due(gossip, peer);
    }
}

uint64_t gv_suspicion_wake_at(const struct gv_gossip *gossip)
{
    return gossip->suspicion.due_ms;
}
