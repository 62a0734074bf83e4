/*
 * run.c - create, extend, cut and free runs; the table of runs by number; updates of the index.
 *
 * Called with the trie's lock held. Readers without it see a run either before or after a change.
 */
#include "routing/trie/trie_internal.h"
#include <string.h>

/*
 * Index entries that are moved for each one added, and the least with each write. A rebuild must
 * end before the new table is full, which 2 would do. A higher number would hold up the requests
 * that write first: each of their entries touches a new page, and the kernel takes up to 2 us for
 * it.
 */
#define MOVE_FACTOR 4u
#define MOVE_MIN    16u
#define FETCH_RUNS  8u /* runs are prefetched this many steps ahead */
#define TABLE_FIRST 8u /* pages */

/* ---- index entries ---- */

/* A batch of index entries. All buckets are prefetched before the first is written, so the cache
 * misses overlap. */
struct batch {
    struct gv_index_insertion insertions[GV_INDEX_BATCH_MAX];
    uint32_t count;
    bool is_rebuild; /* the entries come from the old table */
};

static void flush(struct gv_trie *trie, struct batch *batch)
{
    for (uint32_t i = 0; i < batch->count; i++) {
        if (batch->is_rebuild) {
            gv_index_readd(&trie->index, batch->insertions[i]);
        } else {
            gv_index_add(&trie->index, batch->insertions[i]);
        }
    }
    batch->count = 0;
}

/* Add the index entries of a run's blocks from `from` on to the batch. */
static void batch_blocks(struct gv_trie *trie, struct batch *batch, uint32_t number, uint32_t from)
{
    const struct gv_run *run = gv_trie_known(trie, number);
    uint32_t count = gv_run_count(run);
    for (uint32_t i = gv_run_indexed(run, from); i < count; i = gv_run_indexed(run, i + 1)) {
        if (batch->count == GV_INDEX_BATCH_MAX) {
            flush(trie, batch);
        }
        batch->insertions[batch->count] =
            gv_index_prepare(&trie->index, gv_run_block(run, i), number);
        batch->count += 1;
    }
}

/* During a rebuild: add the index entries of a run to the batch, unless it has been moved already.
 */
static void batch_run(struct gv_trie *trie, struct batch *batch, uint32_t number)
{
    struct gv_run *run = gv_trie_run(trie, number);
    if (run != NULL && run->is_odd != trie->index.is_odd) {
        batch_blocks(trie, batch, number, 0);
        run->is_odd = trie->index.is_odd;
    }
}

static void reindex_run(struct gv_trie *trie, uint32_t number)
{
    struct batch batch;
    batch.count = 0;
    batch.is_rebuild = true;
    batch_run(trie, &batch, number);
    flush(trie, &batch);
}

/* Prefetch a run that will be moved; a short run completely. */
static void fetch_run(const struct gv_trie *trie, uint32_t number)
{
    const struct gv_run *run = gv_trie_run(trie, number);
    if (run != NULL) {
        __builtin_prefetch(run);
        __builtin_prefetch(&run->words[8]);
        __builtin_prefetch(&run->words[16]);
    }
}

void gv_run_reindex_some(struct gv_trie *trie, uint64_t blocks)
{
    if (!gv_index_is_rebuilding(&trie->index)) {
        return;
    }
    struct batch batch;
    batch.count = 0;
    batch.is_rebuild = true;
    uint32_t room = gv_trie_run_room(trie);
    uint64_t moved = 0;
    for (; trie->index.moved_runs < room && moved < blocks; trie->index.moved_runs++) {
        const struct gv_run *run = gv_trie_run(trie, trie->index.moved_runs);
        moved += run != NULL ? gv_run_count(run) / GV_ANCHOR_BLOCKS + 1u : 1u;
        fetch_run(trie, trie->index.moved_runs + FETCH_RUNS);
        batch_run(trie, &batch, trie->index.moved_runs);
    }
    flush(trie, &batch);
    if (trie->index.moved_runs >= room) {
        gv_index_finish_rebuild(&trie->index);
    }
}

static enum gv_err reserve_index(struct gv_trie *trie, uint32_t blocks)
{
    uint32_t more = blocks / GV_ANCHOR_BLOCKS + 2;
    gv_run_reindex_some(trie, MOVE_MIN + (uint64_t)more * MOVE_FACTOR);
    enum gv_err err = gv_index_reserve(&trie->index, more);
    if (err == GV_EAGAIN) {
        gv_run_reindex_some(trie, UINT64_MAX);
        err = gv_index_reserve(&trie->index, more);
    }
    return err;
}

