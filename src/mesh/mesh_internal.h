/*
 * mesh_internal.h - what the files of mesh/ share: struct gv_mesh and the parts it consists of.
 *
 * Each part is a struct whose fields only the file of its name changes:
 *
 *     mesh.c             opens and closes the gossip engine and the parts, and gives them ticks
 *     effects.c          carries out what the engine asks for, and arms its timer
 *     announcement.c     what this node announces of itself: ready, leaving
 *     view.c             the view of the cluster that other threads may read
 *     alarm.c            counters and clocks that an operator must look at
 *     metrics.c          counters and members as metrics
 *     clock_check.c      clocks of members that differ from ours
 *     log_limit.c        how often an event may be logged about one peer
 *     keys.c             the key ring, and changes to it while the node runs
 *
 *     sync/              between the engine and the data that this node routes by
 *       rounds.c           the timers that drive the others
 *       commands.c         calls from any thread, carried out on the mesh thread
 *       publish.c          operations of this node's tries, to the engine
 *       own_loads.c        loads of this node, to the engine
 *       apply.c            operations of other nodes, to the tries; records, to their handlers
 *       listed_workers.c   workers that this node lists, to the engine
 *       loopback_workers.c the names of those on this host's loopback interface
 *       node_hosts.c       the hosts that the nodes run on
 *       listers.c          which nodes list a worker, for other threads
 *       worker_records.c   workers of all nodes, to the registry
 *       engine_digests.c   changes of engines, which the other nodes then check
 *       rank_workers.c     the workers that --dp-aware makes of ranks
 *       worker_actions.c   what operators ask of workers
 *       worker_overrides.c workers that an operator has drained or removed
 *       remote_state.c     loads and health of workers, as other nodes report them
 *       capacity.c         the estimates of workers' caches and speeds, to the log
 *       tenant_limit_sync.c       demands of tenants, over all nodes
 *       daily_token_sync.c        today's tokens of providers, over all nodes and restarts
 *       queue_sync.c       requests that wait, over all nodes
 *       saved_state.c      what survives a restart
 *       rule_sync.c        aliases, splits and fallbacks: of the options, the cluster and the disk
 *       saved_workers.c    what operators did to workers, on disk
 *       reclaim.c          indexes and tries of workers and models that are gone
 *
 *     transport/         between the engine and the network
 *       links.c, link.c    TCP sessions: all of them, and one
 *       datagrams.c        UDP packets
 *       seeds.c            addresses to look for other nodes at
 *
 * What needs no struct gv_mesh has a header of its own. Private to mesh/. Everything runs on the
 * mesh thread, except where a comment says "any thread".
 */
#ifndef GV_MESH_MESH_INTERNAL_H
#define GV_MESH_MESH_INTERNAL_H

#include "grapevine/base/list.h"
#include "grapevine/base/lock.h"
#include "grapevine/base/log.h"
#include "grapevine/base/map.h"
#include "grapevine/gossip/worker_lists.h"
#include "grapevine/mesh/mesh.h"
#include "grapevine/mesh/operations.h"
#include "grapevine/mesh/state_dir.h"
#include "grapevine/mesh/view.h"
#include "grapevine/net/datagram.h"
#include "grapevine/net/inbox.h"
#include "grapevine/net/listener.h"
#include "grapevine/net/resolve.h"
#include "grapevine/net/timer.h"
#include "grapevine/routing/admission/admission.h"
#include "grapevine/routing/estimation/estimator.h"
#include "grapevine/routing/estimation/stores.h"
#include "mesh/log_limit.h"
#include "mesh/sync/backlog.h"
#include "mesh/sync/handlers.h"
#include "mesh/sync/intervals.h"
#include "mesh/sync/loopback_workers.h"
#include "mesh/sync/lost_operations.h"
#include "mesh/sync/node_hosts.h"
#include "mesh/sync/past_removals.h"
#include "mesh/sync/rank_sync.h"

#define GV_MESH_REMOTE_MAX 262144 /* (node, worker) pairs of loads, and of opinions */

