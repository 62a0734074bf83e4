/* cache.c - the prefix cache behind the scheduler. See engine.h. */
#include "engine.h"

struct held {
    struct gv_list link; /* in the lru while no job holds it */
    uint32_t segment;
    uint32_t depth; /* not 0: this is a checkpoint, behind so many blocks of a text */
    uint32_t count; /* of its leading blocks */
    uint32_t jobs;  /* that hold it */
};

static struct gv_slice key_of(const uint32_t *segment)
{
    return gv_slice_of(segment, sizeof *segment);
}

static uint64_t checkpoint_key(uint32_t segment, uint32_t depth)
{
    return (uint64_t)segment << 32 | depth;
}

static struct held *find(const struct lab_cache *cache, uint32_t segment)
{
    return gv_map_find(&cache->segments, key_of(&segment));
}

/* ---- the cache ---------------------------------------------------------------------------------
 */

void lab_cache_init(struct lab_cache *cache, const struct corpus *corpus)
{
    *cache = (struct lab_cache){.corpus = corpus};
    gv_map_init(&cache->segments, GV_MEM_GENERAL, SIZE_MAX / 2, NULL);
    gv_list_init(&cache->lru);
}

static void report(const struct lab_cache *cache, struct lab_cache_change change)
{
    if (cache->watcher.on_change != NULL && change.count != change.before) {
        cache->watcher.on_change(cache->watcher.owner, &change);
    }
}

static void drop(struct lab_cache *cache, struct held *held)
{
    cache->blocks -= held->count;
    uint64_t key = checkpoint_key(held->segment, held->depth);
    (void)gv_map_take(&cache->segments,
                      held->depth > 0 ? gv_slice_of(&key, sizeof key) : key_of(&held->segment));
    gv_list_remove(&held->link);
    gv_mem_free(GV_MEM_GENERAL, held);
}

static struct held *next_victim(const struct lab_cache *cache)
{
    struct gv_list *victim = gv_list_first(&cache->lru);
    uint64_t seen = 1;
    for (struct gv_list *at = victim->next; cache->victims != NULL && at != &cache->lru;
         at = at->next) {
        victim = gv_prng_below(cache->victims, ++seen) == 0 ? at : victim;
    }
    return GV_CONTAINER(victim, struct held, link);
}

void lab_cache_trim(struct lab_cache *cache, uint64_t most)
{
    while (cache->blocks > most && !gv_list_is_empty(&cache->lru)) {
        struct held *victim = next_victim(cache);
        if (victim->depth > 0) {
            drop(cache, victim);
            continue;
        }
        uint64_t over = cache->blocks - most;
        uint32_t left = over < victim->count ? victim->count - (uint32_t)over : 0;
        report(cache, (struct lab_cache_change){
                          .segment = victim->segment, .count = left, .before = victim->count});
        if (over < victim->count) {
            victim->count -= (uint32_t)over;
            cache->blocks -= over;
            return;
        }
        drop(cache, victim);
    }
}

void lab_cache_deinit(struct lab_cache *cache)
{
    GV_ASSERT(cache->held_blocks == 0);
    lab_cache_trim(cache, 0);
    gv_map_deinit(&cache->segments);
}

/* The name under which a zone caches segment `i` of a prompt. */
static uint32_t item_of(const struct lab_cache *cache, const struct corpus_prompt *prompt,
                        uint32_t zone, uint32_t i)
{
    return cache->corpus->paths[prompt->path + i] + zone * (UINT32_MAX / LAB_ZONES_MAX);
}

/* Cached leading blocks among the first `count` segments of the prompt's text. */
static uint64_t match(const struct lab_cache *cache, const struct corpus_prompt *prompt,
                      uint32_t zone, uint32_t count)
{
    uint64_t blocks = 0;
    for (uint32_t i = 0; i < count; i++) {
        uint32_t segment = cache->corpus->paths[prompt->path + i];
        const struct held *held = find(cache, item_of(cache, prompt, zone, i));
        if (held == NULL) {
            break;
        }
        blocks += held->count;
        if (held->count < cache->corpus->segments[segment].count) {
            break;
        }
    }
    return blocks;
}

