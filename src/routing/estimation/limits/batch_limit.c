/* batch_limit.c - see batch_limit.h. */
#include "grapevine/routing/estimation/batch_limit.h"

#include "grapevine/base/decay.h"
#include "routing/estimation/load_table.h"

#define BATCH_HALF_LIFE 30u /* in reports, which are five minutes by default */
#define FIRM_WAITING    4u  /* in a run of reports; fewer may all have awaited only the next step */

struct gv_batch_limit gv_batch_limit_of(const struct gv_load_table *table, uint32_t worker)
{
    GV_ASSERT(worker < GV_WORKERS_MAX);
    const struct batch *batch = &table->cells[worker].batch;
    for (enum gv_source source = GV_SOURCE_MEASURED; source != GV_SOURCE_DEFAULT; source--) {
        uint32_t limit = batch->limits[source];
        if (limit > 0 && (source == GV_SOURCE_MEASURED || limit >= batch->largest)) {
            bool is_tentative = source == GV_SOURCE_MEASURED && !batch->is_firm;
            return (struct gv_batch_limit){limit, source, batch->is_firm > 0,
                                           source != GV_SOURCE_PEERS,
                                           is_tentative && batch->lacked_memory};
        }
        if (limit > 0) {
            double doubled = fmin(limit * exp2(ceil(log2(batch->largest / limit))), INT32_MAX);
            return (struct gv_batch_limit){.requests = (uint32_t)doubled,
                                           .source = GV_SOURCE_MEASURED};
        }
    }
    return (struct gv_batch_limit){.requests = GV_LOAD_SLOTS_UNKNOWN};
}

/* Decisions read a copy of the result. If two threads race, the estimator's next call mends it. */
void gv_batch_limit_set_prior(struct gv_load_table *table, uint32_t worker, enum gv_source source,
                              uint32_t requests)
{
    cell_at(table, worker)->batch.limits[source] = requests;
    line_at(table, worker)->batch_limit = gv_batch_limit_of(table, worker).requests;
}

static void measure(struct gv_load_table *table, uint32_t worker, uint32_t requests, bool is_firm)
{
    struct batch *batch = &cell_at(table, worker)->batch;
    batch->is_firm = is_firm;
    batch->was_firm = batch->was_firm || is_firm;
    gv_batch_limit_set_prior(table, worker, GV_SOURCE_MEASURED, requests);
}

void gv_batch_limit_adopt(struct gv_load_table *table, uint32_t worker, uint32_t requests)
{
    const struct batch *batch = &cell_at(table, worker)->batch;
    if (requests > 0 && requests >= batch->largest && !batch->was_firm) {
        measure(table, worker, requests, true);
    }
}

void gv_batch_limit_note_output(struct gv_load_table *table, uint32_t worker)
{
    const struct line *line = line_at(table, worker);
    struct batch *batch = &cell_at(table, worker)->batch;
    uint64_t full = batch->last_full;
    /* Another node's count may still include a request that has ended. */
    if (full > 0 && line->own_bytes + line->remote_bytes == 0 &&
        line->own_count + line->remote_count > full + (line->remote_count > 0)) {
        batch->last_full = 0;
    }
}

void gv_batch_limit_observe(struct gv_load_table *table, uint32_t worker, uint32_t running,
                            uint32_t waiting, bool is_explained)
{
    struct batch *batch = &cell_at(table, worker)->batch;
    uint32_t limit = batch->limits[GV_SOURCE_MEASURED];
    uint32_t full = waiting > 0 ? running : 0;
    bool stays_full = atomic_exchange(&batch->last_full, full) == full && full > 0;
    batch->largest = fmax(running, batch->largest * gv_decay_by_count(BATCH_HALF_LIFE));
    batch->waited = waiting + (stays_full ? batch->waited : 0);
    bool is_capped = stays_full && running + 0.5 > batch->largest && !is_explained;
    bool is_firm = is_capped && batch->waited >= FIRM_WAITING;
    bool is_tentative = !batch->is_firm && (is_capped || (stays_full && is_explained));
    bool has_lapsed = !batch->is_firm && running == limit && waiting == 0 && !is_explained;
    /* A report between the end of one request and the start of the next is short by one, so one
     * more running request raises the limit instead of refuting it. */
    if (is_firm || is_tentative || (limit > 0 && running == limit + 1)) {
        measure(table, worker, running, is_firm);
    } else if (running > limit || has_lapsed) {
        measure(table, worker, 0, false);
    }
    line_at(table, worker)->batch_limit = gv_batch_limit_of(table, worker).requests;
}

bool gv_batch_lacks_room(const struct gv_load_table *table, uint32_t worker, uint32_t others,
                         uint64_t kv_bytes)
{
    uint64_t memory_bytes = gv_load_belief(table, worker).memory_bytes;
    return others >= gv_batch_limit_of(table, worker).requests ||
           (memory_bytes > 0 && kv_bytes > memory_bytes);
}
