/*
 * slabs.c - see slabs.h. A size class takes chunks of 8 KiB from slabs, and cuts each into arrays.
 *
 * A few free chunks stay warm: they keep their memory. The others are cold: their slab has only the
 * addresses, and the memory is given back to the system and to the budget. Otherwise one chunk in
 * use would keep the memory of a whole slab, and after a change of the sizes most of the budget.
 *
 * The system takes and gives only whole pages, which on arm64 may be larger than a chunk. So chunks
 * become warm and cold in groups: a group is the chunks of one page, or one chunk if pages are
 * smaller. Larger chunks would waste memory, because every trie has one for each size that it uses.
 */
#include "routing/trie/slabs.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"
#include <string.h>

/* A chunk is aligned to its size, so the chunk of an array follows from the array's address. */
#define CHUNK_BYTES 8192u
/* Larger allocations are mapped directly, so they leave no holes in the heap. */
#define LARGE_BYTES 65536u
/* Up to this size all pages are faulted in at once, which takes 0.1 ms. */
#define WARM_BYTES      ((size_t)1 << 20)
#define SLAB_CHUNKS_MIN 4u
#define SLAB_CHUNKS_MAX 32u /* to fault in a slab takes 0.1 ms, which a request waits for */
/* A new slab adds 1/32 to the memory, and as much may be in warm free chunks. */
#define SLAB_SHARE 32u

struct slab {
    uint8_t *memory; /* owned; the memory of the chunks */
    struct gv_list all;
    struct gv_list with_cold;
    uint32_t cold; /* a bit for each cold chunk */
    uint32_t warm; /* a bit for each chunk in warm_chunks */
    uint32_t chunk_count;
    uint32_t out_count; /* chunks that belong to a size class */
};

static_assert(SLAB_CHUNKS_MAX <= 32, "slab.cold has a bit for each chunk");

struct chunk {
    struct gv_list list;   /* in with_room or full of its size class, or in warm_chunks */
    struct slab *slab;     /* borrowed: the slab outlives its chunks */
    uint64_t *free_arrays; /* free list, linked through the first word of each array */
    uint32_t class;
    uint32_t out_count;       /* arrays in use */
    uint32_t untouched_count; /* arrays at the end that were never used */
    uint32_t array_count;
};

bool gv_mem_budget_take(struct gv_mem_budget *budget, size_t bytes)
{
    size_t before = atomic_fetch_add_explicit(&budget->used, bytes, memory_order_relaxed);
    if (before > budget->max || bytes > budget->max - before) {
        gv_mem_budget_give(budget, bytes);
        atomic_store_explicit(&budget->was_refused, true, memory_order_relaxed);
        return false;
    }
    return true;
}

void gv_mem_budget_give(struct gv_mem_budget *budget, size_t bytes)
{
    size_t before = atomic_fetch_sub_explicit(&budget->used, bytes, memory_order_relaxed);
    GV_ASSERT(before >= bytes);
}

void *gv_mem_budget_new(struct gv_mem_budget *budget, size_t bytes)
{
    bool is_large = bytes >= LARGE_BYTES;
    bytes = is_large ? gv_mem_round_to_pages(bytes) : bytes;
    if (!gv_mem_budget_take(budget, bytes)) {
        return NULL;
    }
    void *memory = is_large ? gv_mem_new_pages(GV_MEM_TRIE, gv_mem_page_bytes(), bytes)
                            : gv_mem_new(GV_MEM_TRIE, bytes);
    if (memory == NULL) {
        gv_mem_budget_give(budget, bytes);
    } else if (is_large && bytes <= WARM_BYTES) {
        gv_mem_warm_pages(memory, bytes);
    }
    return memory;
}

void gv_mem_budget_free(struct gv_mem_budget *budget, void *memory, size_t bytes)
{
    if (memory == NULL) {
        return;
    }
    if (bytes >= LARGE_BYTES) {
        bytes = gv_mem_round_to_pages(bytes);
        gv_mem_free_pages(GV_MEM_TRIE, memory, bytes);
    } else {
        gv_mem_free(GV_MEM_TRIE, memory);
    }
    gv_mem_budget_give(budget, bytes);
}

size_t gv_mem_budget_free_end(struct gv_mem_budget *budget, void *memory, size_t bytes,
                              size_t piece)
{
    GV_ASSERT(piece >= LARGE_BYTES && piece % LARGE_BYTES == 0 && bytes >= 2 * piece);
    size_t left = gv_mem_round_to_pages(bytes) - piece;
    gv_mem_free_pages(GV_MEM_TRIE, (uint8_t *)memory + left, piece);
    gv_mem_budget_give(budget, piece);
    return left;
}

