/*
 * span.c - which workers hold how much of a run: raised by operations, lowered by
 * withdrawals, reclaimed by the sweep.
 *
 * A single span is stored in the run itself. With more there is an array. One span of it can be
 * replaced in place; every other change makes a new array, so a reader sees the list either before
 * or after the change.
 */
#include "routing/trie/trie_internal.h"
#include <string.h>

static struct gv_spans *array_of(const struct gv_run *run)
{
    uint64_t word = atomic_load_explicit(&run->spans, memory_order_relaxed);
    return (word & 1) != 0 || word == 0 ? NULL : (struct gv_spans *)(uintptr_t)word;
}

static uint32_t words_of(const struct gv_spans *array)
{
    return 1 + array->room;
}

void gv_span_retire(struct gv_trie *trie, struct gv_run *run)
{
    struct gv_spans *array = array_of(run);
    if (array != NULL) {
        gv_limbo_put_array(&trie->limbo, (uint64_t *)(void *)array, words_of(array));
    }
}

/* Allocate an array for `count` spans, not initialised. NULL: no memory. */
static struct gv_spans *array_new(struct gv_trie *trie, uint32_t count)
{
    uint32_t words = gv_slabs_room(1 + count);
    struct gv_spans *array = (struct gv_spans *)(void *)gv_slabs_take(&trie->slabs, words);
    if (array != NULL) {
        array->count = count;
        array->room = words - 1;
    }
    return array;
}

static void set_spans(struct gv_trie *trie, struct gv_run *run, uint64_t word)
{
    struct gv_spans *old = array_of(run);
    atomic_store_explicit(&run->spans, word, memory_order_release);
    if (old != NULL) {
        gv_limbo_put_array(&trie->limbo, (uint64_t *)(void *)old, words_of(old));
    }
}

uint32_t gv_span_first(const struct gv_span_list *list, uint32_t worker)
{
    uint32_t low = 0; /* all spans before `low` belong to lower worker indexes */
    uint32_t left = list->count;
    while (left > 0) {
        /* Branch-free binary search: the branch would be mispredicted half of the time. */
        uint32_t half = (left + 1) / 2;
        low += gv_span_at(list, low + half - 1).worker < worker ? half : 0;
        left -= half;
    }
    return low;
}

/* The spans in `list` that a new span of the same worker replaces. */
struct gap {
    uint32_t first;
    uint32_t end;
    uint32_t from; /* the newer spans before `first` end here */
    bool is_split; /* the span at `end` is older and reaches deeper, so it loses only its beginning
                    */
};

/* Find the spans that `hold` replaces. false: the worker holds all of it already, with stamps at
 * least as new. */
static bool find_gap(const struct gv_span_list *list, struct gv_span hold, struct gap *gap)
{
    uint32_t p = gv_span_first(list, hold.worker);
    uint32_t end = p;
    while (end < list->count && gv_span_at(list, end).worker == hold.worker) {
        end++;
    }
    *gap = (struct gap){0};
    for (; p < end && gv_span_at(list, p).stamp > hold.stamp; p++) {
        gap->from = gv_span_at(list, p).upto;
    }
    if (gap->from >= hold.upto || (p < end && gv_span_at(list, p).stamp == hold.stamp &&
                                   gv_span_at(list, p).upto >= hold.upto)) {
        return false;
    }
    gap->first = p;
    while (p < end && gv_span_at(list, p).upto <= hold.upto) {
        p++;
    }
    gap->end = p;
    gap->is_split = p < end;
    return true;
}

/* Update the worker's histogram: the blocks move from their old stamps to the new one. */
static void recount(struct gv_trie *trie, const struct gv_span_list *list, const struct gap *gap,
                    struct gv_span hold)
{
    uint32_t at = gap->from;
    for (uint32_t i = gap->first; i < gap->end; i++) {
        struct gv_span span = gv_span_at(list, i);
        gv_watermarks_remove(&trie->watermarks, hold.worker, span.stamp, span.upto - at);
        at = span.upto;
    }
    if (gap->is_split) {
        gv_watermarks_remove(&trie->watermarks, hold.worker, gv_span_at(list, gap->end).stamp,
                             hold.upto - at);
    }
    gv_watermarks_add(&trie->watermarks, hold.worker, hold.stamp, hold.upto - gap->from);
}