struct gv_identity;
struct gv_keyring;

/* ---- announcement.c
 * ------------------------------------------------------------------------------
 */

struct gv_node_announcement {
    bool ready;                   /* this node takes requests */
    bool leaving;                 /* it leaves the cluster, for good */
    void (*on_left)(void *owner); /* called when the leave was announced; may be NULL */
    void *on_left_owner;          /* borrowed */
};

struct gv_announcement {
    struct gv_mutex lock;                  /* guards `wanted`; held for a copy */
    struct gv_node_announcement wanted;    /* set by any thread */
    struct gv_node_announcement announced; /* last given to the engine */
    struct gv_timer *leave_timer;          /* runs while leaving */
    uint64_t leave_until_ms;
};

/** Make the lock; before any other thread knows the mesh. */
void gv_announcement_init(struct gv_mesh *mesh);
void gv_announcement_deinit(struct gv_mesh *mesh);
GV_MUST_USE enum gv_err gv_announcement_open(struct gv_mesh *mesh);
void gv_announcement_close(struct gv_mesh *mesh);
/** Announce what gv_mesh_set_ready() and gv_mesh_leave() have asked for since the last call. */
void gv_announcement_apply(struct gv_mesh *mesh);

/* ---- view.c ------------------------------------------------------------------------------------
 */

struct gv_view_picture;

struct gv_view {
    struct gv_mutex lock;            /* guards `current` and references; held for a few steps */
    struct gv_view_picture *current; /* owned; what readers get */
    struct gv_view_picture *spare;   /* owned; filled next; may be NULL */
    uint64_t estimated_version;      /* guarded by `lock`; see gv_mesh_estimated_version() */
    bool has_worker_under_way;       /* likewise; see gv_mesh_has_loopback_worker_under_way() */
};

GV_MUST_USE enum gv_err gv_view_open(struct gv_mesh *mesh);
void gv_view_free(struct gv_mesh *mesh);
/** Show the present state to readers. Without memory they keep the last one. */
void gv_view_refresh(struct gv_mesh *mesh);
/** The estimator has been updated. */
void gv_view_note_estimates(struct gv_mesh *mesh);
void gv_view_note_loopback_workers(struct gv_mesh *mesh, bool are_under_way);
/** What readers see now; for the mesh thread, borrowed until the next refresh. */
const struct gv_mesh_view *gv_view_last(const struct gv_mesh *mesh);

/* ---- alarm.c -----------------------------------------------------------------------------------
 */

struct gv_alarms {
    uint64_t counted[GV_ALARM_COUNT];     /* the watched counters when last compared */
    uint64_t grown_at_ms[GV_ALARM_COUNT]; /* 0: never */
    bool on[GV_ALARM_COUNT];
};

/** Compare counters and clocks with their last state; log each alarm that goes on or off. */
void gv_alarms_refresh(struct gv_mesh *mesh);

/* ---- metrics.c ---------------------------------------------------------------------------------
 */

/** Copy counters and members into the metrics. */
void gv_mesh_metrics_refresh(struct gv_mesh *mesh);

/* ---- clock_check.c -----------------------------------------------------------------------------
 */

/** Log members whose clock differs; stamp operations anew when the clock of this node was
 * corrected. Does so once a second; may be called more often. */
void gv_clock_check(struct gv_mesh *mesh);
/** Let the process use the cluster's time (gossip/cluster_time.h). */
void gv_clock_follow_cluster(struct gv_mesh *mesh);

/* ---- keys.c ------------------------------------------------------------------------------------
 */

struct gv_keys;

GV_MUST_USE enum gv_err gv_keys_open(struct gv_mesh *mesh);
void gv_keys_close(struct gv_mesh *mesh);
/** The ring that sessions and datagrams use now; NULL without keys. Borrowed until closed. */
const struct gv_keyring *gv_keys_live(const struct gv_mesh *mesh);
/** Use the changes that other threads have made since the last call. */
void gv_keys_follow(struct gv_mesh *mesh);

/* ---- sync/commands.c ---------------------------------------------------------------------------
 */

