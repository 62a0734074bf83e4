/*
 * trie_walk.c - iterate over the live entries of a trie as operations, and compute their digest.
 *
 * Called with the trie's lock held for reading. Runs may change between two calls, but not during
 * one.
 */
#include "routing/trie/trie_internal.h"
#include <string.h>

/* A cursor packs a run's number, a worker, and the offset up to which the run has been returned for
 * that worker. */
#define AT_OFFSET_BITS 15
#define AT_WORKER_BITS 15
static uint64_t pack(uint32_t run, uint32_t worker, uint32_t offset)
{
    return (uint64_t)run << (AT_OFFSET_BITS + AT_WORKER_BITS) | (uint64_t)worker << AT_OFFSET_BITS |
           offset;
}

/* The block before `place`. GV_RUN_NONE: it is the first block of a path, or its parent is not
 * known. */
static struct gv_place place_before(const struct gv_trie *trie, struct gv_place place)
{
    if (place.offset > 0) {
        return (struct gv_place){.run = place.run, .offset = place.offset - 1};
    }
    return gv_run_parent(gv_trie_known(trie, place.run));
}

static uint64_t block_at(const struct gv_trie *trie, struct gv_place place)
{
    return place.run == GV_RUN_NONE ? 0
                                    : gv_run_block(gv_trie_known(trie, place.run), place.offset);
}

/*
 * Make the operation that gives `span`'s worker the blocks of a run from `place` on: at most
 * `count`, and as many as fit in the scratch memory. An operation must start after an anchor, so it
 * repeats the blocks between the last anchor and `place`. Returns the offset in the run up to which
 * it reaches.
 */
static uint32_t make_operation(const struct gv_trie *trie, struct gv_place place, uint32_t count,
                               const struct gv_span *span, const struct gv_trie_walk *walk,
                               struct gv_operation *operation)
{
    const struct gv_run *run = gv_trie_known(trie, place.run);
    bool is_placeholder = place.offset == 0 && gv_run_is_orphan(run); /* its parent is not known */
    uint32_t from = place.offset;
    uint32_t overlap = is_placeholder ? 0 : (run->depth + from) % GV_ANCHOR_BLOCKS;
    /* If not all fit, end at an anchor, so that the next operation repeats nothing. */
    uint32_t room = walk->scratch_count - walk->scratch_count % GV_ANCHOR_BLOCKS - overlap;
    count = is_placeholder ? 1 : count < room ? count : room;
    gv_run_copy(run, from, count, walk->scratch + overlap);
    operation->kind = is_placeholder ? GV_OPERATION_TOUCH : GV_OPERATION_INSERT;
    operation->marks = (struct gv_marks){.count = 0};
    operation->worker = span->worker;
    operation->stamp = span->stamp;
    operation->depth = run->depth + from - overlap;
    operation->count = overlap + count;
    operation->fingerprints = walk->scratch;
    for (uint32_t i = overlap; i > 0; i--) {
        place = place_before(trie, place);
        walk->scratch[i - 1] = block_at(trie, place);
    }
    operation->parent = is_placeholder ? 0 : block_at(trie, place_before(trie, place));
    return from + count;
}

static bool next_in_run(const struct gv_trie *trie, uint32_t number,
                        const struct gv_trie_walk *walk, uint64_t *at,
                        struct gv_operation *operation)
{
    const struct gv_run *run = gv_trie_run(trie, number);
    if (run == NULL) {
        return false;
    }
    struct gv_span_list list = gv_run_spans(run);
    uint32_t done_worker = (uint32_t)(*at >> AT_OFFSET_BITS & ((1u << AT_WORKER_BITS) - 1));
    uint32_t done = (uint32_t)(*at & ((1u << AT_OFFSET_BITS) - 1));
    for (uint32_t i = 0; i < list.count; i++) {
        struct gv_span span = gv_span_at(&list, i);
        uint32_t from = gv_span_from(&list, i);
        if (span.worker < done_worker || (span.worker == done_worker && span.upto <= done)) {
            continue;
        }
        if (span.stamp <= gv_watermarks_of(&trie->watermarks, span.worker) ||
            span.stamp < walk->since_stamp) {
            continue;
        }
        if (span.worker == done_worker && done > from) {
            from = done;
        }
        uint32_t upto = span.upto;
        if (walk->part != NULL && !gv_trie_next_section(trie, run, walk->part, &from, &upto)) {
            continue;
        }
        struct gv_place place = {.run = number, .offset = from};
        uint32_t end = make_operation(trie, place, upto - from, &span, walk, operation);
        *at = pack(number, span.worker, end);
        return true;
    }
    return false;
}

bool gv_trie_next(const struct gv_trie *trie, const struct gv_trie_walk *walk, uint64_t *at,
                  struct gv_operation *operation)
{
    GV_ASSERT(walk->scratch_count >= GV_ANCHOR_BLOCKS);
    uint32_t room = gv_trie_run_room(trie);
    for (;;) {
        uint64_t number = *at >> (AT_OFFSET_BITS + AT_WORKER_BITS);
        if (number >= room) {
            return false;
        }
        if (next_in_run(trie, (uint32_t)number, walk, at, operation)) {
            memcpy(operation->key, trie->key, sizeof operation->key);
            operation->reason = GV_WATERMARK_REMOVED;
            return true;
        }
        *at = pack((uint32_t)number + 1, 0, 0);
    }
}

bool gv_trie_digest(const struct gv_trie *trie, uint32_t *run, uint32_t max_runs,
                    const uint64_t *url_hash, uint32_t url_hash_count, uint64_t sum[2])
{
    uint32_t room = gv_trie_run_room(trie);
    for (uint32_t looked = 0; *run < room && looked < max_runs; looked++, (*run)++) {
        const struct gv_run *at = gv_trie_run(trie, *run);
        struct gv_span_list list = {0};
        if (at != NULL) {
            list = gv_run_spans(at);
        }
        for (uint32_t i = 0; i < list.count; i++) {
            struct gv_span span = gv_span_at(&list, i);
            if (span.stamp <= gv_watermarks_of(&trie->watermarks, span.worker) ||
                span.worker >= url_hash_count) {
                continue; /* dead, or of a worker that is newer than the caller's list */
            }
            for (uint32_t j = gv_span_from(&list, i); j < span.upto; j++) {
                XXH128_hash_t hash = gv_trie_entry_hash(trie, gv_run_block(at, j),
                                                        url_hash[span.worker], span.stamp);
                sum[0] += hash.low64;
                sum[1] += hash.high64;
            }
        }
    }
    return *run < room;
}
