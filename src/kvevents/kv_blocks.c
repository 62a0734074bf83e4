/* kv_blocks.c - see kv_blocks.h. */
#include "kvevents/kv_blocks.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"
#include <string.h>

#define SLOTS_FIRST  256u
#define RUNS_FIRST   64u
#define SHIFT_MAX    32u
#define TIME_SLOTS   256u
#define LATEST_DROPS 16u

/* While an answer is generated, each of its blocks is told when it is full, at least this often. */
#define ANSWER_GOES_ON_S 5u

struct gv_kv_block {
    uint64_t hash; /* 0: a free slot */
    uint32_t run;
    uint32_t media; /* a bit for each gv_tier */
};

/* The blocks that one request has added. */
struct gv_kv_run {
    uint32_t parent;     /* the run that it follows; 0: none. Of a free run: the next free one */
    uint32_t references; /* blocks in the table, and runs that follow; 0: it is free */
    uint32_t held;       /* blocks of the sample */
    uint32_t dropped;    /* since the run was last used */
    uint32_t used_s;     /* when the last request began that used it */
    uint32_t grown_s;    /* when its last block was stored */
};

void gv_kv_blocks_init(struct gv_kv_blocks *blocks)
{
    *blocks = (struct gv_kv_blocks){.max = GV_KV_BLOCKS_MAX, .run_end = 1};
}

void gv_kv_blocks_deinit(struct gv_kv_blocks *blocks)
{
    gv_mem_free(GV_MEM_TRIE, blocks->slots);
    gv_mem_free(GV_MEM_TRIE, blocks->runs);
    blocks->slots = NULL;
    blocks->runs = NULL;
}

void gv_kv_blocks_clear(struct gv_kv_blocks *blocks)
{
    uint32_t max = blocks->max;
    gv_kv_blocks_deinit(blocks);
    gv_kv_blocks_init(blocks);
    blocks->max = max;
}

void gv_kv_blocks_begin(struct gv_kv_blocks *blocks)
{
    blocks->last_hash = 0;
}

/* ---- runs --------------------------------------------------------------------------------------
 */

/* 0: no memory. */
static uint32_t new_run(struct gv_kv_blocks *blocks, uint32_t parent, uint32_t now_s)
{
    uint32_t number = blocks->free_run;
    if (number != 0) {
        blocks->free_run = blocks->runs[number].parent;
    } else {
        if (blocks->run_end >= blocks->run_room) {
            uint32_t room = blocks->run_room == 0 ? RUNS_FIRST : blocks->run_room * 2;
            void *more = gv_mem_resize(GV_MEM_TRIE, blocks->runs, room * sizeof *blocks->runs);
            if (more == NULL) {
                return 0;
            }
            blocks->runs = more;
            blocks->run_room = room;
        }
        number = blocks->run_end++;
    }
    blocks->run_count += 1;
    blocks->runs[number] = (struct gv_kv_run){.parent = parent, .used_s = now_s, .grown_s = now_s};
    blocks->runs[parent].references += parent != 0 ? 1 : 0;
    return number;
}

/* Remove a reference, and free the run with the last one; then one of the run before it. */
static void release_run(struct gv_kv_blocks *blocks, uint32_t number)
{
    while (number != 0) {
        struct gv_kv_run *run = &blocks->runs[number];
        GV_ASSERT(run->references > 0);
        run->references -= 1;
        if (run->references > 0) {
            return;
        }
        if (run->dropped > 0) {
            blocks->drops[blocks->drop_count % GV_KV_DROPS] =
                (struct gv_kv_drop){.used_s = run->used_s, .count = run->dropped};
            blocks->drop_count += 1;
        }
        uint32_t parent = run->parent;
        blocks->run_count -= 1;
        run->parent = blocks->free_run;
        blocks->free_run = number;
        number = parent;
    }
}

/* A request uses this run, and all before it. What was dropped of them had to be computed again. */
static void use_run(struct gv_kv_blocks *blocks, uint32_t number, uint32_t now_s)
{
    while (number != 0 && blocks->runs[number].used_s < now_s) {
        blocks->runs[number].used_s = now_s;
        blocks->runs[number].dropped = 0;
        number = blocks->runs[number].parent;
    }
}

/* ---- the table ---------------------------------------------------------------------------------
 */

/* Engines' hashes may be consecutive integers. */
static uint64_t mix(uint64_t hash)
{
    hash *= UINT64_C(0x9e3779b97f4a7c15);
    return hash ^ (hash >> 32);
}

static bool is_sampled(const struct gv_kv_blocks *blocks, uint64_t hash)
{
    return (mix(hash) >> 32 & ((UINT64_C(1) << blocks->sample_shift) - 1)) == 0;
}

