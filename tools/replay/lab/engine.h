/*
 * engine.h - an inference engine in virtual time: the scheduler of mockworker with a prefix cache
 * for prompts of the corpus, and faults: stalls, restarts, removed requests.
 *
 * The scheduler is shared with mockworker, the cache is not: mockworker hashes each block of a real
 * prompt, while here the whole trace is known. Runs of blocks that no prompt divides (segments, see
 * corpus.h) are cached as one item, which is exact and hundreds of times faster.
 *
 * The cache has whole blocks of prompts and of their answers, so that the next turn of a
 * conversation finds both. Of blocks released at the same time the deepest is evicted first, so
 * that a prefix stays longer than its continuations.
 *
 * An engine may offload to the memory of its host, from which a prefix is loaded faster than it is
 * computed.
 *
 * An engine with data-parallel ranks is its own first rank. Each has a share of the memory and of
 * the host tier. The engine chooses one for each job that names none.
 *
 * Pure: the time comes in. The owner asks lab_engine_due() and calls lab_engine_step() then. One
 * thread.
 */
#ifndef REPLAY_LAB_ENGINE_H
#define REPLAY_LAB_ENGINE_H

#include "corpus.h"
#include "grapevine/base/prng.h"
#include "mockworker/profile.h"
#include "mockworker/scheduler.h"

#define LAB_NEVER     SCHED_NEVER
#define LAB_ZONES_MAX 2

struct lab_job {
    struct sched_request work;
    const struct lab_engine *peer; /* from whose host tier it pulls; may be NULL */
    const struct corpus_prompt *prompt;
    uint32_t held_segments;  /* leading segments of its text that it holds in the cache */
    uint32_t number;         /* for the owner's use */
    uint32_t checkpoints[3]; /* depths in blocks at which it has yet to leave one; 0: none */
    uint32_t adapter;        /* as in struct sched_request */
    uint32_t zone;           /* of the store whose blocks it holds */
    uint32_t named_rank;     /* counted from 1; 0: the engine chooses. The owner may set it */
    struct lab_engine *rank; /* NULL: none is chosen yet */
    bool is_counted;         /* in the engine's lookups */
};

/* A segment has `count` blocks in the cache now, and had `before`. */
struct lab_cache_change {
    uint32_t segment;
    uint32_t count, before;
    uint32_t parent; /* the segment before it, and its blocks; meaningful when it grows */
    uint32_t parent_count;
};

/* Who wants to know what the cache has. All NULL: nobody. */
struct lab_cache_watcher {
    void (*on_change)(void *owner, const struct lab_cache_change *change);
    void (*on_clear)(void *owner); /* it is empty */
    void *owner;
};

/* Segments in the order of their last use. */
struct lab_cache {
    struct lab_cache_watcher watcher;
    const struct corpus *corpus; /* borrowed */
    struct gv_map segments;      /* segment -> struct held, owned */
    struct gv_list lru;          /* held by no job; used longest ago first */
    uint64_t blocks;             /* all */
    uint64_t held_blocks;        /* of segments that a job holds */
    struct gv_prng *victims; /* borrowed: draws what is evicted; NULL: the least recently used */
};

/* Sums over the prompts that an engine has admitted, as vLLM's counters of its prefix cache. */
struct lab_lookups {
    uint64_t queried_tokens;
    uint64_t cached_tokens; /* in any tier */
};

/* A KV store that all engines write to, and that outlives them. */
struct lab_store {
    struct lab_cache cache;
    uint64_t tokens;
    double slowness; /* the time of a load, as a multiple of one from the host */
    bool has_failed;
};

/* The requests whose KV caches a decode engine or one of its ranks receives; see pairs.h. */
struct lab_receiver {
    struct gv_list waiting;
    uint32_t waiting_count;
    uint64_t busy_until_us; /* with transfers */
};

struct lab_engine {
    struct lab_engine *whole;     /* the first rank, whose settings hold for all */
    struct lab_engine *others;    /* owned: the other ranks; NULL: there are none */
    const struct lab_store *link; /* borrowed: has the speed and the failure of pulls */
    struct lab_store *store;      /* borrowed, and set by the owner; NULL: there is none */
    struct lab_cache cache;
    struct lab_cache host; /* has copies of what the device has computed */
    uint64_t host_tokens;  /* its size, which the owner may set; 0: there is none */
    bool is_cacheless;     /* it shares and keeps no prefix; the owner may set this */
    bool has_free_ranks; /* they do not step together; the owner may set this before the profile */
    bool has_loaded;     /* a prefix from the host */
    struct profile profile; /* see lab_engine_set_profile() */
    uint32_t zone;          /* it finds only what engines of this zone have stored */
    uint32_t rank_turn;     /* for profile_choose_rank() */
    struct gv_prng prng;
    uint64_t flush_count;               /* intervals of profile.flush_s that have passed */
    struct corpus_prompt direct_prompt; /* of the client that bypasses the routers */
    struct lab_job direct_job;
    struct sched sched;
    struct lab_receiver receiver;
    struct lab_lookups lookups; /* of this rank; read them with lab_rank_lookups() */
};

