/*
 * policy_internal.h - what a policy implements, and what it may use. Private to routing.
 *
 * To add a policy:
 *   1. Write policy/<name>.c with a choose() function and a row `gv_policy_<name>`. Start from
 *      least_load.c, which scores each worker and takes the best.
 *   2. Add X(<name>) to GV_POLICY_LIST below. The options and their checks follow from the list.
 *   3. Describe it in the table of policies in docs/features/routing.md, and run tools/reference.
 *   4. Test it in tests/unit/routing/test_policy_<name>.c, with policy_fixture.h. Some tests run
 *      every policy in the list: test_policy_threads.c and tests/integration/test_policies.c.
 */
#ifndef GV_ROUTING_POLICY_INTERNAL_H
#define GV_ROUTING_POLICY_INTERNAL_H

#include "grapevine/routing/estimation/residency.h"
#include "grapevine/routing/policy/policy.h"
#include "routing/scratch.h"
#include <stdatomic.h>

/* Every policy by its name. The first one is the default. */
#define GV_POLICY_LIST(X)                                                                          \
    X(prefix_cost)                                                                                 \
    X(cache_aware)                                                                                 \
    X(prefix_hash)                                                                                 \
    X(consistent_hashing)                                                                          \
    X(manual)                                                                                      \
    X(least_load)                                                                                  \
    X(power_of_two)                                                                                \
    X(round_robin)                                                                                 \
    X(random)                                                                                      \
    X(bucket)                                                                                      \
    X(passthrough)

#define GV_POLICY_NONE          UINT32_MAX /* instead of a place: no worker */
#define GV_POLICY_SCRATCH_COUNT 3          /* arrays that a policy may use while it chooses */

/* Where a look at every worker of a large fleet would cost too much, or send the requests of all
 * nodes to the same one, a decision looks at about this many. */
#define GV_SAMPLE_WORKERS 8u

/*
 * What is known of the eligible workers when a request comes: arrays with an element for each. A
 * worker's *place* is its position in them, which is also that in request->eligible. Loads are
 * those of the whole cluster.
 *
 * A decision looks at every worker, and there may be thousands. So each array holds one fact only,
 * and a loop reads just the memory that it needs.
 */
struct gv_policy_facts {
    uint32_t *index;          /* in this process */
    uint32_t *depth;          /* leading blocks of the prompt in its cache; 0 unless uses_trie */
    uint32_t *load;           /* sequences in flight */
    uint32_t *slots;          /* sequences that its engine runs at a time; GV_LOAD_SLOTS_UNKNOWN */
    uint32_t *usage_permille; /* of its KV cache; GV_LOAD_USAGE_UNKNOWN */
    uint64_t *held_bytes;     /* of the prompt that its KV cache should hold */
    uint64_t *saved_bytes;    /* the same, less what could be computed while they are loaded */
    uint64_t *queued_bytes;   /* of uncached prompt that wait there for prefill */
    uint64_t *kv_bytes;       /* KV memory that its requests hold, in bytes of prompt */
    uint64_t *memory_bytes;   /* all its KV memory, in the same unit; 0: unknown */
    const struct gv_service_time **service; /* how fast its engine is */
    struct gv_residency *residency; /* of the adapter or model; NULL: no candidate swaps it */
    bool *is_full;     /* its KV cache is nearly full, and that of another eligible worker is not */
    bool is_cacheless; /* no eligible worker keeps a prefix, so only their loads differ */
    bool any_full;     /* some workers are full; never all */
    struct gv_tries_ghost ghost;         /* only for policies that see all workers */
    bool has_tiers;                      /* tier_depths is filled */
    uint32_t *tier_depths[GV_TIER_DISK]; /* leading blocks in each tier or a nearer one */
    bool has_stores;                     /* the next two are filled */
    uint64_t *stored_bytes;         /* the longest prefix that a member of its store has computed */
    uint32_t *source;               /* that member's worker index */
    struct gv_service_time *speeds; /* `service` points here */
    void *block;                    /* owned: the memory of all arrays */

    /* The rest is no fact, but room for the steps of a decision to write to. */
    double *score;               /* 0, or the policy's own measure for `explain`; lower is better */
    struct gv_candidate *listed; /* the first candidates, if the caller wants their costs */
    uint32_t listed_count;
    bool *is_open; /* see gv_admit_fn */
    const struct gv_worker **subset;
    uint32_t *scratch[GV_POLICY_SCRATCH_COUNT]; /* not initialised */
};

