/*
 * provider.c - see provider.h.
 */
#include "provider.h"

#define CACHE_US UINT64_C(300000000)
/* These speeds are assumed. */
#define LATENCY_US       500000
#define PREFILL_TOKEN_US 20
#define OUTPUT_TOKEN_US  20000

struct cached {
    uint32_t blocks;
    uint64_t until_us;
};

struct followed {
    uint32_t turns, moves;
    bool is_away;
};

static void *open_entry(struct gv_map *map, uint64_t name, size_t bytes)
{
    struct gv_slice key = gv_slice_of(&name, sizeof name);
    void *entry = gv_map_find(map, key);
    if (entry == NULL) {
        entry = gv_mem_new(GV_MEM_GENERAL, bytes);
        GV_ASSERT(entry != NULL && gv_map_put(map, key, entry) == GV_OK);
    }
    return entry;
}

static void free_entries(struct gv_map *map)
{
    size_t cursor = 0;
    for (void *entry; (entry = gv_map_next_value(map, &cursor)) != NULL;) {
        gv_mem_free(GV_MEM_GENERAL, entry);
    }
    gv_map_deinit(map);
}

void lab_provider_init(struct lab_provider *provider)
{
    gv_map_init(&provider->segments, GV_MEM_GENERAL, SIZE_MAX / 2, NULL);
    gv_map_init(&provider->sessions, GV_MEM_GENERAL, SIZE_MAX / 2, NULL);
}

void lab_provider_deinit(struct lab_provider *provider)
{
    free_entries(&provider->sessions);
    free_entries(&provider->segments);
}

struct lab_provider_answer lab_provider_serve(struct lab_provider *provider,
                                              const struct corpus *corpus,
                                              const struct corpus_prompt *prompt, uint64_t now_us)
{
    uint64_t at = 0;
    uint64_t hit = 0;
    for (uint32_t i = 0; i < prompt->path_count && at < prompt->full_count; i++) {
        uint32_t segment = corpus->paths[prompt->path + i];
        struct cached *cached = open_entry(&provider->segments, segment, sizeof *cached);
        uint32_t blocks =
            (uint32_t)lab_earlier(corpus->segments[segment].count, prompt->full_count - at);
        if (hit == at && now_us < cached->until_us) {
            hit += lab_earlier(cached->blocks, blocks);
        }
        *cached = (struct cached){blocks, now_us + CACHE_US};
        at += blocks;
    }
    uint64_t tokens = hit * LAB_BLOCK_TOKENS;
    uint64_t first_us = LATENCY_US + (prompt->tokens - tokens) * PREFILL_TOKEN_US;
    return (struct lab_provider_answer){
        tokens, first_us, first_us + (uint64_t)prompt->output_tokens * OUTPUT_TOKEN_US};
}

void lab_provider_follow(struct lab_provider *provider, uint64_t session, bool is_away,
                         struct lab_overflow_result *result)
{
    struct followed *followed = open_entry(&provider->sessions, session, sizeof *followed);
    if (followed->turns++ == 0) {
        result->sessions += 1;
    } else if (followed->is_away != is_away) {
        followed->moves += 1;
        result->moves += 1;
        result->restless_sessions += followed->moves == LAB_MOVES_USUAL + 1;
        result->most_moves =
            followed->moves > result->most_moves ? followed->moves : result->most_moves;
    }
    followed->is_away = is_away;
}
