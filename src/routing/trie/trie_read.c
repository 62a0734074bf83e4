/*
 * trie_read.c - lock-free lookups: which workers hold a prompt, and how much of it?
 *
 * Between gv_epochs_enter() and gv_epochs_leave() no memory that a reader has found is freed, and a
 * reader sees the trie either before or after each change.
 *
 * The time of a match is mostly cache misses: the bucket in the index, the entry in the table of
 * runs, the run itself. So they are overlapped by prefetching: index buckets at the start, and the
 * next run while the spans of the previous one are read. Prefetching does not change the order of
 * the reads.
 */
#include "routing/trie/trie_internal.h"
#include <string.h>

#define FETCH_FIRST 12u /* leading blocks; most prompts leave the shared runs early */

/* Prefetch a run of which `count` blocks will be compared: the header and the last block. */
static void fetch(const struct gv_run *run, uint32_t count)
{
    uint32_t last = count < GV_SHORT_MAX ? count - 1 : 0;
    __builtin_prefetch(run);
    __builtin_prefetch(&run->words[last]);
}

struct gv_place gv_trie_find(const struct gv_trie *trie, uint64_t fingerprint, uint32_t depth)
{
    struct gv_index_view view = gv_index_snapshot(&trie->index);
    struct gv_index_probe probe = gv_index_find(&view, fingerprint);
    uint32_t number;
    while ((number = gv_index_next(&probe)) != GV_INDEX_NONE) {
        const struct gv_run *run = gv_trie_run(trie, number);
        if (run == NULL) {
            continue;
        }
        uint32_t offset = depth - run->depth; /* wraps if the depth is above the run */
        if (offset < gv_run_count(run) && gv_run_block(run, offset) == fingerprint) {
            return (struct gv_place){.run = number, .offset = offset};
        }
    }
    return (struct gv_place){.run = GV_RUN_NONE};
}

/*
 * Each fingerprint covers all blocks before it, so if one agrees, all before it agree. The search
 * divides the range into eight parts per step, not two, because the seven probes are prefetched
 * together.
 */
#define WAYS 8u
uint32_t gv_run_agree(const struct gv_run *run, uint32_t from, const uint64_t *chain,
                      uint32_t count)
{
    if (*gv_run_at(run, from + count - 1) == chain[count - 1]) {
        return count;
    }
    uint32_t low = 1;      /* the blocks below this offset agree */
    uint32_t high = count; /* the block before this offset differs */
    while (high - low > 1) {
        uint32_t stride = (high - low) / WAYS;
        stride = stride > 0 ? stride : 1;
        for (uint32_t at = low + stride; at < high && stride > 1; at += stride) {
            __builtin_prefetch(gv_run_at(run, from + at - 1));
        }
        uint32_t end = high;
        for (uint32_t at = low + stride; at < end; at += stride) {
            if (*gv_run_at(run, from + at - 1) != chain[at - 1]) {
                high = at;
                break;
            }
            low = at;
        }
    }
    return low;
}

/* Write the position of each worker into `positions`, or clear it again. */
static void mark_positions(const struct gv_trie_workers *workers, bool is_wanted)
{
    for (uint32_t i = 0; i < workers->count; i++) {
        GV_ASSERT(workers->indexes[i] < workers->position_count);
        workers->positions[workers->indexes[i]] = is_wanted ? i + 1 : 0;
    }
}

/* A run on the path of the prompt. */
struct match {
    const struct gv_run *run; /* NULL: there is none */
    uint32_t agreed;          /* blocks of the run that agree with the prompt */
};

/* Raise the depths of all workers that hold everything above this run and at least its first block.
 */
static void credit_holders(struct match at, const struct gv_watermark_array *watermarks,
                           const struct gv_trie_workers *workers, uint32_t *depths,
                           struct gv_trie_ghost *ghost)
{
    if (at.run == NULL) {
        return;
    }
    uint32_t begin = at.run->depth;
    struct gv_span_list list = gv_run_spans(at.run);
    for (uint32_t i = 0; i < list.count; i++) {
        struct gv_span span = gv_span_at(&list, i);
        uint32_t position =
            span.worker < workers->position_count ? workers->positions[span.worker] : 0;
        if (position == 0) {
            continue;
        }
        uint32_t *depth = &depths[position - 1];
        uint32_t held = begin + (span.upto < at.agreed ? span.upto : at.agreed);
        if (held <= *depth) {
            continue;
        }
        if (span.stamp >
            gv_watermark_array_at(watermarks, span.worker, GV_TIER_DISK - workers->skipped_tiers)) {
            *depth = *depth >= begin ? held : *depth;
        } else if ((held > ghost->depth || (held == ghost->depth && position <= ghost->position)) &&
                   span.stamp >
                       gv_watermark_array_at(watermarks, span.worker, GV_WATERMARK_GHOSTS)) {
            *ghost = (struct gv_trie_ghost){.position = position - 1, .depth = held};
        }
    }
}

