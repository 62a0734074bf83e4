/*
 * engine.h - a simulated engine for real prompts, or one of its data-parallel ranks: the scheduler
 * (scheduler.h) with a prefix cache.
 *
 * Prompts and answers are divided into blocks of tokens. A block is identified by the hash of all
 * text up to its end, so equal hashes mean equal prefixes. Blocks of running requests stay in
 * memory; of the others the most recently used ones are cached.
 *
 * Pure: the time comes in as microseconds of any clock that never goes back. One thread.
 */
#ifndef MOCKWORKER_ENGINE_H
#define MOCKWORKER_ENGINE_H

#include "grapevine/base/map.h"
#include "grapevine/base/slice.h"
#include "host_cache.h"
#include "scheduler.h"

#define ENGINE_BYTES_PER_TOKEN 4 /* of text, about */
#define ENGINE_NEVER           SCHED_NEVER

struct engine_limits {
    uint32_t block_tokens;    /* tokens per cached block; at least 1 */
    uint32_t bytes_per_token; /* 0: ENGINE_BYTES_PER_TOKEN */
    struct sched_limits batch;
    uint64_t host_tokens;       /* of the second tier; 0: there is none */
    uint32_t checkpoint_blocks; /* see profile_checkpoint_blocks() */
    bool drops_last_block;      /* of each hit on the device, as vLLM 0.32 does with MTP */
};

/* When SGLang's HiCache writes a block to its store. */
enum write_policy : uint32_t {
    WRITE_THROUGH = 0,       /* when it is computed */
    WRITE_THROUGH_SELECTIVE, /* when a second request uses it */
    WRITE_BACK               /* when the device evicts it, which is not simulated */
};

/* A store that several engines write their blocks to, and load them from. */
struct shared_store {
    struct host_cache blocks;
    uint64_t capacity_tokens;
    enum write_policy write_policy;
    bool has_failed;           /* nothing is found or written, but its blocks stay */
    double delay_us_per_token; /* added to the time that a load from the host takes */
};

struct engine_job {
    struct sched_request request;
    uint64_t *blocks;        /* owned: one hash per whole block of prompt and answer */
    uint32_t block_count;    /* 0: it is computed, but not cached */
    uint32_t prompt_blocks;  /* whole ones of the prompt alone */
    uint32_t held_blocks;    /* leading ones that it holds in the cache */
    uint64_t checkpoints[3]; /* depths in blocks at which it has yet to leave one; 0: none */
    uint64_t store_key;      /* turns the hashes of its blocks into those of the shared store */
    uint64_t store_tokens;   /* the part of request.cached_tokens that came from that store */
};

/* What wants to know which blocks the cache has. All NULL: nobody. */
struct engine_watcher {
    void (*stored)(void *owner, uint64_t hash, uint64_t parent); /* 0: it has no parent */
    void (*removed)(void *owner, uint64_t hash);
    void (*offloaded)(void *owner, uint64_t hash, bool is_stored); /* or removed from the host */
    void *owner;
};

struct engine {
    struct engine_limits limits;
    struct engine_watcher watcher;
    struct gv_map cache;  /* block hash -> struct engine_block, owned */
    struct gv_list lru;   /* blocks that no job holds, used longest ago first */
    uint64_t held_blocks; /* that a job holds */
    struct host_cache host;
    struct shared_store *shared; /* borrowed; NULL: none */
    struct sched sched;
};

/** An engine with an empty cache and nothing to do. It must not move. */
void engine_init(struct engine *engine, struct engine_limits limits);

/** Free the cache. No job is submitted any more. */
void engine_deinit(struct engine *engine);

/** Empty the cache. Jobs under way continue. */
void engine_flush(struct engine *engine);

/** Tokens in the cache now. */
uint64_t engine_cached_tokens(const struct engine *engine);

/**
 * Fill `job` (zeroed) from the canonical prompt, which is the first `prompt_bytes` of `text`. The
 * rest is the answer as the next turn of the conversation will repeat it. Only hashes of the text
 * are stored. `output_tokens` of 0 counts as 1. Errors: GV_ENOMEM.
 */
GV_MUST_USE enum gv_err engine_job_init(const struct engine *engine, struct engine_job *job,
                                        struct gv_slice text, size_t prompt_bytes,
                                        uint32_t output_tokens);

/** Free the hashes. The job is not submitted. */
void engine_job_deinit(struct engine_job *job);

/** Queue `job` at `now_us`; it stays where it is until engine_remove(). */
void engine_submit(struct engine *engine, struct engine_job *job, uint64_t now_us);

/** Queue a job whose prompt another engine has computed, which had `cached_tokens` of it cached. */
void engine_submit_prefilled(struct engine *engine, struct engine_job *job, uint64_t cached_tokens,
                             uint64_t now_us);

/** Remove `job`, finished or not. */
void engine_remove(struct engine *engine, struct engine_job *job, uint64_t now_us);

/** Advance the simulation to `now_us`. */
void engine_advance(struct engine *engine, uint64_t now_us);

/** Tokens of `job` that exist at `now_us`, to which the engine has been advanced. */
uint32_t engine_tokens(const struct engine *engine, const struct engine_job *job, uint64_t now_us);

/** When the next token of `job` will exist if no other job interferes. ENGINE_NEVER: unknown; ask
 * again at engine_due(). */
uint64_t engine_next_token_at_us(const struct engine *engine, const struct engine_job *job,
                                 uint64_t now_us);

/** The earliest time at which a job may get its first or last token, or start to run; ENGINE_NEVER:
 * there is no job. */
uint64_t engine_due(const struct engine *engine);

#endif
