/*
 * watermark.c - see watermark.h. A row per worker has its watermarks and the histogram of its live
 * blocks.
 */
#include "grapevine/routing/trie_set/watermark.h"

#include "grapevine/base/assert.h"
#include "grapevine/routing/workers/worker.h"
#include "routing/trie/slabs.h"
#include "routing/trie_set/epoch.h"
#include <string.h>

#define ROWS_FIRST 16u
/* A watermark is the end of a slot, so evictions are exact to this part of what a worker holds. */
#define USED_SLOTS_MIN (GV_WATERMARK_SLOTS / 4)
#define SLOTS_BYTES    (GV_WATERMARK_SLOTS * sizeof(uint32_t))

void gv_watermarks_init(struct gv_watermarks *watermarks, struct gv_mem_budget *budget,
                        struct gv_limbo *limbo)
{
    memset(watermarks, 0, sizeof *watermarks);
    watermarks->budget = budget;
    watermarks->limbo = limbo;
}

static size_t array_bytes(uint32_t room)
{
    return sizeof(struct gv_watermark_array) +
           (size_t)room * GV_WATERMARK_LEVELS * sizeof(uint32_t);
}

void gv_watermarks_deinit(struct gv_watermarks *watermarks)
{
    for (uint32_t i = 0; i < watermarks->room; i++) {
        if (watermarks->rows[i] != NULL) {
            gv_mem_budget_free(watermarks->budget, watermarks->rows[i]->slots, SLOTS_BYTES);
            gv_mem_budget_free(watermarks->budget, watermarks->rows[i],
                               sizeof *watermarks->rows[i]);
        }
    }
    gv_mem_budget_free(watermarks->budget, watermarks->rows,
                       watermarks->room * sizeof(struct gv_watermark *));
    gv_mem_budget_free(watermarks->budget, watermarks->array, array_bytes(watermarks->room));
}

const struct gv_watermark *gv_watermarks_find(const struct gv_watermarks *watermarks,
                                              uint32_t worker)
{
    return worker < watermarks->room ? watermarks->rows[worker] : NULL;
}

static uint32_t watermark_of(const struct gv_watermark *row)
{
    return row->own > row->all ? row->own : row->all;
}

uint32_t gv_watermarks_of(const struct gv_watermarks *watermarks, uint32_t worker)
{
    const struct gv_watermark *row = gv_watermarks_find(watermarks, worker);
    return row != NULL ? watermark_of(row) : 0;
}

uint32_t gv_watermarks_at(const struct gv_watermarks *watermarks, uint32_t worker, uint32_t since_s)
{
    const struct gv_watermark *row = gv_watermarks_find(watermarks, worker);
    if (row == NULL) {
        return 0;
    }
    if (row->raised_at_s <= since_s) {
        return watermark_of(row);
    }
    for (uint32_t i = 0; i < 2; i++) {
        if (row->past[i].at_s <= since_s) {
            return row->past[i].stamp;
        }
    }
    return 0;
}

/* Before the watermark rises: store the old one and the time until which it was in force. */
static void mark(struct gv_watermark *row, uint32_t now_s)
{
    if (now_s < row->past[0].at_s || now_s - row->past[0].at_s >= GV_WATERMARK_PAST_S) {
        row->past[1] = row->past[0];
        row->past[0] = (struct gv_watermark_past){.stamp = watermark_of(row), .at_s = now_s};
    }
}

static enum gv_err widen(struct gv_watermarks *watermarks, uint32_t worker)
{
    uint32_t room = watermarks->room == 0 ? ROWS_FIRST : watermarks->room;
    while (room <= worker) {
        room *= 2;
    }
    struct gv_watermark **rows = gv_mem_budget_new(watermarks->budget, room * sizeof *rows);
    struct gv_watermark_array *array = gv_mem_budget_new(watermarks->budget, array_bytes(room));
    if (rows == NULL || array == NULL) {
        gv_mem_budget_free(watermarks->budget, rows, room * sizeof *rows);
        gv_mem_budget_free(watermarks->budget, array, array_bytes(room));
        return GV_EFULL;
    }
    array->room = room;
    if (watermarks->room > 0) {
        memcpy(rows, watermarks->rows, watermarks->room * sizeof *rows);
    }
    for (uint32_t level = 0; level < GV_WATERMARK_LEVELS; level++) {
        for (uint32_t i = 0; i < watermarks->room; i++) {
            array->stamps[level * room + i] = gv_watermark_array_at(watermarks->array, i, level);
        }
    }
    gv_mem_budget_free(watermarks->budget, watermarks->rows, watermarks->room * sizeof *rows);
    gv_limbo_put(watermarks->limbo, watermarks->array, array_bytes(watermarks->room));
    watermarks->rows = rows;
    atomic_store_explicit(&watermarks->array, array, memory_order_release);
    watermarks->room = room;
    return GV_OK;
}