struct gv_commands {
    struct gv_inbox *inbox;
    struct gv_backlog backlog;      /* bytes of the commands in the inbox */
    struct gv_lost_operations lost; /* operations that found no room there */
    uint32_t handled_count;         /* since the last gv_commands_poll() */
    bool is_polling;                /* commands do not wake this thread, see gv_commands_poll() */
    bool is_batching;               /* gv_commands_handle_all() settles once, after all */
};

GV_MUST_USE enum gv_err gv_commands_open(struct gv_mesh *mesh);
void gv_commands_close(struct gv_mesh *mesh); /* no command comes any more */
/** Make the mesh thread call gv_announcement_apply() soon; lost when the inbox is full. Any
 * thread. */
void gv_commands_wake(struct gv_mesh *mesh);
/** Carry out what waits now, without settling; the caller does that. */
void gv_commands_handle_all(struct gv_mesh *mesh);
/**
 * Decide, once per round, whether commands still wake this thread. true: there are too many, a
 * wake-up for each would cost more than it gains; the caller must handle them all in
 * GV_MESH_ROUND_MS.
 */
bool gv_commands_poll(struct gv_mesh *mesh);

/* ---- sync/publish.c ----------------------------------------------------------------------------
 */

struct gv_publish {
    bool is_republishing; /* lost operations are published again, from the tries */
    uint32_t republish_since_stamp;
    struct gv_tries_cursor republish_cursor;
};

/** Give an operation of this node to the engine, in pieces that fit a message. */
void gv_publish_operation(struct gv_mesh *mesh, const struct gv_operation *operation);
/** Publish a slice of the operations that were lost. */
void gv_publish_lost(struct gv_mesh *mesh);

/* ---- sync/rounds.c ---- */

struct gv_rounds {
    struct gv_timer *round_timer;
    struct gv_timer *sweep_timer;
    struct gv_timer *behind_timer; /* owned; more sweeps while many entries are dead */
};

GV_MUST_USE enum gv_err gv_rounds_open(struct gv_mesh *mesh);
void gv_rounds_close(struct gv_mesh *mesh);

/* ---- sync/own_loads.c --------------------------------------------------------------------------
 */

struct gv_published_load {
    uint32_t count, extra_sequences;
    uint64_t bytes, watched_bytes, kv_bytes;
    uint64_t report_ms; /* the report's at_ms */
    uint32_t report_serial;
    uint32_t cache_digest;                            /* of what is known of its cache */
    uint64_t prompt_bytes, prefill_bytes, service_us; /* these change with each measurement */
    struct gv_swap_record swap;
    uint32_t residency_version;
};

struct gv_own_loads {
    struct gv_published_load *published; /* owned; last given to the engine, by worker index */
    uint64_t compared_at_ms;             /* when loads were compared with it */
    bool is_busy;                        /* this node had requests in flight then */
};

GV_MUST_USE enum gv_err gv_own_loads_open(struct gv_mesh *mesh);
void gv_own_loads_free(struct gv_mesh *mesh);
/** Give the engine the loads that have changed since the last call. */
void gv_own_loads_publish(struct gv_mesh *mesh);

/* ---- sync/apply.c ------------------------------------------------------------------------------
 */

/** The store that the engine is given. */
struct gv_gossip_store gv_apply_store(struct gv_mesh *mesh);
/** Set a setting for the whole cluster; `value` NULL: unset it. */
void gv_apply_put_setting(struct gv_mesh *mesh, const char *name, const char *value);

/* ---- sync/listed_workers.c ---- */

struct gv_listed_workers {
    struct gv_map by_url; /* owned */
    uint32_t silent_sources;
    bool has_new_removal;  /* an operator has removed or readmitted a worker; set by others */
    bool has_new_list;     /* of any node; set by others */
    uint64_t owners_at_ms; /* the earliest next look at the owner labels */
};

