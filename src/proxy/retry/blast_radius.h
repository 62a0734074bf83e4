/*
 * blast_radius.h - keeps a request that stalls engines from being carried through the fleet.
 *
 * A node cannot tell which request of a batch has made an engine hang or compile a kernel. So each
 * request remembers the workers that stalled while they had it. Once these are
 * GV_STALLED_WORKERS_MAX, neither a move nor a retry takes it to any other. Output lifts that rule
 * until the next stall, so a stream that has recovered still survives a crash. One thread.
 */
#ifndef GV_PROXY_BLAST_RADIUS_H
#define GV_PROXY_BLAST_RADIUS_H

#include "proxy/request/request_internal.h"

/** The worker of leg `i` has stalled. Harmless when repeated. */
void gv_blast_radius_note_stall(struct gv_request *request, uint32_t i);

/** Leg `i` has timed out. That is a stall if its engine has not served anybody else either. */
void gv_blast_radius_note_timeout(struct gv_request *request, uint32_t i);

/** The current attempt is about to be aborted. If it began after a stall and has no output, its
 * worker may have stalled too, without being detected yet. */
void gv_blast_radius_note_loser(struct gv_request *request);

static inline void gv_blast_radius_note_output(struct gv_request *request)
{
    request->blast_radius.is_stalled = false;
}

/** Is the request confined to the workers that it may have stalled? */
static inline bool gv_blast_radius_is_reached(const struct gv_request *request)
{
    return request->blast_radius.is_stalled &&
           request->blast_radius.count == GV_STALLED_WORKERS_MAX;
}

bool gv_blast_radius_allows(const struct gv_request *request, const struct gv_worker *worker);

#endif
