/*
 * gossip_internal.h - the state of one engine, put together from the state of its components.
 *
 *     engine.c                      the public calls; hands each event to the components, in order
 *     queries.c                     the public calls that only read
 *     events.h                      what members and sessions report, for engine.c to hand on
 *     wire.h                        messages become effects
 *
 *     membership/members.h          the members, and how their records merge
 *     membership/member_auth.h      signatures of member records
 *     membership/detector.h         failure detector: SWIM with Lifeguard
 *     membership/round_trip.h       timeouts that follow the measured round trip
 *     membership/link_checks.h      what passes on each link: TCP, UDP, large messages
 *     membership/suspicion.h        from an unanswered probe to a death
 *     membership/dissemination.h    how changed member records spread
 *     membership/clock_check.h      whose clock is wrong, and what was refused because of it
 *     membership/clock_vote.h       the cluster's time, for a node whose clock is wrong
 *
 *     overlay/sessions.h            the open sessions
 *     overlay/peer_manager.h        which members to connect to, and when
 *     overlay/seed_list.h           the same for the addresses of the seeds
 *     overlay/strangers.h           whether the node that answers is one of this cluster
 *     overlay/duplicates.h          two running nodes with one name
 *     overlay/neighbours.h          the topology: everybody, or 8 to 12 neighbours
 *     overlay/spanning_tree.h       the sessions over which new data goes at once
 *     overlay/relay.h               data of other nodes: forwarded, announced and served
 *     overlay/detours.h             the way around a missing link in a small mesh
 *     overlay/pull.h                requests for what this node lacks
 *
 *     replication/replication.h     operation logs: batches, ranges, gaps
 *     replication/snapshot.h        the whole live set, for nodes that are too far behind
 *     replication/anti_entropy.h    digests, vectors, readiness
 *     replication/state_digest.h    live sets compared bucket by bucket
 *     replication/log_gc.h          when logs of nodes that are gone are forgotten
 *
 *     records/kinds.h               the kinds of records, and their limits
 *     records/shared_store.h        records that any node may write: the last writer wins
 *     records/node_store.h          records that each node writes about itself
 *     records/own_records.h         when those of this node are sent
 *     records/own_list.h            the workers that this node lists
 *     records/reconciler.h          worker records follow the lists of all nodes
 *     records/records_digest.h      the shared records in the digest that operators compare
 *
 * Three structs hold the state: of the engine, of one peer and of one session. Each begins with
 * what every component may read. The rest is one struct for each component, and only the source
 * file of that component touches it; others call the functions of its header. Private to gossip.
 * One thread.
 */
#ifndef GV_GOSSIP_GOSSIP_INTERNAL_H
#define GV_GOSSIP_GOSSIP_INTERNAL_H

#include "gossip/codec.h"
#include "gossip/events.h"
#include "gossip/limits.h"
#include "gossip/membership/clock_check.h"
#include "gossip/membership/clock_vote.h"
#include "gossip/membership/detector.h"
#include "gossip/membership/dissemination.h"
#include "gossip/membership/link_checks.h"
#include "gossip/membership/member_auth.h"
#include "gossip/membership/members.h"
#include "gossip/membership/round_trip.h"
#include "gossip/membership/suspicion.h"
#include "gossip/overlay/detours.h"
#include "gossip/overlay/duplicates.h"
#include "gossip/overlay/neighbours.h"
#include "gossip/overlay/peer_manager.h"
#include "gossip/overlay/pull.h"
#include "gossip/overlay/relay.h"
#include "gossip/overlay/seed_list.h"
#include "gossip/overlay/sessions.h"
#include "gossip/overlay/spanning_tree.h"
#include "gossip/overlay/strangers.h"
#include "gossip/records/node_store.h"
#include "gossip/records/own_list.h"
#include "gossip/records/own_records.h"
#include "gossip/records/reconciler.h"
#include "gossip/records/records_digest.h"
#include "gossip/records/shared_store.h"
#include "gossip/records/worker_list.h"
#include "gossip/replication/anti_entropy.h"
#include "gossip/replication/log_gc.h"
#include "gossip/replication/replication.h"
#include "gossip/replication/snapshot.h"
#include "gossip/replication/state_digest.h"
#include "gossip/wire.h"
#include "grapevine/base/prng.h"

#define GV_NEVER_MS UINT64_MAX
/* Nodes of 0.7.0 take a peer without these for one of an earlier release. */
#define GV_FEATURES ((uint64_t)MESH__FEATURE__TYPED_RECORDS | MESH__FEATURE__DETOURS)

/* A member, and what this node has to do with it. */
struct gv_peer {
    struct gv_member member;
    uint64_t hash;                   /* of its name */
    uint64_t status_at_ms;           /* since when it has its status */
    struct gv_peer_session *session; /* borrowed: the newest with its present boot, or NULL */