/* Collect the facts about request->eligible. The caller gives facts->block back to policy->scratch.
 * Returns false if memory is lacking. */
bool gv_facts_collect(struct gv_policy *policy, const struct gv_policy_request *request,
                      struct gv_policy_facts *facts);

/* Fill stored_bytes and source, after held_bytes. */
void gv_facts_add_stored(const struct gv_policy *policy, const struct gv_policy_request *request,
                         struct gv_policy_facts *facts);

/* What a candidate could load from another member of its store. */
struct gv_transfer gv_facts_transfer(const struct gv_policy *policy,
                                     const struct gv_policy_request *request,
                                     const struct gv_policy_facts *facts, uint32_t candidate);

/* Divide by tier the `held_bytes` of the first `depth` blocks at a candidate. */
void gv_facts_tier_bytes(const struct gv_policy *policy, const struct gv_policy_facts *facts,
                         uint32_t candidate, uint32_t depth, uint64_t held_bytes,
                         uint64_t bytes[GV_TIER_COUNT]);

struct gv_policy_row {
    const char *name;

    /* What the policy looks at. */
    bool uses_prefix;    /* fingerprints: the caller must hash the prompt */
    bool uses_trie;      /* what workers hold: the caller must record decisions in the tries */
    bool seeks_cache;    /* it chooses for cache hits; where no worker has a cache, load decides */
    bool uses_residency; /* which adapters or models are loaded */
    bool obeys_target;   /* request->target; choose() then runs even with one eligible worker */
    bool uses_cache_threshold;
    uint32_t key_load_limit_min; /* up to this load, a routing key never leaves its worker */

    /* When it is called, and with which workers. */
    bool is_always_asked; /* also with one eligible worker, because the policy keeps state */
    bool sees_overloaded; /* overloaded workers are offered too, and the policy treats them itself;
                             for all other policies they are left out (gv_policy_is_uneven()) */
    bool judges_balance;  /* with sees_overloaded: it calls gv_policy_is_uneven() itself */

    /* Create and free policy->state; NULL for a policy without. Errors: GV_ENOMEM. */
    enum gv_err (*init)(struct gv_policy *policy);
    void (*deinit)(struct gv_policy *policy);

    /*
     * Return the place of the chosen worker and set `*rule`, or return GV_POLICY_NONE when no
     * worker may take the request. At least two workers are eligible, or at least one if
     * is_always_asked is set or the request has a target. Called from any thread; must not change
     * state when request->dry is set.
     */
    uint32_t (*choose)(struct gv_policy *policy, const struct gv_policy_request *request,
                       const struct gv_policy_facts *facts, enum gv_rule *rule);
};

struct gv_policy {
    const struct gv_policy_row *row;
    struct gv_tries *tries;           /* borrowed */
    struct gv_load_table *load;       /* borrowed */
    struct gv_policy_options options; /* constant; gv_policy_tune() changes the three below */
    _Atomic double cache_threshold;
    _Atomic uint32_t balance_abs_threshold;
    _Atomic double balance_rel_threshold;
    _Atomic uint64_t turn;          /* round_robin: decisions so far */
    void *state;                    /* owned by the row's init and deinit; NULL without */
    struct gv_scratch_pool scratch; /* the arrays of decisions in progress */
};

/* The expected length of the answer in tokens. A prefill worker generates one token; the decode
 * worker of the pair generates the others. */
static inline double gv_policy_answer_tokens(const struct gv_policy_request *request,
                                             const struct gv_service_time *service)
{
    double usual = request->pool == GV_POOL_PREFILL ? 1 : service->answer_tokens;
    return request->max_tokens > 0 && request->max_tokens < usual ? request->max_tokens : usual;
}

/* The KV memory that a request takes beside its prompt: responses, and a batch's other prompts. */
static inline uint64_t gv_policy_added_bytes(const struct gv_policy_request *request,
                                             const struct gv_service_time *service)
{
    double each = gv_policy_answer_tokens(request, service) * GV_LOAD_BYTES_PER_TOKEN;
    return (uint64_t)each * (1 + request->extra_sequences) + request->extra_bytes;
}

/* The time to compute the request behind `cached_bytes` of its prompt. The other prompts of a batch
 * are taken to be as long as that one. */
static inline double gv_policy_prefill_ms(const struct gv_policy_request *request,
                                          const struct gv_service_time *service,
                                          double cached_bytes)
{
    double bytes = (double)request->prompt_bytes;
    double ms = gv_service_prefill_ms(service, bytes - cached_bytes, cached_bytes);
    return request->extra_bytes == 0
               ? ms
               : ms + (double)request->extra_bytes * gv_service_prefill_ms(service, 1, bytes / 2);
}

