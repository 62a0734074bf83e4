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
    gv_kv_blocks_begin(&listener->follower.stream.blocks);
    for (uint32_t i = from; i < upto; i++) {
        /* Engines drop the last block first. */
        event.hashes[event.count++] = hash_of(change->segment, grows ? i : upto - 1 - (i - from));
        if (event.count == GV_KV_HASHES_MAX || i + 1 == upto) {
            gv_kv_blocks_apply(&listener->follower.stream.blocks, &event,
                               gv_stamp_from_wall_ms(*listener->wall_ms));
            listener->follower.stream.counters.events += 1;
            event.parent = event.hashes[event.count - 1];
            event.continues = true;
            event.count = 0;
        }
    }
}

static void on_clear(void *owner)
{
    struct lab_listener *listener = owner;
    gv_kv_blocks_clear(&listener->follower.stream.blocks);
    listener->follower.stream.emptied_wall_ms = *listener->wall_ms;
}

void lab_listener_open(struct lab_listener *listener, struct lab_engine *engine, uint32_t number,
                       const uint64_t *wall_ms)
{
    *listener = (struct lab_listener){.follower = {.worker = number}, .wall_ms = wall_ms};
    gv_kv_blocks_init(&listener->follower.stream.blocks);
    engine->cache.watcher =
        (struct lab_cache_watcher){.on_change = on_change, .on_clear = on_clear, .owner = listener};
}

void lab_listener_close(struct lab_listener *listener, struct lab_engine *engine)
{
    engine->cache.watcher = (struct lab_cache_watcher){.owner = NULL};
    gv_kv_blocks_deinit(&listener->follower.stream.blocks);
}

void lab_listener_conclude(struct lab_listener *listener, const struct gv_kv_listener_options *node,
                           uint64_t now_ms)
{
    listener->follower.stream.heard_at_ms = now_ms; /* as from a replay socket, also when idle */
    gv_kv_follower_conclude(&listener->follower, node, now_ms, *listener->wall_ms);
}

/* ---- truth -------------------------------------------------------------------------------------
 */

void lab_truth_init(struct lab_truth *truth, const struct lab_context *context)
{
    *truth = (struct lab_truth){.corpus = context->corpus, .engines = context->engines};
    for (uint32_t i = 0; i < LAB_ENGINES_MAX; i++) {
        gv_list_init(&truth->pending[i]);
    }
}

void lab_truth_add(struct lab_truth *truth, uint32_t target, const struct corpus_prompt *prompt,
                   struct lab_pending *pending)
{
    pending->prompt = prompt;
    gv_list_add(&truth->pending[target], &pending->link);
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
    return blocks < a->block_count ? blocks : a->block_count;
}

const uint32_t *lab_truth_find_held(void *owner, const struct gv_worker *const *workers,
                                    uint32_t count)
{
    struct lab_truth *truth = owner;
    const struct corpus_prompt *prompt = truth->prompt;
    for (uint32_t at = 0; at < count; at++) {
        const struct gv_worker *target = workers[at];
        const struct lab_engine *rank =
            lab_rank_at(&truth->engines[gv_target_worker(target)], target->rank);
        uint32_t most = (uint32_t)(lab_engine_cached(rank, prompt) / LAB_BLOCK_TOKENS);
        struct gv_list *head = &truth->pending[target->index];
        for (struct gv_list *link = head->next; link != head; link = link->next) {
            uint32_t blocks = common_blocks(
                truth->corpus, GV_CONTAINER(link, struct lab_pending, link)->prompt, prompt);
            most = blocks > most ? blocks : most;
        }
        truth->held[at] = most < prompt->block_count ? most : prompt->block_count;
    }
    return truth->held;
}