uint64_t lab_cache_find(const struct lab_cache *cache, const struct corpus_prompt *prompt)
{
    uint64_t blocks = match(cache, prompt, 0, prompt->path_count);
    uint64_t most = (prompt->tokens - 1) / LAB_BLOCK_TOKENS; /* the last token is always computed */
    return (blocks < most ? blocks : most) * LAB_BLOCK_TOKENS;
}

static void hold_one(struct lab_cache *cache, struct held *held)
{
    if (held->jobs == 0) {
        gv_list_remove(&held->link);
        cache->held_blocks += held->count;
    }
    held->jobs += 1;
}

/* Cache at least `count` blocks of a segment. NULL: out of memory, it is not cached. */
static struct held *put(struct lab_cache *cache, uint32_t segment, uint32_t count)
{
    struct held *held = find(cache, segment);
    if (held == NULL) {
        held = gv_mem_new(GV_MEM_GENERAL, sizeof *held);
        if (held == NULL || gv_map_put(&cache->segments, key_of(&segment), held) != GV_OK) {
            gv_mem_free(GV_MEM_GENERAL, held);
            return NULL;
        }
        held->segment = segment;
        gv_list_init(&held->link);
        gv_list_add(&cache->lru, &held->link);
    }
    if (count > held->count) {
        cache->blocks += count - held->count;
        cache->held_blocks += held->jobs > 0 ? count - held->count : 0;
        held->count = count;
    }
    return held;
}

/* Whole blocks in the first `tokens`, as far as the text is known. */
static uint32_t known_blocks(const struct corpus_prompt *prompt, uint64_t tokens)
{
    uint64_t blocks = tokens / LAB_BLOCK_TOKENS;
    return blocks < prompt->whole_count ? (uint32_t)blocks : prompt->whole_count;
}

static uint64_t store_blocks(struct lab_cache *cache, struct lab_job *job, uint32_t blocks)
{
    const struct corpus_prompt *prompt = job->prompt;
    uint64_t at = 0;
    for (uint32_t i = 0; i < prompt->whole_path_count && at < blocks; i++) {
        uint32_t segment = cache->corpus->paths[prompt->path + i];
        uint32_t count = cache->corpus->segments[segment].count;
        uint32_t wanted = blocks - at < count ? (uint32_t)(blocks - at) : count;
        const struct held *present = find(cache, item_of(cache, prompt, job->zone, i));
        uint32_t before = present != NULL ? present->count : 0;
        struct held *held = put(cache, item_of(cache, prompt, job->zone, i), wanted);
        if (held == NULL) {
            break;
        }
        uint32_t parent = i > 0 ? cache->corpus->paths[prompt->path + i - 1] : 0;
        report(cache, (struct lab_cache_change){
                          .segment = segment,
                          .count = held->count,
                          .before = before,
                          .parent = parent,
                          .parent_count = i > 0 ? cache->corpus->segments[parent].count : 0});
        if (i >= job->held_segments) {
            hold_one(cache, held);
            job->held_segments = i + 1;
        }
        at += wanted;
    }
    return at;
}

static void release_all(struct lab_cache *cache, struct lab_job *job)
{
    while (job->held_segments > 0) {
        job->held_segments -= 1;
        struct held *held = find(cache, item_of(cache, job->prompt, job->zone, job->held_segments));
        GV_ASSERT(held != NULL && held->jobs > 0);
        held->jobs -= 1;
        if (held->jobs == 0) {
            cache->held_blocks -= held->count;
            gv_list_add(&cache->lru, &held->link);
        }
    }
}

static void add_blocks(struct lab_cache *cache, const struct corpus_prompt *prompt, uint32_t zone,
                       uint32_t blocks, uint64_t max_blocks)
{
    struct lab_job job = {.prompt = prompt, .zone = zone};
    (void)store_blocks(cache, &job, blocks);
    release_all(cache, &job);
    lab_cache_trim(cache, max_blocks);
}

void lab_cache_add(struct lab_cache *cache, const struct corpus_prompt *prompt, uint64_t max_blocks)
{
    add_blocks(cache, prompt, 0, prompt->whole_count, max_blocks);
}

