/*
 * world.h - a simulated cluster: the product's gossip engine and tries for each node, and a network
 * that can fail, in one process and in virtual time. One seed gives one run, byte for byte.
 *
 * Used by vinesim (random faults, then invariants are checked), by the scenario tests, and by
 * tools/replay/lab (routing over a real mesh).
 *
 *     struct world *world = world_new(&(struct world_options){.node_count = 3, .seed = 1});
 *     world_start_all(world);
 *     world_run(world, 2000);
 *     world_publish(world, 0, 1, 8);
 *     world_free(world);
 *
 * The sources are in world/. One thread.
 */
#ifndef VINESIM_WORLD_H
#define VINESIM_WORLD_H

#include "world/message.h"
#include "world/queue.h"

#include "grapevine/base/hist.h"
#include "grapevine/base/prng.h"
#include "grapevine/gossip/records.h"
#include "grapevine/routing/trie_set/tries.h"

#include <stdio.h>

#define WORLD_NODES_MAX   1000
#define WORLD_SMALL       64 /* up to this many nodes, every node has all others as seeds */
#define WORLD_WORKERS     8  /* without a workload */
#define WORLD_WORKERS_MAX 2048
#define WORLD_TRACE_LINES 240
#define WORLD_LINE_BYTES  160

/* A user of the simulation that brings its own workers and limits (tools/replay/lab). Worker i is
 * "http://w<i>:8000". */
struct world_workload {
    void *owner;           /* borrowed */
    uint32_t worker_count; /* at most WORLD_WORKERS_MAX */
    struct gv_tries_limits limits;
    /* Node `node` received a load record of `worker` from node `about`. */
    void (*load_changed)(void *owner, uint32_t node, uint32_t about, uint32_t worker,
                         const Mesh__Load *load);
};

struct world_options {
    uint32_t node_count;
    uint64_t seed;
    double loss;          /* share of datagrams; a lost TCP segment costs WORLD_RESEND_US instead */
    double duplicate;     /* share of datagrams */
    uint32_t delay_us;    /* smallest one-way delay [200] */
    uint32_t jitter_us;   /* mean of the exponential part on top of it [800] */
    bool is_sealed;       /* bytes are encrypted as in the product; `corrupt` needs it */
    double corrupt;       /* share of datagrams, frames and handshakes that get flipped bits */
    bool is_strict;       /* a false death is a violation even after loss or a pause */
    bool knows_few;       /* a node has two seeds, not all nodes */
    bool gets_no_seeds;   /* the user calls gv_gossip_seeds() after each start */
    bool has_named_seeds; /* the seeds are what one name resolves to, not numeric ones */
    uint32_t worker_blocks;                /* capacity of a worker in a trie [1,000,000] */
    const struct world_workload *workload; /* borrowed; NULL: none */
    FILE *trace; /* receives every trace line; NULL: only the last lines are kept */
    struct gv_gossip_options engine; /* limits to override; the identity is filled in */
};

struct gv_queues;
struct sealing;
struct records;
struct lists;
struct world_route;

/* One end of a connection, with the messages that are on their way to it. */
struct world_pipe {
    struct world_message *head, *tail; /* in order of arrival */
    uint64_t last_at_us;               /* arrival of the newest */
    uint64_t poll_at_us;               /* when a blocked direction is checked again */
    uint64_t busy_until_us;            /* this end's outgoing link is free again */
    uint32_t node;                     /* whose end it is */
    uint32_t generation;               /* and the start of that node that opened it */
    size_t queued;                     /* bytes, as last reported to the node's gossip engine */
    bool open;
};

struct world_connection {
    struct world_pipe end[2]; /* 0 connected, 1 accepted */
};

/* What a node has sent since the beginning: plain bytes, messages of sessions, and datagrams. */
struct world_traffic {
    uint64_t bytes, messages, packets;
};

