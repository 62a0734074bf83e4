/*
 * engine.c - the prefix cache behind the scheduler. See engine.h.
 */
#include "engine.h"

struct engine_block {
    struct gv_list link; /* in the engine's lru, while no job holds it */
    uint64_t hash;
    uint32_t jobs;      /* number of jobs that hold it */
    bool is_checkpoint; /* a part of one, which no job holds and no event names */
};

static struct gv_slice key_of(const uint64_t *hash)
{
    return gv_slice_of(hash, sizeof *hash);
}

static void check(const struct engine *engine)
{
    GV_ASSERT(engine->limits.block_tokens >= 1);
    GV_ASSERT(engine->held_blocks <= engine->cache.count);
}

/* ---- blocks ------------------------------------------------------------------------------------
 */

static void trim_blocks(struct engine *engine, uint64_t most)
{
    while (engine->cache.count > most && !gv_list_is_empty(&engine->lru)) {
        struct engine_block *block =
            GV_CONTAINER(gv_list_first(&engine->lru), struct engine_block, link);
        void *held = gv_map_take(&engine->cache, key_of(&block->hash));
        GV_ASSERT(held == block);
        gv_list_remove(&block->link);
        if (engine->watcher.removed != NULL && !block->is_checkpoint) {
            engine->watcher.removed(engine->watcher.owner, block->hash);
        }
        gv_mem_free(GV_MEM_GENERAL, block);
    }
}

static void report_offloaded(const struct engine *engine, uint64_t hash, bool is_stored)
{
    if (engine->watcher.offloaded != NULL) {
        engine->watcher.offloaded(engine->watcher.owner, hash, is_stored);
    }
}

static void trim_host(struct engine *engine, uint64_t tokens)
{
    uint64_t hash;
    while (host_cache_drop(&engine->host, tokens / engine->limits.block_tokens, &hash)) {
        report_offloaded(engine, hash, false);
    }
}

/* Find or add a block that follows `parent`. NULL: out of memory; then it is not cached. */
static struct engine_block *put(struct engine *engine, uint64_t hash, uint64_t parent)
{
    struct engine_block *block = gv_map_find(&engine->cache, key_of(&hash));
    if (block != NULL) {
        return block;
    }
    block = gv_mem_new(GV_MEM_GENERAL, sizeof *block);
    if (block == NULL) {
        return NULL;
    }
    block->hash = hash;
    gv_list_init(&block->link);
    if (gv_map_put(&engine->cache, key_of(&hash), block) != GV_OK) {
        gv_mem_free(GV_MEM_GENERAL, block);
        return NULL;
    }
    if (engine->watcher.stored != NULL) {
        engine->watcher.stored(engine->watcher.owner, hash, parent);
    }
    return block;
}

static uint64_t hold_blocks(struct engine *engine, struct engine_job *job, uint64_t count)
{
    while (job->held_blocks < count) {
        uint64_t parent = job->held_blocks > 0 ? job->blocks[job->held_blocks - 1] : 0;
        struct engine_block *block = put(engine, job->blocks[job->held_blocks], parent);
        if (block == NULL) {
            break;
        }
        if (block->jobs == 0) {
            gv_list_remove(&block->link);
            engine->held_blocks += 1;
        }
        block->jobs += 1;
        job->held_blocks += 1;
    }
    return (uint64_t)job->held_blocks * engine->limits.block_tokens;
}

/* Number of whole blocks in the first `tokens` of prompt and answer. */
static uint64_t blocks_of(const struct engine *engine, const struct engine_job *job,
                          uint64_t tokens)
{
    uint64_t blocks = tokens / engine->limits.block_tokens;
    uint64_t known = tokens <= job->request.prompt_tokens ? job->prompt_blocks : job->block_count;
    return blocks < known ? blocks : known;
}

/* ---- checkpoints ---- */

/* The parts of a checkpoint are named after the block that it follows. The first is evicted first.
 */
static uint64_t checkpoint_hash(const struct engine_job *job, uint64_t depth, uint32_t part)
{
    return ~job->blocks[depth - 1] + part;
}

static void use_checkpoint(struct engine *engine, const struct engine_job *job, uint64_t depth)
{
    for (uint32_t part = 0; part < engine->limits.checkpoint_blocks; part++) {
        uint64_t hash = checkpoint_hash(job, depth, part);
        struct engine_block *block = gv_map_find(&engine->cache, key_of(&hash));
        if (block == NULL) {
            block = gv_mem_new(GV_MEM_GENERAL, sizeof *block);
            if (block == NULL || gv_map_put(&engine->cache, key_of(&hash), block) != GV_OK) {
                gv_mem_free(GV_MEM_GENERAL, block);
                return;
            }
            *block = (struct engine_block){.hash = hash, .is_checkpoint = true};
            gv_list_init(&block->link);
        }
        gv_list_remove(&block->link);
        gv_list_add(&engine->lru, &block->link);
    }
}

