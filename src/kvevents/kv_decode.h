/*
 * kv_decode.h - read a batch of KV cache events, as vLLM and SGLang publish them.
 *
 * A batch is a MessagePack value: time, events, data-parallel rank. Batches and events are arrays
 * in some versions of the engines and maps in others; both are accepted, also mixed.
 *
 * The reader is our own because msgpack-c has no limit on memory. It allocates an array by the
 * length that the input claims: five bytes make it ask for 2 GiB or more. A guard in front of it
 * would have to walk the whole input, which is all that this reader does.
 *
 * Pure. The input comes from the network: every length is checked, and nothing is allocated.
 */
#ifndef GV_KVEVENTS_KV_DECODE_H
#define GV_KVEVENTS_KV_DECODE_H

#include "grapevine/base/err.h"
#include "grapevine/base/slice.h"
#include "grapevine/routing/estimation/cache_tiers.h"
#include <stdint.h>

#define GV_KV_HASHES_MAX 256 /* of one struct gv_kv_event; longer events arrive in pieces */

enum gv_kv_event_kind {
    GV_KV_STORED = 0, /* blocks that follow each other, the first one `parent` */
    GV_KV_REMOVED,
    GV_KV_CLEARED /* the whole cache */
};

struct gv_kv_event {
    enum gv_kv_event_kind kind;
    enum gv_tier medium;
    uint64_t parent; /* hash of the block before the first one; 0: none */
    uint32_t group;  /* of layers; a removal counts if blocks of the same group were stored */
    uint32_t block_tokens;
    uint32_t count;
    uint64_t hashes[GV_KV_HASHES_MAX]; /* never 0 */
    bool continues;                    /* a further piece of the event before */
};

struct gv_kv_batch {
    uint64_t wall_ms; /* the engine's clock; 0: not told */
    uint32_t event_count;
    uint32_t skipped_count; /* events of a kind that is not known */
};

/** Called for each event of a batch, in order. The batch has its time by then. `event` is borrowed
 * for the call. */
typedef void (*gv_kv_event_fn)(void *owner, const struct gv_kv_event *event);

/**
 * Read a batch. Stored blocks of layers without full attention are left out: they do not decide how
 * much of a prompt is cached.
 *
 * Errors: GV_EINVAL it is no such batch. Events before the fault have been passed on.
 */
GV_MUST_USE enum gv_err gv_kv_decode(struct gv_slice payload, gv_kv_event_fn on_event, void *owner,
                                     struct gv_kv_batch *batch);

#endif
