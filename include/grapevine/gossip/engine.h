/*
 * engine.h - one node's part of the mesh, as a pure state machine: step(event, now) -> effects.
 *
 * There is no socket, clock, random number or encryption inside. The shell (src/mesh) hands in
 * events and carries out the effects. The simulator (tools/vinesim) does the same for a whole
 * cluster in virtual time. The engine calls out only through the store that is handed down at its
 * start: the node's tries and records.
 *
 * A session is a reliable, ordered, authenticated channel for messages (a TCP connection in the
 * shell). A packet is unreliable (a UDP datagram). Both carry encoded protobuf messages
 * (proto/, docs/internals/protocol.md). records.h has the calls for records.
 *
 * Thread: all calls for one engine come from one thread.
 */
#ifndef GV_GOSSIP_ENGINE_H
#define GV_GOSSIP_ENGINE_H

#include "grapevine/base/addr.h"
#include "grapevine/base/err.h"
#include "grapevine/base/marks.h"
#include "grapevine/base/slice.h"

/* Limit of clusters, in bytes with NUL: The name of a node. Beyond: The node does not start. */
#define GV_NODE_NAME_MAX 64
/* Limit of clusters, in bytes with NUL: The id of a cluster. Beyond: The node does not start. */
#define GV_MESH_ID_MAX       64
#define GV_GOSSIP_PACKET_MAX 1200         /* plain bytes of a datagram: under 1,400 when sealed */
#define GV_GOSSIP_FRAME_MAX  (256 * 1024) /* plain bytes of one session message */

#define GV_GOSSIP_IDENTITY_BYTES  32 /* a node's public key */
#define GV_GOSSIP_SIGNATURE_BYTES 64

/* An incarnation, or the version of a record, may be this far ahead of our wall clock. */
#define GV_INCARNATION_AHEAD_MAX_MS (UINT64_C(24) * 3600 * 1000)

struct gv_gossip;
struct gv_shared_record; /* records.h */
struct gv_node_record;

/* ---- what is gossiped ------------------------------------------------------------------------ */

/* A trie operation as it travels: the worker by URL, the trie by its composite key. */
struct gv_gossip_operation {
    uint8_t kind; /* 0 insert, 1 touch, 2 remove, 3 withdraw: as routing/trie_set/operation.h */
    struct gv_slice key;    /* "pool::model" or "*" */
    struct gv_slice worker; /* URL */
    uint32_t stamp;         /* seconds of the hybrid clock, since 2020-01-01 */
    uint32_t reason;        /* remove only */
    uint32_t depth;         /* of fingerprints[0], in blocks */
    uint64_t parent;        /* insert only: the fingerprint before fingerprints[0] */
    const uint64_t *fingerprints;
    uint32_t count;                   /* of fingerprints */
    uint32_t withdrawn, former_stamp; /* withdraw only */
    struct gv_marks marks;            /* insert and touch only */
};

/* A part of the live entries: of one key or of all, some of the 256 buckets of each. The bucket of
 * an entry is the same on every node. */
#define GV_GOSSIP_BUCKETS 256
struct gv_gossip_part {
    struct gv_slice key; /* empty: all keys */
    uint64_t buckets[GV_GOSSIP_BUCKETS / 64];
};

/* The limits of settings, which are shared records. */
#define GV_SETTING_NAME_MAX  64 /* bytes with NUL, as the next one */
#define GV_SETTING_VALUE_MAX 256
#define GV_SETTINGS_MAX      64

enum gv_member_status {
    GV_MEMBER_ALIVE = 0,
    GV_MEMBER_SUSPECT,
    GV_MEMBER_DEAD,
    GV_MEMBER_LEFT,
    GV_MEMBER_STATUS_COUNT
};

/** "alive", "suspect", "dead", "left". */
const char *gv_member_status_name(enum gv_member_status status);

enum gv_link_check {
    GV_LINK_TCP = 0,
    GV_LINK_UDP,
    GV_LINK_LARGE, /* messages over TCP that fill a packet */
    GV_LINK_CHECK_COUNT
};

enum gv_link_result {
    GV_LINK_UNKNOWN = 0, /* not found out yet, or the topology has no such link */
    GV_LINK_OK,
    GV_LINK_FAILING
};

/* What passes between this node and a member, in both directions. */
struct gv_link_health {
    enum gv_link_result results[GV_LINK_CHECK_COUNT];
};

