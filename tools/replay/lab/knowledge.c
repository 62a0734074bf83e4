/* knowledge.c - see knowledge.h. */
#include "knowledge.h"

/* An event has the hashes of so many blocks each, so that long runs are not stored as thousands. */
#define CHUNK_BLOCKS 8u

static uint64_t hash_of(uint32_t segment, uint32_t chunk)
{
    return ((uint64_t)segment + 1) << 32 | chunk;
}

static uint32_t chunks_of(uint32_t blocks)
{
    return (blocks + CHUNK_BLOCKS - 1) / CHUNK_BLOCKS;
}

/* The engine's cache has other blocks of a segment than before. */
static void on_change(void *owner, const struct lab_cache_change *change)
{
    struct lab_listener *listener = owner;
    bool grows = change->count > change->before;
    uint32_t from = chunks_of(grows ? change->before : change->count);
    uint32_t upto = chunks_of(grows ? change->count : change->before);
    struct gv_kv_event event = {.kind = grows ? GV_KV_STORED : GV_KV_REMOVED,
                                .block_tokens = CHUNK_BLOCKS * LAB_BLOCK_TOKENS};
    if (from > 0) {
        event.parent = hash_of(change->segment, from - 1);
    } else if (change->parent_count > 0) {
        event.parent = hash_of(change->parent, chunks_of(change->parent_count) - 1);
    }
    gv_kv_blocks_begin(&listener->blocks);
    for (uint32_t i = from; i < upto; i++) {
        /* Engines drop the last block first. */
        event.hashes[event.count++] = hash_of(change->segment, grows ? i : upto - 1 - (i - from));
        if (event.count == GV_KV_HASHES_MAX || i + 1 == upto) {
            gv_kv_blocks_apply(&listener->blocks, &event,
                               gv_stamp_from_wall_ms(*listener->wall_ms));
            event.parent = event.hashes[event.count - 1];
            event.continues = true;
            event.count = 0;
        }
    }
}

static void on_clear(void *owner)
{
    struct lab_listener *listener = owner;
    gv_kv_blocks_clear(&listener->blocks);
    listener->is_emptied = true;
}

void lab_listener_open(struct lab_listener *listener, struct lab_engine *engine, uint64_t *wall_ms)
{
    *listener = (struct lab_listener){.wall_ms = wall_ms};
    gv_kv_blocks_init(&listener->blocks);
    engine->cache.watcher =
        (struct lab_cache_watcher){.on_change = on_change, .on_clear = on_clear, .owner = listener};
}

void lab_listener_close(struct lab_listener *listener, struct lab_engine *engine)
{
    engine->cache.watcher = (struct lab_cache_watcher){.owner = NULL};
    gv_kv_blocks_deinit(&listener->blocks);
}

uint32_t lab_listener_conclude(struct lab_listener *listener, struct gv_tries *tries,
                               const char *key, uint32_t engine, struct gv_operation *operations,
                               uint32_t max)
{
    struct gv_cache_events *events = &listener->events;
    bool is_dropping = gv_kv_blocks_watermark(&listener->blocks, &events->watermark);
    events->tokens[GV_TIER_DEVICE] = gv_kv_blocks_tokens(&listener->blocks, GV_TIER_DEVICE);
    events->is_backlogged =
        gv_kv_backlog_note(&listener->backlog, listener->has_queue, events->watermark,
                           gv_stamp_from_wall_ms(*listener->wall_ms));
    if (listener->is_emptied) {
        listener->is_emptied = false;
        gv_tries_forget(tries, key, engine, GV_WATERMARK_RESTARTED, *listener->wall_ms, operations);
        return 1;
    }
    return is_dropping && !events->is_backlogged
               ? gv_tries_evict(tries, engine, events->watermark, *listener->wall_ms, operations,
                                max)
               : 0;
}

