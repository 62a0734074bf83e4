/* load_outliers.c - the part of the load table that routing/health/outlier.h describes. */
#include "grapevine/routing/health/outlier.h"
#include "routing/estimation/load_table.h"

struct gv_outlier gv_outlier_get(const struct gv_load_table *table, uint32_t worker)
{
    GV_ASSERT(worker < GV_WORKERS_MAX);
    struct gv_outlier outlier;
    GV_READ_PUBLISHED(table->cells[worker].outlier, &outlier);
    return outlier;
}

void gv_outlier_set(struct gv_load_table *table, uint32_t worker, struct gv_outlier outlier)
{
    GV_PUBLISH(cell_at(table, worker)->outlier, &outlier);
}

/* The flag is read first, so that loops do not contend for the cache line with every token. */
void gv_outlier_note_tokens(struct gv_load_table *table, uint32_t worker)
{
    _Atomic bool *has_tokens = &cell_at(table, worker)->has_tokens;
    if (!*has_tokens) {
        *has_tokens = true;
    }
}

bool gv_outlier_take_tokens(struct gv_load_table *table, uint32_t worker)
{
    _Atomic bool *has_tokens = &cell_at(table, worker)->has_tokens;
    return *has_tokens && atomic_exchange(has_tokens, false);
}

void gv_outlier_get_responses(struct gv_load_table *table, uint32_t worker,
                              struct gv_service_sums *sums)
{
    GV_READ_PUBLISHED(cell_at(table, worker)->responses, sums);
}
