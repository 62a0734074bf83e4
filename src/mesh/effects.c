/*
 * effects.c - carries out what the gossip engine asks for.
 *
 * The engine is pure: it answers a call with effects. So every call into it is followed by
 * gv_mesh_settle(), which carries out the effects, tells the engine how that changed the queues of
 * the sessions, and arms the timer for the time at which the engine wants to be called next.
 */
#include "mesh/mesh_internal.h"

#include <string.h>

#define SETTLE_ROUNDS_MAX 16 /* then the loop gets a turn; on_drain and the timer go on */
#define VIEW_PAUSE_MS     10 /* the shortest between two views that events ask for */

static void report_conflict(struct gv_mesh *mesh, const struct gv_effect *effect)
{
    char addr[GV_ADDR_TEXT_BYTES];
    /* Event: Another node has this node's name, so this one ends. Give each its own --node-name. On
     * a cloned machine, also empty --state-dir. */
    gv_log(GV_LOG_ERROR, "mesh.conflict", GV_STR("name", mesh->node),
           GV_STR("other", gv_addr_format(&effect->addr, addr)),
           GV_STR("advice",
                  effect->is_copy
                      ? "this node is a copy of one that is running, with its name and its state: "
                        "change the hostname or use --node-name, and empty --state-dir"
                      : "this name is another node's; use --node-name"));
    if (mesh->options.events.on_conflict != NULL) {
        mesh->options.events.on_conflict(mesh->options.owner, &effect->addr);
    }
}

static void become_synced(struct gv_mesh *mesh)
{
    if (mesh->synced) {
        return;
    }
    mesh->synced = true;
    mesh->dirty = true;
    mesh->viewed_at_ms = 0; /* refresh the view at once: readiness depends on it */
    /* Event: The node knows what the other nodes know, or has stopped waiting for them. */
    gv_log(GV_LOG_INFO, "mesh.synced", GV_UINT("sessions", mesh->counters.sessions_opened));
    if (mesh->counters.sessions_opened == 0 && mesh->options.config->seeds.count > 0) {
        /* Event: The node has seeds, but has reached no other node. It serves alone and keeps
         * trying. */
        gv_log(
            GV_LOG_WARN, "mesh.alone", GV_UINT("seeds", mesh->options.config->seeds.count),
            GV_STR(
                "advice",
                mesh->counters.refused_clock > 0
                    ? "this clock and that of a peer differ by more than a day; see mesh.refused"
                : mesh->bound.family == 4 && mesh->advertised.family == 6
                    ? "the seeds are IPv6, but this node listens on IPv4; see address.other_family"
                    : "no other node took us in; is the mesh port open, TCP and UDP? We go "
                      "on alone and keep trying"));
    }
    if (mesh->options.events.on_synced != NULL) {
        mesh->options.events.on_synced(mesh->options.owner);
    }
}

/* Logged once a minute over all members, since a peer may send any number of them. */
static void warn_of_forgery(struct gv_mesh *mesh, const struct gv_effect *effect)
{
    if (gv_mesh_may_log(mesh, "mesh.forged", "")) {
        /* Event: A record about a node was refused: that node has not signed it, or its name has
         * another identity key now. */
        gv_log(GV_LOG_WARN, "mesh.forged", GV_STR("member", effect->node),
               GV_UINT("refused", gv_gossip_counters(mesh->gossip)->forged),
               GV_STR("meaning", "a record that its node did not sign, or its name has a new key"));
    }
}

static void carry(struct gv_mesh *mesh, const struct gv_effect *effect)
{
    switch (effect->kind) {
    case GV_EFFECT_SEND:
    case GV_EFFECT_CONNECT:
    case GV_EFFECT_CLOSE:
        if (mesh->links != NULL) {
            gv_links_carry(mesh->links, effect);
        }
        break;
    case GV_EFFECT_PACKET:
        if (mesh->datagrams != NULL) {
            gv_datagrams_carry(mesh->datagrams, effect);
        }
        break;
    case GV_EFFECT_READY:
        become_synced(mesh);
        break;
    case GV_EFFECT_CONFLICT:
        report_conflict(mesh, effect);
        break;
    case GV_EFFECT_LOG:
        if (effect->reason != NULL && strcmp(effect->reason, "mesh.forged") == 0) {
            warn_of_forgery(mesh, effect);
            break;
        }
        /* Event mesh.event (info): A message of the membership protocol that has no name of its
         * own. No code of this version sends one. */
        gv_log((enum gv_log_level)effect->level,
               effect->reason == NULL ? "mesh.event" : effect->reason,
               GV_STR("member", effect->node));
        mesh->dirty = true;
        break;
    }
}

static void carry_all(struct gv_mesh *mesh)
{
    struct gv_effect effect;
    while (gv_gossip_next_effect(mesh->gossip, &effect)) {
        carry(mesh, &effect);
    }
}

static void arm(struct gv_mesh *mesh)
{
    uint64_t wake_at_ms = gv_gossip_wake_at(mesh->gossip);
    if (wake_at_ms == mesh->wake_at_ms) {
        return;
    }
    mesh->wake_at_ms = wake_at_ms;
    uint64_t now_ms = gv_mesh_now().now_ms;
    gv_timer_start(mesh->wake_timer, wake_at_ms > now_ms ? wake_at_ms - now_ms : 1, 0);
}

/* Refresh the view after a change, but not more often than anybody could read it. */
static void refresh_view(struct gv_mesh *mesh)
{
    const struct gv_gossip_counters *counters = gv_gossip_counters(mesh->gossip);
    uint64_t operations = counters->operations_published + counters->operations_applied;
    if (!mesh->dirty && operations == mesh->viewed_operations) {
        return;
    }
    uint64_t now_ms = gv_mesh_now().now_ms;
    if (now_ms - mesh->viewed_at_ms >= VIEW_PAUSE_MS) {
        mesh->viewed_operations = operations;
        mesh->viewed_at_ms = now_ms;
        gv_view_refresh(mesh);
    }
}

void gv_mesh_settle(struct gv_mesh *mesh)
{
    if (mesh->closing || mesh->draining_effects) {
        return;
    }
    if (!mesh->synced) { /* a node that is behind would refuse the snapshot that it asks for */
        gv_clock_follow_cluster(mesh);
    }
    mesh->draining_effects = true;
    carry_all(mesh);
    for (int i = 0; mesh->links != NULL && i < SETTLE_ROUNDS_MAX; i++) {
        if (!gv_links_report(mesh->links)) {
            break;
        }
        carry_all(mesh);
    }
    mesh->draining_effects = false;
    arm(mesh);
    refresh_view(mesh);
}