/* The factor by which loads may differ and still count as even. */
static inline double gv_policy_load_bound(const struct gv_policy *policy)
{
    return policy->options.load_bound > 1 ? policy->options.load_bound : 1;
}

/* The key under which to count a worker's blocks; NULL for all keys. LoRA adapters have keys of
 * their own, but share the cache of their engine. */
static inline const char *gv_policy_cache_key(const struct gv_policy_request *request,
                                              uint32_t place)
{
    return request->eligible[place]->model_count == 1 ? request->key : NULL;
}

/* ---- sessions ---- */

/* Are the first `blocks` of the prompt its session's history, and more than a shared prefix? They
 * are if they cover the last turn, or reach the first response of a history that was edited or is
 * sent once more. */
static inline bool gv_policy_is_history(const struct gv_policy *policy,
                                        const struct gv_policy_request *request, uint64_t blocks)
{
    bool has_response = request->answered_bytes > 0 &&
                        (blocks + 1) * policy->options.block_bytes > request->opening_bytes;
    return request->session.turns > 0 ? has_response || blocks + 1 >= request->session.blocks
                                      : has_response && blocks >= request->count;
}

/* ---- hashing ---- */

/* A search for the candidate with the lowest measure, and among those with the lowest load. The
 * highest rendezvous weight for `seed` breaks ties, so that all nodes agree. */
struct gv_best {
    const struct gv_policy_request *request;
    uint32_t candidate; /* GV_POLICY_NONE until one is considered */
    uint32_t load;
    double measure;
    uint64_t seed, weight;
};

static inline struct gv_best gv_best_of(const struct gv_policy_request *request, uint64_t seed)
{
    return (struct gv_best){.request = request, .candidate = GV_POLICY_NONE, .seed = seed};
}

void gv_best_consider(struct gv_best *best, uint32_t candidate, double measure, uint32_t load);

/* The place with the highest rendezvous weight among those whose load is at most `limit`. */
uint32_t gv_policy_heaviest(const struct gv_policy_request *request,
                            const struct gv_policy_facts *facts, uint64_t seed, double limit);

/*
 * The seed for rendezvous hashing by prompt: the first block that no eligible worker holds. If all
 * blocks are held it is the last block; without a prompt it is random.
 *
 * Prompts often share their first blocks (system prompt, tools), so a hash of block 0 would send
 * them all to one worker. A hash of the whole prompt would separate the turns of a conversation.
 * The first block that is new is where this conversation starts to differ from others. It follows
 * from the tries alone, so nodes with equal tries agree, and it is the same for two requests that
 * start the same new conversation at the same moment.
 */
uint64_t gv_policy_seed(const struct gv_policy_request *request,
                        const struct gv_policy_facts *facts);

/*
 * Rendezvous hashing with bounded loads (Mirrokni, Thorup, Zadimoghaddam 2018): the place with the
 * highest weight for `seed` among the workers within gv_policy_load_limit(). When a worker leaves,
 * only its own requests move, and they return with it.
 */
uint32_t gv_policy_rendezvous(const struct gv_policy *policy,
                              const struct gv_policy_request *request,
                              const struct gv_policy_facts *facts, uint64_t seed);

/* The highest load with which a worker may still take this request: load_bound times the mean load.
 * It is never below the lowest load, so at least one worker qualifies. */
double gv_policy_load_limit(const struct gv_policy *policy, const struct gv_policy_request *request,
                            const struct gv_policy_facts *facts);

/* ---- overload ---- */

/*
 * Are some workers overloaded? They are if loads differ by more than both balance thresholds, or if
 * a worker is full. `*load_limit` is then the load above which a worker counts as overloaded; it is
 * the highest load if loads are even.
 */
bool gv_policy_is_uneven(const struct gv_policy *policy, const struct gv_policy_request *request,
                         const struct gv_policy_facts *facts, uint64_t *load_limit);

/* Is the worker at `place` neither full nor above `load_limit`? */
static inline bool gv_policy_has_room(const struct gv_policy_facts *facts, uint32_t place,
                                      uint64_t load_limit)
{
    return facts->load[place] <= load_limit && !facts->is_full[place];
}

#define GV_POLICY_DECLARE(name) extern const struct gv_policy_row gv_policy_##name;
GV_POLICY_LIST(GV_POLICY_DECLARE)
#undef GV_POLICY_DECLARE

#endif