void gv_listed_workers_open(struct gv_mesh *mesh);
void gv_listed_workers_free(struct gv_mesh *mesh);
/** See gv_mesh_list_worker(). */
void gv_listed_workers_put(struct gv_mesh *mesh, const struct gv_worker *worker);
void gv_listed_workers_remove(struct gv_mesh *mesh, const char *url);
void gv_listed_workers_publish(struct gv_mesh *mesh, uint32_t silent_sources);
/** Make the records follow the lists. Not from inside the engine. */
void gv_listed_workers_reconcile(struct gv_mesh *mesh, struct gv_now now);
/** How this node lists the worker, or its engine; NULL: it does not. */
const struct gv_worker *gv_listed_workers_find(const struct gv_mesh *mesh, const char *url);
/** Do this node's flags name the worker or its engine, even if it was removed? */
bool gv_listed_workers_is_configured(const struct gv_mesh *mesh, const char *url);

/** Set one of a worker's labels. false: they have no room for it, and stay as they are. */
bool gv_listed_workers_set_label(char labels[GV_WORKER_LABELS_MAX], const char *name,
                                 const char *value);

/* ---- sync/listers.c ---- */

struct gv_lister;

struct gv_listers {
    struct gv_mutex lock;    /* held by this thread to write, by any to read */
    struct gv_lister *first; /* owned */
};

void gv_listers_init(struct gv_mesh *mesh);
/** Has `node` sent a list with the worker? */
bool gv_listers_has(const struct gv_mesh *mesh, const char *node, const char *url);
void gv_listers_deinit(struct gv_mesh *mesh);

/* ---- sync/worker_records.c ---------------------------------------------------------------------
 */

struct gv_worker_records {
    struct gv_map by_url;    /* what this node knows beside the record; owned */
    bool has_stale_opinions; /* of workers that were removed */
    bool is_unsettled;       /* gv_worker_records_settle() has work */
    const char *default_key; /* borrowed; for workers without their own */
    bool is_key_for_added;
    struct gv_past_removals past_removals;
};

/* Why a record is deleted. */
enum gv_deletion {
    GV_DELETION_PLAIN = 0,
    GV_DELETION_BY_OPERATOR, /* it holds although nodes list the worker */
    GV_DELETION_RENAMED,     /* it does not hold, even if an operator has added the worker */
    GV_DELETION_ORPHAN /* this node may only be cut off, so the worker's drain and cache stay */
};

void gv_worker_records_open(struct gv_mesh *mesh);
void gv_worker_records_free(struct gv_mesh *mesh);
/** Write a worker of this node to the mesh. The engine hands it to gv_mesh_on_worker(). */
void gv_worker_records_put(struct gv_mesh *mesh, const struct gv_worker *worker);
void gv_worker_records_write_listed(struct gv_mesh *mesh, const struct gv_worker *worker,
                                    uint32_t description);
void gv_worker_records_delete(struct gv_mesh *mesh, const char *url, enum gv_deletion deletion);
/** Write the record of the worker at `from` for `url` too. false: that has failed. */
bool gv_worker_records_copy(struct gv_mesh *mesh, const char *from, const char *url, bool is_split);
/** Move the record and the key of a worker to another URL. */
void gv_worker_records_rename(struct gv_mesh *mesh, const char *former, const char *url);
/** This node lists the worker anew, or with `former` no more: update its source and key. */
void gv_worker_records_relist(struct gv_mesh *mesh, const char *url,
                              const struct gv_worker *former);
/** Something that the worker's row in the registry depends on has changed. false: there is none. */
bool gv_worker_records_add_again(struct gv_mesh *mesh, struct gv_slice url);
/** Was the worker removed, and not added again? */
bool gv_worker_records_is_removed(const struct gv_mesh *mesh, struct gv_slice url);
/** Tell the others that this node has no opinion any more of workers that were removed. */
void gv_worker_records_withdraw_opinions(struct gv_mesh *mesh);
/** Forget workers that were removed `after_ms` ago. */
void gv_worker_records_expire(struct gv_mesh *mesh, uint64_t now_ms, uint64_t after_ms);
/** See gv_mesh_set_worker_key(). */
void gv_worker_records_set_key(struct gv_mesh *mesh, const char *key, bool is_for_added);
/** Do what had to wait: drop removed workers that are empty, add those for which there was no
 * room. Not from inside the engine. */
