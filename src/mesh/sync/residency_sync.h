/*
 * residency_sync.h - the adapters or models that a node uses at a worker, as a part of a Load and
 * back. Times travel as ages.
 *
 * Pure, so the simulators run it too.
 */
#ifndef GV_MESH_RESIDENCY_SYNC_H
#define GV_MESH_RESIDENCY_SYNC_H

#include "grapevine/gossip/records.h"
#include "grapevine/routing/estimation/residency.h"

/* Larger numbers are cut, to bound the size of a record and the sums over all nodes. */
#define GV_RESIDENCY_AGE_MOST_MS   ((1u << 21) - 1)
#define GV_RESIDENCY_REQUESTS_MOST ((1u << 14) - 1)

/* The part of a Load, with the memory that it points to. */
struct gv_residency_part {
    Mesh__Residency message;
    struct gv_residency_record record;
    uint32_t ages_ms[GV_RESIDENCY_LIST_MAX];
};

static inline uint32_t gv_residency_sync_age(uint64_t at_ms, uint64_t now_ms)
{
    uint64_t age_ms = now_ms > at_ms ? now_ms - at_ms : 1;
    return at_ms > 0 && age_ms <= GV_RESIDENCY_AGE_MOST_MS ? (uint32_t)age_ms : 0;
}

static inline uint64_t gv_residency_sync_time(uint32_t age_ms, uint64_t written_at_ms)
{
    return age_ms == 0 ? 0 : written_at_ms > age_ms ? written_at_ms - age_ms : 1;
}

/** Fill in `part` and return its message, or NULL if this node has nothing to say. */
static inline Mesh__Residency *gv_residency_sync_write(struct gv_load_table *table, uint32_t worker,
                                                       uint64_t now_ms,
                                                       struct gv_residency_part *part)
{
    if (gv_residency_version(table, worker) == 0) {
        return NULL;
    }
    struct gv_residency_record *record = &part->record;
    Mesh__Residency *to = &part->message;
    gv_residency_own_record(table, worker, record);
    mesh__residency__init(to);
    for (uint32_t i = 0; i < record->used.count; i++) {
        part->ages_ms[i] = gv_residency_sync_age(record->used_at_ms[i], now_ms);
    }
    to->n_models = to->n_requests = to->n_ages_ms = record->used.count;
    to->models = record->used.models;
    to->requests = record->requests;
    to->ages_ms = part->ages_ms;
    to->report_age_ms = gv_residency_sync_age(record->report.at_ms, now_ms);
    to->slots = record->report.slots;
    to->is_complete = record->report.is_complete;
    to->n_loaded = record->report.loaded.count;
    to->loaded = record->report.loaded.models;
    return to;
}

/** Call gv_residency_receive() with `from`, which may be NULL. */
static inline void gv_residency_sync_read(struct gv_load_table *table, uint32_t worker,
                                          const Mesh__Residency *from, uint64_t written_at_ms,
                                          struct gv_residency_record **kept)
{
    if (from == NULL || from->n_requests != from->n_models || from->n_ages_ms != from->n_models) {
        gv_residency_receive(table, worker, NULL, kept);
        return;
    }
    struct gv_residency_record record = {
        .report = {.at_ms = gv_residency_sync_time(from->report_age_ms, written_at_ms),
                   .slots = from->slots,
                   .is_complete = from->is_complete}};
    for (size_t i = 0; i < from->n_loaded; i++) {
        gv_model_set_add(&record.report.loaded, from->loaded[i]);
    }
    for (size_t i = 0; i < from->n_models && i < GV_RESIDENCY_LIST_MAX; i++) {
        gv_model_set_add(&record.used, from->models[i]);
        record.requests[i] = from->requests[i] < GV_RESIDENCY_REQUESTS_MOST
                                 ? from->requests[i]
                                 : GV_RESIDENCY_REQUESTS_MOST;
        record.used_at_ms[i] = gv_residency_sync_time(from->ages_ms[i], written_at_ms);
    }
    gv_residency_receive(table, worker, &record, kept);
}

#endif
