/*
 * trie.c - apply operations: find or create the path of an insert or a touch, and raise the stamps
 * along it; or find the path of a withdrawal, and lower them.
 */
#include "routing/trie/trie_internal.h"
#include <string.h>

#define FETCH_MAX 64u /* blocks of an insert whose index entries are prefetched */

enum gv_err gv_trie_new(const char *key, struct gv_mem_budget *budget, struct gv_epochs *epochs,
                        struct gv_trie **trie)
{
    struct gv_trie *made = gv_mem_budget_new(budget, sizeof *made);
    if (made == NULL) {
        return GV_EFULL;
    }
    made->budget = budget;
    made->free_run = GV_RUN_NONE;
    gv_slice_copy_text(gv_slice_text(key), made->key, sizeof made->key);
    made->key_hash = XXH3_64bits(made->key, strlen(made->key));
    gv_slabs_init(&made->slabs, budget);
    gv_index_init(&made->index, budget, &made->limbo);
    gv_watermarks_init(&made->watermarks, budget, &made->limbo);
    enum gv_err err = gv_limbo_init(&made->limbo, epochs, &made->slabs, budget);
    if (err != GV_OK) {
        gv_mem_budget_free(budget, made, sizeof *made);
        return err;
    }
    *trie = made;
    return GV_OK;
}

void gv_trie_free(struct gv_trie *trie)
{
    if (trie == NULL) {
        return;
    }
    gv_run_free_all(trie);
    gv_limbo_deinit(&trie->limbo);
    gv_slabs_deinit(&trie->slabs);
    gv_index_deinit(&trie->index);
    gv_watermarks_deinit(&trie->watermarks);
    gv_mem_budget_free(trie->budget, trie, sizeof *trie);
}

const struct gv_watermarks *gv_trie_watermarks(const struct gv_trie *trie)
{
    return &trie->watermarks;
}

void gv_trie_set_tiers(struct gv_trie *trie, uint32_t worker, struct gv_tier_ends ends,
                       uint32_t newest)
{
    gv_watermarks_set_tiers(&trie->watermarks, worker, ends, newest);
}

void gv_trie_set_ghosts(struct gv_trie *trie, uint32_t worker, uint32_t upto)
{
    gv_watermarks_set_ghosts(&trie->watermarks, worker, upto);
}

uint64_t gv_trie_blocks(const struct gv_trie *trie)
{
    return trie->block_count;
}

uint64_t gv_trie_runs(const struct gv_trie *trie)
{
    return trie->run_count;
}

uint64_t gv_trie_version(const struct gv_trie *trie)
{
    return atomic_load_explicit(&trie->version, memory_order_acquire);
}

bool gv_trie_is_settled(const struct gv_trie *trie)
{
    return trie->limbo.count == 0 &&
           atomic_load_explicit(&trie->index.tables[1], memory_order_relaxed) == NULL;
}

void gv_trie_replace(struct gv_trie *trie, const struct gv_trie *old)
{
    atomic_store_explicit(&trie->version, gv_trie_version(old) + 2, memory_order_release);
}

uint64_t gv_trie_bytes(const struct gv_trie *trie)
{
    return sizeof *trie + trie->slabs.bytes + gv_index_bytes(&trie->index) +
           trie->page_count * sizeof(struct gv_run_page);
}

/* Only the holder of the trie's lock writes the version. A thread that compares two versions holds
 * the lock, too, so it can not miss a write between them. */
static void bump_version(struct gv_trie *trie)
{
    uint64_t version = atomic_load_explicit(&trie->version, memory_order_relaxed);
    atomic_store_explicit(&trie->version, version + 1, memory_order_release);
}

void gv_trie_begin_write(struct gv_trie *trie)
{
    bump_version(trie);
}

void gv_trie_end_write(struct gv_trie *trie)
{
    gv_limbo_settle(&trie->limbo);
    bump_version(trie);
}

/* Find an anchor that an operation refers to. If it is not known yet, it is added as an orphan run
 * of one block, until the operation that contains it arrives. */
static enum gv_err find_or_add(struct gv_trie *trie, uint64_t fingerprint, uint32_t depth,
                               struct gv_place *place)
{
    static const struct gv_place nowhere = {.run = GV_RUN_NONE};
    *place = gv_trie_find(trie, fingerprint, depth);
    if (place->run != GV_RUN_NONE) {
        return GV_OK;
    }
    place->offset = 0;
    return gv_run_new(trie, nowhere, depth, &fingerprint, 1, &place->run);
}

/* Raise the stamp of a block and of all blocks before it, as far as parents are known. If a run has
 * the stamp already, its parents usually do too, but a withdrawal may have lowered them. So the
 * walk stops early only at a run that begins at `depth` or nearer to the root. */