struct world_node {
    struct world *world;
    char name[GV_NODE_NAME_MAX];
    struct gv_addr addr;
    struct gv_gossip *engine;           /* owned; NULL: down */
    struct gv_tries *tries;             /* owned; NULL: down */
    const struct world_node *sole_peer; /* borrowed; see world_confine(); NULL: any */
    struct gv_queues *queues; /* borrowed, set by the user; they get notices; may be NULL */
    uint64_t boot_id, incarnation;
    uint64_t tick_at_us; /* time of the tick that is in the queue */
    uint64_t paused_until_us;
    uint64_t disturbed_at_us; /* last pause, partition, crash or restart; 0: never */
    uint64_t published;       /* operations since its start */
    uint64_t started_at_us, ready_at_us;
    struct world_traffic sent;
    uint32_t generation;  /* grows with each start; events of earlier generations are dropped */
    int32_t skew_ms;      /* of the wall clock */
    int32_t true_skew_ms; /* without the clock fault */
    uint32_t keys;        /* identities used so far: one more for each lost state directory */
    uint64_t bytes_per_s; /* limit of each of its sessions; 0: none */
    bool draining;
    bool is_behind_nat;                          /* see world/paths.h */
    bool is_stranger;                            /* see world_start_stranger() */
    enum gv_member_status sees[WORLD_NODES_MAX]; /* its view of the others */
    uint64_t sees_at_us[WORLD_NODES_MAX];
    uint64_t sees_incarnation[WORLD_NODES_MAX];
    uint64_t sees_boot[WORLD_NODES_MAX];     /* boot id */
    uint8_t sees_key[WORLD_NODES_MAX];       /* first byte of the identity */
    uint32_t load_sum[WORLD_NODES_MAX];      /* requests in flight that each other node reports */
    struct gv_gossip_counters past_counters; /* of earlier generations */
};

/* When an operation was published and applied; found by its last fingerprint. */
struct world_operation {
    uint64_t fingerprint;
    uint64_t at_us;
    uint32_t seen; /* nodes that have applied it */
    uint64_t seen_all_at_us;
};

struct world {
    struct world_options options;
    struct sealing *sealing; /* owned; NULL: bytes travel in plain text */
    struct records *records; /* owned; NULL: records are not checked */
    struct lists *lists;     /* owned; NULL: nodes list no workers */
    struct gv_prng prng;
    uint64_t now_us;
    struct queue queue;
    struct message_pool message_pool;
    /* Slot `node_count` is for a duplicate node, and the next one for a stranger. */
    struct world_node nodes[WORLD_NODES_MAX + 2];
    struct world_connection *connections; /* owned */
    size_t connection_count, connection_capacity;
    uint8_t blocked[WORLD_NODES_MAX + 1][WORLD_NODES_MAX + 1]; /* from, to */
    struct world_route *routes;         /* owned, of world/paths.c; NULL: no path has a fault */
    struct world_operation *operations; /* owned; open addressing by fingerprint */
    size_t operation_count, operation_capacity;
    struct gv_hist visible_us; /* from publishing until the last running node has applied it */
    uint64_t hash;             /* of everything that happened: equal for two runs of a seed */
    uint32_t up_count;         /* nodes that run */
    uint64_t false_deaths;     /* a running, undisturbed node was declared dead */
    bool clocks_were_wrong;    /* then stamps may be refused */
    bool links_were_slow;      /* then a snapshot may be cut short */
    uint64_t refused_stamps;   /* operations too far ahead of a node's clock */
    uint32_t twin_of;          /* the node that slot `node_count` duplicates, while that is up */
    uint64_t queue_peak_bytes; /* the most that waited for one session's link */
    uint64_t session_bytes, packet_bytes, session_messages, packets;
    uint64_t state_requests; /* for all records of a node */
    char lines[WORLD_TRACE_LINES][WORLD_LINE_BYTES];
    uint64_t line_count;
    char wrong[WORLD_LINE_BYTES]; /* the first invariant that was violated; "": none */
};

#define WORLD_TRIES_BYTES ((size_t)256 << 20) /* limit of a node's tries */
#define WORLD_QUEUE_BYTES                                                                          \
    ((size_t)9 << 20)          /* of a session: twice the engine's cap, and a frame                \
                                */