/* The slot of `hash`, or the free one where it belongs. */
static struct gv_kv_block *slot_of(struct gv_kv_block *slots, uint32_t slot_count, uint64_t hash)
{
    uint32_t at = (uint32_t)mix(hash) & (slot_count - 1);
    while (slots[at].hash != 0 && slots[at].hash != hash) {
        at = (at + 1) & (slot_count - 1);
    }
    return &slots[at];
}

static struct gv_kv_block *find(const struct gv_kv_blocks *blocks, uint64_t hash)
{
    if (blocks->slots == NULL || hash == 0) {
        return NULL;
    }
    struct gv_kv_block *slot = slot_of(blocks->slots, blocks->slot_count, hash);
    return slot->hash != 0 ? slot : NULL;
}

/* Count a block of the sample in, or with -1 out of, its run and its nearest medium. */
static void count(struct gv_kv_blocks *blocks, const struct gv_kv_block *block, int by)
{
    if (!is_sampled(blocks, block->hash)) {
        return;
    }
    blocks->runs[block->run].held += (uint32_t)by;
    for (uint32_t i = 0; i < GV_TIER_COUNT; i++) {
        if ((block->media >> i & 1u) != 0) {
            blocks->sampled[i] += (uint64_t)(int64_t)by;
            break;
        }
    }
}

/* Move the blocks to a table with other room. With `leaves_out`, only those of the sample. false:
 * no memory. */
static bool rebuild(struct gv_kv_blocks *blocks, uint32_t slot_count, bool leaves_out)
{
    struct gv_kv_block *slots = gv_mem_new(GV_MEM_TRIE, slot_count * sizeof *slots);
    if (slots == NULL) {
        return false;
    }
    for (uint32_t i = 1; i < blocks->run_end; i++) {
        blocks->runs[i].held = 0;
        blocks->runs[i].dropped /= leaves_out ? 2 : 1;
    }
    memset(blocks->sampled, 0, sizeof blocks->sampled);
    uint32_t kept = 0;
    for (uint32_t i = 0; i < blocks->slot_count; i++) {
        const struct gv_kv_block *block = &blocks->slots[i];
        if (block->hash != 0 && leaves_out && !is_sampled(blocks, block->hash)) {
            release_run(blocks, block->run);
        } else if (block->hash != 0) {
            *slot_of(slots, slot_count, block->hash) = *block;
            count(blocks, block, 1);
            kept += 1;
        }
    }
    gv_mem_free(GV_MEM_TRIE, blocks->slots);
    blocks->slots = slots;
    blocks->slot_count = slot_count;
    blocks->count = kept;
    return true;
}

/* Make room for one more block. */
static bool make_room(struct gv_kv_blocks *blocks)
{
    while (blocks->count >= blocks->max) {
        if (blocks->sample_shift == SHIFT_MAX) {
            return false;
        }
        blocks->sample_shift += 1;
        if (!rebuild(blocks, blocks->slot_count, true)) {
            blocks->sample_shift -= 1;
            return false;
        }
    }
    if (blocks->count < blocks->slot_count / 2) {
        return true;
    }
    return rebuild(blocks, blocks->slot_count == 0 ? SLOTS_FIRST : blocks->slot_count * 2, false);
}

static void remove_block(struct gv_kv_blocks *blocks, struct gv_kv_block *block)
{
    uint32_t mask = blocks->slot_count - 1;
    uint32_t hole = (uint32_t)(block - blocks->slots);
    uint32_t run = block->run;
    count(blocks, block, -1);
    blocks->count -= 1;
    blocks->slots[hole].hash = 0;
    /* Close the gap, so that a search does not end there for what lies behind it. */
    for (uint32_t at = (hole + 1) & mask; blocks->slots[at].hash != 0; at = (at + 1) & mask) {
        uint32_t home = (uint32_t)mix(blocks->slots[at].hash) & mask;
        if (((at - home) & mask) >= ((at - hole) & mask)) {
            blocks->slots[hole] = blocks->slots[at];
            blocks->slots[at].hash = 0;
            hole = at;
        }
    }
    release_run(blocks, run);
}

/* ---- stored blocks -----------------------------------------------------------------------------
 */

/*
 * Find or begin the run to which stored blocks belong. A prompt is computed at once, in several
 * blocks, which SGLang tells one by one. A single block that soon follows another one belongs to an
 * answer, and so to the run of its prompt. 0: no memory.
 */
