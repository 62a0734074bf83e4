/*
 * admission_sync.h - the state of admission control at a worker, as a part of a Load and back.
 *
 * Pure, so the simulators run it too.
 */
#ifndef GV_MESH_ADMISSION_SYNC_H
#define GV_MESH_ADMISSION_SYNC_H

#include "grapevine/gossip/records.h"
#include "grapevine/routing/admission/admission.h"

/** Fill in `part` and return it, or NULL if it is empty. It borrows from `swap`. */
static inline Mesh__Admission *gv_admission_sync_write(struct gv_swap_record *swap,
                                                       Mesh__Admission *part)
{
    mesh__admission__init(part);
    part->backoff_until = swap->backoff_until;
    if (swap->samples.count > 0) {
        part->n_samples = swap->samples.count;
        part->samples = swap->samples.samples;
    }
    part->sample_total = swap->samples.total;
    part->store_reading = swap->store_reading;
    part->correction_blocks = swap->correction;
    part->sent_blocks = swap->traffic[GV_TRAFFIC_SENT];
    part->computed_blocks = swap->traffic[GV_TRAFFIC_COMPUTED];
    part->reused_blocks = swap->traffic[GV_TRAFFIC_REUSED];
    part->contested_blocks = swap->traffic[GV_TRAFFIC_CONTESTED];
    part->cycle_seconds = swap->traffic[GV_TRAFFIC_CYCLES];
    part->within_blocks = swap->traffic[GV_TRAFFIC_WITHIN];
    part->within_missed_blocks = swap->traffic[GV_TRAFFIC_WITHIN_MISSED];
    part->beyond_blocks = swap->traffic[GV_TRAFFIC_BEYOND];
    part->beyond_missed_blocks = swap->traffic[GV_TRAFFIC_BEYOND_MISSED];
    part->idle_block_seconds = swap->traffic[GV_TRAFFIC_IDLE];
    part->passed_blocks = swap->traffic[GV_TRAFFIC_PASSED];
    return gv_record_part(part);
}

/** `given` may be NULL. */
static inline struct gv_swap_record gv_admission_sync_read(const Mesh__Admission *given)
{
    const Mesh__Admission *part = gv_record_or_zeros(given);
    struct gv_cache_news samples = {.total = part->sample_total};
    for (; samples.count < part->n_samples && samples.count < GV_CACHE_NEWS_SLOTS;
         samples.count++) {
        samples.samples[samples.count] = part->samples[samples.count];
    }
    return (struct gv_swap_record){
        .backoff_until = part->backoff_until,
        .samples = samples,
        .store_reading = part->store_reading,
        .correction = part->correction_blocks,
        .traffic = {[GV_TRAFFIC_SENT] = part->sent_blocks,
                    [GV_TRAFFIC_COMPUTED] = part->computed_blocks,
                    [GV_TRAFFIC_REUSED] = part->reused_blocks,
                    [GV_TRAFFIC_CONTESTED] = part->contested_blocks,
                    [GV_TRAFFIC_CYCLES] = part->cycle_seconds,
                    [GV_TRAFFIC_WITHIN] = part->within_blocks,
                    [GV_TRAFFIC_WITHIN_MISSED] = part->within_missed_blocks,
                    [GV_TRAFFIC_BEYOND] = part->beyond_blocks,
                    [GV_TRAFFIC_BEYOND_MISSED] = part->beyond_missed_blocks,
                    [GV_TRAFFIC_IDLE] = part->idle_block_seconds,
                    [GV_TRAFFIC_PASSED] = part->passed_blocks}};
}

#endif
