/*
 * kinds.h - the rows of grapevine/gossip/record_kinds.def, and the packing of values. Private to
 * gossip.
 */
#ifndef GV_GOSSIP_KINDS_H
#define GV_GOSSIP_KINDS_H

#include "grapevine/base/arena.h"
#include "grapevine/gossip/records.h"

struct gv_kind {
    const ProtobufCMessageDescriptor *type; /* NULL: the kind is unknown */
    uint32_t number;
    uint32_t key_max, count_max, value_max;

    /** Is the value within its limits, so that handlers need not check? NULL: any is. */
    bool (*fits)(const void *value);

    bool is_shared;

    /* For shared records: */
    /* Its tombstones do not expire with time. No new kind may set it, since nodes that do not know
     * the kind would drop them, and be sent them again and again. */
    bool keeps_deletions;

    /* For node records: */
    bool is_urgent;       /* a change is sent at once */
    uint32_t lifetime_ms; /* 0: it lives as long as its node */
    /** Can this change wait for up to a second? NULL: none can. */
    bool (*is_minor)(const void *sent, const void *value);
};

/** The row of a kind in one of the stores, or else a row with the limits of unknown kinds. */
const struct gv_kind *gv_kind_of(uint32_t number, bool is_shared);

/** Row `i`, from 0 on; NULL after the last. */
const struct gv_kind *gv_kind_at(uint32_t i);

/** Pack a message into `arena`; NULL is an empty one. false: out of memory. */
GV_MUST_USE bool gv_kind_pack(struct gv_arena *arena, const void *value, struct gv_slice *packed);

/**
 * Check a key and a packed value against the limits of the kind, and unpack the value into `arena`.
 * `*value` is NULL for an unknown kind. false: they do not fit, or out of memory.
 */
GV_MUST_USE bool gv_kind_unpack(const struct gv_kind *kind, struct gv_arena *arena,
                                struct gv_slice key, struct gv_slice packed, const void **value);

#endif