static enum gv_err raise_path(struct gv_trie *trie, struct gv_place place, struct gv_span hold,
                              uint32_t depth)
{
    while (place.run != GV_RUN_NONE) {
        struct gv_run *run = gv_trie_known(trie, place.run);
        bool rose;
        hold.upto = place.offset + 1;
        enum gv_err err = gv_span_raise(trie, run, hold, &rose);
        if (err != GV_OK || (!rose && run->depth <= depth)) {
            return err;
        }
        place = gv_run_parent(run);
    }
    return GV_OK;
}

/* The parent of an orphan run has arrived: link it, and raise the stamps of the path above for all
 * workers that hold the orphan. */
static enum gv_err link_orphan(struct gv_trie *trie, uint32_t child, struct gv_place parent)
{
    gv_run_attach(trie, child, parent);
    struct gv_span_list list = gv_run_spans(gv_trie_known(trie, child));
    enum gv_err err = GV_OK;
    for (uint32_t i = 0; i < list.count && err == GV_OK; i++) {
        /* The first span of a worker has its newest stamp; the others change nothing. */
        err = raise_path(trie, parent, gv_span_at(&list, i), GV_FINGERPRINTS_MAX);
    }
    return err;
}

/* Go on to the first block of a child run. Errors: GV_EINVAL the run has another parent. */
static enum gv_err enter_run(struct gv_trie *trie, struct gv_place *place, struct gv_place child)
{
    const struct gv_run *run = gv_trie_known(trie, child.run);
    if (child.offset != 0) {
        return GV_EINVAL;
    }
    if (gv_run_is_orphan(run)) {
        enum gv_err err = link_orphan(trie, child.run, *place);
        if (err != GV_OK) {
            return err;
        }
    } else if (run->depth > 0 &&
               (run->parent != place->run || run->parent_offset != place->offset)) {
        return GV_EINVAL;
    }
    *place = child;
    return GV_OK;
}

/* Count the leading fingerprints that are not in the trie; the first one is known to be missing. A
 * later one could only exist as the start of an orphan run, which always is an anchor. */
static uint32_t unknown_count(const struct gv_trie *trie, const uint64_t *fingerprints,
                              uint32_t count, uint32_t depth)
{
    if (trie->orphan_count == 0) {
        return count;
    }
    uint32_t i = GV_ANCHOR_BLOCKS - 1 - depth % GV_ANCHOR_BLOCKS;
    i += i == 0 ? GV_ANCHOR_BLOCKS : 0;
    while (i < count && gv_trie_find(trie, fingerprints[i], depth + i).run == GV_RUN_NONE) {
        i += GV_ANCHOR_BLOCKS;
    }
    return i < count ? i : count;
}

/* Add `count` new fingerprints below `place`, which then is the place of the last one. */
static enum gv_err append_unknown(struct gv_trie *trie, struct gv_place *place,
                                  const uint64_t *fingerprints, uint32_t count, uint32_t depth)
{
    uint32_t done = 0;
    while (done < count) {
        const struct gv_run *run = gv_trie_run(trie, place->run);
        uint32_t held = run != NULL ? gv_run_count(run) : GV_RUN_MAX;
        bool at_end = run != NULL && place->offset + 1 == held && held < GV_RUN_MAX;
        uint32_t room = at_end ? GV_RUN_MAX - held : GV_RUN_MAX;
        uint32_t part = count - done < room ? count - done : room;
        if (at_end) {
            enum gv_err err = gv_run_extend(trie, place->run, fingerprints + done, part);
            if (err != GV_OK) {
                return err;
            }
            place->offset += part;
        } else {
            uint32_t number;
            enum gv_err err =
                gv_run_new(trie, *place, depth + done, fingerprints + done, part, &number);
            if (err != GV_OK) {
                return err;
            }
            *place = (struct gv_place){.run = number, .offset = part - 1};
        }
        done += part;
    }
    return GV_OK;
}

/* Can a child run follow the block at `place`? */
static bool may_have_child(const struct gv_trie *trie, struct gv_place place)
{
    const struct gv_run *run = gv_trie_run(trie, place.run);
    return run == NULL || place.offset < run->child_upto || trie->orphan_count > 0;
}

/* Follow or add the next fingerprints below `place`, as many as can be done in one step. `*done` is
 * their number. */
