/*
 * scheduler.h - continuous batching: when a simulated engine computes which tokens.
 *
 * The engine works in iterations, as vLLM and SGLang do. In one iteration every running request
 * that decodes gets one token, and what is left of `max_batched_tokens` goes to prompts, in chunks.
 * An iteration takes
 *
 *     step_us + per_running_us * running requests + prefill_us_per_token * prompt tokens
 *
 * so a long prompt holds up every stream, and a full batch slows all of them. With `gpus` it takes
 * their measured time instead, in which a prompt's tokens cost more the later they stand. At most
 * `max_running` requests run; the others wait in the order of arrival.
 *
 * Running requests need KV memory for each computed token. The rest of the memory is the prefix
 * cache, which the owner supplies (struct sched_cache_ops). When memory is full, the request that
 * was admitted last is preempted: it returns to the front of the queue, and what the cache evicts
 * of it meanwhile is computed again.
 *
 *     submit --> ARRIVING --> WAITING --(slot and memory free)--> RUNNING --(last token)--> ENDED
 *                                ^                                   |
 *                                +------------- preempted -----------+
 *
 * On `gpus`, vLLM plans one iteration ahead, so a request at a busy engine misses the next one.
 * An arriving request is on the network, or at the one tokenizer of its engine. No load shows it.
 *
 * Each data-parallel rank is a scheduler with its own queue, memory and cache (sched_join()). Every
 * layer's experts need the tokens of all ranks, so they share their iterations, and each of these
 * lasts as long as the slowest rank needs. A call for one rank can thus change sched_due() of all.
 *
 * A batch has at most `adapter_slots` LoRA adapters. A request for another one is passed over until
 * one of them has no running request. The least recently used adapter is then replaced, and the
 * whole batch waits for that. vLLM keeps a second LRU list in the host's memory, by default of the
 * same size, from which a load is assumed to take a tenth of the time.
 *
 * This is the model of an engine for all simulations: mockworker answers real requests by it
 * (engine.h), and tools/replay/lab runs hundreds of them in virtual time. Several equal iterations
 * are computed in one step, which makes that fast.
 *
 * Pure: the time comes in as microseconds of any clock that never goes back. One thread.
 */
#ifndef MOCKWORKER_SCHEDULER_H
#define MOCKWORKER_SCHEDULER_H

#include "gpus.h"
#include "grapevine/base/list.h"
#include <stdint.h>

#define SCHED_NEVER         UINT64_MAX
#define SCHED_REQUEST_SCORE 100 /* see sched_balance_score() */
#define SCHED_ADAPTERS_MAX  256 /* on the device and the host */

struct sched_limits {
    double step_us;              /* fixed part of an iteration's duration */
    double per_running_us;       /* added for each running request */
    double prefill_us_per_token; /* added for each prompt token computed */
    uint32_t max_running;        /* requests in one iteration; at least 1 */
    uint32_t max_batched_tokens; /* tokens in one iteration, decoding ones first; at least 1 */
    uint64_t memory_tokens;      /* KV memory; a request that runs alone may exceed it */
    uint64_t cache_tokens;       /* part of it that the prefix cache may use */
    bool prefill_first;          /* SGLang: no request decodes while a prompt can be computed */
    double load_us_per_token;    /* added for each token that the cache loads from the host */
    double context_us_per_token; /* added for each token that decoding requests attend to */
    uint32_t adapter_slots;      /* 0: adapters take neither a slot nor time */
    uint32_t host_adapters;      /* kept in the host's memory, with those in the slots */
    double adapter_load_us;      /* added for each adapter that is read from disk */
    bool keeps_order;            /* Ollama: no request passes one that waits for a slot */
    double tokenize_us_per_token;
    const struct gpus *gpus; /* not NULL: they set an iteration's time, but for loads */
    double gpu_times;        /* a factor of that time */
};