/* Size classes are 1 word apart up to 16 words, 2 up to 32 and 4 up to 64, so at most an eighth is
 * wasted. The larger sizes are chosen to fill a chunk with little left over. */
static const uint32_t large_words[] = {72, 84, 100, 112, 127};

static uint32_t class_of(uint32_t words)
{
    GV_ASSERT(words >= 1 && words <= GV_SLAB_WORDS_MAX);
    if (words <= 16) {
        return words - 1;
    }
    if (words <= 64) {
        return words <= 32 ? 16 + (words - 17) / 2 : 24 + (words - 33) / 4;
    }
    uint32_t class = 0;
    while (large_words[class] < words) {
        class++;
    }
    return 32 + class;
}

static uint32_t class_words(uint32_t class)
{
    if (class < 16) {
        return class + 1;
    }
    if (class < 32) {
        return class < 24 ? 18 + (class - 16) * 2 : 36 + (class - 24) * 4;
    }
    return large_words[class - 32];
}

uint32_t gv_slabs_room(uint32_t words)
{
    words = words == 0 ? 1 : words;
    return words <= GV_SLAB_WORDS_MAX ? class_words(class_of(words)) : words;
}

void gv_slabs_init(struct gv_slabs *slabs, struct gv_mem_budget *budget)
{
    *slabs = (struct gv_slabs){.budget = budget};
    for (uint32_t i = 0; i < GV_SLAB_CLASSES; i++) {
        gv_list_init(&slabs->with_room[i]);
        gv_list_init(&slabs->full[i]);
    }
    gv_list_init(&slabs->slabs);
    gv_list_init(&slabs->cold_slabs);
    gv_list_init(&slabs->warm_chunks);
}

static uint32_t group_chunks(void)
{
    return (uint32_t)(gv_mem_round_to_pages(CHUNK_BYTES) / CHUNK_BYTES);
}

static size_t group_bytes(void)
{
    return (size_t)group_chunks() * CHUNK_BYTES;
}

/* The bits in slab.cold and slab.warm of the group that begins with chunk `first`. */
static uint32_t group_bits(uint32_t first)
{
    return (uint32_t)((UINT64_C(1) << group_chunks()) - 1) << first;
}

static void count_spare(struct gv_slabs *slabs, int64_t chunks)
{
    if (group_chunks() > 1) {
        atomic_fetch_add_explicit(&slabs->budget->spare, (size_t)chunks * CHUNK_BYTES,
                                  memory_order_relaxed);
    }
}

static size_t slab_bytes(uint32_t chunk_count)
{
    return sizeof(struct slab) + (size_t)chunk_count * CHUNK_BYTES;
}

static uint32_t cold_count(const struct slab *slab)
{
    return (uint32_t)__builtin_popcount(slab->cold);
}

/* Free a slab whose chunks are in no list, or in lists that are not used any more. */
static void slab_free(struct gv_slabs *slabs, struct slab *slab)
{
    size_t bytes = slab_bytes(slab->chunk_count - cold_count(slab));
    gv_list_remove(&slab->all);
    gv_list_remove(&slab->with_cold);
    slabs->bytes -= bytes;
    slabs->chunk_count -= slab->chunk_count - cold_count(slab);
    gv_mem_reuse_pages(GV_MEM_TRIE, (size_t)cold_count(slab) * CHUNK_BYTES);
    gv_mem_free_pages(GV_MEM_TRIE, slab->memory, (size_t)slab->chunk_count * CHUNK_BYTES);
    gv_mem_free(GV_MEM_TRIE, slab);
    gv_mem_budget_give(slabs->budget, bytes);
}

void gv_slabs_deinit(struct gv_slabs *slabs)
{
    count_spare(slabs, -(int64_t)slabs->warm_count);
    GV_LIST_EACH(&slabs->slabs, at, following)
    {
        slab_free(slabs, GV_CONTAINER(at, struct slab, all));
    }
    GV_ASSERT(slabs->bytes == 0);
}

/* Allocate a slab without its chunk list. NULL: the budget or the heap refused. */
static struct slab *slab_of(struct gv_slabs *slabs, uint32_t chunk_count)
{
    chunk_count = (chunk_count + group_chunks() - 1) / group_chunks() * group_chunks();
    GV_ASSERT(chunk_count <= SLAB_CHUNKS_MAX);
    if (!gv_mem_budget_take(slabs->budget, slab_bytes(chunk_count))) {
        return NULL;
    }
    struct slab *slab = gv_mem_new(GV_MEM_TRIE, sizeof *slab);
    uint8_t *memory =
        gv_mem_new_pages(GV_MEM_TRIE, group_bytes(), (size_t)chunk_count * CHUNK_BYTES);
    if (slab == NULL || memory == NULL) {
        gv_mem_free(GV_MEM_TRIE, slab);
        gv_mem_free_pages(GV_MEM_TRIE, memory, (size_t)chunk_count * CHUNK_BYTES);
        gv_mem_budget_give(slabs->budget, slab_bytes(chunk_count));
        return NULL;
    }
    gv_mem_warm_pages(memory, (size_t)chunk_count *
                                  CHUNK_BYTES); /* every chunk is touched now, for its header */
    slab->memory = memory;
    slab->chunk_count = chunk_count;
    return slab;
}