static uint32_t find_run(struct gv_kv_blocks *blocks, const struct gv_kv_event *event,
                         uint32_t now_s)
{
    bool goes_on = event->parent != 0 && event->parent == blocks->last_hash;
    if (goes_on && !blocks->last_is_answer) {
        return blocks->last_run;
    }
    const struct gv_kv_block *parent = find(blocks, event->parent);
    uint32_t before = parent != NULL ? parent->run : 0;
    const struct gv_kv_run *run = before != 0 ? &blocks->runs[before] : NULL;
    blocks->last_is_answer =
        !goes_on && run != NULL && event->count == 1 && now_s - run->grown_s <= ANSWER_GOES_ON_S;
    if (blocks->last_is_answer) {
        return before;
    }
    if (event->medium == GV_TIER_DEVICE) {
        use_run(blocks, before, now_s);
    }
    return new_run(blocks, before, now_s);
}

static void put(struct gv_kv_blocks *blocks, uint64_t hash, uint32_t run,
                const struct gv_kv_event *event, uint32_t now_s)
{
    struct gv_kv_block *block = find(blocks, hash);
    if (block != NULL) {
        if (event->medium == GV_TIER_DEVICE) { /* a copy elsewhere is no use */
            use_run(blocks, block->run, now_s);
        }
        count(blocks, block, -1);
    } else {
        if (!make_room(blocks)) {
            return;
        }
        block = slot_of(blocks->slots, blocks->slot_count, hash);
        *block = (struct gv_kv_block){.hash = hash, .run = run};
        blocks->runs[run].references += 1;
        blocks->runs[run].grown_s = now_s;
        blocks->count += 1;
    }
    block->media |= 1u << event->medium;
    count(blocks, block, 1);
}

/* The last block of an event is always kept, because the next event names it as parent. When that
 * has happened, it goes unless it belongs to the sample. */
static void remove_tip(struct gv_kv_blocks *blocks, uint64_t hash)
{
    struct gv_kv_block *tip = is_sampled(blocks, hash) ? NULL : find(blocks, hash);
    if (tip != NULL) {
        remove_block(blocks, tip);
    }
}

static void store(struct gv_kv_blocks *blocks, const struct gv_kv_event *event, uint32_t now_s)
{
    bool is_copy = event->medium != GV_TIER_DEVICE;
    if (is_copy && event->group != blocks->group) {
        return; /* copies do not tell the kind of their layers */
    }
    blocks->farthest = event->medium > blocks->farthest ? event->medium : blocks->farthest;
    uint32_t run = event->count > 0 ? find_run(blocks, event, now_s) : 0;
    if (run == 0) {
        return;
    }
    blocks->runs[run].references += 1; /* it must not be freed before it has a block */
    for (uint32_t i = 0; i < event->count; i++) {
        if (is_sampled(blocks, event->hashes[i]) || (i + 1 == event->count && !is_copy)) {
            put(blocks, event->hashes[i], run, event, now_s);
        }
    }
    uint64_t last = event->hashes[event->count - 1];
    if (event->parent != last && !is_copy) {
        remove_tip(blocks, event->parent);
    }
    blocks->last_hash = last;
    blocks->last_run = run;
    blocks->group = event->group;
    blocks->block_tokens = event->block_tokens > 0 ? event->block_tokens : blocks->block_tokens;
    const struct gv_kv_block *tip = find(blocks, last);
    if (tip == NULL || tip->run != run) {
        blocks->last_hash = 0; /* the run may be free by the next event */
    }
    release_run(blocks, run);
}

/* ---- dropped blocks ----------------------------------------------------------------------------
 */

static void drop(struct gv_kv_blocks *blocks, uint64_t hash, enum gv_tier medium)
{
    struct gv_kv_block *block = find(blocks, hash);
    if (block == NULL || (block->media >> medium & 1u) == 0) {
        return;
    }
    if (hash == blocks->last_hash) {
        blocks->last_hash = 0;
    }
    if ((block->media & ~(1u << medium)) == 0) {
        blocks->runs[block->run].dropped +=
            is_sampled(blocks, hash) && medium == blocks->farthest ? 1 : 0;
        remove_block(blocks, block);
        return;
    }
    count(blocks, block, -1);
    block->media &= ~(1u << medium);
    count(blocks, block, 1);
}

void gv_kv_blocks_apply(struct gv_kv_blocks *blocks, const struct gv_kv_event *event,
                        uint32_t now_s)
{
    switch (event->kind) {
    case GV_KV_STORED:
        store(blocks, event, now_s);
        break;
    case GV_KV_REMOVED:
        for (uint32_t i = 0; i < event->count && event->group == blocks->group; i++) {
            drop(blocks, event->hashes[i], event->medium);
        }
        break;
    case GV_KV_CLEARED:
        gv_kv_blocks_clear(blocks);
        break;
    }
}

/* ---- conclusions -------------------------------------------------------------------------------
 */