static inline bool gv_link_is_failing(const struct gv_link_health *health)
{
    return health->results[GV_LINK_TCP] == GV_LINK_FAILING ||
           health->results[GV_LINK_UDP] == GV_LINK_FAILING ||
           health->results[GV_LINK_LARGE] == GV_LINK_FAILING;
}

struct gv_member {
    char name[GV_NODE_NAME_MAX];
    uint64_t boot_id; /* random for each start */
    uint64_t incarnation;
    enum gv_member_status status;
    struct gv_addr gossip_addr; /* TCP and UDP, as advertised */
    char http_url[128]; /* where its API answers, e.g. "http://10.0.0.1:30000"; "" unknown */
    char version[24];   /* of the software */
    bool ready;         /* it says that it takes requests */
    bool is_forgotten;  /* it is dead or has left, and the record is only kept as a tombstone */
    uint8_t identity[GV_GOSSIP_IDENTITY_BYTES];   /* zeros: the mesh runs without signatures */
    uint8_t signature[GV_GOSSIP_SIGNATURE_BYTES]; /* by the member, over its own record */

    /* Not part of the record, but known here: */
    bool connected;           /* a session with it is open */
    uint32_t rtt_us;          /* 0 unknown */
    uint64_t last_contact_ms; /* engine time; 0 never */
    uint64_t applied;         /* operations of its log that are applied here */
    uint64_t refused;         /* of these, refused for their stamp and not repaired yet */
    int64_t clock_offset_ms;  /* its system clock minus ours, when knows_clock */
    bool knows_clock;
    struct gv_link_health link;
};

/* ---- the store: handed down at the start, called back by the engine ----------------------------
 */

struct gv_gossip_store {
    void *owner; /* borrowed; first argument of each function */

    /** Apply an operation of another node, or refuse it, at once. Slices are borrowed for the call.
     */
    void (*apply)(void *owner, const struct gv_gossip_operation *operation);

    /** A shared record has changed, by whichever node; and a record of another node. They are
     * borrowed for the call, and may be of an unknown kind. Both functions may be NULL. */
    void (*shared_changed)(void *owner, const struct gv_shared_record *record);
    void (*node_changed)(void *owner, const char *node, const struct gv_node_record *record);

    /** A member is new, or its status, readiness or session has changed. */
    void (*member_changed)(void *owner, const struct gv_member *member);

    /** A peer has told of a running node that is older than GV_OLDEST_PEER, which is not taken as a
     * member. It is called each time that happens, and may be NULL. */
    void (*member_refused)(void *owner, const struct gv_member *member);

    /**
     * Snapshot: get the next operation at `*cursor` (opaque; all zero to begin) whose stamp is at
     * least `since_stamp` and which is in `part` (NULL: all). Returns false at the end. Slices are
     * valid until the next call.
     */
    bool (*snapshot_next)(void *owner, uint8_t cursor[32], const struct gv_gossip_part *part,
                          uint32_t since_stamp, struct gv_gossip_operation *operation);

    /** 16 bytes that are equal on two nodes exactly when their live sets are. May be expensive. */
    void (*deep_digest)(void *owner, uint8_t digest[16]);

    /**
     * These two may be NULL; then live sets that differ are not repaired.
     * key_at: the key of trie `number` (0, 1, ...), valid until the next call; false beyond the
     * last. key_sums: a sum over the entries of each bucket of a key; false, and zeros, for an
     * unknown key.
     */
    bool (*key_at)(void *owner, uint32_t number, struct gv_slice *key);
    bool (*key_sums)(void *owner, struct gv_slice key, uint64_t sums[GV_GOSSIP_BUCKETS]);
};

/* ---- effects: what the shell must do; taken after every call ------------------------------------
 */

enum gv_effect_kind {
    GV_EFFECT_SEND = 0, /* session, bytes: send a message */
    GV_EFFECT_PACKET,   /* addr, bytes: send a datagram; node and boot_id name the receiver */
    GV_EFFECT_CONNECT,  /* addr: open a session; answered by gv_gossip_opened() or _closed() */
    GV_EFFECT_CLOSE,    /* session, reason: close it */
    GV_EFFECT_READY,    /* this node has the state of the cluster, and may take requests */
    GV_EFFECT_CONFLICT, /* the node at addr has our name and keeps it: stop with an error */
    GV_EFFECT_LOG       /* reason (name of the event), node (whom it is about), level: log it */
};

struct gv_effect {
    enum gv_effect_kind kind;
    uint64_t session;
    struct gv_addr addr;
    char node[GV_NODE_NAME_MAX];
    uint64_t boot_id;
    struct gv_slice bytes; /* owned by the engine until the next call into it */
    const char *reason;    /* static */
    uint8_t level;         /* enum gv_log_level */
    bool is_copy;          /* of a conflict: the other node also has our key */
};