/* Note where the job will leave checkpoints, and return the last one in its `cached` blocks. */
static uint64_t resume(const struct engine *engine, struct engine_job *job, uint64_t cached)
{
    job->checkpoints[0] = cached;
    job->checkpoints[1] = blocks_of(engine, job, job->request.prompt_tokens - 1);
    job->checkpoints[2] = blocks_of(engine, job, job->request.prompt_tokens);
    for (size_t i = 1; i <= 2 && engine->limits.drops_last_block; i++) {
        job->checkpoints[i] -= job->checkpoints[i] > 0;
    }
    for (; cached > 0; cached--) {
        uint64_t hash = checkpoint_hash(job, cached, 0);
        if (gv_map_find(&engine->cache, key_of(&hash)) != NULL) {
            break;
        }
    }
    return cached;
}

/* ---- the shared store ---- */

static bool reaches_store(const struct engine *engine)
{
    return engine->shared != NULL && !engine->shared->has_failed;
}

/* Load the blocks from `first` on, and return where they end. */
static uint64_t load_shared(const struct engine *engine, struct engine_job *job, uint64_t first,
                            uint64_t most)
{
    uint64_t end = first;
    while (end < most && reaches_store(engine) &&
           host_cache_has(&engine->shared->blocks, job->blocks[end] ^ job->store_key)) {
        end += 1;
    }
    uint64_t tokens = (end - first) * engine->limits.block_tokens;
    job->request.loaded_tokens += tokens;
    job->request.load_delay_us =
        tokens > 0 ? engine->shared->delay_us_per_token * (double)tokens : 0;
    if (!job->request.is_admitted) {
        job->store_tokens += tokens; /* an attempt that lacked memory has left them on the device */
    }
    return end;
}

/* The deepest block is written first, so that it is evicted before its prefix. */
static void write_shared(const struct engine *engine, const struct engine_job *job, uint64_t count)
{
    struct shared_store *shared = engine->shared;
    if (!reaches_store(engine) || shared->write_policy == WRITE_BACK) {
        return;
    }
    uint64_t reused = job->request.cached_tokens / engine->limits.block_tokens;
    if (shared->write_policy == WRITE_THROUGH_SELECTIVE && reused < count) {
        count = reused;
    }
    for (; count > 0; count--) {
        (void)host_cache_use(&shared->blocks, job->blocks[count - 1] ^ job->store_key);
    }
    uint64_t hash;
    while (host_cache_drop(&shared->blocks, shared->capacity_tokens / engine->limits.block_tokens,
                           &hash)) {
    }
}

/* ---- for the scheduler -------------------------------------------------------------------------
 */

static uint64_t hold(void *cache, struct sched_request *request)
{
    struct engine *engine = cache;
    struct engine_job *job = GV_CONTAINER(request, struct engine_job, request);
    uint64_t most = blocks_of(engine, job, request->prompt_tokens + request->made_tokens - 1);
    uint64_t there = 0;
    while (there < most && gv_map_find(&engine->cache, key_of(&job->blocks[there])) != NULL) {
        there += 1;
    }
    there -= there > 0 && engine->limits.drops_last_block;
    if (engine->limits.checkpoint_blocks > 0) {
        there = resume(engine, job, there);
    }
    while (there < most && host_cache_has(&engine->host, job->blocks[there])) {
        there += 1;
        request->loaded_tokens += engine->limits.block_tokens;
    }
    uint64_t held = hold_blocks(engine, job, load_shared(engine, job, there, most));
    if (!request->is_admitted && job->store_tokens > held) {
        job->store_tokens = held;
    }
    return held;
}

static uint64_t store(void *cache, struct sched_request *request, uint64_t tokens)
{
    struct engine_job *job = GV_CONTAINER(request, struct engine_job, request);
    uint64_t blocks = blocks_of(cache, job, tokens);
    for (size_t i = 0; i < sizeof job->checkpoints / sizeof job->checkpoints[0]; i++) {
        if (job->checkpoints[i] > 0 && job->checkpoints[i] <= blocks) {
            use_checkpoint(cache, job, job->checkpoints[i]);
            job->checkpoints[i] = 0;
        }
    }
    if (job->held_blocks < job->prompt_blocks && blocks >= job->prompt_blocks) {
        write_shared(cache, job, blocks);
    }
    return hold_blocks(cache, job, blocks);
}

/* Release the deepest block first: it is then evicted before its prefix. */
static void release(void *cache, struct sched_request *request)
{
    struct engine *engine = cache;
    struct engine_job *job = GV_CONTAINER(request, struct engine_job, request);
    write_shared(engine, job, job->held_blocks);
    while (job->held_blocks > 0) {
        job->held_blocks -= 1;
        struct engine_block *block =
            gv_map_find(&engine->cache, key_of(&job->blocks[job->held_blocks]));
        GV_ASSERT(block != NULL && block->jobs > 0);
        block->jobs -= 1;
        if (block->jobs == 0) {
            engine->held_blocks -= 1;
            gv_list_add(&engine->lru, &block->link);
        }
        if (engine->limits.host_tokens > 0 && host_cache_use(&engine->host, block->hash)) {
            report_offloaded(engine, block->hash, true);
        }
    }
    trim_host(engine, engine->limits.host_tokens);
}