/* The state of a walk along the path of a prompt. */
struct walk {
    const struct gv_trie *trie;
    struct gv_index_view view;
    const uint64_t *chain;
    uint32_t count;
    uint32_t at; /* the next block to look up */
};

/* Look up the run that starts with the next block. Returns the first candidate; it is prefetched,
 * not read yet. */
static const struct gv_run *find_candidate(const struct walk *walk, struct gv_index_probe *probe)
{
    *probe = gv_index_find(&walk->view, walk->chain[walk->at]);
    uint32_t number = gv_index_next(probe);
    const struct gv_run *run = NULL;
    if (number != GV_INDEX_NONE && (run = gv_trie_run(walk->trie, number)) != NULL) {
        fetch(run, walk->count - walk->at);
    }
    return run;
}

/* Find the run that starts with the next block, among the candidates from `run` on, and advance the
 * walk past the blocks that agree. */
static inline struct match enter_run(struct walk *walk, struct gv_index_probe *probe,
                                     const struct gv_run *run)
{
    uint64_t first = walk->chain[walk->at];
    while (run == NULL || run->depth != walk->at || run->words[0] != first) {
        uint32_t number = gv_index_next(probe);
        if (number == GV_INDEX_NONE) {
            return (struct match){.run = NULL};
        }
        run = gv_trie_run(walk->trie, number);
    }
    uint32_t held = gv_run_count(run);
    uint32_t left = walk->count - walk->at;
    if (held < left) {
        gv_index_prefetch(&walk->view, walk->chain[walk->at + held]); /* probably the next lookup */
    }
    uint32_t agreed = gv_run_agree(run, 0, walk->chain + walk->at, held < left ? held : left);
    walk->at += agreed;
    return (struct match){.run = run, .agreed = agreed};
}

static struct walk begin(const struct gv_trie *trie, const uint64_t *chain, uint32_t count)
{
    return (struct walk){
        .trie = trie, .view = gv_index_snapshot(&trie->index), .chain = chain, .count = count};
}

struct gv_trie_ghost gv_trie_match(const struct gv_trie *trie, const uint64_t *chain,
                                   uint32_t count, const struct gv_trie_workers *workers,
                                   uint32_t *depths)
{
    struct walk walk = begin(trie, chain, count);
    for (uint32_t i = 0; i < count && i < FETCH_FIRST; i++) {
        gv_index_prefetch(&walk.view, chain[i]);
    }
    const struct gv_watermark_array *watermarks = gv_watermarks_array(&trie->watermarks);
    struct match last = {.run = NULL};
    struct gv_trie_ghost ghost = {.depth = 0};
    memset(depths, 0, workers->count * sizeof *depths);
    mark_positions(workers, true);
    while (walk.at < count) {
        struct gv_index_probe probe;
        const struct gv_run *run = find_candidate(&walk, &probe);
        /* Meanwhile the next run is fetched from memory. */
        credit_holders(last, watermarks, workers, depths, &ghost);
        last = enter_run(&walk, &probe, run);
        if (last.run == NULL) {
            break;
        }
    }
    credit_holders(last, watermarks, workers, depths, &ghost);
    mark_positions(workers, false);
    return ghost;
}

struct gv_trie_hold gv_trie_held(const struct gv_trie *trie, const uint64_t *chain, uint32_t count,
                                 uint32_t worker, uint32_t watermark)
{
    struct walk walk = begin(trie, chain, count);
    struct gv_trie_hold hold = {.count = 0};
    while (walk.at < count && hold.count == walk.at) {
        uint32_t at = walk.at;
        struct gv_index_probe probe;
        const struct gv_run *run = find_candidate(&walk, &probe);
        struct match next = enter_run(&walk, &probe, run);
        if (next.run == NULL) {
            break;
        }
        struct gv_span_list list = gv_run_spans(next.run);
        for (uint32_t i = gv_span_first(&list, worker); i < list.count; i++) {
            struct gv_span span = gv_span_at(&list, i);
            if (span.worker != worker) {
                break;
            }
            if (span.stamp > watermark && hold.count < at + next.agreed) {
                hold.from = span.stamp != hold.stamp ? hold.count : hold.from;
                hold.count = at + (span.upto < next.agreed ? span.upto : next.agreed);
                hold.stamp = span.stamp;
            }
        }
    }
    return hold;
}
