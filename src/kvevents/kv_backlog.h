/*
 * kv_backlog.h - do requests wait so long at an engine that its watermark is wrong for the tries?
 *
 * The tries stamp a prompt when it is sent; events tell when it is computed. Behind a long queue
 * the watermark would evict prompts that still wait. Their conversations would move, and the
 * overloaded engine would seem to have room. So only the size of such an engine's cache is used.
 *
 * Pure. Times are stamps.
 */
#ifndef GV_KVEVENTS_KV_BACKLOG_H
#define GV_KVEVENTS_KV_BACKLOG_H

#include <stdint.h>

/* A queue is long if it lasts for this part of the time that blocks stay cached. */
#define GV_KV_BACKLOG_PART 16u

/* Zero at first. */
struct gv_kv_backlog {
    uint32_t began_at_s; /* the present queue; 0: no request waits */
    uint32_t long_at_s;  /* when a queue was last long */
};

/** Note whether requests wait at the engine now. Returns whether there was a long queue at any time
 * since `watermark`, which is 0 if the engine has dropped nothing. */
bool gv_kv_backlog_note(struct gv_kv_backlog *backlog, bool has_queue, uint32_t watermark,
                        uint32_t now_s);

#endif
