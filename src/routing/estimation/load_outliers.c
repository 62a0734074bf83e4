/* load_outliers.c - the part of the load table that routing/health/outlier.h describes. */
#include "grapevine/routing/health/outlier.h"
#include "grapevine/routing/health/pace.h"
#include "routing/estimation/load_table.h"

#include <math.h>

/* A sample is one word, so that no thread reads half of one: three logarithms and two flags. */
#define STEPS_PER_DOUBLING 1024
#define IS_PRESENT         (UINT64_C(1) << 48)
#define IS_UPPER_BOUND     (UINT64_C(1) << 49)

struct gv_outlier gv_outlier_get(const struct gv_load_table *table, uint32_t worker)
{
    GV_ASSERT(worker < GV_WORKERS_MAX);
    const struct cell *cell = &table->cells[worker];
    return (struct gv_outlier){
        .is_frozen = atomic_load_explicit(&cell->is_frozen, memory_order_relaxed),
        .is_ejected = atomic_load_explicit(&cell->is_ejected, memory_order_relaxed),
        .is_last_resort = atomic_load_explicit(&cell->is_last_resort, memory_order_relaxed),
        .stalled_s = atomic_load_explicit(&cell->stalled_s, memory_order_relaxed),
        .slow_ratio = atomic_load_explicit(&cell->slow_ratio, memory_order_relaxed)};
}

void gv_outlier_set(struct gv_load_table *table, uint32_t worker, struct gv_outlier outlier)
{
    struct cell *cell = cell_at(table, worker);
    atomic_store_explicit(&cell->is_frozen, outlier.is_frozen, memory_order_relaxed);
    atomic_store_explicit(&cell->is_ejected, outlier.is_ejected, memory_order_relaxed);
    atomic_store_explicit(&cell->is_last_resort, outlier.is_last_resort, memory_order_relaxed);
    atomic_store_explicit(&cell->stalled_s, outlier.stalled_s, memory_order_relaxed);
    atomic_store_explicit(&cell->slow_ratio, outlier.slow_ratio, memory_order_relaxed);
}

/* The flag is read first, so that loops do not contend for the cache line with every token. */
void gv_outlier_note_tokens(struct gv_load_table *table, uint32_t worker)
{
    _Atomic bool *has_tokens = &cell_at(table, worker)->has_tokens;
    if (!atomic_load_explicit(has_tokens, memory_order_relaxed)) {
        atomic_store_explicit(has_tokens, true, memory_order_relaxed);
    }
}

bool gv_outlier_take_tokens(struct gv_load_table *table, uint32_t worker)
{
    _Atomic bool *has_tokens = &cell_at(table, worker)->has_tokens;
    return atomic_load_explicit(has_tokens, memory_order_relaxed) &&
           atomic_exchange_explicit(has_tokens, false, memory_order_relaxed);
}

bool gv_outlier_wants_sample(const struct gv_load_table *table, uint32_t worker)
{
    GV_ASSERT(worker < GV_WORKERS_MAX);
    return load_of(&table->cells[worker].pace_sample) == 0;
}

static uint64_t encode(float value)
{
    return (uint64_t)fmin(round(STEPS_PER_DOUBLING * log2(fmax((double)value, 1))), UINT16_MAX);
}

static float decode(uint64_t word)
{
    return (float)exp2((double)(word & UINT16_MAX) / STEPS_PER_DOUBLING);
}

void gv_outlier_give_sample(struct gv_load_table *table, uint32_t worker,
                            const struct gv_pace_sample *sample)
{
    uint64_t none = 0;
    uint64_t word = encode(sample->us) | encode(sample->batch) << 16 |
                    encode(sample->context_bytes) << 32 | IS_PRESENT |
                    (sample->is_upper_bound ? IS_UPPER_BOUND : 0);
    (void)atomic_compare_exchange_strong_explicit(&cell_at(table, worker)->pace_sample, &none, word,
                                                  memory_order_relaxed, memory_order_relaxed);
}

bool gv_outlier_take_sample(struct gv_load_table *table, uint32_t worker,
                            struct gv_pace_sample *sample)
{
    if (gv_outlier_wants_sample(table, worker)) {
        return false;
    }
    uint64_t word =
        atomic_exchange_explicit(&cell_at(table, worker)->pace_sample, 0, memory_order_relaxed);
    *sample = (struct gv_pace_sample){.us = decode(word),
                                      .batch = decode(word >> 16),
                                      .context_bytes = decode(word >> 32),
                                      .is_upper_bound = (word & IS_UPPER_BOUND) != 0};
    return true;
}
