/*
 * view.h - the state of the cluster as this node knows it, for the admin API and metrics.
 *
 * Any thread may copy the current view. The mesh thread replaces it after a change (at most every
 * 10 ms) and every 100 ms.
 */
#ifndef GV_MESH_VIEW_H
#define GV_MESH_VIEW_H

#include "grapevine/gossip/engine.h"
#include "grapevine/mesh/mesh.h"

/* X(name, "what it counts"): what mesh/ counts since the start, beside the engine's counters. */
#define GV_MESH_COUNTER_LIST(X)                                                                    \
    X(sessions_opened, "sessions opened and authenticated")                                        \
    X(sessions_closed, "sessions that ended")                                                      \
    X(refused_cluster, "peers refused: another cluster id")                                        \
    X(refused_block, "peers refused: another block size")                                          \
    X(refused_protocol, "peers refused: too old, or no common protocol version")                   \
    X(refused_key, "peers refused: another key, or none")                                          \
    X(refused_clock, "peers refused: the clocks differ by more than a day")                        \
    X(refused_stranger, "peers refused: of another cluster, at an address that a member had")      \
    X(refused_handshake, "peers refused: a handshake that was malformed or took too long")         \
    X(packets_unsealed, "datagrams dropped: not from a member, forged or damaged")                 \
    X(packets_early, "datagrams dropped: from a member that was not known yet")                    \
    X(packets_replayed, "datagrams dropped: seen before")                                          \
    X(packets_unsent, "datagrams the socket had no room for")                                      \
    X(frames_broken, "sessions ended by a malformed message")                                      \
    X(publish_dropped, "operations dropped at a full queue, to be resent from the tries")          \
    X(apply_refused, "operations of other nodes that a limit of this node refused")                \
    X(loads_dropped, "load and health reports of other nodes that could not be stored")            \
    X(numbers_beyond, "numbers in worker records that were out of range, and ignored")             \
    X(state_failed, "writes of the state directory that failed")

struct gv_mesh_counters {
#define GV_MESH_COUNTER_FIELD(name, text) uint64_t name;
    GV_MESH_COUNTER_LIST(GV_MESH_COUNTER_FIELD)
#undef GV_MESH_COUNTER_FIELD
};

/* X(id, name, what it means): states that need an operator's attention. */
#define GV_ALARM_LIST(X)                                                                           \
    X(CLOCKS_DIFFER, "clocks_differ", "the clock of a member is off by half a minute or more")     \
    X(OPERATIONS_MISSING, "operations_missing",                                                    \
      "operations stamped by a wrong clock were refused and not made up for yet")                  \
    X(QUEUE_OVERFLOWED, "queue_overflowed", "a queue of operations overflowed in the last minute") \
    X(LIMIT_REACHED, "limit_reached",                                                              \
      "this node reached a limit in the last minute: of workers, of models, or of reports")        \
    X(RECORDS_FORGED, "records_forged", "records were refused as forged in the last minute")       \
    X(NONSENSE_RECEIVED, "nonsense_received", "a malformed message came in the last minute")       \
    X(PEERS_REFUSED, "peers_refused",                                                              \
      "a peer was refused in the last minute, or a handshake failed; the log says why")            \
    X(DATAGRAMS_DROPPED, "datagrams_dropped",                                                      \
      "unauthenticated, repeated or unsendable datagrams were dropped in the last minute")         \
    X(STATE_UNWRITTEN, "state_unwritten", "the state directory could not be written lately")       \
    X(ALONE, "alone", "the node has seeds, but has joined no other node")                          \
    X(LINK_FAILING, "link_failing",                                                                \
      "TCP, UDP or large messages do not pass to a node that is alive")

enum gv_alarm {
#define GV_ALARM_ID(id, name, text) GV_ALARM_##id,
    GV_ALARM_LIST(GV_ALARM_ID)
#undef GV_ALARM_ID
    GV_ALARM_COUNT
};
const char *gv_alarm_name(enum gv_alarm alarm);
const char *gv_alarm_text(enum gv_alarm alarm);

/* Limit of clusters, in ms: The difference between the clocks of two nodes. Beyond: The alarm
 * `clocks_differ` goes on. */
#define GV_CLOCK_OFF_MS 30000
/** Does the clock of a member differ so much from ours that its operations are, or soon will be,
 * refused? */
bool gv_member_clock_is_off(const struct gv_member *member);

/* A TCP session as it is now. */
struct gv_mesh_session {
    char peer[GV_NODE_NAME_MAX];
    struct gv_addr addr; /* the peer's end */
    bool outgoing;       /* this node opened it */
    bool encrypted;
    uint64_t queued_bytes; /* not yet taken by the kernel */
    uint64_t age_ms;
};

/* Why the last connection with a peer has failed. */
struct gv_link_failure {
    char peer[GV_NODE_NAME_MAX]; /* "": it did not get to tell; not authenticated */
    struct gv_addr addr;         /* the peer's end */
    char text[200];
    const char *advice; /* static; not NULL if the two nodes differ, and so refuse each other */
    uint64_t at_ms;     /* monotonic */
};