/* ---- the signer: signs for this node and verifies the signatures of others ----------------------
 *
 * A member's record (name, boot id, incarnation, address, URL, version, readiness, and whether it
 * has left) is accepted only with that member's signature. Other nodes can suspect it or declare it
 * dead, but they cannot move it or make it leave.
 *
 * A name belongs to the key that it was first seen with. Another key gets it when the holder has
 * left, has been dead for a second, or when the new key answers at the holder's own address.
 * Anything else is refused and counted (`forged`). A name is free again when its member is
 * forgotten.
 */

struct gv_gossip_signer {
    void *owner; /* borrowed; first argument of each function */
    uint8_t identity[GV_GOSSIP_IDENTITY_BYTES];

    /** Sign for this node. NULL: nothing is signed or verified (a node without a mesh). */
    void (*sign)(void *owner, struct gv_slice text, uint8_t signature[GV_GOSSIP_SIGNATURE_BYTES]);
    /** Did the holder of `identity` sign `text`? */
    bool (*verify)(void *owner, const uint8_t identity[GV_GOSSIP_IDENTITY_BYTES],
                   struct gv_slice text, const uint8_t signature[GV_GOSSIP_SIGNATURE_BYTES]);
};

/* ---- parameters of the failure detector ---------------------------------------------------------
 *
 * All nodes of a cluster should use the same. The default is what is measured and documented; other
 * sets exist so that the simulator can compare them under the same faults.
 */

struct gv_gossip_detector {
    uint32_t probe_interval_ms;
    uint32_t probe_timeout_ms; /* at least; longer when two round trips take longer */
    uint32_t suspicion_ms;     /* from suspicion to death, only when the process is gone */
    uint32_t silence_ms;       /* otherwise: from the first unanswered probe to death */
    uint32_t grows_from;       /* members; beyond, both grow with the logarithm of their number */
    uint32_t helpers;          /* nodes that are asked for an indirect probe; at most 8 */
    uint32_t random_every;     /* every so many intervals a random member is probed, too */
    uint32_t confirmations; /* accusers besides the first that end the patience; 0: no patience */
    double patience;        /* factor on the timeouts with one accuser; 1 with enough of them */
    uint32_t health_max;    /* limit of the local health score; 0: it is not used */
    bool asks_successor;    /* probe the next member by name in every interval */
    bool asks_by_session;   /* repeat an unanswered probe over the session */
    bool heeds_resets;      /* a session that the kernel reset is a reason to suspect the peer */
    bool counts_silence;    /* silence_ms counts from the failed probe, not from the suspicion */
    bool tells_opinion;     /* every packet tells its receiver how the sender sees it */
    bool mutes;             /* after a stall or a clock jump, suspect nobody for 1 s */
    bool confirms_mass_failures; /* when over a quarter is suspect, death needs a failed TCP, too */
    bool checks_deaths; /* a reported death is only a suspicion while our session is open */
};

extern const struct gv_gossip_detector gv_gossip_detector_default;

/* ---- set-up ------------------------------------------------------------------------------------
 */

/* The seeds in a node's options, as they are written there. They tell clusters apart. */
/* Limit of clusters: Seeds that two nodes compare to tell whether they are of one cluster. Beyond:
 * Nodes with the same seeds compare the same ones. */
#define GV_SEED_IDS_MAX 32
struct gv_seed_ids {
    uint64_t ids[GV_SEED_IDS_MAX];
    uint32_t count;
};

/** Add a seed. `is_name`: what it leads to changes, unlike with an address. */
void gv_seed_ids_add(struct gv_seed_ids *ids, struct gv_slice text, bool is_name);

struct gv_gossip_options {
    char node[GV_NODE_NAME_MAX];
    char cluster_id[GV_MESH_ID_MAX];
    uint64_t boot_id;
    uint64_t incarnation;       /* max(persisted + 1, wall ms) */
    uint32_t block_bytes;       /* must be the same in the whole cluster */
    uint64_t fingerprint;       /* identifies the seed of fingerprints: the same; 0: none */
    struct gv_addr gossip_addr; /* as advertised */
    char http_url[128];
    char version[24];
    uint64_t seed; /* of the engine's own random numbers */
    struct gv_gossip_signer signer;
    struct gv_seed_ids seed_ids;
    bool expects_seeds; /* gv_gossip_seeds() will be called: the node is not alone before */
    const struct gv_gossip_detector *detector; /* copied; NULL: gv_gossip_detector_default */

