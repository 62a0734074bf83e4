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

uint32_t gv_outlier_request_probe(struct gv_load_table *table, uint32_t rank)
{
    return atomic_fetch_add(&cell_at(table, rank)->ticket, 1) + 1;
}

uint32_t gv_outlier_last_probe_ticket(const struct gv_load_table *table, uint32_t rank)
{
    GV_ASSERT(rank < GV_WORKERS_MAX);
    return table->cells[rank].ticket;
}

void gv_outlier_finish_probe(struct gv_load_table *table, uint32_t rank, uint32_t ticket)
{
    cell_at(table, rank)->probed_ticket = ticket;
}

bool gv_outlier_is_probed(const struct gv_load_table *table, uint32_t rank, uint32_t ticket)
{
    GV_ASSERT(rank < GV_WORKERS_MAX);
    return table->cells[rank].probed_ticket - ticket <= INT32_MAX;
}

void gv_outlier_get_responses(struct gv_load_table *table, uint32_t worker,
                              struct gv_service_sums *sums)
{
    GV_READ_PUBLISHED(cell_at(table, worker)->responses, sums);
}
