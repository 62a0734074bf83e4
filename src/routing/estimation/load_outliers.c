/* load_outliers.c - the part of the load table that routing/health/outlier.h describes. */
#include "grapevine/routing/health/outlier.h"
#include "routing/estimation/load_table.h"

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

void gv_outlier_set_responses(struct gv_load_table *table, uint32_t worker,
                              const struct gv_service_sums *sums)
{
    for (int i = 0; i < GV_SERVICE_SUM_COUNT; i++) {
        cell_at(table, worker)->responses[i] = sums->of[i];
    }
}

void gv_outlier_get_responses(struct gv_load_table *table, uint32_t worker,
                              struct gv_service_sums *sums)
{
    for (int i = 0; i < GV_SERVICE_SUM_COUNT; i++) {
        sums->of[i] = load_of(&cell_at(table, worker)->responses[i]);
    }
}