static struct chunk *chunk_at(const struct slab *slab, uint32_t number)
{
    return (struct chunk *)(void *)(slab->memory + (size_t)number * CHUNK_BYTES);
}

static uint32_t number_of(const struct chunk *chunk)
{
    return (uint32_t)(((const uint8_t *)chunk - chunk->slab->memory) / CHUNK_BYTES);
}

static void add_warm(struct gv_slabs *slabs, struct chunk *chunk)
{
    gv_list_init(&chunk->list);
    gv_list_add(&slabs->warm_chunks, &chunk->list);
    slabs->warm_count += 1;
    count_spare(slabs, 1);
    chunk->slab->warm |= UINT32_C(1) << number_of(chunk);
}

static void remove_warm(struct gv_slabs *slabs, struct chunk *chunk)
{
    gv_list_remove(&chunk->list);
    slabs->warm_count -= 1;
    count_spare(slabs, -1);
    chunk->slab->warm &= ~(UINT32_C(1) << number_of(chunk));
}

/* Add `count` chunks from `first` on, which have just got their memory, to the warm ones. */
static void add_chunks(struct gv_slabs *slabs, struct slab *slab, uint32_t first, uint32_t count)
{
    slabs->chunk_count += count;
    for (uint32_t i = first; i < first + count; i++) {
        struct chunk *chunk = chunk_at(slab, i);
        chunk->slab = slab;
        add_warm(slabs, chunk);
    }
}

/* Add a slab with warm chunks. false: the budget or the heap refused. */
static bool slab_new(struct gv_slabs *slabs)
{
    uint32_t count = slabs->chunk_count / SLAB_SHARE;
    /* A trie of a few prompts, as there may be a thousand of, starts with one group. */
    uint32_t least = slabs->chunk_count < SLAB_CHUNKS_MIN ? 1 : SLAB_CHUNKS_MIN;
    count = count > least ? count : least;
    count = count < SLAB_CHUNKS_MAX ? count : SLAB_CHUNKS_MAX;
    struct slab *slab = slab_of(slabs, count);
    if (slab == NULL && count > SLAB_CHUNKS_MIN) {
        slab = slab_of(
            slabs, SLAB_CHUNKS_MIN); /* near the limit of the budget a small slab may still fit */
    }
    if (slab == NULL) {
        return false;
    }
    slabs->bytes += slab_bytes(slab->chunk_count);
    add_chunks(slabs, slab, 0, slab->chunk_count);
    gv_list_init(&slab->with_cold);
    gv_list_add(&slabs->slabs, &slab->all);
    return true;
}

/* Give back the memory of the group of `chunk`, unless a part of it is in use. */
static void cool(struct gv_slabs *slabs, const struct chunk *chunk)
{
    struct slab *slab = chunk->slab;
    uint32_t count = group_chunks();
    uint32_t first = number_of(chunk) / count * count;
    uint32_t bits = group_bits(first);
    if ((slab->warm & bits) != bits) {
        return;
    }
    for (uint32_t i = first; i < first + count; i++) {
        remove_warm(slabs, chunk_at(slab, i));
    }
    if (slab->cold == 0) {
        gv_list_init(&slab->with_cold);
        gv_list_add(&slabs->cold_slabs, &slab->with_cold);
    }
    slab->cold |= bits;
    slabs->bytes -= group_bytes();
    slabs->chunk_count -= count;
    gv_mem_discard_pages(GV_MEM_TRIE, chunk_at(slab, first), group_bytes());
    gv_mem_budget_give(slabs->budget, group_bytes());
}

/* Make a cold group of a slab warm. false: the budget refused. */
static bool reheat(struct gv_slabs *slabs, struct slab *slab)
{
    if (!gv_mem_budget_take(slabs->budget, group_bytes())) {
        return false;
    }
    uint32_t first = (uint32_t)__builtin_ctz(slab->cold);
    gv_mem_reuse_pages(GV_MEM_TRIE, group_bytes());
    slab->cold &= ~group_bits(first);
    if (slab->cold == 0) {
        gv_list_remove(&slab->with_cold);
    }
    slabs->bytes += group_bytes();
    add_chunks(slabs, slab, first, group_chunks());
    return true;
}