/* Blocks by the time of their last use. */
struct timeline {
    uint32_t first_s, last_s;
    uint64_t held[TIME_SLOTS];
    uint64_t dropped[TIME_SLOTS];
    bool has_drops;
};

static uint32_t time_slot(const struct timeline *line, uint32_t used_s)
{
    uint64_t span = (uint64_t)line->last_s - line->first_s + 1;
    return (uint32_t)((uint64_t)(used_s - line->first_s) * TIME_SLOTS / span);
}

static uint32_t drops_kept(const struct gv_kv_blocks *blocks)
{
    return blocks->drop_count < GV_KV_DROPS ? (uint32_t)blocks->drop_count : GV_KV_DROPS;
}

static void find_span(const struct gv_kv_blocks *blocks, struct timeline *line)
{
    line->first_s = UINT32_MAX;
    for (uint32_t i = 0; i < drops_kept(blocks); i++) {
        uint32_t used_s = blocks->drops[i].used_s;
        line->first_s = used_s < line->first_s ? used_s : line->first_s;
        line->last_s = used_s > line->last_s ? used_s : line->last_s;
    }
    for (uint32_t i = 1; i < blocks->run_end; i++) {
        const struct gv_kv_run *run = &blocks->runs[i];
        if (run->references > 0) {
            line->first_s = run->used_s < line->first_s ? run->used_s : line->first_s;
            line->last_s = run->used_s > line->last_s ? run->used_s : line->last_s;
        }
    }
}

static void fill_timeline(const struct gv_kv_blocks *blocks, struct timeline *line)
{
    for (uint32_t i = 0; i < drops_kept(blocks); i++) {
        line->dropped[time_slot(line, blocks->drops[i].used_s)] += blocks->drops[i].count;
        line->has_drops = true;
    }
    for (uint32_t i = 1; i < blocks->run_end; i++) {
        const struct gv_kv_run *run = &blocks->runs[i];
        if (run->references > 0) {
            uint32_t slot = time_slot(line, run->used_s);
            line->held[slot] += run->held;
            line->dropped[slot] += run->dropped;
            line->has_drops = line->has_drops || run->dropped > 0;
        }
    }
}

/* The watermark that most blocks agree with; 0: none. */
static uint32_t best_split(const struct gv_kv_blocks *blocks)
{
    struct timeline line = {.last_s = 0};
    find_span(blocks, &line);
    if (line.first_s <= line.last_s) {
        fill_timeline(blocks, &line);
    }
    if (!line.has_drops) {
        return 0;
    }
    /* With a watermark after slot i, blocks that are held in the slots up to there are taken for
     * dropped, and those that were dropped in later ones for held. Find the fewest. Up to i the
     * balance changes by held - dropped. */
    int64_t balance = 0;
    int64_t least = 0;
    uint32_t end = 0;
    for (uint32_t i = 0; i < TIME_SLOTS; i++) {
        balance += (int64_t)line.held[i] - (int64_t)line.dropped[i];
        if (balance < least) {
            least = balance;
            end = i + 1;
        }
    }
    uint64_t span = (uint64_t)line.last_s - line.first_s + 1;
    /* The last second of the slot before `end`. */
    return end > 0 ? line.first_s + (uint32_t)((end * span + TIME_SLOTS - 1) / TIME_SLOTS) - 1 : 0;
}

/* The median of the last uses of the runs that were dropped last; 0: there are too few. */
static uint32_t median_of_latest_drops(const struct gv_kv_blocks *blocks)
{
    uint32_t sorted[LATEST_DROPS] = {0};
    for (uint32_t i = 0; i < LATEST_DROPS && i < blocks->drop_count; i++) {
        uint32_t used_s = blocks->drops[(blocks->drop_count - 1 - i) % GV_KV_DROPS].used_s;
        uint32_t at = i;
        for (; at > 0 && sorted[at - 1] < used_s; at--) {
            sorted[at] = sorted[at - 1];
        }
        sorted[at] = used_s;
    }
    return sorted[LATEST_DROPS / 2];
}

/* Hits are not published, so blocks may look older than they are. Many of these hold the best split
 * back. But what was last used before a block that is dropped has gone, too. */
bool gv_kv_blocks_watermark(const struct gv_kv_blocks *blocks, uint32_t *stamp)
{
    uint32_t split_s = best_split(blocks);
    uint32_t dropped_s = median_of_latest_drops(blocks);
    *stamp = dropped_s > split_s ? dropped_s - 1 : split_s;
    return *stamp > 0;
}

uint64_t gv_kv_blocks_tokens(const struct gv_kv_blocks *blocks, enum gv_tier medium)
{
    return (blocks->sampled[medium] << blocks->sample_shift) * blocks->block_tokens;
}