    struct gv_suspicion_peer suspicion;
    struct gv_detector_peer detector;
    struct gv_round_trip_peer round_trip;
    struct gv_link_checks_peer link_checks;
    struct gv_dissemination_peer dissemination;
    struct gv_member_auth_peer member_auth;
    struct gv_clock_check_peer clock_check;
    struct gv_peer_manager_peer manager;
    struct gv_neighbours_peer neighbours;
    struct gv_detours_peer detours;
    struct gv_pull_peer pull;
    struct gv_node_store_peer records; /* overlay/ reads its `sequence` and `round` */
    struct gv_worker_list list;        /* the reconciler's; not known if the member is gone */
};

/* A session with a peer. Its keys are in a struct gv_sealed_session. */
struct gv_peer_session {
    uint64_t id;          /* the shell's number for it */
    struct gv_peer *peer; /* borrowed; outlives the session */
    uint64_t boot_id;     /* of the peer when the session opened */
    uint64_t opened_at_ms;
    uint64_t heard_at_ms; /* last message */
    bool outgoing;
    bool has_state;    /* the peer's State message has come: it may be sent anything now */
    uint64_t features; /* those that both ends have announced */
    bool peer_synced;  /* the peer has the state of the cluster, and can be a donor */

    struct gv_wire_session wire;
    struct gv_link_checks_session link_checks;
    struct gv_dissemination_session dissemination;
    struct gv_neighbours_session neighbours;
    struct gv_spanning_tree_session tree;
    struct gv_relay_session relay;
    struct gv_detours_session detours;
    struct gv_replication_session replication;
    struct gv_snapshot_session snapshot;
    struct gv_clock_reading clock;
    struct gv_anti_entropy_session anti_entropy;
    struct gv_state_digest_session state_digest;
};

struct gv_gossip {
    struct gv_gossip_options options;
    struct gv_gossip_detector detector_options;
    struct gv_gossip_store store;              /* a copy; its owner is borrowed */
    const struct gv_membership_events *events; /* static */
    struct gv_gossip_counters counters;
    struct gv_prng prng;
    uint64_t started_at_ms;
    struct gv_now now;        /* of the present event */
    struct gv_arena unpacked; /* the message that came in */
    struct gv_arena scratch;  /* the message that is being made; reset before each one */
    struct gv_slice received; /* bytes of the message that came in */
    uint64_t received_from;   /* the session that brought it; 0: no message did */

    struct gv_peer *self;      /* borrowed from members: this node */
    struct gv_vector vector;   /* how far the log of every node is applied here */
    struct gv_origin *own_log; /* borrowed from vector: this node's log */
    bool synced;  /* our state equals the cluster's, or we are alone, or waited long enough */
    bool leaving; /* `left` has been announced */
    bool stopped; /* another node has our name, and keeps it */

    bool is_holding;      /* between gv_gossip_hold() and gv_gossip_release() */
    bool holds_something; /* something was published or changed since gv_gossip_hold() */

    struct gv_wire wire;
    struct gv_members members;
    struct gv_detector detector;
    struct gv_link_checks link_checks;
    struct gv_suspicion suspicion;
    struct gv_dissemination dissemination;
    struct gv_clock_check clock_check;
    struct gv_clock_vote clock_vote;
    struct gv_sessions sessions;
    struct gv_peer_manager peer_manager;
    struct gv_seed_list seed_list;
    struct gv_duplicates duplicates;
    struct gv_neighbours neighbours;
    struct gv_spanning_tree tree;
    struct gv_batch_relay relay;
    struct gv_detours detours;
    struct gv_pull pull;
    struct gv_replication replication;
    struct gv_snapshot snapshot;
    struct gv_anti_entropy anti_entropy;
    struct gv_state_digest state_digest;
    struct gv_log_gc log_gc;
    struct gv_shared_store shared;
    struct gv_node_store nodes;
    struct gv_own_records own;
    struct gv_own_list own_list;
    struct gv_reconciler reconciler;
    struct gv_records_digest records_digest;
};

/* Asked in loops over thousands of members, and therefore inline. */

/** Members are numbered by name, from 0 to gv_members_count() - 1, until one comes or goes. */
static inline uint32_t gv_members_count(const struct gv_gossip *gossip)
{
    return gossip->members.count;
}

static inline struct gv_peer *gv_members_at(const struct gv_gossip *gossip, uint32_t i)
{
    return gossip->members.list[i];
}

/** The member of that name, or NULL. */
static inline struct gv_peer *gv_members_find(const struct gv_gossip *gossip, const char *name)
{
    return gv_map_find(&gossip->members.by_name, gv_slice_text(name));
}

/** Sessions are numbered by age, until one is closed. */
static inline uint32_t gv_sessions_count(const struct gv_gossip *gossip)
{
    return gossip->sessions.count;
}

static inline struct gv_peer_session *gv_sessions_at(const struct gv_gossip *gossip, uint32_t i)
{
    return gossip->sessions.list[i];
}

/** Are there too many members for a session between every two of them? */
static inline bool gv_neighbours_is_relaying(const struct gv_gossip *gossip)
{
    return gossip->neighbours.is_relaying;
}

/** Does the topology ask for a session with this member? */
static inline bool gv_neighbours_wants_session(const struct gv_gossip *gossip,
                                               const struct gv_peer *peer)
{
    return !gossip->neighbours.is_relaying || peer->neighbours.is_neighbour;
}

#endif