static uint64_t held_tokens(const void *cache)
{
    const struct engine *engine = cache;
    return engine->held_blocks * engine->limits.block_tokens;
}

static void trim(void *cache, uint64_t tokens)
{
    struct engine *engine = cache;
    trim_blocks(engine, tokens / engine->limits.block_tokens);
}

static const struct sched_cache_ops cache_ops = {
    .hold = hold, .store = store, .release = release, .held = held_tokens, .trim = trim};

/* ---- the engine --------------------------------------------------------------------------------
 */

void engine_init(struct engine *engine, struct engine_limits limits)
{
    *engine = (struct engine){.limits = limits};
    gv_map_init(&engine->cache, GV_MEM_GENERAL, SIZE_MAX / 2, NULL);
    gv_list_init(&engine->lru);
    host_cache_init(&engine->host);
    sched_init(&engine->sched, limits.batch, &cache_ops, engine);
    check(engine);
}

void engine_flush(struct engine *engine)
{
    sched_flush(&engine->sched);
    trim_host(engine, 0);
    check(engine);
}

void engine_deinit(struct engine *engine)
{
    sched_deinit(&engine->sched);
    GV_ASSERT(engine->held_blocks == 0);
    trim_blocks(engine, 0);
    host_cache_deinit(&engine->host);
    gv_map_deinit(&engine->cache);
}

uint64_t engine_cached_tokens(const struct engine *engine)
{
    return (uint64_t)engine->cache.count * engine->limits.block_tokens;
}

enum gv_err engine_job_init(const struct engine *engine, struct engine_job *job,
                            struct gv_slice text, size_t prompt_bytes, uint32_t output_tokens)
{
    GV_ASSERT(prompt_bytes <= text.len);
    uint32_t token_bytes = engine->limits.bytes_per_token;
    token_bytes = token_bytes == 0 ? ENGINE_BYTES_PER_TOKEN : token_bytes;
    size_t block_bytes = (size_t)engine->limits.block_tokens * token_bytes;
    size_t count = engine->limits.batch.cache_tokens == 0 ? 0 : text.len / block_bytes;
    uint64_t *blocks = gv_mem_new(GV_MEM_GENERAL, (count + 1) * sizeof *blocks);
    if (blocks == NULL) {
        return GV_ENOMEM;
    }
    uint64_t chain[2] = {0, 0};
    for (size_t i = 0; i < count; i++) {
        chain[0] = gv_siphash(chain, gv_slice_of(text.data + i * block_bytes, block_bytes));
        blocks[i] = chain[0];
    }
    uint64_t tokens = (prompt_bytes + token_bytes - 1) / token_bytes;
    *job = (struct engine_job){.request = {.prompt_tokens = tokens == 0 ? 1 : tokens,
                                           .output_tokens = output_tokens == 0 ? 1 : output_tokens},
                               .blocks = blocks,
                               .block_count = (uint32_t)count,
                               .prompt_blocks =
                                   count == 0 ? 0 : (uint32_t)(prompt_bytes / block_bytes)};
    return GV_OK; /* the list links are zero, so the job may still be moved */
}

void engine_job_deinit(struct engine_job *job)
{
    GV_ASSERT(job->request.state == SCHED_NEW);
    gv_mem_free(GV_MEM_GENERAL, job->blocks);
    *job = (struct engine_job){.blocks = NULL};
}

/* Events are dropped: job.c reads the number of tokens of each job instead. */
void engine_advance(struct engine *engine, uint64_t now_us)
{
    struct sched_request *request;
    while (sched_take_event(&engine->sched, now_us, &request) != SCHED_NOTHING) {
    }
    check(engine);
}

void engine_submit(struct engine *engine, struct engine_job *job, uint64_t now_us)
{
    sched_submit(&engine->sched, &job->request, now_us);
    engine_advance(engine, now_us);
}

void engine_submit_prefilled(struct engine *engine, struct engine_job *job, uint64_t cached_tokens,
                             uint64_t now_us)
{
    uint64_t most = job->request.prompt_tokens - 1;
    job->request.cached_tokens = cached_tokens < most ? cached_tokens : most;
    job->request.ready_tokens = job->request.prompt_tokens;
    engine_submit(engine, job, now_us);
}

void engine_remove(struct engine *engine, struct engine_job *job, uint64_t now_us)
{
    sched_remove(&engine->sched, &job->request, now_us);
    engine_advance(engine, now_us);
}

uint32_t engine_tokens(const struct engine *engine, const struct engine_job *job, uint64_t now_us)
{
    return sched_made(&engine->sched, &job->request, now_us);
}

uint64_t engine_next_token_at_us(const struct engine *engine, const struct engine_job *job,
                                 uint64_t now_us)
{
    return sched_next_token_at_us(&engine->sched, &job->request, now_us);
}

uint64_t engine_due(const struct engine *engine)
{
    return sched_due(&engine->sched);
}