void lab_cache_lose(struct lab_cache *cache, const struct corpus_prompt *prompt, uint32_t zone)
{
    uint32_t shared_count = cache->corpus->shared_blocks > 0 ? 1 : 0;
    for (uint32_t i = prompt->path_count; i > shared_count; i--) {
        struct held *held = find(cache, item_of(cache, prompt, zone, i - 1));
        if (held != NULL && held->jobs == 0) {
            report(cache,
                   (struct lab_cache_change){.segment = held->segment, .before = held->count});
            drop(cache, held);
        }
    }
}

/* ---- pages and checkpoints ---- */

uint32_t lab_page_tokens(const struct profile *profile)
{
    uint32_t blocks = (profile->block_tokens + LAB_BLOCK_TOKENS - 1) / LAB_BLOCK_TOKENS;
    return (blocks > 0 ? blocks : 1) * LAB_BLOCK_TOKENS;
}

uint32_t lab_checkpoint_tokens(const struct profile *profile)
{
    return profile_checkpoint_blocks(profile, lab_page_tokens(profile)) * lab_page_tokens(profile);
}

/* Those of the first `blocks` that are in whole pages. */
static uint32_t whole_pages(const struct lab_engine *engine, uint64_t blocks)
{
    return (uint32_t)(blocks -
                      blocks % (lab_page_tokens(&engine->whole->profile) / LAB_BLOCK_TOKENS));
}

/* The item that has the last of a job's first `depth` blocks. */
static uint32_t item_at(const struct lab_cache *cache, const struct lab_job *job, uint32_t depth)
{
    const uint32_t *path = &cache->corpus->paths[job->prompt->path];
    uint32_t i = 0;
    for (; depth > cache->corpus->segments[path[i]].count; i++) {
        depth -= cache->corpus->segments[path[i]].count;
    }
    return item_of(cache, job->prompt, job->zone, i);
}

static struct held *find_checkpoint(const struct lab_cache *cache, const struct lab_job *job,
                                    uint32_t depth)
{
    uint64_t key = checkpoint_key(item_at(cache, job, depth), depth);
    return gv_map_find(&cache->segments, gv_slice_of(&key, sizeof key));
}

/* Add a checkpoint, or make it the most recently used item. No job holds one. */
static void use_checkpoint(struct lab_engine *engine, const struct lab_job *job, uint32_t depth)
{
    struct lab_cache *cache = &engine->cache;
    struct held *held = find_checkpoint(cache, job, depth);
    if (held == NULL) {
        held = gv_mem_new(GV_MEM_GENERAL, sizeof *held);
        GV_ASSERT(held != NULL); /* a few bytes of a tool */
        *held = (struct held){.segment = item_at(cache, job, depth),
                              .depth = depth,
                              .count = lab_checkpoint_tokens(&engine->whole->profile) /
                                       LAB_BLOCK_TOKENS};
        uint64_t key = checkpoint_key(held->segment, depth);
        GV_ASSERT(gv_map_put(&cache->segments, gv_slice_of(&key, sizeof key), held) == GV_OK);
        gv_list_init(&held->link);
        cache->blocks += held->count;
    }
    gv_list_remove(&held->link);
    gv_list_add(&cache->lru, &held->link);
}

/* How many of a prompt's cached `blocks` the engine need not compute again. */
static uint32_t resumable(const struct lab_engine *engine, const struct lab_job *job,
                          uint64_t blocks)
{
    uint32_t depth = whole_pages(engine, blocks);
    bool needs_checkpoint = lab_checkpoint_tokens(&engine->whole->profile) > 0;
    while (needs_checkpoint && depth > 0 && find_checkpoint(&engine->cache, job, depth) == NULL) {
        depth = whole_pages(engine, depth - 1);
    }
    return depth;
}

/* ---- for the scheduler -------------------------------------------------------------------------
 */