void gv_worker_records_settle(struct gv_mesh *mesh, uint64_t now_ms);
/** Drop all entries of a worker from the tries, here and on every node. */
void gv_worker_records_forget(struct gv_mesh *mesh, const char *url);
/** Step `url` from "" through the records of `engine` and of its ranks; NULL: there are no more. */
const struct gv_shared_record *
gv_worker_records_next(const struct gv_mesh *mesh, const char *engine, char url[GV_WORKER_URL_MAX]);
/** The key with which the worker was added over this node's API; NULL: it was not. */
const char *gv_worker_records_own_key(const struct gv_mesh *mesh, struct gv_slice url);
/** Merge a saved record, with that key. Errors: as gv_gossip_restore_shared(). */
GV_MUST_USE enum gv_err gv_worker_records_restore(struct gv_mesh *mesh,
                                                  const struct gv_shared_record *saved,
                                                  const char *api_key);

/* ---- sync/worker_actions.c ---- */

/** See gv_mesh_act_on_worker(). */
void gv_worker_actions_do(struct gv_mesh *mesh, const char *url, enum gv_worker_action action,
                          struct gv_now accepted);
/** Delete what an operator has removed of this worker of the flags. A node without saved state
 * writes its workers before it hears of that. */
void gv_worker_actions_enforce_removal(struct gv_mesh *mesh, const char *url);

/* ---- sync/worker_overrides.c ---- */

#define GV_OVERRIDE_LEASE_MS (UINT64_C(7) * 86400 * 1000)

/* `kind` is GV_KIND_DRAIN or GV_KIND_REMOVAL. */
bool gv_overrides_has(const struct gv_mesh *mesh, enum gv_record_kind kind, struct gv_slice url);
void gv_overrides_set(struct gv_mesh *mesh, enum gv_record_kind kind, struct gv_slice url,
                      bool is_set);

/** Record an operator's drain or undrain with the time at which it was `accepted`, unless a later
 * one has arrived since. It is written even if it changes nothing here, because it must win over an
 * earlier order that is still on its way. */
void gv_overrides_order_drain(struct gv_mesh *mesh, const char *url, bool drains,
                              struct gv_now accepted);
/** Does a removal hold for the worker or its engine? The second one logs if so. */
bool gv_overrides_is_removed(const struct gv_mesh *mesh, const char *url);
bool gv_overrides_keeps_out(const struct gv_mesh *mesh, const char *url);
/** Delete the removals of the worker and its ranks. */
void gv_overrides_readmit(struct gv_mesh *mesh, const char *url);
/** Renew the leases that this node needs; with `may_expire`, delete those that have run out. */
void gv_overrides_renew(struct gv_mesh *mesh, struct gv_now now, bool may_expire);

/* ---- sync/saved_workers.c ---- */

struct gv_saved_workers {
    bool is_dirty;       /* the file lacks a change */
    uint64_t next_at_ms; /* the earliest next write */
};

/** The path of `file` in the state directory. false: there is none. */
bool gv_saved_records_path(const struct gv_mesh *mesh, const char *file,
                           char path[GV_STATE_PATH_BYTES]);
/** Read {"version": 1, "records": [...]}; a new reference. NULL: there is no such file, or it
 * cannot be used; then it is set aside, and `event` is logged with `advice`. */
struct json_t *gv_saved_records_read(const char *path, const char *event, const char *advice);

/** Give the engine the records of the file. One that cannot be used is logged and set aside. */
void gv_saved_workers_restore(struct gv_mesh *mesh);
/** A record has changed that is in the file, or belongs there. */
void gv_saved_workers_touch(struct gv_mesh *mesh);
/** Write the file after a change: once a second at most, and at once while the mesh closes. */
void gv_saved_workers_save(struct gv_mesh *mesh);

/* ---- sync/remote_state.c -----------------------------------------------------------------------
 */