#define WORLD_SETTLED_MS 14000 /* after this everything may be evicted, whatever the clock skew */
#define WORLD_AHEAD_MS   60000 /* stamps further ahead are refused */
#define WORLD_RESEND_US  20000 /* a lost segment is sent again after about this */

/* Bytes on the wire besides the plain ones. Datagram: IP, UDP, nonce, tag and key id. Session
 * message: IP, TCP, frame header and tag; an upper bound, since TCP joins small messages. */
#define WORLD_PACKET_OVERHEAD_BYTES  (28 + 66)
#define WORLD_MESSAGE_OVERHEAD_BYTES (52 + 22)

/** Make a cluster whose nodes are not started yet. NULL: out of memory, or too many nodes. */
struct world *world_new(const struct world_options *options);
void world_free(struct world *world);

/** Start node `i`; no effect while it runs. After a crash it starts with empty state. */
void world_start(struct world *world, uint32_t i);
void world_start_all(struct world *world);

/** Let virtual time pass: for some milliseconds, or until a given time. */
void world_run(struct world *world, uint64_t ms);
void world_run_until(struct world *world, uint64_t at_us);

/* ---- faults: node_faults.c, stranger.c and network.c; world/paths.h has more ---- */

/** Kill the process of node `i`: its sessions are reset. */
void world_kill(struct world *world, uint32_t i);
/** The host of node `i` disappears: its peers receive neither an end nor a reset. */
void world_vanish(struct world *world, uint32_t i);
/** Node `i` leaves the cluster in order, then stops. */
void world_leave(struct world *world, uint32_t i);
/** Start a second process with the name, key and state directory of node `i`, at another address,
 * in slot `node_count`. The protocol must stop one of the two, and never one that is ready for one
 * that has started later. False: one runs already, or node `i` is down. */
bool world_start_twin(struct world *world, uint32_t i);
/** A node of another cluster, with the name of node `namesake`, gets the address of node `i`. No
 * node may admit it. It stays until node `i` starts, and for less than two minutes. Needs
 * `has_named_seeds`. False: there is one already, or node `i` runs. */
bool world_start_stranger(struct world *world, uint32_t i, uint32_t namesake);
bool world_has_stranger(const struct world *world);
/** How many processes with the name of node `i` run; `*slot` (may be NULL) is one of them. */
uint32_t world_holders(const struct world *world, uint32_t i, uint32_t *slot);
/** Node `i` loses its state directory: its key and its incarnation. False: it is running. */
bool world_lose_disk(struct world *world, uint32_t i);
/** Set the wall clock of node `i` wrong by so much; 0: right again. */
void world_set_clock(struct world *world, uint32_t i, int32_t wrong_by_ms);
/** The product's check of once a second: when a clock that was wrong is right again, the stamps of
 * the node's tries are lowered. */
void world_look_at_clock(struct world *world, uint32_t i);
/** Limit the sessions of node `i` to this rate, in both directions; 0: no limit. */
void world_set_rate(struct world *world, uint32_t i, uint64_t bytes_per_s);
/** Number of slots in `nodes` that may be in use: `node_count`, and one for a duplicate. */
uint32_t world_slots(const struct world *world);
/** Node `i` executes nothing for `ms`; what arrives is kept by its kernel. */
void world_pause(struct world *world, uint32_t i, uint64_t ms);
/** Reset every session between the two nodes; messages on their way are lost. */
void world_cut(struct world *world, uint32_t a, uint32_t b);
/** From here on, node `i` has sessions only with `peer`. Its datagrams still reach all nodes. */
void world_confine(struct world *world, uint32_t i, uint32_t peer);
/** Drop (datagrams) or hold back (connections) everything from `a` to `b`, or stop doing so. */
void world_block(struct world *world, uint32_t a, uint32_t b, bool blocked);
/** A block counts as a cause for a death for ten seconds: start those anew for all that last. */
void world_renew_blocks(struct world *world);
/** Unblock all directions. */
void world_heal(struct world *world);

