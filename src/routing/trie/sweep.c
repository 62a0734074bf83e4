/*
 * sweep.c - eviction: a watermark makes entries dead, and the sweep reclaims their memory, a few
 * runs at a time.
 */
#include "routing/trie/trie_internal.h"

static void recount(struct gv_trie *trie, uint32_t worker)
{
    gv_watermarks_clear(&trie->watermarks, worker);
    for (uint32_t i = 0; i < gv_trie_run_room(trie); i++) {
        const struct gv_run *run = gv_trie_run(trie, i);
        if (run == NULL) {
            continue;
        }
        struct gv_span_list list = gv_run_spans(run);
        uint32_t from = 0;
        for (uint32_t j = gv_span_first(&list, worker); j < list.count; j++) {
            struct gv_span span = gv_span_at(&list, j);
            if (span.worker != worker) {
                break;
            }
            gv_watermarks_add(&trie->watermarks, worker, span.stamp, span.upto - from);
            from = span.upto;
        }
    }
}

enum gv_err gv_trie_raise_watermark(struct gv_trie *trie, uint32_t worker, uint32_t stamp,
                                    bool for_all, uint32_t now_s)
{
    bool is_cut;
    gv_trie_begin_write(trie);
    enum gv_err err =
        gv_watermarks_raise(&trie->watermarks, worker, stamp, for_all, now_s, &is_cut);
    if (err == GV_OK && is_cut) {
        recount(trie, worker);
    }
    gv_trie_end_write(trie);
    return err;
}

/* Free a run that no worker holds and that has no child, then its ancestors for which the same is
 * true now. */
static void free_unused(struct gv_trie *trie, uint32_t number)
{
    while (number != GV_RUN_NONE) {
        const struct gv_run *run = gv_trie_known(trie, number);
        if (run->child_count > 0 || gv_run_spans(run).count > 0) {
            return;
        }
        uint32_t above = run->parent;
        gv_run_free(trie, number);
        number = above;
    }
}

static void sweep_run(struct gv_trie *trie, uint32_t number, uint32_t dead_since_s)
{
    struct gv_run *run = gv_trie_run(trie, number);
    if (run == NULL) {
        return;
    }
    uint32_t upto = gv_span_reclaim(trie, run, dead_since_s);
    if (upto == 0 && run->child_count == 0) {
        free_unused(trie, number);
        return;
    }
    /* Blocks that no worker holds are cut off, except those that are followed by a child run. */
    uint32_t keep = upto > run->child_upto ? upto : run->child_upto;
    if (keep > 0 && keep < gv_run_count(run) && gv_run_cut(trie, number, keep) != GV_OK) {
        return; /* no memory for the shorter copy: the next sweep tries again */
    }
}

/* The sweep goes from the last run to the first: most children are younger than their parents, so
 * they are freed before them. */
uint64_t gv_trie_sweep(struct gv_trie *trie, uint32_t dead_since_s, uint32_t max_steps,
                       bool *wrapped)
{
    uint64_t before = trie->block_count;
    gv_trie_begin_write(trie);
    if (trie->sweep_left == 0) {
        trie->sweep_left = gv_trie_run_room(trie);
    }
    for (uint64_t steps = 0; steps < max_steps && trie->sweep_left > 0; steps++) {
        uint64_t blocks = trie->block_count;
        trie->sweep_left -= 1;
        sweep_run(trie, trie->sweep_left, dead_since_s);
        steps += (blocks - trie->block_count) / GV_ANCHOR_BLOCKS;
    }
    *wrapped = trie->sweep_left == 0;
    if (*wrapped) {
        gv_index_shrink(&trie->index);
    }
    gv_run_reindex_some(trie, max_steps / 2); /* a new table costs page faults, too */
    gv_trie_end_write(trie);
    return before - trie->block_count;
}