static enum gv_err advance(struct gv_trie *trie, struct gv_place *place,
                           const uint64_t *fingerprints, uint32_t count, uint32_t depth,
                           uint32_t *done)
{
    const struct gv_run *run = gv_trie_run(trie, place->run);
    if (run != NULL && place->offset + 1 < gv_run_count(run)) {
        uint32_t next = place->offset + 1;
        uint32_t left = gv_run_count(run) - next;
        if (gv_run_block(run, next) == fingerprints[0]) {
            *done = gv_run_agree(run, next, fingerprints, left < count ? left : count);
            place->offset += *done;
            return GV_OK;
        }
    }
    struct gv_place child = {.run = GV_RUN_NONE};
    if (may_have_child(trie, *place)) {
        child = gv_trie_find(trie, fingerprints[0], depth);
    }
    if (child.run != GV_RUN_NONE) {
        *done = 1;
        return enter_run(trie, place, child);
    }
    *done = unknown_count(trie, fingerprints, count, depth);
    return append_unknown(trie, place, fingerprints, *done, depth);
}

/* Prefetch the buckets of the index that an insert will write to. */
static void fetch_names(const struct gv_trie *trie, const struct gv_operation *operation)
{
    uint32_t first =
        GV_ANCHOR_BLOCKS - 1; /* the operation's depth is a multiple of GV_ANCHOR_BLOCKS */
    uint32_t upto = operation->count < FETCH_MAX ? operation->count : FETCH_MAX;
    for (uint32_t i = first; i < upto; i += GV_ANCHOR_BLOCKS) {
        gv_index_prefetch_add(&trie->index, operation->fingerprints[i]);
    }
}

static enum gv_err insert(struct gv_trie *trie, const struct gv_operation *operation)
{
    struct gv_place place = {.run = GV_RUN_NONE};
    enum gv_err err = GV_OK;
    fetch_names(trie, operation);
    if (operation->depth > 0) {
        err = find_or_add(trie, operation->parent, operation->depth - 1, &place);
    }
    uint32_t done = 0;
    for (uint32_t i = 0; i < operation->count && err == GV_OK; i += done) {
        err = advance(trie, &place, operation->fingerprints + i, operation->count - i,
                      operation->depth + i, &done);
    }
    if (err != GV_OK) {
        return err;
    }
    struct gv_span hold = {.worker = operation->worker, .stamp = operation->stamp};
    return raise_path(trie, place, hold, operation->depth);
}

static enum gv_err touch(struct gv_trie *trie, const struct gv_operation *operation)
{
    struct gv_place place;
    enum gv_err err = find_or_add(trie, operation->fingerprints[0], operation->depth, &place);
    if (err != GV_OK) {
        return err;
    }
    struct gv_span hold = {.worker = operation->worker, .stamp = operation->stamp};
    return raise_path(trie, place, hold, operation->depth);
}

enum gv_err gv_trie_apply(struct gv_trie *trie, const struct gv_operation *operation)
{
    GV_ASSERT(operation->count >= 1 && operation->worker < GV_WORKERS_MAX);
    GV_ASSERT(gv_operation_is_anchored(operation));
    gv_trie_begin_write(trie);
    enum gv_err err = gv_watermarks_open(&trie->watermarks, operation->worker);
    if (err == GV_OK && operation->kind == GV_OPERATION_TOUCH) {
        err = touch(trie, operation);
    } else if (err == GV_OK) {
        err = insert(trie, operation);
    }
    gv_trie_end_write(trie);
    return err;
}

/* Find the last block that an operation names, without adding any. */
static struct gv_place find_end(const struct gv_trie *trie, const struct gv_operation *operation)
{
    struct gv_place place = {.run = GV_RUN_NONE};
    if (operation->depth > 0) {
        place = gv_trie_find(trie, operation->parent, operation->depth - 1);
    }
    for (uint32_t i = 0; i < operation->count; i++) {
        const struct gv_run *run = gv_trie_run(trie, place.run);
        if (run != NULL && place.offset + 1 < gv_run_count(run) &&
            gv_run_block(run, place.offset + 1) == operation->fingerprints[i]) {
            place.offset += 1;
        } else {
            place = gv_trie_find(trie, operation->fingerprints[i], operation->depth + i);
        }
    }
    return place;
}

enum gv_err gv_trie_withdraw(struct gv_trie *trie, const struct gv_operation *operation)
{
    GV_ASSERT(operation->withdrawn <= operation->depth + operation->count);
    uint32_t kept = operation->depth + operation->count - operation->withdrawn;
    struct gv_place place = find_end(trie, operation);
    enum gv_err err = GV_OK;
    bool is_needed = false;
    gv_trie_begin_write(trie);
    while (place.run != GV_RUN_NONE && err == GV_OK && !is_needed) {
        struct gv_run *run = gv_trie_known(trie, place.run);
        struct gv_span hold = {operation->worker, place.offset + 1, operation->stamp};
        uint32_t from = kept > run->depth ? kept - run->depth : 0;
        err = gv_span_lower(trie, run, hold, from, operation->former_stamp, &is_needed);
        place = run->depth > kept ? gv_run_parent(run) : (struct gv_place){.run = GV_RUN_NONE};
    }
    gv_trie_end_write(trie);
    return err;
}
