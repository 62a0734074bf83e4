/*
 * admission_sync.h - the state of admission control at a worker, as a part of a Load and back.
 *
 * Pure, so the simulators run it too.
 */
#ifndef GV_MESH_ADMISSION_SYNC_H
#define GV_MESH_ADMISSION_SYNC_H

#include "grapevine/gossip/records.h"
#include "grapevine/routing/admission/admission.h"

/** Fill in `part` and return it, or NULL if it is empty. */
static inline Mesh__Admission *gv_admission_sync_write(const struct gv_swap_record *swap,
                                                       Mesh__Admission *part)
{
    mesh__admission__init(part);
    part->fell_at = (uint32_t)(swap->window >> 32);
    part->limit_blocks = (uint32_t)swap->window;
    part->correction_blocks = swap->correction;
    part->sent_blocks = swap->traffic[GV_TRAFFIC_SENT];
    part->computed_blocks = swap->traffic[GV_TRAFFIC_COMPUTED];
    part->reused_blocks = swap->traffic[GV_TRAFFIC_REUSED];
    part->contested_blocks = swap->traffic[GV_TRAFFIC_CONTESTED];
    part->cycle_seconds = swap->traffic[GV_TRAFFIC_CYCLES];
    return gv_record_part(part);
}

/** `given` may be NULL. */
static inline struct gv_swap_record gv_admission_sync_read(const Mesh__Admission *given)
{
    const Mesh__Admission *part = gv_record_or_zeros(given);
    return (struct gv_swap_record){.window = (uint64_t)part->fell_at << 32 | part->limit_blocks,
                                   .correction = part->correction_blocks,
                                   .traffic = {[GV_TRAFFIC_SENT] = part->sent_blocks,
                                               [GV_TRAFFIC_COMPUTED] = part->computed_blocks,
                                               [GV_TRAFFIC_REUSED] = part->reused_blocks,
                                               [GV_TRAFFIC_CONTESTED] = part->contested_blocks,
                                               [GV_TRAFFIC_CYCLES] = part->cycle_seconds}};
}

#endif