/* The spans in the gap are neither newer nor deeper than `hold`, which replaces them. */
enum gv_err gv_span_raise(struct gv_trie *trie, struct gv_run *run, struct gv_span hold, bool *rose)
{
    struct gv_span_list list = gv_run_spans(run);
    struct gv_spans *old = array_of(run);
    struct gap gap;
    *rose = find_gap(&list, hold, &gap);
    if (!*rose) {
        return GV_OK;
    }
    uint32_t count = list.count + 1 - (gap.end - gap.first);
    bool is_in_place = old != NULL && gap.end == gap.first + 1;
    struct gv_spans *made = NULL;
    if (!is_in_place && count > 1) {
        made = array_new(trie, count);
        if (made == NULL) {
            return GV_EFULL;
        }
        for (uint32_t i = 0; i < gap.first; i++) {
            made->packed[i] = gv_span_pack(gv_span_at(&list, i));
        }
        made->packed[gap.first] = gv_span_pack(hold);
        for (uint32_t i = gap.end; i < list.count; i++) {
            made->packed[gap.first + 1 + i - gap.end] = gv_span_pack(gv_span_at(&list, i));
        }
    }
    recount(trie, &list, &gap, hold);
    if (is_in_place) {
        atomic_store_explicit(&old->packed[gap.first], gv_span_pack(hold), memory_order_relaxed);
        return GV_OK;
    }
    set_spans(trie, run, made != NULL ? (uint64_t)(uintptr_t)made : gv_span_pack(hold));
    return GV_OK;
}

/* Replace span `at` of the run by the `count` spans of `pieces`. */
static enum gv_err replace(struct gv_trie *trie, struct gv_run *run, uint32_t at,
                           const struct gv_span *pieces, uint32_t count)
{
    struct gv_span_list list = gv_run_spans(run);
    uint32_t total = list.count - 1 + count;
    struct gv_spans *made = total > 1 ? array_new(trie, total) : NULL;
    if (total > 1 && made == NULL) {
        return GV_EFULL;
    }
    uint64_t last = 0;
    for (uint32_t i = 0; i < total; i++) {
        last = gv_span_pack(i < at           ? gv_span_at(&list, i)
                            : i < at + count ? pieces[i - at]
                                             : gv_span_at(&list, i + 1 - count));
        if (made != NULL) {
            made->packed[i] = last;
        }
    }
    set_spans(trie, run, made != NULL ? (uint64_t)(uintptr_t)made : last);
    return GV_OK;
}

enum gv_err gv_span_lower(struct gv_trie *trie, struct gv_run *run, struct gv_span hold,
                          uint32_t from, uint32_t former_stamp, bool *is_needed)
{
    struct gv_span_list list = gv_run_spans(run);
    struct gv_span span = {.upto = 0};
    /* The stamp of the worker's next span. A prefix must not become older than what follows it. */
    uint32_t deeper_stamp = 0;
    uint32_t at = 0;
    for (uint32_t i = gv_span_first(&list, hold.worker); i < list.count && deeper_stamp == 0; i++) {
        struct gv_span one = gv_span_at(&list, i);
        if (one.worker != hold.worker) {
            break;
        }
        at = one.stamp == hold.stamp ? i : at;
        span = one.stamp == hold.stamp ? one : span;
        deeper_stamp = one.stamp < hold.stamp ? one.stamp : 0;
    }
    *is_needed = span.upto > hold.upto;
    if (*is_needed || span.upto <= from) {
        return GV_OK;
    }
    struct gv_span pieces[2];
    uint32_t count = 0;
    uint32_t begin = gv_span_from(&list, at);
    if (from > begin) {
        pieces[count++] = (struct gv_span){hold.worker, from, hold.stamp};
        begin = from;
    }
    if (former_stamp > deeper_stamp) {
        pieces[count++] = (struct gv_span){hold.worker, span.upto, former_stamp};
    }
    enum gv_err err = replace(trie, run, at, pieces, count);
    if (err == GV_OK) {
        uint32_t stamp = former_stamp > deeper_stamp ? former_stamp : deeper_stamp;
        gv_watermarks_remove(&trie->watermarks, hold.worker, hold.stamp, span.upto - begin);
        gv_watermarks_add(&trie->watermarks, hold.worker, stamp, span.upto - begin);
    }
    return err;
}

uint32_t gv_span_reclaim(struct gv_trie *trie, struct gv_run *run, uint32_t dead_since_s)
{
    struct gv_span_list list = gv_run_spans(run);
    uint32_t kept = 0;
    uint32_t upto = 0;
    uint32_t upto_before = 0;
    uint64_t last = 0;
    for (uint32_t i = 0; i < list.count; i++) {
        struct gv_span span = gv_span_at(&list, i);
        upto_before = span.upto > upto_before ? span.upto : upto_before;
        if (span.stamp > gv_watermarks_at(&trie->watermarks, span.worker, dead_since_s)) {
            upto = span.upto > upto ? span.upto : upto;
            last = gv_span_pack(span);
            kept++;
        }
    }
    if (kept == list.count) {
        return upto;
    }
    if (kept <= 1) {
        set_spans(trie, run, last);
        return upto;
    }
    struct gv_spans *made = array_new(trie, kept);
    if (made == NULL) {
        return upto_before; /* no memory: the next sweep tries again */
    }
    kept = 0;
    for (uint32_t i = 0; i < list.count; i++) {
        struct gv_span span = gv_span_at(&list, i);
        if (span.stamp > gv_watermarks_at(&trie->watermarks, span.worker, dead_since_s)) {
            made->packed[kept++] = gv_span_pack(span);
        }
    }
    set_spans(trie, run, (uint64_t)(uintptr_t)made);
    return upto;
}