enum sched_state {
    SCHED_NEW = 0, /* not submitted, or removed */
    SCHED_ARRIVING,
    SCHED_WAITING,
    SCHED_RUNNING,
    SCHED_ENDED /* its last token exists; it needs neither a slot nor memory */
};

struct sched_request {
    struct gv_list link;    /* in the arrivals while ARRIVING, and in the queue while WAITING */
    struct gv_list event;   /* in the list of events that sched_take_event() has not returned yet */
    uint64_t prompt_tokens; /* at least 1 */
    uint32_t output_tokens; /* to be made; at least 1 */
    uint64_t ready_tokens;  /* of the prompt, if another engine has computed and sent them; then
                               cached_tokens must be what that engine had cached. Else 0 */
    uint32_t extra_sequences; /* beyond the first; they take slots and time, and end together */
    uint32_t adapter;         /* 0: it needs no slot */
    uint64_t delay_us;        /* by which it arrives late, besides its tokenization */
    /* The fields below belong to the scheduler. */
    struct sched *sched; /* to which it was submitted */
    uint64_t arrives_at_us;
    uint32_t adapter_loads;
    enum sched_state state;
    uint64_t computed_tokens; /* of prompt and answer, in memory */
    uint64_t held_tokens;     /* of these in the prefix cache, shared with other requests */
    uint64_t cached_tokens;   /* found when it was first admitted; below prompt_tokens */
    uint64_t loaded_tokens; /* from the host, by the last sched_cache_ops.hold(), which adds them */
    double load_delay_us;   /* what a slow store adds to their time; hold() sets it */
    uint32_t made_tokens;   /* of the answer, before the iterations under way */
    uint32_t chunk_tokens;  /* computed in each iteration under way */
    uint32_t preemptions;
    uint64_t first_at_us; /* when the first token existed; meaningful when made_tokens > 0 */
    uint64_t last_at_us;  /* meaningful when ENDED */
    bool is_late;         /* for the next iteration, which was planned before it arrived */
    bool is_admitted;     /* cached_tokens is known */
    bool has_first_event, has_end_event;
};

/* The prefix cache. Blocks that a request holds stay; others may be evicted. */
struct sched_cache_ops {
    /** Hold the longest cached prefix of the prompt and the answer so far; returns its tokens.
     * Never all of them: at least the last token must be computed to get the next one. */
    uint64_t (*hold)(void *cache, struct sched_request *request);
    /** The first `tokens` are computed: cache and hold their whole blocks; returns the tokens in
     * them. */
    uint64_t (*store)(void *cache, struct sched_request *request, uint64_t tokens);
    /** Hold no block for the request any more. Its blocks are the most recently used ones now. */
    void (*release)(void *cache, struct sched_request *request);
    /** Tokens in blocks that any request holds. */
    uint64_t (*held)(const void *cache);
    /** Evict blocks that no request holds, least recently used first, down to `tokens` in all. */
    void (*trim)(void *cache, uint64_t tokens);
};

struct sched {
    struct sched_limits limits;
    const struct sched_cache_ops *ops; /* borrowed */
    void *cache;                       /* borrowed */
    struct gv_list queue;              /* requests, borrowed, next first */
    struct gv_list events;             /* requests, borrowed */
    struct sched_request **running;    /* owned array of borrowed ones, in order of admission */
    uint32_t running_count, running_capacity, waiting_count;
    uint32_t reserved_count;  /* requests, between sched_reserve() and sched_unreserve() */
    uint64_t reserved_tokens; /* of their prompts, beyond what they hold in the cache */
    uint32_t arriving_count;
    uint32_t deferred_count; /* that the last iteration has passed over for their adapters */
    uint64_t preemption_count;
    uint32_t adapters[SCHED_ADAPTERS_MAX]; /* the most recently used first; 0 ends them */
    uint64_t adapter_load_count;
    struct sched *first; /* rank of its engine, which may be this one */
    struct sched *next;  /* rank; NULL: this is the last */
    /* Only the first rank has the following, which hold for all. */
    struct gv_list arrivals; /* requests, borrowed, next first */
    uint64_t tokenizes_until_us;
    uint64_t stalled_until_us;
    /* `plan_count` equal iterations from `plan_at_us` on; 0: idle */
    uint64_t plan_at_us, plan_step_us, plan_count;
    uint64_t busy_us; /* in iterations that are over */
};