    /* Intervals and limits. 0 means the default in brackets. */
    uint32_t batch_interval_ms;  /* [5] */
    uint32_t batch_bytes;        /* [16 KiB] */
    uint32_t digest_interval_ms; /* [1000] */
    uint32_t load_interval_ms;   /* [50] between changes of node records; less with few sessions */
    uint32_t reconnect_ms;       /* [2000] between attempts to connect to a member */
    uint32_t sync_timeout_ms;    /* [5000] the node is ready after this at the latest */
    uint32_t log_operations;     /* [65536] own operations that are kept for peers that lag */
    size_t log_bytes;            /* [8 MiB] the same in bytes */
    size_t batch_cache_bytes;    /* [8 MiB] of other nodes' batches, kept for peers */
    uint32_t log_keep_ms;        /* [600000] both; a peer that lags longer takes a snapshot */
    size_t session_queue_bytes;  /* [4 MiB] of one session; beyond it, ranges or a snapshot */
    uint32_t member_max;         /* [2048] */
    size_t node_records_bytes;   /* [512 MiB] the records of all other nodes together */
    uint32_t forget_after_s;     /* [86400] for members that are dead or have left */
};

/**
 * Create an engine. `options` and `store` are copied; the store's owner is borrowed.
 *
 * Errors: GV_EINVAL  the node has no name.
 *         GV_ENOMEM
 */
GV_MUST_USE enum gv_err gv_gossip_new(const struct gv_gossip_options *options,
                                      const struct gv_gossip_store *store, uint64_t now_ms,
                                      struct gv_gossip **gossip);
void gv_gossip_free(struct gv_gossip *gossip);

/* ---- events ------------------------------------------------------------------------------------
 */

/* Comes in with every event. */
struct gv_now {
    uint64_t now_ms;  /* monotonic: the engine's time */
    uint64_t wall_ms; /* Unix time */
};

/*
 * What a peer says about itself when a session opens. The shell has authenticated it, and has
 * checked that cluster id, block size, seed and protocol agree.
 */
struct gv_gossip_hello {
    char node[GV_NODE_NAME_MAX];
    char cluster_id[GV_MESH_ID_MAX];
    uint64_t boot_id;
    uint64_t incarnation;
    uint32_t block_bytes;
    uint64_t fingerprint;
    uint32_t protocol_min, protocol_max;
    uint64_t features;
    struct gv_addr gossip_addr;
    char http_url[128];
    char version[24];
    struct gv_seed_ids seed_ids;
    uint64_t started_ms; /* its first incarnation since it started */
    uint64_t wall_ms;    /* 0: not told */
    uint64_t uptime_ms;
    bool synced, ready, left;
    /* These make the peer's own record complete. The shell has checked that the peer has this key.
     */
    uint8_t identity[GV_GOSSIP_IDENTITY_BYTES];
    uint8_t signature[GV_GOSSIP_SIGNATURE_BYTES];
    /* Never on the wire. The shell sets it for an outgoing session to the address of the
     * GV_EFFECT_CONNECT, so that the engine knows which attempt succeeded. */
    struct gv_addr dialed;
};

/* The oldest release that a node forms a cluster with. */
#define GV_OLDEST_PEER "0.7.0"

/** Is this the HELLO of a node that is older than GV_OLDEST_PEER? The shell must refuse it. */
bool gv_gossip_hello_is_too_old(const struct gv_gossip_hello *hello);

/** Fill in the HELLO of this node. */
void gv_gossip_hello(const struct gv_gossip *gossip, struct gv_gossip_hello *hello);

/** Encode and decode a HELLO. Errors: GV_EPROTO malformed, or over a limit; GV_ETOOBIG. */
GV_MUST_USE enum gv_err gv_gossip_hello_encode(const struct gv_gossip_hello *hello, uint8_t *into,
                                               size_t room, size_t *len);
GV_MUST_USE enum gv_err gv_gossip_hello_decode(struct gv_slice bytes,
                                               struct gv_gossip_hello *hello);

/** Time has passed. To be called at gv_gossip_wake_at(), or earlier. */
void gv_gossip_tick(struct gv_gossip *gossip, struct gv_now now);

/** When the next tick is due, in engine time. It changes with every event. */
uint64_t gv_gossip_wake_at(const struct gv_gossip *gossip);

