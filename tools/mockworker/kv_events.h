/*
 * kv_events.h - the KV cache events of a simulated engine: a ZeroMQ publisher with a replay socket,
 * as vLLM and SGLang have them for each data-parallel rank.
 *
 * SGLang's events are arrays, one for each block; vLLM's are maps, one for each run of blocks.
 */
#ifndef MOCKWORKER_KV_EVENTS_H
#define MOCKWORKER_KV_EVENTS_H

#include "engine.h"
#include "grapevine/net/loop.h"

struct kv_events;

struct kv_events_options {
    const char *host;
    uint16_t port;        /* of events; 0: the kernel chooses */
    uint16_t replay_port; /* likewise */
    uint32_t rank;
    uint32_t block_tokens;
    bool has_maps; /* vLLM's form */
};

/** Publish what `engine` stores and drops. Errors: GV_EEXISTS a port is taken; GV_ENOMEM. */
GV_MUST_USE enum gv_err kv_events_open(struct gv_loop *loop, struct kv_events_options options,
                                       struct engine *engine, struct kv_events **events);
/** NULL is fine. */
void kv_events_close(struct kv_events *events);

uint16_t kv_events_port(const struct kv_events *events);
uint16_t kv_events_replay_port(const struct kv_events *events);

/** The engine's cache was emptied. */
void kv_events_clear(struct kv_events *events);
/** The engine has restarted: numbers begin again, and nothing can be replayed. */
void kv_events_restart(struct kv_events *events);
/** Do not send the next `count` batches; without `keeps` they cannot be replayed either. */
void kv_events_lose(struct kv_events *events, uint64_t count, bool keeps);
/** Batches published so far. */
uint64_t kv_events_count(const struct kv_events *events);

#endif