/* Get the row of `worker`, or create one without a histogram. */
static enum gv_err row_of(struct gv_watermarks *watermarks, uint32_t worker,
                          struct gv_watermark **row)
{
    GV_ASSERT(worker < GV_WORKERS_MAX);
    if (worker >= watermarks->room) {
        enum gv_err err = widen(watermarks, worker);
        if (err != GV_OK) {
            return err;
        }
    }
    if (watermarks->rows[worker] == NULL) {
        watermarks->rows[worker] = gv_mem_budget_new(watermarks->budget, sizeof **row);
    }
    *row = watermarks->rows[worker];
    return *row != NULL ? GV_OK : GV_EFULL;
}

enum gv_err gv_watermarks_open(struct gv_watermarks *watermarks, uint32_t worker)
{
    struct gv_watermark *row;
    enum gv_err err = row_of(watermarks, worker, &row);
    if (err == GV_OK && row->slots == NULL) {
        row->slots = gv_mem_budget_new(watermarks->budget, SLOTS_BYTES);
        err = row->slots != NULL ? GV_OK : GV_EFULL;
    }
    return err;
}

/* Find the range of used slots again, after slots were moved or have become 0. */
static void find_range(struct gv_watermark *row)
{
    row->first = 0;
    row->end = GV_WATERMARK_SLOTS;
    while (row->end > 0 && row->slots[row->end - 1] == 0) {
        row->end -= 1;
    }
    while (row->first < row->end && row->slots[row->first] == 0) {
        row->first += 1;
    }
    row->oldest = row->first < row->end ? row->slots[row->first] : 0;
}

/* Double the width of the slots: each pair is merged, and the number of the first slot is halved.
 */
static void coarsen(struct gv_watermark *row)
{
    uint32_t wide[GV_WATERMARK_SLOTS] = {0};
    uint32_t base = row->base / 2;
    for (uint32_t i = 0; i < GV_WATERMARK_SLOTS; i++) {
        if (row->slots[i] != 0) {
            wide[(row->base + i) / 2 - base] += row->slots[i];
        }
    }
    memcpy(row->slots, wide, sizeof wide);
    row->base = base;
    row->shift += 1;
    find_range(row);
}

/* Move the window of the histogram so that it starts at slot number `base`. */
static void slide(struct gv_watermark *row, uint32_t base)
{
    uint32_t moved[GV_WATERMARK_SLOTS] = {0};
    for (uint32_t i = 0; i < GV_WATERMARK_SLOTS; i++) {
        if (row->slots[i] != 0) {
            GV_ASSERT(row->base + i >= base && row->base + i - base < GV_WATERMARK_SLOTS);
            moved[row->base + i - base] = row->slots[i];
        }
    }
    memcpy(row->slots, moved, sizeof moved);
    row->base = base;
    find_range(row);
}

/* The slot for `stamp`. The window is moved or the slots are widened if necessary. */
static uint32_t *slot_for(struct gv_watermark *row, uint32_t stamp)
{
    if (row->live == 0) {
        row->shift = 0; /* the histogram is empty: start again with slots of one second */
        row->base = stamp;
    }
    for (;;) {
        uint32_t number = stamp >> row->shift;
        if (number >= row->base && number - row->base < GV_WATERMARK_SLOTS) {
            return &row->slots[number - row->base];
        }
        GV_ASSERT(row->first < row->end);
        uint32_t first = row->base + row->first;
        uint32_t last = row->base + row->end - 1;
        first = first < number ? first : number;
        last = last > number ? last : number;
        if (last - first < GV_WATERMARK_SLOTS) {
            slide(row, first);
        } else {
            coarsen(row);
        }
    }
}

void gv_watermarks_add(struct gv_watermarks *watermarks, uint32_t worker, uint32_t stamp,
                       uint32_t count)
{
    struct gv_watermark *row = watermarks->rows[worker];
    GV_ASSERT(row != NULL && row->slots != NULL);
    if (stamp <= watermark_of(row) || count == 0) {
        return;
    }
    uint32_t *slot = slot_for(row, stamp);
    uint32_t at = (uint32_t)(slot - row->slots);
    *slot += count;
    row->first = row->live == 0 || at < row->first ? at : row->first;
    row->end = row->live == 0 || at >= row->end ? at + 1 : row->end;
    row->oldest = row->slots[row->first];
    row->newest = row->live == 0 || stamp > row->newest ? stamp : row->newest;
    row->live += count;
    watermarks->live += count;
}

