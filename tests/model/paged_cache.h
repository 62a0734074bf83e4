/*
 * paged_cache.h - the prefix cache of an engine, as vLLM and SGLang keep it, for test_learning.c.
 *
 * Only whole pages are cached, and the last token of a prompt is always computed. The least
 * recently used page is evicted first, and a prompt from its end. Layers with a sliding window or a
 * recurrent state keep only what resumes a prompt at its end, and where it has left an earlier one.
 * So the second question to a document finds nothing, and the third one finds the document.
 */
#ifndef GV_TESTS_MODEL_PAGED_CACHE_H
#define GV_TESTS_MODEL_PAGED_CACHE_H

#include <stdint.h>
#include <stdlib.h>

/* Pages are known by their place in an array. Place 0 is none, and the head of the list by age. */
struct page {
    uint64_t name;
    uint32_t older, newer, same_bucket;
    uint32_t used_at_s;
    bool has_state; /* also the layers without full attention have it */
    bool is_lost;   /* by a flush; it stays, to tell what the engine would have had */
};

struct paged_cache {
    struct page *pages; /* owned, as the next */
    uint32_t *buckets;
    uint32_t room, count;
    uint32_t page_tokens;
    uint32_t state_pages; /* needed to resume: the window, or 1 for a state; 0: full attention */
};

static void paged_cache_init(struct paged_cache *cache, uint64_t tokens, uint32_t page_tokens,
                             uint32_t state_pages)
{
    uint32_t room = (uint32_t)(tokens / page_tokens);
    *cache = (struct paged_cache){.pages = calloc(room + 1, sizeof *cache->pages),
                                  .buckets = calloc(room, sizeof *cache->buckets),
                                  .room = room,
                                  .page_tokens = page_tokens,
                                  .state_pages = state_pages};
}

static void paged_cache_deinit(struct paged_cache *cache)
{
    free(cache->pages);
    free(cache->buckets);
}

static uint32_t *paged_cache_link(const struct paged_cache *cache, uint64_t name)
{
    uint32_t *link = &cache->buckets[(name >> 32) * cache->room >> 32];
    while (*link != 0 && cache->pages[*link].name != name) {
        link = &cache->pages[*link].same_bucket;
    }
    return link;
}

static struct page *paged_cache_use(struct paged_cache *cache, uint64_t name, uint32_t now_s)
{
    struct page *pages = cache->pages;
    uint32_t at = *paged_cache_link(cache, name);
    bool is_new = at == 0;
    if (is_new && cache->count < cache->room) {
        at = ++cache->count;
    } else {
        at = is_new ? pages[0].newer : at;
        pages[pages[at].older].newer = pages[at].newer;
        pages[pages[at].newer].older = pages[at].older;
        if (is_new) {
            *paged_cache_link(cache, pages[at].name) = pages[at].same_bucket;
        }
    }
    if (is_new) {
        pages[at] = (struct page){.name = name};
        *paged_cache_link(cache, name) = at;
    }
    pages[at].has_state = pages[at].has_state && !pages[at].is_lost;
    pages[at].is_lost = false;
    pages[at].used_at_s = now_s;
    pages[at].older = pages[0].older;
    pages[at].newer = 0;
    pages[pages[0].older].newer = at;
    pages[0].older = at;
    return &pages[at];
}

/* The leading pages of `count` from which a prompt resumes, and in `*shared` those that full
 * attention alone has. */
static uint32_t paged_cache_find(const struct paged_cache *cache, const uint64_t *names,
                                 uint32_t count, bool with_lost, uint32_t *shared)
{
    uint32_t resumed = 0;
    uint32_t with_state = 0; /* in a row */
    for (*shared = 0; *shared < count; *shared += 1) {
        uint32_t at = *paged_cache_link(cache, names[*shared]);
        if (at == 0 || (cache->pages[at].is_lost && !with_lost)) {
            break;
        }
        with_state = cache->pages[at].has_state ? with_state + 1 : 0;
        resumed = with_state >= cache->state_pages || with_state > *shared ? *shared + 1 : resumed;
    }
    return resumed;
}

/* Keep `count` pages, and the state to resume after the first `ends[0]` and `ends[1]` of them. */
static void paged_cache_store(struct paged_cache *cache, const uint64_t *names, uint32_t count,
                              const uint32_t ends[2], uint32_t now_s)
{
    for (uint32_t i = count; i-- > 0;) {
        struct page *page = paged_cache_use(cache, names[i], now_s);
        for (int end = 0; end < 2; end++) {
            page->has_state |= i < ends[end] && i + cache->state_pages >= ends[end];
        }
    }
}

static void paged_cache_flush(struct paged_cache *cache)
{
    for (uint32_t i = 1; i <= cache->count; i++) {
        cache->pages[i].is_lost = true;
    }
}

#endif