struct gv_mesh_view {
    char node[GV_NODE_NAME_MAX];
    char cluster_id[GV_MESH_ID_MAX];
    uint64_t boot_id;
    uint64_t incarnation;
    struct gv_addr bound;      /* unset: the mesh is not enabled */
    struct gv_addr advertised; /* what other nodes connect to */
    bool enabled;              /* the mesh has a socket */
    bool encrypted;            /* there are keys */
    bool synced;               /* the first synchronisation is over, see on_synced in mesh.h */
    bool ready;                /* it announces that it takes requests */
    bool leaving;
    uint8_t digest[16]; /* equal on nodes that applied the same, see gv_gossip_digest() */
    bool alarms[GV_ALARM_COUNT];
    bool clock_is_right; /* it agrees with half of the peers or more, or there are none */
    struct gv_gossip_counters gossip;
    struct gv_mesh_counters mesh;
    uint32_t status_count[GV_MEMBER_STATUS_COUNT]; /* members by status, with this node */
    struct gv_member *members;                     /* owned; sorted by name, with this node */
    uint32_t member_count;
    struct gv_mesh_session *sessions; /* owned; sorted by peer */
    uint32_t session_count;
    struct gv_link_failure *failures; /* owned; of about the last minute */
    uint32_t failure_count;
};

/**
 * Copy the current view; give it back with gv_mesh_view_deinit(). Any thread.
 * Errors: GV_ENOMEM; then `view` needs no deinit.
 */
GV_MUST_USE enum gv_err gv_mesh_view_get(struct gv_mesh *mesh, struct gv_mesh_view *view);
void gv_mesh_view_deinit(struct gv_mesh_view *view);

/**
 * Copy the names of up to `room` live nodes that list the worker, in order; returns how many there
 * are. Any thread.
 */
uint32_t gv_mesh_listers(struct gv_mesh *mesh, const char *url, char (*nodes)[GV_NODE_NAME_MAX],
                         uint32_t room);

/** Do all members route to the data-parallel ranks of workers? */
bool gv_mesh_routes_to_ranks(struct gv_mesh *mesh);

/** The boot id of this node. Cheap; any thread. */
uint64_t gv_mesh_boot_id(const struct gv_mesh *mesh);

/** A boot id as the admin API has it, whose JSON numbers are signed. */
static inline uint64_t gv_mesh_shown_boot_id(uint64_t boot_id)
{
    return boot_id >> 1;
}

/** Is the first synchronisation over? Cheap; any thread. */
bool gv_mesh_is_synced(struct gv_mesh *mesh);

/** A gv_registry_version() whose workers have their estimates of cache and speed. Any thread. */
uint64_t gv_mesh_estimated_version(struct gv_mesh *mesh);

/**
 * Is this node the one that does for `what` (a worker's URL) what only one node needs to do? All
 * nodes that know the same members agree, and when the chosen one dies another takes its place. Any
 * thread.
 */
bool gv_mesh_is_chosen(struct gv_mesh *mesh, struct gv_slice what);

struct gv_mesh_setting {
    char name[GV_SETTING_NAME_MAX];
    char value[GV_SETTING_VALUE_MAX];
    char origin[GV_NODE_NAME_MAX]; /* the node that wrote it */
    uint64_t version_ms;
};

/** The settings of the cluster as this node knows them; returns how many. Any thread. */
uint32_t gv_mesh_settings(struct gv_mesh *mesh, struct gv_mesh_setting settings[GV_SETTINGS_MAX]);

/* The health of a worker, as another node reports it. */
struct gv_mesh_opinion {
    char node[GV_NODE_NAME_MAX];
    char worker[GV_WORKER_URL_MAX];
    enum gv_worker_state state;
    uint64_t since_ms; /* wall clock */
    char reason[96];
};

/**
 * Copy up to `room` opinions of other nodes; returns how many there are, which may be more. Any
 * thread.
 */
uint32_t gv_mesh_opinions(struct gv_mesh *mesh, struct gv_mesh_opinion *opinions, uint32_t room);

/** Is a worker still pending at this node that another node reports as ready? Any thread. */
bool gv_mesh_has_unchecked_worker(struct gv_mesh *mesh);

/** Has this node been given a worker on loopback that is not in the registry yet? It gets there
 * only after the node has joined, however long that takes. Any thread. */
bool gv_mesh_has_loopback_worker_under_way(struct gv_mesh *mesh);

/**
 * A digest that is equal on two nodes exactly when their live tries are equal. Walks all tries, so
 * compute it on request and not on a timer. Any thread. Errors: GV_ENOMEM.
 */
GV_MUST_USE enum gv_err gv_mesh_deep_digest(struct gv_mesh *mesh, uint8_t digest[16]);

#endif