void gv_watermarks_remove(struct gv_watermarks *watermarks, uint32_t worker, uint32_t stamp,
                          uint32_t count)
{
    struct gv_watermark *row = watermarks->rows[worker];
    GV_ASSERT(row != NULL && row->slots != NULL);
    if (stamp <= watermark_of(row) || count == 0) {
        return;
    }
    uint32_t number = stamp >> row->shift;
    GV_ASSERT(number >= row->base && number - row->base < GV_WATERMARK_SLOTS);
    GV_ASSERT(row->slots[number - row->base] >= count);
    row->slots[number - row->base] -= count;
    if (row->slots[number - row->base] == 0) {
        find_range(row);
    }
    row->oldest = row->first < row->end ? row->slots[row->first] : 0;
    row->live -= count;
    watermarks->live -= count;
}

void gv_watermarks_clear(struct gv_watermarks *watermarks, uint32_t worker)
{
    struct gv_watermark *row = watermarks->rows[worker];
    watermarks->live -= row->live;
    row->live = 0;
    row->first = 0;
    row->end = 0;
    row->oldest = 0;
    if (row->slots != NULL) {
        memset(row->slots, 0, SLOTS_BYTES);
    }
}

/* Clear the slots that end at or below `watermark`. true: the watermark is inside of a slot. */
static bool empty_below(struct gv_watermarks *watermarks, struct gv_watermark *row,
                        uint32_t watermark)
{
    bool cut = false;
    for (uint32_t i = 0; i < GV_WATERMARK_SLOTS; i++) {
        uint64_t first = (uint64_t)(row->base + i) << row->shift;
        uint64_t last = first + (UINT64_C(1) << row->shift) - 1;
        if (row->slots[i] == 0 || first > watermark) {
            continue;
        }
        if (last > watermark) {
            cut = true;
            continue;
        }
        row->live -= row->slots[i];
        watermarks->live -= row->slots[i];
        row->slots[i] = 0;
    }
    find_range(row);
    return cut;
}

/* Are the slots much wider than necessary? They only become narrower when the histogram is rebuilt.
 */
static bool is_coarse(const struct gv_watermark *row)
{
    return row->shift > 0 && row->first < row->end && row->end - row->first <= USED_SLOTS_MIN;
}

/* Let matches see the watermark, or the limits of ghosts and tiers where these are higher. */
static void show(struct gv_watermarks *watermarks, uint32_t worker)
{
    const struct gv_watermark *row = watermarks->rows[worker];
    const uint32_t limits[GV_WATERMARK_LEVELS] = {row->offloaded_upto[GV_TIER_DEVICE],
                                                  row->offloaded_upto[GV_TIER_HOST],
                                                  row->ghosts_upto, watermark_of(row)};
    uint32_t stamp = 0;
    for (uint32_t level = GV_WATERMARK_LEVELS; level-- > 0;) {
        stamp = limits[level] > stamp ? limits[level] : stamp;
        atomic_store_explicit(&watermarks->array->stamps[level * watermarks->room + worker], stamp,
                              memory_order_relaxed);
    }
}

void gv_watermarks_set_tiers(struct gv_watermarks *watermarks, uint32_t worker,
                             struct gv_tier_ends ends, uint32_t newest)
{
    GV_ASSERT(worker < watermarks->room && watermarks->rows[worker] != NULL);
    for (int tier = 0; tier < GV_TIER_DISK; tier++) {
        uint32_t *upto = &watermarks->rows[worker]->offloaded_upto[tier];
        if (ends.blocks[tier] == 0 ||
            !gv_watermarks_cut_near(watermarks, worker, ends.blocks[tier], newest, upto)) {
            *upto = 0;
        }
    }
    show(watermarks, worker);
}

void gv_watermarks_set_ghosts(struct gv_watermarks *watermarks, uint32_t worker, uint32_t upto)
{
    GV_ASSERT(worker < watermarks->room && watermarks->rows[worker] != NULL);
    watermarks->rows[worker]->ghosts_upto = upto;
    show(watermarks, worker);
}