struct gv_remote_state {
    struct gv_map loads;             /* "node\nurl" -> the load that the node reports; owned */
    struct gv_load_prompts *prompts; /* owned; the other nodes' sums together, by worker index */
    struct gv_mutex opinions_lock;   /* held by this thread to write, by others to read */
    struct gv_map opinions;          /* "node\nurl" -> struct gv_mesh_opinion; owned */
    struct gv_turns turns;           /* guarded by the same lock */
    bool is_open;
};

GV_MUST_USE enum gv_err gv_remote_state_open(struct gv_mesh *mesh);
void gv_remote_state_free(struct gv_mesh *mesh);
/** Update gv_mesh_turns() from the view. */
void gv_remote_state_count_turns(struct gv_mesh *mesh);
/** The worker was removed: forget all opinions of it. */
void gv_remote_state_remove_worker(struct gv_mesh *mesh, struct gv_slice url);
/** Forget the loads that other nodes report of these workers; `is_gone` has `end` elements. */
void gv_remote_state_remove_indexes(struct gv_mesh *mesh, const bool *is_gone, uint32_t end);

/* ---- sync/engine_digests.c ---- */

void gv_engine_digests_publish(struct gv_mesh *mesh, const char *url);

/* ---- sync/capacity.c ---------------------------------------------------------------------------
 */

/** Make mesh->estimator; after gv_remote_state_open(). */
void gv_capacity_open(struct gv_mesh *mesh);

/* ---- sync/tenant_limit_sync.c
 * -------------------------------------------------------------------------
 */

struct gv_tenant_limit_sync {
    struct gv_map demands; /* "node\ntenant" -> the demand at that node; owned */
    uint64_t *sums;        /* owned; of all other nodes, by the rate limiter's tenant */
};

struct gv_daily_token_sync {
    uint64_t save_at_ms; /* the file is not written earlier */
    bool is_unsaved;
};

GV_MUST_USE enum gv_err gv_tenant_limit_sync_open(struct gv_mesh *mesh);
void gv_tenant_limit_sync_free(struct gv_mesh *mesh);
/** See gv_mesh_set_rate_limiter(). */
void gv_tenant_limit_sync_replace(struct gv_mesh *mesh, struct gv_rate_limiter *rate_limiter);
/** Publish this node's demands, and give the rate limiter those of the others. */
void gv_tenant_limit_sync_exchange(struct gv_mesh *mesh);

/* ---- sync/reclaim.c ----------------------------------------------------------------------------
 */

#define GV_RECLAIM_AFTER_MS 600000 /* until the index of a removed worker may be used again */
#define GV_RECLAIM_SOON_MS  10000  /* the same while more than GV_RECLAIM_IDLE_MAX wait for that */
#define GV_RECLAIM_IDLE_MAX 1024

struct gv_reclaim {
    uint64_t *idle_since_ms; /* owned; by worker index: since when no worker has it; 0: one does */
    bool *is_gone;           /* owned; by worker index; scratch memory of one call */
    uint32_t next_key;       /* the number of the trie with which the next call starts */
    uint32_t key_count;      /* tries when they were last counted */
    uint32_t freed_count;    /* indexes and tries, since the heap was trimmed */
    uint64_t freed_at_ms;    /* the last of them */
    uint64_t looked_at_ms;
    uint64_t after_ms;            /* which of the two times holds now */
    uint64_t leases_expire_at_ms; /* 0: the mesh was not synchronised yet */
};

GV_MUST_USE enum gv_err gv_reclaim_open(struct gv_mesh *mesh);
void gv_reclaim_free(struct gv_mesh *mesh);
/** Take back what nobody needs any more. Does so once a second; may be called more often. */
void gv_reclaim_look(struct gv_mesh *mesh, struct gv_now now);

/* ---- sync/saved_state.c ------------------------------------------------------------------------
 */

struct gv_saved_state;

/** Replace a file as a whole, with mode 0600. false: errno has the reason. */
bool gv_saved_state_replace_file(const char *path, struct gv_slice text);