/* As proxy/request/completion.c. */
bool lab_recall_compare(const struct lab_recall *recall, const struct lab_progress *answer,
                        struct gv_load_table *load, struct gv_tries *tries,
                        struct gv_operation *operation)
{
    uint64_t since_ms;
    if (recall->is_known) {
        double from = (double)recall->part.from * LAB_BLOCK_TOKENS;
        double upto = (double)recall->part.upto * LAB_BLOCK_TOKENS;
        double cached =
            answer->cached_tokens > 0 ? (double)answer->cached_tokens + LAB_BLOCK_TOKENS : 0;
        double found = cached >= upto ? 1 : cached > from ? (cached - from) / (upto - from) : 0;
        gv_engine_cache_note(gv_load_cache(load, answer->engine), recall->part.newer,
                             recall->part.upto - recall->part.from, found);
    }
    struct gv_watch_seen seen = {.prompt = recall->prompt,
                                 .prompt_tokens = answer->prompt_tokens,
                                 .predicted = recall->predicted_tokens,
                                 .reported = answer->cached_tokens,
                                 .now_ms = answer->now_us / 1000 + 1,
                                 .sent_wall_ms = recall->sent_wall_ms};
    if (!recall->is_checkable || recall->predicted_tokens == 0 ||
        !gv_watch_note(gv_load_watch(load, answer->engine), &seen, &since_ms)) {
        return false;
    }
    gv_tries_forget(tries, "*", answer->engine, GV_WATERMARK_RESTARTED, since_ms, operation);
    return true;
}

/* ---- truth -------------------------------------------------------------------------------------
 */

bool lab_pending_init(struct lab_pending *pending, const struct corpus *corpus)
{
    *pending = (struct lab_pending){.corpus = corpus};
    pending->next = gv_mem_new(GV_MEM_GENERAL, (corpus->prompt_count + 1) * sizeof(uint32_t));
    pending->engine = gv_mem_new(GV_MEM_GENERAL, (corpus->prompt_count + 1) * sizeof(uint32_t));
    for (uint32_t i = 0; i < LAB_ENGINES_MAX; i++) {
        pending->first[i] = LAB_NONE;
    }
    for (size_t i = 0; pending->engine != NULL && i < corpus->prompt_count; i++) {
        pending->engine[i] = LAB_NONE;
    }
    return pending->next != NULL && pending->engine != NULL;
}

void lab_pending_deinit(struct lab_pending *pending)
{
    gv_mem_free(GV_MEM_GENERAL, pending->next);
    gv_mem_free(GV_MEM_GENERAL, pending->engine);
    *pending = (struct lab_pending){.corpus = NULL};
}

void lab_pending_add(struct lab_pending *pending, uint32_t engine,
                     const struct corpus_prompt *prompt)
{
    uint32_t number = (uint32_t)(prompt - pending->corpus->prompts);
    if (pending->engine[number] != LAB_NONE) {
        lab_pending_remove(pending, pending->engine[number], prompt);
    }
    pending->engine[number] = engine;
    pending->next[number] = pending->first[engine];
    pending->first[engine] = number;
}

void lab_pending_remove(struct lab_pending *pending, uint32_t engine,
                        const struct corpus_prompt *prompt)
{
    uint32_t number = (uint32_t)(prompt - pending->corpus->prompts);
    if (pending->engine[number] != engine) {
        return;
    }
    uint32_t *link = &pending->first[engine];
    while (*link != number) {
        link = &pending->next[*link];
    }
    *link = pending->next[number];
    pending->engine[number] = LAB_NONE;
}

static uint32_t common_blocks(const struct corpus *corpus, const struct corpus_prompt *a,
                              const struct corpus_prompt *b)
{
    uint32_t blocks = 0;
    for (uint32_t i = 0; i < a->path_count && i < b->path_count &&
                         corpus->paths[a->path + i] == corpus->paths[b->path + i];
         i++) {
        blocks += corpus->segments[corpus->paths[a->path + i]].count;
    }
    return blocks;
}

uint32_t lab_truth(const struct lab_pending *pending, const struct lab_engine *engine,
                   uint32_t number, const struct corpus_prompt *prompt)
{
    const struct corpus *corpus = pending->corpus;
    uint32_t most = (uint32_t)(lab_engine_cached(engine, prompt) / LAB_BLOCK_TOKENS);
    for (uint32_t i = pending->first[number]; i != LAB_NONE; i = pending->next[i]) {
        uint32_t blocks = common_blocks(corpus, &corpus->prompts[i], prompt);
        most = blocks > most ? blocks : most;
    }
    return most < prompt->block_count ? most : prompt->block_count;
}