/* Limit of clusters: Addresses of seeds. Beyond: Further ones are not dialed. */
#define GV_GOSSIP_SEEDS_MAX 256

/* How far an address can be trusted to lead to this node's cluster. */
enum gv_seed_source {
    GV_SEED_GIVEN = 0, /* by the operator, or by discovery, which is up to date */
    GV_SEED_RESOLVED,  /* by DNS, which may be stale */
    GV_SEED_REMEMBERED /* a member had it, or a name resolved to it, at an earlier time */
};

struct gv_gossip_seed {
    struct gv_addr addr;
    enum gv_seed_source source;
    /* Who was at a remembered address; "" and zeros if that is unknown. */
    char node[GV_NODE_NAME_MAX];
    uint8_t identity[GV_GOSSIP_IDENTITY_BYTES];
};

/** The addresses that the seeds lead to now, each once. They replace the last list. */
void gv_gossip_seeds(struct gv_gossip *gossip, const struct gv_gossip_seed *given, size_t count,
                     struct gv_now now);

/** Does it know no other member, although it has or expects seeds other than itself? */
bool gv_gossip_is_alone(const struct gv_gossip *gossip);

enum gv_screening {
    GV_SCREENING_ADMIT = 0, /* go on with the handshake */
    GV_SCREENING_STRANGER,  /* refuse it: it is of another cluster */
    GV_SCREENING_NEEDLESS   /* hang up: it is this node, or connected already */
};

/** A node has answered at `hello->dialed`, and the handshake is not confirmed yet. Unless it is
 * admitted the attempt has ended, and gv_gossip_closed() is not called for it. */
enum gv_screening gv_gossip_screen(struct gv_gossip *gossip, const struct gv_gossip_hello *hello,
                                   struct gv_now now);

/** A session is open. `session`: a number that the shell never uses again. `outgoing`: we
 * connected. */
void gv_gossip_opened(struct gv_gossip *gossip, uint64_t session, bool outgoing,
                      const struct gv_gossip_hello *peer, struct gv_now now);

/** A session is gone (`reset`: the kernel reset it), or, with session 0, no session could be opened
 * to `addr`. */
void gv_gossip_closed(struct gv_gossip *gossip, uint64_t session, const struct gv_addr *addr,
                      bool reset, struct gv_now now);

/**
 * A session brought one message.
 *
 * Errors: GV_EPROTO  it is malformed, and has been counted. The shell must close the session.
 */
GV_MUST_USE enum gv_err gv_gossip_message(struct gv_gossip *gossip, uint64_t session,
                                          struct gv_slice bytes, struct gv_now now);

/** The shell's queue for a session has changed to `bytes` that the kernel has not taken yet. When
 * it has become shorter, more may be due: ask gv_gossip_wake_at() again. */
void gv_gossip_queued(struct gv_gossip *gossip, uint64_t session, size_t bytes);

/** An authenticated datagram came from the node `sender`. A malformed one is counted and ignored.
 */
void gv_gossip_packet(struct gv_gossip *gossip, const struct gv_addr *from, const char *sender,
                      struct gv_slice bytes, struct gv_now now);

/**
 * Collect what gv_gossip_publish() and gv_gossip_put_own() are given from here on, until
 * gv_gossip_release(): it then leaves in one batch and one message of records. Any other event in
 * between may send it earlier.
 */
void gv_gossip_hold(struct gv_gossip *gossip);
/** Send what was collected, as gv_gossip_tick() does. */
void gv_gossip_release(struct gv_gossip *gossip, struct gv_now now);

/** Publish an operation that this node has applied. Errors: GV_EINVAL, GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_gossip_publish(struct gv_gossip *gossip,
                                          const struct gv_gossip_operation *operation,
                                          struct gv_now now);

/** Send the operations that wait for their batch to fill. */
void gv_gossip_flush(struct gv_gossip *gossip, struct gv_now now);

/** Compare live sets with all peers now, and repair what differs. */
void gv_gossip_compare(struct gv_gossip *gossip, struct gv_now now);

/**
 * Take a member that is dead or has left off the lists of all nodes. It is listed again if it comes
 * back.
 *
 * Errors: GV_ENOTFOUND  it is not listed.
 *         GV_EREFUSED   it is alive or suspect.
 */
GV_MUST_USE enum gv_err gv_gossip_forget_member(struct gv_gossip *gossip, const char *name,
                                                struct gv_now now);

/** Tell the other nodes whether this one takes requests. */
void gv_gossip_set_ready(struct gv_gossip *gossip, bool ready, struct gv_now now);