/** Read what was saved; without a state directory everything is empty. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_saved_state_open(struct gv_mesh *mesh);
void gv_saved_state_close(struct gv_mesh *mesh);
/** The incarnation to start with: above the saved one, and at least the wall clock. The next save
 * writes it. */
uint64_t gv_saved_state_incarnation(struct gv_mesh *mesh, uint64_t wall_ms);
/** Members known at the last write: up to `room`. */
size_t gv_saved_state_members(const struct gv_mesh *mesh, struct gv_gossip_seed *members,
                              size_t room);
/** Save the present state, when it differs and the last write is some seconds old. */
void gv_saved_state_save(struct gv_mesh *mesh);

/* ---- transport/links.c -------------------------------------------------------------------------
 */

struct gv_links;

/** Listen for sessions on `addr`. Errors: as gv_listener_open(). */
GV_MUST_USE enum gv_err gv_links_open(struct gv_mesh *mesh, struct gv_addr addr,
                                      struct gv_links **links);
/** Close all; `links` is freed when the last session is closed. NULL is fine. */
void gv_links_close(struct gv_links *links);
struct gv_addr gv_links_addr(const struct gv_links *links);
/** Carry out one effect: SEND, CONNECT or CLOSE. */
void gv_links_carry(struct gv_links *links, const struct gv_effect *effect);
/** A peer has told of a node that is too old. Report that as if its handshake had been refused. */
void gv_links_note_too_old(struct gv_links *links, const struct gv_member *member);
/** Send what was collected. Tell the engine of failed connects and changed queues; true when there
 * were any. */
bool gv_links_report(struct gv_links *links);
/** Close sessions whose handshake takes too long. */
void gv_links_expire(struct gv_links *links);
/** Close the sessions whose key left the ring; the engine opens others. */
void gv_links_rekey(struct gv_links *links);
/** The key that datagrams are to be sealed under; zeros: the active key. */
struct gv_key_id gv_links_packet_key(const struct gv_links *links);
/** Bytes that the kernel has not taken yet, over all sessions. */
size_t gv_links_queued(const struct gv_links *links);
/** Describe up to `room` sessions; returns how many there are. */
uint32_t gv_links_describe(const struct gv_links *links, struct gv_mesh_session *sessions,
                           uint32_t room);
/** The same for the recent failures of connections. */
uint32_t gv_links_failures(const struct gv_links *links, struct gv_link_failure *failures,
                           uint32_t room);

/* ---- transport/datagrams.c ---------------------------------------------------------------------
 */

struct gv_datagrams;

/** Bind UDP to `addr`. Errors: as gv_datagram_open(). */
GV_MUST_USE enum gv_err gv_datagrams_open(struct gv_mesh *mesh, struct gv_addr addr,
                                          struct gv_datagrams **datagrams);
void gv_datagrams_close(struct gv_datagrams *datagrams); /* NULL is fine */
/** Carry out one effect: PACKET. */
void gv_datagrams_carry(struct gv_datagrams *datagrams, const struct gv_effect *effect);
/** Accept datagrams of this boot of `node`: it has authenticated itself to this node, or a member
 * vouches for it. */
void gv_datagrams_allow(struct gv_datagrams *datagrams, const char *node, uint64_t boot_id);
/** Time has passed: count the datagrams whose senders have not turned out to be members. */
void gv_datagrams_expire(struct gv_datagrams *datagrams);

/* ---- transport/seeds.c -------------------------------------------------------------------------
 */

struct gv_seeds;

struct gv_seed_name {
    char host[256]; /* name or numeric address, or "srv:..." */
    uint16_t port;
    bool is_numeric;
    struct gv_addr addr; /* when numeric */
};

GV_MUST_USE enum gv_err gv_seeds_open(struct gv_mesh *mesh);
void gv_seeds_close(struct gv_seeds *seeds); /* NULL is fine */
/** The ids of the seeds in the options, whichever way they are spelled. Pure. */
struct gv_seed_ids gv_seeds_identify(const struct gv_config *config);
/** Read one seed. Errors: GV_EINVAL. Pure. */
GV_MUST_USE enum gv_err gv_seed_parse(struct gv_slice text, uint16_t default_port,
                                      struct gv_seed_name *seed);