/* Find a free chunk: warm, cold, or in a new slab. NULL: the budget or the heap refused. */
static struct chunk *free_chunk(struct gv_slabs *slabs)
{
    struct gv_list *cold = gv_list_first(&slabs->cold_slabs);
    if (gv_list_first(&slabs->warm_chunks) == NULL) {
        bool has_warm = cold != NULL ? reheat(slabs, GV_CONTAINER(cold, struct slab, with_cold))
                                     : slab_new(slabs);
        if (!has_warm) {
            return NULL;
        }
    }
    struct chunk *chunk = GV_CONTAINER(gv_list_first(&slabs->warm_chunks), struct chunk, list);
    remove_warm(slabs, chunk);
    return chunk;
}

static struct chunk *chunk_new(struct gv_slabs *slabs, uint32_t class)
{
    struct chunk *chunk = free_chunk(slabs);
    if (chunk == NULL) {
        return NULL;
    }
    chunk->slab->out_count += 1;
    gv_list_init(&chunk->list);
    chunk->free_arrays = NULL;
    chunk->class = class;
    chunk->out_count = 0;
    chunk->array_count =
        (uint32_t)((CHUNK_BYTES - sizeof *chunk) / (class_words(class) * sizeof(uint64_t)));
    chunk->untouched_count = chunk->array_count;
    gv_list_add(&slabs->with_room[class], &chunk->list);
    return chunk;
}

static void chunk_free(struct gv_slabs *slabs, struct chunk *chunk)
{
    struct slab *slab = chunk->slab;
    uint32_t share = slabs->chunk_count / SLAB_SHARE;
    gv_list_remove(&chunk->list);
    add_warm(slabs, chunk);
    slab->out_count -= 1;
    if (slab->out_count == 0) {
        for (uint32_t i = 0; i < slab->chunk_count; i++) {
            if ((slab->cold >> i & 1) == 0) {
                remove_warm(slabs, chunk_at(slab, i));
            }
        }
        slab_free(slabs, slab);
    } else if (slabs->warm_count > (share > SLAB_CHUNKS_MIN ? share : SLAB_CHUNKS_MIN)) {
        cool(slabs, chunk);
    }
}

static uint64_t *large_new(struct gv_slabs *slabs, uint32_t words)
{
    size_t bytes = (size_t)words * sizeof(uint64_t);
    uint64_t *array = gv_mem_budget_new(slabs->budget, bytes);
    slabs->bytes += array != NULL ? bytes : 0;
    return array;
}

uint64_t *gv_slabs_take(struct gv_slabs *slabs, uint32_t words)
{
    words = words == 0 ? 1 : words;
    if (words > GV_SLAB_WORDS_MAX) {
        return large_new(slabs, words);
    }
    uint32_t class = class_of(words);
    struct gv_list *first = gv_list_first(&slabs->with_room[class]);
    struct chunk *chunk =
        first != NULL ? GV_CONTAINER(first, struct chunk, list) : chunk_new(slabs, class);
    if (chunk == NULL) {
        return NULL;
    }
    uint64_t *array = chunk->free_arrays;
    if (array != NULL) {
        chunk->free_arrays = (uint64_t *)(uintptr_t)array[0];
    } else {
        GV_ASSERT(chunk->untouched_count > 0);
        uint32_t at = chunk->array_count - chunk->untouched_count;
        array = (uint64_t *)(void *)(chunk + 1) + (size_t)at * class_words(class);
        chunk->untouched_count -= 1;
    }
    chunk->out_count += 1;
    if (chunk->out_count == chunk->array_count) {
        gv_list_remove(&chunk->list);
        gv_list_add(&slabs->full[class], &chunk->list);
    }
    return array;
}

void gv_slabs_give(struct gv_slabs *slabs, uint64_t *array, uint32_t words)
{
    words = words == 0 ? 1 : words;
    if (words > GV_SLAB_WORDS_MAX) {
        size_t bytes = (size_t)words * sizeof(uint64_t);
        slabs->bytes -= bytes;
        gv_mem_budget_free(slabs->budget, array, bytes);
        return;
    }
    struct chunk *chunk = (struct chunk *)((uintptr_t)array & ~(uintptr_t)(CHUNK_BYTES - 1));
    GV_ASSERT(chunk->class == class_of(words));
    GV_ASSERT(chunk->out_count > 0);
    array[0] = (uint64_t)(uintptr_t)chunk->free_arrays;
    chunk->free_arrays = array;
    if (chunk->out_count == chunk->array_count) {
        gv_list_remove(&chunk->list);
        gv_list_add(&slabs->with_room[chunk->class], &chunk->list);
    }
    chunk->out_count -= 1;
    if (chunk->out_count == 0) {
        chunk_free(slabs, chunk);
    }
}
