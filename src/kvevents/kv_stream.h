/*
 * kv_stream.h - the KV cache events of one engine, or of one of its data-parallel ranks.
 *
 * An engine numbers its batches of events from 0, and has one or two ZeroMQ sockets for them:
 *
 * - A ROUTER repeats its last batches (10,000 by default) from a given number on. If there is one,
 *   it is asked once a second for what is new. So nothing is lost, a new listener learns what the
 *   engine stored before, and many batches arrive in one packet, which costs a fraction of
 *   receiving each when it is made. The answer begins with the last batch that is known already. If
 *   the engine does not have that batch any more, it has restarted.
 * - A PUB sends each batch when it is made. It drops them for a slow or disconnected subscriber.
 *
 * If batches are missing, the table of blocks starts again from nothing. Until it is filled, drops
 * of unknown blocks say nothing, and the routers guess as they do without events.
 *
 * One thread. Nothing waits: sockets connect and reconnect on a thread of libzmq.
 */
#ifndef GV_KVEVENTS_KV_STREAM_H
#define GV_KVEVENTS_KV_STREAM_H

#include "kvevents/kv_blocks.h"

struct gv_kv_address {
    char host[256];       /* name or address */
    uint16_t events_port; /* PUB */
    uint16_t replay_port; /* ROUTER; 0: none, then the other one is used */
};

struct gv_kv_stream_counters {
    uint64_t batches;
    uint64_t events;
    uint64_t broken;   /* messages that made no sense */
    uint64_t lost;     /* times that batches were missing */
    uint64_t restarts; /* of the engine */
};

struct gv_kv_stream {
    void *context; /* borrowed; of libzmq */
    void *socket;  /* owned; DEALER for a replay socket, otherwise SUB */
    struct gv_kv_address address;
    struct gv_kv_blocks blocks;
    uint64_t next;            /* the batch to apply next */
    uint64_t last_digest;     /* of the batch before */
    uint64_t asked_at_ms;     /* for a replay; 0: never */
    bool is_asking;           /* the answer is not complete */
    bool is_known;            /* it contained the last batch */
    bool is_other_run;        /* the rest of the answer is of another run than expected */
    bool has_gap;             /* the engine left out batches in the middle of the answer */
    bool is_incomplete;       /* the engine may hold blocks that the table lacks */
    uint64_t heard_at_ms;     /* the last message; monotonic clock; 0: none yet */
    uint64_t emptied_wall_ms; /* the engine's cache was empty then; 0: nothing new. The owner
                                 clears it */
    bool has_restarted;       /* that is why */
    struct gv_kv_stream_counters counters;
};

/** Begin to listen. Errors: GV_EINVAL no such address; GV_EFULL too many sockets; GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_kv_stream_open(struct gv_kv_stream *stream, void *context,
                                          const struct gv_kv_address *address);
void gv_kv_stream_close(struct gv_kv_stream *stream);

/** Ask for new batches if it is time, and apply those that have arrived, at most `max`. Returns how
 * many there were. */
uint32_t gv_kv_stream_read(struct gv_kv_stream *stream, uint64_t now_ms, uint64_t wall_ms,
                           uint32_t max);

/** A batch has arrived. For gv_kv_stream_read(), and for tests. */
#define GV_KV_REPLAY_END UINT64_MAX /* the number that ends a replay */
void gv_kv_stream_receive(struct gv_kv_stream *stream, uint64_t number, struct gv_slice payload,
                          uint64_t now_ms, uint64_t wall_ms);

#endif