enum gv_err gv_watermarks_raise(struct gv_watermarks *watermarks, uint32_t worker, uint32_t stamp,
                                bool for_all, uint32_t now_s, bool *recount)
{
    struct gv_watermark *row;
    enum gv_err err = row_of(watermarks, worker, &row);
    if (err != GV_OK) {
        return err;
    }
    *recount = false;
    uint32_t *watermark = for_all ? &row->all : &row->own;
    if (stamp <= *watermark) {
        return GV_OK;
    }
    bool rises = stamp > watermark_of(row);
    if (rises) {
        mark(row, now_s);
    }
    *watermark = stamp;
    if (rises) {
        show(watermarks, worker);
        row->raised_at_s = now_s;
        if (row->live > 0 && stamp >= row->newest) {
            gv_watermarks_clear(watermarks, worker); /* all are dead, wherever the slots end */
        }
        *recount = row->live > 0 && (empty_below(watermarks, row, stamp) || is_coarse(row));
    }
    return GV_OK;
}

static uint64_t last_of(const struct gv_watermark *row, uint32_t slot)
{
    return ((uint64_t)(row->base + slot + 1) << row->shift) - 1;
}

/* How many slots must be evicted, oldest first, to leave at most `keep` blocks; `*kept` are left.
 */
static uint32_t cut(const struct gv_watermark *row, uint64_t keep, uint32_t newest, uint64_t *kept)
{
    uint32_t end = 0;
    *kept = row->live;
    for (uint32_t i = row->first; i < row->end && keep < *kept; i++) {
        uint32_t count = i == row->first ? row->oldest : row->slots[i];
        if (count == 0) {
            continue;
        }
        if (last_of(row, i) > newest) {
            break;
        }
        *kept -= count;
        end = i + 1;
    }
    return end;
}

bool gv_watermarks_cut_below(const struct gv_watermarks *watermarks, uint32_t worker, uint64_t keep,
                             uint32_t newest, uint32_t *stamp)
{
    const struct gv_watermark *row = gv_watermarks_find(watermarks, worker);
    if (row == NULL || row->slots == NULL || row->live <= keep) {
        return false;
    }
    uint64_t kept;
    uint32_t end = cut(row, keep, newest, &kept);
    if (end > 0) {
        *stamp = (uint32_t)last_of(row, end - 1);
    }
    return end > 0;
}

bool gv_watermarks_cut_near(const struct gv_watermarks *watermarks, uint32_t worker, uint64_t keep,
                            uint32_t newest, uint32_t *stamp)
{
    const struct gv_watermark *row = gv_watermarks_find(watermarks, worker);
    if (row == NULL || row->slots == NULL || row->live <= keep) {
        return false;
    }
    uint64_t kept;
    uint32_t end = cut(row, keep, newest, &kept);
    if (end > 0 && kept < keep && keep - kept >= kept + row->slots[end - 1] - keep) {
        end -= 1; /* one slot less comes at least as near */
        while (end > 0 && row->slots[end - 1] == 0) {
            end -= 1;
        }
    }
    if (end > 0) {
        *stamp = (uint32_t)last_of(row, end - 1);
    }
    return end > 0;
}

bool gv_watermarks_cut_at(const struct gv_watermarks *watermarks, uint32_t worker, uint32_t newest,
                          uint32_t *stamp)
{
    const struct gv_watermark *row = gv_watermarks_find(watermarks, worker);
    if (row == NULL || row->slots == NULL || row->live == 0) {
        return false;
    }
    uint64_t kept;
    uint32_t end = cut(row, 0, newest, &kept);
    if (end > 0) {
        *stamp = (uint32_t)last_of(row, end - 1);
    }
    return end > 0;
}

uint64_t gv_watermark_newer(const struct gv_watermark *row, uint32_t stamp)
{
    uint64_t newer = 0;
    for (uint32_t i = row->end; i-- > row->first && last_of(row, i) > stamp;) {
        uint64_t first = (uint64_t)(row->base + i) << row->shift;
        newer += first > stamp ? row->slots[i] : row->slots[i] / 2;
    }
    return newer;
}

uint64_t gv_watermark_split(const struct gv_watermark *row, uint32_t stamp, uint64_t *same)
{
    uint64_t newer = 0;
    *same = 0;
    for (uint32_t i = row->end; i-- > row->first && last_of(row, i) >= stamp;) {
        *(row->base + i == stamp >> row->shift ? same : &newer) += row->slots[i];
    }
    return newer;
}

uint32_t gv_watermarks_newest(const struct gv_watermarks *watermarks, uint32_t worker)
{
    const struct gv_watermark *row = gv_watermarks_find(watermarks, worker);
    return row != NULL && row->end > 0 ? (uint32_t)last_of(row, row->end - 1) : 0;
}