static uint64_t hold(void *cache, struct sched_request *work)
{
    struct lab_job *job = GV_CONTAINER(work, struct lab_job, work);
    struct lab_engine *rank = GV_CONTAINER(cache, struct lab_engine, cache);
    struct lab_engine *engine = rank->whole;
    uint32_t known = known_blocks(job->prompt, work->prompt_tokens + work->made_tokens - 1);
    uint64_t blocks = match(cache, job->prompt, 0, job->prompt->whole_path_count);
    uint64_t offloaded = match(&rank->host, job->prompt, 0, job->prompt->whole_path_count);
    blocks = blocks < known ? blocks : known;
    offloaded = whole_pages(engine, offloaded < known ? offloaded : known);
    if (lab_checkpoint_tokens(&engine->profile) > 0) {
        job->checkpoints[0] = whole_pages(engine, blocks);
        job->checkpoints[1] =
            whole_pages(engine, known_blocks(job->prompt, work->prompt_tokens - 1));
        job->checkpoints[2] = whole_pages(engine, known_blocks(job->prompt, work->prompt_tokens));
    }
    blocks = resumable(rank, job, blocks);
    if (offloaded > blocks) {
        engine->has_loaded = true;
        work->loaded_tokens += (offloaded - blocks) * LAB_BLOCK_TOKENS;
        blocks = offloaded;
    }
    const struct lab_store *shared = job->peer != NULL ? engine->link : engine->store;
    if (shared != NULL && !shared->has_failed) {
        uint64_t stored =
            match(job->peer != NULL ? &job->peer->host : &shared->cache, job->prompt,
                  job->peer != NULL ? 0 : engine->zone, job->prompt->whole_path_count);
        stored = whole_pages(engine, stored < known ? stored : known);
        if (stored > blocks) {
            engine->has_loaded = true;
            work->loaded_tokens +=
                (uint64_t)((double)(stored - blocks) * LAB_BLOCK_TOKENS * shared->slowness);
            blocks = stored;
        }
    }
    return store_blocks(cache, job, (uint32_t)blocks) * LAB_BLOCK_TOKENS;
}

static uint64_t store(void *cache, struct sched_request *work, uint64_t tokens)
{
    struct lab_job *job = GV_CONTAINER(work, struct lab_job, work);
    struct lab_engine *rank = GV_CONTAINER(cache, struct lab_engine, cache);
    struct lab_engine *engine = rank->whole;
    uint32_t blocks =
        engine->is_cacheless ? 0 : whole_pages(engine, known_blocks(job->prompt, tokens));
    for (size_t i = 0; i < sizeof job->checkpoints / sizeof job->checkpoints[0]; i++) {
        if (job->checkpoints[i] > 0 && job->checkpoints[i] <= blocks) {
            use_checkpoint(rank, job, job->checkpoints[i]);
            job->checkpoints[i] = 0;
        }
    }
    if (engine->store != NULL && !engine->store->has_failed) {
        add_blocks(&engine->store->cache, job->prompt, engine->zone, blocks,
                   engine->store->tokens / LAB_BLOCK_TOKENS);
    }
    if (engine->host_tokens > 0) {
        add_blocks(&rank->host, job->prompt, 0, blocks,
                   engine->host_tokens / lab_rank_count(engine) / LAB_BLOCK_TOKENS);
    }
    return store_blocks(cache, job, blocks) * LAB_BLOCK_TOKENS;
}

/* The scheduler does not tell when it admits a job. So a job is counted when somebody asks while it
 * runs, or else when it stops. */
void lab_engine_count_lookup(struct lab_engine *engine, struct sched_request *work)
{
    struct lab_job *job = GV_CONTAINER(work, struct lab_job, work);
    if (work->is_admitted && !job->is_counted) {
        job->is_counted = true;
        engine->lookups.queried_tokens += work->prompt_tokens;
        engine->lookups.cached_tokens += work->cached_tokens;
    }
}

static void release(void *cache, struct sched_request *work)
{
    lab_engine_count_lookup(GV_CONTAINER(cache, struct lab_engine, cache), work);
    release_all(cache, GV_CONTAINER(work, struct lab_job, work));
}

static uint64_t held_tokens(const void *cache)
{
    return ((const struct lab_cache *)cache)->held_blocks * LAB_BLOCK_TOKENS;
}

static void trim(void *cache, uint64_t tokens)
{
    lab_cache_trim(cache, tokens / LAB_BLOCK_TOKENS);
}

const struct sched_cache_ops lab_cache_ops = {
    .hold = hold, .store = store, .release = release, .held = held_tokens, .trim = trim};

uint64_t lab_engine_cached(const struct lab_engine *engine, const struct corpus_prompt *prompt)
{
    uint64_t blocks = lab_cache_find(&engine->cache, prompt) / LAB_BLOCK_TOKENS;
    return (uint64_t)resumable(engine, &(struct lab_job){.prompt = prompt}, blocks) *
           LAB_BLOCK_TOKENS;
}