/* Add the blocks of a run from `from` on to the index. */
static void index_blocks(struct gv_trie *trie, uint32_t number, uint32_t from)
{
    struct batch batch;
    batch.count = 0;
    batch.is_rebuild = false;
    batch_blocks(trie, &batch, number, from);
    flush(trie, &batch);
    trie->block_count += gv_run_count(gv_trie_known(trie, number)) - from;
}

/* Remove the blocks of a run from `keep` on from the index. */
static void unindex_blocks(struct gv_trie *trie, uint32_t number, uint32_t keep)
{
    reindex_run(trie, number); /* so that all its entries are in the current table */
    const struct gv_run *run = gv_trie_known(trie, number);
    uint32_t count = gv_run_count(run);
    for (uint32_t i = gv_run_indexed(run, keep); i < count; i = gv_run_indexed(run, i + 1)) {
        gv_index_remove(&trie->index, gv_run_block(run, i), number);
    }
    trie->block_count -= count - keep;
}

/* ---- the table of runs ---- */

static struct gv_run_table *table_of(const struct gv_trie *trie)
{
    return atomic_load_explicit(&trie->table, memory_order_relaxed);
}

static _Atomic uintptr_t *entry_of(const struct gv_trie *trie, uint32_t number)
{
    struct gv_run_page *page = atomic_load_explicit(
        &table_of(trie)->pages[number / GV_RUNS_IN_PAGE], memory_order_relaxed);
    return &page->runs[number % GV_RUNS_IN_PAGE];
}

static size_t table_bytes(uint32_t room)
{
    return sizeof(struct gv_run_table) + room * sizeof(struct gv_run_page *);
}

static enum gv_err widen_table(struct gv_trie *trie)
{
    struct gv_run_table *old = table_of(trie);
    uint32_t room = old == NULL ? TABLE_FIRST : old->room * 2;
    struct gv_run_table *made = gv_mem_budget_new(trie->budget, table_bytes(room));
    if (made == NULL) {
        return GV_EFULL;
    }
    made->room = room;
    for (uint32_t i = 0; i < trie->page_count; i++) {
        made->pages[i] = atomic_load_explicit(&old->pages[i], memory_order_relaxed);
    }
    atomic_store_explicit(&trie->table, made, memory_order_release);
    if (old != NULL) {
        gv_limbo_put(&trie->limbo, old, table_bytes(old->room));
    }
    return GV_OK;
}

static enum gv_err page_new(struct gv_trie *trie)
{
    if ((trie->page_count + 1) * GV_RUNS_IN_PAGE > GV_INDEX_RUNS_MAX) {
        return GV_EFULL;
    }
    if (table_of(trie) == NULL || trie->page_count == table_of(trie)->room) {
        enum gv_err err = widen_table(trie);
        if (err != GV_OK) {
            return err;
        }
    }
    struct gv_run_page *page = gv_mem_budget_new(trie->budget, sizeof *page);
    if (page == NULL) {
        return GV_EFULL;
    }
    uint32_t first = trie->page_count * GV_RUNS_IN_PAGE;
    for (uint32_t i = GV_RUNS_IN_PAGE; i > 0; i--) {
        page->runs[i - 1] = (uintptr_t)trie->free_run << 1 | 1;
        trie->free_run = first + i - 1;
    }
    atomic_store_explicit(&table_of(trie)->pages[trie->page_count], page, memory_order_release);
    trie->page_count += 1;
    return GV_OK;
}

void gv_run_publish(struct gv_trie *trie, uint32_t number, const struct gv_run *run)
{
    atomic_store_explicit(entry_of(trie, number), (uintptr_t)run, memory_order_release);
}

/* ---- runs ---- */

static void attach(struct gv_trie *trie, struct gv_run *run, struct gv_place parent)
{
    struct gv_run *above = gv_trie_known(trie, parent.run);
    run->parent = parent.run & GV_RUN_NONE;
    run->parent_offset = parent.offset & ((1u << 14) - 1);
    above->child_count += 1;
    if (above->child_upto < parent.offset + 1) {
        above->child_upto = (uint16_t)(parent.offset + 1);
    }
}