/* ---- what nodes do: node_actions.c ---- */

/** Node `i` sends `worker` a new prompt of `count` blocks and publishes that. Returns the last
 * fingerprint; 0: the node is down or paused, or the tries refused it. */
uint64_t world_publish(struct world *world, uint32_t i, uint32_t worker, uint32_t count);
/** Publish an operation that node `i`, which is up, has applied to its own tries. */
void world_publish_operation(struct world *world, uint32_t i, const struct gv_operation *operation);
/** Node `i` sends `worker` one of 16 recurring prompts: the operation is an insert of the unknown
 * part, or a touch. Returns the last fingerprint; 0: nothing was published. */
uint64_t world_publish_repeated(struct world *world, uint32_t i, uint32_t worker, uint32_t prompt);
/** Insert a new prompt into the tries of node `i` without publishing it: the fault that the checks
 * must find. Returns its first fingerprint. */
uint64_t world_slip(struct world *world, uint32_t i, uint32_t worker, uint32_t count);
/** Node `i` removes all entries of `worker` and publishes that. */
void world_forget(struct world *world, uint32_t i, uint32_t worker);
/** Evict in the tries of node `i` as the product does, and publish the new watermarks. */
void world_sweep(struct world *world, uint32_t i);
/** Node `i` reports `count` requests in flight at `worker`. */
void world_set_load(struct world *world, uint32_t i, uint32_t worker, uint32_t count);
/** The product's tick of `nodes[i].queues`, which sends their notices. true: a key has a queue. No
 * effect while the node is down or paused. */
bool world_tick_queues(struct world *world, uint32_t i);
/** "http://w3:8000" for worker 3. Static. */
const char *world_worker_url(uint32_t worker);

struct gv_now world_now(const struct world *world, uint32_t i);
bool world_is_up(const struct world *world, uint32_t i);
/** Carry out the effects that the gossip engine of node `i` asks for. Needed after any direct call
 * of that engine. */
void world_settle(struct world *world, uint32_t i);
/** The digest of the live entries in the tries of node `i`. */
void world_live_digest(const struct world *world, uint32_t i, uint8_t digest[16]);
/** Do all running nodes have equal logs, equal live entries and a right view of the members? */
bool world_agrees(struct world *world);
/** Sums of a node's counters since the beginning, over its restarts. */
struct gv_gossip_counters world_counters(const struct world *world, uint32_t i);
/** Add a line to the trace. */
void world_note(struct world *world, const char *format, ...) GV_PRINTF(2, 3);
/** Report a violated invariant. Only the first one is kept. */
void world_fail(struct world *world, const char *format, ...) GV_PRINTF(2, 3);

/* ---- invariants once the faults are over: check.c ----
 *
 * Each check calls world_fail() when it returns false. Further invariants are checked while the
 * simulation runs: no death without a cause, no falling incarnation, no session queue over its cap,
 * no hostile packet accepted, no stranger admitted, and no running node stopped by a copy. */

/** All nodes agree within `within_ms`. */
bool world_check_converges(struct world *world, uint64_t within_ms, uint64_t *took_ms);
/** No entry exists at or below the watermark of its worker. */
bool world_check_no_resurrection(struct world *world);
/** Operations are idempotent: applying those of one node to another again changes nothing. */
bool world_check_replay(struct world *world);
/** Every node has applied exactly what every running node has published. */
bool world_check_no_gap(struct world *world);
/** All nodes have the same watermarks. */
bool world_check_watermarks(struct world *world);
/** No trie, worker's share or session queue exceeds its limit. Valid when all nodes have swept, at
 * least WORLD_SETTLED_MS after the last insert. */
bool world_check_caps(struct world *world);
/** No node has ever refused a record, or counted a malformed message without a cause. Within
 * `within_ms` a time begins in which none does so, or repairs or requests anything. */
bool world_check_quiet(struct world *world, uint64_t within_ms);

#endif