static inline uint32_t lab_rank_count(const struct lab_engine *engine)
{
    return engine->others != NULL ? engine->profile.rank_count : 1;
}

/** Rank `i` of an engine. One without ranks is its own rank 0. */
static inline struct lab_engine *lab_rank_at(const struct lab_engine *engine, uint32_t i)
{
    return i == 0 ? engine->whole : &engine->others[i - 1];
}

/** The engine's own block, here called a page, is a whole number of the corpus's blocks. */
uint32_t lab_page_tokens(const struct profile *profile);
/** The KV memory that a checkpoint takes; 0: the engine needs none. */
uint32_t lab_checkpoint_tokens(const struct profile *profile);

void lab_cache_init(struct lab_cache *cache, const struct corpus *corpus);
void lab_cache_deinit(struct lab_cache *cache);
/** Tokens of `prompt` that are in the cache now: whole blocks, and never all of it. */
uint64_t lab_cache_find(const struct lab_cache *cache, const struct corpus_prompt *prompt);
/** Add a prompt with its answer, then evict down to `max_blocks`. */
void lab_cache_add(struct lab_cache *cache, const struct corpus_prompt *prompt,
                   uint64_t max_blocks);
/** Evict blocks that no job holds, down to `most`. */
void lab_cache_trim(struct lab_cache *cache, uint64_t most);
/** See lab_engine_lose(). */
void lab_cache_lose(struct lab_cache *cache, const struct corpus_prompt *prompt, uint32_t zone);
/** For the `cache` of an engine. */
extern const struct sched_cache_ops lab_cache_ops;
void lab_engine_count_lookup(struct lab_engine *engine, struct sched_request *work);

void lab_engine_init(struct lab_engine *engine, const struct corpus *corpus,
                     struct sched_limits limits);
/** Call it before the first job. */
void lab_engine_set_profile(struct lab_engine *engine, const struct profile *profile,
                            uint64_t seed);
void lab_engine_deinit(struct lab_engine *engine);

/** Make `job` (prompt set) a new request for the scheduler. lab_engine_submit() does that too. */
void lab_job_begin(struct lab_job *job);

/** The scheduler of the job's rank, which is chosen now if it has none. */
struct sched *lab_engine_sched_for(struct lab_engine *engine, struct lab_job *job, uint64_t now_us);

/** Queue `job` (prompt and number set); it stays where it is until END or lab_engine_remove(). */
void lab_engine_submit(struct lab_engine *engine, struct lab_job *job, uint64_t now_us);
/** The same for a job that has had its lab_job_begin(). */
void lab_engine_enqueue(struct lab_engine *engine, struct lab_job *job, uint64_t now_us);

/** The earliest time at which an event may happen; LAB_NEVER: there is no job. */
uint64_t lab_engine_due(const struct lab_engine *engine);

/** The next event up to `now_us`, and in `*at_us` its time; call it until SCHED_NOTHING. */
enum sched_event lab_engine_step(struct lab_engine *engine, uint64_t now_us, struct lab_job **job,
                                 uint64_t *at_us);

/** Compute nothing until `until_us`. */
void lab_engine_stall(struct lab_engine *engine, uint64_t now_us, uint64_t until_us);

/** Remove `job` in any state. */
void lab_engine_remove(struct lab_engine *engine, struct lab_job *job, uint64_t now_us);

/** Empty the cache. */
void lab_engine_flush(struct lab_engine *engine);

/** Drop from all tiers what a prompt of agents has behind its system prompt, unless it is in use.
 */
void lab_engine_lose(struct lab_engine *engine, const struct corpus_prompt *prompt);

/** Let the prefix cache use so many tokens of the memory. */
void lab_engine_limit_cache(struct lab_engine *engine, uint64_t tokens);

/** Of one rank. Jobs that await a KV cache count as waiting. */
struct lab_lookups lab_rank_lookups(struct lab_engine *rank);
struct sched_load lab_rank_load(const struct lab_engine *rank, uint64_t now_us);

/** Tokens of `prompt` that are in the cache of this engine or rank now. */
uint64_t lab_engine_cached(const struct lab_engine *engine, const struct corpus_prompt *prompt);

#endif
