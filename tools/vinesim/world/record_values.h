/*
 * record_values.h - the kinds of records that simulated nodes write, and random values for them.
 *
 * The kinds are the rows of record_kinds.def, and a value is made from the descriptor of its
 * message. So a new kind or field is simulated without a change here.
 */
#ifndef VINESIM_RECORD_VALUES_H
#define VINESIM_RECORD_VALUES_H

#include "world_internal.h"

#include "grapevine/base/arena.h"

/* These stand for the kinds of later releases, which no node knows. */
#define RECORD_UNKNOWN_SHARED   1000
#define RECORD_UNKNOWN_NODE     1001
#define RECORD_UNKNOWN_EXPIRING 1002

#define RECORD_KEYS WORLD_WORKERS /* of each kind */

struct record_kind {
    uint32_t number;
    uint32_t key_max; /* bytes */
    const char *name;
    const ProtobufCMessageDescriptor *type;
};

/* The known kinds of each store come first, in the order of their rows. */
enum {
#define GV_SHARED_KIND(KIND, ...) RECORD_ROW_##KIND,
#define GV_NODE_KIND(...)
#include "grapevine/gossip/record_kinds.def"
    RECORD_ROW_UNKNOWN_SHARED,
    RECORD_SHARED_KINDS
};
enum {
#define GV_SHARED_KIND(...)
#define GV_NODE_KIND(KIND, ...) RECORD_ROW_##KIND,
#include "grapevine/gossip/record_kinds.def"
    RECORD_ROW_UNKNOWN_NODE,
    RECORD_ROW_UNKNOWN_EXPIRING,
    RECORD_NODE_KINDS
};
extern const struct record_kind record_shared_kinds[RECORD_SHARED_KINDS];
extern const struct record_kind record_node_kinds[RECORD_NODE_KINDS];

/** The lifetime of the node records of the kind; 0: none. */
uint32_t record_lifetime_ms(const struct record_kind *kind);

/** The key with this number, which is below RECORD_KEYS. Static. A kind without keys has only the
 * empty one, whose number is 0. */
struct gv_slice record_key(const struct record_kind *kind, uint32_t number);
uint32_t record_key_number(struct gv_slice key);

/** A value in `arena`. It is empty only if its message has no fields. Aborts when out of memory. */
void *record_value_random(const struct record_kind *kind, struct gv_arena *arena,
                          struct gv_prng *prng);

/** A hash of a packed value; 0 only for an empty one. */
uint16_t record_value_hash(struct gv_slice packed);

#endif