enum gv_err gv_run_new(struct gv_trie *trie, struct gv_place parent, uint32_t depth,
                       const uint64_t *blocks, uint32_t count, uint32_t *number)
{
    GV_ASSERT(count >= 1 && count <= GV_RUN_MAX && depth < GV_FINGERPRINTS_MAX);
    gv_index_prefetch_add(&trie->index, blocks[0]);
    enum gv_err err = reserve_index(trie, count);
    if (err == GV_OK && trie->free_run == GV_RUN_NONE) {
        err = page_new(trie);
    }
    if (err != GV_OK) {
        return err;
    }
    struct gv_run fresh = {.depth = (uint16_t)depth, .parent = GV_RUN_NONE};
    fresh.is_odd = trie->index.is_odd;
    struct gv_run *run = gv_run_alloc(trie, &fresh, blocks, count);
    if (run == NULL) {
        return GV_EFULL;
    }
    if (parent.run != GV_RUN_NONE) {
        attach(trie, run, parent);
    }
    *number = trie->free_run;
    trie->free_run = (uint32_t)(*entry_of(trie, *number) >> 1);
    trie->orphan_count += gv_run_is_orphan(run) ? 1 : 0;
    trie->run_count += 1;
    gv_run_publish(trie, *number, run);
    index_blocks(trie, *number, 0);
    return GV_OK;
}

enum gv_err gv_run_extend(struct gv_trie *trie, uint32_t number, const uint64_t *blocks,
                          uint32_t count)
{
    enum gv_err err = reserve_index(trie, count);
    if (err != GV_OK) {
        return err;
    }
    reindex_run(
        trie,
        number); /* new entries are added to the current table, so the others must be there, too */
    uint32_t old = gv_run_count(gv_trie_known(trie, number));
    GV_ASSERT(old + count <= GV_RUN_MAX);
    err = gv_run_append(trie, number, blocks, count);
    if (err == GV_OK) {
        index_blocks(trie, number, old);
    }
    return err;
}

void gv_run_attach(struct gv_trie *trie, uint32_t number, struct gv_place parent)
{
    struct gv_run *run = gv_trie_known(trie, number);
    GV_ASSERT(gv_run_is_orphan(run));
    trie->orphan_count -= 1;
    attach(trie, run, parent);
}

enum gv_err gv_run_cut(struct gv_trie *trie, uint32_t number, uint32_t keep)
{
    struct gv_run *run = gv_trie_known(trie, number);
    GV_ASSERT(keep >= 1 && keep >= run->child_upto && keep < gv_run_count(run));
    struct gv_run *made = gv_run_alloc_cut(trie, run, keep);
    if (made == NULL) {
        return GV_EFULL;
    }
    unindex_blocks(trie, number, keep);
    made->is_odd = trie->index.is_odd;
    gv_run_publish(trie, number, made);
    gv_run_retire_cut(trie, run, made);
    return GV_OK;
}

void gv_run_free(struct gv_trie *trie, uint32_t number)
{
    struct gv_run *run = gv_trie_known(trie, number);
    GV_ASSERT(run->child_count == 0);
    unindex_blocks(trie, number, 0);
    if (gv_run_is_orphan(run)) {
        trie->orphan_count -= 1;
    } else if (run->parent != GV_RUN_NONE) {
        struct gv_run *above = gv_trie_known(trie, run->parent);
        GV_ASSERT(above->child_count > 0);
        above->child_count -= 1;
        above->child_upto = above->child_count > 0 ? above->child_upto : 0;
    }
    atomic_store_explicit(entry_of(trie, number), (uintptr_t)trie->free_run << 1 | 1,
                          memory_order_release);
    trie->free_run = number;
    trie->run_count -= 1;
    gv_span_retire(trie, run);
    gv_run_retire(trie, run);
}

void gv_run_free_all(struct gv_trie *trie)
{
    for (uint32_t i = 0; i < gv_trie_run_room(trie); i++) {
        struct gv_run *run = gv_trie_run(trie, i);
        if (run != NULL) {
            gv_span_retire(trie, run);
            gv_run_dealloc(trie, run);
        }
    }
    struct gv_run_table *table = table_of(trie);
    for (uint32_t i = 0; i < trie->page_count; i++) {
        gv_mem_budget_free(trie->budget, table->pages[i], sizeof(struct gv_run_page));
    }
    gv_mem_budget_free(trie->budget, table, table != NULL ? table_bytes(table->room) : 0);
}