enum sched_event {
    SCHED_NOTHING = 0,
    SCHED_FIRST, /* the first token of a request exists */
    SCHED_END    /* the last one does */
};

/* The load that an engine reports. */
struct sched_load {
    uint32_t running, waiting;
    uint32_t deferred;    /* of the waiting ones */
    uint64_t used_tokens; /* of KV memory, by running requests */
};

/** The limits of vLLM with default flags on `gpus`, with the memory of all ranks. */
struct sched_limits sched_limits_of(const struct gpus *gpus);

/** The same engine, whose iterations take `times` as long. */
struct sched_limits sched_limits_slowed(struct sched_limits limits, double times);

/** Start without requests. `ops` and `cache` are borrowed until sched_deinit(). */
void sched_init(struct sched *sched, struct sched_limits limits, const struct sched_cache_ops *ops,
                void *cache);
/** Make `rank` the last rank of the engine of `first`. Neither has had a request. */
void sched_join(struct sched *first, struct sched *rank);
/** Allowed only when no request is submitted. */
void sched_deinit(struct sched *sched);

/** Queue `request` (its first four fields set, the rest zero); it stays where it is until its END
 * is taken or sched_remove(). */
void sched_submit(struct sched *sched, struct sched_request *request, uint64_t now_us);

/** Set a slot and memory aside for a request that is not submitted, so that another engine can send
 * its KV cache. `held_tokens` of it are here already. False: there is no room now. */
bool sched_reserve(struct sched *sched, struct sched_request *request, uint64_t now_us);

/** Give that room back, also in order to submit the request. */
void sched_unreserve(struct sched *sched, struct sched_request *request, uint64_t now_us);

/** Remove a request in any state, e.g. because its client has disconnected. The iteration under way
 * continues for the others; what was computed stays cached. */
void sched_remove(struct sched *sched, struct sched_request *request, uint64_t now_us);

/** Advance the simulation to `now_us`. */
void sched_advance(struct sched *sched, uint64_t now_us);

/** The earliest time at which an event may happen; SCHED_NEVER: no request is submitted. */
uint64_t sched_due(const struct sched *sched);

/** The next event up to `now_us`, in the order of time; call it until SCHED_NOTHING. `*request` has
 * the time of the event. */
enum sched_event sched_take_event(struct sched *sched, uint64_t now_us,
                                  struct sched_request **request);

/** Tokens of the answer that exist at `now_us`, up to which sched_advance() was called. */
uint32_t sched_made(const struct sched *sched, const struct sched_request *request,
                    uint64_t now_us);

/** When the next token will exist if no other request interferes; SCHED_NEVER: the request does not
 * run, or its prompt is not computed yet. */
uint64_t sched_next_token_at_us(const struct sched *sched, const struct sched_request *request,
                                uint64_t now_us);

/** No rank computes from `now_us` to `until_us`. */
void sched_stall(struct sched *sched, uint64_t now_us, uint64_t until_us);

/** End a stall, and begin the current iteration again with other `limits` at all ranks. */
void sched_resume(struct sched *sched, struct sched_limits limits, uint64_t now_us);

/** Empty the prefix cache. Running requests keep their own tokens, unshared. */
void sched_flush(struct sched *sched);

struct sched_load sched_load(const struct sched *sched, uint64_t now_us);

/** The load by which vLLM's balancer compares ranks. */
uint32_t sched_balance_score(const struct sched *sched, uint64_t now_us);

#endif