/** Announce that this node leaves, and send what is waiting. The shell may end once it has taken
 * the effects and sent them. */
void gv_gossip_leave(struct gv_gossip *gossip, struct gv_now now);

/* ---- effects ------------------------------------------------------------------------------------
 */

/** Take the next effect, in order; false when there is none. Take all of them after every event. */
bool gv_gossip_next_effect(struct gv_gossip *gossip, struct gv_effect *effect);

/* ---- state --------------------------------------------------------------------------------------
 */

/** Copy the members, with this node and without forgotten ones, sorted by name; returns how many.
 */
uint32_t gv_gossip_members(const struct gv_gossip *gossip, struct gv_member *members,
                           uint32_t room);

/** Is a member suspect or dead, and not yet forgotten? */
bool gv_gossip_has_lost_member(const struct gv_gossip *gossip);

/** How many members are alive or suspect, this node included. */
uint32_t gv_gossip_active(const struct gv_gossip *gossip);

/** 16 bytes that are equal on nodes that have applied the same operations, refused none of them,
 * and have the same records. */
void gv_gossip_digest(struct gv_gossip *gossip, uint8_t digest[16]);

/** Does this node's wall clock agree, within half a minute, with those of at least half of the
 * peers? false also without peers. */
bool gv_gossip_clock_is_right(const struct gv_gossip *gossip);

/** Does this node have the state of the cluster? Also true when it is alone, or when
 * sync_timeout_ms is over. */
bool gv_gossip_is_ready(const struct gv_gossip *gossip);

/* X(name, "what it counts") : counters since the start. */
/* clang-format off */
#define GV_GOSSIP_COUNTER_LIST(X)                                                                  \
    X(operations_published, "operations that this node has published")                             \
    X(operations_applied, "operations of other nodes applied")                                     \
    X(operations_duplicate, "operations that were known already")                                  \
    X(batches_sent, "batches sent")                                                                \
    X(batches_received, "batches received")                                                        \
    X(bytes_sent, "session bytes sent, before encryption")                                         \
    X(bytes_received, "session bytes received, after decryption")                                  \
    X(packets_sent, "datagrams sent")                                                              \
    X(packets_received, "datagrams received")                                                      \
    X(packet_bytes_sent, "datagram bytes sent, before encryption")                                 \
    X(packet_bytes_received, "datagram bytes received, after decryption")                          \
    X(batches_relayed, "batches of other nodes passed on")                                         \
    X(announcements_sent, "announcements of new operations, to peers outside the relay tree")      \
    X(grafts, "changes of the parent in the tree that batches travel along")                       \
    X(ranges_sent, "ranges of operations sent to a peer that lacked them")                         \
    X(ranges_pulled, "missing ranges of operations requested from a relaying node")                \
    X(snapshots_sent, "snapshots that this node has begun to send")                                \
    X(snapshots_received, "snapshots that this node has begun to receive")                         \
    X(repairs, "repairs started after a digest differed")                                          \
    X(comparisons, "comparisons of the cached prefixes with those of a peer")                      \
    X(operations_mended, "operations received from peers whose cached prefixes differed")          \
    X(notices_sent, "notices of queued requests sent")                                            \
    X(notices_late, "notices of queued requests dropped: seconds too late")                       \
    X(probes_sent, "SWIM probes sent")                                                             \
    X(probes_failed, "probes that timed out")                                           \
    X(suspicions, "members suspected of being dead")                                               \
    X(refutations, "times that this node has refuted a suspicion of itself")                       \
    X(deaths, "members declared dead")                                                             \
    X(malformed, "malformed messages")                                                             \
    X(forged, "records refused: not signed by their node, or its name has another key")            \
    X(refused_stamps, "timestamps refused for being too far ahead of this node's clock")           \
    X(sessions_silent, "sessions closed because no whole message came for seconds")                \
    X(records_refused, "members, workers, rules, settings and reports refused, as at a limit")     \
    X(packets_unknown, "datagrams accepted from nodes that are not known as members")              \
    X(queue_overflows, "overflows of a session's send queue; ranges or a snapshot follow")
/* clang-format on */

struct gv_gossip_counters {
#define GV_GOSSIP_COUNTER_FIELD(name, text) uint64_t name;
    GV_GOSSIP_COUNTER_LIST(GV_GOSSIP_COUNTER_FIELD)
#undef GV_GOSSIP_COUNTER_FIELD
};
const struct gv_gossip_counters *gv_gossip_counters(const struct gv_gossip *gossip);

#endif
