/*
 * policy.h - routing policies: which of the eligible workers gets a request?
 *
 * src/routing/policy/policy_internal.h explains how to add one.
 *
 * Policies are deterministic where possible: with the same tries, loads, eligible workers and
 * request, every node makes the same decision. Policies that are not (random, round_robin) use the
 * random numbers in the request. A decision changes nothing except the policy's own state; the
 * caller records it in the tries and counts the load.
 */
#ifndef GV_ROUTING_POLICY_H
#define GV_ROUTING_POLICY_H

#include "grapevine/routing/estimation/load.h"
#include "grapevine/routing/policy/decision.h"
#include "grapevine/routing/sessions/session.h"
#include "grapevine/routing/trie_set/tries.h"
#include "grapevine/routing/workers/registry.h"

struct gv_policy; /* one instance per pool */

/* manual: the worker of a new routing key. */
enum gv_assignment {
    GV_ASSIGN_RANDOM = 0, /* determined by a hash of the key, so all nodes agree */
    GV_ASSIGN_MIN_LOAD,   /* the one with the fewest requests in flight */
    GV_ASSIGN_MIN_GROUP,  /* the one with the fewest routing keys */
    GV_ASSIGN_COUNT
};

struct gv_policy_options {
    double cache_threshold; /* cache_aware: the least share of the prompt's blocks that counts as a
                               hit, 0 to 1 */
    uint32_t balance_abs_threshold;
    double balance_rel_threshold;
    double usage_spread;   /* a KV cache that is fuller than the emptiest by more than this share is
                              avoided; 1: off */
    double usage_most;     /* a KV cache above this share is avoided if another is below; 1: off */
    uint32_t waiting_most; /* an engine that reports so many waiting requests is avoided if
                              another is below; 0: off */
    uint64_t report_stale_ms; /* older reports of engines are ignored; 0: all are */
    double load_bound;    /* for hashing: a worker's load stays within this times the mean, plus 1;
                             e.g. 1.25 */
    double swap_share;    /* --swap-share: engine time for swapping sessions in; above 0 */
    bool is_share_fixed;  /* the operator has given it, so sessions rotate, and no TTFT target gets
                             more */
    uint32_t block_bytes; /* prompt bytes per fingerprint */
    uint32_t hash_blocks; /* prefix_hash: how many leading blocks are hashed; 0 counts as 1 */
    enum gv_assignment assignment; /* manual */
    uint64_t manual_idle_ms;       /* manual: a key expires after this time without use */
    uint32_t manual_key_max;       /* manual: size of the table of keys; 0 counts as 1 */
};

struct gv_policy_request {
    const char *key;       /* "pool::model" */
    enum gv_pool pool;     /* the pool in `key` */
    const uint64_t *chain; /* fingerprints of the prompt; NULL with count 0 */
    uint32_t count;
    const uint64_t *asked; /* fingerprints up to the last assistant message; NULL: none */
    uint32_t asked_count;
    uint64_t answered_bytes; /* prompt bytes up to the end of that message */
    uint64_t opening_bytes;  /* prompt bytes before the first assistant message */
    uint32_t opening;        /* a hash that all turns of a conversation share; 0: not known */
    uint64_t system_bytes;   /* prompt bytes up to the end of the system prompt; 0: not known */
    uint64_t prompt_bytes;
    uint64_t extra_bytes; /* as in struct gv_plan, like the next two */
    uint32_t extra_sequences;
    uint32_t loaded_model;
    struct gv_session session;
    const uint32_t *held; /* leading blocks that each eligible worker holds, for a simulation that
                             knows them; NULL: as the tries say */
    uint32_t max_tokens;  /* limit for the answer; 0: not given */
    const struct gv_worker *const *eligible; /* sorted by url */
    uint32_t eligible_count;
    /* Can a worker that is not eligible, such as a draining one, still serve a pull? May be NULL.
     */
    bool (*is_live)(const void *owner, uint32_t worker, bool is_forgotten);
    const void *owner;
    struct gv_slice target; /* X-SMG-Target-Worker, or empty */
    uint64_t routing_key;   /* hash of X-SMG-Routing-Key, the same on all nodes; 0: none */
    uint64_t client;        /* hash that identifies the client, the same on all nodes; 0: none */
    uint64_t random;        /* 64 fresh random bits */
    uint64_t now_ms;        /* monotonic clock */
    uint64_t wall_ms;       /* wall clock; 0: ignore the routing keys of other nodes */
    gv_admit_fn admit;      /* NULL: the request is never held */
    struct gv_queue_status queue_status; /* passed on to `admit` */
    bool has_fallback;                   /* see gv_plan.has_fallback */
    bool dry; /* a dry run: nothing will be sent, and the policy must not change its state */
};

/** Create an instance of the policy `name`. `tries` and `load` are borrowed. Errors: GV_ENOTFOUND
 * there is no such policy; GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_policy_new(const char *name, struct gv_policy_options options,
                                      struct gv_tries *tries, struct gv_load_table *load,
                                      struct gv_policy **policy);
void gv_policy_free(struct gv_policy *policy);

/** Let the new `policy` share the table of routing keys of `earlier`, which may be in use, so that
 * sessions keep their workers over a reload. Returns false unless both are `manual`. One thread
 * must create and free all policies that share a table, in any order. */
bool gv_policy_share_keys(struct gv_policy *policy, struct gv_policy *earlier);

/** Does the policy keep a table of routing keys? false for NULL. */
bool gv_policy_stores_keys(const struct gv_policy *policy);

/** The session of a routing key has ended, so it no longer counts for its worker. If the key comes
 * again, the tries still lead it to that worker. `policy` may be NULL. Any thread. */
void gv_policy_forget_key(struct gv_policy *policy, uint64_t routing_key);

/** Change the three thresholds of the options. Any thread, also while decisions are made. */
void gv_policy_tune(struct gv_policy *policy, double cache_threshold,
                    uint32_t balance_abs_threshold, double balance_rel_threshold);

/** Do the first of these thresholds, and the other two, change any of its decisions? false for
 * NULL. */
bool gv_policy_uses_cache_threshold(const struct gv_policy *policy);
bool gv_policy_uses_balance_thresholds(const struct gv_policy *policy);

/** Does the policy use fingerprints? If not, the caller need not hash the prompt. */
bool gv_policy_uses_prefix(const struct gv_policy *policy);

/** Does the policy use the tries? If not, decisions need not be recorded. */
bool gv_policy_uses_trie(const struct gv_policy *policy);

/** Does the policy obey `target`? If so, the caller must offer every worker that may be meant. */
bool gv_policy_obeys_target(const struct gv_policy *policy);

/** Choose a worker. Any thread. The rule is NONE if no worker is eligible, or if the request names
 * a worker that is not. Only the first decisions and new routing keys allocate memory; without any,
 * the choice is random. */
void gv_policy_decide(struct gv_policy *policy, const struct gv_policy_request *request,
                      struct gv_decision *decision);

/**
 * Get the fingerprint under which a routing key is recorded in the tries, as if it were a prompt of
 * one block. The caller records decisions of `manual` with it, so that all nodes find the key's
 * worker. It changes with `wall_ms`, so that unused keys are forgotten. false: this policy does not
 * store keys.
 */
bool gv_policy_key_entry(const struct gv_policy *policy, uint64_t routing_key, uint64_t wall_ms,
                         uint64_t *fingerprint);

/** The names of all policies, NULL-terminated, for --help and checks. */
const char *const *gv_policy_names(void);

/** Parse a name such as "min_load". Returns false if it is unknown. */
bool gv_assignment_parse(const char *name, enum gv_assignment *assignment);

#endif
