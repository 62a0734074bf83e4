/*
 * kv_follower.h - what follows from the events of one engine: the tries drop what it has dropped,
 * and the load table learns how much it holds.
 *
 * Pure: of the stream, only what it has received is read.
 */
#ifndef GV_KVEVENTS_KV_FOLLOWER_H
#define GV_KVEVENTS_KV_FOLLOWER_H

#include "grapevine/kvevents/listener.h"
#include "kvevents/kv_backlog.h"
#include "kvevents/kv_stream.h"

#define GV_KV_CONCLUDE_MS 1000 /* between two conclusions */

struct gv_kv_follower {
    uint32_t worker; /* index */
    uint64_t opened_at_ms;
    struct gv_kv_backlog backlog;
    struct gv_kv_stream stream;
};

/** Has the engine sent nothing for too long? */
bool gv_kv_follower_is_silent(const struct gv_kv_follower *follower, uint64_t now_ms);

/** Update the tries and the load table of `node`, and publish the operations. */
void gv_kv_follower_conclude(struct gv_kv_follower *follower,
                             const struct gv_kv_listener_options *node, uint64_t now_ms,
                             uint64_t wall_ms);

#endif