/** How long until a name is looked up again, given its TTL. Pure. */
uint64_t gv_seed_wait_ms(enum gv_err err, uint32_t ttl_s);

/* ---- effects.c ---- */

/** Carry out the engine's effects and arm its timer: after every call into the engine. */
void gv_mesh_settle(struct gv_mesh *mesh);

/* ---- mesh.c ------------------------------------------------------------------------------------
 */

struct gv_mesh {
    struct gv_mesh_options options; /* node and http_url point into the next two */
    char node[GV_NODE_NAME_MAX];
    char http_url[128];
    struct gv_loop *loop;         /* borrowed */
    struct gv_gossip_store store; /* the engine keeps a pointer to it */
    struct gv_gossip *gossip;     /* owned */
    struct gv_timer *wake_timer;
    struct gv_timer *refresh_timer;
    struct gv_links *links;             /* owned; NULL without a mesh, as the next two */
    struct gv_datagrams *datagrams;     /* owned */
    struct gv_identity *identity;       /* owned */
    struct gv_keys *keys;               /* owned */
    struct gv_seeds *seeds;             /* owned */
    struct gv_saved_state *saved_state; /* owned */
    struct gv_announcement announcement;
    struct gv_view view;
    struct gv_commands commands;
    struct gv_rounds rounds;
    struct gv_publish publish;
    struct gv_own_loads own_loads;
    struct gv_operation_reader apply;
    struct gv_listed_workers listed_workers;
    struct gv_listers listers;
    struct gv_rank_sync rank_sync;
    struct gv_loopback_workers loopback_workers;
    struct gv_node_hosts hosts;
    struct gv_worker_records worker_records;
    struct gv_saved_workers saved_workers;
    struct gv_model_rules *model_rules; /* owned */
    struct gv_remote_state remote_state;
    struct gv_estimator estimator;
    uint8_t store_states[GV_STORES_MAX + 1]; /* as capacity.c has last seen them */
    uint16_t logged_trust[GV_WORKERS_MAX];   /* with which capacity.c compares the next one */
    struct gv_tenant_limit_sync tenant_limit_sync;
    struct gv_daily_token_sync daily_token_sync;
    struct gv_reclaim reclaim;
    struct gv_mesh_counters counters; /* each part counts its own */
    struct gv_alarms alarms;
    struct gv_log_limit log_limit;
    struct gv_addr bound;
    struct gv_addr advertised;
    uint64_t boot_id;
    uint64_t incarnation;         /* at the start */
    uint64_t viewed_at_ms;        /* when an event refreshed the view last */
    uint64_t viewed_operations;   /* published and applied by then */
    uint64_t clock_checked_at_ms; /* by clock_check.c */
    int64_t clock_correction_ms;  /* the same */
    uint64_t wake_at_ms;          /* for which the timer is armed; 0: not armed */
    bool enabled;
    bool synced;
    bool closing;
    bool dirty; /* the view is out of date */
    bool draining_effects;
    uint64_t drain_heard_at_ms; /* when another node's drain or undrain last arrived; monotonic */
};

/** Now, for the engine: read from the clock, not the time at which this turn of the loop began. */
static inline struct gv_now gv_mesh_now(void)
{
    return (struct gv_now){.now_ms = gv_clock_us() / 1000, .wall_ms = gv_clock_wall_ms()};
}

/** May `event` be logged about `peer`? At most once a minute for each pair. */
static inline bool gv_mesh_may_log(struct gv_mesh *mesh, const char *event, const char *peer)
{
    return gv_log_limit_allow(&mesh->log_limit, event, peer, gv_mesh_now().now_ms);
}

static inline struct gv_swapper gv_mesh_swapper(const struct gv_mesh *mesh)
{
    return (struct gv_swapper){mesh->options.tries, mesh->options.load,
                               mesh->options.config->block_bytes};
}

#endif
